//! The task of one endpoint that queries the peers for as long as the queue holds samples.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use cluster::{Peer, PeerError, REQUEST_TIMEOUT, State};
use delivery::{Activity, Coordinator, Decision, Endpoint, Payload, PeerState, Response, Round};
use futures_util::future::{BoxFuture, join_all};
use pacing::{Backoff, Jitter};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep, timeout};
use tracing::{debug, info, warn};

use super::messages::{Reply, Request, Requester};
use super::{BacklogReporter, PeerClient, absent, handover};

/// The interval between rounds while the limits advance. It doubles up to [`MAX_INTERVAL`] while they do not.
pub(super) const MIN_INTERVAL: Duration = Duration::from_millis(100);
pub(super) const MAX_INTERVAL: Duration = Duration::from_secs(1);
/// The minimum interval per member. It limits each node of a large cluster to 100 requests per second.
const INTERVAL_PER_MEMBER: Duration = Duration::from_millis(10);
/// The minimum interval per held target. Each request lists them all, at about 20 bytes each.
const INTERVAL_PER_SOURCE: Duration = Duration::from_micros(200);
/// The upper bound of that interval. It is far below the time for which a peer is awaited.
const MAX_SIZE_INTERVAL: Duration = Duration::from_secs(3);
/// While a round waits for a response, the targets that cannot depend on it are released at this interval.
const PARTIAL_ROUND_INTERVAL: Duration = Duration::from_secs(1);
/// How long such a partial round waits for responses.
const PARTIAL_ROUND_TIMEOUT: Duration = Duration::from_millis(500);
/// A shorter wait is part of every move, and is not logged.
const LOG_AFTER: Duration = Duration::from_secs(10);
/// How often a node that sends nothing checks whether the failure of its peers is an outage.
const PROBE_INTERVAL: Duration = Duration::from_secs(5);
/// How many probes must agree. A load balancer with some dead backends accepts a few in an outage.
const CONSISTENT_PROBES: usize = 5;
/// A node knows all members this long after it has found the first one that works.
const JOIN_TIME: Duration = Duration::from_secs(3);
/// How long after its start a node with a configuration may still be loading the modules that it imports.
const LOADING_TIME: Duration = Duration::from_secs(10);

/// Returns the minimum time between a round of this size and the next one.
fn interval_for(round: &Round) -> Duration {
    MAX_SIZE_INTERVAL.min(INTERVAL_PER_SOURCE * round.sources.len() as u32)
}

/// Sends a request without data.
type Probe = Box<dyn Fn() -> BoxFuture<'static, Response> + Send + Sync>;

/// What the peers have reported in one round.
struct Reports {
    /// The state of every node that may have samples for the endpoint.
    states: BTreeMap<String, PeerState>,
    /// Whether a peer that may have the same destination has failing requests.
    is_own_destination_failing: bool,
}

/// Queries the peers in rounds on behalf of one endpoint.
pub(super) struct OrderingTask<P: Payload> {
    peers: PeerClient<P>,
    probe: Probe,
    next_probe: Instant,
    /// When a member, which may be this node, was first seen as a participant.
    found_cluster_at: Option<Instant>,
    queue: Arc<Endpoint<P>>,
    reporter: Arc<BacklogReporter<P>>,
    directory: PathBuf,
    wait: Duration,
    coordinator: Coordinator,
    /// The peers whose last response had another push group. They have none of this node's pushed series.
    other_groups: Mutex<BTreeSet<String>>,
    /// For each node that was lost lately, whether its process still existed then.
    is_paused: BTreeMap<String, bool>,
    /// The nodes in the file of peers, and whether each is absent, once this process has written the file.
    saved_peers: Option<Vec<(String, bool)>>,
    /// When the current wait began, and whether it has been logged.
    waiting: Option<(Instant, bool)>,
}

