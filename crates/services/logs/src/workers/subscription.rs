//! Delivers the events of one subscription filter, at least once and in order within each log stream.
//!
//! The log group is the buffer: a failed delivery is retried until its events expire.

use std::collections::VecDeque;
use std::error::Error;
use std::time::Duration;

use levada_broker::DropReason;
use levada_host::Host;
use levada_worker::{RetryPolicy, RouteWatch, Settled, ShardSource, Worker, compute};
use tracing::warn;

use super::batch::{self, Payload};
use crate::destination::{Destination, route};
use crate::model::{Filter, Group};
use crate::store::index::SEGMENT;
use crate::store::progress::Progress;

/// How long one read waits for a record.
const IDLE_WAIT: Duration = Duration::from_secs(20);
/// How long a batch collects further records.
const BATCH_WINDOW: Duration = Duration::from_millis(200);
/// Log streams with a message in flight.
const CONCURRENT_STREAMS_MAX: usize = 32;

type DeliveryError = Box<dyn Error + Send + Sync>;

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

struct Batch {
    /// The version of the filter that the messages were encoded for.
    filter: Filter,
    /// The unconfirmed messages of each log stream. No queue is empty.
    streams: Vec<VecDeque<Payload>>,
    next: u64,
    expired: u64,
}

struct Subscription<'a> {
    host: &'a Host,
    /// `None` if it must be loaded.
    progress: Option<Progress>,
    /// The rest of a failed batch, so that a retry does not repeat confirmed messages.
    failed: Option<Batch>,
}

pub(super) async fn run(host: &Host, watch: &RouteWatch<Config>) {
    let mut worker = Subscription {
        host,
        progress: None,
        failed: None,
    };
    // `report` never returns an error.
    let _ = levada_worker::run(host.broker().shutdown(), watch, &mut worker).await;
}

impl Subscription<'_> {
    /// The position of the first undelivered record.
    async fn position(&mut self, config: &Config) -> Result<u64, DeliveryError> {
        if let Some(progress) = &self.progress {
            return Ok(progress.next);
        }
        self.failed = None;
        let broker = self.host.broker();
        let mut progress = Progress::load(broker, &config.filter).await?;
        let shard = config.group.event_shard();
        progress.next = shard.resume_position(progress.next, progress.as_of_ms);
        progress.as_of_ms = progress.as_of_ms.max(shard.epoch());
        Ok(self.progress.insert(progress).next)
    }

    /// Sends the messages of a batch, and removes those that the destination confirms.
    async fn send(&self, config: &Config, batch: &mut Batch) -> Result<(), String> {
        let (host, group) = (self.host, &config.group);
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
        while outcome.is_ok() && !batch.streams.is_empty() {
            let next = batch
                .streams
                .iter()
                .take(CONCURRENT_STREAMS_MAX)
                .map(|payloads| &payloads[0]);
            let records = next
                .map(|payload| destination.record(&payload.partition_key, &payload.data))
                .collect();
            let results = host.deliver_batch(&route, records).await;
            for (payloads, result) in batch.streams.iter_mut().zip(results) {
                if let Err(error) = result {
                    group.record_metric(host, "DeliveryErrors", payloads[0].events);
                    outcome = Err(error.message);
                } else if let Some(payload) = payloads.pop_front() {
                    group.record_metric(host, "ForwardedLogEvents", payload.events);
                    group.record_metric(host, "ForwardedBytes", payload.data.len());
                }
            }
            batch.streams.retain(|payloads| !payloads.is_empty());
        }
        outcome
    }
}

impl Worker<Config> for Subscription<'_> {
    type Batch = Batch;
    type Error = DeliveryError;
    const RETRY: RetryPolicy =
        RetryPolicy::new(Duration::from_millis(200), Duration::from_secs(10));

    async fn read(&mut self, config: &Config) -> Result<Batch, DeliveryError> {
        let position = self.position(config).await?;
        if let Some(batch) = self
            .failed
            .take()
            .filter(|batch| batch.filter == config.filter)
        {
            return Ok(batch);
        }
        let mut reader = ShardSource::new(self.host.broker(), config.group.event_shard(), position);
        let read = reader.read_batch(SEGMENT, IDLE_WAIT, BATCH_WINDOW).await?;
        // A replaced leader must not deliver new events with an old pattern or to an old destination.
        self.host.broker().catch_up_catalog().await?;
        let (Config { group, filter }, next) = (config.clone(), read.next);
        let selected = batch::select(self.host, &group, &filter, &read.records).await?;
        let streams = compute(move || batch::encode(&group, &filter, selected)).await??;
        Ok(Batch {
            filter: config.filter.clone(),
            streams,
            next,
            expired: reader.expired(),
        })
    }

    async fn deliver(&mut self, config: &Config, mut batch: Batch) -> Result<(), DeliveryError> {
        if let Err(error) = self.send(config, &mut batch).await {
            self.failed = Some(batch);
            return Err(error.into());
        }
        let is_outdated =
            |progress: &mut Progress| progress.next != batch.next || progress.error.is_some();
        if let Some(mut progress) = self.progress.take_if(is_outdated) {
            let broker = self.host.broker();
            let settled = match batch.expired {
                0 => Settled::confirmed(),
                count => Settled::dropped(
                    broker,
                    "logs",
                    &config.group.arn(),
                    DropReason::Expired,
                    count,
                ),
            };
            progress.advance(batch.next, settled);
            self.progress = progress.store(broker, &config.filter).await?;
        }
        Ok(())
    }

    async fn report(&mut self, config: &Config, error: DeliveryError) -> Result<(), DeliveryError> {
        let error = Some(error.to_string());
        if self
            .progress
            .as_ref()
            .is_some_and(|progress| progress.error == error)
        {
            return Ok(());
        }
        warn!(
            group = config.group.arn(),
            filter = config.filter.name,
            error,
            "failed to deliver log events; retrying"
        );
        if let Some(mut progress) = self.progress.take() {
            progress.error = error;
            self.progress = progress
                .store(self.host.broker(), &config.filter)
                .await
                .unwrap_or_default();
        }
        Ok(())
    }
}
