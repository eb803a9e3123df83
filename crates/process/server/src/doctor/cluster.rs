//! Checks a running cluster, using the responses of `/_levada/status` and `/_levada/report`.

use levada_admin_model::report::{MemberReport, Report};
use levada_admin_model::status::{Member, Status};
use levada_admin_model::upgrade::{State, Upgrade};
use levada_host::web::hostnames::{host_of, is_loopback, url_host};

use super::{Finding, UNENCRYPTED_NOTICE, check_free_space, dropped, member_health, repair};

/// Entries that a member may lag behind without a warning.
const LAG_MAX: u64 = 1_000;
/// The difference between a wall clock and cluster time that is tolerated without a warning, in milliseconds.
const CLOCK_SKEW_MAX_MS: u64 = 500;
/// Beyond this, in milliseconds, a clock is wrong and not just drifting.
const CLOCK_WRONG_MS: u64 = 10_000;
/// From this utilization on, the signing threads use more of their cores than all other work.
const SIGNING_BOTTLENECK_PERCENT: u32 = 50;

/// Returns all findings about a running cluster, including successful checks. `report` is `None` if it is unavailable.
pub fn check_cluster(status: &Status, report: Option<&Report>) -> Vec<Finding> {
    let mut findings = Vec::new();
    let node = status.node.as_deref().unwrap_or("the node");
    if status.readiness.ready {
        findings.push(Finding::ok(format!("{node} is ready")));
    } else {
        let reason = status.readiness.reason.as_deref().unwrap_or_default();
        findings.push(Finding::problem(format!("{node} is not ready: {reason}")));
    }
    findings.extend(members(status));
    if let Some(report) = report {
        findings.extend(
            report
                .members
                .iter()
                .flat_map(|member| check_member(member, report, status)),
        );
        findings.extend(dropped::findings(report));
        findings.extend(versions(report));
        findings.extend(report.upgrade.as_ref().and_then(upgrade));
        findings.extend(report.backups.iter().map(super::backups::check));
        findings.extend(partitions(report));
        findings.extend(super::zones::findings(status, report));
        findings.extend(super::time_zones::findings(report));
    }
    findings.extend(repair::findings(status, report));
    findings.extend(change(status, report));
    findings.extend(check_auth_mode(status));
    if !status.encrypted {
        findings.push(Finding::note(UNENCRYPTED_NOTICE));
    }
    let names = status.names();
    for finding in &mut findings {
        finding.text = names.replace_ids(&finding.text);
    }
    findings
}

/// Whether a host, with an optional port, can only be this machine. A name that merely starts like a local one does not
/// count.
pub fn is_this_machine(host: &str) -> bool {
    is_loopback(&host_of(host))
}

/// Warns if other machines can reach a cluster that does not enforce authentication.
fn check_auth_mode(status: &Status) -> Option<Finding> {
    let is_elsewhere = |member: &Member| {
        let address = &member.http_address;
        !is_loopback(&url_host(address).unwrap_or_else(|| host_of(address)))
    };
    let is_reached = status.members.iter().any(is_elsewhere);
    match status.auth.as_str() {
        "open" if is_reached => Some(Finding::warning(
            "auth mode is open and the cluster is reachable from other machines: anyone who can connect can read, change and delete all data; run `levada auth mode report` to log clients that have no valid access key",
        )),
        "report" => Some(Finding::warning(
            "auth mode is report: all requests are allowed, even unsigned ones; run `levada auth mode enforce` once all clients have access keys and levada_auth_reported_total has stopped increasing. Version 0.2.0 could select this mode by mistake; if you did not choose it, also check for unknown users, access keys and subscriptions",
        )),
        _ => None,
    }
}

