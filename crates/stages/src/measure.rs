//! `stage.metrics`: metrics made of lines. They have the labels of the lines, whatever these are, so the
//! library's own can't be used.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use component::BuildError;
use parking_lot::Mutex;
use prometheus::core::{Collector, Desc};
use prometheus::proto::{Bucket, Counter, Gauge, Histogram, LabelPair, Metric, MetricFamily, MetricType};
use syntax::{Block, BlockEnum};

use super::formats::key;
use super::row::{Row, Value};
use super::stage::{Edit, Tools};
use super::warning::Warning;
use crate::names::is_name;

/// Streams that a metric is shown for. A label that is new in every line would fill the memory of everybody
/// who scrapes it.
const MAX_STREAMS: usize = 50_000;

/// Makes metrics of lines. They have the labels of the lines. Each metric has at most 50,000 series.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct Measure {
    /// The metrics.
    #[syntax(blocks)]
    pub metric: Vec<MetricBlock>,
}

/// A metric.
#[derive(BlockEnum, Clone, Debug, PartialEq)]
#[syntax(prefix = "metric")]
pub enum MetricBlock {
    /// Counts.
    Counter(CounterBlock),
    /// Goes up and down.
    Gauge(GaugeBlock),
    /// Counts values by their size.
    Histogram(HistogramBlock),
}

syntax::text_enum! {
    /// What a counter does.
    pub enum CounterAction {
        /// Counts the lines.
        Inc = "inc",
        /// Adds the values.
        Add = "add",
    }
}

syntax::text_enum! {
    /// What a gauge does.
    pub enum GaugeAction {
        /// Takes the value.
        Set = "set",
        /// Goes up by one.
        Inc = "inc",
        /// Goes down by one.
        Dec = "dec",
        /// Adds the value.
        Add = "add",
        /// Subtracts it.
        Sub = "sub",
    }
}

/// What all metrics have.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Common::check")]
pub struct Common {
    /// The name, without the prefix.
    #[syntax(required)]
    pub name: String,
    /// What it shows.
    pub description: String,
    /// The extracted value that counts; by default the one with the metric's name.
    pub source: String,
    /// What the name begins with.
    #[syntax(default = "loki_process_custom_".to_owned())]
    pub prefix: String,
    /// After such a time without a line, a stream is no longer shown. `0s`, as `convert` writes it, is the
    /// default.
    #[syntax(default = IDLE)]
    pub max_idle_duration: Duration,
    /// Only lines whose value is this one count.
    pub value: String,
}

/// How long a stream without lines is shown, as in Alloy and Promtail.
const IDLE: Duration = Duration::from_secs(300);

impl Common {
    const fn idle(&self) -> Duration {
        if self.max_idle_duration.is_zero() { IDLE } else { self.max_idle_duration }
    }

    fn check(&self) -> Result<(), String> {
        if self.idle() < Duration::from_secs(1) {
            return Err("max_idle_duration must be greater or equal than 1s".to_owned());
        }
        Desc::new(self.full_name(), "x".to_owned(), Vec::new(), HashMap::new())
            .map(drop)
            .map_err(|_| format!("{:?} can't be a metric's name", self.full_name()))
    }

    fn full_name(&self) -> String {
        let prefix = if self.prefix.is_empty() { "loki_process_custom_" } else { &self.prefix };
        format!("{prefix}{}", self.name)
    }
}

/// Counts lines, or adds up values.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "CounterBlock::check")]
pub struct CounterBlock {
    /// What all metrics have.
    #[syntax(squash)]
    pub common: Common,
    /// `inc` counts the lines, `add` adds the values.
    #[syntax(required)]
    pub action: CounterAction,
    /// Counts all lines, whatever is extracted.
    pub match_all: bool,
    /// With `match_all`: adds the lengths of the lines.
    pub count_entry_bytes: bool,
}

impl CounterBlock {
    fn check(&self) -> Result<(), String> {
        if self.match_all && !self.common.value.is_empty() {
            return Err("match_all and value can't both be set".to_owned());
        }
        if self.count_entry_bytes && (!self.match_all || self.action != CounterAction::Add) {
            return Err("count_entry_bytes needs match_all = true and action = \"add\"".to_owned());
        }
        Ok(())
    }
}

/// A value that goes up and down.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct GaugeBlock {
    /// What all metrics have.
    #[syntax(squash)]
    pub common: Common,
    /// `set`, `inc`, `dec`, `add` or `sub`.
    #[syntax(required)]
    pub action: GaugeAction,
}

/// Counts values by their size.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct HistogramBlock {
    /// What all metrics have.
    #[syntax(squash)]
    pub common: Common,
    /// The upper bounds of the buckets.
    #[syntax(required)]
    pub buckets: Vec<f64>,
}

impl MetricBlock {
    fn common(&self) -> &Common {
        match self {
            Self::Counter(block) => &block.common,
            Self::Gauge(block) => &block.common,
            Self::Histogram(block) => &block.common,
        }
    }
}

