//! `prometheus.exporter.kafka`: topic and consumer group metrics of a Kafka cluster.
//!
//! Metric names and labels match Grafana's `kafka_exporter`, which Alloy 1.18 embeds
//! (<https://github.com/grafana/kafka_exporter>).

mod lag;
mod metrics;

use std::sync::Arc;

use component::exporter::{Exporter, Families, Scrape};
use component::{BuildError, ClassifiedError, Setup};
use kafka::{Connection, Inspector, Sasl, Selection};
use model::re2;
use net::TlsConfig;
use parking_lot::Mutex;
use regex::Regex;
use syntax::{Block, Secret};

use self::lag::LagEstimator;
use self::metrics::ReportedOffsets;

/// Exposes the topics, partition offsets and consumer group lag of a Kafka cluster as a scrape target.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::check")]
pub struct Arguments {
    /// Value of the `instance` label. Required if `kafka_uris` has several entries; with one entry, that
    /// address is used instead.
    pub instance: String,
    /// Bootstrap brokers as `HOST:PORT`. The port defaults to 9092. At least one is required.
    pub kafka_uris: Vec<String>,
    /// Authenticate with SASL.
    pub use_sasl: bool,
    /// Has no effect: the SASL handshake, which brokers support since 0.10, is always used.
    #[syntax(default = true, ignored)]
    pub use_sasl_handshake: bool,
    /// SASL username.
    pub sasl_username: String,
    /// SASL password.
    pub sasl_password: Secret,
    /// SASL mechanism: `plain` (the default), `scram-sha256` or `scram-sha512`. `gssapi` is not supported.
    pub sasl_mechanism: String,
    /// Has no effect: `gssapi` is not supported.
    #[syntax(ignored)]
    pub sasl_disable_pafx_fast: bool,
    /// Connect to the brokers over TLS.
    pub use_tls: bool,
    /// Name to verify the brokers' certificates against, instead of their hostnames.
    pub tls_server_name: String,
    /// Path of the CA certificate that verifies the brokers.
    pub ca_file: String,
    /// Path of the client certificate for mutual TLS.
    pub cert_file: String,
    /// Path of the private key of the client certificate.
    pub key_file: String,
    /// Disables validation of the brokers' certificates.
    pub insecure_skip_verify: bool,
    /// Has no effect: the protocol version is negotiated.
    #[syntax(default = "2.0.0", ignored)]
    pub kafka_version: String,
    /// Not supported: consumer groups that store offsets in ZooKeeper are never reported.
    #[syntax(unsupported)]
    pub use_zookeeper_lag: bool,
    /// Has no effect: ZooKeeper is not queried.
    #[syntax(ignored)]
    pub zookeeper_uris: Vec<String>,
    /// Labels to add to the Kafka metrics, as comma-separated pairs such as `cluster=main,tier=a`.
    pub kafka_cluster_name: String,
    /// Has no effect: metadata is fetched on every scrape.
    #[syntax(default = "1m", ignored)]
    pub metadata_refresh_interval: String,
    /// Has no effect: `gssapi` is not supported.
    #[syntax(ignored)]
    pub gssapi_service_name: String,
    /// Has no effect: `gssapi` is not supported.
    #[syntax(ignored)]
    pub gssapi_kerberos_config_path: String,
    /// Has no effect: `gssapi` is not supported.
    #[syntax(ignored)]
    pub gssapi_realm: String,
    /// Has no effect: `gssapi` is not supported.
    #[syntax(ignored)]
    pub gssapi_key_tab_path: String,
    /// Has no effect: `gssapi` is not supported.
    #[syntax(ignored)]
    pub gssapi_kerberos_auth_type: String,
    /// Report a group's offsets for all partitions. If `false`, only partitions that are currently assigned
    /// to a member are reported, or the committed offsets of a group without assignments.
    #[syntax(default = true)]
    pub offset_show_all: bool,
    /// Has no effect: one request covers all topics of a broker.
    #[syntax(default = 100, ignored)]
    pub topic_workers: i64,
    /// Has no effect: every scrape queries the brokers independently.
    #[syntax(default = true, ignored)]
    pub allow_concurrency: bool,
    /// Has no effect: the exporter never creates topics.
    #[syntax(ignored)]
    pub allow_auto_topic_creation: bool,
    /// Number of end offsets to remember per partition, for estimating consumer lag in time.
    #[syntax(default = 1000)]
    pub max_offsets: usize,
    /// Has no effect, as in Alloy.
    #[syntax(default = 30, ignored)]
    pub prune_interval_seconds: i64,
    /// Regular expression for the topics to report.
    #[syntax(default = ".*")]
    pub topics_filter_regex: String,
    /// Regular expression for the topics to exclude.
    #[syntax(default = "^$")]
    pub topics_exclude_regex: String,
    /// Regular expression for the consumer groups to report.
    #[syntax(default = ".*")]
    pub groups_filter_regex: String,
    /// Regular expression for the consumer groups to exclude.
    #[syntax(default = "^$")]
    pub groups_exclude_regex: String,
}

impl Arguments {
    fn check(&self) -> Result<(), String> {
        if self.kafka_uris.is_empty() {
            return Err("kafka_uris must not be empty, for example [\"broker:9092\"]".to_owned());
        }
        if self.instance.is_empty() && self.kafka_uris.len() > 1 {
            return Err("instance is required when kafka_uris has more than one entry".to_owned());
        }
        self.filters()?;
        self.connection()?.check()
    }

