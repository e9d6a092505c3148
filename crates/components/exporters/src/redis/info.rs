//! Converts the output of `INFO` to metrics (<https://redis.io/docs/latest/commands/info/>).

use std::collections::{BTreeMap, HashMap};
use std::sync::LazyLock;
use std::time::{SystemTime, UNIX_EPOCH};

use component::exporter::{Families, Kind, Metric, Points};

use super::writer::MetricWriter;

/// Longer addresses of a master are truncated, because several samples repeat them.
const MAX_ADDRESS_BYTES: usize = 255;
/// Unknown fields are ignored once a scrape has this many metric families, which are searched linearly.
const MAX_FAMILIES: usize = 2000;

/// The metric type and name for each field.
static FIELD_METRICS: LazyLock<HashMap<&str, (Kind, &str)>> = LazyLock::new(|| {
    let lines = include_str!("names.txt").lines();
    lines
        .filter_map(|line| {
            let mut words = line.split(' ');
            let kind = if words.next()? == "counter" { Kind::Counter } else { Kind::Gauge };
            let field = words.next()?;
            Some((field, (kind, words.next().unwrap_or(field))))
        })
        .collect()
});

/// Latency percentiles by command, parsed from `p50=0.001,p99=1.003`.
type Percentiles = BTreeMap<String, Vec<(f64, f64)>>;

/// Converts all sections.
pub fn write_info(text: &str, include_system_metrics: bool, writer: &mut MetricWriter<'_>) {
    let mut section = "";
    let mut fields: HashMap<&str, &str> = HashMap::new();
    let mut master = [String::new(), String::new()];
    let (mut calls, mut percentiles) = (HashMap::new(), Percentiles::new());
    for line in text.lines().map(str::trim) {
        if let Some(name) = line.strip_prefix("# ") {
            section = name;
            continue;
        }
        let Some((field, value)) = line.split_once(':') else { continue };
        fields.insert(field, value);
        if field.starts_with("master") {
            let [host, port] = &mut master;
            let value = &value[..value.floor_char_boundary(MAX_ADDRESS_BYTES)];
            if field.ends_with("_host") {
                value.clone_into(host);
            } else if field.ends_with("_port") {
                value.clone_into(port);
            }
        }
        let is_handled = match section {
            "Replication" => write_replication_field(field, value, &master, writer),
            "Server" => write_server_field(field, value, writer),
            "Commandstats" => {
                calls.extend(command(field, value, writer));
                true
            }
            "Latencystats" => {
                let quantiles = pairs(value).filter_map(|(quantile, value)| {
                    Some((quantile.get(1..)?.parse().ok()?, value.parse().ok()?))
                });
                if let Some(command) = field.strip_prefix("latency_percentiles_usec_") {
                    percentiles.insert(command.to_owned(), quantiles.collect());
                }
                true
            }
            "Errorstats" => {
                if let (Some(kind), Some(count)) = (field.strip_prefix("errorstat_"), number(value, "count"))
                {
                    writer.add_counter("errors_total", &[("err", kind)], count);
                }
                true
            }
            "Keyspace" => write_keyspace(field, value, writer),
            "Sentinel" => write_sentinel_field(field, value, writer),
            _ => false,
        };
        if is_handled {
            continue;
        }

        if include_system_metrics && field == "total_system_memory" {
            write_value("total_system_memory_bytes", Kind::Gauge, value, writer);
        } else {
            write_field(field, value, writer);
        }
    }
    for (command, parts) in percentiles {
        if let Some((count, sum)) = calls.get(&*command).copied() {
            let labels = vec![("cmd".into(), command)];
            let metric =
                Metric { labels, timestamp: None, points: Points::Distribution { parts, sum, count } };
            writer.family("latency_percentiles_usec", Kind::Summary).metrics.push(metric);
        }
    }
    write_instance_info(&fields, writer);
}

fn write_instance_info(fields: &HashMap<&str, &str>, writer: &mut MetricWriter<'_>) {
    let field = |name| fields.get(name).copied().unwrap_or_default();
    let mut labels = vec![
        ("role", field("role")),
        ("redis_version", field("redis_version")),
        ("redis_build_id", field("redis_build_id")),
        ("redis_mode", field("redis_mode")),
        ("os", field("os")),
        ("maxmemory_policy", field("maxmemory_policy")),
        ("tcp_port", field("tcp_port")),
        ("run_id", field("run_id")),
        ("process_id", field("process_id")),
        ("master_replid", field("master_replid")),
    ];
    labels.extend(
        ["valkey_version", "valkey_release_stage"]
            .iter()
            .filter_map(|name| Some((*name, *fields.get(name)?))),
    );
    writer.add_gauge("instance_info", &labels, true);
    if field("role") == "slave" {
        let labels = [
            ("master_host", field("master_host")),
            ("master_port", field("master_port")),
            ("read_only", field("slave_read_only")),
        ];
        writer.add_gauge("slave_info", &labels, true);
    }
}