impl Measure {
    pub(super) fn build(&self, tools: &Tools<'_>) -> Result<Measuring, BuildError> {
        let metric = |block: &MetricBlock| {
            let common = block.common();
            // Who asks again, as after new arguments, goes on where the metric was.
            let help = if common.description.is_empty() { "Made of log lines." } else { &common.description };
            let shown = tools.metrics.custom(&common.full_name(), help, |opts| {
                let desc = Desc::new(opts.name, opts.help, Vec::new(), opts.const_labels)?;
                Ok(Shown { desc, state: Arc::default() })
            });
            let shown: Shown = shown.map_err(BuildError::new)?;
            Ok((block.clone(), shown.take_up(block)))
        };
        let message = "stage.metrics ignored a line because the metric has 50000 series; \
                       remove high-cardinality labels before the stage";
        Ok(Measuring {
            metrics: self.metric.iter().map(metric).collect::<Result<_, BuildError>>()?,
            too_many_series: tools.limit("metrics_series", message)?,
        })
    }
}

pub(super) struct Measuring {
    metrics: Vec<(MetricBlock, InUse)>,
    too_many_series: Warning,
}

/// A metric that a stage has. When no stage has it any more, it is no longer shown.
struct InUse(Shown);

impl Drop for InUse {
    fn drop(&mut self) {
        let mut state = self.0.state.lock();
        state.users -= 1;
        if state.users == 0 {
            *state = State::default();
        }
    }
}

impl Edit for Measuring {
    fn edit<'a>(&'a self, row: &mut Row<'a>) -> bool {
        for (block, shown) in &self.metrics {
            if let Some(change) = change(block, row)
                && !shown.0.change(row, change)
            {
                self.too_many_series.add_with(&shown.0.desc.fq_name);
            }
        }
        true
    }
}

/// What a line does to a metric.
#[derive(Clone, Copy)]
enum Change {
    Add(f64),
    Set(f64),
    Observe(f64),
}

fn change(block: &MetricBlock, row: &Row<'_>) -> Option<Change> {
    let common = block.common();
    if let MetricBlock::Counter(CounterBlock { match_all: true, count_entry_bytes, action, .. }) = block {
        return match (count_entry_bytes, action) {
            (true, _) => Some(Change::Add(row.line.len() as f64)),
            (false, CounterAction::Inc) => Some(Change::Add(1.0)),
            (false, CounterAction::Add) => None,
        };
    }
    let source = if common.source.is_empty() { &common.name } else { &common.source };
    let value = row.value(source)?;
    if !common.value.is_empty() && value.text().as_deref() != Some(&*common.value) {
        return None;
    }
    Some(match block {
        MetricBlock::Counter(CounterBlock { action: CounterAction::Inc, .. }) => Change::Add(1.0),
        MetricBlock::Counter(_) => Change::Add(number(&value).filter(|number| *number >= 0.0)?),
        MetricBlock::Histogram(_) => Change::Observe(number(&value)?),
        MetricBlock::Gauge(GaugeBlock { action, .. }) => match action {
            GaugeAction::Set => Change::Set(number(&value)?),
            GaugeAction::Inc => Change::Add(1.0),
            GaugeAction::Dec => Change::Add(-1.0),
            GaugeAction::Add => Change::Add(number(&value)?),
            GaugeAction::Sub => Change::Add(-number(&value)?),
        },
    })
}

/// A number, or a duration in seconds.
fn number(value: &Value<'_>) -> Option<f64> {
    match value {
        Value::Number(number) => Some(*number),
        Value::Bool(is_true) => Some(f64::from(u8::from(*is_true))),
        Value::Text(text) => {
            let text = text.trim();
            let seconds =
                || syntax::parse_duration(text).ok().map(|duration: Duration| duration.as_secs_f64());
            text.parse().ok().or_else(seconds)
        }
        Value::Null => None,
    }
}

/// A metric with all of its streams.
#[derive(Clone)]
struct Shown {
    desc: Desc,
    state: Arc<Mutex<State>>,
}

#[derive(Default)]
struct State {
    /// How many stages have it: for a moment, those of old and new arguments.
    users: usize,
    block: Option<MetricBlock>,
    streams: HashMap<u64, Stream>,
}

struct Stream {
    labels: Vec<(String, String)>,
    /// The value, or the sum of a histogram.
    value: f64,
    /// Of a histogram.
    buckets: Vec<u64>,
    count: u64,
    changed: Instant,
}

impl Shown {
    /// Another kind of metric begins anew, and so does a histogram with other buckets.
    fn take_up(self, block: &MetricBlock) -> InUse {
        let is_same = |known: &MetricBlock| match (known, block) {
            (MetricBlock::Histogram(known), MetricBlock::Histogram(block)) => known.buckets == block.buckets,
            _ => std::mem::discriminant(known) == std::mem::discriminant(block),
        };
        let mut state = self.state.lock();
        if !state.block.as_ref().is_some_and(is_same) {
            state.streams.clear();
        }
        state.block = Some(block.clone());
        state.users += 1;
        drop(state);
        InUse(self)
    }

