//! Implements raft-engine's file system on [`Disk`], so that fault injection covers both the log and the blocks.

use std::io::{self, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use raft_engine::env::{FileSystem, Handle, Permission, WriteExt};

use super::appender::Appender;
use super::extent::SyncedExtent;
use super::files::{self, Position};
use super::location::{LogFile, LogFiles};
use super::rewrite::SyncedLength;
use crate::disk::{Disk, DiskFile};

/// Adapts a [`Disk`] to raft-engine's `FileSystem`.
pub(super) struct EngineDisk {
    pub(super) disk: Arc<dyn Disk>,
    pub(super) synced: Arc<SyncedLength>,
    pub(super) extent: Arc<SyncedExtent>,
    pub(super) files: Arc<LogFiles>,
    /// The error of the first sync that failed. raft-engine turns it into a panic.
    pub(super) sync_error: Arc<OnceLock<String>>,
}

impl EngineDisk {
    fn wrap(&self, file: Arc<dyn DiskFile>, path: &Path, writable: bool) -> EngineFile {
        let number = |suffix| files::file_number(path, suffix);
        EngineFile {
            file,
            path: path.to_owned(),
            writable,
            written: AtomicU64::new(0),
            read_error: OnceLock::new(),
            sync_error: self.sync_error.clone(),
            append: number(files::APPEND_SUFFIX).map(|number| (number, self.extent.clone())),
            rewrite: number(files::REWRITE_SUFFIX).map(|number| (number, self.synced.clone())),
        }
    }
}

/// An open file, shared by its readers and its writer.
pub(super) struct EngineFile {
    file: Arc<dyn DiskFile>,
    path: PathBuf,
    writable: bool,
    /// The end offset of the last write.
    written: AtomicU64,
    /// The error of the first read that failed.
    read_error: OnceLock<String>,
    sync_error: Arc<OnceLock<String>>,
    /// For a file of raft-engine's append queue: its file number, and the record of the queue's extent.
    append: Option<(u64, Arc<SyncedExtent>)>,
    /// For a file of raft-engine's rewrite queue: its file number, and the record of the queue's synced length.
    rewrite: Option<(u64, Arc<SyncedLength>)>,
}

/// A position in a file.
pub(super) struct Cursor {
    file: Arc<EngineFile>,
    offset: u64,
}

/// The write position in a file. raft-engine seeks it only to the end of the file's valid content.
pub(super) struct WriteCursor {
    at: Cursor,
    appender: Appender,
    /// Identifies this file in the recorded locations of large entries. Set only for raft-engine's append queue.
    tracked: Option<Arc<LogFile>>,
    files: Arc<LogFiles>,
}

impl FileSystem for EngineDisk {
    type Handle = EngineFile;
    type Reader = Cursor;
    type Writer = WriteCursor;

    fn create<P: AsRef<Path>>(&self, path: P) -> io::Result<EngineFile> {
        let path = path.as_ref();
        // Wait for free descriptors, because raft-engine opens the directory next, and panics if that fails.
        levada_descriptors::wait_until_available();
        if files::file_number(path, files::APPEND_SUFFIX).is_some() {
            self.files.add(path);
        }
        Ok(self.wrap(self.disk.create(path)?, path, true))
    }

    fn open<P: AsRef<Path>>(&self, path: P, perm: Permission) -> io::Result<EngineFile> {
        let writable = perm == Permission::ReadWrite;
        let path = path.as_ref();
        Ok(self.wrap(self.disk.open(path, writable)?, path, writable))
    }

    fn delete<P: AsRef<Path>>(&self, path: P) -> io::Result<()> {
        let path = path.as_ref();
        if let Some(number) = files::file_number(path, files::APPEND_SUFFIX) {
            self.extent.release_through(number)?;
            return self.files.remove(&*self.disk, path);
        }
        // At startup, raft-engine mistakes Levada's spare files for its own and tries to delete them. Ignore that.
        if files::file_number(path, files::SPARE_SUFFIX).is_some() {
            return Ok(());
        }
        self.disk.delete(path)
    }

    fn rename<P: AsRef<Path>>(&self, from: P, to: P) -> io::Result<()> {
        self.disk.rename(from.as_ref(), to.as_ref())
    }

    fn new_reader(&self, file: Arc<EngineFile>) -> io::Result<Cursor> {
        Ok(Cursor { file, offset: 0 })
    }

    fn new_writer(&self, file: Arc<EngineFile>) -> io::Result<WriteCursor> {
        Ok(WriteCursor {
            appender: Appender::new(&*self.disk, &file.path, file.file.clone()),
            tracked: file
                .rewrite
                .is_none()
                .then(|| self.files.track_opened_file(&file.path)),
            files: self.files.clone(),
            at: Cursor { file, offset: 0 },
        })
    }
}

impl Handle for EngineFile {
    fn truncate(&self, offset: usize) -> io::Result<()> {
        // Do not truncate after a read error: raft-engine mistakes a batch that it fails to read for a torn tail.
        if let Some(error) = self.read_error.get() {
            return Err(io::Error::other(error.clone()));
        }
        // raft-engine truncates a corrupt last batch in any file. That is correct only for the newest file, whose tail
        // may be torn. Older files are opened read-only, and truncating them would silently lose entries.
        if !self.writable {
            let words = format!("unreadable entries at byte {offset} of a completed Raft log file");
            return Err(io::Error::new(io::ErrorKind::InvalidData, words));
        }
        self.file.truncate(offset as u64)
    }

    fn file_size(&self) -> io::Result<usize> {
        self.file.size().map(|size| size as usize)
    }

    fn sync(&self) -> io::Result<()> {
        let len = self.written.load(Ordering::Acquire);
        let synced = self
            .file
            .sync()
            .and_then(|()| match (&self.append, &self.rewrite) {
                (Some((file, extent)), _) => extent.advance(Position { file: *file, len }),
                (_, Some((file, synced))) => synced.advance(Position { file: *file, len }),
                (None, None) => Ok(()),
            });
        synced.inspect_err(|error| drop(self.sync_error.set(error.to_string())))
    }
}

impl Read for Cursor {
    fn read(&mut self, buf: &mut [u8]) -> io::Result<usize> {
        let read = self.file.file.read_at(buf, self.offset);
        let read = read.inspect_err(|error| drop(self.file.read_error.set(error.to_string())))?;
        self.offset += read as u64;
        Ok(read)
    }
}

impl Write for WriteCursor {
    fn write(&mut self, buf: &[u8]) -> io::Result<usize> {
        self.appender.write_at(buf, self.at.offset)?;
        if let Some(file) = &self.tracked {
            self.files
                .record_write(file, self.at.offset..self.at.offset + buf.len() as u64);
        }
        self.at.offset += buf.len() as u64;
        self.at
            .file
            .written
            .store(self.at.offset, Ordering::Release);
        Ok(buf.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Seek for Cursor {
    fn seek(&mut self, position: SeekFrom) -> io::Result<u64> {
        let from = |base: u64, by: i64| {
            base.checked_add_signed(by)
                .ok_or_else(|| io::Error::from(io::ErrorKind::InvalidInput))
        };
        self.offset = match position {
            SeekFrom::Start(offset) => offset,
            SeekFrom::Current(by) => from(self.offset, by)?,
            SeekFrom::End(by) => from(self.file.file.size()?, by)?,
        };
        Ok(self.offset)
    }
}

impl Seek for WriteCursor {
    fn seek(&mut self, position: SeekFrom) -> io::Result<u64> {
        self.at.seek(position)
    }
}

impl WriteExt for WriteCursor {
    fn truncate(&mut self, offset: usize) -> io::Result<()> {
        self.appender.truncate(offset as u64)?;
        self.at.offset = offset as u64;
        Ok(())
    }

    fn allocate(&mut self, offset: usize, size: usize) -> io::Result<()> {
        self.appender.allocate(offset as u64, size as u64)
    }
}