fn members(status: &Status) -> Vec<Finding> {
    let mut findings = Vec::new();
    let count = status.members.len();
    if count > 1 && count.is_multiple_of(2) {
        findings.push(Finding::warning(format!(
            "{count} members tolerate no more node failures than {} would; add or remove one member",
            count - 1
        )));
    }
    for member in status.members.iter().filter(|member| member.draining) {
        let node = &member.node;
        findings.push(Finding::warning(format!(
            "{node} is drained and leads no partitions; run `levada cluster undrain {node}` when maintenance is finished"
        )));
    }
    let misplaced = status
        .partitions
        .iter()
        .filter(|p| p.is_misplaced())
        .count();
    if misplaced > 0 {
        // This is normal after every start. An unhealthy node has a finding of its own.
        findings.push(Finding::note(format!(
            "{misplaced} partitions are not on their preferred leader; leadership moves back automatically once those nodes are healthy"
        )));
    }
    findings
}

fn check_member(member: &MemberReport, report: &Report, status: &Status) -> Vec<Finding> {
    let node = &member.node;
    let Some(health) = &member.health else {
        let mut others = report
            .members
            .iter()
            .filter_map(|other| other.health.as_ref());
        if others.any(|other| other.reverted_peers.contains(node)) {
            // The members that reject it report the remedy.
            return Vec::new();
        }
        let error = member.error.as_deref().unwrap_or("invalid report");
        let known = status.members.iter().find(|m| m.node == *node);
        let address = known.map_or("", |m| &m.peer_address);
        return vec![Finding::problem(format!(
            "{node} at {address} is not responding: {error}. Check its process and its log; if its disk is lost, run `levada cluster replace {node}`"
        ))];
    };
    let is_rejecting = health
        .capacity
        .as_ref()
        .is_some_and(|capacity| capacity.disk_level != "normal");
    let mut findings = vec![check_free_space(health.disk_free_bytes, is_rejecting, node)];
    findings.extend(member_health::findings(node, health, status));
    let ahead = health.clock_ahead_ms;
    // The clock can't be measured more exactly than the time that the request took.
    let skew = ahead.unsigned_abs().saturating_sub(health.clock_error_ms);
    let direction = if ahead < 0 { "behind" } else { "ahead of" };
    let message = format!(
        "the clock of {node} is {} ms {direction} cluster time; check NTP on that machine",
        ahead.unsigned_abs()
    );
    if health.clock_skewed {
        findings.push(Finding::problem(format!(
            "{message}. Until it is corrected, the node ignores its clock and gives up leadership"
        )));
    } else if skew > CLOCK_WRONG_MS {
        findings.push(Finding::problem(message));
    } else if skew > CLOCK_SKEW_MAX_MS {
        findings.push(Finding::warning(message));
    }
    if health.disk_stalled {
        findings.push(Finding::problem(format!(
            "the disk of {node} has stalled, so the node cannot store writes; check the device and the kernel log. The node resumes when the disk responds"
        )));
    }
    if health.signing_percent >= SIGNING_BOTTLENECK_PERCENT {
        findings.push(Finding::warning(format!(
            "signing SNS notifications is the bottleneck on {node}: its signing threads are {}% busy. Set SignatureVersion to 2 on busy topics, enable RawMessageDelivery, or add CPU cores; if queue consumers do not verify signatures, set sns.sign_for_queues = false",
            health.signing_percent
        )));
    }
    for notice in &health.notices {
        let text = format!("on {node}, {}", notice.text);
        findings.push(match notice.is_problem {
            true => Finding::problem(text),
            false => Finding::warning(text),
        });
    }
    for task in &health.failed_tasks {
        findings.push(Finding::problem(format!("the background task {task} on {node} panicked in the last ten minutes and was restarted; search the node's log for \"panicked\", and report it as a bug")));
    }
    if health.workers_paused {
        findings.push(Finding::warning(format!(
            "service workers are paused on {node}, while retention periods keep running; restart it without --pause-workers"
        )));
    }
    findings
}

fn versions(report: &Report) -> Option<Finding> {
    let versions = report.versions();
    (versions.len() > 1).then(|| {
        Finding::warning(format!(
            "the members run versions {}; finish the upgrade",
            versions.join(" and ")
        ))
    })
}

/// Mixed versions and members that are down have findings of their own.
fn upgrade(upgrade: &Upgrade) -> Option<Finding> {
    match upgrade.state {
        State::Final => None,
        State::Held => Some(Finding::warning(upgrade.summary())),
        State::InProgress | State::RollbackWindow => Some(Finding::note(upgrade.summary())),
    }
}

