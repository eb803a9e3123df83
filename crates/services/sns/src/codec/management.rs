//! Decodes, validates and encodes the management actions, whose types are generated.

use http::{HeaderMap, Uri};
use levada_shapes::schema::{Kind, Shape};
use levada_shapes::{Source, ToValue, Value};
use levada_wire::names::parse_bool;
use levada_wire::protocol::form::Form;
use levada_wire::{AwsError, Encoded, Protocol};
use serde_json::Value as Json;

use super::form::from_form;
use super::paging::decode_token;
use super::shapes::{self, Action, Request, Response};
use super::sms::check_number;
use super::tags::check_tags;
use super::topics::{check_data_protection_policy, check_label};
use super::{PlatformApplicationArn, PlatformEndpointArn, SnsError, SubscriptionArn, TopicArn};

/// Decodes a form, and checks the constraints of the API model.
pub(super) fn decode(action: Action, form: &Form) -> Result<Request, AwsError> {
    match action {
        Action::TagResource => from_form(form).map(Request::TagResource),
        Action::UntagResource => from_form(form).map(Request::UntagResource),
        _ => {
            let source = Source {
                protocol: Protocol::Json11,
                uri: &Uri::default(),
                headers: &HeaderMap::new(),
                body: &read_structure(action.input_shape(), form)?
                    .to_string()
                    .into(),
                form: None,
            };
            Request::decode(action, source)
        }
    }
}

/// Converts a form to JSON. SNS accepts forms that the generated Query decoder rejects: a map entry without a value
/// has an empty one, a single list element needs no number, and wrongly nested parameters are ignored.
fn read_structure(shape: &Shape, form: &Form) -> Result<Json, AwsError> {
    let Kind::Structure(members) = shape.kind else {
        return Ok(Json::Null);
    };
    members
        .iter()
        .map(|member| Ok((member.name, read_member(member.shape, form, member.name)?)))
        .collect()
}

fn read_member(shape: &Shape, form: &Form, name: &str) -> Result<Json, AwsError> {
    Ok(match shape.kind {
        _ if form.below(name).is_none() => Json::Null,
        Kind::Integer => form.opt_int(name)?.into(),
        Kind::Boolean => {
            let error =
                || AwsError::serialization("STRING_VALUE can not be converted to a Boolean");
            let text = form.get(name).filter(|text| !text.is_empty());
            text.map(|text| parse_bool(text).ok_or_else(error))
                .transpose()?
                .into()
        }
        Kind::List(element) if matches!(element.kind, Kind::Structure(_)) => {
            let items = form.list(name).into_iter();
            return items.map(|item| read_structure(element, item)).collect();
        }
        Kind::List(_) => form.texts(name).into(),
        Kind::Map(..) => form.text_map(name, "key", "value").into_iter().collect(),
        _ => form.get(name).into(),
    })
}

/// Adds a method that parses an ARN member to each of the requests.
macro_rules! arn_accessors {
    ($($method:ident: $arn:ident($field:ident) for $($request:ident),+ => $parse:expr;)*) => {
        $($(impl shapes::$request {
            /// Parses the ARN of the resource that the request names.
            pub fn $method(&self) -> Result<$arn, SnsError> {
                let $field = &self.$field;
                $parse
            }
        })+)*
    };
}

arn_accessors! {
    topic: TopicArn(topic_arn) for AddPermissionInput, DeleteTopicInput, GetTopicAttributesInput,
        ListSubscriptionsByTopicInput, RemovePermissionInput, SetTopicAttributesInput, SubscribeInput
        => TopicArn::parse(topic_arn, "TopicArn");
    topic: TopicArn(resource_arn) for GetDataProtectionPolicyInput, ListTagsForResourceRequest,
        PutDataProtectionPolicyInput, TagResourceRequest, UntagResourceRequest
        => TopicArn::parse(resource_arn, "ResourceArn");
    subscription: SubscriptionArn(subscription_arn) for GetSubscriptionAttributesInput, SetSubscriptionAttributesInput
        => SubscriptionArn::parse(subscription_arn);
    application: PlatformApplicationArn(platform_application_arn) for CreatePlatformEndpointInput,
        DeletePlatformApplicationInput, GetPlatformApplicationAttributesInput, ListEndpointsByPlatformApplicationInput,
        SetPlatformApplicationAttributesInput
        => PlatformApplicationArn::parse(platform_application_arn);
    endpoint: PlatformEndpointArn(endpoint_arn) for DeleteEndpointInput, GetEndpointAttributesInput,
        SetEndpointAttributesInput
        => PlatformEndpointArn::parse(endpoint_arn, "EndpointArn");
}

