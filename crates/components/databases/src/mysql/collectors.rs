//! The collectors: their queries, and the mapping of results to metrics.

use component::exporter::Families;

use super::{Arguments, perf_schema, status};
use crate::table::{MetricColumn, Rows, Table, counter, gauge};

/// Picoseconds per second. The Performance Schema reports times in picoseconds.
const PICOS_PER_SECOND: f64 = 1e12;

/// The definition of a collector.
pub struct Collector {
    pub name: &'static str,
    /// The first MySQL version that supports the collector.
    pub min_version: f64,
    pub is_default: bool,
    /// An optional precondition query. The collector is skipped if it fails or returns 0 or `OFF`.
    pub precondition: &'static str,
    pub parts: &'static [CollectorQuery],
}

/// A query and the conversion of its result.
pub struct CollectorQuery {
    /// Alternative queries. The first one that succeeds is used.
    pub queries: fn(&Arguments, &ServerVersion) -> Vec<String>,
    pub convert: Converter,
}

pub enum Converter {
    Table(Table),
    Custom(fn(&Arguments, &Rows, &mut Families)),
}

/// The server's version and flavor.
pub struct ServerVersion {
    pub version: f64,
    patch: f64,
    is_mariadb: bool,
}

impl ServerVersion {
    /// Parses a version string such as `10.11.19-MariaDB-0+deb12u1`.
    pub fn new(text: &str) -> Self {
        let mut numbers =
            text.split(|character: char| !character.is_ascii_digit()).map(|number| number.parse::<f64>());
        let mut next = || numbers.next().and_then(Result::ok).unwrap_or_default();
        let (major, minor, patch) = (next(), next(), next());
        Self { version: major + minor / 100.0, patch, is_mariadb: text.to_lowercase().contains("mariadb") }
    }
}

/// Versions encoded as comparable numbers: 5.6 is 5.06.
const V51: f64 = 5.01;
const V55: f64 = 5.05;
const V56: f64 = 5.06;
const V57: f64 = 5.07;
const V80: f64 = 8.0;

const USERSTAT: &str = "SHOW GLOBAL VARIABLES WHERE Variable_name IN ('userstat', 'userstat_running')";

macro_rules! table {
    ($query:expr, [$($label:expr),*], [$($value:expr),* $(,)?]) => {
        CollectorQuery {
            queries: |_, _| vec![$query.to_owned()],
            convert: Converter::Table(Table { labels: &[$($label),*], values: const { &[$($value),*] as &[MetricColumn] } }),
        }
    };
}

const fn default_collector(
    name: &'static str,
    min_version: f64,
    parts: &'static [CollectorQuery],
) -> Collector {
    Collector { name, min_version, is_default: true, precondition: "", parts }
}

const fn optional_collector(
    name: &'static str,
    min_version: f64,
    parts: &'static [CollectorQuery],
) -> Collector {
    Collector { name, min_version, is_default: false, precondition: "", parts }
}

const fn custom_query(
    query: fn(&Arguments, &ServerVersion) -> Vec<String>,
    convert: fn(&Arguments, &Rows, &mut Families),
) -> CollectorQuery {
    CollectorQuery { queries: query, convert: Converter::Custom(convert) }
}

/// The columns for operations on tables and indexes.
const OPERATIONS: &str = "COUNT_FETCH, COUNT_INSERT, COUNT_UPDATE, COUNT_DELETE, \
    SUM_TIMER_FETCH, SUM_TIMER_INSERT, SUM_TIMER_UPDATE, SUM_TIMER_DELETE";

