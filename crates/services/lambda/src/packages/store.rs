//! Reads and writes packages in their account's blob store, which is replicated and on disk.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use levada_broker::{BLOB_CHUNK_BYTES_MAX, BlobStore, Broker, RouteError};
use levada_engine::proto::{BlobCondition, BlobWrite};
use levada_types::AccountId;
use sha2::{Digest as _, Sha256};

use crate::format::new_id;
use crate::model::lookup;

/// A store's name is this prefix and the account.
pub(super) const PREFIX: &str = "lambda:";

/// A package's `CodeSha256`.
pub(crate) fn hash(zip: &[u8]) -> String {
    BASE64_STANDARD.encode(Sha256::digest(zip))
}

async fn find(broker: &Broker, account: AccountId) -> Result<Option<BlobStore>, RouteError> {
    lookup(broker, || {
        broker.blobs().find_store(&format!("{PREFIX}{account}"))
    })
    .await
}

async fn open(broker: &Broker, account: AccountId) -> Result<BlobStore, RouteError> {
    if let Some(store) = find(broker, account).await? {
        return Ok(store);
    }
    match broker
        .blobs()
        .create_store(&format!("{PREFIX}{account}"), account, BTreeMap::new())
        .await?
    {
        Ok(store) => Ok(store),
        // A concurrent upload created the blob store first.
        Err(_) => find(broker, account).await?.ok_or(RouteError::Unavailable),
    }
}

/// Applies one blob write. Returns false, and writes nothing, if the blob `required` does not exist.
async fn write(
    broker: &Broker,
    store: &BlobStore,
    required: Option<&str>,
    write: BlobWrite,
) -> Result<bool, RouteError> {
    let conditions = Vec::from_iter(required.map(BlobCondition::exists));
    Ok(broker
        .blobs()
        .write(store, conditions, vec![write], None)
        .await?
        .failed_condition
        .is_none())
}

pub(crate) async fn put(
    broker: &Broker,
    account: AccountId,
    sha256: &str,
    zip: &Bytes,
) -> Result<(), RouteError> {
    let store = open(broker, account).await?;
    write_package(broker, &store, sha256, zip).await
}

async fn write_package(
    broker: &Broker,
    store: &BlobStore,
    sha256: &str,
    zip: &Bytes,
) -> Result<(), RouteError> {
    let commit = |source: &str| BlobWrite {
        sources: vec![source.to_owned()],
        ..BlobWrite::put(sha256, Bytes::new())
    };
    // An existing package only gets a new version, which restarts the collector's grace period.
    if write(broker, store, Some(sha256), commit(sha256)).await? {
        return Ok(());
    }
    let upload = format!("upload-{}", new_id());
    let mut writes: Vec<_> = zip
        .chunks(BLOB_CHUNK_BYTES_MAX)
        .map(|chunk| BlobWrite::append(&upload, zip.slice_ref(chunk)))
        .collect();
    writes.push(commit(&upload));
    for (index, step) in writes.into_iter().enumerate() {
        // The collector deletes an upload that stalls.
        if !write(broker, store, (index > 0).then_some(upload.as_str()), step).await? {
            return Err(RouteError::Unavailable);
        }
    }
    Ok(())
}

pub(crate) async fn get(
    broker: &Broker,
    account: AccountId,
    sha256: &str,
) -> Result<Option<Bytes>, RouteError> {
    let Some(store) = find(broker, account).await? else {
        return Ok(None);
    };
    let Some(blob) = broker.blobs().get(&store, sha256).await? else {
        return Ok(None);
    };
    let mut zip = Vec::with_capacity(usize::try_from(blob.size()).unwrap_or_default());
    for chunk in blob.chunks {
        // A concurrent upload of the same package can replace the chunks.
        let data = broker
            .blobs()
            .read_chunk(&store, chunk)
            .await?
            .ok_or(RouteError::Unavailable)?;
        zip.extend_from_slice(&data);
    }
    Ok(Some(zip.into()))
}
