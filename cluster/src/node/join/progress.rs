//! Tells how joining goes: each step once, in the order in which it is understood, and what keeps the node
//! from its cluster for as long as it does.

use std::{collections::BTreeSet, net::SocketAddr, time::Duration};

use tokio::time::Instant;

use super::{bootstrap::STALE_GRACE, failures::Failures};
use crate::{
    membership::State,
    node::{context::Context, effect::Shown, join_event::JoinEvent},
    ownership::Name,
    transport::Step,
};

/// How long the ring is not told for want of a node that was reached.
const REACHED_GRACE: Duration = Duration::from_secs(2);

/// Join addresses that a line of the log names.
const MAX_NAMED: usize = 10;

/// What was told so far.
#[derive(Default)]
pub(super) struct Progress {
    failures: Failures,
    /// Nodes of which it was told that they were reached, until this node is part of a cluster.
    told_reached: BTreeSet<Name>,
    /// The join addresses that were last told to be waited for.
    waited_for: Option<Vec<String>>,
    /// The cluster was not told yet: whether it is a new one, and since when this node is part of it.
    ring_to_tell: Option<(bool, Instant)>,
    admitted: bool,
    has_trouble: bool,
    /// Whether the wait for stale DNS responses is the current trouble.
    is_stale: bool,
}

impl Progress {
    pub(super) fn tell(&mut self, cx: &mut Context, event: JoinEvent) {
        tracing::debug!(?event, "joining");
        let trouble = event.trouble();
        if trouble.is_some() || event.is_progress() {
            self.set_trouble(cx, trouble);
        }
        cx.show(Shown::Join(event));
    }

    pub(super) fn set_trouble(&mut self, cx: &mut Context, trouble: Option<String>) {
        self.has_trouble = trouble.is_some();
        cx.show(Shown::Trouble(trouble));
    }

    pub(super) fn failed(&mut self, cx: &mut Context, peer: &str, step: Step, cause: String, remedy: &str) {
        cx.metrics.join_failed(step);
        let failed =
            |cause| JoinEvent::Failed { peer: peer.to_owned(), step, cause, remedy: remedy.to_owned() };
        if self.failures.note(peer, step, &cause, remedy) {
            tracing::warn!(
                peer,
                step = step.as_str(),
                cause,
                remedy,
                "the connection to another node failed"
            );
            self.tell(cx, failed(cause));
        } else if !self.has_trouble && !cx.has_joined() {
            // It was told before, and is still so.
            self.set_trouble(cx, failed(cause).trouble());
        }
    }

    pub(super) fn resolved(&mut self, address: &str) {
        self.failures.forget_lookups(address);
    }

    /// Tells once of each peer that was reached on the way into the cluster, whoever of the two was first to
    /// dial. Nodes that come later are in the log.
    pub(super) fn reached(&mut self, cx: &mut Context, addr: SocketAddr, name: &Name) {
        self.failures.forget(&addr.to_string());
        let on_the_way = self.ring_to_tell.is_some() || !cx.has_joined();
        if on_the_way && self.told_reached.insert(name.clone()) {
            self.tell(cx, JoinEvent::Reached { addr, name: name.to_string() });
        }
    }

    pub(super) fn waiting(&mut self, cx: &mut Context, unaccounted: Vec<String>) {
        if self.waited_for.as_ref() != Some(&unaccounted) {
            self.waited_for = Some(unaccounted.clone());
            self.tell(cx, JoinEvent::Waiting { unaccounted });
        }
    }

    /// Reports the join addresses whose responses lack this node, for as long as the node waits for them.
    pub(super) fn stale(&mut self, cx: &mut Context, names: Option<String>) {
        let was_stale = std::mem::replace(&mut self.is_stale, names.is_some());
        let Some(peer) = names else {
            if was_stale {
                self.set_trouble(cx, None);
            }
            return;
        };
        let cause = format!(
            "the response does not list this node ({}) and may be stale, so the node waits up to {} s before \
             it starts a cluster",
            cx.me().identity.addr.ip(),
            STALE_GRACE.as_secs()
        );
        let remedy = "use a headless Service with publishNotReadyAddresses, and allow the pod to list \
                      endpointslices to bypass the DNS cache";
        if !was_stale {
            tracing::info!(address = peer, cause, remedy, "waiting for the join addresses to list this node");
        }
        let event = JoinEvent::Failed { peer, step: Step::Dns, cause, remedy: remedy.to_owned() };
        if was_stale { self.set_trouble(cx, event.trouble()) } else { self.tell(cx, event) }
    }

    pub(super) fn joined(&mut self, cx: &Context, new_cluster: bool, unaccounted: &[String]) {
        let nodes = cx.members.summary().count;
        match (new_cluster, !unaccounted.is_empty()) {
            (false, _) => tracing::info!(nodes, "this node has joined its cluster"),
            (true, false) => tracing::info!(nodes, "this node has started a new cluster"),
            (true, true) => tracing::warn!(
                nodes,
                without = self.causes(unaccounted),
                "this node has started a new cluster without having reached all join addresses: what scrapes there scrapes the same targets \
                 too, until it is reached or stopped"
            ),
        }
        self.ring_to_tell = Some((new_cluster, cx.now));
    }

    /// Join addresses with what was seen there.
    fn causes(&self, addresses: &[String]) -> String {
        let with_cause = |address: &String| match self.failures.cause(address) {
            Some(cause) => format!("{address} ({cause})"),
            None => address.clone(),
        };
        let named: Vec<String> = addresses.iter().take(MAX_NAMED).map(with_cause).collect();
        let more = addresses.len().saturating_sub(MAX_NAMED);
        named.join(", ") + &if more > 0 { format!(" and {more} more") } else { String::new() }
    }

    /// Tells of the cluster, as soon as it can be told how many nodes have this node's configuration. A node
    /// that has found this node first is reached a moment later, and that is told before.
    pub(super) fn tell_ring(&mut self, cx: &mut Context, configured: bool) {
        let Some((new_cluster, since)) = self.ring_to_tell else { return };
        let nodes = cx.members.summary().count;
        let reached = nodes == 1 || !self.told_reached.is_empty() || cx.now - since > REACHED_GRACE;
        let hash = &cx.me().config_hash;
        if reached && (configured || !hash.is_empty()) {
            let same_config = 1 + cx.members.alive().filter(|record| record.config_hash == *hash).count();
            self.ring_to_tell = None;
            self.told_reached.clear();
            self.tell(cx, JoinEvent::Ring { nodes, same_config, new_cluster });
        }
    }

    /// Comes after the ring.
    pub(super) fn tell_admitted(&mut self, cx: &mut Context) {
        let works = cx.me().state == State::Participant && cx.me().ready;
        if works && self.ring_to_tell.is_none() && !self.admitted {
            self.admitted = true;
            self.tell(cx, JoinEvent::Admitting);
        }
    }

    pub(super) fn superseded(&mut self, cx: &mut Context, cause: String) {
        self.admitted = false;
        self.tell(cx, JoinEvent::Superseded { cause });
    }

    pub(super) fn resynced(&self) {
        match self.admitted {
            true => tracing::info!("this node has asked the others and scrapes again"),
            false => tracing::debug!("this node has synchronised with its peers"),
        }
    }
}
