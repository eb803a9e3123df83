//! The catalog: the queues, streams, tables, topics, move tasks and members, stored in partition 0.
//!
//! A row describes a resource; its data is stored in the partitions. Every change goes through [`Catalog::apply`],
//! which the partition calls. The gateway and the cluster only read.
//!
//! Invariants: a name (account, region, name) maps to at most one row; IDs increase and are never reused; a row's
//! version increases with every change that could affect the configuration derived from it (see `config.rs`), including
//! the creation or deletion of its redrive target.

mod add_partitions;
mod attributes;
mod change_feeds;
mod epochs;
mod footprint;
mod members;
mod move_tasks;
mod placement;
mod queues;
mod rows;
mod streams;
mod tables;
#[cfg(test)]
mod tests;
mod topics;
mod usage;
mod values;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use levada_types::{PartitionId, QueueArn, ResourceId, Timestamp};

use crate::effects::Effects;
use crate::format::Format;
use crate::proto;
use crate::snapshot::TrackedMap;

pub(crate) use attributes::is_fifo;
pub use attributes::{RedrivePolicy, attribute, attribute_default, redrive_policy};
pub use change_feeds::CHANGE_FEED_REGION;
pub use footprint::{LOG_GROUP_REGION_SUFFIX, log_subscriptions_max};
pub use placement::PARTITIONS_MAX;
pub use topics::{SUBSCRIPTION_DROP_BATCH_MAX, Subscription, SubscriptionCounts};
pub use usage::{MetadataUsage, UsageGrowth};
pub use values::{IAM_KIND_PREFIX, Value};

/// The cluster's metadata, stored in partition 0.
#[derive(Clone, Debug, PartialEq)]
pub struct Catalog {
    queues: TrackedMap<u64, proto::QueueRow>,
    by_name: BTreeMap<Name, u64>,
    /// Source queues by the name of their redrive target, whether or not the target exists.
    by_redrive_target: BTreeMap<Name, BTreeSet<u64>>,
    /// Recently deleted queue names. `deleted_by_time` orders them for expiry.
    deleted: TrackedMap<Name, Timestamp>,
    deleted_by_time: BTreeSet<(Timestamp, Name)>,
    /// The number of queues, shards, tables and topics stored in each partition.
    resource_counts: BTreeMap<u32, usize>,
    next_queue: u64,
    move_tasks: TrackedMap<u64, proto::MoveTaskRow>,
    /// The move tasks of each source queue, oldest first; at most [`move_tasks::TASKS_RETAINED_MAX`].
    move_tasks_by_source: BTreeMap<u64, Vec<u64>>,
    next_move_task: u64,
    members: members::Members,
    streams: streams::Streams,
    tables: tables::Tables,
    topics: topics::Topics,
    values: values::Values,
    usage: MetadataUsage,
}

impl Default for Catalog {
    fn default() -> Self {
        Self {
            queues: TrackedMap::default(),
            by_name: BTreeMap::new(),
            by_redrive_target: BTreeMap::new(),
            deleted: TrackedMap::default(),
            deleted_by_time: BTreeSet::new(),
            resource_counts: BTreeMap::new(),
            next_queue: 1,
            move_tasks: TrackedMap::default(),
            move_tasks_by_source: BTreeMap::new(),
            next_move_task: 1,
            members: members::Members::default(),
            streams: streams::Streams::default(),
            tables: tables::Tables::default(),
            topics: topics::Topics::default(),
            values: values::Values::default(),
            usage: MetadataUsage::default(),
        }
    }
}

/// `account/region/name` as one string. A lookup needs one allocation, and the queues of an account in a region are
/// adjacent and sorted by name. No component may contain a slash.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Name(Box<str>);

impl Name {
    fn new(account: &str, region: &str, name: &str) -> Self {
        let mut s = String::with_capacity(account.len() + region.len() + name.len() + 2);
        for (component, end) in [(account, "/"), (region, "/"), (name, "")] {
            s.push_str(component);
            s.push_str(end);
        }
        Self(s.into())
    }

    /// Rejects an account, region or name with a slash, which could give two queues the same key. Gateways already
    /// reject such names.
    fn check(components: [&str; 3]) -> Result<(), proto::CatalogError> {
        if components.iter().any(|component| component.contains('/')) {
            return Err(proto::CatalogError::Unspecified);
        }
        Ok(())
    }

    fn from_row(row: &proto::QueueRow) -> Self {
        Self::new(&row.account, &row.region, &row.name)
    }

