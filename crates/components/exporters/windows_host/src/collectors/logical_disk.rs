//! The `logical_disk` collector: space and I/O of each volume.

use std::collections::BTreeSet;
use std::io;

use super::counters::Conversion::{BaseMebibytes, Mebibytes, Ticks, Unchanged};
use super::counters::{BYTES_PER_MEBIBYTE, CounterTable, Instances, Mapping};
use super::{Collector, NameFilter};
use crate::host::{CounterObject, Instance, RawCounter, Volume};
use crate::{Host, Metric, Report};

const FREE_MEGABYTES: &str = "Free Megabytes";
/// A ratio whose base is the size of the volume.
const FREE_RATIO: &str = "% Free Space";

const INFO: Metric = Metric::gauge("windows_logical_disk_info", "Describes the volume. Always 1.");

const MAPPINGS: &[Mapping] = &[
    Mapping::new(
        FREE_MEGABYTES,
        Mebibytes,
        Metric::gauge("windows_logical_disk_free_bytes", "Unused space in bytes."),
    ),
    Mapping::new(
        FREE_RATIO,
        BaseMebibytes,
        Metric::gauge("windows_logical_disk_size_bytes", "Size of the volume in bytes."),
    ),
    Mapping::new(
        "Current Disk Queue Length",
        Unchanged,
        Metric::gauge("windows_logical_disk_requests_queued", "Outstanding requests."),
    ),
    Mapping::new(
        "Avg. Disk Read Queue Length",
        Ticks,
        Metric::gauge(
            "windows_logical_disk_avg_read_requests_queued",
            "Read queue length, summed over time.",
        ),
    ),
    Mapping::new(
        "Avg. Disk Write Queue Length",
        Ticks,
        Metric::gauge(
            "windows_logical_disk_avg_write_requests_queued",
            "Write queue length, summed over time.",
        ),
    ),
    Mapping::new(
        "Disk Read Bytes/sec",
        Unchanged,
        Metric::counter("windows_logical_disk_read_bytes_total", "Bytes read."),
    ),
    Mapping::new(
        "Disk Reads/sec",
        Unchanged,
        Metric::counter("windows_logical_disk_reads_total", "Read operations."),
    ),
    Mapping::new(
        "Disk Write Bytes/sec",
        Unchanged,
        Metric::counter("windows_logical_disk_write_bytes_total", "Bytes written."),
    ),
    Mapping::new(
        "Disk Writes/sec",
        Unchanged,
        Metric::counter("windows_logical_disk_writes_total", "Write operations."),
    ),
    Mapping::new(
        "% Disk Read Time",
        Ticks,
        Metric::counter("windows_logical_disk_read_seconds_total", "Seconds spent on reads."),
    ),
    Mapping::new(
        "% Disk Write Time",
        Ticks,
        Metric::counter("windows_logical_disk_write_seconds_total", "Seconds spent on writes."),
    ),
    Mapping::new(
        "% Idle Time",
        Ticks,
        Metric::counter("windows_logical_disk_idle_seconds_total", "Seconds without requests."),
    ),
    Mapping::new(
        "Split IO/Sec",
        Unchanged,
        Metric::counter("windows_logical_disk_split_ios_total", "Requests that were split into several."),
    ),
    Mapping::new(
        "Avg. Disk sec/Read",
        Ticks,
        Metric::counter("windows_logical_disk_read_latency_seconds_total", "Sum of read latencies."),
    ),
    Mapping::new(
        "Avg. Disk sec/Write",
        Ticks,
        Metric::counter("windows_logical_disk_write_latency_seconds_total", "Sum of write latencies."),
    ),
    Mapping::new(
        "Avg. Disk sec/Transfer",
        Ticks,
        Metric::counter("windows_logical_disk_read_write_latency_seconds_total", "Sum of all latencies."),
    ),
];

const TABLE: CounterTable = CounterTable { object: CounterObject::LogicalDisk, mappings: MAPPINGS, fallback };

/// The `logical_disk` collector.
pub struct LogicalDisk {
    /// Selects volumes by name.
    pub filter: NameFilter,
    /// Whether to collect space and I/O, in addition to `windows_logical_disk_info`.
    pub has_metrics: bool,
}

impl Collector for LogicalDisk {
    fn collect(&mut self, host: &mut dyn Host, report: &mut Report) {
        let volumes = TABLE.read(host, report);

        for (name, counters) in volumes.iter().filter(|(name, _)| (self.filter)(name)) {
            // A drive without a medium has no description, which is not a failure of the collector.
            match host.volume(name) {
                Ok(volume) => write_info(name, &volume, report),
                Err(_) => report.add(INFO, &[("volume", name)], 1.0),
            }

            if self.has_metrics {
                TABLE.write(counters, Some(("volume", name)), report);
            }
        }
    }
}

fn write_info(name: &str, volume: &Volume, report: &mut Report) {
    // windows_exporter sorts the numbers as text.
    let disks: BTreeSet<String> = volume.disks.iter().map(u32::to_string).collect();
    let disks = Vec::from_iter(disks).join(";");
    let serial_number = format!("{:X}", volume.serial_number);

    let labels = [
        ("volume", name),
        ("disk", &disks),
        ("type", drive_type_name(volume.drive_type)),
        ("volume_name", &volume.label),
        ("filesystem", &volume.filesystem),
        ("serial_number", &serial_number),
    ];
    report.add(INFO, &labels, 1.0);
}

/// See <https://learn.microsoft.com/windows/win32/api/fileapi/nf-fileapi-getdrivetypew>.
fn drive_type_name(drive_type: u32) -> &'static str {
    match drive_type {
        1 => "norootdir",
        2 => "removable",
        3 => "fixed",
        4 => "remote",
        5 => "cdrom",
        6 => "ramdisk",
        _ => "unknown",
    }
}

fn fallback(host: &dyn Host, report: &mut Report) -> io::Result<Instances> {
    let mut volumes = Instances::new();
    for drive in host.fixed_drives()? {
        let Some(space) = report.check(&format!("the space of {drive:?}"), host.drive_space(&drive)) else {
            continue;
        };

        let free = (space.free_bytes / BYTES_PER_MEBIBYTE) as i64;
        let size = (space.size_bytes / BYTES_PER_MEBIBYTE) as i64;
        let counter = RawCounter { value: free, base: size };
        volumes.insert(drive, Instance::from([(FREE_MEGABYTES, counter), (FREE_RATIO, counter)]));
    }
    Ok(volumes)
}
