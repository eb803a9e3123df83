//! Finds out what happened to the files since the last scan, from their names, inodes and first bytes:
//!
//! - A path has another file: the log was rotated by renaming. The new file waits until the old one, which is still
//!   open, is read to its end, and so do files between the two, if the log was rotated more than once.
//! - A file is shorter than what was read of it, or begins otherwise: it was truncated after it was copied
//!   (`copytruncate`), or rewritten. The copy is found by its first bytes, and read on from the same offset.
//! - A new file is the beginning of another one: a copy is being made. It is ignored until the other one is truncated.
//! - A file has no name any more: it was deleted, and is read to its end.
//!
//! A copy, or a file between two others, can be compressed with gzip.

use std::cmp::Reverse;
use std::collections::{HashMap, HashSet};
use std::io;
use std::path::{Path, PathBuf};
use std::time::Instant;

use tracing::info;

use super::Tailer;
use super::listing::{self, ListedFile};
use super::source::{Change, Source, Wait, WaitRule};
use crate::batch::SourceKey;
use crate::identity::{self, FileId};
use crate::text::FileEncoding;
use crate::{limits, series};

impl Tailer {
    /// Checks the followed files and discovers new ones.
    pub(super) fn scan(&mut self, now: Instant) {
        self.scanned = Some(now);
        self.check_sources(now);
        let listing = self.list();
        self.update_paths(&listing, now);
        self.close_finished(now);
        let known: HashSet<FileId> = self.sources.iter().map(|source| source.id).collect();
        let mut new: Vec<&ListedFile> = listing
            .iter()
            .filter(|found| !known.contains(&found.id))
            .filter(|found| !self.is_copy_of_known(found))
            .collect();
        // The log's own path is the shortest. Files between it and the old one are found with it.
        new.sort_by_key(|found| found.path.as_os_str().len());
        for found in &new {
            self.follow_successor(found, now);
        }
        // The remaining files succeed no known file. Older ones come first.
        new.sort_by_cached_key(|found| by_age(found));
        for found in new {
            if !self.is_known(found.id) {
                self.register(found, &found.path, 0, now);
            }
        }
        self.update_counters();
    }

    /// Begins to follow the files that exist when the flow runs for the first time.
    pub(super) fn follow_existing(&mut self, now: Instant) {
        self.scanned = Some(now);
        let mut listing = self.list();
        listing.sort_by_cached_key(by_age);
        for found in listing {
            let Some(key) = self.register(&found, &found.path, 0, now) else {
                continue;
            };
            let index = self.sources.len() - 1;
            if self.flow.starts_at_end {
                match self.last_line(index) {
                    Ok(offset) => {
                        self.sources[index].offset = offset;
                        self.sources[index].acked = offset;
                    }
                    Err(e) => self.log_error(&found.path, "cannot be read", &e),
                }
            }
            // Older files of a log come before younger ones.
            let before = self.sources[..index]
                .iter()
                .rfind(|other| listing::is_same_series(&other.log_path, &found.path));
            let before = before.map(|other| other.key);
            self.set_wait(key, before, WaitRule::ReachedEnd, now);
        }
        self.update_counters();
    }

    /// Where the last line begins if it is incomplete, else where it ends.
    fn last_line(&self, index: usize) -> io::Result<u64> {
        let source = &self.sources[index];
        let encoding = FileEncoding::of(&source.head);
        let len_max = (self.flow.splitter.record_bytes_max * encoding.unit_bytes()) as u64;
        let from = source.size.saturating_sub(len_max);
        let from = from + encoding.padding(from) as u64;
        let mut bytes = vec![0; usize::try_from(source.size.saturating_sub(from)).unwrap_or(0)];
        let count = identity::read_at(&source.file, &mut bytes, from)?;
        let end = encoding.last_line_end(&bytes[..count]).unwrap_or(0);
        Ok(from + end as u64)
    }

    pub(super) fn list(&mut self) -> Vec<ListedFile> {
        let mut problems = Vec::new();
        let listing = listing::list(&self.flow.files, &mut |path, e| {
            problems.push((path.to_owned(), e));
        });
        for (path, e) in problems {
            self.log_error(&path, "cannot be read", &e);
        }
        listing
    }

