//! `levada recover`.

use std::collections::BTreeSet;
use std::io::Write as _;
use std::path::PathBuf;

use clap::Args;
use levada_server::backup::{RecoveredPartition, RecoveryReport, ReplicaRole, recover};
use levada_types::calendar::utc;

use crate::backup::peers_address;
use crate::display::print;
use crate::error::Error;
use crate::master_keys::{encryption, master_keys};
use crate::view::table_of;

/// Options of `levada recover`.
#[derive(Args)]
#[command(after_help = "\
Examples:
  levada recover /data/old --data /data/new
  levada recover /data/old --data /data/new --peers-address 10.0.0.1:7100
  levada recover /mnt/node-1 /mnt/node-4 --data /data/new
  LEVADA_ENCRYPTION_KEY_FILE=/safe/master.key levada recover /data/old --data /data/new

Use this command only if a majority of the nodes is lost permanently: acknowledged writes that had not reached
a surviving node are missing afterwards.")]
pub(crate) struct Options {
    /// Data directory of a stopped surviving node; it is not modified. If you specify several, the newest replica of each partition is used.
    #[arg(value_name = "OLD_DIR", required = true)]
    survivors: Vec<PathBuf>,
    /// The data directory to create. It must be empty or not exist.
    #[arg(long, value_name = "NEW_DIR")]
    data: PathBuf,
    /// The new node's peer address. Required if you will add nodes later.
    #[arg(long, value_name = "HOST:PORT", value_parser = peers_address)]
    peers_address: Option<String>,
    /// Print the report as JSON, including the resources in each partition.
    #[arg(long)]
    json: bool,
}

pub(crate) async fn run(options: Options) -> Result<(), Error> {
    let keys = master_keys(encryption()?.as_ref())?;
    let run = move || -> Result<(), Error> {
        // A closed standard error must not interrupt the recovery.
        let progress = |line: &str| drop(writeln!(std::io::stderr(), "{line}"));
        let address = options.peers_address.unwrap_or_default();
        let report = recover(
            &options.survivors,
            &options.data,
            &address,
            keys.as_ref(),
            &progress,
        )?;
        let text = if options.json {
            serde_json::to_string_pretty(&report).map_err(std::io::Error::other)?
        } else {
            render(&report, &options.data.display().to_string(), &address)
        };
        Ok(print(&(text + "\n"))?)
    };
    tokio::task::spawn_blocking(run)
        .await
        .map_err(std::io::Error::other)?
}

fn render(report: &RecoveryReport, dir: &str, address: &str) -> String {
    let RecoveryReport {
        cluster,
        node,
        queues,
        partitions,
        ..
    } = report;
    let columns = [
        "PARTITION",
        "REPLICA",
        "LAST ENTRY",
        "LAST WRITE",
        "RESOURCES",
        "MAY BE MISSING",
    ];
    let mut lines = vec![table_of(columns, partitions, row)];
    for partition in partitions {
        let warnings = partition.warnings.iter();
        lines.extend(
            warnings.map(|text| format!("warning: partition {}: {text}", partition.partition)),
        );
    }
    let missing = partitions
        .iter()
        .filter(|p| p.replica == ReplicaRole::Missing);
    let affected: BTreeSet<_> = missing.flat_map(|p| &p.resources).collect();
    if !affected.is_empty() {
        lines.push("warning: these resources lost their data in the missing partitions; if another node survived, specify its directory too:".into());
        lines.extend(affected.iter().map(|name| format!("  {name}")));
    }
    let objects: usize = partitions.iter().map(|p| p.tiered_objects).sum();
    if objects > 0 {
        lines.push(format!("note: {objects} objects remain in tiered storage under {}/; start the node with the same [tiering] settings", report.old_cluster));
    }
    lines.push(format!(
        "{dir}: node {node} of the new cluster {cluster}, {queues} queues in {} partitions",
        partitions.len()
    ));
    lines.push(if address.is_empty() {
        format!("next: levada serve --data {dir}\nTo add nodes later, recover with --peers-address instead.")
    } else {
        format!("next: start the node with peers.members = [\"{address}\"], then add empty nodes with `levada cluster add`")
    });
    lines.join("\n")
}

fn row(partition: &RecoveredPartition) -> [String; 6] {
    let (replica, missing) = match partition.replica {
        ReplicaRole::Leader => ("leader", "writes under a later leader"),
        ReplicaRole::Follower => ("follower", "later writes"),
        ReplicaRole::Missing => ("missing", "everything"),
    };
    let time = |ms: u64| utc(ms.cast_signed()).strftime("%F %T%.3f UTC").to_string();
    [
        partition.partition.to_string(),
        replica.into(),
        partition.last_index.to_string(),
        partition.last_write_ms.map_or_else(|| "none".into(), time),
        match partition.partition {
            0 => "catalog".into(),
            _ => partition.resources.len().to_string(),
        },
        missing.into(),
    ]
}
