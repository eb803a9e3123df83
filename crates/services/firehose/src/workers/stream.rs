//! The worker of one delivery stream: it groups records into sealed batches and delivers them one at a time.
//!
//! A sealed batch is committed before it is sent. The worker on a new leader therefore delivers the same batch, and two
//! concurrent workers write the same objects.

use std::sync::Arc;

use levada_broker::{Broker, DropReason, RouteError};
use levada_host::Host;
use levada_host::delivery::RouteKind;
use levada_host::random;
use levada_worker::{ConfigSource, RetryPolicy, Settled};
use tokio::sync::watch;
use tracing::{info, warn};

use crate::destination::Destination;
use crate::ingest::create_buffer;
use crate::model::destination::Kind;
use crate::model::{
    Backup, DeliveryStream, ERROR_TYPE_PLACEHOLDER, LastError, Progress, SealedBatch, Settings,
    StreamKey,
};
use crate::workers::attempt::{Outcome, deliver};
use crate::workers::batcher::{Flush, wait_for_batch};
use crate::workers::context::WorkerContext;
use crate::workers::objects::Objects;
use crate::workers::output::{Output, Rejections};
use crate::workers::retry::{AttemptError, Attempts, RETRY, Updates};
use crate::workers::source::Source;
use crate::workers::trace::AttemptTrace;

/// Runs until the delivery stream is deleted.
pub(crate) async fn run(
    context: Arc<WorkerContext>,
    stream_key: StreamKey,
    created_ms: u64,
    flushes: watch::Receiver<u64>,
    versions: watch::Receiver<u64>,
) {
    let rows = Rows {
        broker: &context.broker,
        stream_key: &stream_key,
        created_ms,
        versions: versions.clone(),
    };
    let mut worker = Worker {
        context: &context,
        stream_key: &stream_key,
        rows: &rows,
        wakes: flushes.clone(),
        flush: Flush {
            requests: flushes,
            until: None,
        },
        attempts: Attempts::new(Updates {
            versions,
            version: 0,
        }),
        last_error: None,
        rejections: Rejections::default(),
    };
    // The result is ignored, because this worker retries every error.
    let work = levada_worker::run(context.broker.shutdown(), &rows, &mut worker);
    let _ = levada_outbound::on_behalf_of(stream_key.account, work).await;
}

/// The catalog row of one delivery stream.
struct Rows<'a> {
    broker: &'a Broker,
    stream_key: &'a StreamKey,
    created_ms: u64,
    versions: watch::Receiver<u64>,
}

/// A row, compared by the version of its destination.
struct Config(DeliveryStream);

impl PartialEq for Config {
    fn eq(&self, other: &Self) -> bool {
        self.0.version == other.0.version
    }
}

impl ConfigSource for Rows<'_> {
    type Config = Config;

    fn current(&self) -> Option<Config> {
        let row = DeliveryStream::find(self.broker, self.stream_key)?;
        (row.created_ms == self.created_ms).then_some(Config(row))
    }

    async fn changed(&self, Config(row): &Config) {
        let (versions, version) = (self.versions.clone(), row.version);
        Updates { versions, version }.updated().await;
    }
}

struct Worker<'a> {
    context: &'a WorkerContext,
    stream_key: &'a StreamKey,
    rows: &'a Rows<'a>,
    /// A separate receiver of flush requests, so that a flush both interrupts a retry backoff and is seen by `wait_for_batch`.
    wakes: watch::Receiver<u64>,
    flush: Flush,
    attempts: Attempts,
    last_error: Option<String>,
    /// The records rejected by earlier attempts to deliver the sealed batch.
    rejections: Rejections,
}

/// The next action of a delivery stream's worker.
enum Step {
    Idle,
    /// Store this progress, if the row still has this version.
    Store(Progress, u64),
    /// Send the sealed batch.
    Send(Progress, Source),
}

