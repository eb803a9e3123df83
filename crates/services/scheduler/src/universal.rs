//! Universal targets, whose `Input` is a request of an AWS API. Only the actions that send messages are supported.

use levada_host::delivery::{BusEvent, Parameters, Record};
use levada_types::calendar::rfc3339_ms;
use levada_types::json::compact;
use levada_wire::message::MessageAttributeMap;
use serde::Deserialize;
use serde_json::{Map, Value};

use crate::limits::{ENTRIES_MAX, RECORDS_MAX};
use crate::model::GroupKey;

const QUEUE_MEMBERS: &str = "QueueUrl Id MessageBody DelaySeconds MessageAttributes MessageSystemAttributes MessageGroupId MessageDeduplicationId";
const TOPIC_MEMBERS: &str = "TopicArn TargetArn Id Message Subject MessageStructure MessageAttributes MessageGroupId MessageDeduplicationId";
/// The supported members of a Kinesis request. `SequenceNumberForOrdering` needs no handling, because sequence numbers
/// always increase. AWS ignores `StreamId`.
const STREAM_MEMBERS: &str = "StreamName StreamARN StreamId Data PartitionKey ExplicitHashKey SequenceNumberForOrdering DryRun";
const FIREHOSE_MEMBERS: &str = "DeliveryStreamName Data";
const BUS_MEMBERS: &str = "EventBusName Source DetailType Detail Resources Time TraceHeader";
/// The supported members of a Lambda request. `LogType` and `ClientContext` have no effect on an asynchronous
/// invocation.
const FUNCTION_MEMBERS: &str =
    "FunctionName Qualifier Payload InvocationType LogType ClientContext";
/// The longest trace header that a delivery carries.
const TRACE_BYTES_MAX: usize = 1_024;
/// The start of the year 10000, which RFC 3339 cannot express.
const TIME_MS_MAX: u64 = 253_402_300_800_000;
/// The size of the members that the entries of a large batch share. Each entry gets a copy.
const SHARED_BYTES_MAX: usize = 1_024;

/// The member that holds a request's entries, and how many it can hold.
type EntryList = Option<(&'static str, usize)>;

/// Each action, its entries, and the supported members of the request and its entries.
#[rustfmt::skip]
const ACTIONS: [(&str, EntryList, &str); 10] = [
    ("sqs:sendMessage", None, QUEUE_MEMBERS),
    ("sqs:sendMessageBatch", Some(("Entries", ENTRIES_MAX)), QUEUE_MEMBERS),
    ("sns:publish", None, TOPIC_MEMBERS),
    ("sns:publishBatch", Some(("PublishBatchRequestEntries", ENTRIES_MAX)), TOPIC_MEMBERS),
    ("kinesis:putRecord", None, STREAM_MEMBERS),
    ("kinesis:putRecords", Some(("Records", RECORDS_MAX)), STREAM_MEMBERS),
    ("firehose:putRecord", Some(("Record", ENTRIES_MAX)), FIREHOSE_MEMBERS),
    ("firehose:putRecordBatch", Some(("Records", RECORDS_MAX)), FIREHOSE_MEMBERS),
    ("eventbridge:putEvents", Some(("Entries", ENTRIES_MAX)), BUS_MEMBERS),
    ("lambda:invoke", None, FUNCTION_MEMBERS),
];

/// A timestamp, as the API's JSON or its documentation writes it.
#[derive(Deserialize)]
#[serde(untagged, expecting = "Time must be a number or a string")]
enum Time {
    Seconds(f64),
    Text(String),
}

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
        alias = "DeliveryStreamName",
        alias = "EventBusName",
        alias = "FunctionName"
    )]
    destination: Option<String>,
    #[serde(rename = "StreamARN")]
    stream_arn: Option<String>,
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
    message_system_attributes: MessageAttributeMap,
    message_group_id: Option<String>,
    message_deduplication_id: Option<String>,
    message_structure: Option<String>,
    subject: Option<String>,
    explicit_hash_key: Option<String>,
    source: String,
    detail_type: String,
    resources: Vec<String>,
    time: Option<Time>,
    trace_header: Option<String>,
    dry_run: bool,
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

