//! A flow's checkpoint on disk: the offset up to which each file was sent and acknowledged.
//!
//! ```text
//! levada-agent-checkpoint 1 5f0c2a91      version of the format, CRC-32C of the rest
//! {"flow":"...","files":[...]}            JSON
//! ```
//!
//! A new checkpoint is written to a temporary file, synced and renamed over the old one, and the directory is synced,
//! so a crash leaves either the old or the new one. A damaged checkpoint is an error: treating it as missing would
//! restart the flow and resend or skip records.

use std::fs::{self, File};
use std::io::{self, Read as _, Write as _};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::identity::{FileId, HeadChecksum};
use crate::limits::CHECKPOINT_BYTES_MAX;

const MAGIC: &str = "levada-agent-checkpoint";
const VERSION: u32 = 1;

/// The saved state of a flow.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Checkpoint {
    /// The flow's human-readable title.
    pub(crate) flow: String,
    /// Its files.
    pub(crate) files: Vec<FilePosition>,
}

/// The acknowledged offset of one file.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct FilePosition {
    /// The path at which the flow found the file. It may have been renamed since.
    pub(crate) path: PathBuf,
    #[serde(flatten)]
    pub(crate) id: FileId,
    pub(crate) head: HeadChecksum,
    /// Everything before this was sent and acknowledged.
    pub(crate) offset: u64,
    /// The checksum of the bytes before `offset`, which distinguishes files with a long common header.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) tail: Option<HeadChecksum>,
    /// How often the file was truncated.
    pub(crate) generation: u32,
    /// The last modification, in nanoseconds since 1970.
    pub(crate) modified_ns: i64,
    /// The rotated file that must be read to its end before this one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) waits_on: Option<FileId>,
    /// The file was rotated or deleted, and all of it was acknowledged.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_finished: bool,
}

/// A checkpoint that cannot be used.
#[derive(Debug, Error)]
pub enum CheckpointError {
    /// The file could not be read or written.
    #[error("{path}: {error}")]
    Io {
        /// The file.
        path: PathBuf,
        /// The underlying error.
        error: io::Error,
    },
    /// The file is corrupt.
    #[error(
        "checkpoint file {path} is damaged: {why}; restore it from a backup, or remove it to \
         restart from the flow's `start` position"
    )]
    Damaged {
        /// The file.
        path: PathBuf,
        /// What is wrong.
        why: String,
    },
    /// A newer agent wrote the file.
    #[error(
        "checkpoint file {path} has format version {version}, but this agent supports only \
         version {VERSION}; upgrade to a newer agent"
    )]
    Newer {
        /// The file.
        path: PathBuf,
        /// Its version.
        version: u32,
    },
}

/// The file that holds a flow's checkpoint.
#[derive(Clone, Debug)]
pub(crate) struct Store {
    path: PathBuf,
}

impl Store {
    /// Creates the store of the flow `name`.
    pub(crate) fn new(directory: &Path, name: &str) -> Self {
        Self {
            path: directory.join(format!("{name}.checkpoint")),
        }
    }

    /// The last saved checkpoint; `None` if none was ever saved.
    pub(crate) fn load(&self) -> Result<Option<Checkpoint>, CheckpointError> {
        let file = match File::open(&self.path) {
            Ok(file) => file,
            Err(e) if e.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(e) => return Err(self.io(e)),
        };
        let mut bytes = Vec::new();
        let read = file.take(CHECKPOINT_BYTES_MAX).read_to_end(&mut bytes);
        read.map_err(|e| self.io(e))?;
        self.decode(&bytes).map(Some)
    }

    /// Replaces the saved checkpoint.
    pub(crate) fn save(&self, checkpoint: &Checkpoint) -> Result<(), CheckpointError> {
        let bytes = encode(checkpoint).map_err(|e| self.io(e))?;
        self.replace(&bytes).map_err(|e| self.io(e))
    }

    fn replace(&self, bytes: &[u8]) -> io::Result<()> {
        let beside = self.path.with_extension("checkpoint.new");
        let mut file = File::create(&beside)?;
        file.write_all(bytes)?;
        file.sync_all()?;
        drop(file);
        fs::rename(&beside, &self.path)?;
        let directory = self.path.parent().unwrap_or(Path::new("."));
        File::open(directory)?.sync_all()
    }

