//! The arguments of `prometheus.remote_write`, with Alloy's defaults, and their validation.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use component::{ClassifiedError, RuleBlock, UnstableFeature};
use net::{CloudAuthConfig, HttpClientConfig, HttpUrl};
use remote_write::{Compression, Encoding, Message, Retention};
use sink::DiskQueue;
use syntax::{Block, Secret};

use super::config;
use super::tenant::Tenant;

/// The remote-write message of version 1.0.
const MESSAGE_1_0: &str = "prometheus.WriteRequest";
/// The remote-write message of version 2.0.
const MESSAGE_2_0: &str = "io.prometheus.write.v2.Request";

/// Sends metrics to endpoints that implement the Prometheus remote-write protocol.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// Labels to add to series that do not already have them.
    pub external_labels: BTreeMap<String, String>,
    /// A backend for metrics. Each endpoint has its own queue.
    #[syntax(block)]
    pub endpoint: Vec<Endpoint>,
    /// Retention of unsent samples. Each endpoint stores them in its `disk_queue`.
    #[syntax(block)]
    pub wal: Wal,
    /// Determines whether the nodes of a cluster send the pushed samples of each series from one of them, which
    /// keeps them in order. It has no effect if all endpoints set `accepts_out_of_order`.
    #[syntax(block)]
    pub clustering: Option<Clustering>,
}

/// Overrides which nodes of a cluster exchange pushed samples. Without this block, those with the same
/// destinations and labels do.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Clustering {
    /// With `true`, all nodes with this setting do, and the samples get the external labels of their owner. With
    /// `false`, this node sends the pushed samples that it receives, without waiting for other nodes.
    #[syntax(required)]
    pub enabled: bool,
}

/// A backend for metrics. Each endpoint has its own queue.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Endpoint {
    /// Name of the endpoint in metrics and logs, and of its disk queue. By default it is derived from the
    /// URL. Name endpoints that share a URL, or reordering them swaps their queues.
    pub name: String,
    /// URL to send metrics to.
    #[syntax(required)]
    pub url: HttpUrl,
    /// Timeout of each request.
    #[syntax(default = Duration::from_secs(30))]
    pub remote_timeout: Duration,
    /// Headers to add to every request. Their values are treated as secrets.
    pub headers: BTreeMap<String, Secret>,
    /// Whether exemplars are sent.
    #[syntax(default = true)]
    pub send_exemplars: bool,
    /// Whether native histograms are sent, which includes OpenTelemetry's exponential histograms. If the
    /// backend has them disabled, it gets everything else. Alloy's default is `false`.
    #[syntax(default = true)]
    pub send_native_histograms: bool,
    /// Protocol version: `prometheus.WriteRequest` (remote write 1.0) or the experimental
    /// `io.prometheus.write.v2.Request` (2.0). If the server does not support 2.0, the endpoint falls back to
    /// 1.0 and tries 2.0 again after an hour.
    #[syntax(default = MESSAGE_1_0.to_owned())]
    pub protobuf_message: String,
    /// Request compression: `snappy`, or `zstd`, which needs about half of the bytes. Falls back to
    /// `snappy` if the server does not accept `zstd`. Not available in Alloy.
    #[syntax(default = "snappy".to_owned())]
    pub compression: String,
    /// Whether the backend accepts a sample that is older than the newest of its series, as VictoriaMetrics
    /// does, and Mimir and Prometheus with an out-of-order window. If so, new samples are sent before a
    /// backlog, and never wait for other nodes. The backend rejects a backlog that is older than its window.
    /// Not available in Alloy.
    pub accepts_out_of_order: bool,
    /// HTTP client settings. HTTP/2 is off by default, as in Alloy.
    #[syntax(squash)]
    pub http_client: HttpClientConfig,
    /// In-memory queue, batching and retry settings of the endpoint.
    #[syntax(block)]
    pub queue_config: QueueConfig,
    /// Settings for sending metric metadata (type, help and unit) separately in remote write 1.0. In 2.0,
    /// each series includes its metadata.
    #[syntax(block)]
    pub metadata_config: MetadataConfig,
    /// A relabeling rule that applies only to this endpoint.
    #[syntax(block)]
    pub write_relabel_config: Vec<RuleBlock>,
    /// Cloud provider authentication.
    #[syntax(squash)]
    pub cloud_auth: CloudAuthConfig,
    /// Whether each connection uses a random address of the host, instead of the first that responds.
    pub round_robin_dns: bool,
    /// Disk buffer for samples while the endpoint is unreachable. Not available in Alloy.
    #[syntax(block)]
    pub disk_queue: DiskQueue,
    /// Sends each series to the tenant that one of its labels names. Not available in Alloy.
    #[syntax(block)]
    pub tenant: Option<Tenant>,
}

