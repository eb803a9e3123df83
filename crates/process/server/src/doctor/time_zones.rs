//! Reports the members' time zone databases, and warns of old or different ones.

use std::collections::BTreeMap;
use std::time::SystemTime;

use levada_admin_model::report::{Report, TimeZoneDatabase};
use levada_host::time_zones::Database;
use levada_types::calendar::EPOCH;

use super::Finding;
use crate::time_zones::Release;

/// IANA publishes releases every year, so one that is this many calendar years old has a successor.
const OLD_AFTER_YEARS: i64 = 2;
const REMEDY: &str = "update the tzdata package or time_zone_dir, or upgrade Levada";

pub(super) fn findings(report: &Report) -> Vec<Finding> {
    let elapsed = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    let year = EPOCH.saturating_add(elapsed).year().into();
    check(report, Database::embedded().version(), year)
}

/// `embedded` is the release in this program.
fn check(report: &Report, embedded: &str, year: i64) -> Vec<Finding> {
    let mut findings = Vec::new();
    let mut groups = BTreeMap::<_, (&TimeZoneDatabase, Vec<&str>)>::new();
    for member in &report.members {
        let node = member.node.as_str();
        let Some(database) = member.health.as_ref().and_then(|h| h.time_zones.as_ref()) else {
            continue;
        };
        let key = (&database.version, &database.digest, &database.source);
        groups
            .entry(key)
            .or_insert((database, Vec::new()))
            .1
            .push(node);
        findings.extend(database.error.iter().map(|error| {
            Finding::problem(format!(
                "{node} {error}. It continues with {}",
                database.version
            ))
        }));
    }
    for (database, nodes) in groups.values() {
        findings.push(check_database(database, &nodes.join(", "), embedded, year));
    }
    let mut rules: Vec<_> = groups
        .keys()
        .map(|(version, digest, _)| format!("{version} (digest {digest})"))
        .collect();
    rules.dedup();
    if rules.len() > 1 {
        findings.push(Finding::warning(format!(
            "the members' time zone databases differ: {}. A schedule follows the rules of the node that leads its partition; install the same release on all nodes",
            rules.join(", ")
        )));
    }
    findings
}

fn check_database(database: &TimeZoneDatabase, nodes: &str, embedded: &str, year: i64) -> Finding {
    let subject = format!(
        "the time zone database of {nodes} is {} ({})",
        database.version, database.source
    );
    match Release::parse(&database.version) {
        None => Finding::note(format!(
            "{subject}; to have its age checked, add tzdata.zi or a +VERSION file to the directory"
        )),
        release if release < Release::parse(embedded) => Finding::warning(format!(
            "{subject}, which is older than {embedded}, so schedules may fire at the wrong time; {REMEDY}"
        )),
        Some(release) if year - i64::from(release.year) >= OLD_AFTER_YEARS => {
            Finding::warning(format!(
                "{subject}, which is more than a year old, so schedules may fire at the wrong time; {REMEDY}"
            ))
        }
        Some(_) => Finding::ok(subject),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::doctor::severity_label;

    #[test]
    fn old_and_different_databases_are_reported() {
        // Each member is VERSION/DIGEST, or `-` if it reports none.
        for (members, year, severities, text) in [
            (
                "2026f/a 2026f/a",
                2027,
                "ok",
                "of n0, n1 is 2026f (embedded)",
            ),
            ("2026f/a", 2028, "warning", "more than a year old"),
            ("2026e/a", 2026, "warning", "older than 2026f"),
            ("unknown/a", 2027, "note", "+VERSION"),
            (
                "2026f/a 2027a/b",
                2027,
                "ok ok warning",
                "differ: 2026f (digest a), 2027a",
            ),
            ("2026f/a 2026f/b", 2027, "ok ok warning", "differ"),
            ("2026f/a -", 2027, "ok", "of n0 is 2026f"),
        ] {
            let reports = members.split(' ').enumerate().map(|(index, member)| {
                let database = member.split_once('/').map(|(version, digest)| json!({"version": version, "digest": digest, "source": "embedded"}));
                json!({"node": format!("n{index}"), "version": "1", "time_zones": database})
            });
            let report =
                serde_json::from_value(json!({"members": Vec::from_iter(reports)})).unwrap();
            let findings = check(&report, "2026f", year);
            let marks = Vec::from_iter(
                findings
                    .iter()
                    .map(|finding| severity_label(finding.severity)),
            );
            assert_eq!(marks.join(" "), severities, "{members}");
            let last = &findings.last().unwrap().text;
            assert!(last.contains(text), "{last}");
        }
    }
}
