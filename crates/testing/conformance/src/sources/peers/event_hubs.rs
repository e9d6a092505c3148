//! An Azure event hub, in which each item is a record of an event.

use std::io;

use testkit::kafka_mock::MockBroker;
use tokio::runtime::Handle;

use super::tls_relay::TlsRelay;
use super::{Availability, Peer, Reply};

/// The name of the event hub and of its consumer group.
const NAME: &str = "matrix";
/// Keeps an event below the 1 MB that Event Hubs allows.
const RECORDS_PER_EVENT: usize = 200;

pub(super) struct EventHub {
    broker: MockBroker,
    relay: TlsRelay,
}

impl EventHub {
    pub fn start(runtime: &Handle) -> io::Result<Self> {
        let broker = MockBroker::start();
        broker.create_topic(NAME, 1);
        broker.add_user("$ConnectionString", "key");

        let relay = TlsRelay::start(runtime, broker.address())?;
        broker.advertise(relay.address);
        Ok(Self { broker, relay })
    }
}

impl Peer for EventHub {
    fn send(&mut self, items: &[&[u8]], _: &str) -> io::Result<Reply> {
        for records in items.chunks(RECORDS_PER_EVENT) {
            let event = [b"{\"records\":[".as_slice(), &records.join(&b','), b"]}"].concat();
            self.broker.append(NAME, &event);
        }
        Ok(Reply::Final)
    }

    fn location(&self) -> String {
        self.relay.address.to_string()
    }

    fn set_availability(&mut self, availability: Availability) -> io::Result<()> {
        match availability {
            Availability::Reachable => self.broker.recover(),
            Availability::Unreachable => self.broker.become_unreachable(),
        }
        Ok(())
    }

    fn slow_down(&mut self) -> io::Result<()> {
        self.relay.slow_down();
        Ok(())
    }

    fn is_caught_up(&self) -> bool {
        self.broker.is_caught_up(NAME, NAME)
    }
}
