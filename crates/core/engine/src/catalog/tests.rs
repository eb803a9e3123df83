//! Tests of the individual catalog commands.

use levada_types::NodeId;

use super::*;
use crate::proto::{CatalogError, MoveTaskStatus as Status, catalog::Kind};
use crate::snapshot::Rows;
use crate::testing::current_format;

/// A catalog, a clock, and the effects of the last command.
#[derive(Default)]
struct Harness {
    catalog: Catalog,
    at_ms: u64,
    effects: Effects,
}

impl Harness {
    fn apply(&mut self, kind: Kind) -> proto::catalog_outcome::Kind {
        self.effects = Effects::default();
        let at = Timestamp::from_millis(self.at_ms);
        let command = proto::Catalog { kind: Some(kind) };
        self.catalog
            .apply(at, current_format(), command, &mut self.effects)
            .kind
            .unwrap()
    }

    fn row(&mut self, kind: Kind) -> Result<proto::QueueRow, CatalogError> {
        match self.apply(kind) {
            proto::catalog_outcome::Kind::Queue(row) => Ok(row),
            proto::catalog_outcome::Kind::CommandError(error) => {
                Err(CatalogError::try_from(error).unwrap())
            }
            other => panic!("{other:?}"),
        }
    }

    fn task(&mut self, kind: Kind) -> Result<proto::MoveTaskRow, CatalogError> {
        match self.apply(kind) {
            proto::catalog_outcome::Kind::MoveTask(row) => Ok(row),
            proto::catalog_outcome::Kind::CommandError(error) => {
                Err(CatalogError::try_from(error).unwrap())
            }
            other => panic!("{other:?}"),
        }
    }

    fn create(
        &mut self,
        name: &str,
        attributes: &[(&str, &str)],
    ) -> Result<proto::QueueRow, CatalogError> {
        self.row(Kind::CreateQueue(proto::CreateQueue {
            account: "000000000000".into(),
            region: "us-east-1".into(),
            name: name.into(),
            attributes: text(attributes),
            tags: BTreeMap::new(),
            partitions: vec![1, 2],
            reuse_after_ms: None,
        }))
    }

    fn set(
        &mut self,
        queue: u64,
        attributes: &[(&str, &str)],
        if_version: u64,
    ) -> Result<proto::QueueRow, CatalogError> {
        let attributes = text(attributes);
        self.row(Kind::SetQueueAttributes(proto::SetQueueAttributes {
            queue,
            attributes,
            if_version,
        }))
    }

    fn delete(&mut self, queue: u64) {
        let outcome = self.apply(Kind::DeleteQueue(proto::DeleteQueue { queue }));
        assert_eq!(outcome, proto::catalog_outcome::Kind::Done(proto::Done {}));
    }

    fn start(&mut self, source: u64, destination: u64) -> Result<proto::MoveTaskRow, CatalogError> {
        let command = proto::StartMoveTask {
            source,
            destination,
            ..Default::default()
        };
        self.task(Kind::StartMoveTask(command))
    }

    fn update(
        &mut self,
        command: proto::UpdateMoveTask,
    ) -> Result<proto::MoveTaskRow, CatalogError> {
        self.task(Kind::UpdateMoveTask(command))
    }

    /// Restores a catalog from a snapshot of this one, loading the rows in reverse order.
    fn restored(&self) -> Catalog {
        let mut rows = Rows::new(crate::snapshot::Selection::Snapshot);
        self.catalog.encode(&mut rows);
        let mut catalog = Catalog::default();
        for (key, value) in rows.finish().iter().rev() {
            catalog.load(key, value).unwrap();
        }
        catalog
    }
}

fn text(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
    pairs
        .iter()
        .map(|(k, v)| ((*k).into(), (*v).into()))
        .collect()
}

fn report(task: u64, partition: u32, moved: u64, finished: bool) -> proto::UpdateMoveTask {
    proto::UpdateMoveTask {
        task,
        partition,
        moved,
        finished,
        ..Default::default()
    }
}

