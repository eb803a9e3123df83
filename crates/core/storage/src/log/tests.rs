//! Tests of the log's API on a real disk, before and after a restart.

use std::io;
use std::path::Path;
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;

use super::*;

pub(super) const P0: PartitionId = PartitionId(0);
const P7: PartitionId = PartitionId(7);
const CALLBACK_TIMEOUT: Duration = Duration::from_secs(30);

pub(super) fn options() -> LogOptions {
    LogOptions {
        file_bytes: 256 << 10,
        purge_threshold_bytes: 1 << 20,
        prefill_bytes: 512 << 10,
        cache_bytes: 64 << 10,
        ..LogOptions::default()
    }
}

fn open(dir: &Path) -> LogStore {
    LogStore::open(&dir.join("log"), options()).unwrap()
}

pub(super) fn completion_channel() -> (Done, Receiver<io::Result<()>>) {
    let (tx, rx) = channel();
    let done = Box::new(move |result| {
        let _ignored = tx.send(result);
    });
    (done, rx)
}

/// Calls `call` with a completion callback, and waits for the result.
pub(super) fn wait(call: impl FnOnce(Done)) -> io::Result<()> {
    let (done, rx) = completion_channel();
    call(done);
    rx.recv_timeout(CALLBACK_TIMEOUT).unwrap()
}

pub(super) fn entry(index: u64, len: usize) -> LogEntry {
    let bytes: Vec<u8> = (0..len).map(|n| (index as usize * 31 + n) as u8).collect();
    LogEntry {
        index,
        bytes: bytes.into(),
    }
}

fn entries(range: Range<u64>, len: usize) -> Vec<LogEntry> {
    range.map(|index| entry(index, len)).collect()
}

fn append(log: &LogStore, partition: PartitionId, range: Range<u64>, len: usize) {
    wait(|done| log.append(partition, entries(range, len), done)).unwrap();
}

#[test]
fn entries_and_state_survive_reopening() {
    let dir = tempfile::tempdir().unwrap();
    let log = open(dir.path());
    assert_eq!(log.bounds(P0), None);
    append(&log, P0, 1..11, 100);
    append(&log, P7, 500..503, 0);
    let vote = Bytes::from_static(b"vote");
    wait(|done| log.put_state(P7, StateKey::VOTE, vote.clone(), done)).unwrap();
    drop(log);
    let log = open(dir.path());
    assert_eq!(
        (log.bounds(P0), log.bounds(P7)),
        (Some((1, 10)), Some((500, 502)))
    );
    assert_eq!(log.partitions(), [P0, P7]);
    assert_eq!(log.state(P7, StateKey::VOTE), Some(vote));
    assert_eq!(log.state(P0, StateKey::VOTE), None);
    assert_eq!(log.read(P0, 3..6, 1 << 20).unwrap(), entries(3..6, 100));
    assert_eq!(
        log.read(P7, 0..u64::MAX, 1 << 20).unwrap(),
        entries(500..503, 0)
    );
}

#[test]
fn read_returns_entries_that_are_not_yet_durable() {
    let dir = tempfile::tempdir().unwrap();
    let log = open(dir.path());
    let (first, first_done) = completion_channel();
    let (second, second_done) = completion_channel();
    log.append(P0, entries(1..3, 10), first);
    log.append(P0, entries(3..5, 10), second);
    assert_eq!(log.bounds(P0), Some((1, 4)));
    assert_eq!(log.read(P0, 1..5, 1 << 20).unwrap(), entries(1..5, 10));
    first_done.recv_timeout(CALLBACK_TIMEOUT).unwrap().unwrap();
    second_done.recv_timeout(CALLBACK_TIMEOUT).unwrap().unwrap();
}

