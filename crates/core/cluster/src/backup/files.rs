//! The files of a full backup, in a directory or any other [`Source`].
//!
//! ```text
//! manifest.json            the list of files, with their lengths and checksums; written last
//! partition-<n>.backup     a sequence of frames:
//! frame                    { length u32, CRC32C of the chunk u32, chunk: a SnapshotChunk (raft.proto) }
//! ```
//!
//! In an encrypted backup, each chunk is encrypted, and the manifest has the data key, wrapped by a master key. Numbers
//! are little endian. Rows come before blocks. A directory without a manifest is not a backup. On disk, only the owner
//! can read the files, and also the group if the directory was explicitly shared with it.

use std::fs::File;
use std::io::{self, BufReader, BufWriter, Read, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use levada_replica::proto::SnapshotChunk;
use levada_storage::{Cipher, WrappedKey, private};
use prost::Message as _;
use serde::{Deserialize, Serialize};

/// The format version of an unencrypted full backup.
pub(super) const FORMAT_VERSION: u32 = 1;
/// The format version of an encrypted full backup. A backup with a higher version is rejected.
const ENCRYPTED_FORMAT_VERSION: u32 = 2;
/// Maximum size of a frame. A frame holds one chunk, which is about 1 MiB but can end with a much larger block.
const FRAME_BYTES_MAX: usize = 64 * 1024 * 1024;
/// Maximum size of a manifest, which needs about 200 bytes per partition.
const MANIFEST_BYTES_MAX: u64 = 16 * 1024 * 1024;
/// The manifest's file name.
pub const MANIFEST_FILE: &str = "manifest.json";

/// An error in writing, reading or restoring a backup. Each message includes a remedy.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    /// An I/O operation failed.
    #[error("{path}: {source}")]
    Io {
        /// The file or directory.
        path: PathBuf,
        /// The underlying error.
        source: io::Error,
    },
    /// The backup is incomplete or corrupt.
    #[error("the backup at {path} is incomplete or unreadable: {reason}; use another backup")]
    Damaged {
        /// The file or directory.
        path: PathBuf,
        /// A description of the damage.
        reason: String,
    },
    /// The destination is not empty.
    #[error("{0} is not empty and will not be overwritten; specify a new directory")]
    NotEmpty(PathBuf),
    /// The location, the node or the request is wrong, so a retry will not help.
    #[error("{0}")]
    Incompatible(String),
    /// The backup or restore failed for another reason.
    #[error("{0}")]
    Failed(String),
}

impl BackupError {
    pub(super) fn io(path: &Path) -> impl Fn(io::Error) -> Self {
        let path = path.to_owned();
        move |source| Self::Io {
            path: path.clone(),
            source,
        }
    }

    pub(super) fn damaged(path: &Path, reason: impl Into<String>) -> Self {
        Self::Damaged {
            path: path.to_owned(),
            reason: reason.into(),
        }
    }
}

/// A directory or object store from which a backup is read.
pub trait Source: Send + Sync {
    /// The path or URL for messages. File names are appended to it.
    fn location(&self) -> PathBuf;

    /// Opens a file for reading. May block the thread.
    ///
    /// # Errors
    /// [`io::ErrorKind::NotFound`] if the file does not exist; otherwise the error of the file system or object store.
    fn open(&self, file: &str) -> io::Result<Box<dyn Read + Send>>;
}

impl Source for PathBuf {
    fn location(&self) -> PathBuf {
        self.clone()
    }

    fn open(&self, file: &str) -> io::Result<Box<dyn Read + Send>> {
        Ok(Box::new(File::open(self.join(file))?))
    }
}

/// Describes the contents of a backup.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Manifest {
    /// The format version: [`FORMAT_VERSION`] unless the backup is encrypted.
    pub format_version: u32,
    /// The version of Levada that wrote the backup.
    pub levada_version: String,
    /// The cluster ID, in hexadecimal.
    pub cluster: String,
    /// When the backup started, in milliseconds since the epoch. It contains every write that was acknowledged before.
    #[serde(rename = "began_ms")]
    pub started_ms: u64,
    /// Every partition, in order.
    pub partitions: Vec<FileSummary>,
    /// The wrapped data key, if the backup is encrypted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub encryption: Option<WrappedKey>,
}

