//! The configuration of a scrape job as evaluated values, independent of the configuration language.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use net::ClassifiedError;

use super::protocol::{Escaping, ScrapeProtocol};
use super::rules::Rules;
use crate::identity::{KeyLabels, KeyScopes};

/// The default of `--scrape.max-body-size`, the limit of a decoded body: 256 MiB.
pub const DEFAULT_MAX_BODY_SIZE: u64 = 256 << 20;

/// A scrape job. The defaults are Alloy's, except for the job's name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Config {
    /// The default `job` label of targets, and the `scrape_job` label of the engine's metrics.
    pub job_name: String,
    /// Whether targets without a `job` label stay without one, because earlier relabeling removed it.
    pub job_labels_are_final: bool,
    /// The scrape interval. A target can override it with `__scrape_interval__`.
    pub scrape_interval: Duration,
    /// The timeout of a whole scrape. A target can override it with `__scrape_timeout__`.
    pub scrape_timeout: Duration,
    /// The path of targets without `__metrics_path__`.
    pub metrics_path: String,
    /// The scheme of targets without `__scheme__`.
    pub scheme: String,
    /// Query parameters; `__param_<name>` of a target replaces the first value.
    pub params: BTreeMap<String, Vec<String>>,
    /// The rules for ingesting series.
    pub rules: Rules,
    /// With more targets than this, all scrapes fail. 0 is no limit.
    pub target_limit: usize,
    /// A decoded body of this many bytes or more fails the scrape. 0 is no limit.
    pub body_size_limit: u64,
    /// The same for every job of the process.
    pub max_body_size: u64,
    /// Whether to request gzip compression.
    pub enable_compression: bool,
    /// The formats to request, in order of preference.
    pub scrape_protocols: Vec<ScrapeProtocol>,
    /// The format for responses with a missing or unknown content type. Without it, such scrapes fail.
    pub fallback_protocol: Option<ScrapeProtocol>,
    /// The escaping scheme requested for names that are invalid under the legacy rules.
    pub escaping: Escaping,
    /// Report `scrape_timeout_seconds`, `scrape_sample_limit` and `scrape_body_size_bytes` too.
    pub extra_metrics: bool,
    /// Whether a target that is down has the series `scrape_failure_reason`.
    pub report_failure_reason: bool,
    /// The file that logs the scrapes that failed to retrieve a body.
    pub failure_log: Option<PathBuf>,
    /// Which targets this node scrapes.
    pub ownership: Ownership,
    /// The labels from which target keys are computed.
    pub key_labels: KeyLabels,
    /// Which nodes share each target. Without it, all have [`KeyScope::Cluster`](crate::KeyScope::Cluster).
    pub key_scopes: Option<Arc<dyn KeyScopes>>,
    /// A label added to all series in addition to the target's labels. It distinguishes the replicas of a
    /// job.
    pub replica: Option<(String, String)>,
    /// The rank of the replica, from 0, which batches carry in their slot.
    pub replica_rank: u32,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            job_name: String::new(),
            job_labels_are_final: false,
            scrape_interval: Duration::from_secs(60),
            scrape_timeout: Duration::from_secs(10),
            metrics_path: "/metrics".to_owned(),
            scheme: "http".to_owned(),
            params: BTreeMap::new(),
            rules: Rules::default(),
            target_limit: 0,
            body_size_limit: 0,
            max_body_size: DEFAULT_MAX_BODY_SIZE,
            enable_compression: true,
            scrape_protocols: ScrapeProtocol::DEFAULT.to_vec(),
            fallback_protocol: Some(ScrapeProtocol::PrometheusText0_0_4),
            escaping: Escaping::Underscores,
            extra_metrics: false,
            report_failure_reason: false,
            failure_log: None,
            ownership: Ownership::All,
            key_labels: KeyLabels::default(),
            key_scopes: None,
            replica: None,
            replica_rank: 0,
        }
    }
}

/// Which targets of the set this node scrapes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Ownership {
    /// All of them.
    #[default]
    All,
    /// The targets assigned with [`Engine::own`](crate::Engine::own), and those that only this node can scrape.
    Assigned,
}

