//! Measures the log on this machine's disk: `cargo run --release -p levada-storage --example log_bench [DIR]`.
//!
//! One writer that waits for each append measures latency. Sixteen partitions with pipelined appends measure
//! throughput. Plain writes with fdatasync serve as the baseline.

use std::fs::File;
use std::io::{self, Write};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::mpsc::channel;
use std::time::{Duration, Instant};

use bytes::Bytes;
use levada_storage::{BlockId, BlockOptions, BlockStore, LogEntry, LogOptions, LogStore};
use levada_types::PartitionId;

const APPENDS: u64 = 4_000;
const ENTRY_BYTES: usize = 1_024;
const PARTITIONS: u32 = 16;
/// Entries that each partition of the throughput run has in flight.
const IN_FLIGHT_ENTRIES_MAX: usize = 256;
/// How long to wait for an append.
const APPEND_TIMEOUT: Duration = Duration::from_secs(30);

fn main() -> io::Result<()> {
    let dir = std::env::args()
        .nth(1)
        .map_or_else(|| PathBuf::from("target/log-bench"), PathBuf::from);
    if dir.exists() {
        std::fs::remove_dir_all(&dir)?;
    }
    std::fs::create_dir_all(&dir)?;
    print_percentiles(
        "bare fdatasync, growing file",
        &measure_raw_fdatasync(&dir.join("growing"), 0)?,
    )?;
    print_percentiles(
        "bare fdatasync, written file",
        &measure_raw_fdatasync(&dir.join("written"), APPENDS * 4_096)?,
    )?;
    let started = Instant::now();
    let log = LogStore::open(&dir.join("log"), LogOptions::default()).map_err(io::Error::other)?;
    print_line(&format!("first open {:?}", started.elapsed()))?;
    print_percentiles(
        "append 1 KiB, first file",
        &measure_append_latency(&log, 1)?,
    )?;
    measure_throughput(&log)?;
    print_percentiles(
        "append 1 KiB, recycled file",
        &measure_append_latency(&log, 1 + APPENDS)?,
    )?;
    drop(log);
    let started = Instant::now();
    drop(LogStore::open(&dir.join("log"), LogOptions::default()).map_err(io::Error::other)?);
    print_line(&format!("second open {:?}", started.elapsed()))?;
    measure_block_store(&dir.join("blocks"))?;
    std::fs::remove_dir_all(&dir)
}

fn print_line(line: &str) -> io::Result<()> {
    writeln!(io::stdout(), "{line}")
}

fn print_percentiles(what: &str, times: &[Duration]) -> io::Result<()> {
    let at = |permille: usize| times[(times.len() - 1) * permille / 1_000];
    print_line(&format!(
        "{what:32} p50 {:?} p99 {:?} p99.9 {:?}",
        at(500),
        at(990),
        at(999)
    ))
}

fn measure_raw_fdatasync(path: &Path, filled: u64) -> io::Result<Vec<Duration>> {
    let file = File::create(path)?;
    if filled > 0 {
        file.write_all_at(
            &vec![0; usize::try_from(filled).map_err(io::Error::other)?],
            0,
        )?;
        file.sync_all()?;
    }
    let page = [7; 4_096];
    let mut times = Vec::new();
    for n in 0..APPENDS / 4 {
        let started = Instant::now();
        file.write_all_at(&page, n * 4_096)?;
        file.sync_data()?;
        times.push(started.elapsed());
    }
    times.sort_unstable();
    Ok(times)
}

fn payload(index: u64) -> Bytes {
    let mut random = index.wrapping_mul(0x9E37_79B9_7F4A_7C15) | 1;
    let mut next = || {
        random ^= random << 13;
        random ^= random >> 7;
        random ^= random << 17;
        b"0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ-_"[random as usize % 64]
    };
    (0..ENTRY_BYTES).map(|_| next()).collect()
}

