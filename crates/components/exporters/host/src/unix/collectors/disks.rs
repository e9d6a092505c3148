//! Collectors for disks and software RAID arrays.

use std::collections::HashMap;
use std::io;
use std::path::Path;

use component::exporter::{Kind, Page};

use super::super::filter::Filter;
use super::super::host::{Host, invalid_data, number};

/// The columns of `/proc/diskstats` after the device name, with their scale factors. Sectors are always 512
/// bytes, and times are in milliseconds (<https://docs.kernel.org/admin-guide/iostats.html>).
const COLUMNS: [(&str, f64, &str); 17] = [
    ("reads_completed_total", 1.0, "Total number of completed reads."),
    ("reads_merged_total", 1.0, "Total number of merged reads."),
    ("read_bytes_total", 512.0, "Total bytes read."),
    ("read_time_seconds_total", 1e-3, "Total time spent reading, in seconds."),
    ("writes_completed_total", 1.0, "Total number of completed writes."),
    ("writes_merged_total", 1.0, "Total number of merged writes."),
    ("written_bytes_total", 512.0, "Total bytes written."),
    ("write_time_seconds_total", 1e-3, "Total time spent writing, in seconds."),
    ("io_now", 1.0, "Number of I/O operations in progress."),
    ("io_time_seconds_total", 1e-3, "Total time spent on I/O, in seconds."),
    ("io_time_weighted_seconds_total", 1e-3, "Total weighted I/O time in seconds."),
    ("discards_completed_total", 1.0, "Total number of completed discards."),
    ("discards_merged_total", 1.0, "Total number of merged discards."),
    ("discarded_sectors_total", 1.0, "Total number of sectors discarded."),
    ("discard_time_seconds_total", 1e-3, "Total time spent on discards, in seconds."),
    ("flush_requests_total", 1.0, "Total number of completed flush requests."),
    ("flush_requests_time_seconds_total", 1e-3, "Total time spent on flush requests, in seconds."),
];

struct Disk<'a> {
    major: &'a str,
    minor: &'a str,
    name: &'a str,
    numbers: Vec<&'a str>,
    udev: HashMap<String, String>,
}

pub fn diskstats(devices: &mut Filter, host: &mut Host, out: &mut Page) -> io::Result<()> {
    let text = host.proc_table("diskstats")?;
    let mut disks = Vec::new();
    for line in text.lines() {
        let mut words = line.split_ascii_whitespace();
        let (Some(major), Some(minor), Some(name)) = (words.next(), words.next(), words.next()) else {
            continue;
        };
        if devices.matches(name) {
            let udev = udev(&host.udev.join(format!("b{major}:{minor}")));
            disks.push(Disk { major, minor, name, numbers: words.collect(), udev });
        }
    }
    for (index, (column, scale, help)) in COLUMNS.iter().enumerate() {
        let kind = if column.ends_with("_total") { Kind::Counter } else { Kind::Gauge };
        let family = out.family(format_args!("node_disk_{column}"), *help, kind);
        for disk in &disks {
            // Older kernels have fewer columns.
            if let Some(value) = disk.numbers.get(index) {
                family.add(&[("device", disk.name)], number(value)? * scale);
            }
        }
    }
    write_info_metrics(&disks, host, out);
    Ok(())
}

