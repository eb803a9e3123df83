//! Makes a backup consistent in a cluster with a 0.2.0 node, which cannot take a consistent cut. Partitions are
//! captured (snapshotted) one after another, and again where needed. Captures from a cut need only one pass.
//!
//! A transfer is a message that moves between partitions. It stays in its source's outbox until the destination has
//! applied it. If the destination is captured before a transfer and the source after it, both captures lack the
//! transfer. The destination is then captured again, which can only add transfers.
//!
//! The catalog is captured last, so it can refer to a function package that was stored after its partition's capture.
//! That partition and the catalog are then captured again.

use std::collections::{BTreeMap, BTreeSet};

use levada_types::PartitionId;
use serde::{Deserialize, Serialize};

use super::files::BackupError;

/// Printed for a backup that is not a consistent cut.
pub const NO_CONSISTENT_CUT_WARNING: &str = "warning: some nodes run version 0.2.0, so partitions are copied at different times, and the backup can lack records that move between resources meanwhile; take another backup after the upgrade";

/// Maximum number of passes over the partitions: one that snapshots all of them, and ten that repeat some snapshots.
const CAPTURE_PASSES_MAX: usize = 11;
/// Maximum number of catalog snapshots in one backup. At this limit the backup completes with a warning, so that
/// continuous Lambda deployments cannot prevent backups.
const CATALOG_CAPTURES_MAX: usize = 5;

/// How far a partition had sent and applied transfers (messages that move between partitions) at its snapshot.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TransferWatermarks {
    /// For each destination partition, the sequence number up to which transfers have left the outbox. The catalog has
    /// no outbox. On a 0.2.0 node, it reports instead a version for each partition, which changes when a Lambda
    /// function package is stored there.
    pub acknowledged: BTreeMap<u32, u64>,
    /// For each source partition, the sequence number up to which its transfers have been applied.
    pub applied: BTreeMap<u32, u64>,
}

/// Tracks the latest capture (snapshot) of each partition, and decides which partitions must be captured again.
#[derive(Clone, Debug, Default)]
pub struct Captures {
    /// Each partition's watermarks at the start of the backup. Earlier transfers are in every snapshot.
    before: BTreeMap<u32, TransferWatermarks>,
    /// For each partition, the sequence number and the watermarks of its latest capture.
    captured: BTreeMap<u32, (u64, TransferWatermarks)>,
    sequence: u64,
    pass: usize,
    /// Partitions whose capture may lack data that the catalog refers to.
    outdated: BTreeSet<u32>,
    catalog_captures: usize,
}

impl Captures {
    /// Creates the tracker. `before` has each partition's watermarks at the start of the backup.
    pub fn new(before: BTreeMap<u32, TransferWatermarks>) -> Self {
        Self {
            before,
            ..Self::default()
        }
    }

    /// The partitions to capture next; `None` once the captures are consistent and only the catalog remains.
    pub fn next_pass(&mut self) -> Result<Option<BTreeSet<u32>>, BackupError> {
        let mut numbers = match self.pass {
            0 => self.before.keys().copied().collect(),
            _ => &self.partitions_to_recapture() | &self.outdated,
        };
        numbers.remove(&PartitionId::CATALOG.0);
        if numbers.is_empty() {
            return Ok(None);
        }
        if self.pass == CAPTURE_PASSES_MAX {
            return Err(BackupError::Failed(
                "cannot take a consistent backup because messages keep moving between \
                 partitions; cancel running message move tasks, or retry when the load is lower"
                    .into(),
            ));
        }
        self.pass += 1;
        Ok(Some(numbers))
    }

    /// Whether some partitions had to be captured again.
    pub fn is_recapturing(&self) -> bool {
        self.pass > 1
    }

    /// Records a capture of a partition, replacing any earlier one.
    pub fn record(&mut self, partition: u32, watermarks: TransferWatermarks) {
        self.sequence += 1;
        self.outdated.remove(&partition);
        self.captured.insert(partition, (self.sequence, watermarks));
    }

    /// Records a capture of the catalog. Returns whether the backup is complete; otherwise, continue with
    /// [`Self::next_pass`].
    pub fn record_catalog(&mut self, watermarks: TransferWatermarks, warn: &dyn Fn(&str)) -> bool {
        let before = self.before.entry(PartitionId::CATALOG.0).or_default();
        let has_changed =
            |number: &u32| watermarks.acknowledged.get(number) != before.acknowledged.get(number);
        self.outdated = self.captured.keys().copied().filter(has_changed).collect();
        *before = watermarks;
        self.catalog_captures += 1;
        if self.outdated.is_empty() {
            return true;
        }
        if self.catalog_captures == CATALOG_CAPTURES_MAX {
            warn(
                "functions were deployed throughout the backup, so their newest code may be missing from it; take another backup after the deployments finish",
            );
            return true;
        }
        // Reset the pass count, so that recapturing the outdated partitions can use all passes again.
        self.pass = 1;
        false
    }

