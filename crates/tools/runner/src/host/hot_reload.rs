//! Code in a local directory, for `levada serve --dev`. It is checked for changes before each invocation.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::{fs, io};

use levada_wire::lambda::package::{ENTRIES_MAX, HOT_RELOAD_FILE};

#[derive(Clone)]
pub(super) struct LocalCode {
    pub(super) path: PathBuf,
    fingerprint: u64,
}

impl LocalCode {
    /// The directory that an unpacked package refers to, if any. Blocks.
    pub(super) fn of(package: &Path) -> io::Result<Option<Self>> {
        let Ok(text) = fs::read_to_string(package.join(HOT_RELOAD_FILE)) else {
            return Ok(None);
        };
        let found = fs::canonicalize(&text).and_then(|path| {
            Ok(Self {
                fingerprint: fingerprint(&path)?,
                path,
            })
        });
        found.map(Some).map_err(|error| io::Error::other(format!("cannot read the directory {text:.1024}: {error}; in a container, mount it at that path")))
    }

    pub(super) async fn has_changed(self) -> bool {
        let checking = tokio::task::spawn_blocking(move || {
            fingerprint(&self.path).ok() != Some(self.fingerprint)
        });
        checking.await.unwrap_or(true)
    }
}

/// Omits caches, hidden directories and the files inside `node_modules`, which are numerous and rarely edited.
fn fingerprint(root: &Path) -> io::Result<u64> {
    let (mut sum, mut count, mut directories) = (0_u64, 0, vec![root.to_owned()]);
    while let Some(directory) = directories.pop() {
        for entry in fs::read_dir(directory)? {
            count += 1;
            if count > ENTRIES_MAX {
                return Err(io::Error::other(format!(
                    "it has more than {ENTRIES_MAX} files"
                )));
            }
            let entry = entry?;
            // An editor's temporary file may already be gone.
            let (name, Ok(metadata)) = (entry.file_name(), entry.metadata()) else {
                continue;
            };
            if !metadata.is_dir() || name == "node_modules" {
                let mut hasher = DefaultHasher::new();
                (
                    entry.path(),
                    metadata.len(),
                    metadata.ctime(),
                    metadata.ctime_nsec(),
                )
                    .hash(&mut hasher);
                sum = sum.wrapping_add(hasher.finish());
            } else if name != "__pycache__" && !name.as_encoded_bytes().starts_with(b".") {
                directories.push(entry.path());
            }
        }
    }
    Ok(sum)
}
