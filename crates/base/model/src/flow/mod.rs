//! The data flow between components, for all signals: a synchronous call downstream, and a walk along
//! the same paths for everything else, such as the capacity of the queues at their ends.
//!
//! Transforms run in the caller's task. A source that can wait checks for capacity first. Forwarded data
//! cannot be rejected for lack of capacity, so backpressure never delivers it twice to one of several
//! receivers. Other failures reach the source through its [`Receipt`].

mod capacity;
mod downstream;
mod items;
mod visitor;

pub use self::capacity::Capacity;
pub use self::downstream::Downstream;
pub use self::items::Items;
pub use self::visitor::{
    BatchLimitGuard, BatchSettings, BatchTarget, Buffer, Exporter, Gate, MetadataPolicy, QueueControl,
    TenantKey, Visitor,
};
use crate::{Batch, Content, ItemRef, Receipt};

/// A type of data that components forward.
pub trait Signal: Sized + 'static {
    /// The name of the signal's receiver type in messages, such as `MetricsReceiver`.
    const RECEIVER: &'static str;
    /// What the signal's items are.
    const ITEMS: Items;
    /// The items of each kind of the signal. The web UI counts the kinds separately.
    const ITEMS_BY_KIND: &'static [Items] = &[Self::ITEMS];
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

    /// Returns what the items of a kind are.
    fn items_of(kind: Self::Kind) -> Items {
        Self::ITEMS_BY_KIND[Self::kind_index(kind)]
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

    /// Iterates over the receipts that the data carries.
    fn receipts<'a, 'b: 'a>(data: &'a Self::Data<'b>) -> impl Iterator<Item = &'a Receipt>;

    /// Returns one receipt that covers all of the data, which can then be dropped without reporting a loss.
    #[must_use]
    fn take_receipt(data: &mut Self::Data<'_>) -> Receipt;

    /// Discards data that needs no delivery, and acknowledges its receipts.
    fn acknowledge(mut data: Self::Data<'_>) {
        Self::take_receipt(&mut data).acknowledge();
    }

    /// Discards data that cannot be accepted now, and fails its receipts.
    fn discard_as_lost(mut data: Self::Data<'_>) {
        drop(Self::take_receipt(&mut data));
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

    /// Passes `visitor` along every path that data of this kind takes. There is no default, so that no
    /// implementation can omit it.
    fn walk(&self, kind: S::Kind, visitor: &mut dyn Visitor);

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

/// The metrics signal.
pub struct Samples;

impl Signal for Samples {
    const RECEIVER: &'static str = "MetricsReceiver";
    const ITEMS: Items = Items::Samples;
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

    fn receipts<'a, 'b: 'a>(batch: &'a Batch) -> impl Iterator<Item = &'a Receipt> {
        std::iter::once(&batch.receipt)
    }

    fn take_receipt(batch: &mut Batch) -> Receipt {
        std::mem::take(&mut batch.receipt)
    }
}

impl Owned for Samples {
    const KINDS: &'static [()] = &[()];
    type OwnedData = Batch;
}
