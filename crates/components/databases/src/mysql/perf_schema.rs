//! Queries and conversions for the statement, lock and replication tables of `performance_schema`.

use component::exporter::{Families, Kind, Metric, Points};

use super::Arguments;
use super::collectors::ServerVersion;
use super::status::{PICOS_PER_SECOND, add_metric, parse_timestamp, quoted};
use crate::table::Rows;

/// Columns of the statement digest summary, with their metric suffix and divisor.
const STATEMENT_COLUMNS: [(&str, &str, f64); 14] = [
    ("COUNT_STAR", "total", 1.0),
    ("SUM_TIMER_WAIT", "seconds_total", PICOS_PER_SECOND),
    ("SUM_LOCK_TIME", "lock_time_seconds_total", PICOS_PER_SECOND),
    ("SUM_CPU_TIME", "cpu_time_seconds_total", PICOS_PER_SECOND),
    ("SUM_ERRORS", "errors_total", 1.0),
    ("SUM_WARNINGS", "warnings_total", 1.0),
    ("SUM_ROWS_AFFECTED", "rows_affected_total", 1.0),
    ("SUM_ROWS_SENT", "rows_sent_total", 1.0),
    ("SUM_ROWS_EXAMINED", "rows_examined_total", 1.0),
    ("SUM_CREATED_TMP_TABLES", "tmp_tables_total", 1.0),
    ("SUM_CREATED_TMP_DISK_TABLES", "tmp_disk_tables_total", 1.0),
    ("SUM_SORT_MERGE_PASSES", "sort_merge_passes_total", 1.0),
    ("SUM_SORT_ROWS", "sort_rows_total", 1.0),
    ("SUM_NO_INDEX_USED", "no_index_used_total", 1.0),
];

pub fn statement_queries(arguments: &Arguments, server: &ServerVersion) -> Vec<String> {
    let arguments = &arguments.statements;
    let excluded = ["mysql", "performance_schema", "information_schema"].into_iter();
    let excluded = excluded.chain(arguments.exclude_schemas.iter().map(String::as_str)).map(quoted);
    let quantiles = if server.has_quantiles() { ", QUANTILE_95, QUANTILE_99, QUANTILE_999" } else { "" };
    let columns = STATEMENT_COLUMNS.iter().map(|(column, ..)| *column);
    // Older servers have no CPU time column, and their lock time is not queried either.
    let columns: Vec<&str> = columns
        .filter(|column| server.has_quantiles() || !matches!(*column, "SUM_CPU_TIME" | "SUM_LOCK_TIME"))
        .collect();
    vec![format!(
        "SELECT IFNULL(SCHEMA_NAME, 'NONE') AS SCHEMA_NAME, DIGEST, LEFT(DIGEST_TEXT, {}) AS DIGEST_TEXT, {}{quantiles} \
         FROM performance_schema.events_statements_summary_by_digest \
         WHERE SCHEMA_NAME NOT IN ({}) AND LAST_SEEN > DATE_SUB(NOW(), INTERVAL {} SECOND) \
         ORDER BY SUM_TIMER_WAIT DESC LIMIT {}",
        arguments.text_limit,
        columns.join(", "),
        excluded.collect::<Vec<_>>().join(", "),
        arguments.time_limit,
        arguments.limit
    )]
}

pub fn statements(_: &Arguments, rows: &Rows, out: &mut Families) {
    for row in rows.iter() {
        let labels = [
            ("schema", row.get("SCHEMA_NAME")),
            ("digest", row.get("DIGEST")),
            ("digest_text", row.get("DIGEST_TEXT")),
        ];
        for (column, name, divisor) in STATEMENT_COLUMNS {
            let value = row.number(column).unwrap_or_default() / divisor;
            add_metric(out, &format!("perf_schema_events_statements_{name}"), Kind::Counter, &labels, value);
        }
        let quantile = |column| row.number(column).unwrap_or_default() / PICOS_PER_SECOND;
        let parts = [(95.0, "QUANTILE_95"), (99.0, "QUANTILE_99"), (999.0, "QUANTILE_999")];
        let points = Points::Distribution {
            parts: parts.map(|(name, column)| (name, quantile(column))).to_vec(),
            sum: row.number("SUM_TIMER_WAIT").unwrap_or_default() / PICOS_PER_SECOND,
            count: row.number("COUNT_STAR").unwrap_or_default(),
        };
        let labels = labels.iter().map(|(name, text)| ((*name).into(), (*text).to_owned())).collect();
        let help = "Latency quantiles of a statement in seconds.";
        let family = out.get_or_create("mysql_perf_schema_events_statements_latency", help, Kind::Summary);
        family.metrics.push(Metric { labels, timestamp: None, points });
    }
}

/// Columns that are summed over all statements.
const STATEMENT_SUMS: [&str; 20] = [
    "CREATED_TMP_DISK_TABLES",
    "CREATED_TMP_TABLES",
    "ERRORS",
    "LOCK_TIME",
    "NO_GOOD_INDEX_USED",
    "NO_INDEX_USED",
    "ROWS_AFFECTED",
    "ROWS_EXAMINED",
    "ROWS_SENT",
    "SELECT_FULL_JOIN",
    "SELECT_FULL_RANGE_JOIN",
    "SELECT_RANGE",
    "SELECT_RANGE_CHECK",
    "SELECT_SCAN",
    "SORT_MERGE_PASSES",
    "SORT_RANGE",
    "SORT_ROWS",
    "SORT_SCAN",
    "TIMER_WAIT",
    "WARNINGS",
];

