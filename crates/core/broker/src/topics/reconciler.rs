//! Completes the deletion of topics, and deletes subscriptions that were never confirmed. It runs on every node but
//! acts only on the catalog's leader, and a new leader resumes unfinished work.

use std::time::Duration;

use levada_engine::proto::CatalogError;
use levada_router::RouteError;
use levada_types::limits::CONFIRMATION_TOKEN_MS;
use levada_types::{Timestamp, boxed};

use crate::broker::Broker;

/// Interval between scans while the catalog does not change. They find expired unconfirmed subscriptions.
const SCAN_INTERVAL: Duration = Duration::from_secs(60);
/// Delay before a failed iteration is retried.
const RETRY_DELAY: Duration = Duration::from_millis(500);
/// Maximum number of unconfirmed subscriptions that one iteration deletes.
const UNCONFIRMED_DELETES_MAX: usize = 256;

/// Cleans up deleted topics and expired unconfirmed subscriptions until the process ends.
#[boxed]
pub async fn run_topic_reconciler(broker: Broker) {
    let mut leader_loop = broker.router.catalog_leader_loop();
    loop {
        let mut delay = SCAN_INTERVAL;
        if leader_loop.start_iteration()
            && let Err(error) = clean_up(&broker).await
        {
            tracing::warn!(%error, "failed to clean up deleted topics and subscriptions; will retry");
            delay = RETRY_DELAY;
        }
        leader_loop.next(delay).await;
    }
}

async fn clean_up(broker: &Broker) -> Result<(), RouteError> {
    let local_catalog = broker.router.catalog();
    let next = || local_catalog.read(|catalog| catalog.topics_being_dropped().next());
    while let Some(topic) = next() {
        match broker.topics().drop_topic(topic).await? {
            // `NoSuchTopic` means that another node has completed the deletion.
            Ok(()) | Err(CatalogError::NoSuchTopic) => {}
            Err(error) => {
                tracing::error!(
                    refusal = ?error,
                    topic,
                    "failed to remove the subscriptions of a deleted topic"
                );
                return Ok(());
            }
        }
    }
    let now_ms = local_catalog.group().now().as_millis();
    let before = Timestamp::from_millis(now_ms.saturating_sub(CONFIRMATION_TOKEN_MS));
    let old: Vec<(u64, u64, u64)> = local_catalog.read(|catalog| {
        let old = catalog.subscriptions_pending_before(before, UNCONFIRMED_DELETES_MAX);
        old.into_iter()
            .map(|row| (row.topic, row.number, row.version))
            .collect()
    });
    for (topic, number, version) in old {
        // A rejection means that the subscription has since been confirmed or deleted.
        let _ = broker.topics().unsubscribe(topic, number, version).await?;
    }
    Ok(())
}
