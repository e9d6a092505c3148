//! Moves open traces and the IDs of kept traces to their owner in a cluster.

use std::time::Duration;

use byte_reader::ByteReader as _;
use bytes::Bytes;
use component::Fanout;
use otlp::{Kind, Otlp, Part, Telemetry};
use tokio::time::Instant;

use super::buffer::TraceId;
use super::{Arguments, Arrival, TailSampling};
use crate::clustering::message::{self, MessageError, MovedState};
use crate::clustering::{Clustering, MAX_MOVES, RouteBy, Routed, RoutingKey};
use crate::flush;

/// A moved trace waits at least this long, because other nodes may still be sending their parts of it.
const MIN_WAIT: Duration = Duration::from_secs(5);

const KEPT_TAG: u8 = 0;
const OPEN_TAG: u8 = 1;

/// What the new owner of a trace needs. It does not get the IDs of dropped traces, which are far more.
pub(crate) struct MovedTrace {
    id: TraceId,
    progress: Progress,
}

enum Progress {
    /// The trace was sampled, so its late spans must be kept too.
    Kept,
    /// The trace waits for its decision. A large one, or one of several tenants, moves in several pieces.
    Open { spans: Part, remaining: Duration, moves: u8 },
}

impl MovedState for MovedTrace {
    fn key(&self) -> RoutingKey {
        RoutingKey::of_trace(&self.id.to_bytes())
    }

    fn size(&self) -> usize {
        match &self.progress {
            Progress::Kept => size_of::<TraceId>(),
            Progress::Open { spans, .. } => size_of::<TraceId>() + message::part_size(spans),
        }
    }

    fn write(&self, out: &mut Vec<u8>) {
        message::write_prefixed(&self.id.to_bytes(), out);

        match &self.progress {
            Progress::Kept => out.push(KEPT_TAG),
            Progress::Open { spans, remaining, moves } => {
                out.extend([OPEN_TAG, *moves]);
                proto::write::varint(u64::try_from(remaining.as_millis()).unwrap_or(u64::MAX), out);
                message::write_part(spans, out);
            }
        }
    }

    fn read(input: &mut &[u8], message: &Bytes) -> Result<Self, MessageError> {
        let id = TraceId::from_bytes(input.take_prefixed()?);

        let progress = match input.take_u8()? {
            KEPT_TAG => Progress::Kept,
            OPEN_TAG => Progress::Open {
                moves: input.take_u8()?,
                remaining: Duration::from_millis(input.take_varint()?),
                spans: message::read_part(Kind::Traces, input, message)?,
            },
            _ => return Err(MessageError::Malformed("unknown state of a trace")),
        };
        Ok(Self { id, progress })
    }
}

impl Routed for TailSampling {
    const ROUTE_BY: RouteBy = RouteBy::Trace(|_| true);
    type Moved = MovedTrace;

    fn clustering(arguments: &Arguments) -> Option<&Clustering> {
        arguments.clustering.as_ref()
    }

    fn take_foreign(&self, is_foreign: &dyn Fn(RoutingKey) -> bool) -> Vec<MovedTrace> {
        let is_foreign = |id: TraceId| is_foreign(RoutingKey::of_trace(&id.to_bytes()));

        let mut state = self.state.lock();
        let open = state.buffered.extract_if(.., |id, trace| {
            let is_foreign = is_foreign(*id);
            trace.is_stranded = is_foreign && trace.moves >= MAX_MOVES;
            is_foreign && !trace.is_stranded
        });
        let open: Vec<_> = open.collect();
        state.used_bytes -= open.iter().map(|(_, trace)| trace.used_bytes()).sum::<usize>();
        self.metrics.buffered.set(state.buffered.len() as i64);

        // A whole cache would displace even the newest decisions of the receiver.
        let kept = state.kept.take_among_newest(self.sampled_cache_size().div_ceil(2), is_foreign);
        drop(state);

        // The IDs go first. They are small, and late spans may already be arriving at the new owner.
        let mut moved: Vec<_> =
            kept.into_iter().map(|id| MovedTrace { id, progress: Progress::Kept }).collect();
        for (id, trace) in open {
            let remaining = self.arguments.decision_wait.saturating_sub(trace.arrived_at.elapsed());
            let moves = trace.moves + 1;

            for spans in trace.into_parts().flat_map(|part| message::pieces(Kind::Traces, part)) {
                moved.push(MovedTrace { id, progress: Progress::Open { spans, remaining, moves } });
            }
        }
        moved
    }

    fn adopt(&self, moved: Vec<MovedTrace>, next: &Fanout<Otlp>) {
        let tenant_of = self.tenant_keys.resolver(Kind::Traces, next);
        let now = Instant::now();
        let mut late = Telemetry::empty(Kind::Traces);

        for MovedTrace { id, progress } in moved {
            match progress {
                Progress::Kept => self.state.lock().kept.add(id, self.sampled_cache_size()),
                Progress::Open { spans, remaining, moves } => {
                    let waited = self.arguments.decision_wait.saturating_sub(remaining.max(MIN_WAIT));
                    let arrival =
                        Arrival::Moved { arrived_at: now.checked_sub(waited).unwrap_or(now), moves };
                    let tenant = tenant_of(spans.origin.as_deref());

                    let (kept, items) =
                        self.buffer_spans(&tenant, &Telemetry::from_part(Kind::Traces, spans), arrival, next);
                    if items > 0 {
                        late.push(tenant.part(kept, items));
                    }
                }
            }
        }

        if !late.is_empty() {
            flush::forward(late, next);
        }
    }
}