/// An invalid scrape job configuration.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ConfigError {
    /// An interval or timeout of less than a millisecond.
    #[error("{0} must be at least 1ms")]
    TooShort(&'static str),
    /// A timeout longer than the interval.
    #[error("scrape_timeout ({timeout:?}) greater than scrape_interval ({interval:?})")]
    Timeout {
        /// The timeout.
        timeout: Duration,
        /// The interval.
        interval: Duration,
    },
    /// The failure log cannot be opened.
    #[error("cannot write scrape_failure_log_file {path:?}: {error}")]
    FailureLog {
        /// The file.
        path: PathBuf,
        /// The underlying error.
        error: ClassifiedError,
    },
    /// A job without a name.
    #[error("job_name must not be empty")]
    JobName,
    /// The maximum body size is zero.
    #[error("--scrape.max-body-size must be at least 1 byte")]
    MaxBodySize,
}

impl From<ConfigError> for ClassifiedError {
    fn from(error: ConfigError) -> Self {
        match &error {
            ConfigError::FailureLog { error: cause, .. } => cause.kind.error(error.to_string()),
            _ => error.to_string().into(),
        }
    }
}

impl Config {
    /// Validates the configuration.
    ///
    /// # Errors
    /// Returns a [`ConfigError`] that names the invalid argument.
    pub fn check(&self) -> Result<(), ConfigError> {
        if self.job_name.is_empty() {
            return Err(ConfigError::JobName);
        }

        let durations = [("scrape_interval", self.scrape_interval), ("scrape_timeout", self.scrape_timeout)];
        for (name, value) in durations {
            if value < Duration::from_millis(1) {
                return Err(ConfigError::TooShort(name));
            }
        }

        if self.scrape_timeout > self.scrape_interval {
            return Err(ConfigError::Timeout {
                timeout: self.scrape_timeout,
                interval: self.scrape_interval,
            });
        }

        if self.max_body_size == 0 {
            return Err(ConfigError::MaxBodySize);
        }
        Ok(())
    }

    /// Returns whether the series state remains valid when the configuration changes from `self` to `other`,
    /// like `reusableCache` in Prometheus. The HTTP client is not compared.
    #[must_use]
    pub fn preserves_series_state(&self, other: &Self) -> bool {
        self.series_settings() == other.series_settings()
    }

    /// Returns a copy in which the settings that do not affect the series state have fixed values.
    fn series_settings(&self) -> Self {
        Self {
            scrape_interval: Duration::ZERO,
            scrape_timeout: Duration::ZERO,
            rules: Rules { sample_limit: 0, ..self.rules.clone() },
            report_failure_reason: false,
            failure_log: None,
            ownership: Ownership::All,
            key_labels: KeyLabels::default(),
            key_scopes: None,
            ..self.clone()
        }
    }
}

/// The process-wide scrape limits, provided to components as a service.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ScrapeLimits {
    /// The maximum size of a decoded body in bytes, from `--scrape.max-body-size`.
    pub max_body_size: u64,
}

impl Default for ScrapeLimits {
    fn default() -> Self {
        Self { max_body_size: DEFAULT_MAX_BODY_SIZE }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config() -> Config {
        Config { job_name: "j".to_owned(), ..Config::default() }
    }

    #[test]
    fn defaults_are_valid() {
        assert_eq!(config().check(), Ok(()));
    }

    #[test]
    fn errors_name_the_invalid_argument() {
        type Change = fn(&mut Config);
        let cases: [(Change, &str); 5] = [
            (|c| c.job_name.clear(), "job_name must not be empty"),
            (|c| c.scrape_interval = Duration::ZERO, "scrape_interval must be at least 1ms"),
            (|c| c.scrape_timeout = Duration::from_micros(1), "scrape_timeout must be at least 1ms"),
            (
                |c| c.scrape_timeout = Duration::from_secs(61),
                "scrape_timeout (61s) greater than scrape_interval (60s)",
            ),
            (|c| c.max_body_size = 0, "--scrape.max-body-size must be at least 1 byte"),
        ];
        for (change, text) in cases {
            let mut config = config();
            change(&mut config);
            let error = config.check().unwrap_err().to_string();
            assert!(error.starts_with(text), "{error}");
        }
    }

    #[test]
    fn series_state_survives_only_compatible_changes() {
        let changed = |change: fn(&mut Config)| {
            let mut other = config();
            change(&mut other);
            config().preserves_series_state(&other)
        };
        assert!(changed(|c| c.scrape_interval = Duration::from_secs(5)));
        assert!(changed(|c| c.rules.sample_limit = 5));
        assert!(changed(|c| c.key_labels.included.push("shard".to_owned())));
        assert!(!changed(|c| c.rules.honor_labels = true));
        assert!(!changed(|c| c.job_name.push('x')));
    }
}
