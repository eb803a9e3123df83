//! Catalog commands for queues.

use levada_types::{ResourceId, Timestamp, limits};

use super::attributes::{has_effective_value, redrive_policy};
use super::{Catalog, Name, move_tasks};
use crate::effects::Effects;
use crate::proto::{self, CatalogError};

impl Catalog {
    /// Creates a queue, or returns the existing one if its attributes match.
    pub(super) fn create_queue(
        &mut self,
        at: Timestamp,
        command: proto::CreateQueue,
        effects: &mut Effects,
    ) -> Result<proto::QueueRow, CatalogError> {
        Name::check([&command.account, &command.region, &command.name])?;
        let name = Name::new(&command.account, &command.region, &command.name);
        if let Some(row) = self.by_name.get(&name).and_then(|id| self.queues.get(id)) {
            let same = command
                .attributes
                .iter()
                .all(|(k, v)| has_effective_value(row, k, v));
            return if same {
                Ok(row.clone())
            } else {
                Err(CatalogError::ExistsWithOtherAttributes)
            };
        }
        if command.tags.len() > limits::TAGS_MAX {
            return Err(CatalogError::TooManyTags);
        }
        if let Some(deleted_at) = self.deleted.get(&name).copied() {
            let reuse_ms = command
                .reuse_after_ms
                .unwrap_or(limits::DELETED_NAME_REUSE_MS);
            if at.millis_since(deleted_at) < reuse_ms {
                return Err(CatalogError::DeletedRecently);
            }
            self.deleted.remove(&name);
            self.deleted_by_time.remove(&(deleted_at, name.clone()));
        }
        let mut attributes = command.attributes;
        attributes.retain(|_, value| !value.is_empty());
        let row = proto::QueueRow {
            queue: self.next_queue,
            version: 1,
            account: command.account,
            region: command.region,
            name: command.name,
            attributes,
            tags: command.tags,
            partitions: command.partitions,
            created_at: at.as_millis(),
            modified_at: at.as_millis(),
            purged_at: 0,
            subscription: 0,
        };
        self.next_queue += 1;
        effects.catalog_queues.push(ResourceId(row.queue));
        self.index(&row);
        self.add_queue_to_resource_counts(&row);
        self.queues.insert(row.queue, row.clone());
        self.bump_redrive_source_versions(&name, effects);
        Ok(row)
    }

    /// Removes a queue and its move tasks, and temporarily reserves its name. The partitions drop its messages.
    pub(super) fn delete_queue(
        &mut self,
        at: Timestamp,
        queue: u64,
        effects: &mut Effects,
    ) -> Result<(), CatalogError> {
        let row = self.queues.get(&queue);
        // A delivery queue is only removed together with its subscription.
        row.filter(|row| row.subscription == 0)
            .ok_or(CatalogError::NoSuchQueue)?;
        let row = self
            .queues
            .remove(&queue)
            .ok_or(CatalogError::NoSuchQueue)?;
        let name = Name::from_row(&row);
        self.by_name.remove(&name);
        self.unindex_redrive(&row);
        self.adjust_resource_counts(&row.partitions, false);
        self.deleted_by_time.insert((at, name.clone()));
        self.deleted.insert(name.clone(), at);
        effects.catalog_queues.push(ResourceId(queue));
        self.remove_queue_from_move_tasks(queue, effects);
        self.bump_redrive_source_versions(&name, effects);
        Ok(())
    }

    /// Sets attributes. If nothing changes, the row's version and modification time stay the same.
    pub(super) fn set_queue_attributes(
        &mut self,
        at: Timestamp,
        command: proto::SetQueueAttributes,
        effects: &mut Effects,
    ) -> Result<proto::QueueRow, CatalogError> {
        let old = self
            .queues
            .get(&command.queue)
            .ok_or(CatalogError::NoSuchQueue)?;
        if command.if_version != 0 && command.if_version != old.version {
            return Err(CatalogError::Changed);
        }
        let mut row = old.clone();
        for (name, value) in command.attributes {
            if name == "FifoQueue" {
                continue; // the queue type is immutable
            } else if value.is_empty() {
                row.attributes.remove(&name);
            } else {
                row.attributes.insert(name, value);
            }
        }
        if row.attributes == old.attributes {
            return Ok(row);
        }
        row.version += 1;
        row.modified_at = at.as_millis();
        let old = old.clone();
        self.unindex_redrive(&old);
        self.index(&row);
        self.queues.insert(row.queue, row.clone());
        effects.catalog_queues.push(ResourceId(row.queue));
        Ok(row)
    }

    /// Adds or overwrites tags.
    pub(super) fn tag_queue(
        &mut self,
        command: proto::TagQueue,
        effects: &mut Effects,
    ) -> Result<proto::QueueRow, CatalogError> {
        let row = self
            .queues
            .get_mut(&command.queue)
            .ok_or(CatalogError::NoSuchQueue)?;
        let added = command
            .tags
            .keys()
            .filter(|key| !row.tags.contains_key(*key))
            .count();
        if row.tags.len() + added > limits::TAGS_MAX {
            return Err(CatalogError::TooManyTags);
        }
        row.tags.extend(command.tags);
        effects.catalog_queues.push(ResourceId(row.queue));
        Ok(row.clone())
    }

