//! An endpoint that is no more than its queue.

use std::time::Duration;

use component::Metrics;
use delivery::{Delivery, Drained, Payload, Status};

use crate::transfer::Transfer;
use crate::writer::Sending;

/// A queue with the metrics of its endpoint, which vanish with it.
pub struct Queued<P: Payload> {
    delivery: Delivery<P>,
    transfer: Option<Transfer>,
    _metrics: Metrics,
}

impl<P: Payload> Queued<P> {
    /// `transfer` moves the backlog to another node when this one leaves its cluster.
    #[must_use]
    pub const fn new(delivery: Delivery<P>, transfer: Option<Transfer>, metrics: Metrics) -> Self {
        Self { delivery, transfer, _metrics: metrics }
    }
}

impl<P: Payload> Sending for Queued<P> {
    fn status(&self) -> Status {
        self.delivery.endpoint().status()
    }

    async fn shutdown(self, deadline: Duration) -> Drained {
        self.delivery.shutdown(deadline).await
    }

    async fn exit(self) -> Drained {
        Transfer::exit(self.transfer, self.delivery).await
    }
}
