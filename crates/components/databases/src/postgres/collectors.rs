//! The collectors, which run against the first data source only.

use component::ClassifiedError;
use component::exporter::{Families, Kind, Metric};

use super::Arguments;
use super::connection::Connection;
use super::custom::histogram;
use crate::table::{MetricColumn, Rows, Table, counter, gauge};

/// The definition of a collector.
pub struct Collector {
    pub name: &'static str,
    pub is_default: bool,
    versions: Versions,
    query: fn(&Arguments, u32) -> String,
    convert: Converter,
}

/// The server versions on which a collector runs. On others it succeeds without a query.
enum Versions {
    All,
    /// This version and later ones, in the form 150020 for 15.20.
    Since(u32),
    /// The collector applies only to servers that are too old to be supported.
    Obsolete,
}

impl Versions {
    fn contains(&self, version: u32) -> bool {
        match self {
            Self::All => true,
            Self::Since(first) => version >= *first,
            Self::Obsolete => false,
        }
    }
}

enum Converter {
    Table(Table),
    Custom(fn(&Rows, &mut Families)),
}

impl Collector {
    pub async fn run(
        &self,
        arguments: &Arguments,
        connection: &mut Connection,
        out: &mut Families,
    ) -> Result<(), ClassifiedError> {
        if !self.versions.contains(connection.version) {
            return Ok(());
        }

        let rows = connection.query(&(self.query)(arguments, connection.version)).await?;
        match &self.convert {
            Converter::Table(table) => table.add_metrics(&format!("pg_{}", self.name), &rows, out),
            Converter::Custom(convert) => convert(&rows, out),
        }
        Ok(())
    }
}

macro_rules! table {
    (
        $name:expr,
        is_default: $is_default:expr,
        versions: $versions:expr,
        $query:expr,
        [$($label:expr),*],
        [$($value:expr),* $(,)?]
    ) => {
        Collector {
            name: $name,
            is_default: $is_default,
            versions: $versions,
            query: |_, _| $query.to_owned(),
            convert: Converter::Table(Table { labels: &[$($label),*], values: const { &[$($value),*] as &[MetricColumn] } }),
        }
    };
}

