//! Opens the log: checks the tail, runs raft-engine's recovery, and loads bounds and state into memory.

use std::collections::{BTreeMap, VecDeque};
use std::io::{self, ErrorKind};
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Condvar, Mutex};

use bytes::Bytes;
use levada_types::PartitionId;
use raft_engine::{Command, Config, Engine, LogBatch, ReadableSize, RecoveryMode};

use super::engine_disk::EngineDisk;
use super::entry::{Record, Records};
use super::error::LogOpenError;
use super::extent::SyncedExtent;
use super::location::LogFiles;
use super::memory::{Memory, PartitionLog};
use super::rewrite::SyncedLength;
use super::spares::Spares;
use crate::fatal::panic_text;
use crate::system_error::{check_system, wait_until_unlocked};

use super::{
    FIRST_INDEX_KEY, LAST_INDEX_KEY, LogOptions, LogStats, MemoryAndQueue, NOT_TRUNCATED,
    STATE_KEY_RESERVED_MIN, Shared, SlowDiskFlag, files, tail, writer,
};

/// The file that raft-engine locks.
const LOCK_FILE: &str = "LOCK";

/// Number of recovery threads. A few suffice, because the log is short, and the machine has other work at startup.
const RECOVERY_THREADS: usize = 2;

/// Maximum bytes and entries per read while the log is verified at startup.
const VERIFY_READ_BYTES_MAX: usize = 1 << 20;
const VERIFY_READ_ENTRIES_MAX: u64 = 1_024;

pub(super) fn open(dir: &Path, options: LogOptions) -> Result<Shared, LogOpenError> {
    let name = dir
        .to_str()
        .ok_or_else(|| LogOpenError::Path(dir.to_owned()))?;
    wait_until_unlocked(&dir.join(LOCK_FILE)).map_err(|source| io_error(dir, source))?;
    let end = tail::check(dir, &*options.disk)?;
    let extent = Arc::new(SyncedExtent::verify(dir, &*options.disk, end)?);
    let synced = Arc::new(SyncedLength::verify(dir, &*options.disk)?);
    let config = engine_config(name, &options);
    let spares_max = options.purge_threshold_bytes / options.file_bytes;
    let spares = Spares::new(dir, options.disk.clone(), spares_max);
    let files = Arc::new(LogFiles::new(options.file_bytes, spares));
    let disk = Arc::new(EngineDisk {
        files: files.clone(),
        disk: options.disk.clone(),
        synced,
        extent: extent.clone(),
        sync_error: Arc::default(),
    });
    let recovered = catch_unwind(AssertUnwindSafe(|| {
        recover_all(dir, config, disk.clone(), &options)
    }));
    // A corrupt file can trigger assertions in raft-engine, but it also panics on a failing disk.
    let (engine, memory) = recovered.map_err(|panic| {
        let sync_error = disk.sync_error.get().cloned().map(io::Error::other);
        match sync_error.or_else(|| check_system(dir).err()) {
            Some(source) => io_error(dir, source),
            None => damaged(dir, panic_text(&*panic)),
        }
    })??;
    load_files(dir, &files, &extent, &options).map_err(|source| io_error(dir, source))?;
    let stats = LogStats::default();
    stats
        .disk_bytes
        .store(engine.get_used_size() as u64, Ordering::Relaxed);
    Ok(Shared {
        engine,
        files,
        front: Mutex::new(MemoryAndQueue {
            memory,
            queue: VecDeque::new(),
            deferred: BTreeMap::new(),
            queue_bytes: 0,
            next_seq: 1,
            closed: false,
        }),
        purge_threshold_bytes: options.purge_threshold_bytes,
        must_shrink: AtomicBool::new(false),
        rewrite_lock: Mutex::new(()),
        work: Condvar::new(),
        queue_space: Condvar::new(),
        stats,
        slow_disk: SlowDiskFlag::default(),
        fatal: options.fatal,
        cipher: options.cipher,
        writes: std::sync::OnceLock::new(),
        dead: AtomicBool::new(false),
    })
}

