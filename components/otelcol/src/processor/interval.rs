//! `otelcol.processor.interval`: periodically forwards the latest point of each series.

use std::time::{Duration, Instant};

use component::{BuildError, Fanout, Setup, Transform};
use model::flow::{Consume as _, Signal as _};
use otlp::{Entry, ExportBuilder, Kind, Level, Message, MetricKind, Otlp, Part, Telemetry};
use parking_lot::Mutex;
use syntax::Block;

use super::streams::{CUMULATIVE, Streams, TIME, has_temporality, is_monotonic};
use crate::output::DebugMetrics;
use crate::{Consumer, Exports, Output, flush};

/// Reduces the rate of data points by forwarding only the latest point of each series once per interval.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// Interval at which the latest points are forwarded. Must be greater than 0.
    #[syntax(default = Duration::from_secs(60))]
    pub interval: Duration,
    /// Metric types that are forwarded immediately. Delta metrics and non-monotonic sums always are.
    #[syntax(block)]
    pub passthrough: Passthrough,
    /// The components that receive this component's output.
    #[syntax(block, required)]
    pub output: Output,
    /// Has no effect: the component's own metrics have no high-cardinality labels.
    #[syntax(block, ignored)]
    pub debug_metrics: DebugMetrics,
}

/// Metric types that are forwarded immediately. Delta metrics and non-monotonic sums always are.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct Passthrough {
    /// Forward gauges immediately.
    pub gauge: bool,
    /// Forward summaries immediately.
    pub summary: bool,
}

impl Arguments {
    fn validate(&self) -> Result<(), String> {
        if self.interval.is_zero() { Err("interval must be greater than 0".to_owned()) } else { Ok(()) }
    }
}

/// The latest point of a series, with its enclosing messages.
struct LatestPoint {
    /// The encoded resource, scope, metric, data message (such as `Sum`) and point.
    messages: [Vec<u8>; 5],
    /// The schema URLs of the resource and the scope.
    schema_urls: [String; 2],
    shape: MetricKind,
    time: u64,
}

/// The `otelcol.processor.interval` component.
pub struct Interval {
    arguments: Arguments,
    state: Mutex<(Streams<LatestPoint>, Instant)>,
}

impl Transform for Interval {
    const NAME: &'static str = "otelcol.processor.interval";
    const ACTIVITY: &'static str = "buffering the latest points";
    const TICK: Option<Duration> = Some(Duration::from_millis(250));
    type Signal = Otlp;
    type Arguments = Arguments;
    type Exports = Exports;

    fn new(arguments: &Arguments, setup: &Setup) -> Result<Self, BuildError> {
        Ok(Self { arguments: arguments.clone(), state: Mutex::new((Streams::new(setup)?, Instant::now())) })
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
        let mut state = self.state.lock();
        let passthrough = telemetry.rewrite(Level::Item, &mut |entry| {
            self.is_passthrough(entry) || !store_latest(&mut state.0, entry)
        });
        drop(state);
        if passthrough.is_empty() { Otlp::acknowledge(passthrough) } else { next.consume(passthrough) }
    }

    fn release(&self, flush_all: bool, next: &Fanout<Otlp>) {
        let mut state = self.state.lock();
        let (streams, last_flush) = &mut *state;
        if streams.len() == 0 || (!flush_all && last_flush.elapsed() < self.arguments.interval) {
            return;
        }
        *last_flush = Instant::now();
        let latest_points: Vec<LatestPoint> = streams.take().collect();
        drop(state);
        let mut builder = ExportBuilder::new(Kind::Metrics);
        for LatestPoint { messages, schema_urls, shape, .. } in &latest_points {
            let [mut resource, mut scope, metric, data, item] =
                messages.each_ref().map(|message| Message::new(message));
            for (message, url) in [&mut resource, &mut scope].into_iter().zip(schema_urls) {
                if !url.is_empty() {
                    message.set_schema_url(url.clone());
                }
            }
            let (kind, event) = (Kind::Metrics, Message::default());
            builder.add(&Entry {
                kind,
                resource,
                scope,
                metric,
                data,
                point_count: 0,
                shape: *shape,
                item,
                event,
                origin: None,
            });
        }
        let part = Part { bytes: builder.finish(), items: latest_points.len(), ..Part::default() };
        flush::forward(Telemetry::from_part(Kind::Metrics, part), next);
    }

    fn has_buffered_data(&self) -> bool {
        self.state.lock().0.len() > 0
    }
}

impl Interval {
    fn is_passthrough(&self, entry: &Entry<'_>) -> bool {
        match entry.shape {
            MetricKind::Gauge => self.arguments.passthrough.gauge,
            MetricKind::Summary => self.arguments.passthrough.summary,
            _ => !has_temporality(entry, CUMULATIVE) || !is_monotonic(entry),
        }
    }
}

/// Stores the point unless a newer one is already stored. Returns `false` if the series limit is reached.
fn store_latest(streams: &mut Streams<LatestPoint>, entry: &Entry<'_>) -> bool {
    let time = entry.item.number(TIME);
    let to_latest_point = || {
        let encode = |message: &Message<'_>| {
            let mut out = Vec::new();
            message.write(&mut out);
            out
        };
        let messages = [&entry.resource, &entry.scope, &entry.metric, &entry.data, &entry.item].map(encode);
        let schema_urls = [&entry.resource, &entry.scope].map(|message| message.schema_url().into_owned());
        LatestPoint { messages, schema_urls, shape: entry.shape, time }
    };
    let new = || {
        let point = to_latest_point();
        // A flush copies the messages.
        let heap_bytes = 2 * point.messages.iter().map(Vec::capacity).sum::<usize>();
        (point, heap_bytes)
    };
    let Some(stored) = streams.get_or_insert(entry, usize::MAX, new) else { return false };
    if time > stored.time {
        *stored = to_latest_point();
    }
    true
}
