//! Operations on a running cluster: transferring leadership, and draining, adding, removing or replacing members.
//!
//! An operation first checks the whole cluster. It is rejected, with the reason and a remedy, if it would lose the
//! majority or conflict with a change in progress. Otherwise it writes one catalog row, conditional on the membership
//! version that it checked, and returns. The cluster completes the change by itself, even if a node fails. Any member
//! accepts any operation.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use levada_engine::FORMAT;
use levada_engine::catalog::PARTITIONS_MAX;
use levada_engine::proto::{
    CatalogError, ChangeMembers, Done, MembersChange, MembersChangeKind, SetDraining, SetLeader,
    catalog, change_members,
};
use levada_placement::{CATALOG_VOTERS_MAX, REPLICATION_FACTOR};
use levada_router::RouteError;
use levada_types::{NodeId, PartitionId, boxed};
use thiserror::Error;
use tokio::time::Instant;

use crate::bootstrap::Bootstrap;
use crate::report::{self, ClusterReport};
use crate::{Cluster, leader_transfer, replica_placement};

/// Maximum number of members: five in each of three zones. Each has a catalog replica and a connection to every other.
const MEMBERS_MAX: usize = 15;
/// Maximum number of attempts to catch up with the catalog's leader, each limited by the request timeout. An operator
/// can wait longer than a client, and often runs an operation just after a node has died.
const CATCH_UP_ATTEMPTS_MAX: usize = 3;
/// How long an operation waits for elections and Raft membership changes to finish.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(5);
const SETTLE_POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Why an operation failed. Each message includes a remedy.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum OperationError {
    /// The operation is unsafe, or not applicable now. Nothing was changed.
    #[error("{0}")]
    Rejected(String),
    /// The members changed between the check and the write. Nothing was changed, and the operation can be retried
    /// immediately.
    #[error(
        "another operation changed the cluster at the same time; check `levada cluster status` and try again"
    )]
    Conflict,
    /// The operation refers to something that does not exist.
    #[error("{0}")]
    NotFound(String),
    /// The catalog did not respond. The operation may still take effect.
    #[error(
        "{0}: the operation may or may not take effect; check `levada cluster status` before you retry"
    )]
    Unavailable(#[from] RouteError),
}

type OperationResult<T> = Result<T, OperationError>;

/// Runs cluster operations through one member; cheap to clone.
#[derive(Clone)]
pub struct Operator {
    pub(crate) cluster: Cluster,
    bootstrap: Arc<Bootstrap>,
}

impl Operator {
    /// Creates the handle. `bootstrap` is used to query nodes that are not members.
    pub fn new(cluster: Cluster, bootstrap: Arc<Bootstrap>) -> Self {
        Self { cluster, bootstrap }
    }

    /// Collects the status of every member and partition.
    #[boxed]
    pub async fn report(&self) -> ClusterReport {
        report::collect_reports(&self.cluster).await
    }

    /// Transfers a partition's leadership to a member, which remains its preferred leader until `rebalance_leaders`.
    #[boxed]
    pub async fn transfer_leader(
        &self,
        partition: PartitionId,
        to: &str,
    ) -> OperationResult<NodeId> {
        let router = &self.cluster.router;
        let route = router.route(partition).ok_or_else(|| {
            OperationError::NotFound(format!(
                "{partition} does not exist; this cluster has partitions 0 to {}",
                router.partition_count().saturating_sub(1)
            ))
        })?;
        let version = self.members_version().await?;
        let to = self.find_member(to)?;
        if router.members().skewed().contains(&to) {
            return rejected(format!(
                "the clock of {to} disagrees with the majority; correct it first, or choose another node"
            ));
        }
        if router.members().stalled().contains(&to) {
            return rejected(format!("the disk of {to} has stalled; choose another node"));
        }
        if router.ineligible_leaders().contains(&to) {
            return rejected(format!(
                "{to} cannot become a leader because it is drained or being removed; run `levada cluster undrain {to}` first, or choose another node"
            ));
        }
        let preference = SetLeader {
            partition: partition.0,
            node: to.0,
        };
        let set = router.replica_set(partition);
        if !set.contains(&to) {
            let names: Vec<String> = set.iter().map(ToString::to_string).collect();
            return rejected(format!(
                "{to} has no replica of {partition}; choose one of {}",
                names.join(", ")
            ));
        }
        leader_transfer::transfer_leadership(router, &route, to)
            .await
            .map_err(OperationError::Rejected)?;
        self.change_members(version, change_members::Kind::SetLeader(preference))
            .await?;
        Ok(to)
    }

