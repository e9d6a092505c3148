//! The data flow between components, for all signals: a synchronous call downstream, and a capacity query
//! that reaches the queues at the end of the pipeline.
//!
//! Transforms run in the caller's task. A source that can wait checks for capacity first. Forwarded data
//! cannot be rejected for lack of capacity, so backpressure never delivers it twice to one of several
//! receivers. Other failures reach the source through its [`Receipt`](crate::Receipt).

use crate::source_state::SourceState;
use crate::{Batch, Content, ItemRef};

/// A type of data that components forward.
pub trait Signal: Sized + 'static {
    /// The name of the signal's receiver type in messages, such as `MetricsReceiver`.
    const RECEIVER: &'static str;
    /// The name of the signal's items in messages, such as `samples`.
    const ITEMS: &'static str;
    /// The item name for each kind of the signal. The web UI counts the kinds separately.
    const ITEMS_BY_KIND: &'static [&'static str] = &[Self::ITEMS];
    /// The names of the fan-out metrics: latency, forwarded items, and items for receivers that have stopped.
    /// They match Alloy's names where Alloy has the metric.
    const FANOUT_METRICS: [&'static str; 3];
    /// The unit of data that is forwarded. Clones share the content.
    type Data<'a>: Clone;
    /// Selects one of the signal's pipelines, or `()` if it has only one.
    type Kind: Copy + PartialEq + Send + Sync;

    /// Returns the kind of the data.
    fn kind(data: &Self::Data<'_>) -> Self::Kind;

    /// Returns the index of a kind in [`Signal::ITEMS_BY_KIND`].
    fn kind_index(_kind: Self::Kind) -> usize {
        0
    }

    /// Returns the number of samples, lines or other items.
    fn count(data: &Self::Data<'_>) -> usize;

    /// Iterates over the items for live debugging. Signals that are internal to a component yield nothing.
    fn items<'a, 'b: 'a>(_data: &'a Self::Data<'b>) -> impl Iterator<Item = ItemRef<'a>> {
        std::iter::empty()
    }

    /// Splits the data into the items before an index, the item itself and the items after it. Returns `None`
    /// if splitting would be costly.
    fn split_around<'a: 'a>(_data: &Self::Data<'a>, _index: usize) -> Option<[Self::Data<'a>; 3]> {
        None
    }

    /// Discards data that has no consumer, and acknowledges its receipts.
    fn acknowledge(data: Self::Data<'_>) {
        drop(data);
    }

    /// Discards data that cannot be accepted now, and fails its receipts.
    fn discard_as_lost(data: Self::Data<'_>) {
        drop(data);
    }
}

/// A signal whose data borrows nothing from the sender and so can be stored.
pub trait Owned: for<'a> Signal<Data<'a> = <Self as Owned>::OwnedData> {
    /// All kinds of the signal.
    const KINDS: &'static [Self::Kind];
    /// The owned data type.
    type OwnedData: Clone + Send + 'static;
}

/// A consumer of a signal.
pub trait Consume<S: Signal>: Send + Sync {
    /// Processes the data in the caller's task. Never blocks and never rejects data.
    fn consume(&self, data: S::Data<'_>);

    /// Visits every queue that data of this kind reaches. There is no default, so that no implementation can
    /// omit it.
    fn queues(&self, kind: S::Kind, visit: &mut dyn FnMut(&dyn QueueControl));

    /// Returns a hash that is the same for all consumers that change data in the same way and forward it to
    /// the same place, if that is known. It is valid only within the process.
    fn fingerprint(&self) -> Option<u64> {
        None
    }

    /// Returns the memory that this consumer and those behind it need for the series of one batch.
    fn copy_cost(&self) -> CopyCost {
        CopyCost::default()
    }
}

/// The memory that a pipeline needs to process series. A consumer cannot reject a batch, so the scrape of a
/// large target must leave that much.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CopyCost {
    /// How often the labels are copied.
    pub label_copies: usize,
    /// The further memory of each series.
    pub series_bytes: usize,
}

impl std::ops::Add for CopyCost {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        Self {
            label_copies: self.label_copies + other.label_copies,
            series_bytes: self.series_bytes + other.series_bytes,
        }
    }
}

/// The control interface of a queue. Only types that buffer data implement it.
pub trait QueueControl {
    /// Returns whether the queue has capacity.
    fn capacity(&self) -> Capacity;

    /// Returns whether the queue acknowledges a receipt only once the data is delivered or on disk.
    fn is_durable(&self) -> bool;

    /// Sends the buffered data without waiting for more.
    fn flush(&self);

    /// Holds back further data from `source`, because another node still has earlier data of that source to
    /// send, and receivers reject out-of-order data.
    fn pause(&self, source: u64);

    /// Sends the data of `source` that was held back.
    fn resume(&self, source: u64);

    /// Whether this is a [`TransientBuffer`], whose [`Capacity::Full`] does not describe a queue.
    fn is_transient_buffer(&self) -> bool {
        false
    }

    /// Reports that a source rejected a request with this many items for lack of capacity.
    fn count_rejected(&self, _items: usize) {}

    /// Returns the per-source state, if this represents a component that has any. See
    /// [`visit_with_state`](crate::source_state::visit_with_state).
    fn source_state(&self) -> Option<&dyn SourceState> {
        None
    }

    /// Returns the metadata of senders' requests that the queue forwards to its receiver. A component that
    /// combines items keeps those with different values apart.
    fn tenant_keys(&self) -> &[TenantKey] {
        &[]
    }

    /// Returns whether the metadata of [`QueueControl::tenant_keys`] may include credentials.
    fn may_forward_credentials(&self) -> bool {
        false
    }
}

/// The name of request metadata that identifies a tenant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TenantKey {
    /// A request header.
    Header(Box<str>),
    /// An attribute that authentication produced.
    Attribute(Box<str>),
}

