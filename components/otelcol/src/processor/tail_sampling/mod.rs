//! `otelcol.processor.tail_sampling`: buffers spans until their trace is likely complete, then keeps or drops
//! the whole trace.

mod arguments;
mod policy;

use std::collections::VecDeque;
use std::sync::Once;
use std::time::{Duration, Instant};

use component::{BuildError, Fanout, Setup, Transform};
use hashbrown::{HashMap, HashSet};
use model::flow::{Consume as _, Downstream as _, Room, Signal as _};
use otlp::{Kind, Message, Otlp, Part, Telemetry};
use parking_lot::Mutex;
use prometheus::{IntCounter, IntCounterVec, IntGauge};
use proto::write;

use super::statements::Failures;
use crate::{Consumer, Exports, flush};
pub use arguments::Arguments;
use policy::{Asked, Says, Trace};

/// Fields of `Span`.
const TRACE: u32 = 1;
const PARENT: u32 = 4;
/// The memory limit for all buffered traces. Above it, the oldest traces are decided early.
const MAX_BYTES: usize = 2 << 30;

type Id = Box<[u8]>;

/// The `otelcol.processor.tail_sampling` component.
pub struct TailSampling {
    arguments: Arguments,
    policies: Vec<(String, Asked)>,
    failures: Failures,
    state: Mutex<State>,
    metrics: Metrics,
    component_id: Box<str>,
    /// Warns once that an exporter's durability guarantee does not cover the spans buffered here.
    durability_warning: Once,
}

#[derive(Default)]
struct State {
    waiting: HashMap<Id, Waiting>,
    /// Buffered traces in arrival order. May still contain traces that have been decided.
    order: VecDeque<(Id, Instant)>,
    /// Traces whose root span has arrived, in order of that arrival.
    rooted: VecDeque<(Id, Instant)>,
    bytes: usize,
    /// The decision caches: dropped traces at index 0, kept traces at index 1.
    decided: [Remembered; 2],
}

/// A buffered trace, encoded as an export request. Spans are copied so that a trace does not keep whole
/// incoming requests in memory.
struct Waiting {
    request: Vec<u8>,
    spans: usize,
    since: Instant,
}

/// A bounded set of trace IDs that evicts the oldest first.
#[derive(Default)]
struct Remembered {
    ids: HashSet<Id>,
    order: VecDeque<Id>,
}

impl Remembered {
    fn add(&mut self, id: Id, max: usize) {
        if self.ids.insert(id.clone()) {
            self.order.push_back(id);
        }
        while self.order.len() > max {
            self.order.pop_front().map(|oldest| self.ids.remove(&oldest));
        }
    }
}

struct Metrics {
    waiting: IntGauge,
    new: IntCounter,
    early: IntCounter,
    /// Counters of dropped and kept traces.
    decided: [IntCounter; 2],
    policies: IntCounterVec,
}

impl Metrics {
    /// Registers the metrics under the OpenTelemetry Collector's names
    /// (`processor/tailsamplingprocessor/metadata.yaml`).
    fn new(metrics: &component::Metrics) -> Result<Self, prometheus::Error> {
        let name = |name: &str| format!("otelcol_processor_tail_sampling_{name}");
        let help = "Global count of traces that were sampled or not";
        let decided = metrics.counters(&name("global_count_traces_sampled_total"), help, &["sampled"])?;
        Ok(Self {
            waiting: metrics.gauge(
                &name("sampling_traces_on_memory"),
                "Number of traces waiting for a sampling decision",
            )?,
            new: metrics.counter(&name("new_trace_id_received_total"), "Counts the arrival of new traces")?,
            early: metrics.counter(
                &name("sampling_trace_dropped_too_early_total"),
                "Count of traces that were decided before the configured wait time",
            )?,
            decided: ["false", "true"].map(|sampled| decided.with_label_values(&[sampled])),
            policies: metrics.counters(
                &name("count_traces_sampled_total"),
                "Count of traces that were sampled or not per sampling policy",
                &["policy", "sampled"],
            )?,
        })
    }
}

impl Transform for TailSampling {
    const NAME: &'static str = "otelcol.processor.tail_sampling";
    const ACTIVITY: &'static str = "sampling traces";
    const TICK: Option<Duration> = Some(Duration::from_millis(250));
    type Signal = Otlp;
    type Arguments = Arguments;
    type Exports = Exports;

