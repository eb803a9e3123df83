//! SNS errors: every code, its HTTP status, and the messages that several actions share.
//!
//! Codes and statuses come from the public model. `ValidationError` is returned by AWS's framework before SNS handles
//! the request. The messages are AWS's, as quoted by clients; a comment marks those written from memory.

use std::borrow::Cow;

use crate::error::{AwsError, Fault};

macro_rules! kinds {
    ($($(#[$doc:meta])* $kind:ident, $code:literal, $status:literal;)*) => {
        /// An SNS error code.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
        pub enum SnsErrorKind {
            $($(#[$doc])* $kind,)*
        }

        impl SnsErrorKind {
            /// Every code.
            pub const ALL: &[Self] = &[$(Self::$kind,)*];

            /// The code on the wire, also of a batch's failed entries.
            pub const fn code(self) -> &'static str {
                match self { $(Self::$kind => $code,)* }
            }

            /// The HTTP status.
            pub const fn status(self) -> u16 {
                match self { $(Self::$kind => $status,)* }
            }
        }
    };
}

kinds! {
    /// A policy denies the request.
    AuthorizationError, "AuthorizationError", 403;
    /// Two entries of a batch have the same id.
    BatchEntryIdsNotDistinct, "BatchEntryIdsNotDistinct", 400;
    /// The messages of a batch are too long together.
    BatchRequestTooLong, "BatchRequestTooLong", 400;
    /// The tags were modified concurrently.
    ConcurrentAccess, "ConcurrentAccess", 400;
    /// A batch without entries.
    EmptyBatchRequest, "EmptyBatchRequest", 400;
    /// The platform endpoint is disabled.
    EndpointDisabled, "EndpointDisabled", 400;
    /// Too many filter policies.
    FilterPolicyLimitExceeded, "FilterPolicyLimitExceeded", 403;
    /// An internal error.
    InternalError, "InternalError", 500;
    /// A batch entry's ID is invalid.
    InvalidBatchEntryId, "InvalidBatchEntryId", 400;
    /// A parameter is invalid.
    InvalidParameter, "InvalidParameter", 400;
    /// A message attribute is invalid.
    ParameterValueInvalid, "ParameterValueInvalid", 400;
    /// The request is unsigned, or does not use TLS although a policy requires it.
    InvalidSecurity, "InvalidSecurity", 403;
    /// The resource's state does not allow the operation.
    InvalidState, "InvalidState", 400;
    /// KMS: not allowed.
    KmsAccessDenied, "KMSAccessDenied", 400;
    /// KMS: the key is disabled.
    KmsDisabled, "KMSDisabled", 400;
    /// KMS: the key's state forbids it.
    KmsInvalidState, "KMSInvalidState", 400;
    /// KMS: no such key.
    KmsNotFound, "KMSNotFound", 400;
    /// KMS: the account has not subscribed to it.
    KmsOptInRequired, "KMSOptInRequired", 403;
    /// KMS: too many requests.
    KmsThrottling, "KMSThrottling", 400;
    /// No such topic, subscription, application or endpoint.
    NotFound, "NotFound", 404;
    /// The phone number has opted out of messages.
    OptedOut, "OptedOut", 400;
    /// The platform application is disabled.
    PlatformApplicationDisabled, "PlatformApplicationDisabled", 400;
    /// Too many replays at one time.
    ReplayLimitExceeded, "ReplayLimitExceeded", 403;
    /// The resource does not exist. Used by the tag and SMS sandbox actions.
    ResourceNotFound, "ResourceNotFound", 404;
    /// A topic of this name was deleted a moment ago, and its tags are still there.
    StaleTag, "StaleTag", 400;
    /// Too many subscriptions.
    SubscriptionLimitExceeded, "SubscriptionLimitExceeded", 403;
    /// Too many tags.
    TagLimitExceeded, "TagLimitExceeded", 400;
    /// A policy about tags forbids it.
    TagPolicy, "TagPolicy", 400;
    /// Too many requests. The model also has `Throttled` with status 429, but few SDKs retry that.
    Throttling, "Throttling", 400;
    /// A batch with too many entries.
    TooManyEntriesInBatchRequest, "TooManyEntriesInBatchRequest", 400;
    /// Too many topics.
    TopicLimitExceeded, "TopicLimitExceeded", 403;
    /// A parameter of an SMS sandbox action is invalid.
    UserError, "UserError", 400;
    /// A parameter is invalid, for actions whose model lists this code.
    ValidationException, "ValidationException", 400;
    /// A constraint of the model is violated.
    ValidationError, "ValidationError", 400;
    /// The one-time password is wrong. The model gives no status.
    Verification, "VerificationException", 400;
}

/// An SNS error response: a code and its message.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}: {message}", kind.code())]
pub struct SnsError {
    /// The code.
    pub kind: SnsErrorKind,
    /// A human-readable message.
    pub message: Cow<'static, str>,
}

impl SnsError {
    /// Creates an error with a message.
    pub fn new(kind: SnsErrorKind, message: impl Into<Cow<'static, str>>) -> Self {
        Self {
            kind,
            message: message.into(),
        }
    }

    /// `Invalid parameter: W`
    pub fn invalid_parameter(what: impl std::fmt::Display) -> Self {
        Self::new(
            SnsErrorKind::InvalidParameter,
            format!("Invalid parameter: {what}"),
        )
    }

    /// `Invalid parameter: P Reason: R`
    pub fn invalid_because(parameter: &str, reason: impl std::fmt::Display) -> Self {
        Self::invalid_parameter(format_args!("{parameter} Reason: {reason}"))
    }

    /// A message attribute is invalid.
    pub fn invalid_value(message: impl Into<Cow<'static, str>>) -> Self {
        Self::new(SnsErrorKind::ParameterValueInvalid, message)
    }

    /// No such topic.
    pub fn topic_does_not_exist() -> Self {
        Self::new(SnsErrorKind::NotFound, "Topic does not exist")
    }

    /// No such subscription.
    pub fn subscription_does_not_exist() -> Self {
        Self::new(SnsErrorKind::NotFound, "Subscription does not exist")
    }

    /// The platform application does not exist.
    pub fn platform_application_does_not_exist() -> Self {
        Self::new(SnsErrorKind::NotFound, "PlatformApplication does not exist")
    }

    /// The platform endpoint does not exist.
    pub fn endpoint_does_not_exist() -> Self {
        Self::new(SnsErrorKind::NotFound, "Endpoint does not exist")
    }

    /// The platform endpoint that a message is published to does not exist.
    pub fn no_endpoint_for_target() -> Self {
        Self::invalid_because(
            "TargetArn",
            "No endpoint found for the target arn specified",
        )
    }

    /// The platform endpoint to subscribe does not exist.
    pub fn no_endpoint_to_subscribe(arn: &str) -> Self {
        let reason = format!("Endpoint does not exist for endpoint {arn}");
        Self::invalid_because("Endpoint", reason)
    }

    /// The platform endpoint is disabled.
    pub fn endpoint_disabled() -> Self {
        Self::new(SnsErrorKind::EndpointDisabled, "Endpoint is disabled")
    }

    /// An endpoint of this token exists and has other attributes.
    pub fn endpoint_exists(arn: &str) -> Self {
        let reason =
            format!("Endpoint {arn} already exists with the same Token, but different attributes.");
        Self::invalid_because("Token", reason)
    }

    /// The topic does not exist, as reported by the tag actions.
    pub fn resource_does_not_exist() -> Self {
        Self::new(SnsErrorKind::ResourceNotFound, "Resource does not exist")
    }

    /// More tags than a topic may have.
    pub fn too_many_tags() -> Self {
        Self::new(
            SnsErrorKind::TagLimitExceeded,
            "Could not complete request: tag quota of per resource exceeded",
        )
    }

    /// A topic of that name exists and has other attributes.
    pub fn topic_has_other_attributes() -> Self {
        Self::invalid_because(
            "Attributes",
            "Topic already exists with different attributes",
        )
    }

    /// A topic of that name exists and has other tags.
    pub fn topic_has_other_tags() -> Self {
        Self::invalid_because("Tags", "Topic already exists with different tags")
    }

    /// The endpoint is subscribed and has other attributes.
    pub fn subscription_has_other_attributes() -> Self {
        Self::invalid_because(
            "Attributes",
            "Subscription already exists with different attributes",
        )
    }

    /// The confirmation token does not belong to the topic, or has expired.
    pub fn invalid_token() -> Self {
        Self::invalid_parameter("Token")
    }

    /// A policy denies the action. `why` formats the reason.
    pub fn not_authorized(
        user: &str,
        action: &str,
        resource: impl std::fmt::Display,
        why: impl FnOnce(&str) -> String,
    ) -> Self {
        let action = format!("SNS:{action}");
        let message = format!(
            "User: {user} is not authorized to perform: {action} on resource: {resource}{}",
            why(&action)
        );
        Self::new(SnsErrorKind::AuthorizationError, message)
    }

    /// Too many requests.
    pub fn throttled() -> Self {
        Self::new(SnsErrorKind::Throttling, "Rate exceeded")
    }
}

impl From<SnsError> for AwsError {
    fn from(e: SnsError) -> Self {
        let fault = if e.kind.status() < 500 {
            Fault::Sender
        } else {
            Fault::Receiver
        };
        Self {
            json_type: e.kind.code(),
            query_code: e.kind.code(),
            status: e.kind.status(),
            fault,
            message: e.message,
            is_account_quota: false,
            query_message: None,
        }
    }
}
