//! `otelcol.processor.deltatocumulative`: converts delta metrics to cumulative temporality.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use byte_reader::ByteReader as _;
use cluster::Cluster;
use component::{Buffering, BuildError, DropRecorder, Fanout, Flush, Parts, Setup, Transform};
use model::flow::Consume as _;
use otlp::{DataPoint, Kind, Level, Otlp, Telemetry, Temporality};
use parking_lot::Mutex;
use prometheus::{IntCounterVec, IntGauge};
use self_metrics::LossCause;
use syntax::Block;

use super::point_value::PointValue;
use super::streams::{InvalidState, MovableState, MovedSeries, Streams, has_temporality, is_pulled};
use crate::clustering::{Clustering, RouteBy, Routed, RoutingKey};
use crate::connector::flush_clock::zero_range;
use crate::dropped::copy_without_receipts;
use crate::dropped::publish_entry;
use crate::output::DebugMetrics;
use crate::{Consumer, Exports, Output};

/// Prometheus regards a series as ended after this long without samples.
const DEFAULT_MAX_STALE: Duration = Duration::from_secs(300);

/// Accumulates delta sums and histograms into cumulative ones, for backends such as Prometheus. Out-of-order
/// points are dropped.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// How long a series may go without points before its state is removed. Must be greater than 0.
    #[syntax(default = DEFAULT_MAX_STALE)]
    pub max_stale: Duration,
    /// Maximum number of tracked series. Points of further series are dropped. Must be greater than 0.
    #[syntax(default = i64::MAX)]
    pub max_streams: i64,
    /// Determines whether the nodes of a cluster forward the pushed points of each resource to one of them.
    #[syntax(block)]
    pub clustering: Option<Clustering>,
    /// The components that receive this component's output.
    #[syntax(block, required)]
    pub output: Output,
    /// Has no effect: the component's own metrics have no high-cardinality labels.
    #[syntax(block, ignored)]
    pub debug_metrics: DebugMetrics,
}

impl Arguments {
    fn validate(&self) -> Result<(), String> {
        if self.max_stale.is_zero() || self.max_streams <= 0 {
            return Err("max_stale and max_streams must be greater than 0".to_owned());
        }
        Ok(())
    }
}

/// The accumulated state of a series.
struct AccumulatedSeries {
    value: PointValue,
    start: u64,
    last_time: u64,
    /// A period without deltas, which a late one may fill. It does not move with the series.
    gap: Range<u64>,
    /// The timestamp of the latest sample, which can be later than `last_time`.
    sample_time: u64,
}

impl AccumulatedSeries {
    /// Returns the timestamp for a total at `time`, in a later millisecond than the previous one. It leads
    /// by at most a second, because backends reject samples from the future.
    fn next_sample_time(&mut self, time: u64) -> u64 {
        const MILLISECOND: u64 = 1_000_000;

        let previous = self.sample_time.max(self.last_time) / MILLISECOND;
        let next = previous.saturating_add(1).saturating_mul(MILLISECOND);
        self.sample_time = next.clamp(time, time.saturating_add(1000 * MILLISECOND));
        self.sample_time
    }

    /// Records the period of a delta. Returns false if an earlier delta may have covered it.
    fn cover(&mut self, period: Range<u64>) -> bool {
        if period.end > self.last_time {
            if period.start > self.last_time {
                self.gap = self.last_time..period.start;
            }
            return true;
        }

        let is_in_gap = !period.is_empty() && self.gap.start <= period.start && period.end <= self.gap.end;
        if is_in_gap && period.end == self.gap.end {
            self.gap.end = period.start;
        } else if is_in_gap {
            self.gap.start = period.end;
        }
        is_in_gap
    }
}

impl MovableState for AccumulatedSeries {
    fn encode(&self, out: &mut Vec<u8>) {
        out.extend(self.start.to_le_bytes());
        out.extend(self.last_time.to_le_bytes());
        self.value.encode_with_extremes(out);
    }

