//! Follows the files of one flow: finds them, reads them, and tracks what was acknowledged.
//!
//! Synchronous; the caller passes the time. A file stays open from when it is found until it is read to its end, so
//! that nothing is lost when it is renamed or deleted. An incomplete record is not kept in memory, but read again when
//! the file has changed. So the memory of a flow does not depend on how many files it has.
//!
//! - `source` is one open file.
//! - `listing` lists the files that exist.
//! - `discover` compares the two: new files, renamed ones, copies, truncated ones.
//! - `restore` resumes from a checkpoint.
//! - `records` turns the bytes that were read into records.
//!
//! `flow` calls [`Tailer::open`], [`Tailer::fill`], [`Tailer::commit`] and [`Tailer::save_if_due`].

mod discover;
mod listing;
mod records;
mod restore;
mod source;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, HashSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use tracing::{error, warn};

use crate::batch::{Batch, SourceKey};
use crate::checkpoint::{Checkpoint, CheckpointError, FilePosition, Store};
use crate::config::FlowConfig;
use crate::identity::HeadChecksum;
use crate::limits;
use crate::status::Counters;
use crate::text::FileEncoding;
use source::{Change, Source, WaitRule};

/// Maximum number of paths whose failures are logged. Each path is logged once.
const LOGGED_MAX: usize = 1_000;

/// The files of a flow.
pub(crate) struct Tailer {
    flow: FlowConfig,
    poll: Duration,
    store: Store,
    counters: Arc<Counters>,
    /// In the order in which they were found.
    sources: Vec<Source>,
    next_key: SourceKey,
    /// Checkpointed files that were missing at startup: their modification time in nanoseconds since 1970, by path.
    missing: BTreeMap<PathBuf, i64>,
    scanned: Option<Instant>,
    /// The index of the file that the next batch begins with.
    next_index: usize,
    is_dirty: bool,
    saved: Option<Instant>,
    logged: HashSet<PathBuf>,
}

/// The result of reading a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Read {
    /// There may be more.
    Some,
    /// All complete records were taken.
    AtEnd,
    /// The batch is full.
    BatchFull,
}

impl Tailer {
    /// Resumes from the checkpoint, or starts the flow's first run.
    pub(crate) fn open(
        flow: FlowConfig,
        poll: Duration,
        store: Store,
        counters: Arc<Counters>,
        now: Instant,
    ) -> Result<Self, CheckpointError> {
        let checkpoint = store.load()?;
        let mut tailer = Self {
            flow,
            poll,
            store,
            counters,
            sources: Vec::new(),
            next_key: 0,
            missing: BTreeMap::new(),
            scanned: None,
            next_index: 0,
            is_dirty: true,
            saved: None,
            logged: HashSet::new(),
        };
        match checkpoint {
            Some(checkpoint) => {
                tailer.restore(checkpoint, now);
                tailer.scan(now);
            }
            None => tailer.follow_existing(now),
        }
        // Save now, so that a restart resumes here and treats later writes as new.
        tailer.save()?;
        tailer.saved = Some(now);
        Ok(tailer)
    }

    /// Reads records until the batch is full. Returns whether there may be more.
    pub(crate) fn fill(&mut self, batch: &mut Batch, now: Instant) -> bool {
        if self.scanned.is_none_or(|at| now >= at + self.poll) {
            self.scan(now);
        }
        let mut is_more = false;
        let count = self.sources.len();
        let mut rewritten = Vec::new();
        for step in 0..count {
            let index = (self.next_index + step) % count;
            if self.waits(index, now) {
                continue;
            }
            match self.read(index, batch, now) {
                Ok(Some(Read::Some)) => is_more = true,
                Ok(Some(Read::AtEnd)) => self.sources[index].reached_end_at = Some(now),
                Ok(Some(Read::BatchFull)) => {
                    // The next batch begins with the next file, so that no file starves.
                    self.next_index = index + 1;
                    is_more = true;
                    break;
                }
                Ok(None) => rewritten.push(self.sources[index].key),
                Err(e) => {
                    let path = self.sources[index].log_path.clone();
                    self.log_error(&path, "cannot be read", &e);
                }
            }
        }
        for key in rewritten {
            self.rewritten(key, now);
        }
        is_more
    }

    /// Makes the next [`Tailer::fill`] scan all files first, even if they were just scanned.
    pub(crate) fn rescan(&mut self) {
        self.scanned = None;
    }

    /// Records what was acknowledged: the offset up to which each file is done.
    pub(crate) fn commit(&mut self, ends: &BTreeMap<SourceKey, u64>) {
        for source in &mut self.sources {
            if let Some(end) = ends.get(&source.key)
                && *end > source.acked
            {
                source.acked = *end;
                self.is_dirty = true;
            }
        }
        self.update_counters();
    }

