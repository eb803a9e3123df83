//! Checks a data directory offline, for `levada doctor`. The stored data is never modified: the log and the checkpoints
//! cannot be opened read-only, so temporary copies of them are opened instead.

use std::collections::BTreeSet;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use levada_engine::Partition;
use levada_replica::{block_id, load_checkpoint};
use levada_router::FREE_SPACE_RESERVE_BYTES;
use levada_storage::blocks::{self, BlockId, VerifiedBlocks};
use levada_storage::offline::copy_dir;
use levada_storage::{
    CheckpointOptions, CheckpointStore, Cipher, DataDir, LogOptions, LogStore, MasterKeys,
    NodeFile, Space, private,
};
use levada_types::{NodeId, PartitionId};

use crate::missing_stores::{missing_blocks, missing_checkpoints, stored_partitions};
use crate::stored_membership::Membership;
use crate::{rejoin, removal};

/// Below this much free space, in bytes, an operator is warned.
const FREE_SPACE_LOW_BYTES: u64 = 1024 * 1024 * 1024;
/// The number of synced writes that are timed.
const SYNC_SAMPLES: usize = 20;
/// The size of each timed write: about that of a small log entry.
const SYNC_SAMPLE_BYTES: usize = 4_096;
/// A median fsync latency above this is reported as a warning, because every send waits for an fsync.
pub const SYNC_LATENCY_WARNING: Duration = Duration::from_millis(20);
/// A median fsync latency above this is reported as a problem.
const SYNC_LATENCY_PROBLEM: Duration = Duration::from_millis(200);

/// The notice for unencrypted data. Without it, the encryption attributes in AWS API responses would be misleading.
pub const UNENCRYPTED_NOTICE: &str = "data at rest is not encrypted, regardless of queue or topic encryption attributes; to encrypt it, set encryption.key_file, or use an encrypted disk and set encryption.disk";

/// The severity of a finding.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Severity {
    /// No action is needed.
    Ok,
    /// The state is as intended, but may be unexpected.
    Note,
    /// The node works, but needs attention.
    Warning,
    /// The node does not work, or will soon fail.
    Problem,
}

/// The result of one check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// The severity.
    pub severity: Severity,
    /// What was found, and the remedy if one is needed.
    pub text: String,
    /// The ARN of the affected resource; `None` for a finding about a node.
    pub resource: Option<String>,
}

impl Finding {
    /// A finding that needs no action.
    pub fn ok(text: impl Into<String>) -> Self {
        Self::new(Severity::Ok, text)
    }

    /// A finding that is as intended, but may be unexpected.
    pub fn note(text: impl Into<String>) -> Self {
        Self::new(Severity::Note, text)
    }

    /// A finding that needs attention.
    pub fn warning(text: impl Into<String>) -> Self {
        Self::new(Severity::Warning, text)
    }

    /// A finding that prevents correct operation.
    pub fn problem(text: impl Into<String>) -> Self {
        Self::new(Severity::Problem, text)
    }

    fn new(severity: Severity, text: impl Into<String>) -> Self {
        Self {
            severity,
            text: text.into(),
            resource: None,
        }
    }
}

/// Returns the finding for an amount of free disk space. `subject` is the prefix of its message. A running node
/// `is_rejecting` writes earlier, because it subtracts what it has yet to write.
pub fn check_free_space(free_bytes: u64, is_rejecting: bool, subject: &str) -> Finding {
    let mib = free_bytes / (1024 * 1024);
    if is_rejecting || free_bytes < FREE_SPACE_RESERVE_BYTES {
        Finding::problem(format!(
            "{subject}: the disk is full ({mib} MiB free). Sends are rejected unless a majority has space, so do not stop another node; free up disk space, or receive and delete messages"
        ))
    } else if free_bytes < FREE_SPACE_LOW_BYTES {
        Finding::warning(format!(
            "{subject}: only {mib} MiB free; the node stops storing new data below {} MiB. Free up disk space",
            FREE_SPACE_RESERVE_BYTES / (1024 * 1024)
        ))
    } else {
        Finding::ok(format!("{subject}: {mib} MiB free"))
    }
}

/// Checks all contents of the directory, using `keys` if it is encrypted. Blocks the thread until everything is read.
pub fn inspect(dir: &Path, keys: Option<&MasterKeys>) -> Vec<Finding> {
    let node = match DataDir::peek(dir) {
        Ok(Some(node)) => node,
        Ok(None) => {
            return vec![Finding::ok(format!(
                "{} is empty: it will be initialized as a new node",
                dir.display()
            ))];
        }
        Err(error) => return vec![Finding::problem(error.to_string())],
    };
    let mut findings = vec![check_node(&node), check_encryption(&node)];
    for diverged in rejoin::find_diverged_dirs(dir).unwrap_or_default() {
        findings.push(Finding::problem(format!(
            "{} has acknowledged writes that the cluster lacks or may lack; see docs/operations/disk-faults.md to recover them",
            diverged.path
        )));
    }
    match Space::for_path(dir) {
        Ok(space) => findings.push(check_free_space(space.free_bytes, false, "disk")),
        Err(error) => findings.push(Finding::problem(format!(
            "failed to determine free disk space: {error}"
        ))),
    }
    findings.push(check_sync_latency(dir));
    if DataDir::is_in_use(dir) {
        findings.push(Finding::ok(
            "the data directory is in use, so its files were not checked; run `levada doctor --endpoint URL` to check the running node",
        ));
    } else {
        match MasterKeys::cipher(keys, node.encryption.as_ref()) {
            Ok(cipher) => findings.extend(check_files(dir, &node, cipher)),
            Err(error) => findings.push(Finding::problem(format!("{}: {error}", dir.display()))),
        }
    }
    findings
}

