//! Machine information: hardware, file systems and disks.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::fs;
use std::path::Path;
use std::time::Duration;

use component::exporter::{Families, Kind};
use rustix::fs::StatFs;

use super::HostPaths;
use crate::mounts::{Mount, StatfsRunner};

/// The timeout for file system statistics, which can block on network file systems.
const STATFS_TIMEOUT: Duration = Duration::from_secs(5);
/// The file system types that are reported, in addition to those that start with `ext` or `nfs`.
const FILESYSTEM_TYPES: [&str; 5] = ["btrfs", "overlay", "tmpfs", "xfs", "zfs"];
const NVM_HELP: &str = "Always 0, as in Alloy: persistent memory is not inspected.";

pub struct Machine {
    pub paths: HostPaths,
    /// The boot time as a Unix timestamp, rounded down to a minute.
    pub boot_time: f64,
    ids: [(&'static str, String); 3],
    statfs: StatfsRunner,
}

/// A file system of the machine.
pub struct Filesystem {
    pub device: String,
    pub stats: StatFs,
    /// The `/proc/diskstats` columns of its disk, if it has one.
    pub disk_stats: Option<Vec<f64>>,
}

impl Machine {
    pub fn new(paths: HostPaths) -> Self {
        let text = |path: &Path| fs::read_to_string(path).map(|text| text.trim().to_owned());
        let root = |path: &str| paths.root.join(path);
        let machine = text(&root("etc/machine-id")).or_else(|_| text(&root("var/lib/dbus/machine-id")));
        let machine = machine.unwrap_or_default();
        let system = text(&paths.sys.join("class/dmi/id/product_uuid"));
        let ids = [
            ("boot_id", text(&paths.proc.join("sys/kernel/random/boot_id")).unwrap_or_default()),
            ("machine_id", machine.clone()),
            ("system_uuid", system.unwrap_or(machine)),
        ];
        let stat = text(&paths.proc.join("stat")).unwrap_or_default();
        let boot_time = stat.lines().find_map(|line| line.strip_prefix("btime ")?.parse::<f64>().ok());
        let boot_time = (boot_time.unwrap_or_default() / 60.0).floor() * 60.0;
        Self { paths, boot_time, ids, statfs: StatfsRunner::with_timeout(STATFS_TIMEOUT) }
    }

    /// Returns a field of `/proc/meminfo` in bytes.
    pub fn meminfo_bytes(&self, name: &str) -> f64 {
        let text = fs::read_to_string(self.paths.proc.join("meminfo")).unwrap_or_default();
        let number =
            |line: &str| line.strip_prefix(name)?.strip_prefix(':')?.split_whitespace().next()?.parse().ok();
        text.lines().find_map(number).map_or(0.0, |kibibytes: f64| kibibytes * 1024.0)
    }

    pub fn write_metrics(&self, docker_version: &str, out: &mut Families) {
        let (cores, physical, sockets) = self.cpu_counts();
        let labels: Vec<(&'static str, &str)> =
            self.ids.iter().filter(|(_, id)| !id.is_empty()).map(|(name, id)| (*name, &**id)).collect();
        let gauges = [
            ("machine_cpu_cores", "Number of logical CPUs.", cores),
            ("machine_cpu_physical_cores", "Number of physical CPU cores.", physical),
            ("machine_cpu_sockets", "Number of CPU sockets.", sockets),
            ("machine_memory_bytes", "Total memory of the machine in bytes.", self.meminfo_bytes("MemTotal")),
            (
                "machine_swap_bytes",
                "Total swap space of the machine in bytes.",
                self.meminfo_bytes("SwapTotal"),
            ),
            ("machine_nvm_avg_power_budget_watts", NVM_HELP, 0.0),
        ];
        gauges.into_iter().for_each(|(name, help, value)| out.gauge(name, help).add(&labels, value));
        let family = out.gauge("machine_nvm_capacity", NVM_HELP);
        for mode in ["app_direct_mode", "memory_mode"] {
            family.add(&[&labels[..], &[("mode", mode)]].concat(), 0.0);
        }
        let release = fs::read_to_string(self.paths.root.join("etc/os-release")).unwrap_or_default();
        let os_name = release.lines().find_map(|line| line.strip_prefix("PRETTY_NAME="));
        let kernel = rustix::system::uname();
        let versions = [
            ("dockerVersion", docker_version),
            ("kernelVersion", &kernel.release().to_string_lossy()),
            ("osVersion", os_name.unwrap_or_default().trim_matches('"')),
        ];
        let versions: Vec<_> = versions.into_iter().filter(|(_, version)| !version.is_empty()).collect();
        out.gauge(
            "cadvisor_version_info",
            "Kernel, OS and Docker versions as labels. The value is always 1.",
        )
        .add(&versions, 1.0);
        for name in ["container_scrape_error", "machine_scrape_error"] {
            out.gauge(name, "Always 0: a collection error fails the whole scrape.").add_unlabeled(0.0);
        }
    }

    /// Returns the numbers of logical CPUs, physical cores and sockets.
    fn cpu_counts(&self) -> (f64, f64, f64) {
        let names = crate::unix::names(&self.paths.sys.join("devices/system/cpu")).unwrap_or_default();
        let (mut count, mut cores, mut sockets) = (0_u32, BTreeSet::new(), BTreeSet::new());
        for name in names {
            let is_cpu = name.strip_prefix("cpu").is_some_and(|number| number.parse::<u32>().is_ok());
            let dir = self.paths.sys.join("devices/system/cpu").join(&name).join("topology");
            let read_topology = |file| fs::read_to_string(dir.join(file)).ok();
            // An offline CPU has no topology files.
            if is_cpu
                && let (Some(socket), Some(core)) =
                    (read_topology("physical_package_id"), read_topology("core_id"))
            {
                count += 1;
                cores.insert((socket.clone(), core));
                sockets.insert(socket);
            }
        }
        (f64::from(count), cores.len() as f64, sockets.len() as f64)
    }

    /// Returns the name of a disk or file system by its device number, such as `8:0`.
    pub fn device_name(&self, number: &str) -> Option<String> {
        let link = fs::read_link(self.paths.sys.join("dev/block").join(number));
        let disk = link.ok().and_then(|link| Some(format!("/dev/{}", link.file_name()?.to_str()?)));
        let mounted = || self.mounts().into_iter().find(|mount| mount.device_number == number);
        disk.or_else(|| mounted().map(|mount| device_label(&mount)))
    }

    /// Lists the reported file systems, once per device.
    fn mounts(&self) -> Vec<Mount> {
        // Use this process's mounts, because those of other mount namespaces may be inaccessible.
        let text = fs::read_to_string("/proc/self/mountinfo").unwrap_or_default();
        let mounts = text.lines().filter_map(|line| Mount::parse(line, Path::new("/")));
        let is_reported = |mount: &Mount| {
            let kind = &*mount.fs_type;
            FILESYSTEM_TYPES.contains(&kind)
                || kind.starts_with("ext")
                || kind.starts_with("nfs")
                || mount.mount_point == "/"
        };
        let mut seen = HashSet::new();
        mounts.filter(|mount| is_reported(mount) && seen.insert(device_label(mount))).collect()
    }

    pub fn filesystems(&self) -> Vec<Filesystem> {
        let mounts = self.mounts();
        let states = self.statfs.stat_all(&mounts, Path::new("/"));
        let disk_stats = self.disk_stats();
        let filesystems = mounts.iter().zip(states).filter_map(|(mount, state)| {
            let disk = disk_stats.get(&mount.device_number).cloned();
            Some(Filesystem { device: device_label(mount), stats: state.ok()?, disk_stats: disk })
        });
        filesystems.collect()
    }

    /// Returns the columns of `/proc/diskstats` by device number.
    fn disk_stats(&self) -> HashMap<String, Vec<f64>> {
        let text = fs::read_to_string(self.paths.proc.join("diskstats")).unwrap_or_default();
        let disk = |line: &str| {
            let words: Vec<&str> = line.split_whitespace().collect();
            let numbers = words.get(3..)?.iter().filter_map(|word| word.parse().ok()).collect();
            Some((format!("{}:{}", words[0], words[1]), numbers))
        };
        text.lines().filter_map(disk).collect()
    }
}

/// Returns the `device` label of a file system. tmpfs is named by its mount point and overlay by its number.
fn device_label(mount: &Mount) -> String {
    match &*mount.fs_type {
        "tmpfs" => mount.mount_point.clone(),
        "overlay" => format!("{}_{}", mount.device, mount.device_number.replace(':', "-")),
        _ => mount.device.clone(),
    }
}

/// The columns of `/proc/diskstats`, each with its metric and scale factor
/// (<https://docs.kernel.org/admin-guide/iostats.html>).
pub const COLUMNS: [(&str, &str, Kind, f64); 11] = [
    ("container_fs_reads_total", "Total number of completed reads.", Kind::Counter, 1.0),
    ("container_fs_reads_merged_total", "Total number of merged reads.", Kind::Counter, 1.0),
    ("container_fs_sector_reads_total", "Total number of sectors read.", Kind::Counter, 1.0),
    ("container_fs_read_seconds_total", "Total time spent reading, in seconds.", Kind::Counter, 1e-3),
    ("container_fs_writes_total", "Total number of completed writes.", Kind::Counter, 1.0),
    ("container_fs_writes_merged_total", "Total number of merged writes.", Kind::Counter, 1.0),
    ("container_fs_sector_writes_total", "Total number of sectors written.", Kind::Counter, 1.0),
    ("container_fs_write_seconds_total", "Total time spent writing, in seconds.", Kind::Counter, 1e-3),
    ("container_fs_io_current", "Number of I/O operations in progress.", Kind::Gauge, 1.0),
    ("container_fs_io_time_seconds_total", "Total time spent on I/O, in seconds.", Kind::Counter, 1e-3),
    (
        "container_fs_io_time_weighted_seconds_total",
        "Total weighted I/O time in seconds.",
        Kind::Counter,
        1e-3,
    ),
];
