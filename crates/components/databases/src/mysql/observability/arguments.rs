//! The arguments and exports of `database_observability.mysql`.

use std::time::Duration;

use component::Target;
use syntax::{Block, Secret};

use crate::mysql::source::DataSource;
use crate::observability::Schedule;
use crate::observability::arguments::{CloudProvider, CommonArguments, HourlyCollector, MANAGED_DATABASES};

/// Collects the statements, samples, plans and table definitions of a MySQL server, version 8.0 or later, as
/// log lines for Grafana's Database Observability, and exports a target with the server's metrics.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::check", warnings = "Arguments::warnings")]
pub struct Arguments {
    /// The connection, destinations and collectors.
    #[syntax(squash)]
    pub common: CommonArguments,
    /// Schemas to omit, in addition to the system schemas.
    #[syntax(default = MANAGED_DATABASES.map(String::from).to_vec())]
    pub exclude_schemas: Vec<String>,
    /// Allow `auto_enable_setup_consumers` and `auto_update_setup_actors` to modify `performance_schema`.
    pub allow_update_performance_schema_settings: bool,
    /// Settings of the `setup_consumers` collector, which reports the enabled `performance_schema` consumers.
    #[syntax(block)]
    pub setup_consumers: HourlyCollector,
    /// Settings of the `setup_actors` collector, which checks that the component's queries are not recorded.
    #[syntax(block)]
    pub setup_actors: SetupActors,
    /// Settings of the `query_details` collector, which reports normalized statements and their tables.
    #[syntax(block)]
    pub query_details: QueryDetails,
    /// Settings of the `explain_plans` collector, which reports the plans of recent queries.
    #[syntax(block)]
    pub explain_plans: ExplainPlans,
    /// Settings of the `locks` collector, which reports blocked statements. It is off by default.
    #[syntax(block)]
    pub locks: Locks,
    /// Settings of the `query_samples` collector, which reports finished statements and their waits.
    #[syntax(block)]
    pub query_samples: QuerySamples,
    /// Settings of the embedded `prometheus.exporter.mysql`. It always uses the component's data source.
    #[syntax(block)]
    pub prometheus_exporter: Option<crate::mysql::Arguments>,
    /// Not supported: only the server of `data_source_name` is monitored. Use one component for each server.
    #[syntax(block, unsupported)]
    pub database_instance: Vec<DatabaseInstance>,
    /// Not supported: in a cluster, one node always collects the log lines, and every node exports the
    /// targets, which `prometheus.scrape` shares.
    #[syntax(block, unsupported)]
    pub clustering: Option<Clustering>,
}

/// Not supported: only the server of `data_source_name` is monitored. Use one component for each server.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct DatabaseInstance {
    /// Has no effect. In Alloy, the name of the server.
    #[syntax(label)]
    pub name: String,
    /// Has no effect. In Alloy, the connection string of the server.
    #[syntax(required)]
    pub data_source_name: Secret,
    /// Has no effect. In Alloy, the managed service that runs the server.
    #[syntax(block)]
    pub cloud_provider: Option<CloudProvider>,
}

/// Not supported: in a cluster, one node always collects the log lines, and every node exports the targets.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Clustering {
    /// Has no effect. In Alloy, whether only one node monitors each server.
    #[syntax(required)]
    pub enabled: bool,
}

/// Exports of `database_observability.mysql`.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Exports {
    /// The component's own target and those of `targets`. The list is empty until the first connection.
    #[syntax(required)]
    pub targets: Vec<Target>,
}

/// Settings of the `setup_actors` collector, which checks that the component's queries are not recorded.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct SetupActors {
    /// Interval between checks of `performance_schema.setup_actors`.
    #[syntax(default = Duration::from_secs(3600))]
    pub collect_interval: Duration,
    /// Stop recording the component's user. Requires `allow_update_performance_schema_settings`.
    pub auto_update_setup_actors: bool,
}

/// Settings of the `query_details` collector, which reports normalized statements and their tables.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct QueryDetails {
    /// Interval between reads of the statement digests.
    #[syntax(default = Duration::from_secs(60))]
    pub collect_interval: Duration,
    /// Maximum number of statements to report, starting with the most recent.
    #[syntax(default = 250)]
    pub statements_limit: u32,
}

