//! A backup's location: a directory, or an S3-compatible bucket (`s3.rs`). Both hold the same files.

use std::collections::BTreeMap;
use std::fmt;
use std::fs::DirBuilder;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

use levada_server::backup::BackupError;
use levada_server::backup::incremental::{FULL_BACKUP_MANIFEST, INCOMPLETE_FILE, Store};
use levada_server::backup::legacy::MANIFEST_FILE;

use crate::connection::ProfileArgs;
use crate::error::Error;
use crate::s3::Bucket;

/// A full backup is finished once it has one of these files.
const MANIFESTS: [&str; 2] = [FULL_BACKUP_MANIFEST, MANIFEST_FILE];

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
        match (
            MANIFESTS.into_iter().any(&has_file),
            has_file(INCOMPLETE_FILE),
        ) {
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
            Self::Bucket(bucket) => return bucket.delete(name, &MANIFESTS).await,
            Self::Dir(dir) => dir.join(name),
        };
        for manifest in MANIFESTS {
            match std::fs::remove_file(dir.join(manifest)) {
                Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
                    return Err(error.into());
                }
                _ => {}
            }
        }
        Ok(std::fs::remove_dir_all(dir)?)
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
