//! The arguments of `pyroscope.write`, with Alloy's defaults.

use std::collections::BTreeMap;
use std::time::Duration;

use component::ClassifiedError;
use net::{HttpClientConfig, HttpUrl};
use sink::DiskQueue;
use syntax::{Block, ByteSize, Secret};

/// Sends profiles to one or more Pyroscope servers.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// A Pyroscope server. Repeat the block for more servers. Each has its own queue and receives all
    /// profiles.
    #[syntax(block)]
    pub endpoint: Vec<Endpoint>,
    /// Labels added to every profile. They override labels of the same name.
    pub external_labels: BTreeMap<String, String>,
    /// Has no effect: requests carry no trace context.
    #[syntax(block, unsupported)]
    pub tracing: Tracing,
}

/// A Pyroscope server. Repeat the block for more servers. Each has its own queue and receives all profiles.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Endpoint {
    /// Name of the endpoint in logs and of its disk queue. Defaults to a name derived from the URL.
    pub name: String,
    /// Base URL of the server, without the API path.
    #[syntax(required)]
    pub url: HttpUrl,
    /// Timeout of each request. Must be greater than 0.
    #[syntax(default = Duration::from_secs(10))]
    pub remote_timeout: Duration,
    /// Has no effect: debug information is not uploaded.
    #[syntax(default = Duration::from_secs(120), ignored)]
    pub debug_info_upload_timeout: Duration,
    /// Headers added to every request. The values are treated as secrets because they may contain
    /// credentials.
    pub headers: BTreeMap<String, Secret>,
    /// Backoff before the first retry. Must be greater than 0.
    #[syntax(default = Duration::from_millis(500))]
    pub min_backoff_period: Duration,
    /// Maximum backoff between retries. Must be at least `min_backoff_period`.
    #[syntax(default = Duration::from_secs(300))]
    pub max_backoff_period: Duration,
    /// Number of retries before a profile is dropped. The default of 0 retries indefinitely; Alloy's default
    /// is 10.
    pub max_backoff_retries: u32,
    /// Retry requests that receive status 429 (Too Many Requests).
    #[syntax(default = true)]
    pub retry_on_http_429: bool,
    /// Maximum size of the requests that this node sends per second, including retries. The rest
    /// waits in the queue. 0 means no limit. Not available in Alloy.
    pub max_bytes_per_second: ByteSize,
    /// HTTP client settings: TLS, proxies and authentication.
    #[syntax(squash)]
    pub http_client: HttpClientConfig,
    /// Settings of the disk queue, which holds profiles while the server is unreachable. Not available in
    /// Alloy.
    #[syntax(block)]
    pub disk_queue: DiskQueue,
}

/// Has no effect: requests carry no trace context.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Tracing {
    /// Has no effect.
    #[syntax(default = true)]
    pub jaeger_propagator: bool,
    /// Has no effect.
    #[syntax(default = true)]
    pub trace_context_propagator: bool,
}

impl Arguments {
    fn validate(&self) -> Result<(), ClassifiedError> {
        sink::validate_endpoints(
            &self.endpoint,
            |endpoint| (&endpoint.name, &endpoint.url),
            Endpoint::validate,
        )
    }
}

impl Endpoint {
    /// Checks for errors that would prevent the endpoint from starting on any machine.
    fn validate(&self) -> Result<(), ClassifiedError> {
        let zero_checks = [
            (self.remote_timeout.is_zero(), "remote_timeout"),
            (self.min_backoff_period.is_zero(), "min_backoff_period"),
        ];
        if let Some((_, name)) = zero_checks.iter().find(|(is_zero, _)| *is_zero) {
            return Err(format!("{name} must be greater than zero").into());
        }
        if self.min_backoff_period > self.max_backoff_period {
            return Err("min_backoff_period must not be greater than max_backoff_period".into());
        }
        self.disk_queue.validate()?;
        self.http_client.validate_tls()?;
        sink::headers(&self.headers)?;
        Ok(())
    }
}
