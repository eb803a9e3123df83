//! The metadata usage of each account, and how much a command would add to it.
//!
//! Usage is derived from the rows. It is not stored and never affects the result of a command, so nodes of different
//! versions may estimate it differently.

use std::collections::BTreeMap;

use levada_types::AccountId;

use super::Catalog;
use super::footprint::Footprint;
use crate::proto::ValueWrite;
use crate::proto::catalog::Kind;
use crate::size::{Measure, StateSize};

/// The typical size of the name of a recently deleted queue.
const DELETED_NAME_BYTES: u64 = 64;

/// The estimated memory that the rows of each account take on every node.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct MetadataUsage {
    /// The sums of `Footprint::bytes` and of `Footprint::memory`.
    accounts: BTreeMap<AccountId, (u64, u64)>,
    memory: u64,
}

impl MetadataUsage {
    /// The estimated metadata bytes of an account, across all regions.
    pub fn account_bytes(&self, account: AccountId) -> u64 {
        self.accounts.get(&account).map_or(0, |(bytes, _)| *bytes)
    }

    /// The accounts that have rows.
    pub fn accounts(&self) -> impl Iterator<Item = AccountId> {
        self.accounts.keys().copied()
    }

    /// The memory of each account's rows, without the state of its resources in their partitions.
    pub fn memory_by_account(&self) -> impl Iterator<Item = (AccountId, u64)> {
        self.accounts
            .iter()
            .map(|(account, (_, memory))| (*account, *memory))
    }

    /// Records that a row was created, changed or deleted. A row's owner never changes.
    pub(super) fn replace(&mut self, old: Option<Footprint>, new: Option<Footprint>) {
        let UsageGrowth {
            owner: Some(owner),
            bytes,
            ..
        } = UsageGrowth::between(old, new)
        else {
            return;
        };
        let [old, new] = [old, new].map(|row| row.map_or(0, |row| row.memory));
        let replace = |memory: u64| (memory + new).saturating_sub(old);
        let (before, memory) = self.accounts.remove(&owner).unwrap_or_default();
        let after = before.saturating_add_signed(bytes);
        self.memory = replace(self.memory);
        if after > 0 {
            self.accounts.insert(owner, (after, replace(memory)));
        }
    }
}

/// The rows of accounts are counted by their footprints, because nodes also hold what they compile from them.
impl Measure for Catalog {
    fn size(&self) -> StateSize {
        let rows = self.queues.size()
            + self.streams.rows.size()
            + self.tables.rows.size()
            + self.topics.rows.size()
            + self.topics.subscriptions.size()
            + self.values.rows_size();
        let deleted_names = 2 * self.deleted.len() as u64 * DELETED_NAME_BYTES;
        StateSize {
            memory: self.usage.memory + deleted_names,
            ..rows
        } + self.usage.accounts.size()
            + self.deleted.size()
            + self.deleted_by_time.size()
            + self.move_tasks.size()
    }
}

/// The effect of a command on an account's metadata usage.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct UsageGrowth {
    /// The account whose usage changes; `None` if the command cannot enlarge any account's rows.
    pub owner: Option<AccountId>,
    /// The predicted change in usage. Only `SetValues` reports a decrease. For other commands a decrease counts as 0,
    /// because they can succeed without freeing the predicted bytes.
    pub bytes: i64,
    /// Whether the command creates a row of the account.
    pub creates: bool,
}

impl UsageGrowth {
    fn between(old: Option<Footprint>, new: Option<Footprint>) -> Self {
        let bytes = |row: Option<Footprint>| row.map_or(0, |row| row.bytes.cast_signed());
        let owner = old.or(new).and_then(|row| row.owner);
        Self {
            owner,
            bytes: bytes(new) - bytes(old),
            creates: old.is_none() && owner.is_some(),
        }
    }
}

impl Catalog {
    /// The metadata usage of all accounts.
    pub const fn usage(&self) -> &MetadataUsage {
        &self.usage
    }

    /// Predicts the effect of a command on its account's usage.
    pub fn growth(&self, command: &Kind) -> UsageGrowth {
        if let Kind::SetValues(set) = command {
            return self.growth_of_values(&set.writes);
        }
        let Some((stored, new)) = self.predict_footprint(command) else {
            return UsageGrowth::default();
        };
        let old = stored
            .and_then(|id| self.footprint(id))
            .filter(|old| old.owner == new.owner);
        let growth = UsageGrowth::between(old, Some(new));
        UsageGrowth {
            bytes: growth.bytes.max(0),
            ..growth
        }
    }

    fn growth_of_values(&self, writes: &[ValueWrite]) -> UsageGrowth {
        let mut total = UsageGrowth::default();
        for write in writes {
            let stored = self.value(&write.kind, &write.name);
            if stored
                .zip(write.if_version)
                .is_some_and(|(stored, expected)| expected != 0 && stored.version > expected)
            {
                // The command will fail with a conflict.
                return UsageGrowth::default();
            }
            let [old, new] =
                [stored.map(|stored| &stored.bytes), write.value.as_ref()].map(|value| {
                    value.map(|value| Footprint::for_value(&write.kind, &write.name, value))
                });
            let growth = UsageGrowth::between(old, new);
            total.owner = total.owner.or(growth.owner);
            total.bytes += growth.bytes;
            total.creates |= growth.creates;
        }
        total
    }

