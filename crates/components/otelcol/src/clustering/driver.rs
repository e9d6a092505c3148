//! The task that maintains a component's ring and sends its outbox.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use cluster::ownership::Name;
use cluster::{Peer, State};
use futures_util::StreamExt as _;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until};
use xxhash_rust::xxh3::xxh3_64;

use super::Routed;
use super::forwarder::{Instance, Mode, Shared};
use super::header::{Header, MessageId, Terms};
use super::hold::BEAT_INTERVAL;
use super::inbound::{Incoming, listen};
use super::links::{Failure, Link, Pressure, Progress};
use super::message::{self, Forward, Record};
use super::routes::Routes;

/// The time between receiving data of another owner and moving it. By then, the nodes usually agree.
const MOVE_DELAY: Duration = Duration::from_secs(1);
/// The interval at which an owner that waits for its peers polls them.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

const ABSENT_PEERS: &str = "some nodes do not run this component with clustering enabled, so the data that they \
    receive is processed apart; give all nodes the same configuration and release";
const FAILING_PEERS: &str = "some nodes do not accept forwarded data, so related data may be processed apart; \
    the log names them, check their memory and the queues of their exporters";

pub(super) struct Driver<T: Routed> {
    pub(super) shared: Arc<Shared<T>>,
    call: Forward,
    incoming: mpsc::Receiver<Incoming>,
    /// The members and the mode from which the links were derived.
    members: Arc<Vec<Peer>>,
    pub(super) mode: Mode,
    pub(super) links: BTreeMap<Name, Link>,
    /// Whether this node is in its own ring.
    pub(super) is_owner: bool,
    pub(super) ring_hash: u64,
    /// See [`MessageId::run`].
    run: u64,
    started_at: Instant,
    responses: FuturesUnordered<BoxFuture<'static, (Name, Result<Progress, Failure>)>>,
    /// When the state of other owners is moved next.
    move_at: Option<Instant>,
    /// Whether the current wait for the peers follows a change of the ring.
    awaits_state: bool,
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
            mode: Mode::default(),
            links: BTreeMap::new(),
            is_owner: false,
            ring_hash: 0,
            run: otlp::now(),
            started_at: Instant::now(),
            responses: FuturesUnordered::new(),
            move_at: None,
            awaits_state: false,
        }
    }

    /// Runs until a stopping component has sent everything, or its deadline has passed.
    pub async fn run(mut self) {
        loop {
            self.refresh();
            let wait_ends_at = self.release_hold();

            let now = Instant::now();
            if self.mode.stop_at.is_some_and(|at| now >= at || self.shared.outbox.lock().is_empty()) {
                break;
            }

            let beat_at = self.shared.routes.load().has_peers().then(|| now + BEAT_INTERVAL);
            let ack_at = self.shared.outbox.lock().acknowledge_overdue(now);
            let times = [self.send_due(), self.move_at, self.mode.stop_at, wait_ends_at, beat_at, ack_at];
            let wake_at = times.into_iter().flatten().min();
            let is_alone = self.members.len() < 2 && self.links.is_empty() && self.is_owner;

            tokio::select! {
                Some((peer, result)) = self.responses.next() => self.complete(&peer, &result),
                Some(incoming) = self.incoming.recv() => self.respond(incoming),
                () = self.shared.wake.notified() => {}
                () = self.shared.cluster.wait_for_peer(), if is_alone => {}
                () = self.shared.cluster.peers_changed(&self.members), if !is_alone => {}
                () = sleep_until(wake_at.unwrap_or(now)), if wake_at.is_some() => {}
            }

            // A steady flow of messages must not keep scrapes from this worker thread.
            tokio::task::yield_now().await;
        }
    }

    /// Brings the ring up to date, and queues what other nodes own.
    pub(super) fn refresh(&mut self) {
        self.follow_members();
        if self.shared.hold.lock().beat(self.shared.routes.load().has_peers()) {
            self.poll_peers(Instant::now());
        }

        self.move_state_if_due();
        self.reroute();
    }

    /// Keeps one link for each other member.
    fn follow_members(&mut self) {
        let members = self.shared.cluster.peers();
        let mode = *self.shared.mode.lock();
        if Arc::ptr_eq(&members, &self.members) && mode == self.mode {
            return;
        }

        let previous = std::mem::replace(&mut self.mode, mode);
        self.members = members;
        self.end_links();

        for peer in self.members.iter().filter(|peer| !peer.is_self && mode.terms.is_some()) {
            let link = self.links.entry(peer.name.as_str().into()).or_insert_with(|| Link::new(peer.started));
            link.follow(peer.started, is_eligible(peer));
        }

        if mode != previous {
            self.move_at = Some(Instant::now());
        }
        if mode.terms != previous.terms {
            self.renegotiate();
        }
        self.update_ring();
    }

    /// Ends the links to the nodes that are no longer members, except for those that may only be paused.
    fn end_links(&mut self) {
        let may_wait = self.mode.stop_at.is_none();

        for (name, link) in &mut self.links {
            if self.mode.terms.is_none() {
                link.end(false);
            } else if self.members.binary_search_by(|peer| peer.name.as_str().cmp(name)).is_err() {
                let lost = self.shared.cluster.lost_nodes().into_iter().find(|lost| lost.name == **name);

                match lost {
                    Some(lost) if lost.may_be_paused() && may_wait && link.is_in_ring() => link.keep_silent(),
                    lost => link.end(lost.is_none()),
                }
            }
        }
    }

    /// Finds out which peers share the component after its terms have changed.
    fn renegotiate(&mut self) {
        self.links.values_mut().for_each(Link::reconsider);
        self.wait_for_peers();
    }

    /// Converts a time to milliseconds since the start of the driver.
    pub(super) fn run_ms(&self, time: Instant) -> u64 {
        time.saturating_duration_since(self.started_at).as_millis() as u64
    }

    fn is_explicit(&self) -> bool {
        self.mode.terms.is_some_and(|terms| terms.is_explicit)
    }

    /// Derives the ring from the links.
    pub(super) fn update_ring(&mut self) {
        if self.links.values_mut().map(Link::take_withheld_state).filter(|has_withheld| *has_withheld).count()
            > 0
        {
            self.shared.with_instance(|instance| instance.transform.expect_missing_state());
        }
        self.links.retain(|_, link| !link.is_obsolete());
        self.report_exclusions();
        self.compare_groups();

        let is_active = self.mode.terms.is_some() && self.mode.stop_at.is_none();
        self.is_owner = is_active && self.members.iter().any(|peer| peer.is_self && is_eligible(peer));

        let own_name = self.is_owner.then(|| self.shared.cluster.node_name().into());
        let peers = self.links.iter().filter(|(_, link)| link.is_in_ring()).map(|(name, _)| name.clone());
        let mut nodes: Vec<Name> = peers.chain(own_name).collect();
        nodes.sort_unstable();

        if nodes != self.shared.routes.load().nodes() {
            self.replace_ring(nodes);
        }
    }

    /// Updates [`Shared::has_alike_peers`], unless a peer in the ring has yet to report its terms.
    pub(super) fn compare_groups(&self) {
        let own = self.mode.terms.and_then(|terms| terms.group);
        let is_alike = |link: &Link| link.terms.map(|terms| own.is_some() && terms.group == own);

        let peers: Option<Vec<bool>> =
            self.links.values().filter(|link| link.is_in_ring()).map(is_alike).collect();
        if let Some(peers) = peers.filter(|peers| !peers.is_empty()) {
            self.shared.has_alike_peers.store(!peers.contains(&false), Relaxed);
        }
    }

    fn replace_ring(&mut self, nodes: Vec<Name>) {
        let shared = self.shared.clone();
        self.ring_hash = xxh3_64(nodes.join("\n").as_bytes());
        shared.metrics.ring_nodes.set(nodes.len() as i64);

        let routes = Arc::new(Routes::new(nodes, shared.cluster.node_name()));
        if routes.has_peers() || shared.routes.load().has_peers() {
            let (component_id, nodes) = (&*shared.component_id, routes.nodes().len());
            tracing::info!(component_id, nodes, "the nodes that share this component changed");
        }

        let _ring = shared.ring_lock.write();
        shared.routes.store(routes);
        self.awaits_state = true;
        self.wait_for_peers();

        if T::IS_ORDERED {
            self.move_state();
            let held = shared.hold.lock().take_all();
            self.redistribute(held.into_iter().map(Record::Input).collect());
        } else {
            // A sender that has read the previous ring can add foreign state after the first move.
            self.move_at = Some(Instant::now());
            shared.has_foreign_state.store(true, Relaxed);
        }
    }

    /// Returns why a peer is outside the ring, unless that needs no action.
    fn exclusion<'a>(&self, link: &'a Link) -> Option<&'a Failure> {
        link.exclusion.as_ref().filter(|failure| self.is_explicit() || **failure != Failure::Absent)
    }

    fn report_exclusions(&self) {
        let exclusions = || self.links.values().filter_map(|link| self.exclusion(link));
        let problem = if exclusions().any(|failure| *failure == Failure::Absent) {
            Some(ABSENT_PEERS)
        } else {
            exclusions().next().map(|_| FAILING_PEERS)
        };

        self.shared.metrics.excluded_nodes.set(exclusions().count() as i64);
        *self.shared.problem.lock() = problem;
    }

    /// Holds the input until all peers have confirmed that they have nothing that must precede it.
    pub(super) fn wait_for_peers(&mut self) {
        self.shared.hold.lock().start();
        self.poll_peers(Instant::now());
    }

    fn poll_peers(&mut self, at: Instant) {
        self.links.values_mut().for_each(|link| link.await_confirmation(at));
    }

    /// Processes the held input that is due. Returns the deadline of a wait that continues.
    fn release_hold(&mut self) -> Option<Instant> {
        let deadline = self.shared.hold.lock().deadline()?;
        let is_confirmed = self.links.values().all(|link| link.confirm_at.is_none());
        let is_over = is_confirmed || Instant::now() >= deadline;

        let _ring = is_over.then(|| self.shared.ring_lock.write());
        if is_over {
            self.shared.hold.lock().end();
            self.links.values_mut().for_each(|link| link.confirm_at = None);

            if std::mem::take(&mut self.awaits_state) && !is_confirmed {
                self.shared.with_instance(|instance| instance.transform.expect_missing_state());
            }
        }

        let due = self.shared.hold.lock().take_due();
        self.shared.with_instance(|instance| instance.process(due.into_iter().map(Record::Input).collect()));
        (!is_over).then_some(deadline)
    }

    /// Sends the state that this node holds for other owners to them.
    fn move_state_if_due(&mut self) {
        let now = Instant::now();

        if self.move_at.is_some_and(|at| at <= now) {
            let may_move = self.mode.stop_at.is_some() || self.shared.outbox.lock().admits_state();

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

    /// Gives the records of the peers that have left the ring to their new owners. A request runs to its end
    /// first, because cancelling it could double its data.
    fn reroute(&self) {
        let is_kept =
            |peer: &str| self.links.get(peer).is_some_and(|link| link.is_in_ring() || link.is_pending());
        let records = self.shared.outbox.lock().take_except(is_kept);

        if !records.is_empty() {
            self.redistribute(records);
        }
    }

    /// Dispatches records that were meant for another owner.
    fn redistribute(&self, records: Vec<Record<T::Moved>>) {
        let local = self.shared.dispatch(records);
        self.shared.outbox.lock().mark_late();
        self.shared.with_instance(|instance| self.shared.process(local, &instance.transform, &instance.next));
    }

    /// Starts the requests that are due, and returns when the next one is.
    fn send_due(&mut self) -> Option<Instant> {
        let terms = self.mode.terms?;
        let now = Instant::now();
        let mut due = Vec::new();
        let mut next_at: Option<Instant> = None;

        let outbox = self.shared.outbox.lock();
        for (peer, link) in &self.links {
            match link.next_request_at(outbox.has_records(peer)) {
                Some(at) if at <= now => due.push(peer.clone()),
                Some(at) => next_at = Some(next_at.map_or(at, |other| other.min(at))),
                None => {}
            }
        }
        drop(outbox);

        for peer in due {
            self.send(peer, terms, now);
        }
        next_at
    }

    fn send(&mut self, peer: Name, terms: Terms, now: Instant) {
        let Some(link) = self.links.get_mut(&peer) else { return };
        let is_probe = !link.is_in_ring();
        link.start_request(now);

        let mut outbox = self.shared.outbox.lock();
        let is_late = outbox.is_late(&peer);
        let queued_ms = self.run_ms(outbox.oldest(&peer).unwrap_or(now));
        let (number, records) = if is_probe { None } else { outbox.message(&peer) }.unwrap_or_default();

        let header = Header {
            sender: self.shared.cluster.node_name(),
            terms,
            id: MessageId { run: self.run, number },
            ring: self.ring_hash,
            queued_ms,
            is_probe,
            is_late,
            is_leaving: !self.is_owner,
        };
        let records = message::write_records(records);
        drop(outbox);

        let body = message::compress(&records, header.encode());
        let response = body.map(|body| self.shared.cluster.calls().ask(&self.call, &peer, &body));
        self.responses.push(Box::pin(async move {
            match response {
                Ok(response) => (peer, Failure::check(response.await)),
                Err(error) => (peer, Err(Failure::Transport(error.to_string()))),
            }
        }));
    }

    /// Handles the result of a request. Its peer may have left the ring meanwhile.
    fn complete(&mut self, peer: &Name, result: &Result<Progress, Failure>) {
        self.resolve(peer, result);

        let blocked_for = self.shared.outbox.lock().full_for();
        let has_capacity = result.is_ok() || self.shared.with_instance(Instance::has_capacity) == Some(true);

        let Some(link) = self.links.get_mut(peer) else { return };
        let (was_in_ring, was_excluded) = (link.is_in_ring(), link.exclusion.is_some());
        let was_awaited = link.confirm_at.is_some();
        link.complete(result, Pressure { blocked_for, has_capacity });

        let link = &self.links[peer];
        if let Some(failure) = self.exclusion(link).filter(|_| !was_excluded) {
            let component_id = &*self.shared.component_id;
            let (reason, remedy) = (failure.reason(), failure.remedy());
            tracing::warn!(component_id, %peer, reason, remedy, "a node is left out of the ring");
        }
        let has_stayed = was_in_ring && link.is_in_ring();

        // The peer's data may pass through a node that has already confirmed.
        if was_awaited
            && matches!(result, Ok(Progress::Unsettled | Progress::Unstored) | Err(Failure::Leaving))
        {
            self.poll_peers(Instant::now() + POLL_INTERVAL);
        }
        if !has_stayed {
            self.update_ring();
        }
    }

    /// Releases the records of a request, unless they must be sent again.
    fn resolve(&self, peer: &Name, result: &Result<Progress, Failure>) {
        let Shared { metrics, outbox, component_id, .. } = &*self.shared;

        match result {
            Ok(progress) => {
                let records = outbox.lock().take_message(peer);
                for record in records {
                    match record {
                        Record::State(_) => metrics.moved.inc(),
                        Record::Input(part) => {
                            metrics.sent.inc_by(part.items as u64);
                            if *progress != Progress::Unstored {
                                part.receipt.acknowledge();
                            }
                        }
                    }
                }
            }
            // No other node could read these records either.
            Err(Failure::Unreadable) => {
                let records = outbox.lock().take_message(peer);
                metrics.unrouted.inc_by(records.iter().map(Record::input_items).sum::<usize>() as u64);
                self.shared.with_instance(|instance| instance.process(records));
            }
            Err(failure) if outbox.lock().has_records(peer) => {
                let reason = failure.reason();
                tracing::debug!(component_id = &**component_id, %peer, reason, "failed to forward data");
                metrics.retries.inc();
            }
            Err(_) => {}
        }
    }
}

fn is_eligible(peer: &Peer) -> bool {
    peer.ready && peer.state == State::Participant
}
