//! Amazon SNS, API version 2010-03-31: its 42 actions, errors, notification formats and retry policies.
//!
//! Each file has the request, the response and the topic-independent validation of one action or a few related ones.
//! Validation that depends on the topic takes [`TopicFacts`]. SNS supports only the Query protocol.

#[macro_use]
mod shape;

mod add_permission;
mod attribute_error;
mod backoff;
mod confirm_subscription;
mod create_topic;
mod data_protection;
mod delete_topic;
mod delivery_policy;
mod delivery_sections;
mod endpoint;
mod get_subscription_attributes;
mod get_topic_attributes;
mod list_subscriptions;
mod list_subscriptions_by_topic;
mod list_topics;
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
mod remove_permission;
mod replay_policy;
mod set_subscription_attributes;
mod set_topic_attributes;
mod sms;
mod sms_sandbox;

mod subscribe;
mod subscription_attributes;
mod tags;
mod topic_attributes;
mod topic_policy;
mod unsubscribe;

pub use levada_wire::sns::arn;
use levada_wire::sns::error;
use levada_wire::sns::notification;

pub use add_permission::AddPermissionRequest;
pub use arn::{PlatformApplicationArn, PlatformEndpointArn, SubscriptionArn, TopicArn, TopicName};
pub use backoff::{BackoffFunction, RetryPolicy};
pub use confirm_subscription::{ConfirmSubscriptionRequest, ConfirmSubscriptionResponse};
pub use create_topic::{CreateTopicRequest, CreateTopicResponse};
pub use data_protection::{
    GetDataProtectionPolicyRequest, GetDataProtectionPolicyResponse, PutDataProtectionPolicyRequest,
};
pub use delete_topic::DeleteTopicRequest;
pub use delivery_policy::{DeliveryPolicy, EffectiveDeliveryPolicy, TopicDeliveryPolicy};
pub use delivery_sections::{RequestPolicy, RetryPolicyInput, ThrottlePolicy};
pub use endpoint::{SubscriptionProtocol, phone_number};
pub use error::{SnsError, SnsErrorKind};
pub use get_subscription_attributes::{
    GetSubscriptionAttributesRequest, GetSubscriptionAttributesResponse,
};
pub use get_topic_attributes::{GetTopicAttributesRequest, GetTopicAttributesResponse};
pub use levada_wire::message::StoredNotification;
pub use list_subscriptions::{ListSubscriptionsRequest, ListSubscriptionsResponse, Subscription};
pub use list_subscriptions_by_topic::ListSubscriptionsByTopicRequest;
pub use list_topics::{ListTopicsRequest, ListTopicsResponse};
pub use message_attribute::{MessageAttributeMap, MessageAttributeValue};
pub use message_structure::MessageTexts;
pub use notification::{
    Confirmation, ConfirmationKind, Envelope, Notification, Signature, timestamp, unsubscribe_url,
};
pub use outgoing::{Outgoing, TopicFacts};
pub use platform_applications::*;
pub use platform_endpoints::*;
pub use publish::{PublishRequest, PublishResponse, PublishTarget};
pub use publish_batch::{
    PublishBatchRequest, PublishBatchRequestEntry, PublishBatchResponse, PublishBatchResultEntry,
};
pub use published::published;
pub use remove_permission::RemovePermissionRequest;
pub use replay_policy::ReplayPolicy;
pub use set_subscription_attributes::SetSubscriptionAttributesRequest;
pub use set_topic_attributes::SetTopicAttributesRequest;
pub use shape::{Attribute, Empty, NoResult};
pub use sms::*;
pub use sms_sandbox::*;
pub use subscribe::{PENDING_CONFIRMATION, SubscribeRequest, SubscribeResponse};
pub use subscription_attributes::{
    FilterPolicyScope, RedrivePolicy, SubscriptionAttributeName, SubscriptionAttributes,
    SubscriptionFacts,
};
pub use tags::{
    ListTagsForResourceRequest, ListTagsForResourceResponse, Tag, TagResourceRequest,
    UntagResourceRequest,
};
pub use topic_attributes::{
    FifoThroughputScope, SubscriptionCounts, TopicAttributeName, TopicAttributes,
};
pub use topic_policy::{default_policy, is_shared_action};
pub use unsubscribe::UnsubscribeRequest;

use levada_wire::api::{Api, ErrorFormat, Query};
use levada_wire::error::AwsError;
use levada_wire::protocol::form::Form;
use levada_wire::protocol::{Encoded, Protocol, encode_query};

use shape::{ResponseShape, Shape};

/// The `Version` parameter of SNS requests.
pub const API_VERSION: &str = "2010-03-31";

pub use levada_wire::sns::sequence_number;

/// The API.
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

