//! The owner: the one node that holds the head block and serves all reads and writes.
//!
//! Writes are journaled before they are acknowledged, so the next owner can recover them.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Deref, DerefMut};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use levada_broker::{Broker, RouteError};
use levada_capacity::{StateGauge, StateUsage, Work};
use tokio::sync::{Semaphore, SemaphorePermit};

use crate::builtin;
use crate::limits::{
    CHUNK_CACHE_BYTES_MAX, DAY_MS, MINUTE_MS, READ_BYTES_MAX, RETENTION_1H_DAYS, RETENTION_1M_DAYS,
    RETENTION_5M_DAYS,
};
use crate::point::Point;
use crate::series::Series;
use crate::store::head::{Head, minute_of};
use crate::store::journal::WriteQueue;
use crate::store::logs::Log;
use crate::store::records::SeriesBatch;
use crate::store::rpc::{
    List, Operation, Query, QueryResult, Reply, Request, SeriesName, error_reply, too_large,
};
use crate::store::runs::DirectoryCache;

/// The checkpoint key of the index.
pub(crate) const INDEX_CHECKPOINT_KEY: &str = "metrics";
pub(crate) const INDEX_CHECKPOINT_NAME: &str = "index";
/// The journal's retention: long enough for unflushed points to survive a shutdown over a long weekend.
const JOURNAL_RETENTION_DAYS: u64 = 4;
/// The retention of the high-resolution log, which is the minimum that a stream allows.
const HIGH_RESOLUTION_LOG_DAYS: u64 = 1;
/// Extra retention for the streams of flushed points, because the index counts retention from the end of a day.
const RETENTION_MARGIN_DAYS: u64 = 2;

pub(crate) struct Logs {
    pub(crate) names: Log,
    pub(crate) journal: Log,
    /// High-resolution points.
    pub(crate) seconds: Log,
    pub(crate) minutes: Log,
    pub(crate) fives: Log,
    pub(crate) hours: Log,
}

pub(crate) struct State {
    head: Mutex<(Head, StateGauge)>,
    /// The expected value for the next conditional write of the index.
    pub(crate) stored_index: Mutex<Option<Bytes>>,
}

impl State {
    pub(crate) fn head(&self) -> HeadGuard<'_> {
        HeadGuard(self.head.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

/// The locked head block. Dropping it counts the block's new size in the node's memory.
pub(crate) struct HeadGuard<'a>(MutexGuard<'a, (Head, StateGauge)>);

impl Deref for HeadGuard<'_> {
    type Target = Head;

    fn deref(&self) -> &Head {
        &self.0.0
    }
}

impl DerefMut for HeadGuard<'_> {
    fn deref_mut(&mut self) -> &mut Head {
        &mut self.0.0
    }
}

impl Drop for HeadGuard<'_> {
    fn drop(&mut self) {
        let (head, gauge) = &mut *self.0;
        gauge.set(StateUsage {
            memory: head.bytes(),
            ..StateUsage::default()
        });
    }
}

/// Exclusive access to the journal, with a head block that is up to date.
pub(crate) struct JournalGuard<'a> {
    pub(crate) state: Arc<State>,
    _permit: SemaphorePermit<'a>,
}

pub(crate) struct Owner {
    pub(crate) broker: Broker,
    pub(crate) logs: Logs,
    pub(crate) directories: DirectoryCache,
    pub(crate) waiting: WriteQueue,
    /// Serializes journal writes with a single permit, because each entry contains its own position.
    write_lock: Semaphore,
    state: Mutex<Option<Arc<State>>>,
}

impl Owner {
    pub(crate) fn new(broker: Broker) -> Self {
        Self {
            broker,
            logs: Logs {
                names: Log::new(":metrics-names", RETENTION_1H_DAYS),
                journal: Log::new(":metrics-journal", JOURNAL_RETENTION_DAYS),
                seconds: Log::new(":metrics-seconds", HIGH_RESOLUTION_LOG_DAYS),
                minutes: Log::new(
                    ":metrics-minutes",
                    RETENTION_1M_DAYS + RETENTION_MARGIN_DAYS,
                ),
                fives: Log::new(":metrics-fives", RETENTION_5M_DAYS + RETENTION_MARGIN_DAYS),
                hours: Log::new(":metrics-hours", RETENTION_1H_DAYS),
            },
            directories: DirectoryCache::default(),
            waiting: WriteQueue::default(),
            write_lock: Semaphore::new(1),
            state: Mutex::default(),
        }
    }

