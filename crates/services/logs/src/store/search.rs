//! Finds a page of events in timestamp order, although events are stored in arrival order.
//!
//! A search reads segments in the order of their first possible result, and stops when no segment can change the page.
//! Memory use is one page, one segment, and a few bytes for each segment in the time range.

use std::collections::BTreeMap;
use std::ops::Range;

use levada_broker::RouteError;
use levada_engine::proto::Record;
use levada_host::Host;
use levada_host::expressions::{Budget, WorkLimitExceeded};
use levada_worker::ShardSource;

use super::index::{self, SEGMENT_LIMIT, Span, Summary};
use super::records::{Entry, Event, EventId, decode};
use crate::limits::{BATCH_BYTES_MAX, SCAN_BYTES_MAX, WORK_PER_SCANNED_BYTE};
use crate::model::Group;
use crate::pattern::Pattern;

/// Selects log streams.
pub(crate) enum Streams {
    Named(Vec<String>),
    Prefix(String),
}

impl Streams {
    fn contains(&self, stream: &str) -> bool {
        match self {
            Self::Named(names) => names.iter().any(|name| name == stream),
            Self::Prefix(prefix) => stream.starts_with(prefix),
        }
    }
}

pub(crate) struct Query {
    pub(crate) streams: Streams,
    pub(crate) pattern: Pattern,
    pub(crate) ids: Range<EventId>,
    pub(crate) is_forward: bool,
    pub(crate) limit: usize,
}

impl Query {
    /// Maps an ID to its rank in the order of the results, and a rank back to its ID.
    const fn rank(&self, id: u128) -> u128 {
        if self.is_forward { id } else { !id }
    }

    /// The lowest rank in a range that is not empty.
    const fn first_rank(&self, ids: &Range<EventId>) -> u128 {
        self.rank(if self.is_forward {
            ids.start.0
        } else {
            ids.end.0 - 1
        })
    }
}

pub(crate) struct FoundEvent {
    pub(crate) id: EventId,
    pub(crate) stream: String,
    pub(crate) ingested_ms: u64,
    pub(crate) event: Event,
}

impl FoundEvent {
    fn size(&self) -> usize {
        self.event.size() + self.stream.len()
    }
}

pub(crate) struct Page {
    /// The page's events, sorted in the direction of the query.
    pub(crate) events: Vec<FoundEvent>,
    /// If there may be more results: the start of the remaining range, or its end for a backward query.
    pub(crate) resume_at: Option<EventId>,
}

/// The state of a search. It performs no I/O.
struct Search {
    query: Query,
    /// The end position of each unread segment, by its lowest possible rank and its first position.
    segments: BTreeMap<(u128, u64), u64>,
    deletions: BTreeMap<String, u64>,
    /// The best results so far, by rank.
    results: BTreeMap<u128, FoundEvent>,
    result_bytes: usize,
    /// The lowest rank that is left for the next page.
    cutoff: Option<u128>,
    scan_budget: usize,
}

impl Search {
    fn new(query: Query, scan_budget: usize) -> Self {
        Self {
            query,
            segments: BTreeMap::new(),
            deletions: BTreeMap::new(),
            results: BTreeMap::new(),
            result_bytes: 0,
            cutoff: None,
            scan_budget,
        }
    }

    fn add_segment(&mut self, summary: Summary) {
        let query = &self.query;
        let first_rank = |(stream, span): (&String, &Span)| {
            let start = EventId::new(span.first_ms, summary.first, 0).max(query.ids.start);
            let end = EventId::new(span.last_ms, summary.end, 0).min(query.ids.end);
            (start < end && query.streams.contains(stream)).then(|| query.first_rank(&(start..end)))
        };
        if let Some(rank) = summary.spans.iter().filter_map(first_rank).min() {
            self.segments.insert((rank, summary.first), summary.end);
        }
        self.deletions.extend(summary.deletions);
    }

    fn is_cut_off(&self, rank: u128) -> bool {
        self.cutoff.is_some_and(|cutoff| rank >= cutoff)
    }

    /// The positions to read next, or `None` if the page is complete.
    fn next_segment(&mut self) -> Option<Range<u64>> {
        let ((rank, first), end) = self.segments.pop_first()?;
        if self.is_cut_off(rank) {
            return None;
        }
        // A page must advance the token, even if that exceeds the budget.
        if self.scan_budget == 0 && rank > self.query.first_rank(&self.query.ids) {
            self.results.retain(|result, _| *result < rank);
            self.cutoff = Some(rank);
            return None;
        }
        Some(first..end)
    }

    fn scan(&mut self, records: &[Record], work: &Budget) -> Result<(), RouteError> {
        for record in records {
            self.scan_budget = self.scan_budget.saturating_sub(record.payload.len());
            let deletion = self.deletions.get(&record.group);
            if deletion.is_some_and(|at| *at > record.position)
                || !self.query.streams.contains(&record.group)
            {
                continue;
            }
            for (index, event) in decode::<Entry>(record)?.events.into_iter().enumerate() {
                let id = EventId::new(event.timestamp_ms, record.position, index);
                let rank = self.query.rank(id.0);
                if self.query.ids.contains(&id)
                    && !self.is_cut_off(rank)
                    && self.query.pattern.matches(&event.message, work)
                {
                    self.insert(
                        rank,
                        FoundEvent {
                            id,
                            stream: record.group.clone(),
                            ingested_ms: record.sent_at,
                            event,
                        },
                    );
                }
            }
        }
        self.scan_budget = self
            .scan_budget
            .saturating_sub((work.spent() / WORK_PER_SCANNED_BYTE) as usize);
        Ok(())
    }