    fn check_sources(&mut self, now: Instant) {
        let mut rewritten = Vec::new();
        let mut failed = Vec::new();
        for source in &mut self.sources {
            match source.check(now) {
                Ok(Change::None) => {}
                Ok(Change::Rewritten) => rewritten.push(source.key),
                Err(e) => failed.push((source.log_path.clone(), e)),
            }
        }
        for key in rewritten {
            self.rewritten(key, now);
        }
        for (path, e) in failed {
            self.log_error(&path, "cannot be checked for changes", &e);
        }
    }

    fn update_paths(&mut self, listing: &[ListedFile], now: Instant) {
        let named: HashMap<FileId, &Path> = listing
            .iter()
            .map(|found| (found.id, found.path.as_path()))
            .collect();
        for source in &mut self.sources {
            let name = named.get(&source.id);
            source.is_at_log_path = name.is_some_and(|path| *path == source.log_path);
            source.unmatched_since = match name {
                Some(_) => None,
                None => source.unmatched_since.or(Some(now)),
            };
        }
    }

    /// Closes deleted and renamed files that are fully acknowledged and have been idle for long enough.
    fn close_finished(&mut self, now: Instant) {
        let before = self.sources.len();
        self.sources.retain(|source| {
            let is_done = source.acked >= source.size;
            let quiet = source.quiet(now);
            let is_out = source.unmatched_since.is_some();
            let is_deleted = source.links == 0 && quiet >= limits::DELETED_QUIET;
            let is_renamed = is_out && quiet >= limits::RENAMED_QUIET;
            !(is_done && (is_deleted || is_renamed))
        });
        self.is_dirty |= self.sources.len() != before;
    }

    fn is_known(&self, id: FileId) -> bool {
        self.sources.iter().any(|source| source.id == id)
    }

    /// Whether a rotated file is neither followed, nor the archive of a file that is followed or still exists.
    fn is_new(&self, found: &ListedFile, log_path: &Path) -> bool {
        let is_archive_of_known = || {
            let head = found.head().unwrap_or_default();
            let mut sources = self
                .sources
                .iter()
                .filter(|source| source.log_path == log_path);
            sources.any(|source| source.is_original_of(&head, found.modified_ns))
        };
        let is_duplicate = || found.has_original(log_path) || is_archive_of_known();
        !(self.is_known(found.id) || found.is_archive() && is_duplicate())
    }

    /// Begins to follow a file that has taken over the path of another one.
    fn follow_successor(&mut self, found: &ListedFile, now: Instant) {
        if self.is_known(found.id) {
            return;
        }
        // Pick the latest of the files that were found at this path.
        let predecessors = self.sources.iter();
        let predecessor = predecessors
            .filter(|source| source.log_path == found.path)
            .max_by_key(|source| source.key);
        let (before, modified_ns) = match (predecessor, self.missing.get(&found.path)) {
            (Some(predecessor), _) => (Some(predecessor.key), predecessor.modified_ns),
            (None, Some(modified_ns)) => (None, *modified_ns),
            (None, None) => return,
        };
        let before = self.follow_between(&found.path, modified_ns, None, before, now);
        if let Some(key) = self.register(found, &found.path, 0, now) {
            self.set_wait(key, before, WaitRule::Ended, now);
        }
        self.missing.remove(&found.path);
    }

    /// Begins to follow the unknown files of a log that were modified since `since_ns` and, if `until` is given, are
    /// older than that file: there are some if the log was rotated more than once. Each waits for the one before it;
    /// the first waits for `before`. Returns the key of the last one.
    pub(super) fn follow_between(
        &mut self,
        log_path: &Path,
        since_ns: i64,
        until: Option<FileId>,
        mut before: Option<SourceKey>,
        now: Instant,
    ) -> Option<SourceKey> {
        let mut between = listing::siblings(log_path);
        let last = between.iter().find(|sibling| Some(sibling.id) == until);
        let last = last.map(by_age);
        between.retain(|sibling| {
            sibling.modified_ns >= since_ns
                && last.as_ref().is_none_or(|last| by_age(sibling) < *last)
                && self.is_new(sibling, log_path)
        });
        between.sort_by_cached_key(by_age);
        for next in between {
            if let Some(key) = self.register(&next, log_path, 0, now) {
                self.set_wait(key, before, WaitRule::Ended, now);
                before = Some(key);
            }
        }
        before
    }

