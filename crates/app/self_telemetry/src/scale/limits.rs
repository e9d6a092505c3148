//! The resource limits of this process: those of its container, or else of the machine.

use crate::cgroup::Cgroup;

/// Memory and CPU.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Limits {
    /// Bytes.
    pub memory: u64,
    /// Cores, possibly fractional.
    pub cores: f64,
}

impl Limits {
    /// Returns the limit of the memory budget and the CPU limit, which defaults to the machine's cores.
    pub fn for_current_process() -> Self {
        let available = std::thread::available_parallelism().map_or(1, std::num::NonZero::get) as f64;
        let cores = Cgroup::of_process().cpu_limit().map_or(available, |quota| quota.min(available));

        Self { memory: memory::budget().limit() as u64, cores }
    }
}

/// Resident memory of this process in bytes.
pub fn resident_memory_bytes() -> u64 {
    platform::process::resident_bytes().unwrap_or(0)
}
