//! Converts findings to the JSON document for `levada doctor --json` and for the console.

use levada_admin_model::doctor::{self, Diagnosis};
use levada_admin_model::status::Status;
use levada_gateway::{AdminResponse, Operation};
use serde::de::DeserializeOwned;
use serde_json::json;

use super::{
    Finding, Severity, check_cluster, check_outbox, check_quotas, check_scrub, check_tiering,
};

/// The highest severity in all areas.
pub fn worst(areas: &[(&str, Vec<Finding>)]) -> Severity {
    let findings = areas.iter().flat_map(|(_, findings)| findings);
    findings.map(|f| f.severity).max().unwrap_or(Severity::Ok)
}

/// The label of a severity.
pub const fn severity_label(severity: Severity) -> &'static str {
    match severity {
        Severity::Ok => "ok",
        Severity::Note => "note",
        Severity::Warning => "warning",
        Severity::Problem => "PROBLEM",
    }
}

/// The document with the findings of each area.
pub fn document(areas: &[(&str, Vec<Finding>)]) -> Diagnosis {
    let finding = |area: &str, f: &Finding| doctor::Finding {
        area: area.to_owned(),
        severity: severity_label(f.severity).to_lowercase(),
        text: f.text.clone(),
        resource: f.resource.clone(),
    };
    let all = areas
        .iter()
        .flat_map(|(area, findings)| findings.iter().map(move |f| finding(area, f)));
    let worst = match worst(areas) {
        // Notes alone do not lower the overall result.
        Severity::Note => Severity::Ok,
        other => other,
    };
    Diagnosis {
        severity: severity_label(worst).to_lowercase(),
        findings: all.collect(),
    }
}

/// Checks this node's cluster, using the node's own status, report and outbox.
pub(crate) async fn examine(
    status: Status,
    report: Operation,
    outbox: Operation,
    quotas: Operation,
    tiering: Operation,
    scrub: Operation,
) -> AdminResponse {
    let (report, outbox, quotas, tiering, scrub) =
        futures::join!(report, outbox, quotas, tiering, scrub);
    let areas = [
        ("cluster", check_cluster(&status, parse(&report).as_ref())),
        (
            "tiering",
            check_tiering(&parse(&tiering).unwrap_or_default()),
        ),
        ("scrub", check_scrub(&parse(&scrub).unwrap_or_default())),
        ("outbox", check_outbox(&parse(&outbox).unwrap_or_default())),
        ("quotas", check_quotas(&parse(&quotas).unwrap_or_default())),
    ];
    AdminResponse::json(200, &json!(document(&areas)))
}

fn parse<T: DeserializeOwned>(response: &AdminResponse) -> Option<T> {
    let body = (response.status == 200).then_some(&response.body)?;
    serde_json::from_slice(body).ok()
}
