//! Rounds of the search for the cluster. Each round resolves all join addresses, dials some of the results
//! and is followed by a backoff.

use std::{
    collections::{BTreeSet, HashSet},
    net::SocketAddr,
    time::Duration,
};

use tokio::time::Instant;

use super::bootstrap::Bootstrap;
use crate::node::{context::Context, effect::Action};

/// The maximum interval between searches for a cluster that this node may have missed. Until the two clusters
/// merge, targets are scraped twice.
const MISSED_PEERS_INTERVAL: Duration = Duration::from_secs(10);

/// The interval between searches while all seed nodes are gone. A seed without join addresses cannot find its
/// cluster after a restart, so it scrapes and aggregates as a second writer until another node dials it.
const SEED_INTERVAL: Duration = Duration::from_secs(1);

/// Whether there is an open stream to an address.
pub(super) type IsConnected<'a> = &'a dyn Fn(SocketAddr) -> bool;

/// The stage of a round, with the number of outstanding results.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Round {
    Idle,
    Resolving(usize),
    Dialing(usize),
}

/// The current round and the time of the next.
pub(super) struct Lookup {
    round: Round,
    next: Instant,
    /// Whether this node started a cluster although peers may exist at join addresses that did not respond.
    may_have_missed_peers: bool,
    /// Whether a member has had one of the join addresses, which is never true for a load balancer.
    has_seen_seed: bool,
    /// The join addresses at which the last member has reported that it has none for its peers.
    known_seeds: HashSet<SocketAddr>,
    next_seed_check: Instant,
}

impl Lookup {
    pub(super) fn new(cx: &Context) -> Self {
        Self {
            round: Round::Idle,
            next: cx.now,
            may_have_missed_peers: false,
            has_seen_seed: false,
            known_seeds: HashSet::new(),
            next_seed_check: cx.now,
        }
    }

    /// Makes a round due once per [`SEED_INTERVAL`] while a known seed or all nodes at the join addresses
    /// are gone.
    fn watch_seeds(&mut self, cx: &Context, bootstrap: &Bootstrap) {
        if cx.now < self.next_seed_check {
            return;
        }
        self.next_seed_check = cx.now + SEED_INTERVAL;

        let addrs = bootstrap.targets();
        if self.misses_known_seed(cx, &addrs) {
            return self.schedule_now(cx);
        }

        // Join addresses that include this node are shared by the cluster, so a restarted node uses them too.
        if addrs.contains(&cx.me().identity.addr) {
            return;
        }

        if cx.members.alive().any(|record| addrs.contains(&record.identity.addr)) {
            self.has_seen_seed = true;
        } else if self.has_seen_seed {
            self.schedule_now(cx);
        }
    }

    /// Updates the known seeds among `addrs`, and returns whether one is not a member.
    fn misses_known_seed(&mut self, cx: &Context, addrs: &BTreeSet<SocketAddr>) -> bool {
        self.known_seeds.retain(|addr| addrs.contains(addr));
        for record in cx.members.alive() {
            self.known_seeds.remove(&record.identity.addr);
        }
        let is_missing = !self.known_seeds.is_empty();

        let seeds = cx.members.alive().filter(|record| record.is_seed);
        self.known_seeds.extend(seeds.map(|record| record.identity.addr));
        is_missing
    }

    /// Starts a round if one is due. Returns whether it did.
    pub(super) fn begin_round(&mut self, cx: &mut Context, bootstrap: &Bootstrap) -> bool {
        if cx.has_joined() {
            self.watch_seeds(cx, bootstrap);
        }

        let is_searching = !cx.has_joined() || self.may_have_missed_peers;
        let rejoin_disabled = cx.config.rejoin_interval.is_zero() && !is_searching;
        if self.round != Round::Idle || cx.now < self.next || rejoin_disabled {
            return false;
        }
        // The periodic lookups of a joined node can be stale, and put no load on the API server.
        let endpoints = if is_searching { cx.config.service_endpoints.clone() } else { None };
        for (index, source) in bootstrap.addresses().cloned().enumerate() {
            cx.push_action(Action::Resolve { index, source, endpoints: endpoints.clone() });
        }
        self.round = Round::Resolving(bootstrap.addresses().count());
        true
    }

    /// Records that an outstanding result has arrived.
    pub(super) fn record_result(&mut self) {
        if let Round::Resolving(outstanding) | Round::Dialing(outstanding) = &mut self.round {
            *outstanding -= 1;
        }
    }

    /// Advances the round as far as the results allow. Returns whether it has ended.
    pub(super) fn advance(
        &mut self,
        cx: &mut Context,
        bootstrap: &mut Bootstrap,
        is_connected: IsConnected<'_>,
    ) -> bool {
        if self.round == Round::Resolving(0) {
            let addrs = addresses_to_dial(cx, bootstrap, is_connected);
            self.round = Round::Dialing(addrs.len());
            addrs.into_iter().for_each(|addr| cx.push_action(Action::DialJoinAddress(addr)));
        }
        if self.round == Round::Dialing(0) {
            self.round = Round::Idle;
        }
        self.round == Round::Idle
    }

    /// Sets the time of the next round.
    pub(super) fn schedule(&mut self, cx: &Context, bootstrap: &Bootstrap) {
        self.may_have_missed_peers = self.may_have_missed_peers && bootstrap.may_lack_peers();
        let delay = match cx.config.rejoin_interval {
            _ if !cx.has_joined() => bootstrap.backoff(),
            Duration::ZERO => MISSED_PEERS_INTERVAL,
            interval if !self.may_have_missed_peers => interval,
            interval => interval.min(MISSED_PEERS_INTERVAL),
        };
        self.next = cx.now + delay;
    }

    pub(super) fn schedule_now(&mut self, cx: &Context) {
        self.next = cx.now;
    }

    pub(super) fn joined(&mut self, cx: &Context, bootstrap: &Bootstrap, new_cluster: bool) {
        self.may_have_missed_peers = new_cluster;
        self.schedule(cx, bootstrap);
    }
}

/// Returns the addresses to dial in this round. A node that has lost its name also dials the known members.
fn addresses_to_dial(
    cx: &Context,
    bootstrap: &mut Bootstrap,
    is_connected: IsConnected<'_>,
) -> Vec<SocketAddr> {
    bootstrap.record_connected(is_connected, cx.now);

    let members: HashSet<_> = cx.members.alive().map(|record| record.identity.addr).collect();
    let mut addrs = bootstrap.next_round(|addr| {
        let is_member = addr == cx.me().identity.addr || members.contains(&addr);
        is_connected(addr) || (cx.has_joined() && is_member)
    });

    if cx.record.has_name_conflict() {
        addrs.extend(members);
        addrs.sort_unstable();
        addrs.dedup();
    }
    addrs
}
