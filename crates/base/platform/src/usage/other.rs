//! Resource statistics on systems without `/proc`.

use sysinfo::{MemoryRefreshKind, Process, ProcessRefreshKind, ProcessesToUpdate, System};

pub(crate) fn resident_bytes() -> Option<u64> {
    current_process(ProcessRefreshKind::nothing().with_memory(), Process::memory)
}

pub(crate) fn total_memory() -> Option<u64> {
    let mut system = System::new().ok()?;
    system.refresh_memory_specifics(MemoryRefreshKind::nothing().with_ram());
    Some(system.total_memory()).filter(|bytes| *bytes > 0)
}

#[cfg(windows)]
pub(crate) fn cpu_time() -> Option<std::time::Duration> {
    current_process(ProcessRefreshKind::nothing().with_cpu(), Process::accumulated_cpu_time)
        .map(std::time::Duration::from_millis)
}

/// Loads the statistics that `kind` selects for this process, and returns one of them.
fn current_process(kind: ProcessRefreshKind, read: fn(&Process) -> u64) -> Option<u64> {
    let pid = sysinfo::get_current_pid().ok()?;
    let mut system = System::new().ok()?;
    system.refresh_processes_specifics(ProcessesToUpdate::Some(&[pid]), false, kind);
    system.process(pid).map(read)
}