/// Runs the checks that the API model does not express and that need no stored resource, in AWS's order.
pub(super) fn validate(request: &Request) -> Result<(), SnsError> {
    let check_token = |token: &Option<String>| decode_token(token.as_deref()).map(drop);
    match request {
        Request::AddPermission(r) => r.check(),
        Request::CheckIfPhoneNumberIsOptedOut(r) => check_number(&r.phone_number),
        Request::ConfirmSubscription(r) => r.check(),
        Request::CreatePlatformApplication(r) => r.check(),
        Request::CreatePlatformEndpoint(r) => r.check(),
        Request::CreateTopic(r) => r.check(),
        Request::DeleteEndpoint(r) => r.endpoint().map(drop),
        Request::DeletePlatformApplication(r) => r.application().map(drop),
        Request::DeleteTopic(r) => r.topic().map(drop),
        Request::GetDataProtectionPolicy(r) => r.topic().map(drop),
        Request::GetEndpointAttributes(r) => r.endpoint().map(drop),
        Request::GetPlatformApplicationAttributes(r) => r.application().map(drop),
        Request::GetSubscriptionAttributes(r) => r.subscription().map(drop),
        Request::GetTopicAttributes(r) => r.topic().map(drop),
        Request::ListEndpointsByPlatformApplication(r) => {
            r.application().and(check_token(&r.next_token))
        }
        Request::ListOriginationNumbers(r) => check_token(&r.next_token),
        Request::ListPhoneNumbersOptedOut(r) => check_token(&r.next_token),
        Request::ListPlatformApplications(r) => check_token(&r.next_token),
        Request::ListSMSSandboxPhoneNumbers(r) => check_token(&r.next_token),
        Request::ListSubscriptions(r) => check_token(&r.next_token),
        Request::ListSubscriptionsByTopic(r) => r.topic().and(check_token(&r.next_token)),
        Request::ListTagsForResource(r) => r.topic().map(drop),
        Request::ListTopics(r) => check_token(&r.next_token),
        Request::OptInPhoneNumber(r) => check_number(&r.phone_number),
        Request::PutDataProtectionPolicy(r) => r
            .topic()
            .and_then(|_| check_data_protection_policy(&r.data_protection_policy)),
        Request::RemovePermission(r) => r.topic().and(check_label(&r.label)),
        Request::SetEndpointAttributes(r) => r.endpoint().map(drop),
        Request::SetPlatformApplicationAttributes(r) => r.application().map(drop),
        Request::SetSMSAttributes(r) => r.check(),
        Request::SetSubscriptionAttributes(r) => r.check(),
        Request::SetTopicAttributes(r) => r.changes().map(drop),
        Request::Subscribe(r) => r
            .topic()
            .and_then(|_| r.subscription_attributes().map(drop)),
        Request::TagResource(r) => r.topic().and_then(|_| check_tags(&r.tags)),
        Request::Unsubscribe(r) => r.subscription().map(drop),
        Request::UntagResource(r) => r.topic().map(drop),
        Request::CreateSMSSandboxPhoneNumber(_)
        | Request::DeleteSMSSandboxPhoneNumber(_)
        | Request::GetSMSAttributes(_)
        | Request::GetSMSSandboxAccountStatus(_)
        | Request::VerifySMSSandboxPhoneNumber(_) => Ok(()),
    }
}

/// Encodes a response. In JSON, an absent member is `null`, whereas the generated encoder omits it.
pub(super) fn encode(response: &Response, protocol: Protocol, request_id: &str) -> Encoded {
    macro_rules! with_null {
        ($($action:ident $member:literal,)*) => {
            match response {
                $(Response::$action(output) if protocol == Protocol::QueryJson => {
                    Action::$action.encode(&WithNull(output, $member), protocol, request_id)
                })*
                _ => response.encode(protocol, request_id),
            }
        };
    }
    with_null! {
        GetDataProtectionPolicy "DataProtectionPolicy",
        ListEndpointsByPlatformApplication "NextToken",
        ListOriginationNumbers "NextToken",
        ListPhoneNumbersOptedOut "nextToken",
        ListPlatformApplications "NextToken",
        ListSMSSandboxPhoneNumbers "NextToken",
        ListSubscriptions "NextToken",
        ListSubscriptionsByTopic "NextToken",
        ListTopics "NextToken",
    }
}

/// A structure in which the named member is `null` if it is absent.
struct WithNull<'a>(&'a dyn ToValue, &'static str);

impl ToValue for WithNull<'_> {
    fn to_value(&self) -> Value {
        let mut value = self.0.to_value();
        if let Value::Structure(members) = &mut value
            && members.iter().all(|(name, _)| name != self.1)
        {
            members.push((self.1.into(), Value::Null));
        }
        value
    }
}
