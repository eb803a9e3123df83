//! Reads the files of a full backup that a release up to 0.4.0 wrote.
//!
//! ```text
//! manifest.json            the list of files, with their lengths and checksums; written last
//! partition-<n>.backup     a sequence of frames:
//! frame                    { length u32, CRC32C of the chunk u32, chunk: a SnapshotChunk (raft.proto) }
//! ```
//!
//! In an encrypted backup, each chunk is encrypted, and the manifest has the data key, wrapped by a master key. Numbers
//! are little endian. Rows come before blocks. A directory without a manifest is not a backup.

use std::io::{self, BufReader, Read};
use std::path::PathBuf;
use std::sync::Arc;

use bytes::Bytes;
use levada_replica::proto::SnapshotChunk;
use levada_storage::{Cipher, WrappedKey};
use prost::Message as _;
use serde::Deserialize;

use crate::backup::{BackupError, Gaps, Source};

/// The format version of an encrypted full backup. A backup with a higher version is rejected.
const ENCRYPTED_FORMAT_VERSION: u32 = 2;
/// Maximum size of a frame. A frame holds one chunk, which is about 1 MiB but can end with a much larger block.
const FRAME_BYTES_MAX: usize = 64 * 1024 * 1024;
/// Maximum size of a manifest, which needs about 200 bytes per partition.
const MANIFEST_BYTES_MAX: u64 = 16 * 1024 * 1024;
/// The manifest's file name.
pub const MANIFEST_FILE: &str = "manifest.json";

/// Describes the contents of a backup.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct Manifest {
    /// The format version: 1 unless the backup is encrypted.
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
    pub encryption: Option<WrappedKey>,
}

/// The manifest entry for one partition's backup file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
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
    pub gaps: Gaps,
    /// The ID of the consistent cut that the partition's snapshot belongs to. Releases up to 0.3.0 do not record it.
    pub cut: Option<u64>,
}

impl Manifest {
    /// The number of tiered objects that the backup lacks.
    pub fn gaps(&self) -> u64 {
        self.partitions.iter().map(|file| file.gaps.count).sum()
    }

    /// Whether all partition snapshots belong to one consistent cut, and so show the same instant.
    pub(super) fn is_cut(&self) -> bool {
        let first = self.partitions.first().and_then(|file| file.cut);
        first.is_some() && self.partitions.iter().all(|file| file.cut == first)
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
                    "its manifest is missing (a backup writes that file last)",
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

/// The associated data for encrypting a chunk: its partition, and the offset of its frame in the file.
fn associated_data(written: &FileSummary) -> [u8; 12] {
    let mut context = [0; 12];
    context[..4].copy_from_slice(&written.partition.to_le_bytes());
    context[4..].copy_from_slice(&written.bytes.to_le_bytes());
    context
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
pub(super) fn manifest_json(version: u32, partition: u32) -> String {
    let file = serde_json::json!({
        "partition": partition, "file": "partition-0.backup", "applied_index": 0, "rows": 0, "blocks": 0, "bytes": 0, "crc32c": 0,
    });
    let manifest = serde_json::json!({
        "format_version": version, "levada_version": "0.4.0", "cluster": "00ff", "began_ms": 5, "partitions": [file],
    });
    manifest.to_string()
}

#[cfg(test)]
mod tests {
    use levada_replica::proto::Row;

    use super::*;

    #[test]
    fn any_flipped_bit_or_truncation_of_a_partition_file_is_detected() {
        let rows = vec![Row {
            key: "key".into(),
            value: "value".into(),
        }];
        let chunk = SnapshotChunk {
            rows,
            ..SnapshotChunk::default()
        }
        .encode_to_vec();
        let header = [chunk.len() as u32, crc32c::crc32c(&chunk)].map(u32::to_le_bytes);
        let whole = [header.concat(), chunk].concat().repeat(2);
        let summary = FileSummary {
            file: "partition-0.backup".into(),
            rows: 2,
            bytes: whole.len() as u64,
            crc32c: crc32c::crc32c(&whole),
            ..FileSummary::default()
        };
        let dir = tempfile::tempdir().unwrap();
        let read = |bytes: &[u8]| {
            std::fs::write(dir.path().join(&summary.file), bytes).unwrap();
            let mut reader = PartitionReader::open(&dir.path().to_owned(), &summary, None)?;
            while reader.next()?.is_some() {}
            Ok::<_, BackupError>(())
        };
        read(&whole).unwrap();
        for at in 0..whole.len() {
            let mut bytes = whole.clone();
            bytes[at] ^= 1;
            assert!(read(&bytes).is_err(), "byte {at}");
            assert!(read(&whole[..at]).is_err(), "truncated at {at}");
        }
    }

    #[test]
    fn missing_or_invalid_manifest_is_rejected() {
        let dir = tempfile::tempdir().unwrap();
        let error = Manifest::read(&dir.path().to_owned()).unwrap_err();
        assert!(error.to_string().contains("manifest is missing"), "{error}");
        for (version, partition, is_valid) in [(1, 0, true), (9, 0, false), (1, 1, false)] {
            std::fs::write(
                dir.path().join(MANIFEST_FILE),
                manifest_json(version, partition),
            )
            .unwrap();
            assert_eq!(Manifest::read(&dir.path().to_owned()).is_ok(), is_valid);
        }
    }
}
