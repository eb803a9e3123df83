//! Samples the depth and throughput of queues and streams once a minute, which keeps that work off the request path.

use std::collections::HashMap;

use levada_broker::RouteError;
use levada_types::{ResourceId, Timestamp};

use crate::builtin::{KINESIS, SQS};
use crate::limits::MINUTE_MS;
use crate::point::Point;
use crate::store::Metrics;

/// The totals of the previous sampling pass.
#[derive(Default)]
pub(super) struct Totals {
    /// Whether a pass has run. If so, a resource without totals was created since that pass.
    has_sampled: bool,
    /// Messages ever sent, and messages stored.
    queues: HashMap<ResourceId, (u64, u64)>,
    /// Bytes and records ever written.
    streams: HashMap<u64, (u64, u64)>,
}

/// Samples the minute that has just ended, unless a previous owner did.
pub(super) async fn sample_minute(
    metrics: &Metrics,
    previous: &mut Totals,
    minute: u64,
) -> Result<(), RouteError> {
    if !metrics.claim_minute(minute).await? {
        *previous = Totals::default();
        return metrics.flush().await;
    }
    let is_complete = sample_queues(metrics, previous, minute).await
        & sample_streams(metrics, previous, minute).await;
    previous.has_sampled = true;
    metrics.flush().await?;
    // Mark only a complete minute. Otherwise missing samples would read as 0, and alarms would flap during an election.
    if is_complete {
        metrics.mark_sampled(minute).await?;
    }
    Ok(())
}

/// Whether a resource without previous totals was created after the previous sampling pass.
const fn starts_at_zero(previous: &Totals, minute: u64, created: Timestamp) -> bool {
    previous.has_sampled || created.as_millis() >= minute * MINUTE_MS
}

/// Records the metrics of all queues. Returns false if a queue was unavailable.
async fn sample_queues(metrics: &Metrics, previous: &mut Totals, minute: u64) -> bool {
    let mut is_complete = true;
    let queues = metrics.broker.all_queues();
    let mut counts = metrics.broker.queues().stats(&queues).await;
    let mut now = HashMap::with_capacity(queues.len());
    for queue in queues {
        let parts = counts.remove(&queue.id).unwrap_or_default();
        let Some(counts) = parts
            .iter()
            .map(|part| part.stats)
            .collect::<Option<Vec<_>>>()
        else {
            // A sum over only the available partitions would be too low.
            is_complete = false;
            if let Some(totals) = previous.queues.get(&queue.id) {
                now.insert(queue.id, *totals);
            }
            continue;
        };
        let sum =
            |of: fn(&levada_broker::PartitionStats) -> u64| counts.iter().map(of).sum::<u64>();
        let (ready, in_flight) = (
            sum(|part| part.counts.ready),
            sum(|part| part.counts.in_flight),
        );
        let (delayed, taken) = (sum(|part| part.counts.delayed), sum(|part| part.accepted));
        let oldest_ms = counts
            .iter()
            .filter_map(|part| part.oldest_age_ms)
            .max()
            .unwrap_or(0);
        let depth = ready + in_flight + delayed;
        now.insert(queue.id, (taken, depth));
        let totals = previous.queues.get(&queue.id).copied();
        let (sent, deleted) =
            match totals.or(starts_at_zero(previous, minute, queue.created_at).then_some((0, 0))) {
                Some((previous_taken, previous_depth)) => {
                    let sent = taken.saturating_sub(previous_taken);
                    (sent, (previous_depth + sent).saturating_sub(depth))
                }
                None => (0, 0),
            };
        let values = [oldest_ms / 1_000, delayed, in_flight, ready, deleted, sent];
        for (metric, value) in SQS.sampled.iter().zip(values) {
            // Zeros are not stored, because a missing point reads as 0.
            if value > 0 {
                let series = SQS.series(queue.account, &queue.region, queue.name.as_str(), metric);
                metrics.record(
                    &series,
                    minute * MINUTE_MS,
                    &Point::from_samples(value as f64, 1.0),
                );
            }
        }
        metrics.flush_if_large().await;
    }
    previous.queues = now;
    is_complete
}

/// Records the metrics of all streams. Returns false if a stream was unavailable.
async fn sample_streams(metrics: &Metrics, previous: &mut Totals, minute: u64) -> bool {
    let mut is_complete = true;
    let mut now = HashMap::new();
    let streams = metrics.broker.streams_where(&|row| row.table.is_none());
    for stream in streams {
        let (Ok(account), Ok(region)) = (stream.row.account.parse(), stream.row.region.parse())
        else {
            continue;
        };
        let ends = stream
            .shards()
            .map(|shard| metrics.broker.streams().shard_ends(shard, None));
        let Ok(ends) = futures::future::try_join_all(ends).await else {
            is_complete = false;
            continue;
        };
        let bytes = ends.iter().map(|end| end.bytes_written).sum::<u64>();
        // Positions start at 1, so a shard's record count is its next position minus 1.
        let records = ends
            .iter()
            .map(|end| end.next.saturating_sub(1))
            .sum::<u64>();
        now.insert(stream.row.stream, (bytes, records));
        let totals = previous.streams.get(&stream.row.stream).copied();
        let Some((bytes_before, records_before)) =
            totals.or(starts_at_zero(previous, minute, stream.created_at()).then_some((0, 0)))
        else {
            continue;
        };
        let values = [
            bytes.saturating_sub(bytes_before),
            records.saturating_sub(records_before),
        ];
        for (metric, value) in KINESIS.sampled.iter().zip(values) {
            if value > 0 {
                let series = KINESIS.series(account, &region, &stream.row.name, metric);
                metrics.record(
                    &series,
                    minute * MINUTE_MS,
                    &Point::from_samples(value as f64, 1.0),
                );
            }
        }
    }
    previous.streams = now;
    is_complete
}
