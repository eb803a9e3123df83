//! DynamoDB errors: every exception that Levada returns, and the messages that several actions share.
//!
//! The names come from the public model. The messages are AWS's, as quoted by clients; a comment marks those written
//! from memory.

use std::borrow::Cow;

use levada_types::Item;
use serde::Serialize;
use serde::ser::{SerializeMap, Serializer};

use super::value::{EncodedItem, JsonItem};
use crate::error::{AwsError, Fault};
use crate::protocol::{Encoded, Protocol, document};

macro_rules! kinds {
    ($($(#[$doc:meta])* $kind:ident, $space:literal, $name:literal;)*) => {
        /// An exception of DynamoDB.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
        pub enum DynamoDbErrorKind {
            $($(#[$doc])* $kind,)*
        }

        impl DynamoDbErrorKind {
            /// The name of the shape.
            pub const fn name(self) -> &'static str {
                match self { $(Self::$kind => $name,)* }
            }

            /// `__type`, with its namespace.
            const fn json_type(self) -> &'static str {
                match self { $(Self::$kind => concat!($space, "#", $name),)* }
            }
        }
    };
}

kinds! {
    /// A condition does not hold.
    ConditionalCheckFailed, "com.amazonaws.dynamodb.v20120810", "ConditionalCheckFailedException";
    /// A transaction's token was already used with different parameters.
    IdempotentParameterMismatch, "com.amazonaws.dynamodb.v20120810", "IdempotentParameterMismatchException";
    /// No memory is left for items.
    ItemCollectionSizeLimitExceeded, "com.amazonaws.dynamodb.v20120810", "ItemCollectionSizeLimitExceededException";
    /// An account quota was exceeded.
    LimitExceeded, "com.amazonaws.dynamodb.v20120810", "LimitExceededException";
    /// A table has no policy, or not the one expected.
    PolicyNotFound, "com.amazonaws.dynamodb.v20120810", "PolicyNotFoundException";
    /// The request was throttled.
    ProvisionedThroughputExceeded, "com.amazonaws.dynamodb.v20120810", "ProvisionedThroughputExceededException";
    /// The table already exists, or its state does not allow the change.
    ResourceInUse, "com.amazonaws.dynamodb.v20120810", "ResourceInUseException";
    /// No such table or index.
    ResourceNotFound, "com.amazonaws.dynamodb.v20120810", "ResourceNotFoundException";
    /// The table does not exist. Only the backup actions use this code.
    TableNotFound, "com.amazonaws.dynamodb.v20120810", "TableNotFoundException";
    /// The transaction was canceled, and none of its writes was applied.
    TransactionCanceled, "com.amazonaws.dynamodb.v20120810", "TransactionCanceledException";
    /// The request is invalid.
    Validation, "com.amazon.coral.validate", "ValidationException";
}

/// The outcome of one write in a canceled transaction. The code `None` means that the write would have succeeded.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CancellationReason {
    /// AWS's code.
    pub code: &'static str,
    /// A human-readable message.
    pub message: Option<String>,
    /// The item, if the request specified that it be returned.
    pub item: Option<EncodedItem>,
}

impl Serialize for CancellationReason {
    fn serialize<S: Serializer>(&self, s: S) -> Result<S::Ok, S::Error> {
        let mut map = s.serialize_map(None)?;
        map.serialize_entry("Code", self.code)?;
        if let Some(message) = &self.message {
            map.serialize_entry("Message", message)?;
        }
        if let Some(item) = &self.item {
            map.serialize_entry("Item", item)?;
        }
        map.end()
    }
}

/// A DynamoDB error response.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}: {message}", kind.name())]
pub struct DynamoDbError {
    /// The exception.
    pub kind: DynamoDbErrorKind,
    /// A human-readable message.
    pub message: Cow<'static, str>,
    /// The item that failed a condition, if the request specified that it be returned.
    pub item: Option<Box<Item>>,
    /// The outcome of each write of a canceled transaction, in order.
    pub reasons: Vec<CancellationReason>,
}

impl DynamoDbError {
    /// Creates an error with a message.
    pub fn new(kind: DynamoDbErrorKind, message: impl Into<Cow<'static, str>>) -> Self {
        Self {
            kind,
            message: message.into(),
            item: None,
            reasons: Vec::new(),
        }
    }

    /// `ValidationException`.
    pub fn validation(message: impl Into<Cow<'static, str>>) -> Self {
        Self::new(DynamoDbErrorKind::Validation, message)
    }

    /// A `ValidationException` for an invalid parameter value.
    pub fn invalid(what: impl std::fmt::Display) -> Self {
        Self::validation(format!("One or more parameter values were invalid: {what}"))
    }

    /// No such table, for actions on items.
    pub fn no_such_table() -> Self {
        Self::new(
            DynamoDbErrorKind::ResourceNotFound,
            "Requested resource not found",
        )
    }

    /// No such table, for actions on tables.
    pub fn table_not_found(table: &str) -> Self {
        let message = format!("Requested resource not found: Table: {table} not found");
        Self::new(DynamoDbErrorKind::ResourceNotFound, message)
    }

    /// A condition does not hold.
    pub fn condition_failed(item: Option<Item>) -> Self {
        Self {
            item: item.map(Box::new),
            ..Self::new(
                DynamoDbErrorKind::ConditionalCheckFailed,
                "The conditional request failed",
            )
        }
    }

    /// The error for a canceled transaction.
    pub fn canceled(reasons: Vec<CancellationReason>) -> Self {
        let codes: Vec<&str> = reasons.iter().map(|reason| reason.code).collect();
        let message = format!(
            "Transaction cancelled, please refer cancellation reasons for specific reasons [{}]",
            codes.join(", ")
        );
        Self {
            reasons,
            ..Self::new(DynamoDbErrorKind::TransactionCanceled, message)
        }
    }

    /// Encodes the response in JSON 1.0.
    pub fn encode(&self) -> Encoded {
        Encoded {
            status: 400,
            content_type: Protocol::Json10.content_type(),
            query_error: None,
            headers: Vec::new(),
            // Serializing this type as JSON cannot fail.
            body: document(self, 256, Protocol::Json10)
                .unwrap_or_default()
                .into(),
            rest: Vec::new(),
        }
    }
}

impl Serialize for DynamoDbError {
    fn serialize<S: Serializer>(&self, s: S) -> Result<S::Ok, S::Error> {
        let mut map = s.serialize_map(None)?;
        map.serialize_entry("__type", self.kind.json_type())?;
        let has_capital = matches!(
            self.kind,
            DynamoDbErrorKind::TransactionCanceled | DynamoDbErrorKind::IdempotentParameterMismatch
        );
        map.serialize_entry(
            if has_capital { "Message" } else { "message" },
            &self.message,
        )?;
        if let Some(item) = &self.item {
            map.serialize_entry("Item", &JsonItem(item))?;
        }
        if !self.reasons.is_empty() {
            map.serialize_entry("CancellationReasons", &self.reasons)?;
        }
        map.end()
    }
}

impl From<DynamoDbError> for AwsError {
    fn from(e: DynamoDbError) -> Self {
        Self {
            json_type: e.kind.json_type(),
            query_code: e.kind.name(),
            status: 400,
            fault: Fault::Sender,
            message: e.message,
            is_account_quota: false,
            query_message: None,
        }
    }
}