    fn decode(input: &mut &[u8]) -> Result<Self, InvalidState> {
        Ok(Self {
            start: input.take_u64_le()?,
            last_time: input.take_u64_le()?,
            value: PointValue::decode_with_extremes(input)?,
            gap: 0..0,
            sample_time: 0,
        })
    }

    fn heap_bytes(&self) -> usize {
        self.value.heap_bytes()
    }
}

/// What became of a point that is kept.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Outcome {
    /// It is the first of its series.
    Started,
    /// It continues its series, or needs no conversion.
    Forwarded,
}

/// Why a point is dropped.
#[derive(Clone, Copy)]
enum DropReason {
    Limit,
    OlderStart,
    OutOfOrder,
}

impl DropReason {
    /// Returns the `error` label of the counter of points.
    const fn label(self) -> &'static str {
        match self {
            Self::Limit => "limit",
            Self::OlderStart => "delta.ErrOlderStart",
            Self::OutOfOrder => "delta.ErrOutOfOrder",
        }
    }

    /// Returns the text for live debugging.
    const fn description(self) -> &'static str {
        match self {
            Self::Limit => "max_streams or the memory limit for series",
            Self::OlderStart => "its start time, which is older than that of its series",
            Self::OutOfOrder => "its timestamp, which is not newer than the latest of its series",
        }
    }
}

/// The `otelcol.processor.deltatocumulative` component.
pub struct DeltaToCumulative {
    arguments: Arguments,
    /// Shared with the instances before and after a reload.
    streams: Arc<Mutex<Streams<AccumulatedSeries>>>,
    /// Whether the totals become samples. Those have milliseconds, and need not equal Alloy's output.
    is_embedded: bool,
    /// `None` if the node processes only its own input.
    cluster: Option<Arc<Cluster>>,
    tracked: IntGauge,
    points: IntCounterVec,
    dropped: DropRecorder<Otlp>,
}

impl Transform for DeltaToCumulative {
    const NAME: &'static str = "otelcol.processor.deltatocumulative";
    const ACTIVITY: &'static str = "accumulating deltas";
    type Signal = Otlp;
    type Arguments = Arguments;
    type Exports = Exports;

    fn new(arguments: &Arguments, setup: &Setup) -> Result<Self, BuildError> {
        // The names match the OpenTelemetry Collector's
        // (`processor/deltatocumulativeprocessor/metadata.yaml`).
        let metrics = setup.metrics();
        let tracked = metrics.gauge("otelcol_deltatocumulative_streams_tracked", "number of streams tracked");
        let stale = i64::try_from(arguments.max_stale.as_secs()).unwrap_or(i64::MAX);
        for (name, help, value) in [
            ("limit", "Maximum number of tracked series.", arguments.max_streams),
            ("max_stale_seconds", "Time without points after which a series is removed, in seconds.", stale),
        ] {
            let gauge = metrics.gauge(&format!("otelcol_deltatocumulative_streams_{name}"), help);
            gauge.map_err(BuildError::new)?.set(value);
        }
        let help = "total number of datapoints processed. may have 'error' attribute, if processing failed";
        let points = metrics.counters("otelcol_deltatocumulative_datapoints_total", help, &["error"]);
        Ok(Self {
            arguments: arguments.clone(),
            is_embedded: false,
            streams: Arc::new(Mutex::new(Streams::new(setup)?)),
            cluster: setup
                .services()
                .get()
                .filter(|_| arguments.clustering.as_ref().is_none_or(|block| block.enabled)),
            tracked: tracked.map_err(BuildError::new)?,
            points: points.map_err(BuildError::new)?,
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

        let output = self.accumulate(telemetry, next);
        if !output.is_empty() {
            next.consume(output);
        }
    }

    fn parts(&self) -> Parts<'_, Otlp> {
        Parts { buffer: Some(self), ..Parts::default() }
    }
}

impl Buffering<Otlp> for DeltaToCumulative {
    fn tick(&self) -> Option<Duration> {
        Some(Duration::from_secs(10))
    }