fn partitions(report: &Report) -> Vec<Finding> {
    let count = report.partition_count;
    let with_leader = report.partitions.len();
    let mut findings = Vec::new();
    let is_up = |node: &&String| {
        report.members.iter().any(|member| {
            member.node == **node
                && member
                    .health
                    .as_ref()
                    .is_some_and(|health| !health.disk_stalled)
        })
    };
    let minorities = report.partitions.iter().filter(|p| {
        !p.voters.is_empty() && 2 * p.voters.iter().filter(is_up).count() <= p.voters.len()
    });
    let minorities: Vec<String> = minorities.map(|p| p.partition.to_string()).collect();
    if !minorities.is_empty() {
        findings.push(Finding::problem(format!("{} of {count} partitions are unavailable because their leader has no majority: {}; start the nodes that are down. If most nodes are lost, or log that they have lost writes, use `levada recover`", minorities.len(), minorities.join(", "))));
    }
    if with_leader < count {
        findings.push(Finding::problem(format!(
            "{} of {count} partitions have no reachable leader; check that a majority of the nodes are running. If most nodes are lost, or log that they have lost writes, use `levada recover`",
            count - with_leader
        )));
    } else if minorities.is_empty() {
        findings.push(Finding::ok(format!("all {count} partitions have a leader")));
    }
    for partition in &report.partitions {
        for (node, &lag) in &partition.lag {
            if lag > LAG_MAX {
                findings.push(Finding::warning(format!(
                    "{node} is {lag} log entries behind the leader of partition {}; if the lag does not decrease, check that node's log",
                    partition.partition
                )));
            }
        }
    }
    findings
}

