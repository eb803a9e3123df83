//! Requests the checks of the caller's resources, which the console's overview also shows.

use levada_admin_model::similar;
use levada_admin_model::status::Status;
use levada_admin_model::topology::{Check, Checks, Severity};
use levada_server::doctor::Finding;
use serde_json::json;

use crate::connection::NodeArgs;

/// The smallest number of similar warnings that the text output summarizes, and how many of them it prints in full.
const GROUP_MIN: usize = 6;
const GROUP_PRINTED: usize = 3;

/// Returns None if the node is not ready, which the cluster checks report.
pub(super) async fn check(node: &NodeArgs, is_grouped: bool) -> Option<Vec<Finding>> {
    let client = node.client().await.ok()?;
    match client.status::<Status>().await {
        Ok(status) if status.readiness.ready => {}
        // Accounts other than the operator's can still check their own resources.
        Err(error) if error.status() == Some(403) => {}
        _ => return None,
    }
    let credentials = client
        .credentials()
        .await
        .ok()
        .flatten()
        .unwrap_or_default();
    let request = json!({ "access_key": credentials.access_key });
    let checks: Checks = match client.admin("topology/checks", &request).await {
        Ok(checks) => checks,
        Err(error) => {
            return Some(vec![Finding::warning(format!(
                "failed to check resources: {error}"
            ))]);
        }
    };
    Some(findings(&checks, is_grouped))
}

/// Converts one account's checks. With `is_grouped`, similar warnings are summarized.
pub(super) fn findings(checks: &Checks, is_grouped: bool) -> Vec<Finding> {
    let size_min = if is_grouped { GROUP_MIN } else { usize::MAX };
    let mut findings = Vec::new();
    // A terminal cannot expand a group, so only warnings with the same cause are summarized.
    let key = |check: &&Check| {
        let cause = check.detail.replace(&check.resource.name, "");
        (check.similarity(), cause)
    };
    for group in similar::group(&checks.findings, size_min, key) {
        let is_problem = group
            .iter()
            .any(|check| check.severity == Severity::Problem);
        let printed_max = if is_problem {
            usize::MAX
        } else {
            GROUP_PRINTED
        };
        let (printed, others) = group.split_at(group.len().min(printed_max));
        findings.extend(printed.iter().copied().map(finding));
        findings.extend(summary(others));
    }
    findings.extend(checks.caveats().into_iter().map(Finding::note));
    if findings.is_empty() {
        findings.push(Finding::ok(
            "no failing deliveries, dead letters, old backlogs or active alarms in any region",
        ));
    }
    findings.extend(
        checks
            .notes
            .iter()
            .map(|note| Finding::note(note.replace(char::is_control, " "))),
    );
    findings
}

fn finding(check: &Check) -> Finding {
    let text = format!(
        "{} ({}). {}",
        check.summary, check.resource.region, check.detail
    );
    with_severity(check.severity, &text)
}

/// One line that names the resources of similar findings.
fn summary(checks: &[&Check]) -> Option<Finding> {
    let first = checks.first()?;
    let names = Vec::from_iter(checks.iter().map(|check| check.resource.name.as_str()));
    let text = format!(
        "{} similar findings, which --json lists in full: {}",
        checks.len(),
        names.join(", ")
    );
    Some(with_severity(first.severity, &text))
}

fn with_severity(severity: Severity, text: &str) -> Finding {
    // Names and errors are untrusted, and must not control the terminal.
    let text = text.replace(char::is_control, " ");
    match severity {
        Severity::Problem => Finding::problem(text),
        Severity::Warning => Finding::warning(text),
    }
}
