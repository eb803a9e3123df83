//! `levada backup` without `--incremental` or `--continuous`.

use std::path::Path;

use levada_server::backup::Kind;
use levada_server::backup::incremental::Summary;
use levada_server::master::MasterKeys;
use levada_types::Timestamp;
use levada_types::calendar::BasicTime;
use serde_json::json;

use super::job::{Job, retention_error};
use super::{BackupOptions, completeness, expect_complete, now_ms, retention};
use crate::backup_location::BackupLocation;
use crate::display::print;
use crate::error::Error;

/// Takes a full backup in `location`, or with `--keep` in a timestamped folder of it.
pub(super) async fn run(
    options: &BackupOptions,
    location: &Path,
    key: Option<MasterKeys>,
) -> Result<(), Error> {
    let aws = &options.common.node.aws;
    let path = match options.keep {
        Some(_) => {
            &location.join(BasicTime::from_timestamp(Timestamp::from_millis(now_ms())).to_string())
        }
        None => location,
    };
    let destination = BackupLocation::new(path, aws).await?;
    destination.expect_empty().await.map_err(|error| match error {
        Error::Io(error) => Error::Message(format!(
            "cannot write the backup to {destination}: {error}; specify a new or empty directory that is writable"
        )),
        other => other,
    })?;
    let mut job = Job::new(options, Kind::Full, destination, key);
    let written = job.back_up().await?;
    let Summary {
        partitions,
        bytes,
        gaps,
        ..
    } = written.summary;
    print(&if options.common.json {
        let document = json!({ "partitions": partitions, "bytes": bytes, "began_ms": written.started_ms, "gaps": gaps });
        format!("{document:#}\n")
    } else {
        format!(
            "{partitions} partitions, {bytes} bytes: backup to {} is {}\n",
            job.place,
            completeness(gaps)
        )
    })?;
    if let Some(keep) = options.keep {
        let all = BackupLocation::new(location, aws).await?;
        retention::delete_old(&all, keep)
            .await
            .map_err(|error| retention_error(&error))?;
    }
    expect_complete(gaps)
}
