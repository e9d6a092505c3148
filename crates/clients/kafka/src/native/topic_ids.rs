//! Follows the IDs with which a consumer fetches its topics.
//!
//! When a topic is recreated, the library switches to the new ID and continues at the old offsets. It reveals
//! that only in its debug log, but it does so before it fetches from the new topic.

use std::collections::BTreeMap;
use std::ptr;
use std::sync::Arc;

use rdkafka::ClientConfig;
use rdkafka::bindings as sys;
use rdkafka::config::RDKafkaLogLevel;

use super::{Queue, text};
use crate::client::NativeConsumer;
use crate::topics::TopicId;

/// The ID of a topic that is not known yet, or whose broker is older than Kafka 2.8.
const NO_ID: &str = "AAAAAAAAAAAAAAAAAAAAAA";

/// The IDs of the topics that a consumer has been assigned.
pub(crate) struct TopicIds {
    log: Queue,
    current: BTreeMap<String, TopicId>,
}

impl TopicIds {
    /// Enables the log messages that [`Self::update`] needs.
    pub(crate) fn configure(properties: &mut ClientConfig) {
        properties.set("debug", "metadata").set("log.thread.name", "false");
        properties.set_log_level(RDKafkaLogLevel::Debug);
    }

    /// Takes over the consumer's log. Must precede the first assignment.
    pub(crate) fn new(consumer: Arc<NativeConsumer>) -> Self {
        let log = Queue::new(consumer);

        // SAFETY: the client and the queue are alive. The library discards what follows the queue's end.
        unsafe { sys::rd_kafka_set_log_queue(log.client_pointer(), log.pointer) };
        Self { log, current: BTreeMap::new() }
    }

    pub(crate) fn get(&self, topic: &str) -> Option<&TopicId> {
        self.current.get(topic)
    }

    /// Empties the log, and returns the topics that have been recreated since the last call.
    pub(crate) fn update(&mut self) -> Vec<String> {
        let mut recreated = Vec::new();

        while let Some(line) = self.next_line() {
            let Some((topic, id)) = parse_change(&line) else { continue };

            let previous = self.current.insert(topic.to_owned(), id.clone());
            if previous.is_some_and(|previous| previous != id) {
                recreated.push(topic.to_owned());
            }
        }
        recreated
    }

    fn next_line(&self) -> Option<String> {
        let mut message = ptr::null();
        let mut level = 0;

        // SAFETY: the queue is alive. The event owns the message, and is destroyed after that is copied.
        let detail = unsafe {
            let event = sys::rd_kafka_queue_poll(self.log.pointer, 0);
            if event.is_null() {
                return None;
            }

            sys::rd_kafka_event_log(event, ptr::null_mut(), &raw mut message, &raw mut level);
            let detail = text(message).into_owned();
            sys::rd_kafka_event_destroy(event);
            detail
        };

        if level < RDKafkaLogLevel::Debug as i32 {
            tracing::debug!(detail, "received a log message from librdkafka");
        }
        Some(detail)
    }
}

/// Returns the topic and its new ID from a message of `rd_kafka_topic_metadata_update`.
fn parse_change(line: &str) -> Option<(&str, TopicId)> {
    let (topic, ids) = line.strip_prefix("Topic ")?.split_once(" changed id from ")?;
    let (_, new) = ids.split_once(" to ")?;

    (new != NO_ID).then(|| (topic, TopicId::new(new)))
}
