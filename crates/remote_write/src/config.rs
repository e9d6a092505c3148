//! What an endpoint of remote write is told: plain values, defaults of `prometheus.remote_write`, and the
//! checks that need no endpoint. Reading them from a configuration is the component's part.

use std::time::Duration;

use delivery::{BufferConfig, ConfigError, QueueConfig, WhenFull};
use model::Labels;

use crate::encode::{Content, Relabel};
use crate::negotiation::Encoding;

/// Everything an endpoint needs beside a way to send.
#[derive(Clone)]
pub struct Config {
    /// The endpoint's name: the label `remote_name` of its metrics, and in logs.
    pub name: Box<str>,
    /// Where requests go, for metrics and logs only. User and password are cut off before it is shown.
    pub url: Box<str>,
    /// The `User-Agent` header.
    pub user_agent: Box<str>,
    /// Added to series that don't have a label of that name.
    pub external_labels: Labels,
    /// Write relabelling, after external labels were added; none if there are no rules.
    pub relabel: Option<Relabel>,
    /// What is sent beside float samples.
    pub content: Content,
    /// The message and its compression, if the receiver understands them.
    pub dialect: Encoding,
    /// Metadata beside remote write 1.0; none sends none.
    pub metadata: Option<MetadataConfig>,
    /// How long a request may take before it counts as failed and is sent again.
    pub remote_timeout: Duration,
    /// Shards, sizes and waiting times.
    pub queue: QueueConfig,
    /// Memory and disk.
    pub buffer: BufferConfig,
    /// Whether the caller orders samples across a cluster; see [`delivery::Opened::coordinate`].
    pub is_clustered: bool,
}

/// The arguments of the block `metadata_config`.
#[derive(Clone, Debug, PartialEq)]
pub struct MetadataConfig {
    /// How often what is known is sent.
    pub interval: Duration,
    /// Most families in one request.
    pub max_per_send: usize,
}

impl Default for MetadataConfig {
    /// The defaults of Prometheus and Alloy.
    fn default() -> Self {
        Self { interval: Duration::from_secs(60), max_per_send: 2000 }
    }
}

impl Config {
    /// Checks what can be checked without starting.
    ///
    /// # Errors
    /// [`ConfigError`] naming the argument.
    pub fn validate(&self) -> Result<(), ConfigError> {
        let metadata = self.metadata.as_ref();
        let zeros = [
            (metadata.is_some_and(|metadata| metadata.interval.is_zero()), "send_interval"),
            (metadata.is_some_and(|metadata| metadata.max_per_send == 0), "max_samples_per_send of metadata"),
            (self.remote_timeout.is_zero(), "remote_timeout"),
        ];
        match zeros.iter().find(|(zero, _)| *zero) {
            Some((_, name)) => Err(ConfigError::Zero(name)),
            None => self.of_queue().validate(),
        }
    }

    /// What the queue needs of it.
    pub(crate) fn of_queue(&self) -> delivery::Config {
        let (name, url) = (self.name.clone(), self.url.clone());
        let (queue, buffer) = (self.queue.clone(), self.buffer.clone());
        delivery::Config { name, url, queue, buffer, when_full: WhenFull::DropOldest }
    }
}
