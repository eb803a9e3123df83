//! Applies lifecycle rules, when they change and then every hour.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::time::Duration;

use levada_broker::Broker;
use levada_engine::proto::{BlobCondition, ListBlobs};

use crate::error::{Result, precondition_failed};
use crate::model::event::{Event, EventKind};
use crate::model::keys;
use crate::model::lifecycle::Lifecycle;
use crate::storage::bucket::{Bucket, attribute, first_page_request};
use crate::storage::transaction::Transaction;

const POLL_INTERVAL: Duration = Duration::from_secs(2);
const HOUR_MS: u64 = 3_600_000;

pub(crate) async fn run(broker: &Broker) -> Infallible {
    // The hour and the rules of each bucket's last complete scan.
    let mut scanned = BTreeMap::new();
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        let previous = std::mem::take(&mut scanned);
        for bucket in Bucket::all(broker) {
            let is_leader = || {
                broker
                    .blobs()
                    .list_if_leader(&bucket.store, ListBlobs::default())
                    .is_some()
            };
            let Some(rules) = bucket
                .attribute(attribute::LIFECYCLE)
                .filter(|_| is_leader())
            else {
                continue;
            };
            let scan = (broker.now_ms() / HOUR_MS, rules.to_owned());
            if previous.get(&bucket.store.id()) != Some(&scan)
                && let Err(error) = apply_lifecycle_rules(&bucket).await
            {
                tracing::debug!(
                    bucket = bucket.name(),
                    ?error,
                    "failed to apply lifecycle rules; will retry"
                );
                continue;
            }
            scanned.insert(bucket.store.id(), scan);
        }
    }
}

async fn apply_lifecycle_rules(bucket: &Bucket) -> Result<()> {
    for prefix in [keys::OBJECTS, keys::UPLOADS] {
        let mut cursor = first_page_request(prefix);
        while let Some(blobs) = bucket.scan(&mut cursor).await? {
            // The rules are read after the page, so a removed rule never applies to an object that was written later.
            let bucket = bucket.reload().await?;
            let Some(rules) = bucket.attribute(attribute::LIFECYCLE) else {
                return Ok(());
            };
            let (lifecycle, now_ms) = (Lifecycle::parse(rules)?, bucket.broker.now_ms());
            let mut transaction = Transaction::new(&bucket)?;
            for blob in blobs {
                let key = keys::name(&blob.key);
                if prefix == keys::UPLOADS {
                    let (key, id) = keys::split_upload(&blob.key);
                    if lifecycle
                        .abort_time(key, blob.modified_at)
                        .is_some_and(|at| at <= now_ms)
                    {
                        bucket.abort_upload(key, id).await?;
                    }
                } else if lifecycle
                    .expiration(key, blob.size(), blob.modified_at)
                    .is_some_and(|(at, _)| at <= now_ms)
                {
                    transaction.require(
                        BlobCondition::version(&blob.key, blob.version),
                        precondition_failed(),
                    );
                    transaction.delete_object(Event::new(EventKind::Expiration, key, None, None));
                }
            }
            transaction.commit().await?;
        }
    }
    Ok(())
}
