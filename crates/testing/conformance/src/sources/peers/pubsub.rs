//! A Pub/Sub pull subscription, in which each item is a message.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use http::{HeaderValue, Request};
use net::{Environment, grpc};
use parking_lot::Mutex;
use prost::Message;
use proto::write;
use tokio::runtime::Handle;

use super::server::{MockResponse, MockServer, success};
use super::{Availability, Peer, Reply};

/// The acknowledgment deadline of the subscription.
const LEASE: Duration = Duration::from_secs(30);

struct Unacknowledged {
    data: Vec<u8>,
    /// When the message may be delivered next.
    due: Instant,
}

/// The messages by their acknowledgment IDs.
#[derive(Default)]
struct Backlog(BTreeMap<String, Unacknowledged>);

pub(super) struct Subscription {
    server: MockServer,
    backlog: Arc<Mutex<Backlog>>,
    published: usize,
}

impl Subscription {
    pub fn start(runtime: &Handle) -> io::Result<Self> {
        let backlog = Arc::new(Mutex::new(Backlog::default()));
        let served = backlog.clone();

        let server = MockServer::start(runtime, move |request| served.lock().respond(request))?;
        Ok(Self { server, backlog, published: 0 })
    }
}

impl Backlog {
    fn respond(&mut self, request: &Request<Bytes>) -> MockResponse {
        let body = grpc::uncompressed_message(request.body()).unwrap_or_default();

        let mut message = Vec::new();
        match request.uri().path().rsplit('/').next() {
            Some("Pull") => self.pull(&PullRequest::decode(body).unwrap_or_default(), &mut message),
            Some("Acknowledge") => self.acknowledge(&AcknowledgeRequest::decode(body).unwrap_or_default()),
            _ => self.modify_deadline(&ModifyAckDeadlineRequest::decode(body).unwrap_or_default()),
        }

        let mut response = success(grpc::frame(&message));
        response.headers_mut().insert("grpc-status", HeaderValue::from_static("0"));
        response
    }

    /// Leases the messages that are due, and writes them as a `PullResponse`.
    fn pull(&mut self, request: &PullRequest, out: &mut Vec<u8>) {
        const RECEIVED_MESSAGES: u32 = 1;
        const ACK_ID: u32 = 1;
        const MESSAGE: u32 = 2;
        const DATA: u32 = 1;

        let now = Instant::now();
        let due = self.0.iter_mut().filter(|(_, message)| message.due <= now);
        for (id, message) in due.take(request.max_messages as usize) {
            message.due = now + LEASE;
            write::message(RECEIVED_MESSAGES, out, |out| {
                write::bytes(ACK_ID, id.as_bytes(), out);
                write::message(MESSAGE, out, |out| write::bytes(DATA, &message.data, out));
            });
        }
    }

    fn acknowledge(&mut self, request: &AcknowledgeRequest) {
        for id in &request.ack_ids {
            self.0.remove(id);
        }
    }

    fn modify_deadline(&mut self, request: &ModifyAckDeadlineRequest) {
        let due = Instant::now() + Duration::from_secs(request.ack_deadline_seconds.into());
        for (_, message) in self.0.iter_mut().filter(|(id, _)| request.ack_ids.contains(id)) {
            message.due = due;
        }
    }
}

impl Peer for Subscription {
    fn send(&mut self, items: &[&[u8]], _: &str) -> io::Result<Reply> {
        let mut backlog = self.backlog.lock();
        for item in items {
            self.published += 1;
            backlog.0.insert(
                self.published.to_string(),
                Unacknowledged { data: item.to_vec(), due: Instant::now() },
            );
        }
        Ok(Reply::Final)
    }

    fn environment(&self) -> Environment {
        Environment::from_pairs([("PUBSUB_EMULATOR_HOST", self.server.address.to_string().as_str())])
    }

    fn set_availability(&mut self, availability: Availability) -> io::Result<()> {
        self.server.set_availability(availability);
        Ok(())
    }

    fn slow_down(&mut self) -> io::Result<()> {
        self.server.slow_down();
        Ok(())
    }

    fn is_caught_up(&self) -> bool {
        self.backlog.lock().0.is_empty()
    }
}

// The fields that are used from the messages in `google/pubsub/v1/pubsub.proto`.

#[derive(Clone, PartialEq, Message)]
struct PullRequest {
    #[prost(uint32, tag = "3")]
    max_messages: u32,
}

#[derive(Clone, PartialEq, Message)]
struct AcknowledgeRequest {
    #[prost(string, repeated, tag = "2")]
    ack_ids: Vec<String>,
}

#[derive(Clone, PartialEq, Message)]
struct ModifyAckDeadlineRequest {
    #[prost(uint32, tag = "3")]
    ack_deadline_seconds: u32,
    #[prost(string, repeated, tag = "4")]
    ack_ids: Vec<String>,
}
