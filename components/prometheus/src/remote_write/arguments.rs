//! What `prometheus.remote_write` takes, with Alloy's defaults, and what of it is refused because its feature
//! is not there yet.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use component::{RuleBlock, Unsettled};
use endpoints::DiskQueue;
use net::{CloudAuthConfig, HttpClientConfig, HttpUrl};
use remote_write::{Compression, Encoding, Message};
use syntax::{Block, Secret};

use super::config;

/// The remote-write message of version 1.0.
const MESSAGE_1_0: &str = "prometheus.WriteRequest";
/// The remote-write message of version 2.0.
const MESSAGE_2_0: &str = "io.prometheus.write.v2.Request";

/// Sends metrics to receivers of Prometheus' remote write.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// Labels that series get that do not have them.
    pub external_labels: BTreeMap<String, String>,
    /// A receiver; each has its own queue.
    #[syntax(block)]
    pub endpoint: Vec<Endpoint>,
    /// What Alloy keeps of unsent samples. Accepted for compatibility: here each endpoint keeps what it has
    /// not sent.
    #[syntax(block)]
    pub wal: Wal,
}

/// A receiver of remote write.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Endpoint {
    /// The name in metrics and logs, and of the queue on disk; by default made of the URL. Several endpoints
    /// with the same URL need one each, or a change of their order swaps their queues.
    pub name: String,
    /// Where to send to.
    #[syntax(required)]
    pub url: HttpUrl,
    /// How long a request may take.
    #[syntax(default = Duration::from_secs(30))]
    pub remote_timeout: Duration,
    /// Headers of every request. Their values are not shown, as some are keys.
    pub headers: BTreeMap<String, Secret>,
    /// Whether exemplars are sent.
    #[syntax(default = true)]
    pub send_exemplars: bool,
    /// Whether native histograms are sent.
    pub send_native_histograms: bool,
    /// The message: `prometheus.WriteRequest` (remote write 1.0) or `io.prometheus.write.v2.Request` (2.0). A
    /// receiver that does not understand 2.0 gets 1.0, and 2.0 again an hour later. 2.0 is experimental.
    #[syntax(default = MESSAGE_1_0.to_owned())]
    pub protobuf_message: String,
    /// How requests are compressed: `snappy`, or `zstd` for less than half of the bytes, if the receiver
    /// takes it; one that does not gets snappy. Not in Alloy.
    #[syntax(default = "snappy".to_owned())]
    pub compression: String,
    /// HTTP/2 is off by default here, as in Alloy.
    #[syntax(squash)]
    pub http_client: HttpClientConfig,
    /// Queue and shards.
    #[syntax(block)]
    pub queue_config: QueueConfig,
    /// What targets say about their metrics (type, help, unit), sent beside the samples of remote write 1.0;
    /// 2.0 has it with each series.
    #[syntax(block)]
    pub metadata_config: MetadataConfig,
    /// A relabelling rule for this receiver.
    #[syntax(block)]
    pub write_relabel_config: Vec<RuleBlock>,
    /// The clouds' ways to authenticate.
    #[syntax(squash)]
    pub cloud_auth: CloudAuthConfig,
    /// Whether each connection goes to one of the receiver's addresses by chance, rather than to the first
    /// that answers.
    pub round_robin_dns: bool,
    /// What waits on disk while the receiver can't be reached. Not in Alloy.
    #[syntax(block)]
    pub disk_queue: DiskQueue,
}

/// Queue and shards of a receiver.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct QueueConfig {
    /// Samples that a shard may hold in memory.
    #[syntax(default = 10_000_usize)]
    pub capacity: usize,
    /// Most requests at a time.
    #[syntax(default = 50_usize)]
    pub max_shards: usize,
    /// Requests at a time to begin with.
    #[syntax(default = 1_usize)]
    pub min_shards: usize,
    /// Most samples in a request.
    #[syntax(default = 2_000_usize)]
    pub max_samples_per_send: usize,
    /// How long samples wait for a request to fill.
    #[syntax(default = Duration::from_secs(5))]
    pub batch_send_deadline: Duration,
    /// First pause before a request is sent again.
    #[syntax(default = Duration::from_millis(30))]
    pub min_backoff: Duration,
    /// Longest pause.
    #[syntax(default = Duration::from_secs(5))]
    pub max_backoff: Duration,
    /// Whether a request that was answered with 429 is sent again.
    #[syntax(default = true)]
    pub retry_on_http_429: bool,
    /// Samples older than this are dropped; 0 for never.
    pub sample_age_limit: Duration,
}

