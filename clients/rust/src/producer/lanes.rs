//! Buffered records, in one queue (`Lane`) per shard. No I/O: the caller supplies the time.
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
    pub(super) lane: usize,
    /// The queue's shard.
    pub(super) shard: Arc<str>,
    pub(super) partition_key: String,
    pub(super) explicit_hash_key: Option<HashKey>,
    pub(super) data: Vec<u8>,
    /// The user records in order; more than one if the record is aggregated.
    pub(super) entries: Vec<Entry<T>>,
}

#[derive(Debug)]
struct Lane<T> {
    waiting: VecDeque<Entry<T>>,
    waiting_bytes: usize,
    flies: bool,
    /// After a failure, the earliest time for the next request.
    paused_until: Option<Instant>,
}

impl<T> Default for Lane<T> {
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
pub(super) struct Lanes<T> {
    rules: Rules,
    map: ShardMap,
    lanes: Vec<Lane<T>>,
    /// The queue at which the next request starts gathering, so that no queue starves.
    turn: usize,
}

impl<T> Lanes<T> {
    pub(super) fn new(rules: Rules, map: ShardMap) -> Self {
        let lanes = (0..map.len().max(1)).map(|_| Lane::default()).collect();
        Self {
            rules,
            map,
            lanes,
            turn: 0,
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
            self.lanes.iter().all(|lane| !lane.flies),
            "the shard map was replaced while a request was in flight"
        );
        let next = Self::new(self.rules, map);
        let old = std::mem::replace(self, next);
        let waiting = old.lanes.into_iter().flat_map(|lane| lane.waiting);
        self.put_back(waiting.collect());
    }

    /// Appends a user record.
    pub(super) fn add(&mut self, entry: Entry<T>) {
        let place = self.map.place_of(entry.hash_key);
        let lane = &mut self.lanes[place];
        lane.waiting_bytes += entry.bytes();
        lane.waiting.push_back(entry);
    }

    /// Requeues user records for a retry, ordered by number.
    pub(super) fn put_back(&mut self, entries: Vec<Entry<T>>) {
        for entry in entries {
            self.add(entry);
        }
        for lane in &mut self.lanes {
            // Nearly sorted, which this sort takes in linear time.
            lane.waiting
                .make_contiguous()
                .sort_by_key(|entry| entry.number);
        }
    }

    /// Marks the queue's request as complete. The queue is not sent again before `paused_until`.
    pub(super) fn land(&mut self, place: usize, paused_until: Option<Instant>) {
        if let Some(lane) = self.lanes.get_mut(place) {
            lane.flies = false;
            lane.paused_until = lane.paused_until.max(paused_until);
        }
    }

    /// Removes the user records that arrived before `before` from the queues that are not in flight.
    pub(super) fn expired(&mut self, before: Instant) -> Vec<Entry<T>> {
        let mut found = Vec::new();
        for lane in self.lanes.iter_mut().filter(|lane| !lane.flies) {
            while lane
                .waiting
                .front()
                .is_some_and(|entry| entry.arrived < before)
            {
                if let Some(entry) = lane.waiting.pop_front() {
                    lane.waiting_bytes -= entry.bytes();
                    found.push(entry);
                }
            }
        }
        found
    }

    /// Removes all buffered user records.
    pub(super) fn take_all(&mut self) -> Vec<Entry<T>> {
        let lanes = self.lanes.iter_mut();
        lanes
            .flat_map(|lane| {
                lane.waiting_bytes = 0;
                lane.waiting.drain(..)
            })
            .collect()
    }

    /// When the next queue becomes ready. `None` if that takes a new user record or a completed request.
    pub(super) fn ready_at(&self) -> Option<Instant> {
        let lanes = self.lanes.iter().filter(|lane| !lane.flies);
        lanes.filter_map(|lane| self.lane_ready_at(lane)).min()
    }

    fn lane_ready_at(&self, lane: &Lane<T>) -> Option<Instant> {
        let first = lane.waiting.front()?;
        let full = self.rules.aggregate_bytes.map_or_else(
            || lane.waiting.len() >= CALL_RECORDS_MAX,
            |bytes| lane.waiting_bytes >= bytes,
        );
        let company = if full {
            first.arrived
        } else {
            first.arrived + self.rules.linger
        };
        Some(
            lane.paused_until
                .map_or(company, |pause| pause.max(company)),
        )
    }

