//! Converts steps to spans, following OpenTelemetry's semantic conventions for messaging.

use levada_admin_model::topology::{Kind, Node};
use levada_admin_model::trace::{Level, StepKind};
use levada_host::trace::Step;
use opentelemetry_proto::tonic::common::v1::{AnyValue, KeyValue, any_value};
use opentelemetry_proto::tonic::trace::v1::span::{Link, SpanKind};
use opentelemetry_proto::tonic::trace::v1::status::StatusCode;
use opentelemetry_proto::tonic::trace::v1::{Span, Status};

/// Omits empty values.
pub(super) fn attributes(pairs: &[(&str, &str)]) -> Vec<KeyValue> {
    pairs
        .iter()
        .filter(|(_, value)| !value.is_empty())
        .map(|&(key, value)| KeyValue {
            key: key.to_owned(),
            value: Some(AnyValue {
                value: Some(any_value::Value::StringValue(value.to_owned())),
            }),
            ..KeyValue::default()
        })
        .collect()
}

/// The value of `messaging.operation.type`, and the kind of span.
const fn operation_type(kind: StepKind) -> (&'static str, SpanKind) {
    match kind {
        StepKind::Accepted
        | StepKind::Deduplicated
        | StepKind::Delivered
        | StepKind::Denied
        | StepKind::DeadLettered
        | StepKind::Redriven => ("send", SpanKind::Producer),
        StepKind::Received => ("receive", SpanKind::Client),
        StepKind::Handled | StepKind::HandlerError => ("process", SpanKind::Consumer),
        StepKind::Deleted | StepKind::Returned => ("settle", SpanKind::Client),
        _ => ("", SpanKind::Internal),
    }
}

pub(super) fn from_step(step: &Step) -> Span {
    let (kind, (operation_type, span_kind)) = (step.kind(), operation_type(step.kind()));
    let destination = Node::placeholder(if step.target.starts_with("arn:") {
        &step.target
    } else {
        &step.resource
    });
    let system = match destination.kind {
        Kind::Queue => "aws_sqs",
        Kind::Topic => "aws.sns",
        Kind::Stream => "aws_kinesis",
        Kind::DeliveryStream => "aws_firehose",
        Kind::EventBus | Kind::Rule => "aws_eventbridge",
        Kind::Function => "aws_lambda",
        _ => "levada",
    };
    let (operation, is_error) = (
        kind.label().replace([' ', '-'], "_"),
        kind.level() == Level::Error,
    );
    let id_key = if destination.kind == Kind::Function {
        "faas.invocation_id"
    } else {
        "messaging.message.id"
    };
    Span {
        trace_id: step.trace().into(),
        span_id: step.span.to_be_bytes().into(),
        parent_span_id: if step.parent == 0 {
            Vec::new()
        } else {
            step.parent.to_be_bytes().into()
        },
        name: format!("{operation} {}", destination.name),
        kind: span_kind.into(),
        start_time_unix_nano: step.at_ms * 1_000_000,
        end_time_unix_nano: (step.at_ms + step.duration_ms) * 1_000_000,
        attributes: attributes(&[
            ("messaging.system", system),
            ("messaging.operation.name", &operation),
            ("messaging.operation.type", operation_type),
            ("messaging.destination.name", &destination.name),
            (id_key, &step.id),
            ("cloud.resource_id", &step.resource),
            ("error.type", if is_error { &operation } else { "" }),
            ("levada.target", &step.target),
            ("levada.detail", &step.detail),
            ("levada.field", &step.field),
        ]),
        links: Vec::from_iter(step.link().map(|link| Link {
            trace_id: link.trace.into(),
            span_id: link.span.to_be_bytes().into(),
            ..Link::default()
        })),
        status: is_error.then(|| Status {
            code: StatusCode::Error.into(),
            message: step.detail.clone(),
        }),
        ..Span::default()
    }
}
