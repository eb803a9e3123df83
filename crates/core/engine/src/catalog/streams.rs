//! Catalog commands for streams. A row is replaced as a whole, and only if its version matches the one that the
//! proposer read. The catalog assigns IDs and timestamps.
//!
//! Invariants: a name maps to at most one stream; the ID of a shard's log is never reused; a child shard opens at least
//! a second after its parents, so that its sequence numbers are greater.

use std::collections::BTreeMap;

use levada_types::{ResourceId, Timestamp};

use super::{Catalog, Name, ids_after_name};
use crate::effects::Effects;
use crate::proto::{self, CatalogError, StreamQueueRow, StreamRow};
use crate::snapshot::TrackedMap;

/// Streams by ID and by name, and indexes of their shards and queues.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Streams {
    pub(super) rows: TrackedMap<u64, StreamRow>,
    by_name: BTreeMap<Name, u64>,
    /// The stream ID for each shard log.
    logs: BTreeMap<u64, u64>,
    /// Maps the ID of each stream queue (a queue that reads a stream) to the ID of its stream.
    queues: BTreeMap<u64, u64>,
    queues_by_name: BTreeMap<Name, u64>,
}

impl Streams {
    /// Inserts a stream's row, or replaces it.
    pub(super) fn insert(&mut self, row: StreamRow) {
        self.remove(row.stream);
        let name = Name::new(&row.account, &row.region, &row.name);
        self.by_name.insert(name, row.stream);
        let logs = row.shards.iter().map(|shard| (shard.log, row.stream));
        self.logs.extend(logs);
        for queue in &row.queues {
            self.queues.insert(queue.queue, row.stream);
            let name = Name::new(&row.account, &row.region, &queue.name);
            self.queues_by_name.insert(name, queue.queue);
        }
        self.rows.insert(row.stream, row);
    }

    fn remove(&mut self, stream: u64) -> Option<StreamRow> {
        let row = self.rows.remove(&stream)?;
        self.by_name
            .remove(&Name::new(&row.account, &row.region, &row.name));
        for shard in &row.shards {
            self.logs.remove(&shard.log);
        }
        for queue in &row.queues {
            self.queues.remove(&queue.queue);
            self.queues_by_name
                .remove(&Name::new(&row.account, &row.region, &queue.name));
        }
        Some(row)
    }
}

/// Read methods, used by the gateway and the cluster.
impl Catalog {
    /// The stream with this ID.
    pub fn stream(&self, stream: u64) -> Option<&StreamRow> {
        self.streams.rows.get(&stream)
    }

    /// Looks up a stream by name.
    pub fn stream_by_name(&self, account: &str, region: &str, name: &str) -> Option<&StreamRow> {
        let id = self
            .streams
            .by_name
            .get(&Name::new(account, region, name))?;
        self.stream(*id)
    }

    /// The stream and the shard that a log belongs to.
    pub fn shard_of(&self, log: ResourceId) -> Option<(&StreamRow, &proto::ShardRow)> {
        let row = self.stream(*self.streams.logs.get(&log.0)?)?;
        let shard = row.shards.iter().find(|shard| shard.log == log.0)?;
        Some((row, shard))
    }

    /// Looks up a stream queue (a queue that reads a stream) and its stream, by the ID of the queue or of its
    /// dead-letter queue.
    pub fn stream_queue(&self, queue: u64) -> Option<(&StreamRow, &StreamQueueRow)> {
        let numbers = [Some(queue), queue.checked_sub(1)];
        numbers.into_iter().flatten().find_map(|number| {
            let row = self.stream(*self.streams.queues.get(&number)?)?;
            let queue = row.queues.iter().find(|queue| queue.queue == number)?;
            Some((row, queue))
        })
    }

    /// Up to `max` stream queues of an account and region, in name order, starting after `after`. Only includes the
    /// streams that match `filter`.
    pub fn stream_queues_after(
        &self,
        account: &str,
        region: &str,
        after: Option<&str>,
        max: usize,
        filter: impl Fn(&StreamRow) -> bool,
    ) -> Vec<(&StreamRow, &StreamQueueRow)> {
        let names = &self.streams.queues_by_name;
        ids_after_name(names, account, region, after)
            .filter_map(|number| self.stream_queue(number))
            .filter(|(stream, _)| filter(stream))
            .take(max)
            .collect()
    }

