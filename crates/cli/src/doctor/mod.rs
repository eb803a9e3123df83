//! `levada doctor`: checks a configuration, a data directory and a running cluster, and explains each problem and its
//! remedy. It changes nothing.

mod production;
mod resources;

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::{Duration, Instant};

use clap::Args;
use clap::builder::PossibleValuesParser;
use levada_admin_model::outbox::EntryList;
use levada_admin_model::report::Report;
use levada_admin_model::status::{Member, Status};
use levada_server::config::{Encryption, unknown_variables, variables};
use levada_server::doctor::{
    Finding, Severity, check_cluster, check_config, check_outbox, check_quotas, check_scrub,
    check_tiering, document, inspect, severity_label, worst,
};
use serde_json::json;

use crate::connection::NodeArgs;
use crate::display::print;
use crate::document::parse;
use crate::error::Error;
use crate::master_keys::{encryption, master_keys};

/// The exit code when there are warnings and no problems. 1 is for problems, 2 for a wrong command line.
const WARNINGS: u8 = 3;
/// The area of resource findings, which is listed last.
const RESOURCES: &str = "resources";
/// How long a cluster may be unsettled before that is a problem. A healthy cluster also moves leaders, which briefly
/// leaves partitions without one.
const UNSETTLED_MAX: Duration = Duration::from_secs(3);
/// The same limit while every member is up. Replica health is gossiped once a second, so it is stale just after a start.
const UNSETTLED_ALL_UP_MAX: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// What is looked at; without any of it the node at the default endpoint.
#[derive(Args)]
#[command(after_help = "Examples:
  levada doctor                                   # check the cluster and your resources in all regions
  levada doctor --production                      # also check the production checklist, for all accounts
  levada doctor --config /etc/levada.toml         # check a configuration and its data directory
  levada doctor --data ./levada-data              # check a data directory
  levada doctor --endpoint http://10.0.0.2:4566   # check a cluster; run this on one of its nodes

Exit code: 0 if all checks pass, 3 if there are only warnings, 1 if there are problems.
Resource findings affect the exit code only with --fail-on-resources or --production.")]
pub(crate) struct Options {
    /// Configuration file to check, along with its data directory.
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Data directory to check. Stop its node first for a complete check.
    #[arg(long, value_name = "DIR")]
    data: Option<PathBuf>,
    #[command(flatten)]
    node: NodeArgs,
    /// Skip the checks of queues, topics, functions and other resources.
    #[arg(long)]
    cluster_only: bool,
    /// Include resource findings, such as dead letters, in the exit code and the overall severity.
    #[arg(long, conflicts_with = "cluster_only")]
    fail_on_resources: bool,
    /// Also check the production checklist on every member, and the resources of all accounts.
    #[arg(long, conflicts_with = "cluster_only")]
    production: bool,
    /// Items of the checklist that you have decided not to follow, separated by commas.
    #[arg(long, value_name = "CHECK", value_delimiter = ',', requires = "production", value_parser = PossibleValuesParser::new(levada_server::doctor::production::names()))]
    skip: Vec<String>,
    /// Print the output as JSON.
    #[arg(long)]
    json: bool,
}

/// Checks what the options name, prints the findings, and returns the exit code for the worst one.
pub(crate) async fn run(options: Options) -> Result<ExitCode, Error> {
    let mut areas: Vec<(&str, Vec<Finding>)> = Vec::new();
    let mut data = options.data;
    let is_named = data.is_some();
    let mut encryption = encryption()?;
    if let Some(path) = &options.config {
        let (mut findings, config) = check_config(Some(path), |name| std::env::var(name).ok());
        findings.extend(unknown_variables(variables()).map(Finding::note));
        areas.push(("configuration", findings));
        if let Some(config) = config {
            data = data.or(Some(config.data_dir));
            encryption = config.encryption;
        }
    }
    if let Some(dir) = data {
        // The first start creates a configuration's directory. A directory on the command line must exist, or it is
        // misspelled.
        let findings = if is_named && !dir.exists() {
            vec![Finding::problem(format!(
                "data directory {} does not exist; specify the directory that `levada serve` \
                 uses (./levada-data by default)",
                dir.display()
            ))]
        } else {
            check_data_dir(&dir, encryption.as_ref()).await?
        };
        areas.push(("data directory", findings));
    }
    if areas.is_empty() || options.node.is_explicit() || options.production {
        areas.push((
            "cluster",
            check_cluster_health(&options.node, options.production).await,
        ));
        if options.production {
            let (checklist, resources) =
                production::check(&options.node, &options.skip, !options.json).await;
            areas.extend([("production", checklist), (RESOURCES, resources)]);
        } else if !options.cluster_only
            && let Some(findings) = resources::check(&options.node, !options.json).await
        {
            areas.push((RESOURCES, findings));
        }
    }
    // Scripts wait for a healthy cluster; an application's dead letter must not block them.
    let counts_resources = options.fail_on_resources || options.production;
    let counted = match areas.split_last() {
        Some((last, others)) if last.0 == RESOURCES && !counts_resources => others,
        _ => areas.as_slice(),
    };
    let text = if options.json {
        let mut diagnosis = document(&areas);
        diagnosis.severity = document(counted).severity;
        format!("{:#}\n", json!(diagnosis))
    } else {
        format_report(&areas)
    };
    print(&text)?;
    Ok(match worst(counted) {
        Severity::Ok | Severity::Note => ExitCode::SUCCESS,
        Severity::Warning => ExitCode::from(WARNINGS),
        Severity::Problem => ExitCode::FAILURE,
    })
}