    /// Makes a file wait for `on`, if set.
    pub(super) fn set_wait(
        &mut self,
        key: SourceKey,
        on: Option<SourceKey>,
        rule: WaitRule,
        now: Instant,
    ) {
        for source in &mut self.sources {
            if source.key == key {
                source.waits = on.map(|on| Wait {
                    on,
                    since: now,
                    rule,
                });
            }
            if Some(source.key) == on && rule == WaitRule::Ended {
                source.has_successor = true;
            }
        }
    }

    /// Begins to follow a file from an offset on.
    pub(super) fn register(
        &mut self,
        found: &ListedFile,
        log_path: &Path,
        offset: u64,
        now: Instant,
    ) -> Option<SourceKey> {
        if self.sources.len() >= limits::FILES_MAX {
            let e = io::Error::other(format!("more than {} files", limits::FILES_MAX));
            let pattern = PathBuf::from(self.flow.files[0].text());
            self.log_error(&pattern, "matches too many files", &e);
            return None;
        }
        let key = self.next_key;
        match self.open_source(found, log_path, offset, now) {
            Ok(Some(source)) if !series::is_compressed_head(&source.head) => {
                self.next_key += 1;
                self.sources.push(source);
                self.is_dirty = true;
                Some(key)
            }
            Ok(_) => None,
            Err(e) => {
                self.log_error(&found.path, "cannot be opened", &e);
                None
            }
        }
    }

    fn open_source(
        &self,
        found: &ListedFile,
        log_path: &Path,
        offset: u64,
        now: Instant,
    ) -> io::Result<Option<Source>> {
        let Some(file) = found.open()? else {
            return Ok(None);
        };
        let mut source = Source::new(self.next_key, log_path.to_owned(), file, offset, now)?;
        if found.is_archive()
            && let Some(error) = source.decompress()?
        {
            let cause = format!(
                "is damaged ({error}); only its first {} bytes can be read",
                source.size
            );
            self.report_loss(&found.path, &cause);
        }
        Ok(Some(source))
    }

    /// Whether a new file is a prefix of a followed file that still has its path, and so a complete or partial copy.
    /// Also true while that file is being truncated, when the two cannot be compared.
    fn is_copy_of_known(&self, found: &ListedFile) -> bool {
        let mut others = self.sources.iter().filter(|source| {
            source.is_at_log_path
                && !source.head.is_empty()
                && source.log_path != found.path
                && listing::is_same_series(&source.log_path, &found.path)
        });
        others.any(|source| is_copy(found, source).unwrap_or(false))
    }

    /// Handles a file that no longer has the content that was read: it was truncated or rewritten.
    pub(super) fn rewritten(&mut self, key: SourceKey, now: Instant) {
        let Some(index) = self.sources.iter().position(|source| source.key == key) else {
            return;
        };
        let source = &self.sources[index];
        let log_path = source.log_path.clone();
        // The copy may be shorter than the known first bytes, or longer.
        let copy = self.find_copy(&log_path, source.modified_ns, &|head| {
            let common = head.len().min(source.head.len());
            common > 0 && head[..common] == source.head[..common]
        });
        let own_key = self.next_key;
        self.next_key += 1;
        let source = &mut self.sources[index];
        let (offset, acked, lost) = (source.offset, source.acked, source.has_unread());
        let (size, modified_ns) = (source.size, source.modified_ns);
        let (id, waits) = (source.id, source.waits);
        let reopened = source
            .file
            .try_clone()
            .and_then(|file| Source::new(own_key, log_path.clone(), file, 0, now));
        let reopened = match reopened {
            Ok(reopened) => reopened,
            Err(e) => return self.log_error(&log_path, "was truncated and cannot be reopened", &e),
        };
        let (generation, is_at_log_path) =
            (source.generation.wrapping_add(1), source.is_at_log_path);
        *source = Source {
            generation,
            is_at_log_path,
            ..reopened
        };
        self.is_dirty = true;
        let path = log_path.display();
        match &copy {
            Some(copy) => {
                info!(
                    "{path} was truncated; reading its remaining data from the rotated copy {}",
                    copy.path.display()
                );
            }
            None if lost => {
                let cause = format!(
                    "was truncated with {} bytes unread, and no rotated copy was found; those bytes will not be sent",
                    size - offset
                );
                self.report_loss(&log_path, &cause);
            }
            None => info!("{path} was truncated"),
        }
        let since_ns = copy.as_ref().map_or(modified_ns, |copy| copy.modified_ns);
        let count = self.sources.len();
        let copy =
            copy.and_then(|copy| self.follow_copy(&copy, &log_path, key, (offset, acked), now));
        let before = self.follow_between(&log_path, since_ns, Some(id), copy, now);
        // The new content gets the highest key, as the latest of all files that were found at this path.
        let new_key = self.next_key;
        self.next_key += 1;
        self.sources[index].key = new_key;
        self.set_wait(new_key, before, WaitRule::Ended, now);
        // The first of these files inherits what the truncated one waited for.
        let first = self.sources.get(count).map_or(new_key, |first| first.key);
        for source in &mut self.sources {
            if source.key == first {
                source.waits = waits;
            }
        }
    }

