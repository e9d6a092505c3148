//! The task that maintains a component's ring, sends its outbox and processes the messages of its peers.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use bytes::Bytes;
use cluster::ownership::Name;
use cluster::{Cluster, Peer, Rejection, State};
use futures_util::StreamExt as _;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use hashbrown::HashMap;
use otlp::Telemetry;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep_until};

use super::Routed;
use super::forwarder::{Mode, Shared};
use super::links::{Failure, Link, RequestId};
use super::message::{Forward, Message, MessageError, MovedState as _, Record, Response};
use super::routes::Routes;

/// The time between receiving data of another owner and moving it. By then, the nodes usually agree.
const MOVE_DELAY: Duration = Duration::from_secs(1);
/// The number of messages that may wait for the driver. Each peer sends one at a time.
const MAX_INCOMING: usize = 64;

const ABSENT_PEERS: &str = "some nodes do not run this component with clustering enabled, so the data that they \
    receive is processed apart; give all nodes the same configuration and release";
const FAILING_PEERS: &str = "some nodes do not accept forwarded data, so related data may be processed apart; \
    the log names them, check their memory and the queues of their exporters";

/// A message of a peer that waits for its response.
struct Incoming {
    body: Bytes,
    reply: oneshot::Sender<Result<Response, NotClustered>>,
}

/// The component takes no part in the ring.
struct NotClustered;

/// A request that waits for its response.
struct InFlight<S> {
    peer: Name,
    records: Vec<Record<S>>,
    sent_at: Instant,
}

pub(super) struct Driver<T: Routed> {
    shared: Arc<Shared<T>>,
    call: Forward,
    incoming: mpsc::Receiver<Incoming>,
    /// The members and the mode from which the links were derived.
    members: Arc<Vec<Peer>>,
    mode: Mode,
    links: BTreeMap<Name, Link>,
    last_request: RequestId,
    in_flight: HashMap<RequestId, InFlight<T::Moved>>,
    responses: FuturesUnordered<BoxFuture<'static, (RequestId, Result<(), Failure>)>>,
    /// When the state of other owners is moved next.
    move_at: Option<Instant>,
}

impl<T: Routed> Driver<T> {
    /// Starts to accept the messages of peers.
    pub fn new(shared: Arc<Shared<T>>) -> Self {
        let call = Forward { component: shared.component_id.to_string() };
        let incoming = listen(&shared.cluster, &call);

        Self {
            shared,
            call,
            incoming,
            members: Arc::default(),
            mode: Mode::Disabled,
            links: BTreeMap::new(),
            last_request: RequestId::default(),
            in_flight: HashMap::new(),
            responses: FuturesUnordered::new(),
            move_at: None,
        }
    }

    /// Runs until a stopping component has sent everything, or its deadline has passed.
    pub async fn run(mut self) {
        loop {
            self.follow_members();
            self.move_state_if_due();
            self.reroute();

            let deadline = if let Mode::Stopping(deadline) = self.mode { Some(deadline) } else { None };
            if deadline.is_some_and(|at| Instant::now() >= at || self.shared.outbox.lock().is_empty()) {
                break;
            }

            let wake_at = [self.send_due(), self.move_at, deadline].into_iter().flatten().min();
            tokio::select! {
                Some((id, result)) = self.responses.next() => self.complete(id, &result),
                Some(incoming) = self.incoming.recv() => self.respond(incoming),
                () = self.shared.wake.notified() => {}
                () = self.shared.cluster.peers_changed(&self.members) => {}
                () = sleep_until(wake_at.unwrap_or_else(Instant::now)), if wake_at.is_some() => {}
            }

            // A steady flow of messages must not keep scrapes from this worker thread.
            tokio::task::yield_now().await;
        }

        let mut outbox = self.shared.outbox.lock();
        for (_, request) in self.in_flight.drain() {
            outbox.put_back(&request.peer, request.records);
        }
    }

    /// Keeps one link for each other node that may own data.
    fn follow_members(&mut self) {
        let members = self.shared.cluster.peers();
        let mode = *self.shared.mode.lock();
        if Arc::ptr_eq(&members, &self.members) && mode == self.mode {
            return;
        }

        if mode != self.mode {
            self.move_at = Some(Instant::now());
        }
        (self.members, self.mode) = (members, mode);

        let mut previous = std::mem::take(&mut self.links);
        let peers = self.members.iter().filter(|peer| !peer.is_self && is_eligible(peer));
        for peer in peers.filter(|_| mode != Mode::Disabled) {
            let link = previous.remove(peer.name.as_str()).filter(|link| link.started == peer.started);
            let link = link.unwrap_or_else(|| Link::new(peer.started, Instant::now()));
            self.links.insert(peer.name.as_str().into(), link);
        }

        self.update_ring();
        self.report_exclusions();
    }

