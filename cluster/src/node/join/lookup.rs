//! Rounds of the search for the cluster. Each round resolves all join addresses, dials some of the results
//! and is followed by a backoff.

use std::{collections::HashSet, net::SocketAddr, time::Duration};

use tokio::time::Instant;

use super::bootstrap::Bootstrap;
use crate::node::{context::Context, effect::Action};

/// The maximum interval between searches for a cluster that this node may have missed. Until the two clusters
/// merge, targets are scraped twice.
const OVERLOOKED_PAUSE: Duration = Duration::from_secs(10);

/// Whether there is an open stream to an address.
pub(super) type Reaches<'a> = &'a dyn Fn(SocketAddr) -> bool;

/// The stage of a round, with the number of outstanding results.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Round {
    Over,
    Resolving(usize),
    Dialling(usize),
}

/// The current round and the time of the next.
pub(super) struct Lookup {
    round: Round,
    next: Instant,
    /// Whether this node started a cluster although peers may exist at join addresses that did not respond.
    overlooked: bool,
}

impl Lookup {
    pub(super) fn new(cx: &Context) -> Self {
        Self { round: Round::Over, next: cx.now, overlooked: false }
    }

    /// Starts a round if one is due. Returns whether it did.
    pub(super) fn begin_round(&mut self, cx: &mut Context, bootstrap: &Bootstrap) -> bool {
        let never_again = cx.has_joined() && cx.config.rejoin_interval.is_zero() && !self.overlooked;
        if self.round != Round::Over || cx.now < self.next || never_again {
            return false;
        }
        // The periodic lookups of a settled node can be stale, and put no load on the API server.
        let endpoints = cx.config.service_endpoints.clone().filter(|_| !cx.has_joined() || self.overlooked);
        for (index, source) in bootstrap.addresses().cloned().enumerate() {
            cx.act(Action::Resolve { index, source, endpoints: endpoints.clone() });
        }
        self.round = Round::Resolving(bootstrap.addresses().count());
        true
    }

    /// Records that an outstanding result has arrived.
    pub(super) fn answered(&mut self) {
        if let Round::Resolving(open) | Round::Dialling(open) = &mut self.round {
            *open -= 1;
        }
    }

    /// Advances the round as far as the results allow. Returns whether it has ended.
    pub(super) fn advance(
        &mut self,
        cx: &mut Context,
        bootstrap: &mut Bootstrap,
        reaches: Reaches<'_>,
    ) -> bool {
        if self.round == Round::Resolving(0) {
            let addrs = to_dial(cx, bootstrap, reaches);
            self.round = Round::Dialling(addrs.len());
            addrs.into_iter().for_each(|addr| cx.act(Action::DialJoinAddress(addr)));
        }
        if self.round == Round::Dialling(0) {
            self.round = Round::Over;
        }
        self.round == Round::Over
    }

    /// Sets the time of the next round.
    pub(super) fn schedule(&mut self, cx: &Context, bootstrap: &Bootstrap) {
        self.overlooked = self.overlooked && bootstrap.may_lack_peers();
        let pause = match cx.config.rejoin_interval {
            _ if !cx.has_joined() => bootstrap.pause(),
            interval if !self.overlooked => interval,
            Duration::ZERO => OVERLOOKED_PAUSE,
            interval => interval.min(OVERLOOKED_PAUSE),
        };
        self.next = cx.now + pause;
    }

    pub(super) fn hurry(&mut self, cx: &Context) {
        self.next = cx.now;
    }

    pub(super) fn joined(&mut self, cx: &Context, bootstrap: &Bootstrap, new_cluster: bool) {
        self.overlooked = new_cluster;
        self.schedule(cx, bootstrap);
    }
}

/// Returns the addresses to dial in this round. A node that has lost its name also dials the known members.
fn to_dial(cx: &Context, bootstrap: &mut Bootstrap, reaches: Reaches<'_>) -> Vec<SocketAddr> {
    bootstrap.linked(reaches, cx.now);
    let members: HashSet<_> = cx.members.alive().map(|record| record.identity.addr).collect();
    let is_member = |addr| addr == cx.me().identity.addr || members.contains(&addr);
    let mut addrs = bootstrap.round(|addr| reaches(addr) || (cx.has_joined() && is_member(addr)));
    if cx.record.has_name_conflict() {
        addrs.extend(members);
        addrs.sort_unstable();
        addrs.dedup();
    }
    addrs
}