    fn release(&self, _: Flush, _: &Fanout<Otlp>) {
        self.sweep();
    }
}

impl DeltaToCumulative {
    /// Creates the conversion for another component, which gives each resource the owner of `key_of`.
    pub(crate) fn embedded(
        is_clustered: bool,
        key_of: fn(&otlp::Resource<'_>) -> RoutingKey,
        setup: &Setup,
    ) -> Result<Self, BuildError> {
        let arguments = Arguments {
            max_stale: DEFAULT_MAX_STALE,
            max_streams: i64::MAX,
            clustering: (!is_clustered).then_some(Clustering { enabled: false }),
            output: Output::default(),
            debug_metrics: DebugMetrics::default(),
        };

        let conversion = Self { is_embedded: true, ..Self::new(&arguments, setup)? };
        conversion.streams.lock().key_of = key_of;
        Ok(conversion)
    }

    /// Removes the series that have ended.
    pub(crate) fn sweep(&self) {
        let mut streams = self.streams.lock();
        streams.remove_stale(self.arguments.max_stale);
        self.tracked.set(streams.len() as i64);
    }

    /// Replaces the deltas of metrics with their totals. `next` determines the tenants.
    pub(crate) fn accumulate(&self, telemetry: Telemetry, next: &Fanout<Otlp>) -> Telemetry {
        let has_peers = self.cluster.as_ref().is_some_and(|cluster| cluster.peers().len() > 1);
        let mut streams = self.streams.lock();
        // With the block, the manual guarantees a zero before every new total.
        let may_restart = self.arguments.clustering.as_ref().is_some_and(|clustering| clustering.enabled)
            || streams.has_loss_within(self.arguments.max_stale);

        let mut needs_zero = Vec::new();
        let summed = streams.rewrite(telemetry, next, |streams, entry| {
            let outcome = self.add(streams, entry, has_peers);
            self.points.with_label_values(&[outcome.err().map_or("", DropReason::label)]).inc();
            if may_restart {
                needs_zero.extend(outcome.map(|outcome| outcome == Outcome::Started && !is_pulled(entry)));
            }
            if let Err(reason) = outcome {
                let cause =
                    if matches!(reason, DropReason::Limit) { LossCause::Limit } else { LossCause::Timestamp };
                self.dropped.count_loss(entry.kind, 1, cause);
                publish_entry(&self.dropped, entry, reason.description());
            }
            outcome.is_ok()
        });
        drop(streams);

        let mut output = self.zeros(&summed, &needs_zero);
        output.append(summed);
        output
    }

    /// Replaces a delta with the total of its series.
    fn add(
        &self,
        streams: &mut Streams<AccumulatedSeries>,
        entry: &mut otlp::Entry<'_>,
        has_peers: bool,
    ) -> Result<Outcome, DropReason> {
        if !has_temporality(entry, Temporality::DELTA) {
            return Ok(Outcome::Forwarded);
        }
        entry.data.set_temporality(Temporality::CUMULATIVE);

        let Some(delta) = PointValue::read(&entry.point) else {
            // A NaN is not added. With its own start time, it would signal a reset of the series.
            if let Some(sum) = streams.get(entry) {
                entry.point.set_start_time(sum.start);
            }
            return Ok(Outcome::Forwarded);
        };

        let start = entry.point.start_time();
        let mut time = entry.point.time();
        let max = usize::try_from(self.arguments.max_streams).unwrap_or(usize::MAX);
        let mut is_new = false;
        let sum = streams.get_or_insert(entry, max, || {
            is_new = true;
            (
                AccumulatedSeries {
                    value: delta.clone(),
                    start,
                    last_time: time,
                    gap: 0..start,
                    sample_time: 0,
                },
                delta.heap_bytes(),
            )
        });

        let sum = sum.ok_or(DropReason::Limit)?;
        if is_new {
            return Ok(Outcome::Started);
        }
        if self.is_embedded {
            if !is_count_of_connector(entry) && !sum.cover(start..time) {
                return Err(DropReason::OutOfOrder);
            }
            time = time.max(sum.last_time);
            entry.point.set_time(sum.next_sample_time(time));
        } else if has_peers && is_count_of_connector(entry) {
            time = time.max(sum.last_time.saturating_add(1));
            entry.point.set_time(time);
        } else if start < sum.start {
            return Err(DropReason::OlderStart);
        } else if time <= sum.last_time {
            return Err(DropReason::OutOfOrder);
        }

        // An incompatible point, such as one with different bucket bounds, resets the series.
        match sum.value.checked_add(&delta) {
            Some(total) => sum.value = total,
            None => (sum.value, sum.start) = (delta, start),
        }
        sum.last_time = time;
        sum.value.write(&mut entry.point);
        entry.point.set_start_time(sum.start);
        Ok(Outcome::Forwarded)
    }

    /// Returns a zero for each point of `totals` whose entry in `needs_zero` is set. Without it, `rate()` would
    /// miss a restart after a lost total, unless the first delta is less than the former total.
    fn zeros(&self, totals: &Telemetry, needs_zero: &[bool]) -> Telemetry {
        if !needs_zero.contains(&true) {
            return Telemetry::empty(Kind::Metrics);
        }

        let copy = copy_without_receipts(totals);
        let mut needs_zero = needs_zero.iter();
        copy.rewrite(Level::Item, &mut |entry| {
            needs_zero.next() == Some(&true) && self.rewind(&mut entry.point).is_some()
        })
    }

    /// Turns the first point of a series into its zero. A delta starts where the previous one ended, so the
    /// zero follows the former owner's last point. Returns `None` if the start time is missing or implausible.
    fn rewind(&self, point: &mut DataPoint<'_>) -> Option<()> {
        let (start, end) = (point.start_time(), point.time());
        let is_recent =
            start != 0 && Duration::from_nanos(end.checked_sub(start)?) <= self.arguments.max_stale;
        let range = zero_range(start, end).filter(|_| is_recent)?;

        let value = PointValue::read(point)?;
        value.delta_since(&value)?.write(point);
        point.set_time(range.end);

        match point {
            DataPoint::Number(point) => point.set_exemplars(Vec::new()),
            DataPoint::Histogram(point) => point.set_exemplars(Vec::new()),
            DataPoint::Exponential(point) => point.set_exemplars(Vec::new()),
            DataPoint::Summary(_) => {}
        }
        Some(())
    }
}

/// Returns whether a point covers no period and comes from no client, like those of `otelcol.connector.count`.
/// The nodes generate such points for the same series concurrently, so they arrive in any order.
fn is_count_of_connector(entry: &otlp::Entry<'_>) -> bool {
    let start = entry.point.start_time();
    let is_generated = entry.origin.is_none_or(|origin| origin.peer.is_none() && !origin.is_pulled());

    is_generated && (start == 0 || start == entry.point.time())
}

impl Routed for DeltaToCumulative {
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
        let processor = DeltaToCumulative::new(&arguments, &setup).unwrap();
        *processor.streams.lock() = small_streams();

        let (output, collected) = (Consumer::new("exporter"), CollectedTelemetry::default());
        output.fill(collected.clone());
        let next = Fanout::new(vec![output], &setup).unwrap();
        let has_output = |pod, time, expected: &str| {
            processor.apply(counter_point(pod, Temporality::DELTA, time), &next);

            let mut parts = collected.take().into_iter().flat_map(Telemetry::into_parts);
            parts.any(|part| otlp::to_json(Kind::Metrics, &part.bytes).contains(expected))
        };

        let admitted = (0..100).filter(|pod| has_output(*pod, 1, r#""asInt":"5""#)).count();
        assert!((10..100).contains(&admitted), "{admitted}");

        processor.streams.lock().mark_idle();
        assert!(has_output(100, 2, r#""asInt":"5""#) && has_output(100, 3, r#""asInt":"10""#));
        assert!(has_output(0, 2, r#""asInt":"5""#), "the total of an evicted series starts again");
    }
}
