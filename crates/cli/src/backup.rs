//! `levada backup` and `levada restore`.

use std::collections::BTreeMap;
use std::io::Write as _;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use clap::Args;
use levada_admin_model::backup::{Begin, DataKey, Session, Transfers};
use levada_client::Client;
use levada_server::BACKUP_TOKEN;
use levada_server::backup::{
    BackupError, Captures, FileSummary, Manifest, Seal, Seen, WrappedKey, restore,
};
use levada_server::config::member_address;
use levada_server::master::MasterKeys;
use levada_types::Timestamp;
use levada_types::calendar::BasicTime;
use serde_json::{Value, json};

use crate::connection::{ProfileArgs, variable};
use crate::document::parse;
use crate::error::Error;
use crate::master_keys::{encryption, master_keys};
use crate::place::{FileWriter, Place};
use crate::words::print;

/// How often partitions are copied again because messages were transferred between them meanwhile.
const ROUNDS_MAX: usize = 10;
/// The token that allows backups from other machines. Nodes have the same setting.
const TOKEN: &str = "LEVADA_ADMIN_BACKUP_TOKEN";
/// The partition that is copied last, so that it has every queue of the others.
const CATALOG: u32 = 0;

/// A backup of a live cluster.
#[derive(Args)]
#[command(after_help = "Examples:
  levada backup /backups/2026-11-24

  # Back up to a bucket
  AWS_ENDPOINT_URL=https://s3.example.com AWS_REGION=eu-west-1 AWS_ACCESS_KEY_ID=... AWS_SECRET_ACCESS_KEY=... \\
    levada backup s3://backups/levada/2026-11-24

  # Create a timestamped backup in /backups and retain the latest seven
  levada backup /backups --keep 7

The backup contains all data that was acknowledged before it started. The cluster keeps serving requests.
If the nodes encrypt their data, the backup is encrypted too, and `levada restore` needs their master key.
Run this command on a node, or set LEVADA_ADMIN_BACKUP_TOKEN to the node's backup token to run it remotely.
The command uploads to the object store itself, so the nodes need no S3 credentials.")]
pub(crate) struct BackupOptions {
    /// Backup destination: a new or empty directory, or an empty s3://bucket/prefix.
    #[arg(value_name = "LOCATION", required_unless_present = "to")]
    place: Option<PathBuf>,
    /// Backup destination, as an alternative to the positional argument.
    #[arg(long, value_name = "LOCATION", conflicts_with = "place")]
    to: Option<PathBuf>,
    /// Write the backup to a timestamped subdirectory of the destination, then delete backups older
    /// than the latest N complete ones.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    keep: Option<u32>,
    #[command(flatten)]
    at: crate::cluster::At,
}

/// A directory made from a backup.
#[derive(Args)]
#[command(after_help = "Examples:
  levada restore /backups/2026-11-24 --data ./levada-data
  levada serve --data ./levada-data

  # Restore from a bucket, with the same environment variables as `levada backup`
  levada restore s3://backups/levada/2026-11-24 --data ./levada-data

  # Restore an encrypted backup
  LEVADA_ENCRYPTION_KEY_FILE=/safe/master.key levada restore /backups/2026-11-24 --data ./levada-data

  # Restore the first node of a new cluster; add more nodes with `levada cluster add`
  levada restore /backups/2026-11-24 --data /data --peers-address 10.0.0.1:7100")]
pub(crate) struct RestoreOptions {
    /// Backup to restore: a directory or s3://bucket/prefix.
    #[arg(value_name = "LOCATION", required_unless_present = "from")]
    place: Option<PathBuf>,
    /// Backup to restore, as an alternative to the positional argument.
    #[arg(long, value_name = "LOCATION", conflicts_with = "place")]
    from: Option<PathBuf>,
    /// Data directory to create; it must be new or empty.
    #[arg(long, value_name = "NEWDIR")]
    data: PathBuf,
    /// Address at which other nodes will reach the restored node. Omit it for a standalone node.
    #[arg(long, value_name = "HOST:PORT", value_parser = peers_address)]
    peers_address: Option<String>,
    #[command(flatten)]
    aws: ProfileArgs,
}

