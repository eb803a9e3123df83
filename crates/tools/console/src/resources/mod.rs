//! The API reads and field declarations that pages and forms share.

pub(crate) mod iam;
pub(crate) mod lambda;
pub(crate) mod logs;
pub(crate) mod rule;
pub(crate) mod s3;
pub(crate) mod sns;
pub(crate) mod sqs;
pub(crate) mod stream;
pub(crate) mod tags;

use serde::Deserialize;

use crate::api::Attributes;
use crate::documents::Scope;
use crate::form::{Field, Row, encode_rows};
use crate::view::View;

/// The number of items on a page of a list, and of completions for a field.
pub(crate) const PAGE_SIZE: usize = 50;

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct AttributesResponse {
    attributes: Attributes,
}

/// A type of resource that users can specify by name or by ARN.
#[derive(Clone, Copy)]
pub(crate) struct ResourceType {
    pub(crate) service: &'static str,
    /// The text before the name in the last part of an ARN.
    prefix: &'static str,
    /// The path of the console's list.
    pub(crate) list: &'static str,
}

pub(crate) const QUEUE: ResourceType = ResourceType::new("sqs", "", "queues");
pub(crate) const TOPIC: ResourceType = ResourceType::new("sns", "", "topics");
pub(crate) const STREAM: ResourceType = ResourceType::new("kinesis", "stream/", "streams");
pub(crate) const DELIVERY_STREAM: ResourceType =
    ResourceType::new("firehose", "deliverystream/", "delivery");
pub(crate) const FUNCTION: ResourceType = ResourceType::new("lambda", "function:", "functions");
pub(crate) const LOG_GROUP: ResourceType = ResourceType::new("logs", "log-group:", "logs");
pub(crate) const RESOURCE_TYPES: [ResourceType; 6] =
    [QUEUE, TOPIC, STREAM, DELIVERY_STREAM, FUNCTION, LOG_GROUP];

impl ResourceType {
    const fn new(service: &'static str, prefix: &'static str, list: &'static str) -> Self {
        Self {
            service,
            prefix,
            list,
        }
    }

    /// Expands a name to an ARN in the selected account and region. An ARN is returned unchanged.
    pub(crate) fn arn(self, view: &View<'_>, name: &str) -> String {
        if name.starts_with("arn:") {
            return name.to_owned();
        }
        let Scope { account, region } = &view.scope;
        format!(
            "arn:{}:{}:{region}:{account}:{}{name}",
            region.partition(),
            self.service,
            self.prefix
        )
    }

    /// The name in an ARN of this type, if the resource is in the selected account and region.
    pub(crate) fn name<'a>(self, view: &View<'_>, arn: &'a str) -> Option<&'a str> {
        arn.strip_prefix(&self.arn(view, ""))?.split(':').next()
    }
}

/// Expands the name of a source or target of this service to an ARN. An ARN is returned unchanged.
pub(crate) fn arn_of_service(view: &View<'_>, service: &str, name: &str) -> String {
    const EVENT_BUS: ResourceType = ResourceType::new("events", "event-bus/", "rules");
    let mut types = [
        QUEUE,
        TOPIC,
        STREAM,
        DELIVERY_STREAM,
        FUNCTION,
        LOG_GROUP,
        EVENT_BUS,
    ]
    .into_iter();
    types
        .find(|kind| kind.service == service)
        .map_or_else(|| name.to_owned(), |kind| kind.arn(view, name))
}

/// The role of a schedule or pipe.
pub(crate) const ROLE_FIELD: Field = Field::text("RoleArn", "Role name or ARN")
    .required()
    .hint("Deliveries have the permissions of this role.");

/// Expands a role's name to its ARN. An ARN is returned unchanged.
pub(crate) fn role_arn(view: &View<'_>, name: &str) -> String {
    if name.starts_with("arn:") {
        return name.to_owned();
    }
    let Scope { account, region } = &view.scope;
    format!("arn:{}:iam::{account}:role/{name}", region.partition())
}

/// Generates an ID for a message or a target.
pub(crate) fn unique_id() -> String {
    format!("console-{:016x}", rand::random::<u64>())
}

/// Builds the stored values of an edit form.
pub(crate) fn values<const N: usize>(pairs: [(&str, String); N]) -> Attributes {
    pairs
        .into_iter()
        .map(|(name, value)| (name.to_owned(), value))
        .collect()
}

/// Encodes a map as the value of a field with rows.
pub(crate) fn to_rows(map: &Attributes) -> String {
    let rows = map.iter().map(|(name, value)| Row {
        name: name.clone(),
        value: value.replace("\r\n", "\n"),
        ..Row::default()
    });
    encode_rows(&rows.collect::<Vec<_>>())
}

pub(crate) fn from_rows(rows: Vec<Row>) -> Attributes {
    rows.into_iter().map(|row| (row.name, row.value)).collect()
}
