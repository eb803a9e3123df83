//! The lag of stream consumers, for metrics, health checks, the CLI and the console.
//!
//! Services report their own consumers. KCL applications run outside the cluster, and are found through their lease tables.

mod attribution;
mod findings;
mod kcl;
mod lease_table;
mod metrics;
mod monitor;
mod views;

use std::convert::Infallible;
use std::sync::Arc;

use futures::future::{BoxFuture, join_all};
use levada_admin_model::streams::Risk;
use levada_broker::{Broker, Stream};
use levada_host::admin::{AdminCall, AdminOperation, AdminResult};
use levada_host::consumers::{Consumer, Lag};
use levada_host::prometheus::Page;
use levada_host::table_streams::TableStream;
use levada_host::{Host, Service};
use levada_types::AccountId;
use levada_wire::Api;
use levada_worker::LagMeter;

pub(crate) use self::findings::{LagFinding, findings};
use self::monitor::Monitor;

static API: Api = Api::new("levada-lag", &[]);

/// The consumers that are measured concurrently.
const CONCURRENT_CONSUMERS_MAX: usize = 16;

pub(crate) struct ConsumerLag(Monitor);

impl ConsumerLag {
    pub(crate) fn new(broker: Broker) -> Self {
        Self(Monitor::new(broker))
    }
}

impl Service for ConsumerLag {
    fn api(&self) -> &'static Api {
        &API
    }

    fn admin_operations(&self) -> &'static [AdminOperation] {
        views::OPERATIONS
    }

    fn admin<'a>(&'a self, call: AdminCall<'a>) -> BoxFuture<'a, AdminResult> {
        Box::pin(views::call(call))
    }

    fn write_metrics(&self, page: &mut Page) {
        self.0.write_metrics(page);
    }

    fn run<'a>(&'a self, host: &'a Arc<Host>) -> BoxFuture<'a, Infallible> {
        Box::pin(self.0.run(host))
    }
}

/// A consumer with its lag.
struct Measured {
    consumer: Consumer,
    stream: Arc<Stream>,
    lag: Lag,
}

impl Measured {
    fn retention_ms(&self) -> u64 {
        u64::from(self.stream.row.retention_hours) * 3_600_000
    }

    fn risk(&self) -> Option<Risk> {
        self.lag.risk(self.retention_ms())
    }

    /// Whether it reads a Kinesis stream in its own account and region.
    fn is_local(&self) -> bool {
        self.stream.account == self.consumer.account && self.stream.region == self.consumer.region
    }

    /// The name of a local stream, and otherwise its ARN.
    fn stream_name(&self) -> String {
        if self.is_local() {
            return self.stream.row.name.clone();
        }
        stream_arn(&self.stream)
    }
}

fn stream_arn(stream: &Arc<Stream>) -> String {
    if let Some(table) = TableStream::new(Arc::clone(stream)) {
        return table.arn();
    }
    let (region, account, name) = (&stream.region, stream.account, &stream.row.name);
    let partition = region.partition();
    format!("arn:{partition}:kinesis:{region}:{account}:stream/{name}")
}

/// The consumers that run in the cluster.
fn managed_consumers(host: &Host, account: Option<AccountId>) -> Vec<Consumer> {
    host.services()
        .flat_map(|service| service.consumers(host, account))
        .collect()
}

/// Omits the consumers of deleted streams.
async fn measure(meter: &LagMeter, mut consumers: Vec<Consumer>) -> Vec<Measured> {
    let mut measured = Vec::with_capacity(consumers.len());
    while !consumers.is_empty() {
        let batch = consumers.split_off(consumers.len().saturating_sub(CONCURRENT_CONSUMERS_MAX));
        let batch = batch.into_iter().map(|consumer| async move {
            Some(Measured {
                lag: meter.measure(&consumer).await?,
                stream: meter.stream(consumer.stream)?,
                consumer,
            })
        });
        measured.extend(join_all(batch).await.into_iter().flatten());
        tokio::task::yield_now().await;
    }
    measured
}
