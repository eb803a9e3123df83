//! Takes one backup of any kind, and reports it to the cluster.

use std::cell::Cell;
use std::time::{Duration, Instant};

use bytes::Bytes;
use levada_client::Client;
use levada_server::backup::incremental::{Context, NodeClient, Options, Summary, Writer};
use levada_server::backup::{BackupError, CompletedBackup, Kind, PLAINTEXT_SECRETS_STATUS};
use levada_server::master::MasterKeys;
use serde_json::Value;
use tokio::runtime::Handle;
use tokio::task::block_in_place;

use super::{BackupOptions, connect, log, now_ms, warn};
use crate::backup_location::BackupLocation;
use crate::error::Error;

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

/// The backups that one command writes to one destination.
pub(super) struct Job<'a> {
    pub(super) options: &'a BackupOptions,
    pub(super) place: BackupLocation,
    kind: Kind,
    writer: Writer,
}

/// A backup that was written.
pub(super) struct Written {
    pub(super) summary: Summary,
    pub(super) started_ms: u64,
    pub(super) duration_ms: u64,
}

impl<'a> Job<'a> {
    pub(super) fn new(
        options: &'a BackupOptions,
        kind: Kind,
        place: BackupLocation,
        key: Option<MasterKeys>,
    ) -> Self {
        let is_full = kind == Kind::Full;
        let writer = Writer::new(Options {
            keep: options.keep,
            cache_bytes: if is_full {
                0
            } else {
                (options.cache_mib as usize) << 20
            },
            verify: options.verify,
            key,
            allows_plaintext_secrets: options.allow_plaintext_secrets,
            is_full,
        });
        Self {
            options,
            place,
            kind,
            writer,
        }
    }

    pub(super) async fn back_up(&mut self) -> Result<Written, BackupError> {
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
        let duration_ms = started.elapsed().as_millis() as u64;
        let completion = CompletedBackup {
            kind: self.kind,
            gaps: summary.gaps,
            age_ms: duration_ms,
            interval_ms: (self.kind == Kind::Continuous)
                .then(|| u64::from(self.options.interval) * 1_000),
        };
        // The backup is valid even if this fails.
        if let Err(error) = node.0.admin::<Value>("backup/complete", &completion).await {
            warn(&format!(
                "the backup was written, but the cluster's backup age was not updated: {error}"
            ));
        }
        Ok(Written {
            summary,
            started_ms,
            duration_ms,
        })
    }

    /// Deletes a batch of expired objects from a backup set. Returns whether more remain.
    pub(super) fn collect_garbage(&mut self) -> Result<bool, Error> {
        block_in_place(|| self.writer.collect_garbage(self.place.store()))
            .map_err(|error| retention_error(&error))
    }
}

pub(super) fn retention_error(error: &dyn std::fmt::Display) -> Error {
    Error::Message(format!(
        "the backup was written, but older backups could not be deleted: {error}"
    ))
}