/// Converts the output of `CLUSTER INFO`. Skips the fields that are also in `info_text`, the output of
/// `INFO`, because Valkey 9.1 reports many in both.
pub fn write_cluster_info(text: &str, info_text: &str, writer: &mut MetricWriter<'_>) {
    let info_fields: HashMap<&str, &str> =
        info_text.lines().filter_map(|line| line.trim().split_once(':')).collect();
    for (field, value) in text.lines().filter_map(|line| line.trim().split_once(':')) {
        if !info_fields.contains_key(field) {
            write_field(field, value, writer);
        }
    }
}

/// Converts a field that maps directly to one metric.
pub fn write_field(field: &str, value: &str, writer: &mut MetricWriter<'_>) {
    let (kind, name) = match FIELD_METRICS.get(field) {
        Some(entry) => *entry,
        None if writer.families.0.len() >= MAX_FAMILIES => return,
        None if field.starts_with("db") || field.starts_with("cluster_") => (Kind::Gauge, field),
        None => return,
    };
    write_value(name, kind, value, writer);
}

/// Writes the value of a field as a metric, unless it is neither a number nor a status.
fn write_value(name: &str, kind: Kind, value: &str, writer: &mut MetricWriter<'_>) {
    let value = match value {
        "ok" | "true" => 1.0,
        "err" | "fail" | "false" => 0.0,
        other => match other.parse() {
            Ok(value) => value,
            Err(_) => return,
        },
    };
    match name {
        "latest_fork_usec" => writer.add_gauge("latest_fork_seconds", &[], value / 1e6),
        _ => writer.family(name, kind).add_unlabeled(value),
    }
}

fn write_server_field(field: &str, value: &str, writer: &mut MetricWriter<'_>) -> bool {
    let Ok(value) = value.parse::<f64>() else { return false };
    match field {
        "uptime_in_seconds" => {
            let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
            writer.add_gauge("start_time_seconds", &[], now as f64 - value);
        }
        "configured_hz" | "hz" => writer.add_gauge(field, &[], value),
        _ => {}
    }
    false
}

/// Converts a field about the server's master or replicas, and returns whether it was handled. `KeyDB`
/// supports several masters and numbers their fields.
fn write_replication_field(
    field: &str,
    value: &str,
    master: &[String; 2],
    writer: &mut MetricWriter<'_>,
) -> bool {
    let master_labels = [("master_host", &*master[0]), ("master_port", &*master[1])];
    let name = match field {
        _ if field.starts_with("master") && field.ends_with("_link_status") => {
            writer.add_gauge("master_link_up", &master_labels, value == "up");
            return true;
        }
        _ if field.starts_with("master") && field.ends_with("_last_io_seconds_ago") => {
            "master_last_io_seconds_ago"
        }
        _ if field.starts_with("master") && field.ends_with("_sync_in_progress") => "master_sync_in_progress",
        "slave_repl_offset" => "slave_repl_offset",
        _ => return write_replica(field, value, writer),
    };
    writer.add_gauge(name, &master_labels, value.parse().unwrap_or(0.0));
    true
}

/// Converts a replica line such as `slave0:ip=10.254.11.1,port=6379,state=online,offset=1751844676,lag=0`.
fn write_replica(field: &str, value: &str, writer: &mut MetricWriter<'_>) -> bool {
    let is_numbered =
        field.strip_prefix("slave").is_some_and(|number| number.starts_with(|c: char| c.is_ascii_digit()));
    if !is_numbered {
        return false;
    }
    let Some(offset) = number(value, "offset") else { return false };
    let part = |name| text(value, name).unwrap_or_default();
    let labels = [("slave_ip", part("ip")), ("slave_port", part("port")), ("slave_state", part("state"))];
    writer.add_gauge("connected_slave_offset_bytes", &labels, offset);
    if let Some(lag) = number(value, "lag") {
        writer.add_gauge("connected_slave_lag_seconds", &labels, lag);
    }
    true
}

