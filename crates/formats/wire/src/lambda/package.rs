//! The rules for deployment packages. A node checks them on upload, and a function host again while it unpacks.

use std::collections::HashMap;

/// Bytes of a zip file.
pub const ZIP_BYTES_MAX: usize = 50 * 1024 * 1024;
/// Bytes of a function and its layers when unpacked, as on AWS.
pub const UNZIPPED_BYTES_MAX: u64 = 250 * 1024 * 1024;
/// Entries of a zip file. Even an empty file takes an inode on the host.
pub const ENTRIES_MAX: usize = 100_000;
/// Bytes of an entry's name or a link's target: `PATH_MAX` on macOS.
pub const PATH_BYTES_MAX: usize = 1_024;

/// With `--dev`, the only file of a package whose code is a local directory. It contains the directory's path.
pub const HOT_RELOAD_FILE: &str = ".levada-hot-reload";

/// The disk space of a directory.
const DIRECTORY_BYTES: u64 = 4_096;

/// Counts the directories of a package, including those that only appear in the paths of other entries.
///
/// One directory for each entry is free, so that an ordinary package that fits AWS's limit also fits here.
#[derive(Debug)]
pub struct Directories {
    /// The number of each directory, by its parent's number and its name.
    numbers: HashMap<(usize, Box<str>), usize>,
    free: usize,
}

impl Directories {
    /// Starts counting for a package with this many entries.
    pub fn new(entries: usize) -> Self {
        Self {
            numbers: HashMap::new(),
            free: entries,
        }
    }

    /// Adds the directories of an entry. Returns the bytes that they add to the package's unzipped size.
    pub fn add(&mut self, path: &[&str], is_directory: bool) -> u64 {
        let before = self.numbers.len().max(self.free);
        let mut parent = 0;
        for name in &path[..path.len().saturating_sub(usize::from(!is_directory))] {
            let next = self.numbers.len() + 1;
            parent = *self.numbers.entry((parent, (*name).into())).or_insert(next);
        }
        self.numbers.len().saturating_sub(before) as u64 * DIRECTORY_BYTES
    }
}

/// The components of an entry's path, or `None` if the path is invalid or could escape the package's directory.
/// Backslashes are separators, because some Windows tools write them.
pub fn entry_path(name: &str) -> Option<Vec<&str>> {
    components(name, &['/', '\\']).filter(|path| !path.contains(&".."))
}

/// Whether a symbolic link at `path` points into the package, provided that its parents are real directories.
pub fn is_contained_link(path: &[&str], target: &str) -> bool {
    components(target, &['/']).is_some_and(|target| {
        // After any other component, `..` could follow another link.
        let levels_up = target.iter().take_while(|part| **part == "..").count();
        levels_up < path.len() && !target[levels_up..].contains(&"..")
    })
}

fn components<'a>(path: &'a str, separators: &[char]) -> Option<Vec<&'a str>> {
    let is_valid =
        path.len() <= PATH_BYTES_MAX && !path.starts_with(separators) && !path.contains('\0');
    let parts = path
        .split(separators)
        .filter(|part| !matches!(*part, "" | "."));
    is_valid.then(|| parts.collect())
}

#[cfg(test)]
mod tests {
    use std::path::{Component, PathBuf};

    use super::*;

    #[test]
    fn paths_are_normalized_or_rejected() {
        assert_eq!(entry_path("./a\\b//c..d"), Some(vec!["a", "b", "c..d"]));
        for name in ["/a", "\\a", "../a", "a/../../b", "a\\..\\..\\b", "a\0"] {
            assert_eq!(entry_path(name), None, "{name:?}");
        }
    }

    #[test]
    fn no_short_name_escapes() {
        for number in 0..4_usize.pow(7) {
            let name: String = (0..7)
                .map(|digit| ['a', '.', '/', '\\'][(number >> (2 * digit)) & 3])
                .collect();
            let path: PathBuf = entry_path(&name).into_iter().flatten().collect();
            assert!(
                path.components()
                    .all(|part| matches!(part, Component::Normal(_))),
                "{name}"
            );
        }
    }

    #[test]
    fn links_must_stay_inside() {
        assert!(is_contained_link(&["bin", "tool"], "../lib/tool"));
        for target in ["../../a", "/a", "other/../a"] {
            assert!(!is_contained_link(&["bin", "tool"], target), "{target}");
        }
        assert!(!is_contained_link(&[], "a"));
    }
}
