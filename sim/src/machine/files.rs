//! Inspects and damages the files of a machine.

use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use levada_admin_model::scrub::NodeScrub;
use levada_replica::block_id;
use levada_storage::blocks::{BlockId, ScrubReader};
use levada_storage::disk::remove_dir;
use levada_storage::log::newest_file;

use super::{Machine, lock};
use crate::random::Random;
use crate::trace::event;

/// The size of a misdirected write.
const SECTOR_BYTES: usize = 512;

/// Damage to the valid part of the newest log file.
#[derive(Clone, Copy, Debug)]
pub(crate) enum LogDamage {
    /// The file ends early.
    Truncated,
    /// A bit of the last write has flipped.
    LastWriteFlipped,
    /// A sector was written over another one.
    Misdirected,
}

impl Machine {
    fn snapshot_dir(&self) -> PathBuf {
        self.dir.with_extension("snapshot")
    }

    /// Copies the directory as it is at this instant, and returns the copy.
    pub(crate) fn take_snapshot(&self) -> io::Result<PathBuf> {
        event!(self.trace, "machine {} is copied", self.id);
        remove_dir(&self.snapshot_dir())?;
        copy_dir(&self.dir, &self.snapshot_dir())?;
        Ok(self.snapshot_dir())
    }

    /// Replaces the directory of a machine whose process has ended.
    pub(crate) fn restore(&mut self, snapshot: &Path) -> io::Result<()> {
        self.wipe()?;
        event!(self.trace, "machine {} gets a snapshot", self.id);
        self.has_lost_writes = true;
        copy_dir(snapshot, &self.dir)
    }

    /// Damages the log of a machine whose process has ended.
    pub(crate) fn damage_log(&mut self, damage: LogDamage, random: &mut Random) -> io::Result<()> {
        let newest = newest_file(&self.dir.join("log"))?;
        let Some((path, end)) = newest.filter(|(_, end)| *end >= 2 * SECTOR_BYTES) else {
            return Ok(());
        };
        event!(self.trace, "machine {}: {damage:?}", self.id);
        self.has_lost_writes = true;
        let mut bytes = std::fs::read(&path)?;
        match damage {
            LogDamage::Truncated => bytes.truncate(random.index(end)),
            LogDamage::LastWriteFlipped => bytes[end - 1] ^= 1,
            LogDamage::Misdirected => {
                let sectors = end / SECTOR_BYTES;
                let from = 1 + random.index(sectors - 1);
                let (from, to) = (from * SECTOR_BYTES, random.index(from) * SECTOR_BYTES);
                bytes.copy_within(from..from + SECTOR_BYTES, to);
                bytes[from..from + SECTOR_BYTES].fill(0);
            }
        }
        self.disk.untrack_files();
        // Without the log's own record of its length, only the peers can detect the loss.
        std::fs::write(path.with_file_name("append.synced"), [])?;
        std::fs::write(path, bytes)
    }

    /// Whether the block store retains a file that the log has released.
    pub(crate) fn retains_log_file(&self) -> bool {
        let files = regular_files(&self.dir.join("blocks"), "payloads").unwrap_or_default();
        files
            .iter()
            .any(|(path, _)| path.metadata().is_ok_and(|file| file.nlink() == 1))
    }

    /// Flips one bit in the files of a machine whose process has ended. For the log's newest file, see
    /// [`Self::damage_log`].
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
        self.flip_bit_of(files, random)
    }

    /// Flips one bit of a segment, or of a linked file that the log has released. The process may be running.
    pub(crate) fn flip_block_bit(&self, random: &mut Random) -> io::Result<()> {
        let mut files = regular_files(&self.dir.join("blocks"), "")?;
        files.retain(|(path, _)| path.metadata().is_ok_and(|file| file.nlink() == 1));
        self.flip_bit_of(files, random)
    }

    /// The blocks that the running node's replicas refer to, and that cannot be read from its disk.
    pub(crate) fn damaged_blocks(&self) -> Vec<BlockId> {
        let Some(process) = &self.process else {
            return Vec::new();
        };
        let Some((node, (_, store))) = process.slot.node().zip(lock(&process.stores).clone())
        else {
            return Vec::new();
        };
        let mut blocks = Vec::new();
        for group in node.replicas().groups() {
            let of_group = group.read(|state| state.blocks()).into_iter();
            blocks.extend(of_group.map(|block| block_id(group.id(), block)));
        }
        blocks.retain(|id| {
            store
                .verify_block(*id, &mut ScrubReader::default())
                .is_err()
        });
        blocks
    }

    /// The state of the running node's scrubbers.
    pub(crate) fn scrub(&self) -> Option<NodeScrub> {
        let (runtime, slot) = self.process_handle()?;
        let _clock = runtime.enter();
        Some(slot.node()?.maintenance().scrub(None))
    }

    fn flip_bit_of(&self, mut files: Vec<(PathBuf, u64)>, random: &mut Random) -> io::Result<()> {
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

fn copy_dir(from: &Path, to: &Path) -> io::Result<()> {
    std::fs::create_dir(to)?;
    for entry in std::fs::read_dir(from)? {
        let entry = entry?;
        let (name, target) = (entry.file_name(), to.join(entry.file_name()));
        if !entry.file_type()?.is_dir() {
            std::fs::copy(entry.path(), target)?;
        } else if !name.to_string_lossy().starts_with("damaged-") {
            copy_dir(&entry.path(), &target)?;
        }
    }
    Ok(())
}

/// The paths and sizes of a directory's files whose names end with `end`, sorted by name.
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
