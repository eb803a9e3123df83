//! Reports the records that the cluster discarded without delivering them, by resource and reason.

use std::collections::{BTreeMap, BTreeSet};

use levada_admin_model::report::{DroppedRecords, Report};
use levada_cluster::Finding;

/// A loss is a warning for this long, and a note afterwards.
const WARNING_MS: u64 = 3_600_000;
/// The counters that are listed for one member.
const FINDINGS_MAX: usize = 10;

pub(super) fn findings(report: &Report) -> Vec<Finding> {
    let (mut totals, mut listed) = (BTreeMap::<_, DroppedRecords>::new(), BTreeSet::new());
    for member in &report.members {
        let counters = member.health.iter().flat_map(|health| &health.dropped);
        for (rank, dropped) in counters.enumerate() {
            // A label that is not an ARN, such as that of the audit file, belongs to its node.
            let node = (!dropped.resource.starts_with("arn:")).then_some(member.node.as_str());
            let key = (&dropped.resource, &dropped.reason, node);
            totals
                .entry(key)
                .and_modify(|total| {
                    total.count = total.count.saturating_add(dropped.count);
                    total.last_age_ms = total.last_age_ms.min(dropped.last_age_ms);
                })
                .or_insert_with(|| dropped.clone());
            listed.extend((rank < FINDINGS_MAX).then_some(key));
        }
    }
    let mut findings: Vec<_> = totals
        .iter()
        .filter(|(key, _)| listed.contains(key))
        .map(|((.., node), total)| finding(total, *node))
        .collect();
    if findings.len() < totals.len() {
        findings.push(Finding::note(
            "dropped records of further resources; see levada_records_dropped_total",
        ));
    }
    findings
}

fn finding(dropped: &DroppedRecords, node: Option<&str>) -> Finding {
    let cause = match dropped.reason.as_str() {
        "expired" => {
            "expired before delivery; check the consumer or destination, and the retention period"
        }
        "retries_exhausted" => {
            "all retries failed; configure a dead-letter queue or failure destination"
        }
        "rejected" => "rejected by the destination; check that it exists and permits delivery",
        "overflow" => {
            "a buffer was full or a limit was reached; check that the destination keeps up, or use fewer metrics"
        }
        "zero_concurrency" => {
            "the function's reserved concurrency is zero; raise it, or configure a dead-letter queue or failure destination"
        }
        other => other,
    };
    let (count, resource, minutes) = (
        dropped.count,
        &dropped.resource,
        dropped.last_age_ms / 60_000,
    );
    let records = if count == 1 { "record" } else { "records" };
    let location = node.map_or_else(String::new, |node| format!(" on {node}"));
    let text = format!(
        "dropped {count} {records} of {resource}{location}, most recently {minutes} min ago: {cause}"
    );
    let finding = if dropped.last_age_ms < WARNING_MS {
        Finding::warning(text)
    } else {
        Finding::note(text)
    };
    Finding {
        resource: node.is_none().then(|| resource.clone()),
        ..finding
    }
}