    /// Drops the in-memory state. The next request reloads it.
    pub(crate) fn unload(&self) {
        *self.cached_state() = None;
    }

    fn cached_state(&self) -> MutexGuard<'_, Option<Arc<State>>> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Takes the write lock, and reloads the state if it is missing or another owner has written.
    pub(crate) async fn lock_journal(&self) -> Result<JournalGuard<'_>, RouteError> {
        let permit = self.write_lock.acquire().await;
        let permit = permit.map_err(|_closed| RouteError::Unavailable)?;
        let end = self.logs.journal.end(&self.broker).await?;
        let state = match self.state_if_caught_up(end) {
            Some(state) => state,
            None => {
                self.unload();
                let state = self.load().await?;
                Arc::clone(self.cached_state().insert(state))
            }
        };
        Ok(JournalGuard {
            state,
            _permit: permit,
        })
    }

    /// A state that includes every acknowledged write. Takes the write lock only to reload.
    async fn current(&self) -> Result<Arc<State>, RouteError> {
        let end = self.logs.journal.end(&self.broker).await?;
        match self.state_if_caught_up(end) {
            Some(state) => Ok(state),
            None => Ok(self.lock_journal().await?.state),
        }
    }

    fn state_if_caught_up(&self, journal_end: u64) -> Option<Arc<State>> {
        let cached_state = self.cached_state().clone();
        cached_state.filter(|state| state.head().journal_end >= journal_end)
    }

    async fn load(&self) -> Result<Arc<State>, RouteError> {
        let stored_index = self
            .broker
            .checkpoints()
            .get(INDEX_CHECKPOINT_KEY, INDEX_CHECKPOINT_NAME)
            .await?;
        let mut head = Head::default();
        if let Some(stored_index) = &stored_index {
            let read = serde_json::from_slice(stored_index);
            head.index = read.map_err(|error| RouteError::Unreadable(error.to_string()))?;
        }
        let (broker, Logs { names, journal, .. }) = (&self.broker, &self.logs);
        head.names.next_id = head.index.next_id;
        let positions = head.index.names..names.end(broker).await?;
        let restore = |_, batch: SeriesBatch| {
            for mut entry in batch.series {
                if entry.day == 0 {
                    entry.day = self.broker.now_ms() / DAY_MS;
                }
                head.names.restore(entry);
            }
        };
        names.read_each(broker, positions, restore).await?;
        head.journal_end = journal.end(broker).await?;
        let positions = head.index.journal..head.journal_end;
        let replay = |position, entry| head.replay(position, entry);
        journal.read_each(broker, positions, replay).await?;
        self.load_seconds(&mut head).await?;
        Ok(Arc::new(State {
            head: Mutex::new((head, broker.memory().state_gauge())),
            stored_index: Mutex::new(stored_index),
        }))
    }

    pub(crate) async fn handle(self: &Arc<Self>, request: Request) -> Reply {
        let result = match request.operation {
            Some(Operation::Add(add)) => self.add(add).await.map(|added| Reply {
                exceeded: added.err().map(Into::into),
                omitted: added.unwrap_or(0) as u32,
                ..Reply::default()
            }),
            Some(Operation::List(list)) => self.list(&list).await,
            Some(Operation::Read(read)) => self.read(read.queries).await,
            None => return error_reply("unknown operation"),
        };
        result.unwrap_or_else(error_reply)
    }

    async fn list(&self, list: &List) -> Result<Reply, RouteError> {
        let state = self.current().await?;
        let found = state.head().names.list(list, self.broker.now_ms() / DAY_MS);
        let mut all: BTreeSet<Series> = found.into_iter().collect();
        if !list.stored_only {
            all.extend(builtin::sampled_series(&self.broker, list));
        }
        Ok(Reply {
            listed: all
                .iter()
                .take(list.limit())
                .map(SeriesName::from)
                .collect(),
            ..Reply::default()
        })
    }

    async fn read(&self, queries: Vec<Query>) -> Result<Reply, RouteError> {
        let state = self.current().await?;
        let memory = self.broker.memory();
        let mut chunks =
            crate::store::runs::ChunkCache::new(memory.scale(CHUNK_CACHE_BYTES_MAX, 32));
        let mut counted = memory.work(Work::Reads).charge(None, 0);
        let (mut bytes, mut may_be_incomplete) = (0, false);
        let mut results = Vec::with_capacity(queries.len());
        for query in queries {
            let series = Series::from(query.series.clone().unwrap_or_default());
            may_be_incomplete |= state.head().names.may_have_rejected(&series);
            let periods = self.find(&state, &mut chunks, &series, query).await?;
            bytes += periods.values().map(Point::memory_bytes).sum::<usize>();
            counted.resize(bytes + chunks.bytes);
            if bytes > memory.scale(READ_BYTES_MAX, 16) {
                return Ok(too_large());
            }
            // Yield explicitly: a read has thousands of queries, which may all be served from memory without awaiting.
            tokio::task::yield_now().await;
            let (begins_ms, points) = periods.into_iter().unzip();
            results.push(QueryResult { begins_ms, points });
        }
        Ok(Reply {
            results,
            may_be_incomplete,
            ..Reply::default()
        })
    }

    /// The aggregated points of a query, by the start of each period in epoch milliseconds.
    async fn find(
        &self,
        state: &State,
        chunks: &mut crate::store::runs::ChunkCache,
        series: &Series,
        query: Query,
    ) -> Result<BTreeMap<u64, Point>, RouteError> {
        let since = builtin::zeros_since_ms(&self.broker, series);
        let mut periods = Periods::new(&query, since);
        let (ids, runs) = {
            let head = state.head();
            let ids = head.names.matching(series);
            periods.add_unflushed(&head, &ids);
            (ids, head.index.runs.clone())
        };
        self.read_runs(&runs, &ids, chunks, &mut periods).await?;
        if u64::from(query.period_secs) * 1_000 < MINUTE_MS {
            let head = state.head();
            return Ok(head.seconds.split_minutes(periods.points, &ids, &query));
        }
        Ok(periods.points)
    }
}

