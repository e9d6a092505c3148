//! The open traces and the recent decisions. They do not depend on the policies, so a reload keeps them.

use std::cmp::Reverse;
use std::collections::{BinaryHeap, VecDeque};

use component::StateCharge;
use hashbrown::{HashMap, HashSet};
use otlp::{Kind, Part, Telemetry};
use tokio::time::Instant;

use crate::tenant::Tenant;

/// The estimated memory of a buffered trace, without its spans.
const TRACE_BYTES: usize = 256;

pub(super) type TraceId = Box<[u8]>;

#[derive(Default)]
pub(super) struct State {
    pub buffered: HashMap<TraceId, BufferedTrace>,
    /// Buffered traces, oldest first. May still contain traces that have been decided or moved.
    pub order: BinaryHeap<Reverse<(Instant, TraceId)>>,
    /// Traces whose root span has arrived, in order of that arrival.
    pub rooted: VecDeque<(TraceId, Instant)>,
    pub bytes: usize,
    pub kept: TraceIdCache,
    pub dropped: TraceIdCache,
    /// Those of `dropped` that were decided early.
    pub dropped_early: TraceIdCache,
}

impl State {
    /// Returns the estimated memory of the buffered traces.
    pub fn used_bytes(&self) -> usize {
        self.bytes + self.buffered.len() * TRACE_BYTES
    }

    /// Returns whether a trace was kept, if its decision is cached.
    pub fn decision(&self, id: &[u8]) -> Option<bool> {
        if self.kept.ids.contains(id) { Some(true) } else { self.dropped.ids.contains(id).then_some(false) }
    }

    /// Removes a buffered trace.
    pub fn remove(&mut self, id: &[u8]) -> Option<(TraceId, BufferedTrace)> {
        let (id, trace) = self.buffered.remove_entry(id)?;
        self.bytes -= trace.bytes;
        Some((id, trace))
    }

    /// Removes the first entry of [`State::order`], and its trace unless the entry is outdated.
    pub fn pop_oldest(&mut self) -> Option<(TraceId, BufferedTrace)> {
        let Reverse((arrived_at, id)) = self.order.pop()?;
        if self.buffered.get(&id)?.arrived_at == arrived_at { self.remove(&id) } else { None }
    }
}

/// A buffered trace. Spans are copied so that a trace does not keep whole incoming requests in memory.
pub(super) struct BufferedTrace {
    /// A trace can pass through the services of several tenants. It gets one decision.
    requests: Vec<BufferedSpans>,
    /// The size of all requests.
    pub bytes: usize,
    /// The start of `decision_wait`.
    pub arrived_at: Instant,
    /// How often the trace has changed its node.
    pub moves: u8,
    /// Whether another node owns the trace, but it has moved too often.
    pub is_stranded: bool,
    /// Whether it is decided before `decision_wait` has passed, for lack of capacity.
    pub is_early: bool,
    charge: StateCharge,
}

/// The spans of a trace that one tenant has sent, encoded as an export request.
struct BufferedSpans {
    tenant: Tenant,
    request: Vec<u8>,
    spans: usize,
}

impl BufferedTrace {
    pub fn new(arrived_at: Instant, charge: StateCharge) -> Self {
        Self {
            requests: Vec::new(),
            bytes: 0,
            arrived_at,
            moves: 0,
            is_stranded: false,
            is_early: false,
            charge,
        }
    }

    /// Adds spans and returns their encoded size.
    pub fn add(&mut self, tenant: &Tenant, spans: usize, encode_spans: &dyn Fn(&mut Vec<u8>)) -> usize {
        let index = self.requests.iter().position(|other| other.tenant == *tenant).unwrap_or_else(|| {
            self.requests.reserve_exact(1);
            self.requests.push(BufferedSpans { tenant: tenant.clone(), request: Vec::new(), spans: 0 });
            self.requests.len() - 1
        });

        let buffered = &mut self.requests[index];
        let previous = buffered.request.len();
        encode_spans(&mut buffered.request);
        buffered.spans += spans;
        let added = buffered.request.len() - previous;

        self.bytes += added;
        let tenant_bytes: usize = self.requests.iter().map(|buffered| buffered.tenant.heap_bytes()).sum();
        self.charge.resize(TRACE_BYTES + self.bytes + tenant_bytes);
        added
    }

    /// Returns one request for each tenant.
    pub fn into_parts(self) -> impl Iterator<Item = Part> {
        self.requests.into_iter().map(|buffered| buffered.tenant.part(buffered.request, buffered.spans))
    }

    pub fn into_telemetry(self) -> Telemetry {
        let mut trace = Telemetry::empty(Kind::Traces);
        self.into_parts().for_each(|part| trace.push(part));
        trace
    }
}

/// A bounded set of trace IDs that evicts the oldest first.
#[derive(Default)]
pub(super) struct TraceIdCache {
    ids: HashSet<TraceId>,
    order: VecDeque<TraceId>,
}

impl TraceIdCache {
    pub fn len(&self) -> usize {
        self.order.len()
    }

    pub fn contains(&self, id: &[u8]) -> bool {
        self.ids.contains(id)
    }

    /// Removes all IDs that `selects` accepts. Returns those among the `newest`, oldest first.
    pub fn take_among_newest(&mut self, newest: usize, selects: impl Fn(&[u8]) -> bool) -> Vec<TraceId> {
        let first_returned = self.order.len().saturating_sub(newest);
        let mut taken = Vec::new();

        for (position, id) in std::mem::take(&mut self.order).into_iter().enumerate() {
            if selects(&id) {
                self.ids.remove(&id);
                taken.extend((position >= first_returned).then_some(id));
            } else {
                self.order.push_back(id);
            }
        }
        taken
    }

    pub fn add(&mut self, id: TraceId, max: usize) {
        if self.ids.insert(id.clone()) {
            self.order.push_back(id);
        }
        while self.order.len() > max {
            if let Some(oldest) = self.order.pop_front() {
                self.ids.remove(&oldest);
            }
        }
    }
}
