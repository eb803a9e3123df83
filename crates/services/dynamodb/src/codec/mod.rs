//! Amazon DynamoDB, API version 2012-08-10: the subset that lease and checkpoint tables need.
//!
//! The actions on items are hand-written, and `expression` parses their conditions and updates. The types and model
//! constraints of the other actions are generated from `model.toml`, and `tables` adds the validation that the model
//! cannot express. Like AWS, the service supports only JSON 1.0.
//!
//! The generated code uses the serde backend rather than `levada-shapes`, which would change responses: it words type
//! errors differently, rejects null list elements, and validates before the request is authorized.
//!
//! The actions in `policy` and `destinations` are also hand-written. The three actions of each module share one request
//! type, so an action also validates members that AWS does not define for it. Generated code would also return
//! different errors for a missing `Policy` and an invalid precision.

mod constraint;
mod destinations;
pub mod expression;
mod items;
mod multi_item;
mod pages;
mod policy;
mod shape;
mod tables;

use levada_wire::dynamodb::{error, value};

pub use destinations::*;
pub use error::{CancellationReason, DynamoDbError, DynamoDbErrorKind};
pub use expression::{AttributeValueUpdate, Condition, ExpectedAttributeValue};
pub use generated::*;
pub use items::*;
pub use multi_item::*;
pub use pages::*;
pub use policy::*;
pub use shape::{
    ConditionalOperator, ReturnCapacity, ReturnOnFailure, ReturnValues, Select, Shape,
    check_table_name, table_name,
};
pub use tables::*;
pub use value::EncodedItem;

use levada_wire::Decoded;
use levada_wire::api::{Api, ErrorFormat, LARGE_BODY_BYTES_MAX};
use levada_wire::error::AwsError;
use levada_wire::kinesis::pattern;
use levada_wire::model::Violations;
use levada_wire::protocol::{Encoded, Protocol, encode_document};

/// The prefix of `X-Amz-Target`, before the dot and the action.
pub const TARGET_PREFIX: &str = "DynamoDB_20120810";

/// The memory to reserve for the items that an action can return, as stored and as JSON.
pub(crate) const fn response_bytes(action: Action) -> usize {
    use levada_types::limits::{
        BATCH_GET_BYTES_MAX, ITEM_BYTES_MAX, TABLE_PAGE_BYTES_MAX, TRANSACTION_BYTES_MAX,
    };
    2 * match action {
        Action::BatchGetItem => BATCH_GET_BYTES_MAX,
        Action::TransactGetItems | Action::TransactWriteItems => TRANSACTION_BYTES_MAX,
        Action::Query | Action::Scan => TABLE_PAGE_BYTES_MAX,
        Action::GetItem => ITEM_BYTES_MAX,
        _ => 0,
    }
}

/// The response of an action without output.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize)]
pub struct Empty {}

/// How the gateway recognizes DynamoDB requests.
pub static API: Api = Api {
    target_prefix: Some(TARGET_PREFIX),
    body_bytes_max: LARGE_BODY_BYTES_MAX,
    decoded: Decoded::Attributes,
    response_bytes: |action| response_bytes(Action::ALL[action]),
    unaudited: &[
        "Batch",
        "DeleteItem",
        "PutItem",
        "Query",
        "Scan",
        "Transact",
        "UpdateItem",
    ],
    has_crc32: true,
    errors: ErrorFormat {
        json_type: |error| match error.bare_type() {
            "InternalFailure" => "com.amazonaws.dynamodb.v20120810#InternalServerError",
            _ => error.json_type,
        },
        forbidden_status: 400,
        ..ErrorFormat::DEFAULT
    },
    ..Api::new("dynamodb", Action::NAMES)
};

/// Declares `Action`, `Request` and `Response`.
macro_rules! actions {
    (result { $($name:ident, $request:ident, $response:ident;)* } streamed {}) => {
        levada_wire::action_names! { $($name,)* }

        /// A decoded DynamoDB request, with one variant per action.
        #[derive(Clone, Debug, PartialEq)]
        pub enum Request {
            $(#[doc = concat!("`", stringify!($name), "`")] $name($request),)*
        }

        impl Request {
            /// Decodes a request body.
            pub fn decode(action: Action, body: &[u8]) -> Result<Self, AwsError> {
                match action { $(Action::$name => value::from_slice(body).map(Self::$name),)* }
            }

            /// The requested action.
            pub const fn action(&self) -> Action {
                match self { $(Self::$name(_) => Action::$name,)* }
            }

            /// Runs all checks that do not depend on the table.
            pub fn validate(&self) -> Result<(), DynamoDbError> {
                match self { $(Self::$name(request) => request.validate(),)* }
            }
        }

        /// A DynamoDB response, with one variant per action.
        #[derive(Clone, Debug, PartialEq)]
        pub enum Response {
            $(#[doc = concat!("To `", stringify!($name), "`")] $name($response),)*
        }

        impl Response {
            /// Encodes the response.
            pub fn encode(&self) -> Encoded {
                match self {
                    $(Self::$name(response) => {
                        encode_document(response, 512, Protocol::Json10, &API)
                    })*
                }
            }
        }
    };
}

// Declared after `actions!`, which it invokes.
#[path = "../../generated/shapes.rs"]
mod generated;
