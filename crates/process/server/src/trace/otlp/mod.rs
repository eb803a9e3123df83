//! Exports steps over OTLP/HTTP. While the collector fails, the tracer's export queue overflows, and only spans are lost.

mod span;

use std::convert::Infallible;
use std::future::pending;
use std::time::Duration;

use bytes::Bytes;
use http::Method;
use levada_host::Host;
use levada_host::delivery::{DeliveryError, ErrorKind};
use levada_host::trace::Step;
use levada_outbound::{Call, EndpointHealth, Origin, Report, Verdict, Version};
use levada_worker::RetryPolicy;
use opentelemetry_proto::tonic::collector::trace::v1::{
    ExportTraceServiceRequest, ExportTraceServiceResponse,
};
use opentelemetry_proto::tonic::common::v1::InstrumentationScope;
use opentelemetry_proto::tonic::resource::v1::Resource;
use opentelemetry_proto::tonic::trace::v1::{ResourceSpans, ScopeSpans};
use prost::Message as _;
use tokio::sync::{Mutex, mpsc};
use tokio::time::{sleep, timeout};
use tracing::{info, warn};

use crate::config::Collector;

const BATCH_SPANS_MAX: usize = 512;
/// The pause after a batch that was not full.
const BATCH_INTERVAL: Duration = Duration::from_millis(100);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
const RETRY: RetryPolicy =
    RetryPolicy::new(Duration::from_millis(500), Duration::from_secs(2)).with_retries(Some(3));

pub(crate) struct Exporter {
    collector: Collector,
    steps: Mutex<mpsc::Receiver<Step>>,
}

impl Exporter {
    pub(crate) fn new(host: &Host, collector: Collector) -> Self {
        Self {
            collector,
            steps: Mutex::new(host.tracer.subscribe()),
        }
    }

    pub(crate) async fn run(&self, host: &Host) -> Infallible {
        let (mut steps, mut batch, mut is_failing) = (self.steps.lock().await, Vec::new(), false);
        loop {
            // The tracer never closes the channel.
            let count = steps.recv_many(&mut batch, BATCH_SPANS_MAX).await;
            let body = encode(host, &std::mem::take(&mut batch));
            let send = |_| {
                let request = self.send(host, body.clone());
                async { vec![request.await] }
            };
            let result = RETRY
                .run_each(&[()], send, is_retryable, pending())
                .await
                .remove(0);
            match &result {
                Ok(_) if is_failing => info!("the export of spans has resumed"),
                Err(error) if !is_failing => warn!(
                    error = error.message,
                    "failed to export spans; check that trace.otlp_endpoint is the collector's HTTP port, usually 4318"
                ),
                _ => {}
            }
            is_failing = result.is_err();
            // The delay that the collector requested also applies to the next batch.
            let requested = result.as_ref().err().and_then(DeliveryError::retry_after);
            host.tracer
                .count_dropped_spans(result.unwrap_or(count as u64));
            if let Some(delay) = requested {
                sleep(delay).await;
            } else if count < BATCH_SPANS_MAX {
                sleep(BATCH_INTERVAL).await;
            }
        }
    }

    /// Returns the number of spans that the collector rejected.
    async fn send(&self, host: &Host, body: Bytes) -> Result<u64, DeliveryError> {
        let call = Call {
            endpoint: &self.collector.endpoint,
            origin: Origin::Operator,
            health: EndpointHealth::Healthy,
            version: Version::Http1,
            identity_key: None,
            method: Method::POST,
            headers: self.collector.headers.clone(),
            body,
        };
        let response = timeout(REQUEST_TIMEOUT, host.outbound.client.call(call))
            .await
            .map_err(|_| ErrorKind::Unavailable.error("the request timed out"))?
            .map_err(|error| failure(error.into()))?;
        if !response.status.is_success() {
            return Err(failure(response.report()));
        }
        let partial = ExportTraceServiceResponse::decode(response.body)
            .unwrap_or_default()
            .partial_success;
        Ok(partial.map_or(0, |partial| partial.rejected_spans.max(0) as u64))
    }
}

fn failure(report: Report) -> DeliveryError {
    ErrorKind::Failed.error(&report.detail).with_report(report)
}

/// Source: "Retryable Response Codes" in the OTLP specification.
fn is_retryable(error: &DeliveryError) -> bool {
    error.report.as_ref().is_none_or(|report| {
        report.verdict != Verdict::PermanentFailure
            && matches!(report.status, None | Some(429 | 502..=504))
    })
}

fn encode(host: &Host, steps: &[Step]) -> Bytes {
    let attributes = span::attributes(&[
        ("service.name", "levada"),
        ("service.version", env!("CARGO_PKG_VERSION")),
        ("service.instance.id", &host.broker().node().to_string()),
    ]);
    let scope = ScopeSpans {
        scope: Some(InstrumentationScope {
            name: "levada".to_owned(),
            ..InstrumentationScope::default()
        }),
        spans: steps.iter().map(span::from_step).collect(),
        ..ScopeSpans::default()
    };
    let spans = ResourceSpans {
        resource: Some(Resource {
            attributes,
            ..Resource::default()
        }),
        scope_spans: vec![scope],
        ..ResourceSpans::default()
    };
    ExportTraceServiceRequest {
        resource_spans: vec![spans],
    }
    .encode_to_vec()
    .into()
}
