//! Tests the shared store on one node: conditional writes, ordered listing, deletion, and that its table is hidden from
//! users.

use bytes::Bytes;
use levada_broker::{Precondition, PutResult};
use levada_node::NodeOptions;
use levada_types::{AccountId, Region};

use crate::cluster::start_node;

#[tokio::test(flavor = "multi_thread")]
async fn shared_store_supports_conditional_writes_listing_and_deletion() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let node = start_node(NodeOptions::single_node(dir.path(), 2)).await;
    let broker = node.broker();
    let get = async |kind: &str, name: &str| {
        broker
            .shared_store()
            .get(kind, name)
            .await
            .expect("a leader")
    };
    let put = async |kind: &str, name: &str, value: &'static str, precondition: Precondition| {
        let value = Bytes::from_static(value.as_bytes());
        let put = broker
            .shared_store()
            .put(kind, name, value, &precondition)
            .await;
        put.expect("a leader")
    };
    // Reads and deletes succeed before the table exists.
    assert_eq!(get("k", "a").await, None);
    assert_eq!(
        broker.shared_store().list("k", None, 9).await,
        Ok(Vec::new())
    );
    broker
        .shared_store()
        .remove("k", "a")
        .await
        .expect("deleting a missing value succeeds");

    assert_eq!(
        put("k", "a", "1", Precondition::Absent).await,
        PutResult::Done
    );
    assert_eq!(
        put("k", "a", "2", Precondition::Absent).await,
        PutResult::Changed
    );
    let other = Precondition::Value(Bytes::from_static(b"0"));
    assert_eq!(put("k", "a", "2", other).await, PutResult::Changed);
    assert_eq!(get("k", "a").await, Some(Bytes::from_static(b"1")));
    let same = Precondition::Value(Bytes::from_static(b"1"));
    assert_eq!(put("k", "a", "2", same).await, PutResult::Done);
    assert_eq!(put("k", "c", "3", Precondition::Any).await, PutResult::Done);
    assert_eq!(put("k", "b", "4", Precondition::Any).await, PutResult::Done);
    assert_eq!(
        put("l", "a", "5", Precondition::Absent).await,
        PutResult::Done
    );

    let page = broker
        .shared_store()
        .list("k", None, 2)
        .await
        .expect("a leader");
    let names: Vec<&str> = page.iter().map(|(name, _)| name.as_str()).collect();
    assert_eq!(names, ["a", "b"]);
    let page = broker.shared_store().list("k", Some("b"), 2).await;
    let rest = vec![("c".to_owned(), Bytes::from_static(b"3"))];
    assert_eq!(page, Ok(rest));
    broker
        .shared_store()
        .remove("k", "a")
        .await
        .expect("a leader");
    assert_eq!(get("k", "a").await, None);
    assert_eq!(get("l", "a").await, Some(Bytes::from_static(b"5")));

    // The table is hidden from users.
    let region: Region = "shelf".parse().expect("a region");
    let found = broker
        .tables()
        .find(AccountId::DEFAULT, &region, ":shelf")
        .await;
    assert!(found.expect("a leader").is_none());
    assert!(
        broker
            .tables()
            .list(AccountId::DEFAULT, &region, None, 9)
            .is_empty()
    );
    node.shutdown().await;
}