async fn check_data_dir(
    dir: &Path,
    encryption: Option<&Encryption>,
) -> Result<Vec<Finding>, Error> {
    let keys = match master_keys(encryption) {
        Ok(keys) => keys,
        Err(error) => return Ok(vec![Finding::problem(error.to_string())]),
    };
    let dir = dir.to_owned();
    tokio::task::spawn_blocking(move || inspect(&dir, keys.as_ref()))
        .await
        .map_err(|e| Error::Io(std::io::Error::other(e)))
}

/// With `is_strict`, a check that cannot run is a problem.
async fn check_cluster_health(node: &NodeArgs, is_strict: bool) -> Vec<Finding> {
    let documents = async || {
        let client = node.client().await?;
        let status: Status = parse(&client.status().await?)?;
        let report = async { parse::<Report>(&client.admin("report", &json!({})).await?) }.await;
        let outbox = client.admin::<EntryList>("outbox/list", &json!({})).await;
        Ok::<_, Error>((status, report, outbox))
    };
    let started = Instant::now();
    let responses = loop {
        match documents().await {
            Ok((status, Ok(report), _)) if started.elapsed() < wait_limit(&status, &report) => {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
            responses => break responses,
        }
    };
    match responses {
        Ok((status, Ok(report), outbox)) => {
            let mut findings = check_cluster(&status, Some(&report));
            let request = json!({});
            let others = [
                ("outbox", outbox.map(|page| check_outbox(&page))),
                (
                    "quotas",
                    node.admin("quotas/list", &request)
                        .await
                        .map(|list| check_quotas(&list)),
                ),
                (
                    "tiered storage",
                    node.admin("tiering/status", &request)
                        .await
                        .map(|status| check_tiering(&status)),
                ),
                (
                    "scrubbers",
                    node.admin("scrub/status", &request)
                        .await
                        .map(|status| check_scrub(&status)),
                ),
            ];
            for (subject, checked) in others {
                match checked {
                    Ok(found) => findings.extend(found),
                    Err(error) => {
                        let text = format!("failed to check the {subject}: {error}");
                        findings.push(if is_strict {
                            Finding::problem(text)
                        } else {
                            Finding::warning(text)
                        });
                    }
                }
            }
            findings
        }
        Ok((status, Err(error), _)) => {
            let mut findings = check_cluster(&status, None);
            findings.push(Finding::warning(format!(
                "failed to get the status of the other nodes: {error}"
            )));
            findings
        }
        Err(error) => vec![Finding::problem(error.to_string())],
    }
}

/// How long a cluster in this state may take to settle before its findings are reported.
fn wait_limit(status: &Status, report: &Report) -> Duration {
    let has_all_leaders =
        status.readiness.ready && report.partition_count == report.partitions.len();
    let is_replicated = !status.partitions.iter().any(|p| p.under_replicated);
    let mut health = report.members.iter().filter_map(|m| m.health.as_ref());
    let is_settled = has_all_leaders && is_replicated && health.all(|h| h.unready_reason.is_none());
    if status.members.iter().all(Member::is_up) && !is_settled {
        UNSETTLED_ALL_UP_MAX
    } else if has_all_leaders {
        Duration::ZERO
    } else {
        UNSETTLED_MAX
    }
}

fn format_report(areas: &[(&str, Vec<Finding>)]) -> String {
    let mut out = String::new();
    for (area, findings) in areas {
        out.push_str(&format!("{area}\n"));
        for finding in findings {
            out.push_str(&format!(
                "  {:<8} {}\n",
                severity_label(finding.severity),
                finding.text
            ));
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn worst_finding_determines_result() {
        let areas = vec![
            ("a", vec![Finding::ok("one"), Finding::warning("two")]),
            ("b", vec![]),
        ];
        assert_eq!(worst(&areas), Severity::Warning);
        assert_eq!(
            format_report(&areas),
            "a\n  ok       one\n  warning  two\nb\n"
        );
        assert_eq!(document(&areas).findings[1].severity, "warning");
        let with_note = vec![("a", vec![Finding::ok("one"), Finding::note("two")])];
        assert_eq!(document(&with_note).severity, "ok");
        assert_eq!(document(&with_note).findings[1].severity, "note");
    }
}
