//! A sans-IO state machine that derives a starting node's phase from the results of resolving and dialling
//! its join addresses.
//!
//! A node with join addresses starts its own cluster only after it has searched for an existing one, and
//! normally within about a minute:
//!
//! 1. A node has *joined* as soon as it knows a live node that has joined. Without join addresses it joins
//!    immediately.
//! 2. A join address is *accounted for* if it leads to a peer or to this node, refuses connections, or has no
//!    DNS records. After a timeout, a DNS failure, a response from another program or a rejection by a peer,
//!    it is not accounted for, because a cluster may be there.
//! 3. A node *bootstraps* once all its join addresses are accounted for. This happens immediately if each led
//!    to a peer or to the node itself, and at least one to a peer. Otherwise they must remain accounted for
//!    during [`BOOTSTRAP_GRACE`], while they are retried. This lets the pods of a new StatefulSet, whose
//!    names may not resolve yet, find one another.
//! 4. A bootstrapping node has joined once no known live node is still searching, since such a node may yet
//!    find a cluster, or after a minute. Nodes that start together therefore form one cluster. All nodes in
//!    contact reach the same decision, and a node that was missed finds a joined node on a later attempt.
//! 5. After [`SILENT_GRACE`] a node logs a warning and proceeds without the unaccounted addresses, even
//!    alone, so that a dead machine or an unrelated program cannot block it. It keeps retrying them, so that
//!    two halves merge. A node waits indefinitely in two cases: it is alone and a collector rejects its key,
//!    certificate, name or version, which shows that its cluster exists; or, under the `majority` policy, the
//!    nodes in contact do not outnumber the missing ones.
//! 6. Where DNS is cached, a node does not bootstrap until its join addresses list the node itself, for at
//!    most [`STALE_GRACE`]. Of two responses that each list their recipient, the later one lists both nodes,
//!    so the nodes meet. The limit is for a Service that lists only ready pods.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
    time::Duration,
};

use pacing::{Backoff, Jitter};
use rand::seq::SliceRandom;
use tokio::time::Instant;

use crate::{membership::Phase, resolve::PeerSource};

/// How long all join addresses must stay accounted for before a node starts a cluster.
pub(super) const BOOTSTRAP_GRACE: Duration = Duration::from_secs(5);

/// How long a node waits for addresses that stay unaccounted for.
pub(super) const SILENT_GRACE: Duration = Duration::from_secs(60);

/// How long a node waits for its own address in DNS. CoreDNS caches responses, including NXDOMAIN, for 30 s
/// in the default configuration of Kubernetes; the rest is a margin.
pub(super) const STALE_GRACE: Duration = Duration::from_secs(40);

/// How long a node waits while some of many silent addresses have not been dialled yet. One of them may lead
/// to the cluster.
const UNTRIED_GRACE: Duration = Duration::from_secs(300);

/// The backoff between rounds while not in a cluster.
const ROUND_BACKOFF: Backoff = Backoff::new(Duration::from_millis(250), Duration::from_secs(2), Jitter::None);

/// The result of dialling an address.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum DialOutcome {
    /// A peer admitted this node.
    Reached,
    /// The address is this node's own.
    Own,
    /// The connection was refused.
    ConnectionRefused,
    /// There was no response or an inconclusive one, so a peer may be there.
    Silent,
    /// A known other program responded. No collector is there now, but one may replace it.
    Foreign,
    /// A collector rejected this node's key, certificate, name or version.
    Rejected,
}

/// The result of resolving a join address.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Resolution {
    /// Not resolved yet.
    Unknown,
    /// The name has no records.
    NoRecords,
    /// The lookup failed.
    Failed,
    /// The resolved addresses.
    Addrs(Vec<SocketAddr>),
}

/// Counts of the other nodes, used to decide the phase.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct PeerCounts {
    /// Live nodes that have joined.
    pub(super) joined: usize,
    /// Live nodes that still search.
    pub(super) searching: usize,
    /// Live nodes.
    pub(super) alive: usize,
}

