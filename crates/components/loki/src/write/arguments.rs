//! The arguments of `loki.write`, with Alloy's defaults.

use std::collections::BTreeMap;
use std::time::Duration;

use component::{ClassifiedError, UnstableFeature};
use model::logs::TENANT;
use net::{HttpClientConfig, HttpUrl};
use sink::DiskQueue;
use sink::TenantRouting;
use syntax::{Block, ByteSize, Secret};

/// Sends log lines to Loki or another server that implements its push API.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// A backend for log lines. Each endpoint has its own queue.
    #[syntax(block)]
    pub endpoint: Vec<Endpoint>,
    /// Labels to add to lines that do not already have them.
    pub external_labels: BTreeMap<String, String>,
    /// Maximum number of streams in a request. 0 means no limit.
    pub max_streams: u64,
    /// Has no effect. Each endpoint stores unsent lines in its `disk_queue`.
    #[syntax(block, ignored)]
    pub wal: Wal,
}

/// A backend for log lines. Each endpoint has its own queue.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Endpoint {
    /// Name of the endpoint in logs and of its disk queue. By default it is derived from the URL.
    pub name: String,
    /// URL to push to. For Loki, it ends with `/loki/api/v1/push`.
    #[syntax(required)]
    pub url: HttpUrl,
    /// Maximum time to wait for a request to fill before sending it.
    #[syntax(default = Duration::from_secs(1))]
    pub batch_wait: Duration,
    /// Maximum size of a request before compression. A request contains at least one line.
    #[syntax(default = ByteSize(1 << 20))]
    pub batch_size: ByteSize,
    /// Timeout of each request.
    #[syntax(default = Duration::from_secs(10))]
    pub remote_timeout: Duration,
    /// Headers to add to every request. Their values are treated as secrets.
    pub headers: BTreeMap<String, Secret>,
    /// Initial backoff before a retry. A value below 1ms is raised to 1ms.
    #[syntax(default = Duration::from_millis(500))]
    pub min_backoff_period: Duration,
    /// Maximum backoff between retries. A value below `min_backoff_period` is raised to it.
    #[syntax(default = Duration::from_secs(300))]
    pub max_backoff_period: Duration,
    /// Number of attempts, including the first, before a request's lines are dropped. 0, the default, retries
    /// indefinitely. Alloy's default is 10, which is about eight minutes.
    pub max_backoff_retries: u32,
    /// Tenant ID for lines that do not specify one.
    pub tenant_id: String,
    /// Whether to retry requests that fail with status 429.
    #[syntax(default = true)]
    pub retry_on_http_429: bool,
    /// Maximum size of the requests that this node sends per second, before compression and
    /// including retries. The rest waits in the queue. 0 means no limit. Not available in Alloy.
    pub max_bytes_per_second: ByteSize,
    /// TLS, proxy and authentication settings.
    #[syntax(squash)]
    pub http_client: HttpClientConfig,
    /// In-memory queue and concurrency settings of the endpoint.
    #[syntax(block)]
    pub queue_config: QueueConfig,
    /// Disk buffer for lines while the endpoint is unreachable. Not available in Alloy.
    #[syntax(block)]
    pub disk_queue: DiskQueue,
    /// Sends each line to the tenant that one of its labels names, in place of `__tenant_id__` and `tenant_id`.
    /// All endpoints must use the same `label` and `drop_label`. Not available in Alloy.
    #[syntax(block)]
    pub tenant: Option<TenantRouting>,
}

/// In-memory queue and concurrency settings of the endpoint.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct QueueConfig {
    /// Size of the in-memory queue. Values below the built-in minimum are raised to it.
    #[syntax(default = ByteSize(10 << 20))]
    pub capacity: ByteSize,
    /// Initial number of concurrent requests. It increases automatically if needed.
    #[syntax(default = 1_usize)]
    pub min_shards: usize,
    /// Has no effect. Lines that are unsent at shutdown stay on disk.
    #[syntax(default = Duration::from_secs(60), ignored)]
    pub drain_timeout: Duration,
    /// Whether a full queue blocks the sources even if other receivers have capacity. By default, sources
    /// block only if no receiver accepts their lines. Alloy's default is true.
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
    fn validate(&self) -> Result<(), ClassifiedError> {
        crate::labels::check_argument("external_labels", &self.external_labels)?;
        if !self.endpoint.is_sorted_by(|a, b| a.tenant_label() == b.tenant_label()) {
            return Err("the tenant blocks of all endpoints must have the same label and drop_label; use one component for each".into());
        }
        sink::validate_endpoints(
            &self.endpoint,
            |endpoint| (&endpoint.name, &endpoint.url),
            Endpoint::validate,
        )
    }

    /// Returns the features in use that Alloy classifies as experimental.
    pub(super) fn unstable_features(&self) -> Vec<UnstableFeature> {
        let changed = self.endpoint.iter().any(|endpoint| {
            // Ignore `block_on_overflow`, whose default differs from Alloy's.
            let queue = QueueConfig { block_on_overflow: false, ..endpoint.queue_config.clone() };
            Some(queue) != QueueConfig::defaults()
        });
        if changed {
            vec![UnstableFeature::experimental("block \"queue_config\" of loki.write")]
        } else {
            Vec::new()
        }
    }
}

impl Endpoint {
    /// Returns the label that names the tenant, and whether it is removed.
    fn tenant_label(&self) -> (&str, bool) {
        let routing = self.tenant.as_ref().filter(|routing| routing.label != TENANT);
        routing.map_or((TENANT, true), |routing| (&routing.label, routing.drop_label))
    }

    /// Returns the tenant of lines that specify none, which can be empty.
    pub(super) fn default_tenant(&self) -> &str {
        self.tenant.as_ref().map_or(&self.tenant_id, |routing| &routing.default)
    }

    /// Runs the checks that do not depend on the host.
    fn validate(&self) -> Result<(), ClassifiedError> {
        if self.remote_timeout.is_zero() {
            return Err("remote_timeout must be greater than zero".into());
        }
        http::HeaderValue::from_bytes(self.tenant_id.as_bytes())
            .map_err(|_| "tenant_id is not a valid HTTP header value")?;
        if self.tenant.is_some() {
            if !self.tenant_id.is_empty() {
                return Err(
                    "tenant_id cannot be combined with the block tenant; set its default instead".into()
                );
            }
            TenantRouting::check_headers(
                self.headers.keys().chain(self.http_client.http_headers.keys()).map(String::as_str),
            )?;
        }
        self.disk_queue.validate()?;
        self.http_client.validate_tls()?;
        sink::headers(&self.headers)?;
        Ok(())
    }
}
