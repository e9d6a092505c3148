//! `otelcol.processor.interval`: periodically forwards the latest point of each series.

use std::time::{Duration, Instant};

use component::{BuildError, Fanout, Setup, Transform};
use model::flow::{Consume as _, Signal as _};
use otlp::{Entry, Gather, Kind, Level, Message, Otlp, Part, Shape, Telemetry};
use parking_lot::Mutex;
use syntax::Block;

use super::streams::{CUMULATIVE, Streams, TIME, is_aggregated, only_rises};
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
    /// Has no effect.
    #[syntax(block)]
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
struct Last {
    /// The encoded resource, scope, metric, data message (such as `Sum`) and point.
    messages: [Vec<u8>; 5],
    shape: Shape,
    time: u64,
}

/// The `otelcol.processor.interval` component.
pub struct Interval {
    arguments: Arguments,
    state: Mutex<(Streams<Last>, Instant)>,
}

impl Transform for Interval {
    const NAME: &'static str = "otelcol.processor.interval";
    const ACTIVITY: &'static str = "buffering the latest points";
    const TICK: Option<Duration> = Some(Duration::from_millis(250));
    type Signal = Otlp;
    type Arguments = Arguments;
    type Exports = Exports;

    fn new(arguments: &Arguments, _: &Setup) -> Result<Self, BuildError> {
        Ok(Self { arguments: arguments.clone(), state: Mutex::new((Streams::default(), Instant::now())) })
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
        let passing =
            telemetry.rewrite(Level::Item, &mut |entry| self.passes(entry) || !keep(&mut state.0, entry));
        drop(state);
        if passing.is_empty() { Otlp::settle(passing) } else { next.consume(passing) }
    }

    fn release(&self, all: bool, next: &Fanout<Otlp>) {
        let mut state = self.state.lock();
        if state.0.len() == 0 || !all && state.1.elapsed() < self.arguments.interval {
            return;
        }
        state.1 = Instant::now();
        let last: Vec<Last> = state.0.take().collect();
        drop(state);
        let mut gathered = Gather::new(Kind::Metrics);
        for Last { messages, shape, .. } in &last {
            let [resource, scope, metric, data, item] =
                messages.each_ref().map(|message| Message::new(message));
            let (kind, event) = (Kind::Metrics, Message::default());
            gathered.add(&Entry {
                kind,
                resource,
                scope,
                metric,
                data,
                shape: *shape,
                item,
                event,
                origin: None,
            });
        }
        let part = Part { bytes: gathered.finish(), items: last.len(), ..Part::default() };
        flush::forward(Telemetry::of(Kind::Metrics, part), next);
    }

    fn keeps(&self) -> bool {
        self.state.lock().0.len() > 0
    }
}

impl Interval {
    fn passes(&self, entry: &Entry<'_>) -> bool {
        match entry.shape {
            Shape::Gauge => self.arguments.passthrough.gauge,
            Shape::Summary => self.arguments.passthrough.summary,
            _ => !is_aggregated(entry, CUMULATIVE) || !only_rises(entry),
        }
    }
}

/// Stores the point unless a newer one is already stored. Returns `false` if the series limit is reached.
fn keep(streams: &mut Streams<Last>, entry: &Entry<'_>) -> bool {
    let time = entry.item.number(TIME);
    let last = || {
        let written = |message: &Message<'_>| {
            let mut out = Vec::new();
            message.write(&mut out);
            out
        };
        let messages = [&entry.resource, &entry.scope, &entry.metric, &entry.data, &entry.item].map(written);
        Last { messages, shape: entry.shape, time }
    };
    let Some(known) = streams.of(entry, usize::MAX, last) else { return false };
    if time > known.time {
        *known = last();
    }
    true
}