    fn connection(&self) -> Result<Connection, String> {
        let mut brokers = Vec::new();
        for uri in &self.kafka_uris {
            let (host, port) = crate::host_and_port(uri, 9092)?;
            brokers.push(if host.contains(':') {
                format!("[{host}]:{port}")
            } else {
                format!("{host}:{port}")
            });
        }

        let mut connection = Connection::new(brokers);
        "kafka_exporter".clone_into(&mut connection.client_id);
        connection.sasl = self.use_sasl.then(|| self.sasl()).transpose()?;
        connection.tls = self.use_tls.then(|| TlsConfig {
            ca_file: self.ca_file.clone(),
            cert_file: self.cert_file.clone(),
            key_file: self.key_file.clone(),
            server_name: self.tls_server_name.clone(),
            insecure_skip_verify: self.insecure_skip_verify,
            ..TlsConfig::default()
        });
        Ok(connection)
    }

    fn sasl(&self) -> Result<Sasl, String> {
        let user = self.sasl_username.clone();
        let password = self.sasl_password.clone();

        match &*self.sasl_mechanism.to_lowercase() {
            "" | "plain" => Ok(Sasl::Plain(user, password)),
            "scram-sha256" => Ok(Sasl::ScramSha256(user, password)),
            "scram-sha512" => Ok(Sasl::ScramSha512(user, password)),
            "gssapi" => {
                Err("sasl_mechanism gssapi is not supported, because the collector does not include \
                     Cyrus SASL and kinit; use scram-sha512"
                    .to_owned())
            }
            other => {
                Err(format!("unknown sasl_mechanism {other:?}; expected plain, scram-sha256 or scram-sha512"))
            }
        }
    }

    fn filters(&self) -> Result<Filters, String> {
        let pattern = |argument: &str, text: &str| {
            let pattern = re2::translate(text).and_then(|pattern| pattern.compile());
            pattern.map_err(|error| format!("{argument}: {error}"))
        };
        Ok(Filters {
            topics: pattern("topics_filter_regex", &self.topics_filter_regex)?,
            excluded_topics: pattern("topics_exclude_regex", &self.topics_exclude_regex)?,
            groups: pattern("groups_filter_regex", &self.groups_filter_regex)?,
            excluded_groups: pattern("groups_exclude_regex", &self.groups_exclude_regex)?,
        })
    }
}

/// The compiled topic and group filters.
struct Filters {
    topics: Regex,
    excluded_topics: Regex,
    groups: Regex,
    excluded_groups: Regex,
}

impl Selection for Filters {
    fn includes_topic(&self, name: &str) -> bool {
        self.topics.is_match(name) && !self.excluded_topics.is_match(name)
    }

    fn includes_group(&self, name: &str) -> bool {
        self.groups.is_match(name) && !self.excluded_groups.is_match(name)
    }
}

/// The `prometheus.exporter.kafka` component.
pub struct Kafka {
    arguments: Arguments,
    filters: Arc<Filters>,
    inspector: Inspector,
    lag_estimator: Mutex<LagEstimator>,
}

impl Exporter for Kafka {
    const NAME: &'static str = "prometheus.exporter.kafka";
    type Arguments = Arguments;

    fn new(arguments: &Arguments, _: &Setup) -> Result<Self, BuildError> {
        Ok(Self {
            arguments: arguments.clone(),
            filters: Arc::new(arguments.filters().map_err(BuildError::new)?),
            inspector: Inspector::new(arguments.connection().map_err(BuildError::new)?),
            lag_estimator: Mutex::new(LagEstimator::new(arguments.max_offsets)),
        })
    }

    fn instance(&self, _: &Setup) -> String {
        let Arguments { instance, kafka_uris, .. } = &self.arguments;
        if let [uri] = &**kafka_uris { uri.clone() } else { instance.clone() }
    }

    fn degradation(&self) -> Option<String> {
        let message =
            "use_zookeeper_lag is not supported; only groups that commit offsets to Kafka are reported";
        self.arguments.use_zookeeper_lag.then(|| message.to_owned())
    }

    async fn collect(&self, scrape: &Scrape, out: &mut Families) -> Result<(), ClassifiedError> {
        let inspection = self.inspector.inspect(self.filters.clone(), scrape.deadline);
        let cluster = inspection.await?;
        for error in &cluster.errors {
            out.report_error(
                ClassifiedError::from(error.clone()).context("failed to collect some Kafka metrics"),
            );
        }

        let reported =
            if self.arguments.offset_show_all { ReportedOffsets::All } else { ReportedOffsets::Assigned };
        metrics::write_metrics(&cluster, reported, &mut self.lag_estimator.lock(), out);

        let labels = self.arguments.kafka_cluster_name.split(',').filter_map(|label| label.split_once('='));
        let labels: Vec<_> = labels.map(|(name, value)| (name.to_owned().into(), value.to_owned())).collect();
        for metric in out.0.iter_mut().flat_map(|family| &mut family.metrics) {
            metric.labels.extend(labels.iter().cloned());
        }
        component::exporter::build_info("kafka_exporter", out);
        Ok(())
    }
}