    /// The partitions that need a new snapshot, because theirs may lack a transferred message that the source
    /// partition's snapshot no longer has.
    pub fn partitions_to_recapture(&self) -> BTreeSet<u32> {
        let mut recapture = BTreeSet::new();
        for (source, (source_sequence, watermarks)) in &self.captured {
            for (destination, acknowledged) in &watermarks.acknowledged {
                let Some((sequence, at_destination)) = self.captured.get(destination) else {
                    continue;
                };
                let before = self
                    .before
                    .get(source)
                    .and_then(|s| s.acknowledged.get(destination));
                let is_new = before.is_none_or(|before| acknowledged > before);
                let is_applied = at_destination
                    .applied
                    .get(source)
                    .is_some_and(|at| at >= acknowledged);
                if *acknowledged > 0 && is_new && !is_applied && sequence < source_sequence {
                    recapture.insert(*destination);
                }
            }
        }
        recapture
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn watermarks(acknowledged: &[(u32, u64)], applied: &[(u32, u64)]) -> TransferWatermarks {
        TransferWatermarks {
            acknowledged: acknowledged.iter().copied().collect(),
            applied: applied.iter().copied().collect(),
        }
    }

    /// Simulates a backup of partitions 1 and 2. Each catalog capture reports the next of `versions` as the version of
    /// partition 2's function packages (initially 7). Returns the order of the captures, and whether the backup warned.
    fn back_up(versions: impl IntoIterator<Item = u64>) -> (Vec<u32>, bool) {
        let catalog = |version| watermarks(&[(2, version)], &[]);
        let before = [
            (0, catalog(7)),
            (1, TransferWatermarks::default()),
            (2, TransferWatermarks::default()),
        ];
        let mut captures = Captures::new(before.into());
        let (mut order, has_warned) = (Vec::new(), std::cell::Cell::new(false));
        for version in versions {
            while let Some(numbers) = captures.next_pass().unwrap() {
                for number in numbers {
                    captures.record(number, TransferWatermarks::default());
                    order.push(number);
                }
            }
            order.push(0);
            if captures.record_catalog(catalog(version), &|_| has_warned.set(true)) {
                break;
            }
        }
        (order, has_warned.get())
    }

    #[test]
    fn function_deployed_during_backup_recaptures_its_partition_and_the_catalog() {
        assert_eq!(back_up([7, 7, 7]), (vec![1, 2, 0], false));
        assert_eq!(back_up([8, 8, 8]), (vec![1, 2, 0, 2, 0], false));
    }

    #[test]
    fn backup_completes_with_a_warning_if_function_deployments_never_stop() {
        let (order, has_warned) = back_up(8..100);
        assert_eq!(order.len(), 1 + 2 * CATALOG_CAPTURES_MAX);
        assert!(has_warned);
    }

    #[test]
    fn destination_is_recaptured_if_a_message_moved_to_it_between_snapshots() {
        let mut captures = Captures::new(BTreeMap::from([(1, watermarks(&[(2, 4)], &[]))]));
        captures.record(2, watermarks(&[], &[(1, 4)]));
        captures.record(1, watermarks(&[(2, 5)], &[]));
        assert_eq!(captures.partitions_to_recapture(), BTreeSet::from([2]));
        captures.record(2, watermarks(&[], &[(1, 5)]));
        assert!(captures.partitions_to_recapture().is_empty());
    }

    #[test]
    fn destination_is_not_recaptured_if_messages_moved_before_the_backup_or_its_snapshot() {
        // Transfers that the destination will never apply, because their queue was deleted.
        let mut captures = Captures::new(BTreeMap::from([(1, watermarks(&[(2, 9)], &[]))]));
        captures.record(2, watermarks(&[], &[(1, 4)]));
        captures.record(1, watermarks(&[(2, 9)], &[]));
        assert!(captures.partitions_to_recapture().is_empty());
        // The destination was captured after the source.
        let mut captures = Captures::default();
        captures.record(1, watermarks(&[(2, 9)], &[]));
        captures.record(2, watermarks(&[], &[]));
        assert!(captures.partitions_to_recapture().is_empty());
    }
}
