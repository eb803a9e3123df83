//! Findings about partitions that would not survive the loss of one zone.

use std::collections::{BTreeMap, BTreeSet};

use levada_admin_model::report::Report;
use levada_admin_model::status::Status;

use super::Finding;

/// With fewer zones, one of them always holds a majority.
const ZONES_MIN: usize = 3;

pub(super) fn findings(status: &Status, report: &Report) -> Vec<Finding> {
    let in_zones = status.members.iter().filter(|m| !m.zone.is_empty());
    let zone_of: BTreeMap<_, _> = in_zones.map(|m| (&m.node, &m.zone)).collect();
    let zones: BTreeSet<_> = zone_of.values().collect();
    let mut findings = Vec::new();
    for zone in zones.iter().filter(|_| status.members.len() >= ZONES_MIN) {
        let majorities = report.partitions.iter().filter(|partition| {
            let voters = partition.voters.iter();
            let in_zone = voters.filter(|node| zone_of.get(node) == Some(zone));
            2 * in_zone.count() > partition.voters.len()
        });
        let count = majorities.count();
        let text = format!(
            "zone {zone} holds a majority of the replicas of {count} partitions, which would be unavailable without it"
        );
        match (count, zones.len()) {
            (0, _) => {}
            (_, ZONES_MIN..) => findings.push(Finding::warning(format!(
                "{text}; if replicas are not being moved, give the other zones more nodes or disk space"
            ))),
            _ => findings.push(Finding::note(format!(
                "{text}; run nodes in at least {ZONES_MIN} zones"
            ))),
        }
    }
    findings
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::super::Severity;
    use super::*;

    /// Each letter is a member's zone. The first three members vote.
    fn severities(zones: &str) -> Vec<Severity> {
        let zones = zones.chars().map(|zone| zone.to_string().replace('-', ""));
        let members = zones.enumerate();
        let members = members.map(|(n, zone)| json!({ "node": format!("n{n}"), "zone": zone }));
        let status = from_value(json!({ "members": members.collect::<Vec<_>>() })).unwrap();
        let report = json!({ "partitions": [{ "voters": ["n0", "n1", "n2"] }] });
        let findings = findings(&status, &from_value(report).unwrap());
        findings.iter().map(|finding| finding.severity).collect()
    }

    #[test]
    fn majority_in_one_zone_is_a_warning_if_three_zones_exist() {
        assert_eq!(severities("aabc"), [Severity::Warning]);
        assert_eq!(severities("aab"), [Severity::Note]);
        assert_eq!(severities("abca"), []);
        assert_eq!(severities("---abc"), []);
    }
}
