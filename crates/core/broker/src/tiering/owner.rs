//! Prevents a copy of the cluster's data directories, which has the same cluster ID, from writing to its prefix.
//!
//! The *owner record* in the store has a random term and the identity of each member's directory. A node holds the
//! term if the record lists its directory, or if another member holds it, which admits new and moved nodes.
//!
//! A directory that is listed with another mount is either the same volume after a reboot or a clone of it. Its node
//! sets a flag in the record and waits. A running owner clears the flag; otherwise the node takes over.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering::Relaxed;

use bytes::Bytes;
use levada_engine::proto::ValueWrite;
use levada_router::tier::{DirectoryIdentity, StoreError, TierOptions, TierStore, request};
use levada_types::boxed;
use serde::{Deserialize, Serialize};

use super::marker::{self, MARKER_KIND};
use super::timing::REQUEST_TIMEOUT;
use crate::broker::Broker;

/// Consecutive checks, a second apart, that must find a takeover unopposed. An owner checks every ten seconds.
const TAKEOVER_CHECKS: u32 = 30;
/// Maximum size of the owner record, which needs about 120 bytes for each member.
const RECORD_BYTES_MAX: usize = 1 << 20;

#[derive(Serialize, Deserialize)]
struct OwnerRecord {
    /// Never 0. Only `levada tiering adopt` replaces it.
    term: u64,
    /// By node ID.
    directories: BTreeMap<u64, ListedDirectory>,
    is_takeover_requested: bool,
}

/// See [`DirectoryIdentity`].
#[derive(Clone, PartialEq, Serialize, Deserialize)]
struct ListedDirectory {
    inode: String,
    mount: String,
}

impl OwnerRecord {
    fn new(term: u64) -> Self {
        Self {
            term,
            directories: BTreeMap::new(),
            is_takeover_requested: false,
        }
    }
}

/// One check or change of the prefix's owner.
struct Owner<'a> {
    broker: &'a Broker,
    store: &'a dyn TierStore,
    key: String,
    directory: DirectoryIdentity,
}

/// Returns whether this node may write to the prefix; `false` while it waits to take over.
pub(super) async fn check(broker: &Broker, options: &TierOptions) -> Result<bool, String> {
    let mut takeover = broker.state.tiering.takeover_checks.lock().await;
    // An error restarts the wait, because it may also have prevented the owner from responding.
    let checks = takeover.as_mut().map(std::mem::take);
    let owner = Owner::new(broker, options)?;
    let held = broker.state.tiering.owner_term.load(Relaxed);
    let Some(record) = owner.read().await? else {
        // With a marker but no record, the cluster has used the prefix under a release that recorded no owner.
        if held == 0 && owner.directory.was_copied && marker::key(broker).is_some() {
            return Err(owner.not_owner());
        }
        let term = if held == 0 { new_term() } else { held };
        return owner.hold(OwnerRecord::new(term)).await.map(|()| true);
    };
    let listed = record.directories.get(&broker.router.node().0);
    let listed = listed.filter(|listed| listed.inode == owner.directory.inode);
    let is_owner = held == record.term
        || listed.is_some_and(|listed| listed.mount == owner.directory.mount)
        || is_held_by_member(broker, record.term).await;
    if !is_owner {
        broker.state.tiering.owner_term.store(0, Relaxed);
        if listed.is_none() || owner.is_known_copy() {
            return Err(owner.not_owner());
        }
        match (checks, record.is_takeover_requested) {
            (Some(_), false) => {
                owner.set_known_copy(true).await?;
                return Err(owner.not_owner());
            }
            (Some(TAKEOVER_CHECKS..), true) => {}
            (checks, is_requested) => {
                if !is_requested {
                    owner.request_takeover(record).await?;
                }
                *takeover = Some(checks.unwrap_or(0) + 1);
                return Ok(false);
            }
        }
    }
    *takeover = None;
    owner.hold(record).await.map(|()| true)
}

fn new_term() -> u64 {
    rand::random::<u64>().max(1)
}

async fn is_held_by_member(broker: &Broker, term: u64) -> bool {
    let members = broker.members_tiering_status().await;
    let mut statuses = members.into_iter().filter_map(|(_, status)| status);
    statuses.any(|status| status.owner_term == term)
}

