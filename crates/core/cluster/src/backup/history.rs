//! Backup metadata in the catalog: the last complete backup of each kind, any later incomplete one, and the key of
//! incremental backups.

use bytes::Bytes;
use levada_engine::Catalog;
use levada_engine::proto::{CatalogError, SetValues, ValueWrite, catalog};
use levada_storage::WrappedKey;
use levada_types::boxed;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::operations::{OperationError, Operator};

const CATALOG_VALUE_KIND: &str = "backup";
const BACKUP_KINDS: [Kind; 3] = [Kind::Full, Kind::Incremental, Kind::Continuous];

/// The mode of `levada backup`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Kind {
    /// A self-contained backup.
    Full,
    /// `--incremental`.
    Incremental,
    /// `--continuous`.
    Continuous,
}

impl Kind {
    /// The mode's name in metrics and in the catalog.
    pub fn name(self) -> &'static str {
        match self {
            Self::Full => "full",
            Self::Incremental => "incremental",
            Self::Continuous => "continuous",
        }
    }

    /// The name of the catalog value for this mode's last backup with gaps.
    fn incomplete_name(self) -> String {
        format!("{}/incomplete", self.name())
    }
}

/// The record of a finished backup. It has an age instead of a start time, so that the clock of the host that runs
/// `levada backup` does not matter.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct CompletedBackup {
    /// The backup's mode.
    pub kind: Kind,
    /// The time since the backup started, in milliseconds.
    pub age_ms: u64,
    /// The interval of a continuous backup.
    pub interval_ms: Option<u64>,
    /// The number of tiered objects that the backup lacks.
    #[serde(default)]
    pub gaps: u64,
}

#[derive(Serialize, Deserialize)]
struct StoredBackupRecord {
    /// When the backup started, in milliseconds of cluster time.
    #[serde(rename = "began_ms")]
    started_ms: u64,
    interval_ms: Option<u64>,
    #[serde(default)]
    gaps: u64,
}

impl Operator {
    /// The last complete backup of each kind, followed by any later one with gaps, from the local catalog.
    pub fn last_backups(&self) -> Vec<CompletedBackup> {
        let last = |kind: Kind| {
            let read = |name: &str| self.backup_value::<StoredBackupRecord>(name);
            let (mut complete, mut incomplete) = (read(kind.name()), read(&kind.incomplete_name()));
            // Version 0.4.0 stores both in the first record, and never deletes the second.
            incomplete.take_if(|old| {
                (complete.as_ref()).is_some_and(|new| new.started_ms > old.started_ms)
            });
            let incomplete = complete
                .take_if(|stored| stored.gaps > 0)
                .into_iter()
                .chain(incomplete)
                .last();
            complete
                .into_iter()
                .chain(incomplete)
                .map(move |stored| CompletedBackup {
                    kind,
                    age_ms: self.backup_clock_ms().saturating_sub(stored.started_ms),
                    interval_ms: stored.interval_ms,
                    gaps: stored.gaps,
                })
        };
        BACKUP_KINDS.into_iter().flat_map(last).collect()
    }

    /// Records a backup. One with gaps does not replace the record of the last complete one.
    #[boxed]
    pub async fn record_backup(&self, completion: CompletedBackup) -> Result<(), OperationError> {
        let stored = StoredBackupRecord {
            started_ms: self.backup_clock_ms().saturating_sub(completion.age_ms),
            interval_ms: completion.interval_ms,
            gaps: completion.gaps,
        };
        let (kind, incomplete) = (completion.kind, completion.kind.incomplete_name());
        self.set_backup_values(match completion.gaps {
            0 => vec![
                catalog_value_write(kind.name(), encode(&stored)),
                catalog_value_write(&incomplete, None),
            ],
            _ => vec![catalog_value_write(&incomplete, encode(&stored))],
        })
        .await
    }

    /// Deletes the records of the last backups.
    #[boxed]
    pub async fn clear_backup_history(&self) -> Result<(), OperationError> {
        let names = BACKUP_KINDS.map(|kind| [kind.name().to_owned(), kind.incomplete_name()]);
        let names = names.as_flattened().iter();
        self.set_backup_values(names.map(|name| catalog_value_write(name, None)).collect())
            .await
    }

    /// The wrapped data key of incremental backups for the master key `master`. It is stored in the catalog, and never
    /// accepted from a caller, so that a backup token cannot be used to unwrap other keys.
    pub fn backup_key(&self, master: &str) -> Option<WrappedKey> {
        self.backup_value(&key_name(master))
    }

    /// Stores the data key of incremental backups unless its master key already has one, and returns the stored key.
    #[boxed]
    pub async fn init_backup_key(&self, key: WrappedKey) -> Result<WrappedKey, OperationError> {
        let create = ValueWrite {
            if_version: Some(0),
            ..catalog_value_write(&key_name(&key.master), encode(&key))
        };
        self.set_backup_values(vec![create]).await?;
        self.backup_key(&key.master).ok_or_else(|| {
            OperationError::Rejected("this node's catalog replica is behind; try again".into())
        })
    }

    fn backup_clock_ms(&self) -> u64 {
        self.cluster
            .router
            .replicas()
            .clock()
            .now_or_wall()
            .as_millis()
    }

    fn backup_value<T: DeserializeOwned>(&self, name: &str) -> Option<T> {
        let catalog = self.cluster.router.catalog();
        catalog.read(|catalog| {
            serde_json::from_slice(&catalog.value(CATALOG_VALUE_KIND, name)?.bytes).ok()
        })
    }

    async fn set_backup_values(&self, writes: Vec<ValueWrite>) -> Result<(), OperationError> {
        let router = &self.cluster.router;
        match router
            .change_catalog_without_result(catalog::Kind::SetValues(SetValues { writes }))
            .await?
        {
            Ok(()) | Err(CatalogError::Changed) => Ok(()),
            Err(_) => Err(OperationError::Rejected(
                "the cluster's metadata catalog is full, so the backup cannot be recorded".into(),
            )),
        }
    }
}

/// The changes that delete all backup metadata: a restored cluster has never been backed up.
pub(super) fn backup_metadata_deletions(catalog: &Catalog) -> impl Iterator<Item = catalog::Kind> {
    let values = catalog.values(CATALOG_VALUE_KIND, "", None, usize::MAX);
    values.into_iter().map(|(name, _)| {
        let writes = vec![catalog_value_write(name, None)];
        catalog::Kind::SetValues(SetValues { writes })
    })
}

fn key_name(master: &str) -> String {
    format!("key/{master}")
}

fn encode(value: &impl Serialize) -> Option<Bytes> {
    serde_json::to_vec(value).ok().map(Bytes::from)
}

fn catalog_value_write(name: &str, value: Option<Bytes>) -> ValueWrite {
    ValueWrite {
        kind: CATALOG_VALUE_KIND.to_owned(),
        name: name.to_owned(),
        value,
        if_version: None,
    }
}