    /// Clears the preferences that `transfer_leader` has set. Leadership then moves back to the default leaders, a few
    /// partitions per second.
    #[boxed]
    pub async fn rebalance_leaders(&self) -> OperationResult<()> {
        let version = self.members_version().await?;
        self.change_members(version, change_members::Kind::ClearLeaders(Done {}))
            .await
    }

    /// Transfers all of this node's leaderships before it stops, and returns the number of transfers. If the node does
    /// not stop, it regains them within seconds.
    #[boxed]
    pub async fn step_down(&self) -> usize {
        leader_transfer::transfer_all_leadership(&self.cluster.router).await
    }

    /// Drains a node, so that it leads no partition, or undrains it.
    #[boxed]
    pub async fn set_draining(&self, node: &str, draining: bool) -> OperationResult<NodeId> {
        let version = self.members_version().await?;
        let node = self.find_member(node)?;
        let router = &self.cluster.router;
        if draining {
            let ineligible = router.ineligible_leaders();
            let up = self.report().await.up();
            if !up.iter().any(|n| *n != node && !ineligible.contains(n)) {
                return rejected(format!(
                    "cannot drain {node}: no other running member can take over leadership; start or undrain another member first"
                ));
            }
        }
        let change = SetDraining {
            node: node.0,
            draining,
        };
        self.change_members(version, change_members::Kind::SetDraining(change))
            .await?;
        Ok(node)
    }

    /// Announces a new member at an address, so that an empty node that starts there can join.
    #[boxed]
    pub async fn add_member(&self, address: &str) -> OperationResult<()> {
        let version = self.members_version().await?;
        let router = &self.cluster.router;
        let members = router.members().all();
        if router
            .members()
            .address(router.node())
            .is_none_or(|local_address| local_address.is_empty())
        {
            return rejected(
                "cannot add a member to a standalone node (peers.listen is not set). To convert the node to a cluster, run `levada backup`, then `levada restore --peers-address HOST:PORT`".into(),
            );
        }
        if let Some((node, _)) = members.iter().find(|(_, at)| *at == address) {
            return rejected(format!(
                "{address} is already the address of {node}. If its data directory was emptied, start the node and it will rejoin automatically"
            ));
        }
        if members.len() >= MEMBERS_MAX {
            return rejected(format!(
                "the cluster has {} members and the limit is {MEMBERS_MAX}; remove a member first",
                members.len()
            ));
        }
        if let Some(hello) = self.bootstrap.hello(address).await
            && hello.cluster != 0
        {
            let owner = if hello.cluster == router.members().cluster() {
                "this cluster under another address; start it with the address that `levada cluster status` lists".to_owned()
            } else {
                format!(
                    "cluster {:016x}; restart it with an empty data directory, and list this cluster's members and its own address in peers.members",
                    hello.cluster
                )
            };
            return rejected(format!("the node at {address} already belongs to {owner}"));
        }
        self.ensure_cluster_stable(&self.wait_for_stable_report().await)?;
        self.change_members(version, change_members::Kind::Expect(address.to_owned()))
            .await
    }

    /// Starts to remove a member: first its leaderships are transferred, then it leaves the Raft groups, and finally
    /// its catalog row is deleted.
    #[boxed]
    pub async fn remove_member(&self, node: &str) -> OperationResult<NodeId> {
        let version = self.members_version().await?;
        let node = self.find_member(node)?;
        let report = self.wait_for_stable_report().await;
        if report.members.len() == 1 {
            return rejected(format!(
                "cannot remove {node}: it is the only member and has the only replica of all data; to shut down the cluster, stop its process"
            ));
        }
        if node == self.cluster.router.node() {
            return rejected(format!(
                "{node} cannot remove itself; use --endpoint to send the request to another member"
            ));
        }
        ensure_majority_without(&report, node)?;
        if !self.is_joining(node) {
            self.ensure_removable(&report, node)?;
        }
        self.change_members(version, change_members::Kind::StartRemoval(node.0))
            .await?;
        Ok(node)
    }

