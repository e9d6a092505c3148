//! `otelcol.processor.cumulativetodelta`: converts cumulative metrics to delta temporality.

use std::mem::discriminant;
use std::time::Duration;

use byte_reader::ByteReader as _;
use component::{Buffering, BuildError, DropRecorder, Fanout, Flush, Parts, Setup, Transform};
use model::flow::Consume as _;
use otlp::{DataPoint, Entry, Kind, MetricKind, Otlp, Telemetry, Temporality};
use regex::Regex;
use syntax::Block;

use super::point_value::PointValue;
use super::select::pattern;
use super::streams::{
    CollectorVersion, InvalidState, MovableState, MovedSeries, MovingStreams, Streams, has_temporality,
    is_monotonic,
};
use crate::clustering::{Clustering, RouteBy, Routed, RoutingKey};
use crate::dropped::keep_or_record;
use crate::output::DebugMetrics;
use crate::{Consumer, Exports, Output};

syntax::text_enum! {
    /// How the first point of a series is handled.
    pub enum InitialValue {
        /// Forward it if the series started after this component did.
        Auto = "auto",
        /// Always forward it.
        Keep = "keep",
        /// Always drop it.
        Drop = "drop",
    }
}

/// Converts monotonic sums, histograms and exponential histograms from cumulative to delta temporality, for
/// backends that require deltas. In a cluster, the state of a series moves with its target or its resource.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// How long a series may go without points before its state is removed. 0 means one hour.
    pub max_staleness: Duration,
    /// How the first point of a series is handled: `keep` forwards it, `drop` discards it, and `auto`
    /// forwards it only if the series started after this component did.
    #[syntax(default = InitialValue::Auto)]
    pub initial_value: InitialValue,
    /// Metrics to convert. Without this block, all monotonic sums and histograms are converted.
    #[syntax(block)]
    pub include: Metrics,
    /// Metrics to leave unchanged, even if they match `include`. A match of the name or the type is enough.
    #[syntax(block)]
    pub exclude: Metrics,
    /// Determines whether the nodes of a cluster forward the pushed points of each resource to one of them.
    #[syntax(block)]
    pub clustering: Option<Clustering>,
    /// The components that receive this component's output.
    #[syntax(block, required)]
    pub output: Output,
    /// Has no effect. The component's own metrics have no high-cardinality labels.
    #[syntax(block, ignored)]
    pub debug_metrics: DebugMetrics,
}

/// Selects metrics by name and type.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct Metrics {
    /// Metric names or regular expressions, depending on `match_type`. If empty, only the type is checked.
    pub metrics: Vec<String>,
    /// `strict` for exact names or `regexp` for regular expressions. Required if `metrics` is set.
    pub match_type: String,
    /// Metric types to match: `sum`, `histogram` or `exponentialhistogram`. If empty, only the name is
    /// checked.
    pub metric_types: Vec<String>,
}

impl Arguments {
    fn validate(&self) -> Result<(), String> {
        MetricSelector::new(&self.include)?;
        MetricSelector::new(&self.exclude).map(drop)
    }
}

/// A compiled metric selector.
struct MetricSelector {
    config: Metrics,
    patterns: Vec<Regex>,
}

impl MetricSelector {
    fn new(config: &Metrics) -> Result<Self, String> {
        let patterns = match &*config.match_type {
            "regexp" => config.metrics.iter().map(|text| pattern(text)).collect::<Result<_, _>>()?,
            "strict" => Vec::new(),
            "" if config.metrics.is_empty() => Vec::new(),
            other => return Err(format!("match_type {other:?} must be \"strict\" or \"regexp\"")),
        };
        let valid_types = ["sum", "histogram", "exponentialhistogram"];
        if let Some(other) =
            config.metric_types.iter().find(|kind| !valid_types.contains(&kind.to_lowercase().as_str()))
        {
            return Err(format!("metric_types: {other:?} must be one of {}", valid_types.join(", ")));
        }
        Ok(Self { config: config.clone(), patterns })
    }

    /// Returns whether the name and the type of a metric match. An empty list yields `None`.
    fn matches(&self, name: &str, shape: MetricKind) -> [Option<bool>; 2] {
        let kind = match shape {
            MetricKind::Histogram => "histogram",
            MetricKind::Exponential => "exponentialhistogram",
            _ => "sum",
        };
        let Metrics { metrics, metric_types, .. } = &self.config;
        let is_named = metrics.iter().any(|metric| metric == name) && self.patterns.is_empty();
        let has_name = is_named || self.patterns.iter().any(|pattern| pattern.is_match(name));
        let has_type = metric_types.iter().any(|metric_type| metric_type.eq_ignore_ascii_case(kind));
        [(!metrics.is_empty()).then_some(has_name), (!metric_types.is_empty()).then_some(has_type)]
    }
}

/// The maximum number of start times per series. Several exist while an old and a new process overlap.
const MAX_START_TIMES: usize = 4;

/// The latest point of a series with a given start time.
struct Baseline {
    start: u64,
    time: u64,
    value: PointValue,
    /// Whether the point is a sum with neither an integer nor a double.
    is_empty: bool,
}