#[test]
fn read_respects_byte_limit_but_returns_at_least_one_entry() {
    let dir = tempfile::tempdir().unwrap();
    let log = open(dir.path());
    append(&log, P0, 1..11, 1_000);
    let check = |log: &LogStore| {
        let lens = |range, max| log.read(P0, range, max).unwrap().len();
        assert_eq!(lens(1..11, 0), 1);
        assert_eq!(lens(1..11, 2_500), 2);
        assert_eq!(lens(8..100, 1 << 20), 3);
        assert_eq!(lens(11..20, 1 << 20), 0);
        assert_eq!(lens(5..5, 1 << 20), 0);
    };
    check(&log);
    drop(log);
    check(&open(dir.path()));
}

#[test]
fn evicted_entries_are_read_from_disk() {
    let dir = tempfile::tempdir().unwrap();
    let log = open(dir.path());
    for start in (1..401).step_by(20) {
        append(&log, P0, start..start + 20, 1_000);
    }
    assert!(log.stats().cache_bytes.load(Ordering::Relaxed) <= 64 << 10);
    let mut read = Vec::new();
    while read.len() < 400 {
        let next = read.len() as u64 + 1;
        let some = log.read(P0, next..401, 50_000).unwrap();
        assert!(!some.is_empty() && some.len() <= 50);
        read.extend(some);
    }
    assert_eq!(read, entries(1..401, 1_000));
    assert!(log.stats().disk_reads.load(Ordering::Relaxed) > 300);
}

#[test]
fn entries_released_from_the_cache_are_read_from_disk() {
    let dir = tempfile::tempdir().unwrap();
    let log = open(dir.path());
    append(&log, P0, 1..11, 1_000);
    log.evict_through(P0, 7);
    assert!(log.stats().cache_bytes.load(Ordering::Relaxed) < 4_000);
    assert_eq!(log.read(P0, 1..11, 50_000).unwrap(), entries(1..11, 1_000));
    assert_eq!(log.stats().disk_reads.load(Ordering::Relaxed), 7);
}

#[test]
fn truncation_survives_reopening_with_or_without_later_append() {
    let dir = tempfile::tempdir().unwrap();
    let log = open(dir.path());
    append(&log, P0, 1..11, 10);
    append(&log, P7, 1..11, 10);
    wait(|done| log.truncate_after(P0, 4, done)).unwrap();
    wait(|done| log.truncate_after(P7, 4, done)).unwrap();
    append(&log, P7, 5..7, 20);
    drop(log);
    let log = open(dir.path());
    assert_eq!(
        (log.bounds(P0), log.bounds(P7)),
        (Some((1, 4)), Some((1, 6)))
    );
    append(&log, P0, 5..6, 30);
    // Truncating beyond the end has no effect.
    wait(|done| log.truncate_after(P0, 9, done)).unwrap();
    append(&log, P0, 6..12, 30);
    drop(log);
    let log = open(dir.path());
    assert_eq!(
        (log.bounds(P0), log.bounds(P7)),
        (Some((1, 11)), Some((1, 6)))
    );
    let both = [entries(1..5, 10), entries(5..12, 30)].concat();
    assert_eq!(log.read(P0, 0..99, 1 << 20).unwrap(), both);
    let both = [entries(1..5, 10), entries(5..7, 20)].concat();
    assert_eq!(log.read(P7, 0..99, 1 << 20).unwrap(), both);
}

#[test]
fn purge_beyond_last_entry_empties_the_log() {
    let dir = tempfile::tempdir().unwrap();
    let log = open(dir.path());
    append(&log, P0, 1..11, 10);
    log.purge_through(P0, 3);
    assert_eq!(log.bounds(P0), Some((4, 10)));
    assert_eq!(log.read(P0, 0..99, 1 << 20).unwrap(), entries(4..11, 10));
    log.purge_through(P0, 100);
    assert_eq!(log.bounds(P0), None);
    append(&log, P0, 101..104, 10);
    drop(log);
    let log = open(dir.path());
    assert_eq!(log.bounds(P0), Some((101, 103)));
    log.purge_through(P0, 103);
    drop(log);
    let log = open(dir.path());
    assert_eq!(log.bounds(P0), None);
    append(&log, P0, 104..105, 10);
    assert_eq!(log.bounds(P0), Some((104, 104)));
}

