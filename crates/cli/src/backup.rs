//! `levada backup` and `levada restore`.

mod full;
mod incremental;
mod job;
mod key;
mod restore;
mod retention;

use std::io::Write as _;
use std::path::PathBuf;
use std::time::{SystemTime, UNIX_EPOCH};

use clap::Args;
use levada_client::Client;
use levada_server::BACKUP_TOKEN;
use levada_server::backup::BackupError;
use levada_server::config::member_address;
use levada_types::calendar::utc;
use serde_json::{Value, json};

use crate::connection::{NodeArgs, variable};
use crate::display::print;
use crate::error::Error;

pub(crate) use restore::{RestoreOptions, restore_backup};

/// The token that allows backups from other machines. Nodes have the same setting.
const TOKEN: &str = "LEVADA_ADMIN_BACKUP_TOKEN";

/// A backup of a live cluster.
#[derive(Args)]
#[command(after_help = "Examples:
  levada backup /backups/2026-11-24

  # Encrypt the backup with your own key
  levada backup /backups/2026-11-24 --key-file /safe/backup.key

  # Back up to a bucket
  AWS_ENDPOINT_URL=https://s3.example.com AWS_REGION=eu-west-1 AWS_ACCESS_KEY_ID=... AWS_SECRET_ACCESS_KEY=... \\
    levada backup s3://backups/levada/2026-11-24

  # Create a timestamped backup in /backups and retain the latest seven
  levada backup /backups --keep 7

  # Upload only the changes since the last backup at this destination
  levada backup s3://backups/site-a --incremental

  # Do that every 15 seconds until stopped
  levada backup s3://backups/site-a --continuous

The backup contains all data that was acknowledged before it started. The cluster keeps serving requests.
If a tiered object is unreadable, the backup is written without it, and the command exits with status 1.
The backup is encrypted with your key, or else with the nodes' master key, and `levada restore` needs the same key.
Without either, the command fails if the cluster stores secrets, such as access keys.
Run this command on a node, or set LEVADA_ADMIN_BACKUP_TOKEN to the node's backup token to run it remotely.
The command uploads to the object store itself, so the nodes need no S3 credentials.")]
#[command(group(clap::ArgGroup::new("incremental_mode").multiple(true)))]
pub(crate) struct BackupOptions {
    /// Backup destination: a new or empty directory, or an empty s3://bucket/prefix. Incremental
    /// and continuous backups reuse the same destination.
    #[arg(value_name = "LOCATION", required_unless_present_any = ["to", "forget"])]
    place: Option<PathBuf>,
    /// Backup destination, as an alternative to the positional argument.
    #[arg(long, value_name = "LOCATION", conflicts_with = "place")]
    to: Option<PathBuf>,
    /// Retain the latest N complete backups and delete older ones. A full backup is then written to a
    /// timestamped subdirectory. For incremental backups, the default is the value last used at the
    /// destination, initially 240.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    keep: Option<u32>,
    /// Upload only the data that changed since the last incremental backup at the destination.
    #[arg(long, group = "incremental_mode")]
    incremental: bool,
    /// Take an incremental backup at every interval until stopped, retrying after failures.
    #[arg(long, group = "incremental_mode")]
    continuous: bool,
    /// Seconds between the starts of continuous backups.
    #[arg(long, value_name = "SECS", default_value_t = 15, requires = "continuous", value_parser = clap::value_parser!(u32).range(1..=86_400))]
    interval: u32,
    /// Download and check the last incremental backup first, and upload any corrupt data again.
    #[arg(long, requires = "incremental_mode")]
    verify: bool,
    /// Memory for caching the last incremental backup's tables and indexes, in MiB. Data that does
    /// not fit is downloaded from the destination when needed.
    #[arg(
        long,
        value_name = "MIB",
        default_value_t = 256,
        requires = "incremental_mode"
    )]
    cache_mib: u32,
    #[command(flatten)]
    key: key::KeyArgs,
    /// Write the backup even if it is not encrypted and contains secrets. Anyone who can read it can
    /// then use the cluster's access keys.
    #[arg(long)]
    allow_plaintext_secrets: bool,
    /// Instead of taking a backup, clear the cluster's record of its last backups, so that a
    /// discontinued backup is no longer reported as overdue. Deletes no backup.
    #[arg(long, conflicts_with_all = ["place", "to", "keep", "incremental_mode"])]
    forget: bool,
    #[command(flatten)]
    common: crate::cluster::CommonArgs,
}

/// Validates the address at which other nodes will reach this one. An empty address means none.
pub(crate) fn peers_address(text: &str) -> Result<String, String> {
    if text.is_empty() {
        return Ok(String::new());
    }
    member_address(text).map_err(|expected| format!("expected {expected}"))
}

impl From<BackupError> for Error {
    fn from(error: BackupError) -> Self {
        Self::Message(error.to_string())
    }
}

/// Takes a backup.
pub(crate) async fn back_up(options: BackupOptions) -> Result<(), Error> {
    if options.forget {
        let client = connect(&options.common.node).await?;
        client.admin::<Value>("backup/forget", &json!({})).await?;
        let text = "cleared the cluster's record of its last backups\n";
        return Ok(print(if options.common.json { "{}\n" } else { text })?);
    }
    let named = options
        .place
        .clone()
        .or(options.to.clone())
        .unwrap_or_default();
    let key = options.key.load()?;
    if options.incremental || options.continuous {
        return incremental::run(&options, &named, key).await;
    }
    full::run(&options, &named, key).await
}

fn completeness(gaps: u64) -> String {
    match gaps {
        0 => "complete".to_owned(),
        _ => format!("incomplete ({gaps} unreadable tiered objects)"),
    }
}

/// Fails if a backup that was written has gaps.
fn expect_complete(gaps: u64) -> Result<(), Error> {
    match gaps {
        0 => Ok(()),
        _ => Err(Error::Message(format!(
            "the backup was written, but is incomplete: it lacks {gaps} unreadable tiered objects; \
             run `levada doctor`, repair the tiering store and back up again"
        ))),
    }
}

/// A client for one backup, whose state is on one node. It sends the backup token, if one is set.
async fn connect(node: &NodeArgs) -> Result<Client, Error> {
    let client = node.client().await?.with_node_affinity();
    match variable(TOKEN) {
        Some(token) => Ok(client.with_admin_token(BACKUP_TOKEN, &token)?),
        None => Ok(client),
    }
}

/// A closed standard error does not fail the command.
fn log(line: &str) {
    let _ = writeln!(std::io::stderr(), "{line}");
}

fn warn(message: &str) {
    log(&format!("levada: {message}"));
}

/// A time in RFC 3339, to the second.
fn format_time(ms: u64) -> String {
    format!("{:.0}Z", utc(ms.cast_signed()))
}

fn now_ms() -> u64 {
    SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .map_or(0, |d| u64::try_from(d.as_millis()).unwrap_or(u64::MAX))
}
