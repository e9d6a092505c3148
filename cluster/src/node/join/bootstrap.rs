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

use rand::seq::SliceRandom;
use tokio::time::Instant;

use crate::{membership::Phase, resolve::Source};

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

/// The initial and maximum backoff between rounds while not in a cluster.
const PAUSES: (Duration, Duration) = (Duration::from_millis(250), Duration::from_secs(2));

/// The result of dialling an address.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Outcome {
    /// A peer admitted this node.
    Reached,
    /// The address is this node's own.
    Own,
    /// The connection was refused.
    Refused,
    /// There was no response or an inconclusive one, so a peer may be there.
    Silent,
    /// A known other program responded. No collector is there now, but one may replace it.
    Foreign,
    /// A collector rejected this node's key, certificate, name or version.
    Rejected,
}

/// The result of resolving a join address.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Resolved {
    /// Not resolved yet.
    Unknown,
    /// The name has no records.
    Absent,
    /// The lookup failed.
    Failed,
    /// The resolved addresses.
    Addrs(Vec<SocketAddr>),
}

/// Counts of the other nodes, used to decide the phase.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Others {
    /// Live nodes that have joined.
    pub(super) joined: usize,
    /// Live nodes that still search.
    pub(super) searching: usize,
    /// Live nodes.
    pub(super) alive: usize,
}

/// A node's search for its cluster.
pub(super) struct Bootstrap {
    addresses: Vec<(Source, Resolved)>,
    outcomes: BTreeMap<SocketAddr, (Outcome, Instant)>,
    /// Whether all addresses are accounted for, or `None` if this must be recomputed.
    accounted: Option<bool>,
    max_peers: usize,
    /// Whether a minority must keep waiting for silent addresses.
    cautious: bool,
    /// This node's address, if a DNS response without it is stale.
    expected: Option<SocketAddr>,
    /// When the search began.
    started: Instant,
    /// Since when the node has been waiting only for silent addresses.
    silent_since: Instant,
    accounted_since: Option<Instant>,
    rounds: u32,
}

impl Bootstrap {
    pub(super) fn new(addresses: Vec<Source>, max_peers: usize, now: Instant) -> Self {
        Self {
            addresses: addresses.into_iter().map(|address| (address, Resolved::Unknown)).collect(),
            outcomes: BTreeMap::new(),
            accounted: None,
            max_peers: if max_peers == 0 { usize::MAX } else { max_peers },
            cautious: false,
            expected: None,
            started: now,
            silent_since: now,
            accounted_since: None,
            rounds: 0,
        }
    }

    /// Sets whether the node proceeds without silent addresses only when more than half of all nodes are in
    /// contact.
    pub(super) fn cautious(mut self, cautious: bool) -> Self {
        self.cautious = cautious;
        self
    }

    /// Treats DNS responses as stale until a join address resolves to `own`.
    pub(super) fn expecting(mut self, own: Option<SocketAddr>) -> Self {
        self.expected = own.filter(|_| self.addresses().any(Source::is_dns_name));
        self
    }

    /// Whether the join addresses should list this node and do not.
    pub(super) fn is_unlisted(&self) -> bool {
        self.expected.is_some_and(|own| {
            !self.is_target(own) && !self.outcomes.values().any(|(outcome, _)| *outcome == Outcome::Own)
        })
    }

    /// Whether every lookup failed, so that nothing is known about the peers.
    pub(super) fn have_all_lookups_failed(&self) -> bool {
        !self.addresses.is_empty() && self.addresses.iter().all(|(_, resolved)| *resolved == Resolved::Failed)
    }

    fn is_stale(&self, now: Instant) -> bool {
        now.duration_since(self.started) < STALE_GRACE && self.is_unlisted()
    }

    /// The DNS names whose stale responses the node is waiting out. `None` also if there is a more specific
    /// cause to report: a failed lookup, or a peer that rejects this node.
    pub(super) fn stale_names(&self, now: Instant) -> Option<String> {
        let has_failure = self.addresses.iter().any(|(_, resolved)| *resolved == Resolved::Failed)
            || self
                .outcomes
                .values()
                .any(|(outcome, _)| matches!(outcome, Outcome::Rejected | Outcome::Foreign));
        let names = self.addresses().filter(|source| source.is_dns_name()).map(ToString::to_string);
        (self.is_stale(now) && !has_failure).then(|| names.collect::<Vec<_>>().join(", "))
    }

