//! Measures the memory of each child's process group, and of the descendants that have left it. One scan of `/proc`
//! serves all slots, a few times a second while functions run.

use std::collections::HashSet;
use std::fs;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Instant;

use rustix::process::{Pid, Signal, kill_process};
use tokio::sync::Notify;
use tokio::time::sleep;

use crate::limits::{MEMORY_SAMPLE_INTERVAL, MEMORY_SAMPLE_TIME_DIVISOR};

const MB: u64 = 1024 * 1024;
/// An idle child is sampled in one of this many rounds, because its processes can keep running.
const IDLE_ROUNDS: u64 = 16;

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
                Some(Stat::parse(&String::from_utf8_lossy(&stat))?.pages)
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
        let mut round = 0_u64;
        loop {
            sleep(pause).await;
            round += 1;
            let started = Instant::now();
            let running: Vec<_> = {
                let all = self.watched.lock().unwrap_or_else(PoisonError::into_inner);
                let alive = all.iter().filter_map(Weak::upgrade);
                alive
                    .filter(|one| one.needs_sample() || round.is_multiple_of(IDLE_ROUNDS))
                    .collect()
            };
            if running.is_empty() {
                continue;
            }
            let processes = tokio::task::spawn_blocking(all_processes)
                .await
                .unwrap_or_default();
            for one in running {
                let family = family_of(one.group, &processes);
                let bytes = family.iter().map(|process| process.pages).sum::<u64>() * page_bytes();
                if bytes > one.bytes_max {
                    // The child kills its group.
                    let escaped = family.iter().filter(|process| process.group != one.group);
                    for pid in escaped.filter_map(|process| Pid::from_raw(process.pid)) {
                        let _ = kill_process(pid, Signal::KILL);
                    }
                }
                one.seen(bytes);
            }
            pause = MEMORY_SAMPLE_INTERVAL.max(started.elapsed() * MEMORY_SAMPLE_TIME_DIVISOR);
        }
    }
}

/// Empty where there is no `/proc`: then memory has no bound.
fn all_processes() -> Vec<Stat> {
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    let processes = entries.filter(|entry| {
        entry
            .file_name()
            .as_encoded_bytes()
            .first()
            .is_some_and(u8::is_ascii_digit)
    });
    // One that has ended meanwhile has no memory.
    processes
        .filter_map(|entry| {
            Stat::parse(&String::from_utf8_lossy(
                &fs::read(entry.path().join("stat")).ok()?,
            ))
        })
        .collect()
}

/// The members of a process group, and their descendants in other groups.
fn family_of(group: i32, processes: &[Stat]) -> Vec<Stat> {
    let (mut family, mut others): (Vec<Stat>, Vec<_>) =
        processes.iter().partition(|process| process.group == group);
    let mut searched = 0;
    while searched < family.len() {
        let parents: HashSet<_> = family[searched..]
            .iter()
            .map(|process| process.pid)
            .collect();
        searched = family.len();
        family.extend(others.extract_if(.., |process| parents.contains(&process.parent)));
    }
    family
}

fn page_bytes() -> u64 {
    u64::try_from(rustix::param::page_size()).unwrap_or_default()
}

/// Fields of `/proc/PID/stat`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Stat {
    pid: i32,
    parent: i32,
    group: i32,
    /// The resident size.
    pages: u64,
}

impl Stat {
    fn parse(line: &str) -> Option<Self> {
        // The name, which is the second field, may have any character.
        let mut fields = line.rsplit_once(')')?.1.split_ascii_whitespace();
        Some(Self {
            pid: line.split_once(' ')?.0.parse().ok()?,
            parent: fields.nth(1)?.parse().ok()?,
            group: fields.next()?.parse().ok()?,
            pages: fields.nth(18)?.parse().ok()?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::process::Process;

    #[test]
    fn stat_is_parsed_with_any_process_name() {
        let stat = "77 (a) b (c) S 1 76 75 0 -1 4194304 100 0 0 0 1 2 0 0 20 0 1 0 300 4096000 512 184467 1 1 0";
        assert_eq!(
            Stat::parse(stat),
            Some(Stat {
                pid: 77,
                parent: 1,
                group: 76,
                pages: 512
            })
        );
        assert_eq!(Stat::parse("77 (a"), None);
    }

    #[tokio::test]
    async fn a_descendant_in_another_session_counts_against_the_limit_and_is_killed() {
        let script = "setsid python3 -c 'import time; held = b\"x\" * (200 << 20); time.sleep(600)'; exit $?";
        let (mut process, _output) =
            Process::start(&["sh", "-c", script].map(Into::into), [], None).unwrap();
        let memory = Arc::new(Memory::default());
        let watch = memory.watch(process.group(), 128);
        watch.start_invocation();
        let sampler = tokio::spawn(memory.run_sampler());
        watch.over().await;
        assert!(watch.peak_mb() > 128);
        assert_eq!(process.ended().await.unwrap().code(), Some(128 + 9));
        sampler.abort();
    }
}
