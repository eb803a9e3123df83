//! The data directory: the identity of its node, and a lock against a second process.
//!
//! A node ID is generated together with its directory, so a node that loses its directory returns as a new node and can
//! never vote under its old ID. `node.json` is written atomically. The lock is an OS lock on the file `LOCK`, held for
//! the lifetime of [`DataDir`], so a crash leaves nothing to clean up.

use std::ffi::OsStr;
use std::fs::{File, TryLockError};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use levada_types::NodeId;
use serde::{Deserialize, Serialize};

use crate::cipher::Cipher;
use crate::disk::{remove_dir, sync_dir, write_atomically};
use crate::log::{self, LogOpenError};
use crate::master::{MasterKeyError, MasterKeys, WrappedKey};
use crate::{encrypt, private, set_aside};

/// The newest format version, in which the checkpoints exist only as pages. A newer one is rejected.
pub const FORMAT_VERSION: u32 = 2;
/// The format version that 0.4.0 can open. A new directory has it too, because it may join a cluster during an upgrade.
const ROLLBACK_FORMAT_VERSION: u32 = 1;
/// A flag in the format version of an encrypted directory. Releases without encryption see a newer format, and reject
/// it.
const ENCRYPTED_FLAG: u32 = 1 << 16;

const NODE_FILE: &str = "node.json";
pub(crate) const LOCK_FILE: &str = "LOCK";
const LOG_DIR: &str = "log";
const BLOCKS_DIR: &str = "blocks";
const CHECKPOINTS_DIR: &str = "checkpoints";
/// The subdirectory for the node's SNS signing key. The server creates it; this module only deletes or quarantines it
/// with the node's other data.
const SIGNING_DIR: &str = "sns";

/// Entries of a data directory that other users must not read.
const PRIVATE_ENTRIES: [&str; 7] = [
    NODE_FILE,
    LOCK_FILE,
    LOG_DIR,
    BLOCKS_DIR,
    CHECKPOINTS_DIR,
    SIGNING_DIR,
    TLS_DIR,
];

/// Why a data directory cannot be used. Each message says what to do.
#[derive(Debug, thiserror::Error)]
pub enum DataDirError {
    /// The operating system reported an error.
    #[error(
        "data directory {path}: {source}; check that it is a directory and is writable by this user"
    )]
    Io {
        /// The affected file or directory.
        path: PathBuf,
        /// The operating system's error.
        source: io::Error,
    },
    /// Another process holds the lock.
    #[error(
        "data directory {path} is in use by another process; stop that process, or use a different data directory"
    )]
    InUse {
        /// The directory.
        path: PathBuf,
    },
    /// The directory is not empty, and is not a Levada data directory.
    #[error(
        "{path} is not a Levada data directory: it is not empty and contains no node.json; specify an empty directory, or restore node.json if it was lost"
    )]
    Foreign {
        /// The directory.
        path: PathBuf,
    },
    /// `node.json` is invalid.
    #[error(
        "{path} is damaged ({reason}); restore it from a backup, or move the data directory aside and restart with an empty one to join as a new node"
    )]
    Damaged {
        /// The file.
        path: PathBuf,
        /// What is wrong with it.
        reason: String,
    },
    /// A newer release wrote the directory.
    #[error(
        "{path} has format version {found}, but this release supports up to {FORMAT_VERSION}; run the Levada release that wrote it, or a newer one"
    )]
    TooNew {
        /// The file.
        path: PathBuf,
        /// The format version in the file.
        found: u32,
    },
    /// The directory is encrypted, and its data key cannot be decrypted.
    #[error("data directory {path}: {source}")]
    Locked {
        /// The directory.
        path: PathBuf,
        /// The master key error, whose message says what to do.
        source: MasterKeyError,
    },
    /// The directory belongs to another cluster.
    #[error(
        "data directory {path} belongs to cluster {found:#018x}, not to cluster {requested:#018x}; use a data directory from the correct cluster, or an empty one"
    )]
    OtherCluster {
        /// The directory.
        path: PathBuf,
        /// The ID of the cluster that the directory belongs to.
        found: u64,
        /// The requested cluster ID.
        requested: u64,
    },
}

