//! Publishes whose destinations exceed the size of one log entry.

use levada_broker::{Outgoing, PublishError};

use crate::topics::harness::*;

/// Enough destinations to exceed the maximum size of an RPC message, when each adds `SUFFIX_BYTES` bytes.
const DESTINATION_COUNT: usize = 34_000;
const SUFFIX_BYTES: usize = 500;

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn oversized_publish_is_split_for_standard_topics_and_rejected_for_fifo() {
    let (_dir, nodes) = start(3).await;
    let broker = nodes[0].broker();
    for name in ["large.fifo", "large"] {
        let topic = create_topic(&broker, name, &[]).await;
        let queue = create_queue(&broker, name).await;
        subscribe(&broker, &topic, &queue).await;
        let subscribers = broker
            .topics()
            .subscribers(topic.row.topic)
            .expect("the topic");
        let mut destination = destinations(&broker, &subscribers).await.remove(0);
        destination.suffix = vec![b'x'; SUFFIX_BYTES].into();
        let messages = [(1, DESTINATION_COUNT), (2, 0), (3, 1)].map(|(id, count)| Outgoing {
            message_id: [id; 16],
            group: String::new(),
            deduplication: None,
            variants: vec!["message".into()],
            destinations: vec![destination.clone(); count],
            span: None,
        });
        let result = broker.topics().publish(&subscribers.topic, &messages).await;
        let delivered = if topic.is_fifo() {
            assert_eq!(result, Err(PublishError::TooLarge));
            0
        } else {
            let published = result.expect("a leader");
            let ids: Vec<u8> = published.iter().map(|one| one.message_id[0]).collect();
            assert_eq!(ids, [1, 2, 3]);
            DESTINATION_COUNT as u64 + 1
        };
        assert_drained(&nodes, &[]).await;
        assert_eq!(
            broker.queues().counts(&queue).await.expect("counts").ready,
            delivered
        );
    }
    for node in nodes {
        node.shutdown().await;
    }
}
