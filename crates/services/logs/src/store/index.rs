//! A sparse index: for each segment of a group's records, the time span of every log stream in it.
//!
//! Any node can extend the index, without coordination. A summary is appended only when earlier summaries cover all earlier
//! records, so the index can contain duplicates but no gaps. Readers summarize the records after the last summary themselves.

use std::collections::BTreeMap;
use std::time::Duration;

use levada_broker::{Broker, RouteError};
use levada_engine::proto::Record;
use levada_types::Timestamp;
use levada_worker::{BatchLimit, ShardSource};
use prost::Message;
use tokio::time::timeout;

use super::records::{Entry, append, decode};
use crate::limits::{EVENT_LEAD_MS_MAX, HOUR_MS};
use crate::model::Group;

/// The size of a segment.
pub(crate) const SEGMENT_LIMIT: BatchLimit = BatchLimit {
    records: 1_024,
    bytes: 1 << 20,
};
/// How long a request waits for an update of the index. A later request repeats an unfinished update.
const UPDATE_TIMEOUT: Duration = Duration::from_secs(2);

/// Describes the records at the positions `first..end`.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Summary {
    #[prost(uint64, tag = "1")]
    pub(crate) first: u64,
    #[prost(uint64, tag = "2")]
    pub(crate) end: u64,
    /// The time span of each log stream. Excludes events that precede a deletion in this segment.
    #[prost(btree_map = "string, message", tag = "3")]
    pub(crate) spans: BTreeMap<String, Span>,
    /// The position of each log stream's last deletion.
    #[prost(btree_map = "string, uint64", tag = "4")]
    pub(crate) deletions: BTreeMap<String, u64>,
}

/// The inclusive time ranges of some events.
#[derive(Clone, Copy, PartialEq, Message)]
pub(crate) struct Span {
    #[prost(uint64, tag = "1")]
    pub(crate) first_ms: u64,
    #[prost(uint64, tag = "2")]
    pub(crate) last_ms: u64,
    #[prost(uint64, tag = "3")]
    pub(crate) first_ingested_ms: u64,
    #[prost(uint64, tag = "4")]
    pub(crate) last_ingested_ms: u64,
}

impl Span {
    pub(crate) fn union(self, other: Self) -> Self {
        Self {
            first_ms: self.first_ms.min(other.first_ms),
            last_ms: self.last_ms.max(other.last_ms),
            first_ingested_ms: self.first_ingested_ms.min(other.first_ingested_ms),
            last_ingested_ms: self.last_ingested_ms.max(other.last_ingested_ms),
        }
    }

    pub(crate) fn add_to(self, spans: &mut BTreeMap<String, Self>, stream: String) {
        let span = spans.entry(stream).or_insert(self);
        *span = span.union(self);
    }
}

impl Summary {
    pub(crate) fn from_records(records: &[Record]) -> Result<Self, RouteError> {
        let mut summary = Self {
            first: records.first().map_or(0, |record| record.position),
            end: records.last().map_or(0, |record| record.position + 1),
            ..Self::default()
        };
        for record in records {
            let entry: Entry = decode(record)?;
            if entry.is_deletion {
                summary.spans.remove(&record.group);
                summary
                    .deletions
                    .insert(record.group.clone(), record.position);
            }
            let spans = entry.events.iter().map(|event| Span {
                first_ms: event.timestamp_ms,
                last_ms: event.timestamp_ms,
                first_ingested_ms: record.sent_at,
                last_ingested_ms: record.sent_at,
            });
            if let Some(span) = spans.reduce(Span::union) {
                span.add_to(&mut summary.spans, record.group.clone());
            }
        }
        Ok(summary)
    }
}

type Visitor<'a> = &'a mut (dyn FnMut(Summary) + Send);

/// Stores an entry, and returns its position.
pub(crate) async fn write(
    broker: &Broker,
    group: &Group,
    stream: &str,
    entry: &Entry,
) -> Result<u64, RouteError> {
    let data = entry.encode_to_vec();
    // Update the index after about one write per segment. Selecting by position needs no state that the nodes would
    // have to share.
    let period = (SEGMENT_LIMIT.bytes / data.len().max(1)).clamp(1, SEGMENT_LIMIT.records);
    let position = append(broker, group, group.event_shard(), stream, data).await?;
    if position.is_multiple_of(period as u64) {
        // The entry is stored, so a failed update must not fail the request.
        let _ = timeout(
            UPDATE_TIMEOUT,
            visit_since(broker, group, None, &mut |_| {}),
        )
        .await;
    }
    Ok(position)
}

/// Visits, in order, disjoint summaries that cover every acknowledged event with a timestamp of at least `from_ms`.
pub(crate) async fn visit(
    broker: &Broker,
    group: &Group,
    from_ms: u64,
    visitor: Visitor<'_>,
) -> Result<(), RouteError> {
    // The extra hour allows for clock differences. A shard finds the start of an hour without reading records.
    let since_ms = from_ms.saturating_sub(EVENT_LEAD_MS_MAX + HOUR_MS) / HOUR_MS * HOUR_MS;
    visit_since(
        broker,
        group,
        Some(Timestamp::from_millis(since_ms)),
        visitor,
    )
    .await
}

/// Visits the summaries that were stored at `since` or later, but at least the last, and then the unindexed records.
async fn visit_since(
    broker: &Broker,
    group: &Group,
    since: Option<Timestamp>,
    visitor: Visitor<'_>,
) -> Result<(), RouteError> {
    let (index, events) = (group.index_shard(), group.event_shard());
    let ends = broker.streams().shard_ends(index, since).await?;
    let mut reader = ShardSource::new(broker, index, ends.since.min(ends.next.saturating_sub(1)));
    let mut covered = 0;
    while let Some(records) = reader.read_to(ends.next, SEGMENT_LIMIT).await? {
        for record in &records {
            let mut summary: Summary = decode(record)?;
            if summary.end > covered {
                summary.first = summary.first.max(covered);
                covered = summary.end;
                visitor(summary);
            }
        }
        tokio::task::yield_now().await;
    }
    let end = broker.streams().shard_ends(events, None).await?.next;
    let mut reader = ShardSource::new(broker, events, covered);
    let mut is_contiguous = true;
    while let Some(records) = reader.read_to(end, SEGMENT_LIMIT).await? {
        let summary = Summary::from_records(&records)?;
        // Do not store the summary of the last segment, which can still grow. A failed append is ignored, so that reads
        // succeed on a full disk.
        if is_contiguous && !records.is_empty() && summary.end < end {
            let stored = append(broker, group, index, "", summary.encode_to_vec());
            is_contiguous = matches!(timeout(UPDATE_TIMEOUT, stored).await, Ok(Ok(_)));
        }
        visitor(summary);
    }
    Ok(())
}