/// The contents of `node.json`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeFile {
    /// The directory's format version, and whether the directory is encrypted.
    pub format_version: u32,
    /// The node's id, never zero.
    pub node_id: u64,
    /// The cluster that the node has joined.
    pub cluster_id: Option<u64>,
    /// The last known members, in a format that only the cluster layer reads.
    #[serde(default)]
    pub members: String,
    /// The wrapped data key for the log, blocks and checkpoints, if they are encrypted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub encryption: Option<WrappedKey>,
}

/// Just the version of `node.json`, to check whether the rest can be parsed.
#[derive(Deserialize)]
struct VersionOnly {
    format_version: u32,
}

/// A data directory that this process owns.
#[derive(Debug)]
pub struct DataDir {
    path: PathBuf,
    node: NodeFile,
    cipher: Option<Arc<Cipher>>,
    /// The open lock file. It is never read; closing it releases the lock on the directory.
    _lock: File,
}

impl DataDir {
    /// Locks the directory. If it is missing or empty, initializes it with a new node ID.
    pub fn open(path: &Path) -> Result<Self, DataDirError> {
        let io = |at: &Path| {
            let path = at.to_owned();
            move |source| DataDirError::Io { path, source }
        };
        private::create_dir_all(path).map_err(io(path))?;
        let lock = take_lock(path)?;
        let node = if set_aside::is_in_progress(path, NODE_FILE).map_err(io(path))? {
            finish_quarantine(path)?.0
        } else {
            match read_node_file(path)? {
                Some(node) => node,
                None => create_node(&path.join(NODE_FILE))?,
            }
        };
        // In a used directory, a missing store is evidence of lost data, and the operator may want to move it back.
        if node.cluster_id.is_none() {
            for store_dir in Self::store_dirs(path) {
                private::create_dir(&store_dir).map_err(io(&store_dir))?;
            }
        }
        private::restrict_permissions(path, &PRIVATE_ENTRIES);
        sync_dir(path).map_err(io(path))?;
        Ok(Self {
            path: path.to_owned(),
            node,
            cipher: None,
            _lock: lock,
        })
    }

    /// Unwraps the data key of an encrypted directory. If master keys are given and the directory is not yet encrypted,
    /// encrypts it, which rewrites all of its data. Must be called before any store is opened.
    pub fn unlock(&mut self, keys: Option<&MasterKeys>) -> Result<(), DataDirError> {
        self.unlock_with_progress(keys, &|_| {})
    }

    /// Like [`Self::unlock`], but calls `progress` with a percentage while existing data is being encrypted.
    pub fn unlock_with_progress(
        &mut self,
        keys: Option<&MasterKeys>,
        progress: &dyn Fn(usize),
    ) -> Result<(), DataDirError> {
        let io = |source| DataDirError::Io {
            path: self.path.clone(),
            source,
        };
        let locked = |source| DataDirError::Locked {
            path: self.path.clone(),
            source,
        };
        let stores = Self::store_dirs(&self.path);
        let mut node = self.node.clone();
        let key = match (&node.encryption, keys) {
            (None, None) => return encrypt::clear(&self.path).map_err(io),
            (None, Some(keys)) => {
                let (key, wrapped) = keys.generate().map_err(locked)?;
                let is_new = std::fs::read_dir(&stores[0]).map_err(io)?.next().is_none();
                if !is_new {
                    encrypt::copy(&self.path, &stores, &Arc::new(Cipher::new(&key)), progress)
                        .map_err(io)?;
                }
                node.encryption = Some(wrapped);
                node.format_version |= ENCRYPTED_FLAG;
                key
            }
            (Some(wrapped), keys) => {
                let key = MasterKeys::unwrap(keys, wrapped).map_err(locked)?;
                if let Some(keys) = keys.filter(|keys| keys.current.name() != wrapped.master) {
                    node.encryption = Some(keys.wrap(&key).map_err(locked)?);
                }
                key
            }
        };
        if node != self.node {
            write_node(&self.path.join(NODE_FILE), &node)?;
        }
        encrypt::install_copies(&self.path, &stores).map_err(io)?;
        self.node = node;
        self.cipher = Some(Arc::new(Cipher::new(&key)));
        Ok(())
    }

