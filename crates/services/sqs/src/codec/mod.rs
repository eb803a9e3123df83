//! Amazon SQS, API version 2012-11-05: its 23 actions, errors, and the stored payload format.
//!
//! Each message action has a file with its request, its response and its queue-independent validation. Validation that
//! depends on the queue takes [`QueueProperties`]. The types of the management actions are generated from the `[wire]` table
//! of `model.toml`, and validated here. The response to `GetQueueAttributes` is hand-written, because it lists the
//! attributes in the order of the request.
//!
//! SQS does not use `levada-shapes`, which would change its behavior. SQS converts JSON numbers and booleans to
//! strings, words type errors differently, flattens Query lists and maps, writes absent members as `null` in a Query
//! response in JSON, and returns an empty body from an action without output.

mod attributes;
mod batch;
mod change_message_visibility;
mod change_message_visibility_batch;
mod delete_message;
mod delete_message_batch;
mod function_record;
mod grantable;
mod message_attribute;
mod move_task;
mod outgoing;
pub mod paging;
mod permission;
mod queue;
mod queue_attributes;
pub mod queue_url;
pub mod receipt;
mod receive_message;
mod redrive;
mod send_message;
mod send_message_batch;
mod tags;
pub mod traced_receipt;
mod validate;
#[path = "../../generated/wire.rs"]
mod wire;

use levada_wire::sqs::error;

pub use attributes::{
    DeduplicationScope, FifoThroughputLimit, QueueAttributeName, QueueAttributes, QueueCounts,
    QueueProperties,
};
pub use batch::{BatchResultErrorEntry, IdEntry};
pub use change_message_visibility::ChangeMessageVisibilityRequest;
pub use change_message_visibility_batch::{
    ChangeMessageVisibilityBatchRequest, ChangeMessageVisibilityBatchRequestEntry,
    ChangeMessageVisibilityBatchResponse,
};
pub use delete_message::DeleteMessageRequest;
pub use delete_message_batch::{
    DeleteMessageBatchRequest, DeleteMessageBatchRequestEntry, DeleteMessageBatchResponse,
};
pub use error::{SqsError, SqsErrorKind};
pub use function_record::FunctionRecord;
pub use levada_wire::message::{
    Md5, MessageAttributeMap, MessageAttributeValue, StoredAttribute, StoredMessage, digest,
};
pub use outgoing::Outgoing;
pub use queue_attributes::GetQueueAttributesResponse;
pub use receive_message::{
    MessageProperties, ReceiveMessageRequest, ReceiveMessageResponse, ReceivedMessage, Selection,
    SystemAttributeName,
};
pub use redrive::{RedriveAllowPolicy, RedrivePermission, RedrivePolicy};
pub use send_message::{SendMessageRequest, SendMessageResponse};
pub use send_message_batch::{
    SendMessageBatchRequest, SendMessageBatchRequestEntry, SendMessageBatchResponse,
    SendMessageBatchResultEntry,
};
pub use wire::*;

use serde::Serialize;

use levada_wire::Decoded;
use levada_wire::api::{Api, ErrorFormat, Query};
use levada_wire::error::AwsError;
use levada_wire::protocol::form::Form;
use levada_wire::protocol::xml::{FlatList, XmlWriter};
use levada_wire::protocol::{Encoded, Output, Protocol, encode_output, json};

const ATTRIBUTES: FlatList = FlatList {
    member: "Attributes",
    element: "Attribute",
};

/// The response of an action that has no result.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Empty {}

impl Output for Empty {
    const EMPTY: bool = true;
    fn write_xml(&self, _: &mut XmlWriter) {}
}

/// How the gateway recognizes SQS requests.
pub static API: Api = Api {
    target_prefix: Some("AmazonSQS"),
    query: Some(Query::ByAction),
    xmlns: "http://queue.amazonaws.com/doc/2012-11-05/",
    decoded: Decoded::Flat,
    unaudited: &["Send", "Receive", "DeleteMessage", "ChangeMessage"],
    errors: ErrorFormat {
        has_query_header: true,
        ..ErrorFormat::DEFAULT
    },
    ..Api::new("sqs", Action::NAMES)
};

