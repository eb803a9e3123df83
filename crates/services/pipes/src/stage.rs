//! A pipe's enrichment or target: validates its parameters, and converts events into the records that it receives.

use std::cell::LazyCell;

use bytes::Bytes;
use levada_host::Host;
pub(crate) use levada_host::delivery::TargetKind as Kind;
use levada_host::delivery::{
    AuthorizationCache, BusEvent, DeliveryError, ErrorKind, HttpParameters, Parameters, Record,
};
use levada_host::expressions::JsonPath;
use levada_host::remote::is_remote;
use levada_wire::message::deduplication::sha256_hex;

use crate::event::Event;
use crate::model::PipeRow;
use crate::shapes::{PipeTargetInvocationType, PipeTargetParameters};
use crate::template::Template;

/// The length limit of a `MessageGroupId`.
const GROUP_ID_LEN_MAX: usize = 128;

pub(crate) struct Stage {
    pub(crate) arn: String,
    pub(crate) kind: Kind,
    pub(crate) awaits_response: bool,
    pub(crate) authorization: AuthorizationCache,
    pub(crate) parameters: PipeTargetParameters,
    template: Option<Template>,
    /// Whether the destination receives the producer's original message instead of an event that describes it.
    forwards: bool,
}

impl Stage {
    /// Validates a stage's parameters. The error is the message of a `ValidationException`.
    pub(crate) fn new(
        host: &Host,
        row: &PipeRow,
        text: &str,
        parameters: PipeTargetParameters,
    ) -> Result<Self, String> {
        let kind = host.classify(text).ok_or_else(|| {
            format!("{text} is not a supported target. Use a queue, topic, stream, delivery stream, function, event bus, API destination or log group.")
        })?;
        for (member, is_set, applies) in [
            (
                "SqsQueueParameters",
                parameters.sqs_queue_parameters.is_some(),
                matches!(kind, Kind::Queue | Kind::Topic),
            ),
            (
                "KinesisStreamParameters",
                parameters.kinesis_stream_parameters.is_some(),
                kind == Kind::Stream,
            ),
            (
                "LambdaFunctionParameters",
                parameters.lambda_function_parameters.is_some(),
                kind == Kind::Function,
            ),
            (
                "EventBridgeEventBusParameters",
                parameters.event_bridge_event_bus_parameters.is_some(),
                kind == Kind::Bus,
            ),
            (
                "HttpParameters",
                parameters.http_parameters.is_some(),
                kind == Kind::Api,
            ),
            (
                "CloudWatchLogsParameters",
                parameters.cloud_watch_logs_parameters.is_some(),
                kind == Kind::LogGroup,
            ),
        ] {
            if is_set && !applies {
                return Err(format!("{member} is not supported for {text}."));
            }
        }
        if let Some(source) = parameters
            .event_bridge_event_bus_parameters
            .as_ref()
            .and_then(|bus| bus.source.clone())
        {
            BusEvent::custom(source, text.to_owned(), Vec::new()).map_err(|error| error.message)?;
        }
        let invocation_type = parameters
            .lambda_function_parameters
            .as_ref()
            .and_then(|function| function.invocation_type);
        Ok(Self {
            arn: text.to_owned(),
            kind,
            awaits_response: kind == Kind::Function
                && invocation_type != Some(PipeTargetInvocationType::FireAndForget),
            authorization: AuthorizationCache::default(),
            template: parameters
                .input_template
                .as_deref()
                .filter(|text| !text.is_empty())
                .map(|text| Template::parse(text, row))
                .transpose()?,
            forwards: (is_remote(text) || is_remote(&row.settings.source))
                && matches!(kind, Kind::Queue | Kind::Topic | Kind::Stream),
            parameters,
        })
    }

    pub(crate) fn is_fifo(&self) -> bool {
        matches!(self.kind, Kind::Queue | Kind::Topic) && self.arn.ends_with(".fifo")
    }

    /// An estimate of the size of an event's record.
    pub(crate) fn size(&self, event: &Event) -> usize {
        self.template
            .as_ref()
            .map_or(event.json.len(), |template| template.cost(event))
    }

    /// Whether [`Self::record`] evaluates paths, instead of only copying the event.
    pub(crate) fn has_paths(&self) -> bool {
        self.parameters != PipeTargetParameters::default()
    }

    /// Gives a record an ID by which a FIFO target detects the pipe's retries. The producer's own ID is unsuitable: it is
    /// unique only within the source's deduplication scope and for five minutes, and a backlog spans more than that.
    fn set_deduplication_id(
        &self,
        row: &PipeRow,
        event: &Event,
        record: &mut Record,
        parameters: &mut Parameters,
    ) {
        let id = sha256_hex(format!("{} {}", row.uuid, event.id).as_bytes());
        // Content-based deduplication takes precedence only for transformed events. Other events contain their own ID,
        // so no two are equal, and a new receipt handle would make a retry look like a new message.
        let is_transformed = self.template.is_some() || row.settings.enrichment.is_some();
        if is_transformed && !self.forwards {
            record.deduplication_id = Some(id);
        } else {
            parameters.deduplication_id = Some(id);
        }
    }

