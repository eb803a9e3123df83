//! A stream reader: follows every shard from its start, with each read on a random machine. Sometimes it rewinds, waits
//! for the next record as a subscription does, or seeks by timestamp.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use levada_broker::Stream;
use levada_engine::proto::ShardRow;
use levada_types::Timestamp;

use super::cursors::Cursors;
use super::{described, find, seen};
use crate::event::Event;
use crate::net::MachineId;
use crate::random::Random;
use crate::stream_event::{Reader, StreamEvent};
use crate::trace;
use crate::workload::Shared;

/// The maximum delay between reads, in milliseconds.
const DELAY_MS_MAX: u64 = 300;
const WAIT_MS_MAX: u64 = 400;
const RECORDS_MAX: u64 = 20;
const BYTES_MAX: u64 = 64 * 1024;
/// The shares of steps that describe the stream, rewind a shard, seek in it, and wait for records, per thousand.
const DESCRIBE_PER_MILLE: u64 = 100;
const REWIND_PER_MILLE: u64 = 30;
/// The maximum number of records to rewind. More would prevent the reader from catching up.
const REWIND_RECORDS_MAX: u64 = 30;
const SEARCH_PER_MILLE: u64 = 60;
const WAIT_PER_MILLE: u64 = 300;
/// A seek uses a timestamp up to this far before or after that of a known record.
const SEARCH_MS: u64 = 1_500;

/// Runs until all faults have ended. The sweeper then reads everything.
pub(super) async fn run(shared: Arc<Shared>, random: Random, client_id: u64) {
    let mut follower = Follower {
        shared,
        random,
        client_id,
        cursors: Cursors::default(),
        versions: BTreeMap::new(),
        arrived_ms: BTreeMap::new(),
    };
    let mut stream = None;
    while !follower.shared.is_draining() {
        let pause = follower.random.within(1..=DELAY_MS_MAX);
        tokio::time::sleep(Duration::from_millis(pause)).await;
        stream = follower.step(stream).await;
    }
}

struct Follower {
    shared: Arc<Shared>,
    random: Random,
    client_id: u64,
    cursors: Cursors,
    /// The stream version that each machine last reported.
    versions: BTreeMap<MachineId, u64>,
    /// The arrival time of the last record read from each shard.
    arrived_ms: BTreeMap<u32, u64>,
}

impl Follower {
    /// Executes one call, and returns the latest known description of the stream.
    async fn step(&mut self, stream: Option<Arc<Stream>>) -> Option<Arc<Stream>> {
        let machine = self.random.index(self.shared.access.machines());
        let Some(stream) = stream.filter(|_| !self.random.per_mille(DESCRIBE_PER_MILLE)) else {
            return self.describe(machine).await;
        };
        let rewinds = self.random.per_mille(REWIND_PER_MILLE);
        let shards: Vec<&ShardRow> = stream
            .shards()
            .filter(|shard| rewinds || !self.cursors.has_ended(shard.number))
            .collect();
        if shards.is_empty() {
            return None;
        }
        let shard = shards[self.random.index(shards.len())].clone();
        if rewinds {
            let cursor = self.cursors.next_position(shard.number);
            let back = self.random.within(0..=REWIND_RECORDS_MAX);
            self.cursors
                .put(shard.number, cursor.saturating_sub(back), false);
        }
        if self.random.per_mille(SEARCH_PER_MILLE) {
            self.search(machine, shard).await;
        } else {
            self.read(machine, shard).await;
        }
        Some(stream)
    }

    async fn describe(&mut self, machine: MachineId) -> Option<Arc<Stream>> {
        let found = self
            .shared
            .access
            .call(machine, move |broker| async move { find(&broker).await });
        let stream = found.await??;
        if self.versions.insert(machine, stream.row.version) != Some(stream.row.version) {
            self.shared
                .record(Event::Stream(described(machine, &stream)));
        }
        Some(stream)
    }

    async fn read(&mut self, machine: MachineId, shard: ShardRow) {
        let (number, from) = (shard.number, self.cursors.next_position(shard.number));
        let records_max = self.random.within(1..=RECORDS_MAX) as usize;
        let bytes_max = self.random.within(1..=BYTES_MAX) as usize;
        let waits = self.random.per_mille(WAIT_PER_MILLE);
        let wait = Duration::from_millis(self.random.within(0..=WAIT_MS_MAX));
        let read = self.shared.access.call(machine, move |broker| async move {
            if waits {
                broker
                    .streams()
                    .await_shard(&shard, from, records_max, bytes_max, wait)
                    .await
            } else {
                broker
                    .streams()
                    .read_shard(&shard, from, records_max, bytes_max)
                    .await
            }
        });
        let Some(Ok(read)) = read.await else {
            return;
        };
        self.cursors.put(number, read.next, read.at_end);
        let Some(last) = read.records.last() else {
            if read.at_end {
                self.record(machine, number, from, &read);
            }
            return;
        };
        self.arrived_ms.insert(number, last.sent_at);
        self.record(machine, number, from, &read);
    }

    fn record(&self, machine: MachineId, shard: u32, from: u64, read: &levada_broker::ShardRead) {
        self.shared.record(Event::Stream(StreamEvent::Read {
            reader: Reader::Follower(self.client_id),
            machine,
            shard,
            from,
            records: read.records.iter().map(seen).collect(),
            next: read.next,
            at_end: read.at_end,
            at_ms: trace::now_ms(),
        }));
    }

    async fn search(&mut self, machine: MachineId, shard: ShardRow) {
        let (number, started_ms) = (shard.number, trace::now_ms());
        let known = self.arrived_ms.get(&number).copied();
        let by_time = self.random.per_mille(700);
        let offset = self.random.within(0..=2 * SEARCH_MS);
        let since_ms = known
            .filter(|_| by_time)
            .map(|at| (at + offset).saturating_sub(SEARCH_MS));
        let ends = self.shared.access.call(machine, move |broker| async move {
            let at = since_ms.map(Timestamp::from_millis);
            broker.streams().shard_ends(&shard, at).await
        });
        let Some(Ok(ends)) = ends.await else {
            return;
        };
        self.shared.record(Event::Stream(StreamEvent::Searched {
            shard: number,
            started_ms,
            since_ms,
            horizon: ends.horizon,
            next: ends.next,
            since: ends.since,
        }));
        // Only seek backward, so that the reader does not skip records itself.
        if ends.since <= self.cursors.next_position(number) {
            self.cursors.put(number, ends.since, false);
        }
    }
}