/// The manifest entry for one partition's backup file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileSummary {
    /// The partition.
    pub partition: u32,
    /// The file's name.
    pub file: String,
    /// The index of the last log entry that the file contains.
    pub applied_index: u64,
    /// Rows in the file.
    pub rows: usize,
    /// Blocks in the file.
    pub blocks: usize,
    /// The file's length.
    pub bytes: u64,
    /// The CRC32C of the whole file.
    pub crc32c: u32,
    /// The objects in tiered storage that could not be read, and are missing from the file.
    #[serde(default)]
    pub gaps: super::Gaps,
    /// The ID of the consistent cut that the partition's snapshot belongs to. Releases up to 0.3.0 do not record it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cut: Option<u64>,
}

impl Manifest {
    /// Creates the manifest of a new backup. `encryption` is the key with which its files are encrypted.
    pub fn new(cluster: String, started_ms: u64, encryption: Option<WrappedKey>) -> Self {
        Self {
            format_version: match encryption {
                None => FORMAT_VERSION,
                Some(_) => ENCRYPTED_FORMAT_VERSION,
            },
            levada_version: env!("CARGO_PKG_VERSION").to_owned(),
            cluster,
            started_ms,
            partitions: Vec::new(),
            encryption,
        }
    }

    /// The number of tiered objects that the backup lacks.
    pub fn gaps(&self) -> u64 {
        self.partitions.iter().map(|file| file.gaps.count).sum()
    }

    /// Whether all partition snapshots belong to one consistent cut, and so show the same instant.
    pub(super) fn is_cut(&self) -> bool {
        let first = self.partitions.first().and_then(|file| file.cut);
        first.is_some() && self.partitions.iter().all(|file| file.cut == first)
    }

    /// Serializes the manifest.
    pub fn to_json(&self) -> Result<Vec<u8>, BackupError> {
        serde_json::to_vec_pretty(self).map_err(|e| BackupError::Failed(e.to_string()))
    }

    /// Writes the manifest to a directory and syncs both, which completes the backup.
    pub fn write(&self, dir: &Path) -> Result<(), BackupError> {
        let path = dir.join(MANIFEST_FILE);
        let text = self.to_json()?;
        let write = || {
            let mut file = private::new_file(&path).create_new(true).open(&path)?;
            file.write_all(&text)?;
            file.sync_all()?;
            levada_storage::disk::sync_dir(dir)
        };
        write().map_err(BackupError::io(&path))
    }

    /// Reads the manifest of a backup.
    pub fn read(from: &dyn Source) -> Result<Self, BackupError> {
        let location = from.location();
        let path = location.join(MANIFEST_FILE);
        let mut bytes = Vec::new();
        let read = from
            .open(MANIFEST_FILE)
            .and_then(|file| file.take(MANIFEST_BYTES_MAX).read_to_end(&mut bytes));
        match read {
            Ok(_) => {}
            Err(e) if e.kind() == io::ErrorKind::NotFound => {
                return Err(BackupError::damaged(
                    &location,
                    format!("{MANIFEST_FILE} is missing (a backup writes this file last)"),
                ));
            }
            Err(e) => return Err(BackupError::io(&path)(e)),
        }
        let manifest: Self = serde_json::from_slice(&bytes)
            .map_err(|e| BackupError::damaged(&path, e.to_string()))?;
        if manifest.format_version > ENCRYPTED_FORMAT_VERSION {
            return Err(BackupError::damaged(
                &path,
                format!(
                    "the backup has format version {}, but this release supports up to {ENCRYPTED_FORMAT_VERSION}; restoring it requires Levada {} or later",
                    manifest.format_version, manifest.levada_version
                ),
            ));
        }
        let numbers = manifest.partitions.iter().map(|p| p.partition);
        if manifest.partitions.is_empty() || !numbers.eq(0..manifest.partitions.len() as u32) {
            return Err(BackupError::damaged(
                &path,
                "the manifest does not list every partition",
            ));
        }
        Ok(manifest)
    }
}