/// What the join addresses reveal about the size of the cluster.
#[derive(Debug, Default)]
pub(in crate::node) struct JoinAddresses {
    /// The resolved addresses. `None` if they may be incomplete, because a lookup failed or they lack this
    /// node.
    pub(in crate::node) listed: Option<BTreeSet<SocketAddr>>,
    /// The number of addresses and unresolved names at which no peer was found, although one may be running.
    pub(in crate::node) unreached: usize,
    /// Whether no address can lead to a peer, so that a new process would expect none.
    pub(in crate::node) list_no_peer: bool,
}

/// A node's search for its cluster.
pub(super) struct Bootstrap {
    addresses: Vec<(PeerSource, Resolution)>,
    outcomes: BTreeMap<SocketAddr, (DialOutcome, Instant)>,
    /// The resolved addresses that have led to a peer at least once.
    reached: BTreeSet<SocketAddr>,
    /// Whether all addresses are accounted for, or `None` if this must be recomputed.
    accounted: Option<bool>,
    max_peers: usize,
    /// Whether a minority must keep waiting for silent addresses.
    require_majority: bool,
    /// This node's address, if a DNS response without it is stale.
    own_addr: Option<SocketAddr>,
    /// When the search began.
    started: Instant,
    /// Since when the node has been waiting only for silent addresses.
    silent_since: Instant,
    accounted_since: Option<Instant>,
    rounds: u32,
}

impl Bootstrap {
    pub(super) fn new(addresses: Vec<PeerSource>, max_peers: usize, now: Instant) -> Self {
        Self {
            addresses: addresses.into_iter().map(|address| (address, Resolution::Unknown)).collect(),
            outcomes: BTreeMap::new(),
            reached: BTreeSet::new(),
            accounted: None,
            max_peers: if max_peers == 0 { usize::MAX } else { max_peers },
            require_majority: false,
            own_addr: None,
            started: now,
            silent_since: now,
            accounted_since: None,
            rounds: 0,
        }
    }

    /// Sets whether the node proceeds without silent addresses only when more than half of all nodes are in
    /// contact.
    pub(super) fn require_majority(mut self, require_majority: bool) -> Self {
        self.require_majority = require_majority;
        self
    }

    /// Treats DNS responses as stale until a join address resolves to `own`.
    pub(super) fn expect_own_address(mut self, own: Option<SocketAddr>) -> Self {
        self.own_addr = own.filter(|_| self.addresses().any(PeerSource::is_dns_name));
        self
    }

    /// Whether the join addresses should list this node and do not.
    pub(super) fn is_unlisted(&self) -> bool {
        self.own_addr.is_some_and(|own| {
            !self.is_target(own) && !self.outcomes.values().any(|(outcome, _)| *outcome == DialOutcome::Own)
        })
    }

    /// Whether every lookup failed, so that nothing is known about the peers.
    pub(super) fn have_all_lookups_failed(&self) -> bool {
        !self.addresses.is_empty()
            && self.addresses.iter().all(|(_, resolution)| *resolution == Resolution::Failed)
    }

    fn is_stale(&self, now: Instant) -> bool {
        now.duration_since(self.started) < STALE_GRACE && self.is_unlisted()
    }

    /// The DNS names whose stale responses the node is waiting out. `None` also if there is a more specific
    /// cause to report: a failed lookup, or a peer that rejects this node.
    pub(super) fn stale_names(&self, now: Instant) -> Option<String> {
        let has_failure = self.addresses.iter().any(|(_, resolution)| *resolution == Resolution::Failed)
            || self
                .outcomes
                .values()
                .any(|(outcome, _)| matches!(outcome, DialOutcome::Rejected | DialOutcome::Foreign));
        if !self.is_stale(now) || has_failure {
            return None;
        }
        let names = self.addresses().filter(|source| source.is_dns_name()).map(ToString::to_string);
        Some(names.collect::<Vec<_>>().join(", "))
    }

    /// Restarts the search, for example after this node lost its name.
    pub(super) fn restart(&mut self, now: Instant) {
        self.outcomes.clear();
        self.accounted = None;
        self.started = now;
        self.silent_since = now;
        self.accounted_since = None;
        self.rounds = 0;
    }

