//! Enforces the `majority` policy: exchanges reports, stops this node when it loses quorum, resumes it
//! afterwards, and applies losses only once they are agreed. The rules are in `sharding::quorum`. Under the
//! `both` policy this module does nothing.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use bytes::Bytes;
use tokio::time::Instant;

use super::{
    context::Context,
    effect::{Action, Signal, StatusUpdate},
};
use crate::{
    membership::{Identity, Phase, Record, State, table::Liveness},
    metrics::Metrics,
    ownership::Name,
    quorum::{Census, Nodes, PartitionPolicy, Peer, Quorum, QuorumReport},
    transport::{frame::FrameKind, quorum_report},
};

/// How long nodes that are not participants yet may delay the founding of the first electorate.
const FOUNDING_GRACE: Duration = Duration::from_secs(2);

/// This node's quorum state and its consequences.
pub(super) struct QuorumGuard {
    quorum: Quorum,
    /// Whether the policy is in force: all live nodes have it, and this node has obtained a quorum since they
    /// last differed. Initially true under the policy, so that no node works without a quorum.
    enforced: bool,
    /// Whether this node may work.
    has_quorum: bool,
    /// Whether some nodes have another policy.
    mixed: bool,
    /// Whether policies have differed, so that this node may have been working without a quorum since.
    was_mixed: bool,
    /// Losses that a majority has agreed on.
    agreed_losses: BTreeSet<(Name, u64)>,
    /// Since when this node has been the designated founder of the electorate.
    founding_since: Option<Instant>,
    /// Absent voters, and since when they have been absent.
    absent: BTreeMap<Name, Instant>,
    /// Increases with each change that affects the view.
    version: u64,
}

impl QuorumGuard {
    pub(super) fn new(cx: &mut Context) -> Self {
        let enforced = has_majority_policy(cx.me());
        cx.signal(Signal::QuorumEnforced(enforced));
        Self {
            quorum: new_quorum(cx),
            enforced,
            has_quorum: !enforced,
            mixed: false,
            was_mixed: false,

            agreed_losses: BTreeSet::new(),
            founding_since: None,
            absent: BTreeMap::new(),
            version: 0,
        }
    }

    /// Resets the state for a new generation.
    pub(super) fn restart(&mut self, cx: &Context) {
        self.quorum = new_quorum(cx);
    }

    pub(super) fn may_work(&self) -> bool {
        self.has_quorum
    }

    pub(super) fn version(&self) -> u64 {
        self.version
    }

    /// Checks the quorum lease. This runs before every input, because an expired lease must be detected
    /// before it is renewed. Without a lease the node only releases its keys.
    pub(super) fn check_lease(&mut self, cx: &mut Context) {
        if !self.enforced {
            return;
        }
        // Without a lease, the deadline is the start of the monotonic clock, which has always passed.
        let deadline_ms = self.quorum.lease_ms(cx.clock.mono_ms).unwrap_or(0);
        cx.signal(Signal::NodeLease(Some(deadline_ms)));

        let has_quorum = self.quorum.may_work(cx.clock.mono_ms, self.has_quorum);
        if std::mem::replace(&mut self.has_quorum, has_quorum) == has_quorum {
            return;
        }
        self.version += 1;
        cx.report_status(StatusUpdate::Quorum { has_quorum });
        cx.signal(if has_quorum { Signal::QuorumRegained } else { Signal::QuorumLost });
    }

    pub(super) fn tick(&mut self, cx: &mut Context) {
        if !has_majority_policy(cx.me()) {
            return;
        }

        self.bootstrap_if_due(cx);
        let census = self.census(cx);
        self.quorum.maintain_electorate(cx.clock.mono_ms, &census);
        self.enforce(cx);
        self.check_lease(cx);

        let votes = self.loss_votes(cx);
        let known = cx.members.alive().chain(cx.members.lost()).filter(|record| has_majority_policy(record));
        let peers: Vec<Peer> = known.map(|record| peer(&record.identity)).collect();
        for (to, report) in self.quorum.report(cx.clock.mono_ms, &peers, &votes) {
            send(cx, to, &report);
        }

        let lost: Vec<_> = cx.members.lost().map(process).collect();
        self.agree_on_losses(cx, &lost);
    }

