//! Collectors for XFS, Btrfs and ZFS statistics.

use std::io;

use component::exporter::{Kind, Page};

use super::super::host::{Host, names, number};
use super::attributes::{Attribute, add, write_attributes};

/// The lines of `/sys/fs/xfs/<device>/stats/stats`, with their metric prefix and column names.
const XFS_LINES: [(&str, &str, &[&str]); 8] = [
    (
        "extent_alloc",
        "extent_allocation_",
        &["extents_allocated", "blocks_allocated", "extents_freed", "blocks_freed"],
    ),
    ("abt", "allocation_btree_", &["lookups", "compares", "records_inserted", "records_deleted"]),
    (
        "blk_map",
        "block_mapping_",
        &[
            "reads",
            "writes",
            "unmaps",
            "extent_list_insertions",
            "extent_list_deletions",
            "extent_list_lookups",
            "extent_list_compares",
        ],
    ),
    ("bmbt", "block_map_btree_", &["lookups", "compares", "records_inserted", "records_deleted"]),
    ("dir", "directory_operation_", &["lookup", "create", "remove", "getdents"]),
    (
        "ig",
        "inode_operation_",
        &["attempts", "found", "recycled", "missed", "duplicates", "reclaims", "attribute_changes"],
    ),
    ("rw", "", &["write_calls", "read_calls"]),
    ("vnodes", "vnode_", &["active", "allocate", "get", "hold", "release", "reclaim", "remove"]),
];

pub fn xfs(host: &mut Host, out: &mut Page) -> io::Result<()> {
    for device in host.sys_names("fs/xfs").unwrap_or_default().iter().filter(|name| *name != "stats") {
        // Not every entry is a device.
        let Ok(text) = host.sys(&format!("fs/xfs/{device}/stats/stats")) else { continue };
        for (key, values) in text.lines().filter_map(|line| line.split_once(' ')) {
            let Some((_, prefix, columns)) = XFS_LINES.iter().find(|(line_key, ..)| *line_key == key) else {
                continue;
            };
            for (column, value) in columns.iter().zip(values.split(' ')) {
                let name = format!("node_xfs_{prefix}{column}_total");
                add(name, "XFS file system statistic.", &[("device", device)], number(value)?, out);
            }
        }
    }
    Ok(())
}

/// Lines of `commit_stats`.
const COMMITS: [Attribute; 4] = [
    ("commits", "commits_total", 1.0),
    ("last_commit_ms", "last_commit_seconds", 1e3),
    ("max_commit_ms", "max_commit_seconds", 1e3),
    ("total_commit_ms", "commit_seconds_total", 1e3),
];

/// Collects Btrfs statistics (<https://btrfs.readthedocs.io/en/latest/ch-sysfs.html>).
pub fn btrfs(host: &mut Host, out: &mut Page) -> io::Result<()> {
    for name in host.sys_names("fs/btrfs").unwrap_or_default().iter().filter(|name| name.contains('-')) {
        let dir = format!("fs/btrfs/{name}");
        let [uuid, label, commits] = ["metadata_uuid", "label", "commit_stats"]
            .map(|file| host.sys(&format!("{dir}/{file}")).unwrap_or_default());
        let uuid = ("uuid", if uuid.is_empty() { &**name } else { &*uuid });
        add(
            "node_btrfs_info",
            "Btrfs file system information. The value is always 1.",
            &[uuid, ("label", &label)],
            1.0,
            out,
        );
        for (key, name, divisor) in COMMITS {
            let value = commits.lines().find_map(|line| line.strip_prefix(key)).map_or(Ok(0.0), number)?;
            add(format!("node_btrfs_{name}"), "Btrfs commit statistic.", &[uuid], value / divisor, out);
        }
        let reserve = [("allocation/global_rsv_size", "global_rsv_size_bytes", 1.0)];
        write_attributes("node_btrfs", (&dir, &reserve), &[uuid], host, out);
        let devices = host.sys_names(&format!("{dir}/devices"))?;
        for device in devices.iter() {
            let size = [("size", "device_size_bytes", 512.0)];
            let dir = format!("{dir}/devices/{device}");
            write_attributes("node_btrfs", (&dir, &size), &[uuid, ("device", device)], host, out);
        }
        for kind in ["data", "metadata", "system"] {
            let dir = format!("{dir}/allocation/{kind}");
            write_block_groups(&dir, [uuid, ("block_group_type", kind)], devices.len() as f64, host, out);
        }
    }
    Ok(())
}

