//! Publishes changes to `keys` and the application: the cluster view, the peer list and the gauges.

use std::time::Duration;

use tokio::time::Instant;

use super::{
    context::Context,
    effect::{Signal, StatusUpdate},
    join::Join,
    keys::Keys,
    peer::{Peer, PeerObservations},
    peers::Peers,
    quorum::QuorumGuard,
};
use crate::{
    membership::{LaggingNodes, Record, State},
    ownership::{Node, NodeState, StaleDomains, View},
};

/// The minimum interval between views for the ownership machine. Each view may build a ring, and a starting
/// cluster changes rapidly. A change after a quiet period applies immediately.
const MIN_VIEW_INTERVAL: Duration = Duration::from_millis(100);

/// The parts from which the view is built.
#[derive(Clone, Copy)]
pub(super) struct Parts<'a> {
    pub(super) join: &'a Join,
    pub(super) peers: &'a Peers,
    pub(super) keys: &'a Keys,
    pub(super) quorum: &'a QuorumGuard,
}

/// The versions of a view's inputs. Comparing numbers instead of lists keeps events cheap in large clusters.
#[derive(PartialEq, Eq)]
struct Versions {
    members: u64,
    record: u64,
    name_conflict: bool,
    stale: StaleDomains,
    resync: u64,
    quorum: u64,
}

/// Tracks what was last published.
pub(super) struct ViewPublisher {
    published: Option<Versions>,
    next: Instant,
    lagging: LaggingNodes,
}

impl ViewPublisher {
    pub(super) fn new(cx: &Context) -> Self {
        Self { published: None, next: cx.now, lagging: LaggingNodes::default() }
    }

    pub(super) fn poll(&mut self, cx: &mut Context, parts: Parts<'_>) {
        let versions = Some(Versions {
            members: cx.members.version(),
            record: cx.me().counter,
            name_conflict: cx.record.has_name_conflict(),
            stale: parts.join.stale().clone(),
            resync: parts.join.resync_version(),
            quorum: parts.quorum.version(),
        });

        let mut is_outdated = self.published != versions || self.lagging.has_expired(cx.now);
        if is_outdated && cx.now >= self.next {
            is_outdated = false;
            self.published = versions;
            self.next = cx.now + MIN_VIEW_INTERVAL;

            self.lagging.update(&Vec::from_iter(live_nodes(cx)), cx.now, cx.clock.wall_ms);
            cx.signal(Signal::View(parts.view(cx, &self.lagging)));
            parts.publish_status(cx);
        }

        cx.metrics.updating.set(i64::from(is_outdated));
    }
}

impl Parts<'_> {
    fn view(self, cx: &Context, lagging: &LaggingNodes) -> View {
        let zoned = live_nodes(cx).filter(|record| !record.zone.is_empty());
        let stalled = live_nodes(cx).filter(|record| record.has_stalled);

        View {
            nodes: live_nodes(cx).chain(self.quorum.suspects(cx)).map(node).collect(),
            zones: zoned.map(|record| (record.identity.name.clone(), record.zone.as_str().into())).collect(),
            synced: self.join.is_synced(cx) && self.quorum.may_work(),
            ready: cx.me().ready,
            stale: self.join.stale().clone(),
            stalled: stalled.map(|record| record.identity.name.clone()).collect(),
            lagging: lagging.names(),
        }
    }

    /// Updates the peer list and the gauges.
    pub(super) fn publish_status(self, cx: &mut Context) {
        let mut peers: Vec<_> = cx
            .members
            .alive()
            .map(|record| Peer::from_record(record, self.observations(&record.identity.name)))
            .collect();
        peers.push(Peer::local(cx.me()));
        peers.sort_by(|one, other| one.name.cmp(&other.name));
        cx.report_status(StatusUpdate::Peers(peers));

        let metrics = &cx.metrics;
        metrics.set_nodes(cx.me().state, |state| cx.members.count(state));
        metrics.health_score.set(self.health_score(cx));
        metrics.lamport_time.set(cx.record.lamport_time() as i64);
        metrics.ready.set(i64::from(cx.me().ready));
        metrics.name_conflict.set(i64::from(cx.record.has_name_conflict()));
        self.quorum.report_metrics(metrics);
    }

    /// Returns what this node has observed about a peer, beyond the peer's own record.
    fn observations(&self, name: &str) -> PeerObservations {
        PeerObservations {
            keys_differ: self.keys.keys_differ(name),
            clock_ahead_ms: self.peers.clock_ahead_ms(name),
        }
    }

    /// Returns the number of live peers without a stream, plus one if this node stalled recently.
    fn health_score(self, cx: &Context) -> i64 {
        let disconnected =
            cx.members.alive().filter(|record| !self.peers.is_connected(record.identity.addr)).count();
        disconnected as i64 + i64::from(cx.members.stalled_recently(cx.now))
    }
}

/// Returns the live nodes, including this one.
fn live_nodes(cx: &Context) -> impl Iterator<Item = &Record> {
    cx.members.alive().chain([cx.me()])
}

fn node(record: &Record) -> Node {
    Node {
        name: record.identity.name.clone(),
        incarnation: record.identity.generation,
        state: match record.state {
            State::Viewer => NodeState::Viewer,
            State::Participant => NodeState::Participant,
            State::Terminating => NodeState::Terminating,
        },
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::clock::Clock;

    /// Returns the sizes of the views that a poll publishes.
    fn views(publisher: &mut ViewPublisher, cx: &mut Context, join: &Join) -> Vec<usize> {
        let keys = Keys::new(cx, Clock::system(), Arc::new(|_| true));
        let (peers, quorum) = (Peers::new(cx), QuorumGuard::new(cx));
        publisher.poll(cx, Parts { join, peers: &peers, keys: &keys, quorum: &quorum });
        let size = |signal| if let Signal::View(view) = signal { Some(view.nodes.len()) } else { None };
        cx.signals().into_iter().filter_map(size).collect()
    }

    #[test]
    fn first_change_is_published_immediately_and_bursts_coalesce() {
        let cx = &mut Context::with_peers(&["a"]);
        let (publisher, join) = (&mut ViewPublisher::new(cx), &Join::new(cx));
        assert_eq!(views(publisher, cx, join), [2]);
        for name in ["b", "c"] {
            cx.members.merge_direct(Record::named(name), cx.now);
            assert!(views(publisher, cx, join).is_empty());
        }
        cx.advance(100);
        assert_eq!(views(publisher, cx, join), [4]);
        cx.advance(100);
        assert!(views(publisher, cx, join).is_empty(), "nothing has changed");
    }

    #[test]
    fn fence_publishes_view_even_if_members_are_unchanged() {
        let cx = &mut Context::with_peers(&[]);
        let (publisher, join) = (&mut ViewPublisher::new(cx), &mut Join::new(cx));
        join.poll(cx, false, &|_| false);
        views(publisher, cx, join);
        cx.advance(5_000);
        join.fenced(cx);
        join.poll(cx, false, &|_| false);
        assert_eq!(views(publisher, cx, join), [1]);
    }
}
