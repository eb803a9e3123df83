//! Replaces the data of a fenced node (one whose data is outdated or conflicts with the cluster's), once the cluster
//! works without it (ADR 83).
//!
//! The directory is quarantined, and its `node.json` records whether it has committed entries that the cluster lacks.
//! Such a directory is reported until an operator moves or deletes it.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use futures::future::join_all;
use levada_replica::{CommitStatus, KnownCommits};
use levada_router::{DiskSpaceProbe, FREE_SPACE_RESERVE_BYTES, proto};
use levada_rpc::{Fence, Peers};
use levada_storage::DataDir;
use levada_storage::disk::{dir_bytes, remove_dir};
use levada_types::{PartitionId, boxed};
use tokio::time::Instant;

use crate::bootstrap::{Bootstrap, request_identity};
use crate::stored_membership::{Fenced, Membership};

const MAJORITY_POLL_INTERVAL: Duration = Duration::from_millis(200);
/// The delay before a node first logs that it is still waiting for a majority of the other members.
const FIRST_REMINDER_DELAY: Duration = Duration::from_secs(5);
const REMINDER_INTERVAL: Duration = Duration::from_secs(60);

/// Explains why a fenced node is waiting, and how to resolve that.
pub fn fenced_node_message(fenced: &Fenced) -> String {
    format!(
        "{}. The node rejoins by itself once the other members have a majority, so start any that are down. If several nodes report this, stop all nodes and run `levada recover`; see docs/operations/disk-faults.md",
        fenced.reason
    )
}

impl Bootstrap {
    /// Records that this node is fenced, so that it stays fenced even if the peer that detected it is down at the next
    /// start.
    pub fn record_fence(&self, reason: Fence) -> Result<Fenced, String> {
        let fenced = Fenced {
            reason: reason.to_string(),
            is_reverted: matches!(reason, Fence::Reverted(_)),
            lost: match reason {
                Fence::Overwritten(partition) => vec![partition.0],
                Fence::Reverted(_) | Fence::Superseded(_) => Vec::new(),
            },
            unverified: Vec::new(),
        };
        self.update_membership(|membership| membership.fenced = Some(fenced.clone()))?;
        Ok(fenced)
    }
}

/// Waits until each partition in `commits` has a leader that a majority confirms, and returns whether those leaders have
/// the commits. `anonymous` is a connection pool without this node's identity. Logs `reminder` during a long wait.
#[boxed]
pub async fn wait_for_majority(
    anonymous: &Peers,
    seeds: BTreeSet<String>,
    commits: &KnownCommits,
    reminder: &str,
) -> BTreeMap<PartitionId, CommitStatus> {
    let mut statuses: BTreeMap<PartitionId, CommitStatus> = BTreeMap::new();
    let mut remind_at = Instant::now() + FIRST_REMINDER_DELAY;
    let mut peers = Vec::new();
    loop {
        if peers.is_empty() || statuses.is_empty() || Instant::now() >= remind_at {
            let addresses = discover_addresses(anonymous, &seeds).await;
            peers = addresses.iter().map(|at| anonymous.get(at)).collect();
        }
        let missing = commits.partitions().filter(|id| !statuses.contains_key(id));
        let requests = missing.flat_map(|id| {
            let verify = move |peer| async move { Some((id, commits.verify(peer, id).await?)) };
            peers.iter().map(verify)
        });
        let requests: Vec<_> = requests.collect();
        statuses.extend(join_all(requests).await.into_iter().flatten());
        let missing = commits.partitions().count() - statuses.len();
        if missing == 0 {
            return statuses;
        }
        if Instant::now() >= remind_at {
            remind_at = Instant::now() + REMINDER_INTERVAL;
            tracing::error!(partitions_without_majority = missing, "{reminder}");
        }
        tokio::time::sleep(MAJORITY_POLL_INTERVAL).await;
    }
}

/// Records in `fenced` the partitions whose leaders lack, or may lack, entries that this node had committed.
pub fn record_lost_commits(fenced: &mut Fenced, statuses: BTreeMap<PartitionId, CommitStatus>) {
    for (partition, status) in statuses {
        match status {
            _ if fenced.lost.contains(&partition.0) => {}
            CommitStatus::Lost => fenced.lost.push(partition.0),
            // A directory that was reverted to an old disk snapshot is not flagged, because the leaders have usually
            // purged entries that old and cannot verify them.
            CommitStatus::Unknown if !fenced.is_reverted => fenced.unverified.push(partition.0),
            CommitStatus::Unknown | CommitStatus::Retained => {}
        }
    }
    fenced.lost.sort_unstable();
}

