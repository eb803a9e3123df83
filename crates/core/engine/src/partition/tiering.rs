//! Tiered storage in a partition: commands, reads, and the offline changes that a restore from backup makes.

use levada_types::{ResourceId, Timestamp};

use super::Partition;
use crate::effects::Effects;
use crate::proto::{
    CompleteDeletion, CompleteUpload, Done, Misconfigured, StartUpload, TieredObject, outcome,
};
use crate::tier::{Deletions, ObjectKey, TierUsage};

/// Tiered storage commands. A rejected command changes nothing and returns `Misconfigured`.
impl Partition {
    pub(super) fn start_upload(&mut self, c: &StartUpload) -> Result<outcome::Kind, Misconfigured> {
        let object = c.object.unwrap_or_default();
        let rejected = self.misconfigured(object.log);
        let shard = self
            .shards
            .get_mut(&ResourceId(object.log))
            .ok_or(rejected)?;
        let key = ObjectKey::try_from(&c.key[..]).ok();
        let is_valid = self.format.has_tiering()
            && object.partition == self.id.0
            && object.encrypted == key.is_some()
            && (shard.tier.key.is_none() || shard.tier.key == key)
            && shard
                .tier
                .pending
                .is_none_or(|pending| pending.id != object.id)
            && shard.log.starts_with_blocks(object.first, object.last);
        if !is_valid {
            return Err(rejected);
        }
        shard.tier.abandon_upload(self.at, &mut self.deletions);
        shard.tier.key = key;
        shard.tier.pending = Some(object);
        Ok(outcome::Kind::Done(Done {}))
    }

    pub(super) fn complete_upload(
        &mut self,
        c: CompleteUpload,
        effects: &mut Effects,
    ) -> Result<outcome::Kind, Misconfigured> {
        let rejected = self.misconfigured(c.log);
        let shard = self.shards.get_mut(&ResourceId(c.log)).ok_or(rejected)?;
        let object = shard
            .tier
            .pending
            .take_if(|object| object.id == c.id)
            .ok_or(rejected)?;
        shard.log.offload_through(object.last, effects);
        shard.tier.objects.push(&object);
        Ok(outcome::Kind::Done(Done {}))
    }
}

/// Read-only queries of tiered storage.
impl Partition {
    /// Every object with unexpired records, by shard, oldest first.
    pub fn tiered_objects(&self) -> impl Iterator<Item = TieredObject> + '_ {
        self.shards
            .values()
            .flat_map(|shard| shard.tier.objects.iter())
    }

    /// The object that holds a position of a shard.
    pub fn tiered_object(&self, log: ResourceId, position: u64) -> Option<TieredObject> {
        let object = self.shards.get(&log)?.tier.objects.at_or_after(position)?;
        (object.first <= position).then_some(object)
    }

    /// The total size of a shard's objects in the object store.
    pub fn tiered_bytes(&self, log: ResourceId) -> u64 {
        self.shards
            .get(&log)
            .map_or(0, |shard| shard.tier.objects.bytes())
    }

    /// The encryption key of a shard's objects.
    pub fn object_key(&self, log: ResourceId) -> Option<ObjectKey> {
        self.shards.get(&log)?.tier.key
    }

    /// The upload that was started for a shard, and neither completed nor abandoned.
    pub fn pending_upload(&self, log: ResourceId) -> Option<TieredObject> {
        self.shards.get(&log)?.tier.pending
    }

    /// The blocks of a shard, oldest first: the first position of each, and the minute in which its last record arrived.
    pub fn shard_blocks(&self, log: ResourceId) -> impl Iterator<Item = (u64, Timestamp)> + '_ {
        self.shards.get(&log).into_iter().flat_map(|shard| {
            let extents = shard.log.block_extents();
            extents.map(|(first, last)| {
                (
                    first,
                    shard.log.append_time_of(last).unwrap_or(Timestamp::ZERO),
                )
            })
        })
    }

    /// The batches of objects that may be deleted at `at`, each with the command that confirms its deletion.
    pub fn due_deletions(
        &self,
        at: Timestamp,
    ) -> impl Iterator<Item = (CompleteDeletion, Vec<TieredObject>)> + '_ {
        self.deletions.due(at)
    }

    /// The partition's object store usage. `cluster` is the local cluster's ID; other clusters' objects are inherited.
    pub fn tier_usage(&self, cluster: u64) -> TierUsage {
        let indexes = || self.shards.values().map(|shard| &shard.tier.objects);
        TierUsage {
            objects: indexes().map(|index| index.count()).sum(),
            bytes: indexes().map(|index| index.bytes()).sum(),
            inherited: indexes()
                .map(|index| index.count_inherited_objects(cluster))
                .sum(),
            pending_deletes: self.deletions.count(),
        }
    }
}

/// Offline changes to a partition that is being restored from a backup, before it runs as a replica.
impl Partition {
    /// Makes `cluster` the owner of all tiered objects, which changes their keys. The caller copies the objects.
    pub fn adopt_objects(&mut self, cluster: u64) {
        self.deletions = Deletions::default();
        for shard in self.shards.all_mut().values_mut() {
            shard.tier.pending = None;
            for object in std::mem::take(&mut shard.tier.objects).iter() {
                shard.tier.objects.push(&TieredObject { cluster, ..object });
            }
        }
    }

    /// Removes the objects that a backup lacks. Readers skip their positions.
    pub fn discard_objects(&mut self, is_missing: impl Fn(&TieredObject) -> bool) {
        for shard in self.shards.all_mut().values_mut() {
            for object in std::mem::take(&mut shard.tier.objects).iter() {
                if is_missing(&object) {
                    shard
                        .queues
                        .values_mut()
                        .for_each(|queue| queue.discard(object.first..object.last + 1));
                } else {
                    shard.tier.objects.push(&object);
                }
            }
        }
    }

    /// Expires the records of an object that was deleted during the backup, and all earlier records of its shard.
    pub fn expire_object(&mut self, object: &TieredObject) {
        let log = ResourceId(object.log);
        let found = self.tiered_object(log, object.first);
        if let Some((shard, object)) = self.shards.get_mut(&log).zip(found) {
            let effects = &mut Effects::default();
            shard.expire_through(object.last, effects);
            shard.advance_time(self.at, effects);
            shard.expire_objects(self.at, &mut Deletions::default());
            self.reschedule(log);
        }
    }

    /// Replaces a shard's oldest object with blocks, given by their first and last positions. The caller stores the
    /// blocks, and repeats this for all of the shard's objects.
    pub fn replace_object_with_blocks(&mut self, object: &TieredObject, blocks: &[(u64, u64)]) {
        if let Some(shard) = self.shards.get_mut(&ResourceId(object.log)) {
            shard.tier.pending = None;
            shard.tier.objects.pop_before(object.last + 1);
            for (first, last) in blocks {
                shard.log.insert_block(*first, *last);
            }
        }
    }
}
