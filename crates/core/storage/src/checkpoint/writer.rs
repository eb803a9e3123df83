//! Changes the files: writes pages, commits manifests and deletes garbage.
//!
//! New page files and their names are synced before a manifest refers to them, and a file is deleted only after a
//! manifest without it is durable. A failure or a crash at any point therefore leaves the old checkpoint or the new one.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use levada_types::PartitionId;

use super::directory::Directory;
use super::error::CheckpointError;
use super::file::{FILE_BYTES, FileWriter, PageFile};
use super::index::PageIndex;
use super::manifest::{Checkpoint, CheckpointMeta, FileUsage};
use super::page::NewPage;
use super::pages::{Location, Pages};

/// The state that only one thread at a time may change.
pub(super) struct Writer {
    pub(super) directory: Arc<Directory>,
    pub(super) index: PageIndex,
    /// File numbers are not reused.
    pub(super) last_file_number: u64,
    /// Files that a manifest on the disk may refer to, although the checkpoint in memory does not: that manifest is
    /// unreadable or missing, or its commit has failed.
    pub(super) unclaimed: BTreeMap<PartitionId, Vec<Arc<PageFile>>>,
    /// Files to delete once no snapshot reads them.
    pub(super) garbage: Vec<Arc<PageFile>>,
}

/// The page files that one commit adds.
pub(super) struct NewFiles {
    directory: Arc<Directory>,
    partition: PartitionId,
    last_file_number: u64,
    created: Vec<Arc<PageFile>>,
    open: Option<FileWriter>,
    finished: Vec<FileUsage>,
}

impl NewFiles {
    pub(super) fn append(&mut self, new: &NewPage) -> Result<Location, CheckpointError> {
        self.try_append(new)
            .map_err(CheckpointError::system(&self.directory.path))
    }

    fn try_append(&mut self, new: &NewPage) -> io::Result<Location> {
        if self
            .open
            .as_ref()
            .is_some_and(|open| open.length >= FILE_BYTES)
        {
            self.finish_file()?;
        }
        let open = match &mut self.open {
            Some(open) => open,
            none => {
                self.last_file_number += 1;
                let file = PageFile::new(&self.directory, self.partition, self.last_file_number);
                self.created.push(file.clone());
                none.insert(FileWriter::create(file)?)
            }
        };
        Ok(Location::File(open.file.clone(), open.append(new)?))
    }

    fn finish_file(&mut self) -> io::Result<()> {
        if let Some(open) = self.open.take() {
            self.finished
                .push(FileUsage::new(open.file.clone(), open.finish()?));
        }
        Ok(())
    }
}

/// Produces the pages of a new checkpoint.
pub(super) type WritePages<'a> =
    dyn FnMut(&mut PageIndex, &mut NewFiles) -> Result<Pages, CheckpointError> + 'a;

impl Writer {
    /// Replaces the checkpoint `old` on the disk.
    pub(super) fn commit(
        &mut self,
        partition: PartitionId,
        (old, meta): (&Checkpoint, CheckpointMeta),
        write_pages: &mut WritePages<'_>,
    ) -> Result<Checkpoint, CheckpointError> {
        let directory = self.directory.clone();
        let failed = CheckpointError::system(&directory.path);
        let mut files = NewFiles {
            directory: directory.clone(),
            partition,
            last_file_number: self.last_file_number,
            created: Vec::new(),
            open: None,
            finished: Vec::new(),
        };
        let prepared = write_pages(&mut self.index, &mut files).and_then(|pages| {
            files.finish_file().map_err(&failed)?;
            if !files.created.is_empty() {
                directory.sync().map_err(&failed)?;
            }
            let new = Checkpoint::new(
                meta,
                pages,
                old.files.values().cloned().chain(files.finished.drain(..)),
            );
            let temporary = new
                .manifest(partition)
                .write_temporary(&directory)
                .map_err(&failed)?;
            Ok((new, temporary))
        });
        self.last_file_number = files.last_file_number;
        let (new, temporary) = prepared.inspect_err(|_| self.garbage.append(&mut files.created))?;
        let renamed = directory
            .disk
            .rename(&temporary, &directory.manifest_path(partition));
        if let Err(error) = renamed.and_then(|()| directory.sync()) {
            self.unclaimed
                .entry(partition)
                .or_default()
                .append(&mut files.created);
            return Err(failed(error));
        }
        self.retire(partition, old, &new);
        Ok(new)
    }

    /// Deletes a partition's manifest, after which its files are garbage.
    pub(super) fn remove(&mut self, partition: PartitionId, old: &Checkpoint) -> io::Result<()> {
        self.directory
            .delete(&self.directory.manifest_path(partition))?;
        self.directory.sync()?;
        self.retire(partition, old, &Checkpoint::default());
        Ok(())
    }

    /// Follows the durable replacement of `old` with `new`.
    fn retire(&mut self, partition: PartitionId, old: &Checkpoint, new: &Checkpoint) {
        self.index.update(partition, old, new);
        let unused = old
            .files
            .values()
            .filter(|usage| !new.files.contains_key(&usage.file.number));
        self.garbage.extend(unused.map(|usage| usage.file.clone()));
        self.discard_unclaimed(partition);
    }

    pub(super) fn discard_unclaimed(&mut self, partition: PartitionId) {
        self.garbage
            .extend(self.unclaimed.remove(&partition).into_iter().flatten());
    }

    /// Deletes the unused files that nothing reads. The next call retries those that fail.
    pub(super) fn delete_garbage(&mut self) -> io::Result<()> {
        let mut result = Ok(());
        self.garbage.retain(|file| {
            Arc::strong_count(file) > 1
                || self
                    .directory
                    .delete(&file.path())
                    .map_err(|error| result = Err(error))
                    .is_err()
        });
        result
    }
}
