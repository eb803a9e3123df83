//! The block writer: one thread that writes blocks to segment files, deletes empty segments, and compacts sparse ones.
//!
//! Its priorities are, in order: sync requests, empty segments, blocks beyond the memory budget, backlog blocks, and
//! sparse segments. A failed write or sync calls the fatal hook. A file is deleted or truncated only after the blocks
//! copied out of it are synced. Synced data is evicted from the page cache unless it is likely to be read (`readers`).
//!
//! Syncs are small, which lowers the tail latency of requests at the cost of a slightly higher median and more IOPS. A
//! checkpoint waits only for the blocks that existed when it started, and for their replacements. Otherwise it would
//! never finish under sustained load. A sparse segment is compacted after a delay, unless disk space is low (ADR 86).

mod compaction;
mod links;

use std::collections::BTreeMap;
use std::io;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, MutexGuard, PoisonError};
use std::time::Duration;

use self::links::StoredForm;
use super::format::encode;
use super::index::{PendingWrite, SyncRequest};
use super::readers::ReadActivity;
use super::segment::{BlockLocation, Segment, SegmentFile};
use super::{Index, Shared, scan};
use crate::disk::{DiskFile, sync_dir};

/// Target size of one disk write, in bytes.
const WRITE_TARGET_BYTES: usize = 1 << 20;
/// The writer syncs after this many bytes. The value is small, because the Raft log shares the disk, and its next sync
/// waits for these bytes to be written.
const SYNC_INTERVAL_BYTES: u64 = 1 << 20;
/// Bytes between syncs while the writer lags behind new blocks. Fewer syncs give more throughput on a slow disk.
const LAGGING_SYNC_INTERVAL_BYTES: u64 = 8 << 20;
/// The writer counts as lagging when unwritten blocks exceed their memory limit by more than `limit / this`.
const LAG_THRESHOLD_DIVISOR: usize = 4;
/// Once unwritten blocks exceed their memory limit, they are written until only `limit / this` bytes remain.
const LOW_WATERMARK_DIVISOR: usize = 2;
/// How often an idle writer checks for a sparse segment whose compaction delay has passed.
const COMPACTION_CHECK_INTERVAL: Duration = Duration::from_secs(1);

pub(super) struct Writer {
    shared: Arc<Shared>,
    /// [`WRITE_TARGET_BYTES`], or less if segments are smaller.
    write_bytes: usize,
    /// The sync requests in progress.
    pending_syncs: Vec<SyncRequest>,
    current: Option<OpenSegment>,
    /// Segments with bytes that are not synced.
    dirty: BTreeMap<u64, Arc<dyn DiskFile>>,
    unsynced_bytes: u64,
    /// Tracks all block reads, to decide whether newly written backlog blocks stay in the store's cache.
    readers: ReadActivity,
    /// Tracks the reads that missed the store's cache, to decide whether synced data stays in the page cache.
    disk_read_activity: ReadActivity,
    next_segment: u64,
    /// False if the file system has rejected a hard link.
    can_link: bool,
    buffer: Vec<u8>,
}

/// The segment that is being written.
#[derive(Clone)]
struct OpenSegment {
    number: u64,
    file: Arc<SegmentFile>,
    /// Stays open until the segment is synced, because a sync on a reopened file might not report earlier write errors.
    handle: Arc<dyn DiskFile>,
    offset: u64,
}

enum Job {
    Sync(Vec<SyncRequest>),
    Delete(Vec<Segment>),
    WriteBehind,
    Write(PendingWrite),
    Compact(u64),
    Stop,
}

/// Returns the writer's highest-priority pending job, if there is one.
fn next_job(index: &mut MutexGuard<'_, Index>, shared: &Shared) -> Option<Job> {
    if !index.syncs.is_empty() {
        return Some(Job::Sync(std::mem::take(&mut index.syncs)));
    }
    if index.closed {
        return Some(Job::Stop);
    }
    let empty = index.take_empty_segments();
    if !empty.is_empty() {
        index.publish_stats(&shared.stats);
        return Some(Job::Delete(empty));
    }
    if index.is_over_unwritten_limit(&shared.options) {
        return Some(Job::WriteBehind);
    }
    if let Some(block) = index.next_backlog_block() {
        return Some(Job::Write(block));
    }
    index
        .next_segment_to_compact(&shared.options)
        .map(Job::Compact)
}

fn wait_for_job(shared: &Shared) -> Job {
    let mut index = shared.index();
    loop {
        if let Some(job) = next_job(&mut index, shared) {
            return job;
        }
        (index, _) = shared
            .work
            .wait_timeout(index, COMPACTION_CHECK_INTERVAL)
            .unwrap_or_else(PoisonError::into_inner);
    }
}

