//! `levada restore`.

use std::path::{Path, PathBuf};

use clap::Args;
use levada_server::backup::incremental::{self, BackupListEntry, is_backup_set};
use levada_server::backup::legacy::{self, MANIFEST_FILE, Manifest};
use levada_server::backup::{RestoreSummary, RestoreTarget};
use levada_server::config::Config;
use serde_json::json;
use tokio::task::block_in_place;

use super::key::KeyArgs;
use super::retention::is_timestamp_name;
use super::{format_time, log, peers_address};
use crate::backup_location::{BackupLocation, BackupStatus};
use crate::connection::{ProfileArgs, variable};
use crate::display::{format_bytes, print};
use crate::error::Error;
use crate::master_keys::{encryption, master_keys};

/// A directory made from a backup.
#[derive(Args)]
#[command(after_help = "Examples:
  levada restore /backups/2026-11-24 --data ./levada-data
  levada serve --data ./levada-data

  # Restore from a bucket, with the same environment variables as `levada backup`
  levada restore s3://backups/levada/2026-11-24 --data ./levada-data

  # List the backups of an incremental or continuous backup, and restore an older one
  levada restore s3://backups/site-a --list
  levada restore s3://backups/site-a --backup 41 --data ./levada-data

  # Restore a backup that was encrypted with your key
  levada restore /backups/2026-11-24 --data ./levada-data --key-file /safe/backup.key

  # Restore a backup that was encrypted with the nodes' master key, which also encrypts the new directory
  LEVADA_ENCRYPTION_KEY_FILE=/safe/master.key levada restore /backups/2026-11-24 --data ./levada-data

  # Restore the first node of a new cluster; add more nodes with `levada cluster add`
  levada restore /backups/2026-11-24 --data /data --peers-address 10.0.0.1:7100

If the location holds several backups, the newest is restored.
If the backup is incomplete, its data is restored, and the command exits with status 1.
Tiered stream data is restored to the bucket in LEVADA_TIERING_URL, or to the data directory if that is not set.")]
pub(crate) struct RestoreOptions {
    /// Backup to restore: a directory or s3://bucket/prefix.
    #[arg(value_name = "LOCATION", required_unless_present = "from")]
    place: Option<PathBuf>,
    /// Backup to restore, as an alternative to the positional argument.
    #[arg(long, value_name = "LOCATION", conflicts_with = "place")]
    from: Option<PathBuf>,
    /// Data directory to create; it must be new or empty.
    #[arg(long, value_name = "NEWDIR", required_unless_present = "list")]
    data: Option<PathBuf>,
    /// ID of the backup to restore, as shown by --list [default: the newest backup]
    #[arg(long, value_name = "ID")]
    backup: Option<String>,
    /// List the backups at the location instead of restoring one.
    #[arg(long, conflicts_with_all = ["data", "backup", "peers_address"])]
    list: bool,
    /// Print the output as JSON.
    #[arg(long)]
    json: bool,
    /// Address at which other nodes will reach the restored node. Omit it for a standalone node.
    #[arg(long, value_name = "HOST:PORT", value_parser = peers_address)]
    peers_address: Option<String>,
    #[command(flatten)]
    key: KeyArgs,
    #[command(flatten)]
    aws: ProfileArgs,
}

/// The contents of a location.
enum Layout {
    /// One full backup of a release up to 0.4.0, or nothing.
    Legacy,
    /// The names of the finished backups that `--keep` wrote, oldest first. Never empty.
    Timestamped(Vec<String>),
    /// A backup set, which may be one full backup.
    Set,
}

/// Restores or lists backups.
pub(crate) async fn restore_backup(options: RestoreOptions) -> Result<(), Error> {
    let location = options.place.or(options.from).unwrap_or_default();
    let mut from = BackupLocation::new(&location, &options.aws).await?;
    let mut layout = layout_of(&from).await?;
    let Some(data) = options.data else {
        return print_list(&list(&from, layout, &options.aws).await?, options.json);
    };
    let mut id = options.backup;
    let unknown = |id: &str| {
        Error::Message(format!(
            "{} has no backup {id:?}; --list shows the available backups",
            location.display()
        ))
    };
    let mut folder = None;
    if let Layout::Timestamped(names) = &layout {
        let name = id
            .take()
            .or_else(|| names.last().cloned())
            .unwrap_or_default();
        if !names.contains(&name) {
            return Err(unknown(&name));
        }
        from = BackupLocation::new(&location.join(&name), &options.aws).await?;
        (layout, folder) = (layout_of(&from).await?, Some(name));
    } else if let (Layout::Legacy, Some(id)) = (&layout, &id) {
        return Err(unknown(id));
    }
    let config = tiering_config()?;
    let tier = config
        .tiering
        .as_ref()
        .map(|tiering| tiering.open(&config.s3, &data));
    let keys = master_keys(encryption()?.as_ref())?;
    let backup_key = options.key.load()?;
    let target = RestoreTarget {
        dir: &data,
        peers_address: options.peers_address.as_deref().unwrap_or_default(),
        keys: keys.as_ref(),
        backup_key: backup_key.as_ref(),
        tier: tier
            .transpose()
            .map_err(Error::Message)?
            .map(|tier| tier.store),
        progress: &log,
    };
    let (id, restored) = block_in_place(|| match layout {
        Layout::Set => incremental::restore(from.store(), id.as_deref(), &target)
            .map(|(id, restored)| (folder.or(Some(id.to_string())), restored)),
        _ => legacy::restore(from.store(), &target).map(|restored| (folder, restored)),
    })?;
    if options.json {
        let document = json!({
            "id": id,
            "began_ms": restored.started_ms,
            "node": restored.node.to_string(),
            "cluster": format!("{:016x}", restored.cluster),
            "partitions": restored.partitions,
            "queues": restored.queues,
            "gaps": restored.gaps,
            "lost_items": restored.lost_blobs,
        });
        print(&format!("{document:#}\n"))?;
    } else {
        print_restored(&data, target.peers_address, &restored)?;
    }
    let name = id.map_or_else(|| "the backup".to_owned(), |id| format!("backup {id}"));
    report_completeness(&name, &restored, options.json)
}

