//! Deletes unused packages and abandoned uploads. Runs on the catalog's leader.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::time::Duration;

use levada_broker::{BlobStore, Broker, RouteError};
use levada_engine::proto::{BlobCondition, BlobWrite, ListBlobs};
use levada_types::AccountId;
use tracing::debug;

use crate::model::function::Function;
use crate::model::layer::LayerVersion;
use crate::model::rows_under;
use crate::model::version::Version;
use crate::packages::store::PREFIX;

const COLLECTION_INTERVAL: Duration = Duration::from_secs(60);
/// The number of consecutive passes for which a blob must be unchanged and unused before it is deleted. They take
/// longer than any request that has uploaded a package but not yet stored a reference to it.
const GRACE_PASSES: u32 = 5;
const PAGE_BLOBS_MAX: u64 = 500;

/// The number of passes for which blobs have been unused, by key and version.
type UnusedPassCounts = BTreeMap<(String, u64), u32>;

pub(crate) async fn run(broker: &Broker) -> Infallible {
    let mut leader_loop = broker.catalog().leader_loop();
    let mut by_store = BTreeMap::<u64, UnusedPassCounts>::new();
    loop {
        tokio::time::sleep(COLLECTION_INTERVAL).await;
        let mut previous = std::mem::take(&mut by_store);
        if !leader_loop.start_iteration() {
            continue;
        }
        for store in broker.blobs().list_stores(PREFIX) {
            match collect(
                broker,
                &store,
                previous.remove(&store.id()).unwrap_or_default(),
            )
            .await
            {
                Ok(unused) => drop(by_store.insert(store.id(), unused)),
                Err(error) => {
                    debug!(%error, store = store.name(), "failed to delete unused deployment packages")
                }
            }
        }
    }
}

async fn collect(
    broker: &Broker,
    store: &BlobStore,
    previous: UnusedPassCounts,
) -> Result<UnusedPassCounts, RouteError> {
    broker.catch_up_catalog().await?;
    let used = used_hashes(broker, store.owner());
    let (mut unused, mut next) = (UnusedPassCounts::new(), Some(String::new()));
    while let Some(from) = next {
        let page = broker
            .blobs()
            .list(
                store,
                ListBlobs {
                    from,
                    count_max: PAGE_BLOBS_MAX,
                    ..ListBlobs::default()
                },
            )
            .await?;
        next = page
            .blobs
            .last()
            .filter(|_| page.is_truncated)
            .map(|last| format!("{}\0", last.key));
        for blob in page.blobs {
            let id = (blob.key, blob.version);
            match previous.get(&id).copied().unwrap_or_default() {
                _ if used.contains(&id.0) => {}
                passes @ ..GRACE_PASSES => {
                    unused.insert(id, passes + 1);
                }
                _ => {
                    let (key, version) = id;
                    let is_unchanged = BlobCondition::version(key.clone(), version);
                    broker
                        .blobs()
                        .write(
                            store,
                            vec![is_unchanged],
                            vec![BlobWrite::delete(key)],
                            None,
                        )
                        .await?;
                }
            }
        }
    }
    Ok(unused)
}

/// The hashes of the packages that an account uses. As on AWS, a function retains the content of a deleted layer.
fn used_hashes(broker: &Broker, account: AccountId) -> BTreeSet<String> {
    let mut used: BTreeSet<_> = rows_under::<LayerVersion>(broker, &account)
        .into_iter()
        .map(|layer| layer.code_sha256)
        .collect();
    let published = rows_under::<Version>(broker, &account)
        .into_iter()
        .map(|version| version.function);
    for function in published.chain(rows_under::<Function>(broker, &account)) {
        used.insert(function.code_sha256);
        used.extend(
            function
                .settings
                .layer_hashes
                .unwrap_or_default()
                .into_values(),
        );
    }
    used
}
