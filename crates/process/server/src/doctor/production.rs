//! The items of the production checklist that a cluster can check, for `levada doctor --production`.
//!
//! What cannot be determined is a failure.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use levada_admin_model::quotas::{AccountQuotas, QuotaList};
use levada_admin_model::report::{Deployment, LastBackup, Report};
use levada_admin_model::status::Status;
use levada_admin_model::topology::Checks;
use levada_cluster::SYNC_LATENCY_WARNING;

use super::{Finding, Severity, backups};

/// The fewest nodes, and the fewest zones, that tolerate the loss of one.
const FAILURE_DOMAINS_MIN: usize = 3;
/// A day, and time for the next backup to finish.
const DAILY_BACKUP_AGE_MS_MAX: u64 = 26 * 3_600_000;
const MANUAL_ITEMS: &str = "a node cannot check supervision, the load balancer, firewalls, sizing, monitoring, off-site copies, recovery drills or client settings; confirm those in docs/operations/production-checklist.md";

/// The admin documents that the checks read.
pub struct Documents {
    /// The response of `status`.
    pub status: Status,
    /// The response of `report`.
    pub report: Report,
    /// The response of `quotas/list`.
    pub quotas: QuotaList,
    /// The response of `topology/checks` for each account, or the error of its request.
    pub resources: BTreeMap<String, Result<Checks, String>>,
}

/// One item of the checklist.
struct Item {
    name: &'static str,
    /// The requirement, which is printed if it is met.
    requirement: &'static str,
    test: Test,
    remedy: &'static str,
}

enum Test {
    /// Whether one member meets the requirement. The text says what is wrong with those that do not.
    EachMember(fn(&Deployment) -> bool, &'static str),
    /// Describes each way in which the cluster fails the requirement.
    Cluster(fn(&Documents) -> Vec<String>),
}

#[rustfmt::skip]
const ITEMS: &[Item] = &[
    Item {
        name: "nodes", requirement: "the cluster has at least three members",
        test: Test::Cluster(nodes),
        remedy: "add nodes with `levada cluster add`",
    },
    Item {
        name: "machines", requirement: "each member has its own machine",
        test: Test::Cluster(machines),
        remedy: "move each node to a separate machine",
    },
    Item {
        name: "zones", requirement: "the cluster has three members, or its members are in at least three zones",
        test: Test::Cluster(zones),
        remedy: "set peers.zone on every node, and use at least three zones",
    },
    Item {
        name: "public-url", requirement: "all members have the same public_url",
        test: Test::Cluster(|all| same_setting(all, "public_url", |node| node.public_url.clone())),
        remedy: "set public_url to the load balancer's URL on every node",
    },
    Item {
        name: "release-build", requirement: "all members run a release build",
        test: Test::EachMember(|node| node.is_release_build, "the binary is a debug build"),
        remedy: "install a package, or build with `cargo build --release`",
    },
    Item {
        name: "file-system", requirement: "all data is on a persistent file system",
        test: Test::EachMember(|node| node.has_supported_file_system, "the data is in memory or in a container's own file system; mount a volume"),
        remedy: "move data_dir to one of these file systems",
    },
    Item {
        name: "disk-latency", requirement: "all disks have a low fsync latency",
        test: Test::EachMember(|node| Duration::from_micros(node.sync_latency_us) <= SYNC_LATENCY_WARNING, "the mean fsync latency is high"),
        remedy: "use a faster disk, and measure it with `levada doctor --data DIR`",
    },
    Item {
        name: "buckets", requirement: "all members use the same kind of buckets",
        test: Test::Cluster(|all| same_setting(all, "s3.built_in", |node| Some(node.built_in_buckets?.to_string()))),
        remedy: "set s3.built_in to the same value on every node",
    },
    Item {
        name: "quotas", requirement: "every account except the operator's has a storage quota",
        test: Test::Cluster(quotas),
        remedy: "run `levada quotas set ACCOUNT --stored-bytes LIMIT`, or set a default with `levada quotas set default --stored-bytes LIMIT`",
    },
    Item {
        name: "auth", requirement: "authentication is enforced",
        test: Test::EachMember(|node| node.enforces_auth, "authentication is not enforced"),
        remedy: "run `levada auth mode enforce`",
    },
    Item {
        name: "client-tls", requirement: "clients are directed to TLS",
        test: Test::EachMember(directs_clients_to_tls, "clients are directed to plain HTTP"),
        remedy: "set http.tls, or end TLS at the load balancer, and use an https:// URL for public_url",
    },
    Item {
        name: "peer-auth", requirement: "nodes authenticate each other",
        test: Test::EachMember(|node| node.authenticates_peers, "the peer port accepts unauthenticated connections"),
        remedy: "set peers.secret_file or peers.tls on every node",
    },
    Item {
        name: "encryption", requirement: "data at rest is encrypted",
        test: Test::EachMember(|node| node.encrypts_data, "data at rest is not encrypted"),
        remedy: "set encryption.key_file, or use an encrypted disk and set encryption.disk",
    },
    Item {
        name: "root-key-file", requirement: "no data directory contains a root-key file",
        test: Test::EachMember(|node| node.lacks_root_key_file, "the data directory contains the file root-key"),
        remedy: "store the key elsewhere, and delete the file",
    },
    Item {
        name: "functions", requirement: "no member runs functions itself",
        test: Test::EachMember(|node| node.isolates_functions, "--run-functions or --dev is set"),
        remedy: "remove the option, and run `levada functions host` in a separate container or machine",
    },
    Item {
        name: "audit-log", requirement: "the audit log is enabled",
        test: Test::EachMember(|node| node.has_audit_log, "the audit log is disabled"),
        remedy: "set audit.file or audit.stream",
    },
    Item {
        name: "continuous-backup", requirement: "the continuous backup is current",
        test: Test::Cluster(|all| backup(all, "no complete continuous backup is current", |last| last.interval_ms.is_some())),
        remedy: "run `levada backup --continuous` with a location at another site",
    },
    Item {
        name: "daily-backup", requirement: "a daily backup is current",
        test: Test::Cluster(|all| backup(all, "no complete full or incremental backup is from the last 26 hours", |last| {
            last.interval_ms.is_none() && last.age_ms <= DAILY_BACKUP_AGE_MS_MAX
        })),
        remedy: "schedule a daily `levada backup`",
    },
    Item {
        name: "upgrade-hold", requirement: "the next upgrade can be rolled back until you finalize it",
        test: Test::Cluster(upgrade_hold),
        remedy: "set upgrade.hold (LEVADA_UPGRADE_HOLD=true) on every node",
    },
    Item {
        name: "dead-letters", requirement: "all queues and routes have a dead-letter destination",
        test: Test::Cluster(dead_letters),
        remedy: "configure a dead-letter queue or failure destination for each",
    },
];

/// The names of the checks, for `--skip`.
pub fn names() -> impl Iterator<Item = &'static str> {
    ITEMS.iter().map(|item| item.name)
}

