//! `stage.metrics`: derives metrics from log lines.

mod series;

use std::collections::HashMap;
use std::time::Duration;

use component::{BuildError, StateLimit};
use prometheus::core::Desc;
use syntax::{Block, BlockEnum};

use self::series::{CustomMetric, MetricHandle, MetricUpdate};
use super::row::{Row, Value};
use super::stage::{BuildContext, Edit};
use super::warning::Warning;

/// Derives metrics from log lines. The series carry the labels of the lines. Each metric has at most 50,000
/// series.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct MetricsBlock {
    /// Metrics to derive.
    #[syntax(blocks)]
    pub metric: Vec<MetricBlock>,
}

/// The definition of a metric.
#[derive(BlockEnum, Clone, Debug, PartialEq)]
#[syntax(prefix = "metric")]
pub enum MetricBlock {
    /// Defines a counter that counts lines or sums extracted values.
    Counter(CounterBlock),
    /// Defines a gauge that is updated from extracted values.
    Gauge(GaugeBlock),
    /// Defines a histogram of extracted values.
    Histogram(HistogramBlock),
}

syntax::text_enum! {
    /// How a line updates a counter.
    pub enum CounterAction {
        /// Increments by 1.
        Inc = "inc",
        /// Adds the extracted value.
        Add = "add",
    }
}

syntax::text_enum! {
    /// How a line updates a gauge.
    pub enum GaugeAction {
        /// Sets the gauge to the extracted value.
        Set = "set",
        /// Increments by 1.
        Inc = "inc",
        /// Decrements by 1.
        Dec = "dec",
        /// Adds the extracted value.
        Add = "add",
        /// Subtracts the extracted value.
        Sub = "sub",
    }
}

/// Arguments common to all metric types.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "CommonMetricArguments::check")]
pub struct CommonMetricArguments {
    /// Name of the metric, without `prefix`.
    #[syntax(required)]
    pub name: String,
    /// Help text of the metric.
    pub description: String,
    /// Name of the extracted value that updates the metric. Defaults to `name`. Lines without this value are
    /// ignored.
    pub source: String,
    /// Prefix of the metric name.
    #[syntax(default = "loki_process_custom_".to_owned())]
    pub prefix: String,
    /// Time without an update after which a series is removed. Must be at least `1s`. `0s`, which `convert`
    /// generates, selects the default.
    #[syntax(default = DEFAULT_MAX_IDLE)]
    pub max_idle_duration: Duration,
    /// If set, only lines whose source value equals this string update the metric.
    pub value: String,
}

/// The default of `max_idle_duration`, as in Alloy and Promtail.
const DEFAULT_MAX_IDLE: Duration = Duration::from_secs(300);

impl CommonMetricArguments {
    const fn max_idle(&self) -> Duration {
        if self.max_idle_duration.is_zero() { DEFAULT_MAX_IDLE } else { self.max_idle_duration }
    }

    fn check(&self) -> Result<(), String> {
        if self.max_idle() < Duration::from_secs(1) {
            return Err("max_idle_duration must be at least 1s".to_owned());
        }
        Desc::new(self.full_name(), "x".to_owned(), Vec::new(), HashMap::new())
            .map(drop)
            .map_err(|_| format!("invalid metric name {:?}", self.full_name()))
    }

    fn full_name(&self) -> String {
        let prefix = if self.prefix.is_empty() { "loki_process_custom_" } else { &self.prefix };
        format!("{prefix}{}", self.name)
    }
}

/// Defines a counter that counts lines or sums extracted values.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "CounterBlock::check")]
pub struct CounterBlock {
    /// Arguments common to all metric types.
    #[syntax(squash)]
    pub common: CommonMetricArguments,
    /// How each line updates the counter: `inc` increments it by 1, `add` adds the source value.
    #[syntax(required)]
    pub action: CounterAction,
    /// Whether to count every line, regardless of `source`. Cannot be combined with `value`.
    pub match_all: bool,
    /// Whether to add the size of each line in bytes. Requires `match_all = true` and `action = "add"`.
    pub count_entry_bytes: bool,
}

impl CounterBlock {
    fn check(&self) -> Result<(), String> {
        if self.match_all && !self.common.value.is_empty() {
            return Err("match_all and value are mutually exclusive".to_owned());
        }
        if self.count_entry_bytes && (!self.match_all || self.action != CounterAction::Add) {
            return Err("count_entry_bytes requires match_all = true and action = \"add\"".to_owned());
        }
        Ok(())
    }
}