    fn new(arguments: &Arguments, setup: &Setup) -> Result<Self, BuildError> {
        Ok(Self {
            policies: policy::compile(&arguments.policy).map_err(BuildError::new)?,
            arguments: arguments.clone(),
            failures: Failures::new(setup)?,
            state: Mutex::default(),
            metrics: Metrics::new(setup.metrics()).map_err(BuildError::new)?,
            component_id: setup.id().into(),
            durability_warning: Once::new(),
        })
    }

    fn outputs(arguments: &Arguments) -> Vec<Consumer> {
        arguments.output.receivers()
    }

    fn exports(&self, input: Consumer) -> Exports {
        Exports { input }
    }

    fn apply(&self, telemetry: Telemetry, next: &Fanout<Otlp>) {
        if telemetry.kind() != Kind::Traces {
            return next.consume(telemetry);
        }
        if !self.durability_warning.is_completed() && next.is_durable(Kind::Traces) {
            self.durability_warning.call_once(|| {
                tracing::warn!(
                    component_id = &*self.component_id,
                    decision_wait = ?self.arguments.decision_wait,
                    "spans are acknowledged before the sampling decision; a crash loses undecided traces \
                     despite the exporter's sending_queue settings"
                );
            });
        }
        let late = self.take(&telemetry);
        // Clients time out long before the decision, so they cannot wait for it.
        Otlp::settle(telemetry);
        if !late.is_empty() {
            next.consume(late);
        }
    }

    /// Decides the traces that are due. `all` is set when the component stops or its arguments change.
    fn release(&self, all: bool, next: &Fanout<Otlp>) {
        let due = self.due(all);
        let mut kept = Telemetry::empty(Kind::Traces);
        let is_dropped = all && self.arguments.drop_pending_traces_on_shutdown;
        for (id, waiting) in due {
            let part = Part { bytes: waiting.request.into(), items: waiting.spans, ..Part::default() };
            let trace = Telemetry::of(Kind::Traces, part);
            // Spans that arrived while their trace was being decided follow that earlier decision.
            let before = self.state.lock().decision(&id);
            let keeps = before.unwrap_or_else(|| !is_dropped && self.should_sample(&trace));
            self.metrics.decided[usize::from(keeps)].inc();
            let max = self.remembers(keeps);
            self.state.lock().decided[usize::from(keeps)].add(id, max);
            if keeps {
                kept.append(trace);
            }
        }
        if !kept.is_empty() {
            flush::forward(kept, next);
        }
    }

    fn keeps(&self) -> bool {
        !self.state.lock().waiting.is_empty()
    }

    fn room(&self) -> Room {
        let is_full =
            self.arguments.block_on_overflow && self.state.lock().waiting.len() >= self.arguments.num_traces;
        if is_full { Room::Blocked } else { Room::Free }
    }
}

impl TailSampling {
    /// Adds spans to their buffered traces. Returns the late spans of traces that were already sampled.
    fn take(&self, telemetry: &Telemetry) -> Telemetry {
        let (mut late, mut late_spans) = (Vec::new(), 0);
        let mut state = self.state.lock();
        for resource in telemetry.resources() {
            for scope in resource.scopes() {
                let mut traces: HashMap<Id, (Vec<u8>, usize, bool)> = HashMap::new();
                for span in scope.items() {
                    let id = span.bytes(TRACE);
                    let trace = match traces.get_mut(&*id) {
                        Some(trace) => trace,
                        None => traces.entry((&*id).into()).or_default(),
                    };
                    write::bytes(2, span.content(), &mut trace.0);
                    trace.1 += 1;
                    trace.2 |= span.bytes(PARENT).iter().all(|byte| *byte == 0);
                }
                for (id, (spans, count, has_root)) in traces {
                    let frame = |out: &mut Vec<u8>| framed(&resource.about(), &scope.about(), &spans, out);
                    if state.decided[1].ids.contains(&id) {
                        frame(&mut late);
                        late_spans += count;
                    } else if !state.decided[0].ids.contains(&id) {
                        self.add(&mut state, id, count, has_root, &frame);
                    }
                }
            }
        }
        self.metrics.waiting.set(state.waiting.len() as i64);
        super::super::connector::made(Kind::Traces, late, late_spans)
    }