/// Calls the fatal hook, and only then fails the waiting callers, so that they cannot act on the error first.
fn fail(shared: &Shared, e: &io::Error, waiting: Vec<SyncRequest>) {
    (shared.options.fatal)(&format!("writing blocks failed: {e}"));
    let more = {
        let mut index = shared.index();
        index.failed = true;
        std::mem::take(&mut index.syncs)
    };
    for requests in [waiting, more] {
        reply_to_syncs(requests, || Err(io::Error::other(e.to_string())));
    }
}

fn reply_to_syncs(requests: Vec<SyncRequest>, result: impl Fn() -> io::Result<()>) {
    for request in requests {
        // The caller waits without a timeout, so this fails only if its thread has died.
        let _ignored = request.done.send(result());
    }
}

impl Writer {
    pub(super) fn new(shared: Arc<Shared>) -> Self {
        let next_segment = shared
            .index()
            .segments
            .keys()
            .last()
            .map_or(1, |last| last + 1);
        let segment_bytes =
            usize::try_from(shared.options.segment_bytes).unwrap_or(WRITE_TARGET_BYTES);
        Self {
            readers: ReadActivity::new(shared.options.segment_bytes),
            disk_read_activity: ReadActivity::new(shared.options.segment_bytes),
            shared,
            write_bytes: WRITE_TARGET_BYTES.min(segment_bytes),
            pending_syncs: Vec::new(),
            current: None,
            dirty: BTreeMap::new(),
            unsynced_bytes: 0,
            next_segment,
            can_link: true,
            buffer: Vec::new(),
        }
    }

    /// Runs jobs until the store is closed.
    pub(super) fn run(mut self) {
        loop {
            let job = wait_for_job(&self.shared);
            if !self.run_job(job) {
                return;
            }
        }
    }

    /// Runs one job. Returns false if there is none, or if the writer has stopped.
    pub(super) fn do_next_job(&mut self) -> bool {
        let job = next_job(&mut self.shared.index(), &self.shared);
        job.is_some_and(|job| self.run_job(job))
    }

    fn run_job(&mut self, job: Job) -> bool {
        let result = match job {
            Job::Stop => return false,
            Job::Sync(requests) => {
                self.pending_syncs = requests;
                self.handle_sync_requests()
            }
            Job::Delete(segments) => self.delete(&segments),
            Job::WriteBehind => self.write_behind(),
            Job::Write(block) => self.write(&[block]),
            Job::Compact(segment) => self.compact(segment),
        };
        if let Err(e) = result {
            fail(&self.shared, &e, std::mem::take(&mut self.pending_syncs));
            return false;
        }
        true
    }

    fn handle_sync_requests(&mut self) -> io::Result<()> {
        let requests = std::mem::take(&mut self.pending_syncs);
        let result = requests
            .iter()
            .try_for_each(|r| self.write_for_sync(r))
            .and_then(|()| self.sync_dirty());
        match result {
            Ok(()) => reply_to_syncs(requests, || Ok(())),
            Err(_) => self.pending_syncs = requests,
        }
        result
    }

    /// Writes the unwritten blocks that a sync request waits for (see `Index::sync_put_limit`).
    fn write_for_sync(&mut self, request: &SyncRequest) -> io::Result<()> {
        let mut from = 0;
        loop {
            let chunk = {
                let index = self.shared.index();
                let puts = from..index.sync_put_limit(request);
                index.unwritten_blocks(puts, request.partition, self.write_bytes)
            };
            let Some(last) = chunk.last() else {
                return Ok(());
            };
            from = last.put + 1;
            self.write(&chunk)?;
        }
    }

    fn write_behind(&mut self) -> io::Result<()> {
        let left = self.shared.options.unwritten_bytes / LOW_WATERMARK_DIVISOR;
        loop {
            let chunk = {
                let index = self.shared.index();
                // Stop early for a sync request, which takes priority.
                if index.unwritten_bytes() <= left || !index.syncs.is_empty() || index.closed {
                    return Ok(());
                }
                index.unwritten_blocks(.., None, self.write_bytes)
            };
            self.write(&chunk)?;
        }
    }

    /// Writes blocks to the end of the current segment.
    fn write(&mut self, blocks: &[PendingWrite]) -> io::Result<()> {
        let forms = blocks
            .iter()
            .map(|block| self.stored_form(block))
            .collect::<io::Result<_>>()?;
        self.write_stored_forms(blocks, forms)
    }

