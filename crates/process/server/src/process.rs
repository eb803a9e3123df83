//! Process metrics from `/proc`. They are missing on other platforms.

use std::fs;
use std::sync::LazyLock;

use levada_descriptors::Budget;
use levada_gateway::limits::{CONNECTIONS_MAX, connections_max};
use rustix::process::{Resource, getrlimit, setrlimit};

/// The metrics of this process.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct Process {
    /// Resident memory, in bytes.
    pub(crate) resident_bytes: Option<u64>,
    /// CPU time since its start, in seconds.
    pub(crate) cpu_seconds: Option<f64>,
    /// Open files and sockets.
    pub(crate) open_files: Option<u64>,
    /// The limit on open files, or `None` if there is none.
    pub(crate) open_files_max: Option<u64>,
    /// When it started, in seconds since the epoch.
    pub(crate) started_at_seconds: Option<f64>,
}

/// The ticks per second in `/proc/self/stat`. Linux uses this value on all supported architectures.
const TICKS_PER_SECOND: f64 = 100.0;

/// Read only once, because it is relative to the boot time, which changes whenever the clock is set.
static STARTED_AT_SECONDS: LazyLock<Option<f64>> = LazyLock::new(|| {
    let machine = fs::read_to_string("/proc/stat").ok()?;
    let process = fs::read_to_string("/proc/self/stat").ok()?;
    started_at_seconds(&machine, &process)
});

impl Process {
    /// Reads the current metrics.
    pub(crate) fn read() -> Self {
        Self {
            resident_bytes: fs::read_to_string("/proc/self/status")
                .ok()
                .as_deref()
                .and_then(resident_bytes),
            cpu_seconds: fs::read_to_string("/proc/self/stat")
                .ok()
                .as_deref()
                .and_then(cpu_seconds),
            open_files: fs::read_dir("/proc/self/fd")
                .ok()
                .map(|entries| entries.count() as u64),
            open_files_max: getrlimit(Resource::Nofile).current,
            started_at_seconds: *STARTED_AT_SECONDS,
        }
    }
}

/// From `/proc/self/status`: `VmRSS:      5432 kB`.
fn resident_bytes(status: &str) -> Option<u64> {
    let line = status
        .lines()
        .find_map(|line| line.strip_prefix("VmRSS:"))?;
    let kib: u64 = line.trim().strip_suffix("kB")?.trim().parse().ok()?;
    Some(kib * 1024)
}

/// From `/proc/self/stat`: user and system time are the 12th and 13th field after the name in brackets.
fn cpu_seconds(stat: &str) -> Option<f64> {
    Some(ticks_as_seconds(stat, 11)? + ticks_as_seconds(stat, 12)?)
}

/// Adds the boot time from `/proc/stat` and the process's start time after boot from `/proc/self/stat`, which is the
/// 20th field after the name.
fn started_at_seconds(machine: &str, process: &str) -> Option<f64> {
    let machine = machine
        .lines()
        .find_map(|line| line.strip_prefix("btime "))?;
    Some(machine.trim().parse::<f64>().ok()? + ticks_as_seconds(process, 19)?)
}

/// Reads a time in `/proc/self/stat`. `skipped` is the number of fields between the name and that time.
fn ticks_as_seconds(stat: &str, skipped: usize) -> Option<f64> {
    let (_, rest) = stat.rsplit_once(')')?;
    let ticks: f64 = rest.split_ascii_whitespace().nth(skipped)?.parse().ok()?;
    Some(ticks / TICKS_PER_SECOND)
}

/// macOS rejects a higher limit on open files, regardless of the maximum that it reports (`OPEN_MAX`).
const MACOS_OPEN_FILES_MAX: u64 = 10_240;

/// Raises the limit on open files to its maximum, because every connection needs a descriptor.
pub(crate) fn raise_file_limit() {
    let mut limit = getrlimit(Resource::Nofile);
    limit.current = limit.maximum;
    if cfg!(target_os = "macos") {
        let max = limit.maximum.unwrap_or(MACOS_OPEN_FILES_MAX);
        limit.current = Some(max.min(MACOS_OPEN_FILES_MAX));
    }
    if let Err(e) = setrlimit(Resource::Nofile, limit) {
        tracing::warn!(error = %e, "failed to raise the open file limit");
    }
    let open_files = Budget::current().limit;
    if connections_max() < CONNECTIONS_MAX {
        tracing::info!(
            open_files,
            connections = connections_max(),
            "the limit on open files reduces the limit on client connections; raise it with LimitNOFILE or `ulimit -n`"
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn metrics_are_read_from_proc() {
        assert_eq!(
            resident_bytes("Name:\tx\nVmRSS:\t    5432 kB\n"),
            Some(5_562_368)
        );
        let stat = "1 (a) b) S 1 2 3 4 5 6 7 8 9 10 250 50 0 0";
        assert_eq!(cpu_seconds(stat), Some(3.0));
        let stat = "1 (a) S 1 2 3 4 5 6 7 8 9 10 250 50 0 0 20 0 9 0 1250 0";
        let machine = "cpu  1 2\nbtime 1700000000\nprocesses 5\n";
        assert_eq!(started_at_seconds(machine, stat), Some(1_700_000_012.5));
        assert_eq!((resident_bytes(""), cpu_seconds("")), (None, None));
    }
}