impl<P: Payload> OrderingTask<P> {
    pub(super) fn new(
        peers: PeerClient<P>,
        queue: Arc<Endpoint<P>>,
        probe: Probe,
        reporter: Arc<BacklogReporter<P>>,
        directory: &Path,
        wait: Duration,
    ) -> Self {
        Self {
            peers,
            probe,
            next_probe: Instant::now(),
            found_cluster_at: None,
            queue,
            reporter,
            directory: directory.to_owned(),
            wait,
            coordinator: Coordinator::new(wait),
            other_groups: Mutex::default(),
            is_paused: BTreeMap::new(),
            saved_peers: None,
            waiting: None,
        }
    }

    pub(super) async fn run(mut self) {
        let backoff = Backoff::new(MIN_INTERVAL, MAX_INTERVAL, Jitter::None);
        let mut unchanged_rounds = 0_u32;
        loop {
            let round = self.queue.begin_round();
            let (members, absent) = self.reporter.update_membership(&self.peers);
            self.reporter.witness.lock().expire(self.wait, Instant::now());
            if members.iter().any(|member| member.state == State::Participant) {
                self.found_cluster_at.get_or_insert_with(Instant::now);
            }

            let decision = if round.sources.is_empty() {
                self.coordinator.suspend();
                Decision::default()
            } else {
                self.find_paused_nodes().await;
                let mut reports = tokio::select! {
                    reports = self.query_peers(&round, &members, &absent, REQUEST_TIMEOUT) => reports,
                    never = self.run_partial_rounds(&round) => match never {},
                };
                self.narrow_unknown_backlogs(&round, &members, &mut reports.states).await;
                self.release_despite_silent_peers(&round, &members, &reports.states).await;

                let mut decision = self.coordinator.decide(&round, &reports.states, Instant::now());
                decision.awaits_backlog = self.awaits_backlog(&decision, &members);
                self.queue.end_round(&round, &decision);

                if decision.is_outage
                    && round.activity == Activity::Idle
                    && !reports.is_own_destination_failing
                {
                    self.verify_outage().await;
                }
                decision
            };
            self.log(&round, &decision);
            self.save_peers(&decision, &members, &absent).await;

            unchanged_rounds = if decision.has_changed { 0 } else { unchanged_rounds.saturating_add(1) };
            let interval = backoff.delay_after(unchanged_rounds);
            let min_delay =
                MIN_INTERVAL.max(INTERVAL_PER_MEMBER * members.len() as u32).max(interval_for(&round));
            if !round.sources.is_empty() {
                sleep(min_delay).await;
            }
            tokio::select! {
                () = self.queue.hold_begun() => unchanged_rounds = 0,
                () = sleep(interval.saturating_sub(min_delay)) => {}
            }
        }
    }

    /// Checks once for each node that was lost lately whether it is only paused.
    async fn find_paused_nodes(&mut self) {
        let cluster = &self.peers.cluster;
        let mut lost = cluster.lost_nodes();
        lost.retain(|node| node.ago < self.wait);
        self.is_paused.retain(|name, _| lost.iter().any(|node| node.name == *name));

        lost.retain(|node| !self.is_paused.contains_key(&node.name));
        let results = join_all(lost.iter().map(|node| cluster.is_paused(node))).await;
        self.is_paused.extend(lost.into_iter().map(|node| node.name).zip(results));
    }

    /// Returns whether a node that is behind or absent is awaited. The held samples are then a backlog too,
    /// which the peers must know before this node can be lost. An outage shows only seconds later.
    fn awaits_backlog(&self, decision: &Decision, members: &[Peer]) -> bool {
        decision.awaited.iter().any(|name| match members.iter().find(|member| member.name == *name) {
            Some(member) => !member.is_self && self.peers.may_be_behind(&member.backlogs),
            None => true,
        })
    }

    /// Checks whether this node could deliver although its peers fail, because it writes to another
    /// destination. Peers with the same destination send through this node if it does better.
    async fn verify_outage(&mut self) {
        if Instant::now() < self.next_probe {
            return;
        }

        let probes = join_all((0..CONSISTENT_PROBES).map(|_| (self.probe)())).await;
        if probes.into_iter().all(|response| (200..300).contains(&response.status)) {
            self.coordinator.record_reachable(Instant::now());
        }
        self.next_probe = Instant::now() + PROBE_INTERVAL;
    }

