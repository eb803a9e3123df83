//! The log's threads: a writer, a reader and a purger.
//!
//! Reads have a dedicated thread, because raft-engine caches the last block read in thread-local storage, under a key
//! that does not identify the engine. Two stores read by one thread, or one that is closed and reopened, could
//! otherwise get each other's entries. Purges have a dedicated thread, because rewriting old entries takes a while.
//! Reads wait for a purge, but writes should not.

use std::collections::BTreeSet;
use std::io;
use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::Ordering;
use std::sync::mpsc::{Receiver, SyncSender, TrySendError, sync_channel};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::JoinHandle;

use levada_types::PartitionId;

use super::entry::{Record, Records};
use super::writer::Writer;
use super::{LogEntry, Shared};
use crate::WorkMode;
use crate::fatal::panic_text;

/// Maximum number of queued reads. Each one blocks its caller's thread.
const READS_WAITING_MAX: usize = 64;
/// Maximum number of entries per read, so that the index of a large range need not be copied.
const READ_ENTRIES_MAX: u64 = 4_096;

struct ReadRequest {
    region: u64,
    range: Range<u64>,
    max_bytes: usize,
    reply: SyncSender<io::Result<Vec<LogEntry>>>,
}

/// Handles of the threads.
pub(super) struct Threads {
    reads: Option<SyncSender<ReadRequest>>,
    purge_requests: Arc<Mutex<BTreeSet<PartitionId>>>,
    /// With [`WorkMode::Manual`]: the writer, which callers run instead of a background thread.
    manual_writer: Option<Mutex<ManualWriter>>,
    handles: Vec<JoinHandle<()>>,
}

/// The writer for [`WorkMode::Manual`]. It waits for each purge, which still runs on the purge thread: a purge reads,
/// and one thread must not read two stores (see the module documentation).
struct ManualWriter {
    writer: Writer,
    purge: SyncSender<()>,
    purged: Receiver<()>,
}

impl Threads {
    pub(super) fn start(shared: &Arc<Shared>, work: WorkMode) -> io::Result<Self> {
        let (reads, read_requests) = sync_channel(READS_WAITING_MAX);
        // One pending signal is enough, because a purge covers all partitions.
        let (purge, purge_signals) = sync_channel(1);
        // Signals the end of a purge. Only used with `WorkMode::Manual`.
        let (done, purged) = sync_channel(1);
        let purge_requests = Arc::new(Mutex::new(BTreeSet::new()));
        let mut threads = Self {
            reads: Some(reads),
            purge_requests: purge_requests.clone(),
            manual_writer: None,
            handles: Vec::new(),
        };
        let reader = shared.clone();
        threads.spawn("log-read", move || serve_reads(&reader, &read_requests))?;
        let purger = shared.clone();
        threads.spawn("log-purge", move || {
            serve_purges(&purger, &purge_signals, &purge_requests, &done)
        })?;
        let mut writer = Writer::default();
        match work {
            WorkMode::OnThreads => {
                let writes = shared.clone();
                threads.spawn("log-write", move || {
                    writer.run(&writes, &|| match purge.try_send(()) {
                        Ok(()) | Err(TrySendError::Full(()) | TrySendError::Disconnected(())) => {}
                    });
                })?;
            }
            WorkMode::Manual => {
                threads.manual_writer = Some(Mutex::new(ManualWriter {
                    writer,
                    purge,
                    purged,
                }));
            }
        }
        Ok(threads)
    }

    /// See [`super::LogStore::work`].
    pub(super) fn work(&self, shared: &Shared) -> bool {
        let Some(manual_writer) = &self.manual_writer else {
            return false;
        };
        let manual_writer = &mut *manual_writer.lock().unwrap_or_else(PoisonError::into_inner);
        let (purge, purged) = (&manual_writer.purge, &manual_writer.purged);
        manual_writer.writer.write_queued(shared, None, &|| {
            // If the purger has stopped, it has already called the fatal hook.
            if purge.send(()).is_ok() {
                let _ended = purged.recv();
            }
        })
    }

    fn spawn(&mut self, name: &str, run: impl FnOnce() + Send + 'static) -> io::Result<()> {
        self.handles.push(
            std::thread::Builder::new()
                .name(name.to_owned())
                .spawn(run)?,
        );
        Ok(())
    }

    /// Reads entries from the disk.
    pub(super) fn read(
        &self,
        region: u64,
        range: Range<u64>,
        max_bytes: usize,
    ) -> io::Result<Vec<LogEntry>> {
        let stopped = || io::Error::other("the Raft log reader has stopped");
        let (reply, result) = sync_channel(1);
        let request = ReadRequest {
            region,
            range,
            max_bytes,
            reply,
        };
        self.reads
            .as_ref()
            .ok_or_else(stopped)?
            .send(request)
            .map_err(|_| stopped())?;
        result.recv().map_err(|_| stopped())?
    }

