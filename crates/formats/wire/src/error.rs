//! The common error type that all service errors convert to before encoding, and the errors that belong to no service:
//! protocol, authentication, overload and internal errors.
//!
//! Each service has its own error type, such as `sqs::SqsError`, which converts into [`AwsError`].

use std::borrow::Cow;

use thiserror::Error;

/// The party at fault for an error. Clients retry receiver faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// The caller is at fault, so a retry gives the same error.
    Sender,
    /// The server is at fault.
    Receiver,
}

impl Fault {
    /// The word that Query XML and `x-amzn-query-error` use.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Sender => "Sender",
            Self::Receiver => "Receiver",
        }
    }
}

/// An error as the wire carries it, in any protocol.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{query_code}: {message}")]
pub struct AwsError {
    /// `__type` of the JSON protocols, with its namespace.
    pub json_type: &'static str,
    /// `Code` of the Query protocol, and of `x-amzn-query-error`.
    pub query_code: &'static str,
    /// HTTP status.
    pub status: u16,
    /// The party at fault.
    pub fault: Fault,
    /// A human-readable message. Empty if AWS sends none.
    pub message: Cow<'static, str>,
    /// Whether an account's quota caused it. Such an error has the same code as other throttling.
    pub is_account_quota: bool,
    /// Replaces `message` in the Query protocol, if AWS uses different wording there.
    pub query_message: Option<&'static str>,
}

/// Advice for applications that also call services on other endpoints.
const PER_SERVICE_ENDPOINT_HINT: &str = "Set Levada's endpoint per service (AWS_ENDPOINT_URL_SQS, AWS_ENDPOINT_URL_SNS and so on), because AWS_ENDPOINT_URL applies to all services.";

impl AwsError {
    /// Creates an error for which the caller is at fault.
    pub const fn sender(
        json_type: &'static str,
        query_code: &'static str,
        status: u16,
        message: Cow<'static, str>,
    ) -> Self {
        Self {
            json_type,
            query_code,
            status,
            fault: Fault::Sender,
            message,
            is_account_quota: false,
            query_message: None,
        }
    }

    /// `X-Amz-Target` names an unknown action.
    pub fn unknown_operation() -> Self {
        Self::sender(
            "com.amazon.coral.service#UnknownOperationException",
            "InvalidAction",
            400,
            "".into(),
        )
    }

    /// An action that Levada lacks, of the service with this signing name. AWS's error has no message.
    pub fn unsupported_action(service: &str) -> Self {
        Self {
            message: format!("Levada does not support this {service} action.").into(),
            ..Self::unknown_operation()
        }
    }

    /// `X-Amz-Target` names an unsupported service. AWS has no such error, because each of its services has its own
    /// endpoint.
    pub fn unknown_service(name: &str) -> Self {
        Self {
            message: format!("Levada does not serve {name}. {PER_SERVICE_ENDPOINT_HINT}").into(),
            ..Self::unknown_operation()
        }
    }

    /// An S3 request reached a node that uses an external object store.
    pub fn no_buckets() -> Self {
        Self::sender(
            "com.amazon.coral.service#UnknownOperationException",
            "NotImplemented",
            501,
            format!("Levada does not serve S3 on this node, because an external object store is configured. To use built-in buckets instead, set s3.built_in = true. {PER_SERVICE_ENDPOINT_HINT}").into(),
        )
    }

    /// The request names no action, such as a browser's request for a queue URL.
    pub fn no_operation() -> Self {
        Self {
            status: 404,
            ..Self::unknown_operation()
        }
    }

    /// `Action` is unknown, or is not valid for this URL.
    pub fn invalid_action(action: &str) -> Self {
        let message = format!("The action {action} is not valid for this endpoint.");
        Self::sender(
            "com.amazon.coral.service#UnknownOperationException",
            "InvalidAction",
            400,
            message.into(),
        )
    }

    /// Neither an `Action` nor an `X-Amz-Target`.
    pub fn missing_action() -> Self {
        let message = "The request must contain the parameter Action.";
        Self::sender(
            "com.amazon.coral.service#MissingActionException",
            "MissingAction",
            400,
            message.into(),
        )
    }

    /// The body is malformed: invalid JSON, or a value of the wrong type.
    pub fn serialization(message: impl Into<Cow<'static, str>>) -> Self {
        Self::sender(
            "com.amazon.coral.service#SerializationException",
            "MalformedInput",
            400,
            message.into(),
        )
    }