    /// The cipher for the log, blocks and checkpoints, if they are encrypted.
    pub fn cipher(&self) -> Option<&Arc<Cipher>> {
        self.cipher.as_ref()
    }

    /// Reads a directory's `node.json` without changing or locking anything, even while a node uses it. Returns `None`
    /// if the directory is missing or empty.
    pub fn peek(path: &Path) -> Result<Option<NodeFile>, DataDirError> {
        let started =
            set_aside::is_in_progress(path, NODE_FILE).map_err(|source| DataDirError::Io {
                path: path.to_owned(),
                source,
            })?;
        // While its contents are being quarantined, the directory belongs to no node.
        if started {
            Ok(None)
        } else {
            read_node_file(path)
        }
    }

    /// The subdirectories that [`Self::quarantine`] has created, each with its `node.json`. Those without a readable
    /// `node.json` are skipped.
    pub fn list_quarantined(path: &Path) -> io::Result<Vec<(PathBuf, NodeFile)>> {
        let mut found = Vec::new();
        for entry in std::fs::read_dir(path)? {
            let entry = entry?;
            if set_aside::is_quarantine_dir(&entry.file_name())
                && let Ok(Some(node)) = read_node_file(&entry.path())
            {
                found.push((entry.path(), node));
            }
        }
        found.sort_by(|a, b| a.0.cmp(&b.0));
        Ok(found)
    }

    /// Whether a process uses the directory now.
    pub fn is_in_use(path: &Path) -> bool {
        let lock = File::options().write(true).open(path.join(LOCK_FILE));
        lock.is_ok_and(|lock| matches!(lock.try_lock(), Err(TryLockError::WouldBlock)))
    }

    /// The paths of a directory's log, blocks and checkpoints.
    pub fn store_dirs(path: &Path) -> [PathBuf; 3] {
        [LOG_DIR, BLOCKS_DIR, CHECKPOINTS_DIR].map(|store_dir| path.join(store_dir))
    }

    /// Like [`Self::store_dirs`], but with the encrypted copies of a node that stopped while it was installing them.
    pub fn current_store_dirs(path: &Path, node: &NodeFile) -> [PathBuf; 3] {
        [LOG_DIR, BLOCKS_DIR, CHECKPOINTS_DIR].map(|name| {
            let copy = path.join(encrypt::WORK_DIR).join(name);
            if node.encryption.is_some() && copy.exists() {
                copy
            } else {
                path.join(name)
            }
        })
    }

    /// Fails if the node in `path` has joined a cluster, but has no log. A node creates its log before it joins.
    pub fn require_log(path: &Path, node: &NodeFile) -> Result<(), LogOpenError> {
        let [path, ..] = Self::current_store_dirs(path, node);
        match log::exists(&path) {
            Ok(false) if node.cluster_id.is_some() => Err(LogOpenError::Incomplete {
                path,
                reason: "the directory is missing or contains no log files, although node.json shows that the node has run".to_owned(),
            }),
            Ok(_) => Ok(()),
            Err(source) => Err(LogOpenError::Io { path, source }),
        }
    }

    /// The node's id.
    pub fn node_id(&self) -> NodeId {
        NodeId(self.node.node_id)
    }

    /// The contents of `node.json`.
    pub fn node(&self) -> &NodeFile {
        &self.node
    }

    /// Whether version 0.4.0 must still be able to open the directory.
    pub fn allows_rollback(&self) -> bool {
        self.node.format_version & !ENCRYPTED_FLAG == ROLLBACK_FORMAT_VERSION
    }

    /// Raises the format version, so that earlier versions reject the directory.
    pub fn end_rollback(&mut self) -> Result<(), DataDirError> {
        let mut node = self.node.clone();
        node.format_version = FORMAT_VERSION | (node.format_version & ENCRYPTED_FLAG);
        write_node(&self.path.join(NODE_FILE), &node)?;
        self.node = node;
        Ok(())
    }