    fn decode(&self, bytes: &[u8]) -> Result<Checkpoint, CheckpointError> {
        let damaged = |why: &str| CheckpointError::Damaged {
            path: self.path.clone(),
            why: why.to_owned(),
        };
        let text = std::str::from_utf8(bytes).map_err(|_| damaged("invalid UTF-8"))?;
        let (head, body) = text
            .split_once('\n')
            .ok_or_else(|| damaged("the file is truncated"))?;
        let words: Vec<&str> = head.split(' ').collect();
        let [MAGIC, version, sum] = words[..] else {
            return Err(damaged("invalid header"));
        };
        match version.parse::<u32>() {
            Ok(VERSION) => {}
            Ok(version) => {
                return Err(CheckpointError::Newer {
                    path: self.path.clone(),
                    version,
                });
            }
            Err(_) => return Err(damaged("invalid version number")),
        }
        if sum != checksum(body) {
            return Err(damaged("checksum mismatch"));
        }
        serde_json::from_str(body).map_err(|e| damaged(&e.to_string()))
    }

    fn io(&self, error: io::Error) -> CheckpointError {
        CheckpointError::Io {
            path: self.path.clone(),
            error,
        }
    }
}

fn encode(checkpoint: &Checkpoint) -> io::Result<Vec<u8>> {
    let body = format!("{}\n", serde_json::to_string(checkpoint)?);
    Ok(format!("{MAGIC} {VERSION} {}\n{body}", checksum(&body)).into_bytes())
}

fn checksum(body: &str) -> String {
    format!("{:08x}", crc32c::crc32c(body.as_bytes()))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn position(path: &str, offset: u64, waits: bool) -> FilePosition {
        FilePosition {
            path: path.into(),
            id: FileId {
                device: 1,
                inode: u64::MAX,
            },
            head: HeadChecksum::of(b"head"),
            offset,
            tail: None,
            generation: 3,
            modified_ns: -1,
            is_finished: waits,
            waits_on: waits.then_some(FileId {
                device: 1,
                inode: 2,
            }),
        }
    }

    fn checkpoint() -> Checkpoint {
        Checkpoint {
            flow: "/var/log/*.log to stream logs".to_owned(),
            files: vec![position("/var/log/a.log", 7, false)],
        }
    }

    #[test]
    fn load_returns_last_saved_checkpoint() {
        let directory = tempfile::tempdir().unwrap();
        let store = Store::new(directory.path(), "one");
        assert!(store.load().unwrap().is_none());
        store.save(&checkpoint()).unwrap();
        store.save(&Checkpoint::default()).unwrap();
        assert_eq!(store.load().unwrap(), Some(Checkpoint::default()));
        // An interrupted write has no effect.
        fs::write(directory.path().join("one.checkpoint.new"), "leva").unwrap();
        assert_eq!(store.load().unwrap(), Some(Checkpoint::default()));
    }

    #[test]
    fn newer_format_version_is_reported() {
        let store = Store::new(Path::new("/nowhere"), "one");
        let text = format!("{MAGIC} 2 00000000\n{{}}\n");
        let error = store.decode(text.as_bytes()).unwrap_err().to_string();
        assert!(error.contains("version 2"), "{error}");
    }

    proptest! {
        #[test]
        fn checkpoint_round_trips(
            files in prop::collection::vec(("[a-zé/ \\n\"]{0,20}", any::<u64>(), any::<bool>()), 0..5)
        ) {
            let files = files.iter().map(|(path, offset, waits)| position(path, *offset, *waits));
            let written = Checkpoint { flow: "f".to_owned(), files: files.collect() };
            let store = Store::new(Path::new("/nowhere"), "one");
            prop_assert_eq!(store.decode(&encode(&written).unwrap()).unwrap(), written);
        }

        #[test]
        fn corruption_and_truncation_are_detected(at in 0_usize..200, bit in 0_u8..7, is_cut in any::<bool>()) {
            let mut bytes = encode(&checkpoint()).unwrap();
            let at = at % bytes.len();
            if is_cut { bytes.truncate(at) } else { bytes[at] ^= 1 << bit }
            prop_assert!(Store::new(Path::new("/nowhere"), "one").decode(&bytes).is_err());
        }
    }
}