    /// The request violates a service's model. Used by the services with a JSON protocol.
    pub fn validation_exception(message: impl Into<Cow<'static, str>>) -> Self {
        Self::sender(
            "com.amazon.coral.validate#ValidationException",
            "ValidationException",
            400,
            message.into(),
        )
    }

    /// The body or a header exceeds the size limit. The response of SQS in this case is not documented.
    pub fn request_entity_too_large(limit_bytes: usize) -> Self {
        let message = format!("Request size exceeds the limit of {limit_bytes} bytes.");
        Self::sender(
            "com.amazon.coral.service#RequestEntityTooLargeException",
            "RequestEntityTooLarge",
            413,
            message.into(),
        )
    }

    /// The body did not arrive in time.
    pub fn request_timeout() -> Self {
        let message = "Your socket connection to the server was not read from or written to within the timeout period.";
        Self::sender(
            "com.amazon.coral.service#RequestTimeoutException",
            "RequestTimeout",
            400,
            message.into(),
        )
    }

    /// The `Authorization` header lacks a required component.
    pub fn incomplete_signature(message: impl Into<Cow<'static, str>>) -> Self {
        Self::sender(
            "com.amazon.coral.service#IncompleteSignatureException",
            "IncompleteSignature",
            400,
            message.into(),
        )
    }

    /// The request requires a signature and has none.
    pub fn missing_authentication_token() -> Self {
        let message = "Request is missing Authentication Token";
        Self::sender(
            "com.amazon.coral.service#MissingAuthenticationTokenException",
            "MissingAuthenticationToken",
            403,
            message.into(),
        )
    }

    /// The signature does not match.
    pub fn signature_does_not_match() -> Self {
        let message = "The request signature we calculated does not match the signature you provided. Check your AWS Secret Access Key and signing method. Consult the service documentation for details.";
        Self::sender(
            "com.amazon.coral.service#InvalidSignatureException",
            "SignatureDoesNotMatch",
            403,
            message.into(),
        )
    }

    /// The signature is not valid for this request, time or service.
    pub fn wrong_signature(message: impl Into<Cow<'static, str>>) -> Self {
        Self {
            message: message.into(),
            ..Self::signature_does_not_match()
        }
    }

    /// The session token has expired.
    pub fn expired_token() -> Self {
        Self::sender(
            "com.amazon.coral.service#ExpiredTokenException",
            "ExpiredToken",
            403,
            "The security token included in the request is expired".into(),
        )
    }

    /// No such access key.
    pub fn invalid_client_token_id() -> Self {
        let message = "The security token included in the request is invalid.";
        Self::sender(
            "com.amazon.coral.service#UnrecognizedClientException",
            "InvalidClientTokenId",
            403,
            message.into(),
        )
    }

    /// A policy denies the request.
    pub fn access_denied(message: impl Into<Cow<'static, str>>) -> Self {
        Self::sender(
            "com.amazon.coral.service#AccessDeniedException",
            "AccessDenied",
            403,
            message.into(),
        )
    }

    /// A server limit was reached, and the caller should slow down.
    pub fn throttling() -> Self {
        Self::sender(
            "com.amazon.coral.service#ThrottlingException",
            "Throttling",
            400,
            "Rate exceeded".into(),
        )
    }

    /// The partition has no leader, or this server is stopping.
    pub fn service_unavailable() -> Self {
        Self {
            json_type: "com.amazon.coral.service#ServiceUnavailableException",
            query_code: "ServiceUnavailable",
            status: 503,
            fault: Fault::Receiver,
            message: "The request has failed due to a temporary failure of the server.".into(),
            is_account_quota: false,
            query_message: None,
        }
    }

    /// An internal error. The log contains the request ID.
    pub fn internal_failure() -> Self {
        Self {
            json_type: "com.amazon.coral.service#InternalFailure",
            query_code: "InternalFailure",
            status: 500,
            fault: Fault::Receiver,
            message: "The request processing has failed because of an unknown error, exception or failure.".into(),
            is_account_quota: false,
            query_message: None,
        }
    }

    /// [`Self::json_type`] without its namespace.
    pub fn bare_type(&self) -> &'static str {
        self.json_type
            .rsplit_once('#')
            .map_or(self.json_type, |(_, bare)| bare)
    }
}
