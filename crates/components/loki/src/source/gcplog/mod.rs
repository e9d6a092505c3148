//! `loki.source.gcplog`: receives Cloud Logging entries from a Pub/Sub push or pull subscription.

mod entry;
mod pull;
mod push;

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use component::{BuildError, ClassifiedError, RelabelRules, Setup};
use futures_util::future::BoxFuture;
use http::Request;
use model::logs::Logs;
use net::Environment;
use net::server::{HttpServerConfig, Reply, RequestBody, ServerConfig};
use parking_lot::Mutex;
use prometheus::{GaugeVec, IntCounter, IntCounterVec};
use push_source::{Push, PushHealth, PushState};
use self_metrics::{AccountEntry, LossCause, items};
use syntax::{Block, ByteSize};
use tokio::sync::{RwLock, watch};

use crate::LogsReceiver;

#[doc(hidden)]
pub use push::fuzz;

/// Receives Google Cloud Logging entries from a Pub/Sub subscription. Exactly one of the `pull` and `push`
/// blocks is required.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// Receivers to forward log lines to.
    #[syntax(required)]
    pub forward_to: Vec<LogsReceiver>,
    /// Relabeling rules for received entries, such as the `rules` export of `loki.relabel`.
    pub relabel_rules: Option<RelabelRules>,
    /// Reads a pull subscription with Application Default Credentials.
    #[syntax(block)]
    pub pull: Option<PullConfig>,
    /// Serves the endpoint of a push subscription at `/gcp/api/v1/push`.
    #[syntax(block)]
    pub push: Option<PushConfig>,
}

/// Settings of a pull subscription.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct PullConfig {
    /// ID of the project that contains the subscription.
    #[syntax(required)]
    pub project_id: String,
    /// ID of the subscription, or its full name in the form `projects/PROJECT/subscriptions/ID`.
    #[syntax(required)]
    pub subscription: String,
    /// Conversion of entries to log lines.
    #[syntax(squash)]
    pub format: Format,
    /// Limits on messages that are received but not yet acknowledged.
    #[syntax(block)]
    pub limit: Limit,
}

/// Limits on messages that are received but not yet acknowledged.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Limit {
    /// Maximum total size of the messages. One response of up to 10 MiB is always allowed. 0 selects the
    /// default.
    #[syntax(default = ByteSize(1 << 30))]
    pub max_outstanding_bytes: ByteSize,
    /// Maximum number of messages, capped at 8,000. 0 selects the default, and a negative value the cap.
    #[syntax(default = 1000)]
    pub max_outstanding_messages: i64,
}

/// Settings of a push endpoint.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct PushConfig {
    /// Server settings.
    #[syntax(squash)]
    pub server: ServerConfig,
    /// Time after which an unfinished request fails with status 503. 0 means no limit.
    pub push_timeout: Duration,
    /// Conversion of entries to log lines.
    #[syntax(squash)]
    pub format: Format,
}

/// Conversion of entries to log lines.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Format {
    /// Labels to add to every line after relabeling.
    pub labels: BTreeMap<String, String>,
    /// Whether to keep the entry's timestamp. Otherwise each line gets its time of arrival.
    pub use_incoming_timestamp: bool,
    /// Whether the line is the whole JSON entry even if the entry has a `textPayload`.
    pub use_full_line: bool,
}

impl Arguments {
    fn validate(&self) -> Result<(), String> {
        let format = match (&self.pull, &self.push) {
            (Some(pull), None) if pull.project_id.is_empty() || pull.subscription.is_empty() => {
                return Err("pull: project_id and subscription must not be empty".to_owned());
            }
            (Some(pull), None) => &pull.format,
            (None, Some(push)) => &push.format,
            _ => return Err("exactly one of the `pull` and `push` blocks is required".to_owned()),
        };
        crate::labels::check_argument("labels", &format.labels)
    }
}

/// The component's state.
pub struct GcpLog {
    arguments: watch::Sender<Arc<Arguments>>,
    environment: Environment,
    /// The error of the latest pull cycle, if it failed.
    pull_error: Mutex<Option<ClassifiedError>>,
    /// Each batch holds a read guard until Pub/Sub knows its outcome. A shutdown takes the write guard, which
    /// waits for these batches and admits no new ones.
    deliveries: RwLock<()>,
    pulled: IntCounterVec,
    pull_errors: IntCounterVec,
    last_pull: GaugeVec,
    pushed: IntCounter,
    push_errors: IntCounterVec,
}