    fn add(&self, state: &mut State, id: Id, spans: usize, has_root: bool, frame: &dyn Fn(&mut Vec<u8>)) {
        let now = Instant::now();
        if !state.waiting.contains_key(&id) {
            self.metrics.new.inc();
            state.order.push_back((id.clone(), now));
        }
        let waiting = state.waiting.entry(id.clone()).or_insert_with(|| Waiting {
            request: Vec::new(),
            spans: 0,
            since: now,
        });
        let before = waiting.request.len();
        frame(&mut waiting.request);
        waiting.spans += spans;
        state.bytes += waiting.request.len() - before;
        let largest = self.arguments.maximum_trace_size_bytes;
        if largest > 0 && waiting.request.len() > largest {
            state.bytes -= waiting.request.len();
            state.waiting.remove(&id);
            self.metrics.decided[0].inc();
            state.decided[0].add(id, self.remembers(false));
        } else if has_root && !self.arguments.decision_wait_after_root_received.is_zero() {
            state.rooted.push_back((id, now));
        }
    }

    fn remembers(&self, kept: bool) -> usize {
        let cache = &self.arguments.decision_cache;
        let size = if kept { cache.sampled_cache_size } else { cache.non_sampled_cache_size };
        size.max(self.arguments.num_traces)
    }

    /// Removes and returns the traces that are due, and the oldest traces while a limit is exceeded.
    fn due(&self, all: bool) -> Vec<(Id, Waiting)> {
        let Arguments { decision_wait, decision_wait_after_root_received: after_root, num_traces, .. } =
            &self.arguments;
        let mut state = self.state.lock();
        let mut due = Vec::new();
        while let Some((_, since)) = state.order.front() {
            let is_due = all || since.elapsed() >= *decision_wait;
            let is_early = !is_due && (state.waiting.len() > *num_traces || state.bytes > MAX_BYTES);
            if !is_due && !is_early {
                break;
            }
            self.metrics.early.inc_by(u64::from(is_early));
            let next = state.order.pop_front();
            due.extend(next.and_then(|(id, since)| state.remove(id, since)));
        }
        while state.rooted.front().is_some_and(|(_, since)| since.elapsed() >= *after_root) {
            let next = state.rooted.pop_front();
            due.extend(next.and_then(|(id, _)| {
                let since = state.waiting.get(&id)?.since;
                state.remove(id, since)
            }));
        }
        self.metrics.waiting.set(state.waiting.len() as i64);
        due
    }

    /// Evaluates the policies and returns whether to keep the trace (`makeDecision` in
    /// `tailsamplingprocessor/processor.go`).
    fn should_sample(&self, trace: &Telemetry) -> bool {
        let about = Trace { telemetry: trace, spans: trace.items(), bytes: trace.len() };
        let mut best = Says::Nothing;
        for (name, policy) in &self.policies {
            let says = policy.ask(&about, &self.failures);
            let wants = says == Says::Keep;
            self.metrics.policies.with_label_values(&[&**name, if wants { "true" } else { "false" }]).inc();
            best = best.max(says);
            if says == Says::Drop || says == Says::Keep && self.arguments.sample_on_first_match {
                break;
            }
        }
        best == Says::Keep
    }
}

impl State {
    /// Returns the cached decision for a trace.
    fn decision(&self, id: &Id) -> Option<bool> {
        [true, false].into_iter().find(|kept| self.decided[usize::from(*kept)].ids.contains(id))
    }

    /// Removes a buffered trace if it arrived at `since`. A newer trace with the same ID is left in place.
    fn remove(&mut self, id: Id, since: Instant) -> Option<(Id, Waiting)> {
        if self.waiting.get(&id)?.since != since {
            return None;
        }
        let waiting = self.waiting.remove(&id)?;
        self.bytes -= waiting.request.len();
        Some((id, waiting))
    }
}

/// Writes spans with their resource and scope.
fn framed(resource: &Message<'_>, scope: &Message<'_>, spans: &[u8], out: &mut Vec<u8>) {
    write::message(1, out, |out| {
        write::message(1, out, |out| resource.write(out));
        write::message(2, out, |out| {
            write::message(1, out, |out| scope.write(out));
            out.extend_from_slice(spans);
        });
    });
}

#[cfg(test)]
mod tests;
