//! Conversions for query results that are not plain tables of numbers.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use component::exporter::{Families, Kind, Metric, Points};
use regex::Regex;

use super::Arguments;
use super::collectors::ServerVersion;
use crate::table::Rows;

pub(super) const PICOS_PER_SECOND: f64 = 1e12;

/// Adds a metric with the prefix `mysql_`.
pub(super) fn add_metric(
    out: &mut Families,
    name: &str,
    kind: Kind,
    labels: &[(&'static str, &str)],
    value: f64,
) {
    let help = format!("{} of the server.", name.replace('_', " "));
    out.get_or_create(format!("mysql_{name}"), help, kind).add(labels, value);
}

/// Quotes a string as an SQL literal.
pub fn quoted(text: &str) -> String {
    format!("'{}'", text.replace('\\', "\\\\").replace('\'', "''"))
}

/// Parses a number, or a keyword or timestamp that represents one.
fn value(text: &str) -> Option<f64> {
    match &*text.to_lowercase() {
        "yes" | "on" | "primary" => Some(1.0),
        "no" | "off" | "disabled" | "connecting" | "non-primary" | "disconnected" => Some(0.0),
        _ => text.parse().ok().or_else(|| parse_timestamp(text)),
    }
}

/// Parses a UTC timestamp such as `2024-03-01 12:00:00` or, for certificates, `Mar 1 12:00:00 2024 GMT`.
pub(super) fn parse_timestamp(text: &str) -> Option<f64> {
    let formats = ["%Y-%m-%d %H:%M:%S%.f", "%b %e %H:%M:%S %Y GMT"];
    let parsed = formats.iter().find_map(|format| jiff::civil::DateTime::strptime(format, text).ok())?;
    let timestamp = parsed.to_zoned_datetime(jiff::tz::TimeZone::UTC).ok()?.timestamp();
    Some(timestamp.as_second() as f64 + f64::from(timestamp.subsec_nanosecond()) / 1e9)
}

/// Converts a variable name to a valid metric name.
fn sanitized(name: &str) -> String {
    let character = |character: char| {
        if character.is_ascii_alphanumeric() { character.to_ascii_lowercase() } else { '_' }
    };
    name.chars().map(character).collect()
}

/// Groups of status variables that form one metric each: the prefix, the metric, its label and its type.
const STATUS_GROUPS: [(&str, &str, &str, Kind); 6] = [
    ("com_", "global_status_commands_total", "command", Kind::Counter),
    ("handler_", "global_status_handlers_total", "handler", Kind::Counter),
    ("connection_errors_", "global_status_connection_errors_total", "error", Kind::Counter),
    ("innodb_buffer_pool_pages_", "global_status_buffer_pool_pages", "state", Kind::Gauge),
    ("innodb_rows_", "global_status_innodb_row_ops_total", "operation", Kind::Counter),
    ("performance_schema_", "global_status_performance_schema_lost_total", "instrumentation", Kind::Counter),
];

pub fn global_status(_: &Arguments, rows: &Rows, out: &mut Families) {
    for row in rows.iter() {
        let name = sanitized(row.cell(0));
        let Some(value) = value(row.cell(1)) else { continue };
        let group = STATUS_GROUPS.iter().find_map(|group| Some((group, name.strip_prefix(group.0)?)));
        let Some(((prefix, metric, label, kind), rest)) = group else {
            add_metric(out, &format!("global_status_{name}"), Kind::Untyped, &[], value);
            continue;
        };
        match (*prefix, rest) {
            ("innodb_buffer_pool_pages_", "total") => {}
            ("innodb_buffer_pool_pages_", "dirty") => {
                add_metric(out, "global_status_buffer_pool_dirty_pages", Kind::Gauge, &[], value);
            }
            ("innodb_buffer_pool_pages_", "data" | "free" | "misc" | "old") => {
                add_metric(out, metric, *kind, &[(label, rest)], value);
            }
            ("innodb_buffer_pool_pages_", _) => {
                let labels = [("operation", rest)];
                add_metric(
                    out,
                    "global_status_buffer_pool_page_changes_total",
                    Kind::Counter,
                    &labels,
                    value,
                );
            }
            _ => add_metric(out, metric, *kind, &[(label, rest)], value),
        }
    }
    add_galera_status(rows, out);
}

/// Adds the status metrics of a Galera node.
fn add_galera_status(rows: &Rows, out: &mut Families) {
    let text = |name: &str| rows.iter().find(|row| row.cell(0) == name).map_or("", |row| row.cell(1));
    let names = ["wsrep_local_state_uuid", "wsrep_cluster_state_uuid", "wsrep_provider_version"];
    if !text(names[0]).is_empty() {
        add_metric(out, "galera_status_info", Kind::Gauge, &names.map(|name| (name, text(name))), 1.0);
    }
    let latencies: Vec<f64> =
        text("wsrep_evs_repl_latency").split('/').filter_map(|part| part.parse().ok()).collect();
    let names = ["min_seconds", "avg_seconds", "max_seconds", "stdev", "sample_size"];
    if latencies.len() == names.len() {
        for (name, value) in names.iter().zip(latencies) {
            add_metric(out, &format!("galera_evs_repl_latency_{name}"), Kind::Gauge, &[], value);
        }
    }
}

pub fn variables(_: &Arguments, rows: &Rows, out: &mut Families) {
    let text = |name: &str| rows.iter().find(|row| row.cell(0) == name).map_or("", |row| row.cell(1));
    for row in rows.iter() {
        if let Some(value) = value(row.cell(1)) {
            add_metric(out, &format!("global_variables_{}", sanitized(row.cell(0))), Kind::Gauge, &[], value);
        }
    }
    let names = ["innodb_version", "version", "version_comment"];
    add_metric(out, "version_info", Kind::Gauge, &names.map(|name| (name, text(name))), 1.0);
    let cluster = text("wsrep_cluster_name");
    if !cluster.is_empty() {
        add_metric(out, "galera_variables_info", Kind::Gauge, &[("wsrep_cluster_name", cluster)], 1.0);
    }
    let options = text("wsrep_provider_options");
    if !options.is_empty() {
        add_metric(out, "galera_gcache_size_bytes", Kind::Gauge, &[], gcache_size(options).unwrap_or(0.0));
    }
    let level =
        ["transaction_isolation", "tx_isolation"].map(text).into_iter().find(|level| !level.is_empty());
    if let Some(level) = level {
        add_metric(out, "transaction_isolation", Kind::Gauge, &[("level", level)], 1.0);
    }
}

/// Extracts the cache size in bytes from provider options such as `…; gcache.size = 128M; …`.
fn gcache_size(options: &str) -> Option<f64> {
    let (_, size) = options.split_once("gcache.size = ")?;
    let size = size.split(';').next()?;
    let digits = size.trim_end_matches(['M', 'G']);
    let factor = match size.chars().last()? {
        'M' => 1_048_576.0,
        'G' => 1_073_741_824.0,
        _ => 1.0,
    };
    Some(digits.parse::<f64>().ok()? * factor)
}

/// Returns the variants of the replica status query for different servers.
pub fn replica_queries(_: &Arguments, _: &ServerVersion) -> Vec<String> {
    ["SHOW ALL SLAVES STATUS", "SHOW SLAVE STATUS", "SHOW REPLICA STATUS"].map(str::to_owned).to_vec()
}

pub fn replica(_: &Arguments, rows: &Rows, out: &mut Families) {
    for row in rows.iter() {
        let first_non_empty =
            |names: [&str; 2]| names.map(|name| row.get(name)).into_iter().find(|text| !text.is_empty());
        let labels = [
            ("master_host", first_non_empty(["Master_Host", "Source_Host"]).unwrap_or_default()),
            ("master_uuid", first_non_empty(["Master_UUID", "Source_UUID"]).unwrap_or_default()),
            ("channel_name", row.get("Channel_Name")),
            ("connection_name", row.get("Connection_name")),
        ];
        for (name, text) in row.cells() {
            if let Some(value) = value(text) {
                add_metric(
                    out,
                    &format!("slave_status_{}", name.to_lowercase()),
                    Kind::Untyped,
                    &labels,
                    value,
                );
            }
        }
        // The format is a list of domain, server and sequence number, as in `0-1-100,1-2-7`.
        for name in ["Gtid_IO_Pos", "Gtid_Slave_Pos"] {
            for position in row.get(name).split(',') {
                let parts: Vec<&str> = position.split('-').collect();
                if let [domain, server, number] = parts[..]
                    && let Ok(number) = number.parse()
                {
                    let mut labels = labels.to_vec();
                    labels.extend([("domain_id", domain), ("server_id", server)]);
                    add_metric(
                        out,
                        &format!("slave_status_{}", name.to_lowercase()),
                        Kind::Gauge,
                        &labels,
                        number,
                    );
                }
            }
        }
    }
}

/// Converts the query response time distribution to a histogram.
pub fn response_times(_: &Arguments, rows: &Rows, out: &mut Families) {
    let (mut count, mut sum, mut parts) = (0.0, 0.0, Vec::new());
    for row in rows.iter() {
        let [bound, bucket_count, total] = [0, 1, 2].map(|index| row.cell(index).trim().parse::<f64>());
        count += bucket_count.unwrap_or_default();
        sum += total.unwrap_or_default();
        if let Ok(bound) = bound {
            parts.push((bound, count));
        }
    }
    let points = Points::Distribution { parts, sum, count };
    let help = "Distribution of statement response times in seconds.";
    let family = out.family("mysql_info_schema_query_response_time_seconds", help, Kind::Histogram);
    family.metrics.push(Metric { labels: Vec::new(), timestamp: None, points });
}

pub fn binary_logs(_: &Arguments, rows: &Rows, out: &mut Families) {
    let size: f64 = rows.iter().filter_map(|row| row.cell(1).parse::<f64>().ok()).sum();
    add_metric(out, "binlog_size_bytes", Kind::Gauge, &[], size);
    add_metric(out, "binlog_files", Kind::Gauge, &[], rows.rows.len() as f64);
    let last = rows.iter().last().and_then(|row| row.cell(0).rsplit('.').next()?.parse().ok());
    add_metric(out, "binlog_file_number", Kind::Gauge, &[], last.unwrap_or_default());
}

/// Converts client or user statistics. The first column is the name, and the others are totals.
pub fn usage_statistics(subject: &'static str, rows: &Rows, out: &mut Families) {
    for row in rows.iter() {
        for (name, text) in row.cells().skip(1) {
            let name = name.to_lowercase();
            let (name, kind) = match &*name {
                "total_connections" => (name, Kind::Counter),
                "concurrent_connections" => (name, Kind::Gauge),
                // The reference exporter does not know this column for users, and exposes it untyped.
                "max_statement_time_exceeded" if subject == "user" => (name, Kind::Untyped),
                "busy_time" => ("busy_seconds_total".to_owned(), Kind::Counter),
                "connected_time" | "cpu_time" => (format!("{name}_seconds_total"), Kind::Counter),
                _ => (format!("{name}_total"), Kind::Counter),
            };
            if let Ok(value) = text.parse() {
                add_metric(
                    out,
                    &format!("info_schema_{subject}_statistics_{name}"),
                    kind,
                    &[(subject, row.cell(0))],
                    value,
                );
            }
        }
    }
}

pub fn innodb(_: &Arguments, rows: &Rows, out: &mut Families) {
    static QUEUE: LazyLock<Option<Regex>> =
        LazyLock::new(|| Regex::new(r"(\d+) queries inside InnoDB, (\d+) queries in queue").ok());
    static VIEWS: LazyLock<Option<Regex>> =
        LazyLock::new(|| Regex::new(r"(\d+) read views open inside InnoDB").ok());
    let text = rows.iter().next().map_or("", |row| row.cell(2));
    for (pattern, names) in [
        (&QUEUE, &["queries_inside_innodb", "queries_in_queue"][..]),
        (&VIEWS, &["read_views_open_inside_innodb"][..]),
    ] {
        let Some(captures) = pattern.as_ref().and_then(|pattern| pattern.captures(text)) else { continue };
        for (index, name) in names.iter().enumerate() {
            let value =
                captures.get(index + 1).and_then(|number| number.as_str().parse().ok()).unwrap_or_default();
            add_metric(out, &format!("engine_innodb_{name}"), Kind::Gauge, &[], value);
        }
    }
}

pub fn tokudb(_: &Arguments, rows: &Rows, out: &mut Families) {
    for row in rows.iter() {
        if let Some(value) = value(row.cell(2)) {
            let name = row.cell(1).to_lowercase().replace(['>', ',', ':', '(', ')'], "");
            let name = name.replace([' ', '-'], "_").replace(['+', '/'], "and");
            add_metric(out, &format!("engine_tokudb_{name}"), Kind::Untyped, &[], value);
        }
    }
}

/// Converts InnoDB metrics. The columns are name, subsystem, type and count.
pub fn innodb_metrics(_: &Arguments, rows: &Rows, out: &mut Families) {
    for row in rows.iter() {
        let (name, subsystem, kind) = (row.cell(0), row.cell(1), row.cell(2));
        let Ok(value) = row.cell(3).parse::<f64>() else { continue };
        if subsystem == "buffer_page_io" {
            for direction in ["read", "written"] {
                if let Some(page) =
                    name.strip_prefix("buffer_page_").and_then(|rest| rest.strip_prefix(direction))
                {
                    let metric = format!("info_schema_innodb_metrics_buffer_page_{direction}_total");
                    add_metric(out, &metric, Kind::Counter, &[("type", page.trim_start_matches('_'))], value);
                }
            }
        } else if let Some(state) = name.strip_prefix("buffer_pool_pages_").filter(|_| subsystem == "buffer")
        {
            match state {
                "total" => {}
                "dirty" => add_metric(
                    out,
                    "info_schema_innodb_metrics_buffer_pool_dirty_pages",
                    Kind::Gauge,
                    &[],
                    value,
                ),
                _ => add_metric(
                    out,
                    "info_schema_innodb_metrics_buffer_pool_pages",
                    Kind::Gauge,
                    &[("state", state)],
                    value,
                ),
            }
        } else {
            let metric = format!("info_schema_innodb_metrics_{subsystem}_{name}");
            let is_counter = matches!(kind, "counter" | "status_counter") && value >= 0.0;
            match is_counter {
                true => add_metric(out, &format!("{metric}_total"), Kind::Counter, &[], value),
                false => add_metric(out, &metric, Kind::Gauge, &[], value),
            }
        }
    }
}

pub fn connection_queries(arguments: &Arguments, _: &ServerVersion) -> Vec<String> {
    vec![format!(
        "SELECT user, SUBSTRING_INDEX(host, ':', 1), IFNULL(command, ''), IFNULL(state, ''), COUNT(*), SUM(time) \
         FROM information_schema.processlist WHERE id != CONNECTION_ID() AND time >= {} GROUP BY 1, 2, 3, 4",
        arguments.processlist.min_time
    )]
}

pub fn connections(arguments: &Arguments, rows: &Rows, out: &mut Families) {
    let state = |text: &str| {
        let text = if text.is_empty() { "unknown".to_owned() } else { text.to_lowercase() };
        text.replace([';', ',', ':', '.', '(', ')'], "").replace([' ', '-'], "_")
    };
    let (mut by_state, mut by_user, mut by_host) = (BTreeMap::new(), BTreeMap::new(), BTreeMap::new());
    for row in rows.iter() {
        let [count, seconds] = [4, 5].map(|index| row.cell(index).parse::<f64>().unwrap_or_default());
        let key = (state(row.cell(2)), state(row.cell(3)));
        let (total_count, total_seconds): &mut (f64, f64) = by_state.entry(key).or_default();
        *total_count += count;
        *total_seconds += seconds;
        *by_user.entry(row.cell(0)).or_insert(0.0) += count;
        *by_host.entry(if row.cell(1).is_empty() { "unknown" } else { row.cell(1) }).or_insert(0.0) += count;
    }
    for ((command, state), (count, seconds)) in &by_state {
        let labels = [("command", &**command), ("state", &**state)];
        add_metric(out, "info_schema_processlist_threads", Kind::Gauge, &labels, *count);
        add_metric(out, "info_schema_processlist_seconds", Kind::Gauge, &labels, *seconds);
    }
    if arguments.processlist.processes_by_host {
        for (host, count) in by_host {
            add_metric(
                out,
                "info_schema_processlist_processes_by_host",
                Kind::Gauge,
                &[("client_host", host)],
                count,
            );
        }
    }
    if arguments.processlist.processes_by_user {
        for (user, count) in by_user {
            add_metric(
                out,
                "info_schema_processlist_processes_by_user",
                Kind::Gauge,
                &[("mysql_user", user)],
                count,
            );
        }
    }
}

/// Returns the SQL condition that selects the configured databases.
pub fn database_condition(arguments: &Arguments) -> String {
    match &*arguments.tables.databases {
        "*" => "table_schema NOT IN ('mysql', 'performance_schema', 'information_schema', 'sys')".to_owned(),
        names => {
            let names: Vec<String> = names.split(',').map(|name| quoted(name.trim())).collect();
            format!("table_schema IN ({})", names.join(", "))
        }
    }
}

pub fn users(arguments: &Arguments, rows: &Rows, out: &mut Families) {
    let reports_privileges = arguments.user.privileges;
    for row in rows.iter() {
        let labels = [("mysql_user", row.get("user")), ("hostmask", row.get("host"))];
        for (name, text) in row.cells() {
            let name = name.to_lowercase();
            let value = match text {
                "Y" if reports_privileges && name.ends_with("_priv") => Some(1.0),
                "N" if reports_privileges && name.ends_with("_priv") => Some(0.0),
                _ if name.starts_with("max_") && name != "max_statement_time" => text.parse().ok(),
                _ => None,
            };
            if let Some(value) = value {
                add_metric(out, &format!("mysql_{name}"), Kind::Gauge, &labels, value);
            }
        }
    }
}

/// Converts the list of replicas. The columns are server ID, host, port, the source's ID and, on newer
/// servers, a UUID.
pub fn replica_hosts(_: &Arguments, rows: &Rows, out: &mut Families) {
    for row in rows.iter() {
        let (fourth, fifth) = (row.cell(3), row.cell(4));
        let is_uuid = fifth.len() == 36 && fifth.matches('-').count() == 4;
        let (master, uuid) = match (fifth, is_uuid) {
            (_, true) => (fourth, fifth),
            ("", _) => (fourth, ""),
            _ => (fifth, ""),
        };
        let labels = [
            ("server_id", row.cell(0)),
            ("slave_host", row.cell(1)),
            ("port", row.cell(2)),
            ("master_id", master),
            ("slave_uuid", uuid),
        ];
        // The `heartbeat_` prefix matches the reference exporter.
        add_metric(out, "heartbeat_mysql_slave_hosts_info", Kind::Gauge, &labels, 1.0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_keywords_and_timestamps_as_numbers() {
        let parsed = ["ON", "Disabled", "12.5", "2024-03-01 12:00:00", "Mar  1 12:00:00 2024 GMT", "InnoDB"]
            .map(value);
        assert_eq!(
            parsed,
            [Some(1.0), Some(0.0), Some(12.5), Some(1_709_294_400.0), Some(1_709_294_400.0), None]
        );
        assert_eq!(gcache_size("a = 1; gcache.size = 128M; b = 2"), Some(134_217_728.0));
    }
}