#[test]
fn delayed_purge_does_not_lower_the_first_valid_index() {
    let dir = tempfile::tempdir().unwrap();
    let log = open(dir.path());
    append(&log, P0, 1..11, 10);
    log.purge_through(P0, 6);
    log.purge_through(P0, 4);
    assert_eq!(log.floor(P0), 7);
    drop(log);
    let log = open(dir.path());
    assert_eq!((log.floor(P0), log.bounds(P0)), (7, Some((7, 10))));
    log.purge_through(P0, 20);
    log.purge_through(P0, 12);
    drop(log);
    let log = open(dir.path());
    assert_eq!((log.floor(P0), log.bounds(P0)), (21, None));
    let early = wait(|done| log.append(P0, entries(20..25, 1), done)).unwrap_err();
    assert_eq!(early.kind(), io::ErrorKind::InvalidInput);
    let zeroth = wait(|done| log.append(P7, entries(0..2, 1), done)).unwrap_err();
    assert_eq!(zeroth.kind(), io::ErrorKind::InvalidInput);
    append(&log, P0, 21..23, 1);
}

#[test]
fn truncated_entries_do_not_reappear_after_purge() {
    let dir = tempfile::tempdir().unwrap();
    let log = open(dir.path());
    append(&log, P0, 1..21, 10);
    wait(|done| log.truncate_after(P0, 10, done)).unwrap();
    log.purge_through(P0, 10);
    drop(log);
    let log = open(dir.path());
    assert_eq!(log.bounds(P0), None);
    append(&log, P0, 11..13, 10);
    drop(log);
    let log = open(dir.path());
    assert_eq!(log.bounds(P0), Some((11, 12)));
    assert_eq!(log.read(P0, 0..99, 1 << 20).unwrap(), entries(11..13, 10));
}

#[test]
fn append_with_gap_or_at_purged_index_is_rejected() {
    let dir = tempfile::tempdir().unwrap();
    let log = open(dir.path());
    append(&log, P0, 5..8, 10);
    log.purge_through(P0, 5);
    let expect_error = |entries| {
        let error = wait(|done| log.append(P0, entries, done)).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::InvalidInput);
        error.to_string()
    };
    assert_eq!(
        expect_error(entries(9..10, 1)),
        "Raft log entry 9 would leave a gap after entry 7"
    );
    assert_eq!(
        expect_error(entries(5..6, 1)),
        "Raft log entry 5 precedes the first retained entry, 6"
    );
    let gap = vec![entry(8, 1), entry(10, 1)];
    assert_eq!(
        expect_error(gap),
        "Raft log entries are not consecutive at index 9"
    );
    assert_eq!(log.bounds(P0), Some((6, 7)));
    append(&log, P0, 8..8, 0);
    append(&log, P0, 7..9, 10);
    assert_eq!(log.bounds(P0), Some((6, 8)));
}

#[test]
fn removed_partition_can_be_reused_with_an_empty_log() {
    let dir = tempfile::tempdir().unwrap();
    let log = open(dir.path());
    append(&log, P0, 1..11, 10);
    wait(|done| log.put_state(P0, StateKey::VOTE, Bytes::from_static(b"v"), done)).unwrap();
    wait(|done| log.remove_partition(P0, done)).unwrap();
    assert_eq!(
        (log.bounds(P0), log.state(P0, StateKey::VOTE)),
        (None, None)
    );
    drop(log);
    let log = open(dir.path());
    assert_eq!(
        (log.bounds(P0), log.state(P0, StateKey::VOTE)),
        (None, None)
    );
    let (done, removed) = completion_channel();
    append(&log, P0, 1..4, 10);
    log.remove_partition(P0, done);
    append(&log, P0, 2..4, 20);
    removed.recv_timeout(CALLBACK_TIMEOUT).unwrap().unwrap();
    drop(log);
    let log = open(dir.path());
    assert_eq!(log.read(P0, 0..99, 1 << 20).unwrap(), entries(2..4, 20));
}