    /// Returns the losses that this node votes for. A new process knows of a silence only from member lists,
    /// and its previous incarnation may have renewed the lease of the silent node.
    fn loss_votes(&self, cx: &Context) -> Vec<(Name, u64)> {
        let is_new = self.quorum.is_new(cx.clock.mono_ms);
        let is_proven = |record: &&Record| !is_new || cx.members.has_refused(&record.identity.name);

        cx.members.lost().filter(is_proven).map(process).collect()
    }

    /// Decides whether the policy is in force. It is suspended while a live node has another policy, so that
    /// a cluster can change it node by node. A working node enforces it only once it has a quorum, so that
    /// the change does not interrupt scraping.
    fn enforce(&mut self, cx: &mut Context) {
        let now_ms = cx.clock.mono_ms;
        let mixed = cx.members.alive().any(|record| !has_majority_policy(record));
        if std::mem::replace(&mut self.mixed, mixed) != mixed {
            cx.metrics.policy_mixed.set(i64::from(mixed));
            if mixed {
                tracing::warn!(
                    "nodes have different partition policies; the cluster uses `both` until all nodes \
                     have --cluster.partition-policy=majority"
                );
            } else {
                tracing::info!("all nodes have the partition policy `majority`");
            }
        }

        self.was_mixed |= mixed;
        let has_lease = self.quorum.may_resume(now_ms);
        let enforced = !mixed && (has_lease || !self.was_mixed);
        if std::mem::replace(&mut self.enforced, enforced) == enforced {
            return;
        }

        self.version += 1;
        cx.signal(Signal::QuorumEnforced(enforced));
        if enforced {
            self.was_mixed = false;
        } else {
            self.has_quorum = true;
            cx.report_status(StatusUpdate::Quorum { has_quorum: true });
            cx.signal(Signal::NodeLease(None));
        }
    }

    /// Founds the electorate if none exists and this node has the smallest name, after all peers have
    /// reported that they know none either.
    fn bootstrap_if_due(&mut self, cx: &Context) {
        let me = cx.me();
        if self.quorum.state().is_some() || self.mixed || !is_joined_participant(me) || !me.ready {
            return;
        }

        let others: Vec<&Record> = cx.members.alive().collect();
        let has_smallest_name = others
            .iter()
            .filter(|record| is_joined_participant(record))
            .all(|record| me.identity.name < record.identity.name);
        if !has_smallest_name {
            self.founding_since = None;
            return;
        }

        let since = *self.founding_since.get_or_insert(cx.now);
        let awaits_report = others.iter().any(|record| {
            record.phase == Phase::Joined && self.quorum.last_received(&record.identity.name) == 0
        });
        let all_participate = others.iter().all(|record| is_joined_participant(record));
        if awaits_report || (!all_participate && cx.now - since < FOUNDING_GRACE) {
            return;
        }

        let nodes: Nodes = others
            .into_iter()
            .filter(|record| is_joined_participant(record))
            .chain([me])
            .map(process)
            .collect();
        tracing::info!(electors = nodes.len(), "created the initial set of voters");
        self.quorum.bootstrap(cx.clock.wall_ms, nodes);
    }

    fn census(&mut self, cx: &Context) -> Census {
        let now = cx.now;
        let present: Nodes =
            joined_nodes(cx).filter(|record| record.state == State::Participant).map(process).collect();
        let leaving = joined_nodes(cx)
            .filter(|record| record.state == State::Terminating)
            .map(|record| record.identity.name.clone());
        let left = cx.members.left().map(|record| record.identity.name.clone());
        let leaving: BTreeSet<Name> = leaving.chain(left).collect();

        let voters = self.quorum.state().map(|state| state.nodes.clone()).unwrap_or_default();
        self.absent.retain(|name, _| voters.contains_key(name) && !is_alive(cx, name));
        for name in voters.keys().filter(|name| !is_alive(cx, name)) {
            self.absent.entry(name.clone()).or_insert(now);
        }

        // A timeout of zero never forgets a voter.
        let timeout = cx.config.forget_after;
        let forgotten = self
            .absent
            .iter()
            .filter(|(_, since)| !timeout.is_zero() && now.duration_since(**since) >= timeout)
            .map(|(name, _)| name.clone())
            .collect();
        Census { present, leaving, forgotten }
    }

