//! Buffered records, in one queue (`ShardQueue`) per shard. No I/O: the caller supplies the time.
//!
//! Invariants:
//! - A queue is in at most one request, and a request has each key in at most one record. The records of a key
//!   therefore stay in order whichever entries fail.
//! - The user records of a queue, including retried ones, are ordered by number.

use std::collections::{HashSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::time::Instant;

use crate::hash::HashKey;
use crate::kpl::Packer;
use crate::limits::{CALL_BYTES_MAX, CALL_RECORDS_MAX, LOOKED_THROUGH_MAX};
use crate::shards::ShardMap;

/// The batching settings.
#[derive(Debug, Clone, Copy)]
pub(super) struct Rules {
    /// Maximum size of an aggregated record. `None` disables aggregation.
    pub(super) aggregate_bytes: Option<usize>,
    /// How long a user record waits to be batched with others.
    pub(super) linger: Duration,
}

/// A user record, and the handle that reports its result to the caller.
#[derive(Debug)]
pub(super) struct Entry<T> {
    /// Increases with each put.
    pub(super) number: u64,
    pub(super) key: String,
    pub(super) hash_key: HashKey,
    pub(super) data: Bytes,
    pub(super) arrived: Instant,
    pub(super) owner: T,
}

impl<T> Entry<T> {
    fn bytes(&self) -> usize {
        self.key.len() + self.data.len()
    }
}

/// One record of a request.
#[derive(Debug)]
pub(super) struct Parcel<T> {
    /// The queue's index in the shard map that was current when the record was gathered.
    pub(super) queue: usize,
    /// The queue's shard.
    pub(super) shard: Arc<str>,
    pub(super) partition_key: String,
    pub(super) explicit_hash_key: Option<HashKey>,
    pub(super) data: Vec<u8>,
    /// The user records in order; more than one if the record is aggregated.
    pub(super) entries: Vec<Entry<T>>,
}

#[derive(Debug)]
struct ShardQueue<T> {
    waiting: VecDeque<Entry<T>>,
    waiting_bytes: usize,
    flies: bool,
    /// After a failure, the earliest time for the next request.
    paused_until: Option<Instant>,
}

impl<T> Default for ShardQueue<T> {
    fn default() -> Self {
        Self {
            waiting: VecDeque::new(),
            waiting_bytes: 0,
            flies: false,
            paused_until: None,
        }
    }
}

/// The queues of all shards.
#[derive(Debug)]
pub(super) struct ShardQueues<T> {
    rules: Rules,
    map: ShardMap,
    queues: Vec<ShardQueue<T>>,
    /// The queue at which the next request starts gathering, so that no queue starves.
    next_index: usize,
}

impl<T> ShardQueues<T> {
    pub(super) fn new(rules: Rules, map: ShardMap) -> Self {
        let queues = (0..map.len().max(1))
            .map(|_| ShardQueue::default())
            .collect();
        Self {
            rules,
            map,
            queues,
            next_index: 0,
        }
    }

    /// The shard map that defines the queues.
    pub(super) fn map(&self) -> &ShardMap {
        &self.map
    }

    /// Replaces the shard map and moves every buffered user record to its new queue, in order. No request may be in
    /// flight.
    pub(super) fn replace_map(&mut self, map: ShardMap) {
        assert!(
            self.queues.iter().all(|queue| !queue.flies),
            "the shard map was replaced while a request was in flight"
        );
        let next = Self::new(self.rules, map);
        let old = std::mem::replace(self, next);
        let waiting = old.queues.into_iter().flat_map(|queue| queue.waiting);
        self.put_back(waiting.collect());
    }

    /// Appends a user record.
    pub(super) fn add(&mut self, entry: Entry<T>) {
        let index = self.map.place_of(entry.hash_key);
        let queue = &mut self.queues[index];
        queue.waiting_bytes += entry.bytes();
        queue.waiting.push_back(entry);
    }

    /// Requeues user records for a retry, ordered by number.
    pub(super) fn put_back(&mut self, entries: Vec<Entry<T>>) {
        for entry in entries {
            self.add(entry);
        }
        for queue in &mut self.queues {
            // Nearly sorted, which this sort takes in linear time.
            queue
                .waiting
                .make_contiguous()
                .sort_by_key(|entry| entry.number);
        }
    }

    /// Marks the queue's request as complete. The queue is not sent again before `paused_until`.
    pub(super) fn land(&mut self, index: usize, paused_until: Option<Instant>) {
        if let Some(queue) = self.queues.get_mut(index) {
            queue.flies = false;
            queue.paused_until = queue.paused_until.max(paused_until);
        }
    }

    /// Removes the user records that arrived before `before` from the queues that are not in flight.
    pub(super) fn expired(&mut self, before: Instant) -> Vec<Entry<T>> {
        let mut found = Vec::new();
        for queue in self.queues.iter_mut().filter(|queue| !queue.flies) {
            while queue
                .waiting
                .front()
                .is_some_and(|entry| entry.arrived < before)
            {
                if let Some(entry) = queue.waiting.pop_front() {
                    queue.waiting_bytes -= entry.bytes();
                    found.push(entry);
                }
            }
        }
        found
    }

    /// Removes all buffered user records.
    pub(super) fn take_all(&mut self) -> Vec<Entry<T>> {
        let queues = self.queues.iter_mut();
        queues
            .flat_map(|queue| {
                queue.waiting_bytes = 0;
                queue.waiting.drain(..)
            })
            .collect()
    }

    /// When the next queue becomes ready. `None` if that takes a new user record or a completed request.
    pub(super) fn ready_at(&self) -> Option<Instant> {
        let queues = self.queues.iter().filter(|queue| !queue.flies);
        queues.filter_map(|queue| self.queue_ready_at(queue)).min()
    }

    fn queue_ready_at(&self, queue: &ShardQueue<T>) -> Option<Instant> {
        let first = queue.waiting.front()?;
        let full = self.rules.aggregate_bytes.map_or_else(
            || queue.waiting.len() >= CALL_RECORDS_MAX,
            |bytes| queue.waiting_bytes >= bytes,
        );
        let company = if full {
            first.arrived
        } else {
            first.arrived + self.rules.linger
        };
        Some(
            queue
                .paused_until
                .map_or(company, |pause| pause.max(company)),
        )
    }

    /// Builds the next request from the ready queues or, with `hurry`, from all unpaused ones, and marks them as in
    /// flight.
    pub(super) fn gather(&mut self, now: Instant, hurry: bool) -> Vec<Parcel<T>> {
        let mut call = Vec::new();
        let mut capacity = CALL_BYTES_MAX;
        let count = self.queues.len();
        for step in 0..count {
            let index = (self.next_index + step) % count;
            let queue = &self.queues[index];
            let paused = queue.paused_until.is_some_and(|pause| pause > now);
            let ready = self.queue_ready_at(queue).is_some_and(|at| at <= now);
            if queue.flies || queue.waiting.is_empty() || paused || !(ready || hurry) {
                continue;
            }
            let before = call.len();
            match self.rules.aggregate_bytes {
                Some(bytes) => call.extend(self.aggregate(index, bytes, &mut capacity)),
                None => self.single(index, CALL_RECORDS_MAX - before, &mut capacity, &mut call),
            }
            self.queues[index].flies = call.len() > before;
            if call.len() == before || call.len() >= CALL_RECORDS_MAX {
                // The request is full, so the next one starts with this queue.
                self.next_index = index;
                break;
            }
        }
        call
    }

    /// Aggregates the first user records of a queue into one record.
    fn aggregate(&mut self, index: usize, bytes: usize, capacity: &mut usize) -> Option<Parcel<T>> {
        let shard = self.shard(index);
        let queue = &mut self.queues[index];
        let bound = bytes.min(*capacity);
        let mut packer = Packer::new();
        let mut entries = Vec::new();
        while let Some(entry) = queue.waiting.front() {
            // The first user record may exceed the aggregate size if it fits into the request.
            let fits = if entries.is_empty() {
                entry.bytes() <= *capacity
            } else {
                packer.bytes_with(&entry.key, &entry.data) <= bound
            };
            if !fits {
                break;
            }
            if let Some(entry) = queue.waiting.pop_front() {
                queue.waiting_bytes -= entry.bytes();
                packer.push(&entry.key, entry.data.clone());
                entries.push(entry);
            }
        }
        let first = entries.first()?;
        let parcel = if entries.len() == 1 {
            // Like the KPL, send a single user record without aggregation.
            plain(index, shard, first)
        } else {
            Parcel {
                queue: index,
                shard,
                // The hash key selects the shard. The KPL uses this placeholder as the partition key.
                partition_key: "a".to_owned(),
                explicit_hash_key: Some(first.hash_key),
                data: packer.finish(),
                entries: Vec::new(),
            }
        };
        *capacity = capacity.saturating_sub(parcel.data.len() + parcel.partition_key.len());
        Some(Parcel { entries, ..parcel })
    }

    /// Takes the first user record of each key in a queue, without aggregation.
    fn single(
        &mut self,
        index: usize,
        count_max: usize,
        capacity: &mut usize,
        call: &mut Vec<Parcel<T>>,
    ) {
        let shard = self.shard(index);
        let queue = &mut self.queues[index];
        let mut keys = HashSet::new();
        let mut passed = Vec::new();
        let mut taken = 0;
        while passed.len() + taken < LOOKED_THROUGH_MAX && taken < count_max {
            let Some(entry) = queue.waiting.pop_front() else {
                break;
            };
            let bytes = entry.bytes();
            if bytes > *capacity {
                passed.push(entry);
                break;
            }
            if keys.insert(entry.key.clone()) {
                *capacity -= bytes;
                queue.waiting_bytes -= bytes;
                taken += 1;
                let parcel = plain(index, Arc::clone(&shard), &entry);
                call.push(Parcel {
                    entries: vec![entry],
                    ..parcel
                });
            } else {
                passed.push(entry);
            }
        }
        for entry in passed.into_iter().rev() {
            queue.waiting.push_front(entry);
        }
    }

    fn shard(&self, index: usize) -> Arc<str> {
        let shard = self.map.get(index);
        shard.map_or_else(|| Arc::from(""), |shard| Arc::clone(&shard.id))
    }
}

fn plain<T>(queue: usize, shard: Arc<str>, entry: &Entry<T>) -> Parcel<T> {
    Parcel {
        queue,
        shard,
        partition_key: entry.key.clone(),
        explicit_hash_key: None,
        data: entry.data.to_vec(),
        entries: Vec::new(),
    }
}
