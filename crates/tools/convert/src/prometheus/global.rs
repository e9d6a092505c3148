//! Applies the `global` settings to a job, as `ScrapeConfig.Validate` does in
//! <https://github.com/prometheus/prometheus/blob/main/config/config.go>.

use std::time::Duration;

use crate::yaml::{Node, Section, Value};

const INTERVAL: &str = "scrape_interval";
const TIMEOUT: &str = "scrape_timeout";
const VALIDATION: &str = "metric_name_validation_scheme";
const ESCAPING: &str = "metric_name_escaping_scheme";
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(10);

/// The inherited settings for which zero or an empty string means "not set".
const ZERO_IS_UNSET: [&str; 11] = [
    INTERVAL,
    TIMEOUT,
    VALIDATION,
    ESCAPING,
    "scrape_failure_log_file",
    "body_size_limit",
    "sample_limit",
    "target_limit",
    "label_limit",
    "label_name_length_limit",
    "label_value_length_limit",
];
const OTHER_INHERITED_KEYS: [&str; 5] = [
    "scrape_protocols",
    "scrape_native_histograms",
    "always_scrape_classic_histograms",
    "convert_classic_histograms_to_nhcb",
    "extra_scrape_metrics",
];

/// The settings that jobs inherit.
pub(super) struct Defaults(Section);

impl Defaults {
    /// Removes the inherited settings from the `global` section.
    pub(super) fn take(global: &mut Section) -> Self {
        let mut defaults = global.take_all(&[&ZERO_IS_UNSET[..], &OTHER_INHERITED_KEYS].concat());
        remove_unset(&mut defaults);

        if !defaults.has(TIMEOUT) {
            cap_timeout(&mut defaults);
        }
        Self(defaults)
    }

    /// Adds the settings that a job lacks.
    pub(super) fn apply(&self, job: &mut Section) {
        remove_unset(job);
        let has_timeout = job.has(TIMEOUT);

        // A job's own validation scheme also determines its default escaping.
        let mut defaults = self.0.clone();
        if job.has(VALIDATION) {
            drop(defaults.take(ESCAPING));
        }
        job.inherit(defaults);

        if !has_timeout {
            cap_timeout(job);
        }
    }
}

fn remove_unset(section: &mut Section) {
    section
        .0
        .retain(|(key, node)| !(node.is_null() || ZERO_IS_UNSET.contains(&key.as_str()) && is_zero(node)));
}

fn is_zero(node: &Node) -> bool {
    let Value::Scalar(text, _) = &node.value else { return false };

    text.is_empty() || text.trim_end_matches(char::is_alphabetic) == "0"
}

/// Caps an inherited or default timeout at the interval.
fn cap_timeout(section: &mut Section) {
    let duration = |key| model::duration::parse(section.text(key)?);
    let Some(interval) = duration(INTERVAL) else { return };

    if duration(TIMEOUT).unwrap_or(DEFAULT_TIMEOUT) > interval {
        drop(section.take(TIMEOUT));
        section.put(TIMEOUT, Value::text(syntax::format_duration(interval)));
    }
}
