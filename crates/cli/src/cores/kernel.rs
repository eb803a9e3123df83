//! What Linux knows of the cores, and is told of them. Other systems name none.

use std::time::Duration;

#[cfg(target_os = "linux")]
use rustix::thread::{CpuSet, sched_getaffinity, sched_setaffinity};

/// The unit of `/proc/stat`.
const TICK_MS: u64 = 10;

/// The cores that the process may use now: those of its main thread, which is no worker.
#[cfg(target_os = "linux")]
pub(super) fn allowed() -> Vec<usize> {
    let set = sched_getaffinity(Some(rustix::process::getpid())).unwrap_or_default();
    (0..CpuSet::MAX_CPU)
        .filter(|core| set.is_set(*core))
        .collect()
}

#[cfg(not(target_os = "linux"))]
pub(super) fn allowed() -> Vec<usize> {
    Vec::new()
}

/// Has the calling thread run on these of the [`allowed`] cores.
#[cfg(target_os = "linux")]
pub(super) fn run_on(cores: &[usize]) {
    let mut set = CpuSet::new();
    for core in cores {
        set.set(*core);
    }
    // Where the kernel refuses, the thread runs where it did.
    let _ = sched_setaffinity(None, &set);
}

#[cfg(not(target_os = "linux"))]
pub(super) fn run_on(_cores: &[usize]) {}

/// For how long a core has had nothing to run since the machine's start.
pub(super) fn idle_time(core: usize) -> Option<Duration> {
    idle_time_in(&std::fs::read_to_string("/proc/stat").ok()?, core)
}

fn idle_time_in(stat: &str, core: usize) -> Option<Duration> {
    let name = format!("cpu{core} ");
    let row = stat.lines().find_map(|row| row.strip_prefix(&name))?;
    // After user, nice and system come idle, and idle while a thread waits for the disk.
    let mut ticks = row.split(' ').skip(3).map(str::parse::<u64>);
    let idle = ticks.next()?.ok()?.checked_add(ticks.next()?.ok()?)?;
    idle.checked_mul(TICK_MS).map(Duration::from_millis)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_core_that_waits_for_the_disk_is_idle() {
        let stat = "cpu  9 9 9 900 90 0\ncpu10 1 2 3 400 50 6\ncpu1 1 2 3 40 5 6\ncpu2 1 2 3\n";
        assert_eq!(idle_time_in(stat, 1), Some(Duration::from_millis(450)));
        assert_eq!(idle_time_in(stat, 2), None);
        assert_eq!(idle_time_in(stat, 0), None);
        for core in allowed() {
            assert!(idle_time(core).is_some(), "{core}");
        }
    }
}