/// Encodes the frames of a partition's file, and accumulates its summary for the manifest. The caller writes the
/// frames.
pub struct FrameEncoder {
    summary: FileSummary,
    cipher: Option<Arc<Cipher>>,
}

impl FrameEncoder {
    /// Starts the file named `file`, which is encrypted if `cipher` is set.
    pub fn new(
        file: String,
        partition: u32,
        applied_index: u64,
        cipher: Option<Arc<Cipher>>,
    ) -> Self {
        let summary = FileSummary {
            partition,
            file,
            applied_index,
            ..FileSummary::default()
        };
        Self { summary, cipher }
    }

    /// Encodes a chunk from the node. Returns the frame's header and body.
    pub fn frame(&mut self, chunk: Bytes) -> Result<([u8; 8], Bytes), BackupError> {
        let read = SnapshotChunk::decode(chunk.clone()).map_err(|e| {
            BackupError::Failed(format!("failed to decode backup data from the node: {e}"))
        })?;
        if read.rows.is_empty() && read.blocks.is_empty() {
            return Err(BackupError::Failed(
                "the node returned an empty backup chunk".into(),
            ));
        }
        let chunk = match &self.cipher {
            Some(cipher) => cipher.encrypt(&associated_data(&self.summary), &chunk),
            None => chunk,
        };
        let length = u32::try_from(chunk.len()).map_err(|_| {
            BackupError::Failed("the node returned a backup chunk that is too large".into())
        })?;
        let mut header = [0; 8];
        header[..4].copy_from_slice(&length.to_le_bytes());
        header[4..].copy_from_slice(&crc32c::crc32c(&chunk).to_le_bytes());
        let summary = &mut self.summary;
        summary.rows += read.rows.len();
        summary.blocks += read.blocks.len();
        read.blocks
            .iter()
            .for_each(|block| summary.gaps.record(block));
        for piece in [&header[..], &chunk] {
            summary.bytes += piece.len() as u64;
            summary.crc32c = crc32c::crc32c_append(summary.crc32c, piece);
        }
        Ok((header, chunk))
    }

    /// The summary of all chunks so far.
    pub fn summary(&self) -> &FileSummary {
        &self.summary
    }
}

/// The associated data for encrypting a chunk: its partition, and the offset of its frame in the file.
fn associated_data(written: &FileSummary) -> [u8; 12] {
    let mut context = [0; 12];
    context[..4].copy_from_slice(&written.partition.to_le_bytes());
    context[4..].copy_from_slice(&written.bytes.to_le_bytes());
    context
}

/// Writes one partition's file to a directory, chunk by chunk.
pub struct PartitionWriter {
    path: PathBuf,
    file: BufWriter<File>,
    framer: FrameEncoder,
}

impl PartitionWriter {
    /// Creates the partition's file, or truncates an existing one.
    pub fn create(
        dir: &Path,
        partition: u32,
        applied_index: u64,
        cipher: Option<Arc<Cipher>>,
    ) -> Result<Self, BackupError> {
        let name = format!("partition-{partition}.backup");
        let path = dir.join(&name);
        let file = private::new_file(&path).truncate(true).open(&path);
        let file = file.map_err(BackupError::io(&path))?;
        Ok(Self {
            path,
            file: BufWriter::new(file),
            framer: FrameEncoder::new(name, partition, applied_index, cipher),
        })
    }

    /// Appends a chunk from the node.
    pub fn add(&mut self, chunk: Bytes) -> Result<(), BackupError> {
        let (header, chunk) = self.framer.frame(chunk)?;
        let written = self.file.write_all(&header);
        written
            .and_then(|()| self.file.write_all(&chunk))
            .map_err(BackupError::io(&self.path))
    }

    /// The summary of all chunks so far.
    pub fn summary(&self) -> &FileSummary {
        self.framer.summary()
    }

