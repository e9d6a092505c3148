//! The arguments of `prometheus.exporter.mysql`.

use component::BuildError;
use syntax::{Block, Secret};

use super::collectors::Collector;
use super::source::DataSource;

/// Exposes the metrics of a MySQL or `MariaDB` server as a scrape target. The database user needs the
/// privileges `PROCESS`, `REPLICATION CLIENT` and `SELECT`.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::check")]
pub struct Arguments {
    /// Data source name in the format of the Go MySQL driver, such as `user:password@tcp(host:3306)/`.
    /// Defaults to the environment variable `MYSQLD_EXPORTER_DATA_SOURCE_NAME`.
    pub data_source_name: Secret,
    /// Collectors to run in addition to the defaults. Takes precedence over `disable_collectors`. Available
    /// are `auto_increment.columns`, `binlog_size`, `engine_innodb_status`, `engine_tokudb_status`,
    /// `heartbeat`, `mysql.user`, `slave_hosts` and `sys.user_summary`; `info_schema.` followed by
    /// `clientstats`, `innodb_metrics`, `innodb_tablespaces`, `processlist`, `replica_host`, `schemastats`,
    /// `tables`, `tablestats` or `userstats`; and `perf_schema.` followed by `eventsstatements`,
    /// `eventsstatementssum`, `eventswaits`, `file_events`, `file_instances`, `indexiowaits`,
    /// `memory_events`, `replication_applier_status_by_worker`, `replication_group_member_stats`,
    /// `replication_group_members`, `tableiowaits` or `tablelocks`.
    pub enable_collectors: Vec<String>,
    /// Collectors to turn off.
    pub disable_collectors: Vec<String>,
    /// Collectors to run instead of the defaults, which are `global_status`, `global_variables`,
    /// `slave_status`, `info_schema.innodb_cmp`, `info_schema.innodb_cmpmem` and
    /// `info_schema.query_response_time`.
    pub set_collectors: Vec<String>,
    /// Apply `lock_wait_timeout` to the exporter's sessions.
    #[syntax(default = true)]
    pub enable_lock_wait_timeout: bool,
    /// Maximum number of seconds that the exporter's queries wait for a metadata lock.
    #[syntax(default = 2)]
    pub lock_wait_timeout: u32,
    /// Set `log_slow_filter` for the exporter's sessions, to keep its queries out of the slow query log.
    pub log_slow_filter: bool,
    /// Settings of the `info_schema.processlist` collector, which counts connections by command and state.
    #[syntax(block, name = "info_schema.processlist")]
    pub processlist: Processlist,
    /// Settings of the `info_schema.tables` collector, which reports the size of each table.
    #[syntax(block, name = "info_schema.tables")]
    pub tables: Tables,
    /// Settings of the `perf_schema.eventsstatements` collector, which reports the statements with the
    /// highest total time.
    #[syntax(block, name = "perf_schema.eventsstatements")]
    pub statements: Statements,
    /// Settings of the `perf_schema.file_instances` collector, which reports reads and writes per file.
    #[syntax(block, name = "perf_schema.file_instances")]
    pub file_instances: FileInstances,
    /// Settings of the `perf_schema.memory_events` collector, which reports memory allocations per
    /// instrument.
    #[syntax(block, name = "perf_schema.memory_events")]
    pub memory_events: MemoryEvents,
    /// Settings of the `heartbeat` collector, which reads the table that `pt-heartbeat` writes.
    #[syntax(block)]
    pub heartbeat: Heartbeat,
    /// Settings of the `mysql.user` collector, which reports the resource limits of each user.
    #[syntax(block, name = "mysql.user")]
    pub user: User,
}

/// Settings of the `info_schema.processlist` collector, which counts connections by command and state.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Processlist {
    /// Minimum number of seconds that a connection must be in its current state to be counted.
    pub min_time: u32,
    /// Also count connections by user.
    #[syntax(default = true)]
    pub processes_by_user: bool,
    /// Also count connections by client host.
    #[syntax(default = true)]
    pub processes_by_host: bool,
}

/// Settings of the `info_schema.tables` collector, which reports the size of each table.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Tables {
    /// Comma-separated list of databases, or `*` for all except the system databases.
    #[syntax(default = "*")]
    pub databases: String,
}

/// Settings of the `perf_schema.eventsstatements` collector, which reports the statements with the highest
/// total time.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Statements {
    /// Maximum number of statement digests to report.
    #[syntax(default = 250)]
    pub limit: u32,
    /// Report only statements that were last seen within this many seconds.
    #[syntax(default = 86_400)]
    pub time_limit: u32,
    /// Maximum number of characters in the `digest_text` label.
    #[syntax(default = 120)]
    pub text_limit: u32,
    /// Databases whose statements are omitted, in addition to `mysql`, `performance_schema` and
    /// `information_schema`.
    pub exclude_schemas: Vec<String>,
}

/// Settings of the `perf_schema.file_instances` collector, which reports reads and writes per file.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct FileInstances {
    /// Regular expression, in the server's `REGEXP` syntax, that file names must match.
    #[syntax(default = ".*")]
    pub filter: String,
    /// Prefix to remove from the `file_name` label.
    #[syntax(default = "/var/lib/mysql")]
    pub remove_prefix: String,
}

/// Settings of the `perf_schema.memory_events` collector, which reports memory allocations per instrument.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct MemoryEvents {
    /// Prefix to remove from the `event_name` label.
    #[syntax(default = "memory/")]
    pub remove_prefix: String,
}

/// Settings of the `heartbeat` collector, which reads the table that `pt-heartbeat` writes.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Heartbeat {
    /// Database that contains the heartbeat table.
    #[syntax(default = "heartbeat")]
    pub database: String,
    /// Name of the heartbeat table.
    #[syntax(default = "heartbeat")]
    pub table: String,
    /// Compare the timestamps in UTC. Set this if `pt-heartbeat` runs with `--utc`.
    pub utc: bool,
}

/// Settings of the `mysql.user` collector, which reports the resource limits of each user.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct User {
    /// Also report each user's privileges.
    pub privileges: bool,
}

impl Arguments {
    fn check(&self) -> Result<(), String> {
        let configured = self.data_source_name.expose();
        if configured.is_empty() { Ok(()) } else { DataSource::parse(configured).map(drop) }
    }

    pub(super) fn data_source(&self) -> Result<String, BuildError> {
        const VARIABLE: &str = "MYSQLD_EXPORTER_DATA_SOURCE_NAME";
        let configured = self.data_source_name.expose();
        let data_source = if configured.is_empty() {
            std::env::var(VARIABLE).unwrap_or_default()
        } else {
            configured.to_owned()
        };
        if data_source.is_empty() {
            return Err(BuildError::new(format!(
                "set data_source_name or the {VARIABLE} environment variable"
            )));
        }
        Ok(data_source)
    }

    /// Returns whether a collector runs. As in Alloy, `enable_collectors` overrides `disable_collectors`.
    pub(super) fn is_enabled(&self, collector: &Collector) -> bool {
        let is_listed_in = |names: &[String]| names.iter().any(|name| name == collector.name);
        let set = &self.set_collectors;
        let is_selected = if set.is_empty() { collector.is_default } else { is_listed_in(set) };
        is_listed_in(&self.enable_collectors) || is_selected && !is_listed_in(&self.disable_collectors)
    }
}
