//! What `pyroscope.write` takes, with Alloy's defaults.

use std::collections::BTreeMap;
use std::time::Duration;

use endpoints::DiskQueue;
use net::{HttpClientConfig, HttpUrl};
use syntax::{Block, Secret};

/// Sends profiles to Pyroscope.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// A receiver; each has its own queue.
    #[syntax(block)]
    pub endpoint: Vec<Endpoint>,
    /// Labels that all profiles get, whatever they have.
    pub external_labels: BTreeMap<String, String>,
    /// Accepted for compatibility: requests have no trace.
    #[syntax(block)]
    pub tracing: Tracing,
}

/// A receiver of profiles.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Endpoint {
    /// The name in logs, and of the queue on disk; by default made of the URL.
    pub name: String,
    /// The server's address, without the path of its API.
    #[syntax(required)]
    pub url: HttpUrl,
    /// How long a request may take.
    #[syntax(default = Duration::from_secs(10))]
    pub remote_timeout: Duration,
    /// Accepted for compatibility: debug information is not uploaded.
    #[syntax(default = Duration::from_secs(120))]
    pub debug_info_upload_timeout: Duration,
    /// Headers of every request. Their values are not shown, as some are keys.
    pub headers: BTreeMap<String, Secret>,
    /// First pause before a request is sent again.
    #[syntax(default = Duration::from_millis(500))]
    pub min_backoff_period: Duration,
    /// Longest pause.
    #[syntax(default = Duration::from_secs(300))]
    pub max_backoff_period: Duration,
    /// How often a request is sent again before its profile is dropped. At 0, the default here, until the
    /// receiver takes it; Alloy's default is 10.
    pub max_backoff_retries: u32,
    /// Whether a request that was answered with 429 is sent again.
    #[syntax(default = true)]
    pub retry_on_http_429: bool,
    /// TLS, proxies, authentication.
    #[syntax(squash)]
    pub http_client: HttpClientConfig,
    /// What waits on disk while the receiver can't be reached. Not in Alloy.
    #[syntax(block)]
    pub disk_queue: DiskQueue,
}

/// Headers that would carry a trace.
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
    fn validate(&self) -> Result<(), String> {
        endpoints::check_each(&self.endpoint, |endpoint| (&endpoint.name, &endpoint.url), Endpoint::validate)
    }
}

impl Endpoint {
    /// Everything that would keep the endpoint from starting on any machine.
    fn validate(&self) -> Result<(), String> {
        let zeros = [
            (self.remote_timeout.is_zero(), "remote_timeout"),
            (self.min_backoff_period.is_zero(), "min_backoff_period"),
        ];
        if let Some((_, name)) = zeros.iter().find(|(zero, _)| *zero) {
            return Err(format!("{name} must be greater than zero"));
        }
        if self.min_backoff_period > self.max_backoff_period {
            return Err("min_backoff_period must not be greater than max_backoff_period".to_owned());
        }
        self.disk_queue.validate()?;
        self.http_client.check_tls()?;
        endpoints::headers(&self.headers).map(drop)
    }
}
