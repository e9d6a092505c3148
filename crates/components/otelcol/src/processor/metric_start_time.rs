//! `otelcol.processor.metric_start_time`: sets the start time of cumulative points that have none.

use std::sync::OnceLock;
use std::time::Duration;

use byte_reader::ByteReader as _;
use component::{Buffering, BuildError, DropRecorder, Fanout, Flush, Parts, Setup, Transform};
use model::flow::Consume as _;
use otlp::encode::Number;
use otlp::{DataPoint, Entry, Kind, MetricKind, Otlp, Telemetry, Temporality};
use regex::Regex;
use syntax::Block;

use super::point_value::PointValue;
use super::select::pattern;
use super::streams::{
    CollectorVersion, InvalidState, MovableState, MovedSeries, MovingStreams, Streams, Tracked,
};
use crate::clustering::{Clustering, RouteBy, Routed, RoutingKey};
use crate::dropped::keep_or_record;
use crate::exporter::resource_groups::split_by_resource;
use crate::output::DebugMetrics;
use crate::{Consumer, Exports, Output};

const NANOS_PER_SECOND: u64 = 1_000_000_000;
/// A series that was reset starts this many nanoseconds before its first point after the reset.
const RESET_OFFSET: u64 = 1_000_000;

syntax::text_enum! {
    /// How the start time of a series is determined.
    pub enum Strategy {
        /// Use the time of the first point, and keep all values.
        TrueResetPoint = "true_reset_point",
        /// Use the time of the first point, drop that point, and subtract its value from later points.
        SubtractInitialPoint = "subtract_initial_point",
        /// Use the value of a metric in the same batch, such as `process_start_time_seconds`.
        StartTimeMetric = "start_time_metric",
    }
}

/// Sets the start time of sums, histograms and summaries that have none, such as those from Prometheus. In a
/// cluster, the state of a series moves with its target or its resource.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// How the start time of a series is determined.
    #[syntax(default = Strategy::TrueResetPoint)]
    pub strategy: Strategy,
    /// Interval at which the state of series without points in the last interval is removed.
    #[syntax(default = Duration::from_secs(600))]
    pub gc_interval: Duration,
    /// Regular expression for the name of the metric that holds the start time in seconds. Defaults to the
    /// name `process_start_time_seconds`. Requires the strategy `start_time_metric`.
    pub start_time_metric_regex: String,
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

impl Arguments {
    fn validate(&self) -> Result<(), String> {
        if self.gc_interval.is_zero() {
            return Err("gc_interval must be greater than 0".to_owned());
        }
        if !self.start_time_metric_regex.is_empty() && self.strategy != Strategy::StartTimeMetric {
            return Err("start_time_metric_regex requires strategy = \"start_time_metric\"".to_owned());
        }
        self.metric_pattern().map(drop)
    }

    fn metric_pattern(&self) -> Result<Regex, String> {
        let text = match self.start_time_metric_regex.as_str() {
            "" => "^process_start_time_seconds$",
            text => text,
        };
        pattern(text).map_err(|error| format!("start_time_metric_regex: {error}"))
    }
}

/// The cumulative part of a data point.
#[derive(Clone)]
enum Total {
    /// The value of a sum or a histogram, and the histogram's sum of observations.
    Point(PointValue, f64),
    /// The count and the sum of a summary.
    Summary(u64, f64),
}

impl Total {
    /// Returns `None` for a point without a recorded value.
    fn read(point: &DataPoint<'_>) -> Option<Self> {
        if point.has_no_recorded_value() {
            return None;
        }

        let sum = point.sum().unwrap_or(0.0);
        match point {
            DataPoint::Summary(summary) => Some(Self::Summary(summary.count(), sum)),
            _ => PointValue::read(point).map(|value| Self::Point(value, sum)),
        }
    }

    fn is_reset_since(&self, previous: &Self) -> bool {
        match (self, previous) {
            (Self::Point(value, sum), Self::Point(previous, previous_sum)) => {
                sum < previous_sum || value.delta_since(previous).is_none()
            }
            (Self::Summary(count, sum), Self::Summary(previous_count, previous_sum)) => {
                count < previous_count || sum < previous_sum
            }
            _ => true,
        }
    }

    /// Replaces the value of `point` with the increase since `initial`.
    fn write_increase(&self, initial: &Self, point: &mut DataPoint<'_>) {
        match (self, initial, point) {
            (Self::Point(value, _), Self::Point(initial, _), point) => {
                if let Some(increase) = value.delta_since(initial) {
                    increase.write(point);
                }
            }
            (
                Self::Summary(count, sum),
                Self::Summary(initial_count, initial_sum),
                DataPoint::Summary(point),
            ) => {
                point.set_count(count.saturating_sub(*initial_count));
                point.set_sum_unless_zero(sum - initial_sum);
            }
            _ => {}
        }
    }
}

