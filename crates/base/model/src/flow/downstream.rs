//! The queries and commands for everything behind a consumer, each as one [`Visitor`].

use super::BatchSettings;
use super::{
    BatchLimitGuard, Buffer, Capacity, Consume, Exporter, Gate, MetadataPolicy, QueueControl, Signal, Visitor,
};
use crate::source_state::SourceState;

/// Queries and commands for the pipelines behind a consumer. The blanket implementation ensures that all
/// consumers aggregate their results in the same way.
pub trait Downstream<S: Signal>: Consume<S> {
    /// Combines the capacities of all queues and gates, as [`Capacity::combine_all`] does.
    fn capacity(&self, kind: S::Kind) -> Capacity {
        let mut combined: Option<Capacity> = None;
        self.for_each_capacity(kind, |capacity| {
            combined = Some(combined.map_or(capacity, |combined| combined.combine(capacity)));
        });
        combined.unwrap_or(Capacity::Available)
    }

    /// Whether every queue and gate has capacity.
    fn all_have_capacity(&self, kind: S::Kind) -> bool {
        let mut all_available = true;
        self.for_each_capacity(kind, |capacity| all_available &= capacity == Capacity::Available);
        all_available
    }

    /// Flushes all buffers and queues, in the order in which data passes them.
    fn flush_all(&self, kind: S::Kind) {
        self.walk(kind, &mut FlushAll);
    }

    /// Makes the queues send the next data of `source` after its older data on other nodes. A pause begins
    /// that ordering, which continues after the pause has ended.
    fn order_after_other_nodes(&self, kind: S::Kind, source: u64) {
        self.for_each_queue(kind, |queue| {
            queue.pause(source);
            queue.resume(source);
        });
    }

    /// Calls [`Gate::count_rejected`] for every gate.
    fn count_rejected(&self, kind: S::Kind, items: usize) {
        self.walk(kind, &mut CountRejected(items));
    }

    /// Calls [`Exporter::limit_batches`] for every exporter.
    #[must_use]
    fn limit_batches(&self, kind: S::Kind, settings: BatchSettings) -> Vec<BatchLimitGuard> {
        let mut visitor = LimitBatches { settings, guards: Vec::new() };
        self.walk(kind, &mut visitor);
        visitor.guards
    }

    /// Calls `action` with the capacity of every queue and gate that new data reaches.
    fn for_each_capacity(&self, kind: S::Kind, action: impl FnMut(Capacity)) {
        self.walk(kind, &mut Capacities(action));
    }

    /// Calls `action` for every queue.
    fn for_each_queue(&self, kind: S::Kind, action: impl FnMut(&dyn QueueControl)) {
        self.walk(kind, &mut Queues(action));
    }

    /// Calls `action` for every component with per-source state.
    fn for_each_state(&self, kind: S::Kind, action: impl FnMut(&dyn SourceState)) {
        self.walk(kind, &mut States(action));
    }

    /// Calls `action` for every endpoint that may forward request metadata.
    fn for_each_metadata_policy(&self, kind: S::Kind, action: impl FnMut(&dyn MetadataPolicy)) {
        self.walk(kind, &mut MetadataPolicies(action));
    }
}

impl<S: Signal, C: Consume<S> + ?Sized> Downstream<S> for C {}

struct FlushAll;

impl Visitor for FlushAll {
    fn queue(&mut self, queue: &dyn QueueControl) {
        queue.flush();
    }

    fn buffer(&mut self, buffer: &dyn Buffer) {
        buffer.flush();
    }
}

struct CountRejected(usize);

impl Visitor for CountRejected {
    fn gate(&mut self, gate: &dyn Gate) {
        gate.count_rejected(self.0);
    }

    fn passes_closed_receivers(&self) -> bool {
        false
    }
}

struct LimitBatches {
    settings: BatchSettings,
    guards: Vec<BatchLimitGuard>,
}

