//! Finds and reads init scripts, and converts those that were saved on Windows.
//!
//! The originals are never changed. Converted scripts run from a mirror of links, so that paths relative to a script still work.

use std::fs::{self, File};
use std::io::{self, Read as _};
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::{Path, PathBuf};

use levada_types::{bom_len, text_of};
use tracing::info;

use super::line_endings::normalize;

/// Levels of subdirectories, which also ends a cycle of links.
const DEPTH_MAX: usize = 8;
/// A larger script runs without conversion.
const SCRIPT_BYTES_MAX: u64 = 16 << 20;
/// Entries of one directory that are linked into the mirror.
const LINKS_MAX: usize = 10_000;

pub(crate) struct Script {
    /// An absolute path.
    pub(super) path: PathBuf,
    /// Without a byte order mark, and with LF line endings.
    pub(super) content: Vec<u8>,
    pub(super) is_executable: bool,
    /// Whether the interpreter cannot run the original.
    pub(super) is_converted: bool,
}

impl Script {
    fn read(path: PathBuf) -> io::Result<Self> {
        let (file, mut original) = (File::open(&path)?, Vec::new());
        (&file).take(SCRIPT_BYTES_MAX).read_to_end(&mut original)?;
        let (is_python, metadata) = (has_extension(&path, "py"), file.metadata()?);
        let has_bom = bom_len(&original) > 0;
        // A script without a mark is not decoded, because it may have a binary payload or declare its own encoding.
        let content = if metadata.len() > SCRIPT_BYTES_MAX {
            original.clone()
        } else if has_bom {
            let text = text_of(&original).map_err(io::Error::other)?;
            normalize(text.as_bytes())
        } else {
            normalize(&original)
        };
        Ok(Self {
            is_converted: content != original && (has_bom || !is_python),
            is_executable: metadata.permissions().mode() & 0o111 != 0,
            path,
            content,
        })
    }

    pub(super) fn is_python(&self) -> bool {
        has_extension(&self.path, "py")
    }
}

/// The scripts of a directory, in the order in which they run.
pub(crate) fn read_all(directory: &Path) -> Result<Vec<Script>, String> {
    let paths = directory.canonicalize().and_then(|path| list(&path, 0));
    let paths = paths.map_err(|error| {
        format!(
            "cannot read the init scripts in {}: {error}",
            directory.display()
        )
    })?;
    let read = |path: PathBuf| {
        Script::read(path.clone())
            .map_err(|error| format!("cannot read the init script {}: {error}", path.display()))
    };
    paths.into_iter().map(read).collect()
}

/// A directory's scripts by name, and then those of its subdirectories. Kubernetes mounts hidden copies, which are skipped.
fn list(directory: &Path, depth: usize) -> io::Result<Vec<PathBuf>> {
    if depth > DEPTH_MAX {
        return Err(io::Error::other(format!(
            "it has more than {DEPTH_MAX} levels"
        )));
    }
    let mut entries = fs::read_dir(directory)?.collect::<io::Result<Vec<_>>>()?;
    entries.retain(|entry| !entry.file_name().as_encoded_bytes().starts_with(b"."));
    entries.sort_by_cached_key(|entry| (entry.path().is_dir(), entry.file_name()));
    let mut scripts = Vec::new();
    for path in entries.iter().map(fs::DirEntry::path) {
        if path.is_dir() {
            scripts.extend(list(&path, depth + 1)?);
        } else if has_extension(&path, "sh") || has_extension(&path, "py") {
            scripts.push(path);
        } else {
            info!(file = %path.display(), "skipping a file that is not a .sh or .py script");
        }
    }
    Ok(scripts)
}

fn has_extension(path: &Path, extension: &str) -> bool {
    path.extension()
        .is_some_and(|actual| actual.eq_ignore_ascii_case(extension))
}

/// The location of an absolute path in the mirror at `root`.
pub(super) fn mirrored(root: &Path, path: &Path) -> PathBuf {
    root.join(path.strip_prefix("/").unwrap_or(path))
}

/// Writes a script to the mirror. Each directory above it becomes a real one, with links to the original's other entries.
pub(super) fn write_to_mirror(root: &Path, script: &Script) -> io::Result<()> {
    let directories: Vec<_> = script.path.ancestors().skip(1).collect();
    for original in directories.into_iter().rev() {
        // Without a trailing slash, which would follow a link.
        let copy: PathBuf = mirrored(root, original).components().collect();
        if copy.is_symlink() {
            fs::remove_file(&copy)?;
        } else if copy.exists() {
            continue;
        }
        fs::create_dir(&copy)?;
        // A directory above the scripts may not be readable.
        let entries = fs::read_dir(original).into_iter().flatten().flatten();
        for entry in entries.take(LINKS_MAX) {
            symlink(entry.path(), copy.join(entry.file_name()))?;
        }
    }
    let copy = mirrored(root, &script.path);
    if copy.is_symlink() {
        fs::remove_file(&copy)?;
    }
    // Unlike `fs::write`, this cannot write through a link.
    let mut file = File::create_new(&copy)?;
    io::Write::write_all(&mut file, &script.content)?;
    file.set_permissions(script.path.metadata()?.permissions())
}