fn change(status: &Status, report: Option<&Report>) -> Option<Finding> {
    if let Some(change) = &status.change {
        return Some(Finding::warning(format!(
            "a membership change is in progress: {} {} {}; run `levada cluster wait` to follow it",
            change.kind,
            change.address,
            change.node.as_deref().unwrap_or("-")
        )));
    }
    let unfinished = report?.unfinished.as_ref()?;
    Some(Finding::warning(format!(
        "replica placement is incomplete: {unfinished}; wait for it to finish before you stop or change another node"
    )))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::super::Severity;
    use super::*;

    fn healthy() -> (Value, Value) {
        let status = json!({
            "node": "n1", "ready": true, "change": null,
            "members": [{ "node": "n1" }, { "node": "n2", "peer_address": "b:1" }, { "node": "n3" }],
            "partitions": [{ "leader": "n1", "preferred": "n1" }],
        });
        let member = |node: &str| json!({ "node": node, "version": "1", "clock_ahead_ms": 3, "clock_error_ms": 1, "disk_free_bytes": 1_u64 << 40 });
        let report = json!({
            "partition_count": 1, "unfinished": null,
            "members": [member("n1"), member("n2"), member("n3")],
            "partitions": [{ "partition": 0, "lag": { "n2": 0 } }],
        });
        (status, report)
    }

    fn worst(change: impl FnOnce(&mut Value, &mut Value)) -> (Severity, String) {
        let (mut status, mut report) = healthy();
        change(&mut status, &mut report);
        let status = serde_json::from_value(status).unwrap();
        let report = serde_json::from_value(report).unwrap();
        let findings = check_cluster(&status, Some(&report));
        let worst = findings.into_iter().max_by_key(|f| f.severity).unwrap();
        (worst.severity, worst.text)
    }

    #[test]
    fn healthy_cluster_has_no_warnings() {
        assert_eq!(worst(|_, _| {}).0, Severity::Note);
    }

    #[test]
    fn disk_that_pending_writes_fill_is_reported_with_its_free_space() {
        let (severity, text) = worst(|_, report| {
            report["members"][1]["disk_free_bytes"] = json!(400 << 20);
            report["members"][1]["capacity"] =
                json!({ "memory_level": "normal", "disk_level": "limited" });
        });
        assert_eq!(severity, Severity::Problem);
        assert!(text.contains("the disk is full (400 MiB free)"), "{text}");
    }

    #[test]
    fn only_long_waits_for_route_memory_are_reported() {
        let at = |ms: u64| {
            let waits = json!({ "000000000001": 10, "000000000002": ms });
            worst(|_, report| report["members"][1]["memory_wait_ms"] = waits)
        };
        assert_eq!(at(59_000).0, Severity::Note);
        let (_, text) = at(61_000);
        let expected = "routes of account 000000000002 have waited up to 61 s for memory on b,";
        assert!(text.starts_with(expected), "{text}");
    }

    #[test]
    fn busy_signing_threads_are_reported() {
        let at = |percent: u32| {
            worst(|_, report| report["members"][1]["signing_percent"] = json!(percent))
        };
        assert_eq!(at(49).0, Severity::Note);
        let (severity, text) = at(50);
        assert_eq!(severity, Severity::Warning);
        assert!(text.contains("bottleneck on b:"), "{text}");
    }

    #[test]
    fn problems_reported_by_another_member_become_findings() {
        let lost = json!([{ "path": "/data/damaged-1", "lost_partitions": [3, 4] }]);
        let unverified = json!([{ "path": "/d", "unverified_partitions": [5] }]);
        for (key, value, severity, expected) in [
            (
                "unready_reason",
                json!("stalled"),
                Severity::Problem,
                "b is not ready: stalled",
            ),
            (
                "stuck_partitions",
                json!([7]),
                Severity::Problem,
                "no entries in partitions 7",
            ),
            (
                "relayed_peers",
                json!(["n3"]),
                Severity::Warning,
                "b reaches n3 only through",
            ),
            (
                "reverted_peers",
                json!(["n3"]),
                Severity::Problem,
                "b rejects n3",
            ),
            (
                "diverged_data",
                lost,
                Severity::Problem,
                "has lost acknowledged writes in partitions 3, 4",
            ),
            (
                "diverged_data",
                unverified,
                Severity::Problem,
                "may have lost",
            ),
        ] {
            let found = worst(|_, report| report["members"][1][key] = value);
            assert!(
                found.0 == severity && found.1.contains(expected),
                "{found:?}"
            );
        }
    }

    #[test]
    fn each_problem_is_reported_with_its_remedy() {
        let down =
            worst(|_, report| report["members"][1] = json!({ "node": "n2", "error": "refused" }));
        assert_eq!(down.0, Severity::Problem);
        assert!(
            down.1.contains("b at b:1") && down.1.contains("replace b`"),
            "{}",
            down.1
        );
        let clock = worst(|_, report| report["members"][1]["clock_ahead_ms"] = json!(-2_000));
        assert_eq!(clock.0, Severity::Warning);
        assert!(clock.1.contains("NTP"), "{}", clock.1);
        let full = worst(|_, report| report["members"][2]["disk_free_bytes"] = json!(1));
        assert_eq!(full.0, Severity::Problem);
        let lag = worst(|_, report| report["partitions"][0]["lag"]["n2"] = json!(5_000));
        assert!(lag.1.contains("b is 5000 log entries behind"), "{}", lag.1);
        let versions = worst(|_, report| report["members"][0]["version"] = json!("2"));
        assert!(versions.1.contains("1 and 2"), "{}", versions.1);
        let formats = worst(|_, report| report["members"][0]["format"] = json!(5));
        assert!(formats.1.contains("and 1 (format 5)"), "{}", formats.1);
        let leaderless = worst(|_, report| report["partition_count"] = json!(2));
        assert!(
            leaderless.1.contains("1 of 2 partitions"),
            "{}",
            leaderless.1
        );
        let change =
            worst(|status, _| status["change"] = json!({ "kind": "add", "address": "d:1" }));
        assert!(change.1.contains("levada cluster wait"), "{}", change.1);
        let half =
            worst(|_, report| report["unfinished"] = json!("n3 has not yet received its replica"));
        assert!(
            half.1.contains("before you stop or change another node"),
            "{}",
            half.1
        );
    }
}
