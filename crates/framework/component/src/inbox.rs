//! A bounded input queue for a component's own task.

use model::flow::{Capacity, QueueControl};
use prometheus::IntCounter;
use self_metrics::{Error, Metrics};
use tokio::sync::mpsc;

/// The input queue of a component that processes data in its own task. When the queue is full, new data is
/// dropped and counted.
pub struct Inbox<T> {
    sender: mpsc::Sender<T>,
    dropped: IntCounter,
}

/// Registers the counter for data that a component drops before the data reaches a queue with its own
/// counters.
///
/// # Errors
/// Fails if the metric name is already in use.
pub fn dropped(metrics: &Metrics) -> Result<IntCounter, Error> {
    let help = "Total number of batches dropped because the input queue was full or no endpoint runs.";
    metrics.counter("collector_component_dropped_total", help)
}

impl<T> Inbox<T> {
    /// Creates an inbox for `capacity` entries, and the receiver that the task reads from.
    ///
    /// # Errors
    /// Fails if the metric name is already in use.
    pub fn new(capacity: usize, metrics: &Metrics) -> Result<(Self, mpsc::Receiver<T>), Error> {
        let (sender, receiver) = mpsc::channel(capacity);
        Ok((Self { sender, dropped: dropped(metrics)? }, receiver))
    }

    /// Enqueues `data`, or drops and counts it if the inbox is full.
    pub fn push(&self, data: T) {
        if self.sender.try_send(data).is_err() {
            self.dropped.inc();
        }
    }
}

impl<T> QueueControl for Inbox<T> {
    fn capacity(&self) -> Capacity {
        if self.sender.capacity() > 0 && !self.sender.is_closed() {
            Capacity::Available
        } else {
            Capacity::Full
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_inbox_drops_and_counts() {
        let metrics = Metrics::detached();
        let (inbox, mut receiver) = Inbox::new(1, &metrics).unwrap();
        assert_eq!(inbox.capacity(), Capacity::Available);
        inbox.push(1);
        assert_eq!(inbox.capacity(), Capacity::Full);
        inbox.push(2);
        assert_eq!(receiver.try_recv(), Ok(1));
        drop(receiver);
        assert_eq!(inbox.capacity(), Capacity::Full);
        assert!(metrics.text().contains("collector_component_dropped_total 1\n"));
    }
}
