//! The resource limits of this process: those of its container, or else of the machine.

use std::path::Path;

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
        let cores = std::thread::available_parallelism().map_or(1, std::num::NonZero::get) as f64;
        Self::from_cgroup(
            Path::new("/sys/fs/cgroup"),
            Self { memory: memory::budget().limit() as u64, cores },
        )
    }

    /// Applies the CPU quota of cgroup v2 or v1. A container sees its own group as the root.
    fn from_cgroup(dir: &Path, machine: Self) -> Self {
        let read = |name: &str| std::fs::read_to_string(dir.join(name)).ok();
        let number = |name: &str| read(name)?.trim().parse::<f64>().ok();
        let quota = match read("cpu.max") {
            Some(text) => {
                let (quota, period) = text.trim().split_once(' ').unwrap_or_default();
                quota.parse::<f64>().ok().zip(period.parse::<f64>().ok())
            }
            None => number("cpu/cpu.cfs_quota_us").zip(number("cpu/cpu.cfs_period_us")),
        };
        let cores = quota
            .filter(|(quota, period)| *quota > 0.0 && *period > 0.0)
            .map(|(quota, period)| quota / period);
        Self { cores: cores.map_or(machine.cores, |cores| cores.min(machine.cores)), ..machine }
    }
}

/// Resident memory of this process in bytes.
pub fn resident_memory_bytes() -> u64 {
    platform::process::resident_bytes().unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    const MACHINE: Limits = Limits { memory: 8 << 30, cores: 4.0 };

    fn limits(files: &[(&str, &str)]) -> Limits {
        let dir = tempfile::tempdir().unwrap();
        for (name, text) in files {
            let path = dir.path().join(name);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, text).unwrap();
        }
        Limits::from_cgroup(dir.path(), MACHINE)
    }

    #[test]
    fn cgroup_limits_override_the_machine() {
        let half = Limits { cores: 0.5, ..MACHINE };
        assert_eq!(limits(&[("cpu.max", "50000 100000\n")]), half);
        let cgroup_v1 = [("cpu/cpu.cfs_quota_us", "50000\n"), ("cpu/cpu.cfs_period_us", "100000\n")];
        assert_eq!(limits(&cgroup_v1), half);
    }

    #[test]
    fn machine_limits_apply_without_cgroup_limits() {
        assert_eq!(limits(&[("cpu.max", "max 100000\n")]), MACHINE);
        let cgroup_v1 = [("cpu/cpu.cfs_quota_us", "-1\n")];
        assert_eq!(limits(&cgroup_v1), MACHINE);
        assert_eq!(limits(&[]), MACHINE);
    }
}
