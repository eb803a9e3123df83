//! Packages in the checkpoint table, where releases without blob stores put them. New packages go here only during an
//! upgrade.
//!
//! A version shares the package of `$LATEST` until an update replaces it; that package is then archived under its hash.

use std::collections::BTreeSet;

use bytes::Bytes;
use levada_broker::{Broker, RouteError};
use levada_types::AccountId;

use crate::model::name::ResourceKey;
use crate::model::rows_under;
use crate::model::version::Version;
use crate::packages::store;

/// Maximum size of a legacy package. It is small because the checkpoint table is held in memory.
pub(crate) const BYTES_MAX: usize = 6 * 1024 * 1024;
const CHUNK_BYTES: usize = 256 * 1_024;
const CHUNKS_PER_READ: usize = 4;
/// Maximum number of archived packages per function. The packages of older versions are deleted.
const ARCHIVED_PACKAGES_MAX: usize = 10;

/// The location of a package in the checkpoint table.
pub(crate) struct PackageKey(String);

impl PackageKey {
    pub(crate) fn latest(function: &ResourceKey) -> Self {
        Self(format!("function-code/{function}"))
    }

    pub(crate) fn archived(function: &ResourceKey, sha256: &str) -> Self {
        Self(format!("function-code/{function}/{sha256}"))
    }

    pub(crate) fn layer(layer: &ResourceKey, number: u64) -> Self {
        Self(format!("layer-code/{layer}/{number}"))
    }

    pub(crate) async fn store(&self, broker: &Broker, zip: &Bytes) -> Result<(), RouteError> {
        self.delete(broker).await?;
        for (index, chunk) in zip.chunks(CHUNK_BYTES).enumerate() {
            broker
                .set_checkpoint(&self.0, &format!("{index:04}"), zip.slice_ref(chunk), None)
                .await?;
        }
        Ok(())
    }

    pub(crate) async fn delete(&self, broker: &Broker) -> Result<(), RouteError> {
        broker.remove_checkpoints(&self.0).await
    }

    pub(crate) async fn load(&self, broker: &Broker) -> Result<Bytes, RouteError> {
        let (mut zip, mut after) = (Vec::new(), None);
        loop {
            let chunks = broker
                .checkpoints(&self.0, after.as_deref(), CHUNKS_PER_READ)
                .await?;
            if chunks.is_empty() {
                return Ok(zip.into());
            }
            for (name, chunk) in chunks {
                zip.extend_from_slice(&chunk);
                after = Some(name);
            }
        }
    }

    /// Moves the package, if there is one, to the blob store, which retains it while it is in use.
    pub(crate) async fn migrate(
        &self,
        broker: &Broker,
        account: AccountId,
    ) -> Result<(), RouteError> {
        let zip = self.load(broker).await?;
        if zip.is_empty() {
            return Ok(());
        }
        store::put(broker, account, &store::hash(&zip), &zip).await?;
        self.delete(broker).await
    }
}

/// Archives the package of `$LATEST` before it is replaced, if a published version uses it.
pub(crate) async fn archive_package(broker: &Broker, key: &ResourceKey) -> Result<(), RouteError> {
    let versions: Vec<Version> = rows_under(broker, key);
    let mut seen = BTreeSet::new();
    let newest_first = versions
        .iter()
        .rev()
        .map(|version| &version.function.code_sha256);
    let mut hashes: Vec<_> = newest_first.filter(|hash| seen.insert(*hash)).collect();
    if hashes.is_empty() {
        return Ok(());
    }
    if let Some(evicted) = hashes.get(ARCHIVED_PACKAGES_MAX) {
        PackageKey::archived(key, evicted).delete(broker).await?;
    }
    hashes.truncate(ARCHIVED_PACKAGES_MAX);
    let zip = PackageKey::latest(key).load(broker).await?;
    let sha256 = store::hash(&zip);
    if hashes.contains(&&sha256) {
        PackageKey::archived(key, &sha256)
            .store(broker, &zip)
            .await?;
    }
    Ok(())
}
