//! Measures the lag of consumers from their stored checkpoints and the ends of their shards.
//!
//! A meter queries each shard's ends once, however many consumers it has. After a timeout it stops querying that
//! partition, so an outage delays a measurement only once.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures::future::join_all;
use levada_broker::{Broker, RouteError, ShardEnds, Stream};
use levada_engine::proto::ShardRow;
use levada_host::consumers::{Consumer, ConsumerState, Lag, ShardPosition};
use levada_types::boxed;
use tokio::sync::OnceCell;
use tokio::time::timeout;

use super::cursor::EXPIRED_MAX;

/// Longer than an election takes.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// The shards of one consumer that are measured concurrently.
const CONCURRENT_SHARDS_MAX: usize = 16;
/// Checkpoints per request.
const PAGE_CHECKPOINTS: usize = 1_000;

const UNAVAILABLE: &str = "A partition is unavailable; see `levada cluster status`.";
const NO_CHECKPOINTS: &str = "The checkpoints cannot be read; see `levada cluster status`.";
const NO_RECORD: &str = "The oldest unprocessed record cannot be read.";
const DENIED: &str = "The stream's owner does not allow this consumer to read it.";

/// What a request depends on.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Dependency {
    /// The leader of this partition.
    Leader(u32),
    /// Its records, which may be in tiered storage.
    Records(u32),
    /// The broker's table of checkpoints.
    Checkpoints,
}

/// A record's log, epoch and position.
type RecordKey = (u64, u64, u64);

#[derive(Default)]
struct Cache {
    streams: BTreeMap<u64, Option<Arc<Stream>>>,
    ends: BTreeMap<u64, Arc<OnceCell<Option<ShardEnds>>>>,
    arrivals: BTreeMap<RecordKey, u64>,
    /// The arrivals of the previous measurement. A stopped consumer's record is thus read only once.
    earlier_arrivals: BTreeMap<RecordKey, u64>,
    timed_out: BTreeSet<Dependency>,
}

/// One measurement of any number of consumers.
pub struct LagMeter {
    broker: Broker,
    cache: Mutex<Cache>,
}

impl LagMeter {
    /// Starts a measurement.
    pub fn new(broker: &Broker) -> Self {
        Self {
            broker: broker.clone(),
            cache: Mutex::default(),
        }
    }

    /// Starts the next measurement.
    pub fn restart(&self) {
        let mut cache = self.cache();
        *cache = Cache {
            earlier_arrivals: std::mem::take(&mut cache.arrivals),
            ..Cache::default()
        };
    }

    fn cache(&self) -> MutexGuard<'_, Cache> {
        self.cache.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The stream with this ID.
    pub fn stream(&self, id: u64) -> Option<Arc<Stream>> {
        let load = || self.broker.streams().get(id);
        self.cache().streams.entry(id).or_insert_with(load).clone()
    }

    /// A consumer's lag in all shards. None if its stream was deleted.
    #[boxed]
    pub async fn measure(&self, consumer: &Consumer) -> Option<Lag> {
        let stream = self.stream(consumer.stream)?;
        if consumer.is_denied {
            return Some(Lag::unknown(DENIED));
        }
        Some(self.total(&stream, &*consumer.state).await)
    }

    /// The lag in all shards of a stream.
    #[boxed]
    pub async fn total(&self, stream: &Stream, state: &dyn ConsumerState) -> Lag {
        let shards = self.by_shard(stream, state).await;
        shards.into_values().fold(Lag::ZERO, Lag::merge)
    }

    /// The lag in each shard, by its number.
    #[boxed]
    pub async fn by_shard(&self, stream: &Stream, state: &dyn ConsumerState) -> BTreeMap<u32, Lag> {
        let shards: Vec<&ShardRow> = stream.shards().collect();
        let Some(positions) = self.positions(&shards, state).await else {
            let unknown = |shard: &ShardRow| (shard.number, Lag::unknown(NO_CHECKPOINTS));
            return stream.shards().map(unknown).collect();
        };
        let (mut lags, mut requests) = (Vec::new(), Vec::new());
        for (shard, position) in shards.into_iter().zip(positions) {
            requests.push(self.shard_lag(shard, position));
            if requests.len() == CONCURRENT_SHARDS_MAX {
                lags.extend(join_all(std::mem::take(&mut requests)).await);
            }
        }
        lags.extend(join_all(requests).await);
        stream
            .shards()
            .map(|shard| shard.number)
            .zip(lags)
            .collect()
    }