pub const COLLECTORS: &[Collector] = &[
    default_collector(
        "global_status",
        V51,
        &[custom_query(|_, _| vec!["SHOW GLOBAL STATUS".to_owned()], status::global_status)],
    ),
    default_collector(
        "global_variables",
        V51,
        &[custom_query(|_, _| vec!["SHOW GLOBAL VARIABLES".to_owned()], status::variables)],
    ),
    default_collector("slave_status", V51, &[custom_query(status::replica_queries, status::replica)]),
    default_collector(
        "info_schema.innodb_cmp",
        V55,
        &[table!(
            "SELECT page_size, compress_ops, compress_ops_ok, compress_time, uncompress_ops, uncompress_time \
             FROM information_schema.innodb_cmp",
            ["page_size"],
            [
                counter("info_schema_innodb_cmp_compress_ops_total"),
                counter("info_schema_innodb_cmp_compress_ops_ok_total"),
                counter("info_schema_innodb_cmp_compress_time_seconds_total"),
                counter("info_schema_innodb_cmp_uncompress_ops_total"),
                counter("info_schema_innodb_cmp_uncompress_time_seconds_total"),
            ]
        )],
    ),
    default_collector(
        "info_schema.innodb_cmpmem",
        V55,
        &[table!(
            "SELECT page_size, buffer_pool_instance, pages_used, pages_free, relocation_ops, relocation_time \
             FROM information_schema.innodb_cmpmem",
            ["page_size", "buffer_pool"],
            [
                counter("info_schema_innodb_cmpmem_pages_used_total"),
                counter("info_schema_innodb_cmpmem_pages_free_total"),
                counter("info_schema_innodb_cmpmem_relocation_ops_total"),
                counter("info_schema_innodb_cmpmem_relocation_time_seconds_total").divided_by(1000.0),
            ]
        )],
    ),
    Collector {
        name: "info_schema.query_response_time",
        min_version: V55,
        is_default: true,
        precondition: "SELECT @@query_response_time_stats",
        parts: &[custom_query(
            |_, _| vec!["SELECT time, count, total FROM information_schema.query_response_time".to_owned()],
            status::response_times,
        )],
    },
    optional_collector(
        "auto_increment.columns",
        V51,
        &[table!(
            "SELECT c.table_schema, c.table_name, c.column_name, t.auto_increment, \
             POW(2, CASE c.data_type WHEN 'tinyint' THEN 7 WHEN 'smallint' THEN 15 WHEN 'mediumint' THEN 23 \
             WHEN 'int' THEN 31 WHEN 'bigint' THEN 63 END + (c.column_type LIKE '% unsigned')) - 1 \
             FROM information_schema.columns c JOIN information_schema.tables t \
             ON c.table_schema = t.table_schema AND c.table_name = t.table_name \
             WHERE c.extra = 'auto_increment' AND t.auto_increment IS NOT NULL",
            ["schema", "table", "column"],
            [gauge("info_schema_auto_increment_column"), gauge("info_schema_auto_increment_column_max")]
        )],
    ),
    Collector {
        name: "binlog_size",
        min_version: V51,
        is_default: false,
        precondition: "SELECT @@log_bin",
        parts: &[custom_query(|_, _| vec!["SHOW BINARY LOGS".to_owned()], status::binary_logs)],
    },
    Collector {
        name: "info_schema.clientstats",
        min_version: V55,
        is_default: false,
        precondition: USERSTAT,
        parts: &[custom_query(
            |_, _| vec!["SELECT * FROM information_schema.client_statistics".to_owned()],
            |_, rows, out| status::usage_statistics("client", rows, out),
        )],
    },
    Collector {
        name: "info_schema.userstats",
        min_version: V51,
        is_default: false,
        precondition: USERSTAT,
        parts: &[custom_query(
            |_, _| vec!["SELECT * FROM information_schema.user_statistics".to_owned()],
            |_, rows, out| status::usage_statistics("user", rows, out),
        )],
    },
    Collector {
        name: "info_schema.schemastats",
        min_version: V51,
        is_default: false,
        precondition: USERSTAT,
        parts: &[table!(
            "SELECT table_schema, SUM(rows_read), SUM(rows_changed), SUM(rows_changed_x_indexes) \
             FROM information_schema.table_statistics GROUP BY table_schema",
            ["schema"],
            [
                counter("info_schema_schema_statistics_rows_read_total"),
                counter("info_schema_schema_statistics_rows_changed_total"),
                counter("info_schema_schema_statistics_rows_changed_x_indexes_total"),
            ]
        )],
    },
    Collector {
        name: "info_schema.tablestats",
        min_version: V51,
        is_default: false,
        precondition: USERSTAT,
        parts: &[table!(
            "SELECT table_schema, table_name, rows_read, rows_changed, rows_changed_x_indexes \
             FROM information_schema.table_statistics",
            ["schema", "table"],
            [
                counter("info_schema_table_statistics_rows_read_total"),
                counter("info_schema_table_statistics_rows_changed_total"),
                counter("info_schema_table_statistics_rows_changed_x_indexes_total"),
            ]
        )],
    },
    optional_collector(
        "engine_innodb_status",
        V51,
        &[custom_query(|_, _| vec!["SHOW ENGINE INNODB STATUS".to_owned()], status::innodb)],
    ),
    optional_collector(
        "engine_tokudb_status",
        V56,
        &[custom_query(|_, _| vec!["SHOW ENGINE TOKUDB STATUS".to_owned()], status::tokudb)],
    ),
    optional_collector(
        "info_schema.innodb_tablespaces",
        V57,
        &[
            CollectorQuery {
                queries: |_, server| {
                    let types = if server.is_mariadb { "''" } else { "IFNULL(space_type, 'NONE')" };
                    let query = |table: &str| {
                        format!(
                            "SELECT name, 'NONE', IFNULL(row_format, 'NONE'), {types}, space \
                         FROM information_schema.{table}"
                        )
                    };
                    vec![query("innodb_tablespaces"), query("innodb_sys_tablespaces")]
                },
                convert: Converter::Table(Table {
                    labels: &["tablespace_name", "file_format", "row_format", "space_type"],
                    values: &[gauge("info_schema_innodb_tablespace_space_info")],
                }),
            },
            CollectorQuery {
                queries: |_, _| {
                    let query = |table: &str| {
                        format!("SELECT name, file_size, allocated_size FROM information_schema.{table}")
                    };
                    vec![query("innodb_tablespaces"), query("innodb_sys_tablespaces")]
                },
                convert: Converter::Table(Table {
                    labels: &["tablespace_name"],
                    values: &[
                        gauge("info_schema_innodb_tablespace_file_size_bytes"),
                        gauge("info_schema_innodb_tablespace_allocated_size_bytes"),
                    ],
                }),
            },
        ],
    ),
    optional_collector(
        "info_schema.innodb_metrics",
        V56,
        &[custom_query(
            |_, _| {
                let query = |condition: &str| {
                    format!(
                        "SELECT name, subsystem, type, count FROM information_schema.innodb_metrics WHERE {condition}"
                    )
                };
                vec![query("status = 'enabled'"), query("enabled = 1")]
            },
            status::innodb_metrics,
        )],
    ),
    optional_collector(
        "info_schema.processlist",
        V51,
        &[custom_query(status::connection_queries, status::connections)],
    ),
    optional_collector(
        "info_schema.tables",
        V51,
        &[
            CollectorQuery {
                queries: |arguments, _| {
                    vec![format!(
                        "SELECT table_schema, table_name, table_type, IFNULL(engine, 'NONE'), IFNULL(row_format, 'NONE'), \
                     IFNULL(create_options, 'NONE'), IFNULL(version, 0) FROM information_schema.tables WHERE {}",
                        status::database_condition(arguments)
                    )]
                },
                convert: Converter::Table(Table {
                    labels: &["schema", "table", "type", "engine", "row_format", "create_options"],
                    values: &[gauge("info_schema_table_version")],
                }),
            },
            CollectorQuery {
                queries: |arguments, _| {
                    vec![format!(
                        "SELECT table_schema, table_name, IFNULL(table_rows, 0), IFNULL(data_length, 0), \
                     IFNULL(index_length, 0), IFNULL(data_free, 0) FROM information_schema.tables WHERE {}",
                        status::database_condition(arguments)
                    )]
                },
                convert: Converter::Table(Table {
                    labels: &["schema", "table"],
                    values: &[
                        gauge("info_schema_table_rows"),
                        gauge("info_schema_table_size").with_label("component", "data_length"),
                        gauge("info_schema_table_size").with_label("component", "index_length"),
                        gauge("info_schema_table_size").with_label("component", "data_free"),
                    ],
                }),
            },
        ],
    ),
    Collector {
        name: "info_schema.replica_host",
        min_version: V56,
        is_default: false,
        // Only Aurora has the table.
        precondition: "SELECT 1 FROM information_schema.replica_host_status LIMIT 1",
        parts: &[table!(
            "SELECT server_id, IF(session_id = 'MASTER_SESSION_ID', 'writer', 'reader'), cpu, \
             master_slave_latency_in_microseconds, replica_lag_in_milliseconds, log_stream_speed_in_kib_per_second, \
             current_replay_latency_in_microseconds FROM information_schema.replica_host_status",
            ["server_id", "role"],
            [
                gauge("info_schema_replica_host_cpu_percent"),
                gauge("info_schema_replica_host_replica_latency_seconds").divided_by(1e6),
                gauge("info_schema_replica_host_lag_seconds").divided_by(1e3),
                gauge("info_schema_replica_host_log_stream_speed"),
                gauge("info_schema_replica_host_replay_latency_seconds").divided_by(1e6),
            ]
        )],
    },
    optional_collector(
        "heartbeat",
        V51,
        &[CollectorQuery {
            queries: |arguments, _| {
                let now = if arguments.heartbeat.utc { "UTC_TIMESTAMP(6)" } else { "NOW(6)" };
                let [database, table] = [&arguments.heartbeat.database, &arguments.heartbeat.table]
                    .map(|name| name.replace('`', "``"));
                vec![format!(
                    "SELECT server_id, UNIX_TIMESTAMP({now}), UNIX_TIMESTAMP(ts) FROM `{database}`.`{table}`"
                )]
            },
            convert: Converter::Table(Table {
                labels: &["server_id"],
                values: &[
                    gauge("heartbeat_now_timestamp_seconds"),
                    gauge("heartbeat_stored_timestamp_seconds"),
                ],
            }),
        }],
    ),
    optional_collector(
        "mysql.user",
        V51,
        &[custom_query(|_, _| vec!["SELECT * FROM mysql.user".to_owned()], status::users)],
    ),
    optional_collector(
        "slave_hosts",
        V51,
        &[custom_query(
            |_, _| vec!["SHOW SLAVE HOSTS".to_owned(), "SHOW REPLICAS".to_owned()],
            status::replica_hosts,
        )],
    ),
    optional_collector(
        "sys.user_summary",
        V57,
        &[table!(
            "SELECT user, statements, statement_latency, table_scans, file_ios, file_io_latency, current_connections, \
         total_connections, unique_hosts, current_memory, total_memory_allocated FROM sys.x$user_summary",
            ["user"],
            [
                counter("sys_statements_total"),
                counter("sys_statement_latency").divided_by(PICOS_PER_SECOND),
                counter("sys_table_scans_total"),
                counter("sys_file_ios_total"),
                counter("sys_file_io_seconds_total").divided_by(PICOS_PER_SECOND),
                gauge("sys_current_connections"),
                counter("sys_connections_total"),
                counter("sys_unique_hosts_total"),
                gauge("sys_current_memory_bytes"),
                counter("sys_memory_allocated_bytes_total"),
            ]
        )],
    ),
    optional_collector(
        "perf_schema.eventsstatements",
        V56,
        &[custom_query(perf_schema::statement_queries, perf_schema::statements)],
    ),
    optional_collector(
        "perf_schema.eventsstatementssum",
        V57,
        &[custom_query(perf_schema::statement_sum_queries, perf_schema::statement_sums)],
    ),
    optional_collector(
        "perf_schema.eventswaits",
        V55,
        &[table!(
            "SELECT event_name, count_star, sum_timer_wait \
         FROM performance_schema.events_waits_summary_global_by_event_name",
            ["event_name"],
            [
                counter("perf_schema_events_waits_total"),
                counter("perf_schema_events_waits_seconds_total").divided_by(PICOS_PER_SECOND)
            ]
        )],
    ),
    optional_collector(
        "perf_schema.file_events",
        V56,
        &[table!(
            "SELECT event_name, count_read, count_write, count_misc, sum_timer_read, sum_timer_write, sum_timer_misc, \
         sum_number_of_bytes_read, sum_number_of_bytes_write FROM performance_schema.file_summary_by_event_name",
            ["event_name"],
            [
                counter("perf_schema_file_events_total").with_label("mode", "read"),
                counter("perf_schema_file_events_total").with_label("mode", "write"),
                counter("perf_schema_file_events_total").with_label("mode", "misc"),
                counter("perf_schema_file_events_seconds_total")
                    .with_label("mode", "read")
                    .divided_by(PICOS_PER_SECOND),
                counter("perf_schema_file_events_seconds_total")
                    .with_label("mode", "write")
                    .divided_by(PICOS_PER_SECOND),
                counter("perf_schema_file_events_seconds_total")
                    .with_label("mode", "misc")
                    .divided_by(PICOS_PER_SECOND),
                counter("perf_schema_file_events_bytes_total").with_label("mode", "read"),
                counter("perf_schema_file_events_bytes_total").with_label("mode", "write"),
            ]
        )],
    ),
    optional_collector(
        "perf_schema.file_instances",
        V55,
        &[CollectorQuery {
            queries: |arguments, _| {
                let arguments = &arguments.file_instances;
                let prefix = status::quoted(&arguments.remove_prefix);
                vec![format!(
                    "SELECT IF(LEFT(file_name, CHAR_LENGTH({prefix})) = {prefix}, \
                 SUBSTRING(file_name, CHAR_LENGTH({prefix}) + 1), file_name), event_name, count_read, count_write, \
                 sum_number_of_bytes_read, sum_number_of_bytes_write FROM performance_schema.file_summary_by_instance \
                 WHERE file_name REGEXP {}",
                    status::quoted(&arguments.filter)
                )]
            },
            convert: Converter::Table(Table {
                labels: &["file_name", "event_name"],
                values: &[
                    counter("perf_schema_file_instances_total").with_label("mode", "read"),
                    counter("perf_schema_file_instances_total").with_label("mode", "write"),
                    counter("perf_schema_file_instances_bytes").with_label("mode", "read"),
                    counter("perf_schema_file_instances_bytes").with_label("mode", "write"),
                ],
            }),
        }],
    ),
    optional_collector(
        "perf_schema.memory_events",
        V57,
        &[CollectorQuery {
            queries: |arguments, _| {
                let prefix = status::quoted(&arguments.memory_events.remove_prefix);
                vec![format!(
                    "SELECT IF(LEFT(event_name, CHAR_LENGTH({prefix})) = {prefix}, \
                 SUBSTRING(event_name, CHAR_LENGTH({prefix}) + 1), event_name), sum_number_of_bytes_alloc, \
                 sum_number_of_bytes_free, current_number_of_bytes_used \
                 FROM performance_schema.memory_summary_global_by_event_name WHERE count_alloc > 0"
                )]
            },
            convert: Converter::Table(Table {
                labels: &["event_name"],
                values: &[
                    counter("perf_schema_memory_events_alloc_bytes_total"),
                    counter("perf_schema_memory_events_free_bytes_total"),
                    gauge("perf_schema_memory_events_used_bytes"),
                ],
            }),
        }],
    ),
    optional_collector(
        "perf_schema.tableiowaits",
        V56,
        &[CollectorQuery {
            queries: |_, _| {
                vec![format!(
                    "SELECT object_schema, object_name, {OPERATIONS} \
                 FROM performance_schema.table_io_waits_summary_by_table \
                 WHERE object_schema NOT IN ('mysql', 'performance_schema')"
                )]
            },
            convert: Converter::Table(Table {
                labels: &["schema", "name"],
                values: &[
                    counter("perf_schema_table_io_waits_total").with_label("operation", "fetch"),
                    counter("perf_schema_table_io_waits_total").with_label("operation", "insert"),
                    counter("perf_schema_table_io_waits_total").with_label("operation", "update"),
                    counter("perf_schema_table_io_waits_total").with_label("operation", "delete"),
                    counter("perf_schema_table_io_waits_seconds_total")
                        .with_label("operation", "fetch")
                        .divided_by(PICOS_PER_SECOND),
                    counter("perf_schema_table_io_waits_seconds_total")
                        .with_label("operation", "insert")
                        .divided_by(PICOS_PER_SECOND),
                    counter("perf_schema_table_io_waits_seconds_total")
                        .with_label("operation", "update")
                        .divided_by(PICOS_PER_SECOND),
                    counter("perf_schema_table_io_waits_seconds_total")
                        .with_label("operation", "delete")
                        .divided_by(PICOS_PER_SECOND),
                ],
            }),
        }],
    ),
    optional_collector(
        "perf_schema.indexiowaits",
        V56,
        &[CollectorQuery {
            // Inserts are attributed to the table rather than an index, so only the row without an index has
            // them.
            queries: |_, _| {
                let inserts = OPERATIONS
                    .replace("COUNT_INSERT", "IF(index_name IS NULL, COUNT_INSERT, NULL)")
                    .replace("SUM_TIMER_INSERT", "IF(index_name IS NULL, SUM_TIMER_INSERT, NULL)");
                vec![format!(
                    "SELECT object_schema, object_name, IFNULL(index_name, 'NONE'), {inserts} \
                 FROM performance_schema.table_io_waits_summary_by_index_usage \
                 WHERE object_schema NOT IN ('mysql', 'performance_schema')"
                )]
            },
            convert: Converter::Table(Table {
                labels: &["schema", "name", "index"],
                values: &[
                    counter("perf_schema_index_io_waits_total").with_label("operation", "fetch"),
                    counter("perf_schema_index_io_waits_total").with_label("operation", "insert"),
                    counter("perf_schema_index_io_waits_total").with_label("operation", "update"),
                    counter("perf_schema_index_io_waits_total").with_label("operation", "delete"),
                    counter("perf_schema_index_io_waits_seconds_total")
                        .with_label("operation", "fetch")
                        .divided_by(PICOS_PER_SECOND),
                    counter("perf_schema_index_io_waits_seconds_total")
                        .with_label("operation", "insert")
                        .divided_by(PICOS_PER_SECOND),
                    counter("perf_schema_index_io_waits_seconds_total")
                        .with_label("operation", "update")
                        .divided_by(PICOS_PER_SECOND),
                    counter("perf_schema_index_io_waits_seconds_total")
                        .with_label("operation", "delete")
                        .divided_by(PICOS_PER_SECOND),
                ],
            }),
        }],
    ),
    optional_collector(
        "perf_schema.tablelocks",
        V56,
        &[custom_query(perf_schema::lock_queries, perf_schema::locks)],
    ),
    optional_collector(
        "perf_schema.replication_group_members",
        V57,
        &[custom_query(
            |_, _| vec!["SELECT * FROM performance_schema.replication_group_members".to_owned()],
            perf_schema::group_members,
        )],
    ),
    optional_collector(
        "perf_schema.replication_group_member_stats",
        V57,
        &[table!(
            "SELECT count_transactions_in_queue, count_transactions_checked, count_conflicts_detected, \
         count_transactions_rows_validating, count_transactions_remote_in_applier_queue, \
         count_transactions_remote_applied, count_transactions_local_proposed, count_transactions_local_rollback \
         FROM performance_schema.replication_group_member_stats WHERE member_id = @@server_uuid",
            [],
            [
                gauge("perf_schema_transactions_in_queue"),
                counter("perf_schema_transactions_checked_total"),
                counter("perf_schema_conflicts_detected_total"),
                counter("perf_schema_transactions_rows_validating_total"),
                gauge("perf_schema_transactions_remote_in_applier_queue"),
                counter("perf_schema_transactions_remote_applied_total"),
                counter("perf_schema_transactions_local_proposed_total"),
                counter("perf_schema_transactions_local_rollback_total"),
            ]
        )],
    ),
    optional_collector(
        "perf_schema.replication_applier_status_by_worker",
        V80,
        &[custom_query(perf_schema::worker_queries, perf_schema::workers)],
    ),
];

impl ServerVersion {
    /// Returns whether the server reports statement latency quantiles (MySQL 8.0.28 and later).
    pub fn has_quantiles(&self) -> bool {
        !self.is_mariadb && (self.version, self.patch) >= (V80, 28.0)
    }
}
