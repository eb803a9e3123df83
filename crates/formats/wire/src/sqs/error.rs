//! SQS errors: every code, its HTTP status, and the messages that several actions share.
//!
//! Codes and statuses come from the public model. The messages are AWS's, as quoted by clients; a comment marks those
//! written from memory.

use std::borrow::Cow;

use levada_types::QueueArn;

use crate::error::{AwsError, Fault};

macro_rules! kinds {
    ($($(#[$doc:meta])* $kind:ident, $shape:literal, $code:literal, $status:literal;)*) => {
        /// An SQS error code.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
        pub enum SqsErrorKind {
            $($(#[$doc])* $kind,)*
        }

        impl SqsErrorKind {
            /// Every code.
            pub const ALL: &[Self] = &[$(Self::$kind,)*];

            /// The name of the shape with its namespace: `__type` in JSON.
            pub const fn json_type(self) -> &'static str {
                match self { $(Self::$kind => $shape,)* }
            }

            /// The code of the Query protocol, of `x-amzn-query-error`, and of a batch's failed entries.
            pub const fn query_code(self) -> &'static str {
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
    /// Two entries of a batch have one id.
    BatchEntryIdsNotDistinct, "com.amazonaws.sqs#BatchEntryIdsNotDistinct", "AWS.SimpleQueueService.BatchEntryIdsNotDistinct", 400;
    /// The messages of a batch are too long together.
    BatchRequestTooLong, "com.amazonaws.sqs#BatchRequestTooLong", "AWS.SimpleQueueService.BatchRequestTooLong", 400;
    /// A batch without entries.
    EmptyBatchRequest, "com.amazonaws.sqs#EmptyBatchRequest", "AWS.SimpleQueueService.EmptyBatchRequest", 400;
    /// An entry's id has bad characters, or is too long.
    InvalidBatchEntryId, "com.amazonaws.sqs#InvalidBatchEntryId", "AWS.SimpleQueueService.InvalidBatchEntryId", 400;
    /// The message is not in flight.
    MessageNotInflight, "com.amazonaws.sqs#MessageNotInflight", "AWS.SimpleQueueService.MessageNotInflight", 400;
    /// The name was deleted within the last 60 s.
    QueueDeletedRecently, "com.amazonaws.sqs#QueueDeletedRecently", "AWS.SimpleQueueService.QueueDeletedRecently", 400;
    /// More than 10 entries.
    TooManyEntriesInBatchRequest, "com.amazonaws.sqs#TooManyEntriesInBatchRequest", "AWS.SimpleQueueService.TooManyEntriesInBatchRequest", 400;
    /// The queue or the endpoint does not support the operation.
    UnsupportedOperation, "com.amazonaws.sqs#UnsupportedOperation", "AWS.SimpleQueueService.UnsupportedOperation", 400;
    /// The queue was purged within the last 60 s.
    PurgeQueueInProgress, "com.amazonaws.sqs#PurgeQueueInProgress", "AWS.SimpleQueueService.PurgeQueueInProgress", 403;
    /// No such queue.
    QueueDoesNotExist, "com.amazonaws.sqs#QueueDoesNotExist", "AWS.SimpleQueueService.NonExistentQueue", 400;
    /// The name is taken by a queue with other attributes.
    QueueNameExists, "com.amazonaws.sqs#QueueNameExists", "QueueAlreadyExists", 400;
    /// A service limit was reached, such as a queue's in-flight messages.
    OverLimit, "com.amazonaws.sqs#OverLimit", "OverLimit", 403;
    /// Too many requests.
    RequestThrottled, "com.amazonaws.sqs#RequestThrottled", "RequestThrottled", 403;
    /// The request is unsigned, or does not use TLS although a policy requires it.
    InvalidSecurity, "com.amazonaws.sqs#InvalidSecurity", "InvalidSecurity", 403;
    /// The queue URL does not belong to this endpoint.
    InvalidAddress, "com.amazonaws.sqs#InvalidAddress", "InvalidAddress", 404;
    /// The receipt handle is malformed, or belongs to another queue.
    ReceiptHandleIsInvalid, "com.amazonaws.sqs#ReceiptHandleIsInvalid", "ReceiptHandleIsInvalid", 404;
    /// A resource of a move task does not exist.
    ResourceNotFound, "com.amazonaws.sqs#ResourceNotFoundException", "ResourceNotFoundException", 404;
    /// No attribute of that name.
    InvalidAttributeName, "com.amazonaws.sqs#InvalidAttributeName", "InvalidAttributeName", 400;
    /// An attribute's value is out of its bounds.
    InvalidAttributeValue, "com.amazonaws.sqs#InvalidAttributeValue", "InvalidAttributeValue", 400;
    /// Deprecated form of [`Self::ReceiptHandleIsInvalid`].
    InvalidIdFormat, "com.amazonaws.sqs#InvalidIdFormat", "InvalidIdFormat", 400;
    /// The body has characters that a message must not have.
    InvalidMessageContents, "com.amazonaws.sqs#InvalidMessageContents", "InvalidMessageContents", 400;
    /// A parameter's value is out of its bounds.
    InvalidParameterValue, "com.amazon.coral.service#InvalidParameterValueException", "InvalidParameterValue", 400;
    /// A required parameter is missing.
    MissingParameter, "com.amazon.coral.service#MissingRequiredParameterException", "MissingParameter", 400;
    /// A policy denies the request.
    AccessDenied, "com.amazon.coral.service#AccessDeniedException", "AccessDenied", 403;
    /// KMS: not allowed.
    KmsAccessDenied, "com.amazonaws.sqs#KmsAccessDenied", "KMS.AccessDeniedException", 400;
    /// KMS: the key is disabled.
    KmsDisabled, "com.amazonaws.sqs#KmsDisabled", "KMS.DisabledException", 400;
    /// KMS: the key is not for this use.
    KmsInvalidKeyUsage, "com.amazonaws.sqs#KmsInvalidKeyUsage", "KMS.InvalidKeyUsageException", 400;
    /// KMS: the key's state forbids it.
    KmsInvalidState, "com.amazonaws.sqs#KmsInvalidState", "KMS.InvalidStateException", 400;
    /// KMS: no such key.
    KmsNotFound, "com.amazonaws.sqs#KmsNotFound", "KMS.NotFoundException", 400;
    /// KMS: the account has not subscribed to it.
    KmsOptInRequired, "com.amazonaws.sqs#KmsOptInRequired", "KMS.OptInRequired", 403;
    /// KMS: too many requests.
    KmsThrottled, "com.amazonaws.sqs#KmsThrottled", "KMS.ThrottlingException", 400;
}

/// An SQS error response: a code and its message. All of these errors are sender faults.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}: {message}", kind.query_code())]
pub struct SqsError {
    /// The code.
    pub kind: SqsErrorKind,
    /// A human-readable message.
    pub message: Cow<'static, str>,
}

impl SqsError {
    /// Creates an error with a message.
    pub fn new(kind: SqsErrorKind, message: impl Into<Cow<'static, str>>) -> Self {
        Self {
            kind,
            message: message.into(),
        }
    }

    /// A required parameter is missing.
    pub fn missing_parameter(name: &str) -> Self {
        Self::new(
            SqsErrorKind::MissingParameter,
            format!("The request must contain the parameter {name}."),
        )
    }

    /// An `InvalidParameterValue` error with a custom message.
    pub fn invalid_parameter(message: impl Into<Cow<'static, str>>) -> Self {
        Self::new(SqsErrorKind::InvalidParameterValue, message)
    }

    /// `Value V for parameter P is invalid. Reason: R`
    pub fn invalid_value(value: impl std::fmt::Display, parameter: &str, reason: &str) -> Self {
        Self::invalid_parameter(format!(
            "Value {value} for parameter {parameter} is invalid. Reason: {reason}"
        ))
    }

    /// No such queue.
    pub fn queue_does_not_exist() -> Self {
        Self::new(
            SqsErrorKind::QueueDoesNotExist,
            "The specified queue does not exist.",
        )
    }

    /// A queue of that name exists and has other attributes.
    pub fn queue_name_exists(attribute: &str) -> Self {
        let message = format!(
            "A queue already exists with the same name and a different value for attribute {attribute}"
        );
        Self::new(SqsErrorKind::QueueNameExists, message)
    }

    /// A queue of that name was deleted within the last 60 s.
    pub fn queue_deleted_recently() -> Self {
        let message = "You must wait 60 seconds after deleting a queue before you can create another with the same name.";
        Self::new(SqsErrorKind::QueueDeletedRecently, message)
    }

    /// The queue was purged within the last 60 s.
    pub fn purge_queue_in_progress(queue: &str) -> Self {
        let message =
            format!("Only one PurgeQueue operation on {queue} is allowed every 60 seconds.");
        Self::new(SqsErrorKind::PurgeQueueInProgress, message)
    }

    /// The text is not a receipt handle.
    pub fn receipt_handle_is_invalid(handle: &str) -> Self {
        let message =
            format!("The input receipt handle \"{handle}\" is not a valid receipt handle.");
        Self::new(SqsErrorKind::ReceiptHandleIsInvalid, message)
    }

    /// FIFO: the claim has expired, so the handle can no longer delete the message.
    pub fn receipt_handle_expired(handle: &str) -> Self {
        Self::invalid_value(handle, "ReceiptHandle", "The receipt handle has expired.")
    }

    /// The message is visible again, or another consumer has claimed it.
    pub fn message_not_inflight(handle: &str) -> Self {
        Self::invalid_value(
            handle,
            "ReceiptHandle",
            "Message does not exist or is not available for visibility timeout change.",
        )
    }

    /// The message would be hidden for more than 12 hours from its receive.
    pub fn total_visibility_timeout(value: i64) -> Self {
        Self::invalid_value(
            value,
            "VisibilityTimeout",
            "Total VisibilityTimeout for the message is beyond the limit [43200 seconds]",
        )
    }

    /// A standard queue has reached its limit of in-flight messages.
    pub fn over_limit_in_flight(queue: &str) -> Self {
        // AWS's message, written from memory.
        Self::new(
            SqsErrorKind::OverLimit,
            format!("Too many messages in flight for the queue {queue}."),
        )
    }

    /// A policy denies the action. `why` formats the reason, given the action in lower case as SQS writes it.
    pub fn access_denied(
        principal: &str,
        action: &str,
        queue: &QueueArn,
        why: impl FnOnce(&str) -> String,
    ) -> Self {
        let action = format!("sqs:{}", action.to_ascii_lowercase());
        let message = format!(
            "User: {principal} is not authorized to perform: {action} on resource: {queue}{}",
            why(&action)
        );
        Self::new(SqsErrorKind::AccessDenied, message)
    }

    /// No attribute of that name.
    pub fn unknown_attribute(name: &str) -> Self {
        Self::new(
            SqsErrorKind::InvalidAttributeName,
            format!("Unknown Attribute {name}."),
        )
    }

    /// An attribute's value is out of its bounds.
    pub fn invalid_attribute_value(name: &str) -> Self {
        Self::new(
            SqsErrorKind::InvalidAttributeValue,
            format!("Invalid value for the parameter {name}."),
        )
    }

    /// The queue in a move task's `parameter` does not exist.
    pub fn resource_not_found(parameter: &str) -> Self {
        let message =
            format!("The resource that you specified for the {parameter} parameter doesn't exist.");
        Self::new(SqsErrorKind::ResourceNotFound, message)
    }

    /// An attribute's value is invalid for the given reason.
    pub fn invalid_attribute_value_because(name: &str, reason: &str) -> Self {
        let message = format!("Invalid value for the parameter {name}. Reason: {reason}");
        Self::new(SqsErrorKind::InvalidAttributeValue, message)
    }

    /// The queue does not support the operation.
    pub fn unsupported_operation(message: impl Into<Cow<'static, str>>) -> Self {
        Self::new(SqsErrorKind::UnsupportedOperation, message)
    }
}

impl From<SqsError> for AwsError {
    fn from(e: SqsError) -> Self {
        Self {
            json_type: e.kind.json_type(),
            query_code: e.kind.query_code(),
            status: e.kind.status(),
            fault: Fault::Sender,
            message: e.message,
            is_account_quota: false,
            query_message: (e.kind == SqsErrorKind::QueueDoesNotExist)
                .then_some("The specified queue does not exist for this wsdl version."),
        }
    }
}
