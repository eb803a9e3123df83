//! Findings about under-replicated partitions and their automatic repair.

use levada_admin_model::report::Report;
use levada_admin_model::status::Status;

use super::Finding;

pub(super) fn findings(status: &Status, report: Option<&Report>) -> Vec<Finding> {
    let mut findings = Vec::new();
    findings.extend(status.repair_summary().map(Finding::warning));
    for (reason, count) in report.iter().flat_map(|report| &report.blocked_repairs) {
        findings.push(Finding::problem(format!(
            "{count} partitions cannot be repaired: {reason}"
        )));
    }
    if findings.is_empty() {
        for member in status.members.iter().filter(|member| member.dead) {
            let node = &member.node;
            findings.push(Finding::warning(format!(
                "{node} is dead, and its replicas were rebuilt on other nodes; restart it, or run `levada cluster remove {node}`"
            )));
        }
    }
    findings
}
