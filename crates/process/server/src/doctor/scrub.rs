//! Checks the age and the findings of the scrub passes.

use levada_admin_model::scrub::{Condition, Scrub, ScrubFinding, Scrubber};
use levada_cluster::Finding;

/// Findings that are described for one scrubber.
const DESCRIBED_MAX: usize = 20;

/// Returns nothing for an empty document.
pub fn check_scrub(scrub: &Scrub) -> Vec<Finding> {
    let mut findings = Vec::new();
    for node in &scrub.nodes {
        let name = node.label();
        // Other checks report a node that is down or outdated.
        if let Some(error) = &node.error {
            findings.push(Finding::note(format!(
                "the scrub state of {name} is unknown: {error}"
            )));
        }
        if let Some(disk) = &node.disk {
            check_scrubber(&format!("the disk of {name}"), disk, &mut findings);
        }
        if let Some(tiered) = &node.tiered {
            check_scrubber("tiered storage", tiered, &mut findings);
        }
    }
    if scrub.lacks_tiered_scrubber() {
        let text = "no node is verifying the tiered objects; give every node the same version and the same [tiering] and [scrub] settings";
        findings.push(match scrub.nodes.iter().any(|node| node.error.is_some()) {
            true => Finding::note(text),
            false => Finding::warning(text),
        });
    }
    let all = || scrub.nodes.iter().flat_map(|node| node.scrubbers());
    let oldest = all().max_by_key(|(_, scrubber)| (scrubber.passes == 0, scrubber.age_secs));
    if let Some((_, oldest)) = oldest.filter(|_| findings.is_empty()) {
        let age = in_hours(oldest.age_secs);
        findings.push(Finding::ok(match oldest.passes {
            0 => format!("no damaged data is known; scrubbing began {age} ago, and the first pass has not ended yet"),
            _ => format!("no damaged data is known; the oldest scrub pass ended {age} ago"),
        }));
    }
    findings
}

fn check_scrubber(target: &str, scrubber: &Scrubber, findings: &mut Vec<Finding>) {
    let described = scrubber.findings.iter().take(DESCRIBED_MAX);
    findings.extend(described.map(|finding| describe(target, finding)));
    let others = scrubber.findings.iter().skip(DESCRIBED_MAX);
    let more = scrubber.unlisted + others.map(|finding| finding.count).sum::<u64>();
    if more > 0 {
        findings.push(Finding::warning(format!(
            "{target} has {more} more damaged or unverified items; see `levada scrub status` and the node's log"
        )));
    }
    if let Some(error) = &scrubber.error {
        findings.push(Finding::warning(format!(
            "the scrub of {target} is failing: {error}"
        )));
    }
    if scrubber.is_overdue() {
        findings.push(Finding::warning(format!(
            "no scrub of {target} has completed for {}; check `levada scrub status`, and raise the rate or the interval in [scrub]",
            in_hours(scrubber.age_secs)
        )));
    }
    if scrubber.repaired > 0 {
        findings.push(Finding::note(format!(
            "the latest scrub of {target} repaired {} damaged items; check the hardware",
            scrubber.repaired
        )));
    }
}

fn describe(target: &str, finding: &ScrubFinding) -> Finding {
    let ScrubFinding {
        resource,
        count,
        detail,
        ..
    } = finding;
    match finding.condition {
        Condition::Lost => Finding::problem(format!(
            "{resource} has lost data: no good copy exists of {count} items in {target} ({detail}); restore the data from a backup, or delete the resource"
        )),
        Condition::Damaged => Finding::problem(format!(
            "{resource}: {count} damaged items in {target} are not repaired yet ({detail}); do not erase or replace a node that may have a good copy"
        )),
        Condition::Unverified => Finding::warning(format!(
            "{resource}: failed to verify {count} items in {target}, and will retry ({detail})"
        )),
    }
}

fn in_hours(secs: u64) -> String {
    format!("{} h", secs / 3_600)
}

#[cfg(test)]
mod tests {
    use levada_admin_model::scrub::NodeScrub;
    use levada_cluster::Severity;

    use super::*;

    fn check(interval_secs: u64, tiered_enabled: bool) -> Finding {
        let disk = Scrubber {
            interval_secs,
            age_secs: 7_201,
            passes: 1,
            ..Scrubber::default()
        };
        let nodes = vec![NodeScrub {
            disk: Some(disk),
            tiered_enabled,
            ..NodeScrub::default()
        }];
        check_scrub(&Scrub { nodes }).remove(0)
    }

    #[test]
    fn a_pass_is_overdue_after_two_intervals() {
        assert_eq!(check(3_600, false).severity, Severity::Warning);
        assert!(check(3_601, false).text.contains("ended 2 h ago"));
        assert_eq!(check(0, false).severity, Severity::Ok);
    }

    #[test]
    fn tiered_objects_that_no_node_verifies_are_reported() {
        assert_eq!(check(0, true).severity, Severity::Warning);
    }
}
