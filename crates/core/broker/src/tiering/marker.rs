//! Checks that this node is configured with the same object store as the rest of the cluster.
//!
//! The first node with data to upload writes a marker object and records its key in the catalog. A node that cannot read
//! the marker neither uploads nor deletes, so different settings cannot scatter a stream over several buckets.

use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use bytes::Bytes;
use levada_engine::proto::{CatalogError, ValueWrite};
use levada_router::tier::{StoreError, TierError, TierOptions, TierStore, request};
use tokio::time::{Instant, sleep};

use super::owner;
use super::timing::{POLL_INTERVAL, REQUEST_TIMEOUT};
use crate::broker::Broker;

/// The kind of the catalog value that stores the marker's key. The value is named after the cluster's ID, so a restored
/// cluster writes its own marker.
pub(super) const MARKER_KIND: &str = "tiering-marker";
const MARKER_CONTENT: &[u8] =
    b"This prefix holds stream data of a Levada cluster. Do not delete or modify its objects.\n";
/// The interval at which the marker is read again after a successful check.
const MARKER_CHECK_INTERVAL: Duration = Duration::from_secs(10);

pub(super) async fn run(broker: &Broker, options: &TierOptions) {
    let state = &broker.state.tiering;
    // After a restart, the local catalog may not show the marker yet.
    while broker.catch_up_catalog().await.is_err() {
        sleep(POLL_INTERVAL).await;
    }
    let mut probed_at = None;
    loop {
        let result = check(broker, options, &mut probed_at).await;
        let is_store_verified = result == Ok(true);
        probed_at = probed_at.filter(|_| result.is_ok());
        state.is_store_verified.store(is_store_verified, Relaxed);
        state.checks.record(result.err());
        sleep(if is_store_verified {
            MARKER_CHECK_INTERVAL
        } else {
            POLL_INTERVAL
        })
        .await;
    }
}

/// Returns whether this node may upload and delete objects. Only the prefix's owner writes a marker or a probe.
async fn check(
    broker: &Broker,
    options: &TierOptions,
    probed_at: &mut Option<Instant>,
) -> Result<bool, String> {
    let (store, cluster) = (&*options.store, format!("{:016x}", broker.cluster()));
    if let Some(key) = key(broker) {
        check_marker(store, &key).await?;
        return owner::check(broker, options).await;
    }
    let has_data = has_data_to_tier(broker);
    // Without data, the check continues at the usual interval, so that the owner can reject a takeover.
    let is_idle = !has_data && probed_at.is_some_and(|at| at.elapsed() < MARKER_CHECK_INTERVAL);
    if is_idle || !owner::check(broker, options).await? {
        return Ok(false);
    }
    if has_data {
        create_marker(broker, store, &cluster).await?;
    } else if probed_at.replace(Instant::now()).is_none() {
        let key = format!("{cluster}/probe-{}", broker.router.node());
        let probed = test_store_access(store, &key).await;
        probed.map_err(|error| error.to_string())?;
    }
    Ok(false)
}

/// The key of the cluster's marker object, if it has one.
pub(super) fn key(broker: &Broker) -> Option<String> {
    let (key, _) = broker.value(MARKER_KIND, &format!("{:016x}", broker.cluster()))?;
    Some(String::from_utf8_lossy(&key).into_owned())
}

/// Whether the cluster has data to tier. No marker is written before that, so the operator can still change the store.
fn has_data_to_tier(broker: &Broker) -> bool {
    let status = broker.tiering_status();
    status.is_supported && status.local_bytes + status.objects + status.pending_deletes > 0
}

pub(super) async fn check_marker(store: &dyn TierStore, key: &str) -> Result<(), String> {
    read(store, key).await.map_err(|error| match error.cause {
        StoreError::NotFound => format!(
            "{error}. The cluster's objects are in another bucket or prefix: correct tiering.url, or copy them here. \
             If they are lost, create this marker object with any content"
        ),
        _ => error.to_string(),
    })
}

async fn create_marker(
    broker: &Broker,
    store: &dyn TierStore,
    cluster: &str,
) -> Result<(), String> {
    let key = format!("{cluster}/marker-{}", broker.router.node());
    let unrecorded = |cause: &str| {
        format!("failed to record the tiered storage location in the catalog: {cause}")
    };
    // The local catalog may not show an existing marker yet. Catch up first, so that no second marker is written to a
    // different store.
    broker
        .catch_up_catalog()
        .await
        .map_err(|error| unrecorded(&error.to_string()))?;
    if broker.value(MARKER_KIND, cluster).is_some() {
        return Ok(());
    }
    check_existing_objects(broker, store, &key).await?;
    write_marker_object(store, &key)
        .await
        .map_err(|error| error.to_string())?;
    let value = ValueWrite {
        kind: MARKER_KIND.to_owned(),
        name: cluster.to_owned(),
        value: Some(key.clone().into()),
        if_version: Some(0),
    };
    match broker.set_values(vec![value]).await {
        Ok(Ok(()) | Err(CatalogError::Changed)) => {}
        Ok(Err(_)) => return Err(unrecorded("the catalog is full")),
        Err(error) => return Err(unrecorded(&error.to_string())),
    }
    if broker
        .value(MARKER_KIND, cluster)
        .is_some_and(|(winner, _)| winner != key)
    {
        super::delete::delete(store, &key)
            .await
            .map_err(|error| error.to_string())?;
    }
    Ok(())
}

/// Checks that the store has one of the cluster's existing objects, or else a marker that the operator created. A
/// restored or recovered cluster has objects before it has a marker.
async fn check_existing_objects(
    broker: &Broker,
    store: &dyn TierStore,
    marker: &str,
) -> Result<(), String> {
    let mut keys = Vec::new();
    for group in broker.router.local_groups() {
        keys.extend(
            group
                .read(|p| p.tiered_objects().next())
                .map(|object| object.key()),
        );
    }
    for key in &keys {
        match read(store, key).await {
            Err(error) if error.cause == StoreError::NotFound => {}
            result => return result.map_err(|error| error.to_string()),
        }
    }
    if keys.is_empty() {
        return Ok(());
    }
    check_marker(store, marker).await
}

/// Writes, reads and deletes a probe object, to test the store's settings and permissions before there is data to tier.
async fn test_store_access(store: &dyn TierStore, key: &str) -> Result<(), TierError> {
    write_marker_object(store, key).await?;
    read(store, key).await?;
    super::delete::delete(store, key).await
}

async fn write_marker_object(store: &dyn TierStore, key: &str) -> Result<(), TierError> {
    request(
        store,
        ("write", key),
        REQUEST_TIMEOUT,
        store.put(key, Bytes::from_static(MARKER_CONTENT)),
    )
    .await
}

async fn read(store: &dyn TierStore, key: &str) -> Result<(), TierError> {
    request(store, ("read", key), REQUEST_TIMEOUT, store.get(key, 0..1))
        .await
        .map(drop)
}
