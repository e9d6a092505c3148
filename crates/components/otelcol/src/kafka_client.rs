//! Connection arguments that `otelcol.receiver.kafka` and `otelcol.exporter.kafka` share.

use std::time::Duration;

use kafka::{Connection, Sasl};
use syntax::{Block, Secret};

use crate::client::ClientTls;

/// Settings of the connections to the brokers.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct KafkaClient {
    /// Required for compatibility, but not used: the protocol version is negotiated. Brokers must run Kafka
    /// 2.4 or later.
    #[syntax(required)]
    pub protocol_version: String,
    /// Client ID that brokers use in logs and quotas.
    #[syntax(default = "otel-collector")]
    pub client_id: String,
    /// Has no effect: canonical names are needed only for Kerberos.
    #[syntax(ignored)]
    pub resolve_canonical_bootstrap_servers_only: bool,
    /// Has no effect: an idle connection uses TCP keepalive, and stays open until the broker closes it.
    #[syntax(default = Duration::from_secs(540), ignored)]
    pub conn_idle_timeout: Duration,
    /// Credentials for the brokers.
    #[syntax(block)]
    pub authentication: KafkaAuthentication,
    /// Settings for the cluster's metadata.
    #[syntax(block)]
    pub metadata: KafkaMetadata,
    /// TLS settings. Without this block, connections are not encrypted.
    #[syntax(block)]
    pub tls: Option<ClientTls>,
}

/// Credentials for the brokers.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct KafkaAuthentication {
    /// Credentials for SASL `PLAIN`. Deprecated; use `sasl`.
    #[syntax(block)]
    pub plaintext: Option<Plaintext>,
    /// The SASL mechanism and its credentials.
    #[syntax(block)]
    pub sasl: Option<SaslArguments>,
    /// TLS settings. Deprecated; the component's `tls` block takes precedence.
    #[syntax(block)]
    pub tls: Option<ClientTls>,
    /// Not supported; use `sasl` with SCRAM, or a client certificate.
    #[syntax(block)]
    pub kerberos: Option<Kerberos>,
}

/// Credentials for SASL `PLAIN`.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Plaintext {
    /// Name of the Kafka user.
    #[syntax(required)]
    pub username: String,
    /// Password of the Kafka user.
    #[syntax(required)]
    pub password: Secret,
}

/// The SASL mechanism and its credentials.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct SaslArguments {
    /// Name of the Kafka user. Not used for Amazon MSK.
    #[syntax(required)]
    pub username: String,
    /// Password of the Kafka user. Not used for Amazon MSK.
    #[syntax(required)]
    pub password: Secret,
    /// `PLAIN`, `SCRAM-SHA-256`, `SCRAM-SHA-512` or `AWS_MSK_IAM_OAUTHBEARER`.
    #[syntax(required)]
    pub mechanism: String,
    /// Has no effect: the handshake version is negotiated.
    #[syntax(ignored)]
    pub version: i64,
    /// Settings for the IAM authentication of Amazon MSK, which uses the default AWS credentials.
    #[syntax(block)]
    pub aws_msk: Option<AwsMsk>,
}

/// Settings for the IAM authentication of Amazon MSK.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct AwsMsk {
    /// AWS region of the cluster.
    #[syntax(required)]
    pub region: String,
}

/// Kerberos settings. A configuration with this block is rejected.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Kerberos {
    /// Service name of the brokers. Kerberos is not supported.
    pub service_name: String,
    /// Realm of the principal. Kerberos is not supported.
    pub realm: String,
    /// Whether to use a keytab. Kerberos is not supported.
    pub use_keytab: bool,
    /// Name of the principal. Kerberos is not supported.
    pub username: String,
    /// Password of the principal. Kerberos is not supported.
    pub password: Secret,
    /// Path of `krb5.conf`. Kerberos is not supported.
    pub config_file: String,
    /// Path of the keytab. Kerberos is not supported.
    pub keytab_file: String,
    /// Whether to disable PA-FX-FAST. Kerberos is not supported.
    pub disable_fast_negotiation: bool,
}

/// Settings for the cluster's metadata.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct KafkaMetadata {
    /// Has no effect: the metadata of all topics is fetched on connection.
    #[syntax(default = true, ignored)]
    pub full: bool,
    /// How long metadata is cached.
    #[syntax(default = Duration::from_secs(600))]
    pub refresh_interval: Duration,
    /// Has no effect: metadata requests are retried until they succeed.
    #[syntax(block, ignored)]
    pub retry: MetadataRetry,
}