/// In-memory queue, batching and retry settings of the endpoint.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct QueueConfig {
    /// Number of samples that each shard can buffer in memory.
    #[syntax(default = 10_000_usize)]
    pub capacity: usize,
    /// Maximum number of shards, and so of concurrent requests. A value below `min_shards` is raised to it.
    #[syntax(default = 50_usize)]
    pub max_shards: usize,
    /// Initial and minimum number of shards.
    #[syntax(default = 1_usize)]
    pub min_shards: usize,
    /// Maximum number of samples per request.
    #[syntax(default = 2_000_usize)]
    pub max_samples_per_send: usize,
    /// Maximum time to wait for a request to fill before sending it.
    #[syntax(default = Duration::from_secs(5))]
    pub batch_send_deadline: Duration,
    /// Initial backoff before a retry.
    #[syntax(default = Duration::from_millis(30))]
    pub min_backoff: Duration,
    /// Maximum backoff between retries. A value below `min_backoff` is raised to it.
    #[syntax(default = Duration::from_secs(5))]
    pub max_backoff: Duration,
    /// Whether to retry requests that fail with status 429.
    #[syntax(default = true)]
    pub retry_on_http_429: bool,
    /// Maximum age of a sample. Older samples are dropped. 0 means no limit.
    pub sample_age_limit: Duration,
    /// Maximum number of samples that this node sends per second, including retries. The rest waits in the
    /// queue. 0 means no limit. Not available in Alloy.
    pub max_samples_per_second: u64,
}

/// Settings for sending metric metadata.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct MetadataConfig {
    /// Whether metadata is sent.
    #[syntax(default = true)]
    pub send: bool,
    /// Interval between metadata sends.
    #[syntax(default = Duration::from_secs(60))]
    pub send_interval: Duration,
    /// Maximum number of metadata entries per request. 0 means the default.
    #[syntax(default = 2_000_usize)]
    pub max_samples_per_send: usize,
}

/// Retention of unsent samples. The disk queues replace Alloy's write-ahead log.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Wal {
    /// How long a sample stays queued before `max_keepalive_time` can drop it. It has no other effect,
    /// because samples are removed from the disk queue after delivery.
    #[syntax(default = Duration::from_secs(2 * 3600))]
    pub truncate_frequency: Duration,
    /// Unsent samples stay in the disk queue until it is full or they exceed `max_keepalive_time`.
    #[syntax(default = Duration::from_secs(5 * 60), ignored)]
    pub min_keepalive_time: Duration,
    /// Maximum age of an unsent sample, by its timestamp. Older samples are dropped and counted once they
    /// have been queued for `truncate_frequency`. If omitted or 0, only the size of the disk queue limits
    /// retention.
    pub max_keepalive_time: Duration,
}

impl Wal {
    /// Returns when unsent samples expire, if they do.
    pub(super) fn retention(&self) -> Option<Retention> {
        let max_age = self.max_keepalive_time;
        let min_wait = if self.truncate_frequency.is_zero() { max_age } else { self.truncate_frequency };
        (!max_age.is_zero()).then_some(Retention { max_age, min_wait })
    }
}

impl Arguments {
    fn validate(&self) -> Result<(), ClassifiedError> {
        let check = |endpoint: &Endpoint| self.validate_endpoint(endpoint);
        sink::validate_endpoints(&self.endpoint, |endpoint| (&endpoint.name, &endpoint.url), check)
    }

    /// Runs the checks that do not depend on the host.
    fn validate_endpoint(&self, endpoint: &Endpoint) -> Result<(), ClassifiedError> {
        endpoint.cloud_auth.check_with(&endpoint.http_client)?;
        endpoint.http_client.validate_tls()?;
        endpoint.disk_queue.validate()?;
        sink::headers(&endpoint.headers)?;
        config("", endpoint, &self.external_labels, Path::new(""))?
            .validate()
            .map_err(|error| error.to_string().into())
    }
}

