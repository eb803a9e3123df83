//! The outbox on one node: entries are there once, in order and whole, and the oldest make room.

use bytes::Bytes;
use levada_broker::{Broker, OutboxEntry, outbox_id, outbox_place};
use levada_node::NodeOptions;

use crate::cluster::start_node;

const KIB: usize = 1024;

fn entry(id: u64, at_ms: u64, text: Vec<u8>) -> OutboxEntry {
    OutboxEntry {
        id,
        at_ms,
        about: Bytes::from(format!("line {id}")),
        text: text.into(),
    }
}

async fn lines(broker: &Broker) -> Vec<String> {
    let (mut all, mut after) = (Vec::new(), outbox_place(0));
    loop {
        let page = broker.outbox_lines(&after, 7).await.expect("a leader");
        let Some(last) = page.last() else { return all };
        after.clone_from(&last.place);
        let said = page.iter().map(|line| String::from_utf8_lossy(&line.about));
        all.extend(said.map(String::from));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn entries_are_kept_once_and_within_bounds() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let node = start_node(NodeOptions::alone(dir.path(), 2)).await;
    let broker = node.broker();
    let put = async |entry: OutboxEntry| broker.outbox_put(&entry).await.expect("a leader");
    let get = async |id: u64| broker.outbox_get(&outbox_id(id)).await.expect("a leader");

    // Before its table exists.
    assert!(lines(&broker).await.is_empty());
    assert_eq!((broker.outbox_last().await, get(1).await), (Ok(None), None));
    broker.outbox_make_room(9).await.expect("nothing to do");

    // A text in several pieces, an empty one, and an entry that is put again.
    let long: Vec<u8> = (0..700 * KIB).map(|n| (n % 251) as u8).collect();
    put(entry(1, 20, long.clone())).await;
    put(entry(2, 10, Vec::new())).await;
    put(entry(1, 30, b"again".to_vec())).await;
    assert_eq!(lines(&broker).await, ["line 2", "line 1"]);
    let last = broker.outbox_last().await.expect("a leader");
    assert_eq!(last.expect("a line").about, "line 1");
    let (about, text) = get(1).await.expect("an entry");
    assert!(about == "line 1" && text == long);
    assert_eq!(get(2).await, Some(("line 2".into(), Bytes::new())));
    assert_eq!(get(3).await, None);
    assert_eq!(broker.outbox_get("lines").await, Ok(None));

    // Old entries are removed with their pieces.
    broker.outbox_make_room(20).await.expect("a leader");
    assert_eq!(
        (lines(&broker).await, get(2).await),
        (vec!["line 1".to_owned()], None)
    );

    // 50 MiB go in: the newest stay.
    let full = 200;
    for id in 10..10 + full {
        if !broker.outbox_has_room().await.expect("a leader") {
            broker.outbox_make_room(0).await.expect("a leader");
            assert!(broker.outbox_has_room().await.expect("a leader"));
        }
        put(entry(id, 100 + id, vec![7; 256 * KIB])).await;
    }
    let kept = lines(&broker).await;
    assert!((50..130).contains(&kept.len()), "{} are kept", kept.len());
    let newest: Vec<String> = (10..10 + full).map(|id| format!("line {id}")).collect();
    assert!(newest.ends_with(&kept), "{kept:?}");
    node.shutdown().await;
}
