//! `loki.source.api`: receives logs through Loki's push API or as plain text. [`Push`] provides the server,
//! and `request` decodes the bodies.

mod handler;
mod json;
mod request;
mod skipped;

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use component::{BuildError, RelabelRules, Setup};
use futures_util::future::BoxFuture;
use http::Request;
use model::Labels;
use model::logs::Logs;
use net::server::{HttpServerConfig, Reply, RequestBody, ServerConfig};
use parking_lot::Mutex;
use prometheus::{IntCounter, IntCounterVec};
use push_source::{Push, PushState};
use self_metrics::{AccountEntry, LossCause, items};
use stages::Warning;
use syntax::{Block, ByteSize};

use crate::LogsReceiver;

#[doc(hidden)]
pub use request::fuzz;

/// The memory budget for all request bodies together (see `endpoints`).
const MAX_BYTES: usize = 128 << 20;
/// The default of `max_send_message_size`.
const DEFAULT_MAX_MESSAGE_BYTES: u64 = 100 << 20;

/// Receives log lines through Loki's push API at `/loki/api/v1/push`, or as plain text at `/loki/api/v1/raw`.
/// Serves a readiness check at `/ready`.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// Server settings.
    #[syntax(squash)]
    pub server: ServerConfig,
    /// Receivers to forward log lines to.
    #[syntax(required)]
    pub forward_to: Vec<LogsReceiver>,
    /// Labels to add to every line. An empty value removes the pushed label of that name.
    pub labels: BTreeMap<String, String>,
    /// Relabeling rules for received lines, such as the `rules` export of `loki.relabel`.
    pub relabel_rules: Option<RelabelRules>,
    /// Whether to keep the sender's timestamp. Otherwise each line gets its time of arrival.
    pub use_incoming_timestamp: bool,
    /// Maximum request size, before and after decompression. Values above 128 MiB are capped.
    #[syntax(default = ByteSize(DEFAULT_MAX_MESSAGE_BYTES))]
    pub max_send_message_size: ByteSize,
}

impl Arguments {
    fn validate(&self) -> Result<(), String> {
        crate::labels::check_argument("labels", &self.labels)
    }
}

/// The component's state.
pub struct Api {
    options: ArcSwap<Options>,
    written: IntCounter,
    rejected: IntCounterVec,
    /// Increments `rejected` and logs, for each reason that has occurred.
    rejections: Mutex<HashMap<&'static str, Warning>>,
    /// Counts the invalid entries of requests, by cause.
    skipped: IntCounterVec,
    /// Counts lines dropped because they have no labels.
    unlabeled: IntCounter,
}

/// The arguments that apply to each request.
struct Options {
    labels: Labels,
    /// The names in `labels` with an empty value, which remove pushed labels.
    removed_labels: Vec<String>,
    rules: Option<RelabelRules>,
    use_incoming_timestamp: bool,
    max_bytes: usize,
}

impl From<&Arguments> for Options {
    fn from(arguments: &Arguments) -> Self {
        Self {
            labels: arguments.labels.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect(),
            removed_labels: arguments
                .labels
                .iter()
                .filter(|(_, value)| value.is_empty())
                .map(|(name, _)| name.clone())
                .collect(),
            rules: arguments.relabel_rules.clone(),
            use_incoming_timestamp: arguments.use_incoming_timestamp,
            // 0 selects the default, and `alloy convert` writes it (`loki/source/api/routes.go`).
            max_bytes: match usize::try_from(arguments.max_send_message_size.0) {
                Ok(0) => DEFAULT_MAX_MESSAGE_BYTES as usize,
                max => max.map_or(MAX_BYTES, |max| max.min(MAX_BYTES)),
            },
        }
    }
}

impl Push for Api {
    const NAME: &'static str = "loki.source.api";
    const METRICS_PREFIX: &'static str = "loki_source_api";
    type Arguments = Arguments;
    type Debug = DebugInfo;
    type Signal = Logs;

    fn new(arguments: &Arguments, setup: &Setup) -> Result<Self, BuildError> {
        let metrics = setup.metrics();
        let written = metrics.counter("loki_source_api_entries_written", "Total number of entries written.");
        let rejected = metrics.counters(
            "collector_source_api_rejected_requests_total",
            "Requests that were fully or partly rejected, by reason.",
            &["reason"],
        );
        let unlabeled = metrics.loss_counter(
            "collector_source_api_unlabelled_entries_total",
            "Lines dropped because they had no labels after relabeling, which Loki requires.",
            AccountEntry::lost(items::LOG_ENTRIES, LossCause::Invalid),
        );
        let skipped = metrics.loss_counters(
            "collector_source_api_invalid_entries_total",
            "Entries that were skipped because they or their stream are invalid, by reason.",
            &["reason"],
            AccountEntry::lost(items::LOG_ENTRIES, LossCause::Invalid),
        );
        Ok(Self {
            skipped: skipped.map_err(BuildError::new)?,
            unlabeled: unlabeled.map_err(BuildError::new)?,
            options: ArcSwap::from_pointee(arguments.into()),
            written: written.map_err(BuildError::new)?,
            rejected: rejected.map_err(BuildError::new)?,
            rejections: Mutex::default(),
        })
    }

    fn servers(arguments: &Arguments) -> Vec<HttpServerConfig> {
        vec![arguments.server.http.clone()]
    }

    fn shutdown_timeout(arguments: &Arguments) -> Duration {
        arguments.server.graceful_shutdown_timeout
    }

    fn outputs(arguments: &Arguments) -> Vec<LogsReceiver> {
        arguments.forward_to.clone()
    }

    fn update(&self, arguments: &Arguments) {
        self.options.store(Arc::new(arguments.into()));
    }

    fn route(path: &str) -> &'static str {
        handler::Route::from_path(path).map_or("other", handler::Route::name)
    }

    fn handle(state: Arc<PushState<Self>>, request: Request<RequestBody>) -> BoxFuture<'static, Reply> {
        Box::pin(handler::handle(state, request))
    }

    fn debug(&self, listening_on: String) -> DebugInfo {
        DebugInfo { listening_on }
    }
}

/// The component's debug information.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct DebugInfo {
    listening_on: String,
}

#[cfg(test)]
mod tests;