    /// Makes the file durable.
    pub fn finish(self) -> Result<FileSummary, BackupError> {
        let synced = self
            .file
            .into_inner()
            .map_err(|e| e.into_error())
            .and_then(|file| file.sync_all());
        synced.map_err(BackupError::io(&self.path))?;
        Ok(self.framer.summary)
    }
}

/// Reads a partition's file, and checks it against its summary at the end.
pub(super) struct PartitionReader {
    path: PathBuf,
    file: BufReader<Box<dyn Read + Send>>,
    expected: FileSummary,
    read_so_far: FileSummary,
    cipher: Option<Arc<Cipher>>,
}

impl PartitionReader {
    pub(super) fn open(
        from: &dyn Source,
        summary: &FileSummary,
        cipher: Option<Arc<Cipher>>,
    ) -> Result<Self, BackupError> {
        let path = from.location().join(&summary.file);
        let file = from.open(&summary.file).map_err(|e| match e.kind() {
            io::ErrorKind::NotFound => {
                BackupError::damaged(&path, "the file is listed in the manifest but is missing")
            }
            _ => BackupError::io(&path)(e),
        })?;
        Ok(Self {
            path,
            file: BufReader::new(file),
            expected: summary.clone(),
            read_so_far: FileSummary {
                bytes: 0,
                crc32c: 0,
                rows: 0,
                blocks: 0,
                ..summary.clone()
            },
            cipher,
        })
    }

    /// The next chunk; `None` at the end of an intact file.
    pub(super) fn next(&mut self) -> Result<Option<SnapshotChunk>, BackupError> {
        if self.read_so_far.bytes >= self.expected.bytes {
            if self.read_so_far == self.expected {
                return Ok(None);
            }
            return Err(self.damaged("the file does not match the manifest"));
        }
        let context = associated_data(&self.read_so_far);
        let header = self.take(8)?;
        let (length, crc) = header.split_at(4);
        let number = |bytes: &[u8]| bytes.try_into().map_or(0, u32::from_le_bytes);
        let length = usize::try_from(number(length)).unwrap_or(usize::MAX);
        if length > FRAME_BYTES_MAX {
            return Err(self.damaged("a chunk exceeds the maximum size"));
        }
        let chunk = self.take(length)?;
        if crc32c::crc32c(&chunk) != number(crc) {
            return Err(self.damaged("checksum mismatch"));
        }
        let chunk = match &self.cipher {
            Some(cipher) => cipher
                .decrypt(&context, &chunk)
                .map_err(|e| self.damaged(&e.to_string()))?,
            None => chunk,
        };
        let chunk = SnapshotChunk::decode(chunk).map_err(|e| self.damaged(&e.to_string()))?;
        self.read_so_far.rows += chunk.rows.len();
        self.read_so_far.blocks += chunk.blocks.len();
        Ok(Some(chunk))
    }

    fn take(&mut self, length: usize) -> Result<Bytes, BackupError> {
        let mut bytes = vec![0; length];
        match self.file.read_exact(&mut bytes) {
            Ok(()) => {}
            Err(e) if e.kind() == io::ErrorKind::UnexpectedEof => {
                return Err(self.damaged("the file is truncated"));
            }
            Err(e) => return Err(BackupError::io(&self.path)(e)),
        }
        self.read_so_far.bytes += length as u64;
        self.read_so_far.crc32c = crc32c::crc32c_append(self.read_so_far.crc32c, &bytes);
        Ok(bytes.into())
    }

    fn damaged(&self, reason: &str) -> BackupError {
        BackupError::damaged(&self.path, reason)
    }
}

#[cfg(test)]
mod tests {
    use levada_replica::proto::Row;

    use super::*;

    fn chunk(key: &'static str) -> Vec<u8> {
        let row = Row {
            key: Bytes::from_static(key.as_bytes()),
            value: Bytes::from_static(b"value"),
        };
        SnapshotChunk {
            rows: vec![row],
            ..SnapshotChunk::default()
        }
        .encode_to_vec()
    }

