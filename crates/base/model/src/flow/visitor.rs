//! What a walk along a pipeline finds, and the visitor that receives it.

use std::sync::{Arc, Weak};
use std::time::Duration;

use super::Capacity;
use crate::source_state::SourceState;

/// One query or command for a pipeline. It implements the methods for the elements that concern it. An element
/// is visited once for each path that leads to it.
pub trait Visitor {
    /// Visits a queue at the end of a path.
    fn queue(&mut self, _queue: &dyn QueueControl) {}

    /// Visits a buffer, before the elements behind it, because flushing it fills them.
    fn buffer(&mut self, _buffer: &dyn Buffer) {}

    /// Visits a gate.
    fn gate(&mut self, _gate: &dyn Gate) {}

    /// Visits the per-source state of a component, after the elements behind it.
    fn state(&mut self, _state: &dyn SourceState) {}

    /// Visits an exporter, whether or not its endpoints are running.
    fn exporter(&mut self, _exporter: &dyn Exporter) {}

    /// Visits an endpoint that may forward the metadata of senders' requests.
    fn metadata_policy(&mut self, _policy: &dyn MetadataPolicy) {}

    /// Whether the walk continues behind a closed receiver. New data does not get there, but the queues still
    /// have the earlier data.
    fn passes_closed_receivers(&self) -> bool {
        true
    }
}

/// The control interface of a queue. The defaults suit a queue in memory whose task takes data as it arrives.
pub trait QueueControl {
    /// Returns whether the queue has capacity.
    fn capacity(&self) -> Capacity;

    /// Sends the queued data without waiting for more.
    fn flush(&self) {}

    /// Holds back further data from `source`, because another node still has earlier data of that source to
    /// send, and receivers reject out-of-order data.
    fn pause(&self, _source: u64) {}

    /// Sends the data of `source` that was held back.
    fn resume(&self, _source: u64) {}
}

/// Data that waits in front of the queues, such as a batch that is being filled. It adds no capacity:
/// backpressure is determined by the downstream queues.
pub trait Buffer {
    /// Forwards the buffered data.
    fn flush(&self);
}

impl<F: Fn()> Buffer for F {
    fn flush(&self) {
        self();
    }
}

/// An element that has a capacity but stores nothing, such as a closed receiver or a memory limiter.
pub trait Gate {
    /// Returns the capacity, which is combined with those of the queues.
    fn capacity(&self) -> Capacity;

    /// Reports that a source rejected a request with this many items for lack of capacity.
    fn count_rejected(&self, _items: usize) {}
}

impl Gate for Capacity {
    fn capacity(&self) -> Capacity {
        *self
    }
}

/// An exporter that joins queued batches into requests.
pub trait Exporter {
    /// Applies the settings of a batch processor to the requests for the kind of data that the walk follows.
    fn limit_batches(&self, settings: BatchSettings) -> BatchLimitGuard;
}

/// The settings of a batch processor that the exporters behind it apply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BatchSettings {
    /// The most items in a request.
    pub max_items: usize,
    /// For data whose sender waits. It passes the processor at once, and is batched after its write to disk.
    pub target: BatchTarget,
}

/// When a batch is complete. The default completes it at once.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct BatchTarget {
    /// The items that fill it.
    pub items: usize,
    /// How long its first item waits for them.
    pub timeout: Duration,
}

/// Keeps a limit of [`Exporter::limit_batches`] in force. Dropping the guard withdraws the limit, except that
/// an exporter that is stopping keeps it for its backlog.
#[derive(Default)]
#[must_use]
pub struct BatchLimitGuard(Arc<()>);

impl BatchLimitGuard {
    /// Returns a reference that can be upgraded until the guard is dropped.
    #[must_use]
    pub fn downgrade(&self) -> Weak<()> {
        Arc::downgrade(&self.0)
    }
}

/// The metadata of senders' requests that an endpoint forwards to its receiver.
pub trait MetadataPolicy {
    /// Returns the names of the metadata. A component that combines items keeps those with different values
    /// apart.
    fn tenant_keys(&self) -> &[TenantKey];

    /// Returns whether the metadata may include credentials.
    fn may_forward_credentials(&self) -> bool;
}

/// The name of request metadata that identifies a tenant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TenantKey {
    /// A request header.
    Header(Box<str>),
    /// An attribute that authentication produced.
    Attribute(Box<str>),
}
