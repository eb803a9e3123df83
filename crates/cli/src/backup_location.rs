//! A backup's location: a directory, or an S3-compatible bucket (`s3.rs`). Both hold the same files.

use std::collections::BTreeMap;
use std::fmt;
use std::fs::DirBuilder;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use levada_server::backup::incremental::Store;
use levada_server::backup::{
    BackupError, Cipher, FileSummary, MANIFEST_FILE, Manifest, PartitionWriter,
};

use crate::connection::ProfileArgs;
use crate::error::Error;
use crate::s3::{Bucket, Upload};

/// The file that marks a full backup with gaps. Retention cannot use the manifest, because it needs no permission to read.
const INCOMPLETE_FILE: &str = "INCOMPLETE";
const INCOMPLETE_TEXT: &str = "This backup lacks tiered objects that could not be read.\n";

/// The state of a full backup, according to the names of its files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BackupStatus {
    /// It has no manifest, and cannot be restored.
    Unfinished,
    /// It has gaps.
    Incomplete,
    /// It has all data.
    Complete,
}

impl BackupStatus {
    fn from_files(has_file: impl Fn(&str) -> bool) -> Self {
        match (has_file(MANIFEST_FILE), has_file(INCOMPLETE_FILE)) {
            (false, _) => Self::Unfinished,
            (true, true) => Self::Incomplete,
            (true, false) => Self::Complete,
        }
    }
}

/// A directory or a bucket.
pub(crate) enum BackupLocation {
    /// A directory.
    Dir(PathBuf),
    /// A prefix of a bucket.
    Bucket(Bucket),
}

/// A partition's file that is being written.
pub(crate) enum FileWriter {
    /// Into a directory.
    Dir(PartitionWriter),
    /// Into a bucket.
    Bucket(Box<Upload>),
}

impl BackupLocation {
    /// From `s3://bucket/prefix` or a path.
    pub(crate) async fn new(place: &Path, aws: &ProfileArgs) -> Result<Self, Error> {
        let url = place
            .to_str()
            .and_then(|text| text.trim_start().split_once("://"));
        match url.filter(|(scheme, _)| !scheme.contains('/')) {
            Some((scheme, rest)) if scheme.eq_ignore_ascii_case("s3") => Ok(Self::Bucket(
                Bucket::open(&format!("s3://{rest}"), aws).await?,
            )),
            // Treated as a path, this URL would put the backup on the machine that it should outlive.
            Some((scheme, _)) => Err(Error::Message(format!(
                "unsupported backup location {scheme}://; specify a directory or s3://bucket/prefix"
            ))),
            None => Ok(Self::Dir(place.to_owned())),
        }
    }

    /// Fails if the location is not empty: a backup never overwrites files.
    pub(crate) async fn expect_empty(&self) -> Result<(), Error> {
        match self {
            Self::Dir(dir) => {
                // Only the owner may read a backup.
                DirBuilder::new().recursive(true).mode(0o700).create(dir)?;
                if std::fs::read_dir(dir)?.next().is_some() {
                    return Err(BackupError::NotEmpty(dir.clone()).into());
                }
                Ok(())
            }
            Self::Bucket(bucket) => bucket.expect_empty().await,
        }
    }

    /// Creates or replaces a partition's file, encrypted if a cipher is given.
    pub(crate) fn create(
        &self,
        partition: u32,
        applied_index: u64,
        cipher: Option<Arc<Cipher>>,
    ) -> Result<FileWriter, Error> {
        Ok(match self {
            Self::Dir(dir) => FileWriter::Dir(PartitionWriter::create(
                dir,
                partition,
                applied_index,
                cipher,
            )?),
            Self::Bucket(bucket) => {
                FileWriter::Bucket(Box::new(bucket.upload(partition, applied_index, cipher)))
            }
        })
    }

    /// Writes the manifest, which finishes the backup.
    pub(crate) async fn write_manifest(&self, manifest: &Manifest) -> Result<(), Error> {
        if manifest.gaps() > 0 {
            match self {
                Self::Dir(dir) => std::fs::write(dir.join(INCOMPLETE_FILE), INCOMPLETE_TEXT)?,
                Self::Bucket(bucket) => {
                    bucket
                        .put_file(INCOMPLETE_FILE, INCOMPLETE_TEXT.into())
                        .await?
                }
            }
        }
        match self {
            Self::Dir(dir) => Ok(manifest.write(dir)?),
            Self::Bucket(bucket) => bucket.put_file(MANIFEST_FILE, manifest.to_json()?).await,
        }
    }

    /// The names at this location, and the state of each as a backup.
    pub(crate) async fn backups(&self) -> Result<BTreeMap<String, BackupStatus>, Error> {
        let dir = match self {
            Self::Bucket(bucket) => {
                let folders = bucket.folders().await?.into_iter();
                let backups = folders.map(|(name, files)| {
                    (name, BackupStatus::from_files(|file| files.contains(file)))
                });
                return Ok(backups.collect());
            }
            Self::Dir(dir) => dir,
        };
        let mut found = BTreeMap::new();
        for entry in std::fs::read_dir(dir)? {
            let entry = entry?;
            let status = BackupStatus::from_files(|file| entry.path().join(file).exists());
            found.insert(entry.file_name().to_string_lossy().into_owned(), status);
        }
        Ok(found)
    }

    /// Deletes a backup. The manifest is deleted first, so that a partly deleted backup does not count as complete.
    pub(crate) async fn delete(&self, name: &str) -> Result<(), Error> {
        let dir = match self {
            Self::Bucket(bucket) => return bucket.delete(name).await,
            Self::Dir(dir) => dir.join(name),
        };
        match std::fs::remove_file(dir.join(MANIFEST_FILE)) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => Err(error.into()),
            _ => Ok(std::fs::remove_dir_all(dir)?),
        }
    }

    /// Blocking access to the files; use it within `block_in_place`.
    pub(crate) fn store(&self) -> &dyn Store {
        match self {
            Self::Dir(dir) => dir,
            Self::Bucket(bucket) => bucket,
        }
    }
}

impl fmt::Display for BackupLocation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.store().location().display().fmt(f)
    }
}

impl FileWriter {
    /// Appends a chunk of a partition as the node sent it. Returns the file's row and block counts.
    pub(crate) async fn add(&mut self, chunk: Vec<u8>) -> Result<(usize, usize), Error> {
        let summary = match self {
            Self::Dir(writer) => {
                writer.add(chunk.into())?;
                writer.summary()
            }
            Self::Bucket(upload) => {
                upload.add(chunk).await?;
                upload.summary()
            }
        };
        Ok((summary.rows, summary.blocks))
    }

    /// Makes the file durable.
    pub(crate) async fn finish(self) -> Result<FileSummary, Error> {
        match self {
            Self::Dir(writer) => Ok(writer.finish()?),
            Self::Bucket(upload) => upload.finish().await,
        }
    }

    /// Aborts an upload, so that the store does not keep parts of an incomplete file.
    pub(crate) async fn abandon(self) {
        if let Self::Bucket(upload) = self {
            upload.abandon().await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn non_empty_directory_is_rejected() {
        let dir = std::env::temp_dir().join(format!("levada-place-{}", std::process::id()));
        let place = BackupLocation::Dir(dir.clone());
        place.expect_empty().await.unwrap();
        std::fs::write(dir.join("x"), "").unwrap();
        let error = place.expect_empty().await.unwrap_err();
        assert!(error.to_string().contains("not empty"), "{error}");
        std::fs::remove_dir_all(&dir).unwrap();
    }
}
