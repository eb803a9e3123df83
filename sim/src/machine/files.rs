//! Inspects and damages the files of a machine.

use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use super::Machine;
use crate::random::Random;
use crate::trace::event;

impl Machine {
    /// Whether the block store retains a file that the log has released.
    pub(crate) fn retains_log_file(&self) -> bool {
        let files = regular_files(&self.dir.join("blocks"), "payloads").unwrap_or_default();
        files
            .iter()
            .any(|(path, _)| path.metadata().is_ok_and(|file| file.nlink() == 1))
    }

    /// Flips one bit of what a process that has ended left on the disk. Not in the log's last append file:
    /// a flipped bit near its end can't be told from a torn one.
    pub(crate) fn flip_bit(&self, random: &mut Random) -> io::Result<()> {
        let mut files = regular_files(&self.dir.join("blocks"), "")?;
        let mut log = regular_files(&self.dir.join("log"), "raftlog")?;
        let inode = |path: &Path| path.metadata().ok().map(|file| file.ino());
        let last = log.pop().and_then(|(path, _)| inode(&path));
        files.retain(|(path, _)| inode(path) != last);
        files.append(&mut log);
        for (path, _) in regular_files(&self.dir.join("log"), "rewrite")? {
            // Most of the file is preallocated.
            let written = std::fs::read(&path)?.iter().rposition(|byte| *byte != 0);
            files.push((path, written.map_or(0, |last| last as u64 + 1)));
        }
        files.retain(|(_, bytes)| *bytes > 0);
        if files.is_empty() {
            return Ok(());
        }
        let (path, bytes) = &files[random.index(files.len())];
        let bit = random.within(0..=bytes * 8 - 1);
        let name = path.strip_prefix(&self.dir).unwrap_or(path).display();
        event!(self.trace, "machine {}: bit {bit} of {name} flips", self.id);
        levada_storage::fault::flip_bit(path, bit)
    }
}

/// The files of a directory whose names end so, by name, and how long they are.
fn regular_files(dir: &Path, end: &str) -> io::Result<Vec<(PathBuf, u64)>> {
    let mut files = Vec::new();
    if dir.is_dir() {
        for entry in std::fs::read_dir(dir)? {
            let entry = entry?;
            let found = entry.metadata()?;
            if found.is_file() && entry.file_name().to_string_lossy().ends_with(end) {
                files.push((entry.path(), found.len()));
            }
        }
    }
    files.sort();
    Ok(files)
}