    pub(super) fn take_purge_requests(&self) -> Vec<PartitionId> {
        let mut purge_requests = self
            .purge_requests
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        std::mem::take(&mut *purge_requests).into_iter().collect()
    }

    /// Waits for the threads, which end once the store is marked as closed.
    pub(super) fn join(&mut self) {
        self.reads = None;
        self.manual_writer = None;
        for handle in self.handles.drain(..).rev() {
            // A callback may hold the last reference to the store, in which case this runs on the writer thread.
            if handle.thread().id() != std::thread::current().id() && handle.join().is_err() {
                tracing::error!("a Raft log thread panicked");
            }
        }
    }
}

fn serve_reads(shared: &Shared, requests: &Receiver<ReadRequest>) {
    while let Ok(request) = requests.recv() {
        let ReadRequest {
            region,
            range,
            max_bytes,
            reply,
        } = request;
        let end = range.end.min(range.start.saturating_add(READ_ENTRIES_MAX));
        let mut records: Vec<Record> = Vec::new();
        // raft-engine looks up the entries' locations and then reads them. A purge in between could move the entries,
        // and delete or recycle their file.
        let guard = shared
            .rewrite_lock
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        let read = catch_unwind(AssertUnwindSafe(|| {
            let engine = &shared.engine;
            engine.fetch_entries_to::<Records>(
                region,
                range.start,
                end,
                Some(max_bytes),
                &mut records,
            )
        }));
        drop(guard);
        let result = match read {
            Ok(Ok(_)) => records
                .into_iter()
                .map(|record| record.decrypt(region, shared.cipher.as_deref()))
                .collect(),
            Ok(Err(e)) => Err(read_error(e)),
            Err(panic) => Err(io::Error::new(
                io::ErrorKind::InvalidData,
                panic_text(&*panic),
            )),
        };
        // The caller waits without a timeout, so this fails only if its thread has died.
        let _ignored = reply.send(result);
    }
}

fn read_error(e: raft_engine::Error) -> io::Error {
    use raft_engine::Error as E;
    match e {
        E::Io(e) => e,
        // The entries were purged after the read was planned.
        E::EntryCompacted | E::EntryNotFound => io::Error::new(io::ErrorKind::NotFound, e),
        other => io::Error::new(io::ErrorKind::InvalidData, other),
    }
}

/// Purges obsolete log files. Returns the raft-engine regions whose old entries prevent further files from being
/// purged.
fn purge(shared: &Shared) -> raft_engine::Result<Vec<u64>> {
    let must_shrink = shared.must_shrink.swap(false, Ordering::AcqRel);
    if !must_shrink && shared.files.bytes() <= shared.purge_threshold_bytes {
        return Ok(Vec::new());
    }
    let _guard = shared
        .rewrite_lock
        .lock()
        .unwrap_or_else(PoisonError::into_inner);
    loop {
        // One raft-engine purge empties at most the oldest 70 % of the files, so a shrink repeats it.
        let before = shared.files.bytes();
        let regions = shared.engine.purge_expired_files()?;
        if !must_shrink {
            return Ok(regions);
        }
        shared.files.spares.clear();
        if shared.files.bytes() >= before {
            return Ok(regions);
        }
    }
}

fn serve_purges(
    shared: &Shared,
    signals: &Receiver<()>,
    purge_requests: &Mutex<BTreeSet<PartitionId>>,
    done: &SyncSender<()>,
) {
    while signals.recv().is_ok() {
        match catch_unwind(AssertUnwindSafe(|| purge(shared))) {
            Ok(Ok(regions)) => {
                let partitions = regions
                    .into_iter()
                    .filter_map(|region| u32::try_from(region.checked_sub(1)?).ok())
                    .map(PartitionId);
                purge_requests
                    .lock()
                    .unwrap_or_else(PoisonError::into_inner)
                    .extend(partitions);
            }
            Ok(Err(raft_engine::Error::Io(e))) => {
                return shared.fail(&format!("rewriting old log entries failed: {e}"));
            }
            // Unreadable old entries stay in place, so the log grows, but the node continues to work.
            Ok(Err(e)) => tracing::error!(error = %e, "failed to purge old Raft log entries"),
            Err(panic) => {
                let reason = panic_text(&*panic);
                return shared.fail(&format!("rewriting old log entries failed: {reason}"));
            }
        }
        // Fails if no writer is waiting for the purge: the channel is full, or has no receiver.
        let _ignored = done.try_send(());
    }
}