    fn update_ring(&mut self) {
        let own_name = self.shared.cluster.node_name();
        let includes_self =
            self.mode == Mode::Enabled && self.members.iter().any(|peer| peer.is_self && is_eligible(peer));

        let peers = self.links.iter().filter(|(_, link)| link.is_in_ring()).map(|(name, _)| name.clone());
        let mut nodes: Vec<Name> = peers.chain(includes_self.then(|| own_name.into())).collect();
        nodes.sort_unstable();
        if nodes == self.shared.routes.load().nodes() {
            return;
        }

        tracing::info!(
            component_id = &*self.shared.component_id,
            nodes = nodes.len(),
            "the nodes that share this component changed"
        );
        self.shared.metrics.ring_nodes.set(nodes.len() as i64);
        self.shared.routes.store(Arc::new(Routes::new(nodes, own_name)));

        // A sender that has read the previous ring can add foreign state after the first move.
        self.move_at = Some(Instant::now());
        self.shared.has_foreign_state.store(true, Relaxed);
    }

    fn report_exclusions(&self) {
        let exclusions = || self.links.values().filter_map(|link| link.exclusion.as_ref());
        let problem = if exclusions().any(|failure| *failure == Failure::Absent) {
            Some(ABSENT_PEERS)
        } else {
            exclusions().next().map(|_| FAILING_PEERS)
        };

        self.shared.metrics.excluded_nodes.set(exclusions().count() as i64);
        *self.shared.problem.lock() = problem;
    }

    /// Sends the state that this node holds for other owners to them.
    fn move_state_if_due(&mut self) {
        let now = Instant::now();

        if self.move_at.is_some_and(|at| at <= now) {
            let is_stopping = matches!(self.mode, Mode::Stopping(_));
            let may_move = is_stopping || self.shared.outbox.lock().admits_state();

            self.move_at = (!may_move).then_some(now + MOVE_DELAY);
            if may_move {
                self.move_state();
            }
        }

        if self.shared.has_foreign_state.swap(false, Relaxed) {
            self.move_at.get_or_insert(now + MOVE_DELAY);
        }
    }

    fn move_state(&self) {
        let routes = self.shared.routes.load_full();
        if !routes.has_peers() {
            return;
        }

        self.shared.with_instance(|instance| {
            self.shared.disclosure.refresh(T::OUTPUT, &instance.next);
            if self.shared.disclosure.forbids_forwarding() {
                return;
            }

            let moved = instance.transform.take_foreign(&|key| routes.foreign_owner(key).is_some());
            instance.process(self.shared.dispatch(moved.into_iter().map(Record::State)));
        });
    }

    /// Gives the records of the peers that have left the ring to their new owners.
    fn reroute(&self) {
        let records = self.shared.outbox.lock().take_except(self.shared.routes.load().nodes());

        if !records.is_empty() {
            let local = self.shared.dispatch(records);
            self.shared.with_instance(|instance| instance.process(local));
        }
    }

    /// Starts the requests that are due, and returns when the next one is.
    fn send_due(&mut self) -> Option<Instant> {
        let now = Instant::now();
        let mut due = Vec::new();
        let mut next_at: Option<Instant> = None;

        let mut outbox = self.shared.outbox.lock();
        for (peer, link) in &mut self.links {
            match link.next_request_at(outbox.fill(peer)) {
                Some(at) if at <= now => {
                    self.last_request.0 += 1;
                    link.pending = Some(self.last_request);

                    let message = if link.is_in_ring() {
                        Message { has_bypassed: false, records: outbox.take_message(peer) }
                    } else {
                        Message { has_bypassed: self.shared.has_input.load(Relaxed), records: Vec::new() }
                    };
                    due.push((self.last_request, peer.clone(), message));
                }
                Some(at) => next_at = Some(next_at.map_or(at, |other| other.min(at))),
                None => {}
            }
        }
        drop(outbox);

        for (id, peer, message) in due {
            self.send(id, peer, message);
        }
        next_at
    }

    fn send(&mut self, id: RequestId, peer: Name, message: Message<T::Moved>) {
        let response = message.encode().map(|body| self.shared.cluster.calls().ask(&self.call, &peer, &body));

        self.in_flight.insert(id, InFlight { peer, records: message.records, sent_at: Instant::now() });
        self.responses.push(Box::pin(async move {
            match response {
                Ok(response) => (id, Failure::check(response.await)),
                Err(error) => (id, Err(Failure::Transport(error.to_string()))),
            }
        }));
    }

