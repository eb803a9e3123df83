//! Measures the memory of each child's process group. One scan of `/proc` serves all slots, a few times a second while
//! functions run.

use std::collections::HashMap;
use std::fs;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Instant;

use tokio::sync::Notify;
use tokio::time::sleep;

use crate::limits::{MEMORY_SAMPLE_INTERVAL, MEMORY_SAMPLE_TIME_DIVISOR};

const MB: u64 = 1024 * 1024;

/// The memory of one child.
#[derive(Debug)]
pub(crate) struct MemoryWatch {
    group: i32,
    bytes_max: u64,
    /// The highest sample.
    peak_bytes: AtomicU64,
    /// Whether an invocation is running.
    runs: AtomicBool,
    /// Whether an invocation has run since the last sample.
    has_run: AtomicBool,
    is_over: Notify,
}

impl MemoryWatch {
    /// Samples only the child itself, in case its first invocations end before the next scan.
    pub(crate) fn sample_once(&self) {
        // In a sandbox, the runtime is a grandchild.
        let first_child = |pid: &i32| {
            fs::read_to_string(format!("/proc/{pid}/task/{pid}/children"))
                .ok()?
                .split(' ')
                .next()?
                .parse()
                .ok()
        };
        let pages = std::iter::successors(Some(self.group), first_child)
            .take(3)
            .filter_map(|pid| {
                let stat = fs::read(format!("/proc/{pid}/stat")).ok()?;
                Some(group_and_pages(&String::from_utf8_lossy(&stat))?.1)
            });
        self.seen(pages.sum::<u64>() * page_bytes());
    }

    /// Marks the start of an invocation.
    pub(crate) fn start_invocation(&self) {
        self.runs.store(true, Ordering::Relaxed);
        self.has_run.store(true, Ordering::Relaxed);
    }

    /// Marks the end of an invocation.
    pub(crate) fn end(&self) {
        self.runs.store(false, Ordering::Relaxed);
    }

    fn needs_sample(&self) -> bool {
        self.has_run.swap(false, Ordering::Relaxed) || self.runs.load(Ordering::Relaxed)
    }

    /// Returns when the child exceeds its limit.
    pub(crate) async fn over(&self) {
        self.is_over.notified().await;
    }

    /// The peak memory in MB, rounded up.
    pub(crate) fn peak_mb(&self) -> u64 {
        self.peak_bytes.load(Ordering::Relaxed).div_ceil(MB)
    }

    fn seen(&self, bytes: u64) {
        self.peak_bytes.fetch_max(bytes, Ordering::Relaxed);
        if bytes > self.bytes_max {
            self.is_over.notify_one();
        }
    }
}

/// The memory of all children.
#[derive(Debug, Default)]
pub(crate) struct Memory {
    watched: Mutex<Vec<Weak<MemoryWatch>>>,
}

impl Memory {
    /// Watches a process group until the returned handle is dropped.
    pub(crate) fn watch(&self, group: i32, mb_max: u64) -> Arc<MemoryWatch> {
        let watched = Arc::new(MemoryWatch {
            group,
            bytes_max: mb_max.saturating_mul(MB),
            peak_bytes: AtomicU64::new(0),
            runs: AtomicBool::new(false),
            has_run: AtomicBool::new(false),
            is_over: Notify::new(),
        });
        let mut all = self.watched.lock().unwrap_or_else(PoisonError::into_inner);
        all.retain(|one| one.strong_count() > 0);
        all.push(Arc::downgrade(&watched));
        watched
    }

    /// Samples all watched groups periodically.
    pub(crate) async fn run_sampler(self: Arc<Self>) {
        let mut pause = MEMORY_SAMPLE_INTERVAL;
        loop {
            sleep(pause).await;
            let started = Instant::now();
            let running: Vec<_> = {
                let all = self.watched.lock().unwrap_or_else(PoisonError::into_inner);
                let alive = all.iter().filter_map(Weak::upgrade);
                alive.filter(|one| one.needs_sample()).collect()
            };
            if running.is_empty() {
                continue;
            }
            let resident = tokio::task::spawn_blocking(resident_by_group).await;
            let resident = resident.unwrap_or_default();
            for one in running {
                one.seen(resident.get(&one.group).copied().unwrap_or_default());
            }
            pause = MEMORY_SAMPLE_INTERVAL.max(started.elapsed() * MEMORY_SAMPLE_TIME_DIVISOR);
        }
    }
}

/// Resident bytes of each process group. Empty where there is no `/proc`: then memory has no bound.
fn resident_by_group() -> HashMap<i32, u64> {
    let page = page_bytes();
    let mut groups = HashMap::new();
    for entry in fs::read_dir("/proc").into_iter().flatten().flatten() {
        let name = entry.file_name();
        let is_process = name
            .as_encoded_bytes()
            .first()
            .is_some_and(u8::is_ascii_digit);
        if !is_process {
            continue;
        }
        // One that has ended meanwhile has no memory.
        let stat = fs::read(entry.path().join("stat")).unwrap_or_default();
        if let Some((group, pages)) = group_and_pages(&String::from_utf8_lossy(&stat)) {
            *groups.entry(group).or_default() += pages * page;
        }
    }
    groups
}

fn page_bytes() -> u64 {
    u64::try_from(rustix::param::page_size()).unwrap_or_default()
}

/// Process group and resident pages in a line of `/proc/PID/stat`. The name before them may have any character.
fn group_and_pages(stat: &str) -> Option<(i32, u64)> {
    let (_, fields) = stat.rsplit_once(')')?;
    // From the third field on.
    let mut fields = fields.split_ascii_whitespace();
    let group = fields.nth(2)?.parse().ok()?;
    let pages = fields.nth(18)?.parse().ok()?;
    Some((group, pages))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stat_is_parsed_with_any_process_name() {
        let stat = "77 (a) b (c) S 1 76 75 0 -1 4194304 100 0 0 0 1 2 0 0 20 0 1 0 300 4096000 512 184467 1 1 0";
        assert_eq!(group_and_pages(stat), Some((76, 512)));
        assert_eq!(group_and_pages("77 (a"), None);
    }

    #[test]
    fn own_process_group_has_resident_memory() {
        let group = rustix::process::getpgrp().as_raw_nonzero().get();
        assert!(resident_by_group()[&group] > MB);
    }

    #[tokio::test]
    async fn only_running_children_are_sampled_and_limited() {
        let memory = Arc::new(Memory::default());
        let group = rustix::process::getpgrp().as_raw_nonzero().get();
        let small = memory.watch(group, 0);
        let idle = memory.watch(group, 0);
        small.start_invocation();
        let looking = tokio::spawn(Arc::clone(&memory).run_sampler());
        small.over().await;
        assert!(small.peak_mb() > 0);
        assert_eq!(idle.peak_mb(), 0);
        looking.abort();
    }
}
