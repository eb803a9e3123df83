//! The replicated state of tiered storage (ADR 65).
//!
//! Every object that may exist in the store is listed in one of: a shard's pending upload, a shard's index, or the
//! partition's deletion queue. A queued object is never used again, so any node may delete it, however stale that
//! node's replica is. In a shard's log, objects cover the oldest positions and blocks follow without a gap.

mod pages;

use bytes::Bytes;
use levada_types::{PartitionId, ResourceId, Timestamp};

use crate::proto::{CompleteDeletion, TieredObject};
use crate::size::{Measure, StateSize};
use crate::snapshot::{RestoreError, Rows, Table, TrackedMap, key_field, single};
use pages::{ObjectIndex, Page};

/// The section tags in the keys of a shard's snapshot rows for tiered storage.
pub(crate) const SECTION_KEY: u8 = 0x30;
const SECTION_PENDING_UPLOAD: u8 = 0x31;
pub(crate) const SECTION_OBJECTS: u8 = 0x32;

/// The delay before an unused object is deleted from the store, so that reads in flight can finish.
const DELETE_DELAY_MS: u64 = 5_000;
/// An abandoned upload is deleted a second time after this delay, because its PUT may have been in flight the first time.
const DELETE_AGAIN_DELAY_MS: u64 = 3_600_000;

/// The key that encrypts a shard's objects.
pub type ObjectKey = [u8; 32];

impl TieredObject {
    /// The object's name, which is the same whichever cluster owns it.
    pub fn name(&self) -> String {
        format!(
            "{}/{}/{:017}-{:016x}",
            self.partition, self.log, self.first, self.id
        )
    }

    /// The object's key in the store, relative to the configured prefix.
    pub fn key(&self) -> String {
        format!("{:016x}/{}", self.cluster, self.name())
    }
}

/// A partition's use of the object store.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TierUsage {
    /// The number of objects with unexpired records.
    pub objects: u64,
    /// The total size of the objects with unexpired records.
    pub bytes: u64,
    /// The number of objects with unexpired records that another cluster owns.
    pub inherited: u64,
    /// The number of object deletions that are queued.
    pub pending_deletes: u64,
}

/// The tiered storage state of one shard.
#[derive(Default)]
pub(crate) struct ShardTier {
    pub(crate) key: Option<ObjectKey>,
    pub(crate) pending: Option<TieredObject>,
    pub(crate) objects: ObjectIndex,
}

impl ShardTier {
    /// Queues the objects that end before `horizon` for deletion.
    pub(crate) fn expire(&mut self, horizon: u64, at: Timestamp, deletions: &mut Deletions) {
        while let Some(page) = self.objects.pop_before(horizon) {
            deletions.push(at.plus_millis(DELETE_DELAY_MS), page);
        }
        if self.pending.is_some_and(|object| object.last < horizon) {
            self.abandon_upload(at, deletions);
        }
    }

    pub(crate) fn abandon_upload(&mut self, at: Timestamp, deletions: &mut Deletions) {
        if let Some(object) = self.pending.take() {
            for delay_ms in [DELETE_DELAY_MS, DELETE_AGAIN_DELAY_MS] {
                deletions.push(at.plus_millis(delay_ms), Page::from_object(&object));
            }
        }
    }

    pub(crate) fn encode(&self, rows: &mut Rows) {
        if let Some(key) = &self.key {
            rows.put(single(SECTION_KEY), &Bytes::copy_from_slice(key));
        }
        if let Some(object) = &self.pending {
            rows.put(
                single(SECTION_PENDING_UPLOAD),
                &Page::from_object(object).encoded(),
            );
        }
        for page in self.objects.pages() {
            rows.put((SECTION_OBJECTS, page.oldest().first), &page.encoded());
        }
    }

    /// Loads one snapshot row that `encode` wrote. `end` is the shard's next position.
    pub(crate) fn load(
        &mut self,
        (partition, log): (PartitionId, ResourceId),
        end: u64,
        section: u8,
        value: &[u8],
    ) -> Result<(), RestoreError> {
        match section {
            SECTION_KEY => self.key = Some(key_field(value, 0, "object key")?),
            SECTION_PENDING_UPLOAD => {
                self.pending = Some(Page::decode(partition, log, value)?.oldest())
            }
            _ => self
                .objects
                .load(Page::decode(partition, log, value)?, end)?,
        }
        Ok(())
    }
}

/// Batches of objects to delete from the store, by due time and the id of their first object.
#[derive(Default)]
pub(crate) struct Deletions(TrackedMap<(Timestamp, u64), Page>);

impl Deletions {
    fn push(&mut self, due: Timestamp, page: Page) {
        self.0.insert((due, page.oldest().id), page);
    }

    pub(crate) fn count(&self) -> u64 {
        self.0.values().map(|page| page.len() as u64).sum()
    }

    pub(crate) fn due(
        &self,
        at: Timestamp,
    ) -> impl Iterator<Item = (CompleteDeletion, Vec<TieredObject>)> + '_ {
        self.0.range(..=(at, u64::MAX)).map(|(&(due, id), page)| {
            let due_at = due.as_millis();
            (CompleteDeletion { due_at, id }, page.iter().collect())
        })
    }

    pub(crate) fn complete(&mut self, batch: CompleteDeletion) {
        self.0
            .remove(&(Timestamp::from_millis(batch.due_at), batch.id));
    }

    pub(crate) fn encode(&self, rows: &mut Rows) {
        rows.put_map(Table::Deletion, &self.0, |rows, _, page| {
            rows.put(page.oldest().log, &page.encoded())
        });
    }

    pub(crate) fn load(
        &mut self,
        partition: PartitionId,
        key: &[u8],
        value: &[u8],
    ) -> Result<(), RestoreError> {
        let number = |at| key_field(key, at, "deletion").map(u64::from_be_bytes);
        let page = Page::decode(partition, ResourceId(number(16)?), value)?;
        self.push(Timestamp::from_millis(number(0)?), page);
        Ok(())
    }
}

impl Measure for Deletions {
    fn size(&self) -> StateSize {
        // Most pages of deletions have only a few entries.
        self.0.size_with_contents(self.0.len() as u64 * 256)
    }
}

impl Measure for ShardTier {
    fn size(&self) -> StateSize {
        let Self {
            key: _,
            pending: _,
            objects,
        } = self;
        objects.size()
    }
}

#[cfg(test)]
mod tests;