impl Endpoint {
    /// Returns the protocol version and compression.
    ///
    /// # Errors
    /// `protobuf_message` or `compression` is unknown.
    pub fn encoding(&self) -> Result<Encoding, String> {
        let message = match self.protobuf_message.as_str() {
            MESSAGE_1_0 => Message::V1,
            MESSAGE_2_0 => Message::V2,
            other => {
                return Err(format!(
                    "unknown protobuf_message {other:?}; use {MESSAGE_1_0:?} or {MESSAGE_2_0:?}"
                ));
            }
        };
        let compression = match self.compression.as_str() {
            "snappy" => Compression::Snappy,
            "zstd" => Compression::Zstd,
            other => return Err(format!("unknown compression {other:?}; use \"snappy\" or \"zstd\"")),
        };
        Ok(Encoding { message, compression })
    }

    /// Returns the experimental feature that the endpoint uses, if any.
    pub(super) fn unstable_feature(&self) -> Option<UnstableFeature> {
        (self.protobuf_message == MESSAGE_2_0)
            .then(|| UnstableFeature::experimental(format!("protobuf_message {:?}", self.protobuf_message)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use syntax::Scope;

    fn decode(endpoint: &str) -> Result<Arguments, String> {
        let source = format!("endpoint {{\nurl = \"http://user:hunter2@localhost/write\"\n{endpoint}\n}}");
        syntax::decode_str(&source, &Scope::new()).map_err(|error| error.to_string())
    }

    #[test]
    fn defaults_match_alloy() {
        let endpoint = decode("").unwrap().endpoint.remove(0);
        assert_eq!(endpoint.remote_timeout, Duration::from_secs(30));
        assert_eq!(endpoint.queue_config.max_samples_per_send, 2000);
        assert_eq!(endpoint.queue_config.min_backoff, Duration::from_millis(30));
        assert!(endpoint.send_exemplars && endpoint.queue_config.retry_on_http_429);
    }

    #[test]
    fn invalid_inline_certificate_keeps_its_kind() {
        let source = "endpoint {\nurl = \"https://localhost/\"\ntls_config {\nca_pem = \"nonsense\"\n}\n}";
        let diagnostics = syntax::decode_str::<Arguments>(source, &Scope::new()).unwrap_err();

        assert_eq!(diagnostics.error_kind(), component::ErrorKind::Certificate);
    }

    #[test]
    fn cloud_auth_blocks_are_accepted() {
        let id = "12345678-90ab-cdef-1234-567890abcdef";
        for block in [
            "round_robin_dns = true",
            "sigv4 {\nregion = \"r\"\n}",
            "google_iam {\ncredentials_file = \"/key.json\"\n}",
            &format!("azuread {{\nmanaged_identity {{\nclient_id = \"{id}\"\n}}\n}}"),
        ] {
            decode(block).unwrap();
        }
    }

    #[test]
    fn message_and_compression_names_are_parsed() {
        let encoding = |source| decode(source).unwrap().endpoint[0].encoding().unwrap();
        let v2 = Encoding { message: Message::V2, compression: Compression::Snappy };
        assert_eq!(encoding("protobuf_message = \"io.prometheus.write.v2.Request\""), v2);
        assert_eq!(encoding("compression = \"zstd\"").compression, Compression::Zstd);
    }

    #[test]
    fn invalid_arguments_are_rejected_without_leaking_password() {
        for (source, expected) in [
            ("protobuf_message = \"io.prometheus.write.v3.Request\"", "unknown protobuf_message"),
            ("compression = \"gzip\"", "unknown compression"),
            (
                "sigv4 {\n}\nbasic_auth {\nusername = \"u\"\npassword = \"hunter2\"\n}",
                "at most one of sigv4, azuread, google_iam",
            ),
            ("queue_config {\nmin_shards = 0\nmax_shards = 0\n}", "min_shards must be greater than zero"),
            ("queue_config {\nmax_samples_per_send = 0\n}", "max_samples_per_send must be greater than zero"),
            ("queue_config {\nmin_backoff = \"0s\"\n}", "min_backoff must be greater than zero"),
            ("remote_timeout = \"0s\"", "remote_timeout must be greater than zero"),
            ("headers = { \"X Y\" = \"hunter2\" }", "headers: \"X Y\""),
            ("write_relabel_config {\nregex = \"(\"\ntarget_label = \"x\"\n}", "missing closing )"),
        ] {
            let error = decode(source).unwrap_err();
            assert!(error.contains(expected), "{source}: {error}");
            assert!(!error.contains("hunter2"), "{error}");
        }
    }
}