    pub(super) fn addresses(&self) -> impl Iterator<Item = &PeerSource> {
        self.addresses.iter().map(|(address, _)| address)
    }

    /// Records the result of resolving the address at `index`.
    pub(super) fn record_resolved(&mut self, index: usize, resolution: Resolution) {
        let Some((_, current)) = self.addresses.get_mut(index) else { return };
        if *current == resolution {
            return;
        }
        let previous = std::mem::replace(current, resolution);
        self.accounted = None;
        if matches!(previous, Resolution::Addrs(_)) {
            let wanted = self.targets();
            self.outcomes.retain(|addr, _| wanted.contains(addr));
            self.reached.retain(|addr| wanted.contains(addr));
        }
    }

    /// Returns whether `addrs` differs from the previous result for the address at `index`.
    pub(super) fn has_changed(&self, index: usize, addrs: &[SocketAddr]) -> bool {
        !self
            .addresses
            .get(index)
            .is_some_and(|(_, known)| matches!(known, Resolution::Addrs(known) if known == addrs))
    }

    /// Returns the resolved join addresses.
    pub(super) fn targets(&self) -> BTreeSet<SocketAddr> {
        let addrs = self.addresses.iter().filter_map(|(_, resolution)| match resolution {
            Resolution::Addrs(addrs) => Some(addrs),
            _ => None,
        });
        addrs.flatten().copied().collect()
    }

    fn is_target(&self, addr: SocketAddr) -> bool {
        self.addresses
            .iter()
            .any(|(_, resolution)| matches!(resolution, Resolution::Addrs(addrs) if addrs.contains(&addr)))
    }

    /// Returns the addresses to dial in this round, excluding `known` ones. The least recently dialled come
    /// first, with ties in random order.
    pub(super) fn next_round(&mut self, known: impl Fn(SocketAddr) -> bool) -> Vec<SocketAddr> {
        self.rounds = self.rounds.saturating_add(1);
        let mut addrs: Vec<_> = self.targets().into_iter().filter(|addr| !known(*addr)).collect();
        addrs.shuffle(&mut rand::rng());
        addrs.sort_by_key(|addr| self.outcomes.get(addr).map(|(_, at)| *at));
        addrs.truncate(self.max_peers);
        addrs
    }

    /// Records the result of dialling an address.
    pub(super) fn record_dialed(&mut self, addr: SocketAddr, outcome: DialOutcome, now: Instant) {
        if !self.is_target(addr) {
            return;
        }

        self.outcomes.insert(addr, (outcome, now));
        self.accounted = None;

        if outcome == DialOutcome::Reached {
            self.reached.insert(addr);
        }
    }

    /// Records that a peer from the member list was reached. In a large cluster this covers nearly all join
    /// addresses long before they are dialled.
    pub(super) fn record_reached(&mut self, addr: SocketAddr, now: Instant) {
        self.record_dialed(addr, DialOutcome::Reached, now);
    }

    /// Marks join addresses that already have a stream as reached. Those peers found this node first, or the
    /// search was restarted.
    pub(super) fn record_connected(&mut self, is_connected: impl Fn(SocketAddr) -> bool, now: Instant) {
        let connected: Vec<SocketAddr> = self
            .targets()
            .into_iter()
            .filter(|addr| self.last_outcome(*addr) != Some(DialOutcome::Reached) && is_connected(*addr))
            .collect();
        for addr in connected {
            self.record_reached(addr, now);
        }
    }

    /// Returns the outcome of the latest dial of `addr`.
    fn last_outcome(&self, addr: SocketAddr) -> Option<DialOutcome> {
        self.outcomes.get(&addr).map(|(outcome, _)| *outcome)
    }

    /// Returns the backoff after this round while not in a cluster.
    pub(super) fn backoff(&self) -> Duration {
        ROUND_BACKOFF.delay_after(self.rounds.saturating_sub(1))
    }

