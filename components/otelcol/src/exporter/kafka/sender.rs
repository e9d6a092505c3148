//! Sends the requests of a queue to Kafka, without repeating the items that brokers have stored.

use std::sync::Arc;

use bytes::Bytes;
use delivery::{Outcome, Response};
use kafka::{Error, ErrorKind, Message, Producer, Topics};
use otlp::Level;

use super::delivered::Fingerprint;
use super::history::KafkaHistory;
use super::messages::{Items, KafkaTarget, export_request};

/// The producer of one signal.
pub(in crate::exporter) struct KafkaSender {
    target: KafkaTarget,
    producer: Producer,
    history: Arc<KafkaHistory>,
}

impl KafkaSender {
    pub(in crate::exporter) fn new(target: &KafkaTarget, history: Arc<KafkaHistory>) -> Self {
        Self { target: target.clone(), producer: Producer::new(target.producer.clone()), history }
    }

    /// Tests the route to the brokers and the credentials.
    pub(in crate::exporter) async fn probe(&self) -> Response {
        self.producer.probe().await.map_or_else(|error| classify(&error), |()| accepted())
    }

    /// Sends those items of an export request that an earlier attempt has not delivered.
    pub(in crate::exporter) async fn send(&self, request: &Bytes, metadata: &str) -> Response {
        let (remaining, skipped) = self.take_delivered(request, metadata);
        if remaining.is_empty() {
            return accepted();
        }

        let (messages, items): (Vec<Message>, Vec<Items>) =
            self.target.messages(remaining, metadata).into_iter().unzip();

        let Err(failure) = self.producer.send(&messages).await else { return accepted() };

        // The queue sends the items of this request again, in any number of requests.
        self.remember(skipped, failure.delivered.iter().map(|index| &items[*index]), metadata);

        // The queue keeps rejected data while nothing is accepted, but no setting makes these names valid.
        if messages.iter().all(|message| Topics::check_name(&message.topic).is_err()) {
            return Response::unsendable(failure.error.to_string());
        }
        if failure.error.kind() == ErrorKind::Unavailable {
            self.history.record_outage(&failure.error.to_string(), self.target.producer.timeout);
        }
        classify(&failure.error)
    }

    /// Forgets the delivered items of a request that the queue has dropped, and returns their number.
    pub(in crate::exporter) fn forget(&self, request: &Bytes, metadata: &str) -> usize {
        self.take_delivered(request, metadata).1.len()
    }

    /// Divides a request into the items to send, and those that are delivered. The latter are forgotten.
    fn take_delivered(&self, request: &Bytes, metadata: &str) -> (Bytes, Vec<Fingerprint>) {
        let mut skipped = Vec::new();
        if self.history.delivered.lock().is_empty() {
            return (request.clone(), skipped);
        }

        let remaining = self.target.telemetry(request.clone()).rewrite(Level::Item, &mut |entry| {
            let item = Fingerprint::of(entry, metadata);
            let is_delivered = self.history.delivered.lock().remove(item);
            if is_delivered {
                skipped.push(item);
            }
            !is_delivered
        });

        // Resources without items must not become a message.
        (if remaining.items() == 0 { Bytes::new() } else { export_request(remaining) }, skipped)
    }

    fn remember<'a>(
        &self,
        mut items: Vec<Fingerprint>,
        stored: impl Iterator<Item = &'a Items>,
        metadata: &str,
    ) {
        for content in stored {
            match content {
                Items::Body(item) => items.push(*item),
                Items::Request(request) => {
                    self.target.visit_items(request.clone(), &mut |entry| {
                        items.push(Fingerprint::of(entry, metadata))
                    });
                }
            }
        }

        let mut delivered = self.history.delivered.lock();
        items.into_iter().for_each(|item| delivered.insert(item));
    }
}

fn accepted() -> Response {
    Response::new(Outcome::Accepted, 200, String::new())
}

/// Converts a failure for the delivery policy, which is defined in terms of HTTP statuses.
fn classify(error: &Error) -> Response {
    let message = error.to_string();
    match error.kind() {
        ErrorKind::TooLarge => Response::new(Outcome::TooLarge, 413, message),
        ErrorKind::Invalid => Response::new(Outcome::Rejected, 400, message),
        // Both concern one topic, whose data must not block other topics.
        ErrorKind::Denied | ErrorKind::MissingTopic => Response::new(Outcome::Failed, 401, message),
        ErrorKind::IncompatibleGroup | ErrorKind::Unavailable => Response::transport_error(message),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::exporter::kafka::messages::tests::{request, target};

    #[test]
    fn errors_are_split_dropped_or_retried() {
        for (kind, outcome) in [
            (ErrorKind::TooLarge, Outcome::TooLarge),
            (ErrorKind::Invalid, Outcome::Rejected),
            (ErrorKind::Denied, Outcome::Failed),
            (ErrorKind::MissingTopic, Outcome::Failed),
            (ErrorKind::Unavailable, Outcome::Failed),
        ] {
            assert_eq!(classify(&Error::new(kind, "")).outcome, outcome, "{kind:?}");
        }
    }

    #[test]
    fn stored_item_is_skipped_once_in_any_later_request() {
        for settings in
            ["encoding = \"raw\"", "partition_logs_by_trace_id = true", "producer { max_message_bytes = 30 }"]
        {
            let sender = KafkaSender::new(&target(settings), Arc::default());
            let messages = sender.target.messages(request(), "");
            let (_, items) = &messages[0];
            sender.remember(Vec::new(), [items].into_iter(), "");

            assert!(sender.take_delivered(&request(), "tenant: other\n").1.is_empty(), "{settings}");

            // The same items have arrived again, and the queue has merged both requests.
            let (remaining, skipped) = sender.take_delivered(&request().repeat(2).into(), "");

            assert_eq!(skipped.len(), 1, "{settings}");
            assert_eq!(sender.target.telemetry(remaining).items(), 3, "{settings}");
            assert!(sender.history.delivered.lock().is_empty(), "{settings}");
        }
    }

    #[tokio::test]
    async fn request_with_only_invalid_topics_is_dropped() {
        let sender = KafkaSender::new(&target("logs { topic_from_metadata_key = \"t\" }"), Arc::default());
        assert_eq!(sender.send(&request(), "t: not a topic\n").await.outcome, Outcome::Unsendable);
    }
}