    fn write_stored_forms(
        &mut self,
        blocks: &[PendingWrite],
        forms: Vec<StoredForm>,
    ) -> io::Result<()> {
        if blocks.is_empty() {
            return Ok(());
        }
        let OpenSegment {
            number,
            file,
            handle,
            offset: start,
        } = self.segment()?;
        let first_sequence = {
            let mut index = self.shared.index();
            let first = index.next_sequence;
            index.next_sequence += blocks.len() as u64;
            first
        };
        self.buffer.clear();
        let mut locations = Vec::with_capacity(blocks.len());
        for ((sequence, block), form) in (first_sequence..).zip(blocks).zip(forms) {
            let offset = start + self.buffer.len() as u64;
            let header = encode(
                &mut self.buffer,
                file.salt,
                sequence,
                block.id,
                &form.records,
                form.link,
                self.shared.options.cipher.as_deref(),
            );
            locations.push(BlockLocation {
                segment: number,
                file: file.clone(),
                offset,
                header,
                linked: form.linked,
            });
        }
        handle.write_at(&self.buffer, start)?;
        let written = self.buffer.len() as u64;
        // An unusually large block must not leave the buffer large permanently.
        self.buffer.shrink_to(2 * WRITE_TARGET_BYTES);
        self.dirty.insert(number, handle);
        self.unsynced_bytes += written;
        let end = start + written;
        let full = end >= self.shared.options.segment_bytes;
        self.record_written(blocks, locations, number, end, full);
        match &mut self.current {
            Some(current) if !full => current.offset = end,
            _ => self.current = None,
        }
        if self.is_sync_due() {
            self.sync_dirty()?;
        }
        Ok(())
    }

    fn is_sync_due(&self) -> bool {
        let budget = self.shared.options.unwritten_bytes;
        let beyond = self.shared.index().unwritten_bytes().saturating_sub(budget);
        let is_behind = beyond > budget / LAG_THRESHOLD_DIVISOR;
        self.unsynced_bytes
            >= if is_behind {
                LAGGING_SYNC_INTERVAL_BYTES
            } else {
                SYNC_INTERVAL_BYTES
            }
    }

    fn record_written(
        &mut self,
        blocks: &[PendingWrite],
        locations: Vec<BlockLocation>,
        number: u64,
        end: u64,
        full: bool,
    ) {
        let stats = &self.shared.stats;
        stats.written_blocks.fetch_add(blocks.len() as u64, Relaxed);
        let bytes = self.buffer.len() as u64;
        stats.written_bytes.fetch_add(bytes, Relaxed);
        let reads = stats.hits.load(Relaxed) + stats.misses.load(Relaxed);
        let linked: u64 = locations
            .iter()
            .filter_map(|location| Some(u64::from(location.header.link?.bytes)))
            .sum();
        let is_read = self.readers.expects_reads(bytes + linked, reads);
        let mut index = self.shared.index();
        index.extend_segment(number, end, full);
        for (block, location) in blocks.iter().zip(locations) {
            index.mark_written(block, location, self.shared.options.cache_bytes, is_read);
        }
        index.publish_stats(stats);
    }

    /// The segment to write to, and the offset in it. A restart always starts a new segment, because the end of the old
    /// one may be torn.
    fn segment(&mut self) -> io::Result<OpenSegment> {
        if let Some(current) = &self.current {
            return Ok(current.clone());
        }
        levada_descriptors::wait_until_available();
        let number = self.next_segment;
        self.next_segment += 1;
        let salt = rand::random();
        let path = self.shared.dir.join(scan::file_name(number, salt, false));
        let handle = self.shared.options.disk.create(&path)?;
        sync_dir(&self.shared.dir)?;
        let file = Arc::new(SegmentFile {
            path,
            salt,
            is_raft_log: false,
            open_files: self.shared.open_files.clone(),
        });
        self.shared
            .index()
            .add_segment(number, Segment::new(file.clone(), 0, false));
        let current = OpenSegment {
            number,
            file,
            handle,
            offset: 0,
        };
        Ok(self.current.insert(current).clone())
    }

    fn sync_dirty(&mut self) -> io::Result<()> {
        let reads = self.shared.stats.misses.load(Relaxed);
        let is_read = self
            .disk_read_activity
            .expects_reads(self.unsynced_bytes, reads);
        for (_, file) in std::mem::take(&mut self.dirty) {
            file.sync()?;
            if !is_read {
                file.drop_page_cache();
            }
            self.shared.stats.syncs.fetch_add(1, Relaxed);
        }
        self.unsynced_bytes = 0;
        self.shared.index().release_old_versions();
        Ok(())
    }

    /// Deletes segments without live blocks. Blocks that were copied out of them must be durable first.
    fn delete(&mut self, segments: &[Segment]) -> io::Result<()> {
        self.sync_dirty()?;
        for segment in segments {
            let path = &segment.file.path;
            // A file that can't be deleted is found again, without live blocks, after the next start.
            if let Err(e) = self.shared.options.disk.delete(path) {
                tracing::warn!(path = %path.display(), error = %e, "failed to delete a segment file");
            }
        }
        Ok(())
    }
}