/// Fails if the restored backup lacks data.
fn report_completeness(name: &str, restored: &RestoreSummary, is_quiet: bool) -> Result<(), Error> {
    let started = format_time(restored.started_ms);
    let lacking = [
        (restored.gaps, "tiered objects"),
        (
            restored.lost_blobs,
            "schedules, S3 objects or similar items that changed while it ran",
        ),
    ];
    let lacking = lacking.into_iter().filter(|(count, _)| *count > 0);
    let lacking: Vec<_> = lacking
        .map(|(count, what)| format!("{count} {what}"))
        .collect();
    if !lacking.is_empty() {
        return Err(Error::Message(format!(
            "{name} of {started} is incomplete: it lacks {}. The rest was restored, and the directory can be used; \
             to restore a complete backup instead, find one with --list and specify it with --backup",
            lacking.join(" and ")
        )));
    }
    if !is_quiet {
        log(&format!(
            "{name} contains all data that was acknowledged before {started}"
        ));
    }
    Ok(())
}

/// The node settings that select the bucket for tiered data.
fn tiering_config() -> Result<Config, Error> {
    let is_tiered = variable("LEVADA_TIERING_URL").is_some();
    let config = Config::load(None, |name| {
        variable(name).filter(|_| {
            is_tiered && (name.starts_with("LEVADA_TIERING_") || name.starts_with("LEVADA_S3_"))
        })
    });
    config.map_err(|error| Error::Message(error.to_string()))
}

async fn layout_of(place: &BackupLocation) -> Result<Layout, Error> {
    match block_in_place(|| place.store().open(MANIFEST_FILE)) {
        Ok(_) => return Ok(Layout::Legacy),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => {}
        Err(error) => return Err(Error::Message(format!("{place}: {error}"))),
    }
    if block_in_place(|| is_backup_set(place.store()))? {
        return Ok(Layout::Set);
    }
    let mut backups = match place.backups().await {
        Err(Error::Io(error)) if error.kind() == std::io::ErrorKind::NotFound => {
            return Ok(Layout::Legacy);
        }
        other => other?,
    };
    backups.retain(|name, status| *status != BackupStatus::Unfinished && is_timestamp_name(name));
    Ok(match backups.is_empty() {
        true => Layout::Legacy,
        false => Layout::Timestamped(backups.into_keys().collect()),
    })
}

async fn list(
    place: &BackupLocation,
    layout: Layout,
    aws: &ProfileArgs,
) -> Result<Vec<BackupListEntry>, Error> {
    let Layout::Timestamped(names) = layout else {
        return list_one(place, &layout);
    };
    let mut backups = Vec::new();
    for id in names {
        let place = BackupLocation::new(&place.store().location().join(&id), aws).await?;
        let listed = layout_of(&place)
            .await
            .and_then(|layout| list_one(&place, &layout));
        let entry = match listed {
            Ok(mut entries) => entries.pop(),
            Err(error) => Some(BackupListEntry {
                error: Some(error.to_string()),
                ..BackupListEntry::default()
            }),
        };
        backups.extend(entry.map(|entry| BackupListEntry { id, ..entry }));
    }
    Ok(backups)
}

fn list_one(place: &BackupLocation, layout: &Layout) -> Result<Vec<BackupListEntry>, Error> {
    if matches!(layout, Layout::Set) {
        return Ok(block_in_place(|| incremental::list(place.store()))?);
    }
    let manifest = block_in_place(|| Manifest::read(place.store()))?;
    Ok(vec![BackupListEntry {
        id: "-".to_owned(),
        started_ms: Some(manifest.started_ms),
        bytes: Some(manifest.partitions.iter().map(|file| file.bytes).sum()),
        gaps: manifest.gaps(),
        error: None,
    }])
}

fn print_list(backups: &[BackupListEntry], as_json: bool) -> Result<(), Error> {
    if as_json {
        return Ok(print(&format!("{:#}\n", json!({ "backups": backups })))?);
    }
    let row = |id: &str, started: &str, size: &str, status: &str| {
        print(&format!("{id:<16}  {started:<20}  {size:>9}  {status}\n"))
    };
    row("ID", "STARTED", "SIZE", "STATUS")?;
    for backup in backups {
        let started = backup.started_ms.map(format_time).unwrap_or_default();
        let size = backup.bytes.map(format_bytes).unwrap_or_default();
        row(
            &backup.id,
            &started,
            &size,
            backup
                .error
                .as_deref()
                .unwrap_or(&super::completeness(backup.gaps)),
        )?;
    }
    Ok(())
}

fn print_restored(data: &Path, address: &str, restored: &RestoreSummary) -> Result<(), Error> {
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