    /// One position for each shard. Checkpoints can be large, so each page is decoded before the next is read.
    async fn positions(
        &self,
        shards: &[&ShardRow],
        state: &dyn ConsumerState,
    ) -> Option<Vec<ShardPosition>> {
        let (mut positions, mut pending, mut reader) = (Vec::new(), BTreeMap::new(), String::new());
        for (index, shard) in shards.iter().enumerate() {
            positions.push(state.position(shard, None).ok()?);
            if let Some((owner, name)) = state.checkpoint(shard) {
                pending.insert(name, index);
                reader = owner;
            }
        }
        let mut after = None;
        while !pending.is_empty() {
            let read = self
                .broker
                .checkpoints()
                .list(&reader, after.as_deref(), PAGE_CHECKPOINTS);
            let page = self.request(Dependency::Checkpoints, read).await?;
            if page.is_empty() {
                break;
            }
            for (name, value) in page {
                if let Some(index) = pending.remove(&name) {
                    positions[index] = state.position(shards[index], Some(&value)).ok()?;
                }
                after = Some(name);
            }
        }
        Some(positions)
    }

    async fn shard_lag(&self, shard: &ShardRow, position: ShardPosition) -> Lag {
        if position == ShardPosition::Finished {
            return Lag::ZERO;
        }
        let Some(ends) = self.ends(shard).await else {
            return Lag::unknown(UNAVAILABLE);
        };
        let next = match position {
            ShardPosition::At(next) => next.max(1),
            ShardPosition::Unknown { since_ms, reason } if ends.horizon < ends.next => {
                return match self.arrival_ms(shard, ends.next - 1).await {
                    Some(newest_ms) if newest_ms < since_ms => Lag::ZERO,
                    _ => Lag::unknown(reason),
                };
            }
            _ => ends.horizon,
        };
        let first = next.max(ends.horizon);
        let age = if first < ends.next {
            match self.arrival_ms(shard, first).await {
                Some(at_ms) => Lag {
                    age_ms: Some(self.broker.now_ms().saturating_sub(at_ms)),
                    ..Lag::ZERO
                },
                None => Lag::unknown(NO_RECORD),
            }
        } else {
            Lag::ZERO
        };
        let gap = first - next;
        Lag {
            records: Some(ends.next.saturating_sub(first)),
            expired_records: if gap > EXPIRED_MAX { 1 } else { gap },
            ..age
        }
    }

    /// The ends of a shard at the time of the first call. None if it is unavailable.
    #[boxed]
    pub async fn ends(&self, shard: &ShardRow) -> Option<ShardEnds> {
        let cell = Arc::clone(self.cache().ends.entry(shard.log).or_default());
        let read = || {
            let ends = self.broker.streams().shard_ends(shard, None);
            self.request(Dependency::Leader(shard.partition), ends)
        };
        *cell.get_or_init(read).await
    }

    async fn arrival_ms(&self, shard: &ShardRow, position: u64) -> Option<u64> {
        let key = (shard.log, shard.epoch(), position);
        let known = {
            let cache = self.cache();
            let earlier = cache.earlier_arrivals.get(&key);
            cache.arrivals.get(&key).or(earlier).copied()
        };
        let at_ms = match known {
            Some(at_ms) => at_ms,
            None => {
                let read = self
                    .broker
                    .streams()
                    .read_shard_current(shard, position, 1, 1);
                let read = self.request(Dependency::Records(shard.partition), read);
                read.await?.records.first()?.sent_at
            }
        };
        self.cache().arrivals.insert(key, at_ms);
        Some(at_ms)
    }

    /// Runs a request, unless an earlier one with the same dependency has timed out.
    pub async fn request<T>(
        &self,
        dependency: Dependency,
        request: impl Future<Output = Result<T, RouteError>>,
    ) -> Option<T> {
        if self.cache().timed_out.contains(&dependency) {
            return None;
        }
        match timeout(REQUEST_TIMEOUT, request).await {
            // Tiered storage has a shorter timeout of its own.
            Err(_) | Ok(Err(RouteError::TierUnreadable(_))) => {
                self.cache().timed_out.insert(dependency);
                None
            }
            Ok(result) => result.ok(),
        }
    }
}
