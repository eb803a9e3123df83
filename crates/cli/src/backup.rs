//! `levada backup` and `levada restore`.

mod incremental;
mod key;
mod restore;
mod retention;

use std::io::Write as _;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use clap::Args;
use levada_admin_model::backup::{Begin, DataKey, Session};
use levada_client::Client;
use levada_server::BACKUP_TOKEN;

use levada_server::backup::{
    BackupError, Cipher, CompletedBackup, FileSummary, Kind, Manifest, WrappedKey,
};
use levada_server::config::member_address;
use levada_server::master::MasterKeys;
use levada_types::Timestamp;
use levada_types::calendar::{BasicTime, utc};
use serde_json::{Value, json};

use crate::backup_location::{BackupLocation, FileWriter};
use crate::connection::{NodeArgs, variable};
use crate::display::print;
use crate::document::parse;
use crate::error::Error;

pub(crate) use restore::{RestoreOptions, restore_backup};

/// The token that allows backups from other machines. Nodes have the same setting.
const TOKEN: &str = "LEVADA_ADMIN_BACKUP_TOKEN";
/// The partition that is copied last, and listed first.
const CATALOG: u32 = 0;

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
    let name = options
        .keep
        .map(|_| BasicTime::from_timestamp(Timestamp::from_millis(now_ms())).to_string());
    let destination = match &name {
        Some(name) => BackupLocation::new(&named.join(name), &options.common.node.aws).await?,
        None => BackupLocation::new(&named, &options.common.node.aws).await?,
    };
    destination.expect_empty().await.map_err(|error| match error {
        Error::Io(error) => Error::Message(format!(
            "cannot write the backup to {destination}: {error}; specify a new or empty directory that \
             is writable"
        )),
        other => other,
    })?;
    let manifest = write_full_backup(&options, &destination, key).await?;
    let (partitions, gaps) = (manifest.partitions.len(), manifest.gaps());
    let bytes: u64 = manifest.partitions.iter().map(|p| p.bytes).sum();
    print(&if options.common.json {
        let document = json!({ "partitions": partitions, "bytes": bytes, "began_ms": manifest.started_ms, "gaps": gaps });
        format!("{document:#}\n")
    } else {
        format!(
            "{partitions} partitions, {bytes} bytes: backup to {destination} is {}\n",
            completeness(gaps)
        )
    })?;
    if let Some(keep) = options.keep {
        let all = BackupLocation::new(&named, &options.common.node.aws).await?;
        retention::delete_old(&all, keep).await.map_err(|error| {
            Error::Message(format!(
                "the backup was written, but older backups could not be deleted: {error}"
            ))
        })?;
    }
    expect_complete(gaps)
}

/// Copies the cluster to an empty destination, and reports the backup to the cluster.
async fn write_full_backup(
    options: &BackupOptions,
    destination: &BackupLocation,
    key: Option<MasterKeys>,
) -> Result<Manifest, Error> {
    let client = connect(&options.common.node).await?;
    let (started, started_ms) = (Instant::now(), now_ms());
    let allows_secrets = key.is_some() || options.allow_plaintext_secrets;
    let begin_response = begin(&client, allows_secrets).await?;
    let (cipher, wrapped) = match (key, begin_response.encryption) {
        (Some(key), _) => {
            let (data_key, wrapped) = key.generate().map_err(|e| Error::Message(e.to_string()))?;
            Some((Arc::new(Cipher::new(&data_key)), wrapped))
        }
        (None, from_node) => from_node.map(cipher_for).transpose()?,
    }
    .unzip();
    let mut manifest = Manifest::new(begin_response.cluster, started_ms, wrapped);
    let (cut, count) = (begin_response.cut, begin_response.partitions.len() as u32);
    for number in (1..count).chain([CATALOG]) {
        log(&match number {
            CATALOG => "copying the catalog (cluster metadata)".to_owned(),
            _ => format!("copying partition {number} of {}", count - 1),
        });
        let summary = fetch(&client, destination, number, cut, cipher.clone()).await?;
        summary.gaps.warnings().for_each(|warning| warn(&warning));
        manifest.partitions.push(summary);
    }
    manifest.partitions.rotate_right(1);
    destination.write_manifest(&manifest).await?;
    record(&client, Kind::Full, started, None, manifest.gaps()).await;
    Ok(manifest)
}

/// Starts a full backup. A node of version 0.4.0 rejects `allows_secrets`, and does not check for secrets.
async fn begin(client: &Client, allows_secrets: bool) -> Result<Begin, Error> {
    let request = json!({ "with_cut": true, "allows_secrets": allows_secrets });
    match client.admin("backup/begin", &request).await {
        Err(error) if error.status() == Some(400) => {}
        response => return parse(&response?),
    }
    let request = json!({ "with_cut": true });
    let started: Begin = parse(&client.admin("backup/begin", &request).await?)?;
    if !allows_secrets && started.encryption.is_none() {
        return Err(BackupError::unchecked_secrets().into());
    }
    Ok(started)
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

/// Reports a backup to the cluster, for its metrics. The backup is valid even if this fails.
async fn record(
    client: &Client,
    kind: Kind,
    started: Instant,
    interval: Option<Duration>,
    gaps: u64,
) {
    let completion = CompletedBackup {
        kind,
        gaps,
        age_ms: started.elapsed().as_millis() as u64,
        interval_ms: interval.map(|interval| interval.as_millis() as u64),
    };
    if let Err(error) = client.admin::<Value>("backup/complete", &completion).await {
        warn(&format!(
            "the backup was written, but the cluster's backup age was not updated: {error}"
        ));
    }
}

/// Builds the backup's cipher and wrapped key from the data key that an encrypting node returned.
fn cipher_for(key: DataKey) -> Result<(Arc<Cipher>, WrappedKey), Error> {
    let unreadable =
        || Error::Message("the node returned an invalid encryption key for the backup".to_owned());
    let plaintext = MasterKeys::data_key(&key.key).ok_or_else(unreadable)?;
    let cipher = Cipher::new(&plaintext);
    let wrapped = WrappedKey {
        master: key.wrapped.master,
        key: key.wrapped.key,
    };
    Ok((Arc::new(cipher), wrapped))
}

/// Copies one partition into its file.
async fn fetch(
    client: &Client,
    destination: &BackupLocation,
    partition: u32,
    cut: u64,
    cipher: Option<Arc<Cipher>>,
) -> Result<FileSummary, Error> {
    let request = json!({ "partition": partition, "cut": cut });
    let opened = client.admin::<Value>("backup/open", &request).await?;
    let session: Session = parse(&opened)?;
    let mut writer = destination.create(partition, session.applied_index, cipher)?;
    if let Err(error) = copy(client, &session, &mut writer).await {
        writer.abandon().await;
        return Err(error);
    }
    let summary = writer.finish().await?;
    Ok(FileSummary {
        cut: Some(cut),
        ..summary
    })
}

/// Copies the rows and blocks of a session.
async fn copy(client: &Client, session: &Session, writer: &mut FileWriter) -> Result<(), Error> {
    let (mut rows, mut blocks) = (0, 0);
    while (rows, blocks) != (session.rows, session.blocks) {
        let body = json!({ "session": session.id, "rows_from": rows, "blocks_from": blocks });
        let response = client.admin_response("backup/read", &body).await?;
        (rows, blocks) = writer.add(response.body.into()).await?;
    }
    let body = json!({ "session": session.id });
    client.admin::<Value>("backup/close", &body).await?;
    Ok(())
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
