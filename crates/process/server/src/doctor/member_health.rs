//! Findings from what each member reports about its own replicas, connections and data.

use levada_admin_model::report::{DivergedData, Health};
use levada_admin_model::status::Status;

use super::Finding;

/// Shorter waits are normal while routes work through a backlog.
const MEMORY_WAIT_MS_MAX: u64 = 60_000;
/// The accounts that a warning names.
const ACCOUNTS_MAX: usize = 5;

pub(super) fn findings(node: &str, health: &Health, status: &Status) -> Vec<Finding> {
    let mut findings = Vec::new();
    // The responding node's readiness has a finding of its own.
    let is_other = status.node.as_deref() != Some(node);
    if let Some(reason) = health.unready_reason.as_ref().filter(|_| is_other) {
        let text = format!("{node} is not ready: {reason}; do not stop another node");
        findings.push(match status.change {
            Some(_) => Finding::warning(text),
            None => Finding::problem(text),
        });
    }
    if !health.stuck_partitions.is_empty() {
        findings.push(Finding::problem(format!(
            "{node} is behind and applies no entries in partitions {}. Unless it is receiving snapshots, check its log, disk and network, or replace it",
            list(&health.stuck_partitions)
        )));
    }
    for peer in &health.relayed_peers {
        findings.push(Finding::warning(format!(
            "{node} reaches {peer} only through another member; check the network and the firewalls between them"
        )));
    }
    for peer in &health.reverted_peers {
        findings.push(Finding::problem(format!(
            "{node} rejects {peer}, whose data directory has lost writes that it had confirmed. It rejoins once each of its partitions has a leader, so start the nodes that are down. If partitions remain without a leader, stop all nodes and run `levada recover` (docs/operations/disk-faults.md)"
        )));
    }
    findings.extend(health.diverged_data.iter().map(|data| diverged(node, data)));
    findings.extend(memory_waits(node, health));
    if let Some(capacity) = &health.capacity {
        findings.extend(super::memory::finding(node, capacity));
    }
    findings
}

fn memory_waits(node: &str, health: &Health) -> Option<Finding> {
    let waits = health.memory_wait_ms.iter();
    let mut late: Vec<_> = waits.filter(|(_, ms)| **ms >= MEMORY_WAIT_MS_MAX).collect();
    late.sort_by_key(|(_, ms)| std::cmp::Reverse(**ms));
    let seconds = late.first()?.1 / 1_000;
    let named = late.iter().take(ACCOUNTS_MAX);
    let mut accounts = Vec::from_iter(named.map(|(account, _)| format!("account {account}")));
    if late.len() > ACCOUNTS_MAX {
        accounts.push(format!("{} more", late.len() - ACCOUNTS_MAX));
    }
    Some(Finding::warning(format!(
        "routes of {} have waited up to {seconds} s for memory on {node}, which delays their deliveries; look for slow targets and large batches of the kinds in levada_route_memory_bytes",
        accounts.join(", ")
    )))
}

fn diverged(node: &str, data: &DivergedData) -> Finding {
    let path = &data.path;
    let (what, partitions) = if data.lost_partitions.is_empty() {
        ("may have lost", &data.unverified_partitions)
    } else {
        ("has lost", &data.lost_partitions)
    };
    Finding::problem(format!(
        "the cluster {what} acknowledged writes in partitions {}, because it continued from outdated data. {node} retains them in {path}. Run `levada recover {path} --data NEW_DIR` there to read them (docs/operations/disk-faults.md), then move or delete that directory",
        list(partitions)
    ))
}

fn list(partitions: &[u32]) -> String {
    let numbers: Vec<String> = partitions.iter().map(u32::to_string).collect();
    numbers.join(", ")
}