    /// Keeps a peer that is slow to respond from delaying the targets of which it has no samples.
    async fn run_partial_rounds(&self, full_round: &Round) -> Infallible {
        let mut interval = interval_for(full_round);
        loop {
            sleep(PARTIAL_ROUND_INTERVAL.max(interval)).await;

            let round = self.queue.begin_round();
            interval = interval_for(&round);

            let (members, absent) = self.reporter.update_membership(&self.peers);
            let mut reports = self.query_peers(&round, &members, &absent, PARTIAL_ROUND_TIMEOUT).await;

            self.narrow_unknown_backlogs(&round, &members, &mut reports.states).await;
            self.release_despite_silent_peers(&round, &members, &reports.states).await;
        }
    }

    /// Decides on the targets that peers have handed over as if the members without a report did not exist.
    async fn release_despite_silent_peers(
        &self,
        round: &Round,
        members: &[Peer],
        states: &BTreeMap<String, PeerState>,
    ) {
        let is_silent = |state: &PeerState| {
            matches!(state, PeerState::Unresponsive | PeerState::UnresponsiveWithoutBacklog)
        };
        if !states.values().any(is_silent) {
            return;
        }

        let mut round = round.clone();
        round.sources = Vec::from_iter(self.cleared_sources(&round, members, states).await);
        let mut states = states.clone();
        states.retain(|_, state| !is_silent(state));

        // The timeouts must not advance here, because a silent peer may be delivering over a slow link.
        let decision = Coordinator::new(self.wait).decide(&round, &states, Instant::now());
        if !round.sources.is_empty() && !decision.is_outage {
            self.queue.end_round(&round, &decision);
        }
    }

    /// Queries all members. Those that do not respond within `max_wait` count as unresponsive.
    async fn query_peers(
        &self,
        round: &Round,
        members: &[Peer],
        absent: &[(String, Duration)],
        max_wait: Duration,
    ) -> Reports {
        let cluster = &self.peers.cluster;
        let request = Request::Oldest {
            address: self.peers.address(),
            sources: round.sources.clone(),
            list_backlog: false,
            known_absent: Some(self.reporter.witness.lock().listed_nodes()),
            requester: Some(Requester {
                destination: self.reporter.destination.hash,
                push_group: self.peers.endpoints.push_group.get(),
            }),
        };
        let others = || members.iter().filter(|member| !member.is_self);
        let names: Vec<&str> = others().map(|peer| peer.name.as_str()).collect();
        let replies = cluster.calls().ask_each(&self.peers.call, &names, &request);
        let requests = others()
            .zip(replies)
            .map(|(peer, reply)| timeout(max_wait, self.peers.while_member(&peer.name, reply)));

        let requested_at = Instant::now();
        let responses = join_all(requests).await;

        let own_start = members.iter().find(|member| member.is_self).map(|member| member.started);
        let mut states = BTreeMap::new();
        let mut absent = absent.to_vec();
        let mut is_own_destination_failing = false;
        for (peer, response) in others().zip(responses) {
            let response = response.unwrap_or(Err(PeerError::TimedOut));
            let state = match response {
                Ok(Reply::Oldest(mut response)) => {
                    self.record_push_group(&peer.name, response.push_group);
                    let absent_backlogs = std::mem::take(&mut response.absent_backlogs);
                    self.reporter.witness.lock().inherit(absent_backlogs, Instant::now());
                    response.omit_transferred(requested_at.elapsed());

                    let is_own_destination = response.destination == self.reporter.destination.hash;
                    let complete_since = response.absent_since.unwrap_or(peer.started);
                    let (report, reported_absent) = response.into_parts();
                    is_own_destination_failing |= is_own_destination && report.activity == Activity::Failing;

                    // The list passes only from older to newer processes, so that an entry cannot circulate.
                    if Some(peer.started) < own_start {
                        let mut own = self.reporter.absent.lock();
                        own.inherit(&reported_absent, members, Instant::now());
                        own.extend_history(complete_since);
                    }
                    absent.extend(reported_absent);

                    match peer.state {
                        State::Terminating => PeerState::Leaving(report),
                        State::Viewer | State::Participant => PeerState::Reported(report),
                    }
                }
                // The peer lacks the endpoint.
                Err(PeerError::Rejected(_)) if !is_loading(peer) => continue,
                _ if self.may_be_behind(peer) => PeerState::Unresponsive,
                _ => PeerState::UnresponsiveWithoutBacklog,
            };
            states.insert(peer.name.clone(), state);
        }

        // A node that has not joined yet does not know its peers. One that rests or is not admitted does.
        let viewer = members.iter().find(|member| member.is_self && member.state == State::Viewer);
        let knows_peers = self.found_cluster_at.is_some_and(|at| at.elapsed() >= JOIN_TIME);
        if let Some(local_node) = viewer.filter(|_| !knows_peers) {
            states.insert(local_node.name.clone(), PeerState::Unresponsive);
        }

        // A member that has restarted during the round may have responded as its previous process.
        let is_known = |peer: &Peer| {
            members.iter().any(|member| member.name == peer.name && member.started == peer.started)
        };
        for peer in cluster.peers().iter().filter(|peer| !peer.is_self && !is_known(peer)) {
            states.insert(peer.name.clone(), PeerState::Unresponsive);
        }
        // The most recent disappearance of each node comes first, and counts.
        absent.sort_unstable_by_key(|(_, ago)| *ago);
        for (name, ago) in absent {
            if !absent::has_returned(&name, members) {
                let sources = self.reporter.witness.lock().select(&name, ago, &round.sources, Instant::now());
                states.entry(name).or_insert(PeerState::Missing(ago, sources));
            }
        }
        self.await_lost_nodes(round, &mut states);
        states.retain(|name, _| !self.is_unconcerned(name, round));
        Reports { states, is_own_destination_failing }
    }

