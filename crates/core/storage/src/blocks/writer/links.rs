//! Decides whether a block copies its payloads or refers to them in a Raft log file, and hard-links such files.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use super::Writer;
use crate::WorkMode;
use crate::blocks::format::Link;
use crate::blocks::index::PendingWrite;
use crate::blocks::linked::LinkedBlock;
use crate::blocks::segment::{Segment, SegmentFile};
use crate::blocks::{BlockRecords, scan};
use crate::disk::sync_dir;
use crate::log::location::LogFile;

/// How long the writer waits for the Raft log to sync a block's payloads. After that, it copies them instead of linking
/// to them.
const LOG_SYNC_TIMEOUT: Duration = Duration::from_secs(1);

/// The data that is written for a block: its full records, or a link to the log.
pub(super) struct StoredForm {
    pub(super) records: BlockRecords,
    pub(super) link: Option<Link>,
    pub(super) linked: Option<(u64, Arc<SegmentFile>)>,
}

impl Writer {
    pub(super) fn stored_form(&mut self, block: &PendingWrite) -> io::Result<StoredForm> {
        let options = &self.shared.options;
        let timeout = match options.work {
            WorkMode::OnThreads => LOG_SYNC_TIMEOUT,
            WorkMode::Manual => Duration::ZERO,
        };
        if self.can_link
            && let Some(form) = LinkedBlock::new(
                &block.records,
                &block.origins,
                options.cipher.is_some(),
                timeout,
            )
            && let Some((number, file)) = self.link(&form.file)?
        {
            self.shared.index().extend_segment(number, form.end, true);
            return Ok(StoredForm {
                records: form.records,
                link: Some(form.link),
                linked: Some((number, file)),
            });
        }
        Ok(StoredForm {
            records: block.records.clone(),
            link: None,
            linked: None,
        })
    }

    /// Finds or creates the segment that is a hard link to a Raft log file. Returns `None` if blocks cannot link to the
    /// file.
    fn link(&mut self, log: &LogFile) -> io::Result<Option<(u64, Arc<SegmentFile>)>> {
        let shared = &self.shared;
        if let Some((number, segment)) = shared
            .index()
            .segments
            .iter()
            .rfind(|(_, segment)| segment.file.salt == log.id)
        {
            return Ok((!segment.has_unmovable_block()).then(|| (*number, segment.file.clone())));
        }
        let (disk, number) = (&*shared.options.disk, self.next_segment);
        self.next_segment += 1;
        let path = shared.dir.join(scan::file_name(number, log.id, true));
        if let Err(error) = log.link(disk, &path) {
            if !matches!(
                error.kind(),
                io::ErrorKind::NotFound | io::ErrorKind::StorageFull
            ) {
                tracing::warn!(%error, path = %path.display(), "failed to create a hard link to the Raft log; stream records will be written twice");
                self.can_link = false;
            }
            return Ok(None);
        }
        levada_descriptors::wait_until_available();
        sync_dir(&shared.dir)?;
        let file = Arc::new(SegmentFile {
            open_files: shared.open_files.clone(),
            path,
            salt: log.id,
            is_raft_log: true,
        });
        // Use the file's target size, because the Raft log may still be appending to it.
        shared
            .index()
            .add_segment(number, Segment::new(file.clone(), log.target_bytes, true));
        Ok(Some((number, file)))
    }
}