impl Broker {
    /// Makes this cluster the owner of its prefix. A previous owner stops writing at its next check.
    ///
    /// # Errors
    /// Tiered storage is not configured, or the store is unavailable or lacks the cluster's marker.
    #[boxed]
    pub async fn adopt_tiering_prefix(&self) -> Result<(), String> {
        let options = self.router.records().tier.options.as_ref();
        let options = options.ok_or_else(|| StoreError::NotConfigured.to_string())?;
        if let Some(key) = marker::key(self) {
            marker::check_marker(&*options.store, &key).await?;
        }
        let mut takeover = self.state.tiering.takeover_checks.lock().await;
        *takeover = None;
        let owner = Owner::new(self, options)?;
        owner.hold(OwnerRecord::new(new_term())).await
    }
}

impl<'a> Owner<'a> {
    fn new(broker: &'a Broker, options: &'a TierOptions) -> Result<Self, String> {
        Ok(Self {
            broker,
            store: &*options.store,
            key: format!("{:016x}/owner", broker.cluster()),
            directory: (options.directory)()
                .map_err(|error| format!("failed to inspect the data directory: {error}"))?,
        })
    }

    fn not_owner(&self) -> String {
        format!(
            "this data directory is a copy of the one that owns {}/{:016x}, so the node neither uploads nor deletes objects. \
             If you moved the cluster and the original will never run again, run `levada tiering adopt`. \
             To run a copy beside the original, create it with `levada recover`",
            self.store.location(),
            self.broker.cluster()
        )
    }

    async fn read(&self) -> Result<Option<OwnerRecord>, String> {
        let get = self.store.get(&self.key, 0..RECORD_BYTES_MAX);
        match request(self.store, ("read", &self.key), REQUEST_TIMEOUT, get).await {
            Ok(bytes) => serde_json::from_slice::<OwnerRecord>(&bytes)
                .ok()
                .filter(|record| record.term != 0)
                .map(Some)
                .ok_or_else(|| {
                    format!(
                        "{}/{} is corrupt; to replace it, run `levada tiering adopt` on the original cluster",
                        self.store.location(),
                        self.key
                    )
                }),
            Err(error) if error.cause == StoreError::NotFound => Ok(None),
            Err(error) => Err(error.to_string()),
        }
    }

    async fn write(&self, record: &OwnerRecord) -> Result<(), String> {
        let bytes = serde_json::to_vec(record).map_err(|error| error.to_string())?;
        let put = self.store.put(&self.key, bytes.into());
        let written = request(self.store, ("write", &self.key), REQUEST_TIMEOUT, put).await;
        written.map_err(|error| error.to_string())
    }

    async fn request_takeover(&self, mut record: OwnerRecord) -> Result<(), String> {
        record.is_takeover_requested = true;
        self.write(&record).await
    }

    /// Holds the record's term, lists this directory and rejects any takeover. If another member's concurrent write
    /// undoes this one, the next check repeats it.
    async fn hold(&self, mut record: OwnerRecord) -> Result<(), String> {
        let router = &self.broker.router;
        // Before the write, so that a member whose takeover request it clears finds that this node holds the term.
        (self.broker.state.tiering.owner_term).store(record.term, Relaxed);
        let directory = ListedDirectory {
            inode: self.directory.inode.clone(),
            mount: self.directory.mount.clone(),
        };
        let previous = record
            .directories
            .insert(router.node().0, directory.clone());
        if std::mem::take(&mut record.is_takeover_requested) || previous != Some(directory) {
            let members: Vec<_> = router.members().all().into_keys().collect();
            let is_member = |id| id == router.node().0 || members.iter().any(|node| node.0 == id);
            record.directories.retain(|id, _| is_member(*id));
            self.write(&record).await?;
        }
        if self.is_known_copy() {
            self.set_known_copy(false).await?;
        }
        Ok(())
    }

    fn copy_flag_name(&self) -> String {
        format!("{:016x}/copy", self.broker.cluster())
    }

    /// Whether a running owner has rejected a takeover. The cluster then never requests one again.
    fn is_known_copy(&self) -> bool {
        (self
            .broker
            .catalog()
            .value(MARKER_KIND, &self.copy_flag_name()))
        .is_some()
    }

    async fn set_known_copy(&self, is_copy: bool) -> Result<(), String> {
        let write = ValueWrite {
            kind: MARKER_KIND.to_owned(),
            name: self.copy_flag_name(),
            value: is_copy.then(|| Bytes::from_static(b"true")),
            if_version: None,
        };
        let cause = match self.broker.catalog().set_values(vec![write]).await {
            Ok(Ok(())) => return Ok(()),
            Ok(Err(_)) => "the catalog is full".to_owned(),
            Err(error) => error.to_string(),
        };
        Err(format!(
            "failed to record the owner of tiered storage in the catalog: {cause}"
        ))
    }
}
