//! The topics that a producer's client has seen, and whether they accept messages without a key.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use crate::producer::Message;

/// The library never forgets a topic, and keeps querying the missing ones. The client is replaced when it has
/// seen this many, which is more than a cluster usually has.
const MAX_TOPICS: usize = 10_000;
/// How long a stored message without a key proves that its topic is not compacted. That setting can change.
const KEYLESS_PROOF_DURATION: Duration = Duration::from_secs(60);

/// When each topic last stored a message without a key.
#[derive(Default)]
pub(crate) struct SeenTopics(HashMap<String, Option<Instant>>);

impl SeenTopics {
    /// Records the topics of the messages. Returns true, and starts over, at [`MAX_TOPICS`].
    pub(crate) fn add(&mut self, messages: &[Message]) -> bool {
        for message in messages {
            if !self.0.contains_key(&message.topic) {
                self.0.insert(message.topic.clone(), None);
            }
        }

        let has_too_many = self.0.len() > MAX_TOPICS;
        if has_too_many {
            self.0.clear();
        }
        has_too_many
    }

    pub(crate) fn record_stored<'a>(&mut self, messages: impl Iterator<Item = &'a Message>) {
        let now = Instant::now();

        for message in messages.filter(|message| message.key.is_none()) {
            if let Some(last_keyless) = self.0.get_mut(&message.topic) {
                *last_keyless = Some(now);
            }
        }
    }

    /// Returns whether the topic has recently stored a message without a key.
    pub(crate) fn accepts_keyless(&self, topic: &str) -> bool {
        self.0.get(topic).copied().flatten().is_some_and(|time| time.elapsed() < KEYLESS_PROOF_DURATION)
    }
}
