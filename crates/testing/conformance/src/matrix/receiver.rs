//! The mock receiver of the matrix. It finds items by their markers, so it needs no protocol decoder.

#![allow(clippy::unwrap_used)] // a test that cannot continue has failed

use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Weak};

use bytes::Bytes;
use http::{Request, Response};
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use parking_lot::Mutex;
use testkit::kafka_mock::{MockBroker, ProduceReply};
use testkit::link::SlowLink;
use tokio::net::TcpSocket;
use tokio::runtime::Handle;

use super::behavior::{Behavior, Fault, KAFKA_ERRORS, grpc_code};
use super::writer::{self, Writer};
use super::{ITEMS_PER_PAYLOAD, Scope, tenant_of};

/// A receiver with one fault. It runs until its runtime stops.
pub(super) struct Receiver {
    address: SocketAddr,
    writer: Writer,
    behavior: Behavior,
    scope: Scope,
    state: Mutex<State>,
    link: SlowLink,
    /// Replaces the HTTP server for the Kafka exporter.
    broker: Option<MockBroker>,
}

#[derive(Default)]
struct State {
    /// Reserves the port, and refuses connections, until the receiver listens.
    socket: Option<TcpSocket>,
    has_recovered: bool,
    has_slow_link: bool,
    /// The items of each request that has entered the slow link.
    transfers: Vec<Vec<usize>>,
    requests: usize,
    empty_requests: usize,
    stored: Vec<usize>,
}

impl Receiver {
    pub fn start(runtime: &Handle, writer: Writer, behavior: Behavior, scope: Scope) -> Arc<Self> {
        if writer == Writer::KafkaLogs {
            return Self::start_broker(behavior, scope);
        }

        let receiver = Self::bind(writer, behavior, scope);
        receiver.listen(runtime);
        receiver
    }

    /// Returns a receiver that no client can connect to until [`Receiver::become_reachable`].
    pub fn start_unreachable(writer: Writer) -> Arc<Self> {
        let outage = Behavior { fault: Fault::Reset, text: "", stores_valid_items: false };
        if writer != Writer::KafkaLogs {
            return Self::bind(writer, outage, Scope::Everything);
        }

        let receiver = Self::start_broker(outage, Scope::Everything);
        receiver.broker.iter().for_each(MockBroker::become_unreachable);
        receiver
    }

    /// Accepts connections and all requests from now on.
    pub fn become_reachable(self: &Arc<Self>, runtime: &Handle) {
        self.recover();

        match &self.broker {
            Some(broker) => broker.recover(),
            None => self.listen(runtime),
        }
    }

    fn bind(writer: Writer, behavior: Behavior, scope: Scope) -> Arc<Self> {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind(([127, 0, 0, 1], 0).into()).unwrap();

        Arc::new(Self {
            address: socket.local_addr().unwrap(),
            writer,
            behavior,
            scope,
            state: Mutex::new(State { socket: Some(socket), ..State::default() }),
            link: <_>::default(),
            broker: None,
        })
    }

    fn listen(self: &Arc<Self>, runtime: &Handle) {
        let _context = runtime.enter();
        let socket = self.state.lock().socket.take().unwrap();
        let listener = socket.listen(1024).unwrap();

        let serving = self.clone();
        runtime.spawn(testkit::server::serve(listener, move |request| serving.clone().handle(request)));
    }

    fn start_broker(behavior: Behavior, scope: Scope) -> Arc<Self> {
        Arc::new_cyclic(|receiver: &Weak<Self>| {
            let receiver = receiver.clone();
            let broker = MockBroker::with_produce_handler(move |batch| {
                receiver.upgrade().map_or(ProduceReply::Disconnect, |receiver| receiver.handle_batch(batch))
            });

            Self {
                address: broker.address(),
                writer: Writer::KafkaLogs,
                behavior,
                scope,
                state: Mutex::default(),
                link: <_>::default(),
                broker: Some(broker),
            }
        })
    }

    pub const fn address(&self) -> SocketAddr {
        self.address
    }

    /// Ends the fault.
    pub fn recover(&self) {
        self.state.lock().has_recovered = true;
    }

