//! A job's configuration and the values derived from it, shared by all of its targets.

use std::sync::Arc;

use http::HeaderMap;

use crate::engine::metrics::{JobMetrics, Metrics};
use crate::fetch::{BodyLimit, FailureLog, FetchOptions, ScrapeError, Transport, shared_headers};
use crate::settings::{Config, ConfigError, Rules};
use crate::target::Target;

pub(super) struct Job {
    pub(super) config: Config,
    pub(super) transport: Arc<dyn Transport>,
    pub(super) headers: Arc<HeaderMap>,
    pub(super) rules: Arc<Rules>,
    pub(super) failure_log: Option<Arc<FailureLog>>,
    pub(super) metrics: JobMetrics,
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

        let metrics = metrics.job(&config.job_name);
        metrics.set_target_limit(config.target_limit);

        Ok(Self { config, transport, headers, rules, failure_log, metrics })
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
}
