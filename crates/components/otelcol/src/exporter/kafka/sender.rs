//! Sends the requests of a queue to Kafka, without repeating the items that brokers have stored.

use std::sync::Arc;

use bytes::Bytes;
use delivery::{Outcome, Response};
use kafka::{Acknowledgments, Error, ErrorKind, KeyPolicy, Message, Producer, Topics};
use otlp::Level;
use parking_lot::Mutex;

use super::attempt::Attempt;
use super::delivered::Fingerprint;
use super::history::KafkaHistory;
use super::messages::{KafkaTarget, Key, export_request};
use crate::exporter::payload::QueuedTelemetry;

/// The producer of one signal.
pub(in crate::exporter) struct KafkaSender {
    target: Arc<KafkaTarget>,
    producer: Arc<Producer>,
    history: Arc<KafkaHistory>,
}

impl KafkaSender {
    pub(in crate::exporter) fn new(target: &KafkaTarget, history: Arc<KafkaHistory>) -> Self {
        let producer = Arc::new(Producer::new(target.producer.clone()));
        Self { target: Arc::new(target.clone()), producer, history }
    }

    /// Tests the route to the brokers and the credentials.
    pub(in crate::exporter) async fn probe(&self) -> Response {
        self.producer.probe().await.map_or_else(|error| classify(&error), |()| accepted())
    }

    /// Sends those items of an export request that an earlier attempt has not delivered.
    pub(in crate::exporter) async fn send(&self, request: &Bytes, metadata: &str) -> Response {
        self.history.finish_canceled().await;

        let Some(attempt) = self.prepare(request, metadata).map(Arc::new) else { return accepted() };
        let Err(failure) = attempt.run(Arc::clone(&self.producer), &self.history).await else {
            return accepted();
        };

        // The queue keeps rejected data while nothing is accepted, but no setting makes these names valid.
        if attempt.messages.iter().all(|message| Topics::check_name(&message.topic).is_err()) {
            return Response::unsendable(failure.error.to_string());
        }

        // The queue would drop these items as invalid once another topic accepts data.
        if failure.error.kind() == ErrorKind::Invalid {
            let remedy = "set message_key_from_metadata_key or a partition argument";
            let message = format!("{}; {remedy}", failure.error);

            match self.key_policy(&attempt.messages).await {
                KeyPolicy::Optional => {}
                KeyPolicy::Required => return topic_failure(message),
                KeyPolicy::Unknown => return topic_or_item_failure(message),
            }
        }

        if failure.error.kind() == ErrorKind::Unavailable {
            self.history.record_outage(failure.error.clone().into(), self.target.producer.timeout);
        }
        classify(&failure.error)
    }

    /// Builds the messages for the items that are not delivered yet, if there are any.
    fn prepare(&self, request: &Bytes, metadata: &str) -> Option<Attempt> {
        let (remaining, skipped) = self.take_delivered(request, metadata);
        if remaining.is_empty() {
            return None;
        }

        let converted = self.target.messages(remaining, metadata);
        let (messages, items): (Vec<_>, Vec<_>) =
            converted.into_iter().map(|(message, content)| (message, Some(content))).unzip();

        Some(Attempt {
            target: Arc::clone(&self.target),
            metadata: metadata.to_owned(),
            messages,
            items: Mutex::new(items),
            skipped: Mutex::new(skipped),
            progress: Acknowledgments::default(),
        })
    }

    /// Returns whether the topic requires keys that the settings do not provide, whatever the items are.
    async fn key_policy(&self, messages: &[Message]) -> KeyPolicy {
        // The messages of a request share their metadata, and their topic.
        match messages.first() {
            Some(message) if self.target.key == Key::Metadata && message.key.is_none() => {
                self.producer.key_policy(&message.topic).await
            }
            _ => KeyPolicy::Optional,
        }
    }

    /// Forgets the delivered items of a request that the queue has dropped, and returns their number.
    pub(in crate::exporter) fn forget(&self, request: &Bytes, metadata: &str) -> usize {
        self.take_delivered(request, metadata).1.len()
    }

