//! A partition's page IDs and payload IDs as one byte string, and its content-defined chunks.

use bytes::Bytes;
use fastcdc::v2020::FastCDC;
use levada_storage::checkpoint::{PageId, Pages};
use sha2::{Digest as _, Sha256};

use crate::backup::payloads::PayloadId;

/// The average size of a content-defined chunk. At this size, the chunk IDs add 1 % to the size of an image.
const CHUNK_BYTES_AVERAGE: usize = 2048;

/// A chunk's length (4 bytes, little endian) and the first 16 bytes of its SHA-256.
pub(super) type ChunkId = [u8; 20];

/// A partition's page IDs and payload IDs. An image that version 0.4.0 must be able to read has the partition's rows
/// instead of page IDs, with the values concatenated apart from the keys.
#[derive(prost::Message)]
pub(super) struct Image {
    #[prost(bytes = "bytes", tag = "1")]
    values: Bytes,
    #[prost(bytes = "bytes", repeated, tag = "2")]
    keys: Vec<Bytes>,
    #[prost(uint64, repeated, tag = "3")]
    value_lengths: Vec<u64>,
    #[prost(message, repeated, tag = "4")]
    pub(super) payloads: Vec<PayloadId>,
    #[prost(bytes = "bytes", tag = "5")]
    page_ids: Bytes,
}

impl Image {
    pub(super) fn with_pages(pages: &Pages, payloads: Vec<PayloadId>) -> Self {
        Self {
            page_ids: pages.ids().flatten().copied().collect(),
            payloads,
            ..Self::default()
        }
    }

    pub(super) fn page_ids(&self) -> &[PageId] {
        self.page_ids.as_chunks().0
    }

    pub(super) fn with_rows(rows: Vec<(Bytes, Bytes)>, payloads: Vec<PayloadId>) -> Self {
        let (keys, values): (Vec<_>, Vec<_>) = rows.into_iter().unzip();
        Self {
            value_lengths: values.iter().map(|value| value.len() as u64).collect(),
            values: values.concat().into(),
            keys,
            payloads,
            page_ids: Bytes::new(),
        }
    }

    /// Rebuilds the key-value rows; `None` if the stored lengths do not match the keys and values.
    pub(super) fn rows(&self) -> Option<Vec<(Bytes, Bytes)>> {
        let mut rest = &self.values[..];
        let mut rows = Vec::new();
        for (key, length) in self.keys.iter().zip(&self.value_lengths) {
            // Copy the value instead of slicing, so that one row does not keep the whole image in memory.
            let value = rest.split_off(..usize::try_from(*length).ok()?)?;
            rows.push((key.clone(), Bytes::copy_from_slice(value)));
        }
        (rest.is_empty() && rows.len() == self.keys.len()).then_some(rows)
    }
}

/// Splits an encoded image into chunks.
pub(super) fn chunks(image: &[u8]) -> impl Iterator<Item = (ChunkId, &[u8])> {
    FastCDC::new(
        image,
        CHUNK_BYTES_AVERAGE / 4,
        CHUNK_BYTES_AVERAGE,
        CHUNK_BYTES_AVERAGE * 4,
    )
    .map(|chunk| {
        let bytes = &image[chunk.offset..chunk.offset + chunk.length];
        let mut id = ChunkId::default();
        id[..4].copy_from_slice(&(chunk.length as u32).to_le_bytes());
        id[4..].copy_from_slice(&Sha256::digest(bytes)[..16]);
        (id, bytes)
    })
}

pub(super) fn chunk_length(id: &ChunkId) -> usize {
    u32::from_le_bytes([id[0], id[1], id[2], id[3]]) as usize
}
