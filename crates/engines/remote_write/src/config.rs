//! The configuration of a remote write endpoint, with the defaults of `prometheus.remote_write` and static
//! validation. The component is responsible for parsing it.

use std::time::Duration;

use delivery::{BufferConfig, QueueConfig, WhenFull};
use model::Labels;
use transfer::SettingsHash;

use crate::encode::Content;
use crate::negotiation::Encoding;
use crate::retention::Retention;
use crate::rules::Relabel;
use crate::tenants::TenantConfig;

/// The settings of an endpoint, apart from its HTTP client.
#[derive(Clone)]
pub struct Config {
    /// The endpoint's name, used in logs and as the `remote_name` label.
    pub name: Box<str>,
    /// The URL, used only in metrics and logs. Credentials are removed before it is exposed.
    pub url: Box<str>,
    /// The `User-Agent` header.
    pub user_agent: Box<str>,
    /// Added to series that don't have a label of that name.
    pub external_labels: Labels,
    /// Write relabeling, applied after the external labels. `None` if there are no rules.
    pub relabel: Option<Relabel>,
    /// Differs between endpoints whose write relabeling differs, or the names of their external labels.
    pub labeling: SettingsHash,
    /// Tenant routing. `None` sends all series without a tenant of their own.
    pub tenant: Option<TenantConfig>,
    /// The kinds of data to send in addition to float samples.
    pub content: Content,
    /// The preferred message and compression.
    pub encoding: Encoding,
    /// Metadata settings for remote write 1.0. `None` disables metadata requests.
    pub metadata: Option<MetadataConfig>,
    /// The request timeout. A request that times out is retried.
    pub remote_timeout: Duration,
    /// Sharding, batching and retry settings.
    pub queue: QueueConfig,
    /// When unsent samples expire. `None` keeps them while the queue has capacity.
    pub retention: Option<Retention>,
    /// Memory and disk limits.
    pub buffer: BufferConfig,
    /// Whether the caller orders samples across a cluster; see
    /// [`delivery::OpenedDelivery::enable_coordination`].
    pub is_clustered: bool,
}

/// The arguments of the block `metadata_config`.
#[derive(Clone, Debug, PartialEq)]
pub struct MetadataConfig {
    /// The interval at which all known metadata is sent.
    pub interval: Duration,
    /// The maximum number of families per request.
    pub max_per_send: usize,
}

impl Default for MetadataConfig {
    /// The defaults of Prometheus and Alloy.
    fn default() -> Self {
        Self { interval: Duration::from_secs(60), max_per_send: 2000 }
    }
}

/// The argument with this name is zero.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
#[error("{0} must be greater than zero")]
pub struct ConfigError(&'static str);

impl Config {
    /// Validates the configuration without starting the endpoint.
    ///
    /// # Errors
    /// Returns a [`ConfigError`] that names the invalid argument.
    pub fn validate(&self) -> Result<(), ConfigError> {
        let metadata = self.metadata.as_ref();
        let zeros = [
            (metadata.is_some_and(|metadata| metadata.interval.is_zero()), "send_interval"),
            (
                metadata.is_some_and(|metadata| metadata.max_per_send == 0),
                "metadata_config.max_samples_per_send",
            ),
            (self.remote_timeout.is_zero(), "remote_timeout"),
            (self.queue.min_shards == 0, "min_shards"),
            (self.queue.max_samples_per_send == 0, "max_samples_per_send"),
            (self.queue.min_backoff.is_zero(), "min_backoff"),
        ];

        zeros.iter().find(|(is_zero, _)| *is_zero).map_or(Ok(()), |(_, name)| Err(ConfigError(name)))
    }

    /// Returns the queue's part of the configuration.
    pub(crate) fn queue_config(&self) -> delivery::Config {
        delivery::Config {
            name: self.name.clone(),
            url: self.url.clone(),
            queue: self.queue.clone(),
            buffer: self.buffer.clone(),
            when_full: WhenFull::DropOldest,
        }
    }
}
