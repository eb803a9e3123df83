//! The manifest of one backup in a set: a protobuf message followed by its CRC32C (little endian).

use std::collections::BTreeMap;

use bytes::Bytes;
use levada_storage::WrappedKey;
use prost::Message;

/// The format version of a backup with pages. A backup with a higher version is rejected.
pub(super) const SET_FORMAT_VERSION: u32 = 2;
/// The format version of a backup without pages, which version 0.4.0 can restore.
pub(super) const ROWS_FORMAT_VERSION: u32 = 1;

#[derive(Clone, PartialEq, Message)]
pub(super) struct Manifest {
    #[prost(uint32, tag = "1")]
    pub(super) format: u32,
    #[prost(fixed64, tag = "2")]
    pub(super) cluster: u64,
    /// The backup's ID. Backups are numbered consecutively from 1.
    #[prost(uint64, tag = "3")]
    pub(super) id: u64,
    /// The ID of the oldest retained backup, apart from `last_complete`. It never decreases from one manifest to the next.
    #[prost(uint64, tag = "4")]
    pub(super) oldest: u64,
    /// The number of backups to retain, for later backup commands that run without `--keep`.
    #[prost(uint32, tag = "5")]
    pub(super) keep: u32,
    #[prost(uint64, tag = "6")]
    pub(super) started_ms: u64,
    /// The master key's name and the wrapped data key; both empty without encryption.
    #[prost(string, tag = "7")]
    pub(super) master_key: String,
    #[prost(string, tag = "8")]
    pub(super) wrapped_key: String,
    /// Each partition's chain of deltas, indexed by partition number.
    #[prost(message, repeated, tag = "9")]
    pub(super) partitions: Vec<Chain>,
    /// Every pack that the backup needs, by its random ID.
    #[prost(btree_map = "fixed64, message", tag = "10")]
    pub(super) packs: BTreeMap<u64, Pack>,
    /// Whether all partitions were captured at one instant. Releases up to 0.3.0 do not record it.
    #[prost(bool, tag = "11")]
    pub(super) is_cut: bool,
    /// The ID of the newest backup without gaps, which is retained even if it precedes `oldest`; 0 if there is none.
    /// Releases up to 0.4.0 do not record it.
    #[prost(uint64, optional, tag = "12")]
    pub(super) last_complete: Option<u64>,
}

/// The deltas that produce a partition's state when applied in order to an empty byte string.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Chain {
    #[prost(uint64, tag = "1")]
    pub(super) applied_index: u64,
    #[prost(message, repeated, tag = "2")]
    pub(super) links: Vec<ChainLink>,
    /// The number of tiered objects that could not be read.
    #[prost(uint64, tag = "3")]
    pub(super) gaps: u64,
}

/// One encoded delta, split into blobs.
#[derive(Clone, PartialEq, Message)]
pub(super) struct ChainLink {
    #[prost(message, repeated, tag = "1")]
    pub(super) blobs: Vec<Blob>,
}

/// A byte range in a pack file. The length and checksum are those of the stored bytes, which may be encrypted.
#[derive(Clone, Copy, PartialEq, Message)]
pub(super) struct Blob {
    #[prost(fixed64, tag = "1")]
    pub(super) pack: u64,
    #[prost(uint32, tag = "2")]
    pub(super) offset: u32,
    #[prost(uint32, tag = "3")]
    pub(super) length: u32,
    #[prost(fixed32, tag = "4")]
    pub(super) crc32c: u32,
}

#[derive(Clone, Copy, PartialEq, Message)]
pub(super) struct Pack {
    /// The ID of the backup that uploaded the pack.
    #[prost(uint64, tag = "1")]
    pub(super) backup: u64,
    #[prost(uint64, tag = "2")]
    pub(super) bytes: u64,
    #[prost(fixed32, tag = "3")]
    pub(super) crc32c: u32,
}

impl Manifest {
    pub(super) fn to_bytes(&self) -> Bytes {
        let mut bytes = self.encode_to_vec();
        bytes.extend(crc32c::crc32c(&bytes).to_le_bytes());
        bytes.into()
    }

    /// Decodes a manifest; `None` if the bytes are truncated or corrupt.
    pub(super) fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let (message, checksum) = bytes.split_last_chunk()?;
        (crc32c::crc32c(message).to_le_bytes() == *checksum).then(|| Self::decode(message).ok())?
    }

    pub(super) fn key(&self) -> Option<WrappedKey> {
        (!self.wrapped_key.is_empty()).then(|| WrappedKey {
            master: self.master_key.clone(),
            key: self.wrapped_key.clone(),
        })
    }

    pub(super) fn gaps(&self) -> u64 {
        self.partitions.iter().map(|chain| chain.gaps).sum()
    }

    pub(super) fn stored_bytes(&self) -> u64 {
        self.packs.values().map(|pack| pack.bytes).sum()
    }
}
