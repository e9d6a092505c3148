//! The `bcache` collector (<https://docs.kernel.org/admin-guide/bcache.html>).

use std::io;

use component::exporter::Page;

use super::super::host::Host;
use super::attributes::{Attribute, add, is_numbered};

const CACHE_SET: [Attribute; 10] = [
    ("average_key_size", "average_key_size_sectors", 1.0),
    ("btree_cache_size", "btree_cache_size_bytes", 1.0),
    ("cache_available_percent", "cache_available_percent", 1.0),
    ("congested", "congested", 1.0),
    ("root_usage_percent", "root_usage_percent", 1.0),
    ("tree_depth", "tree_depth", 1.0),
    ("internal/active_journal_entries", "active_journal_entries", 1.0),
    ("internal/btree_nodes", "btree_nodes", 1.0),
    // node_exporter treats these microseconds as nanoseconds. Dashboards expect its value.
    ("internal/btree_read_average_duration_us", "btree_read_average_duration_seconds", 1e-9),
    ("internal/cache_read_races", "cache_read_races_total", 1.0),
];
const BACKING_DEVICE: [Attribute; 8] = [
    ("dirty_data", "dirty_data_bytes", 1.0),
    ("stats_total/bypassed", "bypassed_bytes_total", 1.0),
    ("stats_total/cache_bypass_hits", "cache_bypass_hits_total", 1.0),
    ("stats_total/cache_bypass_misses", "cache_bypass_misses_total", 1.0),
    ("stats_total/cache_hits", "cache_hits_total", 1.0),
    ("stats_total/cache_miss_collisions", "cache_miss_collisions_total", 1.0),
    ("stats_total/cache_misses", "cache_misses_total", 1.0),
    ("stats_total/cache_readaheads", "cache_readaheads_total", 1.0),
];
const CACHE_DEVICE: [Attribute; 3] = [
    ("io_errors", "io_errors", 1.0),
    ("metadata_written", "metadata_written_bytes_total", 1.0),
    ("written", "written_bytes_total", 1.0),
];
/// The keys in `writeback_rate_debug` and `priority_stats`, and their metrics.
const KEY_METRICS: [(&str, &str); 7] = [
    ("target", "dirty_target_bytes"),
    ("rate", "writeback_rate"),
    ("proportional", "writeback_rate_proportional_term"),
    ("integral", "writeback_rate_integral_term"),
    ("change", "writeback_change"),
    ("Unused", "priority_stats_unused_percent"),
    ("Metadata", "priority_stats_metadata_percent"),
];
const HELP: &str = "Statistic from /sys/fs/bcache.";

pub fn bcache(priority_stats: bool, host: &mut Host, out: &mut Page) -> io::Result<()> {
    for uuid in host.sys_names("fs/bcache").unwrap_or_default().iter().filter(|name| name.contains('-')) {
        let dir = format!("fs/bcache/{uuid}");
        write_metrics(&dir, &CACHE_SET, None, &[("uuid", uuid)], host, out);
        for disk in host.sys_names(&dir)?.iter() {
            let (label, attributes, key_value_file) = if is_numbered(disk, "bdev") {
                ("backing_device", &BACKING_DEVICE[..], Some("writeback_rate_debug"))
            } else if is_numbered(disk, "cache") {
                ("cache_device", &CACHE_DEVICE[..], priority_stats.then_some("priority_stats"))
            } else {
                continue;
            };
            write_metrics(
                &format!("{dir}/{disk}"),
                attributes,
                key_value_file,
                &[("uuid", uuid), (label, disk)],
                host,
                out,
            );
        }
    }
    Ok(())
}

fn write_metrics(
    dir: &str,
    attributes: &[Attribute],
    key_value_file: Option<&str>,
    labels: &[(&'static str, &str)],
    host: &mut Host,
    out: &mut Page,
) {
    let mut read = |file: &str| host.sys(&format!("{dir}/{file}")).unwrap_or_default();
    for (file, name, scale) in attributes {
        if let Some(value) = parse_human_size(&read(file)) {
            add(format!("node_bcache_{name}"), HELP, labels, value * scale, out);
        }
    }
    let text = key_value_file.map(read).unwrap_or_default();
    for (key, value) in text.lines().filter_map(|line| line.split_once(':')) {
        if let (Some((_, name)), Some(value)) =
            (KEY_METRICS.iter().find(|(name_key, _)| *name_key == key), parse_human_size(value))
        {
            add(format!("node_bcache_{name}"), HELP, labels, value, out);
        }
    }
}

/// Parses a value such as `-1.5M/sec`. The digit after the point counts units of 100/1024 (`bch_hprint` in
/// the kernel's `drivers/md/bcache/util.c`).
fn parse_human_size(text: &str) -> Option<f64> {
    let text = text.trim().trim_end_matches("/sec").trim_end_matches('%');
    let Some(power) = "kMGTPEZY".chars().position(|scale| text.ends_with(scale)) else {
        return text.parse().ok();
    };
    let digits = &text[..text.len() - 1];
    let (whole, fraction) = digits.split_once('.').unwrap_or((digits, "0"));
    let (whole, fraction): (f64, f64) = (whole.parse().ok()?, fraction.parse().ok()?);
    Some(((whole + (fraction / 10.24).copysign(whole)) * 1024_f64.powi(power as i32 + 1)).trunc())
}
