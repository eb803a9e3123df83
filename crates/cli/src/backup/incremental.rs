//! `levada backup --incremental` and `--continuous`.

use std::io::{self, ErrorKind};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use levada_server::backup::{BackupError, Kind};
use levada_server::master::MasterKeys;
use levada_types::Backoff;
use serde_json::json;
use tokio::signal::unix::{SignalKind, signal};

use super::job::{Job, Written};
use super::{BackupOptions, completeness, expect_complete, format_time, log, warn};
use crate::backup_location::BackupLocation;
use crate::display::{format_bytes, format_duration, print};
use crate::error::Error;

/// The delay after a failed backup. It doubles up to the maximum.
const RETRY_DELAY: Duration = Duration::from_secs(1);
const RETRY_DELAY_MAX: Duration = Duration::from_secs(10);

/// Takes one backup, or with `--continuous` one in each interval. A continuous backup outlives incomplete backups,
/// because stopping would leave all other data unprotected.
pub(super) async fn run(
    options: &BackupOptions,
    destination: &Path,
    key: Option<MasterKeys>,
) -> Result<(), Error> {
    let aws = &options.common.node.aws;
    let kind = if options.continuous {
        Kind::Continuous
    } else {
        Kind::Incremental
    };
    let mut job = Job::new(
        options,
        kind,
        BackupLocation::new(destination, aws).await?,
        key,
    );
    // The number of gaps in the last backup.
    let gaps = Arc::default();
    if !options.continuous {
        back_up(&mut job, &gaps).await?;
        while job.collect_garbage()? {}
        return expect_complete(gaps.load(Ordering::SeqCst));
    }
    exit_on_signal(&gaps)?;
    let interval = Duration::from_secs(options.interval.into());
    log(&format!(
        "backing up to {} every {} s; press Ctrl-C to stop",
        job.place, options.interval
    ));
    let mut has_succeeded = false;
    let mut backoff = Backoff::new(RETRY_DELAY, RETRY_DELAY_MAX);
    loop {
        let next = Instant::now() + interval;
        match back_up(&mut job, &gaps).await {
            Ok(()) => {
                has_succeeded = true;
                backoff.reset();
                if let Err(error) = expect_complete(gaps.load(Ordering::SeqCst)) {
                    warn(&error.to_string());
                }
                while job
                    .collect_garbage()
                    .inspect_err(|error| warn(&error.to_string()))
                    .unwrap_or(false)
                    && Instant::now() < next
                {}
                tokio::time::sleep_until(next.into()).await;
            }
            Err(error) if !has_succeeded && is_misconfiguration(&error) => return Err(error.into()),
            Err(error) => {
                let delay = backoff.next_delay();
                warn(&format!(
                    "backup failed, retrying in {} s: {error}",
                    delay.as_secs()
                ));
                tokio::time::sleep(delay).await;
                // The store's credentials may have expired.
                match BackupLocation::new(destination, aws).await {
                    Ok(place) => job.place = place,
                    Err(error) => warn(&error.to_string()),
                }
            }
        }
    }
}

async fn back_up(job: &mut Job<'_>, gaps: &Arc<AtomicU64>) -> Result<(), BackupError> {
    let Written {
        summary,
        started_ms,
        duration_ms,
    } = job.back_up().await?;
    gaps.store(summary.gaps, Ordering::SeqCst);
    let line = if job.options.common.json {
        let document = json!({
            "id": summary.id.to_string(),
            "partitions": summary.partitions,
            "bytes": summary.bytes,
            "uploaded_bytes": summary.uploaded_bytes,
            "gaps": summary.gaps,
            "began_ms": started_ms,
            "duration_ms": duration_ms,
        });
        format!("{document}\n")
    } else {
        format!(
            "{}: backup {} to {} is {}: uploaded {} in {}, total size {}\n",
            format_time(started_ms),
            summary.id,
            job.place,
            completeness(summary.gaps),
            format_bytes(summary.uploaded_bytes),
            format_duration(duration_ms),
            format_bytes(summary.bytes),
        )
    };
    if let Err(error) = print(&line) {
        warn(&format!("failed to write to standard output: {error}"));
    }
    Ok(())
}

/// Whether waiting is unlikely to help.
fn is_misconfiguration(error: &BackupError) -> bool {
    match error {
        BackupError::Io { source, .. } => matches!(
            source.kind(),
            ErrorKind::PermissionDenied
                | ErrorKind::InvalidInput
                | ErrorKind::NotADirectory
                | ErrorKind::ReadOnlyFilesystem
        ),
        other => matches!(other, BackupError::Incompatible(_)),
    }
}

/// A backup may be abandoned at any point, so there is nothing to wait for. The exit status is 1 if the last backup had
/// gaps.
fn exit_on_signal(gaps: &Arc<AtomicU64>) -> io::Result<()> {
    for kind in [SignalKind::terminate(), SignalKind::interrupt()] {
        let (mut signal, gaps) = (signal(kind)?, gaps.clone());
        tokio::spawn(async move {
            signal.recv().await;
            std::process::exit(i32::from(gaps.load(Ordering::SeqCst) > 0))
        });
    }
    Ok(())
}