    pub(crate) fn record(
        &self,
        row: &PipeRow,
        event: &Event,
        now_ms: u64,
    ) -> Result<Record, DeliveryError> {
        let parsed = LazyCell::new(|| event.parsed());
        let body: Bytes = match (&self.template, &event.payload) {
            (Some(template), _) => template
                .render(event, &parsed, now_ms)
                .ok_or_else(|| {
                    ErrorKind::Invalid.error("The transformed event is larger than 1 MiB.")
                })?
                .into(),
            (None, Some((_, payload))) if self.forwards => payload.clone(),
            (None, _) => event.json.clone().into(),
        };
        let required = |text: &String| {
            JsonPath::resolve(text, &parsed)
                .ok_or_else(|| ErrorKind::Invalid.error(format!("The event has no field {text}.")))
        };
        let value = |parameter: Option<String>| {
            parameter
                .as_ref()
                .filter(|text| !text.is_empty())
                .map(required)
                .transpose()
        };
        let mut record = Record {
            trace: event.trace.clone(),
            span: event.span,
            credit: event.credit,
            ..Record::new(body)
        };
        let (settings, mut parameters) = (
            &self.parameters,
            Parameters {
                awaits_response: self.awaits_response,
                ..Parameters::default()
            },
        );
        match self.kind {
            Kind::Queue | Kind::Topic => {
                let queue = settings.sqs_queue_parameters.clone().unwrap_or_default();
                let key = event
                    .key
                    .as_deref()
                    .filter(|_| self.is_fifo() || (self.forwards && !event.is_ordered));
                parameters.group_id = value(queue.message_group_id)?.or_else(|| key.map(group_id));
                parameters.deduplication_id = value(queue.message_deduplication_id)?;
                if self.is_fifo() && parameters.deduplication_id.is_none() {
                    self.set_deduplication_id(row, event, &mut record, &mut parameters);
                }
                if self.forwards {
                    record.attributes = event.attributes.clone();
                }
            }
            Kind::Stream => {
                let key = value(
                    settings
                        .kinesis_stream_parameters
                        .clone()
                        .map(|stream| stream.partition_key),
                )?;
                record.key = key
                    .or_else(|| event.key.clone().filter(|key| !key.is_empty()))
                    .or_else(|| Some(event.id.clone()));
            }
            Kind::Bus => {
                let bus = settings
                    .event_bridge_event_bus_parameters
                    .clone()
                    .unwrap_or_default();
                record.time_ms = value(bus.time)?.map(parse_time).transpose()?;
                record.event = Some(BusEvent::custom(
                    value(bus.source)?.unwrap_or_else(|| format!("Pipe {}", row.settings.name)),
                    value(bus.detail_type)?
                        .unwrap_or_else(|| format!("Event from aws:{}", row.source_service())),
                    bus.resources
                        .iter()
                        .flatten()
                        .map(required)
                        .collect::<Result<_, _>>()?,
                )?);
            }
            Kind::LogGroup => {
                let logs = settings
                    .cloud_watch_logs_parameters
                    .clone()
                    .unwrap_or_default();
                record.time_ms = value(logs.timestamp)?.map(parse_time).transpose()?;
                record.key =
                    value(logs.log_stream_name)?.or_else(|| Some(row.settings.name.clone()));
            }
            Kind::Api => {
                if let Some(http) = &settings.http_parameters {
                    parameters.http = HttpParameters::resolve(
                        &http.path_parameter_values,
                        [&http.header_parameters, &http.query_string_parameters],
                        &parsed,
                    )?;
                }
            }
            Kind::Plain | Kind::Function => {}
        }
        Ok(Record {
            parameters: Some(Box::new(parameters)),
            ..record
        })
    }
}

/// Converts a partition key to a `MessageGroupId`. A key that is not a valid group ID is hashed.
fn group_id(key: &str) -> String {
    if (1..=GROUP_ID_LEN_MAX).contains(&key.len())
        && key.bytes().all(|byte| byte.is_ascii_graphic())
    {
        key.to_owned()
    } else {
        sha256_hex(key.as_bytes())
    }
}

/// Parses a time in RFC 3339 format, or in seconds or milliseconds since the epoch.
fn parse_time(text: String) -> Result<u64, DeliveryError> {
    match (
        text.parse::<f64>(),
        levada_types::calendar::rfc3339_ms(&text),
    ) {
        (Ok(secs @ 0.0..1e11), _) => Ok((secs * 1_000.0) as u64),
        (Ok(ms @ 1e11..1e14), _) => Ok(ms as u64),
        (_, Some(ms)) => Ok(ms.max(0) as u64),
        _ => Err(ErrorKind::Invalid
            .error("The event's time is neither in RFC 3339 format nor a Unix time.")),
    }
}