#[test]
fn create_queue_is_idempotent() {
    let mut harness = Harness::default();
    let row = harness.create("a", &[("DelaySeconds", "5")]).unwrap();
    assert_eq!(harness.effects.catalog_queues, [ResourceId(1)]);
    assert_eq!(
        harness.create("a", &[("DelaySeconds", "5"), ("VisibilityTimeout", "30")]),
        Ok(row.clone())
    );
    assert!(harness.effects.catalog_queues.is_empty(), "nothing changed");
    assert_eq!(harness.create("a", &[]), Ok(row));
    assert_eq!(
        harness.create("a", &[("DelaySeconds", "0")]),
        Err(CatalogError::ExistsWithOtherAttributes)
    );
    assert_eq!(harness.catalog.next_queue_id(), ResourceId(2));
}

#[test]
fn deleted_name_is_reserved_for_a_minute() {
    let mut harness = Harness {
        at_ms: 1_000,
        ..Default::default()
    };
    harness.create("a", &[]).unwrap();
    harness.delete(1);
    let name = ("000000000000", "us-east-1", "a");
    assert_eq!(
        harness.catalog.deleted_at(name.0, name.1, name.2),
        Some(Timestamp::from_millis(1_000))
    );
    assert_eq!(harness.catalog.queue_by_name(name.0, name.1, name.2), None);
    harness.at_ms = 60_999;
    assert_eq!(harness.create("a", &[]), Err(CatalogError::DeletedRecently));
    assert_eq!(harness.restored(), harness.catalog);
    harness.at_ms = 61_000;
    assert_eq!(
        harness.create("a", &[]).unwrap().queue,
        2,
        "IDs are never reused"
    );
    assert_eq!(harness.catalog.deleted_at(name.0, name.1, name.2), None);
}

#[test]
fn reuse_after_ms_shortens_the_name_reservation() {
    let mut harness = Harness::default();
    harness.create("a", &[]).unwrap();
    harness.delete(1);
    let again = proto::CreateQueue {
        account: "000000000000".into(),
        region: "us-east-1".into(),
        name: "a".into(),
        reuse_after_ms: Some(0),
        ..Default::default()
    };
    assert_eq!(harness.row(Kind::CreateQueue(again)).unwrap().queue, 2);
    assert_eq!(harness.restored(), harness.catalog);
}

#[test]
fn setting_an_attribute_to_empty_removes_it() {
    let mut harness = Harness::default();
    harness.create("a", &[("Policy", "{ }")]).unwrap();
    harness.at_ms = 9;
    let row = harness
        .set(1, &[("VisibilityTimeout", "45"), ("Policy", "")], 1)
        .unwrap();
    assert_eq!(row.attributes, text(&[("VisibilityTimeout", "45")]));
    assert_eq!((row.version, row.modified_at, row.created_at), (2, 9, 0));
    assert_eq!(
        harness.set(1, &[("DelaySeconds", "1")], 1),
        Err(CatalogError::Changed)
    );
    harness.at_ms = 10;
    assert_eq!(
        harness.set(1, &[("VisibilityTimeout", "45"), ("FifoQueue", "true")], 0),
        Ok(row)
    );
    assert!(harness.effects.catalog_queues.is_empty(), "nothing changed");
    assert_eq!(harness.set(7, &[], 0), Err(CatalogError::NoSuchQueue));
}

#[test]
fn tagging_beyond_50_tags_is_rejected() {
    let mut harness = Harness::default();
    harness.create("a", &[]).unwrap();
    let tags = (0..50).map(|n| (format!("k{n}"), "v".into())).collect();
    assert_eq!(
        harness
            .row(Kind::TagQueue(proto::TagQueue { queue: 1, tags }))
            .unwrap()
            .tags
            .len(),
        50
    );
    let more = |key: &str| {
        Kind::TagQueue(proto::TagQueue {
            queue: 1,
            tags: text(&[(key, "w")]),
        })
    };
    assert_eq!(harness.row(more("k50")), Err(CatalogError::TooManyTags));
    assert_eq!(harness.row(more("k7")).unwrap().tags["k7"], "w");
    let keys = vec!["k7".into(), "nothing".into()];
    let row = harness
        .row(Kind::UntagQueue(proto::UntagQueue { queue: 1, keys }))
        .unwrap();
    assert_eq!((row.tags.len(), row.version), (49, 1));
}

