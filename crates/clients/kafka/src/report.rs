//! Passes the delivery reports of messages from the library's thread to the caller of a producer.

use std::sync::Arc;

use parking_lot::Mutex;
use rdkafka::error::RDKafkaErrorCode as Code;
use tokio::sync::oneshot;

/// The messages of one call that the brokers have acknowledged so far. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct Acknowledgments(Arc<Mutex<Vec<usize>>>);

impl Acknowledgments {
    /// Returns the indexes of the messages, in the order of their acknowledgment.
    #[must_use]
    pub fn indexes(&self) -> Vec<usize> {
        self.0.lock().clone()
    }
}

/// The recipients of one message's delivery report.
pub(crate) struct PendingReport {
    pub(crate) index: usize,
    pub(crate) acknowledgments: Acknowledgments,
    pub(crate) sender: oneshot::Sender<Result<(), Code>>,
}

impl PendingReport {
    pub(crate) fn complete(self, result: Result<(), Code>) {
        if result.is_ok() {
            self.acknowledgments.0.lock().push(self.index);
        }

        // The caller may have been canceled.
        let _ = self.sender.send(result);
    }
}