macro_rules! actions {
    ($($name:ident, $request:ident, $response:ty;)*) => {
        levada_wire::action_names! { $($name,)* }

        /// A request.
        #[derive(Clone, Debug, PartialEq)]
        pub enum Request {
            $(#[doc = concat!("`", stringify!($name), "`")] $name($request),)*
        }

        impl Request {
            /// Decodes a form, and checks the constraints of the API model.
            pub fn from_form(action: Action, form: &Form) -> Result<Self, AwsError> {
                match action { $(Action::$name => shape::from_form(form).map(Self::$name),)* }
            }

            /// The requested action.
            pub const fn action(&self) -> Action {
                match self { $(Self::$name(_) => Action::$name,)* }
            }

            /// Runs the remaining checks that do not depend on a topic, in AWS's order.
            pub fn validate(&self) -> Result<(), SnsError> {
                match self { $(Self::$name(r) => r.check(),)* }
            }
        }

        /// A response.
        #[derive(Clone, Debug, PartialEq)]
        pub enum Response {
            $(#[doc = concat!("To `", stringify!($name), "`")] $name($response),)*
        }

        impl Response {
            /// Encodes the response as XML or JSON.
            pub fn encode(&self, protocol: Protocol, request_id: &str) -> Encoded {
                match self { $(Self::$name(r) => encode(r, protocol, stringify!($name), request_id),)* }
            }
        }
    };
}

actions! {
    AddPermission, AddPermissionRequest, NoResult;
    CheckIfPhoneNumberIsOptedOut, CheckIfPhoneNumberIsOptedOutRequest, CheckIfPhoneNumberIsOptedOutResponse;
    ConfirmSubscription, ConfirmSubscriptionRequest, ConfirmSubscriptionResponse;
    CreatePlatformApplication, CreatePlatformApplicationRequest, CreatePlatformApplicationResponse;
    CreatePlatformEndpoint, CreatePlatformEndpointRequest, CreatePlatformEndpointResponse;
    CreateSMSSandboxPhoneNumber, CreateSMSSandboxPhoneNumberRequest, Empty;
    CreateTopic, CreateTopicRequest, CreateTopicResponse;
    DeleteEndpoint, DeleteEndpointRequest, NoResult;
    DeletePlatformApplication, DeletePlatformApplicationRequest, NoResult;
    DeleteSMSSandboxPhoneNumber, DeleteSMSSandboxPhoneNumberRequest, Empty;
    DeleteTopic, DeleteTopicRequest, NoResult;
    GetDataProtectionPolicy, GetDataProtectionPolicyRequest, GetDataProtectionPolicyResponse;
    GetEndpointAttributes, GetEndpointAttributesRequest, GetEndpointAttributesResponse;
    GetPlatformApplicationAttributes, GetPlatformApplicationAttributesRequest, GetPlatformApplicationAttributesResponse;
    GetSMSAttributes, GetSMSAttributesRequest, GetSMSAttributesResponse;
    GetSMSSandboxAccountStatus, GetSMSSandboxAccountStatusRequest, GetSMSSandboxAccountStatusResponse;
    GetSubscriptionAttributes, GetSubscriptionAttributesRequest, GetSubscriptionAttributesResponse;
    GetTopicAttributes, GetTopicAttributesRequest, GetTopicAttributesResponse;
    ListEndpointsByPlatformApplication, ListEndpointsByPlatformApplicationRequest, ListEndpointsByPlatformApplicationResponse;
    ListOriginationNumbers, ListOriginationNumbersRequest, ListOriginationNumbersResponse;
    ListPhoneNumbersOptedOut, ListPhoneNumbersOptedOutRequest, ListPhoneNumbersOptedOutResponse;
    ListPlatformApplications, ListPlatformApplicationsRequest, ListPlatformApplicationsResponse;
    ListSMSSandboxPhoneNumbers, ListSMSSandboxPhoneNumbersRequest, ListSMSSandboxPhoneNumbersResponse;
    ListSubscriptions, ListSubscriptionsRequest, ListSubscriptionsResponse;
    ListSubscriptionsByTopic, ListSubscriptionsByTopicRequest, ListSubscriptionsResponse;
    ListTagsForResource, ListTagsForResourceRequest, ListTagsForResourceResponse;
    ListTopics, ListTopicsRequest, ListTopicsResponse;
    OptInPhoneNumber, OptInPhoneNumberRequest, Empty;
    Publish, PublishRequest, PublishResponse;
    PublishBatch, PublishBatchRequest, PublishBatchResponse;
    PutDataProtectionPolicy, PutDataProtectionPolicyRequest, NoResult;
    RemovePermission, RemovePermissionRequest, NoResult;
    SetEndpointAttributes, SetEndpointAttributesRequest, NoResult;
    SetPlatformApplicationAttributes, SetPlatformApplicationAttributesRequest, NoResult;
    SetSMSAttributes, SetSMSAttributesRequest, Empty;
    SetSubscriptionAttributes, SetSubscriptionAttributesRequest, NoResult;
    SetTopicAttributes, SetTopicAttributesRequest, NoResult;
    Subscribe, SubscribeRequest, SubscribeResponse;
    TagResource, TagResourceRequest, Empty;
    Unsubscribe, UnsubscribeRequest, NoResult;
    UntagResource, UntagResourceRequest, Empty;
    VerifySMSSandboxPhoneNumber, VerifySMSSandboxPhoneNumberRequest, Empty;
}

fn encode<T: ResponseShape>(
    response: &T,
    protocol: Protocol,
    action: &str,
    request_id: &str,
) -> Encoded {
    let write = |xml: &mut levada_wire::protocol::xml::XmlWriter<'_>| response.write_xml(xml);
    let result: Option<levada_wire::protocol::WriteResult<'_>> =
        if T::HAS_RESULT { Some(&write) } else { None };
    let hint = response.size_hint();
    encode_query(result, hint, protocol, &API, action, request_id)
}