    /// Restarts the search, for example after this node lost its name.
    pub(super) fn restart(&mut self, now: Instant) {
        self.outcomes.clear();
        self.accounted = None;
        (self.started, self.silent_since) = (now, now);
        (self.accounted_since, self.rounds) = (None, 0);
    }

    pub(super) fn addresses(&self) -> impl Iterator<Item = &Source> {
        self.addresses.iter().map(|(address, _)| address)
    }

    /// Records the result of resolving the address at `index`.
    pub(super) fn resolved(&mut self, index: usize, resolved: Resolved) {
        let Some((_, slot)) = self.addresses.get_mut(index).filter(|(_, slot)| *slot != resolved) else {
            return;
        };
        let before = std::mem::replace(slot, resolved);
        self.accounted = None;
        if matches!(before, Resolved::Addrs(_)) {
            let wanted = self.targets();
            self.outcomes.retain(|addr, _| wanted.contains(addr));
        }
    }

    /// Returns whether `addrs` differs from the previous result for the address at `index`.
    pub(super) fn is_news(&self, index: usize, addrs: &[SocketAddr]) -> bool {
        !self
            .addresses
            .get(index)
            .is_some_and(|(_, known)| matches!(known, Resolved::Addrs(known) if known == addrs))
    }

    fn targets(&self) -> BTreeSet<SocketAddr> {
        let addrs = self.addresses.iter().filter_map(|(_, resolved)| match resolved {
            Resolved::Addrs(addrs) => Some(addrs),
            _ => None,
        });
        addrs.flatten().copied().collect()
    }

    fn is_target(&self, addr: SocketAddr) -> bool {
        self.addresses
            .iter()
            .any(|(_, resolved)| matches!(resolved, Resolved::Addrs(addrs) if addrs.contains(&addr)))
    }

    /// Returns the addresses to dial in this round, excluding `known` ones. The least recently dialled come
    /// first, with ties in random order.
    pub(super) fn round(&mut self, known: impl Fn(SocketAddr) -> bool) -> Vec<SocketAddr> {
        self.rounds = self.rounds.saturating_add(1);
        let mut addrs: Vec<_> = self.targets().into_iter().filter(|addr| !known(*addr)).collect();
        addrs.shuffle(&mut rand::rng());
        addrs.sort_by_key(|addr| self.outcomes.get(addr).map(|(_, at)| *at));
        addrs.truncate(self.max_peers);
        addrs
    }

    /// Records the result of dialling an address.
    pub(super) fn dialled(&mut self, addr: SocketAddr, outcome: Outcome, now: Instant) {
        if self.is_target(addr) {
            self.outcomes.insert(addr, (outcome, now));
            self.accounted = None;
        }
    }

    /// Records that a peer from the member list was reached. In a large cluster this covers nearly all join
    /// addresses long before they are dialled.
    pub(super) fn reached(&mut self, addr: SocketAddr, now: Instant) {
        self.dialled(addr, Outcome::Reached, now);
    }

    /// Marks join addresses that already have a stream as reached. Those peers found this node first, or the
    /// search was restarted.
    pub(super) fn linked(&mut self, reaches: impl Fn(SocketAddr) -> bool, now: Instant) {
        let missed = |addr: &SocketAddr| !matches!(self.outcomes.get(addr), Some((Outcome::Reached, _)));
        let linked: Vec<SocketAddr> =
            self.targets().into_iter().filter(|addr| missed(addr) && reaches(*addr)).collect();
        linked.into_iter().for_each(|addr| self.reached(addr, now));
    }

    /// Returns the backoff after this round while not in a cluster.
    pub(super) fn pause(&self) -> Duration {
        PAUSES.0.saturating_mul(1 << self.rounds.saturating_sub(1).min(8)).min(PAUSES.1)
    }

    /// Returns the join addresses and peer sources that are not accounted for, as text.
    pub(super) fn unaccounted(&self) -> Vec<String> {
        self.unanswered(|outcome| matches!(outcome, Outcome::Silent | Outcome::Foreign | Outcome::Rejected))
    }

