//! Checks tiered storage.

use levada_admin_model::tiering::Tiering;
use levada_cluster::Finding;

/// Bytes by which a node may exceed its limit without a warning, because uploads take time.
const BACKLOG_BYTES_MAX: u64 = 1 << 30;

/// Returns nothing if the cluster does not use tiered storage.
pub fn check_tiering(tiering: &Tiering) -> Vec<Finding> {
    let mut findings = Vec::new();
    if !tiering.is_in_use() {
        return findings;
    }
    for node in tiering.nodes.iter().filter(|node| node.reachable) {
        let name = node.label();
        if node.url.is_none() {
            let text = format!(
                "{name} cannot read, upload or delete tiered data; give it the cluster's [tiering] settings"
            );
            findings.push(if tiering.objects > 0 {
                Finding::problem(text)
            } else {
                Finding::warning(text)
            });
        }
        if let Some(damage) = &node.damage {
            findings.push(Finding::problem(format!(
                "{name} found tiered data missing or damaged within the last hour: {damage}; restore the object from an earlier version in the bucket, or restore a backup"
            )));
        }
        let backlog = node
            .local_bytes
            .saturating_sub(node.local_bytes_limit.unwrap_or(u64::MAX));
        if let Some(error) = &node.error {
            findings.push(Finding::problem(format!(
                "tiered storage is failing on {name}: {error}"
            )));
        } else if backlog > BACKLOG_BYTES_MAX {
            findings.push(Finding::warning(format!(
                "{name} exceeds tiering.local_bytes by {} MiB; if this grows, add shards or increase the bandwidth to the object store",
                backlog >> 20
            )));
        }
    }
    if findings.is_empty() {
        findings.push(Finding::ok(format!(
            "tiered storage is working and holds {} MiB",
            tiering.object_bytes >> 20
        )));
    }
    findings
}
