//! Adds backups to a set.
//!
//! The writer's state is only a cache of the newest manifest, plus the progress of the backup that follows it. That
//! progress survives an error, so a retry does not upload the same payloads again.

mod capture;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use levada_storage::{Cipher, MasterKeys};

use super::chain::{self, PartitionState};
use super::client::{self, NodeClient};
use super::encryption;
use super::full::{FullBackupStore, write_markers};
use super::manifest::{Blob, Chain, ChainLink, Manifest, ROWS_FORMAT_VERSION, SET_FORMAT_VERSION};
use super::packs::{PackUsage, Packs};
use super::protocol::StartResponse;
use super::set::{BackupSet, Store, pack_name};
use crate::backup::BackupError;
use crate::backup::payloads::PayloadId;

/// The default number of backups to retain: one hour's worth at the default interval.
const RETAINED_BACKUPS_DEFAULT: u32 = 240;
/// Maximum number of attempts for a backup that restarts because of another writer, damage or a change of the cluster.
const BACKUP_ATTEMPTS_MAX: usize = 5;

/// A writer's settings.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// The number of backups to retain; by default the set's previous setting.
    pub keep: Option<u32>,
    /// The size of the cache of the partitions' previous states. An uncached state is downloaded when it changes.
    pub cache_bytes: usize,
    /// Download and check every pack before the first backup.
    pub verify: bool,
    /// The operator's key, which encrypts the backups instead of the node's master key.
    pub key: Option<MasterKeys>,
    /// Whether a backup without encryption may contain secrets.
    pub allows_plaintext_secrets: bool,
    /// Whether to write a full backup. The destination must be empty.
    pub is_full: bool,
}

/// The source, destination and output of a backup.
#[derive(Clone, Copy)]
pub struct Context<'a> {
    /// The node to back up from.
    pub node: &'a dyn NodeClient,
    /// The destination.
    pub store: &'a dyn Store,
    /// Receives frequent progress messages.
    pub progress: &'a dyn Fn(&str),
    /// Receives problems that do not fail the backup.
    pub warn: &'a dyn Fn(&str),
}

impl Context<'_> {
    fn set(&self) -> BackupSet<'_> {
        BackupSet(self.store)
    }

    /// Logs a warning if `error` reports a damaged object, which the new backup will not use. Returns any other error.
    fn warn_if_damaged(&self, error: BackupError) -> Result<(), BackupError> {
        let BackupError::Damaged { path, reason } = error else {
            return Err(error);
        };
        (self.warn)(&format!(
            "{}: {reason}; backups that need it cannot be restored, and the next backup will not use it",
            path.display()
        ));
        Ok(())
    }
}

/// A backup that was written.
#[derive(Clone, Copy, Debug)]
pub struct Summary {
    /// The backup's ID in the backup set.
    pub id: u64,
    /// The number of partitions.
    pub partitions: usize,
    /// The total size of the packs that the backup references.
    pub bytes: u64,
    /// The number of bytes that the backup uploaded.
    pub uploaded_bytes: u64,
    /// The number of tiered objects that could not be read.
    pub gaps: u64,
}

/// Writes the backups of one set.
#[derive(Default)]
pub struct Writer {
    options: Options,
    /// The manifest of the previous backup, on which the next one builds. It has no partitions if none can be reused.
    base: Manifest,
    packs: Packs,
    partitions: BTreeMap<u32, TrackedPartition>,
    /// The packs in the store at the last listing.
    pack_listing: BTreeMap<String, u64>,
    /// The packs that this backup rewrites.
    packs_being_compacted: BTreeSet<u64>,
    /// Whether this writer has stored pages.
    has_pages: bool,
}

#[derive(Default)]
struct TrackedPartition {
    chain: Chain,
    /// Whether damaged deltas were removed from the chain, so that its state is older than its applied index.
    is_truncated: bool,
    /// The encoded partition state after applying all deltas, if it fits in the cache.
    cached: Option<Bytes>,
    /// The bytes that the partition references in each pack; absent until the chain has been read.
    usage: Option<PackUsage>,
    /// Payloads that an unfinished attempt has already copied, so that a retry skips them.
    copied_payloads: BTreeMap<PayloadId, Blob>,
}

impl Writer {
    /// A writer that has not read the set yet.
    pub fn new(options: Options) -> Self {
        Self {
            options,
            ..Self::default()
        }
    }

    /// Adds a backup that contains every write acknowledged before the call. `started_ms` is the time of the call.
    pub fn back_up(&mut self, cx: &Context<'_>, started_ms: u64) -> Result<Summary, BackupError> {
        let store = if self.options.is_full {
            &FullBackupStore(cx.store)
        } else {
            cx.store
        };
        let cx = &Context { store, ..*cx };
        let mut reason = "";
        for _ in 0..BACKUP_ATTEMPTS_MAX {
            reason =
                "another backup command is writing to the same destination; stop one of the two";
            match self.try_back_up(cx, started_ms) {
                Ok(Some(summary)) => return Ok(summary),
                Ok(None) => {}
                Err(error) if !self.packs.discard_damaged_packs() => return Err(error),
                // Another writer has completed a backup, and deleted packs that this attempt was using.
                Err(_) if self.is_superseded(cx) => {}
                Err(error) => {
                    reason = "too many objects are damaged; check the store, then run the backup with --verify";
                    cx.warn_if_damaged(error)?;
                }
            }
        }
        let location = cx.store.location();
        Err(BackupError::Failed(format!(
            "failed to back up to {}: {reason}",
            location.display()
        )))
    }