pub fn statement_sum_queries(_: &Arguments, _: &ServerVersion) -> Vec<String> {
    let sums: Vec<String> = STATEMENT_SUMS.iter().map(|name| format!("SUM(SUM_{name}) AS {name}")).collect();
    let table = "performance_schema.events_statements_summary_by_digest";
    vec![format!("SELECT SUM(COUNT_STAR) AS TOTAL, {} FROM {table}", sums.join(", "))]
}

pub fn statement_sums(_: &Arguments, rows: &Rows, out: &mut Families) {
    for (name, text) in rows.iter().flat_map(|row| row.cells()) {
        let divisor = if name == "TIMER_WAIT" { PICOS_PER_SECOND } else { 1.0 };
        let name = format!("perf_schema_events_statements_sum_{}", name.to_lowercase());
        add_metric(out, &name, Kind::Counter, &[], text.parse().unwrap_or(0.0) / divisor);
    }
}

/// Table lock types: the column suffix, the lock level (SQL or storage engine) and the operation.
const LOCKS: [(&str, &str, &str); 10] = [
    ("READ_NORMAL", "sql", "read_normal"),
    ("READ_WITH_SHARED_LOCKS", "sql", "read_with_shared_locks"),
    ("READ_HIGH_PRIORITY", "sql", "read_high_priority"),
    ("READ_NO_INSERT", "sql", "read_no_insert"),
    ("WRITE_NORMAL", "sql", "write_normal"),
    ("WRITE_ALLOW_WRITE", "sql", "write_allow_write"),
    ("WRITE_CONCURRENT_INSERT", "sql", "write_concurrent_insert"),
    ("WRITE_LOW_PRIORITY", "sql", "write_low_priority"),
    ("READ_EXTERNAL", "external", "read"),
    ("WRITE_EXTERNAL", "external", "write"),
];

pub fn lock_queries(_: &Arguments, _: &ServerVersion) -> Vec<String> {
    vec![
        "SELECT * FROM performance_schema.table_lock_waits_summary_by_table \
         WHERE OBJECT_SCHEMA NOT IN ('mysql', 'performance_schema', 'information_schema')"
            .to_owned(),
    ]
}

pub fn locks(_: &Arguments, rows: &Rows, out: &mut Families) {
    for row in rows.iter() {
        for (column, level, operation) in LOCKS {
            let labels = [
                ("schema", row.get("OBJECT_SCHEMA")),
                ("name", row.get("OBJECT_NAME")),
                ("operation", operation),
            ];
            // Some servers lack some of these columns.
            let number = |prefix| row.number(&format!("{prefix}{column}")).unwrap_or_default();
            let name = format!("perf_schema_{level}_lock_waits");
            add_metric(out, &format!("{name}_total"), Kind::Counter, &labels, number("COUNT_"));
            add_metric(
                out,
                &format!("{name}_seconds_total"),
                Kind::Counter,
                &labels,
                number("SUM_TIMER_") / PICOS_PER_SECOND,
            );
        }
    }
}

pub fn group_members(_: &Arguments, rows: &Rows, out: &mut Families) {
    let help = "Information about a replication group member. The value is always 1.";
    let family = out.gauge("mysql_perf_schema_replication_group_member_info", help);
    for row in rows.iter() {
        let labels = row.cells().map(|(name, text)| (name.to_lowercase().into(), text.to_owned())).collect();
        family.metrics.push(Metric { labels, timestamp: None, points: Points::Single(1.0) });
    }
}

/// The transaction timestamps of a replication worker. Columns and metrics have the same names.
const TRANSACTION_TIMESTAMPS: [&str; 7] = [
    "last_applied_transaction_original_commit_timestamp",
    "last_applied_transaction_immediate_commit_timestamp",
    "last_applied_transaction_start_apply_timestamp",
    "last_applied_transaction_end_apply_timestamp",
    "applying_transaction_original_commit_timestamp",
    "applying_transaction_immediate_commit_timestamp",
    "applying_transaction_start_apply_timestamp",
];

pub fn worker_queries(_: &Arguments, _: &ServerVersion) -> Vec<String> {
    let columns = TRANSACTION_TIMESTAMPS.join(", ");
    vec![format!(
        "SELECT channel_name, worker_id, {columns} FROM performance_schema.replication_applier_status_by_worker"
    )]
}

pub fn workers(_: &Arguments, rows: &Rows, out: &mut Families) {
    for row in rows.iter() {
        let labels = [("channel_name", row.cell(0)), ("member_id", row.cell(1))];
        for (index, name) in TRANSACTION_TIMESTAMPS.iter().enumerate() {
            let seconds = parse_timestamp(row.cell(index + 2)).unwrap_or_default();
            add_metric(out, &format!("perf_schema_{name}_seconds"), Kind::Gauge, &labels, seconds);
        }
    }
}
