//! Where a [`Receiver`](crate::Receiver) puts the payloads that it accepts.

use std::sync::{Arc, Weak};

use delivery::{Endpoint, EnqueueError, Payload};
use model::Receipt;
use model::flow::{Capacity, QueueControl as _};

/// Divides payloads among the queues of a component that partitions its data, such as a load balancer.
pub trait Router<P>: Send + Sync {
    /// Returns whether all queues have capacity.
    fn has_capacity(&self) -> bool;

    /// Adds payloads to their queues, and blocks for a few seconds at most until they would survive a crash.
    /// If the frame came with a `receipt`, the router may instead pass clones of it to the queues.
    ///
    /// # Errors
    /// Fails if a queue did not accept its share.
    fn route(&self, payloads: Vec<P>, receipt: &Receipt) -> Result<(), EnqueueError>;
}

/// The queue or the queues of a receiver.
pub(crate) enum Destination<P: Payload> {
    Queue(Weak<Endpoint<P>>),
    Router(Arc<dyn Router<P>>),
}

impl<P: Payload> Destination<P> {
    /// Returns the only queue, unless it is gone.
    pub fn queue(&self) -> Option<Arc<Endpoint<P>>> {
        match self {
            Self::Queue(queue) => queue.upgrade(),
            Self::Router(_) => None,
        }
    }

    /// Fails unless payloads can be added without displacing others.
    pub fn check_capacity(&self) -> Result<(), EnqueueError> {
        let has_capacity = match self {
            Self::Queue(queue) => {
                // A closed queue has no capacity either, but the sender must not wait for it.
                let queue = queue.upgrade().filter(|queue| queue.is_open()).ok_or(EnqueueError::Closed)?;
                queue.capacity() == Capacity::Available
            }
            Self::Router(router) => router.has_capacity(),
        };

        if has_capacity { Ok(()) } else { Err(EnqueueError::Full) }
    }

    pub fn adopt(&self, payloads: Vec<P>, receipt: &Receipt) -> Result<(), EnqueueError> {
        match self {
            Self::Queue(queue) => queue.upgrade().ok_or(EnqueueError::Closed)?.adopt(payloads),
            Self::Router(router) => router.route(payloads, receipt),
        }
    }
}
