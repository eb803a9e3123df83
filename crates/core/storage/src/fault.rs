//! A fault-injecting disk for tests: power cuts that lose or tear unsynced writes, full disks, failed syncs, short
//! reads and flipped bits.
//!
//! The files are real, so that code that lists directories sees them. Every change is applied immediately, and is
//! journaled with the bytes that it replaced until the file is synced. After a power cut, every call fails.
//! [`FaultDisk::restore`] then undoes the unsynced changes and redoes some of them, depending on the seed: none; a
//! prefix plus one torn write; or each sector as of any time since the sync. Creating, renaming and deleting files is
//! durable immediately.

use std::collections::{BTreeMap, HashMap};
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crate::disk::{Disk, DiskFile, RealDisk};

/// The unit of atomic writes.
const SECTOR_BYTES: u64 = 512;

/// A fault that can be injected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// The power fails during a change or a sync, which may have taken effect or not.
    PowerCut,
    /// A sync fails. The unsynced data may be lost in the next power cut.
    SyncError,
    /// A write fails because the disk is full. Nothing is written.
    DiskFull,
    /// A read stops half way, as if the file ended there.
    ShortRead,
    /// A read returns data with one bit flipped.
    FlippedRead,
    /// A read fails.
    ReadError,
}

impl Fault {
    /// Whether the fault can occur in this kind of call.
    fn applies_to(self, call: IoKind) -> bool {
        match self {
            Self::PowerCut => call != IoKind::Read,
            Self::SyncError => call == IoKind::Sync,
            Self::DiskFull => call == IoKind::Write,
            Self::ShortRead | Self::FlippedRead | Self::ReadError => call == IoKind::Read,
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum IoKind {
    Read,
    Write,
    Resize,
    Sync,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Power {
    On,
    /// Every disk operation fails.
    Off,
    /// Every change is ignored: the simulated process has died, and only its destructors still run.
    Discarding,
}

/// An unsynced change to a file, with the bytes that it replaced.
struct UnsyncedChange {
    offset: u64,
    new: Vec<u8>,
    /// The replaced bytes from `offset`, up to the old end of the file.
    old: Vec<u8>,
    old_len: u64,
    new_len: u64,
}

impl UnsyncedChange {
    /// Splits the change into byte ranges, each with the number of its sector.
    fn sectors(&self) -> impl Iterator<Item = (Range<usize>, u64)> {
        let (start, end) = (self.offset, self.offset + self.new.len() as u64);
        (start / SECTOR_BYTES..end.div_ceil(SECTOR_BYTES)).map(move |sector| {
            let from = (sector * SECTOR_BYTES).max(start) - start;
            let to = ((sector + 1) * SECTOR_BYTES).min(end) - start;
            (from as usize..to as usize, sector)
        })
    }
}

struct State {
    power: Power,
    random: u64,
    armed: Option<(Fault, u64)>,
    injected_count: u64,
    ignores_syncs: bool,
    paths: HashMap<PathBuf, u64>,
    next_file: u64,
    files: BTreeMap<u64, TrackedFile>,
}

struct TrackedFile {
    file: Arc<dyn DiskFile>,
    unsynced: Vec<UnsyncedChange>,
}

/// A fault-injecting disk. Shared by `Arc`; only one store may use it at a time.
pub struct FaultDisk {
    state: Arc<Mutex<State>>,
}

struct FaultFile {
    id: u64,
    file: Arc<dyn DiskFile>,
    state: Arc<Mutex<State>>,
}

fn lock(state: &Mutex<State>) -> MutexGuard<'_, State> {
    state.lock().unwrap_or_else(PoisonError::into_inner)
}

fn power_off_error() -> io::Error {
    io::Error::other("simulated power failure")
}

impl FaultDisk {
    /// Creates a disk with no fault armed. Its random choices depend only on `seed`.
    pub fn new(seed: u64) -> Arc<Self> {
        let state = State {
            power: Power::On,
            random: seed,
            armed: None,
            injected_count: 0,
            ignores_syncs: false,
            paths: HashMap::new(),
            next_file: 0,
            files: BTreeMap::new(),
        };
        Arc::new(Self {
            state: Arc::new(Mutex::new(state)),
        })
    }

    /// Schedules a fault to be injected once, after `calls` operations of the affected kind have succeeded.
    pub fn arm(&self, fault: Fault, calls: u64) {
        lock(&self.state).armed = Some((fault, calls));
    }

    /// Removes the armed fault. Returns true if it had not been injected yet.
    pub fn disarm(&self) -> bool {
        lock(&self.state).armed.take().is_some()
    }

    /// The number of faults injected so far.
    pub fn injected_count(&self) -> u64 {
        lock(&self.state).injected_count
    }

    /// Cuts the power now.
    pub fn cut_power(&self) {
        let mut state = lock(&self.state);
        state.power = Power::Off;
        state.injected_count += 1;
    }

    /// Whether the power is on.
    pub fn has_power(&self) -> bool {
        lock(&self.state).power == Power::On
    }

    /// Ignores all further changes and reports success, so that a store's destructors do not fail after a power cut.
    /// Call it before dropping the store, and before [`Self::restore`].
    pub fn ignore_writes(&self) {
        lock(&self.state).power = Power::Discarding;
    }

    /// Restores power and retains all changes, synced or not, as if only the process had been killed.
    pub fn resume(&self) {
        let mut state = lock(&self.state);
        state.armed = None;
        state.power = Power::On;
    }

    /// Stops tracking all files. Must be called after their directory was renamed or emptied.
    pub fn untrack_files(&self) {
        let mut state = lock(&self.state);
        state.files.clear();
        state.paths.clear();
    }

    /// Makes every sync report success without making anything durable, like a disk that lies or a program that omits
    /// the sync.
    pub fn ignore_syncs(&self) {
        lock(&self.state).ignores_syncs = true;
    }

    /// Reverts [`Self::ignore_syncs`]. The next sync also covers the writes whose syncs were ignored.
    pub fn honor_syncs(&self) {
        lock(&self.state).ignores_syncs = false;
    }

    /// Restores power. The seed decides which unsynced changes survive, are lost or are torn. If syncs are ignored, all
    /// of them are lost.
    pub fn restore(&self) -> io::Result<()> {
        let mut state = lock(&self.state);
        let tracked = std::mem::take(&mut state.files);
        state.paths.clear();
        state.armed = None;
        for tracked in tracked.into_values() {
            for change in tracked.unsynced.iter().rev() {
                tracked.file.write_at(&change.old, change.offset)?;
                tracked.file.truncate(change.old_len)?;
            }
            if !state.ignores_syncs {
                state.replay(&*tracked.file, &tracked.unsynced)?;
            }
        }
        state.power = Power::On;
        Ok(())
    }
}

/// The seeds for a test: `LEVADA_FAULT_SEEDS=1424` repeats one, and `LEVADA_FAULT_SEEDS=1000..2000` runs a range. The
/// default is `0..default_count`.
pub fn seeds(default_count: u64) -> Range<u64> {
    let requested = std::env::var("LEVADA_FAULT_SEEDS").unwrap_or_default();
    let (from, to) = requested.split_once("..").unwrap_or((&requested, ""));
    match (from.parse::<u64>(), to.parse()) {
        (Ok(from), Ok(to)) => from..to,
        (Ok(one), Err(_)) => one..one + 1,
        (Err(_), _) => 0..default_count,
    }
}

/// Flips one bit of a file that no store has open.
pub fn flip_bit(path: &Path, bit: u64) -> io::Result<()> {
    let mut bytes = std::fs::read(path)?;
    let at = usize::try_from(bit / 8).map_err(io::Error::other)?;
    let byte = bytes.get_mut(at).ok_or(io::ErrorKind::UnexpectedEof)?;
    *byte ^= 1 << (bit % 8);
    std::fs::write(path, bytes)
}

impl State {
    /// Returns the next number of a SplitMix64 generator.
    fn next_random(&mut self) -> u64 {
        self.random = self.random.wrapping_add(0x9E37_79B9_7F4A_7C15);
        let mut z = self.random;
        z = (z ^ (z >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        z ^ (z >> 31)
    }

    fn random_below(&mut self, bound: u64) -> u64 {
        self.next_random() % bound.max(1)
    }

    /// Reapplies a random selection of the unsynced changes, to simulate those that reached the disk before the power
    /// cut.
    fn replay(&mut self, file: &dyn DiskFile, changes: &[UnsyncedChange]) -> io::Result<()> {
        match self.random_below(3) {
            0 => Ok(()),
            1 => self.replay_in_order(file, changes),
            _ => self.replay_sectors(file, changes),
        }
    }

    /// Redoes a random prefix of the changes, tears the next one, and loses the rest.
    fn replay_in_order(
        &mut self,
        file: &dyn DiskFile,
        changes: &[UnsyncedChange],
    ) -> io::Result<()> {
        let whole = self.random_below(changes.len() as u64 + 1) as usize;
        for change in &changes[..whole] {
            file.write_at(&change.new, change.offset)?;
            file.truncate(change.new_len)?;
        }
        let Some(torn) = changes.get(whole) else {
            return Ok(());
        };
        let sectors = (torn.new.len() as u64).div_ceil(SECTOR_BYTES);
        let retained = (self.random_below(sectors + 1) * SECTOR_BYTES).min(torn.new.len() as u64);
        file.write_at(&torn.new[..retained as usize], torn.offset)
    }

    /// Restores each sector, and the file length, to an independently chosen version.
    fn replay_sectors(
        &mut self,
        file: &dyn DiskFile,
        changes: &[UnsyncedChange],
    ) -> io::Result<()> {
        let versions = changes.len() as u64 + 1;
        let len = match self.random_below(versions) {
            0 => file.size()?,
            n => changes[n as usize - 1].new_len,
        };
        let mut retained = BTreeMap::new();
        for (n, change) in changes.iter().enumerate() {
            for (at, sector) in change.sectors() {
                let version = *retained
                    .entry(sector)
                    .or_insert_with(|| self.random_below(versions));
                if (n as u64) < version {
                    let offset = change.offset + at.start as u64;
                    file.write_at(&change.new[at], offset)?;
                }
            }
        }
        file.truncate(len)
    }

    /// Counts one disk operation toward the scheduled fault, and returns the fault if it must be injected now.
    fn take_due_fault(&mut self, call: IoKind) -> Option<Fault> {
        let (fault, calls) = self.armed?;
        if !fault.applies_to(call) {
            return None;
        }
        if calls > 0 {
            self.armed = Some((fault, calls - 1));
            return None;
        }
        self.armed = None;
        self.injected_count += 1;
        Some(fault)
    }

    fn track(&mut self, path: &Path, file: &Arc<dyn DiskFile>) -> u64 {
        let next = self.next_file;
        let id = *self.paths.entry(path.to_owned()).or_insert(next);
        if id == next {
            self.next_file += 1;
            self.files.insert(
                id,
                TrackedFile {
                    file: file.clone(),
                    unsynced: Vec::new(),
                },
            );
        }
        id
    }
}

impl FaultDisk {
    fn lock_if_powered(&self) -> io::Result<MutexGuard<'_, State>> {
        let state = lock(&self.state);
        match state.power {
            Power::On => Ok(state),
            Power::Off | Power::Discarding => Err(power_off_error()),
        }
    }

    fn open_tracked(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        // Always writable: `restore` must be able to undo changes.
        let file = RealDisk.open(path, true)?;
        let id = self.lock_if_powered()?.track(path, &file);
        Ok(Arc::new(FaultFile {
            id,
            file,
            state: self.state.clone(),
        }))
    }
}

impl Disk for FaultDisk {
    fn create(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        drop(self.lock_if_powered()?);
        drop(RealDisk.create(path)?);
        self.open_tracked(path)
    }

    fn open(&self, path: &Path, _writable: bool) -> io::Result<Arc<dyn DiskFile>> {
        drop(self.lock_if_powered()?);
        self.open_tracked(path)
    }

    fn open_direct(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        self.open(path, true)
    }

    fn delete(&self, path: &Path) -> io::Result<()> {
        let mut state = self.lock_if_powered()?;
        if let Some(id) = state.paths.remove(path) {
            state.files.remove(&id);
        }
        RealDisk.delete(path)
    }

    fn link(&self, from: &Path, to: &Path) -> io::Result<()> {
        drop(self.lock_if_powered()?);
        RealDisk.link(from, to)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let mut state = self.lock_if_powered()?;
        RealDisk.rename(from, to)?;
        if let Some(id) = state.paths.remove(from) {
            let replaced = state.paths.insert(to.to_owned(), id);
            replaced.and_then(|id| state.files.remove(&id));
        }
        Ok(())
    }

    fn sync_dir(&self, _path: &Path) -> io::Result<()> {
        self.lock_if_powered().map(drop)
    }
}

impl FaultFile {
    /// Applies a change and adds it to the journal, unless a fault prevents it.
    fn change(&self, call: IoKind, offset: u64, new: Vec<u8>, new_len: u64) -> io::Result<()> {
        let mut state = lock(&self.state);
        match state.power {
            Power::On => {}
            Power::Off => return Err(power_off_error()),
            Power::Discarding => return Ok(()),
        }
        let fault = state.take_due_fault(call);
        if fault == Some(Fault::DiskFull) {
            return Err(io::ErrorKind::StorageFull.into());
        }
        let old_len = self.file.size()?;
        let touched = if new.is_empty() {
            old_len.saturating_sub(new_len)
        } else {
            new.len() as u64
        };
        let mut old = vec![0; usize::try_from(touched).map_err(io::Error::other)?];
        let read = self.file.read_at(&mut old, offset)?;
        old.truncate(read);
        self.file.write_at(&new, offset)?;
        if self.file.size()? != new_len {
            self.file.truncate(new_len)?;
        }
        if let Some(tracked) = state.files.get_mut(&self.id) {
            tracked.unsynced.push(UnsyncedChange {
                offset,
                new,
                old,
                old_len,
                new_len,
            });
        }
        if fault.is_some() {
            state.power = Power::Off;
            return Err(power_off_error());
        }
        Ok(())
    }
}

impl DiskFile for FaultFile {
    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        let mut state = lock(&self.state);
        if state.power != Power::On {
            return Err(power_off_error());
        }
        let fault = state.take_due_fault(IoKind::Read);
        let read = self.file.read_at(buf, offset)?;
        match fault {
            Some(Fault::ShortRead) => Ok(read / 2),
            Some(Fault::FlippedRead) if read > 0 => {
                let bit = state.random_below(8 * read as u64);
                buf[(bit / 8) as usize] ^= 1 << (bit % 8);
                Ok(read)
            }
            Some(Fault::ReadError) => Err(rustix::io::Errno::IO.into()),
            _ => Ok(read),
        }
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        let len = self.file.size()?.max(offset + bytes.len() as u64);
        self.change(IoKind::Write, offset, bytes.to_owned(), len)
    }

    fn truncate(&self, len: u64) -> io::Result<()> {
        self.change(IoKind::Resize, len, Vec::new(), len)
    }

    fn allocate(&self, offset: u64, len: u64) -> io::Result<()> {
        let len = self.file.size()?.max(offset + len);
        self.change(IoKind::Resize, len, Vec::new(), len)
    }

    fn size(&self) -> io::Result<u64> {
        self.file.size()
    }

    fn sync(&self) -> io::Result<()> {
        let mut state = lock(&self.state);
        match state.power {
            Power::On => {}
            // While unwinding, only destructors run, and an error would make them panic again.
            Power::Off if std::thread::panicking() => return Ok(()),
            Power::Off => return Err(power_off_error()),
            Power::Discarding => return Ok(()),
        }
        match state.take_due_fault(IoKind::Sync) {
            Some(Fault::PowerCut) => {
                state.power = Power::Off;
                return Err(power_off_error());
            }
            Some(_) => return Err(io::Error::other("simulated sync failure")),
            None => {}
        }
        if !state.ignores_syncs
            && let Some(tracked) = state.files.get_mut(&self.id)
        {
            tracked.unsynced.clear();
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn write_synced_and_unsynced(disk: &FaultDisk, path: &Path) {
        let file = disk.create(path).unwrap();
        file.write_at(&[1; 2_000], 0).unwrap();
        file.sync().unwrap();
        file.write_at(&[2; 3_000], 1_000).unwrap();
        file.truncate(3_500).unwrap();
    }

    #[test]
    fn power_cut_damages_only_unsynced_data() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("file");
        let mut outcomes = std::collections::BTreeSet::new();
        for seed in 0..200 {
            let disk = FaultDisk::new(seed);
            write_synced_and_unsynced(&disk, &path);
            disk.cut_power();
            assert!(disk.open(&path, true).is_err());
            disk.restore().unwrap();
            let bytes = std::fs::read(&path).unwrap();
            assert!(bytes.len() >= 2_000 && bytes.len() <= 4_000);
            assert_eq!(bytes[..1_000], [1; 1_000]);
            for (n, byte) in bytes.iter().enumerate().skip(1_000) {
                let possible: &[u8] = if n < 2_000 { &[1, 2] } else { &[0, 2] };
                assert!(possible.contains(byte), "{byte} at {n}");
            }
            outcomes.insert(bytes);
            std::fs::remove_file(&path).unwrap();
        }
        assert!(outcomes.len() > 20, "{} outcomes", outcomes.len());
    }

    #[test]
    fn armed_faults_are_injected_once() {
        let dir = tempfile::tempdir().unwrap();
        let disk = FaultDisk::new(1);
        let file = disk.create(&dir.path().join("file")).unwrap();
        file.write_at(&[7; 100], 0).unwrap();
        let mut buf = [0; 100];
        disk.arm(Fault::ShortRead, 1);
        assert_eq!(file.read_at(&mut buf, 0).unwrap(), 100);
        assert_eq!(file.read_at(&mut buf, 0).unwrap(), 50);
        disk.arm(Fault::FlippedRead, 0);
        assert_eq!(file.read_at(&mut buf, 0).unwrap(), 100);
        assert_eq!(buf.iter().filter(|byte| **byte != 7).count(), 1);
        disk.arm(Fault::DiskFull, 0);
        let error = file.write_at(&[8; 100], 0).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::StorageFull);
        disk.arm(Fault::SyncError, 0);
        assert!(file.sync().is_err());
        file.sync().unwrap();
        assert_eq!((disk.injected_count(), disk.disarm()), (4, false));
        file.read_at(&mut buf, 0).unwrap();
        assert_eq!(buf, [7; 100]);
    }
}
