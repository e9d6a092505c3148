//! One attempt to produce the messages of a request. Brokers may store them after a reload has canceled it.

use std::sync::Arc;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use kafka::{Message, Producer, SendError};

use super::delivered::Fingerprint;
use super::history::KafkaHistory;
use super::messages::{Items, KafkaTarget};

/// The messages of an attempt, and the items that they stand for.
pub(super) struct Attempt {
    pub(super) target: Arc<KafkaTarget>,
    pub(super) metadata: String,
    pub(super) messages: Vec<Message>,
    /// The content of each message.
    pub(super) items: Vec<Items>,
    /// The items of the request that an earlier attempt has delivered.
    pub(super) skipped: Vec<Fingerprint>,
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
        let sending = async move { producer.send(&attempt.messages).await }.boxed();

        let mut in_flight = InFlight { attempt: self, history, sending: None };
        let result = in_flight.sending.insert(sending).await;
        in_flight.sending = None;

        if result.is_err() {
            history.remember(self.stored_items(&result));
        }
        result
    }

    pub(super) fn stored_items(&self, result: &Result<(), SendError>) -> Vec<Fingerprint> {
        let contents: Vec<&Items> = match result {
            Ok(()) => self.items.iter().collect(),
            Err(failure) => failure.delivered.iter().map(|index| &self.items[*index]).collect(),
        };

        let mut stored = self.skipped.clone();
        for content in contents {
            match content {
                Items::Body(item) => stored.push(*item),
                Items::Request(request) => self.target.visit_items(request.clone(), &mut |entry| {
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
        if let Some(sending) = self.sending.take() {
            let attempt = Arc::clone(self.attempt);
            self.history.add_canceled(sending.map(move |result| attempt.stored_items(&result)).boxed());
        }
    }
}