impl MovableState for Total {
    fn encode(&self, out: &mut Vec<u8>) {
        let (Self::Point(_, sum) | Self::Summary(_, sum)) = self;
        sum.encode(out);

        out.push(matches!(self, Self::Summary(..)).into());
        match self {
            Self::Point(value, _) => value.encode(out),
            Self::Summary(count, _) => out.extend(count.to_le_bytes()),
        }
    }

    fn decode(input: &mut &[u8]) -> Result<Self, InvalidState> {
        let sum = input.take_f64_le()?;

        Ok(match input.take_u8()? {
            0 => Self::Point(PointValue::decode(input)?, sum),
            _ => Self::Summary(input.take_u64_le()?, sum),
        })
    }

    fn heap_bytes(&self) -> usize {
        if let Self::Point(value, _) = self { value.heap_bytes() } else { 0 }
    }
}

/// The state of one series.
#[derive(Default)]
struct Series {
    start: u64,
    previous: Option<Total>,
    /// The value that is subtracted until the first reset.
    initial: Option<Total>,
}

impl MovableState for Series {
    fn encode(&self, out: &mut Vec<u8>) {
        out.extend(self.start.to_le_bytes());
        self.previous.encode(out);
        self.initial.encode(out);
    }

    fn decode(input: &mut &[u8]) -> Result<Self, InvalidState> {
        Ok(Self {
            start: input.take_u64_le()?,
            previous: MovableState::decode(input)?,
            initial: MovableState::decode(input)?,
        })
    }

    fn heap_bytes(&self) -> usize {
        self.previous.heap_bytes() + self.initial.heap_bytes()
    }
}

/// The `otelcol.processor.metric_start_time` component.
pub struct MetricStartTime {
    strategy: Strategy,
    gc_interval: Duration,
    metric_pattern: Regex,
    /// The start time for batches without a start time metric.
    fallback_start: u64,
    streams: MovingStreams<Series>,
    dropped: DropRecorder<Otlp>,
}

impl Transform for MetricStartTime {
    const NAME: &'static str = "otelcol.processor.metric_start_time";
    const ACTIVITY: &'static str = "setting start times";
    type Signal = Otlp;
    type Arguments = Arguments;
    type Exports = Exports;

    fn new(arguments: &Arguments, setup: &Setup) -> Result<Self, BuildError> {
        // Shared by all instances, so that a reload does not move the start time.
        static FIRST_CREATED: OnceLock<u64> = OnceLock::new();
        Ok(Self {
            strategy: arguments.strategy,
            gc_interval: arguments.gc_interval,
            metric_pattern: arguments.metric_pattern().map_err(BuildError::new)?,
            fallback_start: *FIRST_CREATED.get_or_init(otlp::now) / NANOS_PER_SECOND * NANOS_PER_SECOND,
            // A backend can store the version as a label. Its new series must not get the old one's total.
            streams: MovingStreams::new(setup, CollectorVersion::Identifying)?,
            dropped: DropRecorder::new(setup),
        })
    }

    fn inherit(&mut self, previous: &Self) {
        if self.strategy == previous.strategy {
            self.streams = previous.streams.clone();
        }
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

        // A start time metric describes only the process that its resource stands for.
        let uses_metric = self.strategy == Strategy::StartTimeMetric;
        let groups = if uses_metric { split_by_resource(telemetry) } else { vec![telemetry] };

        let mut adjusted = Telemetry::empty(Kind::Metrics);
        for group in groups {
            let start = uses_metric.then(|| self.start_from_metric(&group).unwrap_or(self.fallback_start));
            adjusted.append(self.streams.lock().rewrite(group, next, |streams, entry| {
                let outcome =
                    if self.needs_start_time(entry) { self.adjust(entry, start, streams) } else { Ok(()) };
                keep_or_record(&self.dropped, entry, outcome)
            }));
        }

        if !adjusted.is_empty() {
            next.consume(adjusted);
        }
    }

    fn parts(&self) -> Parts<'_, Otlp> {
        Parts { buffer: Some(self), state: Some(&self.streams), ..Parts::default() }
    }
}

impl Buffering<Otlp> for MetricStartTime {
    fn tick(&self) -> Option<Duration> {
        Some(Duration::from_secs(10))
    }

