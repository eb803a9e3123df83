//! A page file: pages, followed by a table of their first keys, IDs and checksums. It is never changed once written.
//!
//! With encryption, each page and the table is encrypted separately, and bound to its file and offset. Checksums cover
//! the stored bytes.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use levada_types::PartitionId;
use prost::Message;

use super::directory::Directory;
use super::error::{CheckpointError, corrupt};
use super::page::NewPage;
use crate::disk::DiskFile;

/// A file is closed once it has this size. Reclaiming one needs at most this much free space, and syncing one delays
/// the Raft log only briefly.
pub(super) const FILE_BYTES: u32 = 8 << 20;

/// The location and checksum of a page or a table in its file.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub(super) struct Extent {
    #[prost(uint32, tag = "1")]
    pub(super) offset: u32,
    #[prost(uint32, tag = "2")]
    pub(super) length: u32,
    #[prost(fixed32, tag = "3")]
    crc32c: u32,
    /// A page's position in the table. For the table itself, the number of pages.
    #[prost(uint32, tag = "4")]
    pub(super) slot: u32,
}

#[derive(Message)]
pub(super) struct Table {
    #[prost(message, repeated, tag = "1")]
    pub(super) entries: Vec<TableEntry>,
}

#[derive(Message)]
pub(super) struct TableEntry {
    #[prost(bytes = "vec", tag = "1")]
    pub(super) first_key: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    pub(super) id: Vec<u8>,
    #[prost(message, required, tag = "3")]
    pub(super) extent: Extent,
}

/// A page file. It stays on the disk while anything but the store's list of garbage refers to this value.
pub(super) struct PageFile {
    directory: Arc<Directory>,
    partition: PartitionId,
    pub(super) number: u64,
    /// Set after a failed read. The next checkpoint then replaces the file from the state in memory.
    is_damaged: AtomicBool,
}

impl PageFile {
    pub(super) fn new(
        directory: &Arc<Directory>,
        partition: PartitionId,
        number: u64,
    ) -> Arc<Self> {
        Arc::new(Self {
            directory: directory.clone(),
            partition,
            number,
            is_damaged: false.into(),
        })
    }

    pub(super) fn path(&self) -> PathBuf {
        self.directory.page_file_path(self.partition, self.number)
    }

    pub(super) fn is_damaged(&self) -> bool {
        self.is_damaged.load(Ordering::Relaxed)
    }

    fn associated_data(&self, offset: u32) -> Vec<u8> {
        [u64::from(self.partition.0), self.number, offset.into()]
            .map(u64::to_le_bytes)
            .concat()
    }

    /// Reads, verifies and decrypts a page or the table.
    pub(super) fn read(&self, extent: Extent) -> Result<Bytes, CheckpointError> {
        let read = || {
            let mut bytes = vec![0; extent.length as usize];
            let file = self.directory.disk.open(&self.path(), false)?;
            if file.read_at(&mut bytes, extent.offset.into())? < bytes.len() {
                return Err(corrupt("it is truncated"));
            }
            if crc32c::crc32c(&bytes) != extent.crc32c {
                return Err(corrupt(format!(
                    "checksum mismatch at offset {}",
                    extent.offset
                )));
            }
            Ok(match &self.directory.cipher {
                Some(cipher) => cipher.decrypt(&self.associated_data(extent.offset), &bytes)?,
                None => bytes.into(),
            })
        };
        read().map_err(|error| self.read_error(&error))
    }

    pub(super) fn read_table(&self, extent: Extent) -> Result<Table, CheckpointError> {
        Table::decode(self.read(extent)?).map_err(|error| self.read_error(&corrupt(error)))
    }

    /// Marks the file as damaged, unless the process has merely run out of descriptors.
    pub(super) fn read_error(&self, error: &io::Error) -> CheckpointError {
        self.is_damaged
            .fetch_or(!levada_descriptors::is_exhausted(error), Ordering::Relaxed);
        CheckpointError::from_read(&self.path(), error)
    }

    /// Makes the next read come from the disk, if the file can be opened.
    pub(super) fn drop_page_cache(&self) {
        if let Ok(file) = self.directory.disk.open(&self.path(), false) {
            file.drop_page_cache();
        }
    }
}

/// Writes a page file.
pub(super) struct FileWriter {
    pub(super) file: Arc<PageFile>,
    handle: Arc<dyn DiskFile>,
    table: Table,
    pub(super) length: u32,
}

impl FileWriter {
    pub(super) fn create(file: Arc<PageFile>) -> io::Result<Self> {
        let handle = file.directory.disk.create(&file.path())?;
        Ok(Self {
            file,
            handle,
            table: Table::default(),
            length: 0,
        })
    }

    fn write(&mut self, bytes: &[u8]) -> io::Result<Extent> {
        let cipher = self.file.directory.cipher.as_ref();
        let encrypted =
            cipher.map(|cipher| cipher.encrypt(&self.file.associated_data(self.length), bytes));
        let bytes = encrypted.as_deref().unwrap_or(bytes);
        let extent = Extent {
            offset: self.length,
            length: bytes.len().try_into().map_err(io::Error::other)?,
            crc32c: crc32c::crc32c(bytes),
            slot: self.table.entries.len() as u32,
        };
        self.handle.write_at(bytes, self.length.into())?;
        self.length += extent.length;
        Ok(extent)
    }

    pub(super) fn append(&mut self, new: &NewPage) -> io::Result<Extent> {
        let extent = self.write(&new.page.0)?;
        self.table.entries.push(TableEntry {
            first_key: new.first_key.to_vec(),
            id: new.id.to_vec(),
            extent,
        });
        Ok(extent)
    }

    /// Writes the table, syncs the file, and returns the table's extent.
    pub(super) fn finish(mut self) -> io::Result<Extent> {
        let table = self.write(&self.table.encode_to_vec())?;
        self.handle.sync()?;
        Ok(table)
    }
}
