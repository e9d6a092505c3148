//! The arguments and exports of `database_observability.postgres`.

use std::time::Duration;

use component::{Receiver, Target};
use model::logs::Logs;
use syntax::Block;

use crate::observability::Schedule;
use crate::observability::arguments::{CommonArguments, MANAGED_DATABASES};
use crate::postgres::source::DataSource;

/// Collects the statements, samples, plans and table definitions of a PostgreSQL server, version 14 or later,
/// as log lines for Grafana's Database Observability, and exports a target with the server's metrics.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::check", warnings = "Arguments::warnings")]
pub struct Arguments {
    /// The connection, destinations and collectors.
    #[syntax(squash)]
    pub common: CommonArguments,
    /// Databases to omit.
    #[syntax(default = MANAGED_DATABASES.map(String::from).to_vec())]
    pub exclude_databases: Vec<String>,
    /// Users whose statements and errors are omitted.
    #[syntax(default = ["azuresu", "cloudsqladmin", "db-o11y", "rdsadmin"].map(String::from).to_vec())]
    pub exclude_users: Vec<String>,
    /// Also omit the statements and errors of the component's own user.
    #[syntax(default = true)]
    pub exclude_current_user: bool,
    /// Settings of the `query_samples` collector, which reports running statements and their waits.
    #[syntax(block)]
    pub query_samples: QuerySamples,
    /// Settings of the `query_details` collector, which reports normalized statements and their tables.
    #[syntax(block)]
    pub query_details: QueryDetails,
    /// Settings of the `explain_plans` collector, which reports the generic plans of recent queries.
    #[syntax(block)]
    pub explain_plans: ExplainPlans,
    /// Settings for the server log that `logs_receiver` receives.
    #[syntax(block)]
    pub logs: ServerLog,
    /// Settings of the embedded `prometheus.exporter.postgres`. It always uses the component's data source,
    /// and discovers all databases except `exclude_databases`.
    #[syntax(block)]
    pub prometheus_exporter: Option<crate::postgres::Arguments>,
}

/// Exports of `database_observability.postgres`.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Exports {
    /// The component's own target and those of `targets`. The list is empty until the first connection.
    #[syntax(required)]
    pub targets: Vec<Target>,
    /// Receiver for the server's log, whose errors are counted. The lines are not forwarded.
    #[syntax(required)]
    pub logs_receiver: Receiver<Logs>,
}

/// Settings of the `query_samples` collector, which reports running statements and their waits.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct QuerySamples {
    /// Interval between reads of `pg_stat_activity`.
    #[syntax(default = Duration::from_secs(10))]
    pub collect_interval: Duration,
    /// Include each sample's statement, and keep the literals in the statements of `query_details`. Both can
    /// contain sensitive values.
    pub disable_query_redaction: bool,
    /// Deprecated. Overrides the top-level `exclude_current_user` for this collector.
    pub exclude_current_user: Option<bool>,
    /// Report waits as `wait_event_v2`, with a category in place of the server's wait type.
    pub enable_pre_classified_wait_events: bool,
}

/// Settings of the `query_details` collector, which reports normalized statements and their tables.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct QueryDetails {
    /// Interval between reads of `pg_stat_statements`.
    #[syntax(default = Duration::from_secs(60))]
    pub collect_interval: Duration,
    /// Maximum number of statements to report, in order of total execution time.
    #[syntax(default = 100)]
    pub statements_limit: u32,
}

/// Settings of the `explain_plans` collector, which reports the generic plans of recent queries.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct ExplainPlans {
    /// Interval between batches of plans.
    #[syntax(default = Duration::from_secs(60))]
    pub collect_interval: Duration,
    /// Fraction of the recent queries to explain in each interval.
    #[syntax(default = 1.0)]
    pub per_collect_ratio: f64,
}

/// Settings for the server log that `logs_receiver` receives.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct ServerLog {
    /// Not supported: `error_message` lines need a fingerprint from PostgreSQL's own parser. Errors are still
    /// counted in `database_observability_pg_errors_total`; to keep their text, also send the log to
    /// `loki.write`.
    #[syntax(unsupported)]
    pub enable_error_logs_processing: bool,
}

impl Arguments {
    fn optional_collectors(&self) -> [(&'static str, Duration); 4] {
        [
            ("explain_plans", self.explain_plans.collect_interval),
            ("query_details", self.query_details.collect_interval),
            ("query_samples", self.query_samples.collect_interval),
            ("schema_details", self.common.schema_details.collect_interval),
        ]
    }

    fn check(&self) -> Result<(), String> {
        DataSource::parse(self.common.data_source_name.expose())
            .map_err(|error| error.replace("data_source_names", "data_source_name"))?;
        let ratio = self.explain_plans.per_collect_ratio;
        self.common.check(self.prometheus_exporter.is_some(), &self.optional_collectors(), ratio)
    }

    fn warnings(&self) -> Vec<(&'static str, String)> {
        self.common.unknown_collectors(&self.optional_collectors().map(|(name, _)| name))
    }

    pub(super) fn schedules(&self) -> Vec<Schedule> {
        let mut schedules = vec![Schedule::new("health_check", self.common.health_check.collect_interval)];
        for (name, interval) in self.optional_collectors() {
            if self.common.is_enabled(name) {
                schedules.push(Schedule::new(name, interval));
            }
        }
        schedules
    }
}