fn measure_append_latency(log: &LogStore, first: u64) -> io::Result<Vec<Duration>> {
    let partition = PartitionId(PARTITIONS);
    let mut times = Vec::new();
    for index in first..first + APPENDS {
        let (tx, rx) = channel();
        let entries = vec![LogEntry {
            index,
            bytes: payload(index),
        }];
        let started = Instant::now();
        let done = Box::new(move |result| {
            let _ignored = tx.send(result);
        });
        log.append(partition, entries, done);
        rx.recv().map_err(io::Error::other)??;
        times.push(started.elapsed());
    }
    times.sort_unstable();
    Ok(times)
}

/// Appends entries with up to [`IN_FLIGHT_ENTRIES_MAX`] in flight, and waits for the last one.
fn append_pipelined(log: &LogStore, partition: PartitionId, entries: u64, payloads: &[Bytes]) {
    let (give, take) = channel();
    for _ in 0..IN_FLIGHT_ENTRIES_MAX {
        let _open = give.send(());
    }
    for index in 1..=entries {
        let _in_time = take.recv_timeout(APPEND_TIMEOUT);
        if index % 4_096 == 0 {
            log.purge_through(partition, index - 1_024);
        }
        let give = give.clone();
        let bytes =
            payloads[(index * 31 + u64::from(partition.0) * 257) as usize % payloads.len()].clone();
        let done = Box::new(move |_| {
            let _ignored = give.send(());
        });
        log.append(partition, vec![LogEntry { index, bytes }], done);
    }
    for _ in 0..IN_FLIGHT_ENTRIES_MAX {
        let _in_time = take.recv_timeout(APPEND_TIMEOUT);
    }
}

fn measure_throughput(log: &LogStore) -> io::Result<()> {
    let entries = 20_000_u64;
    // The payloads are distinct, so that compression cannot inflate the results.
    let payloads: Vec<Bytes> = (0..4_096).map(payload).collect();
    let started = Instant::now();
    let syncs = log.stats().syncs.load(std::sync::atomic::Ordering::Relaxed);
    std::thread::scope(|scope| {
        for partition in 0..PARTITIONS {
            let payloads = &payloads;
            scope.spawn(move || append_pipelined(log, PartitionId(partition), entries, payloads));
        }
    });
    let took = started.elapsed().as_secs_f64();
    let syncs = log.stats().syncs.load(std::sync::atomic::Ordering::Relaxed) - syncs;
    let total = entries * u64::from(PARTITIONS);
    print_line(&format!(
        "{PARTITIONS} partitions, 1 KiB: {:.0} entries/s in {syncs} syncs, {} MiB on disk",
        total as f64 / took,
        log.stats()
            .disk_bytes
            .load(std::sync::atomic::Ordering::Relaxed)
            >> 20,
    ))
}

fn measure_block_store(dir: &Path) -> io::Result<()> {
    const BLOCKS: u64 = 20_000;
    std::fs::create_dir_all(dir)?;
    let store = BlockStore::open(dir, BlockOptions::default())?;
    let bytes = payload(1);
    let started = Instant::now();
    for n in 0..BLOCKS {
        let id = BlockId {
            partition: PartitionId(0),
            log: 1,
            first: n * 16,
        };
        store.put(id, (0..16).map(|r| (n * 16 + r, bytes.clone())).collect());
    }
    store.sync_all()?;
    let took = started.elapsed().as_secs_f64();
    print_line(&format!("{BLOCKS} blocks of 16 KiB written in {took:.2} s"))?;
    drop(store);
    let started = Instant::now();
    let store = BlockStore::open(dir, BlockOptions::default())?;
    print_line(&format!("{BLOCKS} blocks found in {:?}", started.elapsed()))?;
    let started = Instant::now();
    let id = BlockId {
        partition: PartitionId(0),
        log: 1,
        first: 160,
    };
    store.read_block(id).map_err(io::Error::other)?;
    print_line(&format!("one block read in {:?}", started.elapsed()))
}