    fn from_arn(arn: &QueueArn) -> Self {
        Self::new(
            &arn.account.to_string(),
            arn.region.as_str(),
            arn.name.as_str(),
        )
    }
}

/// Read methods, used by the gateway and the cluster.
impl Catalog {
    /// The row of a queue.
    pub fn queue(&self, id: ResourceId) -> Option<&proto::QueueRow> {
        self.queues.get(&id.0)
    }

    /// Looks up a queue by name.
    pub fn queue_by_name(
        &self,
        account: &str,
        region: &str,
        name: &str,
    ) -> Option<&proto::QueueRow> {
        self.queues
            .get(self.by_name.get(&Name::new(account, region, name))?)
    }

    /// Looks up a queue by ARN.
    pub fn queue_by_arn(&self, arn: &QueueArn) -> Option<&proto::QueueRow> {
        self.queues.get(self.by_name.get(&Name::from_arn(arn))?)
    }

    /// The number of queues, shards, tables and topics stored in the partition.
    pub fn resource_count_in(&self, partition: PartitionId) -> usize {
        self.resource_counts.get(&partition.0).copied().unwrap_or(0)
    }

    /// All queues by ID, including delivery queues.
    pub fn queues(&self) -> impl Iterator<Item = &proto::QueueRow> {
        self.queues.values()
    }

    /// Up to `max` queues of an account and region whose names start with `prefix`, in name order, starting after
    /// `after`.
    pub fn queues_by_prefix(
        &self,
        account: &str,
        region: &str,
        prefix: &str,
        after: Option<&str>,
        max: usize,
    ) -> Vec<&proto::QueueRow> {
        let first = Name::new(account, region, prefix);
        let from = match after.filter(|after| *after >= prefix) {
            Some(after) => Bound::Excluded(Name::new(account, region, after)),
            None => Bound::Included(first.clone()),
        };
        self.by_name
            .range((from, Bound::Unbounded))
            .take_while(|(name, _)| name.0.starts_with(&*first.0))
            .filter_map(|(_, id)| self.queues.get(id))
            .take(max)
            .collect()
    }

    /// Whether an account has at least `count` queues across all regions.
    pub fn has_queue_count_at_least(&self, account: &str, count: usize) -> bool {
        if self.by_name.len() < count {
            return false;
        }
        // `0` follows `/` in ASCII, so this range covers all names that start with `account/`.
        let [first, end] = ['/', '0'].map(|next| Name(format!("{account}{next}").into()));
        self.by_name.range(first..end).take(count).count() == count
    }

    /// The queues whose redrive policy names this queue, by id.
    pub fn dead_letter_sources(&self, id: ResourceId) -> Vec<&proto::QueueRow> {
        let sources = self
            .queue(id)
            .and_then(|row| self.by_redrive_target.get(&Name::from_row(row)));
        sources
            .into_iter()
            .flatten()
            .filter_map(|source| self.queues.get(source))
            .collect()
    }

    /// When the queue with this name was deleted. `None` if the name is in use, or if the record has expired (after at
    /// least a minute).
    pub fn deleted_at(&self, account: &str, region: &str, name: &str) -> Option<Timestamp> {
        self.deleted.get(&Name::new(account, region, name)).copied()
    }

    /// The ID of the next queue, stream, shard log, table, topic or subscription.
    pub fn next_queue_id(&self) -> ResourceId {
        ResourceId(self.next_queue)
    }

    /// Looks up an active or finished message move task (SQS redrive). `None` if it is no longer retained.
    pub fn move_task(&self, task: u64) -> Option<&proto::MoveTaskRow> {
        self.move_tasks.get(&task)
    }

    /// The recent message move tasks of a source queue, newest first.
    pub fn move_tasks(&self, source: ResourceId) -> Vec<&proto::MoveTaskRow> {
        let tasks = self.move_tasks_by_source.get(&source.0);
        tasks
            .into_iter()
            .flatten()
            .rev()
            .filter_map(|task| self.move_tasks.get(task))
            .collect()
    }

    /// The message move tasks that are running or being cancelled.
    pub fn active_move_tasks(&self) -> Vec<&proto::MoveTaskRow> {
        self.move_tasks
            .values()
            .filter(|task| move_tasks::is_active(task))
            .collect()
    }
}

/// Write methods, used by the partition.
impl Catalog {
    /// Ensures that all IDs assigned from now on are greater than `id`. Used by `partition::recovery`.
    pub(crate) fn reserve_ids_through(&mut self, id: ResourceId) {
        self.next_queue = self.next_queue.max(id.0.saturating_add(1));
    }

