//! The arguments of `prometheus.exporter.postgres`.

use syntax::{Block, Secret};

use super::collectors::{COLLECTORS, Collector};
use super::source::DataSource;

/// Exposes the metrics of one or more PostgreSQL servers, version 10 or later, as a scrape target. The
/// database user needs the role `pg_monitor`.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::check")]
pub struct Arguments {
    /// Connection strings, as URLs such as `postgresql://user:password@host:5432/database?sslmode=disable` or
    /// as `key=value` pairs. `sslmode` defaults to `require`. If the list is empty, the comma-separated
    /// environment variable `POSTGRES_EXPORTER_DATA_SOURCE_NAME` is used.
    pub data_source_names: Vec<Secret>,
    /// Omit the `pg_settings_*` metrics.
    pub disable_settings_metrics: bool,
    /// Expose only the metrics of custom queries and, unless `disable_settings_metrics` is true, the
    /// `pg_settings_*` metrics. Requires `custom_queries_config_path`, and excludes `enabled_collectors`.
    pub disable_default_metrics: bool,
    /// Path of a YAML file with custom queries, in the format of `postgres_exporter`. The file is read on
    /// every scrape.
    pub custom_queries_config_path: String,
    /// Collectors to run instead of the defaults. Collectors query only the first data source. The defaults
    /// are `database`, `locks`, `replication`, `replication_slot`, `roles`, `stat_bgwriter`, `stat_database`,
    /// `stat_progress_vacuum`, `stat_user_tables`, `statio_user_tables` and `wal`. Also available are
    /// `buffercache_summary`, `database_wraparound`, `long_running_transactions`, `postmaster`,
    /// `process_idle`, `stat_activity_autovacuum`, `stat_checkpointer`, `stat_statements`,
    /// `stat_wal_receiver` and `statio_user_indexes`.
    pub enabled_collectors: Vec<String>,
    /// Runs the custom queries in every database of each server, except queries with `master: true`.
    #[syntax(block)]
    pub autodiscovery: Autodiscovery,
    /// Settings of the `stat_statements` collector.
    #[syntax(block)]
    pub stat_statements: StatStatements,
}

/// Runs the custom queries in every database of each server, except queries with `master: true`.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct Autodiscovery {
    /// Discover the databases of each server.
    pub enabled: bool,
    /// Databases to include. If empty, all are included.
    pub database_allowlist: Vec<String>,
    /// Databases to exclude. The `database` collector omits them too.
    pub database_denylist: Vec<String>,
}

/// Settings of the `stat_statements` collector.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct StatStatements {
    /// Expose the text of each statement in the metric `pg_stat_statements_query_id`.
    pub include_query: bool,
    /// Maximum number of characters of the statement text.
    #[syntax(default = 120)]
    pub query_length: u32,
    /// Maximum number of statements to report, in order of total execution time.
    #[syntax(default = 100)]
    pub limit: u32,
    /// Databases whose statements are omitted.
    pub exclude_databases: Vec<String>,
    /// Users whose statements are omitted.
    pub exclude_users: Vec<String>,
}

impl Arguments {
    fn check(&self) -> Result<(), String> {
        if self.disable_default_metrics && self.custom_queries_config_path.is_empty() {
            return Err(
                "custom_queries_config_path must be set when disable_default_metrics is true".to_owned()
            );
        }
        if self.disable_default_metrics && !self.enabled_collectors.is_empty() {
            return Err("enabled_collectors cannot be set when disable_default_metrics is true".to_owned());
        }
        let is_unknown = |name: &&String| !COLLECTORS.iter().any(|collector| collector.name == **name);
        if let Some(name) = self.enabled_collectors.iter().find(is_unknown) {
            let names: Vec<&str> = COLLECTORS.iter().map(|collector| collector.name).collect();
            return Err(format!(
                "enabled_collectors: unknown collector {name:?}; available are {}",
                names.join(", ")
            ));
        }
        self.data_source_names.iter().try_for_each(|source| DataSource::parse(source.expose()).map(drop))
    }

    pub(super) fn sources(&self) -> Result<Vec<DataSource>, String> {
        const VARIABLE: &str = "POSTGRES_EXPORTER_DATA_SOURCE_NAME";
        if !self.data_source_names.is_empty() {
            return self.data_source_names.iter().map(|source| DataSource::parse(source.expose())).collect();
        }
        match std::env::var(VARIABLE) {
            Ok(sources) => sources.split(',').map(DataSource::parse).collect(),
            Err(_) => Err(format!("set data_source_names or the {VARIABLE} environment variable")),
        }
    }

    pub(super) fn is_enabled(&self, collector: &Collector) -> bool {
        match &self.enabled_collectors[..] {
            [] => collector.is_default,
            names => names.iter().any(|name| name == collector.name),
        }
    }
}