fn entries(input: &str, list: EntryList, members: &str) -> Result<Vec<Entry>, String> {
    let mut request: Map<String, Value> =
        serde_json::from_str(input).map_err(|error| error.to_string())?;
    request.retain(|_, value| !value.is_null());
    let entries = match list.map(|(name, max)| (name, max, request.remove(name))) {
        None => vec![Map::new().into()],
        Some((_, max, Some(Value::Array(entries)))) if (1..=max).contains(&entries.len()) => {
            entries
        }
        Some((_, _, Some(entry @ Value::Object(_)))) => vec![entry],
        Some((name, max, _)) => return Err(format!("{name} must contain 1 to {max} entries.")),
    };
    if entries.len() > ENTRIES_MAX
        && serde_json::to_vec(&request).unwrap_or_default().len() > SHARED_BYTES_MAX
    {
        return Err(format!(
            "The members outside the entries must not exceed {SHARED_BYTES_MAX} bytes."
        ));
    }
    let parse = |entry| {
        let Value::Object(mut entry) = entry else {
            return Err("Each entry must be an object.".to_owned());
        };
        entry.retain(|_, value| !value.is_null());
        entry.extend(request.clone());
        if let Some(name) = entry
            .keys()
            .find(|name| !members.split(' ').any(|member| member == *name))
        {
            return Err(format!(
                "{name:.100} is not supported. The supported members are {}.",
                members.replace(' ', ", ")
            ));
        }
        Entry::deserialize(Value::Object(entry)).map_err(|error| error.to_string())
    };
    entries.into_iter().map(parse).collect()
}

impl Entry {
    fn arn(&self, group: GroupKey<'_>, service: &str) -> Result<String, String> {
        if let (Some(arn), Some(name)) = (&self.stream_arn, &self.destination)
            && arn.rsplit('/').next() != Some(name)
        {
            return Err("StreamARN and StreamName must name the same stream.".to_owned());
        }
        let name = self
            .stream_arn
            .as_deref()
            .or(self.destination.as_deref())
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
            // A partial ARN is ACCOUNT:function:NAME.
            _ if service == "lambda" && name.contains(":function:") => {
                format!("{start}{}:{name}", group.region)
            }
            [name, account, region, "queue", ..] if service == "sqs" => {
                format!("{start}{region}:{account}:{name}")
            }
            [name, account, ..] if service == "sqs" => {
                format!("{start}{}:{account}:{name}", group.region)
            }
            _ => format!("{start}{}:{}:{prefix}{name}", group.region, group.account),
        };
        match (&self.qualifier, arn.split(':').nth(7)) {
            (Some(qualifier), None) => Ok(format!("{arn}:{qualifier}")),
            (Some(qualifier), Some(derived)) if qualifier != derived => {
                Err("The derived qualifier from the function name does not match the specified qualifier.".to_owned())
            }
            _ => Ok(arn),
        }
    }

    /// The `TraceHeader` of an event or the `AWSTraceHeader` of a message. Empty without one.
    fn take_trace(&mut self) -> Result<String, String> {
        let attribute = self.message_system_attributes.remove("AWSTraceHeader");
        if let Some(name) = self.message_system_attributes.keys().next() {
            return Err(format!(
                "Message system attribute name '{name:.100}' is invalid."
            ));
        }
        let trace = match attribute {
            None => self.trace_header.take().unwrap_or_default(),
            Some(attribute) => attribute
                .string_value
                .filter(|text| attribute.data_type == "String" && !text.is_empty())
                .ok_or("AWSTraceHeader must have the DataType String and a StringValue.")?,
        };
        if trace.len() > TRACE_BYTES_MAX || !trace.bytes().all(|byte| matches!(byte, b' '..=b'~')) {
            return Err(format!(
                "A trace header must have at most {TRACE_BYTES_MAX} printable ASCII characters."
            ));
        }
        Ok(trace)
    }

    fn time_ms(&self) -> Result<Option<u64>, String> {
        let time_ms = match &self.time {
            None => return Ok(None),
            Some(Time::Seconds(secs)) => Some((secs * 1_000.0) as i64),
            Some(Time::Text(text)) => rfc3339_ms(text),
        };
        let time_ms = time_ms
            .and_then(|ms| u64::try_from(ms).ok())
            .filter(|ms| *ms < TIME_MS_MAX);
        time_ms.map(Some).ok_or_else(|| {
            "Time must be a time such as 2027-01-31T09:00:00Z, or seconds since 1970.".to_owned()
        })
    }

    fn record(mut self, service: &str) -> Result<Record, String> {
        Ok(Record {
            trace: self.take_trace()?,
            time_ms: self.time_ms()?,
            ..self.payload(service)?
        })
    }

    fn payload(self, service: &str) -> Result<Record, String> {
        if self.dry_run {
            return Err("DryRun must be false.".to_owned());
        }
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
            error.message_with_location(&payload)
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
