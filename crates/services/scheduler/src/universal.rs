//! Universal targets, whose `Input` is a request of an AWS API. Only the actions that send messages are supported.

use levada_host::delivery::{BusEvent, Parameters, Record};
use levada_types::json::compact;
use levada_wire::message::MessageAttributeMap;
use serde::Deserialize;
use serde_json::{Map, Value};

use crate::limits::ENTRIES_MAX;
use crate::model::GroupKey;

const QUEUE: &str =
    "QueueUrl Id MessageBody DelaySeconds MessageAttributes MessageGroupId MessageDeduplicationId";
const TOPIC: &str = "TopicArn TargetArn Id Message Subject MessageStructure MessageAttributes MessageGroupId MessageDeduplicationId";
const STREAM: &str = "StreamName StreamARN Data PartitionKey ExplicitHashKey";
const DELIVERY_STREAM: &str = "DeliveryStreamName Data";

/// Each action, the member that holds its entries, and the supported members of the request and its entries.
#[rustfmt::skip]
const ACTIONS: [(&str, Option<&str>, &str); 10] = [
    ("sqs:sendMessage", None, QUEUE),
    ("sqs:sendMessageBatch", Some("Entries"), QUEUE),
    ("sns:publish", None, TOPIC),
    ("sns:publishBatch", Some("PublishBatchRequestEntries"), TOPIC),
    ("kinesis:putRecord", None, STREAM),
    ("kinesis:putRecords", Some("Records"), STREAM),
    ("firehose:putRecord", Some("Record"), DELIVERY_STREAM),
    ("firehose:putRecordBatch", Some("Records"), DELIVERY_STREAM),
    ("eventbridge:putEvents", Some("Entries"), "EventBusName Source DetailType Detail Resources"),
    ("lambda:invoke", None, "FunctionName Qualifier Payload InvocationType"),
];

/// An entry of any action, merged with its request.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Entry {
    #[serde(
        alias = "QueueUrl",
        alias = "TopicArn",
        alias = "TargetArn",
        alias = "StreamName"
    )]
    #[serde(
        alias = "StreamARN",
        alias = "DeliveryStreamName",
        alias = "EventBusName",
        alias = "FunctionName"
    )]
    destination: Option<String>,
    #[serde(
        alias = "MessageBody",
        alias = "Message",
        alias = "Data",
        alias = "Detail",
        alias = "Payload"
    )]
    body: Option<String>,
    #[serde(alias = "PartitionKey")]
    key: Option<String>,
    delay_seconds: Option<i64>,
    message_attributes: MessageAttributeMap,
    message_group_id: Option<String>,
    message_deduplication_id: Option<String>,
    message_structure: Option<String>,
    subject: Option<String>,
    explicit_hash_key: Option<String>,
    source: String,
    detail_type: String,
    resources: Vec<String>,
    qualifier: Option<String>,
    invocation_type: Option<String>,
}

/// Each record with the ARN of its destination.
pub(crate) fn records(
    group: GroupKey<'_>,
    action: &str,
    input: &str,
) -> Result<Vec<(String, Record)>, String> {
    let (_, list, members) = ACTIONS
        .iter()
        .find(|known| known.0 == action)
        .ok_or_else(|| {
            format!(
                "The universal target {action} is not supported. Use one of {}.",
                ACTIONS.map(|known| known.0).join(", ")
            )
        })?;
    let service = action.split(':').next().unwrap_or_default();
    let records = entries(input, *list, members).and_then(|entries| {
        entries
            .into_iter()
            .map(|entry| Ok((entry.arn(group, service)?, entry.record(service)?)))
            .collect()
    });
    records.map_err(|problem| format!("Invalid Input for {action}: {problem}"))
}