/// Writes the info metrics from the udev properties of disks.
fn write_info_metrics(disks: &[Disk<'_>], host: &mut Host, out: &mut Page) {
    let property = |disk: &Disk<'_>, keys: &[&str]| {
        let found = keys.iter().find_map(|key| disk.udev.get(*key).filter(|value| !value.is_empty()));
        found.cloned().unwrap_or_default()
    };
    let family = out.gauge("node_disk_info", "Disk information. The value is always 1.");
    for disk in disks {
        let rotational = host.sys(&format!("block/{}/queue/rotational", disk.name));
        let labels = [
            ("device", disk.name.to_owned()),
            ("major", disk.major.to_owned()),
            ("minor", disk.minor.to_owned()),
            ("path", property(disk, &["ID_PATH"])),
            ("wwn", property(disk, &["ID_WWN"])),
            ("model", property(disk, &["ID_MODEL"])),
            ("serial", property(disk, &["SCSI_IDENT_SERIAL", "ID_SERIAL_SHORT", "ID_SERIAL"])),
            ("revision", property(disk, &["ID_REVISION"])),
            ("rotational", if rotational.is_ok_and(|text| text == "1") { "1" } else { "0" }.to_owned()),
        ];
        family.add(&labels.each_ref().map(|(name, text)| (*name, &**text)), 1.0);
    }
    for (name, help, required_key, labels) in [
        (
            "node_disk_filesystem_info",
            "File system information of the disk. The value is always 1.",
            "ID_FS_TYPE",
            &[
                ("type", "ID_FS_TYPE"),
                ("usage", "ID_FS_USAGE"),
                ("uuid", "ID_FS_UUID"),
                ("version", "ID_FS_VERSION"),
            ][..],
        ),
        (
            "node_disk_device_mapper_info",
            "Device mapper information. The value is always 1.",
            "DM_NAME",
            &[
                ("name", "DM_NAME"),
                ("uuid", "DM_UUID"),
                ("vg_name", "DM_VG_NAME"),
                ("lv_name", "DM_LV_NAME"),
                ("lv_layer", "DM_LV_LAYER"),
            ][..],
        ),
    ] {
        let family = out.gauge(name, help);
        for disk in disks.iter().filter(|disk| !property(disk, &[required_key]).is_empty()) {
            let texts: Vec<_> = labels.iter().map(|(label, key)| (*label, property(disk, &[key]))).collect();
            let device_label = std::iter::once(("device", disk.name));
            family.add(
                &device_label.chain(texts.iter().map(|(label, text)| (*label, &**text))).collect::<Vec<_>>(),
                1.0,
            );
        }
    }
    for (key, name, help) in [
        ("ID_ATA_WRITE_CACHE", "node_disk_ata_write_cache", "Whether a disk has a write cache."),
        (
            "ID_ATA_WRITE_CACHE_ENABLED",
            "node_disk_ata_write_cache_enabled",
            "Whether the write cache is enabled.",
        ),
        (
            "ID_ATA_ROTATION_RATE_RPM",
            "node_disk_ata_rotation_rate_rpm",
            "Rotation rate in RPM, or 0 for solid-state drives.",
        ),
    ] {
        let family = out.gauge(name, help);
        for disk in disks.iter().filter(|disk| disk.udev.contains_key("ID_ATA")) {
            if let Ok(value) = number(&property(disk, &[key])) {
                family.add(&[("device", disk.name)], value);
            }
        }
    }
}

/// Reads the udev properties of a device, from lines such as `E:ID_MODEL=…`.
fn udev(path: &Path) -> HashMap<String, String> {
    let text = std::fs::read(path).unwrap_or_default();
    let text = String::from_utf8_lossy(&text);
    let properties = text.lines().filter_map(|line| line.strip_prefix("E:")?.split_once('='));
    properties.map(|(key, value)| (key.to_owned(), value.to_owned())).collect()
}

/// A RAID array from `/proc/mdstat`.
#[derive(Debug, PartialEq)]
struct RaidArray<'a> {
    name: &'a str,
    state: &'a str,
    active: f64,
    failed: f64,
    spare: f64,
    required: f64,
    blocks: f64,
    synced: f64,
}

