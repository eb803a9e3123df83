//! Extracts `requestParameters` for an audit record: the members that identify a resource, and never one that may hold a secret.
//!
//! The body may be unauthenticated. Other members are skipped without being stored, so the result has a bounded size.

use std::fmt;

use http::request::Parts;
use levada_wire::api::AuditParameters;
use levada_wire::protocol::cbor;
use levada_wire::protocol::form::Form;
use serde::de::{
    Deserialize, DeserializeSeed, Deserializer, IgnoredAny, MapAccess, SeqAccess, Visitor,
};
use serde_json::{Map, Value};

/// Bytes of one recorded value.
const VALUE_BYTES_MAX: usize = 512;
/// Recorded elements of a list: as many as `DeleteAlarms` accepts.
const ELEMENTS_MAX: usize = 100;

/// Scalar members that are recorded. Those in lower case belong to CloudWatch Logs and to admin operations.
const SCALARS: &[&str] = &[
    "AWSServiceName",
    "AccessKeyId",
    "AccountAlias",
    "AdjacentShardToMerge",
    "AlarmName",
    "AliasName",
    "ApplicationName",
    "AttributeName",
    "AuthType",
    "ChangeSetName",
    "ChannelARN",
    "ChannelName",
    "CodeSigningConfigArn",
    "ConsumerARN",
    "ConsumerName",
    "DashboardName",
    "DatabaseName",
    "DeliveryStreamName",
    "DestinationArn",
    "Enabled",
    "EndpointArn",
    "EventSourceArn",
    "FunctionName",
    "FunctionUrlAuthType",
    "FunctionVersion",
    "GrantId",
    "GranteePrincipal",
    "GroupName",
    "InstanceProfileName",
    "KeyId",
    "KeySpec",
    "KeyUsage",
    "Label",
    "Name",
    "NewUserName",
    "OpenIDConnectProviderArn",
    "PendingWindowInDays",
    "PermissionsBoundary",
    "PlatformApplicationArn",
    "PolicyArn",
    "PolicyName",
    "Principal",
    "Protocol",
    "Qualifier",
    "QueueARN",
    "QueueName",
    "QueueUrl",
    "ResourceARN",
    "ResourceArn",
    "Role",
    "RoleARN",
    "RoleArn",
    "RoleName",
    "RoleSessionName",
    "ServiceExecutionRole",
    "ShardToMerge",
    "ShardToSplit",
    "SnapshotName",
    "StackName",
    "SourceArn",
    "StatementId",
    "Status",
    "StreamARN",
    "StreamName",
    "SubscriptionArn",
    "TableName",
    "TargetKeyId",
    "TargetShardCount",
    "TaskHandle",
    "TopicArn",
    "Url",
    "UserName",
    "VersionId",
    "access_key",
    "account",
    "address",
    "cancel",
    "deletionProtectionEnabled",
    "destinationArn",
    "filterName",
    "kmsKeyId",
    "logGroupIdentifier",
    "logGroupName",
    "logStreamName",
    "mode",
    "name",
    "node",
    "partition",
    "policyName",
    "resourceArn",
    "retentionInDays",
    "roleArn",
];
/// Lists of scalars that are recorded.
const LISTS: &[&str] = &["AlarmNames", "ResourceARNList"];
/// Structures whose scalar members are recorded.
const STRUCTURES: &[&str] = &["DatabaseInput", "TableInput"];

/// The recorded members of a request in JSON, CBOR or the Query protocol; null if it has none.
pub(super) fn parameters(head: &Parts, body: &[u8]) -> Value {
    let document = serde_json::from_slice(body).ok();
    if let Some(Recorded(members)) = document.or_else(|| cbor::from_slice(body).ok()) {
        return members;
    }
    let mut members = Map::new();
    if let Ok(form) = Form::parse(head.uri.query().unwrap_or_default().as_bytes(), body) {
        for name in SCALARS {
            members.extend(form.get(name).map(|value| (camel_case(name), text(value))));
        }
        for name in LISTS.iter().filter(|name| form.has(name)) {
            let values = form.texts(name).into_iter().take(ELEMENTS_MAX);
            members.insert(camel_case(name), values.map(|value| text(&value)).collect());
        }
    }
    object_or_null(members)
}

/// Adds what a request names in its URL. That takes precedence over the body, as it does in the handler.
pub(super) fn with_url(parameters: Value, from_url: AuditParameters) -> Value {
    let mut members = match parameters {
        Value::Object(members) => members,
        _ => Map::new(),
    };
    for (key, value) in from_url {
        if !value.is_empty() {
            members.insert(key.to_owned(), text(&value));
        }
    }
    object_or_null(members)
}

fn object_or_null(members: Map<String, Value>) -> Value {
    if members.is_empty() {
        Value::Null
    } else {
        members.into()
    }
}

fn camel_case(name: &str) -> String {
    let mut chars = name.chars();
    let first = chars.next().into_iter().flat_map(char::to_lowercase);
    first.chain(chars).collect()
}

/// Control characters are replaced because each would take six bytes in JSON.
fn text(value: &str) -> Value {
    let retained = value
        .char_indices()
        .take_while(|(at, _)| *at < VALUE_BYTES_MAX);
    let retained = retained.map(|(_, c)| if c.is_control() { ' ' } else { c });
    retained.collect::<String>().into()
}

struct Recorded(Value);

impl<'de> Deserialize<'de> for Recorded {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(Shape::Request).map(Self)
    }
}

/// What a value is expected to be. A list or structure in the wrong place is skipped, so that it cannot hide the other members.
#[derive(Clone, Copy, PartialEq)]
enum Shape {
    Request,
    Structure,
    List,
    Scalar,
}

impl Shape {
    fn of_member(self, name: &str) -> Option<Self> {
        match self {
            Self::Request | Self::Structure if SCALARS.contains(&name) => Some(Self::Scalar),
            Self::Request if LISTS.contains(&name) => Some(Self::List),
            Self::Request if STRUCTURES.contains(&name) => Some(Self::Structure),
            _ => None,
        }
    }
}

impl<'de> DeserializeSeed<'de> for Shape {
    type Value = Value;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Value, D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Shape {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a request member")
    }

    fn visit_str<E>(self, value: &str) -> Result<Value, E> {
        Ok(text(value))
    }

    fn visit_bool<E>(self, value: bool) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_i64<E>(self, value: i64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_u64<E>(self, value: u64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_f64<E>(self, value: f64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_bytes<E>(self, _: &[u8]) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_none<E>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_unit<E>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Value, A::Error> {
        let mut values = Vec::new();
        while let Some(value) = list.next_element_seed(Self::Scalar)? {
            if self == Self::List && values.len() < ELEMENTS_MAX {
                values.push(value);
            }
        }
        Ok(if values.is_empty() {
            Value::Null
        } else {
            values.into()
        })
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Value, A::Error> {
        let mut members = Map::new();
        while let Some(name) = map.next_key::<String>()? {
            let Some(shape) = self.of_member(&name) else {
                map.next_value::<IgnoredAny>()?;
                continue;
            };
            let value = map.next_value_seed(shape)?;
            if !value.is_null() {
                members.insert(camel_case(&name), value);
            }
        }
        Ok(object_or_null(members))
    }
}