impl GcpLog {
    fn current(&self) -> Arc<Arguments> {
        self.arguments.borrow().clone()
    }
}

impl Push for GcpLog {
    const NAME: &'static str = "loki.source.gcplog";
    const METRICS_PREFIX: &'static str = "loki_source_gcplog_push";
    type Arguments = Arguments;
    type Debug = DebugInfo;
    type Signal = Logs;

    fn new(arguments: &Arguments, setup: &Setup) -> Result<Self, BuildError> {
        let metrics = setup.metrics();
        let entries = "Number of entries received by the gcplog target";
        let pulled = metrics.counters("loki_source_gcplog_pull_entries_total", entries, &["project"]);
        let pull_errors = metrics.counters(
            "loki_source_gcplog_pull_parsing_errors_total",
            "Total number of parsing errors while receiving gcplog messages",
            &["project"],
        );
        let last_pull = metrics.gauges(
            "loki_source_gcplog_pull_last_success_scrape",
            "Timestamp of target's last successful poll",
            &["project", "target"],
        );
        let pushed = metrics.counter("loki_source_gcplog_push_entries_total", entries);
        let push_errors = metrics.loss_counters(
            "loki_source_gcplog_push_parsing_errors_total",
            "Number of parsing errors while receiving gcplog messages",
            &["reason"],
            AccountEntry::lost(items::MESSAGES, LossCause::Invalid),
        );
        Ok(Self {
            arguments: watch::Sender::new(Arc::new(arguments.clone())),
            environment: super::environment(setup),
            pull_error: Mutex::default(),
            deliveries: RwLock::default(),
            pulled: pulled.map_err(BuildError::new)?,
            pull_errors: pull_errors.map_err(BuildError::new)?,
            last_pull: last_pull.map_err(BuildError::new)?,
            pushed: pushed.map_err(BuildError::new)?,
            push_errors: push_errors.map_err(BuildError::new)?,
        })
    }

    fn servers(arguments: &Arguments) -> Vec<HttpServerConfig> {
        arguments.push.iter().map(|push| push.server.http.clone()).collect()
    }

    fn shutdown_timeout(arguments: &Arguments) -> Duration {
        arguments.push.as_ref().map_or(Duration::ZERO, |push| push.server.graceful_shutdown_timeout)
    }

    fn outputs(arguments: &Arguments) -> Vec<LogsReceiver> {
        arguments.forward_to.clone()
    }

    fn update(&self, arguments: &Arguments) {
        self.arguments.send_replace(Arc::new(arguments.clone()));
        *self.pull_error.lock() = None;
    }

    fn route(path: &str) -> &'static str {
        if path == push::PATH { "gcp_api_v1_push" } else { "other" }
    }

    fn handle(state: Arc<PushState<Self>>, request: Request<RequestBody>) -> BoxFuture<'static, Reply> {
        Box::pin(push::handle(state, request))
    }

    fn background(state: Arc<PushState<Self>>) -> BoxFuture<'static, Infallible> {
        let environment = state.push.environment.clone();
        Box::pin(pull::run(state, environment))
    }

    fn drain_background(state: Arc<PushState<Self>>) -> BoxFuture<'static, ()> {
        Box::pin(pull::drain(state))
    }

    fn health(&self) -> Option<PushHealth> {
        let name = pull::subscription_name(self.current().pull.as_ref()?);
        Some(match self.pull_error.lock().as_ref() {
            Some(error) => PushHealth::Unhealthy(error.kind.error(format!("{name}: {error}"))),
            None => PushHealth::Healthy(format!("pulling from {name}")),
        })
    }

    fn debug(&self, listening_on: String) -> DebugInfo {
        let strategy = if self.current().pull.is_some() { "pull" } else { "push" };
        DebugInfo { strategy: strategy.to_owned(), listening_on }
    }
}

/// The component's debug information.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct DebugInfo {
    strategy: String,
    listening_on: String,
}

#[cfg(test)]
mod tests;