    fn record_push_group(&self, peer: &str, group: Option<u64>) {
        let is_own = group == self.peers.endpoints.push_group.get();
        let mut others = self.other_groups.lock();

        if is_own {
            others.remove(peer);
        } else if others.insert(peer.to_owned()) {
            let (members, lost) = (self.peers.cluster.peers(), self.peers.cluster.lost_nodes());
            let known = members.iter().map(|peer| &peer.name).chain(lost.iter().map(|node| &node.name));
            let known = BTreeSet::from_iter(known);
            others.retain(|name| known.contains(name));
        }
    }

    /// Returns whether a round has only pushed sources, which that peer does not share.
    fn is_unconcerned(&self, peer: &str, round: &Round) -> bool {
        round.pushed.len() == round.sources.len() && self.other_groups.lock().contains(peer)
    }

    /// Adds the waits for lost nodes that were not behind. A paused one sends the samples of its last seconds
    /// when it resumes. Pushed samples were acknowledged, so they also wait for a node that may restart.
    fn await_lost_nodes(&self, round: &Round, states: &mut BTreeMap<String, PeerState>) {
        for node in self.peers.cluster.lost_nodes().into_iter().filter(|node| node.ago < self.wait) {
            // A node that was lost during this round has not been checked yet.
            if self.is_paused.get(&node.name).copied().unwrap_or(node.may_be_paused()) {
                let paused = PeerState::Missing(node.ago, None);
                // A list of its backlog lacks the sources of its last seconds.
                if let known @ PeerState::Missing(..) =
                    states.entry(node.name.clone()).or_insert(paused.clone())
                {
                    *known = paused;
                }
            }
            if round.pushed.is_empty() {
                continue;
            }
            // The wait for a silent node counts from its loss, so that it covers a pause of the same length.
            let missing_for = if node.may_be_paused() { node.ago } else { node.silent_for };
            let missing = PeerState::Missing(missing_for, Some(Vec::new()));
            if let PeerState::Missing(_, Some(sources)) = states.entry(node.name).or_insert(missing) {
                sources.extend(round.pushed.iter().map(|pushes| pushes.source));
            }
        }
    }

