//! The directory of a development node. A marker file shows that `--dev` created it, and is locked while the node runs.

use std::fs::{self, DirBuilder, File};
use std::io;
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};

use crate::config::{Config, Dev, TEMPORARY_PREFIX};

const MARKER: &str = "levada-dev.lock";

/// Deletes a default directory when dropped.
pub(crate) struct DevDirectory {
    temporary: Option<PathBuf>,
    _lock: File,
}

impl DevDirectory {
    /// With `--dev`, deletes the previous data. Without it, checks that no disposable directory or development setting is used.
    pub(crate) fn prepare(config: &Config) -> Result<Option<Self>, String> {
        match &config.dev.directory {
            Some(root) => Self::open(root, &config.data_dir)
                .map(Some)
                .map_err(|error| format!("--dev cannot use {}: {error}", root.display())),
            None if config.dev != Dev::default() => {
                Err("dev.init_dir and dev.allow_remote_code require --dev".to_owned())
            }
            None if [".", ".."]
                .iter()
                .any(|level| config.data_dir.join(level).join(MARKER).exists()) =>
            {
                Err(format!(
                    "{} belongs to `levada serve --dev`, which deletes its data; specify another directory",
                    config.data_dir.display()
                ))
            }
            None => Ok(None),
        }
    }

    fn open(root: &Path, data: &Path) -> io::Result<Self> {
        DirBuilder::new().recursive(true).mode(0o700).create(root)?;
        let is_temporary = is_temporary(root);
        if is_temporary && !is_own(root) {
            return Err(io::Error::other("it belongs to another user"));
        }
        let marker = root.join(MARKER);
        if !marker.exists() && fs::read_dir(root)?.next().is_some() {
            return Err(io::Error::other(
                "it has files that --dev did not create; specify a new directory, or none",
            ));
        }
        let lock = File::options().create(true).append(true).open(marker)?;
        lock.try_lock()
            .map_err(|_| io::Error::other("another node is using it"))?;
        if data.exists() {
            fs::remove_dir_all(data)?;
        } else if is_temporary {
            remove_abandoned();
        }
        Ok(Self {
            temporary: is_temporary.then(|| root.to_owned()),
            _lock: lock,
        })
    }
}

impl Drop for DevDirectory {
    fn drop(&mut self) {
        if let Some(root) = &self.temporary {
            // The system cleans its temporary directory eventually.
            let _ = fs::remove_dir_all(root);
        }
    }
}

/// The process ID in the name of a default directory.
fn process_of(path: &Path) -> Option<rustix::process::Pid> {
    let digits = path.file_name()?.to_str()?.strip_prefix(TEMPORARY_PREFIX)?;
    rustix::process::Pid::from_raw(digits.parse().ok().filter(|id| *id > 0)?)
}

fn is_temporary(path: &Path) -> bool {
    process_of(path) == Some(rustix::process::getpid())
}

fn is_own(path: &Path) -> bool {
    path.symlink_metadata()
        .is_ok_and(|found| found.is_dir() && found.uid() == rustix::process::geteuid().as_raw())
}

/// Deletes the default directories of nodes that were killed. A node that is being reset runs, but holds no lock.
fn remove_abandoned() {
    let entries = fs::read_dir(std::env::temp_dir())
        .into_iter()
        .flatten()
        .flatten();
    for path in entries.map(|entry| entry.path()) {
        if process_of(&path).is_some_and(|pid| rustix::process::test_kill_process(pid).is_err())
            && is_own(&path)
            && File::open(path.join(MARKER)).is_ok_and(|marker| marker.try_lock().is_ok())
        {
            // The next start retries.
            let _ = fs::remove_dir_all(path);
        }
    }
}