/// Converts a line such as
/// `cmdstat_get:calls=21,usec=175,usec_per_call=8.33,rejected_calls=0,failed_calls=0`. Returns the command,
/// its number of calls and their total microseconds.
fn command<'a>(field: &'a str, value: &str, writer: &mut MetricWriter<'_>) -> Option<(&'a str, (f64, f64))> {
    let command = field.strip_prefix("cmdstat_")?;
    let (calls, microseconds) = (number(value, "calls")?, number(value, "usec")?);
    let labels = [("cmd", command)];
    writer.add_counter("commands_total", &labels, calls);
    writer.add_counter("commands_duration_seconds_total", &labels, microseconds / 1e6);
    for (part, name) in
        [("rejected_calls", "commands_rejected_calls_total"), ("failed_calls", "commands_failed_calls_total")]
    {
        if let Some(count) = number(value, part) {
            writer.add_counter(name, &labels, count);
        }
    }
    Some((command, (calls, microseconds)))
}

/// Converts a keyspace line such as `db0:keys=1,expires=0,avg_ttl=0,cached_keys=0`.
fn write_keyspace(field: &str, value: &str, writer: &mut MetricWriter<'_>) -> bool {
    let (Some(keys), Some(expiring)) = (number(value, "keys"), number(value, "expires")) else {
        return false;
    };
    let labels = [("db", field)];
    writer.add_gauge("db_keys", &labels, keys);
    writer.add_gauge("db_keys_expiring", &labels, expiring);
    // Like `redis_exporter`, this reads the fourth field, whose name differs between servers.
    let fourth = value.split(',').nth(3).and_then(|part| part.split_once('='));
    if let Some(cached) = fourth.and_then(|(_, count)| count.parse::<f64>().ok()) {
        writer.add_gauge("db_keys_cached", &labels, cached);
    }
    if let Some(milliseconds) = number(value, "avg_ttl") {
        writer.add_gauge("db_avg_ttl_seconds", &labels, milliseconds / 1000.0);
    }
    true
}

/// Converts a Sentinel line such as
/// `master0:name=user03,status=sdown,address=192.169.2.52:6381,slaves=1,sentinels=5`.
fn write_sentinel_field(field: &str, value: &str, writer: &mut MetricWriter<'_>) -> bool {
    const UNLABELED_FIELDS: [&str; 5] = [
        "sentinel_masters",
        "sentinel_tilt",
        "sentinel_running_scripts",
        "sentinel_scripts_queue_length",
        "sentinel_simulate_failure_flags",
    ];
    if UNLABELED_FIELDS.contains(&field) {
        writer.add_gauge(field, &[], value.parse().unwrap_or(0.0));
        return true;
    }
    let (Some(replicas), Some(sentinels)) = (number(value, "slaves"), number(value, "sentinels")) else {
        return false;
    };
    let part = |name| text(value, name).unwrap_or_default();
    let labels = [("master_name", part("name")), ("master_address", part("address"))];
    let status = part("status");
    writer.add_gauge(
        "sentinel_master_status",
        &[labels[0], labels[1], ("master_status", status)],
        status == "ok",
    );
    writer.add_gauge("sentinel_master_slaves", &labels, replicas);
    writer.add_gauge("sentinel_master_sentinels", &labels, sentinels);
    true
}

fn pairs(value: &str) -> impl Iterator<Item = (&str, &str)> {
    value.split(',').filter_map(|part| part.split_once('='))
}

fn text<'a>(value: &'a str, name: &str) -> Option<&'a str> {
    pairs(value).find(|(entry, _)| *entry == name).map(|(_, value)| value)
}

fn number(value: &str, name: &str) -> Option<f64> {
    text(value, name)?.parse().ok()
}

/// Converts the response to `INFO`, for fuzzing.
pub fn fuzz(text: &str) {
    write_info(text, true, &mut MetricWriter { families: &mut Families::default(), namespace: "redis" });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn oversized_response_is_bounded() {
        let mut text = format!("# Replication\nmaster_host:{}\nmaster_link_status:up\n", "h".repeat(10_000));
        text.extend((0..2 * MAX_FAMILIES).map(|number| format!("cluster_{number}:1\n")));
        let mut families = Families::default();
        write_info(&text, false, &mut MetricWriter { families: &mut families, namespace: "" });
        assert_eq!(families.0[0].metrics[0].labels[0].1.len(), MAX_ADDRESS_BYTES);
        // `instance_info` follows the fields.
        assert_eq!(families.0.len(), MAX_FAMILIES + 1);
    }
}