impl levada_worker::Worker<Config> for Worker<'_> {
    type Batch = Step;
    type Error = String;
    const RETRY: RetryPolicy = RETRY;

    async fn read(&mut self, Config(row): &Config) -> Result<Step, String> {
        let (broker, stream_key) = (&self.context.broker, self.stream_key);
        let to_message = |error: RouteError| error.to_string();
        broker.catch_up_catalog().await.map_err(to_message)?;
        if self.rows.current().is_none() {
            return Ok(Step::Idle);
        }
        if self.attempts.updates.version != row.version {
            self.attempts.updates.version = row.version;
            self.attempts.reset();
        }
        let (mut progress, version) = Progress::load(broker, stream_key)?;
        self.drop_orphaned_batch(row, &progress).await?;
        let Some(source) = Source::open(broker, row, stream_key).await? else {
            create_buffer(broker, stream_key, &row.buffer)
                .await
                .map_err(to_message)?;
            return Ok(Step::Idle);
        };
        self.context.authorize_source(stream_key, row)?;
        let is_unread = |shard, end| source.next(&progress, shard) < end;
        let closed = progress.closed.updated(&source.stream, is_unread);
        if closed != progress.closed {
            return Ok(Step::Store(Progress { closed, ..progress }, version));
        }
        match &mut progress.sealed {
            // An older release sealed the batch without an error key.
            Some(sealed) if sealed.error_key.is_none() => {
                sealed.error_key =
                    finalize_batch(&self.context.host, row, sealed.clone())?.error_key;
            }
            Some(_) => return Ok(Step::Send(progress, source)),
            None => {
                if rewind_after_recovery(&source, row, &mut progress) {
                    return Ok(Step::Store(progress, version));
                }

                let destination = Destination::new(
                    &row.destination,
                    &self.context.host.options.time_zones.current(),
                )?;
                let batch = wait_for_batch(
                    self.context,
                    RouteKind::DeliveryStream.for_account(stream_key.account),
                    &source,
                    &progress,
                    &destination,
                    &mut self.flush,
                );
                let Some(batch) = batch.await? else {
                    return Ok(Step::Idle);
                };
                self.attempts.reset();
                progress.sealed = Some(finalize_batch(&self.context.host, row, batch)?);
            }
        }
        Ok(Step::Store(progress, version))
    }

    async fn deliver(&mut self, Config(row): &Config, step: Step) -> Result<(), String> {
        match step {
            Step::Idle => {}
            Step::Store(progress, version) => {
                // If another worker stored its progress first, this write has no effect and the next read picks up that
                // progress.
                progress
                    .store(&self.context.broker, self.stream_key, version)
                    .await?;
            }
            Step::Send(progress, source) => {
                self.send(row, &source, &progress).await?;
                if self.last_error.take().is_some() {
                    info!(stream = %self.stream_key, "delivery resumed");
                }
            }
        }
        Ok(())
    }

    async fn report(&mut self, _: &Config, reason: String) -> Result<(), String> {
        if self.last_error.as_ref() != Some(&reason) {
            warn!(stream = %self.stream_key, reason, "delivery failed; retrying");
        }
        // A repeated error is stored too, to show the time of the last attempt.
        Progress::store_error(&self.context.broker, self.stream_key, &reason).await;
        self.last_error = Some(reason);
        Ok(())
    }

    async fn woken(&mut self) {
        if self.wakes.changed().await.is_err() {
            std::future::pending().await
        }
    }
}

