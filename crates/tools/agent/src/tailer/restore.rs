//! Resumes from a checkpoint. Each file is located by its inode, among the flow's files and its siblings, and then by
//! its first bytes, because it may have been copied and truncated meanwhile.

use std::time::Instant;

use tracing::warn;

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
                    warn!(
                        "{} no longer exists; {} bytes of it were sent, and any remaining data \
                         is lost",
                        position.path.display(),
                        position.offset
                    );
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
        if position.head.fits(&source.head) && source.size >= position.offset {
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
        let since_ns = known.map_or(position.modified_ns, |copy| copy.modified_ns);
        let before = self.follow_between(&position.path, since_ns, Some(position.id), copy, now);
        let new_key = self.next_key;
        self.next_key += 1;
        let source = &mut self.sources[index];
        source.key = new_key;
        source.generation = source.generation.wrapping_add(1);
        source.offset = 0;
        source.acked = 0;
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
        let copy = self.find_copy(&position.path, |head| sum.bytes > 0 && sum.fits(head))?;
        let offset = position.offset.min(copy.size);
        let key = self.register(&copy, &position.path, offset, now)?;
        if let Some(source) = self.sources.last_mut() {
            source.is_at_log_path = false;
        }
        Some(key)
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