/// Defines a gauge that is updated from extracted values.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct GaugeBlock {
    /// Arguments common to all metric types.
    #[syntax(squash)]
    pub common: CommonMetricArguments,
    /// How each line updates the gauge: `set`, `add` and `sub` use the source value; `inc` and `dec` change
    /// it by 1.
    #[syntax(required)]
    pub action: GaugeAction,
}

/// Defines a histogram of extracted values.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct HistogramBlock {
    /// Arguments common to all metric types.
    #[syntax(squash)]
    pub common: CommonMetricArguments,
    /// Upper bounds of the histogram buckets. An empty list selects the default buckets of Prometheus, from
    /// 0.005 to 10.
    #[syntax(required)]
    pub buckets: Vec<f64>,
}

impl HistogramBlock {
    fn bounds(&self) -> &[f64] {
        if self.buckets.is_empty() { prometheus::DEFAULT_BUCKETS.as_slice() } else { self.buckets.as_slice() }
    }
}

impl MetricBlock {
    fn common(&self) -> &CommonMetricArguments {
        match self {
            Self::Counter(block) => &block.common,
            Self::Gauge(block) => &block.common,
            Self::Histogram(block) => &block.common,
        }
    }
}

impl MetricsBlock {
    pub(super) fn build(&self, context: &BuildContext<'_>) -> Result<MetricsStage, BuildError> {
        let metric = |block: &MetricBlock| {
            let common = block.common();
            // Registering the same name again, as on reload, returns the existing metric with its state.
            let help =
                if common.description.is_empty() { "Derived from log lines." } else { &common.description };
            let custom_metric = context.metrics.custom(&common.full_name(), help, |opts| {
                let desc = Desc::new(opts.name, opts.help, Vec::new(), opts.const_labels)?;
                Ok(CustomMetric::new(desc))
            });
            let custom_metric: CustomMetric = custom_metric.map_err(BuildError::new)?;
            Ok((block.clone(), custom_metric.acquire(block)))
        };
        let message = "stage.metrics ignored a line because the metric has 50000 series; \
                       remove high-cardinality labels before the stage";
        Ok(MetricsStage {
            metrics: self.metric.iter().map(metric).collect::<Result<_, BuildError>>()?,
            limit: context.state_limit("series")?,
            too_many_series: context.series_limit_warning("metrics_series", message)?,
        })
    }
}

pub(super) struct MetricsStage {
    metrics: Vec<(MetricBlock, MetricHandle)>,
    limit: StateLimit,
    too_many_series: Warning,
}

impl Edit for MetricsStage {
    fn edit<'a>(&'a self, row: &mut Row<'a>) -> bool {
        for (block, custom_metric) in &self.metrics {
            if let Some(change) = change(block, row)
                && !custom_metric.0.apply(row, change, &self.limit)
            {
                self.too_many_series.add_with_detail(&custom_metric.0.desc.fq_name);
            }
        }
        true
    }
}

fn change(block: &MetricBlock, row: &Row<'_>) -> Option<MetricUpdate> {
    let common = block.common();
    if let MetricBlock::Counter(CounterBlock { match_all: true, count_entry_bytes, action, .. }) = block {
        return match (count_entry_bytes, action) {
            (true, _) => Some(MetricUpdate::Add(row.line.len() as f64)),
            (false, CounterAction::Inc) => Some(MetricUpdate::Add(1.0)),
            (false, CounterAction::Add) => None,
        };
    }
    let source = if common.source.is_empty() { &common.name } else { &common.source };
    let value = row.value(source)?;
    if !common.value.is_empty() && value.text().as_deref() != Some(&*common.value) {
        return None;
    }
    Some(match block {
        MetricBlock::Counter(CounterBlock { action: CounterAction::Inc, .. }) => MetricUpdate::Add(1.0),
        MetricBlock::Counter(_) => MetricUpdate::Add(number(&value).filter(|number| *number >= 0.0)?),
        MetricBlock::Histogram(_) => MetricUpdate::Observe(number(&value)?),
        MetricBlock::Gauge(GaugeBlock { action, .. }) => match action {
            GaugeAction::Set => MetricUpdate::Set(number(&value)?),
            GaugeAction::Inc => MetricUpdate::Add(1.0),
            GaugeAction::Dec => MetricUpdate::Add(-1.0),
            GaugeAction::Add => MetricUpdate::Add(number(&value)?),
            GaugeAction::Sub => MetricUpdate::Add(-number(&value)?),
        },
    })
}

