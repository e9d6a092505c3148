//! Runs the collector under a memory limit that the kernel enforces.

use std::path::{Path, PathBuf};

use crate::{Collector, Launcher, collector_binary, free_port};

/// A child of the test's own memory cgroup, which is removed on drop.
pub struct Cgroup(PathBuf);

impl Cgroup {
    /// Returns `None` if the test may not create a cgroup with a memory limit.
    pub fn create(limit: u64) -> Option<Self> {
        let membership = std::fs::read_to_string("/proc/self/cgroup").ok()?;
        membership.lines().find_map(|line| {
            let (controller, path) = line.split_once(':')?.1.split_once(':')?;
            let file = match controller {
                "" => "memory.max",
                "memory" => "memory.limit_in_bytes",
                _ => return None,
            };
            let parent = Path::new("/sys/fs/cgroup").join(controller).join(path.trim_start_matches('/'));
            if !parent.join(file).exists() {
                return None;
            }
            let dir = parent.join(format!("collector-test-{}-{}", std::process::id(), free_port()));
            std::fs::create_dir(&dir).ok()?;
            let group = Self(dir);
            std::fs::write(group.0.join(file), limit.to_string()).ok()?;
            Some(group)
        })
    }
}

impl Drop for Cgroup {
    fn drop(&mut self) {
        drop(std::fs::remove_dir(&self.0));
    }
}

/// Describes a collector that runs in `cgroup`, or with the flag if there is none.
/// `COLLECTOR_TEST_OVERLOADED` selects another build.
pub fn limited_collector(config: &str, cgroup: Option<&Cgroup>, limit: u64) -> Launcher {
    let binary = std::env::var_os("COLLECTOR_TEST_OVERLOADED").map_or_else(collector_binary, PathBuf::from);
    let launcher = Collector::with(config).binary(binary).runner(["env", "-u", "GOMEMLIMIT"]);

    match cgroup {
        Some(Cgroup(dir)) => {
            let members = dir.join("cgroup.procs").display().to_string();
            launcher.runner(["sh", "-c", r#"echo $$ > "$0" && exec "$@""#, &members])
        }
        None => launcher.flag(format!("--memory.limit={limit}")),
    }
}