    /// All streams, by ID.
    pub fn streams(&self) -> impl Iterator<Item = &StreamRow> {
        self.streams.rows.values()
    }

    /// Up to `max` streams of an account and region, in name order, starting after `after`.
    pub fn streams_after(
        &self,
        account: &str,
        region: &str,
        after: Option<&str>,
        max: usize,
    ) -> Vec<&StreamRow> {
        ids_after_name(&self.streams.by_name, account, region, after)
            .filter_map(|id| self.stream(id))
            .take(max)
            .collect()
    }
}

impl Catalog {
    /// Creates a stream, or replaces its row.
    pub(super) fn set_stream(
        &mut self,
        at: Timestamp,
        command: proto::SetStream,
        effects: &mut Effects,
    ) -> Result<StreamRow, CatalogError> {
        let mut row = command.row.ok_or(CatalogError::Unspecified)?;
        if command.if_version == 0 {
            self.init_stream(at, &mut row)?;
        } else {
            let old = self.stream(row.stream).ok_or(CatalogError::NoSuchStream)?;
            if old.version != command.if_version {
                return Err(CatalogError::Changed);
            }
            row.account.clone_from(&old.account);
            row.region.clone_from(&old.region);
            row.name.clone_from(&old.name);
            row.created_at = old.created_at;
            row.version = old.version + 1;
            row.shards_version = old.shards_version;
        }
        self.check_queue_names(&row)?;
        self.assign_ids(at, &mut row);
        if self
            .stream(row.stream)
            .is_none_or(|old| changes_shard_config(old, &row))
        {
            row.shards_version += 1;
            self.mark_logs_changed(row.stream, effects);
            let logs = row.shards.iter().map(|shard| ResourceId(shard.log));
            effects.catalog_queues.extend(logs);
        }
        effects.catalog_queues.push(ResourceId(row.stream));
        self.mark_queues_changed(row.stream, effects);
        self.adjust_shard_counts(row.stream, false);
        self.streams.insert(row.clone());
        self.adjust_shard_counts(row.stream, true);
        Ok(row)
    }

    /// Clamps the start position of each stream queue in the shard `log` to `end`. Used by `partition::recovery`.
    pub(crate) fn clamp_queue_start_positions(&mut self, log: ResourceId, end: u64) {
        let Some((stream, shard)) = self
            .shard_of(log)
            .map(|(row, shard)| (row.stream, shard.number))
        else {
            return;
        };
        let rows = self.streams.rows.get_mut(&stream).into_iter();
        for queue in rows.flat_map(|row| &mut row.queues) {
            queue
                .starts
                .entry(shard)
                .and_modify(|start| *start = end.min(*start));
        }
    }

    /// Records a restore in each open shard by starting a new epoch at the shard's next position. `ends` maps shard
    /// log IDs to those positions. Used by `partition::recovery`.
    pub(crate) fn start_epoch(&mut self, at: Timestamp, ends: &BTreeMap<u64, u64>) {
        let shards = self
            .streams
            .rows
            .all_mut()
            .values_mut()
            .flat_map(|row| &mut row.shards);
        for shard in shards.filter(|shard| shard.end == 0) {
            shard.start_epoch(at.as_millis(), ends.get(&shard.log).copied().unwrap_or(1));
        }
    }

    fn init_stream(&mut self, at: Timestamp, row: &mut StreamRow) -> Result<(), CatalogError> {
        Name::check([&row.account, &row.region, &row.name])?;
        if self
            .stream_by_name(&row.account, &row.region, &row.name)
            .is_some()
        {
            return Err(CatalogError::StreamExists);
        }
        row.stream = self.next_queue;
        self.next_queue += 1;
        row.version = 1;
        row.shards_version = 0;
        row.created_at = at.as_millis();
        Ok(())
    }

    /// Checks that the names of new queues are unique among all stream queues of the account and region.
    fn check_queue_names(&self, row: &StreamRow) -> Result<(), CatalogError> {
        for queue in row.queues.iter().filter(|queue| queue.queue == 0) {
            let name = Name::new(&row.account, &row.region, &queue.name);
            if queue.name.contains('/')
                || row.queues.iter().filter(|q| q.name == queue.name).count() > 1
            {
                return Err(CatalogError::Unspecified); // gateways already reject such names
            }
            if self.streams.queues_by_name.contains_key(&name) {
                return Err(CatalogError::StreamQueueExists);
            }
        }
        Ok(())
    }

