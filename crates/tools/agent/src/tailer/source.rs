//! One open file: what is known of it, and up to where it was read and acknowledged.

use std::fs::{File, Metadata};
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use crate::archive::Archive;
use crate::batch::SourceKey;
use crate::identity::{self, FileId, HeadChecksum, modified_ns};
use crate::limits::{HEAD_BYTES, ROTATED_QUIET};

/// A file that is followed.
#[derive(Debug)]
pub(super) struct Source {
    pub(super) key: SourceKey,
    pub(super) id: FileId,
    /// The path at which the file was found first: that of the log. It stays the same when the file is renamed.
    pub(super) log_path: PathBuf,
    pub(super) file: File,
    /// Set if the file is compressed. `head`, `size` and all offsets then refer to its content.
    pub(super) archive: Option<Archive>,
    /// Whether a replaced character has been logged for this file.
    pub(super) has_replacements: bool,
    /// Its first bytes.
    pub(super) head: Vec<u8>,
    /// How many bytes of `head` the checkpoint covers.
    pub(super) saved_head_bytes: usize,
    /// An offset, and the checksum of the bytes before it.
    pub(super) tail: (u64, Option<HeadChecksum>),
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
            archive: None,
            has_replacements: false,
            tail: (0, None),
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

    /// Reads the file through gzip from now on. If it is damaged, the error is returned inside, and its intact start is read.
    pub(super) fn decompress(&mut self) -> io::Result<Option<io::Error>> {
        let mut archive = Archive::new(&self.file)?;
        self.head = archive.head();
        let (size, damage) = archive.measure();
        // Like a deleted file, an archive is closed soon after it has been read.
        (self.size, self.links, self.is_at_log_path) = (size, 0, false);
        self.archive = Some(archive);
        Ok(damage)
    }

    /// Whether an archive with these first bytes was made from this file. A later one only has the same header.
    pub(super) fn is_original_of(&self, head: &[u8], modified_ns: i64) -> bool {
        // The status change time of a deleted file is that of its deletion.
        let existed = |file: Metadata| {
            let deleted_ns = file.ctime().saturating_mul(1_000_000_000);
            file.nlink() > 0 || modified_ns <= deleted_ns.saturating_add(file.ctime_nsec())
        };
        self.archive.is_none()
            && !self.is_at_log_path
            && self.head == head
            && self.file.metadata().is_ok_and(existed)
    }

    /// Up to `len` bytes from `offset` on.
    pub(super) fn read(&mut self, len: usize) -> io::Result<Vec<u8>> {
        let Some(archive) = &mut self.archive else {
            let mut bytes = vec![0; len];
            let count = identity::read_at(&self.file, &mut bytes, self.offset)?;
            bytes.truncate(count);
            return Ok(bytes);
        };
        match archive.read_at(self.offset, len) {
            (_, Some(error)) if error.raw_os_error().is_some() => Err(error),
            (bytes, _) => {
                // The damage has been reported, but how much precedes it depends on the size of the reads.
                if bytes.len() < len {
                    self.size = self.offset + bytes.len() as u64;
                }
                Ok(bytes.to_vec())
            }
        }
    }

    /// The checksum of the last acknowledged bytes. `None` if the first bytes include them, or if they cannot be read.
    pub(super) fn tail(&mut self) -> Option<HeadChecksum> {
        let start = self.acked.checked_sub(HEAD_BYTES as u64)?;
        if self.tail.0 != self.acked && self.archive.is_none() {
            let mut bytes = [0; HEAD_BYTES];
            let count = identity::read_at(&self.file, &mut bytes, start).ok();
            let checksum = (count == Some(HEAD_BYTES)).then(|| HeadChecksum::of(&bytes));
            self.tail = (self.acked, checksum);
        }
        self.tail.1
    }

    /// Checks whether the file has changed.
    pub(super) fn check(&mut self, now: Instant) -> io::Result<Change> {
        if self.archive.is_some() {
            return Ok(Change::None);
        }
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

    /// Whether the file was rotated or deleted, and all of it was acknowledged.
    pub(super) fn is_finished(&self) -> bool {
        (self.has_successor || self.links == 0) && self.acked >= self.size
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