/// Returns the seed addresses, plus those of the members that the seeds know. An old directory may not list the current
/// leaders.
async fn discover_addresses(anonymous: &Peers, seeds: &BTreeSet<String>) -> BTreeSet<String> {
    let replies = seeds
        .iter()
        .map(|address| async move { request_identity(&anonymous.get(address)).await });
    let replies = join_all(replies).await.into_iter().flatten();
    let members = replies.flat_map(|reply| reply.members);
    let addresses = members.map(|member| member.address);
    addresses.chain(seeds.iter().cloned()).collect()
}

/// Quarantines the data of a fenced node, so that the node restarts empty and rejoins as a new member.
pub fn quarantine_fenced_data(
    mut dir: DataDir,
    fenced: Fenced,
    space: &DiskSpaceProbe,
) -> Result<(), String> {
    let stored = Membership::from_node_file(dir.node())?;
    let (cluster, mut membership) = stored.ok_or("the node has not joined a cluster")?;
    membership.fenced = Some(fenced.clone());
    membership.store(cluster, &mut dir)?;
    let quarantine_dir = dir.quarantine().map_err(|error| error.to_string())?;
    let Fenced {
        lost, unverified, ..
    } = &fenced;
    let path = quarantine_dir.display();
    if !lost.is_empty() || !unverified.is_empty() {
        tracing::error!(%path, ?lost, ?unverified,
            "moved aside data with acknowledged writes that the cluster lacks or may lack; run `levada doctor`. This node will rejoin as a new member");
    } else if fenced.is_reverted
        && discard_if_low_on_space(&quarantine_dir, space).map_err(|e| e.to_string())?
    {
        tracing::warn!(
            "deleted the outdated data, because the volume has no space for a second copy; this node will rejoin as a new member"
        );
    } else {
        tracing::warn!(%path, "moved the outdated data aside; this node will rejoin as a new member. Delete that directory once the node is ready");
    }
    Ok(())
}

fn discard_if_low_on_space(quarantine_dir: &Path, space: &DiskSpaceProbe) -> io::Result<bool> {
    let needed = dir_bytes(quarantine_dir)? + 2 * FREE_SPACE_RESERVE_BYTES;
    let is_low_on_space = space(quarantine_dir)?.free_bytes < needed;
    if is_low_on_space {
        remove_dir(quarantine_dir)?;
    }
    Ok(is_low_on_space)
}

/// The quarantined directories in `data_dir` that have entries that the cluster lacks or may lack.
pub(crate) fn find_diverged_dirs(data_dir: &Path) -> io::Result<Vec<proto::DivergedData>> {
    let diverged = |(path, node): (PathBuf, _)| {
        let (_, membership) = Membership::from_node_file(&node).ok()??;
        let Fenced {
            lost, unverified, ..
        } = membership.fenced?;
        (!lost.is_empty() || !unverified.is_empty()).then(|| proto::DivergedData {
            path: std::path::absolute(&path)
                .unwrap_or(path)
                .display()
                .to_string(),
            lost,
            unverified,
        })
    };
    let all = DataDir::list_quarantined(data_dir)?;
    Ok(all.into_iter().filter_map(diverged).collect())
}

#[cfg(test)]
mod tests {
    use levada_storage::Space;

    use super::*;

    /// Quarantines a member's data. Returns how many quarantined directories remain, and how many are reported as
    /// diverged.
    fn quarantine_and_count(fenced: Fenced, free_bytes: u64) -> (usize, usize) {
        let root = tempfile::tempdir().unwrap();
        let mut dir = DataDir::open(root.path()).unwrap();
        Membership::default().store(1, &mut dir).unwrap();
        let space = move |_: &Path| {
            Ok(Space {
                free_bytes,
                total_bytes: u64::MAX,
            })
        };
        quarantine_fenced_data(dir, fenced, &space).unwrap();
        let retained = DataDir::list_quarantined(root.path()).unwrap();
        (
            retained.len(),
            find_diverged_dirs(root.path()).unwrap().len(),
        )
    }

    #[test]
    fn full_disk_discards_quarantined_data_only_if_the_cluster_has_it() {
        let fenced = |is_reverted, lost: &[u32], unverified: &[u32]| Fenced {
            is_reverted,
            lost: lost.to_vec(),
            unverified: unverified.to_vec(),
            ..Fenced::default()
        };
        assert_eq!(
            quarantine_and_count(fenced(true, &[], &[]), u64::MAX),
            (1, 0)
        );
        assert_eq!(quarantine_and_count(fenced(true, &[], &[]), 0), (0, 0));
        assert_eq!(quarantine_and_count(fenced(false, &[], &[]), 0), (1, 0));
        assert_eq!(quarantine_and_count(fenced(true, &[1], &[]), 0), (1, 1));
        assert_eq!(quarantine_and_count(fenced(false, &[], &[1]), 0), (1, 1));
    }
}