    /// Handles the result of a request. Its peer may have left the ring meanwhile: cancelling the request
    /// then would have doubled its data.
    fn complete(&mut self, id: RequestId, result: &Result<(), Failure>) {
        let Some(InFlight { peer, records, sent_at }) = self.in_flight.remove(&id) else { return };

        if !records.is_empty() {
            self.resolve(&peer, records, result);
        }

        let Some(link) = self.links.get_mut(&peer).filter(|link| link.pending == Some(id)) else { return };
        let was_in_ring = link.is_in_ring();
        let was_excluded = link.exclusion.is_some();
        link.complete(result, sent_at, Instant::now());

        if let Some(failure) = link.exclusion.as_ref().filter(|_| !was_excluded) {
            let component_id = &*self.shared.component_id;
            tracing::warn!(component_id, %peer, reason = failure.reason(), "a node is left out of the ring");
        }
        if !(was_in_ring && link.is_in_ring()) {
            self.update_ring();
            self.report_exclusions();
        }
    }

    /// Releases the records of a request, or queues them again.
    fn resolve(&self, peer: &Name, records: Vec<Record<T::Moved>>, result: &Result<(), Failure>) {
        let Shared { metrics, outbox, component_id, .. } = &*self.shared;
        let items: usize = records.iter().map(Record::input_items).sum();

        match result {
            Ok(()) => {
                let entries = records.iter().filter(|record| matches!(record, Record::State(_))).count();
                outbox.lock().release(&records);
                metrics.sent.inc_by(items as u64);
                metrics.moved.inc_by(entries as u64);
            }
            // No other node could read these records either.
            Err(Failure::Unreadable) => {
                outbox.lock().release(&records);
                metrics.unrouted.inc_by(items as u64);
                self.shared.with_instance(|instance| instance.process(records));
            }
            Err(failure) => {
                let reason = failure.reason();
                tracing::debug!(component_id = &**component_id, %peer, reason, "failed to forward data");
                metrics.retries.inc();
                outbox.lock().put_back(peer, records);
            }
        }
    }

    fn respond(&self, Incoming { body, reply }: Incoming) {
        // After a timeout, the peer sends the data again.
        if reply.is_closed() {
            return;
        }

        let is_enabled = *self.shared.mode.lock() == Mode::Enabled;
        let response = if is_enabled { self.accept(&body) } else { None };
        drop(reply.send(response.ok_or(NotClustered)));
    }

    /// Processes a message, even if other nodes own its records. Returns `None` if the component has stopped.
    fn accept(&self, body: &[u8]) -> Option<Response> {
        self.shared.with_instance(|instance| {
            if !instance.has_capacity() {
                return Response::Full;
            }

            let message = match Message::decode(T::ROUTE_BY.kind(), body) {
                Ok(message) => message,
                Err(MessageError::OutOfMemory) => return Response::Full,
                Err(MessageError::Malformed(error)) => {
                    let component_id = &*self.shared.component_id;
                    tracing::debug!(component_id, error, "received a malformed message from a peer");
                    return Response::Malformed;
                }
            };

            if message.has_bypassed {
                instance.transform.discard_outdated();
            }
            if self.has_foreign_records(&message.records) {
                self.shared.has_foreign_state.store(true, Relaxed);
            }

            let items: usize = message.records.iter().map(Record::input_items).sum();
            self.shared.metrics.received.inc_by(items as u64);
            instance.process(message.records);
            Response::Accepted
        })
    }

    fn has_foreign_records(&self, records: &[Record<T::Moved>]) -> bool {
        let routes = self.shared.routes.load();

        records.iter().any(|record| match record {
            Record::State(state) => routes.foreign_owner(state.key()).is_some(),
            Record::Input(part) => routes
                .has_foreign_items(T::ROUTE_BY, &Telemetry::from_part(T::ROUTE_BY.kind(), part.content())),
        })
    }
}

fn is_eligible(peer: &Peer) -> bool {
    peer.ready && peer.state == State::Participant
}

/// Registers a handler that only passes messages on, because it runs on the thread that sends heartbeats.
fn listen(cluster: &Cluster, call: &Forward) -> mpsc::Receiver<Incoming> {
    let (sender, incoming) = mpsc::channel(MAX_INCOMING);

    cluster.calls().serve(call, move |body| {
        let (reply, response) = oneshot::channel();
        let is_full =
            matches!(sender.try_send(Incoming { body, reply }), Err(mpsc::error::TrySendError::Full(_)));

        async move {
            match response.await {
                Ok(Ok(response)) => Ok(response),
                Err(_) if is_full => Ok(Response::Full),
                // The driver has ended if it dropped the message.
                Ok(Err(NotClustered)) | Err(_) => Err(Rejection::not_clustered()),
            }
        }
    });
    incoming
}
