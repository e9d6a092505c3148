//! Reads the limits and the kernel's memory of the process's cgroup
//! (<https://docs.kernel.org/admin-guide/cgroup-v2.html#memory-interface-files>).

use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

/// The keys of `memory.stat` for memory that is neither in the process's resident set nor reclaimable, apart
/// from socket buffers. `shmem` includes the files on tmpfs.
const UNRECLAIMABLE_KEYS: [&str; 4] = ["shmem", "kernel_stack", "pagetables", "slab_unreclaimable"];

/// The memory that cgroup v2 charges in addition to the memory of processes, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct KernelMemory {
    pub socket_buffers: usize,
    pub other: usize,
}

/// The directories of the process's cgroup and its ancestors, innermost first.
#[derive(Debug)]
pub(crate) struct Cgroup {
    v1_memory: Vec<PathBuf>,
    v1_cpu: Vec<PathBuf>,
    v2: Vec<PathBuf>,
}

impl Cgroup {
    /// Returns the cgroup of the process. On other systems than Linux, it has no files.
    pub fn of_process() -> Self {
        let membership = fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
        Self::new(Path::new("/sys/fs/cgroup"), &membership)
    }

    /// `membership` is the content of `/proc/self/cgroup`. In a container the listed path may not exist, and
    /// `root` is the container's cgroup.
    pub fn new(root: &Path, membership: &str) -> Self {
        // The cgroup v2 entry has an empty controller list, and its files are directly under the root.
        Self {
            v1_memory: directories(root, membership, "memory"),
            v1_cpu: directories(root, membership, "cpu"),
            v2: directories(root, membership, ""),
        }
    }