    /// Continues reading in the copy of a truncated file, under the original's key.
    fn follow_copy(
        &mut self,
        copy: &ListedFile,
        log_path: &Path,
        key: SourceKey,
        (offset, acked): (u64, u64),
        now: Instant,
    ) -> Option<SourceKey> {
        self.register(copy, log_path, 0, now)?;
        let source = self.sources.last_mut()?;
        source.key = key;
        source.is_at_log_path = false;
        // What was written between the copy and the truncation may have been read already.
        source.offset = offset.min(source.size);
        source.acked = acked.min(source.size);
        Some(key)
    }

    /// The copy of a file that was last modified at `modified_ns`: a new file of the same log whose first bytes match. If
    /// several have the same header, it is the first that is not older than the file.
    pub(super) fn find_copy(
        &self,
        log_path: &Path,
        modified_ns: i64,
        matches_head: &dyn Fn(&[u8]) -> bool,
    ) -> Option<ListedFile> {
        let oldest_archive_ns = modified_ns.saturating_sub(limits::ARCHIVE_TIME_SLACK_NS);
        let fits = |found: &ListedFile| {
            (!found.is_archive() || found.modified_ns >= oldest_archive_ns)
                && self.is_new(found, log_path)
                && found.head().is_some_and(|head| matches_head(&head))
        };
        let mut copies = Vec::from_iter(listing::siblings(log_path).into_iter().filter(fits));
        copies.sort_by_cached_key(by_age);
        let first = copies.iter().find(|found| found.modified_ns >= modified_ns);
        first.or(copies.last()).cloned()
    }
}

/// Sorts older files first, and those with the same time as `app.log.2`, `app.log.1`, `app.log`.
fn by_age(found: &ListedFile) -> (i64, Reverse<PathBuf>) {
    (found.modified_ns, Reverse(found.path.clone()))
}

/// See [`Tailer::is_copy_of_known`].
fn is_copy(found: &ListedFile, source: &Source) -> io::Result<bool> {
    let Some(file) = found.open()? else {
        return Ok(true);
    };
    // Truncation is checked last, because it can happen during the comparison.
    Ok(is_prefix(&file, source)?
        || source.file.metadata()?.len() < source.offset
        || !identity::head(&source.file)?.starts_with(&source.head))
}

/// Whether a file's first and last bytes equal those of the source at the same offsets.
fn is_prefix(file: &std::fs::File, source: &Source) -> io::Result<bool> {
    let size = file.metadata()?.len();
    let now = identity::head(&source.file)?;
    let head = identity::head(file)?;
    let common = head.len().min(now.len());
    if head[..common] != now[..common] {
        return Ok(false);
    }
    let from = size.saturating_sub(limits::COPY_TAIL_BYTES);
    let tail = |file: &std::fs::File| {
        let mut bytes = vec![0; usize::try_from(size - from).unwrap_or(0)];
        let count = identity::read_at(file, &mut bytes, from)?;
        bytes.truncate(count);
        io::Result::Ok(bytes)
    };
    Ok(tail(file)? == tail(&source.file)?)
}
