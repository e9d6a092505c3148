//! The metrics that are collected from every server, labelled with its address as `server`.

use component::exporter::{Families, Kind};

use super::Arguments;
use super::connection::Connection;
use crate::table::{Rows, Table, counter, gauge, untyped};

/// The WAL position that a primary has written or a standby has received.
const WAL_POSITION_SQL: &str =
    "CASE WHEN pg_is_in_recovery() THEN pg_last_wal_receive_lsn() ELSE pg_current_wal_lsn() END";

const TABLES: &[(&str, &str, Table)] = &[
    (
        "pg_stat_database_conflicts",
        "SELECT datid, datname, confl_tablespace, confl_lock, confl_snapshot, confl_bufferpin, confl_deadlock, \
         {logical_conflicts} FROM pg_stat_database_conflicts",
        Table {
            labels: &["datid", "datname"],
            values: &[
                counter("confl_tablespace"),
                counter("confl_lock"),
                counter("confl_snapshot"),
                counter("confl_bufferpin"),
                counter("confl_deadlock"),
                untyped("confl_active_logicalslot"),
            ],
        },
    ),
    (
        "pg_stat_replication",
        // As in `postgres_exporter`, `slot_name` holds the PID of the WAL sender. It distinguishes standbys
        // that share an address and an application name.
        "SELECT application_name, client_addr, state, pid, pg_wal_lsn_diff({position}, '0/0'), \
         COALESCE(pg_wal_lsn_diff({position}, replay_lsn)::text, 'NaN'), {reply_time} \
         FROM pg_stat_replication",
        Table {
            labels: &["application_name", "client_addr", "state", "slot_name"],
            values: &[gauge("pg_current_wal_lsn_bytes"), gauge("pg_wal_lsn_diff"), untyped("reply_time")],
        },
    ),
    (
        "pg_replication_slots",
        "SELECT slot_name, database, active, COALESCE(pg_wal_lsn_diff({position}, restart_lsn)::text, 'NaN') \
         FROM pg_replication_slots",
        Table { labels: &["slot_name", "database"], values: &[gauge("active"), gauge("pg_wal_lsn_diff")] },
    ),
    (
        "pg_stat_archiver",
        "SELECT archived_count, failed_count, COALESCE(EXTRACT(EPOCH FROM now() - last_archived_time)::text, 'NaN') \
         FROM pg_stat_archiver",
        Table {
            labels: &[],
            values: &[counter("archived_count"), counter("failed_count"), gauge("last_archive_age")],
        },
    ),
    (
        "pg_stat_activity",
        // The cross join reports every state for every database, even without sessions.
        "SELECT d.datname, s.state, a.usename, a.application_name, a.backend_type, a.wait_event_type, a.wait_event, \
         COALESCE(a.count, 0), COALESCE(a.seconds, 0) FROM pg_database d CROSS JOIN (VALUES ('active'), ('idle'), \
         ('idle in transaction'), ('idle in transaction (aborted)'), ('fastpath function call'), ('disabled')) \
         AS s(state) LEFT JOIN (SELECT datname, state, usename, application_name, backend_type, wait_event_type, \
         wait_event, COUNT(*) AS count, MAX(EXTRACT(EPOCH FROM now() - xact_start)) AS seconds FROM pg_stat_activity \
         WHERE pid != pg_backend_pid() GROUP BY 1, 2, 3, 4, 5, 6, 7) a ON a.datname = d.datname AND a.state = s.state",
        Table {
            labels: &[
                "datname",
                "state",
                "usename",
                "application_name",
                "backend_type",
                "wait_event_type",
                "wait_event",
            ],
            values: &[gauge("count"), gauge("max_tx_duration")],
        },
    ),
];

/// Fills in the placeholders of a query. Columns that the server's version lacks are NULL.
fn expand_query(query: &str, version: u32) -> String {
    let reply_time = "COALESCE(FLOOR(EXTRACT(EPOCH FROM reply_time))::text, 'NaN')";
    query
        .replace("{position}", WAL_POSITION_SQL)
        .replace("{reply_time}", if version >= 120_000 { reply_time } else { "NULL" })
        .replace("{logical_conflicts}", if version >= 160_000 { "confl_active_logicalslot" } else { "NULL" })
}

