//! One open file: what is known of it, and up to where it was read and acknowledged.

use std::fs::File;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use crate::batch::SourceKey;
use crate::identity::{self, FileId, modified_ns};
use crate::limits::ROTATED_QUIET;

/// A file that is followed.
#[derive(Debug)]
pub(super) struct Source {
    pub(super) key: SourceKey,
    pub(super) id: FileId,
    /// The path at which the file was found first: that of the log. It stays the same when the file is renamed.
    pub(super) log_path: PathBuf,
    pub(super) file: File,
    /// Its first bytes.
    pub(super) head: Vec<u8>,
    /// How many bytes of `head` the checkpoint covers.
    pub(super) saved_head_bytes: usize,
    /// How often the file was truncated.
    pub(super) generation: u32,
    /// Everything before this was put into a batch.
    pub(super) offset: u64,
    /// Everything before this was acknowledged. At most `offset`.
    pub(super) acked: u64,
    pub(super) size: u64,
    pub(super) modified_ns: i64,
    pub(super) links: u64,
    /// When a change was seen last.
    pub(super) changed_at: Instant,
    /// Whether the file is at `log_path` now.
    pub(super) is_at_log_path: bool,
    /// Since when it has no path that matches the flow's patterns.
    pub(super) unmatched_since: Option<Instant>,
    /// Another file has taken over its path.
    pub(super) has_successor: bool,
    /// When the file was last read to its end.
    pub(super) reached_end_at: Option<Instant>,
    pub(super) waits: Option<Wait>,
}

/// A file that must be read first.
#[derive(Clone, Copy, Debug)]
pub(super) struct Wait {
    pub(super) on: SourceKey,
    pub(super) since: Instant,
    pub(super) rule: WaitRule,
}

/// When the wait ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum WaitRule {
    /// Once the other file was read to its end.
    ReachedEnd,
    /// Once the other file was read to its end and is no longer written to.
    Ended,
}

/// What a check of a file found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Change {
    /// The file is unchanged, or has grown.
    None,
    /// It was truncated, and perhaps written again.
    Rewritten,
}

impl Source {
    /// A file that was just opened.
    pub(super) fn new(
        key: SourceKey,
        log_path: PathBuf,
        file: File,
        offset: u64,
        now: Instant,
    ) -> io::Result<Self> {
        let metadata = file.metadata()?;
        Ok(Self {
            key,
            id: FileId::of(&metadata),
            log_path,
            head: identity::head(&file)?,
            saved_head_bytes: 0,
            file,
            generation: 0,
            offset,
            acked: offset,
            size: metadata.len(),
            modified_ns: modified_ns(&metadata),
            links: metadata.nlink(),
            changed_at: now,
            is_at_log_path: true,
            unmatched_since: None,
            has_successor: false,
            reached_end_at: None,
            waits: None,
        })
    }

    /// Checks whether the file has changed.
    pub(super) fn check(&mut self, now: Instant) -> io::Result<Change> {
        let metadata = self.file.metadata()?;
        self.links = metadata.nlink();
        let size = metadata.len();
        if size < self.offset {
            return Ok(Change::Rewritten);
        }
        let modified = modified_ns(&metadata);
        if size == self.size && modified == self.modified_ns {
            return Ok(Change::None);
        }
        let head = identity::head(&self.file)?;
        if !head.starts_with(&self.head) {
            return Ok(Change::Rewritten);
        }
        self.head = head;
        self.size = size;
        self.modified_ns = modified;
        self.changed_at = now;
        Ok(Change::None)
    }

    /// How long the file has been unchanged.
    pub(super) fn quiet(&self, now: Instant) -> Duration {
        now.saturating_duration_since(self.changed_at)
    }

    /// Whether the file seems to be no longer written to, so that an incomplete line stays incomplete.
    pub(super) fn is_final(&self, now: Instant) -> bool {
        (self.has_successor || self.links == 0) && self.quiet(now) >= ROTATED_QUIET
    }

    /// Whether the file was read to its end and seems to be no longer written to.
    pub(super) fn has_ended(&self, now: Instant) -> bool {
        self.waits.is_none() && !self.has_unread() && self.quiet(now) >= ROTATED_QUIET
    }

    /// Whether there are bytes that were not read.
    pub(super) fn has_unread(&self) -> bool {
        self.offset < self.size
    }

    /// Bytes that were not acknowledged.
    pub(super) fn behind(&self) -> u64 {
        self.size.saturating_sub(self.acked)
    }
}