impl MovableState for Vec<Baseline> {
    fn encode(&self, out: &mut Vec<u8>) {
        out.push(self.len() as u8);

        for baseline in self {
            out.extend(baseline.start.to_le_bytes());
            out.extend(baseline.time.to_le_bytes());
            out.push(baseline.is_empty.into());
            baseline.value.encode(out);
        }
    }

    fn decode(input: &mut &[u8]) -> Result<Self, InvalidState> {
        let count = usize::from(input.take_u8()?);
        if count > MAX_START_TIMES {
            return Err(InvalidState);
        }

        let mut baselines = Self::with_capacity(count);
        for _ in 0..count {
            baselines.push(Baseline {
                start: input.take_u64_le()?,
                time: input.take_u64_le()?,
                is_empty: input.take_u8()? != 0,
                value: PointValue::decode(input)?,
            });
        }
        Ok(baselines)
    }

    fn heap_bytes(&self) -> usize {
        self.iter().map(|baseline| size_of::<Baseline>() + baseline.value.heap_bytes()).sum()
    }
}

/// The `otelcol.processor.cumulativetodelta` component.
pub struct CumulativeToDelta {
    include: MetricSelector,
    exclude: MetricSelector,
    initial_value: InitialValue,
    max_staleness: Duration,
    started_at: u64,
    streams: MovingStreams<Vec<Baseline>>,
    dropped: DropRecorder<Otlp>,
}

impl Transform for CumulativeToDelta {
    const NAME: &'static str = "otelcol.processor.cumulativetodelta";
    const ACTIVITY: &'static str = "converting to deltas";
    type Signal = Otlp;
    type Arguments = Arguments;
    type Exports = Exports;

    fn new(arguments: &Arguments, setup: &Setup) -> Result<Self, BuildError> {
        let stale = arguments.max_staleness;
        Ok(Self {
            include: MetricSelector::new(&arguments.include).map_err(BuildError::new)?,
            exclude: MetricSelector::new(&arguments.exclude).map_err(BuildError::new)?,
            initial_value: arguments.initial_value,
            max_staleness: if stale.is_zero() { Duration::from_secs(3600) } else { stale },
            started_at: otlp::now(),
            streams: MovingStreams::new(setup, CollectorVersion::Ignored)?,
            dropped: DropRecorder::new(setup),
        })
    }

    fn inherit(&mut self, previous: &Self) {
        self.streams = previous.streams.clone();
    }

    fn outputs(arguments: &Arguments) -> Vec<Consumer> {
        arguments.output.receivers()
    }

    fn exports(&self, input: Consumer) -> Exports {
        Exports { input }
    }

    fn apply(&self, telemetry: Telemetry, next: &Fanout<Otlp>) {
        if telemetry.kind() != Kind::Metrics {
            return next.consume(telemetry);
        }
        let deltas = self.streams.lock().rewrite(telemetry, next, |streams, entry| {
            let shape = entry.data.kind();
            let is_convertible = shape.has_temporality() && is_monotonic(entry);
            let name = entry.metric.name();
            let is_selected = is_convertible
                && !self.include.matches(&name, shape).contains(&Some(false))
                && !self.exclude.matches(&name, shape).contains(&Some(true));

            let outcome = if is_selected { self.convert_point(entry, streams) } else { Ok(()) };
            keep_or_record(&self.dropped, entry, outcome)
        });
        if !deltas.is_empty() {
            next.consume(deltas);
        }
    }

    fn parts(&self) -> Parts<'_, Otlp> {
        Parts { buffer: Some(self), state: Some(&self.streams), ..Parts::default() }
    }
}

impl Buffering<Otlp> for CumulativeToDelta {
    fn tick(&self) -> Option<Duration> {
        Some(Duration::from_secs(10))
    }

    fn release(&self, _: Flush, _: &Fanout<Otlp>) {
        self.streams.lock().remove_stale(self.max_staleness);
    }
}

impl Routed for CumulativeToDelta {
    const ROUTE_BY: RouteBy = RouteBy::Resource;
    type Moved = MovedSeries;

    fn clustering(arguments: &Arguments) -> Option<&Clustering> {
        arguments.clustering.as_ref()
    }

    fn take_foreign(&self, is_foreign: &dyn Fn(RoutingKey) -> bool) -> Vec<MovedSeries> {
        self.streams.lock().take_foreign(is_foreign)
    }

    fn adopt(&self, moved: Vec<MovedSeries>, _: &Fanout<Otlp>) {
        self.streams.lock().adopt(moved);
    }

    fn expect_missing_state(&self) {
        self.streams.lock().record_loss();
    }
}

