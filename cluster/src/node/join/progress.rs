//! Reports the progress of joining: each step once and in logical order, and any blocking problem for as long
//! as it lasts.

use std::{collections::BTreeSet, net::SocketAddr, time::Duration};

use net::{ClassifiedError, ErrorKind};
use tokio::time::Instant;

use super::{bootstrap::STALE_GRACE, failures::Failures};
use crate::{
    membership::State,
    node::{context::Context, effect::StatusUpdate, join_event::JoinEvent},
    ownership::Name,
    transport::Step,
};

/// How long the ring event waits for a preceding `Reached` event.
const REACHED_GRACE: Duration = Duration::from_secs(2);

/// The maximum number of join addresses in a log line.
const MAX_LOGGED_ADDRESSES: usize = 10;

/// Tracks what has been reported.
#[derive(Default)]
pub(super) struct JoinProgress {
    failures: Failures,
    /// The nodes reported as reached, until this node is part of a cluster.
    reported_reached: BTreeSet<Name>,
    /// The join addresses in the last `Waiting` event.
    waited_for: Option<Vec<String>>,
    /// The pending ring event: whether the cluster is new, and when this node joined it.
    pending_ring_event: Option<(bool, Instant)>,
    admitted: bool,
    has_problem: bool,
    /// Whether the wait for stale DNS responses is the currently reported problem.
    is_stale: bool,
}

impl JoinProgress {
    pub(super) fn emit(&mut self, cx: &mut Context, event: JoinEvent) {
        self.emit_with_kind(cx, event, ErrorKind::Other);
    }

    /// Emits an event. If it is a problem, `kind` is the kind of its cause.
    fn emit_with_kind(&mut self, cx: &mut Context, event: JoinEvent, kind: ErrorKind) {
        tracing::debug!(?event, "joining");
        let problem = event.problem().map(|problem| kind.error(problem));
        if problem.is_some() || event.is_progress() {
            self.set_problem(cx, problem);
        }
        cx.report_status(StatusUpdate::Join(event));
    }

    pub(super) fn set_problem(&mut self, cx: &mut Context, problem: Option<ClassifiedError>) {
        self.has_problem = problem.is_some();
        cx.report_status(StatusUpdate::Problem(problem));
    }

    pub(super) fn failed(
        &mut self,
        cx: &mut Context,
        peer: &str,
        step: Step,
        cause: ClassifiedError,
        remedy: &str,
    ) {
        let ClassifiedError { kind, message: cause } = cause;

        cx.metrics.join_failed(step);
        if self.failures.record(peer, step, &cause, remedy) {
            tracing::warn!(peer, step = step.as_str(), cause, remedy, "failed to connect to a peer");
            self.emit_with_kind(cx, failed_event(peer, step, cause, remedy), kind);
        } else if !self.has_problem && !cx.has_joined() {
            // The failure was already logged and persists.
            let event = failed_event(peer, step, cause, remedy);
            self.set_problem(cx, event.problem().map(|problem| kind.error(problem)));
        }
    }

    pub(super) fn resolved(&mut self, address: &str) {
        self.failures.forget_lookups(address);
    }

    /// Reports each peer reached while joining once, regardless of which side dialled. Later peers are only
    /// logged.
    pub(super) fn reached(&mut self, cx: &mut Context, addr: SocketAddr, name: &Name) {
        self.failures.forget(&addr.to_string());
        let is_joining = self.pending_ring_event.is_some() || !cx.has_joined();
        if is_joining && self.reported_reached.insert(name.clone()) {
            self.emit(cx, JoinEvent::Reached { addr, name: name.to_string() });
        }
    }

    pub(super) fn waiting(&mut self, cx: &mut Context, unaccounted: Vec<String>) {
        if self.waited_for.as_ref() != Some(&unaccounted) {
            self.waited_for = Some(unaccounted.clone());
            self.emit(cx, JoinEvent::Waiting { unaccounted });
        }
    }

    /// Reports the join addresses whose responses lack this node, for as long as the node waits for them.
    pub(super) fn stale(&mut self, cx: &mut Context, names: Option<String>) {
        let was_stale = std::mem::replace(&mut self.is_stale, names.is_some());
        let Some(peer) = names else {
            if was_stale {
                self.set_problem(cx, None);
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
        if was_stale { self.set_problem(cx, event.problem().map(Into::into)) } else { self.emit(cx, event) }
    }

    pub(super) fn joined(&mut self, cx: &Context, new_cluster: bool, unaccounted: &[String]) {
        let nodes = cx.members.summary().count;
        match (new_cluster, !unaccounted.is_empty()) {
            (false, _) => tracing::info!(nodes, "joined the cluster"),
            (true, false) => tracing::info!(nodes, "started a new cluster"),
            (true, true) => tracing::warn!(
                nodes,
                without = self.format_with_causes(unaccounted),
                "started a new cluster without reaching all join addresses; a collector at those \
                 addresses scrapes the same targets until it is reached or stopped"
            ),
        }
        self.pending_ring_event = Some((new_cluster, cx.now));
    }

    /// Formats join addresses with their last failures.
    fn format_with_causes(&self, addresses: &[String]) -> String {
        let listed: Vec<String> = addresses
            .iter()
            .take(MAX_LOGGED_ADDRESSES)
            .map(|address| match self.failures.cause(address) {
                Some(cause) => format!("{address} ({cause})"),
                None => address.clone(),
            })
            .collect();

        let omitted = addresses.len().saturating_sub(MAX_LOGGED_ADDRESSES);
        let list = listed.join(", ");
        if omitted > 0 { format!("{list} and {omitted} more") } else { list }
    }

    /// Emits the ring event once the nodes with this node's configuration can be counted. A peer that found
    /// this node first is reached a moment later, and that event is emitted first.
    pub(super) fn emit_ring(&mut self, cx: &mut Context, configured: bool) {
        let Some((new_cluster, since)) = self.pending_ring_event else { return };
        let nodes = cx.members.summary().count;
        let reached = nodes == 1 || !self.reported_reached.is_empty() || cx.now - since > REACHED_GRACE;
        let hash = &cx.me().config_hash;
        if reached && (configured || !hash.is_empty()) {
            let same_config = 1 + cx.members.alive().filter(|record| record.config_hash == *hash).count();
            self.pending_ring_event = None;
            self.reported_reached.clear();
            self.emit(cx, JoinEvent::Ring { nodes, same_config, new_cluster });
        }
    }

    /// Emits the `Admitting` event, which follows the ring event.
    pub(super) fn emit_admitted(&mut self, cx: &mut Context) {
        let is_active = cx.me().state == State::Participant && cx.me().ready;
        if is_active && self.pending_ring_event.is_none() && !self.admitted {
            self.admitted = true;
            self.emit(cx, JoinEvent::Admitting);
        }
    }

    pub(super) fn superseded(&mut self, cx: &mut Context, cause: String) {
        self.admitted = false;
        self.emit(cx, JoinEvent::Superseded { cause });
    }

    pub(super) fn resynced(&self) {
        match self.admitted {
            true => tracing::info!("synchronized with peers; scraping resumes"),
            false => tracing::debug!("synchronized with peers"),
        }
    }
}

fn failed_event(peer: &str, step: Step, cause: String, remedy: &str) -> JoinEvent {
    JoinEvent::Failed { peer: peer.to_owned(), step, cause, remedy: remedy.to_owned() }
}