/// Checks every item that is not `skipped`. Each finding starts with the item's name.
pub fn check(all: &Documents, skipped: &[String]) -> Vec<Finding> {
    let mut findings = unchecked(all);
    let is_complete = findings.is_empty();
    for item in ITEMS {
        let Item {
            name,
            requirement,
            remedy,
            ..
        } = item;
        if skipped.iter().any(|skipped| skipped == name) {
            findings.push(Finding::note(format!("{name}: skipped")));
            continue;
        }
        let failures = match item.test {
            Test::EachMember(passes, failure) => {
                Vec::from_iter(on_members(all, failure, &|node| !passes(node)))
            }
            Test::Cluster(failures) => failures(all),
        };
        // A requirement is not known to be met while a member or an account is unchecked.
        if failures.is_empty() && is_complete {
            findings.push(Finding::ok(format!("{name}: {requirement}")));
        }
        let problem = |failure| Finding::problem(format!("{name}: {failure}; {remedy}"));
        findings.extend(failures.into_iter().map(problem));
    }
    findings.push(Finding::note(MANUAL_ITEMS));
    let names = all.status.names();
    for finding in &mut findings {
        // Resource names are untrusted, and must not control the terminal.
        finding.text = names
            .replace_ids(&finding.text)
            .replace(char::is_control, " ");
    }
    findings
}

/// A problem for each member and account that has not reported its state.
fn unchecked(all: &Documents) -> Vec<Finding> {
    let members = all.report.members.iter().filter_map(|member| {
        let cause = match &member.health {
            None => "it is not responding; start or replace it".to_owned(),
            Some(health) if health.deployment.is_none() => format!(
                "it is starting, or it or the responding node is too old for these checks (it runs {}); upgrade all nodes",
                health.version
            ),
            Some(_) => return None,
        };
        Some(format!("{} was not checked: {cause}", member.node))
    });
    let accounts = all.resources.iter().filter_map(|(account, checks)| {
        let cause = match checks {
            Err(error) => error.as_str(),
            Ok(checks) if checks.is_restricted => "you may not list all its resources; run the command on a node's machine",
            Ok(checks) if checks.is_incomplete => "a partition is unavailable, or a service has too many resources; repeat the command when the cluster is healthy",
            Ok(_) => return None,
        };
        Some(format!("account {account} was not checked completely: {cause}"))
    });
    members.chain(accounts).map(Finding::problem).collect()
}

/// The members that have reported their deployment, by node ID.
fn deployments(all: &Documents) -> impl Iterator<Item = (&str, &Deployment)> {
    let members = all.report.members.iter();
    members.filter_map(|member| Some((&*member.node, member.health.as_ref()?.deployment.as_ref()?)))
}

