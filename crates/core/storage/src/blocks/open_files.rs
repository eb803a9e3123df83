//! A bounded cache of open segment files, so that the number of descriptors does not grow with the stored data.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};

use crate::disk::{Disk, DiskFile};

/// An LRU cache of read-only file handles. A handle is never closed while it is being read.
pub(super) struct OpenFiles {
    disk: Arc<dyn Disk>,
    capacity: usize,
    state: Mutex<State>,
    released: Condvar,
}

#[derive(Default)]
struct State {
    files: BTreeMap<PathBuf, Entry>,
    lru_clock: u64,
}

struct Entry {
    file: Arc<dyn DiskFile>,
    readers: usize,
    last_use: u64,
}

impl State {
    /// Closes the least recently used idle file. Returns false if every file is being read.
    fn evict(&mut self) -> bool {
        let idle = self.files.iter().filter(|(_, entry)| entry.readers == 0);
        let oldest = idle.min_by_key(|(_, entry)| entry.last_use);
        let path = oldest.map(|(path, _)| path.clone());
        path.is_some_and(|path| self.files.remove(&path).is_some())
    }
}

impl OpenFiles {
    pub(super) fn new(disk: Arc<dyn Disk>, capacity: usize) -> Arc<Self> {
        Arc::new(Self {
            disk,
            capacity: capacity.max(1),
            state: Mutex::default(),
            released: Condvar::new(),
        })
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Calls `read` with the open file. Blocks the thread while all handles are in use, so `read` must not open another
    /// file through this cache, or it could deadlock.
    pub(super) fn with<T>(
        &self,
        path: &Path,
        read: impl FnOnce(&dyn DiskFile) -> io::Result<T>,
    ) -> io::Result<T> {
        let file = self.acquire(path)?;
        let result = read(&*file);
        drop(file);
        if let Some(entry) = self.lock().files.get_mut(path) {
            entry.readers -= 1;
        }
        self.released.notify_all();
        result
    }

    fn acquire(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        let mut state = self.lock();
        loop {
            state.lru_clock += 1;
            let last_use = state.lru_clock;
            if let Some(entry) = state.files.get_mut(path) {
                entry.readers += 1;
                entry.last_use = last_use;
                return Ok(entry.file.clone());
            }
            if state.files.len() >= self.capacity && !state.evict() {
                let waited = self.released.wait(state);
                state = waited.unwrap_or_else(PoisonError::into_inner);
                continue;
            }
            match self.disk.open(path, false) {
                Ok(file) => {
                    let entry = Entry {
                        file,
                        readers: 0,
                        last_use,
                    };
                    state.files.insert(path.to_owned(), entry);
                }
                Err(error) if levada_descriptors::is_exhausted(&error) && state.evict() => {}
                Err(error) => return Err(error),
            }
        }
    }

    /// Closes a file that has no more readers. The disk space of a deleted file is freed only once it is closed.
    pub(super) fn close(&self, path: &Path) {
        let entry = self.lock().files.remove(path);
        drop(entry);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::RealDisk;

    #[test]
    fn open_file_count_stays_within_capacity_under_concurrent_reads() {
        let dir = tempfile::tempdir().unwrap();
        let path = |n: u8| dir.path().join(n.to_string());
        for n in 0..16 {
            std::fs::write(path(n), [n]).unwrap();
        }
        let files = OpenFiles::new(Arc::new(RealDisk), 2);
        let read = |n| {
            let mut byte = [0];
            let read = |file: &dyn DiskFile| {
                assert!(files.lock().files.len() <= 2);
                file.read_at(&mut byte, 0)
            };
            files.with(&path(n), read).unwrap();
            assert_eq!(byte, [n]);
        };
        std::thread::scope(|scope| {
            for first in 0..8 {
                scope.spawn(move || (first..200).for_each(|n| read(n % 16)));
            }
        });
    }
}
