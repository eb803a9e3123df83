//! Tests of the store's owner on a real node, with explicit times: after a failover, each acknowledged point is read
//! exactly once.

use std::sync::Arc;

use futures::FutureExt as _;
use futures::future::join_all;
use levada_node::{Node, NodeOptions};

use super::rpc::List;
use crate::limits::{DAY, HOUR, MINUTE_MS, RUNS_PER_HOUR_MAX};
use crate::point::Point;
use crate::series::Series;
use crate::store::owner::Owner;
use crate::store::rpc::{Add, Operation, Query, Read, Request, SeriesPoint};

/// The first minute of an arbitrary day.
const START: u64 = 20_000 * DAY;

pub(crate) fn series(name: &str, unit: &str) -> Series {
    Series {
        account: "1".to_owned(),
        region: "r".to_owned(),
        namespace: "app".to_owned(),
        name: name.to_owned(),
        dimensions: vec![("host".to_owned(), "a".to_owned())],
        unit: unit.to_owned(),
    }
}

struct Fixture(
    Node,
    #[expect(dead_code, reason = "removed when dropped")] tempfile::TempDir,
);

impl Fixture {
    async fn start() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let options = NodeOptions::single_node(dir.path(), 2);
        let node = Node::start(options).await.unwrap();
        node.wait_ready().await;
        Self(node, dir)
    }

    /// An owner with no state in memory.
    fn owner(&self) -> Arc<Owner> {
        Arc::new(Owner::new(self.0.broker()))
    }
}

/// Returns whether the write was acknowledged.
async fn put(owner: &Arc<Owner>, name: &str, minute: u64, value: f64) -> bool {
    let points = vec![SeriesPoint {
        series: Some((&series(name, "")).into()),
        minute: START + minute,
        point: Some(Point::from_samples(value, 1.0)),
        second: None,
    }];
    owner
        .add(Add {
            points,
            is_atomic: true,
        })
        .await
        == Ok(Ok(0))
}

async fn compact(owner: &Owner, minute: u64) {
    owner.compact((START + minute) * MINUTE_MS).await.unwrap();
}

async fn sum(owner: &Arc<Owner>, name: &str) -> f64 {
    let queries = vec![Query {
        series: Some((&series(name, "")).into()),
        from_ms: 0,
        to_ms: 2 * START * MINUTE_MS,
        period_secs: 3_600,
        aligns_to_start: true,
    }];
    let operation = Some(Operation::Read(Read { queries }));
    let reply = owner.handle(Request { operation }).await;
    reply.results[0].points.iter().map(|point| point.sum).sum()
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_and_cancelled_writes_lose_no_series() {
    let fixture = Fixture::start().await;
    let owner = fixture.owner();
    let callers = (1..=50).map(|n| {
        let owner = Arc::clone(&owner);
        tokio::spawn(async move {
            put(&owner, &format!("gone {n}"), 0, 0.5).now_or_never();
            put(&owner, &n.to_string(), 0, f64::from(n)).await
        })
    });
    assert!(join_all(callers).await.into_iter().all(Result::unwrap));
    let next = fixture.owner();
    for n in 1..=50 {
        assert_eq!(sum(&next, &n.to_string()).await, f64::from(n));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_owners_never_share_a_series_id() {
    let fixture = Fixture::start().await;
    let (item, other) = (fixture.owner(), fixture.owner());
    for n in 0..20 {
        let (a, b) = (format!("a{n}"), format!("b{n}"));
        let stored = tokio::join!(put(&item, &a, 0, 1.0), put(&other, &b, 0, 2.0));
        assert!(stored.0 || stored.1);
        for owner in [&item, &other, &fixture.owner()] {
            assert_eq!(sum(owner, &a).await, f64::from(stored.0));
            assert_eq!(sum(owner, &b).await, 2.0 * f64::from(stored.1));
        }
    }
    assert_eq!(item.claim_minute(START).await, Ok(true));
    assert_eq!(other.claim_minute(START).await, Ok(false));
}

#[tokio::test(flavor = "multi_thread")]
async fn points_written_during_a_flush_count_once() {
    let fixture = Fixture::start().await;
    let owner = fixture.owner();
    for hour in 1..=3_u32 {
        let minute = u64::from(hour) * HOUR;
        let late = async {
            for _ in 0..20 {
                assert!(put(&owner, "a", minute - 1, 1.0).await);
            }
        };
        tokio::join!(late, compact(&owner, minute + 5));
        for owner in [&owner, &fixture.owner()] {
            assert_eq!(sum(owner, "a").await, f64::from(hour * 20));
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn repeated_flushes_of_late_points_are_merged() {
    let fixture = Fixture::start().await;
    let owner = fixture.owner();
    for iteration in 1..=10_u32 {
        assert!(
            put(&owner, "a", 7, 1.0).await && put(&owner, &iteration.to_string(), 8, 2.0).await
        );
        compact(&owner, u64::from(iteration) * HOUR + 5).await;
        let next = fixture.owner();
        assert_eq!(sum(&next, "a").await, f64::from(iteration));
        assert_eq!(sum(&next, "1").await, 2.0);
        let state = next.lock_journal().await.unwrap().state;
        assert!(state.head().index.runs.len() <= RUNS_PER_HOUR_MAX);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn readers_do_not_wait_for_a_writer() {
    let fixture = Fixture::start().await;
    let owner = fixture.owner();
    assert!(put(&owner, "a", 0, 1.0).await);
    let _writing = owner.lock_journal().await.unwrap();
    let read = tokio::time::timeout(crate::limits::RPC_TIMEOUT, sum(&owner, "a"));
    assert_eq!(read.await, Ok(1.0));
}

#[tokio::test(flavor = "multi_thread")]
async fn points_are_retained_for_a_year() {
    let fixture = Fixture::start().await;
    let owner = fixture.owner();
    assert!(put(&owner, "a", 0, 1.0).await && put(&owner, "a", DAY - 1, 2.0).await);
    compact(&owner, DAY + 5).await;
    assert!(
        put(&owner, "a", HOUR, 4.0).await,
        "after its day was rolled up"
    );
    let mut names_from = 0;
    for day in [2, 14, 15, 16, 63, 64, 364] {
        compact(&fixture.owner(), day * DAY + DAY / 2).await;
        let next = fixture.owner();
        assert_eq!(sum(&next, "a").await, 7.0, "on day {day}");
        let state = next.lock_journal().await.unwrap().state;
        let head = state.head();
        let listed = head.names.list(
            &List {
                account: "1".into(),
                region: "r".into(),
                ..List::default()
            },
            START / DAY + day,
        );
        assert_eq!(listed.len(), usize::from(day <= 14), "on day {day}");
        assert!(head.index.names > names_from, "no old record is needed");
        names_from = head.index.names;
    }
    compact(&fixture.owner(), 367 * DAY).await;
    let last = fixture.owner();
    assert!(put(&last, "a", 367 * DAY, 8.0).await);
    assert_eq!(sum(&last, "a").await, 8.0);
    let state = last.lock_journal().await.unwrap().state;
    assert_eq!(state.head().names.id_of(&series("a", "")), Some(1));
}
