//! Routes telemetry to backends by consistent hashing, so that one backend receives all spans of a trace.

mod key;
mod ring;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use arc_swap::ArcSwap;
use model::flow::{Consume, NoQueue, QueueControl, Room, Signal as _};
use otlp::{Kind, Otlp, Telemetry};

pub use key::RoutingKey;
use ring::Ring;

type Way = Arc<dyn Consume<Otlp>>;

/// Returns the name of the endpoint that sends one signal to one backend.
pub fn endpoint_name(kind: Kind, address: &str) -> String {
    format!("{}-{address}", kind.name())
}

/// The hash ring of backends and the consumers that feed their queues.
#[derive(Default)]
pub struct Router(ArcSwap<State>);

#[derive(Default)]
struct State {
    key: Option<RoutingKey>,
    ways: BTreeMap<(Arc<str>, Kind), Way>,
    ring: Ring,
}

impl Router {
    /// Replaces the backends and their consumers, which are looked up by endpoint name. The swap is atomic
    /// because a partially filled ring would split traces across backends.
    pub fn set(&self, key: RoutingKey, addresses: &[String], ways: &[(&str, Way)]) {
        let ways: BTreeMap<&str, &Way> = ways.iter().map(|(name, way)| (*name, way)).collect();
        let pairs = addresses.iter().flat_map(|address| Kind::ALL.map(|kind| (address.as_str(), kind)));
        let found = |(address, kind): (&str, Kind)| {
            Some(((Arc::from(address), kind), Arc::clone(ways.get(&*endpoint_name(kind, address))?)))
        };
        let ways: BTreeMap<(Arc<str>, Kind), Way> = pairs.filter_map(found).collect();
        let ring =
            Ring::new(ways.keys().filter(|(_, kind)| *kind == Kind::Traces).map(|(address, _)| address));
        self.0.store(Arc::new(State { key: Some(key), ways, ring }));
    }

    /// Returns whether `address` is a current backend.
    pub fn has(&self, address: &str) -> bool {
        self.0.load().ways.keys().any(|(other, _)| **other == *address)
    }

    /// Returns whether there is at least one backend and every backend's queue has capacity.
    pub fn has_room_everywhere(&self, kind: Kind) -> bool {
        let mut has_room = true;
        self.queues(kind, &mut |queue| has_room &= queue.room() == Room::Free);
        has_room
    }
}

/// Splits telemetry by backend.
fn split(telemetry: Telemetry, key: RoutingKey, ring: &Ring) -> Vec<(Arc<str>, Telemetry)> {
    let level = key.level(telemetry.kind());
    let mut owners: Vec<&Arc<str>> = Vec::new();
    let telemetry = telemetry.rewrite(level, &mut |entry| {
        owners.extend(ring.of(&key.of(entry)));
        true
    });
    let all: BTreeSet<&Arc<str>> = owners.iter().copied().collect();
    if let (1, Some(only)) = (all.len(), all.first()) {
        return vec![((*only).clone(), telemetry)];
    }
    let share = |owner: &&Arc<str>| {
        let mut at = 0;
        let share = telemetry.clone().rewrite(level, &mut |_| {
            at += 1;
            owners.get(at - 1) == Some(owner)
        });
        ((*owner).clone(), share)
    };
    let shares = all.iter().map(share).collect();
    Otlp::settle(telemetry); // The shares now carry its parts.
    shares
}

impl Consume<Otlp> for Router {
    fn consume(&self, telemetry: Telemetry) {
        let (state, kind) = (self.0.load(), telemetry.kind());
        let Some(key) = state.key.filter(|_| !state.ring.is_empty()) else { return Otlp::lose(telemetry) };
        for (address, share) in split(telemetry, key, &state.ring) {
            if let Some(way) = state.ways.get(&(address, kind)) {
                way.consume(share);
            }
        }
    }

    fn queues(&self, kind: Kind, visit: &mut dyn FnMut(&dyn QueueControl)) {
        let state = self.0.load();
        if state.ring.is_empty() {
            visit(&NoQueue(Room::Blocked));
        }
        let ways = state.ways.iter().filter(|((_, other), _)| *other == kind);
        ways.for_each(|(_, way)| way.queues(kind, visit));
    }
}

#[cfg(test)]
mod tests;