    /// Returns the lowest memory limit of the cgroup and its ancestors.
    ///
    /// # Errors
    /// Fails if a file cannot be read for now, as when the process has no free file descriptor.
    pub fn memory_limit(&self) -> io::Result<Option<u64>> {
        let v1 = self.v1_memory.iter().map(|dir| dir.join("memory.limit_in_bytes"));
        let v2 = self.v2.iter().flat_map(|dir| [dir.join("memory.max"), dir.join("memory.high")]);

        let mut limits = Vec::new();
        for file in v1.chain(v2) {
            match fs::read_to_string(file) {
                // A file without a limit contains `max`.
                Ok(text) => limits.extend(text.trim().parse::<u64>().ok()),
                Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::PermissionDenied) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(limits.into_iter().min())
    }

    /// Returns the lowest CPU quota of the cgroup and its ancestors, in cores.
    pub fn cpu_limit(&self) -> Option<f64> {
        let read = |dir: &Path, name: &str| fs::read_to_string(dir.join(name)).ok();

        let v1 = self
            .v1_cpu
            .iter()
            .filter_map(|dir| cores(&read(dir, "cpu.cfs_quota_us")?, &read(dir, "cpu.cfs_period_us")?));
        let v2 = self.v2.iter().filter_map(|dir| {
            let text = read(dir, "cpu.max")?;
            let (quota, period) = text.split_once(' ')?;
            cores(quota, period)
        });
        v1.chain(v2).reduce(f64::min)
    }

    /// Returns `None` with cgroup v1, whose limit does not cover socket buffers.
    pub fn kernel_memory(&self) -> Option<KernelMemory> {
        // Memory is charged to the innermost cgroup that has the controller. The host's root has no
        // `memory.max`, and its statistics cover the whole machine.
        let dir = self.v2.iter().find(|dir| dir.join("memory.max").exists())?;
        let stat = fs::read_to_string(dir.join("memory.stat")).ok()?;

        Some(KernelMemory { socket_buffers: sum(&stat, &["sock"]), other: sum(&stat, &UNRECLAIMABLE_KEYS) })
    }
}

/// Converts a quota to cores. Without a limit, the quota is `max` or -1.
fn cores(quota: &str, period: &str) -> Option<f64> {
    let positive = |text: &str| text.trim().parse::<f64>().ok().filter(|number| *number > 0.0);
    Some(positive(quota)? / positive(period)?)
}

fn directories(root: &Path, membership: &str, controller: &str) -> Vec<PathBuf> {
    let path = membership.lines().find_map(|line| {
        let (_, entry) = line.split_once(':')?;
        let (controllers, path) = entry.split_once(':')?;
        controllers.split(',').any(|name| name == controller).then_some(path.trim_start_matches('/'))
    });

    Path::new(path.unwrap_or("")).ancestors().map(|group| root.join(controller).join(group)).collect()
}

/// Adds up the values of `keys`. Older kernels lack some keys.
fn sum(stat: &str, keys: &[&str]) -> usize {
    stat.lines()
        .filter_map(|line| line.split_once(' '))
        .filter(|(key, _)| keys.contains(key))
        .filter_map(|(_, value)| value.parse::<usize>().ok())
        .fold(0, usize::saturating_add)
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    const POD: &str = "kubepods.slice/kubepods-burstable.slice/kubepods-burstable-pod1.slice";

    /// The keys are in the order of the kernel's documentation. Several begin or end like one that counts.
    const STAT: &str = "anon 41943040\nfile 73400320\nkernel 5242880\nkernel_stack 163840\n\
        pagetables 524288\nsec_pagetables 4096\npercpu 1440\nsock 8388608\nvmalloc 8192\nshmem 16777216\n\
        zswap 0\nzswapped 0\nfile_mapped 31457280\nfile_dirty 1048576\nfile_writeback 0\nswapcached 0\n\
        anon_thp 0\nfile_thp 0\nshmem_thp 2097152\ninactive_anon 58720256\nactive_anon 0\n\
        inactive_file 25165824\nactive_file 31457280\nunevictable 0\nslab_reclaimable 3145728\n\
        slab_unreclaimable 1048576\nslab 4194304\nworkingset_refault_anon 0\npgfault 90210\npgmajfault 12\n";

    /// Creates a cgroup file system with `files`.
    pub fn cgroup(membership: &str, files: &[(&str, &str)]) -> (tempfile::TempDir, Cgroup) {
        let dir = tempfile::tempdir().unwrap();
        for (name, text) in files {
            let path = dir.path().join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }

        let cgroup = Cgroup::new(dir.path(), membership);
        (dir, cgroup)
    }

    fn limit_of(membership: &str, files: &[(&str, &str)]) -> Option<u64> {
        cgroup(membership, files).1.memory_limit().unwrap()
    }

    fn kernel_memory_of(membership: &str, files: &[(&str, &str)]) -> Option<KernelMemory> {
        cgroup(membership, files).1.kernel_memory()
    }

    #[test]
    fn v1_limit_is_the_lowest_of_all_ancestors() {
        let files = [("memory/a/memory.limit_in_bytes", "300\n"), ("memory/memory.limit_in_bytes", "900\n")];

        assert_eq!(limit_of("5:cpu:/b\n4:memory:/a\n0::/\n", &files), Some(300));
        assert_eq!(limit_of("4:memory:/docker/id\n", &files), Some(900));
    }

    #[test]
    fn v2_limit_is_the_lowest_max_or_high_of_all_ancestors() {
        let container = format!("{POD}/cri-containerd:abc");
        let names = [
            format!("{container}/memory.max"),
            format!("{container}/memory.high"),
            format!("{POD}/memory.max"),
            "kubepods.slice/memory.high".to_owned(),
            "system.slice/memory.max".to_owned(),
        ];

        for (contents, expected) in [
            (["500\n", "max\n", "900\n", "max\n", "1\n"], Some(500)),
            (["500\n", "400\n", "900\n", "max\n", "1\n"], Some(400)),
            (["max\n", "max\n", "900\n", "max\n", "1\n"], Some(900)),
            (["500\n", "max\n", "900\n", "300\n", "1\n"], Some(300)),
            (["max\n", "max\n", "max\n", "max\n", "1\n"], None),
        ] {
            let files: Vec<_> = names.iter().map(String::as_str).zip(contents).collect();
            assert_eq!(limit_of(&format!("0::/{container}\n"), &files), expected, "{contents:?}");
        }
    }

    #[test]
    fn v2_root_of_a_container_is_its_cgroup() {
        let files = [("memory.max", "700\n"), ("memory.high", "max\n"), ("memory.stat", STAT)];
        let expected =
            KernelMemory { socket_buffers: 8_388_608, other: 16_777_216 + 163_840 + 524_288 + 1_048_576 };

        // With a cgroup namespace, without one, and without `/proc`.
        for membership in ["0::/\n", "0::/system.slice/docker-abc.scope\n", ""] {
            assert_eq!(limit_of(membership, &files), Some(700));
            assert_eq!(kernel_memory_of(membership, &files), Some(expected));
        }
    }

    #[test]
    fn kernel_memory_is_that_of_the_innermost_cgroup_with_the_controller() {
        let files = [
            ("memory.stat", "sock 3\n"),
            ("a/memory.max", "700\n"),
            ("a/memory.stat", "sock 2\n"),
            ("a/b/memory.max", "max\n"),
            ("a/b/memory.stat", "sock 1\n"),
            ("a/b/c/cgroup.procs", "1\n"),
            ("unlimited/cgroup.procs", "2\n"),
        ];

        assert_eq!(
            kernel_memory_of("0::/a/b/c\n", &files),
            Some(KernelMemory { socket_buffers: 1, other: 0 })
        );
        assert_eq!(kernel_memory_of("0::/unlimited\n", &files), None);
    }

    #[test]
    fn cpu_limit_is_the_lowest_quota_of_all_ancestors() {
        let v1 = |quota| [("cpu/a/cpu.cfs_quota_us", quota), ("cpu/a/cpu.cfs_period_us", "100000\n")];

        for (files, expected) in [
            ([("a/cpu.max", "200000 100000\n"), ("cpu.max", "50000 100000\n")], Some(0.5)),
            ([("a/cpu.max", "max 100000\n"), ("b/cpu.max", "50000 100000\n")], None),
            (v1("50000\n"), Some(0.5)),
            (v1("-1\n"), None),
        ] {
            let (_dir, cgroup) = cgroup("3:cpu,cpuacct:/a\n0::/a\n", &files);
            assert_eq!(cgroup.cpu_limit(), expected, "{files:?}");
        }
    }

    #[test]
    fn v1_has_no_kernel_memory() {
        let files = [("memory/memory.limit_in_bytes", "900\n"), ("memory/memory.stat", "shmem 1\n")];
        assert_eq!(kernel_memory_of("4:memory:/\n0::/\n", &files), None);
    }
}