    /// Returns false if the row needs a new series and the metric is at its limit.
    fn change(&self, row: &Row<'_>, change: Change) -> bool {
        let mut state = self.state.lock();
        let State { block, streams, .. } = &mut *state;
        let key = key(row);
        if streams.len() >= MAX_STREAMS && !streams.contains_key(&key) {
            return false;
        }
        let bounds = match block {
            Some(MetricBlock::Histogram(block)) => &block.buckets[..],
            _ => &[],
        };
        let stream = streams.entry(key).or_insert_with(|| {
            let labels =
                row.labels.all().into_iter().filter(|(name, _)| is_name(name) && !name.starts_with("__"));
            let mut labels: Vec<(String, String)> =
                labels.map(|(name, value)| (name.into_owned(), value.into_owned())).collect();
            labels.sort();
            Stream { labels, value: 0.0, buckets: Vec::new(), count: 0, changed: Instant::now() }
        });
        stream.changed = Instant::now();
        match change {
            Change::Add(number) => stream.value += number,
            Change::Set(number) => stream.value = number,
            Change::Observe(number) => {
                stream.value += number;
                stream.count += 1;
                stream.buckets.resize(bounds.len(), 0);
                for (bucket, bound) in stream.buckets.iter_mut().zip(bounds) {
                    *bucket += u64::from(number <= *bound);
                }
            }
        }
        true
    }
}

impl Collector for Shown {
    fn desc(&self) -> Vec<&Desc> {
        vec![&self.desc]
    }

    fn collect(&self) -> Vec<MetricFamily> {
        let mut state = self.state.lock();
        let State { block: Some(block), streams, .. } = &mut *state else { return Vec::new() };
        let idle = block.common().idle();
        let metrics: Vec<Metric> = streams.values().map(|stream| stream.metric(block, &self.desc)).collect();
        streams.retain(|_, stream| stream.changed.elapsed() < idle);
        if metrics.is_empty() {
            return Vec::new();
        }
        let mut family = MetricFamily::default();
        family.set_name(self.desc.fq_name.clone());
        family.set_help(self.desc.help.clone());
        family.set_field_type(match block {
            MetricBlock::Counter(_) => MetricType::COUNTER,
            MetricBlock::Gauge(_) => MetricType::GAUGE,
            MetricBlock::Histogram(_) => MetricType::HISTOGRAM,
        });
        family.set_metric(metrics);
        vec![family]
    }
}

impl Stream {
    fn metric(&self, block: &MetricBlock, desc: &Desc) -> Metric {
        let pair = |(name, value): &(String, String)| {
            let mut pair = LabelPair::default();
            pair.set_name(name.clone());
            pair.set_value(value.clone());
            pair
        };
        let mut metric = Metric::default();
        metric.set_label(self.labels.iter().map(pair).chain(desc.const_label_pairs.clone()).collect());
        match block {
            MetricBlock::Counter(_) => {
                let mut counter = Counter::default();
                counter.set_value(self.value);
                metric.set_counter(counter);
            }
            MetricBlock::Gauge(_) => {
                let mut gauge = Gauge::default();
                gauge.set_value(self.value);
                metric.set_gauge(gauge);
            }
            MetricBlock::Histogram(block) => {
                let bucket = |(bound, count): (&f64, &u64)| {
                    let mut bucket = Bucket::default();
                    bucket.set_upper_bound(*bound);
                    bucket.set_cumulative_count(*count);
                    bucket
                };
                let mut histogram = Histogram::default();
                histogram.set_sample_count(self.count);
                histogram.set_sample_sum(self.value);
                histogram.set_bucket(block.buckets.iter().zip(&self.buckets).map(bucket).collect());
                metric.set_histogram(histogram);
            }
        }
        metric
    }
}

#[cfg(test)]
mod tests {
    use crate::testing::{refused, run};

    #[test]
    fn a_metric_goes_with_its_stage_and_another_kind_begins_anew() {
        let setup = crate::testing::setup();
        let process = |metric: &str| {
            let stages = format!("forward_to = []\nstage.metrics {{\n{metric}\n}}");
            let arguments = syntax::decode_str(&stages, &syntax::Scope::new()).unwrap();
            <crate::Process as component::Transform>::new(&arguments, &setup).unwrap()
        };
        let shown = || setup.metrics().text().lines().filter(|line| line.contains("_x{")).count();
        let counter = "metric.counter {\nname = \"x\"\naction = \"inc\"\nmatch_all = true\n}";
        let first = process(counter);
        crate::testing::give(&first, &setup, &["a"]);
        let second = process(counter);
        drop(first);
        assert_eq!(shown(), 1, "it goes on over new arguments");
        let gauge = process("metric.gauge {\nname = \"x\"\naction = \"inc\"\n}");
        drop(second);
        assert_eq!(shown(), 0);
        drop(gauge);
        assert_eq!(shown(), 0);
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
            refused("stage.metrics {\nmetric.counter {\nname = \"a b\"\naction = \"inc\"\n}\n}")
                .contains("can't be a metric's name")
        );
    }
}
