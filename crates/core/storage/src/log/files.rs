//! Lists the numbered files of raft-engine's queues, and deletes leftover ones.
//!
//! A purged file can survive a power loss, or a kill of a node that runs version 0.3.0. raft-engine ignores the files
//! before a gap in the numbers and never deletes them, so a node that crashes often would fill its disk.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

use super::tail::FILE_HEADER_LEN;
use crate::disk::Disk;

/// The suffix of the append queue's files.
pub(super) const APPEND_SUFFIX: &str = ".raftlog";
/// The suffix of spare files.
pub(super) const SPARE_SUFFIX: &str = ".raftlog.reserved";
/// The suffix of the rewrite queue's files.
pub(super) const REWRITE_SUFFIX: &str = ".rewrite";
const NUMBER_LEN: usize = 16;

/// A position in one of raft-engine's queues. File numbers start at 1.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Position {
    pub(super) file: u64,
    pub(super) len: u64,
}

impl Position {
    /// Whether it follows the file's header. The header is synced before the directory entry, so a crash may still lose
    /// a file that has nothing else.
    pub(super) fn has_batches(self) -> bool {
        self.len > FILE_HEADER_LEN as u64
    }
}

/// Whether `dir` contains a log. An opened log always has at least one file.
pub(crate) fn exists(dir: &Path) -> io::Result<bool> {
    Ok(!list_append_files(dir)?.is_empty())
}

/// Lists the files of raft-engine's append queue by number. Empty if the directory does not exist.
pub(super) fn list_append_files(dir: &Path) -> io::Result<BTreeMap<u64, PathBuf>> {
    list_with_suffix(dir, APPEND_SUFFIX)
}

/// The number of a file, if it belongs to the queue with this suffix.
pub(super) fn file_number(path: &Path, suffix: &str) -> Option<u64> {
    let digits = path.file_name()?.to_str()?.strip_suffix(suffix)?;
    digits.parse().ok().filter(|_| digits.len() == NUMBER_LEN)
}

/// Lists the files with this suffix by number.
pub(super) fn list_with_suffix(dir: &Path, suffix: &str) -> io::Result<BTreeMap<u64, PathBuf>> {
    if !dir.try_exists()? {
        return Ok(BTreeMap::new());
    }
    let mut files = BTreeMap::new();
    for entry in std::fs::read_dir(dir)? {
        let path = entry?.path();
        if let Some(number) = file_number(&path, suffix) {
            files.insert(number, path);
        }
    }
    Ok(files)
}

/// Deletes the files that raft-engine ignores. Must be called only after all partitions were recovered without them.
pub(super) fn delete_leftover_files(dir: &Path, disk: &dyn Disk) -> io::Result<()> {
    for path in leftover_files(list_append_files(dir)?) {
        disk.delete(&path)?;
    }
    Ok(())
}

/// The highest number that is missing between two files.
pub(super) fn last_gap(files: &BTreeMap<u64, PathBuf>) -> Option<u64> {
    let numbers: Vec<u64> = files.keys().copied().collect();
    let pair = numbers.windows(2).rfind(|pair| pair[1] - pair[0] != 1)?;
    Some(pair[1] - 1)
}

/// The files before the last gap in the numbers.
fn leftover_files(files: BTreeMap<u64, PathBuf>) -> Vec<PathBuf> {
    let gap = last_gap(&files).unwrap_or(0);
    files
        .into_iter()
        .take_while(|(number, _)| *number < gap)
        .map(|(_, path)| path)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn leftover_numbers(numbers: &[u64]) -> Vec<u64> {
        let named = |n: &u64| (*n, PathBuf::from(n.to_string()));
        leftover_files(numbers.iter().map(named).collect())
            .iter()
            .map(|path| {
                path.to_str()
                    .and_then(|s| s.parse().ok())
                    .expect("a number")
            })
            .collect()
    }

    #[test]
    fn files_before_the_last_numbering_gap_are_leftovers() {
        assert_eq!(leftover_numbers(&[]), [0; 0]);
        assert_eq!(leftover_numbers(&[7]), [0; 0]);
        assert_eq!(leftover_numbers(&[7, 8, 9]), [0; 0]);
        assert_eq!(leftover_numbers(&[1, 2, 5, 8, 9]), [1, 2, 5]);
    }
}
