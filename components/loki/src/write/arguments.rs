//! What `loki.write` takes, with Alloy's defaults.

use std::collections::BTreeMap;
use std::time::Duration;

use component::Unsettled;
use endpoints::DiskQueue;
use net::{HttpClientConfig, HttpUrl};
use syntax::{Block, ByteSize, Secret};

/// Sends log lines to Loki, or to others that speak its push API.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// A receiver; each has its own queue.
    #[syntax(block)]
    pub endpoint: Vec<Endpoint>,
    /// Labels that lines get that do not have them.
    pub external_labels: BTreeMap<String, String>,
    /// Most streams in a request; 0 for any number.
    pub max_streams: u64,
    /// Alloy's log of unsent lines. Accepted for compatibility: here each endpoint keeps what it has not
    /// sent.
    #[syntax(block)]
    pub wal: Wal,
}

/// A receiver of log lines.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Endpoint {
    /// The name in logs, and of the queue on disk; by default made of the URL.
    pub name: String,
    /// Where to send to: for Loki, an address that ends with `/loki/api/v1/push`.
    #[syntax(required)]
    pub url: HttpUrl,
    /// How long lines wait for a request to fill.
    #[syntax(default = Duration::from_secs(1))]
    pub batch_wait: Duration,
    /// Bytes of a request before it is packed.
    #[syntax(default = ByteSize(1 << 20))]
    pub batch_size: ByteSize,
    /// How long a request may take.
    #[syntax(default = Duration::from_secs(10))]
    pub remote_timeout: Duration,
    /// Headers of every request. Their values are not shown, as some are keys.
    pub headers: BTreeMap<String, Secret>,
    /// First pause before a request is sent again.
    #[syntax(default = Duration::from_millis(500))]
    pub min_backoff_period: Duration,
    /// Longest pause.
    #[syntax(default = Duration::from_secs(300))]
    pub max_backoff_period: Duration,
    /// How often a request is sent again before its lines are dropped. At 0, the default here, until the
    /// receiver takes it; Alloy's default is 10, which is some eight minutes.
    pub max_backoff_retries: u32,
    /// The tenant of lines that have none of their own.
    pub tenant_id: String,
    /// Whether a request that was answered with 429 is sent again.
    #[syntax(default = true)]
    pub retry_on_http_429: bool,
    /// TLS, proxies, authentication.
    #[syntax(squash)]
    pub http_client: HttpClientConfig,
    /// Queue and shards.
    #[syntax(block)]
    pub queue_config: QueueConfig,
    /// What waits on disk while the receiver can't be reached. Not in Alloy.
    #[syntax(block)]
    pub disk_queue: DiskQueue,
}

/// Queue and shards of a receiver.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct QueueConfig {
    /// Bytes that may wait in memory at least.
    #[syntax(default = ByteSize(10 << 20))]
    pub capacity: ByteSize,
    /// Requests at a time to begin with; there are more if that is not enough.
    #[syntax(default = 1_usize)]
    pub min_shards: usize,
    /// Accepted for compatibility: what is not sent by the end stays on disk.
    #[syntax(default = Duration::from_secs(60))]
    pub drain_timeout: Duration,
    /// Whether sources wait when the queue is full, also if other receivers would take their lines. By
    /// default they wait only if nobody takes them; Alloy's default is true.
    pub block_on_overflow: bool,
}

/// Alloy's write-ahead log.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Wal {
    /// Has no effect.
    pub enabled: bool,
    /// Has no effect.
    #[syntax(default = Duration::from_secs(3600))]
    pub max_segment_age: Duration,
    /// Has no effect.
    #[syntax(default = Duration::from_millis(250))]
    pub min_read_frequency: Duration,
    /// Has no effect.
    #[syntax(default = Duration::from_secs(1))]
    pub max_read_frequency: Duration,
    /// Has no effect.
    #[syntax(default = Duration::from_secs(30))]
    pub drain_timeout: Duration,
}

impl Arguments {
    fn validate(&self) -> Result<(), String> {
        crate::labels::check_names(self.external_labels.keys().map(String::as_str))
            .map_err(|error| format!("external_labels: {error}"))?;
        endpoints::check_each(&self.endpoint, |endpoint| (&endpoint.name, &endpoint.url), Endpoint::validate)
    }

    /// What Alloy takes only as an experimental feature.
    pub(super) fn unsettled(&self) -> Vec<Unsettled> {
        let changed = self.endpoint.iter().any(|endpoint| {
            // Alloy's default is the other one.
            let queue = QueueConfig { block_on_overflow: false, ..endpoint.queue_config.clone() };
            Some(queue) != QueueConfig::defaults()
        });
        changed.then(|| Unsettled::experimental("block \"queue_config\" of loki.write")).into_iter().collect()
    }
}

impl Endpoint {
    /// Everything that would keep the endpoint from starting on any machine.
    fn validate(&self) -> Result<(), String> {
        let zeros = [
            (self.batch_size.0 == 0, "batch_size"),
            (self.remote_timeout.is_zero(), "remote_timeout"),
            (self.min_backoff_period.is_zero(), "min_backoff_period"),
            (self.queue_config.min_shards == 0, "min_shards"),
        ];
        if let Some((_, name)) = zeros.iter().find(|(zero, _)| *zero) {
            return Err(format!("{name} must be greater than zero"));
        }
        if self.min_backoff_period > self.max_backoff_period {
            return Err("min_backoff_period must not be greater than max_backoff_period".to_owned());
        }
        http::HeaderValue::from_str(&self.tenant_id).map_err(|_| "tenant_id can't be sent in a header")?;
        self.disk_queue.validate()?;
        self.http_client.check_tls()?;
        endpoints::headers(&self.headers).map(drop)
    }
}
