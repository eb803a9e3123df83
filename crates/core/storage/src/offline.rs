//! Reads the data directory of a stopped node without modifying it, for `levada recover`.
//!
//! Opening the log or the checkpoints writes to their directories, so they are opened from temporary
//! copies. The blocks, which are most of the data, are read in place.

use std::fs::{File, TryLockError};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::disk::RealDisk;
use crate::identity::LOCK_FILE;
use crate::{
    BlockError, BlockId, BlockOptions, BlockRecords, BlockStore, CheckpointOptions,
    CheckpointStore, Cipher, DataDir, DataDirError, LogOpenError, LogOptions, LogStore, MasterKeys,
    NodeFile, WorkMode, private,
};

/// A stopped node's directory. No node can start on it while this value exists.
pub struct OfflineDir {
    /// The directory.
    pub path: PathBuf,
    /// The content of `node.json`.
    pub node: NodeFile,
    cipher: Option<Arc<Cipher>>,
    _lock: Option<File>,
}

/// The stores of an [`OfflineDir`].
pub struct OfflineStores {
    /// A copy of the log.
    pub log: LogStore,
    /// What is missing from the log, if it is incomplete.
    pub log_loss: Option<String>,
    /// A copy of the checkpoints.
    pub checkpoints: CheckpointStore,
    /// The block store, opened in place. It has no writer thread, and is never written to.
    blocks: BlockStore,
}

impl OfflineDir {
    /// Locks the directory and unwraps its key. Fails if a node is running on it.
    pub fn open(path: &Path, keys: Option<&MasterKeys>) -> io::Result<Self> {
        let lock = match File::open(path.join(LOCK_FILE)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            opened => Some(opened?),
        };
        match lock.as_ref().map(File::try_lock_shared) {
            Some(Err(TryLockError::WouldBlock)) => {
                return Err(io::Error::other(
                    "the directory is in use by a running node; stop the node first",
                ));
            }
            Some(Err(TryLockError::Error(error))) => return Err(error),
            Some(Ok(())) | None => {}
        }
        let node = match DataDir::peek(path) {
            Ok(Some(node)) => node,
            Ok(None) | Err(DataDirError::Foreign { .. }) => {
                return Err(io::Error::other(
                    "node.json does not exist; specify the node's data directory",
                ));
            }
            Err(error) => return Err(io::Error::other(error)),
        };
        let cipher =
            MasterKeys::cipher(keys, node.encryption.as_ref()).map_err(io::Error::other)?;
        Ok(Self {
            path: path.to_owned(),
            node,
            cipher,
            _lock: lock,
        })
    }

    /// Copies the log and the checkpoints into `scratch`, and opens the stores. Missing stores count as empty, and an
    /// incomplete log ends before its first missing write.
    pub fn open_stores(&self, scratch: &Path) -> io::Result<OfflineStores> {
        let [log, mut blocks, checkpoints] = DataDir::current_store_dirs(&self.path, &self.node);
        let [log_copy, no_blocks, checkpoints_copy] = DataDir::store_dirs(scratch);
        if !blocks.try_exists()? {
            private::create_dir_all(&no_blocks)?;
            blocks = no_blocks;
        }
        for (from, to) in [(&log, &log_copy), (&checkpoints, &checkpoints_copy)] {
            copy_dir(from, to).map_err(|error| {
                io::Error::other(format!(
                    "failed to copy {} to {}: {error}",
                    from.display(),
                    to.display()
                ))
            })?;
        }
        let log_options = LogOptions {
            prefill_bytes: 0,
            ..LogOptions::with_cipher(self.cipher.clone())
        };
        let block_options = BlockOptions {
            cache_bytes: 0,
            work: WorkMode::Manual,
            ..BlockOptions::with_cipher(self.cipher.clone())
        };
        let open_log = || LogStore::open(&log_copy, log_options.clone());
        let (log, log_loss) =
            match DataDir::require_log(&self.path, &self.node).and_then(|()| open_log()) {
                Err(LogOpenError::Incomplete { reason, .. }) => {
                    crate::log::accept_loss(&log_copy, &RealDisk)?;
                    (open_log(), Some(reason))
                }
                opened => (opened, None),
            };
        let log = log.map_err(|error| match error {
            LogOpenError::Damaged { reason, .. } => io::Error::other(format!(
                "the Raft log is corrupt ({reason}); use another surviving node's data directory, or restore a backup"
            )),
            other => io::Error::other(other),
        })?;
        let checkpoint_options = CheckpointOptions::with_cipher(self.cipher.clone());
        Ok(OfflineStores {
            log,
            log_loss,
            checkpoints: CheckpointStore::open(&checkpoints_copy, checkpoint_options)?,
            blocks: BlockStore::open(&blocks, block_options)?,
        })
    }
}

impl OfflineStores {
    /// Reads and verifies a block.
    pub fn read_block(&self, id: BlockId) -> Result<BlockRecords, BlockError> {
        self.blocks.read_block(id)
    }
}

/// Copies the directory of a log or of checkpoints. If it is missing, the copy is empty.
pub fn copy_dir(from: &Path, to: &Path) -> io::Result<()> {
    private::create_dir_all(to)?;
    if !from.try_exists()? {
        return Ok(());
    }
    for entry in std::fs::read_dir(from)? {
        let entry = entry?;
        let (from, to) = (entry.path(), to.join(entry.file_name()));
        // Skip spare log files (`.reserved`), which hold no entries.
        if from.ends_with("lost+found") || from.extension().is_some_and(|end| end == "reserved") {
            continue;
        }
        if entry.file_type()?.is_dir() {
            copy_dir(&from, &to)?;
        } else {
            // Avoid `std::fs::copy`, which would preserve a read-only file mode.
            io::copy(
                &mut File::open(&from)?,
                &mut private::new_file(&to).create_new(true).open(&to)?,
            )?;
        }
    }
    Ok(())
}