/// Writes the allocation of one block group type, for each RAID profile.
fn write_block_groups(
    dir: &str,
    labels: [(&'static str, &str); 2],
    devices: f64,
    host: &mut Host,
    out: &mut Page,
) {
    const USAGE: [Attribute; 2] = [("used_bytes", "used_bytes", 1.0), ("total_bytes", "size_bytes", 1.0)];
    write_attributes("node_btrfs", (dir, &[("bytes_reserved", "reserved_bytes", 1.0)]), &labels, host, out);
    for mode in host.sys_names(dir).unwrap_or_default().iter() {
        let ratio = match &**mode {
            "single" | "raid0" => 1.0,
            "dup" | "raid1" | "raid10" => 2.0,
            "raid1c3" => 3.0,
            "raid1c4" => 4.0,
            "raid5" => devices / (devices - 1.0),
            "raid6" => devices / (devices - 2.0),
            _ => continue,
        };
        let labels = [labels[0], labels[1], ("mode", mode)];
        write_attributes("node_btrfs", (&format!("{dir}/{mode}"), &USAGE), &labels, host, out);
        add("node_btrfs_allocation_ratio", "Ratio of raw disk space to usable space.", &labels, ratio, out);
    }
}

const ZFS_DIR: &str = "spl/kstat/zfs";
/// The kstat files, and their names in metrics.
const ZFS_KSTATS: [(&str, &str); 11] = [
    ("abdstats", "abd"),
    ("arcstats", "arc"),
    ("dbufstats", "dbuf"),
    ("dmu_tx", "dmu_tx"),
    ("dnodestats", "dnode"),
    ("fm", "fm"),
    ("vdev_cache_stats", "vdev_cache"),
    ("vdev_mirror_stats", "vdev_mirror"),
    ("xuio_stats", "xuio"),
    ("zfetchstats", "zfetch"),
    ("zil", "zil"),
];
const POOL_STATES: [&str; 7] =
    ["online", "degraded", "faulted", "offline", "removed", "unavail", "suspended"];
const ZFS_HELP: &str = "Statistic from /proc/spl/kstat/zfs.";

pub fn zfs(host: &mut Host, out: &mut Page) -> io::Result<()> {
    for entry in names(&host.proc.join(ZFS_DIR))? {
        let path = format!("{ZFS_DIR}/{entry}");
        if let Some((_, subsystem)) = ZFS_KSTATS.iter().find(|(file, _)| *file == entry) {
            for (name, value) in parse_kstat(&host.proc_once(&path)?) {
                let name = format!("node_zfs_{subsystem}_{}", name.replace('-', "_"));
                out.family(name, ZFS_HELP, Kind::Untyped).add_unlabeled(value);
            }
            continue;
        }
        // Each directory is a pool. Datasets may disappear while they are being read.
        for file in names(&host.proc.join(&path)).unwrap_or_default() {
            if (file == "io" || file == "state" || file.starts_with("objset-"))
                && let Ok(text) = host.proc_once(&format!("{path}/{file}"))
            {
                write_pool_metrics(&entry, &file, &text, out)?;
            }
        }
    }
    Ok(())
}

fn write_pool_metrics(pool: &str, file: &str, text: &str, out: &mut Page) -> io::Result<()> {
    match file {
        "state" => {
            let family =
                out.get_or_create("node_zfs_zpool_state", "Whether the pool is in this state.", Kind::Gauge);
            for state in POOL_STATES {
                let is_current = text.trim().eq_ignore_ascii_case(state);
                family.add(&[("zpool", pool), ("state", state)], f64::from(u8::from(is_current)));
            }
        }
        "io" => {
            let mut lines = text.lines().skip(1).map(str::split_ascii_whitespace);
            for (name, value) in lines.next().into_iter().flatten().zip(lines.flatten()) {
                out.get_or_create(format!("node_zfs_zpool_{name}"), ZFS_HELP, Kind::Untyped)
                    .add(&[("zpool", pool)], number(value)?);
            }
        }
        _ => {
            // A dataset name may contain spaces.
            let line = text.lines().find_map(|line| line.strip_prefix("dataset_name")).unwrap_or_default();
            let dataset = line.trim_start().split_once(' ').map_or("", |(_type, name)| name.trim_start());
            for (name, value) in parse_kstat(text) {
                out.get_or_create(format!("node_zfs_zpool_dataset_{name}"), ZFS_HELP, Kind::Untyped)
                    .add(&[("zpool", pool), ("dataset", dataset)], value);
            }
        }
    }
    Ok(())
}

/// Parses a kstat file: two header lines, then name, type and value per line. Types 3 and 4 are 64-bit
/// integers (`include/os/linux/spl/sys/kstat.h` in OpenZFS).
fn parse_kstat(text: &str) -> impl Iterator<Item = (&str, f64)> {
    text.lines().skip(2).filter_map(|line| {
        let mut words = line.split_ascii_whitespace();
        let (name, kind, value) = (words.next()?, words.next()?, words.next()?);
        if !matches!(kind, "3" | "4") {
            return None;
        }
        Some((name, value.parse().ok()?))
    })
}