#[test]
fn second_purge_within_a_minute_is_rejected() {
    let mut harness = Harness {
        at_ms: 5,
        ..Default::default()
    };
    harness.create("a", &[]).unwrap();
    let purge = || Kind::RecordPurge(proto::RecordPurge { queue: 1 });
    assert_eq!(harness.row(purge()).unwrap().purged_at, 5);
    harness.at_ms = 60_004;
    assert_eq!(harness.row(purge()), Err(CatalogError::PurgeInProgress));
    harness.at_ms = 60_005;
    assert_eq!(harness.row(purge()).unwrap().purged_at, 60_005);
}

#[test]
fn queue_listing_filters_by_prefix_and_paginates() {
    let mut harness = Harness::default();
    for name in ["b", "ab", "aa", "ac"] {
        harness.create(name, &[]).unwrap();
    }
    let page = |prefix: &str, after: Option<&str>, max| -> Vec<String> {
        let rows =
            harness
                .catalog
                .queues_by_prefix("000000000000", "us-east-1", prefix, after, max);
        rows.into_iter().map(|row| row.name.clone()).collect()
    };
    assert_eq!(page("", None, 10), ["aa", "ab", "ac", "b"]);
    assert_eq!(page("a", None, 2), ["aa", "ab"]);
    assert_eq!(page("a", Some("ab"), 2), ["ac"]);
    assert_eq!(page("b", Some("a"), 2), ["b"]);
    assert!(page("", Some("b"), 2).is_empty());
    assert!(
        harness
            .catalog
            .queues_by_prefix("000000000001", "us-east-1", "", None, 9)
            .is_empty()
    );
}

