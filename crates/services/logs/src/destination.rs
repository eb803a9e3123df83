//! Encodes subscription messages in AWS's format, for a stream, a delivery stream or a function.

use std::collections::BTreeMap;
use std::io;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use flate2::Compression;
use flate2::write::GzEncoder;
use levada_host::Host;
use levada_host::auth::resource::Arn;
use levada_host::delivery::{Record, Route, Sender};
use levada_types::AccountId;
use serde::Serialize;
use serde_json::json;

pub(crate) const PRINCIPAL: &str = "logs.amazonaws.com";

/// The route of a subscription filter. `source` is the group's ARN with `:*`.
pub(crate) fn route<'a>(
    account: AccountId,
    source: &'a str,
    target: &'a str,
    role: Option<&'a str>,
) -> Route<'a> {
    Route {
        role,
        ..Sender::with_principal("logs", PRINCIPAL).route(account, source, target)
    }
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Message<'a> {
    pub(crate) message_type: &'a str,
    pub(crate) owner: &'a str,
    pub(crate) log_group: &'a str,
    pub(crate) log_stream: &'a str,
    pub(crate) subscription_filters: &'a [&'a str],
    pub(crate) log_events: &'a [MessageEvent],
}

#[derive(Default, Serialize)]
pub(crate) struct MessageEvent {
    pub(crate) id: String,
    pub(crate) timestamp: u64,
    pub(crate) message: String,
    #[serde(rename = "extractedFields", skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) fields: BTreeMap<String, String>,
    #[serde(skip)]
    pub(crate) end: EventEnd,
}

/// Where an event, or a part of a split event, ends in its group.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct EventEnd {
    /// The position of the record that contains the event.
    pub(crate) position: u64,
    /// The event's index in the record.
    pub(crate) index: usize,
    /// The offset in the event's text.
    pub(crate) offset: usize,
}

impl Message<'_> {
    pub(crate) fn compress(&self) -> io::Result<Bytes> {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
        io::Write::write_all(&mut encoder, &serde_json::to_vec(self)?)?;
        Ok(encoder.finish()?.into())
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind<'a> {
    Stream,
    DeliveryStream,
    /// A Lambda function, with its unqualified name.
    Function(&'a str),
}

pub(crate) struct Destination<'a> {
    pub(crate) arn: Arn<'a>,
    pub(crate) kind: Kind<'a>,
}

impl<'a> Destination<'a> {
    pub(crate) fn parse(arn: &'a str) -> Option<Self> {
        let arn = Arn::parse(arn)?;
        let kind = match (arn.service, arn.resource.split_once(['/', ':'])?) {
            ("kinesis", ("stream", _)) => Kind::Stream,
            ("firehose", ("deliverystream", _)) => Kind::DeliveryStream,
            ("lambda", ("function", name)) => Kind::Function(name.split(':').next()?),
            _ => return None,
        };
        Some(Self { arn, kind })
    }

    /// The name of the function that `arn` identifies, if any.
    pub(crate) fn function(arn: &'a str) -> Option<&'a str> {
        match Self::parse(arn)?.kind {
            Kind::Function(name) => Some(name),
            Kind::Stream | Kind::DeliveryStream => None,
        }
    }

    /// The record for a compressed [`Message`].
    pub(crate) fn record(&self, partition_key: &str, data: &Bytes) -> Record {
        match self.kind {
            Kind::Function(_) => {
                Record::new(json!({"awslogs": {"data": BASE64_STANDARD.encode(data)}}).to_string())
            }
            Kind::Stream | Kind::DeliveryStream => Record {
                key: Some(partition_key.to_owned()),
                ..Record::new(data.clone())
            },
        }
    }

    /// Checks that the destination exists. As on AWS, a stream or delivery stream receives a control message.
    pub(crate) async fn test(&self, host: &Host, route: &Route<'_>) -> Result<(), String> {
        let (name, service) = match self.kind {
            Kind::Stream => ("Kinesis stream", "Kinesis"),
            Kind::DeliveryStream => ("Firehose", "Firehose"),
            Kind::Function(_)
                if host
                    .ports
                    .functions()
                    .is_ok_and(|functions| functions.is_invocable(host, self.arn.text)) =>
            {
                return Ok(());
            }
            Kind::Function(_) => return Err(FUNCTION_ERROR.to_owned()),
        };
        let message = Message {
            message_type: "CONTROL_MESSAGE",
            owner: "CloudwatchLogs",
            log_group: "",
            log_stream: "",
            subscription_filters: &[],
            log_events: &[MessageEvent {
                timestamp: host.now_ms(),
                message: format!("CWL CONTROL MESSAGE: Checking health of destination {name}."),
                ..MessageEvent::default()
            }],
        };
        let data = message.compress().map_err(|error| error.to_string())?;
        host.deliver(route, self.record(message.owner, &data)).await.map(drop).map_err(|cause| {
            format!("Could not deliver test message to specified {service} stream. Check if the given {service} stream is in ACTIVE state. Cause: {cause}")
        })
    }
}

/// AWS's message for a function that does not exist or cannot be invoked.
pub(crate) const FUNCTION_ERROR: &str = "Could not execute the lambda function. Make sure you have given CloudWatch Logs permission to execute your function.";