    fn release(&self, _: Flush, _: &Fanout<Otlp>) {
        // Alloy marks series and removes the unmarked ones, so a series survives for up to two intervals.
        self.streams.lock().remove_stale(self.gc_interval.saturating_mul(2));
    }
}

impl Routed for MetricStartTime {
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
}

impl MetricStartTime {
    /// Returns the value of the first start time metric, in nanoseconds.
    fn start_from_metric(&self, telemetry: &Telemetry) -> Option<u64> {
        let mut metrics = telemetry.scopes().flat_map(|scope| scope.metrics());
        let metric = metrics.find(|metric| self.metric_pattern.is_match(&metric.name()))?;
        let DataPoint::Number(point) = metric.points()?.iter().next()? else { return None };

        let seconds = point.value().map_or(0.0, Number::to_f64);
        let nanos = (seconds.fract() * 1e9) as u64;
        (seconds as u64).checked_mul(NANOS_PER_SECOND)?.checked_add(nanos)
    }

    fn needs_start_time(&self, entry: &Entry<'_>) -> bool {
        let is_eligible = match (entry.data.kind(), self.strategy) {
            (MetricKind::Gauge, _) => false,
            // Alloy does not check the temporality in these cases.
            (MetricKind::Summary, _)
            | (_, Strategy::StartTimeMetric)
            | (MetricKind::Sum, Strategy::TrueResetPoint) => true,
            _ => entry.data.temporality() == Temporality::CUMULATIVE,
        };
        let start = entry.point.start_time();
        is_eligible && (start == 0 || start == entry.point.time())
    }

    /// Sets the start time of a point. An error is the reason for dropping the point.
    fn adjust(
        &self,
        entry: &mut Entry<'_>,
        process_start: Option<u64>,
        streams: &mut Streams<Series>,
    ) -> Result<(), &'static str> {
        let time = entry.point.time();
        let Some(total) = Total::read(&entry.point) else {
            let start = streams.get(entry).map(|series| series.start).or(process_start).unwrap_or(time);
            entry.point.set_start_time(start);
            return Ok(());
        };
        let series = streams.track(entry, usize::MAX, || (Series::default(), 2 * total.heap_bytes()));
        let Some(Tracked { state: series, latest, .. }) = series else { return Ok(()) };

        let is_reset = series.previous.as_ref().map(|previous| total.is_reset_since(previous));
        // A retry can arrive after a newer point. As a reset, it would repeat the whole total.
        if is_reset == Some(true) && time < *latest {
            return Err("its timestamp, which is older than the latest of its series");
        }
        *latest = time;

        match is_reset {
            None => {
                series.start = process_start.unwrap_or(time);
                if self.strategy == Strategy::SubtractInitialPoint {
                    series.initial = Some(total.clone());
                    series.previous = Some(total);
                    return Err("the strategy subtract_initial_point, as the first point of its series");
                }
            }
            Some(true) => {
                series.start = time.saturating_sub(RESET_OFFSET);
                series.initial = None;
            }
            Some(false) => {}
        }
        if let Some(initial) = &series.initial {
            total.write_increase(initial, &mut entry.point);
        }
        entry.point.set_start_time(series.start);
        series.previous = Some(total);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use component::Services;
    use testkit::CollectedTelemetry;

    use super::*;
    use crate::processor::streams::testing::{counter_point, small_streams};

    #[test]
    fn idle_series_yield_to_new_ones_and_start_again() {
        let arguments: Arguments = syntax::decode_str("output {}", &syntax::Scope::new()).unwrap();
        let setup = Setup::detached("processor", Path::new("/nowhere"), Services::default());
        let processor = MetricStartTime::new(&arguments, &setup).unwrap();
        *processor.streams.lock() = small_streams();

        let (output, collected) = (Consumer::new("exporter"), CollectedTelemetry::default());
        output.fill(collected.clone());
        let next = Fanout::new(vec![output], &setup).unwrap();
        let has_output = |pod, time, expected: &str| {
            processor.apply(counter_point(pod, Temporality::CUMULATIVE, time), &next);

            let mut parts = collected.take().into_iter().flat_map(Telemetry::into_parts);
            parts.any(|part| otlp::to_json(Kind::Metrics, &part.bytes).contains(expected))
        };

        let admitted = (0..100).filter(|pod| has_output(*pod, 1, r#""startTimeUnixNano":"1""#)).count();
        assert!((10..100).contains(&admitted), "{admitted}");

        processor.streams.lock().mark_idle();
        assert!([2, 3].into_iter().all(|time| has_output(100, time, r#""startTimeUnixNano":"2""#)));
        assert!(has_output(0, 4, r#""startTimeUnixNano":"4""#), "an evicted series starts again");
    }
}
