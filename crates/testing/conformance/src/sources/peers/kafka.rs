//! A Kafka topic on a mock broker.

use std::io;

use testkit::kafka_mock::MockBroker;

use super::{Availability, Peer, Reply};

/// The name of the topic and of its consumer group.
const NAME: &str = "matrix";
/// This item is stored as a gzip batch that cannot be decompressed.
pub(in crate::sources) const CORRUPT_BATCH: &[u8] = b"not gzip";
const GZIP: i16 = 1;

pub(super) struct Topic(MockBroker);

impl Topic {
    pub fn start() -> Self {
        let broker = MockBroker::start();
        broker.create_topic(NAME, 1);
        Self(broker)
    }
}

impl Peer for Topic {
    fn send(&mut self, items: &[&[u8]], _: &str) -> io::Result<Reply> {
        for &item in items {
            if item == CORRUPT_BATCH {
                self.0.append_batch(NAME, GZIP, item);
            } else {
                self.0.append(NAME, item);
            }
        }
        Ok(Reply::Final)
    }

    fn location(&self) -> String {
        self.0.address().to_string()
    }

    fn set_availability(&mut self, availability: Availability) -> io::Result<()> {
        match availability {
            Availability::Reachable => self.0.recover(),
            Availability::Unreachable => self.0.become_unreachable(),
        }
        Ok(())
    }

    fn is_caught_up(&self) -> bool {
        self.0.is_caught_up(NAME, NAME)
    }
}