#[test]
fn files_are_recycled_after_a_purge() {
    let dir = tempfile::tempdir().unwrap();
    let log = open(dir.path());
    wait(|done| log.put_state(P7, StateKey::VOTE, Bytes::from_static(b"v"), done)).unwrap();
    append(&log, P7, 1..3, 100);
    for start in (1..4_001).step_by(100) {
        append(&log, P0, start..start + 100, 1_000);
        log.purge_through(P0, start + 50);
    }
    append(&log, P0, 4_001..4_002, 1);
    drop(log);
    let on_disk: u64 = std::fs::read_dir(dir.path().join("log"))
        .unwrap()
        .map(|e| e.unwrap().metadata().unwrap().len())
        .sum();
    assert!(
        on_disk < 4 << 20,
        "4 MB of entries were purged, {on_disk} bytes are left"
    );
    let log = open(dir.path());
    assert_eq!(log.bounds(P0), Some((3_952, 4_001)));
    assert_eq!(log.read(P7, 0..99, 1 << 20).unwrap(), entries(1..3, 100));
    assert_eq!(
        log.state(P7, StateKey::VOTE),
        Some(Bytes::from_static(b"v"))
    );
}

#[test]
fn two_stores_never_return_each_others_entries() {
    let (one, two) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    for (dir, byte) in [(&one, 1_u8), (&two, 2)] {
        let log = open(dir.path());
        let entry = LogEntry {
            index: 1,
            bytes: vec![byte; 50].into(),
        };
        wait(|done| log.append(P0, vec![entry], done)).unwrap();
    }
    let logs = [open(one.path()), open(two.path())];
    for _ in 0..2 {
        for (log, byte) in logs.iter().zip([1_u8, 2]) {
            assert_eq!(
                log.read(P0, 1..2, 1 << 20).unwrap()[0].bytes,
                vec![byte; 50]
            );
        }
    }
}

#[test]
fn manual_mode_writes_only_when_work_is_called() {
    let dir = tempfile::tempdir().unwrap();
    let options = LogOptions {
        work: crate::WorkMode::Manual,
        ..options()
    };
    let log = LogStore::open(&dir.path().join("log"), options.clone()).unwrap();
    let (done, result) = completion_channel();
    log.append(P0, vec![entry(1, 10), entry(2, 10)], done);
    assert!(result.try_recv().is_err());
    assert_eq!(
        log.bounds(P0),
        Some((1, 2)),
        "the entries are readable immediately"
    );
    assert!(log.work());
    result.recv_timeout(CALLBACK_TIMEOUT).unwrap().unwrap();
    assert!(!log.work(), "there is nothing more to write");
    // In manual mode, closing the log discards the queued operations.
    log.append(P0, vec![entry(3, 10)], completion_channel().0);
    drop(log);
    let log = LogStore::open(&dir.path().join("log"), options).unwrap();
    assert_eq!(log.bounds(P0), Some((1, 2)));
}

/// Copies the log's files as a killed process would leave them.
fn copy_as_crash_image(from: &Path, to: &Path) {
    std::fs::create_dir_all(to.join("log")).unwrap();
    for file in std::fs::read_dir(from.join("log")).unwrap() {
        let file = file.unwrap();
        std::fs::copy(file.path(), to.join("log").join(file.file_name())).unwrap();
    }
}