impl Worker<'_> {
    /// Makes one delivery attempt, and commits its progress.
    async fn send(
        &mut self,
        row: &DeliveryStream,
        source: &Source,
        progress: &Progress,
    ) -> Result<(), String> {
        let Some(sealed) = &progress.sealed else {
            return Ok(());
        };
        let destination = Destination::new(
            &row.destination,
            &self.context.host.options.time_zones.current(),
        )?;
        let settings = sealed
            .settings
            .clone()
            .unwrap_or_else(|| Settings::from_stream(row));
        let destination = destination.with_settings(&settings)?;
        self.attempts.retry_ms = destination.retry_ms;
        let mut output = Output {
            context: self.context,
            objects: Objects {
                context: self.context,
                stream_key: self.stream_key,
                row,
            },
            stream_key: self.stream_key,
            sealed,
            checkpoint: sealed.checkpoint.clone(),
            metric_group: row.destination.kind().metric_group(),
            is_outdated: row.version > sealed.version(),
            trace: AttemptTrace::default(),
            rejections: std::mem::take(&mut self.rejections),
        };
        if output.checkpoint.counts.is_empty() {
            output.checkpoint.numbered_with = settings.processing;
        }
        let result = deliver(
            &mut output,
            source,
            progress,
            &destination,
            &mut self.attempts,
        )
        .await;
        // Trace only a new error: repeating the same one for every record would evict the trace history.
        let new_error = match &result {
            Err(AttemptError::Failed(reason) | AttemptError::Uncertain(reason))
                if self.last_error.as_ref() != Some(reason) =>
            {
                Some(reason.as_str())
            }
            _ => None,
        };
        std::mem::take(&mut output.trace)
            .record(
                &self.context.host,
                self.stream_key,
                &output.checkpoint,
                new_error,
            )
            .await;
        let mut next = SealedBatch {
            checkpoint: output.checkpoint.clone(),
            ..sealed.clone()
        };
        let mut error = None;
        match result {
            Ok(Outcome::Complete { expired }) => {
                let complete = |progress: &mut Progress| {
                    progress.complete(self.settle(row, expired));
                    progress.last_error = output
                        .rejections
                        .summary()
                        .map(|reason| LastError::now(&self.context.broker, &reason));
                };
                return self.commit(sealed, complete).await;
            }
            Ok(Outcome::Partial) => {}
            Ok(Outcome::TooLarge(smaller)) => {
                // The records that no longer fit in the batch have already waited, so flush them without buffering
                // again.
                self.flush.until.get_or_insert_with(|| sealed.ends.clone());
                next = *smaller;
            }
            Err(AttemptError::Failed(_)) if output.is_outdated => {
                next = finalize_batch(&self.context.host, row, next)?
            }
            Err(AttemptError::Failed(reason) | AttemptError::Uncertain(reason)) => {
                output.accepted(&[]);
                error = Some(reason);
            }
            Err(AttemptError::Interrupted) => next = self.after_interruption(next)?,
        }
        self.rejections = output.rejections;
        if next != *sealed {
            self.commit(sealed, |progress| progress.sealed = Some(next))
                .await?;
        }
        self.attempts.wait_for_backoff().await;
        error.map_or(Ok(()), Err)
    }

    /// Applies an update of the destination to a batch that was waiting for a retry.
    fn after_interruption(&self, batch: SealedBatch) -> Result<SealedBatch, String> {
        let Some(Config(row)) = self
            .rows
            .current()
            .filter(|Config(row)| row.version > batch.version())
        else {
            return Ok(batch);
        };
        let updated = finalize_batch(&self.context.host, &row, batch.clone())?;
        // If the bucket and compression are unchanged, retain the key, so that Redshift loads the object that is
        // already staged.
        let is_staged = batch.request_id.is_none()
            && (&batch.bucket, &batch.compression) == (&updated.bucket, &updated.compression);
        Ok(if is_staged {
            SealedBatch {
                key: batch.key,
                checkpoint: batch.checkpoint,
                ..updated
            }
        } else {
            updated
        })
    }

    /// Updates the stored progress, unless another worker has replaced the batch `sealed`.
    async fn commit(
        &self,
        sealed: &SealedBatch,
        edit: impl FnOnce(&mut Progress),
    ) -> Result<(), String> {
        let broker = &self.context.broker;
        // Errors that were stored during the attempt have changed the row's version.
        broker
            .catch_up_catalog()
            .await
            .map_err(|error| error.to_string())?;
        let (mut progress, version) = Progress::load(broker, self.stream_key)?;
        if progress.sealed.as_ref() != Some(sealed) {
            return Ok(());
        }
        edit(&mut progress);
        progress
            .store(broker, self.stream_key, version)
            .await
            .map(drop)
    }

    /// Drops a sealed batch whose source stream was deleted, and counts its records as lost.
    async fn drop_orphaned_batch(
        &self,
        row: &DeliveryStream,
        progress: &Progress,
    ) -> Result<(), String> {
        if let (Some(source), Some(sealed)) = (&row.source, &progress.sealed)
            && self.context.broker.streams().get(source.stream).is_none()
        {
            let checkpoint = &sealed.checkpoint;
            let total = match checkpoint.counts.values().sum() {
                0 => sealed.records.unwrap_or(1) as usize,
                numbered => numbered,
            };
            let lost = (0..total).filter(|number| !checkpoint.done.contains(*number));
            let lost = lost.count() as u64;
            self.commit(sealed, |progress| progress.complete(self.settle(row, lost)))
                .await?;
        }
        Ok(())
    }

    /// Returns the outcome of a completed batch, and reports its `expired` records as dropped.
    fn settle(&self, row: &DeliveryStream, expired: u64) -> Settled {
        if expired == 0 {
            return Settled::confirmed();
        }
        warn!(stream = %self.stream_key, records = expired, "records expired before they could be delivered");
        let (service, arn) = match row.destination.kind() {
            Kind::Channel => ("kinesis", self.stream_key.channel_arn()),
            _ => ("firehose", self.stream_key.arn()),
        };
        Settled::dropped(
            &self.context.broker,
            service,
            &arn,
            DropReason::Expired,
            expired,
        )
    }
}