    /// The ID of the row that a command replaces, and the new footprint. `None` if the command cannot enlarge a row.
    ///
    /// Creating a row whose name is taken counts as replacing it, because a concurrent deletion can free the name.
    fn predict_footprint(&self, command: &Kind) -> Option<(Option<u64>, Footprint)> {
        let unless_outdated = |stored: Option<(u64, u64)>, expected: u64, new| {
            let (id, version) = stored.unzip();
            (expected == 0 || version <= Some(expected)).then_some((id, new))
        };
        match command {
            Kind::CreateQueue(create) => {
                let stored = self.queue_by_name(&create.account, &create.region, &create.name);
                Some((
                    stored.map(|row| row.queue),
                    Footprint::for_new_queue(create),
                ))
            }
            Kind::SetQueueAttributes(set) => {
                let mut row = self.queues.get(&set.queue)?.clone();
                row.attributes.extend(set.attributes.clone());
                row.attributes.retain(|_, value| !value.is_empty());
                Some((Some(row.queue), Footprint::for_queue(&row)))
            }
            Kind::TagQueue(tag) => {
                let mut row = self.queues.get(&tag.queue)?.clone();
                row.tags.extend(tag.tags.clone());
                Some((Some(row.queue), Footprint::for_queue(&row)))
            }
            Kind::AddPartitions(add) => Some((
                Some(add.id),
                self.footprint(add.id)?
                    .with_partitions(add.partitions.len()),
            )),
            Kind::SetStream(set) => {
                let row = set.row.as_ref()?;
                let stored = self.stream_by_name(&row.account, &row.region, &row.name);
                let stored = stored.map(|row| (row.stream, row.version));
                unless_outdated(stored, set.if_version, Footprint::for_stream(row))
            }
            Kind::SetTable(set) => {
                let row = set.row.as_ref()?;
                let stored = self.table_by_name(&row.account, &row.region, &row.name);
                let stored = stored.map(|row| (row.table, row.version));
                unless_outdated(stored, set.if_version, Footprint::for_table(row))
            }
            Kind::SetTopic(set) => {
                let row = set.row.as_ref()?;
                let stored = self.topic_by_name(&row.account, &row.region, &row.name);
                let stored = stored.map(|row| (row.topic, row.version));
                unless_outdated(stored, set.if_version, Footprint::for_topic(row))
            }
            Kind::SetSubscription(set) => {
                let row = set.row.as_ref()?;
                let stored = self.subscription_of(row.topic, &row.protocol, &row.endpoint);
                let stored = stored.map(|row| (row.number, row.version));
                let partition_count = set.delivery.as_ref().map(|queue| queue.partitions.len());
                let partition_count =
                    partition_count.unwrap_or_else(|| self.queue_partition_count(row.queue));
                unless_outdated(
                    stored,
                    set.if_version,
                    Footprint::for_subscription(row, partition_count),
                )
            }
            // There is no wildcard arm, so that the compiler reports a new command that is not handled here.
            Kind::ChangeMembers(_)
            | Kind::DeleteQueue(_)
            | Kind::DropStream(_)
            | Kind::DropSubscription(_)
            | Kind::DropTable(_)
            | Kind::DropTopic(_)
            | Kind::RecordPurge(_)
            | Kind::RemoveMember(_)
            | Kind::SetMember(_)
            | Kind::SetValues(_)
            | Kind::StartMoveTask(_)
            | Kind::UntagQueue(_)
            | Kind::UpdateMoveTask(_) => None,
        }
    }

    /// The ID of the resource row that a command creates, changes or deletes. `None` for key-value writes and
    /// subscription deletions, which update the usage themselves because one command can affect many rows.
    pub(super) fn target_row_id(&self, command: &Kind) -> Option<u64> {
        let stored_or_next = |id, if_version| if if_version == 0 { self.next_queue } else { id };
        Some(match command {
            Kind::AddPartitions(add) => add.id,
            Kind::CreateQueue(_) => self.next_queue,
            Kind::DeleteQueue(delete) => delete.queue,
            Kind::SetQueueAttributes(set) => set.queue,
            Kind::TagQueue(tag) => tag.queue,
            Kind::UntagQueue(untag) => untag.queue,
            Kind::SetStream(set) => stored_or_next(set.row.as_ref()?.stream, set.if_version),
            Kind::DropStream(drop) => drop.stream,
            Kind::SetTable(set) => stored_or_next(set.row.as_ref()?.table, set.if_version),
            Kind::DropTable(drop) => drop.table,
            Kind::SetTopic(set) => stored_or_next(set.row.as_ref()?.topic, set.if_version),
            Kind::DropTopic(drop) => drop.topic,
            Kind::SetSubscription(set) => {
                stored_or_next(set.row.as_ref()?.subscription, set.if_version)
            }
            Kind::ChangeMembers(_)
            | Kind::DropSubscription(_)
            | Kind::RecordPurge(_)
            | Kind::RemoveMember(_)
            | Kind::SetMember(_)
            | Kind::SetValues(_)
            | Kind::StartMoveTask(_)
            | Kind::UpdateMoveTask(_) => return None,
        })
    }

    /// The footprint of a queue, stream, table, topic or subscription. They share one sequence of IDs.
    pub(super) fn footprint(&self, id: u64) -> Option<Footprint> {
        if let Some(row) = self.topics.subscriptions.get(&id) {
            return Some(Footprint::for_subscription(
                &row.to_row(),
                self.queue_partition_count(row.queue),
            ));
        }
        self.queues
            .get(&id)
            .map(Footprint::for_queue)
            .or_else(|| self.stream(id).map(Footprint::for_stream))
            .or_else(|| self.table(id).map(Footprint::for_table))
            .or_else(|| self.topic(id).map(Footprint::for_topic))
    }

    /// Adds a row that was read from a snapshot to its account's usage.
    pub(super) fn add_loaded_row_to_usage(&mut self, id: u64) {
        self.usage.replace(None, self.footprint(id));
    }

    fn queue_partition_count(&self, queue: u64) -> usize {
        self.queues
            .get(&queue)
            .map_or(0, |row| row.partitions.len())
    }
}