    /// Returns whether undiscovered peers may exist, at a silent address or behind a name without records.
    /// The records of a new headless Service appear late, so each of its pods may have started alone.
    pub(super) fn may_lack_peers(&self) -> bool {
        self.addresses.iter().any(|(_, resolved)| *resolved == Resolved::Absent)
            || !self.unaccounted().is_empty()
            || self.is_unlisted()
    }

    /// Returns the unresolved sources, and the addresses whose outcome is missing or satisfies `counts`.
    fn unanswered(&self, counts: impl Fn(Outcome) -> bool) -> Vec<String> {
        let missing = |addr: &SocketAddr| self.outcomes.get(addr).is_none_or(|(outcome, _)| counts(*outcome));
        let mut texts = Vec::new();
        for (address, resolved) in &self.addresses {
            match resolved {
                Resolved::Unknown | Resolved::Failed => texts.push(address.to_string()),
                Resolved::Absent => {}
                Resolved::Addrs(addrs) => {
                    texts.extend(addrs.iter().filter(|addr| missing(addr)).map(SocketAddr::to_string))
                }
            }
        }
        texts
    }

    /// Returns the phase according to the rules in the module documentation.
    pub(super) fn phase(&mut self, others: Others, now: Instant) -> Phase {
        if self.addresses.is_empty() || others.joined > 0 {
            return Phase::Joined;
        }
        if !self.may_bootstrap(others, now) || self.is_stale(now) {
            return Phase::Searching;
        }
        if others.searching == 0 || now.duration_since(self.silent_since) >= SILENT_GRACE {
            return Phase::Joined;
        }
        Phase::Bootstrapping
    }

    fn is_accounted(&mut self) -> bool {
        let accounted = self.accounted.unwrap_or_else(|| self.unaccounted().is_empty());
        *self.accounted.insert(accounted)
    }

    fn may_bootstrap(&mut self, others: Others, now: Instant) -> bool {
        if !self.is_accounted() {
            self.accounted_since = None;
            return self.may_go_on_without(others, now);
        }
        let since = *self.accounted_since.get_or_insert(now);
        let met_all = !self.addresses.iter().any(|(_, resolved)| *resolved == Resolved::Absent)
            && self.outcomes.values().all(|(outcome, _)| matches!(outcome, Outcome::Reached | Outcome::Own))
            && self.outcomes.values().any(|(outcome, _)| *outcome == Outcome::Reached);
        met_all || now.duration_since(since) >= BOOTSTRAP_GRACE
    }

    fn has_tried_all(&self) -> bool {
        self.targets().iter().all(|addr| self.outcomes.contains_key(addr))
    }

