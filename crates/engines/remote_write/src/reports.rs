//! Rate-limited logs and counters for the events that are specific to remote write.

use std::time::Duration;

use delivery::{Endpoint, LogRateLimiter};
use parking_lot::Mutex;
use tokio::time::Instant;
use tracing::field::Empty;
use tracing::{Span, info, warn};

use crate::batch::QueuedBatch;
use crate::encode::Tally;
use crate::metrics::EndpointMetrics;
use crate::negotiation::Encoding;

/// The interval at which persistent failures are logged.
const LOG_INTERVAL: Duration = Duration::from_secs(60);
/// Losses that reflect a setting, not an incident, are logged this often.
const ADVICE_LOG_INTERVAL: Duration = Duration::from_secs(3600);

/// Reports the events of one endpoint.
pub(crate) struct Reporter {
    name: Box<str>,
    url: Box<str>,
    pub metrics: EndpointMetrics,
    /// The component's span, because samples arrive in the tasks of other components.
    parent: Span,
    metadata_log: Mutex<LogRateLimiter>,
    disabled_log: Mutex<LogRateLimiter>,
    unsupported_log: Mutex<LogRateLimiter>,
    tenant_log: Mutex<LogRateLimiter>,
    rollback_log: Mutex<LogRateLimiter>,
}

/// What happens to a metadata request that failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AfterFailure {
    Retry,
    Drop,
}

impl Reporter {
    pub fn new(endpoint: &Endpoint<QueuedBatch>, metrics: EndpointMetrics) -> Self {
        let [metadata_log, disabled_log, unsupported_log, tenant_log] = [(); 4].map(|()| Mutex::default());
        Self {
            name: endpoint.name.clone(),
            url: endpoint.url.clone(),
            metrics,
            parent: Span::current(),
            metadata_log,
            disabled_log,
            unsupported_log,
            tenant_log,
            rollback_log: Mutex::default(),
        }
    }

    /// Creates the span of a request, with the name and attributes that Prometheus uses.
    pub fn span(&self, sent: Tally, bytes: usize, retries: u32) -> Span {
        tracing::info_span!(
            target: "trace",
            "Remote Send Batch",
            otel.kind = "client",
            request_size = bytes,
            samples = sent.samples,
            exemplars = Some(sent.exemplars).filter(|count| *count > 0),
            histograms = Some(sent.histograms).filter(|count| *count > 0),
            "try" = retries,
            remote_name = &*self.name,
            remote_url = &*self.url,
            error = Empty
        )
    }

    /// Reports that the receiver did not understand a request. `abandoned`: its encoding, the first time.
    pub fn report_fallback(&self, abandoned: Option<Encoding>, message: &str) {
        self.metrics.fallbacks.inc();
        if let Some(encoding) = abandoned {
            warn!(
                remote_name = &*self.name,
                url = &*self.url,
                response = message,
                encoding = %encoding,
                "the backend does not support this encoding; falling back, and retrying it in an hour"
            );
        }
    }

    /// Reports native histograms that the endpoint or its receiver does not accept.
    pub fn report_disabled_histograms(&self, histograms: usize, advice: &str) {
        self.metrics.disabled_histograms.inc_by(histograms as u64);
        if self.disabled_log.lock().check(Instant::now(), ADVICE_LOG_INTERVAL).is_some() {
            warn!(
                parent: &self.parent,
                remote_name = &*self.name,
                url = &*self.url,
                dropped_total = self.metrics.disabled_histograms.get(),
                "dropping native histograms; {advice}"
            );
        }
    }

    /// Reports that histograms with custom buckets were left out of a request.
    pub fn report_unsupported_histograms(&self) {
        if self.unsupported_log.lock().check(Instant::now(), ADVICE_LOG_INTERVAL).is_some() {
            warn!(
                parent: &self.parent,
                remote_name = &*self.name,
                url = &*self.url,
                dropped_total = self.metrics.unsupported_histograms.get(),
                "dropping histograms with custom buckets; they require remote write 2.0 (protobuf_message)"
            );
        }
    }

    /// Reports samples that went to the default tenant although their series name another.
    pub fn report_tenant_fallbacks(&self, samples: usize) {
        self.metrics.tenant_fallbacks.inc_by(samples as u64);
        if self.tenant_log.lock().check(Instant::now(), LOG_INTERVAL).is_some() {
            warn!(
                parent: &self.parent,
                remote_name = &*self.name,
                url = &*self.url,
                samples_total = self.metrics.tenant_fallbacks.get(),
                "sending samples to the default tenant; raise max_tenants, or fix tenant label values that \
                 are not valid header text"
            );
        }
    }

    /// Recommends 2.0 after a 1.0 request with several samples was given up for the time of some of them.
    pub fn report_rollback(&self) {
        if self.rollback_log.lock().check(Instant::now(), ADVICE_LOG_INTERVAL).is_some() {
            warn!(
                parent: &self.parent,
                remote_name = &*self.name,
                url = &*self.url,
                "valid samples may have been rejected together with invalid ones; Prometheus 3 stores them \
                 with remote write 2.0 (protobuf_message)"
            );
        }
    }

    /// Logs a failed metadata request.
    pub fn report_metadata_failure(&self, message: &str, next: AfterFailure) {
        if let Some(suppressed) = self.metadata_log.lock().check(Instant::now(), LOG_INTERVAL) {
            warn!(
                remote_name = &*self.name,
                url = &*self.url,
                error = message,
                will_retry = next == AfterFailure::Retry,
                suppressed,
                "failed to send metadata"
            );
        }
    }

    /// Logs that the receiver now supports a different encoding.
    pub fn report_encoding_change(&self, encoding: Encoding) {
        info!(remote_name = &*self.name, url = &*self.url, encoding = %encoding, "the backend now supports this encoding");
    }
}
