//! Delivers the events of one subscription filter, at least once and in order within each log stream.
//!
//! The log group is the buffer: a failed delivery is retried until its events expire.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::AtomicU32;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use levada_broker::RouteError;
use levada_engine::proto::ShardRow;
use levada_host::Host;
use levada_host::delivery::RouteKind;
use levada_worker::{
    BatchLimit, ConfigSource, RetryPolicy, RouteWatch, Settled, ShardBatch, ShardHandler, Start,
    Stop, StreamReader, compute, drain_stream,
};
use tracing::{debug, warn};

use super::batch::{self, Payload};
use crate::destination::{Destination, route};
use crate::model::{Filter, Group};
use crate::store::index::SEGMENT_LIMIT;
use crate::store::progress::Progress;

const RETRY: RetryPolicy = RetryPolicy::new(Duration::from_millis(200), Duration::from_secs(10));
/// The memory for each byte of a batch while its events are decoded, matched and compressed.
const MEMORY_PER_BATCH_BYTE: usize = 16;
/// How long a batch collects further records.
const BATCH_WINDOW: Duration = Duration::from_millis(200);
/// Log streams with a message in flight.
const CONCURRENT_STREAMS_MAX: usize = 32;

#[derive(Clone)]
pub(super) struct Config {
    pub(super) group: Group,
    pub(super) filter: Filter,
}

impl PartialEq for Config {
    fn eq(&self, other: &Self) -> bool {
        self.filter == other.filter
    }
}

/// The unconfirmed messages of each log stream. No queue is empty.
type Messages = Vec<VecDeque<Payload>>;

struct Subscription {
    host: Arc<Host>,
    /// Consecutive failed attempts.
    failures: AtomicU32,
}

pub(super) async fn run(
    host: &Arc<Host>,
    Config { group, filter }: Config,
    watch: RouteWatch<Config>,
) {
    let reader = StreamReader {
        id: filter.id,
        stream: group.id(),
        owner: RouteKind::LogSubscription.for_account(group.account()),
        service: "logs",
        arn: group.arn(),
    };
    let subscription = Subscription {
        host: Arc::clone(host),
        failures: AtomicU32::new(0),
    };
    drain_stream(host, reader, watch, subscription).await;
}

impl Subscription {
    async fn encode(
        &self,
        config: &Config,
        batch: &ShardBatch<'_, Progress>,
    ) -> Result<Messages, String> {
        let (owner, records) = (batch.permit.holder(), &batch.records);
        let confirmed = &batch.checkpoint.progress.confirmed;
        let bytes: usize = records.iter().map(|record| record.payload.len()).sum();
        let _memory = self
            .host
            .memory
            .output
            .acquire(owner, MEMORY_PER_BATCH_BYTE * bytes)
            .await;
        let Config { group, filter } = config.clone();
        let selected = batch::select(&self.host, &group, &filter, records, confirmed).await?;
        let encoded = compute(move || batch::encode(&group, &filter, selected));
        let mut streams = encoded.await.map_err(|error| error.to_string())??;
        // The first parts of a split event may be confirmed. Its last part is not, so no queue becomes empty.
        for payloads in &mut streams {
            payloads.retain(|payload| Some(&payload.end) > confirmed.get(&payload.end.position));
        }
        Ok(streams)
    }

    /// Sends messages, and adds those that the destination confirms to `progress`.
    async fn send(
        &self,
        config: &Config,
        mut streams: Messages,
        progress: &mut Progress,
    ) -> Result<(), String> {
        let (host, group) = (&*self.host, &config.group);
        let destination =
            Destination::parse(&config.filter.destination).ok_or("unsupported destination")?;
        let source = format!("{}:*", group.arn());
        let route = route(
            group.account(),
            &source,
            &config.filter.destination,
            config.filter.role.as_deref(),
        );
        let mut outcome = Ok(());
        while outcome.is_ok() && !streams.is_empty() {
            let next = streams
                .iter()
                .take(CONCURRENT_STREAMS_MAX)
                .map(|payloads| &payloads[0]);
            let records = next
                .map(|payload| destination.record(&payload.partition_key, &payload.data))
                .collect();
            let results = host.deliver_batch(&route, records).await;
            for (payloads, result) in streams.iter_mut().zip(results) {
                if let Err(error) = result {
                    group.record_metric(host, "DeliveryErrors", payloads[0].events);
                    outcome = Err(error.message);
                } else if let Some(payload) = payloads.pop_front() {
                    progress.confirmed.insert(payload.end.position, payload.end);
                    group.record_metric(host, "ForwardedLogEvents", payload.events);
                    group.record_metric(host, "ForwardedBytes", payload.data.len());
                }
            }
            streams.retain(|payloads| !payloads.is_empty());
        }
        outcome
    }
}

impl<S: ConfigSource<Config = Config>> ShardHandler<S> for Subscription {
    type Progress = Progress;

    fn start(&self, config: &Config, shard: &ShardRow) -> Option<Start<Progress>> {
        (shard.number == config.group.event_shard().number).then(|| Progress::start(&config.filter))
    }

    fn batching(&self, _: &Config) -> (BatchLimit, Duration) {
        (SEGMENT_LIMIT, BATCH_WINDOW)
    }

    /// A filter needs no permission for its own group.
    fn may_read(&self, _: &Config) -> bool {
        true
    }

    async fn process(
        &self,
        configs: &S,
        config: &Config,
        batch: ShardBatch<'_, Progress>,
    ) -> Result<Settled, Stop> {
        let broker = self.host.broker();
        // A replaced leader must not deliver new events with an old pattern or to an old destination.
        broker.catch_up_catalog().await?;
        let messages = self.encode(config, &batch).await;
        if broker.shutdown().has_started() || configs.current().as_ref() != Some(config) {
            return Err(Stop::Retry(Duration::ZERO));
        }
        let progress = &mut batch.checkpoint.progress;
        let result = match messages {
            Ok(messages) => self.send(config, messages, progress).await,
            Err(error) => Err(error),
        };
        let Err(error) = result else {
            self.failures.store(0, Relaxed);
            return Ok(Settled::confirmed());
        };
        if progress.error.as_ref() != Some(&error) {
            let (group, filter) = (config.group.arn(), &config.filter.name);
            warn!(
                group,
                filter, error, "failed to deliver log events; retrying"
            );
            progress.error = Some(error);
        }
        let failures = self.failures.fetch_add(1, Relaxed).saturating_add(1);
        Err(Stop::Retry(RETRY.delay(failures)))
    }

    /// Only logs the error, because the topology page finds the same error when it reads the backlog.
    fn report(&self, config: &Config, error: RouteError) {
        let (group, filter) = (config.group.arn(), &config.filter.name);
        debug!(group, filter, %error, "failed to read log events; retrying");
    }
}
