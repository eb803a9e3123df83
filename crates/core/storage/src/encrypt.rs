//! Encrypts the existing plaintext data of a data directory.
//!
//! Encrypted copies are written next to the plaintext stores. After an interruption, the next start uses the plaintext
//! stores unless `node.json` already contains the key, in which case it uses the copies. Used only by `identity`.
//! Plaintext files are deleted, not overwritten, so their data may be recoverable unless the disk itself is encrypted.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::mpsc::channel;
use std::time::{Duration, Instant};

use levada_types::rows::Changes;

use crate::cipher::Cipher;
use crate::disk::{remove_dir, sync_dir};
use crate::log::StateKey;
use crate::{
    BlockError, BlockOptions, BlockStore, CheckpointOptions, CheckpointStore, LogOptions, LogStore,
    Space, private,
};

/// The subdirectory in which the encrypted copies are built.
pub(crate) const WORK_DIR: &str = "encrypting";
/// Bytes of log entries per read.
const LOG_READ_BYTES: usize = 1 << 20;
/// Bytes of blocks that may wait in memory before they are written.
const UNWRITTEN_BYTES_MAX: usize = 64 << 20;
/// Interval between progress log messages.
const PROGRESS_LOG_INTERVAL: Duration = Duration::from_secs(10);
const MIB: u64 = 1 << 20;

/// Creates encrypted copies of a directory's log, blocks and checkpoints.
///
/// Calls `progress` with the percentage of blocks copied, because blocks make up most of a large directory.
pub(crate) fn copy(
    dir: &Path,
    stores: &[PathBuf; 3],
    cipher: &Arc<Cipher>,
    progress: &dyn Fn(usize),
) -> io::Result<()> {
    progress(0);
    clear(dir)?;
    let used = stores
        .iter()
        .map(|store_dir| crate::disk::dir_bytes(store_dir))
        .sum::<io::Result<u64>>()?;
    let free = Space::for_path(dir)?.free_bytes;
    if free < used {
        return Err(io::Error::other(format!(
            "encrypting the existing data requires {} MiB of free disk space, but only {} MiB is available; free up disk space",
            used / MIB,
            free / MIB
        )));
    }
    tracing::info!(mib = used / MIB, dir = %dir.display(), "encrypting the existing data in the data directory");
    private::create_dir_within(dir, WORK_DIR)?;
    let work = dir.join(WORK_DIR);
    let to = |store_dir: &Path| {
        let to = work.join(store_dir.file_name().unwrap_or_default());
        std::fs::create_dir(&to)?;
        Ok::<_, io::Error>(to)
    };
    let [log, blocks, checkpoints] = stores;
    copy_log(log, &to(log)?, cipher)?;
    copy_blocks(blocks, &to(blocks)?, cipher, progress)?;
    copy_checkpoints(checkpoints, &to(checkpoints)?, cipher)?;
    sync_dir(&work)
}

/// Replaces the plaintext stores with their encrypted copies, if there are any. Can be called again after an
/// interruption.
pub(crate) fn install_copies(dir: &Path, stores: &[PathBuf; 3]) -> io::Result<()> {
    let work = dir.join(WORK_DIR);
    if !work.try_exists()? {
        return Ok(());
    }
    for store_dir in stores {
        let encrypted = work.join(store_dir.file_name().unwrap_or_default());
        if encrypted.try_exists()? {
            remove_dir(store_dir)?;
            std::fs::rename(&encrypted, store_dir)?;
            sync_dir(dir)?;
        }
    }
    clear(dir)?;
    tracing::info!(dir = %dir.display(), "the data directory is encrypted");
    Ok(())
}

/// Deletes the work directory and any unused copies in it.
pub(crate) fn clear(dir: &Path) -> io::Result<()> {
    remove_dir(&dir.join(WORK_DIR))
}

fn copy_log(from: &Path, to: &Path, cipher: &Arc<Cipher>) -> io::Result<()> {
    let old = LogOptions {
        prefill_bytes: 0,
        ..LogOptions::default()
    };
    let old = LogStore::open(from, old).map_err(io::Error::other)?;
    let new = LogOptions::with_cipher(Some(cipher.clone()));
    let new = LogStore::open(to, new).map_err(io::Error::other)?;
    let (failed, failures) = channel();
    let done = || {
        let failed = failed.clone();
        let report_error = move |result: io::Result<()>| {
            if let Err(error) = result {
                // The send cannot fail, because the receiver lives until the log is closed.
                let _ = failed.send(error);
            }
        };
        Box::new(report_error)
    };
    for partition in old.partitions() {
        new.purge_through(partition, old.floor(partition).saturating_sub(1));
        for key in (0..=u8::MAX).filter_map(StateKey::new) {
            if let Some(value) = old.state(partition, key) {
                new.put_state(partition, key, value, done());
            }
        }
        let Some((mut next, last)) = old.bounds(partition) else {
            continue;
        };
        while next <= last {
            let entries = old.read(partition, next..last + 1, LOG_READ_BYTES)?;
            next = entries.last().map_or(last, |entry| entry.index) + 1;
            new.append(partition, entries, done());
        }
    }
    // Dropping the log writes and syncs everything that is queued.
    drop(new);
    failures.try_recv().map_or(Ok(()), Err)
}

fn copy_blocks(
    from: &Path,
    to: &Path,
    cipher: &Arc<Cipher>,
    progress: &dyn Fn(usize),
) -> io::Result<()> {
    let old = BlockOptions {
        cache_bytes: 0,
        ..BlockOptions::default()
    };
    let old = BlockStore::open(from, old)?;
    let new = BlockOptions {
        cache_bytes: 0,
        cipher: Some(cipher.clone()),
        ..BlockOptions::default()
    };
    let new = BlockStore::open(to, new)?;
    let partitions = old.partitions().into_iter();
    let ids: Vec<_> = partitions
        .flat_map(|partition| old.ids(partition))
        .collect();
    let mut logged_at = Instant::now();
    for (done, id) in ids.iter().enumerate() {
        match old.read_block(*id) {
            Ok(records) => new.put(*id, records.to_vec()),
            // A later read finds the block missing, and fetches it from a peer if one has it.
            Err(error @ BlockError::Corrupt { .. }) => {
                tracing::warn!(%error, "skipping a damaged block while encrypting the data directory")
            }
            Err(error) => return Err(io::Error::other(error)),
        }
        if new.unwritten_bytes() > UNWRITTEN_BYTES_MAX {
            new.sync_all()?;
        }
        progress((done + 1) * 100 / ids.len());
        if logged_at.elapsed() > PROGRESS_LOG_INTERVAL {
            logged_at = Instant::now();
            tracing::info!(blocks = done + 1, of = ids.len(), "encrypting");
        }
    }
    new.sync_all()
}

fn copy_checkpoints(from: &Path, to: &Path, cipher: &Arc<Cipher>) -> io::Result<()> {
    let old = CheckpointStore::open(from, CheckpointOptions::default())?;
    let new = CheckpointStore::open(to, CheckpointOptions::with_cipher(Some(cipher.clone())))?;
    for partition in old.partitions() {
        if let Some(found) = old.get(partition)? {
            let rows = found.pages.read_rows(|rows| rows.collect())?;
            new.save(
                partition,
                found.meta.clone(),
                &Changes::new(rows, Vec::new()),
                u64::MAX,
            )?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests;
