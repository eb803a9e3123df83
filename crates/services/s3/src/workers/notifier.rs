//! Delivers pending notifications at least once.
//!
//! A worker runs for each bucket and destination while it has a backlog, so a failing destination delays no other.

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::future::join_all;
use levada_engine::proto::{Blob, BlobWrite, ListBlobs};
use levada_host::Host;
use levada_host::delivery::{
    Buffer, BusEvent, Credit, DeliveryResult, LoopGuard, Record, RouteKind,
};
use levada_host::trace::StepKind;
use levada_worker::{ConfigSource, Failures, RetryPolicy, Settled, Supervisor, Worker};
use tokio::time::MissedTickBehavior;

use crate::destination::{record, route};
use crate::error::{Error, Result, describe};
use crate::limits::NOTIFICATION_RETENTION;
use crate::model::event::{Envelope, Event};
use crate::model::{from_json, keys};
use crate::state::{NotificationCounts, S3};
use crate::storage::bucket::{Bucket, first_page_request};

/// The scan finds the backlogs of partitions that this node has started to lead, and those whose wake-up was lost.
const SCAN_INTERVAL: Duration = Duration::from_secs(1);
/// Notifications in flight to one destination.
const BATCH_SIZE_MAX: u64 = 64;
/// The memory of a notification with the longest key and trace header, in its stored and formatted forms.
const NOTIFICATION_BYTES_MAX: usize = 32 << 10;

pub(crate) async fn run(service: &S3, host: &Arc<Host>) -> Infallible {
    let broker = host.broker();
    let mut workers: Supervisor<(String, String)> = Supervisor::new(broker, "bucket-notifications");
    let mut scans = tokio::time::interval(SCAN_INTERVAL);
    scans.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        let buckets = tokio::select! {
            _ = scans.tick() => Bucket::all(broker),
            names = service.wakeups.take() => names.iter().filter_map(|name| Bucket::local(broker, name)).collect(),
            Some(key) = workers.exited() => Bucket::local(broker, &key.0).into_iter().collect(),
        };
        for bucket in buckets {
            let request = ListBlobs {
                delimiter: keys::SEPARATOR.to_owned(),
                ..first_page_request(keys::EVENTS)
            };
            for prefix in broker
                .blobs()
                .list_if_leader(&bucket.store, request)
                .unwrap_or_default()
                .prefixes
            {
                let destination = keys::name(&prefix)
                    .trim_end_matches(keys::SEPARATOR)
                    .to_owned();
                let key = (bucket.name().to_owned(), destination.clone());
                let backlog = Backlog {
                    bucket: bucket.clone(),
                    destination,
                };
                workers.start(
                    key,
                    (),
                    (
                        Arc::clone(&service.notifications),
                        Arc::clone(host),
                        backlog,
                    ),
                    drain,
                );
            }
        }
    }
}

async fn drain((counts, host, backlog): (Arc<NotificationCounts>, Arc<Host>, Backlog)) {
    let mut notifier = Notifier {
        counts: &counts,
        host: &host,
        backlog: &backlog,
        cursor: String::new(),
    };
    // `report` never stops the worker.
    let _ = levada_worker::run(host.broker().shutdown(), &backlog, &mut notifier).await;
}

/// The pending notifications of one bucket for one destination.
#[derive(Clone)]
struct Backlog {
    bucket: Bucket,
    destination: String,
}

impl Backlog {
    /// Up to `count_max` pending notifications from the key `from`. Empty unless this node leads the bucket's
    /// partition.
    fn peek(&self, from: &str, count_max: u64) -> Vec<Blob> {
        let request = ListBlobs {
            from: from.to_owned(),
            count_max,
            ..first_page_request(keys::events(&self.destination))
        };
        self.bucket
            .broker
            .blobs()
            .list_if_leader(&self.bucket.store, request)
            .unwrap_or_default()
            .blobs
    }
}

/// A notification contains its own configuration. The worker stops when the backlog is empty or has another leader.
impl ConfigSource for Backlog {
    type Config = ();

    fn current(&self) -> Option<()> {
        self.peek("", 1).pop().map(drop)
    }

    async fn changed(&self, (): &()) {
        std::future::pending().await
    }
}

struct Notifier<'a> {
    counts: &'a NotificationCounts,
    host: &'a Host,
    backlog: &'a Backlog,
    /// Moves past failed notifications, so that they cannot block later ones.
    cursor: String,
}