    /// Exempts targets that peers have handed over from the wait for absent nodes that have no list.
    async fn narrow_unknown_backlogs(
        &self,
        round: &Round,
        members: &[Peer],
        states: &mut BTreeMap<String, PeerState>,
    ) {
        // The search visits all targets of the cluster, so it runs only while it can shorten a wait.
        let is_awaited =
            |state: &PeerState| matches!(state, PeerState::Missing(ago, None) if *ago < self.wait);
        if !states.values().any(is_awaited) {
            return;
        }

        let cleared = self.cleared_sources(round, members, states).await;
        if cleared.is_empty() {
            return;
        }

        let uncertain: Vec<u64> =
            round.sources.iter().copied().filter(|source| !cleared.contains(source)).collect();
        for state in states.values_mut() {
            if let PeerState::Missing(_, sources @ None) = state {
                *sources = Some(uncertain.clone());
            }
        }
    }

    /// Returns the sources of `round` of which only the reporting peers can have older samples.
    async fn cleared_sources(
        &self,
        round: &Round,
        members: &[Peer],
        states: &BTreeMap<String, PeerState>,
    ) -> BTreeSet<u64> {
        let has_reported = |peer: &&Peer| {
            matches!(states.get(&peer.name), Some(PeerState::Reported(_) | PeerState::Leaving(_)))
        };
        let reporting: Vec<&Peer> = members.iter().filter(has_reported).collect();

        handover::cleared_sources(&self.peers, &reporting, &round.sources).await
    }

    fn may_be_behind(&self, peer: &Peer) -> bool {
        is_loading(peer) || self.peers.may_be_behind(&peer.backlogs)
    }

    fn log(&mut self, round: &Round, decision: &Decision) {
        let (remote_name, targets) = (self.peers.endpoint.as_str(), round.sources.len());
        let list = |names: &BTreeSet<String>| Vec::from_iter(names.iter().map(String::as_str)).join(",");
        if !decision.abandoned.is_empty() {
            warn!(
                remote_name,
                nodes = list(&decision.abandoned),
                targets,
                backlog_wait = ?self.wait,
                "stopped waiting for the backlog of other nodes; the backend may reject it as out of order"
            );
        }
        if decision.awaited.is_empty() {
            if self.waiting.take().is_some_and(|(_, is_logged)| is_logged) && decision.abandoned.is_empty() {
                info!(remote_name, "other nodes have delivered their older samples");
            }
            return;
        }
        let (since, is_logged) = self.waiting.get_or_insert((Instant::now(), false));
        if !*is_logged && since.elapsed() > LOG_AFTER {
            *is_logged = true;
            let nodes = list(&decision.awaited);
            info!(remote_name, nodes, targets, "holding samples until other nodes deliver their older ones");
        }
    }

    /// Records the nodes that the next process must wait for.
    async fn save_peers(&mut self, decision: &Decision, members: &[Peer], absent: &[(String, Duration)]) {
        let is_relevant = |name, ago| ago < self.wait || decision.awaited.contains(name);
        let absent = absent.iter().filter(|(name, ago)| is_relevant(name, *ago));
        let mut nodes: BTreeMap<_, _> = absent.map(|(name, ago)| (name.clone(), Some(*ago))).collect();
        let is_behind = |member: &&Peer| !member.is_self && self.peers.may_be_behind(&member.backlogs);
        for member in members.iter().filter(is_behind) {
            nodes.entry(member.name.clone()).or_default();
        }

        let summary: Vec<_> = nodes.iter().map(|(name, ago)| (name.clone(), ago.is_some())).collect();
        if self.saved_peers.as_ref() == Some(&summary) {
            return;
        }
        let directory = self.directory.clone();
        match attribution::spawn_blocking(move || absent::save(&directory, &nodes)).await {
            Ok(Ok(())) => self.saved_peers = Some(summary),
            // The queue reports a failing disk. The next round retries.
            Ok(Err(error)) => debug!(%error, "failed to save the peers of the queue"),
            Err(_) => {}
        }
    }
}

/// Returns whether a node may have queues on its disk that it has not opened yet.
fn is_loading(peer: &Peer) -> bool {
    let is_young = wall_clock::since(peer.started) < LOADING_TIME;
    peer.state == State::Viewer && (peer.config_hash.is_empty() || is_young)
}