impl CumulativeToDelta {
    /// Converts a point to a delta in place. An error is the reason for dropping the point.
    fn convert_point(
        &self,
        entry: &mut Entry<'_>,
        streams: &mut Streams<Vec<Baseline>>,
    ) -> Result<(), &'static str> {
        if !has_temporality(entry, Temporality::CUMULATIVE) {
            return Ok(());
        }
        entry.data.set_temporality(Temporality::DELTA);
        if entry.point.has_no_recorded_value() {
            return Err("the conversion, because the point has no recorded value");
        }
        let Some(mut current) = PointValue::read(&entry.point) else { return Ok(()) };
        let start = entry.point.start_time();
        let time = entry.point.time();
        let is_empty = matches!(&entry.point, DataPoint::Number(point) if point.value().is_none());
        // A forgotten series that returns would otherwise have its whole total forwarded a second time.
        let tracked_since = self.started_at.max(streams.forgotten_until());
        let baselines = streams.get_or_insert(entry, usize::MAX, || {
            (Vec::with_capacity(1), size_of::<Baseline>() + current.heap_bytes())
        });
        let baselines = baselines.ok_or("the memory limit for series")?;
        // As in Alloy, a new start time or a change between integer, double and no value begins a new series.
        let is_same_series = |baseline: &Baseline| {
            baseline.start == start
                && baseline.is_empty == is_empty
                && discriminant(&baseline.value) == discriminant(&current)
        };
        let mut previous = baselines.iter().position(is_same_series).map(|at| baselines.remove(at));
        let delta = previous.as_ref().and_then(|previous| current.delta_since(&previous.value));
        // A retry can arrive after a newer point. As a baseline, it would repeat the increase in between.
        if let Some(newer) = previous.take_if(|previous| delta.is_none() && time < previous.time) {
            baselines.push(newer);
            return Err("its timestamp, which is older than the latest of its series");
        }
        // Its delta of zero would replace the real one in a backend.
        let is_repeated = |previous: &mut Baseline| {
            time > 0
                && time == previous.time
                && delta.is_some()
                && previous.value.delta_since(&current).is_some()
        };
        if let Some(same) = previous.take_if(is_repeated) {
            baselines.push(same);
            return Err("the conversion, because it repeats the latest point of its series");
        }

        if let Some(previous) = &previous {
            current.replace_nan_sum(&previous.value);
        }
        if baselines.len() == MAX_START_TIMES {
            baselines.remove(0);
        }
        baselines.push(Baseline { start, time, value: current, is_empty });
        remove_extremes(&mut entry.point);
        let Some(previous) = previous else {
            let is_kept = match self.initial_value {
                InitialValue::Auto => start >= tracked_since && start != time,
                InitialValue::Keep => true,
                InitialValue::Drop => false,
            };
            return if is_kept { Ok(()) } else { Err("initial_value, as the first point of its series") };
        };

        // After a decrease without a new start time, it is unknown how much of the value was already counted.
        let delta = delta.ok_or("the conversion, because the series was reset without a new start time")?;
        entry.point.set_start_time(previous.time);
        delta.write(&mut entry.point);
        Ok(())
    }
}

/// Removes the minimum and the maximum of a histogram, which cover the whole cumulative period.
fn remove_extremes(point: &mut DataPoint<'_>) {
    match point {
        DataPoint::Histogram(point) => {
            point.set_min(None);
            point.set_max(None);
        }
        DataPoint::Exponential(point) => {
            point.set_min(None);
            point.set_max(None);
        }
        DataPoint::Number(_) | DataPoint::Summary(_) => {}
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use component::{Metrics, Services, StateLimit};
    use otlp::Level;
    use serde_json::json;

    use super::*;

    #[test]
    fn idle_series_yield_to_new_ones_and_are_not_counted_twice() {
        static BUDGET: memory::Budget = memory::Budget::new(20_000);
        let arguments: Arguments = syntax::decode_str("output {}", &syntax::Scope::new()).unwrap();
        let setup = Setup::detached("cumulativetodelta", Path::new("/nowhere"), Services::default());
        let mut processor = CumulativeToDelta::new(&arguments, &setup).unwrap();
        processor.started_at = 0;
        let limit = StateLimit::with_budget(&BUDGET, &Metrics::detached(), "x", "series", 4).unwrap();
        let mut streams = Streams::within(limit);

        let is_forwarded = |streams: &mut Streams<Vec<Baseline>>, pod: usize, start: u64| {
            let point = json!({"startTimeUnixNano": start.to_string(), "timeUnixNano": (start + 1).to_string(), "asInt": "5"});
            let sum = json!({"aggregationTemporality": 2, "isMonotonic": true, "dataPoints": [point]});
            let metric = json!({"name": format!("requests_{pod}"), "sum": sum});
            let request = json!({"resourceMetrics": [{"scopeMetrics": [{"metrics": [metric]}]}]}).to_string();

            let bytes = otlp::from_json(Kind::Metrics, request.as_bytes()).unwrap();
            let telemetry = Telemetry::validate(Kind::Metrics, bytes.into()).unwrap();
            !telemetry
                .rewrite(Level::Item, &mut |entry| processor.convert_point(entry, streams).is_ok())
                .is_empty()
        };

        let admitted = (0..100).filter(|pod| is_forwarded(&mut streams, *pod, 1)).count();
        assert!((1..100).contains(&admitted), "{admitted}");

        streams.mark_idle();
        assert!(is_forwarded(&mut streams, 100, otlp::now() + 1_000_000_000));
        assert!(!is_forwarded(&mut streams, 0, 1), "the total of an evicted series was already forwarded");
    }
}
