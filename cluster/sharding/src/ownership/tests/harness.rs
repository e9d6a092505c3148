//! A test harness whose messages arrive immediately unless a test holds them back.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;

use crate::ClaimKey;
use crate::ownership::{
    Action, Envelope, KeySpec, Message, Name, Node, NodeState, Now, Owner, Ownership, Phase, Settings, Start,
    StopReason, Stopped, View,
};
use crate::slots::SlotClock;

pub(super) const DOMAIN: &str = "prometheus.scrape.pods";
pub(super) const INTERVAL_MS: u64 = 10_000;
const EPOCH_MS: u64 = 1_700_000_000_000;

/// The nodes a, b, c, …
pub(super) struct Harness {
    pub(super) machines: BTreeMap<String, Ownership>,
    /// Milliseconds since the beginning.
    pub(super) elapsed_ms: u64,
    /// All actions in order, with the node that emitted each.
    pub(super) log: Vec<(String, Action)>,
    /// Nodes whose driver does not respond to a stop until the test does so explicitly.
    pub(super) manual_stop: BTreeSet<String>,
    /// Nodes that receive nothing. Messages to them are buffered here.
    pub(super) blocked: BTreeMap<String, Vec<(String, Envelope)>>,
    /// Offset of a node's clock.
    pub(super) skew: BTreeMap<String, i64>,
    in_flight: VecDeque<(String, String, Envelope)>,
}

impl Harness {
    /// Creates machines with these names and no peers.
    pub(super) fn new(names: &[&str]) -> Self {
        let mut harness = Self {
            machines: BTreeMap::new(),
            elapsed_ms: 0,
            log: Vec::new(),
            manual_stop: BTreeSet::new(),
            blocked: BTreeMap::new(),
            skew: BTreeMap::new(),
            in_flight: VecDeque::new(),
        };
        for name in names {
            // Without delays, a test can follow the protocol message by message.
            let settings =
                Settings { discovery_lag_ms: 0, max_surge_ms: 0, ..Settings::new("test", *name, 1) };
            harness.machines.insert((*name).to_owned(), Ownership::new(settings, harness.now(name)));
        }
        harness
    }

    /// Machines that all see each other as participants.
    pub(super) fn cluster(names: &[&str]) -> Self {
        let mut harness = Self::new(names);
        for name in names {
            harness.view(name, names);
        }
        harness
    }

    pub(super) fn now(&self, name: &str) -> Now {
        let skew = self.skew.get(name).copied().unwrap_or(0);
        Now {
            mono_ms: 1_000_000 + self.elapsed_ms,
            wall_ms: (EPOCH_MS + self.elapsed_ms).saturating_add_signed(skew),
        }
    }

    /// Passes an input to a machine and delivers messages until none is in flight.
    pub(super) fn input(&mut self, name: &str, input: impl FnOnce(&mut Ownership, Now) -> Vec<Action>) {
        let now = self.now(name);
        let actions = input(self.machines.get_mut(name).unwrap(), now);
        self.execute(name, actions);
        while let Some((from, to, envelope)) = self.in_flight.pop_front() {
            if let Some(buffered) = self.blocked.get_mut(&to) {
                buffered.push((from, envelope));
                continue;
            }
            let now = self.now(&to);
            let envelope = Envelope::decode(&envelope.encode()).unwrap();
            let Some(machine) = self.machines.get_mut(&to) else { continue };
            let actions = machine.receive(now, &from, envelope);
            self.execute(&to, actions);
        }
    }

    fn execute(&mut self, name: &str, actions: Vec<Action>) {
        for action in actions {
            match &action {
                Action::Send { to, envelope } => {
                    self.in_flight.push_back((name.to_owned(), to.to_string(), envelope.clone()))
                }
                Action::Stop { domain, key, reason: StopReason::Handover { .. } }
                    if !self.manual_stop.contains(name) =>
                {
                    let stopped = vec![self.stopped(name, *key)];
                    let now = self.now(name);
                    let follow_up_actions =
                        self.machines.get_mut(name).unwrap().stopped(now, domain, stopped);
                    self.log.push((name.to_owned(), action));
                    self.execute(name, follow_up_actions);
                    continue;
                }
                _ => {}
            }
            self.log.push((name.to_owned(), action));
        }
    }

    /// Returns the stop response of a driver that has scraped up to now.
    pub(super) fn stopped(&self, name: &str, key: u64) -> Stopped {
        let last_slot = Some(clock(key).slot_at(self.now(name).wall_ms));
        Stopped { key, last_slot, state: Some(Bytes::from_static(b"layout")) }
    }

    /// Gives a machine a view in which all of `names` are participants.
    pub(super) fn view(&mut self, name: &str, names: &[&str]) {
        let nodes: Vec<_> = names.iter().map(|name| (*name, NodeState::Participant)).collect();
        self.view_with_states(name, &nodes);
    }

