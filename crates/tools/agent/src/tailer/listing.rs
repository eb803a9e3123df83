//! Lists files: those that match a flow's patterns, and those beside a file that may be its copies or successors.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use crate::archive::Archive;
use crate::glob::Glob;
use crate::identity::{self, FileId, modified_ns};
use crate::series;

/// A file at a path.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ListedFile {
    pub(super) path: PathBuf,
    pub(super) id: FileId,
    pub(super) modified_ns: i64,
}

impl ListedFile {
    fn stat(path: &Path) -> Option<Self> {
        let metadata = fs::metadata(path).ok().filter(fs::Metadata::is_file)?;
        Some(Self {
            path: path.to_owned(),
            id: FileId::of(&metadata),
            modified_ns: modified_ns(&metadata),
        })
    }

    /// Opens the file. `None` if the path has another file or none by now.
    pub(super) fn open(&self) -> io::Result<Option<File>> {
        let file = match File::open(&self.path) {
            Ok(file) => file,
            Err(e) if e.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(e) => return Err(e),
        };
        let id = FileId::of(&file.metadata()?);
        Ok((id == self.id).then_some(file))
    }

    /// Whether the file is compressed with gzip.
    pub(super) fn is_archive(&self) -> bool {
        name(&self.path).ends_with(".gz")
    }

    /// Whether the file is compressed in a format that the agent cannot read.
    pub(super) fn is_unsupported(&self) -> bool {
        series::uncompressed_name(name(&self.path)).is_some() && !self.is_archive()
    }

    /// The first bytes of the file's content.
    pub(super) fn head(&self) -> Option<Vec<u8>> {
        let file = self.open().ok()??;
        if self.is_archive() {
            Some(Archive::new(&file).ok()?.head())
        } else {
            identity::head(&file).ok()
        }
    }

    /// Whether this is an archive whose original still exists, as it does while the archive is being written.
    pub(super) fn has_original(&self, log_path: &Path) -> bool {
        let original = self.path.with_extension("");
        let is_same = |(original, own): (Vec<u8>, Vec<u8>)| original.starts_with(&own);
        self.is_archive()
            && original != log_path
            && Self::stat(&original)
                .and_then(|original| original.head().zip(self.head()))
                .is_some_and(is_same)
    }
}

/// The files that match, each once, without compressed ones.
pub(super) fn list(globs: &[Glob], problem: &mut dyn FnMut(&Path, io::Error)) -> Vec<ListedFile> {
    let mut paths = Vec::new();
    for glob in globs {
        glob.find(&mut paths, problem);
    }
    let mut found: Vec<ListedFile> = Vec::new();
    let mut seen = std::collections::HashSet::new();
    for path in paths {
        if series::uncompressed_name(name(&path)).is_none()
            && let Some(one) = ListedFile::stat(&path)
            && seen.insert(one.id)
        {
            found.push(one);
        }
    }
    found
}

/// The rotated files of the log at `path` that the agent can read.
pub(super) fn siblings(path: &Path) -> Vec<ListedFile> {
    let mut found = all_siblings(path);
    found.retain(|sibling| !sibling.is_unsupported());
    found
}

/// Files of the same log in the same directory, without the one at `path`. If that is a symbolic link, also those
/// beside its target.
pub(super) fn all_siblings(path: &Path) -> Vec<ListedFile> {
    let mut directories = vec![path.parent().unwrap_or(Path::new("/")).to_owned()];
    if let Ok(target) = fs::canonicalize(path)
        && let Some(parent) = target.parent()
        && parent != directories[0]
    {
        directories.push(parent.to_owned());
    }
    let mut found = Vec::new();
    for directory in directories {
        let Ok(entries) = fs::read_dir(&directory) else {
            continue;
        };
        for entry in entries.flatten() {
            let sibling = entry.path();
            if series::is_rotation_of(name(&sibling), name(path)) && sibling != path {
                found.extend(ListedFile::stat(&sibling));
            }
        }
    }
    found
}

/// Whether two file names belong to the same log.
pub(super) fn is_same_series(one: &Path, other: &Path) -> bool {
    one.parent() == other.parent() && series::series(name(one)) == series::series(name(other))
}

/// A file's name; one that is not UTF-8 is not matched by any pattern.
fn name(path: &Path) -> &str {
    path.file_name()
        .and_then(|name| name.to_str())
        .unwrap_or("")
}