/// Describes a failure, and names the members that have it.
fn on_members(
    all: &Documents,
    failure: &str,
    fails: &dyn Fn(&Deployment) -> bool,
) -> Option<String> {
    let failing = deployments(all).filter(|(_, deployment)| fails(deployment));
    let nodes = Vec::from_iter(failing.map(|(node, _)| node));
    (!nodes.is_empty()).then(|| format!("{failure} on {}", nodes.join(", ")))
}

fn nodes(all: &Documents) -> Vec<String> {
    let count = all.report.members.len();
    Vec::from_iter((count < FAILURE_DOMAINS_MIN).then(|| {
        format!("the cluster has {count} of the {FAILURE_DOMAINS_MIN} members that it needs to survive a failure")
    }))
}

fn machines(all: &Documents) -> Vec<String> {
    let mut by_machine: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (node, deployment) in deployments(all) {
        by_machine
            .entry(&deployment.boot_id)
            .or_default()
            .push(node);
    }
    let shared = by_machine.into_iter().filter(|(_, nodes)| nodes.len() > 1);
    let describe = |(boot_id, nodes): (&Option<String>, Vec<&str>)| {
        let verb = if boot_id.is_some() {
            "share"
        } else {
            "may share"
        };
        format!("{} {verb} a machine", nodes.join(", "))
    };
    shared.map(describe).collect()
}

fn zones(all: &Documents) -> Vec<String> {
    let members = &all.status.members;
    let zones = BTreeSet::from_iter(members.iter().map(|member| member.zone.as_str()));
    let without = members.iter().filter(|member| member.zone.is_empty());
    let without = Vec::from_iter(without.map(|member| member.node.as_str()));
    if members.len() <= FAILURE_DOMAINS_MIN {
        Vec::new()
    } else if !without.is_empty() {
        vec![format!("peers.zone is not set on {}", without.join(", "))]
    } else {
        Vec::from_iter(
            (zones.len() < FAILURE_DOMAINS_MIN)
                .then(|| format!("the members are in only {} zones", zones.len())),
        )
    }
}

/// Fails unless every member has the setting, with the same value.
fn same_setting(
    all: &Documents,
    name: &str,
    value: fn(&Deployment) -> Option<String>,
) -> Vec<String> {
    let unset = on_members(all, &format!("{name} is not set"), &|node| {
        value(node).is_none()
    });
    let values = BTreeSet::from_iter(deployments(all).filter_map(|(_, node)| value(node)));
    let differs = (values.len() > 1).then(|| {
        format!(
            "{name} differs between members: {}",
            Vec::from_iter(values).join(", ")
        )
    });
    unset.into_iter().chain(differs).collect()
}

/// With an `https://` URL and no TLS listener, TLS ends at the load balancer.
fn directs_clients_to_tls(node: &Deployment) -> bool {
    let url = node.public_url.as_ref();
    url.map_or(node.has_client_tls, |url| url.starts_with("https://"))
}

/// The accounts other than the operator's.
fn team_accounts(all: &Documents) -> impl Iterator<Item = &AccountQuotas> {
    let is_operator =
        move |account: &str| deployments(all).any(|(_, node)| node.operator_account == account);
    let accounts = all.quotas.accounts.iter();
    accounts.filter(move |quotas| !is_operator(&quotas.account))
}

fn quotas(all: &Documents) -> Vec<String> {
    let unlimited = team_accounts(all).filter(|team| team.quotas.stored_bytes.limit.is_none());
    let accounts = Vec::from_iter(unlimited.map(|team| team.account.as_str()));
    Vec::from_iter(
        (!accounts.is_empty())
            .then(|| format!("these accounts can fill the disks: {}", accounts.join(", "))),
    )
}

/// Fails unless a backup of the selected kind is healthy.
fn backup(all: &Documents, failure: &str, selects: fn(&LastBackup) -> bool) -> Vec<String> {
    let mut selected = all.report.backups.iter().filter(|last| selects(last));
    let is_current = selected.any(|last| backups::check(last).severity == Severity::Ok);
    Vec::from_iter((!is_current).then(|| failure.to_owned()))
}

fn upgrade_hold(all: &Documents) -> Vec<String> {
    let is_held = all.report.upgrade.as_ref().is_some_and(|upgrade| {
        let mut responding = upgrade
            .members
            .iter()
            .filter(|member| member.version.is_some());
        upgrade.held_by_command || responding.all(|member| member.holds)
    });
    Vec::from_iter((!is_held).then(|| {
        "not every member holds upgrades, so one could become final automatically".to_owned()
    }))
}

fn dead_letters(all: &Documents) -> Vec<String> {
    let describe = |(account, checks): (&String, &Result<Checks, String>)| {
        let found = &checks.as_ref().ok()?.without_dead_letters;
        let more = match found.count.saturating_sub(found.examples.len()) {
            0 => String::new(),
            more => format!(", and {more} more"),
        };
        (found.count > 0).then(|| {
            format!(
                "in account {account}, these can drop failed messages: {}{more}",
                found.examples.join(", ")
            )
        })
    };
    all.resources.iter().filter_map(describe).collect()
}

#[cfg(test)]
mod tests;
