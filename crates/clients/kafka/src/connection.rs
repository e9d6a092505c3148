//! Broker addresses and SASL settings.

use std::time::Duration;

use net::{TlsConfig, TlsPolicy};
use rdkafka::ClientConfig;
use syntax::Secret;

use crate::error::Error;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// The longest delay before the client connects to a broker that has recovered.
const MAX_RECONNECT_BACKOFF: Duration = Duration::from_secs(2);

/// Settings for the connections to a Kafka cluster.
#[derive(Clone, Debug, PartialEq)]
pub struct Connection {
    /// The bootstrap brokers, as `host:port`.
    pub brokers: Vec<String>,
    /// The client ID that brokers use in logs and quotas.
    pub client_id: String,
    /// TLS settings, or `None` for plaintext.
    pub tls: Option<TlsConfig>,
    /// Whether the system roots are trusted in addition to a configured CA.
    pub include_system_roots: bool,
    /// Restrictions of the TLS handshake.
    pub tls_policy: TlsPolicy,
    /// The SASL mechanism and its credentials.
    pub sasl: Option<Sasl>,
    /// How long cluster metadata is cached.
    pub metadata_max_age: Duration,
}

/// A SASL mechanism.
#[derive(Clone, Debug, PartialEq)]
pub enum Sasl {
    /// `PLAIN`, with a username and a password.
    Plain(String, Secret),
    /// `SCRAM-SHA-256`, with a username and a password.
    ScramSha256(String, Secret),
    /// `SCRAM-SHA-512`, with a username and a password.
    ScramSha512(String, Secret),
    /// `OAUTHBEARER`, with a Microsoft Entra ID token for these scopes.
    Azure(Vec<String>),
    /// `OAUTHBEARER`, with an IAM token for Amazon MSK in this region.
    AwsMsk(String),
}

impl Connection {
    /// Creates settings for plaintext connections without authentication.
    #[must_use]
    pub fn new(brokers: Vec<String>) -> Self {
        Self {
            brokers,
            client_id: "collector".to_owned(),
            tls: None,
            include_system_roots: false,
            tls_policy: TlsPolicy::default(),
            sasl: None,
            metadata_max_age: Duration::from_secs(600),
        }
    }

    /// Validates the settings without any I/O.
    ///
    /// # Errors
    /// Fails if a broker address or the TLS settings are invalid.
    pub fn check(&self) -> Result<(), String> {
        if self.brokers.is_empty() {
            return Err("brokers must not be empty".to_owned());
        }
        if let Some(invalid) = self.brokers.iter().position(|broker| host(broker).is_none()) {
            // The address is omitted, because a URL may contain a password.
            return Err(format!("broker address {} is invalid; write it as host:port", invalid + 1));
        }
        self.tls.as_ref().map_or(Ok(()), TlsConfig::validate).map_err(|error| error.message)
    }

    /// Returns the library's properties for these settings, except for the TLS handshake.
    pub(crate) fn properties(&self, request_timeout: Duration) -> Result<ClientConfig, Error> {
        if !self.brokers.iter().filter_map(|broker| host(broker)).all(net::is_host_allowed) {
            return Err(Error::unavailable("a broker is not on a loopback address"));
        }

        let mut properties = ClientConfig::new();
        properties
            .set("bootstrap.servers", self.brokers.join(","))
            .set("client.id", &self.client_id)
            .set("socket.timeout.ms", millis(request_timeout, 10, 300_000))
            .set("socket.connection.setup.timeout.ms", CONNECT_TIMEOUT.as_millis().to_string())
            .set("socket.keepalive.enable", "true")
            .set("reconnect.backoff.max.ms", MAX_RECONNECT_BACKOFF.as_millis().to_string())
            .set("topic.metadata.refresh.interval.ms", millis(self.metadata_max_age, 1000, 3_600_000))
            .set("enable.metrics.push", "false");

        let protocol = match (&self.sasl, &self.tls) {
            (None, None) => "plaintext",
            (None, Some(_)) => "ssl",
            (Some(_), None) => "sasl_plaintext",
            (Some(_), Some(_)) => "sasl_ssl",
        };
        properties.set("security.protocol", protocol);

        if let Some(sasl) = &self.sasl {
            properties.set("sasl.mechanism", sasl.mechanism());
        }
        if let Some(
            Sasl::Plain(user, password)
            | Sasl::ScramSha256(user, password)
            | Sasl::ScramSha512(user, password),
        ) = &self.sasl
        {
            properties.set("sasl.username", user).set("sasl.password", password.expose());
        }
        Ok(properties)
    }
}

impl Sasl {
    fn mechanism(&self) -> &'static str {
        match self {
            Self::Plain(..) => "PLAIN",
            Self::ScramSha256(..) => "SCRAM-SHA-256",
            Self::ScramSha512(..) => "SCRAM-SHA-512",
            Self::Azure(_) | Self::AwsMsk(_) => "OAUTHBEARER",
        }
    }
}

/// Formats a duration for a property that accepts `min` to `max` milliseconds.
pub(crate) fn millis(duration: Duration, min: u128, max: u128) -> String {
    duration.as_millis().clamp(min, max).to_string()
}

/// Returns the host of a `host:port` address.
fn host(address: &str) -> Option<&str> {
    let (host, port) = address.rsplit_once(':')?;
    let is_valid = !host.is_empty() && !host.contains(['/', ',', '@', ' ']) && port.parse::<u16>().is_ok();
    is_valid.then_some(host.trim_matches(['[', ']']))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn broker_addresses_need_a_host_and_a_port() {
        assert_eq!(host("[::1]:9092"), Some("::1"));
        assert!(Connection::new(vec!["kafka:9092".to_owned()]).check().is_ok());
        for address in ["kafka", ":9092", "kafka:port", "a:1,b:2", "kafka://user:hunter2@kafka:9092"] {
            let error = Connection::new(vec![address.to_owned()]).check().unwrap_err();
            assert_eq!(error, "broker address 1 is invalid; write it as host:port");
        }
    }
}