    /// Ends the fault, and delays further requests like a link with 300 ms of latency and 1 MB/s.
    pub fn recover_behind_slow_link(&self) {
        let mut state = self.state.lock();
        state.has_recovered = true;
        state.has_slow_link = true;
    }

    /// Returns the items of each request that has entered the slow link.
    pub fn transfers(&self) -> Vec<Vec<usize>> {
        self.state.lock().transfers.clone()
    }

    pub fn requests(&self) -> usize {
        self.state.lock().requests
    }

    /// Returns how many of the requests had no items.
    pub fn empty_requests(&self) -> usize {
        self.state.lock().empty_requests
    }

    /// Returns the stored items in order of arrival.
    pub fn stored(&self) -> Vec<usize> {
        self.state.lock().stored.clone()
    }

    async fn handle(self: Arc<Self>, request: Request<Incoming>) -> io::Result<Response<Full<Bytes>>> {
        let (head, body) = request.into_parts();
        let mut body = body.collect().await.map_err(io::Error::other)?.to_bytes().to_vec();
        let wire_bytes = body.len();
        if head.headers.get("content-encoding").is_some_and(|encoding| encoding == "snappy") {
            body = snap::raw::Decoder::new().decompress_vec(&body)?;
        }
        let mut items = writer::items_in(&body);
        // An item under the wrong tenant counts as missing.
        if let Some(tenant) = head.headers.get("x-scope-orgid") {
            items.retain(|item| *tenant == writer::tenant_name(tenant_of(item / ITEMS_PER_PAYLOAD)));
        }

        // A client that gives up meanwhile cancels this future, so nothing is stored.
        let has_slow_link = self.state.lock().has_slow_link;
        if has_slow_link {
            self.state.lock().transfers.push(items.clone());
            self.link.round_trip(wire_bytes).await;
        }

        match self.store(items) {
            None => Ok(self.respond(200, "")),
            Some(Fault::Status(status)) => Ok(self.respond(status, self.behavior.text)),
            Some(Fault::Timeout) => std::future::pending().await,
            Some(Fault::Reset) => Err(io::ErrorKind::ConnectionReset.into()),
        }
    }

    fn handle_batch(&self, batch: &[u8]) -> ProduceReply {
        let items = writer::items_in(batch);

        let has_slow_link = self.state.lock().has_slow_link;
        if has_slow_link {
            self.state.lock().transfers.push(items.clone());
            self.link.blocking_round_trip(batch.len());
        }

        match self.store(items) {
            None => ProduceReply::Code(0),
            Some(Fault::Status(status)) => {
                let (_, code) = KAFKA_ERRORS.into_iter().find(|(known, _)| *known == status).unwrap();
                ProduceReply::Code(code)
            }
            Some(Fault::Timeout) => ProduceReply::Silence,
            Some(Fault::Reset) => ProduceReply::Disconnect,
        }
    }

    /// Stores what the behavior permits, and returns the fault if it applies.
    fn store(&self, items: Vec<usize>) -> Option<Fault> {
        let mut state = self.state.lock();
        state.requests += 1;
        state.empty_requests += usize::from(items.is_empty());

        // Such a fault does not depend on the data, so it also affects requests without any.
        let is_down = !state.has_recovered && self.scope == Scope::Everything;
        let (invalid, valid): (Vec<_>, Vec<_>) =
            items.into_iter().partition(|item| !state.has_recovered && self.scope.affects(*item));
        if invalid.is_empty() || self.behavior.stores_valid_items {
            state.stored.extend(valid);
        }
        (is_down || !invalid.is_empty()).then_some(self.behavior.fault)
    }

    fn respond(&self, status: u16, text: &'static str) -> Response<Full<Bytes>> {
        let response = Response::builder();
        if self.writer.protocol() == Writer::OtlpGrpcTraces {
            let response = response.header("content-type", "application/grpc").header("grpc-message", text);
            return response.header("grpc-status", grpc_code(status)).body(Full::default()).unwrap();
        }
        response.status(status).body(text.into()).unwrap()
    }
}
