//! `prometheus.exporter.mongodb`: metrics of MongoDB 3.6 and later.
//!
//! Metric names and labels match `mongodb_exporter` 0.47, which Alloy 1.18 embeds
//! (<https://github.com/percona/mongodb_exporter>).

mod auth;
mod aws;
mod bson;
mod collectors;
mod connection;
mod names;
mod pbm;
mod srv;
#[cfg(test)]
mod tests;
mod uri;

use std::time::{Duration, Instant};

use component::exporter::{Exporter, Families, Kind, Scrape};
use component::{BuildError, ClassifiedError, ErrorKind, Setup};
use net::Dialer;
use syntax::{Block, Secret};

use collectors::{NodeRole, Server};
use connection::{CommandError, Connection};
use names::{Labels, Metrics};
use uri::Uri;

#[doc(hidden)]
pub use bson::fuzz;

/// Exposes the metrics of a MongoDB server, version 3.6 or later, as a scrape target.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// Connection string, such as `mongodb://user:password@localhost:27017/`. `mongodb+srv://` is supported
    /// too. `authMechanism` can be `SCRAM-SHA-256`, `SCRAM-SHA-1`, `MONGODB-X509`, `MONGODB-AWS` or `PLAIN`.
    #[syntax(required)]
    pub mongodb_uri: Secret,
    /// Enable all collectors and collection discovery, regardless of the `enable_*` arguments and
    /// `discovering_mode`.
    #[syntax(default = true)]
    pub collect_all: bool,
    /// Also expose metrics under the names that older versions of the exporter used.
    #[syntax(default = true)]
    pub compatible_mode: bool,
    /// Query the server in `mongodb_uri` itself instead of the primary of its replica set.
    pub direct_connect: bool,
    /// Discover the collections of all user databases. `enable_coll_stats` and `enable_index_stats` have no
    /// effect without it.
    pub discovering_mode: bool,
    /// Minimum running time of the operations that `enable_currentop_metrics` reports.
    #[syntax(default = Duration::from_secs(60))]
    pub currentop_slow_time: Duration,
    /// Collect the size and latency statistics of each collection. Requires `discovering_mode`.
    pub enable_coll_stats: bool,
    /// Collect the operations that have been running for at least `currentop_slow_time`.
    pub enable_currentop_metrics: bool,
    /// Collect the size of each database (`dbStats`).
    pub enable_db_stats: bool,
    /// Include free storage in the statistics of `enable_db_stats`.
    pub enable_db_stats_free_storage: bool,
    /// Collect `getDiagnosticData`, which includes the server status and provides most metrics.
    pub enable_diagnostic_data: bool,
    /// Collect the feature compatibility version.
    pub enable_fcv: bool,
    /// Collect the usage count of each index. Requires `discovering_mode`.
    pub enable_index_stats: bool,
    /// Collect the backups and agents of Percona Backup for MongoDB. In a sharded cluster, this applies only
    /// to `mongos` and the config servers.
    pub enable_pbm_metrics: bool,
    /// Has no effect, as in Alloy: profiler metrics are not collected.
    #[syntax(ignored)]
    pub enable_profile: bool,
    /// Collect the replica set configuration (`replSetGetConfig`).
    pub enable_replicaset_config: bool,
    /// Collect the replica set status (`replSetGetStatus`).
    pub enable_replicaset_status: bool,
    /// Collect the chunk distribution of a sharded cluster. Applies only to `mongos`.
    pub enable_shards: bool,
    /// Collect the time spent on operations per collection (`collect_top`).
    pub enable_top_metrics: bool,
}

impl Arguments {
    fn validate(&self) -> Result<(), String> {
        Uri::parse(self.mongodb_uri.expose()).map(drop)
    }
}

/// The `prometheus.exporter.mongodb` component.
pub struct MongoDb {
    arguments: Arguments,
    uri: Uri,
    dialer: Dialer,
}

impl Exporter for MongoDb {
    const NAME: &'static str = "prometheus.exporter.mongodb";
    type Arguments = Arguments;

    fn new(arguments: &Arguments, _: &Setup) -> Result<Self, BuildError> {
        let uri = Uri::parse(arguments.mongodb_uri.expose()).map_err(BuildError::new)?;
        let dialer = Dialer::new(&uri.tls.clone().unwrap_or_default()).map_err(net::classified)?;
        Ok(Self { arguments: arguments.clone(), uri, dialer })
    }

    fn instance(&self, _: &Setup) -> String {
        self.uri.instance.clone()
    }

    fn degradation(&self) -> Option<String> {
        (!self.uri.warnings.is_empty()).then(|| self.uri.warnings.join(". "))
    }

