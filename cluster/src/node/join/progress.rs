//! Reports the progress of joining: each step once and in logical order, and any blocking problem for as long
//! as it lasts.

use std::{collections::BTreeSet, net::SocketAddr, time::Duration};

use tokio::time::Instant;

use super::{bootstrap::STALE_GRACE, failures::Failures};
use crate::{
    membership::State,
    node::{context::Context, effect::Shown, join_event::JoinEvent},
    ownership::Name,
    transport::Step,
};

/// How long the ring event waits for a preceding `Reached` event.
const REACHED_GRACE: Duration = Duration::from_secs(2);

/// The maximum number of join addresses in a log line.
const MAX_NAMED: usize = 10;

/// Tracks what has been reported.
#[derive(Default)]
pub(super) struct Progress {
    failures: Failures,
    /// The nodes reported as reached, until this node is part of a cluster.
    told_reached: BTreeSet<Name>,
    /// The join addresses in the last `Waiting` event.
    waited_for: Option<Vec<String>>,
    /// The pending ring event: whether the cluster is new, and when this node joined it.
    ring_to_tell: Option<(bool, Instant)>,
    admitted: bool,
    has_trouble: bool,
    /// Whether the wait for stale DNS responses is the currently reported problem.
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
            tracing::warn!(peer, step = step.as_str(), cause, remedy, "failed to connect to a peer");
            self.tell(cx, failed(cause));
        } else if !self.has_trouble && !cx.has_joined() {
            // The failure was already logged and persists.
            self.set_trouble(cx, failed(cause).trouble());
        }
    }

    pub(super) fn resolved(&mut self, address: &str) {
        self.failures.forget_lookups(address);
    }

    /// Reports each peer reached while joining once, regardless of which side dialled. Later peers are only
    /// logged.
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
            (false, _) => tracing::info!(nodes, "joined the cluster"),
            (true, false) => tracing::info!(nodes, "started a new cluster"),
            (true, true) => tracing::warn!(
                nodes,
                without = self.causes(unaccounted),
                "started a new cluster without reaching all join addresses; a collector at those \
                 addresses scrapes the same targets until it is reached or stopped"
            ),
        }
        self.ring_to_tell = Some((new_cluster, cx.now));
    }

    /// Formats join addresses with their last failures.
    fn causes(&self, addresses: &[String]) -> String {
        let with_cause = |address: &String| match self.failures.cause(address) {
            Some(cause) => format!("{address} ({cause})"),
            None => address.clone(),
        };
        let named: Vec<String> = addresses.iter().take(MAX_NAMED).map(with_cause).collect();
        let more = addresses.len().saturating_sub(MAX_NAMED);
        named.join(", ") + &if more > 0 { format!(" and {more} more") } else { String::new() }
    }

    /// Emits the ring event once the nodes with this node's configuration can be counted. A peer that found
    /// this node first is reached a moment later, and that event is emitted first.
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

    /// Emits the `Admitting` event, which follows the ring event.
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
            true => tracing::info!("synchronized with peers; scraping resumes"),
            false => tracing::debug!("synchronized with peers"),
        }
    }
}