/// Reports whether the directory is encrypted.
fn check_encryption(node: &NodeFile) -> Finding {
    match &node.encryption {
        None => Finding::note(UNENCRYPTED_NOTICE),
        Some(key) => Finding::ok(format!(
            "data is encrypted with the master key {}. Keep a copy of the key elsewhere: the data and its backups cannot be read without it",
            key.master
        )),
    }
}

fn check_node(node: &NodeFile) -> Finding {
    let id = NodeId(node.node_id);
    let Some(cluster) = node.cluster_id else {
        return Finding::ok(format!("{id} has not joined a cluster yet"));
    };
    match serde_json::from_str::<Membership>(&node.members) {
        Ok(Membership {
            removed_at: Some(at),
            ..
        }) => Finding::problem(removal::removal_message(id, at)),
        Ok(Membership {
            fenced: Some(fenced),
            ..
        }) => Finding::problem(rejoin::fenced_node_message(&fenced)),
        Ok(membership) => Finding::ok(format!(
            "{id} of cluster {cluster:016x}, {} members, {} partitions",
            membership.members.len(),
            membership.partitions
        )),
        Err(error) => Finding::problem(format!(
            "invalid member list in node.json ({error}); restore the file from a backup, or start with an empty data directory"
        )),
    }
}

/// Times synced writes like those that a node performs for every message. The test file is deleted afterwards.
fn check_sync_latency(dir: &Path) -> Finding {
    let path = dir.join(format!("doctor-{}.tmp", std::process::id()));
    let timed = measure_sync_latencies(&path);
    // A failure only leaves a small unused file behind.
    let _ = std::fs::remove_file(&path);
    match timed {
        Err(error) => Finding::problem(format!(
            "cannot write to {}: {error}; check its owner and permissions, and the disk",
            dir.display()
        )),
        Ok(mut times) => {
            times.sort_unstable();
            let (median, longest) = (times[times.len() / 2], times[times.len() - 1]);
            let message = format!(
                "fsync latency: median {:.1} ms, slowest of {SYNC_SAMPLES} samples {:.1} ms",
                median.as_secs_f64() * 1e3,
                longest.as_secs_f64() * 1e3
            );
            if median > SYNC_LATENCY_PROBLEM {
                Finding::problem(format!("{message}; this disk is too slow to run a node"))
            } else if median > SYNC_LATENCY_WARNING {
                Finding::warning(format!(
                    "{message}; every send waits for an fsync, so a faster disk would reduce latency"
                ))
            } else {
                Finding::ok(message)
            }
        }
    }
}

fn measure_sync_latencies(path: &Path) -> io::Result<Vec<Duration>> {
    let mut file = std::fs::File::create(path)?;
    let bytes = [0x5a; SYNC_SAMPLE_BYTES];
    (0..SYNC_SAMPLES)
        .map(|_| {
            let started = Instant::now();
            file.write_all(&bytes)?;
            file.sync_data()?;
            Ok(started.elapsed())
        })
        .collect()
}

/// Temporary copies of the stores that cannot be opened read-only; deleted on drop.
struct TemporaryCopies(PathBuf);

impl TemporaryCopies {
    fn new(dir: &Path, store_dirs: &[&Path]) -> io::Result<Self> {
        let mut name = dir.as_os_str().to_owned();
        name.push(format!(".doctor-{}", std::process::id()));
        let copies = Self(PathBuf::from(name));
        private::create_dir_all(&copies.0)?;
        for store_dir in store_dirs {
            let Some(name) = store_dir.file_name() else {
                continue;
            };
            copy_dir(store_dir, &copies.0.join(name))?;
        }
        Ok(copies)
    }
}

impl Drop for TemporaryCopies {
    fn drop(&mut self) {
        if let Err(error) = std::fs::remove_dir_all(&self.0) {
            tracing::warn!(path = %self.0.display(), %error, "failed to delete a temporary copy");
        }
    }
}

fn check_files(dir: &Path, node: &NodeFile, cipher: Option<Arc<Cipher>>) -> Vec<Finding> {
    let stores = DataDir::current_store_dirs(dir, node);
    let copies = match TemporaryCopies::new(dir, &[&stores[0], &stores[2]]) {
        Ok(copies) => copies,
        Err(error) => {
            return vec![Finding::warning(format!(
                "the Raft log and checkpoints were not checked because creating a temporary copy failed: {error}; check free space and permissions in the parent directory of {}",
                dir.display()
            ))];
        }
    };
    let checked = DataDir::require_log(dir, node)
        .map_err(Into::into)
        .and_then(|()| check_stores(&stores, &copies.0, cipher));
    checked.unwrap_or_else(|error| {
        let copy = copies.0.display().to_string();
        let text = error.to_string().replace(&copy, &dir.display().to_string());
        vec![Finding::problem(text)]
    })
}