#[test]
fn repeated_kills_leave_no_orphaned_files() {
    let dir = tempfile::tempdir().unwrap();
    let at = |run: u64| dir.path().join(run.to_string());
    std::fs::create_dir(at(0)).unwrap();
    let mut next = 1;
    for run in 0..12 {
        let options = LogOptions {
            work: WorkMode::Manual,
            ..options()
        };
        let log = LogStore::open(&at(run).join("log"), options).unwrap();
        // Creates more files than the log retains as spares.
        for _ in 0..20 {
            let (done, written) = completion_channel();
            log.append(P0, entries(next..next + 10, 16 << 10), done);
            log.work();
            written.recv_timeout(CALLBACK_TIMEOUT).unwrap().unwrap();
            next += 10;
        }
        log.purge_through(P0, next - 5);
        log.work();
        copy_as_crash_image(&at(run), &at(run + 1));
    }
    open(&at(12));
    let files = files::list_append_files(&at(12).join("log")).unwrap();
    let (first, last) = (files.first_key_value(), files.last_key_value());
    let span = last.zip(first).map(|(last, first)| last.0 - first.0 + 1);
    assert_eq!(span, Some(files.len() as u64), "{:?}", files.keys());
}

#[test]
fn partition_that_pins_old_files_gets_a_purge_request() {
    let dir = tempfile::tempdir().unwrap();
    let options = LogOptions {
        work: WorkMode::Manual,
        ..options()
    };
    let log = LogStore::open(&dir.path().join("log"), options).unwrap();
    let write = |partition, range: Range<u64>, len| {
        let (done, written) = completion_channel();
        log.append(partition, entries(range, len), done);
        log.work();
        written.recv_timeout(CALLBACK_TIMEOUT).unwrap().unwrap();
    };
    // More entries than raft-engine rewrites by itself to free a file.
    write(P7, 1..41, 10);
    let first_file = || {
        let files = files::list_append_files(&dir.path().join("log")).unwrap();
        files.first_key_value().map(|(number, _)| *number)
    };
    let mut next = 1;
    let mut fill = || {
        for _ in 0..20 {
            write(P0, next..next + 10, 16 << 10);
            next += 10;
        }
        log.purge_through(P0, next - 5);
        log.work();
    };
    fill();
    assert!(log.take_purge_requests().contains(&P7));
    assert_eq!(first_file(), Some(1));
    log.purge_through(P7, 40);
    fill();
    assert!(!log.take_purge_requests().contains(&P7));
    assert!(first_file() > Some(1));
}

#[test]
fn reads_are_correct_during_concurrent_purges_and_rewrites() {
    let dir = tempfile::tempdir().unwrap();
    let options = LogOptions {
        cache_bytes: 0,
        ..options()
    };
    let log = LogStore::open(&dir.path().join("log"), options).unwrap();
    let ended = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let reader = scope.spawn(|| {
            let mut reads = 0_u64;
            while !ended.load(Ordering::Acquire) {
                let Some((first, last)) = log.bounds(P7) else {
                    continue;
                };
                match log.read(P7, first..last + 1, 1 << 20) {
                    Ok(found) => assert!(found.iter().all(|e| *e == entry(e.index, 100))),
                    // The entries were purged between `bounds` and `read`.
                    Err(e) => assert_eq!(e.kind(), io::ErrorKind::NotFound, "{e}"),
                }
                reads += 1;
            }
            reads
        });
        // P7 has few old entries, so raft-engine rewrites them. P0 has enough for its files to be recycled immediately.
        for iteration in 0..200 {
            append(&log, P7, iteration * 10 + 1..iteration * 10 + 11, 100);
            append(&log, P0, iteration * 10 + 1..iteration * 10 + 11, 32 << 10);
            log.purge_through(P0, iteration * 10 + 8);
            if iteration > 0 {
                log.purge_through(P7, iteration * 10 - 5);
            }
            if reader.is_finished() {
                break;
            }
        }
        ended.store(true, Ordering::Release);
        assert!(
            reader
                .join()
                .expect("every read is correct or hits purged entries")
                > 0
        );
    });
}