    fn read_all(dir: &Path, summary: &FileSummary) -> Result<usize, BackupError> {
        let mut reader = PartitionReader::open(&dir.to_owned(), summary, None)?;
        let mut rows = 0;
        while let Some(chunk) = reader.next()? {
            rows += chunk.rows.len();
        }
        Ok(rows)
    }

    #[test]
    fn any_flipped_bit_or_truncation_of_a_partition_file_is_detected() {
        let dir = tempfile::tempdir().unwrap();
        let mut writer = PartitionWriter::create(dir.path(), 3, 17, None).unwrap();
        writer.add(chunk("one").into()).unwrap();
        writer.add(chunk("two").into()).unwrap();
        assert_eq!(writer.summary().rows, 2);
        let summary = writer.finish().unwrap();
        assert_eq!(read_all(dir.path(), &summary).unwrap(), 2);
        let path = dir.path().join(&summary.file);
        let whole = std::fs::read(&path).unwrap();
        for at in 0..whole.len() {
            let mut bytes = whole.clone();
            bytes[at] ^= 1;
            std::fs::write(&path, &bytes).unwrap();
            assert!(read_all(dir.path(), &summary).is_err(), "byte {at}");
            std::fs::write(&path, &whole[..at]).unwrap();
            assert!(read_all(dir.path(), &summary).is_err(), "truncated at {at}");
        }
    }

    #[test]
    fn encrypted_file_is_readable_only_with_its_key() {
        let dir = tempfile::tempdir().unwrap();
        let cipher = |byte| Some(Arc::new(Cipher::new(&[byte; 32])));
        let mut writer = PartitionWriter::create(dir.path(), 3, 17, cipher(1)).unwrap();
        writer.add(chunk("a secret").into()).unwrap();
        writer.add(chunk("another").into()).unwrap();
        let summary = writer.finish().unwrap();
        let bytes = std::fs::read(dir.path().join(&summary.file)).unwrap();
        assert!(!bytes.windows(8).any(|w| w == b"a secret"));
        let read = |cipher| {
            let mut reader = PartitionReader::open(&dir.path().to_owned(), &summary, cipher)?;
            while reader.next()?.is_some() {}
            Ok::<_, BackupError>(())
        };
        read(cipher(1)).unwrap();
        assert!(read(cipher(2)).is_err() && read(None).is_err());
    }

    #[test]
    fn backup_files_are_readable_only_by_their_owner() {
        use std::os::unix::fs::PermissionsExt as _;

        let dir = tempfile::tempdir().unwrap();
        let summary = PartitionWriter::create(dir.path(), 3, 17, None);
        let summary = summary.unwrap().finish().unwrap();
        Manifest::new("00ff".into(), 5, None)
            .write(dir.path())
            .unwrap();
        for file in [&*summary.file, MANIFEST_FILE] {
            let found = std::fs::metadata(dir.path().join(file)).unwrap();
            assert_eq!(found.permissions().mode() & 0o777, 0o600, "{file}");
        }
    }

    #[test]
    fn missing_or_invalid_manifest_is_rejected() {
        let dir = tempfile::tempdir().unwrap();
        let error = Manifest::read(&dir.path().to_owned()).unwrap_err();
        assert!(error.to_string().contains("manifest.json"), "{error}");
        let mut manifest = Manifest::new("00ff".into(), 5, None);
        manifest.partitions = vec![FileSummary::default()];
        manifest.write(dir.path()).unwrap();
        assert_eq!(Manifest::read(&dir.path().to_owned()).unwrap(), manifest);
        assert!(
            manifest.write(dir.path()).is_err(),
            "a manifest is never overwritten"
        );
        for change in [
            |m: &mut Manifest| m.format_version = 9,
            |m: &mut Manifest| m.partitions[0].partition = 1,
        ] {
            let mut changed = manifest.clone();
            change(&mut changed);
            let dir = tempfile::tempdir().unwrap();
            changed.write(dir.path()).unwrap();
            assert!(Manifest::read(&dir.path().to_owned()).is_err());
        }
    }
}