    /// Deletes a batch of expired objects after a backup. Returns whether more remain.
    pub fn collect_garbage(&mut self, store: &dyn Store) -> Result<bool, BackupError> {
        match BackupSet(store).collect_garbage(&self.base, &mut self.pack_listing) {
            // The oldest manifest is unreadable. Garbage collection resumes once that backup has expired.
            Err(BackupError::Damaged { .. }) => Ok(false),
            other => other,
        }
    }

    fn is_superseded(&self, cx: &Context<'_>) -> bool {
        cx.set()
            .backup_ids()
            .is_ok_and(|ids| ids.last() > Some(&self.base.id))
    }

    fn allows_secrets(&self) -> bool {
        self.options.key.is_some() || self.options.allows_plaintext_secrets
    }

    fn start(&self, cx: &Context<'_>) -> Result<StartResponse, BackupError> {
        let started = client::start(cx.node, self.allows_secrets())?;
        if !self.allows_secrets() && started.encryption.is_none() && !started.checks_secrets {
            return Err(BackupError::unchecked_secrets());
        }
        Ok(started)
    }

    /// Makes one attempt at a backup. Returns `None` if the backup must start over.
    fn try_back_up(
        &mut self,
        cx: &Context<'_>,
        started_ms: u64,
    ) -> Result<Option<Summary>, BackupError> {
        let mut started = self.start(cx)?;
        self.load_base_manifest(cx, &started)?;
        self.pack_listing = cx.set().packs()?;
        let damage = self.packs.check_listing(cx.set(), &self.pack_listing);
        if !damage.is_empty() && self.is_superseded(cx) {
            return Ok(None);
        }
        damage
            .into_iter()
            .try_for_each(|error| cx.warn_if_damaged(error))?;
        self.packs.discard_damaged_packs();
        if self.options.verify {
            // Verification is slow, so the backup starts over afterwards from what is then the newest manifest.
            self.verify(cx)?;
            self.options.verify = false;
            return Ok(None);
        }
        if self.read_chains(cx)? {
            // The backup session may have expired during the downloads, so start a new one.
            started = self.start(cx)?;
            cx.set().check_owner(self.base.cluster, started.cluster)?;
        }
        self.packs_being_compacted = self.packs.packs_to_compact(&self.usage());
        let run = started.run;
        let captured = self.capture_all(cx, started);
        if !matches!(captured, Ok(true)) {
            client::abort(cx.node, run);
            return captured.map(|_| None);
        }
        self.commit(cx, started_ms)
    }

    /// Makes the set's newest backup the base on which the next one builds.
    fn load_base_manifest(
        &mut self,
        cx: &Context<'_>,
        started: &StartResponse,
    ) -> Result<(), BackupError> {
        let set = cx.set();
        let ids = set.backup_ids()?;
        let mut base = Manifest {
            cluster: started.cluster,
            oldest: 1,
            ..Manifest::default()
        };
        for id in ids.iter().rev() {
            match set.manifest(*id) {
                Ok(manifest) => {
                    base = manifest;
                    break;
                }
                Err(error) => cx.warn_if_damaged(error)?,
            }
        }
        set.check_owner(base.cluster, started.cluster)?;
        if self.options.is_full && !ids.is_empty() {
            return Err(BackupError::NotEmpty(cx.store.location()));
        }
        if !self.options.is_full && (self.base.cluster != started.cluster || base.id == 0) {
            set.create_or_check_owner(started.cluster)?;
        }
        base.last_complete = Some(set.last_complete(&base)?);
        let operator_key = self.options.key.as_ref();
        let (key, wrapped) =
            encryption::data_key(operator_key, started, [&base, &self.base])?.unzip();
        if wrapped.is_none() && base.key().is_some() {
            return Err(set.incompatible(
                "is encrypted, but the node has no master key; specify the backup key with --key-file, or back up through a node that has one",
            ));
        }
        let newest = ids.last().copied().unwrap_or(0);
        if base.id != newest || base.key() != wrapped {
            // Only the newest backup's packs may be reused, and only under the same key.
            base.id = newest;
            base.packs.clear();
            base.partitions.clear();
            (base.master_key, base.wrapped_key) =
                wrapped.map(|w| (w.master, w.key)).unwrap_or_default();
        }
        if base != self.base {
            self.packs.reset(
                base.packs.clone(),
                key.map(|key| Arc::new(Cipher::new(&key))),
            );
            let mut previous = std::mem::take(&mut self.partitions);
            for (number, chain) in (0..).zip(base.partitions.iter().cloned()) {
                let unchanged = previous
                    .remove(&number)
                    .filter(|tracked| tracked.chain == chain);
                self.partitions.insert(
                    number,
                    unchanged.unwrap_or(TrackedPartition {
                        chain,
                        ..TrackedPartition::default()
                    }),
                );
            }
            self.base = base;
        }
        self.packs.backup = newest + 1;
        Ok(())
    }