/// Converts a value to a number. Durations are converted to seconds.
fn number(value: &Value<'_>) -> Option<f64> {
    match value {
        Value::Number(number) => Some(*number),
        Value::Bool(is_true) => Some(f64::from(u8::from(*is_true))),
        Value::Text(text) => go_compat::float::parse(text).or_else(|| parse_seconds(text)),
        Value::Null => None,
    }
}

/// Parses a duration, which may be negative, into seconds.
fn parse_seconds(text: &str) -> Option<f64> {
    let nanos = go_compat::duration::parse(text).ok()?;
    Some(jiff::SignedDuration::from_nanos(nanos).as_secs_f64())
}

#[cfg(test)]
mod tests {
    use crate::testing::{config_error, run};

    #[test]
    fn metric_is_dropped_with_its_stage_and_reset_on_type_change() {
        let setup = crate::testing::setup();
        let process = |metric: &str| {
            let stages = format!("forward_to = []\nstage.metrics {{\n{metric}\n}}");
            let arguments = syntax::decode_str(&stages, &syntax::Scope::new()).unwrap();
            <crate::Process as component::Transform>::new(&arguments, &setup).unwrap()
        };
        let series_count = || setup.metrics().text().lines().filter(|line| line.contains("_x{")).count();
        let counter = "metric.counter {\nname = \"x\"\naction = \"inc\"\nmatch_all = true\n}";
        let first = process(counter);
        crate::testing::send_lines(&first, &setup, &["a"]);
        let second = process(counter);
        drop(first);
        assert_eq!(series_count(), 1, "the series must survive a reload");
        let gauge = process("metric.gauge {\nname = \"x\"\naction = \"inc\"\n}");
        drop(second);
        assert_eq!(series_count(), 0);
        drop(gauge);
        assert_eq!(series_count(), 0);
    }

    #[test]
    fn lines_become_metrics() {
        let stages = r#"
            stage.json { expressions = {took = "", status = ""} }
            stage.metrics {
                metric.counter {
                    name      = "lines"
                    action    = "inc"
                    match_all = true
                }
                metric.counter {
                    name   = "errors"
                    source = "status"
                    value  = "500"
                    action = "inc"
                    prefix = "my_"
                }
                metric.gauge {
                    name   = "took"
                    action = "set"
                }
                metric.histogram {
                    name    = "seconds"
                    source  = "took"
                    buckets = [0.1, 1]
                }
            }
        "#;
        let out = run(stages, &[r#"{"took":"250ms","status":500}"#, r#"{"took":2,"status":200}"#, "x"]);
        let metrics = out.metrics();
        for line in [
            "loki_process_custom_lines{app=\"a\"} 3",
            "my_errors{app=\"a\"} 1",
            "loki_process_custom_took{app=\"a\"} 2",
            "loki_process_custom_seconds_bucket{app=\"a\",le=\"1\"} 1",
            "loki_process_custom_seconds_sum{app=\"a\"} 2.25",
        ] {
            assert!(metrics.contains(line), "{line} in {metrics}");
        }
        assert!(
            config_error("stage.metrics {\nmetric.counter {\nname = \"a b\"\naction = \"inc\"\n}\n}")
                .contains("invalid metric name")
        );
    }

    #[test]
    fn lines_with_equal_exposed_labels_share_a_series() {
        let stages = r#"
            stage.logfmt { mapping = {id = "", le = "", n = ""} }
            stage.labels { values = {id = "", le = ""} }
            stage.label_drop { values = ["id"] }
            stage.metrics {
                metric.histogram {
                    name    = "n"
                    buckets = [1]
                }
            }
        "#;
        let metrics = run(stages, &["n=1 id=7", "n=1", "n=1 le=x"]).metrics();
        let counts: Vec<&str> =
            metrics.lines().filter(|line| line.starts_with("loki_process_custom_n_count")).collect();
        assert_eq!(counts, ["loki_process_custom_n_count{app=\"a\"} 3"]);
    }
}
