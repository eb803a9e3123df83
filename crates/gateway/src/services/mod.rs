//! The services without a way of their own in `dispatch.rs`: a new one has a module and an arm here.

mod analytics;
mod cloudtrail;
mod cloudwatch;
mod firehose;
mod glue;
mod iam;
mod kms;
mod lambda;
mod sts;
mod tagging;
mod video;

pub(crate) use cloudwatch::ReportedMetrics;
pub use cloudwatch::{METRICS_MAX, MetricFigures, MetricId};
use futures::future::BoxFuture;
use http::request::Parts;
pub(crate) use kms::{KeyProblem, KeyRefusal, KeyUse};
pub(crate) use lambda::exchange;
use levada_wire::protocol::encode_document;
use levada_wire::{AwsError, Call, Encoded, Incoming, Protocol, Service};
use serde_json::Value;
use video::is_put_media;
pub(crate) use video::{Answered as Video, call as video, is_for_player, linger, play, put_media};

use crate::caller::Caller;
use crate::failure::Failure;
use crate::front::Gateway;
use crate::{account_actions, dynamodb, kinesis, sns, sqs};

/// Whether a request's body goes on while it is answered.
pub(crate) fn is_open_ended(head: &Parts) -> bool {
    is_put_media(head) || levada_wire::lambda::is_exchange(&head.method, head.uri.path())
}

/// A guess at the bytes of a document.
const DOCUMENT_BYTES: usize = 1_024;

/// How a request was made, and must be answered.
pub(crate) struct Asked<'a> {
    pub(crate) protocol: Protocol,
    pub(crate) service: Service,
    pub(crate) action: &'static str,
    pub(crate) request_id: &'a str,
}

/// Carries out, for a caller, what one service asks of another. Nobody reads the answer.
pub(crate) fn carry_out<'a>(
    gateway: &'a Gateway,
    caller: &'a Caller,
    incoming: Incoming,
) -> BoxFuture<'a, Result<(), Failure>> {
    Box::pin(async move {
        let wanted = incoming.call?;
        account_actions::check(gateway, caller, &wanted)?;
        let (protocol, service, action) = (incoming.protocol, incoming.service, incoming.action);
        match wanted {
            Call::Sqs(request) => sqs::call(gateway, caller, request).await.map(drop),
            Call::Sns(request) => sns::call(gateway, caller, request).await.map(drop),
            Call::DynamoDb(request) => dynamodb::call(gateway, caller, *request).await.map(drop),
            Call::Kinesis(request) => {
                let answered = kinesis::call(gateway, caller, request, protocol);
                answered.await.map(drop)
            }
            Call::Video(request) => video::call(gateway, caller, &request).await.map(drop),
            other => {
                let asked = Asked {
                    protocol,
                    service,
                    action,
                    request_id: "",
                };
                call(gateway, caller, other, asked).await.map(drop)
            }
        }
    })
}

/// Answers a call.
pub(crate) async fn call(
    gateway: &Gateway,
    caller: &Caller,
    call: Call,
    asked: Asked<'_>,
) -> Result<Encoded, Failure> {
    let Asked {
        protocol,
        service,
        action,
        request_id,
    } = asked;
    let document = |answer: Value| {
        if answer.is_null() {
            Encoded::ok(protocol, Vec::new())
        } else {
            encode_document(&answer, DOCUMENT_BYTES, protocol, service)
        }
    };
    match call {
        Call::Sts(request) => {
            let answer = sts::call(gateway, caller, &request).await?;
            Ok(answer.encode(protocol, service, action, request_id))
        }
        Call::Iam(request) => {
            let answer = iam::call(gateway, caller, &request).await?;
            Ok(answer.encode(protocol, service, action, request_id))
        }
        Call::CloudWatch(request) => {
            let answer = cloudwatch::call(gateway, caller, &request).await?;
            Ok(levada_wire::cloudwatch::encode(
                &answer, protocol, action, request_id,
            ))
        }
        Call::Kms(request) => kms::call(gateway, caller, &request).await.map(document),
        Call::CloudTrail(request) => cloudtrail::call(gateway, caller, &request)
            .await
            .map(document),
        Call::Firehose(request) => firehose::call(gateway, caller, *request)
            .await
            .map(document),
        Call::Lambda(request) => Box::pin(lambda::call(gateway, caller, &request)).await,
        Call::KinesisAnalytics(request) => Box::pin(analytics::call(gateway, caller, &request))
            .await
            .map(document),
        Call::Glue(request) => glue::call(gateway, caller, &request).await.map(document),
        Call::Tagging(request) => tagging::call(gateway, caller, &request).await.map(document),
        _ => Err(AwsError::unknown_operation().into()),
    }
}