    /// Removes tags. Missing tags are ignored.
    pub(super) fn untag_queue(
        &mut self,
        command: proto::UntagQueue,
        effects: &mut Effects,
    ) -> Result<proto::QueueRow, CatalogError> {
        let row = self
            .queues
            .get_mut(&command.queue)
            .ok_or(CatalogError::NoSuchQueue)?;
        for key in &command.keys {
            row.tags.remove(key);
        }
        effects.catalog_queues.push(ResourceId(row.queue));
        Ok(row.clone())
    }

    /// Records the start of a purge. Fails if another purge started less than a minute ago.
    pub(super) fn record_purge(
        &mut self,
        at: Timestamp,
        queue: u64,
        effects: &mut Effects,
    ) -> Result<proto::QueueRow, CatalogError> {
        let row = self
            .queues
            .get_mut(&queue)
            .ok_or(CatalogError::NoSuchQueue)?;
        let last = Timestamp::from_millis(row.purged_at);
        if row.purged_at != 0 && at.millis_since(last) < limits::PURGE_INTERVAL_MS {
            return Err(CatalogError::PurgeInProgress);
        }
        row.purged_at = at.as_millis();
        effects.catalog_queues.push(ResourceId(queue));
        Ok(row.clone())
    }

    /// Releases the names of queues that were deleted at least a minute ago, so that they can be reused.
    pub(super) fn release_deleted_names(&mut self, at: Timestamp) {
        while let Some((deleted_at, _)) = self.deleted_by_time.first()
            && at.millis_since(*deleted_at) >= limits::DELETED_NAME_REUSE_MS
        {
            if let Some((_, name)) = self.deleted_by_time.pop_first() {
                self.deleted.remove(&name);
            }
        }
    }

    /// Adds a new queue to the resource counts of its partitions.
    pub(super) fn add_queue_to_resource_counts(&mut self, row: &proto::QueueRow) {
        self.adjust_resource_counts(&row.partitions, true);
    }

    /// Increments or decrements the resource count of each of these partitions.
    pub(super) fn adjust_resource_counts(&mut self, partitions: &[u32], is_added: bool) {
        for partition in partitions {
            let count = self.resource_counts.entry(*partition).or_default();
            *count = count.saturating_add_signed(if is_added { 1 } else { -1 });
            if *count == 0 {
                self.resource_counts.remove(partition);
            }
        }
    }

    /// Indexes a row by its name and redrive target. The caller has removed the old row's entries. Delivery queues are
    /// not indexed.
    pub(super) fn index(&mut self, row: &proto::QueueRow) {
        if row.subscription != 0 {
            return;
        }
        self.by_name.insert(Name::from_row(row), row.queue);
        if let Some(policy) = redrive_policy(row) {
            let target = Name::from_arn(&policy.target);
            self.by_redrive_target
                .entry(target)
                .or_default()
                .insert(row.queue);
        }
    }

    fn unindex_redrive(&mut self, row: &proto::QueueRow) {
        let Some(policy) = redrive_policy(row).filter(|_| row.subscription == 0) else {
            return;
        };
        let target = Name::from_arn(&policy.target);
        if let Some(sources) = self.by_redrive_target.get_mut(&target) {
            sources.remove(&row.queue);
            if sources.is_empty() {
                self.by_redrive_target.remove(&target);
            }
        }
    }

    /// Increments the version of each queue whose redrive policy names `target`, after `target` was created, deleted or
    /// given more partitions. Those queues need a new configuration, which holds the target's ID and partitions.
    pub(super) fn bump_redrive_source_versions(&mut self, target: &Name, effects: &mut Effects) {
        let Some(sources) = self.by_redrive_target.get(target) else {
            return;
        };
        for id in sources {
            if let Some(row) = self.queues.get_mut(id) {
                row.version += 1;
                effects.catalog_queues.push(ResourceId(*id));
            }
        }
    }

    fn remove_queue_from_move_tasks(&mut self, queue: u64, effects: &mut Effects) {
        for task in self.move_tasks_by_source.remove(&queue).unwrap_or_default() {
            effects.catalog_other |= self.move_tasks.remove(&task).is_some();
        }
        let is_destination = |task: &&mut proto::MoveTaskRow| {
            task.destination == queue && move_tasks::is_active(task)
        };
        for task in self
            .move_tasks
            .all_mut()
            .values_mut()
            .filter(is_destination)
        {
            task.set_status(proto::MoveTaskStatus::Failed);
            task.failure_reason = move_tasks::DESTINATION_DELETED.into();
            effects.catalog_other = true;
        }
    }
}