    async fn collect(&self, scrape: &Scrape, out: &mut Families) -> Result<(), ClassifiedError> {
        let deadline = scrape.deadline.into();
        let mut metrics = Metrics::new(self.arguments.compatible_mode);
        let connect = async {
            let direct = self.arguments.direct_connect;
            let connection = Connection::open(&self.uri, &self.dialer, direct, deadline).await?;
            Server::identify(connection).await.map_err(net::classified)
        };
        let start = Instant::now();
        let connected = tokio::time::timeout_at(deadline, connect).await;
        add_duration(&mut metrics, "general", start);
        let role = match connected.unwrap_or_else(|_| Err(ErrorKind::Timeout.error("timed out"))) {
            Ok(mut server) => {
                if let Some(error) = &server.connection.arbiter_auth_error {
                    metrics.report_error(error.kind.error(format!(
                        "{}: querying the arbiter without a user, so metrics may be missing: {error}",
                        self.uri.instance
                    )));
                }
                let role = match server.role {
                    NodeRole::Mongod => "mongod",
                    NodeRole::Mongos => "mongos",
                    NodeRole::Arbiter => "arbiter",
                };
                if tokio::time::timeout_at(deadline, self.run_collectors(&mut server, &mut metrics))
                    .await
                    .is_err()
                {
                    let message = format!("{}: some metrics are missing: timed out", self.uri.instance);
                    metrics.report_error(ErrorKind::Timeout.error(message));
                }
                Some(role)
            }
            Err(error) => {
                metrics.report_error(error.context(format_args!("failed to query {}", self.uri.instance)));
                None
            }
        };
        let labels = Labels::from([("cluster_role", role.unwrap_or_default().to_owned())]);
        metrics.add("mongodb_up", Kind::Gauge, labels, f64::from(u8::from(role.is_some())));
        *out = metrics.into_families();
        Ok(())
    }
}

/// Records the time since `start` as the duration of a collector.
fn add_duration(out: &mut Metrics, collector: &str, start: Instant) {
    let labels = Labels::from([("collector", collector.to_owned()), ("exporter", "mongodb".to_owned())]);
    out.add("collector_scrape_time_ms", Kind::Gauge, labels, start.elapsed().as_millis() as f64);
}

/// Runs a collector and records its duration. Returns from the caller if the connection is lost.
macro_rules! collect {
    ($out:ident, $name:literal, $run:expr) => {{
        let start = Instant::now();
        let result: Result<(), CommandError> = $run.await;
        add_duration($out, $name, start);
        match result {
            Err(CommandError::ConnectionLost(error)) => {
                $out.report_error(error.context(format_args!(
                    "collector {} failed, and the remaining collectors were skipped",
                    $name
                )));
                return;
            }
            Err(error) => $out.report_error(format!("collector {} failed: {error}", $name)),
            Ok(()) => {}
        }
    }};
}

impl MongoDb {
    async fn run_collectors(&self, server: &mut Server, out: &mut Metrics) {
        let arguments = &self.arguments;
        let collect_all = arguments.collect_all;
        let (has_data, is_mongod) = (server.role != NodeRole::Arbiter, server.role == NodeRole::Mongod);
        let discovers_collections = has_data && (collect_all || arguments.discovering_mode);
        if collect_all || arguments.enable_diagnostic_data {
            collect!(out, "diagnostic_data", server.collect_diagnostic_data(out));
        }
        if has_data && (collect_all || arguments.enable_db_stats) {
            let include_free_storage = collect_all || arguments.enable_db_stats_free_storage;
            collect!(out, "dbstats", server.collect_db_stats(include_free_storage, out));
        }
        if is_mongod && (collect_all || arguments.enable_currentop_metrics) {
            collect!(out, "currentop", server.collect_current_ops(arguments.currentop_slow_time, out));
        }
        if is_mongod && (collect_all || arguments.enable_top_metrics) {
            collect!(out, "top", server.collect_top(out));
        }
        if is_mongod && (collect_all || arguments.enable_replicaset_status) {
            collect!(out, "replset_status", server.collect_replica_set("replSetGetStatus", out));
        }
        if server.role != NodeRole::Mongos && (collect_all || arguments.enable_replicaset_config) {
            collect!(out, "replset_config", server.collect_replica_set("replSetGetConfig", out));
        }
        if server.role == NodeRole::Mongos && (collect_all || arguments.enable_shards) {
            collect!(out, "shards", server.collect_shards(out));
        }
        if is_mongod && (collect_all || arguments.enable_fcv) {
            collect!(out, "fcv", server.collect_fcv(out));
        }
        if has_data && (collect_all || arguments.enable_pbm_metrics) {
            collect!(out, "pbm", server.collect_pbm(out));
        }
        // These run last because they are slow on servers with many collections.
        if discovers_collections && (collect_all || arguments.enable_coll_stats) {
            collect!(out, "collstats", server.collect_coll_stats(out));
        }
        if discovers_collections && (collect_all || arguments.enable_index_stats) {
            collect!(out, "indexstats", server.collect_index_stats(out));
        }
    }
}
