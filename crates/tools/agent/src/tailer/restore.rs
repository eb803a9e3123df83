//! Resumes from a checkpoint. Each file is located by its inode, among the flow's files and its siblings, and then by
//! its first bytes, because it may have been copied and truncated, or compressed, meanwhile.
//!
//! A file that cannot be found may have been written to after the checkpoint, so it is reported as a loss.

use std::collections::BTreeMap;
use std::time::Instant;

use super::Tailer;
use super::listing::{self, ListedFile};
use super::source::WaitRule;
use crate::batch::SourceKey;
use crate::checkpoint::{Checkpoint, FilePosition};
use crate::identity::FileId;

impl Tailer {
    /// Resumes the files of a checkpoint.
    pub(super) fn restore(&mut self, checkpoint: Checkpoint, now: Instant) {
        let listing = self.list();
        let mut keys: Vec<(FileId, SourceKey)> = Vec::new();
        let mut waits: Vec<(SourceKey, FileId)> = Vec::new();
        self.report_unsupported_archives(&checkpoint);
        for position in checkpoint.files {
            // A wait ends when the previous file has been read, which can be before it is acknowledged.
            let unfinished = self
                .sources
                .iter()
                .filter(|source| source.log_path == position.path && source.has_unread())
                .map(|source| source.key)
                .max();
            let taken = match find(&position, &listing) {
                Some(found) => self.resume(&found, &position, now),
                None => self.resume_copy(&position, now).map(|key| (key, key)),
            };
            match taken {
                Some((first, key)) => {
                    keys.push((position.id, key));
                    self.set_wait(first, unfinished, WaitRule::ReachedEnd, now);
                    waits.extend(position.waits_on.map(|on| (first, on)));
                }
                None => {
                    self.report_missing(&position, "no longer exists");
                    self.missing.insert(position.path, position.modified_ns);
                }
            }
        }
        for (key, on) in waits {
            if let Some((_, on)) = keys.iter().find(|(id, _)| *id == on) {
                self.set_wait(key, Some(*on), WaitRule::Ended, now);
            }
        }
    }

    /// Resumes a located file and its predecessors. Returns the key of the first file to read, and the file's own key.
    fn resume(
        &mut self,
        found: &ListedFile,
        position: &FilePosition,
        now: Instant,
    ) -> Option<(SourceKey, SourceKey)> {
        let key = self.register(found, &position.path, position.offset, now)?;
        let index = self.sources.len() - 1;
        let source = &mut self.sources[index];
        source.generation = position.generation;
        source.is_at_log_path = found.path == position.path;
        // Empty first bytes match any file. If that has changed, it may have been truncated, or its inode reused.
        let is_identified = position.head.bytes > 0
            || source.modified_ns == position.modified_ns
            || !(source.is_at_log_path || found.is_archive());
        let has_same_tail = position
            .tail
            .zip(source.tail())
            .is_none_or(|(old, new)| old == new);
        if is_identified
            && has_same_tail
            && position.head.fits(&source.head)
            && source.size >= position.offset
        {
            return Some((key, key));
        }
        if found.path != position.path {
            // The inode belongs to another file by now, which is new.
            self.sources.pop();
            return self.resume_copy(position, now).map(|key| (key, key));
        }
        // The file was truncated, or another one has its path and inode.
        let copy = self.resume_copy(position, now);
        let known = self.sources.iter().find(|source| Some(source.key) == copy);
        // An archive with the same time as the empty file holds what preceded it.
        let own_ns = position.modified_ns + i64::from(position.head.bytes == 0);
        let since_ns = known.map_or(own_ns, |copy| copy.modified_ns);
        if copy.is_none() && position.head.bytes > 0 {
            self.report_missing(position, "was truncated or replaced");
        }
        let before = self.follow_between(&position.path, since_ns, Some(position.id), copy, now);
        let new_key = self.next_key;
        self.next_key += 1;
        let source = &mut self.sources[index];
        source.key = new_key;
        source.generation = source
            .generation
            .wrapping_add(u32::from(position.head.bytes > 0));
        source.offset = 0;
        source.acked = 0;
        source.tail = (0, None);
        self.set_wait(new_key, before, WaitRule::Ended, now);
        let first = self
            .sources
            .get(index + 1)
            .map_or(new_key, |first| first.key);
        Some((first, new_key))
    }

    /// Resumes in the copy of a file that was deleted or truncated.
    fn resume_copy(&mut self, position: &FilePosition, now: Instant) -> Option<SourceKey> {
        let sum = position.head;
        let matches_head = |head: &[u8]| sum.bytes > 0 && sum.fits(head);
        let copy = self.find_copy(&position.path, position.modified_ns, &matches_head)?;
        let key = self.register(&copy, &position.path, 0, now)?;
        let source = self.sources.last_mut()?;
        source.is_at_log_path = false;
        source.offset = position.offset.min(source.size);
        source.acked = source.offset;
        if copy.is_archive() {
            // The archive's time can be that of its compression, which would hide the files that followed it.
            source.modified_ns = source.modified_ns.min(position.modified_ns);
        }
        Some(key)
    }

    /// Reports a checkpointed file for which there is no copy, unless it cannot have had more data.
    fn report_missing(&self, position: &FilePosition, what: &str) {
        // Whatever was written to an empty file is in the later files of its log.
        let has_later_file = || {
            let siblings = listing::siblings(&position.path);
            siblings
                .iter()
                .any(|file| file.modified_ns >= position.modified_ns)
        };
        if position.is_finished || position.head.bytes == 0 && has_later_file() {
            return;
        }
        let cause = format!(
            "{what}, and no rotated copy was found; {} bytes of it were sent, and any remaining data is lost",
            position.offset
        );
        self.report_loss(&position.path, &cause);
    }

    /// Reports the files that were written after the checkpoint, and compressed in another format than gzip.
    fn report_unsupported_archives(&self, checkpoint: &Checkpoint) {
        // The latest file of each log comes last.
        let files = checkpoint.files.iter();
        let logs = BTreeMap::from_iter(files.map(|file| (&file.path, file.modified_ns)));
        for (path, modified_ns) in logs {
            for file in listing::all_siblings(path) {
                if file.is_unsupported() && file.modified_ns > modified_ns {
                    let cause = "has unsent data, but only gzip can be read; decompress it into a file that the flow matches, or rotate with gzip";
                    self.report_loss(&file.path, cause);
                }
            }
        }
    }
}

/// Finds a checkpointed file, even if it was renamed.
fn find(position: &FilePosition, listing: &[ListedFile]) -> Option<ListedFile> {
    let is_it = |found: &ListedFile| found.id == position.id;
    if let Some(found) = listing.iter().find(|found| is_it(found)) {
        return Some(found.clone());
    }
    listing::siblings(&position.path).into_iter().find(is_it)
}