    /// Assigns IDs and timestamps to new shards, queues and consumers.
    fn assign_ids(&mut self, at: Timestamp, row: &mut StreamRow) {
        let opened: BTreeMap<u32, u64> = row
            .shards
            .iter()
            .map(|shard| (shard.number, shard.opened_at))
            .collect();
        for shard in &mut row.shards {
            if shard.log == 0 {
                shard.log = self.next_queue;
                self.next_queue += 1;
            }
            if shard.opened_at == 0 && !shard.pending {
                let parents = [shard.parent, shard.adjacent_parent];
                let parents = parents.iter().flatten().filter_map(|p| opened.get(p));
                let after = parents
                    .max()
                    .map_or(0, |opened| opened.saturating_add(1_000));
                shard.opened_at = at.as_millis().max(after);
            }
            if shard.end != 0 && shard.closed_at == 0 {
                shard.closed_at = at.as_millis();
            }
            row.next_shard = row.next_shard.max(shard.number.saturating_add(1));
        }
        for queue in &mut row.queues {
            if queue.queue == 0 {
                queue.queue = self.next_queue;
                queue.created_at = at.as_millis();
                // The ID after the queue's is reserved for its dead-letter queue.
                self.next_queue += 2;
            }
        }
        for consumer in &mut row.consumers {
            if consumer.created_at == 0 {
                consumer.created_at = at.as_millis();
            }
        }
    }

    /// Removes a stream. The partitions drop the records.
    pub(super) fn drop_stream(
        &mut self,
        stream: u64,
        effects: &mut Effects,
    ) -> Result<(), CatalogError> {
        self.mark_logs_changed(stream, effects);
        self.mark_queues_changed(stream, effects);
        self.adjust_shard_counts(stream, false);
        self.streams
            .remove(stream)
            .ok_or(CatalogError::NoSuchStream)?;
        effects.catalog_queues.push(ResourceId(stream));
        Ok(())
    }

    fn mark_logs_changed(&self, stream: u64, effects: &mut Effects) {
        let shards = self.stream(stream).into_iter().flat_map(|row| &row.shards);
        effects
            .catalog_queues
            .extend(shards.map(|shard| ResourceId(shard.log)));
    }

    /// Marks a stream's queues as changed, so that waiting receivers check whether their queue still exists.
    fn mark_queues_changed(&self, stream: u64, effects: &mut Effects) {
        let queues = self.stream(stream).into_iter().flat_map(|row| &row.queues);
        let numbers = queues.flat_map(|queue| [queue.queue, queue.queue.saturating_add(1)]);
        effects.catalog_queues.extend(numbers.map(ResourceId));
    }

    /// Adds a stream's shards to the resource counts of their partitions, or subtracts them.
    pub(super) fn adjust_shard_counts(&mut self, stream: u64, is_added: bool) {
        let shards = self.streams.rows.get(&stream).map(|row| &row.shards);
        let partitions: Vec<u32> = shards
            .into_iter()
            .flatten()
            .map(|shard| shard.partition)
            .collect();
        self.adjust_resource_counts(&partitions, is_added);
    }
}

