//! Waits until the undelivered records fill a batch, have waited long enough, or are flushed.

use std::collections::BTreeMap;
use std::time::Duration;

use levada_broker::{Broker, RouteError};
use levada_host::delivery::Owner;
use levada_worker::{ShardSource, memory_needed};
use rand::seq::SliceRandom as _;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

use crate::destination::Destination;
use crate::model::{Progress, SealedBatch};
use crate::workers::context::{BATCH_KEY_BYTES_MAX, BATCH_RECORDS_MAX, READ_LIMIT, WorkerContext};
use crate::workers::source::Source;

/// The longest wait for a first record, after which the worker reloads its row and shards.
const FIRST_RECORD_WAIT_MAX: Duration = Duration::from_secs(60);
/// The delay between scans while records keep arriving.
const SCAN_INTERVAL: Duration = Duration::from_millis(100);

/// Requests to deliver the backlog regardless of the buffering hints.
pub(super) struct Flush {
    pub(super) requests: watch::Receiver<u64>,
    /// The end of each shard at the time of the request.
    pub(super) until: Option<BTreeMap<u32, u64>>,
}

impl Flush {
    /// Waits for a flush request, and leaves it pending for [`Self::start`].
    async fn requested(&mut self) {
        // An error means that the worker is about to be aborted.
        if self.requests.changed().await.is_err() {
            std::future::pending::<()>().await;
        }
        self.requests.mark_changed();
    }

    /// If a flush request is pending, records the current end of each shard as the position to flush to.
    async fn start(&mut self, broker: &Broker, source: &Source) -> Result<(), String> {
        if !self.requests.has_changed().unwrap_or(false) {
            return Ok(());
        }
        // The request stays pending if this fails or is cancelled.
        let mut seen = self.requests.clone();
        seen.mark_unchanged();
        let mut until = BTreeMap::new();
        for shard in source.stream.shards() {
            let ends = broker.streams().shard_ends(shard, None).await;
            until.insert(shard.number, ends.map_err(|error| error.to_string())?.next);
        }
        self.requests = seen;
        self.until = Some(until);
        Ok(())
    }

    /// Whether delivery has passed all records that the flush covers. `next` returns a shard's first undelivered
    /// position.
    fn is_complete(&self, next: impl Fn(u32) -> u64) -> bool {
        let until = self.until.as_ref();
        until.is_some_and(|until| until.iter().all(|(shard, end)| next(*shard) >= *end))
    }
}

