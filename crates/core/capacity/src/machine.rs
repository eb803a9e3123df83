//! Reads the memory limit and the resident size of this process from the operating system.

use std::sync::{Mutex, PoisonError};

use sysinfo::{Pid, Process, ProcessRefreshKind, ProcessesToUpdate, System};

use crate::ResidentProbe;

fn this_process(system: &mut System) -> Option<&Process> {
    let pid = Pid::from_u32(std::process::id());
    let memory = ProcessRefreshKind::nothing().without_tasks().with_memory();
    system.refresh_processes_specifics(ProcessesToUpdate::Some(&[pid]), false, memory);
    system.process(pid)
}

/// The machine's memory, or the lowest limit of the cgroups that contain this process. `None` if both are unknown.
pub fn available_memory() -> Option<u64> {
    let mut system = System::new().ok()?;
    system.refresh_memory();
    let machine = system.total_memory();
    let cgroup = this_process(&mut system).and_then(Process::cgroup_limits);
    let limits = [Some(machine), cgroup.map(|limits| limits.total_memory)];
    limits
        .into_iter()
        .flatten()
        .filter(|bytes| *bytes > 0)
        .min()
}

/// Returns a probe of this process's resident size, which reports 0 if the size is unknown.
pub fn resident_probe() -> ResidentProbe {
    let system = Mutex::new(System::new().ok());
    Box::new(move || {
        let mut system = system.lock().unwrap_or_else(PoisonError::into_inner);
        system
            .as_mut()
            .and_then(this_process)
            .map_or(0, Process::memory)
    })
}