    /// Builds the next request from the ready queues or, with `hurry`, from all unpaused ones, and marks them as in
    /// flight.
    pub(super) fn gather(&mut self, now: Instant, hurry: bool) -> Vec<Parcel<T>> {
        let mut call = Vec::new();
        let mut room = CALL_BYTES_MAX;
        let count = self.lanes.len();
        for step in 0..count {
            let place = (self.turn + step) % count;
            let lane = &self.lanes[place];
            let paused = lane.paused_until.is_some_and(|pause| pause > now);
            let ready = self.lane_ready_at(lane).is_some_and(|at| at <= now);
            if lane.flies || lane.waiting.is_empty() || paused || !(ready || hurry) {
                continue;
            }
            let before = call.len();
            match self.rules.aggregate_bytes {
                Some(bytes) => call.extend(self.aggregate(place, bytes, &mut room)),
                None => self.single(place, CALL_RECORDS_MAX - before, &mut room, &mut call),
            }
            self.lanes[place].flies = call.len() > before;
            if call.len() == before || call.len() >= CALL_RECORDS_MAX {
                // The request is full, so the next one starts with this queue.
                self.turn = place;
                break;
            }
        }
        call
    }

    /// Aggregates the first user records of a queue into one record.
    fn aggregate(&mut self, place: usize, bytes: usize, room: &mut usize) -> Option<Parcel<T>> {
        let shard = self.shard(place);
        let lane = &mut self.lanes[place];
        let bound = bytes.min(*room);
        let mut packer = Packer::new();
        let mut entries = Vec::new();
        while let Some(entry) = lane.waiting.front() {
            // The first user record may exceed the aggregate size if it fits into the request.
            let fits = if entries.is_empty() {
                entry.bytes() <= *room
            } else {
                packer.bytes_with(&entry.key, &entry.data) <= bound
            };
            if !fits {
                break;
            }
            if let Some(entry) = lane.waiting.pop_front() {
                lane.waiting_bytes -= entry.bytes();
                packer.push(&entry.key, entry.data.clone());
                entries.push(entry);
            }
        }
        let first = entries.first()?;
        let parcel = if entries.len() == 1 {
            // Like the KPL, send a single user record without aggregation.
            plain(place, shard, first)
        } else {
            Parcel {
                lane: place,
                shard,
                // The hash key selects the shard. The KPL uses this placeholder as the partition key.
                partition_key: "a".to_owned(),
                explicit_hash_key: Some(first.hash_key),
                data: packer.finish(),
                entries: Vec::new(),
            }
        };
        *room = room.saturating_sub(parcel.data.len() + parcel.partition_key.len());
        Some(Parcel { entries, ..parcel })
    }

    /// Takes the first user record of each key in a queue, without aggregation.
    fn single(
        &mut self,
        place: usize,
        count_max: usize,
        room: &mut usize,
        call: &mut Vec<Parcel<T>>,
    ) {
        let shard = self.shard(place);
        let lane = &mut self.lanes[place];
        let mut keys = HashSet::new();
        let mut passed = Vec::new();
        let mut taken = 0;
        while passed.len() + taken < LOOKED_THROUGH_MAX && taken < count_max {
            let Some(entry) = lane.waiting.pop_front() else {
                break;
            };
            let bytes = entry.bytes();
            if bytes > *room {
                passed.push(entry);
                break;
            }
            if keys.insert(entry.key.clone()) {
                *room -= bytes;
                lane.waiting_bytes -= bytes;
                taken += 1;
                let parcel = plain(place, Arc::clone(&shard), &entry);
                call.push(Parcel {
                    entries: vec![entry],
                    ..parcel
                });
            } else {
                passed.push(entry);
            }
        }
        for entry in passed.into_iter().rev() {
            lane.waiting.push_front(entry);
        }
    }

    fn shard(&self, place: usize) -> Arc<str> {
        let shard = self.map.get(place);
        shard.map_or_else(|| Arc::from(""), |shard| Arc::clone(&shard.id))
    }
}

fn plain<T>(lane: usize, shard: Arc<str>, entry: &Entry<T>) -> Parcel<T> {
    Parcel {
        lane,
        shard,
        partition_key: entry.key.clone(),
        explicit_hash_key: None,
        data: entry.data.to_vec(),
        entries: Vec::new(),
    }
}