    /// Records that a member's data directory is being wiped, which blocks other changes until a replacement node has
    /// joined.
    #[boxed]
    pub async fn replace_member(&self, node: &str) -> OperationResult<NodeId> {
        let version = self.members_version().await?;
        let node = self.find_member(node)?;
        let report = self.wait_for_stable_report().await;
        if report.members.len() == 1 {
            return rejected(format!(
                "cannot replace {node}: it is the only member, so all data would be lost. Add a second node first, or create a backup"
            ));
        }
        ensure_majority_without(&report, node)?;
        self.ensure_removable(&report, node)?;
        self.change_members(version, change_members::Kind::Replace(node.0))
            .await?;
        Ok(node)
    }

    /// Increases the number of partitions to `count`, which excludes the catalog. Queues that are created afterwards
    /// can use the new partitions. Returns the previous count.
    #[boxed]
    pub async fn increase_partitions(&self, count: u32) -> OperationResult<u32> {
        let version = self.members_version().await?;
        let router = &self.cluster.router;
        let known = u32::try_from(router.partition_count()).unwrap_or(u32::MAX);
        let now = known.saturating_sub(1);
        if count <= now {
            return rejected(format!(
                "the cluster has {now} partitions, and the count can only be increased"
            ));
        }
        if count >= PARTITIONS_MAX {
            return rejected(format!(
                "a cluster can have at most {} partitions",
                PARTITIONS_MAX - 1
            ));
        }
        self.ensure_cluster_stable(&self.wait_for_stable_report().await)?;
        self.change_members(
            version,
            replica_placement::place_new_partitions(router, count + 1),
        )
        .await?;
        Ok(now)
    }

    /// Cancels the membership change in progress, if no node has joined or left yet.
    #[boxed]
    pub async fn cancel_membership_change(&self) -> OperationResult<()> {
        let version = self.members_version().await?;
        self.change_members(version, change_members::Kind::Cancel(Done {}))
            .await
    }

    /// Catches up with the catalog's leader, and returns the membership version.
    pub(crate) async fn members_version(&self) -> OperationResult<u64> {
        let mut caught_up = self.cluster.router.catch_up_catalog().await;
        for _ in 1..CATCH_UP_ATTEMPTS_MAX {
            if caught_up.is_ok() {
                break;
            }
            caught_up = self.cluster.router.catch_up_catalog().await;
        }
        caught_up.map_err(|e| {
            OperationError::Rejected(format!(
                "failed to read the cluster metadata ({e}); nothing was changed. Run `levada doctor` to find the cause"
            ))
        })?;
        let local_catalog = self.cluster.router.catalog();
        Ok(local_catalog.read(|catalog| catalog.members_version()))
    }

    /// Returns a cluster report once no partition has an election or membership change pending, or after
    /// [`SETTLE_TIMEOUT`] at the latest.
    async fn wait_for_stable_report(&self) -> ClusterReport {
        let deadline = Instant::now() + SETTLE_TIMEOUT;
        loop {
            let report = self.report().await;
            if report.pending_work().is_none() || Instant::now() > deadline {
                return report;
            }
            tokio::time::sleep(SETTLE_POLL_INTERVAL).await;
        }
    }

    fn current_membership_change(&self) -> Option<MembersChange> {
        let local_catalog = self.cluster.router.catalog();
        local_catalog.read(|catalog| catalog.members_change().cloned())
    }

    fn is_joining(&self, node: NodeId) -> bool {
        self.current_membership_change()
            .is_some_and(|c| c.kind() == MembersChangeKind::Add && c.node == node.0)
    }

    /// Fails while a membership change or an upgrade is in progress, or a partition lacks its leader or its desired
    /// voters.
    fn ensure_cluster_stable(&self, report: &ClusterReport) -> OperationResult<()> {
        self.ensure_no_change_in_progress(report)?;
        Self::ensure_no_pending_work(report)
    }

