//! Progress for handlers that settle each record separately.

use std::collections::BTreeMap;
use std::time::Duration;

use levada_engine::proto::{Record, ShardRow};
use serde::{Deserialize, Serialize};

use super::checkpoint::Progress;
use super::handler::Stop;
use crate::commit::Settled;
use crate::retry::{Disposition, RetryPolicy};

/// The delays between attempts that settle nothing.
const RETRY: RetryPolicy = RetryPolicy::new(Duration::from_millis(200), Duration::from_secs(10));

/// A record that has been read but not settled.
pub struct Pending {
    /// The record.
    pub record: Record,
    /// Failed attempts, which the handler counts. The count restarts on another node.
    pub failures: u32,
}

/// A position in a shard. The state of a partly settled batch is not stored.
#[derive(Default, Serialize, Deserialize)]
pub struct Position {
    next: u64,
    /// The time or shard epoch that `next` refers to.
    as_of_ms: u64,
    /// The failures of the unsettled records before `batch_end`, by position.
    #[serde(skip)]
    unsettled: BTreeMap<u64, u32>,
    #[serde(skip)]
    batch_end: u64,
    /// Consecutive attempts that settled nothing.
    #[serde(skip)]
    stalls: u32,
}

impl Progress for Position {
    fn next(&self) -> u64 {
        self.next
    }

    fn advance(&mut self, next: u64, _: Settled) {
        self.unsettled.retain(|position, _| *position >= next);
        let first = self.unsettled.keys().next();
        self.next = first.copied().unwrap_or(next.max(self.batch_end));
    }

    fn enter_epoch(&mut self, shard: &ShardRow) {
        self.next = shard.resume_position(self.next, self.as_of_ms);
        self.as_of_ms = self.as_of_ms.max(shard.epoch());
    }
}

impl Position {
    /// The position `next`, as determined at the time `as_of_ms`.
    pub fn new(next: u64, as_of_ms: u64) -> Self {
        Self {
            next,
            as_of_ms,
            ..Self::default()
        }
    }

    /// The records for the next attempt. A retry repeats no settled record, and adds no new one.
    pub fn pending(&mut self, records: Vec<Record>) -> Vec<Pending> {
        if self.unsettled.is_empty() {
            self.unsettled = records.iter().map(|record| (record.position, 0)).collect();
            self.batch_end = records.last().map_or(self.next, |last| last.position + 1);
        }
        let pending = records.into_iter().filter_map(|record| {
            let failures = *self.unsettled.get(&record.position)?;
            Some(Pending { record, failures })
        });
        pending.collect()
    }

    /// Applies the result of each pending record, and moves to the first unsettled one. Returns when to continue there.
    pub fn settle(&mut self, pending: &[Pending], results: &[Disposition]) -> Stop {
        let (before, mut delay) = (self.unsettled.len(), Duration::ZERO);
        for (Pending { record, failures }, result) in pending.iter().zip(results) {
            match result {
                Disposition::Settled(_) => _ = self.unsettled.remove(&record.position),
                Disposition::RetryAfter(requested) => {
                    delay = delay.max(*requested);
                    self.unsettled.insert(record.position, *failures);
                }
            }
        }
        self.advance(self.next, Settled::confirmed());
        if self.unsettled.len() < before {
            self.stalls = 0;
            return Stop::Retry(delay);
        }
        self.stalls = self.stalls.saturating_add(1);
        Stop::Retry(delay.max(RETRY.delay(self.stalls)))
    }
}