    fn agree_on_losses(&mut self, cx: &Context, lost: &[(Name, u64)]) {
        let agreed_losses = self.quorum.agreed(cx.clock.mono_ms, lost);
        if self.agreed_losses != agreed_losses {
            self.agreed_losses = agreed_losses;
            self.version += 1;
        }
    }

    /// Handles a peer's quorum report. The report of a lost peer is not acknowledged.
    pub(super) fn receive(&mut self, cx: &mut Context, from: &Identity, report: QuorumReport) {
        if !has_majority_policy(cx.me()) {
            return;
        }
        let considered_lost = match cx.members.liveness(from) {
            Some(Liveness::Alive) => false,
            Some(Liveness::Lost) => true,
            Some(Liveness::Left) | None => return,
        };
        self.quorum.receive(cx.clock.mono_ms, &peer(from), report, considered_lost);
        if let Some(response) = self.quorum.first_response(cx.clock.mono_ms, &from.name) {
            send(cx, from.name.clone(), &response);
        }
    }

    /// Sends an ownership message, with proof of its age if both nodes have the policy.
    pub(super) fn send_stamped(&self, cx: &mut Context, to: Name, message: Bytes) {
        let is_stamped = has_majority_policy(cx.me())
            && cx.members.get(&to).is_some_and(|(record, _)| has_majority_policy(record));
        let (kind, payload) = match is_stamped {
            true => (
                FrameKind::StampedOwnership,
                quorum_report::add_stamp(self.quorum.last_received(&to), &message),
            ),
            false => (FrameKind::Ownership, message),
        };
        cx.push_action(Action::Send { to, kind, payload });
    }

    /// Returns whether an ownership message is recent enough. A delayed one may predate the reassignment of
    /// its sender's keys.
    pub(super) fn is_fresh(&self, cx: &Context, stamp: Option<u64>) -> bool {
        let fresh =
            !self.enforced || stamp.is_some_and(|number| self.quorum.is_fresh(cx.clock.mono_ms, number));
        if !fresh {
            cx.metrics.late_messages.inc();
        }
        fresh
    }

    /// Returns the nodes that this node considers lost but whose loss is not agreed yet. A node is a suspect
    /// from the moment of its loss, not from the next tick, because a view without it would allow its keys to
    /// be claimed.
    pub(super) fn suspects<'a>(&self, cx: &'a Context) -> impl Iterator<Item = &'a Record> {
        cx.members.lost().filter(|record| !self.is_confirmed_lost(&record.identity))
    }

    /// Returns whether the process is dead with the certainty that the policy requires.
    pub(super) fn is_confirmed_lost(&self, identity: &Identity) -> bool {
        !self.enforced || self.agreed_losses.contains(&(identity.name.clone(), identity.generation))
    }

    /// Returns whether the other nodes still need this leaving node's vote and must first remove it from the
    /// electorate.
    pub(super) fn needs_this_node(&self, cx: &Context) -> bool {
        self.enforced
            && self.has_quorum
            && !self.quorum.may_leave()
            && cx.members.count(State::Participant) > 0
    }

    pub(super) fn report_metrics(&self, metrics: &Metrics) {
        metrics.quorum.set(i64::from(self.has_quorum));
        metrics.electors.set(self.quorum.state().map_or(0, |state| state.nodes.len() as i64));
    }
}

/// Returns the live nodes that have joined, including this one.
fn joined_nodes(cx: &Context) -> impl Iterator<Item = &Record> {
    cx.members.alive().chain([cx.me()]).filter(|record| record.phase == Phase::Joined)
}

fn has_majority_policy(record: &Record) -> bool {
    record.policy == PartitionPolicy::Majority
}

fn is_joined_participant(record: &Record) -> bool {
    record.state == State::Participant && record.phase == Phase::Joined
}

fn new_quorum(cx: &Context) -> Quorum {
    Quorum::new(cx.me().identity.name.clone(), cx.me().identity.generation, cx.clock.mono_ms)
}

