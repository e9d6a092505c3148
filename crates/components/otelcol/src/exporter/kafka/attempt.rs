//! One attempt to produce the messages of a request. Brokers may store them after a reload has canceled it.

use std::sync::Arc;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use kafka::{Acknowledgments, Message, Producer, SendError};
use parking_lot::Mutex;

use super::delivered::Fingerprint;
use super::history::{CanceledAttempt, KafkaHistory};
use super::messages::{Items, KafkaTarget};

/// The messages of an attempt, and the items that they stand for.
pub(super) struct Attempt {
    pub(super) target: Arc<KafkaTarget>,
    pub(super) metadata: String,
    pub(super) messages: Vec<Message>,
    /// The content of each message, until it is reported as stored.
    pub(super) items: Mutex<Vec<Option<Items>>>,
    /// The items of the request that an earlier attempt has delivered, until they are reported.
    pub(super) skipped: Mutex<Vec<Fingerprint>>,
    pub(super) progress: Acknowledgments,
}

impl Attempt {
    /// Produces the messages. Unless this returns `Ok`, the queue sends the request's items again, in any
    /// number of requests, so `history` gets those that are stored.
    pub(super) async fn run(
        self: &Arc<Self>,
        producer: Arc<Producer>,
        history: &KafkaHistory,
    ) -> Result<(), SendError> {
        let attempt = Arc::clone(self);
        let sending =
            async move { producer.send_tracked(&attempt.messages, attempt.progress.clone()).await }.boxed();

        let mut in_flight = InFlight { attempt: self, history, sending: None };
        let result = in_flight.sending.insert(sending).await;
        in_flight.sending = None;

        if result.is_err() {
            history.remember(self.stored_items(&result));
        }
        result
    }

    /// Returns the items that are stored according to `result`, except for those that were returned before.
    pub(super) fn stored_items(&self, result: &Result<(), SendError>) -> Vec<Fingerprint> {
        match result {
            Ok(()) => self.take_items(&Vec::from_iter(0..self.messages.len())),
            Err(failure) => self.take_items(&failure.delivered),
        }
    }

    /// Removes the skipped items, and those of the messages with these indexes.
    fn take_items(&self, indexes: &[usize]) -> Vec<Fingerprint> {
        let mut stored = std::mem::take(&mut *self.skipped.lock());
        let mut items = self.items.lock();

        for content in indexes.iter().filter_map(|index| items[*index].take()) {
            match content {
                Items::Body(item) => stored.push(item),
                Items::Request(request) => self.target.visit_items(request, &mut |entry| {
                    stored.push(Fingerprint::of(entry, &self.metadata));
                }),
            }
        }
        stored
    }
}

/// Passes an unfinished attempt to the history when it is dropped.
struct InFlight<'a> {
    attempt: &'a Arc<Attempt>,
    history: &'a KafkaHistory,
    sending: Option<BoxFuture<'static, Result<(), SendError>>>,
}

impl Drop for InFlight<'_> {
    fn drop(&mut self) {
        let Some(sending) = self.sending.take() else { return };

        let attempt = Arc::clone(self.attempt);
        let result = sending.map(move |result| attempt.stored_items(&result)).boxed();

        let attempt = Arc::clone(self.attempt);
        let progress = Box::new(move || attempt.take_items(&attempt.progress.indexes()));
        self.history.add_canceled(CanceledAttempt { progress, result });
    }
}
