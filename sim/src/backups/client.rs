//! Takes full backups with the requests of `levada backup`, and stores them in memory.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use levada_cluster::backup::{FileSummary, FrameEncoder};
use levada_types::PartitionId;

use crate::net::MachineId;
use crate::random::Random;
use crate::services::destinations::{Destinations, Ledgers};
use crate::trace::event;
use crate::workload::Shared;

const INTERVAL_MS: RangeInclusive<u64> = 500..=4_000;
/// The time that the destination takes to store one partition.
const WRITE_MS: RangeInclusive<u64> = 1..=800;

pub(super) struct Backup {
    /// In partition order.
    pub(super) files: Vec<(FileSummary, Vec<u8>)>,
    /// The messages that were acknowledged before the backup started, and not consumed before it ended.
    pub(super) messages: BTreeSet<u64>,
    /// The equivalent of `messages` for the records of the services workload.
    pub(super) ledgers: Option<Ledgers>,
}

pub(super) struct Client {
    pub(super) shared: Arc<Shared>,
    pub(super) destinations: Option<Destinations>,
    pub(super) partitions: u32,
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
        let take_cut = async || {
            let request = access.operate(
                machine,
                |operator| async move { operator.backup_cut().await },
            );
            request.await?.ok()
        };
        let (mut files, mut cut) = (Vec::new(), take_cut().await?);
        for partition in (0..=self.partitions).rev() {
            if !self.uses_cut {
                cut = take_cut().await?;
            }
            files.insert(0, self.fetch(machine, partition, cut).await?);
            tokio::time::sleep(Duration::from_millis(random.within(WRITE_MS))).await;
        }
        let after = self.destinations.as_ref().map(Destinations::ledgers);
        Some(Backup {
            files,
            messages: &acknowledged - &history.lock().consumed,
            ledgers: after
                .zip(before)
                .map(|(after, before)| after.with_acknowledgements_of(before)),
        })
    }

    async fn fetch(
        &self,
        machine: MachineId,
        partition: u32,
        cut: u64,
    ) -> Option<(FileSummary, Vec<u8>)> {
        let request = self
            .shared
            .access
            .operate(machine, move |operator| async move {
                let opened = operator
                    .backup_open(PartitionId(partition), cut)
                    .await
                    .ok()?;
                let mut framer =
                    FrameEncoder::new(partition.to_string(), partition, opened.applied_index, None);
                let mut file = Vec::new();
                loop {
                    let (rows, blocks) = (framer.summary().rows, framer.summary().blocks);
                    if (rows, blocks) == (opened.rows, opened.blocks) {
                        operator.backup_close(opened.session).await;
                        let summary = framer.summary().clone();
                        return Some((
                            FileSummary {
                                cut: Some(cut),
                                ..summary
                            },
                            file,
                        ));
                    }
                    let chunk = operator
                        .backup_read(opened.session, rows, blocks)
                        .await
                        .ok()?;
                    let (header, body) =
                        framer.frame(chunk.0).expect("the node sends valid chunks");
                    file.extend_from_slice(&header);
                    file.extend_from_slice(&body);
                }
            });
        request.await?
    }
}