    pub(super) fn view_with_states(&mut self, name: &str, nodes: &[(&str, NodeState)]) {
        self.input(name, |machine, now| machine.set_view(now, view(nodes)));
    }

    pub(super) fn keys(&mut self, name: &str, keys: impl IntoIterator<Item = u64>) {
        let specs: Vec<KeySpec> =
            keys.into_iter().map(|key| KeySpec { key, interval_ms: INTERVAL_MS }).collect();
        self.input(name, |machine, now| machine.set_keys(now, DOMAIN, &specs));
    }

    /// Advances time in the steps of a real driver.
    pub(super) fn advance(&mut self, ms: u64) {
        for _ in 0..ms / 100 {
            self.elapsed_ms += 100;
            for name in self.machines.keys().cloned().collect::<Vec<_>>() {
                self.input(&name, Ownership::tick);
            }
        }
    }

    /// Resumes delivery to a node, starting with the buffered messages.
    pub(super) fn unblock(&mut self, name: &str) {
        for (from, envelope) in self.blocked.remove(name).unwrap_or_default() {
            self.input(name, |machine, now| machine.receive(now, &from, envelope));
        }
    }

    /// The nodes that hold a key.
    pub(super) fn owners(&self, key: u64) -> Vec<String> {
        let held = |machine: &Ownership| {
            machine.owner_of(DOMAIN, key).is_some_and(|owner| owner.phase == Phase::Held)
        };
        self.machines.iter().filter(|(_, machine)| held(machine)).map(|(name, _)| name.clone()).collect()
    }

    pub(super) fn owner(&self, name: &str, key: u64) -> Owner {
        self.machines[name].owner_of(DOMAIN, key).unwrap()
    }

    /// The starts at a node so far.
    pub(super) fn starts(&self, name: &str) -> Vec<Start> {
        let node_actions = self.log.iter().filter(|(node, _)| node == name);
        node_actions
            .filter_map(
                |(_, action)| if let Action::Start(start) = action { Some(start.clone()) } else { None },
            )
            .collect()
    }

    /// The last start at a node.
    pub(super) fn last_start(&self, name: &str) -> Start {
        self.starts(name).pop().unwrap()
    }

    /// The reasons of the stops at a node so far.
    pub(super) fn stops(&self, name: &str) -> Vec<StopReason> {
        let node_actions = self.log.iter().filter(|(node, _)| node == name);
        node_actions
            .filter_map(
                |(_, action)| {
                    if let Action::Stop { reason, .. } = action { Some(reason.clone()) } else { None }
                },
            )
            .collect()
    }

    /// The messages that a node has sent so far.
    pub(super) fn sent(&self, name: &str) -> Vec<(Name, Message)> {
        let node_actions = self.log.iter().filter(|(node, _)| node == name);
        node_actions
            .filter_map(|(_, action)| {
                if let Action::Send { to, envelope } = action {
                    Some((to.clone(), envelope.message.clone()))
                } else {
                    None
                }
            })
            .collect()
    }

    /// Returns whether a node has emitted an action.
    pub(super) fn has_emitted(&self, name: &str, action: &Action) -> bool {
        self.log.iter().any(|(node, emitted)| node == name && emitted == action)
    }
}

/// A complete view.
pub(super) fn view(nodes: &[(&str, NodeState)]) -> View {
    let node =
        |(name, state): &(&str, NodeState)| Node { name: Name::from(*name), incarnation: 1, state: *state };
    View { nodes: nodes.iter().map(node).collect(), synced: true, ready: true, ..View::default() }
}

/// The slots of a key.
pub(super) fn clock(key: u64) -> SlotClock {
    SlotClock::new("test", ClaimKey(key), INTERVAL_MS)
}

/// The first keys that a ring of these nodes gives to one of them.
pub(super) fn keys_owned_by(owner: &str, names: &[&str], count: usize) -> Vec<u64> {
    let ring = crate::ring::Ring::new(names.iter().copied());
    (1..).filter(|key| ring.owner(*key) == Some(owner)).take(count).collect()
}

/// Returns a harness in which `b` is taking over `key` from `a`, whose driver has not completed the stop.
pub(super) fn releasing() -> (Harness, u64) {
    let mut harness = Harness::new(&["a", "b"]);
    let key = keys_owned_by("b", &["a", "b"], 1)[0];
    harness.keys("a", [key]);
    harness.keys("b", [key]);
    harness.view("a", &["a"]);
    harness.advance(10_000);
    harness.manual_stop.insert("a".into());
    harness.view("a", &["a", "b"]);
    harness.view("b", &["a", "b"]);
    assert_eq!(harness.owner("a", key).phase, Phase::Releasing);
    (harness, key)
}

/// Wraps a message for the test domain, from and to the first incarnation.
pub(super) fn envelope(message: Message) -> Envelope {
    Envelope { from_incarnation: 1, to_incarnation: 1, domain: Name::from(DOMAIN), message }
}
