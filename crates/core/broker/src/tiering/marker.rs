//! Checks that this node is configured with the same object store as the rest of the cluster.
//!
//! The first node with data to upload writes a marker object and records its key in the catalog. A node that cannot read
//! the marker neither uploads nor deletes, so different settings cannot scatter a stream over several buckets.

use bytes::Bytes;
use levada_engine::proto::{CatalogError, ValueWrite};
use levada_router::tier::{StoreError, TierError, TierStore, request};

use super::timing::REQUEST_TIMEOUT;
use crate::broker::Broker;

/// The kind of the catalog value that stores the marker's key. The value is named after the cluster's ID, so a restored
/// cluster writes its own marker.
pub(super) const MARKER_KIND: &str = "tiering-marker";
const MARKER_CONTENT: &[u8] =
    b"This prefix holds stream data of a Levada cluster. Do not delete or modify its objects.\n";

/// The key of the cluster's marker object, if it has one.
pub(super) fn key(broker: &Broker) -> Option<String> {
    let (key, _) = broker
        .catalog()
        .value(MARKER_KIND, &format!("{:016x}", broker.cluster()))?;
    Some(String::from_utf8_lossy(&key).into_owned())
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

pub(super) async fn create_marker(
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
    if broker.catalog().value(MARKER_KIND, cluster).is_some() {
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
    match broker.catalog().set_values(vec![value]).await {
        Ok(Ok(()) | Err(CatalogError::Changed)) => {}
        Ok(Err(_)) => return Err(unrecorded("the catalog is full")),
        Err(error) => return Err(unrecorded(&error.to_string())),
    }
    if broker
        .catalog()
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
pub(super) async fn test_store_access(store: &dyn TierStore, key: &str) -> Result<(), TierError> {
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