fn entries(input: &str, list: Option<&str>, members: &str) -> Result<Vec<Entry>, String> {
    let mut request: Map<String, Value> =
        serde_json::from_str(input).map_err(|error| error.to_string())?;
    let entries = match list.map(|name| (name, request.remove(name))) {
        None => vec![Map::new().into()],
        Some((_, Some(Value::Array(entries)))) if (1..=ENTRIES_MAX).contains(&entries.len()) => {
            entries
        }
        Some((_, Some(entry @ Value::Object(_)))) => vec![entry],
        Some((name, _)) => return Err(format!("{name} must contain 1 to {ENTRIES_MAX} entries.")),
    };
    let parse = |entry| {
        let Value::Object(mut entry) = entry else {
            return Err("Each entry must be an object.".to_owned());
        };
        entry.extend(request.clone());
        if let Some(name) = entry
            .keys()
            .find(|name| !members.split(' ').any(|member| member == *name))
        {
            return Err(format!("{name:.100} is not supported."));
        }
        Entry::deserialize(Value::Object(entry)).map_err(|error| error.to_string())
    };
    entries.into_iter().map(parse).collect()
}

impl Entry {
    fn arn(&self, group: GroupKey<'_>, service: &str) -> Result<String, String> {
        let name = self
            .destination
            .as_deref()
            .or((service == "eventbridge").then_some("default"))
            .ok_or("The request names no destination.")?;
        let (service, prefix) = match service {
            "eventbridge" => ("events", "event-bus/"),
            "firehose" => (service, "deliverystream/"),
            "kinesis" => (service, "stream/"),
            "lambda" => (service, "function:"),
            _ => (service, ""),
        };
        let start = format!("arn:{}:{service}:", group.region.partition());
        let arn = match name.trim_end_matches('/').rsplit('/').collect::<Vec<_>>()[..] {
            _ if name.starts_with(&start) && name.contains(prefix) => name.to_owned(),
            _ if name.starts_with("arn:") => {
                return Err(format!("{name} is not a destination of this action."));
            }
            [name, account, region, "queue", ..] if service == "sqs" => {
                format!("{start}{region}:{account}:{name}")
            }
            [name, account, ..] if service == "sqs" => {
                format!("{start}{}:{account}:{name}", group.region)
            }
            _ => format!("{start}{}:{}:{prefix}{name}", group.region, group.account),
        };
        Ok(self
            .qualifier
            .iter()
            .fold(arn, |arn, qualifier| format!("{arn}:{qualifier}")))
    }

    fn record(self, service: &str) -> Result<Record, String> {
        if !matches!(
            self.invocation_type.as_deref(),
            None | Some("Event" | "RequestResponse")
        ) {
            return Err("InvocationType must be Event or RequestResponse.".to_owned());
        }
        match (service, self.body) {
            ("lambda", payload) => function_event(payload.unwrap_or_else(|| "{}".to_owned())),
            (_, None) => Err("The request has no message or data.".to_owned()),
            ("eventbridge", Some(detail)) => {
                bus_event(self.source, self.detail_type, self.resources, detail)
            }
            ("kinesis", _) if self.key.is_none() => Err("PartitionKey is required.".to_owned()),
            (_, Some(body)) => Ok(Record {
                key: self.key,
                subject: self.subject,
                attributes: self.message_attributes,
                parameters: Some(Box::new(Parameters {
                    group_id: self.message_group_id,
                    deduplication_id: self.message_deduplication_id,
                    delay_secs: self.delay_seconds,
                    message_structure: self.message_structure,
                    hash_key: self.explicit_hash_key,
                    ..Parameters::default()
                })),
                ..Record::new(body)
            }),
        }
    }
}

pub(crate) fn function_event(payload: String) -> Result<Record, String> {
    compact(&payload).map_err(|error| {
        format!(
            "JSON syntax error in the function's input: {}",
            error.described(&payload)
        )
    })?;
    Ok(Record::new(payload))
}

pub(crate) fn bus_event(
    source: String,
    detail_type: String,
    resources: Vec<String>,
    detail: String,
) -> Result<Record, String> {
    if !compact(&detail).is_ok_and(|json| json.starts_with('{')) {
        return Err("An event's detail must be a JSON object.".to_owned());
    }
    Ok(Record {
        event: Some(
            BusEvent::custom(source, detail_type, resources).map_err(|error| error.message)?,
        ),
        ..Record::new(detail)
    })
}
