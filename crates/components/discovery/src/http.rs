//! `discovery.http`: fetches JSON target groups from an HTTP server, like Prometheus' HTTP service discovery.

use std::time::Duration;

use component::ClassifiedError;
use component::discovery::{DiscoveredTargets, Discovery, RefreshResult, check_interval, counter};
use net::{HttpClientConfig, HttpUrl};
use prometheus::{IntCounter, Registry};
use syntax::Block;
use target_groups::HttpList;

/// Discovers targets by querying an HTTP endpoint that returns target groups as JSON.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// HTTP client settings for requests to the server.
    #[syntax(squash)]
    pub client: HttpClientConfig,
    /// How often to fetch the targets. Also used as the request timeout. Must be greater than 0.
    #[syntax(default = Duration::from_secs(60))]
    pub refresh_interval: Duration,
    /// URL to fetch the targets from.
    #[syntax(required)]
    pub url: HttpUrl,
}

impl Arguments {
    fn validate(&self) -> Result<(), String> {
        check_interval(self.refresh_interval)
    }
}

/// The `discovery.http` implementation.
pub struct Http {
    arguments: Arguments,
    list: HttpList,
}

impl Discovery for Http {
    const NAME: &'static str = "discovery.http";
    const SHARES_REFRESHES: bool = true;
    type Arguments = Arguments;
    type Metrics = IntCounter;

    fn metrics(registry: &Registry) -> Result<IntCounter, prometheus::Error> {
        counter(
            registry,
            "prometheus_sd_http_failures_total",
            "Number of HTTP service discovery refresh failures.",
        )
    }

    fn new(arguments: Arguments) -> Result<Self, ClassifiedError> {
        let list = HttpList::new(arguments.url.clone(), arguments.refresh_interval, &arguments.client)?;
        Ok(Self { arguments, list })
    }

    fn interval(&self) -> Duration {
        self.arguments.refresh_interval
    }

    fn source(&self) -> String {
        self.arguments.url.to_string()
    }

    async fn refresh(&mut self, failures: &IntCounter) -> RefreshResult {
        match self.list.fetch().await {
            Ok(targets) => RefreshResult {
                targets: Some(DiscoveredTargets::Listed(targets)),
                ..RefreshResult::default()
            },
            Err(error) => {
                failures.inc();
                RefreshResult::failed(error)
            }
        }
    }
}
