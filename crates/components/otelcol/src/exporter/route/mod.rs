//! Routes telemetry to backends by consistent hashing, so that one backend receives all spans of a trace.

mod attributes;
mod key;
mod ring;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use arc_swap::ArcSwap;
use model::flow::{Capacity, Consume, Signal as _, Visitor};
use otlp::{Kind, Otlp, Telemetry};

pub(super) use key::digest;
pub use key::{Routing, RoutingKey};
use ring::Ring;

type BackendInput = Arc<dyn Consume<Otlp>>;

/// Returns the name of the endpoint that sends one signal to one backend.
pub fn endpoint_name(kind: Kind, address: &str) -> String {
    format!("{}-{address}", kind.name())
}

/// The hash ring of backends and the consumers that feed their queues.
#[derive(Default)]
pub struct Router(ArcSwap<State>);

#[derive(Default)]
struct State {
    routing: Option<Routing>,
    inputs: BTreeMap<(Arc<str>, Kind), BackendInput>,
    ring: Ring,
}

impl Router {
    /// Replaces the backends and their consumers, which are looked up by endpoint name. The swap is atomic
    /// because a partially filled ring would split traces across backends.
    pub fn set(&self, routing: Routing, addresses: &[String], inputs: &[(&str, BackendInput)]) {
        let inputs: BTreeMap<&str, &BackendInput> =
            inputs.iter().map(|(name, input)| (*name, input)).collect();
        let pairs = addresses.iter().flat_map(|address| Kind::ALL.map(|kind| (address.as_str(), kind)));
        let lookup = |(address, kind): (&str, Kind)| {
            Some(((Arc::from(address), kind), Arc::clone(inputs.get(&*endpoint_name(kind, address))?)))
        };
        let inputs: BTreeMap<(Arc<str>, Kind), BackendInput> = pairs.filter_map(lookup).collect();
        let ring =
            Ring::new(inputs.keys().filter(|(_, kind)| *kind == Kind::Traces).map(|(address, _)| address));
        self.0.store(Arc::new(State { routing: Some(routing), inputs, ring }));
    }

    /// Returns whether `address` is a current backend.
    pub fn contains(&self, address: &str) -> bool {
        self.0.load().inputs.keys().any(|(other, _)| **other == *address)
    }
}

/// Splits telemetry by backend.
fn split(telemetry: Telemetry, routing: &Routing, ring: &Ring) -> Vec<(Arc<str>, Telemetry)> {
    let level = routing.level(telemetry.kind());
    let mut owners: Vec<&Arc<str>> = Vec::new();
    let telemetry = telemetry.rewrite(level, &mut |entry| {
        owners.extend(ring.backend_for(&routing.key_for(entry)));
        true
    });
    let distinct_owners: BTreeSet<&Arc<str>> = owners.iter().copied().collect();
    if let (1, Some(only)) = (distinct_owners.len(), distinct_owners.first()) {
        return vec![((*only).clone(), telemetry)];
    }
    let share = |owner: &&Arc<str>| {
        let mut entry_owners = owners.iter();
        let share = telemetry.clone().rewrite(level, &mut |_| entry_owners.next() == Some(owner));
        ((*owner).clone(), share)
    };
    let shares = distinct_owners.iter().map(share).collect();
    Otlp::acknowledge(telemetry); // The shares now carry its parts.
    shares
}

impl Consume<Otlp> for Router {
    fn consume(&self, telemetry: Telemetry) {
        let (state, kind) = (self.0.load(), telemetry.kind());
        let Some(routing) = state.routing.as_ref().filter(|_| !state.ring.is_empty()) else {
            return Otlp::discard_as_lost(telemetry);
        };
        for (address, share) in split(telemetry, routing, &state.ring) {
            if let Some(input) = state.inputs.get(&(address, kind)) {
                input.consume(share);
            }
        }
    }

    fn walk(&self, kind: Kind, visitor: &mut dyn Visitor) {
        let state = self.0.load();
        if state.ring.is_empty() {
            visitor.gate(&Capacity::Blocked);
        }
        let inputs = state.inputs.iter().filter(|((_, other), _)| *other == kind);
        inputs.for_each(|(_, input)| input.walk(kind, visitor));
    }
}

#[cfg(test)]
mod tests;