    /// Returns whether the node has waited long enough for the unaccounted addresses.
    fn may_go_on_without(&mut self, others: Others, now: Instant) -> bool {
        if others.alive == 0 && self.outcomes.values().any(|(outcome, _)| *outcome == Outcome::Rejected) {
            self.silent_since = now;
            return false;
        }
        let missing =
            || self.unanswered(|outcome| matches!(outcome, Outcome::Silent | Outcome::Rejected)).len();
        let enough = !self.cautious || others.alive + 1 > missing();
        let grace = if self.has_tried_all() { SILENT_GRACE } else { UNTRIED_GRACE };
        enough && self.rounds > 0 && now.duration_since(self.silent_since) >= grace
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ALONE: Others = Others { joined: 0, searching: 0, alive: 0 };

    fn addr(last: u8) -> SocketAddr {
        SocketAddr::from(([10, 0, 0, last], 1))
    }

    fn join(addresses: &[&str]) -> (Bootstrap, Instant) {
        let now = Instant::now();
        let addresses = addresses.iter().map(|text| Source::Address(text.parse().unwrap())).collect();
        (Bootstrap::new(addresses, 5, now), now)
    }

    fn with_outcomes(outcomes: &[Outcome]) -> (Bootstrap, Instant) {
        let (mut join, now) = join(&["peers"]);
        let addrs: Vec<_> = (1..=outcomes.len() as u8).map(addr).collect();
        join.resolved(0, Resolved::Addrs(addrs.clone()));
        join.round(|_| true);
        for (addr, outcome) in addrs.into_iter().zip(outcomes) {
            join.dialled(addr, *outcome, now);
        }
        (join, now)
    }

    fn after(mut join: Bootstrap, start: Instant, others: Others, seconds: u64) -> Phase {
        (0..=seconds).map(|second| join.phase(others, start + Duration::from_secs(second))).last().unwrap()
    }

    #[test]
    fn node_without_join_addresses_joins_immediately() {
        let (mut join, now) = join(&[]);
        assert_eq!(join.phase(ALONE, now), Phase::Joined);
    }

    #[test]
    fn joined_peer_ends_the_search() {
        let (mut join, now) = with_outcomes(&[Outcome::Silent, Outcome::Rejected]);
        assert_eq!(join.phase(Others { joined: 1, searching: 3, alive: 4 }, now), Phase::Joined);
    }

    #[test]
    fn lone_node_skips_silent_and_foreign_addresses_after_a_minute() {
        for outcomes in [
            &[Outcome::Silent][..],
            &[Outcome::Foreign],
            &[Outcome::Refused, Outcome::Silent, Outcome::Own, Outcome::Foreign],
        ] {
            let (join, now) = with_outcomes(outcomes);
            assert_eq!(after(join, now, ALONE, 59), Phase::Searching, "{outcomes:?}");
            let (join, now) = with_outcomes(outcomes);
            assert_eq!(after(join, now, ALONE, 60), Phase::Joined, "{outcomes:?}");
        }
        let (mut unanswered, now) = join(&["peers"]);
        unanswered.resolved(0, Resolved::Failed);
        unanswered.round(|_| false);
        assert_eq!(after(unanswered, now, ALONE, 60), Phase::Joined, "DNS lookups that fail");
    }

    #[test]
    fn flapping_address_does_not_extend_the_wait() {
        let (mut join, now) = with_outcomes(&[Outcome::Silent]);
        let phase = |second| {
            let (outcome, now) = (
                if second % 4 < 2 { Outcome::Silent } else { Outcome::Refused },
                now + Duration::from_secs(second),
            );
            join.dialled(addr(1), outcome, now);
            join.phase(ALONE, now)
        };
        assert_eq!((0..=60).map(phase).position(|phase| phase == Phase::Joined), Some(60));
    }

    #[test]
    fn node_waits_until_first_round() {
        let (untried, now) = join(&["peers"]);
        assert_eq!(after(untried, now, ALONE, 3600), Phase::Searching);
    }

    #[test]
    fn lone_node_waits_while_a_peer_rejects_it() {
        let (join, now) = with_outcomes(&[Outcome::Refused, Outcome::Rejected, Outcome::Silent]);
        assert_eq!(after(join, now, ALONE, 3600), Phase::Searching);
        let (mut join, now) = with_outcomes(&[Outcome::Rejected]);
        assert_eq!(join.phase(ALONE, now + Duration::from_secs(300)), Phase::Searching);
        join.dialled(addr(1), Outcome::Silent, now);
        assert_eq!(join.phase(ALONE, now + Duration::from_secs(359)), Phase::Searching);
        assert_eq!(join.phase(ALONE, now + Duration::from_secs(360)), Phase::Joined);
    }

    #[test]
    fn accounted_addresses_allow_bootstrap_after_grace() {
        for outcomes in [&[Outcome::Refused][..], &[Outcome::Own], &[Outcome::Own, Outcome::Refused]] {
            let (join, now) = with_outcomes(outcomes);
            assert_eq!(after(join, now, ALONE, 4), Phase::Searching, "{outcomes:?}");
            let (join, now) = with_outcomes(outcomes);
            assert_eq!(after(join, now, ALONE, 5), Phase::Joined, "{outcomes:?}");
        }
        let (mut absent, now) = join(&["peers"]);
        absent.resolved(0, Resolved::Absent);
        assert!(absent.may_lack_peers(), "DNS records may appear late");
        assert_eq!(after(absent, now, ALONE, 5), Phase::Joined);
    }

    #[test]
    fn grace_restarts_when_address_becomes_silent() {
        let (mut join, now) = with_outcomes(&[Outcome::Refused]);
        assert_eq!(join.phase(ALONE, now), Phase::Searching);
        let later = now + Duration::from_secs(4);
        join.dialled(addr(1), Outcome::Silent, later);
        assert_eq!(join.phase(ALONE, later), Phase::Searching);
        join.dialled(addr(1), Outcome::Refused, later);
        assert_eq!(join.phase(ALONE, later), Phase::Searching);
        assert_eq!(join.phase(ALONE, now + Duration::from_secs(6)), Phase::Searching);
        assert_eq!(join.phase(ALONE, later + Duration::from_secs(5)), Phase::Joined);
    }

    #[test]
    fn peers_that_reached_each_other_bootstrap_immediately() {
        let (mut join, now) = with_outcomes(&[Outcome::Own, Outcome::Reached, Outcome::Reached]);
        assert_eq!(join.phase(Others { joined: 0, searching: 0, alive: 2 }, now), Phase::Joined);
    }

    #[test]
    fn wait_for_searching_peers_is_bounded() {
        let others = Others { joined: 0, searching: 1, alive: 1 };
        let (join, now) = with_outcomes(&[Outcome::Reached]);
        assert_eq!(after(join, now, others, 59), Phase::Bootstrapping);
        let (join, now) = with_outcomes(&[Outcome::Reached]);
        assert_eq!(after(join, now, others, 60), Phase::Joined);
    }

    #[test]
    fn connected_peers_skip_silent_address_after_grace() {
        let others = Others { joined: 0, searching: 0, alive: 1 };
        let (join, now) = with_outcomes(&[Outcome::Reached, Outcome::Silent]);
        assert_eq!(join.unaccounted(), ["10.0.0.2:1"]);
        assert_eq!(after(join, now, others, 59), Phase::Searching);
        let (join, now) = with_outcomes(&[Outcome::Reached, Outcome::Silent]);
        assert_eq!(after(join, now, others, 60), Phase::Joined);
    }

    #[test]
    fn minority_waits_indefinitely_under_majority_policy() {
        let outcomes = [Outcome::Reached, Outcome::Silent, Outcome::Silent];
        for (alive, phase) in [(0, Phase::Searching), (1, Phase::Searching), (2, Phase::Joined)] {
            let (join, now) = with_outcomes(&outcomes);
            assert_eq!(
                after(join.cautious(true), now, Others { joined: 0, searching: 0, alive }, 3600),
                phase,
                "{alive} others"
            );
        }
        let (join, now) = with_outcomes(&[Outcome::Foreign, Outcome::Foreign]);
        assert_eq!(
            after(join.cautious(true), now, ALONE, 60),
            Phase::Joined,
            "an address where Alloy runs is not a voter"
        );
    }

    #[test]
    fn address_removed_from_dns_is_not_awaited() {
        let (mut join, now) = with_outcomes(&[Outcome::Reached, Outcome::Silent]);
        join.resolved(0, Resolved::Addrs(vec![addr(1)]));
        assert_eq!(join.phase(Others { joined: 0, searching: 0, alive: 1 }, now), Phase::Joined);
    }

    #[test]
    fn rounds_are_bounded_and_rotate_addresses() {
        let (mut join, now) = join(&["peers"]);
        let all: Vec<_> = (1..=12).map(addr).collect();
        join.resolved(0, Resolved::Addrs(all.clone()));
        let mut seen = BTreeSet::new();
        for round in 0..3 {
            let dialled = join.round(|addr| addr == all[0]);
            assert!(dialled.len() <= 5);
            for addr in dialled {
                join.dialled(addr, Outcome::Silent, now + Duration::from_secs(round));
                seen.insert(addr);
            }
        }
        assert_eq!(seen.len(), 11, "all addresses except the known one must be dialed");
    }

    #[test]
    fn backoff_doubles_up_to_two_seconds() {
        let (mut join, _) = join(&["peers"]);
        let pauses: Vec<_> = (0..6)
            .map(|_| {
                join.round(|_| false);
                join.pause().as_millis()
            })
            .collect();
        assert_eq!(pauses, [250, 500, 1000, 2000, 2000, 2000]);
    }
}