/// Whether replacing `old` with `new` changes the configuration of any shard.
fn changes_shard_config(old: &StreamRow, new: &StreamRow) -> bool {
    let shard = |shard: &proto::ShardRow| (shard.log, shard.pending, shard.end != 0);
    let queue = |queue: &StreamQueueRow| {
        let is_read = queue.started_at != 0 && queue.status() != proto::StreamStatus::Deleting;
        let settings = (queue.visibility_timeout_ms, queue.receive_count_max);
        (queue.queue, is_read, settings)
    };
    let (read_before, read_now) = (old.queues.iter().map(queue), new.queues.iter().map(queue));
    (old.retention_hours, old.limited) != (new.retention_hours, new.limited)
        || old.is_closed_feed() != new.is_closed_feed()
        || !read_before
            .filter(|queue| queue.1)
            .eq(read_now.filter(|queue| queue.1))
        || !old
            .shards
            .iter()
            .map(shard)
            .eq(new.shards.iter().map(shard))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::shard_config_of;

    fn t(ms: u64) -> Timestamp {
        Timestamp::from_millis(ms)
    }

    fn shard(number: u32) -> proto::ShardRow {
        proto::ShardRow {
            number,
            partition: 1,
            ..proto::ShardRow::default()
        }
    }

    fn set(
        catalog: &mut Catalog,
        at_ms: u64,
        row: StreamRow,
        if_version: u64,
    ) -> Result<StreamRow, CatalogError> {
        let command = proto::SetStream {
            row: Some(row),
            if_version,
        };
        catalog.set_stream(t(at_ms), command, &mut Effects::default())
    }

    fn orders(catalog: &mut Catalog) -> StreamRow {
        let row = StreamRow {
            account: "000000000000".into(),
            region: "eu-west-3".into(),
            name: "orders".into(),
            retention_hours: 24,
            shards: vec![shard(0), shard(1)],
            ..StreamRow::default()
        };
        set(catalog, 5_000, row, 0).unwrap()
    }

    #[test]
    fn create_stream_assigns_ids_and_rejects_duplicate_name() {
        let mut catalog = Catalog::default();
        let row = orders(&mut catalog);
        assert_eq!((row.stream, row.version, row.shards_version), (1, 1, 1));
        assert_eq!((row.created_at, row.next_shard), (5_000, 2));
        let logs: Vec<_> = row.shards.iter().map(|s| (s.log, s.opened_at)).collect();
        assert_eq!(logs, [(2, 5_000), (3, 5_000)]);
        assert_eq!(catalog.resource_count_in(levada_types::PartitionId(1)), 2);
        let (stream, found) = catalog.shard_of(ResourceId(3)).unwrap();
        assert_eq!((stream.stream, found.number), (1, 1));
        let again = StreamRow {
            account: row.account.clone(),
            region: row.region.clone(),
            name: row.name.clone(),
            ..StreamRow::default()
        };
        assert_eq!(
            set(&mut catalog, 6_000, again, 0),
            Err(CatalogError::StreamExists)
        );
        assert_eq!(catalog.next_queue_id(), ResourceId(4));
        catalog.drop_stream(1, &mut Effects::default()).unwrap();
        assert_eq!(catalog.resource_count_in(levada_types::PartitionId(1)), 0);
        assert!(catalog.shard_of(ResourceId(3)).is_none());
        assert_eq!(orders(&mut catalog).stream, 4, "IDs are never reused");
    }

    #[test]
    fn update_with_stale_version_is_rejected() {
        let mut catalog = Catalog::default();
        let row = orders(&mut catalog);
        let tagged = StreamRow {
            tags: [("a".into(), "b".into())].into(),
            ..row.clone()
        };
        let set_once = set(&mut catalog, 6_000, tagged, row.version).unwrap();
        assert_eq!(
            (set_once.version, set_once.shards_version),
            (2, 1),
            "no shard is affected"
        );
        assert_eq!(
            set(&mut catalog, 7_000, row.clone(), row.version),
            Err(CatalogError::Changed)
        );
        let deleted = StreamRow { stream: 99, ..row };
        assert_eq!(
            set(&mut catalog, 7_000, deleted, 1),
            Err(CatalogError::NoSuchStream)
        );
    }

    #[test]
    fn parent_shard_is_closed_before_its_children_are_opened() {
        let mut catalog = Catalog::default();
        let mut row = orders(&mut catalog);
        let child = |number| proto::ShardRow {
            parent: Some(0),
            pending: true,
            ..shard(number)
        };
        row.shards.extend([child(2), child(3)]);
        let mut row = set(&mut catalog, 5_100, row, 1).unwrap();
        let closed: Vec<_> = row
            .shards
            .iter()
            .map(|s| shard_config_of(&row, s).closed)
            .collect();
        assert_eq!(closed, [true, false, false, false]);
        assert_eq!(row.shards[2].opened_at, 0);
        row.shards[0].end = 17;
        row.shards[2].pending = false;
        row.shards[3].pending = false;
        let row = set(&mut catalog, 5_200, row, 2).unwrap();
        assert_eq!(row.shards[0].closed_at, 5_200);
        assert_eq!(row.shards[2].opened_at, 6_000, "a second after its parent");
        assert_eq!(row.shards_version, 3);
    }

    fn queue(name: &str) -> StreamQueueRow {
        StreamQueueRow {
            name: name.into(),
            visibility_timeout_ms: 30_000,
            ..StreamQueueRow::default()
        }
    }

    #[test]
    fn stream_queue_reserves_a_second_id_for_its_dead_letter_queue() {
        let mut catalog = Catalog::default();
        let mut row = orders(&mut catalog);
        row.queues.extend([queue("a"), queue("b")]);
        let row = set(&mut catalog, 6_000, row, 1).unwrap();
        let created: Vec<_> = row.queues.iter().map(|q| (q.queue, q.created_at)).collect();
        assert_eq!(created, [(4, 6_000), (6, 6_000)]);
        assert_eq!(catalog.next_queue_id(), ResourceId(8));
        for number in [6, 7] {
            let (stream, found) = catalog.stream_queue(number).unwrap();
            assert_eq!((stream.stream, found.queue), (row.stream, 6));
        }
        assert!(catalog.stream_queue(8).is_none());
        let names = |after| -> Vec<&str> {
            let found =
                catalog.stream_queues_after("000000000000", "eu-west-3", after, 9, |_| true);
            found.iter().map(|(_, queue)| queue.name.as_str()).collect()
        };
        assert_eq!((names(None), names(Some("a"))), (vec!["a", "b"], vec!["b"]));
        // Another stream of the account cannot reuse the queue name.
        let other = StreamRow {
            name: "other".into(),
            queues: vec![queue("b")],
            stream: 0,
            ..row.clone()
        };
        let taken = set(&mut catalog, 7_000, other, 0);
        assert_eq!(taken, Err(CatalogError::StreamQueueExists));
        catalog
            .drop_stream(row.stream, &mut Effects::default())
            .unwrap();
        assert!(catalog.stream_queue(6).is_none());
    }

    #[test]
    fn shard_config_omits_stream_queues_until_their_start_is_resolved() {
        let mut catalog = Catalog::default();
        let mut row = orders(&mut catalog);
        row.queues.push(queue("a"));
        let mut row = set(&mut catalog, 6_000, row, 1).unwrap();
        assert_eq!(row.shards_version, 1, "the start is not known yet");
        assert!(shard_config_of(&row, &row.shards[0]).queues.is_empty());
        row.queues[0].started_at = 6_100;
        row.queues[0].starts = [(0, 17)].into();
        let mut row = set(&mut catalog, 6_200, row, 2).unwrap();
        assert_eq!(row.shards_version, 2);
        let from =
            |row: &StreamRow, shard: &proto::ShardRow| shard_config_of(row, shard).queues[0].from;
        assert_eq!(from(&row, &row.shards[0]), 17);
        let later = shard(9);
        assert_eq!(from(&row, &later), 0, "a child begins at its first record");
        row.queues[0].set_status(proto::StreamStatus::Active);
        row.queues[0].tags = [("a".into(), "b".into())].into();
        let mut row = set(&mut catalog, 6_300, row, 3).unwrap();
        assert_eq!(row.shards_version, 2, "no shard is affected");
        row.queues[0].receive_count_max = 3;
        let mut row = set(&mut catalog, 6_400, row, 4).unwrap();
        assert_eq!(row.shards_version, 3);
        row.queues[0].set_status(proto::StreamStatus::Deleting);
        let row = set(&mut catalog, 6_500, row, 5).unwrap();
        assert_eq!(row.shards_version, 4);
        assert!(shard_config_of(&row, &row.shards[0]).queues.is_empty());
    }

    #[test]
    fn streams_are_listed_by_name_within_their_account() {
        let mut catalog = Catalog::default();
        for (account, name) in [("1", "b"), ("1", "a"), ("12", "c"), ("1", "c")] {
            let row = StreamRow {
                account: account.into(),
                region: "r".into(),
                name: name.into(),
                ..StreamRow::default()
            };
            set(&mut catalog, 0, row, 0).unwrap();
        }
        let names = |after, max| -> Vec<&str> {
            let found = catalog.streams_after("1", "r", after, max);
            found.iter().map(|row| row.name.as_str()).collect()
        };
        assert_eq!(names(None, 10), ["a", "b", "c"]);
        assert_eq!(names(Some("a"), 1), ["b"]);
        assert!(names(Some("c"), 10).is_empty());
    }
}