/// A placeholder for an unavailable queue, which always reports the same capacity.
#[derive(Clone, Copy, Debug)]
pub struct NoQueue(pub Capacity);

impl QueueControl for NoQueue {
    fn capacity(&self) -> Capacity {
        self.0
    }

    fn is_durable(&self) -> bool {
        false
    }

    fn flush(&self) {}

    fn pause(&self, _: u64) {}

    fn resume(&self, _: u64) {}
}

/// A transient buffer in front of queues, such as a batch that is being filled. It adds no capacity:
/// backpressure is determined by the downstream queues.
pub struct TransientBuffer<'a> {
    /// Whether the buffer blocks all sources.
    pub is_blocked: bool,
    /// Forwards the buffered data.
    pub flush: &'a dyn Fn(),
}

impl TransientBuffer<'_> {
    /// Implements [`Consume::queues`] for the buffer and its `downstream` consumer.
    pub fn queues<S: Signal>(
        &self,
        downstream: &(impl Consume<S> + ?Sized),
        kind: S::Kind,
        visit: &mut dyn FnMut(&dyn QueueControl),
    ) {
        // Visit the buffer before the queues, because flushing it fills them. Without queues, skip it unless
        // it is blocked, because it would count as the only queue.
        let mut unvisited = Some(self);
        downstream.queues(kind, &mut |queue| {
            if let Some(buffer) = unvisited.take() {
                visit(buffer);
            }
            visit(queue);
        });
        if let Some(buffer) = unvisited
            && buffer.is_blocked
        {
            visit(buffer);
        }
    }
}

impl QueueControl for TransientBuffer<'_> {
    fn capacity(&self) -> Capacity {
        if self.is_blocked { Capacity::Blocked } else { Capacity::Full }
    }

    fn is_durable(&self) -> bool {
        false
    }

    fn flush(&self) {
        (self.flush)();
    }

    fn is_transient_buffer(&self) -> bool {
        true
    }

    fn pause(&self, _: u64) {}

    fn resume(&self, _: u64) {}
}

/// The capacity state of a queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Capacity {
    /// The queue accepts more data.
    #[error("capacity is available")]
    Available,
    /// The queue would drop and count further data. This does not block other queues.
    #[error("a downstream queue is full")]
    Full,
    /// The queue blocks all sources.
    #[error("a downstream queue is closed or is applying backpressure")]
    Blocked,
    /// The component that would queue the data has failed or was never started. Like [`Capacity::Full`], this
    /// does not block other queues.
    #[error("a downstream component is not running; its health message has the cause")]
    NotRunning,
}

impl Capacity {
    /// Combines the states of parallel queues: blocked if any is blocked, and else available if any is.
    pub fn combine_all(capacities: impl IntoIterator<Item = Self>) -> Self {
        capacities.into_iter().reduce(Self::combine).unwrap_or(Self::Available)
    }

    fn combine(self, other: Self) -> Self {
        match (self, other) {
            (Self::Blocked, _) | (_, Self::Blocked) => Self::Blocked,
            (Self::Available, _) | (_, Self::Available) => Self::Available,
            (Self::Full, Self::Full) => Self::Full,
            // Buffers report `Full` so as not to affect the result, and must not hide the cause.
            (Self::NotRunning, _) | (_, Self::NotRunning) => Self::NotRunning,
        }
    }
}

/// Queries over all queues downstream of a consumer. The blanket implementation ensures that all consumers
/// aggregate them in the same way.
pub trait Downstream<S: Signal>: Consume<S> {
    /// Combines the capacities of all queues, as [`Capacity::combine_all`] does.
    fn capacity(&self, kind: S::Kind) -> Capacity {
        let mut combined: Option<Capacity> = None;
        self.queues(kind, &mut |queue| {
            let capacity = queue.capacity();
            combined = Some(combined.map_or(capacity, |combined| combined.combine(capacity)));
        });
        combined.unwrap_or(Capacity::Available)
    }

    /// Whether any queue is durable.
    fn is_durable(&self, kind: S::Kind) -> bool {
        let mut durable = false;
        self.queues(kind, &mut |queue| durable |= queue.is_durable());
        durable
    }