/// Settings of the `explain_plans` collector, which reports the plans of recent queries.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct ExplainPlans {
    /// Interval between batches of plans.
    #[syntax(default = Duration::from_secs(60))]
    pub collect_interval: Duration,
    /// Fraction of the recent queries to explain in each interval.
    #[syntax(default = 1.0)]
    pub per_collect_ratio: f64,
    /// Maximum age of the queries to explain when the collector starts.
    #[syntax(default = Duration::from_secs(86_400))]
    pub initial_lookback: Duration,
}

/// Settings of the `locks` collector, which reports blocked statements. It is off by default.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Locks {
    /// Interval between reads of the lock waits.
    #[syntax(default = Duration::from_secs(30))]
    pub collect_interval: Duration,
    /// Lock time above which a waiting statement is reported.
    #[syntax(default = Duration::from_secs(1))]
    pub threshold: Duration,
}

/// Settings of the `query_samples` collector, which reports finished statements and their waits.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct QuerySamples {
    /// Interval between reads of the statement history.
    #[syntax(default = Duration::from_secs(10))]
    pub collect_interval: Duration,
    /// Include each statement's text and error message, which can contain sensitive values.
    pub disable_query_redaction: bool,
    /// Enable the consumers for CPU time and waits. Requires `allow_update_performance_schema_settings`.
    pub auto_enable_setup_consumers: bool,
    /// Interval at which `auto_enable_setup_consumers` enables the consumers again.
    #[syntax(default = Duration::from_secs(3600))]
    pub setup_consumers_check_interval: Duration,
    /// Minimum duration of a reported statement.
    pub sample_min_duration: Duration,
    /// Minimum duration of a reported wait.
    #[syntax(default = Duration::from_micros(1))]
    pub wait_event_min_duration: Duration,
    /// Report waits as `wait_event_v2` with a category, and count their duration in a metric.
    pub enable_pre_classified_wait_events: bool,
}

impl Arguments {
    fn optional_collectors(&self) -> [(&'static str, Duration); 7] {
        [
            ("explain_plans", self.explain_plans.collect_interval),
            ("locks", self.locks.collect_interval),
            ("query_details", self.query_details.collect_interval),
            ("query_samples", self.query_samples.collect_interval),
            ("schema_details", self.common.schema_details.collect_interval),
            ("setup_actors", self.setup_actors.collect_interval),
            ("setup_consumers", self.setup_consumers.collect_interval),
        ]
    }

    fn check(&self) -> Result<(), String> {
        DataSource::parse(self.common.data_source_name.expose())?;
        if self.query_samples.setup_consumers_check_interval.is_zero() {
            return Err("query_samples.setup_consumers_check_interval must be greater than 0".to_owned());
        }
        let ratio = self.explain_plans.per_collect_ratio;
        self.common.check(self.prometheus_exporter.is_some(), &self.optional_collectors(), ratio)
    }

    fn warnings(&self) -> Vec<(&'static str, String)> {
        let mut warnings = self.common.unknown_collectors(&self.optional_collectors().map(|(name, _)| name));
        let updates =
            self.query_samples.auto_enable_setup_consumers || self.setup_actors.auto_update_setup_actors;
        if updates && !self.allow_update_performance_schema_settings {
            let message = "auto_enable_setup_consumers and auto_update_setup_actors have no effect unless \
                           allow_update_performance_schema_settings is true";
            warnings.push(("allow_update_performance_schema_settings", message.to_owned()));
        }
        warnings
    }

    pub(super) fn schedules(&self) -> Vec<Schedule> {
        let mut schedules = vec![Schedule::new("health_check", self.common.health_check.collect_interval)];
        for (name, interval) in self.optional_collectors() {
            let is_enabled = match name {
                "locks" => self.common.is_requested(name),
                _ => self.common.is_enabled(name),
            };
            if is_enabled {
                schedules.push(Schedule { name, interval, is_per_node: name == "setup_consumers" });
            }
        }
        if self.allow_update_performance_schema_settings
            && self.query_samples.auto_enable_setup_consumers
            && self.common.is_enabled("query_samples")
        {
            let interval = self.query_samples.setup_consumers_check_interval;
            schedules.push(Schedule::new("auto_enable_setup_consumers", interval));
        }
        schedules
    }
}
