//! The administrator's settings, which take precedence over those of monitors.
//!
//! They follow the Operator's `pkg/prometheus/promcfg.go` and `pkg/namespacelabeler` (version 0.93).

use std::time::Duration;

use model::relabel::Config;
use syntax::{Block, ByteSize};

use super::job::JobSource;
use super::rules::{sanitized, set_literal};
use crate::scrape;

/// Settings that monitors cannot override, like those of a `Prometheus` resource. Alloy does not have this
/// block.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Enforcement::check")]
pub struct Enforcement {
    /// Label that is set to the monitor's namespace on all targets and series, after the monitor's own rules,
    /// like `enforcedNamespaceLabel`.
    pub namespace_label: String,
    /// Upper bound of a monitor's `sampleLimit`, like `enforcedSampleLimit`. 0 means no bound.
    pub sample_limit: u64,
    /// Upper bound of a monitor's `targetLimit`, like `enforcedTargetLimit`. 0 means no bound.
    pub target_limit: u64,
    /// Upper bound of a monitor's `labelLimit`, like `enforcedLabelLimit`. 0 means no bound.
    pub label_limit: u64,
    /// Upper bound of a monitor's `labelNameLengthLimit`, like `enforcedLabelNameLengthLimit`. 0 means no
    /// bound.
    pub label_name_length_limit: u64,
    /// Upper bound of a monitor's `labelValueLengthLimit`, like `enforcedLabelValueLengthLimit`. 0 means no
    /// bound.
    pub label_value_length_limit: u64,
    /// Upper bound of a monitor's `bodySizeLimit`, like `enforcedBodySizeLimit`. 0 means no bound.
    pub body_size_limit: ByteSize,
    /// Whether to ignore `honorLabels`, so that the labels of a page never replace those of its target.
    pub override_honor_labels: bool,
    /// Whether to ignore the timestamps of pages, regardless of `honorTimestamps`.
    pub override_honor_timestamps: bool,
    /// Whether PodMonitors, ServiceMonitors and Probes select objects only in their own namespace, regardless
    /// of `namespaceSelector`.
    pub ignore_namespace_selectors: bool,
    /// Shorter intervals are raised to this one, including those that a rule sets in `__scrape_interval__`.
    pub min_scrape_interval: Duration,
    /// Trusted monitors, to which only the limits and `min_scrape_interval` apply.
    #[syntax(block)]
    pub exclude: Vec<TrustedMonitors>,
}

/// Trusted monitors, to which only the limits and `min_scrape_interval` apply.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct TrustedMonitors {
    /// Namespace of the monitors.
    #[syntax(required)]
    pub namespace: String,
    /// Name of one monitor. If empty, all monitors in the namespace are excluded.
    pub name: String,
}

impl Enforcement {
    fn check(&self) -> Result<(), String> {
        let label = &self.namespace_label;
        if *label != sanitized(label)
            || label.starts_with("__")
            || label.starts_with(|c: char| c.is_ascii_digit())
        {
            return Err(format!(
                "namespace_label {label:?} is not a valid target label; use a name such as \"namespace\""
            ));
        }
        if self.exclude.iter().any(|monitors| monitors.namespace.is_empty()) {
            return Err("exclude: namespace must not be empty".to_owned());
        }
        Ok(())
    }

    /// Applies the settings to a job of a monitor. Returns the rule that must be the last one for its targets
    /// and for its series.
    pub(super) fn apply(
        &self,
        (namespace, name): (&str, &str),
        arguments: &mut scrape::Arguments,
        source: &mut JobSource,
    ) -> Option<Config> {
        for (limit, bound) in [
            (&mut arguments.sample_limit, self.sample_limit),
            (&mut arguments.target_limit, self.target_limit),
            (&mut arguments.label_limit, self.label_limit),
            (&mut arguments.label_name_length_limit, self.label_name_length_limit),
            (&mut arguments.label_value_length_limit, self.label_value_length_limit),
            (&mut arguments.body_size_limit.0, self.body_size_limit.0),
        ] {
            *limit = [*limit, bound].into_iter().filter(|limit| *limit > 0).min().unwrap_or(0);
        }

        let is_listed = |trusted: &TrustedMonitors| {
            trusted.namespace == namespace && (trusted.name.is_empty() || trusted.name == name)
        };
        if self.exclude.iter().any(is_listed) {
            return None;
        }

        arguments.honor_labels &= !self.override_honor_labels;
        arguments.honor_timestamps &= !self.override_honor_timestamps;
        if self.ignore_namespace_selectors
            && let JobSource::Objects(selection) = source
        {
            selection.namespaces = vec![namespace.to_owned()];
        }
        (!self.namespace_label.is_empty()).then(|| set_literal(&self.namespace_label, namespace))
    }
}