    /// Makes the queues send the next data of `source` after its older data on other nodes. A pause begins
    /// that ordering, which continues after the pause has ended.
    fn order_after_other_nodes(&self, kind: S::Kind, source: u64) {
        self.for_each_queue(kind, |queue| {
            queue.pause(source);
            queue.resume(source);
        });
    }

    /// Calls `action` for every queue, for example to flush, pause or resume it.
    fn for_each_queue(&self, kind: S::Kind, mut action: impl FnMut(&dyn QueueControl)) {
        self.queues(kind, &mut |queue| action(queue));
    }
}

impl<S: Signal, C: Consume<S> + ?Sized> Downstream<S> for C {}

/// The metrics signal.
pub struct Samples;

impl Signal for Samples {
    const RECEIVER: &'static str = "MetricsReceiver";
    const ITEMS: &'static str = "samples";
    const FANOUT_METRICS: [&'static str; 3] = [
        "prometheus_fanout_latency",
        "prometheus_forwarded_samples_total",
        "collector_refused_samples_total",
    ];
    type Data<'a> = Batch;
    type Kind = ();

    fn kind(_: &Batch) {}

    fn count(batch: &Batch) -> usize {
        batch.len()
    }

    fn items<'a, 'b: 'a>(batch: &'a Batch) -> impl Iterator<Item = ItemRef<'a>> {
        let histogram = |row| batch.details.as_deref()?.histogram(row);
        let samples = if batch.is_exemplars_only() { 0 } else { batch.len() };
        batch.iter().take(samples).enumerate().map(move |(row, (series, time, value))| {
            let content = match histogram(row as u32) {
                Some(histogram) => Content::Histogram { count: histogram.counts.total(), sum: histogram.sum },
                None => Content::Value(value),
            };
            ItemRef::new(time, series.iter(), &[], content)
        })
    }
}

impl Owned for Samples {
    const KINDS: &'static [()] = &[()];
    type OwnedData = Batch;
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Queue(Capacity, bool);

    impl QueueControl for Queue {
        fn capacity(&self) -> Capacity {
            self.0
        }

        fn is_durable(&self) -> bool {
            self.1
        }

        fn flush(&self) {}

        fn pause(&self, _: u64) {}

        fn resume(&self, _: u64) {}
    }

    struct Pipeline(Vec<Queue>);

    impl Consume<Samples> for Pipeline {
        fn consume(&self, _: Batch) {}

        fn queues(&self, (): (), visit: &mut dyn FnMut(&dyn QueueControl)) {
            self.0.iter().for_each(|queue| visit(queue));
        }
    }

    #[test]
    fn capacity_is_full_if_all_are_full_and_blocked_if_any_is() {
        let capacity = |capacities: &[Capacity]| {
            Pipeline(capacities.iter().map(|capacity| Queue(*capacity, false)).collect()).capacity(())
        };
        assert_eq!(capacity(&[]), Capacity::Available);
        assert_eq!(capacity(&[Capacity::Full, Capacity::Available]), Capacity::Available);
        assert_eq!(capacity(&[Capacity::Full, Capacity::Full]), Capacity::Full);
        assert_eq!(capacity(&[Capacity::Available, Capacity::Blocked, Capacity::Full]), Capacity::Blocked);
        assert_eq!(capacity(&[Capacity::NotRunning, Capacity::Available]), Capacity::Available);
        assert_eq!(capacity(&[Capacity::Full, Capacity::NotRunning]), Capacity::NotRunning);
    }

    #[test]
    fn transient_buffer_reports_downstream_capacity() {
        struct BufferedPipeline(bool, Pipeline);
        impl Consume<Samples> for BufferedPipeline {
            fn consume(&self, _: Batch) {}

            fn queues(&self, (): (), visit: &mut dyn FnMut(&dyn QueueControl)) {
                TransientBuffer { is_blocked: self.0, flush: &|| {} }.queues(&self.1, (), visit);
            }
        }
        let pipeline = |capacities: &[Capacity]| {
            Pipeline(capacities.iter().map(|capacity| Queue(*capacity, false)).collect())
        };
        for capacities in [
            &[][..],
            &[Capacity::Available],
            &[Capacity::Full],
            &[Capacity::Full, Capacity::Available],
            &[Capacity::Blocked],
            &[Capacity::NotRunning],
        ] {
            assert_eq!(
                BufferedPipeline(false, pipeline(capacities)).capacity(()),
                pipeline(capacities).capacity(()),
                "{capacities:?}"
            );
            assert_eq!(BufferedPipeline(true, pipeline(capacities)).capacity(()), Capacity::Blocked);
        }
    }

    #[test]
    fn durability_needs_one_queue() {
        let pipeline = Pipeline(vec![Queue(Capacity::Available, true), Queue(Capacity::Available, false)]);
        assert!(pipeline.is_durable(()));
        assert!(!Pipeline(vec![]).is_durable(()));
    }
}
