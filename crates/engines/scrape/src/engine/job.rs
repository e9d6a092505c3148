//! A job's configuration and the values derived from it, shared by all of its targets.

use std::sync::Arc;
use std::time::Duration;

use http::HeaderMap;

use crate::config::{Config, ConfigError};
use crate::engine::SyncResult;
use crate::failures::FailureLog;
use crate::fetch::{BodyLimit, FetchOptions, ScrapeError, Transport, shared_headers};
use crate::metrics::Metrics;
use crate::series::Rules;
use crate::target::Target;

pub(super) struct Job {
    pub(super) config: Config,
    pub(super) transport: Arc<dyn Transport>,
    pub(super) headers: Arc<HeaderMap>,
    pub(super) rules: Arc<Rules>,
    pub(super) failure_log: Option<Arc<FailureLog>>,
}

impl Job {
    /// Creates a job that replaces the previous one, if given.
    ///
    /// # Errors
    /// Returns [`ConfigError`] if the configuration is invalid.
    pub(super) fn new(
        config: Config,
        transport: Arc<dyn Transport>,
        previous: Option<&Self>,
        metrics: &Metrics,
    ) -> Result<Self, ConfigError> {
        config.check()?;

        let headers = Arc::new(shared_headers(&config));
        let rules = Arc::new(config.rules.clone());

        let current_log = previous.and_then(|previous| previous.failure_log.as_ref());
        let failure_log = FailureLog::open_or_reuse(
            config.failure_log.as_deref(),
            current_log,
            &metrics.failure_log_lines_lost,
        );
        let failure_log = failure_log.map_err(|error| ConfigError::FailureLog {
            path: config.failure_log.clone().unwrap_or_default(),
            error: error.into(),
        })?;

        Ok(Self { config, transport, headers, rules, failure_log })
    }

    /// Returns the limits for the scrapes of a target.
    pub(super) fn fetch_options(&self, target: &Target) -> FetchOptions {
        FetchOptions {
            timeout: target.timeout,
            limit: BodyLimit::new(self.config.body_size_limit, self.config.max_body_size),
            fallback: self.config.fallback_protocol,
            max_memory: usize::try_from(self.config.max_body_size).unwrap_or(usize::MAX),
        }
    }

    /// The error of all scrapes if this node scrapes too many targets.
    pub(super) fn target_limit_error(&self, targets: usize) -> Option<ScrapeError> {
        let limit = self.config.target_limit;
        (limit > 0 && targets > limit).then_some(ScrapeError::TargetLimit { targets, limit })
    }

    pub(super) fn report_target_limit(&self, metrics: &Metrics) {
        metrics.target_limit.with_label_values(&[&self.config.job_name]).set(self.config.target_limit as f64);
    }
}

impl Metrics {
    /// Creates the series of a job that has no targets, and therefore no engine.
    pub fn report_idle_job(&self, name: &str, target_limit: usize) {
        self.target_limit.with_label_values(&[name]).set(target_limit as f64);
        self.record_sync(name, &SyncResult::default(), Duration::ZERO);
    }

    pub(super) fn record_sync(&self, name: &str, sync_result: &SyncResult, elapsed: Duration) {
        let job: &[&str] = &[name];
        self.syncs.with_label_values(job).inc();
        self.sync_failed.with_label_values(job).inc_by(sync_result.invalid as f64);
        self.discovered.with_label_values(job).set(sync_result.targets as f64);

        // The scheduler sets this gauge later. The series must exist as soon as the job does.
        self.targets.with_label_values(job);
        self.sync_length.observe(name, elapsed.as_secs_f64());
        self.sync_length_histogram.with_label_values(job).observe(elapsed.as_secs_f64());
    }
}