    /// Stores the cluster and its members. A directory never changes its cluster.
    pub fn set_cluster(&mut self, cluster_id: u64, members: &str) -> Result<(), DataDirError> {
        if let Some(found) = self.node.cluster_id.filter(|&id| id != cluster_id) {
            return Err(DataDirError::OtherCluster {
                path: self.path.clone(),
                found,
                requested: cluster_id,
            });
        }
        if self.node.cluster_id == Some(cluster_id) && self.node.members == members {
            return Ok(());
        }
        let mut node = self.node.clone();
        node.cluster_id = Some(cluster_id);
        members.clone_into(&mut node.members);
        write_node(&self.path.join(NODE_FILE), &node)?;
        self.node = node;
        Ok(())
    }

    /// Quarantines the node's data: moves all of it into a `damaged-N` subdirectory, and returns that path. The data
    /// directory then belongs to a new node. If the move is interrupted, the next start resumes it.
    pub fn quarantine(self) -> Result<PathBuf, DataDirError> {
        set_aside::start(&self.path, NODE_FILE).map_err(|source| DataDirError::Io {
            path: self.path.clone(),
            source,
        })?;
        finish_quarantine(&self.path).map(|(_, aside)| aside)
    }

    /// Moves the node's data to another directory, which must hold no such data. `node.json` is moved last: until then
    /// the other directory belongs to no node. No store may be open.
    pub fn move_to(self, to: &Path) -> Result<(), DataDirError> {
        let failed = |source| DataDirError::Io {
            path: to.to_owned(),
            source,
        };
        for name in [LOG_DIR, BLOCKS_DIR, CHECKPOINTS_DIR, NODE_FILE] {
            std::fs::rename(self.path.join(name), to.join(name)).map_err(failed)?;
            sync_dir(to).map_err(failed)?;
        }
        Ok(())
    }

    /// Deletes all of the node's data and releases the directory for reuse. `node.json` is deleted last, so after an
    /// interruption the directory still belongs to the node.
    pub fn empty(self) -> Result<(), DataDirError> {
        let failed = |source| DataDirError::Io {
            path: self.path.clone(),
            source,
        };
        encrypt::clear(&self.path).map_err(failed)?;
        for sub in [LOG_DIR, BLOCKS_DIR, CHECKPOINTS_DIR, SIGNING_DIR] {
            remove_dir(&self.path.join(sub)).map_err(failed)?;
        }
        sync_dir(&self.path).map_err(failed)?;
        std::fs::remove_file(self.path.join(NODE_FILE)).map_err(failed)?;
        sync_dir(&self.path).map_err(failed)
    }

    /// The path of the data directory.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// The path of the log's directory.
    pub fn log_path(&self) -> PathBuf {
        self.path.join(LOG_DIR)
    }

    /// The path of the block store's directory.
    pub fn blocks_path(&self) -> PathBuf {
        self.path.join(BLOCKS_DIR)
    }

    /// The path of the checkpoints' directory.
    pub fn checkpoints_path(&self) -> PathBuf {
        self.path.join(CHECKPOINTS_DIR)
    }
}

fn take_lock(path: &Path) -> Result<File, DataDirError> {
    let lock_path = path.join(LOCK_FILE);
    let io = |source| DataDirError::Io {
        path: lock_path.clone(),
        source,
    };
    let lock = File::options()
        .write(true)
        .create(true)
        .truncate(false)
        .open(&lock_path)
        .map_err(io)?;
    match lock.try_lock() {
        Ok(()) => Ok(lock),
        Err(TryLockError::WouldBlock) => Err(DataDirError::InUse {
            path: path.to_owned(),
        }),
        Err(TryLockError::Error(source)) => Err(io(source)),
    }
}

/// The subdirectory for the self-signed certificate of a node that serves TLS. It may be created before the node has an
/// identity.
const TLS_DIR: &str = "tls";

/// Operator credentials, which outlive the node: the cluster's root key and the operator token.
const CREDENTIAL_FILES: [&str; 2] = ["root-key", "operator-token"];