/// Metadata of a receiver.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct MetadataConfig {
    /// Whether metadata is sent.
    #[syntax(default = true)]
    pub send: bool,
    /// How often.
    #[syntax(default = Duration::from_secs(60))]
    pub send_interval: Duration,
    /// Most entries in a request.
    #[syntax(default = 2_000_usize)]
    pub max_samples_per_send: usize,
}

/// Alloy's write-ahead log.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Wal {
    /// How often Alloy drops what is old.
    #[syntax(default = Duration::from_secs(2 * 3600))]
    pub truncate_frequency: Duration,
    /// What Alloy keeps at least.
    #[syntax(default = Duration::from_secs(5 * 60))]
    pub min_keepalive_time: Duration,
    /// What Alloy keeps at most.
    #[syntax(default = Duration::from_secs(8 * 3600))]
    pub max_keepalive_time: Duration,
}

impl Arguments {
    fn validate(&self) -> Result<(), String> {
        let check = |endpoint: &Endpoint| self.validate_endpoint(endpoint);
        endpoints::check_each(&self.endpoint, |endpoint| (&endpoint.name, &endpoint.url), check)
    }

    /// Everything that would keep the endpoint from starting on any machine.
    fn validate_endpoint(&self, endpoint: &Endpoint) -> Result<(), String> {
        endpoint.cloud_auth.check_with(&endpoint.http_client)?;
        endpoint.http_client.check_tls()?;
        endpoints::headers(&endpoint.headers)?;
        config("", endpoint, &self.external_labels, Path::new(""))?
            .validate()
            .map_err(|error| error.to_string())
    }
}

impl Endpoint {
    /// The message and its compression.
    ///
    /// # Errors
    /// A name that is none of those known.
    pub fn dialect(&self) -> Result<Encoding, String> {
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

    /// What the process has to permit for this endpoint.
    pub(super) fn unsettled(&self) -> Option<Unsettled> {
        (self.protobuf_message == MESSAGE_2_0)
            .then(|| Unsettled::experimental(format!("protobuf_message {:?}", self.protobuf_message)))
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
    fn the_defaults_are_alloys() {
        let endpoint = decode("").unwrap().endpoint.remove(0);
        assert_eq!(endpoint.remote_timeout, Duration::from_secs(30));
        assert_eq!(endpoint.queue_config.max_samples_per_send, 2000);
        assert_eq!(endpoint.queue_config.min_backoff, Duration::from_millis(30));
        assert!(endpoint.send_exemplars && endpoint.queue_config.retry_on_http_429);
    }

    #[test]
    fn the_clouds_ways_to_authenticate_are_taken() {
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
    fn messages_and_compressions_have_their_names() {
        let dialect = |source| decode(source).unwrap().endpoint[0].dialect().unwrap();
        let v2 = Encoding { message: Message::V2, compression: Compression::Snappy };
        assert_eq!(dialect("protobuf_message = \"io.prometheus.write.v2.Request\""), v2);
        assert_eq!(dialect("compression = \"zstd\"").compression, Compression::Zstd);
    }

    #[test]
    fn what_cannot_work_is_refused_without_telling_the_password() {
        for (source, part) in [
            ("protobuf_message = \"io.prometheus.write.v3.Request\"", "unknown protobuf_message"),
            ("compression = \"gzip\"", "unknown compression"),
            (
                "sigv4 {\n}\nbasic_auth {\nusername = \"u\"\npassword = \"hunter2\"\n}",
                "at most one of sigv4, azuread, google_iam",
            ),
            (
                "queue_config {\nmax_shards = 1\nmin_shards = 2\n}",
                "min_shards (2) must not be greater than max_shards (1)",
            ),
            ("queue_config {\ncapacity = 0\n}", "capacity must be greater than zero"),
            ("queue_config {\nmin_shards = 0\nmax_shards = 0\n}", "min_shards must be greater than zero"),
            ("queue_config {\nmax_samples_per_send = 0\n}", "max_samples_per_send must be greater than zero"),
            (
                "queue_config {\nbatch_send_deadline = \"0s\"\n}",
                "batch_send_deadline must be greater than zero",
            ),
            ("queue_config {\nmin_backoff = \"0s\"\n}", "min_backoff must be greater than zero"),
            ("remote_timeout = \"0s\"", "remote_timeout must be greater than zero"),
            ("headers = { \"X Y\" = \"hunter2\" }", "headers: \"X Y\""),
            ("write_relabel_config {\nregex = \"(\"\ntarget_label = \"x\"\n}", "missing closing )"),
        ] {
            let error = decode(source).unwrap_err();
            assert!(error.contains(part), "{source}: {error}");
            assert!(!error.contains("hunter2"), "{error}");
        }
    }
}
