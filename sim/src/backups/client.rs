//! Takes full backups with the writer of `levada backup`, and stores them in memory.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use levada_cluster::backup::BackupError;
use serde_json::Value;

use super::writer::{MemoryStore, Step, WriterThread};
use crate::net::MachineId;
use crate::random::Random;
use crate::services::destinations::{Destinations, Ledgers};
use crate::trace::event;
use crate::workload::Shared;

const INTERVAL_MS: RangeInclusive<u64> = 500..=4_000;
/// The time that the destination takes to store one partition.
const WRITE_MS: RangeInclusive<u64> = 1..=800;

pub(super) struct Backup {
    pub(super) store: MemoryStore,
    /// The messages that were acknowledged before the backup started, and not consumed before it ended.
    pub(super) messages: BTreeSet<u64>,
    /// The equivalent of `messages` for the records of the services workload.
    pub(super) ledgers: Option<Ledgers>,
}

pub(super) struct Client {
    pub(super) shared: Arc<Shared>,
    pub(super) destinations: Option<Destinations>,
    pub(super) uses_cut: bool,
}

impl Client {
    /// Runs while the producers do, and until a backup has succeeded.
    pub(super) async fn run(self) {
        let (shared, history) = (&self.shared, &self.shared.backups);
        let mut random = Random::new(shared.seed, "backups");
        loop {
            tokio::time::sleep(Duration::from_millis(random.within(INTERVAL_MS))).await;
            if !shared.is_sending() && history.has_backup() {
                return;
            }
            let backup = self.take(&mut random).await;
            event!(shared.trace, "backup succeeded: {}", backup.is_some());
            if backup.is_some() && (!history.has_backup() || random.per_mille(500)) {
                history.lock().backup = backup;
            }
        }
    }

    async fn take(&self, random: &mut Random) -> Option<Backup> {
        let (access, history) = (&self.shared.access, &self.shared.backups);
        let machine = random.index(access.machines());
        let acknowledged = history.lock().acknowledged.clone();
        let before = self.destinations.as_ref().map(Destinations::ledgers);
        let (writer, mut separate_run) = (WriterThread::start(), None);
        let store = loop {
            let (is_start, mut request) = match writer.next_step() {
                Step::Call { operation, request } => (operation == "backup/start", request),
                Step::Finished(store) => break store?,
            };
            if request["step"].get("open").is_some() {
                tokio::time::sleep(Duration::from_millis(random.within(WRITE_MS))).await;
                if !self.uses_cut {
                    let started = self.call(machine, None).await?;
                    separate_run = serde_json::from_slice::<Value>(&started)
                        .ok()
                        .map(|mut started| started["run"].take());
                }
            }
            if let Some(run) = &separate_run {
                request["run"] = run.clone();
            }
            let response = self.call(machine, (!is_start).then_some(request)).await;
            writer.respond(
                response.ok_or_else(|| BackupError::Failed("the request failed".to_owned())),
            );
        };
        let after = self.destinations.as_ref().map(Destinations::ledgers);
        Some(Backup {
            store,
            messages: &acknowledged - &history.lock().consumed,
            ledgers: after
                .zip(before)
                .map(|(after, before)| after.with_acknowledgements_of(before)),
        })
    }

    /// Sends `backup/fetch` with this body, or else `backup/start`.
    async fn call(&self, machine: MachineId, fetch: Option<Value>) -> Option<Bytes> {
        let response = self
            .shared
            .access
            .operate(machine, move |operator| async move {
                let Some(fetch) = fetch else {
                    return Some(
                        serde_json::to_vec(&operator.backup_start().await.ok()?)
                            .ok()?
                            .into(),
                    );
                };
                let fetch = serde_json::from_value(fetch).expect("the writer sends valid requests");
                operator.backup_fetch(fetch).await.ok()
            });
        response.await?
    }
}
