//! Opens a machine's stores on its simulated disk.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use levada_node::{StartError, StorePaths, Stores};
use levada_storage::fault::FaultDisk;
use levada_storage::{
    BlockOptions, BlockStore, CheckpointOptions, CheckpointStore, FatalHook, LogOptions, LogStore,
    WorkMode,
};

use super::BULK_LOG_FILE_BYTES;

const LOG_PURGE_BYTES: u64 = 1 << 20;
const LOG_CACHE_BYTES: usize = 64 << 10;
const BLOCK_UNWRITTEN_BYTES: usize = 256 << 10;
const BACKLOG_BLOCKS: usize = 1;
const BLOCK_CACHE_BYTES: usize = 256 << 10;
const SEGMENT_BYTES: u64 = 1 << 20;
const OPEN_SEGMENTS: usize = 2;

pub(super) fn open_stores(
    paths: &StorePaths,
    log_file_bytes: u64,
    disk: &Arc<FaultDisk>,
    omits_changed_page: bool,
    ended: &Arc<AtomicBool>,
) -> Result<Stores, StartError> {
    let damaged = |error: &dyn std::fmt::Display| StartError::Damaged(error.to_string());
    // A directory that was set aside or emptied has no checkpoints yet.
    let fresh = !paths.checkpoints.join("pages").exists();
    if fresh {
        disk.untrack_files();
    }
    let ended = ended.clone();
    let fatal: FatalHook = Arc::new(move |_reason| ended.store(true, Ordering::Relaxed));
    let log = LogOptions {
        file_bytes: log_file_bytes,
        purge_threshold_bytes: LOG_PURGE_BYTES,
        prefill_bytes: 0,
        cache_bytes: LOG_CACHE_BYTES,
        fatal: fatal.clone(),
        disk: disk.clone(),
        work: WorkMode::Manual,
        cipher: paths.cipher.clone(),
    };
    let log = LogStore::open(&paths.log, log).map_err(|e| damaged(&e))?;
    let blocks = BlockOptions {
        unwritten_bytes: BLOCK_UNWRITTEN_BYTES,
        backlog_threshold_blocks: BACKLOG_BLOCKS,
        cache_bytes: BLOCK_CACHE_BYTES,
        segment_bytes: SEGMENT_BYTES,
        // The delay is measured in real time, which a seed cannot reproduce, so only the extremes are used.
        compaction_delay: if log_file_bytes == BULK_LOG_FILE_BYTES {
            std::time::Duration::MAX
        } else {
            std::time::Duration::ZERO
        },
        open_files_max: OPEN_SEGMENTS,
        fatal,
        disk: disk.clone(),
        work: WorkMode::Manual,
        cipher: paths.cipher.clone(),
    };
    let blocks = BlockStore::open(&paths.blocks, blocks).map_err(|e| damaged(&e))?;
    let checkpoints = CheckpointOptions {
        disk: disk.clone(),
        cipher: paths.cipher.clone(),
        omits_changed_page,
    };
    let checkpoints =
        CheckpointStore::open(&paths.checkpoints, checkpoints).map_err(|e| damaged(&e))?;
    Ok(Stores {
        log: Arc::new(log),
        blocks: Arc::new(blocks),
        checkpoints: Arc::new(checkpoints),
    })
}
