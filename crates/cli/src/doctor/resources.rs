//! Requests the checks of the caller's resources, which the console's overview also shows.

use levada_admin_model::status::Status;
use levada_admin_model::topology::{Check, Checks, Severity};
use levada_server::doctor::Finding;
use serde_json::json;

use crate::connection::NodeArgs;

/// Returns None if the node predates these checks, or if it is not ready, which the cluster checks report.
pub(super) async fn check(node: &NodeArgs) -> Option<Vec<Finding>> {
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
        Err(error) if matches!(error.status(), Some(400 | 404)) => return None,
        Err(error) => {
            return Some(vec![Finding::warning(format!(
                "failed to check resources: {error}"
            ))]);
        }
    };
    let mut findings: Vec<Finding> = checks.findings.iter().map(finding).collect();
    findings.extend(checks.caveats().into_iter().map(Finding::note));
    if findings.is_empty() {
        findings.push(Finding::fine(
            "no failing deliveries, dead letters, old backlogs or active alarms in any region",
        ));
    }
    findings.extend(
        checks
            .notes
            .iter()
            .map(|note| Finding::note(note.replace(char::is_control, " "))),
    );
    Some(findings)
}

fn finding(check: &Check) -> Finding {
    let text = format!(
        "{} ({}). {}",
        check.summary, check.resource.region, check.detail
    );
    // Names and errors are untrusted, and must not control the terminal.
    let text = text.replace(char::is_control, " ");
    match check.severity {
        Severity::Problem => Finding::problem(text),
        Severity::Warning => Finding::warning(text),
    }
}
