//! `prometheus.receive_http`: receives metrics through remote write. [`Push`] provides the server, and
//! `decoder` decodes the requests.

mod arguments;
pub mod decoder;
mod deduplication;
mod handler;
mod metrics;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::{Duration, Instant};

use arc_swap::ArcSwap;
use component::{BuildError, MetricsReceiver, Setup, UnstableFeature};
use futures_util::future::BoxFuture;
use http::Request;
use model::flow::Samples;
use net::server::{HttpServerConfig, Reply, RequestBody};
use push_source::{Push, PushState};
use syntax::Block;

pub use arguments::Arguments;
use decoder::{RequestDecoder, Version};
use deduplication::RequestCache;
use metrics::{DecoderMetrics, Metrics};
use self_metrics::{AccountEntry, LossCause, items};

/// The component's state.
pub struct ReceiveHttp {
    decoder: Arc<ArcSwap<RequestDecoder>>,
    /// Whether each protocol version is accepted.
    accepted_versions: ArcSwap<[bool; 2]>,
    metrics: Metrics,
    request_cache: RequestCache,
    /// When rejected series were last logged, in milliseconds since the epoch.
    last_logged_ms: AtomicU64,
}

impl Push for ReceiveHttp {
    const NAME: &'static str = "prometheus.receive_http";
    const METRICS_PREFIX: &'static str = "prometheus_receive_http";
    /// Every receiver must accept the data, because the sender does not retry after a successful response.
    const REQUIRES_CAPACITY_IN_ALL: bool = true;
    type Arguments = Arguments;
    type Debug = DebugInfo;
    type Signal = Samples;

    fn unstable_features(arguments: &Arguments) -> Vec<UnstableFeature> {
        arguments.unstable_features()
    }

    fn new(arguments: &Arguments, setup: &Setup) -> Result<Self, BuildError> {
        let decoder = Arc::new(ArcSwap::from_pointee(RequestDecoder::new(arguments.options())));
        let metrics = Metrics::register(setup.registry()).map_err(BuildError::new)?;
        let account = setup.metrics().account();
        account.track(AccountEntry::lost(items::SAMPLES, LossCause::Invalid), &metrics.rejected_samples);
        account.track(AccountEntry::lost(items::EXEMPLARS, LossCause::Invalid), &metrics.dropped_exemplars);
        let decoder_metrics = DecoderMetrics::new(decoder.clone()).map_err(BuildError::new)?;
        setup.registry().register(Box::new(decoder_metrics)).map_err(BuildError::new)?;
        let accepted_versions = ArcSwap::from_pointee(accepted_versions(arguments));
        let request_cache = RequestCache::new();
        Ok(Self { decoder, accepted_versions, metrics, request_cache, last_logged_ms: AtomicU64::new(0) })
    }

    fn servers(arguments: &Arguments) -> Vec<HttpServerConfig> {
        vec![arguments.server.http.clone()]
    }

    fn shutdown_timeout(arguments: &Arguments) -> Duration {
        arguments.server.graceful_shutdown_timeout
    }

    fn outputs(arguments: &Arguments) -> Vec<MetricsReceiver> {
        arguments.forward_to.clone()
    }

    fn update(&self, arguments: &Arguments) {
        if self.decoder.load().options() != arguments.options() {
            self.decoder.store(Arc::new(RequestDecoder::new(arguments.options())));
        }
        self.accepted_versions.store(Arc::new(accepted_versions(arguments)));
    }

    fn route(path: &str) -> &'static str {
        if path == handler::PATH { handler::ROUTE } else { "other" }
    }

    fn handle(server: Arc<PushState<Self>>, request: Request<RequestBody>) -> BoxFuture<'static, Reply> {
        Box::pin(handler::handle(server, request))
    }

    /// Evicts idle series from the decoder's cache.
    fn tick(&self) {
        self.decoder.load().sweep(Instant::now());
    }

    fn debug(&self, listening_on: String) -> DebugInfo {
        let known_series_bytes = self.decoder.load().stats().bytes;
        DebugInfo { listening_on, known_series_bytes }
    }
}

fn accepted_versions(arguments: &Arguments) -> [bool; 2] {
    [Version::V1, Version::V2].map(|version| arguments.accepts(version))
}

/// The component's debug information.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct DebugInfo {
    listening_on: String,
    known_series_bytes: usize,
}
