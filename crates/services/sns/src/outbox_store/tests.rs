//! Tests the outbox's storage on a single node.

use std::time::Duration;

use levada_node::{Node, NodeOptions};

use super::*;

const KIB: usize = 1024;
const START_TIMEOUT: Duration = Duration::from_secs(60);

fn entry(id: u64, at_ms: u64, text: Vec<u8>) -> OutboxEntry {
    OutboxEntry {
        id,
        at_ms,
        summary: Bytes::from(format!("line {id}")),
        text: text.into(),
    }
}

async fn summaries(store: &OutboxStore<'_>) -> Vec<String> {
    let (mut all, mut after) = (Vec::new(), cursor_at(0));
    loop {
        let page = store.summaries(&after, 7).await.expect("a leader");
        let Some(last) = page.last() else { return all };
        after.clone_from(&last.cursor);
        let texts = page
            .iter()
            .map(|line| String::from_utf8_lossy(&line.summary));
        all.extend(texts.map(String::from));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn full_outbox_evicts_oldest_entries_first() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let node = Node::start(NodeOptions::single_node(dir.path(), 2))
        .await
        .expect("the node starts");
    let ready = tokio::time::timeout(START_TIMEOUT, node.wait_ready()).await;
    assert!(ready.is_ok(), "the node is not ready: {:#?}", node.status());
    let broker = node.broker();
    let store = OutboxStore(&broker);
    let put = async |entry: OutboxEntry| store.put(&entry).await.expect("a leader");
    let get = async |id: u64| store.get(&outbox_id(id)).await.expect("a leader");

    // Reads and eviction succeed before the table exists.
    assert!(summaries(&store).await.is_empty());
    assert_eq!((store.last().await, get(1).await), (Ok(None), None));
    store
        .evict(9)
        .await
        .expect("eviction from a missing table succeeds");

    // A text of several chunks, an empty text, and a repeated put.
    let long: Vec<u8> = (0..700 * KIB).map(|n| (n % 251) as u8).collect();
    put(entry(1, 20, long.clone())).await;
    put(entry(2, 10, Vec::new())).await;
    put(entry(1, 30, b"again".to_vec())).await;
    assert_eq!(summaries(&store).await, ["line 2", "line 1"]);
    let last = store.last().await.expect("a leader");
    assert_eq!(last.expect("a summary").summary, "line 1");
    let (summary, text) = get(1).await.expect("an entry");
    assert!(summary == "line 1" && text == long);
    assert_eq!(get(2).await, Some(("line 2".into(), Bytes::new())));
    assert_eq!(get(3).await, None);
    assert_eq!(store.get("lines").await, Ok(None));

    // Old entries are deleted with their chunks.
    store.evict(20).await.expect("a leader");
    assert_eq!(
        (summaries(&store).await, get(2).await),
        (vec!["line 1".to_owned()], None)
    );

    // After 50 MiB of writes, only the newest entries remain.
    let full = 200;
    for id in 10..10 + full {
        if !store.has_capacity().await.expect("a leader") {
            store.evict(0).await.expect("a leader");
            assert!(store.has_capacity().await.expect("a leader"));
        }
        put(entry(id, 100 + id, vec![7; 256 * KIB])).await;
    }
    let retained = summaries(&store).await;
    assert!(
        (50..130).contains(&retained.len()),
        "{} entries remain",
        retained.len()
    );
    let newest: Vec<String> = (10..10 + full).map(|id| format!("line {id}")).collect();
    assert!(newest.ends_with(&retained), "{retained:?}");
    node.shutdown().await;
}

#[test]
fn summary_keys_sort_by_arrival_time() {
    let name = |at_ms: u64, id: u64| {
        let id = outbox_id(id);
        SummaryKey {
            at_ms,
            id,
            chunks: 2,
        }
        .encode()
    };
    let (early, late) = (name(999, 9), name(1_766_000_000_000, 1));
    assert!(early < late);
    assert!(cursor_at(999) < early && early < cursor_at(1_000));
    let read = SummaryKey::parse(&late).unwrap();
    assert_eq!((read.at_ms, read.chunks), (1_766_000_000_000, 2));
    assert_eq!(read.id, outbox_id(1));
}
