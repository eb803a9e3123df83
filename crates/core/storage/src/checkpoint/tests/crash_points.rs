//! Interrupts every change to the disk during a migration, a start, checkpoints and reclamation.

use super::*;
use crate::disk::DiskFile;
use crate::fault::FaultDisk;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Interruption {
    /// The call fails without an effect, and the store continues.
    Error,
    /// The call takes effect but reports an error, and the store continues.
    ErrorAfterEffect,
    /// The process ends. The power fails only after the next start.
    Kill,
    /// Unsynced data is lost or torn, and so are unsynced new files. Renames and deletions survive.
    PowerCutLosingFiles,
    /// Unsynced data is lost or torn, and so are unsynced renames. New files and deletions survive.
    PowerCutLosingRenames,
}

/// Adds counted calls and unsynced directory entries to a [`FaultDisk`].
#[derive(Clone)]
struct CrashDisk(Arc<Mutex<State>>);

struct State {
    disk: Arc<FaultDisk>,
    interruption: Interruption,
    /// The number of calls before the interrupted one.
    calls_left: i64,
    unsynced_files: Vec<PathBuf>,
    /// The destination of each rename, with its previous contents.
    unsynced_renames: Vec<(PathBuf, Option<Vec<u8>>)>,
}

impl CrashDisk {
    fn call<T>(&self, call: impl FnOnce(&mut State) -> io::Result<T>) -> io::Result<T> {
        let mut state = lock(&self.0);
        state.calls_left -= 1;
        match (state.calls_left, state.interruption) {
            (0.., _) | (..=-2, Interruption::Error | Interruption::ErrorAfterEffect) => {
                return call(&mut state);
            }
            (-1, Interruption::ErrorAfterEffect) => drop(call(&mut state)),
            _ => {}
        }
        Err(io::Error::other("interrupted"))
    }

    fn cut_power(&self, loses_renames: bool) {
        let mut state = lock(&self.0);
        state.disk.restore().unwrap();
        let (files, renames) = (
            std::mem::take(&mut state.unsynced_files),
            std::mem::take(&mut state.unsynced_renames),
        );
        let undone = if loses_renames {
            renames
        } else {
            files.into_iter().map(|path| (path, None)).collect()
        };
        for (path, contents) in undone.into_iter().rev() {
            match contents {
                Some(contents) => std::fs::write(path, contents).unwrap(),
                None => drop(std::fs::remove_file(path)),
            }
        }
    }

    fn open_store(&self, dir: &Path) -> Result<CheckpointStore, CheckpointError> {
        CheckpointStore::open(
            dir,
            CheckpointOptions {
                disk: Arc::new(self.clone()),
                ..CheckpointOptions::default()
            },
        )
    }
}

impl Disk for CrashDisk {
    fn create(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        let file = self.call(|state| {
            state.unsynced_files.push(path.to_owned());
            state.disk.create(path)
        })?;
        Ok(Arc::new(CrashFile(self.clone(), file)))
    }

    fn open(&self, path: &Path, writable: bool) -> io::Result<Arc<dyn DiskFile>> {
        assert!(!writable, "files are immutable");
        RealDisk.open(path, false)
    }

    fn open_direct(&self, _: &Path) -> io::Result<Arc<dyn DiskFile>> {
        Err(io::ErrorKind::Unsupported.into())
    }

    fn delete(&self, path: &Path) -> io::Result<()> {
        self.call(|state| state.disk.delete(path))
    }

    fn link(&self, _: &Path, _: &Path) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.call(|state| {
            state
                .unsynced_renames
                .push((to.to_owned(), std::fs::read(to).ok()));
            state.disk.rename(from, to)
        })
    }

    fn sync_dir(&self, path: &Path) -> io::Result<()> {
        self.call(|state| {
            state
                .unsynced_files
                .retain(|file| file.parent() != Some(path));
            state
                .unsynced_renames
                .retain(|(file, _)| file.parent() != Some(path));
            Ok(())
        })
    }
}

struct CrashFile(CrashDisk, Arc<dyn DiskFile>);