    /// Returns a payload without the items that are resolved or that brokers have stored, or `None` if there
    /// are no such items. The stored ones are forgotten.
    pub(in crate::exporter) fn remainder(
        &self,
        payload: &QueuedTelemetry,
        is_resolved: &dyn Fn(usize) -> bool,
    ) -> Option<QueuedTelemetry> {
        self.history.collect_progress();

        let mut delivered = self.history.delivered.lock();
        if delivered.is_empty() {
            return payload.without_rows(self.target.kind, is_resolved);
        }

        let metadata = &*payload.content.headers;
        payload.remainder(self.target.kind, &mut |row, entry| {
            is_resolved(row) || delivered.remove(Fingerprint::of(entry, metadata))
        })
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
}

fn accepted() -> Response {
    Response::new(Outcome::Accepted, 200, String::new())
}

/// A failure of one topic, whose data is kept and must not block other topics.
fn topic_failure(message: String) -> Response {
    Response::new(Outcome::Failed, 401, message)
}

/// Like [`topic_failure`], but the queue also tries the topic's other items. If one of them is stored, the
/// next attempt shows that this item is invalid.
fn topic_or_item_failure(message: String) -> Response {
    Response::new(Outcome::Failed, 403, message)
}

/// Converts a failure for the delivery policy, which is defined in terms of HTTP statuses.
fn classify(error: &Error) -> Response {
    let message = error.to_string();
    match error.kind() {
        ErrorKind::TooLarge => Response::new(Outcome::TooLarge, 413, message),
        ErrorKind::Invalid => Response::new(Outcome::Rejected, 400, message),
        ErrorKind::Denied | ErrorKind::MissingTopic => topic_failure(message),
        ErrorKind::IncompatibleGroup | ErrorKind::Unavailable => Response::transport_error(error.clone()),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicI16, AtomicUsize, Ordering};

    use delivery::Payload as _;
    use kafka::SendError;
    use testkit::kafka_mock::{MockBroker, ProduceReply};

    use super::*;
    use crate::exporter::kafka::messages::tests::{request, target};
    use crate::exporter::payload::AckMode;

    fn sender_to(broker: &MockBroker, settings: &str, history: &Arc<KafkaHistory>) -> KafkaSender {
        let common = format!("brokers = [\"{}\"]\ntimeout = \"2m\"", broker.address());
        KafkaSender::new(&target(&format!("{common}\n{settings}")), Arc::clone(history))
    }

    #[tokio::test]
    async fn request_that_a_reload_cancels_is_not_repeated() {
        let batches = Arc::new(AtomicUsize::new(0));
        let gate = Arc::new(tokio::sync::Mutex::new(()));
        let closed_gate = Arc::clone(&gate).lock_owned().await;

        let received = Arc::clone(&batches);
        let broker = MockBroker::with_produce_handler(move |_| {
            received.fetch_add(1, Ordering::Relaxed);
            drop(gate.blocking_lock());
            ProduceReply::Code(0)
        });

        let history = Arc::default();
        let old = sender_to(&broker, "", &history);
        let request = request();
        tokio::select! {
            response = old.send(&request, "") => panic!("{response:?}"),
            _ = testkit::until("the batch arrives", || batches.load(Ordering::Relaxed) == 1) => {}
        }
        drop((old, closed_gate));

        // The second request has the same items, but is new.
        let new = sender_to(&broker, "client_id = \"new\"", &history);
        for expected_batches in [1, 2] {
            assert_eq!(new.send(&request, "").await, accepted());
            assert_eq!(batches.load(Ordering::Relaxed), expected_batches);
        }
    }

    #[tokio::test]
    async fn stop_keeps_only_the_items_that_a_canceled_request_has_not_stored() {
        // Each item has its own topic, and the broker responds only to the first batch.
        let batches = AtomicUsize::new(0);
        let broker = MockBroker::with_produce_handler(move |_| {
            if batches.fetch_add(1, Ordering::Relaxed) == 0 {
                ProduceReply::Code(0)
            } else {
                ProduceReply::Silence
            }
        });

        let sender = sender_to(&broker, "topic_from_attribute = \"team\"", &Arc::default());
        let attempt = Arc::new(sender.prepare(&request(), "").unwrap());
        tokio::select! {
            result = attempt.run(Arc::clone(&sender.producer), &sender.history) => panic!("{result:?}"),
            _ = testkit::until("a message is stored", || attempt.progress.indexes().len() == 1) => {}
        }

        let telemetry = sender.target.telemetry(request());
        let payload = QueuedTelemetry::new(telemetry, 1, 0, Box::default(), AckMode::Stored);
        let remaining_rows = || sender.remainder(&payload, &|_| false).map(|remainder| remainder.rows());
        assert_eq!(remaining_rows(), Some(1));

        // The stored item must not replace an equal one that arrives later.
        assert_eq!(remaining_rows(), None);
        assert_eq!(attempt.stored_items(&Ok(())).len(), 1);
    }

    #[tokio::test]
    async fn data_is_kept_if_the_settings_give_a_compacted_topic_no_keys() {
        const INVALID_RECORD: i16 = 87;
        let broker = MockBroker::with_produce_handler(|_| ProduceReply::Code(INVALID_RECORD));
        broker.compact("compacted");

        for (settings, outcome) in [
            ("topic = \"compacted\"", Outcome::Failed),
            ("topic = \"compacted\"\npartition_logs_by_trace_id = true", Outcome::Rejected),
            ("topic = \"ordinary\"", Outcome::Rejected),
        ] {
            let response = sender_to(&broker, settings, &Arc::default()).send(&request(), "").await;

            assert_eq!(response.outcome, outcome, "{settings}");
            assert!(response.message.contains("messages need a key"), "{response:?}");
        }
    }

    #[tokio::test]
    async fn invalid_item_does_not_hold_a_topic_that_cannot_be_described() {
        const INVALID_RECORD: i16 = 87;
        let code = Arc::new(AtomicI16::new(INVALID_RECORD));

        let reply = Arc::clone(&code);
        let broker =
            MockBroker::with_produce_handler(move |_| ProduceReply::Code(reply.load(Ordering::Relaxed)));
        broker.deny_describing_configs();
        let sender = sender_to(&broker, "", &Arc::default());

        for (next_code, status) in [(INVALID_RECORD, 403), (0, 200), (INVALID_RECORD, 400)] {
            code.store(next_code, Ordering::Relaxed);
            assert_eq!(sender.send(&request(), "").await.status, status);
        }
    }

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
            let failure = SendError { error: Error::new(ErrorKind::Unavailable, ""), delivered: vec![0] };
            sender.history.remember(sender.prepare(&request(), "").unwrap().stored_items(&Err(failure)));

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