    /// Applies one command. Never panics: a malformed command returns an error.
    pub(crate) fn apply(
        &mut self,
        at: Timestamp,
        format: Format,
        command: proto::Catalog,
        effects: &mut Effects,
    ) -> proto::CatalogOutcome {
        use proto::catalog::Kind;
        self.release_deleted_names(at);
        let row = command
            .kind
            .as_ref()
            .and_then(|kind| self.target_row_id(kind));
        let before = row.and_then(|id| self.footprint(id));
        let result = match command.kind {
            Some(Kind::CreateQueue(c)) => self.create_queue(at, c, effects).map(queue_outcome),
            Some(Kind::DeleteQueue(c)) => self.delete_queue(at, c.queue, effects).map(done_outcome),
            Some(Kind::SetQueueAttributes(c)) => {
                self.set_queue_attributes(at, c, effects).map(queue_outcome)
            }
            Some(Kind::TagQueue(c)) => self.tag_queue(c, effects).map(queue_outcome),
            Some(Kind::UntagQueue(c)) => self.untag_queue(c, effects).map(queue_outcome),
            Some(Kind::RecordPurge(c)) => {
                self.record_purge(at, c.queue, effects).map(queue_outcome)
            }
            Some(Kind::StartMoveTask(c)) => {
                self.start_move_task(at, c, effects).map(move_task_outcome)
            }
            Some(Kind::UpdateMoveTask(c)) => {
                self.update_move_task(c, effects).map(move_task_outcome)
            }
            Some(Kind::SetMember(c)) => self.members.set(c, effects).map(done_outcome),
            Some(Kind::RemoveMember(c)) => {
                self.members.remove(at, c.node, effects);
                Ok(done_outcome(()))
            }
            Some(Kind::ChangeMembers(c)) => self.members.change(at, c, effects).map(done_outcome),
            Some(Kind::SetStream(c)) => self
                .set_stream(at, c, effects)
                .map(proto::catalog_outcome::Kind::Stream),
            Some(Kind::DropStream(c)) => self.drop_stream(c.stream, effects).map(done_outcome),
            Some(Kind::SetTable(c)) => self
                .set_table(at, c, effects)
                .map(proto::catalog_outcome::Kind::Table),
            Some(Kind::DropTable(c)) => self.drop_table(at, &c, effects).map(done_outcome),
            Some(Kind::SetTopic(c)) => self
                .set_topic(at, c, effects)
                .map(proto::catalog_outcome::Kind::Topic),
            Some(Kind::DropTopic(c)) => self.drop_topic(&c, effects).map(done_outcome),
            Some(Kind::SetSubscription(c)) => self
                .set_subscription(at, c, effects)
                .map(proto::catalog_outcome::Kind::Subscription),
            Some(Kind::DropSubscription(c)) => {
                self.drop_subscription(&c, effects).map(done_outcome)
            }
            Some(Kind::AddPartitions(c)) => self.add_partitions(c, effects).map(done_outcome),
            Some(Kind::SetValues(c)) => self.set_values(format, c, effects).map(done_outcome),
            None => Err(proto::CatalogError::Unspecified),
        };
        self.usage
            .replace(before, row.and_then(|id| self.footprint(id)));
        let kind =
            result.unwrap_or_else(|error| proto::catalog_outcome::Kind::CommandError(error as i32));
        proto::CatalogOutcome { kind: Some(kind) }
    }
}

/// The IDs of an account's resources in a region, in name order, starting after the name `after`.
fn ids_after_name<'a>(
    names: &'a BTreeMap<Name, u64>,
    account: &str,
    region: &str,
    after: Option<&str>,
) -> impl Iterator<Item = u64> + use<'a> {
    let first = Name::new(account, region, "");
    let from = match after {
        Some(after) => Bound::Excluded(Name::new(account, region, after)),
        None => Bound::Included(first.clone()),
    };
    names
        .range((from, Bound::Unbounded))
        .take_while(move |(name, _)| name.0.starts_with(&*first.0))
        .map(|(_, number)| *number)
}

fn queue_outcome(row: proto::QueueRow) -> proto::catalog_outcome::Kind {
    proto::catalog_outcome::Kind::Queue(row)
}

fn move_task_outcome(row: proto::MoveTaskRow) -> proto::catalog_outcome::Kind {
    proto::catalog_outcome::Kind::MoveTask(row)
}

fn done_outcome((): ()) -> proto::catalog_outcome::Kind {
    proto::catalog_outcome::Kind::Done(proto::Done {})
}
