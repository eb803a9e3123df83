//! Copies the partitions of one consistent cut into a backup.

use std::collections::BTreeMap;

use bytes::Bytes;
use levada_types::PartitionId;
use prost::Message as _;

use super::{Context, TrackedPartition, Writer};
use crate::backup::incremental::chain::{self, PartitionState};
use crate::backup::incremental::client::{Snapshot, invalid_response};
use crate::backup::incremental::image::Image;
use crate::backup::incremental::manifest::Blob;
use crate::backup::incremental::packs::Packs;
use crate::backup::incremental::protocol::{ImageInfo, OpenResponse, StartResponse};
use crate::backup::payloads::{PayloadId, gap_reason};
use crate::backup::{BackupError, Gaps};

impl Writer {
    /// Copies the data partitions, and then the catalog. Returns false if the backup must start over.
    pub(super) fn capture_all(
        &mut self,
        cx: &Context<'_>,
        started: StartResponse,
    ) -> Result<bool, BackupError> {
        let count = started.partitions.len();
        for number in (1..count as u32).chain([PartitionId::CATALOG.0]) {
            let opened = self.capture_partition(cx, started.run, number)?;
            if opened.is_none_or(|opened| opened.partition_count != count) {
                return Ok(false);
            }
        }
        Ok(self.partitions.keys().copied().eq(0..count as u32))
    }

    /// Copies a partition's changes into the backup. Returns `None` if the backup must start over.
    fn capture_partition(
        &mut self,
        cx: &Context<'_>,
        run: u64,
        number: u32,
    ) -> Result<Option<OpenResponse>, BackupError> {
        (cx.progress)(&format!("copying partition {number}"));
        let allows_secrets = self.allows_secrets();
        let tracked = self.partitions.entry(number).or_default();
        let is_usable =
            |pack: &u64| self.packs.contains(*pack) && !self.packs_being_compacted.contains(pack);
        let is_reusable = !tracked.is_truncated
            && tracked.chain.gaps == 0
            && !tracked.chain.links.is_empty()
            && tracked
                .usage
                .as_ref()
                .is_some_and(|usage| usage.keys().all(is_usable));
        let index = tracked.chain.applied_index;
        let (snapshot, opened) = Snapshot::open(
            cx.node,
            run,
            number,
            is_reusable.then_some(index),
            allows_secrets,
        )?;
        if opened.applied_index < index {
            // The cluster's data was rolled back, so it may have reused payload IDs for other content.
            (cx.warn)(
                "the cluster's data is older than the last backup, as after a disk rollback; copying all data again",
            );
            self.partitions.clear();
            return Ok(None);
        }
        if let Some(info) = opened.image {
            self.copy_partition(cx, number, snapshot, info)?
                .chain
                .applied_index = opened.applied_index;
        }
        Ok(Some(opened))
    }

    fn copy_partition(
        &mut self,
        cx: &Context<'_>,
        number: u32,
        snapshot: Snapshot<'_>,
        info: ImageInfo,
    ) -> Result<&mut TrackedPartition, BackupError> {
        let (set, packs) = (cx.set(), &mut self.packs);
        let tracked = self.partitions.entry(number).or_default();
        let previous = match &tracked.cached {
            Some(bytes) => bytes.clone(),
            None => chain::load(set, packs, &tracked.chain.links)?,
        };
        let known = &mut tracked.copied_payloads;
        let (mut state, ids) = {
            let (old, old_image) = PartitionState::parse(previous.clone())?;
            let old_pages = old_image
                .page_ids()
                .iter()
                .copied()
                .zip(old.pages)
                .collect();
            let stored = old_image.payloads.into_iter().zip(old.payloads);
            known.retain(|_, blob| packs.contains(blob.pack));
            known.extend(stored.filter(|(id, blob)| {
                packs.contains(blob.pack) && old.gaps.binary_search(id).is_err()
            }));
            let image = snapshot.image(info, &old.image)?;
            let decoded = Image::decode(image.clone()).map_err(invalid_response)?;
            let pages = snapshot.pages(decoded.page_ids(), old_pages)?;
            (
                PartitionState {
                    image,
                    pages,
                    ..PartitionState::default()
                },
                decoded.payloads,
            )
        };
        self.has_pages |= !state.pages.is_empty();
        let (gaps, unreadable) = copy_payloads(cx, packs, (number, snapshot), &ids, known)?;
        state.payloads = ids
            .iter()
            .map(|id| *unreadable.get(id).unwrap_or_else(|| &known[id]))
            .collect();
        state.gaps = unreadable.into_keys().collect();
        packs.relocate_blobs(set, &mut state.payloads, &self.packs_being_compacted)?;
        let encoded = Bytes::from(state.encode_to_vec());
        (state.image, state.pages) = Default::default();
        let mut links = chain::extend(set, packs, &tracked.chain.links, previous, &encoded)?;
        for link in &mut links {
            packs.relocate_blobs(set, &mut link.blobs, &self.packs_being_compacted)?;
        }
        *tracked = TrackedPartition {
            usage: Some(state.usage(&links)),
            ..TrackedPartition::default()
        };
        tracked.chain.links = links;
        tracked.chain.gaps = gaps.count;
        Ok(self.cache_state(number, encoded))
    }
}

/// Adds the payloads that are not `known` yet to it. Returns the gaps, and the placeholders of their payloads.
fn copy_payloads(
    cx: &Context<'_>,
    packs: &mut Packs,
    (number, snapshot): (u32, Snapshot<'_>),
    ids: &[PayloadId],
    known: &mut BTreeMap<PayloadId, Blob>,
) -> Result<(Gaps, BTreeMap<PayloadId, Blob>), BackupError> {
    let missing = Vec::from_iter((0..ids.len()).filter(|index| !known.contains_key(&ids[*index])));
    let (mut done, mut gaps, mut unreadable) = (0, Gaps::default(), BTreeMap::new());
    while done < missing.len() {
        (cx.progress)(&format!(
            "copying partition {number}: {done} of {} new blocks",
            missing.len()
        ));
        for block in snapshot.payloads(&missing[done..])? {
            gaps.record(&block);
            let blobs = if gap_reason(&block).is_some() {
                &mut unreadable
            } else {
                &mut *known
            };
            blobs.insert(
                ids[missing[done]],
                packs.append(cx.set(), &block.encode_to_vec())?,
            );
            done += 1;
        }
    }
    gaps.warnings().for_each(|warning| (cx.warn)(&warning));
    Ok((gaps, unreadable))
}