    fn verify(&mut self, cx: &Context<'_>) -> Result<(), BackupError> {
        for (done, (id, pack)) in self.packs.stored.iter().enumerate() {
            (cx.progress)(&format!(
                "verifying object {} of {}",
                done + 1,
                self.packs.stored.len()
            ));
            if let Err(error) = self.packs.verify(cx.set(), *id, pack) {
                // Another writer may have deleted the pack as garbage.
                let was_collected = self.is_superseded(cx)
                    && !cx.set().packs()?.contains_key(&pack_name(*id, pack));
                if !was_collected {
                    cx.warn_if_damaged(error)?;
                }
            }
        }
        self.packs.discard_damaged_packs();
        Ok(())
    }

    /// Truncates each delta chain at the first delta whose pack is missing, and downloads the chains whose pack usage
    /// is unknown. Returns whether it downloaded any.
    fn read_chains(&mut self, cx: &Context<'_>) -> Result<bool, BackupError> {
        let mut unread = Vec::new();
        for (number, tracked) in &mut self.partitions {
            let is_lost = |link: &ChainLink| {
                link.blobs
                    .iter()
                    .any(|blob| !self.packs.contains(blob.pack))
            };
            if let Some(intact) = tracked.chain.links.iter().position(is_lost) {
                tracked.chain.links.truncate(intact);
                (tracked.is_truncated, tracked.cached, tracked.usage) = (true, None, None);
            }
            if tracked.usage.is_none() {
                unread.push((*number, tracked.chain.links.clone()));
            }
        }
        for (number, links) in &unread {
            (cx.progress)(&format!(
                "reading partition {number} of the previous backup"
            ));
            let bytes = chain::load(cx.set(), &self.packs, links)?;
            let usage = PartitionState::parse(bytes.clone())?.0.usage(links);
            self.cache_state(*number, bytes).usage = Some(usage);
        }
        Ok(!unread.is_empty())
    }

    fn cache_state(&mut self, partition: u32, state: Bytes) -> &mut TrackedPartition {
        let others = self
            .partitions
            .iter()
            .filter(|(number, _)| **number != partition);
        let used: usize = others
            .filter_map(|(_, tracked)| tracked.cached.as_ref())
            .map(Bytes::len)
            .sum();
        let tracked = self.partitions.entry(partition).or_default();
        tracked.cached = (used + state.len() <= self.options.cache_bytes).then_some(state);
        tracked
    }

    fn usage(&self) -> PackUsage {
        let mut total = PackUsage::new();
        for (pack, bytes) in self
            .partitions
            .values()
            .flat_map(|tracked| tracked.usage.iter().flatten())
        {
            *total.entry(*pack).or_default() += bytes;
        }
        total
    }

    fn commit(
        &mut self,
        cx: &Context<'_>,
        started_ms: u64,
    ) -> Result<Option<Summary>, BackupError> {
        self.packs.flush(cx.set())?;
        let usage = self.usage();
        self.packs.stored.retain(|id, _| usage.contains_key(id));
        let inherited = Some(self.base.keep).filter(|keep| *keep > 0);
        let keep = self
            .options
            .keep
            .or(inherited)
            .unwrap_or(RETAINED_BACKUPS_DEFAULT)
            .max(1);
        let id = self.base.id + 1;
        let is_complete = self
            .partitions
            .values()
            .all(|tracked| tracked.chain.gaps == 0);
        let manifest = Manifest {
            format: self.base.format.max(if self.has_pages {
                SET_FORMAT_VERSION
            } else {
                ROWS_FORMAT_VERSION
            }),
            cluster: self.base.cluster,
            id,
            oldest: self.base.oldest.max((id + 1).saturating_sub(keep.into())),
            keep,
            started_ms,
            master_key: self.base.master_key.clone(),
            wrapped_key: self.base.wrapped_key.clone(),
            partitions: self
                .partitions
                .values()
                .map(|tracked| tracked.chain.clone())
                .collect(),
            packs: self.packs.stored.clone(),
            is_cut: true,
            last_complete: is_complete.then_some(id).or(self.base.last_complete),
        };
        // Committing expires older backups, so first check that none of this backup's packs has disappeared meanwhile.
        self.pack_listing = cx.set().packs()?;
        if let Some(error) = self.packs.check_listing(cx.set(), &self.pack_listing).pop() {
            return Err(error);
        }
        if self.options.is_full {
            write_markers(cx.set(), &manifest)?;
        }
        if !cx.set().commit(&manifest)? {
            return Ok(None);
        }
        let summary = Summary {
            id,
            partitions: manifest.partitions.len(),
            bytes: manifest.stored_bytes(),
            gaps: manifest.gaps(),
            uploaded_bytes: std::mem::take(&mut self.packs.uploaded_bytes)
                + manifest.to_bytes().len() as u64,
        };
        self.base = manifest;
        Ok(Some(summary))
    }
}
