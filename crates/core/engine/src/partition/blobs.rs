//! Writes and reads the blobs of a partition's tables.

use levada_types::ResourceId;

use super::Partition;
use crate::effects::Effects;
use crate::proto::{
    BlobPage, ListBlobs, Misconfigured, TableUnavailable, WriteBlobs, WriteBlobsOutcome, outcome,
};

impl Partition {
    /// Applies all writes or none.
    pub(super) fn write_blobs(
        &mut self,
        command: WriteBlobs,
        effects: &mut Effects,
    ) -> Result<outcome::Kind, Misconfigured> {
        let metadata_bytes: u64 = self
            .tables
            .values()
            .map(|table| table.blobs.metadata_bytes)
            .sum();
        let Some(table) = self.tables.get_mut(&ResourceId(command.table)) else {
            return Err(self.misconfigured(command.table));
        };
        let failed = command
            .conditions
            .iter()
            .position(|condition| !table.blobs.satisfies(condition));
        let is_full = (1..=metadata_bytes).contains(&command.metadata_bytes_max);
        // The blob's version is returned only if the last write sets a due time. Other writes must return 0, as in
        // earlier data formats, because outcomes are replicated state.
        let sets_timer = command.writes.last().is_some_and(|write| write.due_at != 0);
        if failed.is_none() && !is_full {
            for write in command.writes {
                table.blobs.write(write, self.at, effects);
            }
        }
        Ok(outcome::Kind::WriteBlobs(WriteBlobsOutcome {
            failed_condition: failed.map(|index| index as u64),
            is_full,
            at: self.at.as_millis(),
            version: if sets_timer {
                table.blobs.last_version
            } else {
                0
            },
        }))
    }

    /// A page of a table's blobs, in key order.
    pub fn list_blobs(&self, request: &ListBlobs) -> BlobPage {
        let id = ResourceId(request.table);
        match self.tables.get(&id) {
            Some(table) => table.blobs.list(request),
            None => BlobPage {
                unavailable: Some(TableUnavailable {
                    table: id.0,
                    dropped: self.was_dropped(id),
                }),
                ..BlobPage::default()
            },
        }
    }

    /// The size of a table's blobs, including metadata. Excludes deleted data that is retained for current readers.
    pub fn blob_bytes(&self, table: ResourceId) -> u64 {
        let table = self.tables.get(&table);
        table.map_or(0, |table| {
            table.blobs.data_bytes + table.blobs.metadata_bytes
        })
    }
}