#[test]
fn dead_letter_sources_track_policy_changes_and_target_deletion() {
    let mut harness = Harness::default();
    let policy = |name: &str| {
        let arn = format!("arn:aws:sqs:us-east-1:000000000000:{name}");
        format!(r#"{{"deadLetterTargetArn":"{arn}","maxReceiveCount":3}}"#)
    };
    harness.create("dead", &[]).unwrap();
    harness
        .create("a", &[("RedrivePolicy", &policy("dead"))])
        .unwrap();
    harness
        .create("b", &[("RedrivePolicy", &policy("other"))])
        .unwrap();
    let sources = |harness: &Harness, id| -> Vec<u64> {
        harness
            .catalog
            .dead_letter_sources(ResourceId(id))
            .iter()
            .map(|row| row.queue)
            .collect()
    };
    assert_eq!(sources(&harness, 1), [2]);
    harness
        .set(3, &[("RedrivePolicy", &policy("dead"))], 0)
        .unwrap();
    assert_eq!(sources(&harness, 1), [2, 3]);
    harness.set(2, &[("RedrivePolicy", "")], 0).unwrap();
    assert_eq!(sources(&harness, 1), [3]);
    let version = harness.catalog.queue(ResourceId(3)).unwrap().version;
    harness.delete(1);
    assert_eq!(
        harness.effects.catalog_queues,
        [ResourceId(1), ResourceId(3)],
        "the source queue changes too"
    );
    assert_eq!(
        harness.catalog.queue(ResourceId(3)).unwrap().version,
        version + 1
    );
    assert_eq!(harness.restored(), harness.catalog);
}

#[test]
fn move_task_completes_when_every_partition_has_finished() {
    let mut harness = Harness::default();
    harness.create("dead", &[]).unwrap();
    assert_eq!(harness.start(9, 0), Err(CatalogError::NoSuchQueue));
    assert_eq!(harness.start(1, 9), Err(CatalogError::NoSuchQueue));
    let task = harness.start(1, 0).unwrap().task;
    assert_eq!(harness.start(1, 0), Err(CatalogError::TaskActive));
    harness.update(report(task, 1, 5, false)).unwrap();
    harness.update(report(task, 2, 4, true)).unwrap();
    harness.update(report(task, 2, 4, true)).unwrap();
    assert!(!harness.effects.catalog_other, "duplicate report");
    harness.update(report(task, 77, 9, true)).unwrap();
    assert_eq!(harness.catalog.active_move_tasks().len(), 1);
    let row = harness.update(report(task, 1, 6, true)).unwrap();
    assert_eq!((row.status(), row.moved), (Status::Completed, 10));
    assert!(harness.catalog.active_move_tasks().is_empty());
    assert_eq!(harness.restored(), harness.catalog);
}

#[test]
fn cancelled_move_task_ends_only_after_every_partition_has_finished() {
    let mut harness = Harness::default();
    harness.create("dead", &[]).unwrap();
    let task = harness.start(1, 0).unwrap().task;
    let cancel = || proto::UpdateMoveTask {
        task,
        cancel: true,
        ..Default::default()
    };
    assert_eq!(
        harness.update(cancel()).unwrap().status(),
        Status::Cancelling
    );
    assert_eq!(harness.update(cancel()), Err(CatalogError::TaskNotRunning));
    harness.update(report(task, 1, 1, true)).unwrap();
    let row = harness.update(report(task, 2, 1, true)).unwrap();
    assert_eq!((row.status(), row.moved), (Status::Cancelled, 2));
    assert_eq!(
        harness.update(proto::UpdateMoveTask {
            task: 9,
            ..cancel()
        }),
        Err(CatalogError::NoSuchTask)
    );
}

#[test]
fn move_task_fails_if_destination_is_deleted() {
    let mut harness = Harness::default();
    for name in ["dead", "to"] {
        harness.create(name, &[]).unwrap();
    }
    let task = harness.start(1, 2).unwrap().task;
    harness.delete(2);
    let row = harness.catalog.move_task(task).unwrap();
    assert_eq!(
        (row.status(), &*row.failure_reason),
        (Status::Failed, move_tasks::DESTINATION_DELETED)
    );
    harness.delete(1);
    assert_eq!(harness.catalog.move_task(task), None);
    assert_eq!(harness.restored(), harness.catalog);
}

#[test]
fn last_ten_move_tasks_are_retained_newest_first() {
    let mut harness = Harness::default();
    harness.create("dead", &[]).unwrap();
    for _ in 0..12 {
        let task = harness.start(1, 0).unwrap().task;
        harness.update(report(task, 1, 0, true)).unwrap();
        harness.update(report(task, 2, 0, true)).unwrap();
    }
    let stored: Vec<u64> = harness
        .catalog
        .move_tasks(ResourceId(1))
        .iter()
        .map(|row| row.task)
        .collect();
    assert_eq!(stored, [12, 11, 10, 9, 8, 7, 6, 5, 4, 3]);
    assert_eq!(harness.catalog.move_task(2), None);
}

#[test]
fn member_can_be_added_and_removed() {
    let mut harness = Harness::default();
    let member = proto::MemberRow {
        node: 5,
        peer_address: "a:1".into(),
        http_address: "a:2".into(),
        ..proto::MemberRow::default()
    };
    let set = || {
        Kind::SetMember(proto::SetMember {
            member: Some(member.clone()),
        })
    };
    harness.apply(set());
    assert!(harness.effects.catalog_other);
    harness.apply(set());
    assert!(!harness.effects.catalog_other, "nothing changed");
    assert_eq!(harness.catalog.members().collect::<Vec<_>>(), [&member]);
    assert_eq!(harness.restored(), harness.catalog);
    harness.apply(Kind::RemoveMember(proto::RemoveMember { node: 5 }));
    assert_eq!(harness.catalog.member(NodeId(5)), None);
}

#[test]
fn account_queue_count_spans_regions() {
    let mut harness = Harness::default();
    for (account, region) in [("1", "a"), ("1", "b"), ("10", "a"), ("0", "a"), ("2", "a")] {
        let command = proto::CreateQueue {
            account: account.into(),
            region: region.into(),
            name: "q".into(),
            ..Default::default()
        };
        harness.row(Kind::CreateQueue(command)).unwrap();
    }
    let has = |count| harness.catalog.has_queue_count_at_least("1", count);
    assert_eq!([has(2), has(3), has(6)], [true, false, false]);
}
