//! `levada backup --incremental` and `--continuous`.

use std::cell::Cell;
use std::io::{self, ErrorKind};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use levada_client::Client;
use levada_server::backup::incremental::{Context, NodeClient, Options, Summary, Writer};
use levada_server::backup::{BackupError, Kind, PLAINTEXT_SECRETS_STATUS};
use levada_server::master::MasterKeys;
use levada_types::Backoff;
use serde_json::{Value, json};
use tokio::runtime::Handle;
use tokio::signal::unix::{SignalKind, signal};
use tokio::task::block_in_place;

use super::{
    BackupOptions, completeness, connect, expect_complete, format_time, log, now_ms, record, warn,
};
use crate::backup_location::BackupLocation;
use crate::display::{format_bytes, format_duration, print};
use crate::error::Error;

/// The delay after a failed backup. It doubles up to the maximum.
const RETRY_DELAY: Duration = Duration::from_secs(1);
const RETRY_DELAY_MAX: Duration = Duration::from_secs(10);
/// The time between progress messages.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

/// Blocking access to a node.
struct AdminApi(Client);

impl NodeClient for AdminApi {
    fn call(&self, operation: &str, request: &Value) -> Result<Bytes, BackupError> {
        let error = match Handle::current().block_on(self.0.admin_response(operation, request)) {
            Ok(response) => return Ok(response.body),
            Err(error) => error,
        };
        let message = error.with_node_hint();
        Err(match error.status() {
            Some(400 | 401 | 403 | 404 | PLAINTEXT_SECRETS_STATUS) => {
                BackupError::Incompatible(message)
            }
            _ => BackupError::Failed(message),
        })
    }
}

struct Job<'a> {
    options: &'a BackupOptions,
    place: BackupLocation,
    writer: Writer,
    /// The number of gaps in the last backup.
    gaps: Arc<AtomicU64>,
}

/// Takes one backup, or with `--continuous` one in each interval. A continuous backup outlives incomplete backups,
/// because stopping would leave all other data unprotected.
pub(super) async fn run(
    options: &BackupOptions,
    destination: &Path,
    key: Option<MasterKeys>,
) -> Result<(), Error> {
    let aws = &options.common.node.aws;
    let mut job = Job {
        options,
        gaps: Arc::default(),
        place: BackupLocation::new(destination, aws).await?,
        writer: Writer::new(Options {
            keep: options.keep,
            cache_bytes: (options.cache_mib as usize) << 20,
            verify: options.verify,
            key,
            allows_plaintext_secrets: options.allow_plaintext_secrets,
        }),
    };
    if !options.continuous {
        job.back_up(Kind::Incremental, None).await?;
        while job.collect_garbage()? {}
        return expect_complete(job.gaps.load(Ordering::SeqCst));
    }
    exit_on_signal(&job.gaps)?;
    let interval = Duration::from_secs(options.interval.into());
    log(&format!(
        "backing up to {} every {} s; press Ctrl-C to stop",
        job.place, options.interval
    ));
    let mut has_succeeded = false;
    let mut backoff = Backoff::new(RETRY_DELAY, RETRY_DELAY_MAX);
    loop {
        let next = Instant::now() + interval;
        match job.back_up(Kind::Continuous, Some(interval)).await {
            Ok(()) => {
                has_succeeded = true;
                backoff.reset();
                if let Err(error) = expect_complete(job.gaps.load(Ordering::SeqCst)) {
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

impl Job<'_> {
    async fn back_up(&mut self, kind: Kind, interval: Option<Duration>) -> Result<(), BackupError> {
        let node = AdminApi(connect(&self.options.common.node).await.map_err(
            |error| match error {
                Error::Client(levada_client::Error::Invalid(message)) => {
                    BackupError::Incompatible(message)
                }
                other => BackupError::Failed(other.to_string()),
            },
        )?);
        let (started, started_ms) = (Instant::now(), now_ms());
        let reported = Cell::new(started);
        let context = Context {
            node: &node,
            store: self.place.store(),
            progress: &|message| {
                if reported.get().elapsed() >= PROGRESS_INTERVAL {
                    reported.set(Instant::now());
                    log(message);
                }
            },
            warn: &warn,
        };
        let summary = block_in_place(|| self.writer.back_up(&context, started_ms))?;
        self.gaps.store(summary.gaps, Ordering::SeqCst);
        record(&node.0, kind, started, interval, summary.gaps).await;
        let line = self.describe(summary, started_ms, started.elapsed().as_millis() as u64);
        if let Err(error) = print(&line) {
            warn(&format!("failed to write to standard output: {error}"));
        }
        Ok(())
    }

    fn describe(&self, summary: Summary, started_ms: u64, duration_ms: u64) -> String {
        if self.options.common.json {
            let document = json!({
                "id": summary.id.to_string(),
                "partitions": summary.partitions,
                "bytes": summary.bytes,
                "uploaded_bytes": summary.uploaded_bytes,
                "gaps": summary.gaps,
                "began_ms": started_ms,
                "duration_ms": duration_ms,
            });
            return format!("{document}\n");
        }
        format!(
            "{}: backup {} to {} is {}: uploaded {} in {}, total size {}\n",
            format_time(started_ms),
            summary.id,
            self.place,
            completeness(summary.gaps),
            format_bytes(summary.uploaded_bytes),
            format_duration(duration_ms),
            format_bytes(summary.bytes),
        )
    }

    /// Returns whether more garbage remains.
    fn collect_garbage(&mut self) -> Result<bool, Error> {
        block_in_place(|| self.writer.collect_garbage(self.place.store())).map_err(|error| {
            Error::Message(format!(
                "the backup was written, but older backups could not be deleted: {error}"
            ))
        })
    }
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