    /// Returns the join addresses and peer sources that are not accounted for, as text.
    pub(super) fn unaccounted(&self) -> Vec<String> {
        self.unresponsive(|outcome| {
            matches!(outcome, DialOutcome::Silent | DialOutcome::Foreign | DialOutcome::Rejected)
        })
    }

    /// Returns whether undiscovered peers may exist, at a silent address or behind a name without records.
    /// The records of a new headless Service appear late, so each of its pods may have started alone.
    pub(super) fn may_lack_peers(&self) -> bool {
        self.addresses.iter().any(|(_, resolution)| *resolution == Resolution::NoRecords)
            || !self.unaccounted().is_empty()
            || self.is_unlisted()
    }

    /// Summarizes the latest results for the node at `own`, whose live peers are at `members`.
    pub(super) fn summarize(&self, own: SocketAddr, members: &BTreeSet<SocketAddr>) -> JoinAddresses {
        let targets = self.targets();
        let mut resolutions = self.addresses.iter().map(|(_, resolution)| resolution);

        // A name can have an address of each family for the same node.
        let is_dual_stack =
            targets.iter().any(SocketAddr::is_ipv4) && targets.iter().any(SocketAddr::is_ipv6);
        let of_peers = targets
            .iter()
            .filter(|addr| **addr != own && (!is_dual_stack || addr.is_ipv4() == own.is_ipv4()))
            .filter(|addr| {
                !matches!(self.last_outcome(**addr), Some(DialOutcome::Own | DialOutcome::Foreign))
            });

        let unresolved = resolutions.clone().filter(|resolution| !matches!(resolution, Resolution::Addrs(_)));
        let unresolved = unresolved.count();

        // A load balancer leads to this node in one round, and to a peer in the next.
        let has_balancer = self.reached.iter().any(|addr| self.last_outcome(*addr) == Some(DialOutcome::Own));
        let list_no_peer = unresolved == 0 && !has_balancer && of_peers.clone().next().is_none();

        let unreached = of_peers.filter(|addr| {
            !members.contains(addr) && self.last_outcome(**addr) != Some(DialOutcome::Reached)
        });
        let unreached = unreached.count() + unresolved;

        let has_failure =
            resolutions.any(|resolution| matches!(resolution, Resolution::Unknown | Resolution::Failed));
        let is_complete = !has_failure && targets.contains(&own);
        JoinAddresses { listed: is_complete.then_some(targets), unreached, list_no_peer }
    }

    /// Returns the unresolved sources, and the addresses whose outcome is missing or matches the predicate.
    fn unresponsive(&self, is_unresponsive: impl Fn(DialOutcome) -> bool) -> Vec<String> {
        let mut descriptions = Vec::new();
        for (address, resolution) in &self.addresses {
            match resolution {
                Resolution::Unknown | Resolution::Failed => descriptions.push(address.to_string()),
                Resolution::NoRecords => {}
                Resolution::Addrs(addrs) => {
                    let missing =
                        addrs.iter().filter(|addr| self.last_outcome(**addr).is_none_or(&is_unresponsive));
                    descriptions.extend(missing.map(SocketAddr::to_string));
                }
            }
        }
        descriptions
    }

    /// Returns the phase according to the rules in the module documentation.
    pub(super) fn phase(&mut self, peers: PeerCounts, now: Instant) -> Phase {
        if self.addresses.is_empty() || peers.joined > 0 {
            return Phase::Joined;
        }
        if !self.may_bootstrap(peers, now) || self.is_stale(now) {
            return Phase::Searching;
        }
        if peers.searching == 0 || now.duration_since(self.silent_since) >= SILENT_GRACE {
            return Phase::Joined;
        }
        Phase::Bootstrapping
    }

    fn is_accounted(&mut self) -> bool {
        let accounted = self.accounted.unwrap_or_else(|| self.unaccounted().is_empty());
        *self.accounted.insert(accounted)
    }

