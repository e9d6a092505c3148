//! The arguments of `otelcol.receiver.file_stats`.

use std::time::Duration;

use regex::Regex;
use syntax::Block;

use super::Scanner;
use crate::Output;
use crate::output::DebugMetrics;
use crate::processor::select::pattern;
use crate::receiver::polling::check_interval;

/// Collects the sizes and times of the files and directories that match a pattern.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// Glob pattern of the files and directories. `**` matches any number of directories.
    #[syntax(required)]
    pub include: String,
    /// Interval between collections.
    #[syntax(default = Duration::from_secs(60))]
    pub collection_interval: Duration,
    /// Delay before the first collection.
    #[syntax(default = Duration::from_secs(1))]
    pub initial_delay: Duration,
    /// Timeout of a collection. 0 means no timeout.
    pub timeout: Duration,
    /// Selects the metrics to collect.
    #[syntax(block)]
    pub metrics: Metrics,
    /// Selects the resource attributes, and filters files by them.
    #[syntax(block)]
    pub resource_attributes: ResourceAttributes,
    /// The components that receive the metrics.
    #[syntax(block, required)]
    pub output: Output,
    /// Has no effect: the component's own metrics have no high-cardinality labels.
    #[syntax(block, ignored)]
    pub debug_metrics: DebugMetrics,
}

impl Arguments {
    fn validate(&self) -> Result<(), String> {
        if self.include.is_empty() {
            return Err("include must not be empty".to_owned());
        }
        check_interval(self.collection_interval)?;
        Scanner::new(self).map(drop)
    }
}

/// Selects the metrics to collect.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Metrics {
    /// The time of the last access. Disabled by default.
    #[syntax(block, name = "file.atime")]
    pub atime: MetricSwitch,
    /// The number of matching files and directories. Disabled by default.
    #[syntax(block, name = "file.count")]
    pub count: MetricSwitch,
    /// The time of the last change to the content or metadata. Disabled by default.
    #[syntax(block, name = "file.ctime")]
    pub ctime: MetricSwitch,
    /// The time of the last change to the content. Enabled by default.
    #[syntax(block, name = "file.mtime")]
    pub mtime: MetricSwitch,
    /// The size in bytes. Enabled by default.
    #[syntax(block, name = "file.size")]
    pub size: MetricSwitch,
}

/// Enables or disables one metric.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct MetricSwitch {
    /// Whether the metric is collected. The default depends on the metric.
    pub enabled: Option<bool>,
}

/// Selects the resource attributes.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct ResourceAttributes {
    /// The name of the file. Enabled by default.
    #[syntax(block, name = "file.name")]
    pub file_name: ResourceAttribute,
    /// The absolute path of the file. Disabled by default.
    #[syntax(block, name = "file.path")]
    pub file_path: ResourceAttribute,
}

/// The settings of one resource attribute. The filters apply only if the attribute is enabled.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct ResourceAttribute {
    /// Whether the attribute is added. The default depends on the attribute.
    pub enabled: Option<bool>,
    /// If present, only files whose attribute matches one of these blocks have metrics.
    #[syntax(block)]
    pub metrics_include: Vec<Filter>,
    /// Files whose attribute matches one of these blocks have no metrics.
    #[syntax(block)]
    pub metrics_exclude: Vec<Filter>,
}

/// Matches the value of an attribute. Exactly one of the arguments is required.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Filter {
    /// The exact value to match.
    pub strict: String,
    /// A regular expression that matches any part of the value.
    pub regexp: String,
}

impl Filter {
    pub(super) fn compile(&self) -> Result<Regex, String> {
        match (self.strict.is_empty(), self.regexp.is_empty()) {
            (false, true) => {
                Regex::new(&format!("^{}$", regex::escape(&self.strict))).map_err(|error| error.to_string())
            }
            (true, false) => pattern(&self.regexp).map_err(|error| format!("regexp: {error}")),
            _ => Err("metrics_include and metrics_exclude require either strict or regexp".to_owned()),
        }
    }
}