/// Sends a report. It is dropped if there is no stream, since the next report repeats its content.
fn send(cx: &mut Context, to: Name, report: &QuorumReport) {
    cx.push_action(Action::Send {
        to,
        kind: FrameKind::QuorumReport,
        payload: quorum_report::QuorumReport::write(report),
    });
}

fn process(record: &Record) -> (Name, u64) {
    (record.identity.name.clone(), record.identity.generation)
}

fn peer(identity: &Identity) -> Peer {
    Peer { name: identity.name.clone(), generation: identity.generation }
}

/// Returns whether `name` is this node or a live peer.
fn is_alive(cx: &Context, name: &Name) -> bool {
    *name == cx.me().identity.name || matches!(cx.members.get(name), Some((_, Liveness::Alive)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::membership::table::Disconnect;

    fn voter(name: &str, other: &str) -> (Context, QuorumGuard) {
        let record = |name| Record { policy: PartitionPolicy::Majority, ..Record::named(name) };
        let Context { config, metrics, now, clock, .. } = Context::with_peers(&[]);
        let mut cx = Context::new(config, metrics, record(name), now, clock);
        cx.members.merge_direct(record(other), now);
        let guard = QuorumGuard::new(&mut cx);
        (cx, guard)
    }

    fn tick((cx, guard): &mut (Context, QuorumGuard), (other, receiver): &mut (Context, QuorumGuard)) {
        cx.advance(100);
        guard.tick(cx);
        for action in cx.actions() {
            if let Action::Send { payload, .. } = action {
                receiver.receive(
                    other,
                    &cx.me().identity,
                    quorum_report::QuorumReport::read(&payload).unwrap(),
                );
            }
        }
    }

    #[test]
    fn node_works_only_with_quorum() {
        let (mut a, mut b) = (voter("a", "b"), voter("b", "a"));
        assert!(!a.1.may_work());
        for _ in 0..30 {
            tick(&mut a, &mut b);
            tick(&mut b, &mut a);
        }
        let (cx, guard) = &mut a;
        assert!(guard.may_work() && cx.signals().contains(&Signal::QuorumRegained));
        let stamp = Some(b.1.quorum.last_received("a"));
        assert!(guard.needs_this_node(cx) && guard.is_fresh(cx, stamp) && !guard.is_fresh(cx, None));
        cx.advance(4_000);
        guard.check_lease(cx);
        assert!(matches!(cx.signals()[..], [Signal::NodeLease(_), Signal::QuorumLost]));
        assert!(!guard.is_fresh(cx, stamp));
    }

    #[test]
    fn loss_between_ticks_makes_node_a_suspect() {
        let (mut cx, guard) = voter("a", "b");
        cx.members.record_disconnected(&Record::named("b").identity, Disconnect::ProcessGone, cx.now);
        assert_eq!((cx.members.lost().count(), guard.suspects(&cx).count()), (1, 1));
    }

    #[test]
    fn new_process_votes_for_a_refusal_but_not_for_a_listed_silence() {
        let (mut cx, guard) = voter("a", "refusing");
        let (refusing, silent) = (Record::named("refusing"), Record::named("silent"));

        cx.members.record_disconnected(&refusing.identity, Disconnect::ProcessGone, cx.now);
        cx.members.merge_listed(silent.clone(), Duration::MAX, cx.now);
        cx.advance(100);
        cx.members.tick(cx.now);

        assert_eq!(cx.members.lost().count(), 2);
        assert_eq!(guard.loss_votes(&cx), [process(&refusing)]);

        cx.advance(crate::quorum::SILENCE_MS);
        assert_eq!(guard.loss_votes(&cx), [process(&refusing), process(&silent)]);
    }

    #[test]
    fn node_with_other_policy_suspends_enforcement() {
        let (mut cx, mut guard) = voter("a", "b");
        cx.members.merge_direct(Record::named("c"), cx.now);
        guard.tick(&mut cx);
        assert!(guard.may_work() && guard.is_fresh(&cx, None));
        assert!(cx.signals().ends_with(&[Signal::QuorumEnforced(false), Signal::NodeLease(None)]));
    }
}