    /// Checks that `node` can be removed or replaced now. Unlike [`Self::ensure_cluster_stable`], it accepts a dead
    /// member whose partitions are being repaired.
    fn ensure_removable(&self, report: &ClusterReport, node: NodeId) -> OperationResult<()> {
        let all_have_leaders = report.partitions.len() == report.partition_count;
        if all_have_leaders && self.cluster.state.health.dead().contains(&node) {
            return self.ensure_no_change_in_progress(report);
        }
        self.ensure_cluster_stable(report)
    }

    fn ensure_no_change_in_progress(&self, report: &ClusterReport) -> OperationResult<()> {
        if let Some(change) = self.current_membership_change() {
            return rejected(in_progress_message(&change));
        }
        ensure_same_release(report)
    }

    fn ensure_no_pending_work(report: &ClusterReport) -> OperationResult<()> {
        match report.pending_work() {
            None => Ok(()),
            Some(what) => rejected(format!(
                "{what}; wait until `levada doctor` reports no problems, then try again"
            )),
        }
    }

    /// Finds a member by an operator's input: its ID, as `n17` or `17`, or its peer address.
    fn find_member(&self, text: &str) -> OperationResult<NodeId> {
        let members = self.cluster.router.members().all();
        let number = text.strip_prefix('n').unwrap_or(text).parse().ok();
        let found = members
            .iter()
            .find(|(node, address)| Some(node.0) == number || *address == text)
            .map(|(node, _)| *node);
        found.ok_or_else(|| {
            let known = members
                .iter()
                .map(|(node, address)| match address.as_str() {
                    // A single node has no peer address.
                    "" => node.to_string(),
                    address => format!("{node} at {address}"),
                });
            let known: Vec<String> = known.collect();
            OperationError::NotFound(format!(
                "unknown cluster member {text:?}; the members are {}",
                known.join(", ")
            ))
        })
    }

    async fn change_members(
        &self,
        version: u64,
        kind: change_members::Kind,
    ) -> OperationResult<()> {
        let change = catalog::Kind::ChangeMembers(ChangeMembers {
            if_version: version,
            kind: Some(kind),
        });
        let Err(error) = self.cluster.router.change_catalog(change).await? else {
            return Ok(());
        };
        rejected(match error {
            CatalogError::Changed => return Err(OperationError::Conflict),
            CatalogError::ChangeUnderWay => self.current_membership_change().map_or_else(
                || "another membership change is in progress; try again when it has finished".into(),
                |change| in_progress_message(&change),
            ),
            CatalogError::NoSuchChange => self.current_membership_change().map_or_else(
                || "no membership change is in progress".into(),
                |change| format!("the membership change can no longer be cancelled because a node has already joined or left: {}", in_progress_message(&change)),
            ),
            CatalogError::NoSuchMember => "the node is no longer a cluster member".into(),
            CatalogError::AlreadyMember => "a cluster member already has this address".into(),
            other => format!("the cluster rejected the change: {other:?}"),
        })
    }
}

/// Fails if a member runs another version or supports another data format. The format is compared too, because two
/// builds can share a version number.
fn ensure_same_release(report: &ClusterReport) -> OperationResult<()> {
    let local_version = report::node_version();
    for (node, other) in &report.members {
        if let Ok(other) = other
            && (other.version != local_version || other.format != FORMAT)
        {
            return rejected(format!(
                "{node} runs version {} (format {}) but this node runs {local_version} (format {FORMAT}); finish the upgrade first",
                other.version, other.format
            ));
        }
    }
    Ok(())
}