    fn may_bootstrap(&mut self, peers: PeerCounts, now: Instant) -> bool {
        if !self.is_accounted() {
            self.accounted_since = None;
            return self.may_proceed_without_unaccounted(peers, now);
        }
        let since = *self.accounted_since.get_or_insert(now);
        let reached_all = !self.addresses.iter().any(|(_, resolution)| *resolution == Resolution::NoRecords)
            && self
                .outcomes
                .values()
                .all(|(outcome, _)| matches!(outcome, DialOutcome::Reached | DialOutcome::Own))
            && self.outcomes.values().any(|(outcome, _)| *outcome == DialOutcome::Reached);
        reached_all || now.duration_since(since) >= BOOTSTRAP_GRACE
    }

    fn has_tried_all(&self) -> bool {
        self.targets().iter().all(|addr| self.outcomes.contains_key(addr))
    }

    /// Returns whether the node has waited long enough for the unaccounted addresses.
    fn may_proceed_without_unaccounted(&mut self, peers: PeerCounts, now: Instant) -> bool {
        if peers.alive == 0 && self.outcomes.values().any(|(outcome, _)| *outcome == DialOutcome::Rejected) {
            self.silent_since = now;
            return false;
        }

        let has_majority = !self.require_majority || peers.alive + 1 > self.count_missing();
        let grace = if self.has_tried_all() { SILENT_GRACE } else { UNTRIED_GRACE };
        has_majority && self.rounds > 0 && now.duration_since(self.silent_since) >= grace
    }

