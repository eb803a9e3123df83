//! Reports the records that a member discarded without delivering them.

use levada_admin_model::report::DroppedRecords;
use levada_cluster::Finding;

/// A loss is a warning for this long, and a note afterwards.
const WARNING_MS: u64 = 3_600_000;
/// The counters that are listed for one member.
const FINDINGS_MAX: usize = 10;

pub(super) fn findings(dropped: &[DroppedRecords], node: &str) -> Vec<Finding> {
    let listed = dropped.iter().take(FINDINGS_MAX);
    let mut findings: Vec<_> = listed.map(|records| finding(records, node)).collect();
    if dropped.len() > FINDINGS_MAX {
        findings.push(Finding::note(format!(
            "{node} dropped records of further resources; see levada_records_dropped_total"
        )));
    }
    findings
}

fn finding(dropped: &DroppedRecords, node: &str) -> Finding {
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
        other => other,
    };
    let (count, resource, minutes) = (
        dropped.count,
        &dropped.resource,
        dropped.last_age_ms / 60_000,
    );
    let records = if count == 1 { "record" } else { "records" };
    let text = format!(
        "{node} dropped {count} {records} of {resource}, most recently {minutes} min ago: {cause}"
    );
    if dropped.last_age_ms < WARNING_MS {
        Finding::warning(text)
    } else {
        Finding::note(text)
    }
}
