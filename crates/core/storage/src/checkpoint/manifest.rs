//! A partition's checkpoint, and the manifest that commits it.
//!
//! A manifest is a protobuf message followed by its CRC32C (little endian). It has one bit for each page, so it stays
//! small. It is not encrypted, because it holds only numbers and the members' addresses.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use levada_types::PartitionId;
use prost::Message;

use super::directory::Directory;
use super::error::{CheckpointError, corrupt};
use super::file::{Extent, PageFile};
use super::pages::{Location, PageRef, Pages};

/// The metadata of a checkpoint.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CheckpointMeta {
    /// Index of the last log entry that the rows include. The log must have all later entries.
    pub applied_index: u64,
    /// Additional metadata, in a format chosen by the caller.
    pub opaque: Bytes,
}

#[derive(PartialEq, Message)]
pub(super) struct Manifest {
    #[prost(uint32, tag = "1")]
    partition: u32,
    #[prost(uint64, tag = "2")]
    applied_index: u64,
    #[prost(bytes = "bytes", tag = "3")]
    opaque: Bytes,
    #[prost(message, repeated, tag = "4")]
    files: Vec<ManifestFile>,
}

#[derive(PartialEq, Message)]
struct ManifestFile {
    #[prost(uint64, tag = "1")]
    number: u64,
    #[prost(message, required, tag = "2")]
    table: Extent,
    /// One bit for each page of the file, starting with the lowest bit. It is set if the checkpoint uses the page.
    #[prost(bytes = "vec", tag = "3")]
    live: Vec<u8>,
}

impl Manifest {
    /// Reads a manifest from the disk, and not from the page cache.
    pub(super) fn read(
        directory: &Directory,
        partition: PartitionId,
    ) -> Result<Self, CheckpointError> {
        let path = directory.manifest_path(partition);
        let read = || {
            let file = directory.disk.open(&path, false)?;
            file.drop_page_cache();
            let mut bytes = vec![0; file.size()? as usize];
            let length = file.read_at(&mut bytes, 0)?;
            let intact = bytes[..length]
                .split_last_chunk()
                .filter(|(message, crc)| crc32c::crc32c(message).to_le_bytes() == **crc);
            let (message, _) = intact.ok_or_else(|| corrupt("checksum mismatch"))?;
            let manifest = Self::decode(message).map_err(corrupt)?;
            if manifest.partition != partition.0 {
                return Err(corrupt("it belongs to another partition"));
            }
            Ok(manifest)
        };
        read().map_err(|error| CheckpointError::from_read(&path, &error))
    }

    /// Writes and syncs the manifest under a temporary name, and returns that path.
    pub(super) fn write_temporary(&self, directory: &Directory) -> io::Result<std::path::PathBuf> {
        let mut bytes = self.encode_to_vec();
        bytes.extend(crc32c::crc32c(&bytes).to_le_bytes());
        let path = directory.path.join("manifest.tmp");
        directory.delete(&path)?;
        let file = directory.disk.create(&path)?;
        file.write_at(&bytes, 0)?;
        file.sync().map(|()| path)
    }
}

/// A page file, and how much of it a checkpoint uses.
#[derive(Clone)]
pub(super) struct FileUsage {
    pub(super) file: Arc<PageFile>,
    pub(super) table: Extent,
    pub(super) live_bytes: u64,
}

impl FileUsage {
    pub(super) fn new(file: Arc<PageFile>, table: Extent) -> Self {
        Self {
            file,
            table,
            live_bytes: 0,
        }
    }

    /// The size of the pages that the checkpoint does not use.
    pub(super) fn dead_bytes(&self) -> u64 {
        u64::from(self.table.offset) - self.live_bytes
    }
}

/// The state of a partition at one log entry, as it is stored.
#[derive(Default)]
pub struct Checkpoint {
    /// The checkpoint's metadata.
    pub meta: CheckpointMeta,
    /// The checkpoint's pages.
    pub pages: Pages,
    /// The files that hold the pages, by number.
    pub(super) files: BTreeMap<u64, FileUsage>,
    pub(super) is_manifest_damaged: AtomicBool,
}

impl Checkpoint {
    /// Creates a checkpoint from pages that are stored in some of `files`.
    pub(super) fn new(
        meta: CheckpointMeta,
        pages: Pages,
        files: impl Iterator<Item = FileUsage>,
    ) -> Self {
        let files = files.map(|usage| {
            (
                usage.file.number,
                FileUsage {
                    live_bytes: 0,
                    ..usage
                },
            )
        });
        let mut files: BTreeMap<_, _> = files.collect();
        for (file, extent) in pages.0.iter().filter_map(PageRef::stored_at) {
            files
                .entry(file.number)
                .and_modify(|usage| usage.live_bytes += u64::from(extent.length));
        }
        files.retain(|_, usage| usage.live_bytes > 0);
        Self {
            meta,
            pages,
            files,
            is_manifest_damaged: false.into(),
        }
    }

    /// Reads a manifest and the tables of its files, which shows that none is missing or truncated.
    pub(super) fn read(
        directory: &Arc<Directory>,
        partition: PartitionId,
    ) -> Result<Self, CheckpointError> {
        let manifest = Manifest::read(directory, partition)?;
        let (mut pages, mut files) = (Vec::new(), Vec::new());
        for listed in manifest.files {
            let file = PageFile::new(directory, partition, listed.number);
            for (slot, entry) in file
                .read_table(listed.table)?
                .entries
                .into_iter()
                .enumerate()
            {
                if listed
                    .live
                    .get(slot / 8)
                    .is_some_and(|bits| bits >> (slot % 8) & 1 == 1)
                {
                    let id = entry
                        .id
                        .try_into()
                        .map_err(|_| file.read_error(&corrupt("a page has an invalid ID")))?;
                    let location = Location::File(file.clone(), entry.extent);
                    pages.push(PageRef {
                        first_key: entry.first_key.into(),
                        id,
                        location,
                    });
                }
            }
            files.push(FileUsage::new(file, listed.table));
        }
        pages.sort_by(|a, b| a.first_key.cmp(&b.first_key));
        let meta = CheckpointMeta {
            applied_index: manifest.applied_index,
            opaque: manifest.opaque,
        };
        Ok(Self::new(meta, Pages(pages), files.into_iter()))
    }

    pub(super) fn manifest(&self, partition: PartitionId) -> Manifest {
        let listed = |(number, usage): (&u64, &FileUsage)| {
            let live = vec![0; usage.table.slot.div_ceil(8) as usize];
            (
                *number,
                ManifestFile {
                    number: *number,
                    table: usage.table,
                    live,
                },
            )
        };
        let mut files: BTreeMap<_, _> = self.files.iter().map(listed).collect();
        for (file, extent) in self.pages.0.iter().filter_map(PageRef::stored_at) {
            files.entry(file.number).and_modify(|listed| {
                listed.live[extent.slot as usize / 8] |= 1 << (extent.slot % 8)
            });
        }
        Manifest {
            partition: partition.0,
            applied_index: self.meta.applied_index,
            opaque: self.meta.opaque.clone(),
            files: files.into_values().collect(),
        }
    }

    /// The size of the pages on the disk.
    pub fn live_bytes(&self) -> u64 {
        self.files.values().map(|usage| usage.live_bytes).sum()
    }

    /// Whether a read of one of its files has failed. The next checkpoint must then be saved from all rows.
    pub fn is_damaged(&self) -> bool {
        self.is_manifest_damaged.load(Ordering::Relaxed)
            || self.files.values().any(|usage| usage.file.is_damaged())
    }
}
