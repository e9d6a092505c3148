//! The keys of this node. `placement` decides where they should be, `leases` which are held here (using
//! `sharding::ownership`), and `target_sets` detects nodes that have discovered different keys.

mod handover_log;
mod lease_set;
mod leases;
mod next_owner;
mod placement;
mod target_sets;

pub use handover_log::{MoveDirection as MovedWay, MoveEntry, MoveLog};
use leases::KeyLeases;
pub use next_owner::NextOwner;
use placement::PlacementCoordinator;
use target_sets::TargetSets;

use super::{context::Context, input::KeysInput};
use crate::{claims::NodeSender, clock::Clock};

/// The parts that deal with keys.
pub(super) struct Keys {
    leases: KeyLeases,
    placement: PlacementCoordinator,
    target_sets: TargetSets,
}

impl Keys {
    /// Creates the parts. `clock` and `node` are passed to components with their leases and handovers.
    pub(super) fn new(cx: &Context, clock: Clock, node: NodeSender) -> Self {
        Self {
            leases: KeyLeases::new(cx, clock, node),
            placement: PlacementCoordinator::new(cx),
            target_sets: TargetSets::default(),
        }
    }

    /// Returns the leases, for events that concern no other part.
    pub(super) fn leases(&mut self) -> &mut KeyLeases {
        &mut self.leases
    }

    pub(super) fn receive(&mut self, cx: &mut Context, input: KeysInput) {
        // The requester may have dropped its receiver.
        match input {
            KeysInput::Claims(request) => self.leases.request(cx, request),
            KeysInput::Placement(result) => {
                if let Some(table) = self.placement.receive(cx, result, &self.leases) {
                    self.leases.apply_table(cx, table);
                }
            }
            KeysInput::Owners(reply) => drop(reply.send(self.leases.machine().owners().collect())),
            KeysInput::LocalOwners(reply) => {
                let owners = self.leases.machine().local_owners();
                drop(reply.send(owners.map(|owner| self.leases.by_source(owner)).collect()))
            }
            KeysInput::LocalKeys { domain, reply } => {
                drop(reply.send(self.leases.machine().local_keys(&domain)))
            }
            KeysInput::NextOwners(reply) => {
                let owners = self.leases.machine().owners();
                drop(reply.send(next_owner::next_owners(owners.map(|owner| self.leases.by_source(owner)))))
            }
            KeysInput::OwnersOf { keys, reply } => {
                let owners = keys.iter().map(|(domain, key)| self.leases.machine().find_owner(domain, *key));
                drop(reply.send(owners.collect()));
            }
            KeysInput::Table(reply) => drop(reply.send(self.leases.machine().table().clone())),
            KeysInput::Snapshot(reply) => drop(reply.send(self.leases.snapshot(cx))),
            KeysInput::Candidates { domain, key, reply } => {
                drop(reply.send(self.leases.machine().candidates(&domain, key)))
            }
        }
    }

    pub(super) fn poll(&mut self, cx: &mut Context) {
        self.leases.flush(cx);
        self.target_sets.publish(cx, self.leases.machine(), || self.leases.internal_keys());
    }

    pub(super) fn tick(&mut self, cx: &mut Context) {
        self.leases.tick(cx);
        self.placement.tick(cx, &self.leases);
    }

    pub(super) fn each_second(&mut self, cx: &Context) {
        self.target_sets.compare(cx, self.leases.machine());
        self.leases.report_metrics(&cx.metrics);
        self.leases.log_handovers();
    }

    pub(super) fn held(&self) -> usize {
        self.leases.held()
    }

    pub(super) fn held_targets(&self) -> usize {
        self.leases.held_targets()
    }

    /// Whether a node's keys have differed from this one's for too long.
    pub(super) fn keys_differ(&self, name: &str) -> bool {
        self.target_sets.differs(name)
    }
}