macro_rules! actions {
    ($($name:ident, $request:ident, $response:ty;)*) => {
        levada_wire::action_names! { $($name,)* }

        impl Action {
            /// The action's name in policies.
            pub const fn policy_name(self) -> &'static str {
                match self { $(Self::$name => concat!("sqs:", stringify!($name)),)* }
            }
        }

        /// A decoded SQS request, with one variant per action.
        #[derive(Clone, Debug, PartialEq)]
        pub enum Request {
            $(#[doc = concat!("`", stringify!($name), "`")] $name($request),)*
        }

        impl Request {
            /// Decodes the body of a JSON request.
            pub fn from_json(action: Action, body: &[u8]) -> Result<Self, AwsError> {
                match action { $(Action::$name => json::from_slice(body).map(Self::$name),)* }
            }

            /// Decodes a form.
            pub fn from_form(action: Action, form: &Form) -> Result<Self, AwsError> {
                match action { $(Action::$name => $request::from_form(form).map(Self::$name),)* }
            }

            /// The requested action.
            pub const fn action(&self) -> Action {
                match self { $(Self::$name(_) => Action::$name,)* }
            }

            /// Runs the checks that do not depend on the queue, in AWS's order.
            pub fn validate(&self) -> Result<(), SqsError> {
                match self { $(Self::$name(r) => r.validate(),)* }
            }
        }

        /// An SQS response, with one variant per action.
        #[derive(Clone, Debug)]
        pub enum Response {
            $(#[doc = concat!("To `", stringify!($name), "`")] $name($response),)*
        }

        impl Response {
            /// The estimated size of the response, in bytes.
            pub fn size_hint(&self) -> usize {
                match self { $(Self::$name(r) => r.size_hint(),)* }
            }

            /// Encodes the response in the protocol that the caller used.
            pub fn encode(&self, protocol: Protocol, request_id: &str) -> Encoded {
                match self {
                    $(Self::$name(r) => encode_output(r, protocol, &API, stringify!($name), request_id),)*
                }
            }
        }
    };
}

actions! {
    AddPermission, AddPermissionRequest, Empty;
    CancelMessageMoveTask, CancelMessageMoveTaskRequest, CancelMessageMoveTaskResponse;
    ChangeMessageVisibility, ChangeMessageVisibilityRequest, Empty;
    ChangeMessageVisibilityBatch, ChangeMessageVisibilityBatchRequest, ChangeMessageVisibilityBatchResponse;
    CreateQueue, CreateQueueRequest, CreateQueueResponse;
    DeleteMessage, DeleteMessageRequest, Empty;
    DeleteMessageBatch, DeleteMessageBatchRequest, DeleteMessageBatchResponse;
    DeleteQueue, DeleteQueueRequest, Empty;
    GetQueueAttributes, GetQueueAttributesRequest, GetQueueAttributesResponse;
    GetQueueUrl, GetQueueUrlRequest, GetQueueUrlResponse;
    ListDeadLetterSourceQueues, ListDeadLetterSourceQueuesRequest, ListDeadLetterSourceQueuesResponse;
    ListMessageMoveTasks, ListMessageMoveTasksRequest, ListMessageMoveTasksResponse;
    ListQueueTags, ListQueueTagsRequest, ListQueueTagsResponse;
    ListQueues, ListQueuesRequest, ListQueuesResponse;
    PurgeQueue, PurgeQueueRequest, Empty;
    ReceiveMessage, ReceiveMessageRequest, ReceiveMessageResponse;
    RemovePermission, RemovePermissionRequest, Empty;
    SendMessage, SendMessageRequest, SendMessageResponse;
    SendMessageBatch, SendMessageBatchRequest, SendMessageBatchResponse;
    SetQueueAttributes, SetQueueAttributesRequest, Empty;
    StartMessageMoveTask, StartMessageMoveTaskRequest, StartMessageMoveTaskResponse;
    TagQueue, TagQueueRequest, Empty;
    UntagQueue, UntagQueueRequest, Empty;
}

impl Request {
    /// The `QueueUrl` of a queue action, as the client sent it. Empty if it is missing.
    pub fn queue_url(&self) -> Option<&str> {
        match self {
            Self::AddPermission(r) => Some(&r.queue_url),
            Self::ChangeMessageVisibility(r) => Some(&r.queue_url),
            Self::ChangeMessageVisibilityBatch(r) => Some(&r.queue_url),
            Self::DeleteMessage(r) => Some(&r.queue_url),
            Self::DeleteMessageBatch(r) => Some(&r.queue_url),
            Self::DeleteQueue(r) => Some(&r.queue_url),
            Self::GetQueueAttributes(r) => Some(&r.queue_url),
            Self::ListDeadLetterSourceQueues(r) => Some(&r.queue_url),
            Self::ListQueueTags(r) => Some(&r.queue_url),
            Self::PurgeQueue(r) => Some(&r.queue_url),
            Self::ReceiveMessage(r) => Some(&r.queue_url),
            Self::RemovePermission(r) => Some(&r.queue_url),
            Self::SendMessage(r) => Some(&r.queue_url),
            Self::SendMessageBatch(r) => Some(&r.queue_url),
            Self::SetQueueAttributes(r) => Some(&r.queue_url),
            Self::TagQueue(r) => Some(&r.queue_url),
            Self::UntagQueue(r) => Some(&r.queue_url),
            Self::CancelMessageMoveTask(_)
            | Self::CreateQueue(_)
            | Self::GetQueueUrl(_)
            | Self::ListMessageMoveTasks(_)
            | Self::ListQueues(_)
            | Self::StartMessageMoveTask(_) => None,
        }
    }
}

/// Decodes a routed request in either protocol.
pub fn decode(mut request: levada_wire::ApiRequest<'_>) -> Result<Request, AwsError> {
    let (action, path) = (Action::ALL[request.action], request.head.uri.path());
    if request.protocol == Protocol::Cbor11 {
        return Err(AwsError::unknown_operation());
    }
    if !request.protocol.is_query() {
        return Request::from_json(action, &request.body);
    }
    if matches!(action, Action::CreateQueue | Action::ListQueues) && queue_url::parse(path).is_ok()
    {
        return Err(AwsError::invalid_action(action.name()));
    }
    if path != "/" {
        request.form.set_default("QueueUrl", path);
    }
    Request::from_form(action, &request.form)
}
