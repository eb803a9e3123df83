//! A partition's stored state, as a chain of deltas of bounded length.

use bytes::Bytes;
use levada_storage::checkpoint::Page;
use levada_types::rows::Row;
use prost::Message;

use super::delta::Delta;
use super::image::Image;
use super::manifest::{Blob, ChainLink};
use super::packs::{PackUsage, Packs};
use super::set::BackupSet;
use crate::backup::BackupError;
use crate::backup::payloads::PayloadId;

/// When a chain has this many links (deltas), its newest links are merged into one.
const CHAIN_LINKS_MAX: usize = 16;
/// A delta is split into blobs of this size.
const BLOB_BYTES: usize = 4 << 20;

/// A partition's state in a backup: the result of applying all deltas of its chain.
#[derive(Message)]
pub(super) struct PartitionState {
    /// An encoded [`Image`].
    #[prost(bytes = "bytes", tag = "1")]
    pub(super) image: Bytes,
    /// The pack location of each payload that `image` lists, in the same order.
    #[prost(message, repeated, tag = "2")]
    pub(super) payloads: Vec<Blob>,
    /// The payloads that could not be read, and are stored as placeholders. The next backup requests them again.
    #[prost(message, repeated, tag = "3")]
    pub(super) gaps: Vec<PayloadId>,
    /// The pages that `image` lists, in the same order.
    #[prost(bytes = "bytes", repeated, tag = "4")]
    pub(super) pages: Vec<Bytes>,
}

impl PartitionState {
    pub(super) fn parse(bytes: Bytes) -> Result<(Self, Image), BackupError> {
        let invalid = |error| {
            BackupError::Failed(format!(
                "failed to decode a partition in the backup: {error}"
            ))
        };
        let state = Self::decode(bytes).map_err(invalid)?;
        let image = Image::decode(state.image.clone()).map_err(invalid)?;
        Ok((state, image))
    }

    /// The partition's rows; `None` if they are malformed.
    pub(super) fn rows(&self, image: &Image) -> Option<Vec<Row>> {
        let mut rows = image
            .rows()
            .filter(|_| self.pages.len() == image.page_ids().len())?;
        for page in &self.pages {
            // Copy the page, so that one row does not keep the whole state in memory.
            rows.extend(Page(Bytes::copy_from_slice(page)).rows()?);
        }
        Some(rows)
    }

    /// For each pack, the number of bytes that this state's payloads and the deltas in `links` occupy.
    pub(super) fn usage(&self, links: &[ChainLink]) -> PackUsage {
        let mut usage = PackUsage::new();
        for blob in links
            .iter()
            .flat_map(|link| &link.blobs)
            .chain(&self.payloads)
        {
            *usage.entry(blob.pack).or_default() += u64::from(blob.length);
        }
        usage
    }
}

/// Downloads a chain of deltas and applies them in order. Returns the encoded [`PartitionState`].
pub(super) fn load(
    set: BackupSet<'_>,
    packs: &Packs,
    links: &[ChainLink],
) -> Result<Bytes, BackupError> {
    let blobs: Vec<_> = links
        .iter()
        .flat_map(|link| link.blobs.iter().copied())
        .collect();
    let mut contents = packs.read(set, &blobs)?.into_iter();
    let mut state = Bytes::new();
    for link in links {
        let encoded = contents
            .by_ref()
            .take(link.blobs.len())
            .collect::<Vec<_>>()
            .concat();
        let applied = Delta::decode(Bytes::from(encoded))
            .ok()
            .and_then(|delta| delta.apply(&state));
        let pack = link.blobs.first().map_or(0, |blob| blob.pack);
        state = applied.ok_or_else(|| {
            packs.mark_damaged(set, pack, "the backup object contains an invalid delta")
        })?;
    }
    Ok(state)
}

/// Appends a delta to `links`, which produce `previous`, so that the returned chain produces `state`. Merges deltas if
/// the chain is too long or too large.
pub(super) fn extend(
    set: BackupSet<'_>,
    packs: &mut Packs,
    links: &[ChainLink],
    mut previous: Bytes,
    state: &[u8],
) -> Result<Vec<ChainLink>, BackupError> {
    let sizes = links
        .iter()
        .map(|link| link.blobs.iter().map(|blob| blob.length as usize).sum());
    let retained = &links[..links_to_retain(&sizes.collect::<Vec<_>>(), state.len())];
    if retained.len() < links.len() {
        drop(previous);
        previous = load(set, packs, retained)?;
    }
    let delta = Delta::between(&previous, state).encode_to_vec();
    let blobs = delta
        .chunks(BLOB_BYTES)
        .map(|bytes| packs.append(set, bytes));
    let blobs = blobs.collect::<Result<_, _>>()?;
    Ok([retained, &[ChainLink { blobs }]].concat())
}

/// The number of deltas at the start of a chain to leave unchanged; the rest are merged into one. A delta is merged
/// only once the later ones together are at least as large, which bounds write amplification.
fn links_to_retain(sizes: &[usize], state_bytes: usize) -> usize {
    let mut rest: usize = sizes.iter().sum();
    if rest > 2 * state_bytes {
        return 0;
    }
    if sizes.len() < CHAIN_LINKS_MAX {
        return sizes.len();
    }
    let outweighs_rest = |size: &&usize| {
        rest -= **size;
        **size > rest
    };
    sizes
        .iter()
        .take(CHAIN_LINKS_MAX / 2)
        .take_while(outweighs_rest)
        .count()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delta_chain_stays_bounded_without_uploading_the_full_state_again() {
        let dir = tempfile::tempdir().unwrap();
        let store = dir.path().to_owned();
        let (set, mut packs) = (BackupSet(&store), Packs::default());
        let mut state: Vec<u8> = (0..25_000_u32).flat_map(u32::to_le_bytes).collect();
        let mut links = Vec::new();
        for iteration in 0..60 {
            let previous = load(set, &packs, &links).unwrap();
            state.insert(iteration * 1_500, 0xff);
            links = extend(set, &mut packs, &links, previous, &state).unwrap();
            packs.flush(set).unwrap();
            assert!(links.len() <= CHAIN_LINKS_MAX);
        }
        assert_eq!(load(set, &packs, &links).unwrap(), state);
        assert!(packs.uploaded_bytes < 105_000, "{}", packs.uploaded_bytes);
    }
}
