//! `loki.source.kafka`: reads log lines from Kafka topics.

mod consumer;

use std::collections::BTreeMap;

use component::RelabelRules;
use kafka::{Assignor, Connection, ConsumerConfig, Sasl, Topics};
use net::TlsConfig;
use syntax::{Block, Secret};

pub use self::consumer::{Format, KafkaLogs, KafkaSource, Settings};
use crate::LogsReceiver;

/// Reads messages from Kafka topics as a member of a consumer group, and forwards each as a log line.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::check")]
pub struct Arguments {
    /// Bootstrap brokers, as `host:port`.
    #[syntax(required)]
    pub brokers: Vec<String>,
    /// Topics to read. An entry that starts with `^` is a regular expression.
    #[syntax(required)]
    pub topics: Vec<String>,
    /// Consumer group. Its members share the partitions.
    #[syntax(default = "loki.source.kafka")]
    pub group_id: String,
    /// Strategy that assigns partitions to the group's members. `sticky` is equivalent to `roundrobin`.
    #[syntax(default = Strategy::Range)]
    pub assignor: Strategy,
    /// Has no effect: the protocol version is negotiated. Brokers must run Kafka 2.4 or later.
    #[syntax(default = "2.2.1", ignored)]
    pub version: String,
    /// Whether to keep the message's timestamp. Otherwise each line gets the time at which it is read.
    pub use_incoming_timestamp: bool,
    /// Labels to add to each line. A partition without any labels after relabeling is skipped.
    pub labels: BTreeMap<String, String>,
    /// Receivers to forward log lines to.
    #[syntax(required)]
    pub forward_to: Vec<LogsReceiver>,
    /// Relabeling rules, such as the `rules` export of `loki.relabel`. They can use the `__meta_kafka_*`
    /// labels.
    pub relabel_rules: Option<RelabelRules>,
    /// TLS and SASL settings.
    #[syntax(block)]
    pub authentication: Authentication,
}

syntax::text_enum! {
    /// A strategy that assigns partitions to the members of a group.
    pub enum Strategy {
        /// Assigns each member a contiguous range of each topic's partitions.
        Range = "range",
        /// Assigns partitions to the members in turn.
        RoundRobin = "roundrobin",
        /// Accepted for compatibility, and equivalent to `roundrobin`.
        Sticky = "sticky",
    }
}

impl Strategy {
    pub(super) fn assignor(self) -> Assignor {
        match self {
            Self::Range => Assignor::Range,
            Self::RoundRobin | Self::Sticky => Assignor::RoundRobin,
        }
    }
}

/// TLS and SASL settings.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Authentication {
    /// Authentication type: `none`, `ssl` or `sasl`.
    #[syntax(name = "type", default = "none")]
    pub kind: String,
    /// TLS settings for the type `ssl`.
    #[syntax(block)]
    pub tls_config: TlsConfig,
    /// Settings for the type `sasl`.
    #[syntax(block)]
    pub sasl_config: SaslConfig,
}

/// Settings for the type `sasl`.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct SaslConfig {
    /// SASL mechanism: `PLAIN`, `SCRAM-SHA-256`, `SCRAM-SHA-512` or `OAUTHBEARER`.
    #[syntax(default = "PLAIN")]
    pub mechanism: String,
    /// Username for `PLAIN` and SCRAM.
    pub user: String,
    /// Password for `PLAIN` and SCRAM.
    pub password: Secret,
    /// Whether to connect with TLS.
    pub use_tls: bool,
    /// TLS settings, which apply if `use_tls` is set.
    #[syntax(block)]
    pub tls_config: TlsConfig,
    /// The source of tokens for `OAUTHBEARER`.
    #[syntax(block)]
    pub oauth_config: Option<OAuthConfig>,
}

/// The source of tokens for `OAUTHBEARER`.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct OAuthConfig {
    /// Must be `azure`, which uses the default credentials of Microsoft Entra ID.
    #[syntax(required)]
    pub token_provider: String,
    /// Scopes to request for the token.
    #[syntax(required)]
    pub scopes: Vec<String>,
}

impl SaslConfig {
    fn sasl(&self) -> Result<Sasl, String> {
        let (user, password) = (self.user.clone(), self.password.clone());
        match self.mechanism.as_str() {
            "" | "PLAIN" => Ok(Sasl::Plain(user, password)),
            "SCRAM-SHA-256" => Ok(Sasl::ScramSha256(user, password)),
            "SCRAM-SHA-512" => Ok(Sasl::ScramSha512(user, password)),
            "OAUTHBEARER" => {
                match &self.oauth_config {
                    Some(oauth) if oauth.token_provider == "azure" => Ok(Sasl::Azure(oauth.scopes.clone())),
                    _ => Err("sasl_config: OAUTHBEARER needs oauth_config with token_provider = \"azure\""
                        .to_owned()),
                }
            }
            other => Err(format!(
                "sasl_config: mechanism {other:?} is not supported; use PLAIN, SCRAM-SHA-256, \
                 SCRAM-SHA-512 or OAUTHBEARER"
            )),
        }
    }
}

impl Arguments {
    fn check(&self) -> Result<(), String> {
        Kafka::settings(self)?.check()
    }
}

/// The `loki.source.kafka` component.
pub struct Kafka;

impl KafkaLogs for Kafka {
    const NAME: &'static str = "loki.source.kafka";
    type Arguments = Arguments;

    fn settings(arguments: &Arguments) -> Result<Settings, String> {
        let mut connection = Connection::new(arguments.brokers.clone());
        let Authentication { kind, tls_config, sasl_config } = &arguments.authentication;
        match kind.as_str() {
            "" | "none" => {}
            "ssl" => connection.tls = Some(tls_config.clone()),
            "sasl" => {
                connection.sasl = Some(sasl_config.sasl()?);
                connection.tls = sasl_config.use_tls.then(|| sasl_config.tls_config.clone());
            }
            other => return Err(format!("authentication: type {other:?} is not one of none, ssl, sasl")),
        }
        // Alloy's fallback, which determines whose committed offsets are used.
        let group_id = if arguments.group_id.is_empty() { "promtail" } else { arguments.group_id.as_str() };
        let mut consumer = ConsumerConfig::new(connection, Topics::new(&arguments.topics, &[])?, group_id);
        consumer.assignors = vec![arguments.assignor.assignor()];
        Ok(Settings {
            consumer,
            format: Format::Plain,
            labels: arguments.labels.clone(),
            relabel_rules: arguments.relabel_rules.clone(),
            use_incoming_timestamp: arguments.use_incoming_timestamp,
            forward_to: arguments.forward_to.clone(),
        })
    }
}