fn engine_config(name: &str, options: &LogOptions) -> Config {
    Config {
        dir: name.to_owned(),
        recovery_mode: RecoveryMode::TolerateTailCorruption,
        recovery_threads: RECOVERY_THREADS,
        // lz4 would cost more CPU time than it saves in disk time (ADR 2). Linked blocks also rely on uncompressed
        // entries (`location`).
        batch_compression_threshold: ReadableSize(0),
        target_file_size: ReadableSize(options.file_bytes),
        // The `threads` module enforces the configured purge threshold instead, so `LogStore::shrink` can bypass it.
        purge_threshold: ReadableSize(options.file_bytes),
        purge_rewrite_threshold: Some(ReadableSize(options.file_bytes)),
        // The `spares` module recycles files instead.
        enable_log_recycle: false,
        ..Config::default()
    }
}

fn load_files(
    dir: &Path,
    log_files: &LogFiles,
    extent: &SyncedExtent,
    options: &LogOptions,
) -> io::Result<()> {
    files::delete_leftover_files(dir, &*options.disk)?;
    crate::private::restrict_entries(dir);
    let numbers = Vec::from_iter(files::list_append_files(dir)?.into_keys());
    extent.start(dir, &*options.disk, numbers.first().copied().unwrap_or(1))?;
    log_files
        .count
        .store(numbers.len() as u64, Ordering::Relaxed);
    log_files
        .spares
        .load(options.prefill_bytes, options.file_bytes)
}

fn recover_all(
    dir: &Path,
    config: Config,
    disk: Arc<EngineDisk>,
    options: &LogOptions,
) -> Result<(Engine<EngineDisk>, Memory), LogOpenError> {
    let engine = Engine::open_with_file_system(config, disk).map_err(|e| open_error(dir, e))?;
    check_gap(dir, &engine)?;
    let mut memory = Memory::new(options.cache_bytes);
    for region in engine.raft_groups() {
        let Some(partition) = region.checked_sub(1).and_then(|p| u32::try_from(p).ok()) else {
            return Err(damaged(
                dir,
                format!("the Raft log refers to an invalid partition number {region}"),
            ));
        };
        let log = recover_partition(dir, &engine, region)?;
        memory.insert(PartitionId(partition), log);
    }
    Ok((engine, memory))
}

/// Fails if the file numbers have a gap, and a partition lacks entries that it has not purged. The files before the gap
/// are then not leftovers, and must not be deleted.
fn check_gap(dir: &Path, engine: &Engine<EngineDisk>) -> Result<(), LogOpenError> {
    let present = files::list_append_files(dir).map_err(|e| open_error(dir, e.into()))?;
    let lacks_entries = |region| {
        let floor = engine.get(region, &[FIRST_INDEX_KEY]);
        let floor = floor.and_then(|value| decode_u64(&value)).unwrap_or(1);
        engine
            .first_index(region)
            .is_some_and(|first| first > floor)
    };
    match files::last_gap(&present) {
        Some(number) if engine.raft_groups().into_iter().any(lacks_entries) => {
            Err(LogOpenError::Incomplete {
                path: dir.to_owned(),
                reason: format!("the file {number:016}{} is missing", files::APPEND_SUFFIX),
            })
        }
        _ => Ok(()),
    }
}

fn open_error(dir: &Path, error: raft_engine::Error) -> LogOpenError {
    use raft_engine::Error as E;
    match error {
        E::Io(e) if matches!(e.kind(), ErrorKind::InvalidData | ErrorKind::UnexpectedEof) => {
            damaged(dir, e.to_string())
        }
        E::Io(e) => io_error(dir, e),
        // The path is locked or not a directory, or the disk is full.
        E::Other(_) | E::TryAgain(_) => io_error(dir, io::Error::other(error)),
        other => damaged(dir, other.to_string()),
    }
}

