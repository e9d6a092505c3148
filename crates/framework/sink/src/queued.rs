//! An endpoint that consists only of a queue.

use std::time::Duration;

use component::Metrics;
use delivery::{Delivery, Drained, Payload, Status};

use crate::transfer::Transfer;
use crate::writer::Sending;

/// A queue and its endpoint's metrics, which are unregistered when it is dropped.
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
