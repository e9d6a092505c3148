//! The file system usage and block I/O of a cgroup.

use std::fs;
use std::path::PathBuf;

use component::exporter::Kind;

use super::CgroupReader;
use crate::cadvisor::machine::COLUMNS;
use crate::cadvisor::writer::CgroupWriter;
use crate::mounts::blocks_to_bytes;

impl CgroupReader<'_> {
    /// Writes disk usage: all file systems for the root cgroup, or the written data for a container.
    pub(super) fn write_disk_usage(&self, writer: &mut CgroupWriter<'_>) {
        let mut add = |name, help, device: &str, value: f64| {
            writer.add(name, help, Kind::Gauge, &[("device", device)], value);
        };
        let (usage, usage_help) = ("container_fs_usage_bytes", "Bytes used on the file system.");
        let (limit, limit_help) = ("container_fs_limit_bytes", "Capacity of the file system in bytes.");
        let (files, files_help) = (
            "container_fs_inodes_total",
            "Inode capacity of the file system, or inodes used by a container.",
        );
        if self.cgroup.is_root() {
            for filesystem in self.machine.filesystems() {
                let (state, device) = (filesystem.stats, &filesystem.device);
                let size = |blocks| blocks_to_bytes(blocks, &state);
                add(usage, usage_help, device, size(state.f_blocks.saturating_sub(state.f_bfree)));
                add(limit, limit_help, device, size(state.f_blocks));
                add(files, files_help, device, state.f_files as f64);
                add("container_fs_inodes_free", "Number of free inodes.", device, state.f_ffree as f64);
            }
            return;
        }
        let dirs = self.container.map(|container| &*container.data_dirs).unwrap_or_default();
        let host_path = |dir: &PathBuf| self.machine.paths.root.join(dir.strip_prefix("/").unwrap_or(dir));
        let Some(writable_layer) = dirs.first().map(host_path) else { return };
        let sizes: Vec<_> = dirs.iter().map(|dir| self.disk_usage.size(&host_path(dir))).collect();
        let (Ok(number), Ok(state), Some(Some(size))) =
            (device_number(&writable_layer), rustix::fs::statfs(&writable_layer), sizes.first())
        else {
            return;
        };
        let device = self.machine.device_name(&number).unwrap_or_default();
        let bytes = sizes.iter().flatten().map(|size| size.bytes as f64).sum();
        add(usage, usage_help, &device, bytes);
        add(limit, limit_help, &device, blocks_to_bytes(state.f_blocks, &state));
        add(files, files_help, &device, size.files as f64);
    }

    pub(super) fn write_disk_io(&self, writer: &mut CgroupWriter<'_>) {
        if self.cgroup.is_root() {
            for filesystem in self.machine.filesystems() {
                let columns = filesystem.disk_stats.iter().flatten().zip(COLUMNS);
                for (value, (name, help, kind, unit)) in columns {
                    writer.add(name, help, kind, &[("device", &filesystem.device)], value * unit);
                }
            }
        }
        for counter in self.read_io_counters() {
            let device = self.machine.device_name(&counter.disk).unwrap_or_default();
            let (major, minor) = counter.disk.split_once(':').unwrap_or_default();
            let labels = [("device", &*device)];
            match (counter.unit, &*counter.operation) {
                (IoUnit::Bytes, "Read") => {
                    let (name, help) = ("container_fs_reads_bytes_total", "Total bytes read.");
                    writer.add(name, help, Kind::Counter, &labels, counter.value);
                }
                (IoUnit::Bytes, "Write") => {
                    let (name, help) = ("container_fs_writes_bytes_total", "Total bytes written.");
                    writer.add(name, help, Kind::Counter, &labels, counter.value);
                }
                // For the root cgroup, these series were already written from the disk statistics.
                (IoUnit::Operations, "Read") if !self.cgroup.is_root() => {
                    writer.add(COLUMNS[0].0, COLUMNS[0].1, Kind::Counter, &labels, counter.value);
                }
                (IoUnit::Operations, "Write") if !self.cgroup.is_root() => {
                    writer.add(COLUMNS[4].0, COLUMNS[4].1, Kind::Counter, &labels, counter.value);
                }
                _ => {}
            }
            if counter.unit == IoUnit::Bytes {
                let labels = [
                    ("device", &*device),
                    ("major", major),
                    ("minor", minor),
                    ("operation", &counter.operation),
                ];
                let (name, help) = (
                    "container_blkio_device_usage_total",
                    "Total bytes transferred to and from the block device.",
                );
                writer.add(name, help, Kind::Counter, &labels, counter.value);
            }
        }
    }

    /// Reads the cgroup's block I/O counters.
    fn read_io_counters(&self) -> Vec<IoCounter> {
        if self.is_unified() {
            // Lines look like `8:0 rbytes=90430464 wbytes=299008000 rios=8950 wios=1252 dbytes=50331648
            // dios=3021`.
            const NAMES: [(&str, IoUnit, &str); 6] = [
                ("rbytes", IoUnit::Bytes, "Read"),
                ("wbytes", IoUnit::Bytes, "Write"),
                ("dbytes", IoUnit::Bytes, "Discard"),
                ("rios", IoUnit::Operations, "Read"),
                ("wios", IoUnit::Operations, "Write"),
                ("dios", IoUnit::Operations, "Discard"),
            ];
            let text = self.cgroup.read_text("", "io.stat").unwrap_or_default();
            let disks = text.lines().filter_map(|line| line.split_once(' '));
            let parse_disk = |(write_disk_usage, numbers): (&str, &str)| {
                let numbers = numbers.split(' ').filter_map(|pair| pair.split_once('='));
                let counters = numbers.filter_map(|(name, value)| {
                    let (_, unit, operation) = NAMES.iter().find(|(key, ..)| *key == name)?;
                    Some(IoCounter::new(write_disk_usage, *unit, operation, value))
                });
                counters.collect::<Vec<_>>()
            };
            return disks.flat_map(parse_disk).collect();
        }
        // Lines look like `8:0 Read 4096`. Each I/O scheduler has its own files.
        let read_value = |unit: IoUnit| {
            let stat_name = match unit {
                IoUnit::Bytes => "io_service_bytes",
                IoUnit::Operations => "io_serviced",
            };
            let files =
                ["bfq.", "throttle."].map(|scheduler| format!("blkio.{scheduler}{stat_name}_recursive"));
            let lines = |file: &String| {
                let text = self.cgroup.read_text("blkio", file).unwrap_or_default();
                let line = |line: &str| {
                    let [write_disk_usage, operation, value] = line.split(' ').collect::<Vec<_>>()[..] else {
                        return None;
                    };
                    Some(IoCounter::new(write_disk_usage, unit, operation, value))
                };
                text.lines().filter_map(line).collect::<Vec<_>>()
            };
            files.iter().map(lines).find(|lines| !lines.is_empty()).unwrap_or_default()
        };
        [read_value(IoUnit::Bytes), read_value(IoUnit::Operations)].concat()
    }
}

/// What a block I/O counter counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum IoUnit {
    Bytes,
    Operations,
}

/// One block I/O counter of a disk.
#[derive(Clone, Debug)]
struct IoCounter {
    /// The device number, such as `8:0`.
    disk: String,
    unit: IoUnit,
    operation: String,
    value: f64,
}

impl IoCounter {
    fn new(disk: &str, unit: IoUnit, operation: &str, value: &str) -> Self {
        let value = value.parse().unwrap_or_default();
        Self { disk: disk.to_owned(), unit, operation: operation.to_owned(), value }
    }
}

/// Returns the number of the device that holds a directory, such as `8:1`.
fn device_number(dir: &std::path::Path) -> std::io::Result<String> {
    use std::os::unix::fs::MetadataExt as _;
    let device = fs::metadata(dir)?.dev();
    Ok(format!("{}:{}", rustix::fs::major(device), rustix::fs::minor(device)))
}