impl DiskFile for CrashFile {
    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        self.1.read_at(buf, offset)
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        self.0.call(|_| self.1.write_at(bytes, offset))
    }

    fn truncate(&self, _: u64) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    fn allocate(&self, _: u64, _: u64) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    fn size(&self) -> io::Result<u64> {
        self.1.size()
    }

    fn sync(&self) -> io::Result<()> {
        self.0.call(|_| self.1.sync())
    }
}

/// The changes of checkpoints 1 to 3. Each row is a page, and the second checkpoint makes reclamation due.
fn steps() -> [Changes; 3] {
    let rows = |numbers: std::ops::Range<u64>, version| {
        numbers.map(|number| row(number, version, 30_000)).collect()
    };
    [
        Changes::new(rows(0..5, 0), Vec::new()),
        edit(rows(1..2, 1), 2..5),
        edit(rows(9..10, 2), []),
    ]
}

/// Runs until the first error, and returns the index of the last checkpoint that is known to be durable.
fn run(disk: &CrashDisk, dir: &Path, continues: bool) -> u64 {
    let Ok(store) = disk.open_store(dir) else {
        return 1;
    };
    let [_, second, third] = steps();
    let is_saved = store.save(P, meta(2), &second, u64::MAX).is_ok();
    let is_reclaimed = store
        .reclaim(u64::MAX)
        .inspect(|has_moved| assert_eq!(*has_moved, is_saved))
        .is_ok();
    if !(continues || is_saved && is_reclaimed) {
        return 1 + u64::from(is_saved);
    }
    // Like a replica, retain the changes of a failed checkpoint.
    let changes = if is_saved { third } else { second.then(&third) };
    match store.save(P, meta(3), &changes, u64::MAX) {
        Ok(_) => 3,
        Err(_) => 1 + u64::from(is_saved),
    }
}

fn assert_whole(store: &CheckpointStore, durable: u64, context: &str) {
    let (index, rows) = load(store).unwrap_or_else(|error| panic!("{context}: {error}"));
    assert!(
        index >= durable,
        "{context}: checkpoint {index}, but {durable} was durable"
    );
    let expected = steps()[..index as usize]
        .iter()
        .fold(Vec::new(), |rows, changes| changes.apply(&rows));
    assert!(
        rows == expected,
        "{context}: wrong rows in checkpoint {index}"
    );
}

fn interrupt_every_call(interruption: Interruption) {
    let old_store = tempfile::tempdir().unwrap();
    migration::write_old_store(
        old_store.path(),
        CheckpointOptions::default(),
        1,
        &steps()[0],
    );
    for calls_left in 0.. {
        let dir = tempfile::tempdir().unwrap();
        crate::offline::copy_dir(old_store.path(), dir.path()).unwrap();
        let disk = CrashDisk(Arc::new(Mutex::new(State {
            disk: FaultDisk::new(calls_left as u64),
            interruption,
            calls_left,
            unsynced_files: Vec::new(),
            unsynced_renames: Vec::new(),
        })));
        let continues = matches!(
            interruption,
            Interruption::Error | Interruption::ErrorAfterEffect
        );
        let durable = run(&disk, dir.path(), continues);
        let was_interrupted = std::mem::replace(&mut lock(&disk.0).calls_left, i64::MAX) < 0;
        let context = format!("{interruption:?} at call {calls_left}");
        if interruption == Interruption::Kill {
            assert_whole(&disk.open_store(dir.path()).unwrap(), durable, &context);
        }
        disk.cut_power(interruption != Interruption::PowerCutLosingFiles);
        let store = disk.open_store(dir.path()).unwrap();
        assert_whole(&store, durable, &context);
        let page_files = files(dir.path())
            .iter()
            .filter(|path| path.extension().unwrap() == "pages")
            .count();
        assert_eq!(
            page_files,
            store.base(P).files.len(),
            "{context}: unused files remain"
        );
        if !was_interrupted {
            return assert!(calls_left > 40, "only {calls_left} calls");
        }
    }
}

#[test]
fn any_call_may_fail() {
    interrupt_every_call(Interruption::Error);
    interrupt_every_call(Interruption::ErrorAfterEffect);
}

#[test]
fn process_may_be_killed_at_any_call() {
    interrupt_every_call(Interruption::Kill);
}

#[test]
fn power_may_fail_at_any_call() {
    interrupt_every_call(Interruption::PowerCutLosingFiles);
    interrupt_every_call(Interruption::PowerCutLosingRenames);
}