/// Checks the blocks in place, and the log and the checkpoints in `copies`.
fn check_stores(
    [_, block_dir, checkpoint_dir]: &[PathBuf; 3],
    copies: &Path,
    cipher: Option<Arc<Cipher>>,
) -> Result<Vec<Finding>, Box<dyn std::error::Error>> {
    let [log, _, checkpoints] = DataDir::store_dirs(copies);
    let log = LogStore::open(&log, LogOptions::with_cipher(cipher.clone()))?;
    let checkpoints =
        CheckpointStore::open(&checkpoints, CheckpointOptions::with_cipher(cipher.clone()))?;
    let loss = missing_checkpoints(checkpoint_dir, &log)?;
    if let Some(loss) = loss.or(missing_blocks(block_dir, &log, &checkpoints)?) {
        return Err(loss.into());
    }
    let blocks = if block_dir.try_exists()? {
        blocks::verify(block_dir, cipher.as_deref())
            .map_err(|error| format!("failed to read the data blocks: {error}; check the disk"))?
    } else {
        VerifiedBlocks::default()
    };
    let mut findings = vec![Finding::ok(format!(
        "the Raft log contains {} partitions",
        stored_partitions(&log).len()
    ))];
    findings.extend(check_checkpoints(&log, &checkpoints, &blocks));
    Ok(findings)
}

fn check_checkpoints(
    log: &LogStore,
    checkpoints: &CheckpointStore,
    blocks: &VerifiedBlocks,
) -> Vec<Finding> {
    let mut findings = Vec::new();
    let (mut saved, mut referenced) = (0, BTreeSet::new());
    for partition in stored_partitions(log) {
        match load_checkpoint(checkpoints, log, partition, &Default::default()) {
            Ok(Some(checkpoint)) => {
                saved += 1;
                referenced.extend(block_ids(partition, &checkpoint.state));
            }
            Ok(None) if checkpoints.partitions().contains(&partition) => findings.push(Finding::warning(format!(
                "the checkpoint of {partition} is damaged; the next start rebuilds it from the Raft log. Check the disk"
            ))),
            Ok(None) => {}
            Err(error) => findings.push(Finding::problem(error.to_string())),
        }
    }
    let damaged = blocks
        .damaged
        .iter()
        .filter(|(id, _)| referenced.contains(id));
    for (_, what) in damaged {
        findings.push(Finding::problem(format!(
            "{what}; a cluster repairs the block from another replica when it is read or scrubbed; restore a single node from a backup"
        )));
    }
    let is_damaged = |id: &BlockId| blocks.damaged.iter().any(|(damaged, _)| damaged == id);
    let lost = referenced
        .iter()
        .filter(|id| !blocks.intact.contains(id) && !is_damaged(id));
    let lost = lost.count();
    if lost > 0 {
        findings.push(Finding::problem(format!(
            "{lost} data blocks referenced by checkpoints are missing; a cluster member repairs them from other replicas when it starts; restore a single node from a backup"
        )));
    }
    findings.push(Finding::ok(format!(
        "{saved} partitions have checkpoints, which reference {} data blocks; {} blocks are intact",
        referenced.len(),
        blocks.intact.len()
    )));
    findings
}

fn block_ids(partition: PartitionId, state: &Partition) -> Vec<BlockId> {
    let blocks = state.blocks().into_iter();
    blocks.map(|block| block_id(partition, block)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn inspecting_a_new_directory_finds_no_problems_and_leaves_no_files() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("data");
        assert_eq!(inspect(&path, None).len(), 1);
        assert!(!path.exists());
        drop(DataDir::open(&path).unwrap());
        let findings = inspect(&path, None);
        assert!(
            findings.iter().all(|f| f.severity != Severity::Problem),
            "{findings:?}"
        );
        let left: Vec<_> = std::fs::read_dir(dir.path()).unwrap().collect();
        assert_eq!(left.len(), 1, "the temporary copies were deleted");
    }

    #[test]
    fn low_free_space_is_a_warning_and_a_full_disk_is_a_problem() {
        let severity = |free| check_free_space(free, false, "disk").severity;
        assert_eq!(severity(FREE_SPACE_RESERVE_BYTES - 1), Severity::Problem);
        assert_eq!(severity(FREE_SPACE_LOW_BYTES - 1), Severity::Warning);
        assert_eq!(severity(FREE_SPACE_LOW_BYTES), Severity::Ok);
    }

    #[test]
    fn directory_with_unrelated_files_is_reported_as_a_problem() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("holiday.jpg"), "x").unwrap();
        assert_eq!(inspect(dir.path(), None)[0].severity, Severity::Problem);
    }
}