impl Worker<()> for Notifier<'_> {
    type Batch = Buffer<Vec<Blob>>;
    type Error = Error;
    const RETRY: RetryPolicy =
        RetryPolicy::new(Duration::from_millis(250), Duration::from_secs(10))
            .with_age(NOTIFICATION_RETENTION);

    async fn read(&mut self, (): &()) -> Result<Self::Batch> {
        let owner = RouteKind::BucketNotification.for_account(self.backlog.bucket.owner());
        let bytes = BATCH_SIZE_MAX as usize * NOTIFICATION_BYTES_MAX;
        let mut permit = self.host.memory.input.acquire(owner, bytes).await;
        // Half of each batch is the oldest notifications, so that they are retried and expire even if the backlog grows.
        let mut batch = self.backlog.peek("", BATCH_SIZE_MAX / 2);
        let after = |blobs: &[Blob]| {
            blobs
                .last()
                .map(|blob| keys::after(&blob.key))
                .unwrap_or_default()
        };
        let later = self
            .backlog
            .peek(after(&batch).as_str().max(&self.cursor), BATCH_SIZE_MAX / 2);
        self.cursor = after(&later);
        batch.extend(later);
        permit.resize(batch.len() * NOTIFICATION_BYTES_MAX);
        Ok(permit.hold(batch))
    }

    async fn deliver(&mut self, (): &(), mut batch: Self::Batch) -> Result<()> {
        let Backlog {
            bucket,
            destination,
        } = self.backlog;
        let is_configured = bucket.reload().await?.destinations()?.contains(destination);
        let results = join_all(
            batch
                .iter()
                .map(|blob| self.deliver_or_drop(blob, is_configured)),
        )
        .await;
        let (mut writes, mut failure) = (Vec::new(), None);
        for (blob, result) in batch.drain(..).zip(results) {
            match result {
                Ok(_settled) => writes.push(BlobWrite::delete(blob.key)),
                Err(error) => failure = Some(error),
            }
        }
        match failure {
            Some(error) if writes.is_empty() => return Err(error),
            _ => {}
        }
        bucket.write(Vec::new(), writes).await.map(drop)
    }

    async fn report(&mut self, (): &(), error: Error) -> Result<()> {
        tracing::debug!(bucket = self.backlog.bucket.name(), error = %describe(error).message, "failed to deliver bucket notifications; will retry");
        Ok(())
    }
}

impl Notifier<'_> {
    /// Delivers a notification. It is dropped if it fails after its retention, or if a removed destination rejects it.
    async fn deliver_or_drop(&self, blob: &Blob, is_configured: bool) -> Result<Settled> {
        let Err(error) = self.send(blob).await else {
            self.counts.sent.fetch_add(1, Ordering::Relaxed);
            return Ok(Settled::confirmed());
        };
        self.counts.failed.fetch_add(1, Ordering::Relaxed);
        let failures = Failures {
            retry_after: error.retry_after(),
            count: 1,
            age: Duration::from_millis(self.host.now_ms().saturating_sub(blob.modified_at)),
            is_permanent: !is_configured && !error.kind.is_transient(),
        };
        let Err(reason) = Self::RETRY.next(failures) else {
            return Err((*error.cause).into());
        };
        self.trace_drop(blob);
        Ok(Settled::dropped(
            self.host.broker(),
            "s3",
            &self.backlog.bucket.arn(),
            reason,
            1,
        ))
    }

    fn trace_drop(&self, blob: &Blob) {
        let event = from_json::<Event>(&blob.value).ok();
        if let Some(parent) = event.and_then(|event| event.span()) {
            let Backlog {
                bucket,
                destination,
            } = self.backlog;
            (self.host.tracer)
                .step(parent, StepKind::Dropped, &bucket.arn())
                .account(bucket.owner())
                .target(destination)
                .detail("No further attempt is made.")
                .record();
        }
    }

    async fn send(&self, blob: &Blob) -> DeliveryResult {
        let Backlog {
            bucket,
            destination,
        } = self.backlog;
        let event: Event = from_json(&blob.value).map_err(|error| error.failure)?;
        let (bucket_arn, region) = (bucket.arn(), bucket.region());
        let envelope = Envelope {
            bucket: bucket.name(),
            bucket_arn: &bucket_arn,
            owner: bucket.owner(),
            region: &region,
            time_ms: blob.modified_at,
            version: blob.version,
        };
        let record = if *destination == bucket.event_bus() {
            let (detail_type, detail) = event.bus_event(&envelope);
            Record {
                event: Some(BusEvent::New {
                    source: "aws.s3".into(),
                    detail_type: detail_type.into(),
                    resources: vec![bucket_arn.clone()],
                }),
                time_ms: Some(blob.modified_at),
                ..Record::new(detail)
            }
        } else {
            record(event.message(&envelope))
        };
        let mut route = route(self.host, bucket.owner(), &bucket_arn, destination);
        // A delivery stream can write the notification back to the bucket.
        route.sender.loop_guard = LoopGuard::Rates;
        self.host
            .deliver(
                &route,
                Record {
                    span: event.span(),
                    trace: event.trace,
                    credit: Credit::of_payload(bucket.owner(), &blob.value),
                    ..record
                },
            )
            .await
    }
}