/// Collects the server-wide metrics. Returns whether all queries succeeded.
pub async fn collect(
    arguments: &Arguments,
    server: &str,
    is_custom: impl Fn(&str) -> bool,
    connection: &mut Connection,
    out: &mut Families,
) -> bool {
    let mut families = Families::default();
    let mut is_complete = true;
    let tables: &[_] = if arguments.disable_default_metrics { &[] } else { TABLES };
    for (prefix, query, table) in tables.iter().filter(|(prefix, ..)| !is_custom(prefix)) {
        let query = expand_query(query, connection.version);
        match connection.query(&query).await {
            Ok(rows) => table.add_metrics(prefix, &rows, &mut families),
            Err(error) => {
                is_complete = false;
                out.report_error(error.context(format_args!("{server}: failed to query {prefix}")));
            }
        }
    }
    if !arguments.disable_settings_metrics {
        let query = "SELECT name, setting, unit, vartype FROM pg_settings WHERE vartype IN ('bool', 'integer', 'real')";
        match connection.query(query).await {
            Ok(rows) => add_settings(&rows, &mut families),
            Err(error) => {
                is_complete = false;
                out.report_error(error.context(format_args!("{server}: failed to query settings")));
            }
        }
    }
    if !arguments.disable_default_metrics
        && let Ok(version) = connection.query("SELECT version()").await
    {
        let number = connection.version;
        let short_version = format!("{}.{}.0", number / 10_000, number % 10_000);
        let labels = [("version", version.first().unwrap_or_default()), ("short_version", &short_version)];
        families
            .untyped("pg_static", "PostgreSQL version information. The value is always 1.")
            .add(&labels, 1.0);
    }
    merge(families, server, out);
    is_complete
}

/// Merges the metrics of one server into `out`, adding the `server` label.
pub fn merge(families: Families, server: &str, out: &mut Families) {
    for family in families.0 {
        let merged = out.get_or_create(
            family.name,
            family.help.unwrap_or_default(),
            family.kind.unwrap_or(Kind::Untyped),
        );
        merged.metrics.extend(family.metrics.into_iter().map(|mut metric| {
            metric.labels.push(("server".into(), server.to_owned()));
            metric
        }));
    }
}

/// Adds the server's settings, converted to seconds and bytes.
fn add_settings(rows: &Rows, out: &mut Families) {
    for row in rows.iter() {
        let value = if row.cell(3) == "bool" {
            Some(f64::from(u8::from(row.cell(1) == "on")))
        } else {
            row.cell(1).parse().ok()
        };
        let (Some(value), Some((unit, factor))) = (value, unit(row.cell(2))) else { continue };
        let name = format!("pg_settings_{}{unit}", row.cell(0).replace(['.', '-'], "_"));
        // -1 means that there is no limit or that another setting applies, so it is not scaled.
        let value = if value == -1.0 { value } else { value * factor };
        out.gauge(name, format!("Value of the server setting {}.", row.cell(0))).add_unlabeled(value);
    }
}

/// Returns the metric suffix and conversion factor for a unit, which may have a multiplier, as in `8kB`.
fn unit(text: &str) -> Option<(&'static str, f64)> {
    let digits = text.find(|character: char| !character.is_ascii_digit()).unwrap_or(text.len());
    let count = text[..digits].parse().unwrap_or(1.0);
    let (suffix, factor) = match &text[digits..] {
        "" => return Some(("", 1.0)),
        "us" => ("_seconds", 1e-6),
        "ms" => ("_seconds", 1e-3),
        "s" => ("_seconds", 1.0),
        "min" => ("_seconds", 60.0),
        "h" => ("_seconds", 3600.0),
        "d" => ("_seconds", 86_400.0),
        "B" => ("_bytes", 1.0),
        "kB" => ("_bytes", 1024.0),
        "MB" => ("_bytes", 1_048_576.0),
        "GB" => ("_bytes", 1_073_741_824.0),
        "TB" => ("_bytes", 1_099_511_627_776.0),
        _ => return None,
    };
    Some((suffix, count * factor))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn converts_units_to_seconds_and_bytes() {
        assert_eq!(
            ["", "ms", "8kB", "16MB", "min"].map(unit),
            [
                Some(("", 1.0)),
                Some(("_seconds", 0.001)),
                Some(("_bytes", 8192.0)),
                Some(("_bytes", 16_777_216.0)),
                Some(("_seconds", 60.0)),
            ]
        );
        assert_eq!(unit("furlong"), None);
    }

    #[test]
    fn standbys_behind_one_address_are_separate_series() {
        let (prefix, _, table) = TABLES.iter().find(|entry| entry.0 == "pg_stat_replication").unwrap();
        let row = |pid: &str, lag: &str| {
            ["a", "b", "streaming", pid, "100", lag, "5"].map(|cell| Some(cell.to_owned())).to_vec()
        };
        let rows = Rows { columns: Vec::new(), rows: vec![row("11", "0"), row("12", "13")] };
        let mut out = Families::default();
        table.add_metrics(prefix, &rows, &mut out);
        let text = component::exporter::text(&out.0);
        for (name, end) in [
            ("pg_wal_lsn_diff", "slot_name=\"11\"} 0"),
            ("pg_wal_lsn_diff", "slot_name=\"12\"} 13"),
            ("reply_time", "slot_name=\"12\"} 5"),
        ] {
            assert!(text.lines().any(|line| line.contains(name) && line.ends_with(end)), "{text}");
        }
    }

    #[test]
    fn newer_columns_are_queried_only_where_they_exist() {
        let query = "{reply_time}, {logical_conflicts}";
        assert_eq!(expand_query(query, 110_000), "NULL, NULL");
        assert!(expand_query(query, 150_000).ends_with("'NaN'), NULL"));
        assert!(expand_query(query, 160_000).ends_with("'NaN'), confl_active_logicalslot"));
    }
}