/// Whether a directory entry outlives the node: the lock file, the certificate, operator credentials, or `lost+found`.
fn is_node_independent(name: &OsStr) -> bool {
    name == LOCK_FILE
        || name == TLS_DIR
        || name == "lost+found"
        || CREDENTIAL_FILES.iter().any(|file| name == *file)
}

/// Whether the directory contains anything except entries that outlive the node, leftovers of an interrupted first
/// start, and quarantined data.
fn has_unexpected_entries(path: &Path) -> io::Result<bool> {
    for entry in std::fs::read_dir(path)? {
        let name = entry?.file_name();
        if !is_node_independent(&name) && name != "node.tmp" && !set_aside::is_quarantine_dir(&name)
        {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Reads the directory's `node.json`. Returns `None` if the directory is missing or empty.
fn read_node_file(path: &Path) -> Result<Option<NodeFile>, DataDirError> {
    let io = |path: &Path, source| DataDirError::Io {
        path: path.to_owned(),
        source,
    };
    let node_path = path.join(NODE_FILE);
    match std::fs::read(&node_path) {
        Ok(bytes) => parse(&node_path, &bytes).map(Some),
        Err(e) if e.kind() == io::ErrorKind::NotFound => {
            let exists = path.try_exists().map_err(|e| io(path, e))?;
            if exists && has_unexpected_entries(path).map_err(|e| io(path, e))? {
                return Err(DataDirError::Foreign {
                    path: path.to_owned(),
                });
            }
            Ok(None)
        }
        Err(e) => Err(io(&node_path, e)),
    }
}

/// Completes [`DataDir::quarantine`]. Everything is moved before the directory gets a new `node.json`.
fn finish_quarantine(path: &Path) -> Result<(NodeFile, PathBuf), DataDirError> {
    let failed = |source| DataDirError::Io {
        path: path.to_owned(),
        source,
    };
    let node_path = path.join(NODE_FILE);
    let node = match std::fs::read(&node_path) {
        Ok(bytes) => parse(&node_path, &bytes)?,
        Err(e) if e.kind() == io::ErrorKind::NotFound => {
            set_aside::move_all(path, &is_node_independent).map_err(failed)?;
            create_node(&node_path)?
        }
        Err(e) => return Err(failed(e)),
    };
    let aside = set_aside::end(path).map_err(failed)?;
    tracing::warn!(aside = %aside.display(), "moved the previous contents of the data directory aside");
    Ok((node, aside))
}

/// Writes a `node.json` with a new node id.
fn create_node(path: &Path) -> Result<NodeFile, DataDirError> {
    let node = NodeFile {
        format_version: ROLLBACK_FORMAT_VERSION,
        node_id: rand::random_range(1..=u64::MAX),
        cluster_id: None,
        members: String::new(),
        encryption: None,
    };
    write_node(path, &node)?;
    Ok(node)
}

fn parse(path: &Path, bytes: &[u8]) -> Result<NodeFile, DataDirError> {
    let damaged = |reason: String| DataDirError::Damaged {
        path: path.to_owned(),
        reason,
    };
    let version: VersionOnly = serde_json::from_slice(bytes).map_err(|e| damaged(e.to_string()))?;
    if version.format_version & !ENCRYPTED_FLAG > FORMAT_VERSION {
        return Err(DataDirError::TooNew {
            path: path.to_owned(),
            found: version.format_version,
        });
    }
    let node: NodeFile = serde_json::from_slice(bytes).map_err(|e| damaged(e.to_string()))?;
    if node.format_version == 0 || node.node_id == 0 {
        return Err(damaged(
            "node.json has a format version or node ID of 0, which is invalid".to_owned(),
        ));
    }
    Ok(node)
}

fn write_node(path: &Path, node: &NodeFile) -> Result<(), DataDirError> {
    let io = |source| DataDirError::Io {
        path: path.to_owned(),
        source,
    };
    let mut bytes = serde_json::to_vec_pretty(node).map_err(|e| io(e.into()))?;
    bytes.push(b'\n');
    write_atomically(path, &bytes).map_err(io)
}

#[cfg(test)]
mod tests;
