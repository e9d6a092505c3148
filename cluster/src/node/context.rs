//! The context passed to a node's parts with each event: the time, the members, this node's record and the
//! effect queue.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use prost::Message;
use tokio::time::Instant;

use super::{
    effect::{Action, Effect, Signal, StatusUpdate},
    own_record::OwnRecord,
};
use crate::{
    config::Config,
    membership::{
        Phase, Record,
        table::{Liveness, Members},
    },
    metrics::Metrics,
    ownership::{Name, Now},
    transport::{
        frame::FrameKind,
        wire::{Node, Nodes},
    },
};

/// The state shared by all parts.
pub(super) struct Context {
    pub(super) config: Arc<Config>,
    pub(super) metrics: Arc<Metrics>,
    /// The time of the event, for timeouts.
    pub(super) now: Instant,
    /// The time of the event on the clocks that leases and slots follow.
    pub(super) clock: Now,
    pub(super) members: Members,
    pub(super) record: OwnRecord,
    effects: VecDeque<Effect>,
}

impl Context {
    pub(super) fn new(
        config: Arc<Config>,
        metrics: Arc<Metrics>,
        record: Record,
        now: Instant,
        clock: Now,
    ) -> Self {
        let members = Members::new(record.identity.clone(), now);
        Self {
            config,
            metrics,
            now,
            clock,
            members,
            record: OwnRecord::new(record),
            effects: VecDeque::new(),
        }
    }

    pub(super) fn me(&self) -> &Record {
        self.record.get()
    }

    pub(super) fn has_joined(&self) -> bool {
        self.me().phase == Phase::Joined
    }

    pub(super) fn push_action(&mut self, action: Action) {
        self.effects.push_back(Effect::Io(action));
    }

    pub(super) fn signal(&mut self, signal: Signal) {
        self.effects.push_back(Effect::Signal(signal));
    }

    pub(super) fn report_status(&mut self, update: StatusUpdate) {
        self.push_action(Action::ReportStatus(update));
    }

    pub(super) fn send(&mut self, to: &Name, kind: FrameKind, message: &impl Message) {
        self.push_action(Action::Send { to: to.clone(), kind, payload: message.encode_to_vec().into() });
    }

    pub(super) fn broadcast(&mut self, nodes: &Nodes) {
        self.push_action(Action::Broadcast(nodes.encode_to_vec().into()));
    }

    /// Returns the oldest pending effect.
    pub(super) fn next_effect(&mut self) -> Option<Effect> {
        self.effects.extend(self.members.take_changes().into_iter().map(Signal::Member).map(Effect::Signal));
        self.effects.pop_front()
    }

    /// Changes this node's record. Each field must have a single writer.
    pub(super) fn change_record(&mut self, change: impl FnOnce(&mut Record)) {
        if self.record.change(change) {
            self.push_action(Action::SetRecord(self.me().clone()));
        }
    }

    /// Broadcasts this node's record if it has changed.
    pub(super) fn publish(&mut self) {
        if let Some(nodes) = self.record.unpublished() {
            self.broadcast(&nodes);
            self.metrics.broadcast("state_change");
        }
    }

    /// Merges the records that a peer sent about itself and other nodes.
    pub(super) fn merge_nodes(&mut self, nodes: &Nodes) {
        self.record.observe_counter(nodes.lamport);
        if let Some(sender) = nodes.sender.as_ref().and_then(Node::record) {
            self.metrics.gossip_event("state_change_message");
            self.members.merge_direct(sender, self.now);
        }

        for node in &nodes.others {
            let Some(record) = node.record() else { continue };
            self.record.observe_counter(record.counter);
            self.members.merge_listed(record, Duration::from_millis(node.silent_ms), self.now);
        }
    }

    /// Returns the entry of a member for a list that is sent to a peer.
    pub(super) fn list_entry(&self, record: &Record) -> Node {
        let silence = self.members.silence(&record.identity.name, self.now);
        Node { silent_ms: silence.as_millis() as u64, ..Node::from(record) }
    }

    /// Merges a record relayed by another node.
    pub(super) fn merge_relayed(&mut self, record: Record) {
        self.record.observe_counter(record.counter);
        self.members.merge_relayed(record, self.now);
    }

    /// Returns whether a peer that has not joined yet uses the name of a live node at another address. Such a
    /// peer may respond at a departed node's address, but must request admission like any new node.
    pub(super) fn has_duplicate_name(&self, peer: &Record) -> bool {
        let holder = match self.members.get(&peer.identity.name) {
            Some((known, Liveness::Alive)) => Some(&known.identity),
            _ if self.me().identity.name == peer.identity.name && !self.record.has_name_conflict() => {
                Some(&self.me().identity)
            }
            _ => None,
        };
        peer.phase != Phase::Joined && holder.is_some_and(|holder| holder.addr != peer.identity.addr)
    }
}

#[cfg(test)]
impl Context {
    /// Creates the context of the participant "me" with the peers `names`.
    pub(super) fn with_peers(names: &[&str]) -> Self {
        let me = Record::named("me");
        let config = Arc::new(Config::new("me", me.identity.addr));
        let clock = Now { mono_ms: 0, wall_ms: 1_700_000_000_000 };
        let mut cx = Self::new(config, Metrics::unregistered(), me, Instant::now(), clock);
        cx.record.observe_counter(1);
        names.iter().for_each(|name| cx.members.merge_direct(Record::named(name), cx.now));
        cx.members.take_changes();
        cx
    }

    pub(super) fn configure(&mut self) -> &mut Config {
        Arc::make_mut(&mut self.config)
    }

    pub(super) fn advance(&mut self, ms: u64) {
        self.now += Duration::from_millis(ms);
        self.clock = Now { mono_ms: self.clock.mono_ms + ms, wall_ms: self.clock.wall_ms + ms };
    }

    /// Removes and returns the queued actions, leaving the signals.
    pub(super) fn actions(&mut self) -> Vec<Action> {
        let mut actions = Vec::new();
        for effect in std::mem::take(&mut self.effects) {
            match effect {
                Effect::Io(Action::SetRecord(_)) => {}
                Effect::Io(action) => actions.push(action),
                Effect::Signal(signal) => self.signal(signal),
            }
        }
        actions
    }

    /// Takes the signals, and drops the actions.
    pub(super) fn signals(&mut self) -> Vec<Signal> {
        self.effects
            .drain(..)
            .filter_map(|effect| if let Effect::Signal(signal) = effect { Some(signal) } else { None })
            .collect()
    }
}