    /// Writes the checkpoint if something changed, and the last one is old enough or `is_last`.
    pub(crate) fn save_if_due(&mut self, now: Instant, is_last: bool) {
        let is_due = self
            .saved
            .is_none_or(|saved| now >= saved + limits::CHECKPOINT_INTERVAL);
        // A file's first bytes are saved even if nothing of it was acknowledged: after a kill they identify its copy.
        let is_head_new = |source: &Source| source.head.len() != source.saved_head_bytes;
        self.is_dirty |= self.sources.iter().any(is_head_new);
        if !self.is_dirty || !(is_due || is_last) {
            return;
        }
        self.saved = Some(now);
        if let Err(e) = self.save() {
            error!("failed to write the checkpoint file, retrying: {e}");
        }
    }

    fn save(&mut self) -> Result<(), CheckpointError> {
        let tails = Vec::from_iter(self.sources.iter_mut().map(Source::tail));
        let id_of = |key| self.sources.iter().find(|s| s.key == key).map(|s| s.id);
        // In the order of keys, so that of several files that were found at one path the latest comes last.
        let mut sources = Vec::from_iter(self.sources.iter().zip(tails));
        sources.sort_by_key(|(source, _)| source.key);
        let files = sources.into_iter().map(|(source, tail)| FilePosition {
            path: source.log_path.clone(),
            id: source.id,
            head: HeadChecksum::of(&source.head),
            offset: source.acked,
            tail,
            generation: source.generation,
            modified_ns: source.modified_ns,
            waits_on: source.waits.and_then(|wait| id_of(wait.on)),
            is_finished: source.is_finished(),
        });
        self.store.save(&Checkpoint {
            flow: self.flow.title.clone(),
            files: files.collect(),
        })?;
        for source in &mut self.sources {
            source.saved_head_bytes = source.head.len();
        }
        self.is_dirty = false;
        Ok(())
    }

    fn update_counters(&self) {
        let behind = self.sources.iter().map(Source::behind).sum();
        self.counters.behind.store(behind, Ordering::Relaxed);
        let files = self.sources.len() as u64;
        self.counters.files.store(files, Ordering::Relaxed);
    }

    /// Whether another file must be read first.
    fn waits(&mut self, index: usize, now: Instant) -> bool {
        let Some(wait) = self.sources[index].waits else {
            return false;
        };
        let source = &self.sources[index];
        let is_empty_successor = source.size == 0 && !source.has_successor;
        let waits = match self.sources.iter().find(|source| source.key == wait.on) {
            None => false,
            Some(before) => match wait.rule {
                WaitRule::ReachedEnd => before.reached_end_at.is_none(),
                // An empty successor means that the writer may still have the old file open.
                WaitRule::Ended if is_empty_successor => true,
                WaitRule::Ended => {
                    let patience_ends = wait.since + limits::ROTATED_WAIT_MAX;
                    let was_read = before.reached_end_at.is_some_and(|at| at >= wait.since);
                    !(before.has_ended(now) || was_read && now >= patience_ends)
                }
            },
        };
        if !waits {
            self.sources[index].waits = None;
            self.is_dirty = true;
        }
        waits
    }

    /// Continues reading a file. Returns `None` if its content was replaced.
    fn read(&mut self, index: usize, batch: &mut Batch, now: Instant) -> io::Result<Option<Read>> {
        if batch.is_full() {
            return Ok(Some(Read::BatchFull));
        }
        if !self.sources[index].has_unread() {
            return Ok(Some(Read::AtEnd));
        }
        let record_bytes_max = self.flow.splitter.record_bytes_max;
        let mut want = limits::READ_BYTES;
        loop {
            let source = &mut self.sources[index];
            let bytes = source.read(want)?;
            // Checked after reading, so that bytes of replaced content are never used.
            if source.check(now)? == Change::Rewritten {
                return Ok(None);
            }
            let is_at_end = bytes.len() < want && source.offset + bytes.len() as u64 >= source.size;
            // One character more than the longest record. Another one can be incomplete.
            let want_max = (record_bytes_max + 2) * FileEncoding::of(&source.head).unit_bytes() + 2;
            let Some(taken) = self.take(index, &bytes, is_at_end, batch, now) else {
                return Ok(Some(Read::BatchFull));
            };
            return Ok(Some(match (taken, is_at_end) {
                (_, true) => Read::AtEnd,
                (0, false) if want < want_max => {
                    // The record is longer than what was read.
                    want = want_max;
                    continue;
                }
                _ => Read::Some,
            }));
        }
    }

    /// Counts and logs a file that cannot be read to its end.
    fn report_loss(&self, path: &Path, cause: &str) {
        Counters::add(&self.counters.lost_files, 1);
        warn!("{}: {} {cause}", self.flow.title, path.display());
    }

    fn log_error(&mut self, path: &Path, what: &str, error: &io::Error) {
        if self.logged.len() < LOGGED_MAX && self.logged.insert(path.to_owned()) {
            warn!(
                "{}: {} {what}, retrying: {error}",
                self.flow.title,
                path.display()
            );
        }
    }
}
