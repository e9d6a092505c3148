//! Resource statistics on systems without `/proc`.

use sysinfo::{MemoryRefreshKind, System};

/// The memory monitor calls this many times per second. On Windows, `sysinfo` would list all processes.
pub(crate) fn resident_bytes() -> Option<u64> {
    memory_stats::memory_stats().map(|stats| stats.physical_mem as u64)
}

pub(crate) fn total_memory() -> Option<u64> {
    let mut system = System::new().ok()?;
    system.refresh_memory_specifics(MemoryRefreshKind::nothing().with_ram());
    Some(system.total_memory()).filter(|bytes| *bytes > 0)
}