/// Fails if some partition would have no reachable majority without the node, or could not commit its removal.
fn ensure_majority_without(report: &ClusterReport, node: NodeId) -> OperationResult<()> {
    let members: BTreeSet<NodeId> = report.members.keys().copied().collect();
    let up = report.up();
    // With more than [`REPLICATION_FACTOR`] members, a removed replica is replaced on another member.
    let is_replaced = |voters: &BTreeSet<NodeId>| {
        report.members.len() > REPLICATION_FACTOR
            && up.iter().any(|n| *n != node && !voters.contains(n))
    };
    let voters_of_all = report.partitions.values().map(|p| &p.voters);
    let small_cluster = Some(&members).filter(|m| m.len() <= CATALOG_VOTERS_MAX);
    for voters in voters_of_all
        .chain(small_cluster)
        .filter(|v| v.contains(&node))
    {
        let reachable = voters.intersection(&up).count();
        let others = reachable - usize::from(up.contains(&node));
        let remaining = voters.len() - 1 + usize::from(is_replaced(voters));
        let remaining_reachable = others + usize::from(is_replaced(voters));
        let needed = remaining / 2 + 1;
        // The change itself needs a majority of the current voters, which includes the node if it is reachable.
        if remaining_reachable >= needed && reachable > voters.len() / 2 {
            continue;
        }
        let down: Vec<String> = voters
            .iter()
            .filter(|n| !up.contains(n) && **n != node)
            .map(ToString::to_string)
            .collect();
        if remaining_reachable >= needed {
            return rejected(format!(
                "only {reachable} of the {} voters of a partition on {node} are reachable, so they cannot agree on its removal; bring {} back online first",
                voters.len(),
                down.join(", ")
            ));
        }
        return rejected(format!(
            "without {node}, only {remaining_reachable} of {remaining} members would be reachable, but a majority requires {needed}; bring {} back online first, or remove the unreachable member instead",
            down.join(", ")
        ));
    }
    Ok(())
}

fn in_progress_message(change: &MembersChange) -> String {
    let (node, address) = (NodeId(change.node), &change.address);
    match change.kind() {
        MembersChangeKind::Add if change.node == 0 => format!(
            "a new member is expected at {address}; start a node with an empty data directory there, or run `levada cluster cancel`"
        ),
        MembersChangeKind::Add => format!(
            "{node} at {address} is still receiving its replicas; wait for it to finish (see `levada cluster status`), or run `levada cluster remove {node}`"
        ),
        MembersChangeKind::Remove => {
            format!(
                "{node} at {address} is still being removed; wait for the removal to finish (see `levada cluster status`)"
            )
        }
        MembersChangeKind::Replace | MembersChangeKind::Unspecified => format!(
            "{node} at {address} is being replaced; start a node with an empty data directory there, or run `levada cluster cancel` before the replacement joins"
        ),
    }
}

fn rejected<T>(reason: String) -> OperationResult<T> {
    Err(OperationError::Rejected(reason))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::NodeReport;

    fn report(up: &[u64], down: &[u64]) -> ClusterReport {
        let healthy = NodeReport {
            version: String::new(),
            format: 1,
            clock_ahead_ms: 0,
            clock_error_ms: 0,
            disk_free_bytes: 0,
            disk_total_bytes: 0,
            ..NodeReport::default()
        };
        let up = up.iter().map(|n| (NodeId(*n), Ok(healthy.clone())));
        let down = down.iter().map(|n| (NodeId(*n), Err("down".to_owned())));
        ClusterReport {
            members: up.chain(down).collect(),
            ..ClusterReport::default()
        }
    }

    #[test]
    fn release_check_rejects_a_member_with_another_version_or_format() {
        let is_accepted = |version: &str, format| {
            let member = NodeReport {
                version: version.to_owned(),
                format,
                ..NodeReport::default()
            };
            let mut report = report(&[], &[1]);
            report.members.insert(NodeId(2), Ok(member));
            ensure_same_release(&report).is_ok()
        };
        assert!(is_accepted(report::node_version(), FORMAT));
        assert!(!is_accepted(report::node_version(), FORMAT - 1));
        assert!(!is_accepted("0.2.0", FORMAT));
    }

    #[test]
    fn removal_is_rejected_unless_a_reachable_majority_remains() {
        let allowed = |up: &[u64], down: &[u64], node| {
            ensure_majority_without(&report(up, down), NodeId(node)).is_ok()
        };
        assert!(allowed(&[1, 2, 3], &[], 3));
        assert!(allowed(&[1, 2], &[3], 3), "the dead node can be removed");
        assert!(!allowed(&[1, 2], &[3], 2), "a live node cannot be removed");
        assert!(allowed(&[1, 2], &[], 2));
        assert!(!allowed(&[1], &[2], 2), "no majority for the change");
        assert!(allowed(&[1, 2, 3, 4], &[5], 1));
        assert!(!allowed(&[1, 2, 3], &[4, 5], 1));
        let message = ensure_majority_without(&report(&[1, 2], &[3]), NodeId(2)).unwrap_err();
        assert!(
            message.to_string().contains("bring n3 back online first"),
            "{message}"
        );
    }
}