/// Checks the address at which other nodes will reach this one. An empty one is as none.
fn peers_address(text: &str) -> Result<String, String> {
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

/// Makes a backup.
pub(crate) async fn back_up(options: BackupOptions) -> Result<(), Error> {
    let named = options.place.or(options.to).unwrap_or_default();
    let name = options
        .keep
        .map(|_| BasicTime::of(Timestamp::from_millis(now_ms())).to_string());
    let place = match &name {
        Some(name) => Place::new(&named.join(name), &options.at.node.aws).await?,
        None => Place::new(&named, &options.at.node.aws).await?,
    };
    place.expect_empty().await.map_err(|error| match error {
        Error::Io(error) => Error::Message(format!(
            "cannot write the backup to {place}: {error}; specify a new or empty directory that \
             is writable"
        )),
        other => other,
    })?;
    let mut client = options.at.node.client().await?;
    if let Some(token) = variable(TOKEN) {
        client = client.with_admin_token(BACKUP_TOKEN, &token)?;
    }
    let began_ms = now_ms();
    let begun: Begin = parse(&client.admin("backup/begin", &json!({})).await?)?;
    let (seal, wrapped) = begun.encryption.map(sealed_by).transpose()?.unzip();
    let before = begun.partitions.into_iter();
    let before: BTreeMap<_, _> = before.map(|(id, marks)| (id, seen(marks))).collect();
    let mut numbers: Vec<u32> = before.keys().copied().collect();
    let mut captures = Captures::new(before);
    let mut files = BTreeMap::new();
    numbers.retain(|number| *number != CATALOG);
    for round in 0.. {
        for (done, number) in numbers.iter().enumerate() {
            say(&format!(
                "copying partition {number} ({} of {})",
                done + 1,
                numbers.len()
            ))?;
            let (summary, seen) = fetch(&client, &place, *number, seal.clone()).await?;
            captures.take(*number, seen);
            files.insert(*number, summary);
        }
        numbers = captures.to_take_again().into_iter().collect();
        if numbers.is_empty() {
            break;
        }
        if round == ROUNDS_MAX {
            return Err(Error::Message(
                "cannot take a consistent backup because messages keep moving between \
                 partitions; cancel running message move tasks, or retry when the load is lower"
                    .into(),
            ));
        }
        say("messages moved between partitions during the backup; copying those partitions again")?;
    }
    say("copying the catalog (cluster metadata)")?;
    let (summary, _) = fetch(&client, &place, CATALOG, seal).await?;
    files.insert(CATALOG, summary);
    let mut manifest = Manifest::new(begun.cluster, began_ms, wrapped);
    manifest.partitions = files.into_values().collect();
    place.write_manifest(&manifest).await?;
    let bytes: u64 = manifest.partitions.iter().map(|p| p.bytes).sum();
    let words = format!(
        "{} partitions, {bytes} bytes: backup to {place} is complete\n",
        manifest.partitions.len(),
    );
    let document =
        json!({ "partitions": manifest.partitions.len(), "bytes": bytes, "began_ms": began_ms });
    let said = if options.at.json {
        format!("{document:#}\n")
    } else {
        words
    };
    print(&said)?;
    if let Some(keep) = options.keep {
        let all = Place::new(&named, &options.at.node.aws).await?;
        delete_old(&all, keep).await.map_err(|error| {
            Error::Message(format!(
                "the backup succeeded, but older backups could not be deleted: {error}"
            ))
        })?;
    }
    Ok(())
}

/// Deletes what is older than the last `keep` complete backups. Names that are no time are not touched.
async fn delete_old(all: &Place, keep: u32) -> Result<(), Error> {
    for name in too_old(&all.backups().await?, keep) {
        all.delete(name).await?;
        say(&format!("deleted old backup {name}"))?;
    }
    Ok(())
}

/// The backups that are older than the last `keep` complete ones. Incomplete ones don't count, but are deleted like
/// others of their age.
fn too_old(backups: &BTreeMap<String, bool>, keep: u32) -> Vec<&str> {
    let is_time = |name: &str| {
        let is_fit = |(index, b): (usize, u8)| match index {
            8 => b == b'T',
            15 => b == b'Z',
            _ => b.is_ascii_digit(),
        };
        name.len() == 16 && name.bytes().enumerate().all(is_fit)
    };
    let mut whole = 0;
    let newest_first = backups.iter().rev().filter(|(name, _)| is_time(name));
    let old = newest_first.filter(|(_, is_whole)| {
        let is_old = whole >= keep;
        whole += u32::from(**is_whole);
        is_old
    });
    old.map(|(name, _)| name.as_str()).collect()
}

/// What a backup is to be encrypted with, as a node that encrypts its data says it.
fn sealed_by(key: DataKey) -> Result<(Arc<Seal>, WrappedKey), Error> {
    let unreadable =
        || Error::Message("the node returned an invalid encryption key for the backup".to_owned());
    let plaintext = MasterKeys::data_key(&key.key).ok_or_else(unreadable)?;
    let seal = Seal::new(&plaintext);
    let wrapped = WrappedKey {
        master: key.wrapped.master,
        key: key.wrapped.key,
    };
    Ok((Arc::new(seal), wrapped))
}

/// Restores a backup.
pub(crate) async fn restore_backup(options: RestoreOptions) -> Result<(), Error> {
    let data = options.data.clone();
    let address = options.peers_address.unwrap_or_default();
    let peers_address = address.clone();
    let from = Place::new(
        &options.place.or(options.from).unwrap_or_default(),
        &options.aws,
    )
    .await?;
    let keys = master_keys(encryption()?.as_ref())?;
    let made = tokio::task::spawn_blocking(move || {
        restore(from.source(), &options.data, &peers_address, keys.as_ref())
    });
    let restored = made
        .await
        .map_err(|e| Error::Io(std::io::Error::other(e)))??;
    let next = if address.is_empty() {
        format!("levada serve --data {}", data.display())
    } else {
        format!(
            "start the node with peers.members = [\"{address}\"], then add more nodes with \
             `levada cluster add`"
        )
    };
    let words = format!(
        "{}: restored as {} of the new cluster {:016x}, {} queues in {} partitions\nnext: {next}\n",
        data.display(),
        restored.node,
        restored.cluster,
        restored.queues,
        restored.partitions,
    );
    print(&words)?;
    Ok(())
}

/// Copies one partition into its file.
async fn fetch(
    client: &Client,
    place: &Place,
    partition: u32,
    seal: Option<Arc<Seal>>,
) -> Result<(FileSummary, Seen), Error> {
    let opened = client
        .admin::<Value>("backup/open", &json!({ "partition": partition }))
        .await?;
    let session: Session = parse(&opened)?;
    let mut writer = place.create(partition, session.applied_index, seal)?;
    if let Err(error) = copy(client, &session, &mut writer).await {
        writer.abandon().await;
        return Err(error);
    }
    Ok((writer.finish().await?, seen(session.transfers)))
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

fn seen(transfers: Transfers) -> Seen {
    Seen {
        acknowledged: transfers.acknowledged,
        applied: transfers.applied,
    }
}

fn say(line: &str) -> Result<(), Error> {
    writeln!(std::io::stderr(), "{line}")?;
    Ok(())
}

fn now_ms() -> u64 {
    SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .map_or(0, |d| u64::try_from(d.as_millis()).unwrap_or(u64::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_whole_ones_are_kept() {
        let backups = [
            ("20261201T000000Z", true),
            ("20261202T000000Z", false),
            ("20261203T000000Z", true),
            ("20261204T000000Z", false),
            ("20261205T000000Z", true),
            ("2026-11-24", true),
            ("notes", false),
        ];
        let backups = backups
            .map(|(name, is_whole)| (name.to_owned(), is_whole))
            .into();
        let first_two = ["20261202T000000Z", "20261201T000000Z"];
        assert_eq!(too_old(&backups, 2), first_two);
        assert!(too_old(&backups, 3).is_empty());
    }

    #[test]
    fn what_a_partition_says_of_transfers_is_read() {
        let document = json!({ "7": { "acknowledged": { "2": 9 }, "applied": {} } });
        let seen: BTreeMap<u32, Transfers> = parse(&document).unwrap();
        assert_eq!(seen[&7].acknowledged, BTreeMap::from([(2, 9)]));
    }
}
