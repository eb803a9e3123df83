//! A process's resource usage from /proc: CPU time, memory and disk I/O.

/// The kernel reports process times to programs in hundredths of a second, whatever its own tick is.
const TICKS_PER_S: f64 = 100.0;

/// The user and system CPU seconds that the processes have used. A process that has exited counts as zero.
pub(crate) fn cpu_s(pids: &[u32]) -> f64 {
    pids.iter()
        .filter_map(|pid| read(*pid, "stat"))
        .filter_map(|stat| ticks(&stat))
        .sum::<f64>()
        / TICKS_PER_S
}

/// Sums fields 14 and 15 of /proc/PID/stat. The second field, a name in parentheses, may contain any character.
fn ticks(stat: &str) -> Option<f64> {
    let (_, fields) = stat.rsplit_once(')')?;
    let mut fields = fields.split_whitespace().skip(11);
    Some(fields.next()?.parse::<f64>().ok()? + fields.next()?.parse::<f64>().ok()?)
}

/// The steal time since boot: CPU seconds for which the hypervisor did not run this virtual machine.
pub(crate) fn stolen_s() -> Option<f64> {
    let stat = std::fs::read_to_string("/proc/stat").ok()?;
    Some(stolen_ticks(&stat)? / TICKS_PER_S)
}

/// The eighth number of /proc/stat.
fn stolen_ticks(stat: &str) -> Option<f64> {
    stat.lines().next()?.split_whitespace().nth(8)?.parse().ok()
}

/// Resident memory now, in MiB.
pub(crate) fn resident_mib(pid: u32) -> f64 {
    memory_mib(pid, "VmRSS:")
}

/// The peak resident memory of the process, in MiB.
pub(crate) fn resident_max_mib(pid: u32) -> f64 {
    memory_mib(pid, "VmHWM:")
}

/// The bytes that the process has read from disk, excluding page cache hits.
pub(crate) fn disk_read_bytes(pid: u32) -> u64 {
    io_counter(pid, "read_bytes: ")
}

/// Bytes that the processes have written to files.
pub(crate) fn disk_written_bytes(pids: &[u32]) -> u64 {
    pids.iter()
        .map(|pid| io_counter(*pid, "write_bytes: "))
        .sum()
}

fn io_counter(pid: u32, prefix: &str) -> u64 {
    let io = read(pid, "io").unwrap_or_default();
    io.lines()
        .find_map(|line| line.strip_prefix(prefix)?.parse().ok())
        .unwrap_or(0)
}

fn memory_mib(pid: u32, field: &str) -> f64 {
    let kib = read(pid, "status").and_then(|status| {
        let line = status.lines().find_map(|line| line.strip_prefix(field))?;
        line.split_whitespace().next()?.parse::<f64>().ok()
    });
    kib.unwrap_or(f64::NAN) / 1024.0
}

fn read(pid: u32, file: &str) -> Option<String> {
    std::fs::read_to_string(format!("/proc/{pid}/{file}")).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_with_parentheses_does_not_shift_the_fields() {
        let stat = "7 (a) b (c) S 1 1 1 0 -1 4194304 100 0 0 0 250 50 0 0 20 0 1 0 9";
        assert_eq!(ticks(stat), Some(300.0));
        assert_eq!(ticks("7 (cut off) S 1"), None);
    }

    #[test]
    fn steal_time_is_the_total_of_all_cores() {
        let stat = "cpu  10 20 30 40 50 60 70 80 0 0\ncpu0 1 2 3 4 5 6 7 8 0 0\n";
        assert_eq!(stolen_ticks(stat), Some(80.0));
        assert_eq!(stolen_ticks("cpu  10 20 30 40\ncpu0 1 2 3 4\n"), None);
    }

    #[test]
    fn resident_memory_of_this_process_is_positive() {
        let pid = std::process::id();
        assert!(resident_mib(pid) > 0.5 && resident_max_mib(pid) >= resident_mib(pid) * 0.5);
        assert_eq!(cpu_s(&[u32::MAX]), 0.0);
    }
}
