//! Amazon SNS, API version 2010-03-31: its 42 actions, errors, notification formats and retry policies.
//!
//! SNS supports only the Query protocol. `Publish` and `PublishBatch` have hand-written codecs, because they are on the
//! message path. Validation that depends on the topic takes [`TopicProperties`].
//!
//! All other actions use generated types; see `management`. Two of them are decoded by hand, because the generated
//! validator would report their violations differently. `UntagResource` reports each invalid key separately, and
//! `TagResource` reports missing tags before an invalid ARN but invalid tags after it.

mod attribute_error;
mod backoff;
mod delivery_policy;
mod delivery_sections;
mod endpoint;
mod form;
mod management;
mod message_attribute;
mod message_structure;
mod outgoing;
pub mod paging;
mod platform_applications;
mod platform_attribute;
mod platform_endpoints;
mod publish;
mod publish_batch;
mod published;
mod replay_policy;
#[path = "../../generated/shapes.rs"]
mod shapes;
mod sms;
mod subscription_attributes;
mod subscriptions;
mod tags;
mod topic_attributes;
mod topic_policy;
mod topics;

pub use levada_wire::sns::arn;
use levada_wire::sns::error;
use levada_wire::sns::notification;

pub use arn::{PlatformApplicationArn, PlatformEndpointArn, SubscriptionArn, TopicArn, TopicName};
pub use backoff::{BackoffFunction, RetryPolicy};
pub use delivery_policy::{DeliveryPolicy, EffectiveDeliveryPolicy, TopicDeliveryPolicy};
pub use delivery_sections::{RequestPolicy, RetryPolicyInput, ThrottlePolicy};
pub use endpoint::{SubscriptionProtocol, phone_number};
pub use error::{SnsError, SnsErrorKind};
pub use levada_wire::message::StoredNotification;
pub use message_attribute::{MessageAttributeMap, MessageAttributeValue};
pub use message_structure::MessageTexts;
pub use notification::{
    Confirmation, ConfirmationKind, Envelope, Notification, Signature, timestamp, unsubscribe_url,
};
pub use outgoing::{Outgoing, TopicProperties};
pub use platform_applications::*;
pub use platform_endpoints::*;
pub use publish::{PublishRequest, PublishResponse, PublishTarget};
pub use publish_batch::{
    PublishBatchRequest, PublishBatchRequestEntry, PublishBatchResponse, PublishBatchResultEntry,
};
pub use published::published;
pub use replay_policy::ReplayPolicy;
pub use shapes::{Request as ManagementRequest, Response as ManagementResponse, *};
pub use sms::*;
pub use subscription_attributes::{
    FilterPolicyScope, RedrivePolicy, SubscriptionAttributeName, SubscriptionAttributes,
    SubscriptionProperties,
};
pub use subscriptions::PENDING_CONFIRMATION;
pub use topic_attributes::{
    FifoThroughputScope, SubscriptionCounts, TopicAttributeName, TopicAttributes,
};
pub use topic_policy::{default_policy, is_cross_account_action};

use levada_wire::api::{Api, ErrorFormat, Query};
use levada_wire::error::AwsError;
use levada_wire::protocol::form::Form;
use levada_wire::protocol::{Encoded, Protocol, encode_query};

use form::{NO_ATTRIBUTES, ResponseShape, Shape};

/// The `Version` parameter of SNS requests.
pub const API_VERSION: &str = "2010-03-31";

pub use levada_wire::sns::sequence_number;

/// How the gateway recognizes SNS requests.
pub static API: Api = Api {
    query: Some(Query::ByVersion(API_VERSION)),
    xmlns: "http://sns.amazonaws.com/doc/2010-03-31/",
    unaudited: &["Publish"],
    links: &["ConfirmSubscription", "Unsubscribe"],
    errors: ErrorFormat {
        has_detail: false,
        ..ErrorFormat::DEFAULT
    },
    ..Api::new("sns", Action::NAMES)
};

/// A decoded SNS request.
#[derive(Debug)]
pub enum Request {
    /// `Publish`.
    Publish(PublishRequest),
    /// `PublishBatch`.
    PublishBatch(PublishBatchRequest),
    /// Any other action.
    Management(ManagementRequest),
}

impl Request {
    /// Decodes a form, and checks the constraints of the API model.
    pub fn from_form(action: Action, form: &Form) -> Result<Self, AwsError> {
        match action {
            Action::Publish => form::from_form(form).map(Self::Publish),
            Action::PublishBatch => form::from_form(form).map(Self::PublishBatch),
            _ => management::decode(action, form).map(Self::Management),
        }
    }

    /// The requested action.
    pub const fn action(&self) -> Action {
        match self {
            Self::Publish(_) => Action::Publish,
            Self::PublishBatch(_) => Action::PublishBatch,
            Self::Management(request) => request.action(),
        }
    }

    /// Runs the remaining checks that do not depend on a topic, in AWS's order.
    pub fn validate(&self) -> Result<(), SnsError> {
        match self {
            Self::Publish(request) => request.check(),
            Self::PublishBatch(request) => request.check(),
            Self::Management(request) => management::validate(request),
        }
    }
}

/// An SNS response.
#[derive(Debug)]
pub enum Response {
    /// The response to `Publish`.
    Publish(PublishResponse),
    /// The response to `PublishBatch`.
    PublishBatch(PublishBatchResponse),
    /// The response to any other action.
    Management(ManagementResponse),
}

impl Response {
    /// Encodes the response as XML or JSON.
    pub fn encode(&self, protocol: Protocol, request_id: &str) -> Encoded {
        match self {
            Self::Publish(r) => encode(r, protocol, "Publish", request_id),
            Self::PublishBatch(r) => encode(r, protocol, "PublishBatch", request_id),
            Self::Management(r) => management::encode(r, protocol, request_id),
        }
    }
}

fn encode(
    response: &impl ResponseShape,
    protocol: Protocol,
    action: &str,
    request_id: &str,
) -> Encoded {
    let write = |xml: &mut levada_wire::protocol::xml::XmlWriter<'_>| response.write_xml(xml);
    let hint = response.size_hint();
    encode_query(Some(&write), hint, protocol, &API, action, request_id)
}