pub const COLLECTORS: &[Collector] = &[
    Collector {
        name: "database",
        is_default: true,
        versions: Versions::All,
        query: |arguments, _| {
            let excluded = sql_list(&arguments.autodiscovery.database_denylist);
            // Reading the size of a database requires the CONNECT privilege or `pg_read_all_stats`, which
            // `pg_monitor` includes. Without the check, one inaccessible database would fail the query.
            format!(
                "SELECT datname, datconnlimit, \
                 CASE WHEN has_database_privilege(oid, 'CONNECT') OR pg_has_role('pg_read_all_stats', 'USAGE') \
                 THEN pg_database_size(oid) END FROM pg_database WHERE datname NOT IN ({excluded})"
            )
        },
        convert: Converter::Table(Table {
            labels: &["datname"],
            values: &[gauge("connection_limit"), gauge("size_bytes")],
        }),
    },
    table!(
        "locks",
        is_default: true,
        versions: Versions::All,
        "SELECT d.datname, m.mode, COUNT(l.mode) FROM pg_database d CROSS JOIN (VALUES ('accesssharelock'), \
         ('rowsharelock'), ('rowexclusivelock'), ('shareupdateexclusivelock'), ('sharelock'), \
         ('sharerowexclusivelock'), ('exclusivelock'), ('accessexclusivelock'), ('sireadlock')) AS m(mode) \
         LEFT JOIN pg_locks l ON l.database = d.oid AND LOWER(l.mode) = m.mode GROUP BY 1, 2",
        ["datname", "mode"],
        [gauge("count")]
    ),
    table!(
        "replication",
        is_default: true,
        versions: Versions::All,
        "SELECT CASE WHEN NOT pg_is_in_recovery() OR pg_last_wal_receive_lsn() = pg_last_wal_replay_lsn() THEN 0 \
         ELSE GREATEST(0, EXTRACT(EPOCH FROM now() - pg_last_xact_replay_timestamp())) END, pg_is_in_recovery(), \
         GREATEST(0, EXTRACT(EPOCH FROM now() - pg_last_xact_replay_timestamp()))",
        [],
        [gauge("lag_seconds"), gauge("is_replica"), gauge("last_replay_seconds")]
    ),
    Collector {
        name: "replication_slot",
        is_default: true,
        versions: Versions::All,
        query: |_, version| {
            let extra_columns = if version >= 130_000 { "safe_wal_size, wal_status" } else { "NULL, NULL" };
            format!(
                "SELECT slot_name, slot_type, (CASE WHEN pg_is_in_recovery() THEN pg_last_wal_receive_lsn() \
                 ELSE pg_current_wal_lsn() END) - '0/0', \
                 CASE WHEN active THEN COALESCE(confirmed_flush_lsn, '0/0') - '0/0' END, active, {extra_columns} \
                 FROM pg_replication_slots"
            )
        },
        convert: Converter::Custom(add_replication_slots),
    },
    table!(
        "roles",
        is_default: true,
        versions: Versions::All,
        "SELECT rolname, rolconnlimit FROM pg_roles",
        ["rolname"],
        [gauge("connection_limit")]
    ),
    Collector {
        name: "stat_bgwriter",
        is_default: true,
        versions: Versions::All,
        // PostgreSQL 17 removed the first seven columns; the checkpoint data is now in pg_stat_checkpointer.
        query: |_, version| {
            let remaining_columns = "buffers_clean, maxwritten_clean, buffers_alloc, COALESCE(FLOOR(EXTRACT(EPOCH FROM stats_reset)), 0)";
            let removed_columns = "checkpoints_timed, checkpoints_req, checkpoint_write_time, checkpoint_sync_time, \
                         buffers_checkpoint, buffers_backend, buffers_backend_fsync";
            let removed_columns =
                if version >= 170_000 { "NULL, NULL, NULL, NULL, NULL, NULL, NULL" } else { removed_columns };
            format!("SELECT {removed_columns}, {remaining_columns} FROM pg_stat_bgwriter")
        },
        convert: Converter::Table(Table {
            labels: &[],
            values: &[
                counter("checkpoints_timed_total"),
                counter("checkpoints_req_total"),
                counter("checkpoint_write_time_total"),
                counter("checkpoint_sync_time_total"),
                counter("buffers_checkpoint_total"),
                counter("buffers_backend_total"),
                counter("buffers_backend_fsync_total"),
                counter("buffers_clean_total"),
                counter("maxwritten_clean_total"),
                counter("buffers_alloc_total"),
                counter("stats_reset_total"),
            ],
        }),
    },
    Collector {
        name: "stat_database",
        is_default: true,
        versions: Versions::All,
        query: |_, version| {
            let active = if version >= 140_000 { "active_time" } else { "NULL" };
            format!(
                "SELECT datid, datname, numbackends, xact_commit, xact_rollback, blks_read, blks_hit, tup_returned, \
                 tup_fetched, tup_inserted, tup_updated, tup_deleted, conflicts, temp_files, temp_bytes, deadlocks, \
                 blk_read_time, blk_write_time, COALESCE(FLOOR(EXTRACT(EPOCH FROM stats_reset)), 0), {active} \
                 FROM pg_stat_database WHERE datname IS NOT NULL"
            )
        },
        convert: Converter::Table(Table {
            labels: &["datid", "datname"],
            values: &[
                gauge("numbackends"),
                counter("xact_commit"),
                counter("xact_rollback"),
                counter("blks_read"),
                counter("blks_hit"),
                counter("tup_returned"),
                counter("tup_fetched"),
                counter("tup_inserted"),
                counter("tup_updated"),
                counter("tup_deleted"),
                counter("conflicts"),
                counter("temp_files"),
                counter("temp_bytes"),
                counter("deadlocks"),
                counter("blk_read_time"),
                counter("blk_write_time"),
                counter("stats_reset"),
                counter("active_time_seconds_total").divided_by(1000.0),
            ],
        }),
    },
    Collector {
        name: "stat_progress_vacuum",
        is_default: true,
        versions: Versions::All,
        query: |_, version| {
            let dead_tuple_columns = if version >= 170_000 {
                "max_dead_tuple_bytes, num_dead_item_ids"
            } else {
                "max_dead_tuples, num_dead_tuples"
            };
            format!(
                "SELECT datname, relid::regclass, phase, heap_blks_total, heap_blks_scanned, heap_blks_vacuumed, \
                 index_vacuum_count, {dead_tuple_columns} FROM pg_stat_progress_vacuum"
            )
        },
        convert: Converter::Custom(add_vacuum_progress),
    },
    table!(
        "stat_user_tables",
        is_default: true,
        versions: Versions::All,
        "SELECT current_database(), schemaname, relname, seq_scan, seq_tup_read, COALESCE(idx_scan, 0), \
         COALESCE(idx_tup_fetch, 0), n_tup_ins, n_tup_upd, n_tup_del, n_tup_hot_upd, n_live_tup, n_dead_tup, \
         n_mod_since_analyze, COALESCE(FLOOR(EXTRACT(EPOCH FROM last_vacuum)), 0), \
         COALESCE(FLOOR(EXTRACT(EPOCH FROM last_autovacuum)), 0), \
         COALESCE(FLOOR(EXTRACT(EPOCH FROM last_analyze)), 0), \
         COALESCE(FLOOR(EXTRACT(EPOCH FROM last_autoanalyze)), 0), vacuum_count, autovacuum_count, analyze_count, \
         autoanalyze_count, pg_indexes_size(relid), pg_table_size(relid) FROM pg_stat_user_tables",
        ["datname", "schemaname", "relname"],
        [
            counter("seq_scan"),
            counter("seq_tup_read"),
            counter("idx_scan"),
            counter("idx_tup_fetch"),
            counter("n_tup_ins"),
            counter("n_tup_upd"),
            counter("n_tup_del"),
            counter("n_tup_hot_upd"),
            gauge("n_live_tup"),
            gauge("n_dead_tup"),
            gauge("n_mod_since_analyze"),
            gauge("last_vacuum"),
            gauge("last_autovacuum"),
            gauge("last_analyze"),
            gauge("last_autoanalyze"),
            counter("vacuum_count"),
            counter("autovacuum_count"),
            counter("analyze_count"),
            counter("autoanalyze_count"),
            gauge("index_size_bytes"),
            gauge("table_size_bytes"),
        ]
    ),
    table!(
        "statio_user_tables",
        is_default: true,
        versions: Versions::All,
        "SELECT current_database(), schemaname, relname, heap_blks_read, heap_blks_hit, COALESCE(idx_blks_read, 0), \
         COALESCE(idx_blks_hit, 0), COALESCE(toast_blks_read, 0), COALESCE(toast_blks_hit, 0), \
         COALESCE(tidx_blks_read, 0), COALESCE(tidx_blks_hit, 0) FROM pg_statio_user_tables",
        ["datname", "schemaname", "relname"],
        [
            counter("heap_blocks_read"),
            counter("heap_blocks_hit"),
            counter("idx_blocks_read"),
            counter("idx_blocks_hit"),
            counter("toast_blocks_read"),
            counter("toast_blocks_hit"),
            counter("tidx_blocks_read"),
            counter("tidx_blocks_hit"),
        ]
    ),
    table!(
        "wal",
        is_default: true,
        versions: Versions::All,
        "SELECT COUNT(*), COALESCE(SUM(size), 0) FROM pg_ls_waldir() WHERE name ~ '^[0-9A-F]{24}$'",
        [],
        [gauge("segments"), gauge("size_bytes")]
    ),
    table!(
        "buffercache_summary",
        is_default: false,
        versions: Versions::Since(160_000),
        "SELECT buffers_used, buffers_unused, buffers_dirty, buffers_pinned, COALESCE(usagecount_avg, 0) \
         FROM pg_buffercache_summary()",
        [],
        [
            gauge("buffers_used"),
            gauge("buffers_unused"),
            gauge("buffers_dirty"),
            gauge("buffers_pinned"),
            gauge("usagecount_avg"),
        ]
    ),
    table!(
        "database_wraparound",
        is_default: false,
        versions: Versions::All,
        "SELECT datname, age(datfrozenxid), mxid_age(datminmxid) FROM pg_database WHERE datallowconn",
        ["datname"],
        [gauge("age_datfrozenxid_seconds"), gauge("age_datminmxid_seconds")]
    ),
    Collector {
        name: "long_running_transactions",
        is_default: false,
        versions: Versions::All,
        query: |_, _| {
            "SELECT COUNT(*), COALESCE(MAX(EXTRACT(EPOCH FROM clock_timestamp() - xact_start)), 0) \
             FROM pg_stat_activity WHERE state IS DISTINCT FROM 'idle' AND query NOT LIKE 'autovacuum:%' \
             AND xact_start IS NOT NULL AND pid != pg_backend_pid()"
                .to_owned()
        },
        convert: Converter::Custom(|rows, out| {
            const TABLE: Table = Table {
                labels: &[],
                values: &[gauge("transactions"), gauge("transactions_oldest_timestamp_seconds")],
            };
            TABLE.add_metrics("pg_long_running", rows, out);
        }),
    },
    table!(
        "postmaster",
        is_default: false,
        versions: Versions::All,
        "SELECT EXTRACT(EPOCH FROM pg_postmaster_start_time())",
        [],
        [gauge("start_time_seconds")]
    ),
    Collector {
        name: "process_idle",
        is_default: false,
        versions: Versions::All,
        query: |_, _| {
            "SELECT state, application_name, ARRAY_AGG(le ORDER BY le) AS seconds, \
             ARRAY_AGG(bucket ORDER BY le) AS seconds_bucket, MAX(sum) AS seconds_sum, MAX(count) AS seconds_count \
             FROM (SELECT state, application_name, le, COUNT(*) FILTER (WHERE idle <= le) AS bucket, \
             SUM(idle) AS sum, COUNT(*) AS count FROM (SELECT state, application_name, \
             EXTRACT(EPOCH FROM now() - state_change)::bigint AS idle FROM pg_stat_activity \
             WHERE state ~ '^idle' AND pid != pg_backend_pid()) a \
             CROSS JOIN UNNEST(ARRAY[1, 2, 5, 15, 30, 60, 90, 120, 300]) AS le GROUP BY 1, 2, 3) b GROUP BY 1, 2"
                .to_owned()
        },
        convert: Converter::Custom(add_idle_histogram),
    },
    table!(
        "stat_activity_autovacuum",
        is_default: false,
        versions: Versions::All,
        "SELECT SPLIT_PART(query, '.', 2), EXTRACT(EPOCH FROM xact_start) FROM pg_stat_activity \
         WHERE query LIKE 'autovacuum:%'",
        ["relname"],
        [gauge("timestamp_seconds")]
    ),
    table!(
        "stat_checkpointer",
        is_default: false,
        versions: Versions::Since(170_000),
        "SELECT num_timed, num_requested, restartpoints_timed, restartpoints_req, restartpoints_done, write_time, \
         sync_time, buffers_written, COALESCE(FLOOR(EXTRACT(EPOCH FROM stats_reset)), 0) FROM pg_stat_checkpointer",
        [],
        [
            counter("num_timed_total"),
            counter("num_requested_total"),
            counter("restartpoints_timed_total"),
            counter("restartpoints_req_total"),
            counter("restartpoints_done_total"),
            counter("write_time_total"),
            counter("sync_time_total"),
            counter("buffers_written_total"),
            counter("stats_reset_total"),
        ]
    ),
    Collector {
        name: "stat_statements",
        is_default: false,
        versions: Versions::All,
        query: statements_query,
        convert: Converter::Custom(add_statements),
    },
    Collector {
        name: "stat_wal_receiver",
        is_default: false,
        versions: Versions::All,
        query: |_, version| {
            let flushed = if version >= 130_000 { "(flushed_lsn - '0/0') % (2^52)::bigint" } else { "NULL" };
            format!(
                "SELECT COALESCE(TRIM(BOTH '''' FROM SUBSTRING(conninfo FROM 'host=([^ ]*)')), ''), slot_name, \
                 status, (receive_start_lsn - '0/0') % (2^52)::bigint, receive_start_tli, {flushed}, received_tli, \
                 EXTRACT(EPOCH FROM last_msg_send_time), EXTRACT(EPOCH FROM last_msg_receipt_time), \
                 (latest_end_lsn - '0/0') % (2^52)::bigint, EXTRACT(EPOCH FROM latest_end_time), \
                 SUBSTRING(slot_name FROM 'repmgr_slot_([0-9]*)') FROM pg_stat_wal_receiver"
            )
        },
        convert: Converter::Table(Table {
            labels: &["upstream_host", "slot_name", "status"],
            values: &[
                counter("receive_start_lsn"),
                gauge("receive_start_tli"),
                counter("flushed_lsn"),
                gauge("received_tli"),
                counter("last_msg_send_time"),
                counter("last_msg_receipt_time"),
                counter("latest_end_lsn"),
                counter("latest_end_time"),
                gauge("upstream_node"),
            ],
        }),
    },
    table!(
        "statio_user_indexes",
        is_default: false,
        versions: Versions::All,
        "SELECT schemaname, relname, indexrelname, idx_blks_read, idx_blks_hit FROM pg_statio_user_indexes",
        ["schemaname", "relname", "indexrelname"],
        [counter("idx_blks_read_total"), counter("idx_blks_hit_total")]
    ),
    // This collector applies only to versions before 10, so it is accepted but never runs.
    table!("xlog_location", is_default: false, versions: Versions::Obsolete, "SELECT NULL", [], []),
];