/// Has no effect: metadata requests are retried until they succeed.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct MetadataRetry {
    /// Has no effect: the number of retries is not limited.
    #[syntax(default = 3_i64)]
    pub max_retries: i64,
    /// Has no effect: the backoff is exponential.
    #[syntax(default = Duration::from_millis(250))]
    pub backoff: Duration,
}

impl KafkaAuthentication {
    fn mechanism(&self) -> Result<Option<Sasl>, String> {
        if self.kerberos.is_some() {
            return Err(
                "authentication: Kerberos is not supported, because the collector does not include Cyrus \
                 SASL and kinit; use sasl with SCRAM-SHA-512, or a client certificate in the tls block"
                    .to_owned(),
            );
        }
        let Some(sasl) = &self.sasl else {
            let plain = self.plaintext.as_ref();
            return Ok(plain.map(|plain| Sasl::Plain(plain.username.clone(), plain.password.clone())));
        };
        let (user, password) = (sasl.username.clone(), sasl.password.clone());
        match (sasl.mechanism.as_str(), &sasl.aws_msk) {
            ("PLAIN", _) => Ok(Some(Sasl::Plain(user, password))),
            ("SCRAM-SHA-256", _) => Ok(Some(Sasl::ScramSha256(user, password))),
            ("SCRAM-SHA-512", _) => Ok(Some(Sasl::ScramSha512(user, password))),
            ("AWS_MSK_IAM_OAUTHBEARER", Some(msk)) => Ok(Some(Sasl::AwsMsk(msk.region.clone()))),
            (other, _) => Err(format!(
                "sasl: mechanism {other:?} must be PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, or \
                 AWS_MSK_IAM_OAUTHBEARER with an aws_msk block"
            )),
        }
    }
}

/// Adds Kafka's default port to an address that has none, as the OpenTelemetry Collector does.
fn with_default_port(address: &str) -> String {
    if !address.contains(':') || address.ends_with(']') {
        format!("{address}:9092")
    } else {
        address.to_owned()
    }
}

impl KafkaClient {
    /// Converts and validates the arguments.
    pub(crate) fn connection(&self, brokers: &[String]) -> Result<Connection, String> {
        let mut connection =
            Connection::new(brokers.iter().map(String::as_str).map(with_default_port).collect());
        connection.client_id.clone_from(&self.client_id);
        connection.sasl = self.authentication.mechanism()?;
        connection.metadata_max_age = self.metadata.refresh_interval;
        // As in the OpenTelemetry Collector, `insecure` disables TLS only if no CA is set.
        let is_enabled =
            |tls: &&ClientTls| !tls.insecure || !tls.ca_file.is_empty() || !tls.ca_pem.is_empty();
        if let Some(tls) = self.tls.as_ref().or(self.authentication.tls.as_ref()).filter(is_enabled) {
            connection.tls = Some(tls.config());
            connection.tls_policy = tls.policy()?;
            connection.include_system_roots = tls.include_system_ca_certs_pool;
        }
        connection.check()?;
        Ok(connection)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn brokers_default_to_port_9092() {
        let client: KafkaClient =
            syntax::decode_str("protocol_version = \"2.0.0\"", &syntax::Scope::new()).unwrap();
        let brokers = ["kafka", "[::1]", "kafka:9093"].map(str::to_owned);
        assert_eq!(client.connection(&brokers).unwrap().brokers, ["kafka:9092", "[::1]:9092", "kafka:9093"]);
        assert!(client.connection(&[String::new()]).is_err());
    }

    fn connection(settings: &str) -> Result<Connection, String> {
        let body = format!("protocol_version = \"2.0.0\"\n{settings}");
        let client: KafkaClient = syntax::decode_str(&body, &syntax::Scope::new()).unwrap();
        client.connection(&["localhost:9092".to_owned()])
    }

    #[test]
    fn kerberos_error_names_an_alternative() {
        let error = connection("authentication {\nkerberos { username = \"a\" }\n}").unwrap_err();
        assert!(error.contains("use sasl with SCRAM-SHA-512"), "{error}");
    }

    #[test]
    fn handshake_restrictions_reach_the_client() {
        let connection =
            connection("tls {\nmin_version = \"1.3\"\ncurve_preferences = [\"P256\"]\n}").unwrap();
        assert_eq!(connection.tls.unwrap().min_version, Some(net::TlsVersion::Tls13));
        assert_eq!(connection.tls_policy.curves, ["P256"]);
    }
}
