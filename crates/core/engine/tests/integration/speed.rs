//! Benchmarks the engine: `cargo test --release -p levada-engine --test integration speed -- --ignored --nocapture`.
//!
//! Prints times and asserts nothing about them, since machines differ.
#![allow(missing_docs)]
#![allow(clippy::print_stdout, reason = "the benchmark prints its results")]
#![allow(
    clippy::disallowed_types,
    clippy::disallowed_methods,
    reason = "the benchmark measures time"
)]

use std::time::{Duration, Instant};

use bytes::Bytes;
use levada_engine::proto::{
    Command, ConfigureQueue, Delete, NewMessage, Proposal, QueueConfig, ReceiptRef, Receive, Send,
    command, outcome,
};
use levada_engine::{Effects, FORMAT, Partition};
use levada_types::{PartitionId, ResourceId, Timestamp};

use crate::support::partition_in_format;

/// This process's resident memory.
fn resident_bytes() -> usize {
    let statm = std::fs::read_to_string("/proc/self/statm").unwrap_or_default();
    let pages = statm
        .split(' ')
        .nth(1)
        .and_then(|n| n.parse::<usize>().ok());
    pages.unwrap_or(0) * 4096
}

struct Harness {
    partition: Partition,
    now_ms: u64,
    spent: Duration,
}

impl Harness {
    fn new(fifo: bool) -> Self {
        let partition = partition_in_format(PartitionId(1), FORMAT);
        let mut harness = Self {
            partition,
            now_ms: 1_000_000,
            spent: Duration::ZERO,
        };
        let config = QueueConfig {
            queue: 1,
            version: 1,
            fifo,
            visibility_timeout_ms: 30_000,
            retention_ms: 345_600_000,
            in_flight_max: 120_000,
            ..QueueConfig::default()
        };
        harness.apply(vec![command::Kind::ConfigureQueue(ConfigureQueue {
            config: Some(config),
        })]);
        harness
    }

    /// Applies one proposal and adds its time to `spent`. Effects are dropped, as on a follower.
    fn apply(&mut self, kinds: Vec<command::Kind>) -> Vec<outcome::Kind> {
        let commands = kinds
            .into_iter()
            .map(|kind| Command { kind: Some(kind) })
            .collect();
        let proposal = Proposal {
            commands,
            ..Proposal::default()
        };
        let mut effects = Effects::default();
        let at = Timestamp::from_millis(self.now_ms);
        let started = Instant::now();
        let outcomes = self.partition.apply(at, proposal, &mut effects);
        self.spent += started.elapsed();
        outcomes.into_iter().filter_map(|o| o.kind).collect()
    }

    fn print_timing(&mut self, what: &str, count: u64) {
        let ns = self.spent.as_nanos() / u128::from(count);
        println!("{what:<48} {ns:>6} ns each");
        self.spent = Duration::ZERO;
    }

    fn send(&mut self, count: u64, groups: u64) {
        const BATCH: u64 = 100;
        for batch in 0..count / BATCH {
            self.now_ms += 1;
            let send = |i: u64| {
                let n = batch * BATCH + i;
                let group = if groups == 0 {
                    String::new()
                } else {
                    format!("g{}", n % groups)
                };
                let mut deduplication = [0; 16];
                deduplication[..8].copy_from_slice(&n.to_be_bytes());
                let message = NewMessage {
                    message_id: Bytes::from_static(b"0123456789abcdef"),
                    payload: Bytes::from(vec![7; 1024]),
                    group,
                    deduplication: deduplication.to_vec().into(),
                    delay_ms: None,
                    trace: Default::default(),
                };
                let send = Send {
                    queue: 1,
                    config_version: 1,
                    messages: vec![message],
                };
                command::Kind::Send(send)
            };
            self.apply((0..BATCH).map(send).collect());
        }
    }

    /// Writes a snapshot and reads it back.
    fn snapshot(&self, name: &str) {
        let started = Instant::now();
        let rows = self.partition.snapshot();
        let wrote = started.elapsed();
        let bytes: usize = rows.iter().map(|(k, v)| k.len() + v.len()).sum();
        let started = Instant::now();
        assert!(Partition::restore(PartitionId(1), rows).is_ok());
        let read = started.elapsed();
        println!("{name}: snapshot {bytes} bytes in {wrote:?}, restored in {read:?}");
    }

    /// Receives and deletes `count` messages, in batches of ten.
    fn consume(&mut self, name: &str, count: u64) {
        let mut receipts: Vec<Vec<ReceiptRef>> = Vec::new();
        for _ in 0..count / 10 {
            self.now_ms += 1;
            let receive = Receive {
                queue: 1,
                messages_max: 10,
                ..Receive::default()
            };
            let outcomes = self.apply(vec![command::Kind::Receive(receive)]);
            let Some(outcome::Kind::Receive(r)) = outcomes.into_iter().next() else {
                return;
            };
            assert_eq!(r.claimed.len(), 10);
            let refs = r.claimed.iter();
            let refs = refs.map(|c| ReceiptRef {
                position: c.position,
                generation: c.receive_count,
                log: 0,
            });
            receipts.push(refs.collect());
        }
        self.print_timing(&format!("{name}: receive, by tens, each message"), count);
        for receipts in receipts {
            self.apply(vec![command::Kind::Delete(Delete { queue: 1, receipts })]);
        }
        self.print_timing(&format!("{name}: delete, by tens, each message"), count);
    }
}

#[test]
#[ignore = "measures"]
fn benchmark_standard_queue_throughput() {
    let mut harness = Harness::new(false);
    harness.spent = Duration::ZERO;
    harness.send(20_000, 0);
    harness.print_timing("standard: send of 1 KiB", 20_000);
    harness.consume("standard", 20_000);
    let before = resident_bytes();
    harness.send(5_000_000, 0);
    harness.print_timing("standard: send of 1 KiB, 5,000,000 times", 5_000_000);
    let grown = resident_bytes().saturating_sub(before) / 1024;
    println!("standard: 5,000,000 waiting grow memory by      {grown:>6} KiB");
    harness.snapshot("standard, 5,000,000 waiting");
    harness.consume("standard, 5,000,000 waiting", 20_000);
    assert_eq!(
        harness
            .partition
            .queue(ResourceId(1))
            .map(|q| q.counts.ready),
        Some(4_980_000)
    );
}

#[test]
#[ignore = "measures"]
fn benchmark_fifo_queue_throughput() {
    let mut harness = Harness::new(true);
    harness.spent = Duration::ZERO;
    harness.send(20_000, 1_000);
    harness.print_timing("fifo: send of 1 KiB", 20_000);
    harness.consume("fifo", 10_000);
    let before = resident_bytes();
    harness.now_ms += 600_000;
    harness.send(1_000_000, 1_000);
    harness.print_timing("fifo: send of 1 KiB, 1,000,000 times", 1_000_000);
    let grown = resident_bytes().saturating_sub(before) / 1024;
    println!("fifo: 1,000,000 waiting grow memory by          {grown:>6} KiB");
    harness.snapshot("fifo, 1,000,000 waiting");
    harness.consume("fifo, 1,000,000 waiting", 10_000);
}

#[test]
#[ignore = "measures"]
fn benchmark_fair_queue_throughput() {
    let mut harness = Harness::new(false);
    harness.spent = Duration::ZERO;
    harness.send(100_000, 1_000);
    harness.print_timing("fair, 1,000 tenants: send of 1 KiB", 100_000);
    harness.consume("fair, 1,000 tenants", 20_000);
}
