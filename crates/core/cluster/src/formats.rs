//! Upgrades the data format of partitions. The catalog's format is the cluster's format, and all other partitions
//! follow it.
//!
//! During an upgrade, nodes of two versions apply the same log, so no behavior may change until every member supports
//! the newer format. The cluster then waits for a rollback window, because an older version cannot read data in a newer
//! format. An operator can hold the format for longer (`upgrade.rs`). A new cluster has nothing to roll back to, and gets
//! the newest format when it is created (`founding.rs`).
//!
//! Data that is older than the previous release's format is migrated to that format at once. No member is older than that
//! release, and no node serves requests before.

use std::sync::Arc;
use std::time::Duration;

use levada_engine::proto::{RaiseFormat, command};
use levada_engine::{FORMAT, FORMAT_MIN};
use levada_replica::Group;
use levada_router::Router;
use levada_types::PartitionId;
use tokio::time::Instant;

use crate::Cluster;
use crate::report::{self, ClusterReport};
use crate::upgrade::{self, UpgradeStatus};

/// Interval at which the members are queried for the formats that they support.
const FORMAT_QUERY_INTERVAL: Duration = Duration::from_secs(30);
/// How often a leader checks whether the catalog has a newer format than its partitions.
const FORMAT_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Upgrades the data format once all members support a newer one. Runs until the process ends.
pub async fn upgrade_formats(cluster: Cluster) {
    let router = cluster.router.clone();
    let mut queried_at = None::<Instant>;
    loop {
        tokio::time::sleep(FORMAT_CHECK_INTERVAL).await;
        let catalog = router.catalog().group();
        let window = Duration::from_secs(cluster.state.upgrade.rollback_window_secs.into());
        if format_of(catalog) < FORMAT_MIN {
            migrate(&cluster).await;
        } else if format_of(catalog) >= FORMAT || !catalog.is_leader() {
            cluster.state.format_supported_since.send_replace(None);
        } else if queried_at.is_none_or(|at| at.elapsed() >= FORMAT_QUERY_INTERVAL.min(window)) {
            queried_at = Some(Instant::now());
            upgrade_catalog_if_due(&cluster).await;
        }
        upgrade_to_catalog_format(&router).await;
    }
}

/// Fails while the cluster's data awaits its migration to [`FORMAT_MIN`].
///
/// # Errors
/// The message for the operator.
pub fn check_format(cluster: &Cluster) -> Result<(), String> {
    let format = format_of(cluster.router.catalog().group());
    if format >= FORMAT_MIN || !cluster.router.is_cluster_created() {
        Ok(())
    } else if cluster.state.upgrade.hold {
        Err(format!(
            "upgrade.hold prevents the migration from data format {format} to {FORMAT_MIN}, after which versions before 0.4.0 cannot read the data; take a backup with the previous version, then start this node once without that setting"
        ))
    } else {
        Err(format!(
            "migrating from data format {format} to {FORMAT_MIN}, which needs a leader for every partition"
        ))
    }
}

/// Makes one attempt to migrate the data. Every node tries, because the catalog's leader may run the previous release.
async fn migrate(cluster: &Cluster) {
    let router = &cluster.router;
    // A replica that is still replaying its log shows an outdated format.
    if router.catch_up_catalog().await.is_err() {
        return;
    }
    let Err(reason) = check_format(cluster) else {
        return;
    };
    if cluster.state.upgrade.hold {
        tracing::error!("{reason}");
        return tokio::time::sleep(FORMAT_QUERY_INTERVAL).await;
    }
    tracing::info!("{reason}");
    // The catalog is last, because its format admits requests.
    let partitions = (1..router.partition_count() as u32).map(PartitionId);
    if raise_format(router, partitions.collect(), FORMAT_MIN).await {
        raise_format(router, vec![PartitionId::CATALOG], FORMAT_MIN).await;
    }
}

async fn upgrade_catalog_if_due(cluster: &Cluster) {
    let router = &cluster.router;
    let report = report::collect_reports(cluster).await;
    let status = UpgradeStatus::new(router, &report);
    let newer = common_format(&report).filter(|format| *format > status.format);
    let supported_since = &cluster.state.format_supported_since;
    supported_since.send_modify(|since| *since = newer.map(|_| since.unwrap_or_else(Instant::now)));
    if let Some(format) = newer
        && !status.is_held()
        && status.window_left_secs == 0
        && upgrade::start_automatic_switch(router).await
    {
        tracing::info!(
            format,
            "finalizing the upgrade, which can then no longer be rolled back"
        );
        raise_format(router, vec![PartitionId::CATALOG], format).await;
    }
}

/// Upgrades the partitions that this node leads to the catalog's format.
async fn upgrade_to_catalog_format(router: &Router) {
    let format = format_of(router.catalog().group());
    let mut behind = router.local_groups();
    behind.retain(|group| group.is_leader() && format_of(group) < format);
    if !behind.is_empty() {
        raise_format(
            router,
            behind.iter().map(|group| group.id()).collect(),
            format,
        )
        .await;
    }
}

fn format_of(group: &Arc<Group>) -> u32 {
    group.read(|partition| partition.format())
}

/// Upgrades the format of partitions, and returns whether all succeeded. The caller's next iteration retries the others.
async fn raise_format(router: &Router, partitions: Vec<PartitionId>, format: u32) -> bool {
    let raised = partitions.into_iter().map(|partition| async move {
        let command = command::Kind::RaiseFormat(RaiseFormat { format });
        let result = router.write(partition, command).await;
        if let Err(error) = &result {
            tracing::debug!(%partition, %error, "failed to upgrade the partition's data format; will retry");
        }
        result.is_ok()
    });
    !futures::future::join_all(raised).await.contains(&false)
}

/// The newest format that every member supports; `None` if a member did not respond.
fn common_format(report: &ClusterReport) -> Option<u32> {
    let known = report.members.values();
    let known: Option<Vec<u32>> = known.map(|r| Some(r.as_ref().ok()?.format)).collect();
    known?.into_iter().min()
}

#[cfg(test)]
mod tests {
    use levada_types::NodeId;

    use super::*;
    use crate::NodeReport;

    #[test]
    fn common_format_is_the_minimum_or_none_if_a_member_is_down() {
        let member = |format| {
            Ok(NodeReport {
                format,
                version: String::new(),
                clock_ahead_ms: 0,
                clock_error_ms: 0,
                disk_free_bytes: 0,
                disk_total_bytes: 0,
                ..NodeReport::default()
            })
        };
        let common_format_of = |members: Vec<Result<NodeReport, String>>| {
            let members = (1..).map(NodeId).zip(members).collect();
            common_format(&ClusterReport {
                members,
                ..ClusterReport::default()
            })
        };
        assert_eq!(common_format_of(vec![member(2), member(3)]), Some(2));
        assert_eq!(
            common_format_of(vec![member(2), member(1), member(2)]),
            Some(1)
        );
        assert_eq!(
            common_format_of(vec![member(2), Err("down".to_owned())]),
            None
        );
        assert_eq!(common_format_of(vec![]), None);
    }
}