    /// Counts the sources and addresses at which a node may run that has not admitted this one.
    fn count_missing(&self) -> usize {
        self.unresponsive(|outcome| matches!(outcome, DialOutcome::Silent | DialOutcome::Rejected)).len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ALONE: PeerCounts = PeerCounts { joined: 0, searching: 0, alive: 0 };

    fn addr(last: u8) -> SocketAddr {
        SocketAddr::from(([10, 0, 0, last], 1))
    }

    fn join(addresses: &[&str]) -> (Bootstrap, Instant) {
        let now = Instant::now();
        let addresses = addresses.iter().map(|text| PeerSource::Address(text.parse().unwrap())).collect();
        (Bootstrap::new(addresses, 5, now), now)
    }

    fn with_outcomes(outcomes: &[DialOutcome]) -> (Bootstrap, Instant) {
        let (mut join, now) = join(&["peers"]);
        let addrs: Vec<_> = (1..=outcomes.len() as u8).map(addr).collect();
        join.record_resolved(0, Resolution::Addrs(addrs.clone()));
        join.next_round(|_| true);
        for (addr, outcome) in addrs.into_iter().zip(outcomes) {
            join.record_dialed(addr, *outcome, now);
        }
        (join, now)
    }

    fn phase_after(mut join: Bootstrap, start: Instant, peers: PeerCounts, seconds: u64) -> Phase {
        (0..=seconds).map(|second| join.phase(peers, start + Duration::from_secs(second))).last().unwrap()
    }

    #[test]
    fn node_without_join_addresses_joins_immediately() {
        let (mut join, now) = join(&[]);
        assert_eq!(join.phase(ALONE, now), Phase::Joined);
    }

    #[test]
    fn joined_peer_ends_the_search() {
        let (mut join, now) = with_outcomes(&[DialOutcome::Silent, DialOutcome::Rejected]);
        assert_eq!(join.phase(PeerCounts { joined: 1, searching: 3, alive: 4 }, now), Phase::Joined);
    }

    #[test]
    fn lone_node_skips_silent_and_foreign_addresses_after_a_minute() {
        for outcomes in [
            &[DialOutcome::Silent][..],
            &[DialOutcome::Foreign],
            &[DialOutcome::ConnectionRefused, DialOutcome::Silent, DialOutcome::Own, DialOutcome::Foreign],
        ] {
            let (join, now) = with_outcomes(outcomes);
            assert_eq!(phase_after(join, now, ALONE, 59), Phase::Searching, "{outcomes:?}");
            let (join, now) = with_outcomes(outcomes);
            assert_eq!(phase_after(join, now, ALONE, 60), Phase::Joined, "{outcomes:?}");
        }
        let (mut unresponsive, now) = join(&["peers"]);
        unresponsive.record_resolved(0, Resolution::Failed);
        unresponsive.next_round(|_| false);
        assert_eq!(
            phase_after(unresponsive, now, ALONE, 60),
            Phase::Joined,
            "failed DNS lookups must not block the node"
        );
    }

    #[test]
    fn flapping_address_does_not_extend_the_wait() {
        let (mut join, now) = with_outcomes(&[DialOutcome::Silent]);
        let phase = |second| {
            let (outcome, now) = (
                if second % 4 < 2 { DialOutcome::Silent } else { DialOutcome::ConnectionRefused },
                now + Duration::from_secs(second),
            );
            join.record_dialed(addr(1), outcome, now);
            join.phase(ALONE, now)
        };
        assert_eq!((0..=60).map(phase).position(|phase| phase == Phase::Joined), Some(60));
    }

    #[test]
    fn node_waits_until_first_round() {
        let (untried, now) = join(&["peers"]);
        assert_eq!(phase_after(untried, now, ALONE, 3600), Phase::Searching);
    }

    #[test]
    fn lone_node_waits_while_a_peer_rejects_it() {
        let (join, now) =
            with_outcomes(&[DialOutcome::ConnectionRefused, DialOutcome::Rejected, DialOutcome::Silent]);
        assert_eq!(phase_after(join, now, ALONE, 3600), Phase::Searching);
        let (mut join, now) = with_outcomes(&[DialOutcome::Rejected]);
        assert_eq!(join.phase(ALONE, now + Duration::from_secs(300)), Phase::Searching);
        join.record_dialed(addr(1), DialOutcome::Silent, now);
        assert_eq!(join.phase(ALONE, now + Duration::from_secs(359)), Phase::Searching);
        assert_eq!(join.phase(ALONE, now + Duration::from_secs(360)), Phase::Joined);
    }

    #[test]
    fn accounted_addresses_allow_bootstrap_after_grace() {
        for outcomes in [
            &[DialOutcome::ConnectionRefused][..],
            &[DialOutcome::Own],
            &[DialOutcome::Own, DialOutcome::ConnectionRefused],
        ] {
            let (join, now) = with_outcomes(outcomes);
            assert_eq!(phase_after(join, now, ALONE, 4), Phase::Searching, "{outcomes:?}");
            let (join, now) = with_outcomes(outcomes);
            assert_eq!(phase_after(join, now, ALONE, 5), Phase::Joined, "{outcomes:?}");
        }
        let (mut absent, now) = join(&["peers"]);
        absent.record_resolved(0, Resolution::NoRecords);
        assert!(absent.may_lack_peers(), "DNS records may appear late");
        assert_eq!(phase_after(absent, now, ALONE, 5), Phase::Joined);
    }

    #[test]
    fn grace_restarts_when_address_becomes_silent() {
        let (mut join, now) = with_outcomes(&[DialOutcome::ConnectionRefused]);
        assert_eq!(join.phase(ALONE, now), Phase::Searching);
        let later = now + Duration::from_secs(4);
        join.record_dialed(addr(1), DialOutcome::Silent, later);
        assert_eq!(join.phase(ALONE, later), Phase::Searching);
        join.record_dialed(addr(1), DialOutcome::ConnectionRefused, later);
        assert_eq!(join.phase(ALONE, later), Phase::Searching);
        assert_eq!(join.phase(ALONE, now + Duration::from_secs(6)), Phase::Searching);
        assert_eq!(join.phase(ALONE, later + Duration::from_secs(5)), Phase::Joined);
    }

    #[test]
    fn peers_that_reached_each_other_bootstrap_immediately() {
        let (mut join, now) = with_outcomes(&[DialOutcome::Own, DialOutcome::Reached, DialOutcome::Reached]);
        assert_eq!(join.phase(PeerCounts { joined: 0, searching: 0, alive: 2 }, now), Phase::Joined);
    }

    #[test]
    fn wait_for_searching_peers_is_bounded() {
        let peers = PeerCounts { joined: 0, searching: 1, alive: 1 };
        let (join, now) = with_outcomes(&[DialOutcome::Reached]);
        assert_eq!(phase_after(join, now, peers, 59), Phase::Bootstrapping);
        let (join, now) = with_outcomes(&[DialOutcome::Reached]);
        assert_eq!(phase_after(join, now, peers, 60), Phase::Joined);
    }

    #[test]
    fn connected_peers_skip_silent_address_after_grace() {
        let peers = PeerCounts { joined: 0, searching: 0, alive: 1 };
        let (join, now) = with_outcomes(&[DialOutcome::Reached, DialOutcome::Silent]);
        assert_eq!(join.unaccounted(), ["10.0.0.2:1"]);
        assert_eq!(phase_after(join, now, peers, 59), Phase::Searching);
        let (join, now) = with_outcomes(&[DialOutcome::Reached, DialOutcome::Silent]);
        assert_eq!(phase_after(join, now, peers, 60), Phase::Joined);
    }

    #[test]
    fn minority_waits_indefinitely_under_majority_policy() {
        let outcomes = [DialOutcome::Reached, DialOutcome::Silent, DialOutcome::Silent];
        for (alive, phase) in [(0, Phase::Searching), (1, Phase::Searching), (2, Phase::Joined)] {
            let (join, now) = with_outcomes(&outcomes);
            assert_eq!(
                phase_after(
                    join.require_majority(true),
                    now,
                    PeerCounts { joined: 0, searching: 0, alive },
                    3600
                ),
                phase,
                "{alive} others"
            );
        }
        let (join, now) = with_outcomes(&[DialOutcome::Foreign, DialOutcome::Foreign]);
        assert_eq!(
            phase_after(join.require_majority(true), now, ALONE, 60),
            Phase::Joined,
            "an address where Alloy runs is not a voter"
        );
    }

    #[test]
    fn address_removed_from_dns_is_not_awaited() {
        let (mut join, now) = with_outcomes(&[DialOutcome::Reached, DialOutcome::Silent]);
        join.record_resolved(0, Resolution::Addrs(vec![addr(1)]));
        assert_eq!(join.phase(PeerCounts { joined: 0, searching: 0, alive: 1 }, now), Phase::Joined);
    }

    #[test]
    fn load_balancer_that_has_led_to_a_peer_makes_no_seed() {
        let (mut join, now) = with_outcomes(&[DialOutcome::Own]);
        let is_seed = |join: &Bootstrap| join.summarize(addr(9), &BTreeSet::new()).list_no_peer;
        assert!(is_seed(&join), "the address may be an alias of this node");

        join.record_dialed(addr(1), DialOutcome::Reached, now);
        join.record_dialed(addr(1), DialOutcome::Own, now);
        assert!(!is_seed(&join));

        join.record_resolved(0, Resolution::Addrs(vec![addr(9)]));
        assert!(is_seed(&join), "the name now lists only this node");
    }

    #[test]
    fn rounds_are_bounded_and_rotate_addresses() {
        let (mut join, now) = join(&["peers"]);
        let all: Vec<_> = (1..=12).map(addr).collect();
        join.record_resolved(0, Resolution::Addrs(all.clone()));
        let mut seen = BTreeSet::new();
        for round in 0..3 {
            let dialed = join.next_round(|addr| addr == all[0]);
            assert!(dialed.len() <= 5);
            for addr in dialed {
                join.record_dialed(addr, DialOutcome::Silent, now + Duration::from_secs(round));
                seen.insert(addr);
            }
        }
        assert_eq!(seen.len(), 11, "all addresses except the known one must be dialed");
    }

    #[test]
    fn backoff_doubles_up_to_two_seconds() {
        let (mut join, _) = join(&["peers"]);
        let delays: Vec<_> = (0..6)
            .map(|_| {
                join.next_round(|_| false);
                join.backoff().as_millis()
            })
            .collect();
        assert_eq!(delays, [250, 500, 1000, 2000, 2000, 2000]);
    }
}