/// Returns the range of the next batch, or None if no record arrives for a while.
pub(super) async fn wait_for_batch(
    context: &WorkerContext,
    owner: Owner,
    source: &Source,
    progress: &Progress,
    destination: &Destination,
    flush: &mut Flush,
) -> Result<Option<SealedBatch>, String> {
    let broker = &context.broker;
    let to_message = |error: RouteError| error.to_string();
    let gathered = |ends, (bytes, records), oldest_ms| SealedBatch {
        ends,
        bytes,
        records: Some(records),
        oldest_ms,
        ..SealedBatch::default()
    };
    // Include the shards that have expired, so that delivering the batch counts their unread records as lost.
    let mut ends = progress.closed.expired(&source.stream);
    let (mut bytes, mut records, mut key_bytes) = (0, 0, 0);
    let mut shards: Vec<_> = source.stream.shards().collect();
    // If the same shard always came first, its backlog could fill every batch while the others' records expire.
    shards.shuffle(&mut rand::rng());
    // The oldest record's arrival time and deadline.
    let mut oldest: Option<(u64, Instant)> = None;
    // A shard whose tiered object is unreadable is skipped until the next batch, so that it does not block other shards
    // until their records expire.
    let mut unreadable: BTreeMap<u32, String> = BTreeMap::new();
    let mut watch = broker.streams().watch(source.stream.row.stream);
    let idle_until = Instant::now() + FIRST_RECORD_WAIT_MAX;
    loop {
        flush.start(broker, source).await?;
        // A flush lasts until its records are committed, because an update can discard this batch.
        if flush.is_complete(|shard| source.next(progress, shard)) {
            flush.until = None;
        }
        let (mut has_found, mut is_behind, mut is_lagging) = (false, false, false);
        let (version, shard_ends) = watch.read(|view| {
            let rows = view.stream.iter().flat_map(|stream| &stream.row.shards);
            let ends = rows
                .zip(&view.ends)
                .map(|(row, end)| (row.number, end.next));
            let version = view.stream.as_ref().map(|stream| stream.row.version);
            (version, ends.collect::<BTreeMap<_, _>>())
        });
        for shard in &shards {
            let at = ends.get(&shard.number).copied();
            let mut at = at.unwrap_or_else(|| source.next(progress, shard.number));
            // An end position of 0 means that it is not known yet.
            let end = shard_ends.get(&shard.number).copied().unwrap_or(0);
            if (1..=at).contains(&end) {
                continue;
            }
            let needed = memory_needed(&source.stream, READ_LIMIT);
            let memory = context.host.memory.input.acquire(owner, needed).await;
            let mut reader = ShardSource::new(broker, shard, at);
            let read = match reader.read(memory, READ_LIMIT).await {
                Err(RouteError::TierUnreadable(cause)) => {
                    unreadable.insert(shard.number, cause);
                    continue;
                }
                read => read.map_err(to_message)?,
            };
            is_lagging |= read.next < end;
            is_behind |= Duration::from_millis(read.behind_ms) > SCAN_INTERVAL;
            if read.records.is_empty() && reader.expired() > 0 {
                // These records have expired. Include their positions, so that delivering the batch counts them as
                // lost.
                ends.insert(shard.number, read.next);
            }
            for record in &read.records {
                has_found = true;
                let length = record.payload.len() as u64;
                if let Some((oldest_ms, _)) = oldest
                    && bytes > 0
                    && bytes + length > destination.bytes_max
                {
                    return Ok(Some(gathered(ends, (bytes, records), oldest_ms)));
                }
                // A shard that is scanned later may hold an older record.
                oldest = oldest.filter(|(oldest_ms, _)| *oldest_ms <= record.sent_at);
                let (oldest_ms, _) = *oldest.get_or_insert_with(|| {
                    let waited_ms = broker.now_ms().saturating_sub(record.sent_at);
                    let left = destination.wait_ms.saturating_sub(waited_ms);
                    (record.sent_at, Instant::now() + Duration::from_millis(left))
                });
                bytes += length;
                if destination.reports_kinesis_origins() {
                    key_bytes += record.group.len() as u64;
                }
                let delivered = progress.delivered_count(shard.number, record.position);
                records += source
                    .unpacked(record.payload.clone())
                    .skip(delivered)
                    .count() as u64;
                at = record.position + 1;
                ends.insert(shard.number, at);
                if bytes >= destination.bytes_max
                    || records >= BATCH_RECORDS_MAX as u64
                    || key_bytes >= BATCH_KEY_BYTES_MAX
                {
                    return Ok(Some(gathered(ends, (bytes, records), oldest_ms)));
                }
            }
        }
        if oldest.is_none() && !ends.is_empty() {
            return Ok(Some(gathered(ends, (0, 0), broker.now_ms())));
        }
        if let Some((_, cause)) = unreadable.first_key_value() {
            let Some((oldest_ms, _)) = oldest else {
                return Err(cause.clone());
            };
            shards.retain(|shard| !unreadable.contains_key(&shard.number));
            if shards.is_empty() {
                return Ok(Some(gathered(ends, (bytes, records), oldest_ms)));
            }
        }
        let next = |shard| {
            let at = ends.get(&shard).copied();
            at.unwrap_or_else(|| source.next(progress, shard))
        };
        if flush.is_complete(next)
            && let Some((oldest_ms, _)) = oldest
        {
            return Ok(Some(gathered(ends, (bytes, records), oldest_ms)));
        }
        if has_found && is_behind {
            // While there is a backlog, fill the batch even though its deadline has passed.
            continue;
        }
        let now = Instant::now();
        let until = match oldest {
            Some((oldest_ms, due)) if now >= due => {
                return Ok(Some(gathered(ends, (bytes, records), oldest_ms)));
            }
            Some((_, due)) => due,
            None if now >= idle_until
                || version.is_none_or(|version| version > source.stream.row.version) =>
            {
                return Ok(None);
            }
            None => idle_until,
        };
        if has_found || is_lagging {
            sleep_until(until.min(now + SCAN_INTERVAL)).await;
            continue;
        }
        tokio::select! {
            () = watch.changed() => {}
            () = flush.requested() => {}
            () = sleep_until(until) => {}
        }
    }
}