/// Rewinds positions that are ahead of recovered shards. Returns whether the progress changed.
fn rewind_after_recovery(source: &Source, row: &DeliveryStream, progress: &mut Progress) -> bool {
    let as_of_ms = progress.as_of_ms.max(row.created_ms);
    for shard in source
        .stream
        .shards()
        .filter(|shard| shard.epoch() > as_of_ms)
    {
        let end = shard.resume_position(u64::MAX, as_of_ms);
        progress
            .next
            .insert(shard.number, source.next(progress, shard.number).min(end));
        progress
            .offsets
            .retain(|offset| offset.shard != shard.number || offset.position < end);
        progress.as_of_ms = progress.as_of_ms.max(shard.epoch());
    }
    progress.as_of_ms > as_of_ms
}

/// Assigns new keys and the destination's current settings to the undelivered records of `batch`.
fn finalize_batch(
    host: &Host,
    row: &DeliveryStream,
    mut batch: SealedBatch,
) -> Result<SealedBatch, String> {
    let destination = Destination::new(&row.destination, &host.options.time_zones.current())?;
    let (name, version, key, oldest_ms) =
        (&row.name, row.version, &destination.key, batch.oldest_ms);
    let settings = Settings::from_stream(row);
    let error_key = |error_type| key.error_key(error_type, name, version, oldest_ms);
    if !batch.checkpoint.done.is_empty() {
        batch.checkpoint.next_pass();
    } else {
        // Nothing refers to the record numbers yet, so discard them: the new settings may split the records
        // differently.
        batch.checkpoint.counts.clear();
        // Document ids contain record numbers, and an index skips a document whose id it already has.
        let is_index = matches!(
            row.destination.kind(),
            Kind::OpenSearch | Kind::Elasticsearch
        );
        if is_index && batch.checkpoint.numbered_with != settings.processing {
            batch.request_id = None;
        }
    }
    let backup = destination.backup.map(|backup| Backup {
        key: backup.key.data_key(name, version, oldest_ms),
        compression: backup.compression.name().to_owned(),
        bucket: backup.bucket,
    });
    Ok(SealedBatch {
        key: match &destination.http_sink {
            Some(http_sink) => error_key(http_sink.error_type()),
            None => key.data_key(name, version, oldest_ms),
        },
        error_key: Some(error_key(ERROR_TYPE_PLACEHOLDER)),
        error_bucket: destination.error_bucket,
        bucket: destination.bucket,
        backup,
        at_ms: host.now_ms(),
        request_id: batch.request_id.or_else(|| {
            destination
                .http_sink
                .map(|_| random::uuid().text().to_string())
        }),
        compression: destination.compression.name().to_owned(),
        delimits: destination.processors.delimits,
        settings: Some(settings),
        ..batch
    })
}
