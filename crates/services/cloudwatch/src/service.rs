//! Connects Amazon CloudWatch to the node.

use std::convert::Infallible;
use std::future::ready;
use std::sync::Arc;

use bytes::Bytes;
use futures::future::BoxFuture;
use http::header::CONTENT_ENCODING;
use levada_broker::Broker;
use levada_host::admin::{AdminCall, AdminOperation, AdminResult};
use levada_host::auth::resource::{Arn, Resource};
use levada_host::ports::{self, CustomSample, Metric, Ports};
use levada_host::prometheus::Page;
use levada_host::tags::{TagActions, TagChange, Taggable, Tagged};
use levada_host::topology::Topology;
use levada_host::{Caller, ConditionKey, Context, Failure, Host, Pending, Response, Service};
use levada_shapes::Source;
use levada_wire::api::{ErrorFormat, Query};
use levada_wire::{Api, ApiRequest, AwsError};

use crate::actions::{self, Call};
use crate::alarms::Alarms;
use crate::exporter::Exporter;
use crate::point::Point;
use crate::series::Series;
use crate::shapes::{Action, Request};
use crate::store::Metrics;
use crate::{admin, extracted, workers};

/// AWS's size limit for a request body. It is checked here, because the gateway learns a Query request's service only
/// from its body.
const BODY_BYTES_MAX: usize = 1 << 20;

/// CloudWatch's protocols and actions.
pub static API: Api = Api {
    target_prefix: Some("GraniteServiceVersion20100801"),
    has_rpc_cbor: true,
    query: Some(Query::ByVersion("2010-08-01")),
    xmlns: "http://monitoring.amazonaws.com/doc/2010-08-01/",
    unaudited: &["PutMetricData"],
    unknown_action: Some(actions::unknown_action),
    errors: ErrorFormat {
        has_query_header: true,
        has_detail: false,
        ..ErrorFormat::DEFAULT
    },
    ..Api::new("monitoring", Action::NAMES)
};

/// Amazon CloudWatch.
pub struct CloudWatch {
    metrics: Metrics,
    exporter: Exporter,
}

impl CloudWatch {
    /// Creates the service.
    pub fn new(broker: Broker) -> Self {
        Self {
            metrics: Metrics::new(broker),
            exporter: Exporter::default(),
        }
    }
}

impl Service for CloudWatch {
    fn api(&self) -> &'static Api {
        &API
    }

    fn condition_keys(&self) -> &'static [ConditionKey] {
        &[
            ConditionKey::Supported("cloudwatch:namespace"),
            ConditionKey::OnlyFor(
                "cloudwatch:AlarmActions",
                &["putmetricalarm", "putcompositealarm"],
            ),
        ]
    }

    fn call<'a>(
        &'a self,
        cx: Context<'a>,
        request: ApiRequest<'_>,
    ) -> Result<Pending<'a>, Failure> {
        let action = Action::ALL[request.action];
        let headers = &request.head.headers;
        // Agents apply the limit to the compressed size of a batch, so only the gateway's limit applies to the
        // decompressed body.
        let is_compressed_batch =
            action == Action::PutMetricData && headers.contains_key(CONTENT_ENCODING);
        if request.body.len() > BODY_BYTES_MAX && !is_compressed_batch {
            return Err(AwsError::request_entity_too_large(BODY_BYTES_MAX).into());
        }
        let request = Request::decode(action, Source::from(&request))?;
        let call = Call {
            host: cx.host,
            caller: cx.caller,
            action,
            alarms: Alarms::new(cx.host.broker(), cx.caller.account, &cx.caller.region),
            metrics: &self.metrics,
            exporter: &self.exporter,
        };
        Ok(Box::pin(async move {
            let output = actions::dispatch(&call, request).await?;
            Ok(Response::Encoded(output.encode(cx.protocol, cx.request_id)))
        }))
    }

    fn topology(&self) -> Option<&dyn Topology> {
        Some(&admin::topology::AlarmActions)
    }

    fn resource<'a>(&'a self, host: &'a Host, arn: &'a Arn<'a>) -> Pending<'a, Option<Resource>> {
        let tags = admin::tags(host.broker(), arn);
        Box::pin(std::future::ready(Ok(
            tags.map(|tags| Resource { policy: None, tags })
        )))
    }

    fn admin_operations(&self) -> &'static [AdminOperation] {
        admin::OPERATIONS
    }

    fn admin<'a>(&'a self, call: AdminCall<'a>) -> BoxFuture<'a, AdminResult> {
        match call.name {
            "metrics/list" => Box::pin(admin::metrics::list(call, &self.metrics)),
            _ => Box::pin(admin::call(call)),
        }
    }

    fn provide(self: Arc<Self>, ports: &mut Ports) {
        ports.metrics = Some(self);
    }

    fn write_metrics(&self, page: &mut Page) {
        self.exporter.write(page);
    }

    fn run<'a>(&'a self, host: &'a Arc<Host>) -> BoxFuture<'a, Infallible> {
        Box::pin(workers::run(host, &self.metrics))
    }

    fn taggable(&self) -> Option<&dyn Taggable> {
        Some(self)
    }
}

impl ports::Metrics for CloudWatch {
    fn record(&self, metric: Metric<'_>, value: f64, count: f64) {
        let (now_ms, point) = (
            self.metrics.broker.now_ms(),
            Point::from_samples(value, count),
        );
        self.metrics.record(&metric.into(), now_ms, &point);
    }

    fn record_with(&self, metric: Metric<'_>, dimensions: &[(&str, &str)], value: f64) {
        let mut series = Series::from(metric);
        let owned = |(name, value): &(&str, &str)| ((*name).to_owned(), (*value).to_owned());
        series.dimensions.extend(dimensions.iter().map(owned));
        series.dimensions.sort_unstable();
        let now_ms = self.metrics.broker.now_ms();
        self.metrics
            .record(&series, now_ms, &Point::from_samples(value, 1.0));
    }

    fn put<'a>(&'a self, caller: &'a Caller, samples: Vec<CustomSample>) -> Pending<'a, usize> {
        Box::pin(extracted::put(
            &self.metrics,
            &self.exporter,
            caller,
            samples,
        ))
    }
}

impl Taggable for CloudWatch {
    fn resource_type(&self) -> &'static str {
        "cloudwatch:alarm"
    }

    fn list<'a>(
        &'a self,
        host: &'a Host,
        caller: &'a Caller,
        after: Option<&'a str>,
        limit: usize,
    ) -> Pending<'a, Vec<Tagged>> {
        let alarms = Alarms::new(host.broker(), caller.account, &caller.region);
        let page = alarms.list(after).take(limit).map(|alarm| Tagged {
            arn: alarms.arn(&alarm.name),
            name: alarm.name,
            tags: alarm.tags,
        });
        Box::pin(ready(Ok(page.collect())))
    }

    fn request(&self, arn: &Arn<'_>, change: &TagChange) -> Option<http::Request<Bytes>> {
        TagActions::DEFAULT.request(&API, arn.text, change)
    }
}
