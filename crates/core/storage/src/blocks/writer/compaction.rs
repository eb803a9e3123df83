//! Compacts a segment in steps: its last blocks are copied to the open segment, and the file is truncated.
//!
//! A step therefore needs only a few MiB of free space, and delays a sync request only briefly.

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use super::Writer;
use super::links::StoredForm;
use crate::blocks::index::PendingWrite;
use crate::blocks::segment::BlockLocation;
use crate::blocks::{BlockError, scan};

impl Writer {
    /// Performs one compaction step. A block that cannot be read stays where it is, so that its readers get the error.
    pub(super) fn compact(&mut self, segment: u64) -> io::Result<()> {
        if let Some(current) = self.current.take_if(|current| current.number == segment) {
            let mut index = self.shared.index();
            index.extend_segment(segment, current.offset, true);
        }
        // The sync also releases the old versions of replaced blocks, so that the segment can be truncated past them.
        self.sync_dirty()?;
        let step = self
            .shared
            .index()
            .plan_compaction_step(segment, &self.shared.options);
        for (put, location) in step.blocks {
            match self.read_for_compaction(segment, &location) {
                Ok(form) => {
                    let block = PendingWrite {
                        id: location.header.id,
                        put,
                        records: form.records.clone(),
                        origins: Arc::default(),
                    };
                    self.write_stored_forms(&[block], vec![form])?;
                    self.shared.stats.copied_blocks.fetch_add(1, Relaxed);
                }
                Err(error) if error.is_out_of_descriptors() => {
                    levada_descriptors::wait_until_available();
                    return Ok(());
                }
                Err(error) => {
                    tracing::warn!(%error, "failed to move a data block during compaction")
                }
            }
        }
        self.sync_dirty()?;
        let Some(path) = self
            .shared
            .index()
            .finish_compaction_step(segment, step.start)
        else {
            return Ok(());
        };
        self.shared.index().publish_stats(&self.shared.stats);
        let file = self.shared.options.disk.open(&path, true);
        // A failed truncation is not fatal: a later step or the next restart frees the space.
        if let Err(error) = file.and_then(|file| file.truncate(step.start)) {
            tracing::warn!(path = %path.display(), %error, "failed to truncate a segment file");
        }
        Ok(())
    }

    /// Reads a block for compaction. A linked block stays linked, unless `segment` is the Raft log file that holds its
    /// payloads.
    fn read_for_compaction(
        &self,
        segment: u64,
        location: &BlockLocation,
    ) -> Result<StoredForm, BlockError> {
        let (id, cipher) = (location.header.id, self.shared.options.cipher.as_deref());
        let linked = location.linked.clone().filter(|(log, _)| *log != segment);
        let records = match linked {
            Some(_) => scan::read_without_linked_payloads(id, location, cipher),
            None => scan::read_block(id, location, cipher, &self.shared.decrypted),
        }?;
        Ok(StoredForm {
            records,
            link: linked.as_ref().and(location.header.link),
            linked,
        })
    }
}
