//! The metadata of a complete fragment, and its encoding in the index.

use levada_engine::proto::Record;
use prost::Message;

use super::fragment_number::FragmentNumber;

/// The stored form of a [`Fragment`].
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Entry {
    #[prost(uint64, tag = "1")]
    pub(crate) header: u64,
    #[prost(uint32, tag = "2")]
    pub(crate) count: u32,
    #[prost(uint64, tag = "3")]
    pub(crate) producer_ms: u64,
    #[prost(uint64, tag = "4")]
    pub(crate) duration_ms: u64,
    #[prost(uint64, tag = "5")]
    pub(crate) bytes: u64,
    #[prost(uint64, tag = "6")]
    pub(crate) first: u64,
    #[prost(uint64, tag = "7")]
    pub(crate) last: u64,
    #[prost(uint32, tag = "8")]
    pub(crate) frames: u32,
    #[prost(bool, tag = "9")]
    pub(crate) starts_with_key_frame: bool,
    #[prost(uint64, tag = "10")]
    pub(crate) session: u64,
    /// The position since which producer timestamps have not decreased; 0 if that is this entry's position.
    #[prost(uint64, tag = "11")]
    pub(crate) run: u64,
    #[prost(uint64, tag = "12")]
    pub(crate) timecode_ms: u64,
}

/// A complete fragment that a majority has stored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Fragment {
    pub(crate) number: FragmentNumber,
    /// The position in the index. Positions are consecutive, from 1.
    pub(crate) position: u64,
    /// The start time by the producer's clock.
    pub(crate) producer_ms: u64,
    /// The start time as a Matroska timecode.
    pub(crate) timecode_ms: u64,
    /// When the fragment was committed, in cluster time. It increases with the position.
    pub(crate) server_ms: u64,
    pub(crate) duration_ms: u64,
    pub(crate) bytes: u64,
    /// Frames of all tracks.
    pub(crate) frames: u32,
    pub(crate) starts_with_key_frame: bool,
    /// Identifies the producer's connection: the position of the first copy of its header.
    pub(crate) session: u64,
    /// The media shard positions of the fragment's first and last part. Parts of other fragments may lie between.
    pub(crate) first: u64,
    pub(crate) last: u64,
    /// The position since which producer timestamps have not decreased.
    pub(crate) run: u64,
}

impl Fragment {
    /// The position of the fragment's Matroska header in the media shard.
    pub(crate) const fn header_id(&self) -> u64 {
        self.number.header
    }

    pub(crate) fn read(record: &Record) -> Option<Self> {
        let entry = Entry::decode(record.payload.clone()).ok()?;
        Some(Self {
            number: FragmentNumber {
                header: entry.header,
                count: entry.count,
            },
            position: record.position,
            producer_ms: entry.producer_ms,
            timecode_ms: entry.timecode_ms,
            server_ms: record.sent_at,
            duration_ms: entry.duration_ms,
            bytes: entry.bytes,
            frames: entry.frames,
            starts_with_key_frame: entry.starts_with_key_frame,
            session: entry.session,
            first: entry.first,
            last: entry.last,
            run: if entry.run == 0 {
                record.position
            } else {
                entry.run
            },
        })
    }
}