    fn insert(&mut self, rank: u128, found: FoundEvent) {
        self.result_bytes += found.size();
        self.results.insert(rank, found);
        while self.results.len() > 1
            && (self.results.len() > self.query.limit || self.result_bytes > BATCH_BYTES_MAX)
            && let Some((rank, evicted)) = self.results.pop_last()
        {
            self.result_bytes -= evicted.size();
            self.cutoff = Some(rank);
        }
    }

    fn finish(self) -> Page {
        let next = self.cutoff.map(|rank| EventId(self.query.rank(rank)));
        Page {
            resume_at: next.map(|id| if self.query.is_forward { id } else { id.next() }),
            events: self.results.into_values().collect(),
        }
    }
}

pub(crate) async fn search(
    host: &Host,
    group: &Group,
    mut query: Query,
) -> Result<Result<Page, WorkLimitExceeded>, RouteError> {
    let broker = host.broker();
    query.ids.start = query
        .ids
        .start
        .max(EventId::at(group.retained_from_ms(broker.now_ms())));
    let from_ms = query.ids.start.timestamp_ms();
    let mut search = Search::new(query, SCAN_BYTES_MAX);
    index::visit(broker, group, from_ms, &mut |summary| {
        search.add_segment(summary)
    })
    .await?;
    while let Some(positions) = search.next_segment() {
        let mut reader = ShardSource::new(broker, group.event_shard(), positions.start);
        while let Some(records) = reader.read_to(positions.end, SEGMENT_LIMIT).await? {
            let scan = |work: &Budget| search.scan(&records, work);
            match host.expressions.run_metered(group.account(), scan).await? {
                Ok(scanned) => scanned?,
                Err(exceeded) => return Ok(Err(exceeded)),
            }
        }
    }
    Ok(Ok(search.finish()))
}

#[cfg(test)]
mod tests {
    #![expect(clippy::disallowed_methods, reason = "tests run without a node")]

    use proptest::collection::vec;
    use proptest::prelude::*;
    use prost::Message as _;

    use super::*;

    /// A record without timestamps is a deletion.
    fn record(position: usize, stream: &str, timestamps: &[u64]) -> Record {
        let event = |&timestamp_ms| Event {
            timestamp_ms,
            message: "text".to_owned(),
        };
        let entry = Entry {
            events: timestamps.iter().map(event).collect(),
            function: None,
            is_deletion: timestamps.is_empty(),
        };
        Record {
            position: position as u64,
            group: stream.to_owned(),
            payload: entry.encode_to_vec().into(),
            ..Record::default()
        }
    }

    /// Searches the streams that start with `a`. Returns the page and the number of segments read.
    fn run(
        records: &[Record],
        ids: Range<EventId>,
        is_forward: bool,
        limit: usize,
        budget: usize,
    ) -> (Page, usize) {
        let query = Query {
            streams: Streams::Prefix("a".to_owned()),
            pattern: Pattern::default(),
            ids,
            is_forward,
            limit,
        };
        let (mut search, mut reads) = (Search::new(query, budget), 0);
        for segment in records.chunks(3) {
            search.add_segment(Summary::from_records(segment).unwrap());
        }
        while let Some(Range { start, end }) = search.next_segment() {
            search
                .scan(&records[start as usize..end as usize], &Budget::unlimited())
                .unwrap();
            reads += 1;
        }
        (search.finish(), reads)
    }

    #[test]
    fn page_reads_only_the_segments_that_it_needs() {
        for step in [0, 1] {
            let records: Vec<_> = (0..3_000)
                .map(|n| record(n, "a", &[step * n as u64]))
                .collect();
            for is_forward in [true, false] {
                let ids = EventId::new(step * 1_500, 1_500, 0)..EventId::at(u64::MAX);
                let (page, reads) = run(&records, ids, is_forward, 5, usize::MAX);
                assert_eq!((page.events.len(), reads), (5, 2));
            }
        }
    }

    proptest! {
        #[test]
        fn pages_contain_every_event_once_and_in_order(
            batches in vec(("[ab][12]", vec(0..20_u64, 0..6)), 0..40),
            (start, end) in (0..10_u64, 5..25_u64),
            is_forward in any::<bool>(),
            limit in 1..9_usize,
            budget in 1..400_usize,
        ) {
            let (mut records, mut expected) = (Vec::new(), Vec::<(EventId, &String)>::new());
            for (position, (stream, timestamps)) in batches.iter().enumerate() {
                records.push(record(position, stream, timestamps));
                expected.retain(|(_, name)| !timestamps.is_empty() || *name != stream);
                let events = timestamps.iter().enumerate();
                expected.extend(events.map(|(index, ms)| (EventId::new(*ms, position as u64, index), stream)));
            }
            let mut ids = EventId::at(start)..EventId::at(end);
            expected.retain(|(id, stream)| ids.contains(id) && stream.starts_with('a'));
            expected.sort();
            let mut found = Vec::new();
            loop {
                let (page, _) = run(&records, ids.clone(), is_forward, limit, budget);
                prop_assert!(page.events.len() <= limit);
                found.extend(page.events.iter().map(|event| event.id));
                let Some(at) = page.resume_at else { break };
                prop_assert!(ids.start < at && at < ids.end);
                ids = if is_forward { at..ids.end } else { ids.start..at };
            }
            if !is_forward {
                found.reverse();
            }
            prop_assert_eq!(found, expected.iter().map(|(id, _)| *id).collect::<Vec<_>>());
        }
    }
}