pub fn mdadm(host: &mut Host, out: &mut Page) -> io::Result<()> {
    let text = host.proc("mdstat")?;
    let arrays = arrays(&text)?;
    let family = out.gauge("node_md_disks", "Number of active, failed and spare disks in the array.");
    for array in &arrays {
        for (state, count) in [("active", array.active), ("failed", array.failed), ("spare", array.spare)] {
            family.add(&[("device", array.name), ("state", state)], count);
        }
    }
    let family = out.gauge("node_md_state", "Whether the array is in this state.");
    for array in &arrays {
        for state in ["active", "inactive", "recovering", "resync", "check"] {
            family
                .add(&[("device", array.name), ("state", state)], f64::from(u8::from(array.state == state)));
        }
    }
    for (name, help, value) in [
        (
            "node_md_disks_required",
            "Number of disks that the array requires.",
            (|array| array.required) as fn(&RaidArray<'_>) -> f64,
        ),
        ("node_md_blocks", "Number of blocks in the array.", |array| array.blocks),
        ("node_md_blocks_synced", "Number of synchronized blocks in the array.", |array| array.synced),
    ] {
        let family = out.gauge(name, help);
        arrays.iter().for_each(|array| family.add(&[("device", array.name)], value(array)));
    }
    let devices = host.sys_names("block").unwrap_or_default();
    let devices: Vec<&String> = devices.iter().filter(|name| name.starts_with("md")).collect();
    for (file, name, help) in [
        ("raid_disks", "node_md_raid_disks", "Number of RAID disks configured for the array."),
        ("degraded", "node_md_degraded", "Number of disks missing from the array."),
    ] {
        let family = out.gauge(name, help);
        for device in &devices {
            // While an array is being reshaped, the value looks like `11 (10)`.
            let text = host.sys(&format!("block/{device}/md/{file}")).unwrap_or_default();
            let count = number(text.split(' ').next().unwrap_or_default()).ok();
            // An array without redundancy has no `degraded` file, which counts as 0.
            let default = if file == "degraded" { Some(0.0) } else { None };
            if let Some(count) = count.or(default) {
                family.add(&[("device", device)], count);
            }
        }
    }
    Ok(())
}

/// Parses `/proc/mdstat`. Each array has a line such as `md0 : active raid1 sda1[0] sdb1[1](F)`, a line with
/// its blocks, and optionally a progress line.
fn arrays(text: &str) -> io::Result<Vec<RaidArray<'_>>> {
    let lines: Vec<&str> = text.lines().collect();
    let mut arrays = Vec::new();
    for (index, line) in lines.iter().enumerate() {
        let Some((name, description)) =
            line.split_once(" : ").filter(|(name, _)| !name.contains(' ') && *name != "Personalities")
        else {
            continue;
        };
        let state = description.split(' ').next().unwrap_or_default();
        let detail_lines: Vec<&str> =
            lines[index + 1..].iter().take_while(|line| line.starts_with(' ')).copied().collect();
        let status = detail_lines.first().copied().unwrap_or_default();
        let blocks = number(status.split_ascii_whitespace().next().unwrap_or_default())?;
        let (required, active) = if ["raid0", "linear"].iter().any(|kind| description.contains(kind)) {
            let disks = description.matches('[').count() as f64;
            (disks, disks)
        } else if state == "inactive" {
            (0.0, 0.0)
        } else {
            disks(status).ok_or_else(|| invalid_data("mdstat has no disk count for an array"))?
        };
        let (state, synced) = sync_progress(&detail_lines[1..]).unwrap_or((state, blocks));
        let [failed, spare] = ["(F)", "(S)"].map(|mark| description.matches(mark).count() as f64);
        arrays.push(RaidArray { name, state, active, failed, spare, required, blocks, synced });
    }
    Ok(arrays)
}

/// Parses the numbers of required and active disks from `[4/3]`.
fn disks(status: &str) -> Option<(f64, f64)> {
    let pairs = status.split('[').filter_map(|part| part.split_once(']')?.0.split_once('/'));
    pairs.filter_map(|(required, active)| Some((required.parse().ok()?, active.parse().ok()?))).next_back()
}

/// Parses the running operation and its synced blocks from `recovery = 8.5% (16775552/195310144)`.
fn sync_progress<'a>(lines: &[&str]) -> Option<(&'a str, f64)> {
    const SYNC_STATES: [(&str, &str); 4] =
        [("recovery", "recovering"), ("reshape", "reshaping"), ("check", "check"), ("resync", "resync")];
    lines.iter().find_map(|line| {
        let (_, state) = SYNC_STATES.iter().find(|(word, _)| line.contains(word))?;
        let synced_blocks = line.split_once('(').and_then(|(_, rest)| rest.split_once('/')?.0.parse().ok());
        Some((*state, synced_blocks.unwrap_or(0.0)))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn arrays_are_parsed_with_sync_progress() {
        let text = "Personalities : [raid1] [raid0]\n\
            md0 : active raid1 sdb1[2](S) sda1[0] sdc1[1](F)\n      100 blocks super 1.2 [2/1] [U_]\n      \
            [=>....]  recovery =  8.5% (17/200) finish=17.0min speed=259783K/sec\n\n\
            md1 : active raid0 sda2[0] sdb2[1]\n      50 blocks 64k chunks\n      \n\
            md2 : inactive sdb3[0](S)\n      7 blocks super 1.2\n      \nunused devices: <none>\n";
        let parsed = arrays(text).unwrap();
        let summary =
            |array: &RaidArray<'_>| (array.active, array.required, array.failed, array.spare, array.synced);
        assert_eq!(
            parsed.iter().map(|array| array.state).collect::<Vec<_>>(),
            ["recovering", "active", "inactive"]
        );
        assert_eq!(
            parsed.iter().map(summary).collect::<Vec<_>>(),
            [(1.0, 2.0, 1.0, 1.0, 17.0), (2.0, 2.0, 0.0, 0.0, 50.0), (0.0, 0.0, 0.0, 1.0, 7.0)]
        );
    }
}
