//! The admin routes and metrics of the scrubbers.

use bytes::Bytes;
use levada_admin_model::scrub::{Condition, Scrubber, StartScrub};
use levada_gateway::AdminResponse;
use levada_host::prometheus::Page;
use levada_node::Maintenance;
use serde_json::json;

/// Handles `scrub/start`.
pub(crate) async fn start(maintenance: Option<Maintenance>, body: Bytes) -> AdminResponse {
    match serde_json::from_slice(&body) {
        Ok(request) => status(maintenance, Some(request)).await,
        Err(error) => AdminResponse::failed(
            400,
            &format!("invalid request body for scrub/start: {error}"),
        ),
    }
}

/// Handles `scrub/status`.
pub(crate) async fn status(
    maintenance: Option<Maintenance>,
    start: Option<StartScrub>,
) -> AdminResponse {
    let Some(maintenance) = maintenance else {
        return AdminResponse::no_cluster_yet();
    };
    AdminResponse::json(200, &json!(maintenance.scrub_on_all_members(start).await))
}

pub(crate) fn write_metrics(page: &mut Page, maintenance: &Maintenance) {
    let node = maintenance.scrub(None);
    let mut family = |name: &str, kind: &str, help: &str, value: fn(&Scrubber) -> u64| {
        page.family(name, kind, help);
        for (target, scrubber) in node.scrubbers() {
            page.line(name, &[("target", &target)], value(scrubber));
        }
    };
    family(
        "levada_scrub_age_seconds",
        "gauge",
        "Time since the last scrub pass ended, or since the scrubber first ran",
        |scrubber| scrubber.age_secs,
    );
    family(
        "levada_scrub_interval_seconds",
        "gauge",
        "Configured time between scrub passes; 0 if they start only on request",
        |scrubber| scrubber.interval_secs,
    );
    family(
        "levada_scrub_running",
        "gauge",
        "1 while a scrub pass is running, otherwise 0",
        |scrubber| scrubber.running.into(),
    );
    family(
        "levada_scrub_scanned_bytes",
        "gauge",
        "Bytes of blocks or objects that the current or last scrub pass has read",
        |scrubber| scrubber.scanned_bytes,
    );
    family(
        "levada_scrub_repairs_total",
        "counter",
        "Damaged blocks, tiered objects and checkpoints that the scrubber has repaired",
        |scrubber| scrubber.repaired_total,
    );
    let name = "levada_scrub_findings";
    let help = "Items that are unverified, damaged with a repair pending, or lost";
    page.family(name, "gauge", help);
    for (target, scrubber) in node.scrubbers() {
        for condition in Condition::ALL {
            let findings = scrubber.findings.iter();
            let findings = findings.filter(|finding| finding.condition == condition);
            let count: u64 = findings.map(|finding| finding.count).sum();
            let condition = condition.name();
            page.line(
                name,
                &[("target", &target), ("condition", &condition)],
                count,
            );
        }
    }
    let name = "levada_scrub_lost";
    let help = "Blocks or tiered objects of a resource for which no good copy exists";
    page.family(name, "gauge", help);
    for (target, scrubber) in node.scrubbers() {
        let findings = scrubber.findings.iter();
        for lost in findings.filter(|finding| finding.condition == Condition::Lost) {
            let resource = &lost.resource;
            page.line(
                name,
                &[("target", &target), ("resource", resource)],
                lost.count,
            );
        }
    }
}