impl Visitor for LimitBatches {
    fn exporter(&mut self, exporter: &dyn Exporter) {
        self.guards.push(exporter.limit_batches(self.settings));
    }
}

struct Capacities<F>(F);

impl<F: FnMut(Capacity)> Visitor for Capacities<F> {
    fn queue(&mut self, queue: &dyn QueueControl) {
        (self.0)(queue.capacity());
    }

    fn gate(&mut self, gate: &dyn Gate) {
        (self.0)(gate.capacity());
    }

    fn passes_closed_receivers(&self) -> bool {
        false
    }
}

struct Queues<F>(F);

impl<F: FnMut(&dyn QueueControl)> Visitor for Queues<F> {
    fn queue(&mut self, queue: &dyn QueueControl) {
        (self.0)(queue);
    }
}

struct States<F>(F);

impl<F: FnMut(&dyn SourceState)> Visitor for States<F> {
    fn state(&mut self, state: &dyn SourceState) {
        (self.0)(state);
    }
}

struct MetadataPolicies<F>(F);

impl<F: FnMut(&dyn MetadataPolicy)> Visitor for MetadataPolicies<F> {
    fn metadata_policy(&mut self, policy: &dyn MetadataPolicy) {
        (self.0)(policy);
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

    use super::*;
    use crate::Batch;
    use crate::flow::Samples;

    struct Queue(Capacity);

    impl QueueControl for Queue {
        fn capacity(&self) -> Capacity {
            self.0
        }
    }

    /// A buffer in front of queues and of an optional gate.
    #[derive(Default)]
    struct Pipeline {
        flushes: AtomicUsize,
        queues: Vec<Queue>,
        gate: Option<Capacity>,
    }

    impl Consume<Samples> for Pipeline {
        fn consume(&self, _: Batch) {}

        fn walk(&self, (): (), visitor: &mut dyn Visitor) {
            visitor.buffer(&|| {
                self.flushes.fetch_add(1, Relaxed);
            });
            self.queues.iter().for_each(|queue| visitor.queue(queue));
            self.gate.iter().for_each(|gate| visitor.gate(gate));
        }
    }

    fn pipeline(capacities: &[Capacity]) -> Pipeline {
        let queues = capacities.iter().map(|capacity| Queue(*capacity)).collect();
        Pipeline { queues, ..Pipeline::default() }
    }

    #[test]
    fn capacity_is_full_if_all_are_full_and_blocked_if_any_is() {
        let capacity = |capacities: &[Capacity]| pipeline(capacities).capacity(());
        assert_eq!(capacity(&[]), Capacity::Available);
        assert_eq!(capacity(&[Capacity::Full, Capacity::Available]), Capacity::Available);
        assert_eq!(capacity(&[Capacity::Full, Capacity::Full]), Capacity::Full);
        assert_eq!(capacity(&[Capacity::Available, Capacity::Blocked, Capacity::Full]), Capacity::Blocked);
        assert_eq!(capacity(&[Capacity::NotRunning, Capacity::Available]), Capacity::Available);
        assert_eq!(capacity(&[Capacity::Full, Capacity::NotRunning]), Capacity::NotRunning);
    }

    #[test]
    fn gate_blocks_whatever_the_queues_report() {
        for capacities in [&[][..], &[Capacity::Available], &[Capacity::Full], &[Capacity::NotRunning]] {
            let blocked = Pipeline { gate: Some(Capacity::Blocked), ..pipeline(capacities) };
            assert_eq!(blocked.capacity(()), Capacity::Blocked);
            assert!(!blocked.all_have_capacity(()));
        }
    }

    #[test]
    fn buffer_is_flushed_but_is_not_a_queue() {
        let pipeline = pipeline(&[Capacity::Available]);
        assert!(pipeline.all_have_capacity(()));

        pipeline.for_each_queue((), |queue| queue.flush());
        assert_eq!(pipeline.flushes.load(Relaxed), 0);
        pipeline.flush_all(());
        assert_eq!(pipeline.flushes.load(Relaxed), 1);
    }
}
