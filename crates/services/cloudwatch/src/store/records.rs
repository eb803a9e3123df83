//! The stored records: compressed Protocol Buffers. Two versions read them during an upgrade, so tags are never reused.

use std::io::{Read as _, Write as _};

use bytes::Bytes;
use flate2::Compression;
use flate2::read::ZlibDecoder;
use flate2::write::ZlibEncoder;
use levada_broker::RouteError;
use prost::Message;

use crate::limits::SERIES_PER_CHUNK;
use crate::point::Point;
use crate::store::rpc::SeriesName;

const UNPACKED_BYTES_MAX: u64 = 256 << 20;

/// Maps an id to its series.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct SeriesEntry {
    #[prost(uint32, tag = "1")]
    pub(crate) id: u32,
    #[prost(message, optional, tag = "2")]
    pub(crate) name: Option<SeriesName>,
    /// The last day with a point, counted from the epoch; 0 if unknown.
    #[prost(uint64, tag = "3")]
    pub(crate) day: u64,
}

/// A record of the names log.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct SeriesBatch {
    #[prost(message, repeated, tag = "1")]
    pub(crate) series: Vec<SeriesEntry>,
}

/// A record of the journal.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Entry {
    #[prost(message, repeated, tag = "1")]
    pub(crate) new_series: Vec<SeriesEntry>,
    #[prost(message, repeated, tag = "2")]
    pub(crate) points: Vec<StoredPoint>,
    /// Minutes in which built-in metrics were sampled.
    #[prost(uint64, repeated, tag = "3")]
    pub(crate) sampled: Vec<u64>,
    /// Minutes before this one were already flushed when the entry was written.
    #[prost(uint64, tag = "4")]
    pub(crate) open_from: u64,
    /// The journal position that the writer expected. The entry is ignored if it was stored at another position.
    #[prost(uint64, optional, tag = "5")]
    pub(crate) position: Option<u64>,
    /// A minute that a node claimed for sampling.
    #[prost(uint64, optional, tag = "6")]
    pub(crate) claimed_minute: Option<u64>,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct StoredPoint {
    #[prost(uint32, tag = "1")]
    pub(crate) id: u32,
    #[prost(uint64, tag = "2")]
    pub(crate) minute: u64,
    #[prost(message, optional, tag = "3")]
    pub(crate) point: Option<Point>,
}

/// The points of series with consecutive ids.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Chunk {
    #[prost(message, repeated, tag = "1")]
    pub(crate) points: Vec<StoredPoint>,
}

/// Locates the chunks of a run, which is an immutable block with the points of one hour or one day.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Directory {
    /// Sorted chunk numbers, parallel to `positions`.
    #[prost(uint32, repeated, tag = "1")]
    pub(crate) chunks: Vec<u32>,
    #[prost(uint64, repeated, tag = "2")]
    pub(crate) positions: Vec<u64>,
    /// For each hour, one bit per minute in which built-in metrics were sampled.
    #[prost(fixed64, repeated, tag = "3")]
    pub(crate) sampled: Vec<u64>,
    /// Series per chunk; 0 means 64.
    #[prost(uint32, tag = "4")]
    pub(crate) metrics: u32,
}

impl Directory {
    const fn metrics(&self) -> u32 {
        if self.metrics == 0 { 64 } else { self.metrics }
    }

    /// The position of the chunk that contains a series.
    pub(crate) fn position(&self, id: u32) -> Option<u64> {
        let chunk = id / self.metrics();
        let index = self.chunks.binary_search(&chunk).ok()?;
        self.positions.get(index).copied()
    }

    /// The directory's chunk numbers, converted to the current chunk size.
    pub(crate) fn chunk_numbers(&self) -> impl Iterator<Item = u32> {
        let metrics = self.metrics();
        let ids = self.chunks.iter().map(move |chunk| chunk * metrics);
        ids.flat_map(move |first| {
            first / SERIES_PER_CHUNK..(first + metrics).div_ceil(SERIES_PER_CHUNK)
        })
    }
}

pub(crate) fn pack(message: &impl Message) -> Bytes {
    let mut packed = ZlibEncoder::new(Vec::new(), Compression::fast());
    // Writing to a `Vec` cannot fail.
    let _ = packed.write_all(&message.encode_to_vec());
    packed.finish().unwrap_or_default().into()
}

pub(crate) fn unpack<T: Message + Default>(packed: &[u8]) -> Result<T, RouteError> {
    let unreadable = |error: &dyn std::fmt::Display| {
        RouteError::Unreadable(format!("failed to decode metric data points: {error}"))
    };
    let mut bytes = Vec::new();
    let mut unpacked = ZlibDecoder::new(packed).take(UNPACKED_BYTES_MAX);
    unpacked
        .read_to_end(&mut bytes)
        .map_err(|error| unreadable(&error))?;
    T::decode(&bytes[..]).map_err(|error| unreadable(&error))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn legacy_directory_with_64_series_per_chunk_is_readable() {
        let directory = Directory {
            chunks: vec![0, 2],
            positions: vec![7, 9],
            ..Directory::default()
        };
        assert_eq!(
            [63, 64, 130].map(|id| directory.position(id)),
            [Some(7), None, Some(9)]
        );
        let chunk_numbers: Vec<u32> = directory.chunk_numbers().collect();
        assert_eq!(chunk_numbers, [0, 1, 2, 3, 8, 9, 10, 11]);
    }
}