/// Aggregates points into periods.
pub(crate) struct Periods {
    pub(crate) minutes: std::ops::Range<u64>,
    /// The period in minutes.
    length: u64,
    /// The minute from which periods are counted.
    origin: u64,
    /// The minute from which missing points count as 0, if the metric has implicit zeros.
    zero_from: Option<u64>,
    points: BTreeMap<u64, Point>,
}

impl Periods {
    fn new(query: &Query, since_ms: Option<u64>) -> Self {
        let start = minute_of(query.from_ms);
        Self {
            minutes: start..query.to_ms.div_ceil(MINUTE_MS),
            length: u64::from(query.period_secs / 60).max(1),
            origin: start,
            zero_from: since_ms.map(minute_of),
            points: BTreeMap::new(),
        }
    }

    pub(crate) fn add(&mut self, minute: u64, point: &Point) {
        if !self.minutes.contains(&minute) {
            return;
        }
        let start = (minute - (minute - self.origin) % self.length) * MINUTE_MS;
        match self.points.get_mut(&start) {
            Some(existing) => existing.merge(point),
            None => drop(self.points.insert(start, point.clone())),
        }
    }

    /// Adds implicit zeros for sampled minutes that have no point.
    pub(crate) fn add_zeros(&mut self, minutes: impl Iterator<Item = u64>) {
        let Some(zero_from) = self.zero_from else {
            return;
        };
        for minute in minutes.filter(|minute| *minute >= zero_from) {
            self.add(minute, &Point::from_samples(0.0, 1.0));
        }
    }

    fn add_unflushed(&mut self, head: &Head, ids: &[u32]) {
        let mut seen = BTreeSet::new();
        for id in ids {
            for (minute, point) in head.points(*id) {
                seen.insert(minute);
                self.add(minute, &point);
            }
        }
        let sampled = head.sampled.range(self.minutes.clone()).copied();
        let missing: Vec<u64> = sampled.filter(|minute| !seen.contains(minute)).collect();
        self.add_zeros(missing.into_iter());
    }
}