/// Reads one partition's bounds and state, and removes entries that were truncated or purged.
fn recover_partition(
    dir: &Path,
    engine: &Engine<EngineDisk>,
    region: u64,
) -> Result<PartitionLog, LogOpenError> {
    let mut state = BTreeMap::new();
    let mut end = None;
    let mut floor = None;
    let mut unknown_key = None;
    engine
        .scan_raw_messages(region, None, None, false, |key, value| {
            match *key {
                [LAST_INDEX_KEY] => end = decode_u64(value).filter(|&end| end != NOT_TRUNCATED),
                [FIRST_INDEX_KEY] => floor = decode_u64(value),
                [key] if key < STATE_KEY_RESERVED_MIN => {
                    state.insert(key, Bytes::copy_from_slice(value));
                }
                _ => {
                    unknown_key = Some(format!("unknown state key {key:?} in Raft group {region}"))
                }
            }
            true
        })
        .map_err(|e| open_error(dir, e))?;
    if let Some(unknown_key) = unknown_key {
        return Err(damaged(dir, unknown_key));
    }
    let floor = floor.unwrap_or(0);
    let on_disk = engine.first_index(region).zip(engine.last_index(region));
    let Some((disk_first, disk_last)) = on_disk else {
        let first = floor.max(1);
        return Ok(PartitionLog::new(first, first - 1, end.is_some(), state));
    };
    let first = disk_first.max(floor);
    let last = end.map_or(disk_last, |end: u64| disk_last.min(end));
    let compact = |index| {
        let mut batch = LogBatch::default();
        batch.add_command(region, Command::Compact { index });
        let written = engine.write(&mut batch, writer::SYNC_EVERY_BATCH);
        written.map_err(|e| open_error(dir, e))
    };
    if first > disk_first && first <= last {
        compact(first)?;
    } else if first > last {
        // No entry is valid: remove all of the partition's entries, so that the next append may start at any index.
        compact(disk_last + 1)?;
        return Ok(PartitionLog::new(first, first - 1, end.is_some(), state));
    }
    verify_entries(dir, engine, region, first, last)?;
    Ok(PartitionLog::new(first, last, end.is_some(), state))
}

/// Reads every entry once, because raft-engine verifies an entry only when it is read. Corruption must be found here,
/// so that the node can replicate from its peers. If it were found during replay, it would abort the process at every
/// start.
fn verify_entries(
    dir: &Path,
    engine: &Engine<EngineDisk>,
    region: u64,
    first: u64,
    last: u64,
) -> Result<(), LogOpenError> {
    // Uses a new thread, because raft-engine caches each thread's last read by file number and offset, and another log
    // opened by this thread would have the same numbers.
    std::thread::scope(|scope| {
        let read = || read_all_entries(dir, engine, region, first, last);
        let thread = std::thread::Builder::new().spawn_scoped(scope, read);
        let result = thread.map_err(LogOpenError::Thread)?.join();
        result.unwrap_or_else(|panic| resume_unwind(panic))
    })
}

fn read_all_entries(
    dir: &Path,
    engine: &Engine<EngineDisk>,
    region: u64,
    mut next: u64,
    last: u64,
) -> Result<(), LogOpenError> {
    while next <= last {
        let mut some: Vec<Record> = Vec::new();
        let to = (last + 1).min(next + VERIFY_READ_ENTRIES_MAX);
        engine
            .fetch_entries_to::<Records>(region, next, to, Some(VERIFY_READ_BYTES_MAX), &mut some)
            .map_err(|e| match open_error(dir, e) {
                LogOpenError::Damaged { reason, .. } => damaged(dir, format!(
                    "failed to read entries of Raft group {region} starting at entry {next}: {reason}"
                )),
                other => other,
            })?;
        let missing = || {
            damaged(
                dir,
                format!("entry {next} of Raft group {region} is missing"),
            )
        };
        next = some.last().ok_or_else(missing)?.index + 1;
    }
    Ok(())
}

pub(super) fn decode_u64(value: &[u8]) -> Option<u64> {
    value.try_into().ok().map(u64::from_le_bytes)
}

fn io_error(dir: &Path, source: io::Error) -> LogOpenError {
    let path = dir.to_owned();
    LogOpenError::Io { path, source }
}

fn damaged(dir: &Path, reason: String) -> LogOpenError {
    let path = dir.to_owned();
    LogOpenError::Damaged { path, reason }
}