/// Quotes names for an SQL `IN` list. An empty string is always included, because the list must not be empty.
fn sql_list(names: &[String]) -> String {
    let quoted = names.iter().map(|name| format!("'{}'", name.replace('\'', "''")));
    std::iter::once("''".to_owned()).chain(quoted).collect::<Vec<_>>().join(", ")
}

fn add_replication_slots(rows: &Rows, out: &mut Families) {
    const TABLE: Table = Table {
        labels: &["slot_name", "slot_type"],
        values: &[
            gauge("slot_current_wal_lsn"),
            gauge("slot_confirmed_flush_lsn"),
            gauge("slot_is_active"),
            gauge("safe_wal_size_bytes"),
        ],
    };
    TABLE.add_metrics("pg_replication_slot", rows, out);
    for row in rows.iter().filter(|row| !row.cell(6).is_empty()) {
        let labels = [("slot_name", row.cell(0)), ("slot_type", row.cell(1)), ("wal_status", row.cell(6))];
        let help = "Availability of the WAL files that a replication slot requires.";
        out.get_or_create("pg_replication_slot_wal_status", help, Kind::Gauge).add(&labels, 1.0);
    }
}

fn add_vacuum_progress(rows: &Rows, out: &mut Families) {
    const PHASES: [&str; 7] = [
        "initializing",
        "scanning heap",
        "vacuuming indexes",
        "vacuuming heap",
        "cleaning up indexes",
        "truncating heap",
        "performing final cleanup",
    ];
    const NAMES: [&str; 6] = [
        "heap_blks",
        "heap_blks_scanned",
        "heap_blks_vacuumed",
        "index_vacuums",
        "max_dead_tuples",
        "num_dead_tuples",
    ];
    let mut add = |name: &str, labels: &[(&'static str, &str)], value: f64| {
        let help = format!("{} of a running vacuum.", name.replace('_', " "));
        out.get_or_create(format!("pg_stat_progress_vacuum_{name}"), help, Kind::Gauge).add(labels, value);
    };
    for row in rows.iter() {
        let labels = [("datname", row.cell(0)), ("relname", row.cell(1))];
        for phase in PHASES {
            add(
                "phase",
                &[labels[0], labels[1], ("phase", phase)],
                f64::from(u8::from(phase == row.cell(2))),
            );
        }
        for (index, name) in NAMES.iter().enumerate() {
            add(name, &labels, row.cell(index + 3).parse().unwrap_or_default());
        }
    }
}

fn add_idle_histogram(rows: &Rows, out: &mut Families) {
    for row in rows.iter() {
        let Some(points) = histogram("seconds", row) else { continue };
        let labels =
            ["state", "application_name"].map(|name| (name.into(), row.get(name).to_owned())).to_vec();
        let family = out.get_or_create(
            "pg_process_idle_seconds",
            "Idle time of sessions in seconds.",
            Kind::Histogram,
        );
        family.metrics.push(Metric { labels, timestamp: None, points });
    }
}

/// Builds the `pg_stat_statements` query. Older versions use different column names.
fn statements_query(arguments: &Arguments, version: u32) -> String {
    let arguments = &arguments.stat_statements;
    let time = if version >= 130_000 { "total_exec_time" } else { "total_time" };
    let blocks = if version >= 170_000 { "shared_blk" } else { "blk" };
    let text = if arguments.include_query {
        format!("LEFT(s.query, {})", arguments.query_length)
    } else {
        "NULL".to_owned()
    };
    format!(
        "SELECT pg_get_userbyid(s.userid), d.datname, s.queryid, s.calls, s.{time} / 1000.0, s.rows, \
         s.{blocks}_read_time / 1000.0, s.{blocks}_write_time / 1000.0, {text} \
         FROM pg_stat_statements s JOIN pg_database d ON d.oid = s.dbid \
         WHERE s.{time} > (SELECT PERCENTILE_CONT(0.1) WITHIN GROUP (ORDER BY {time}) FROM pg_stat_statements) \
         AND d.datname NOT IN ({}) AND pg_get_userbyid(s.userid) NOT IN ({}) ORDER BY s.{time} DESC LIMIT {}",
        sql_list(&arguments.exclude_databases),
        sql_list(&arguments.exclude_users),
        arguments.limit
    )
}

fn add_statements(rows: &Rows, out: &mut Families) {
    const TABLE: Table = Table {
        labels: &["user", "datname", "queryid"],
        values: &[
            counter("calls_total"),
            counter("seconds_total"),
            counter("rows_total"),
            counter("block_read_seconds_total"),
            counter("block_write_seconds_total"),
        ],
    };
    // With `pg_stat_statements.track = all`, a statement can have a top-level row and a nested row with the
    // same labels. The first has the larger total time.
    let mut series = std::collections::HashSet::new();
    let mut unique = rows.clone();
    unique.rows.retain(|row| series.insert(row.iter().take(TABLE.labels.len()).cloned().collect::<Vec<_>>()));
    TABLE.add_metrics("pg_stat_statements", &unique, out);
    let mut seen = std::collections::HashSet::new();
    for row in rows.iter().filter(|row| !row.cell(8).is_empty()) {
        if seen.insert(row.cell(2)) {
            let labels = [("queryid", row.cell(2)), ("query", row.cell(8))];
            let help = "Text of a statement. The value is always 1.";
            out.get_or_create("pg_stat_statements_query_id", help, Kind::Counter).add(&labels, 1.0);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn database_size_is_read_with_the_statistics_role() {
        let arguments: Arguments =
            syntax::decode_str("data_source_names = [\"host=db\"]", &syntax::Scope::new()).unwrap();
        let collector = COLLECTORS.iter().find(|collector| collector.name == "database").unwrap();
        assert!(
            (collector.query)(&arguments, 150_000).contains("OR pg_has_role('pg_read_all_stats', 'USAGE')")
        );
    }

    #[test]
    fn nested_statements_do_not_duplicate_series() {
        let row =
            |id: &str, calls: &str| ["me", "shop", id, calls].map(|cell| Some(cell.to_owned())).to_vec();
        let rows = Rows { columns: Vec::new(), rows: vec![row("1", "7"), row("2", "8"), row("1", "9")] };
        let mut out = Families::default();
        add_statements(&rows, &mut out);
        let text = component::exporter::text(&out.0);
        let samples = text.lines().filter(|line| !line.starts_with('#'));
        let values: Vec<&str> = samples.filter_map(|line| line.rsplit(' ').next()).collect();
        assert_eq!(values, ["7", "8"]);
    }
}
