//! Simulated placement tables that eventually reach every node. Their content is random, so keys move
//! arbitrarily, including to nodes that are absent.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::cluster::{Cluster, NodeEvent};
use super::gossip::PROPAGATION_MS;
use super::node::{domain_of, name_of};
use crate::ownership::{Name, Ownership};
use crate::placement::{Assignment, Table};

impl Cluster {
    /// Writes a table that assigns half of the keys to random nodes of the run.
    pub(super) fn write_table(&mut self, seed: u64) {
        let mut rng = StdRng::seed_from_u64(seed);
        let nodes = u32::try_from(self.script.nodes).unwrap();
        let mut assignments: BTreeMap<Name, HashMap<u64, Assignment>> = BTreeMap::new();
        for plan in self.script.keys.iter().filter(|_| rng.random_bool(0.5)).collect::<Vec<_>>() {
            let assignment = Assignment {
                node: rng.random_range(0..nodes),
                backup: rng.random_range(0..nodes),
                weight: 1,
            };
            assignments.entry(domain_of(plan.domain)).or_default().insert(plan.key, assignment);
        }
        let names = (0..self.script.nodes).map(name_of).collect();
        self.table = Arc::new(Table::next_after(self.table.version(), "author", names, assignments));
        for node in self.nodes.keys().copied().collect::<Vec<_>>() {
            self.send_table(node);
        }
    }

    /// Delivers the newest table to a node within the propagation delay.
    pub(super) fn send_table(&mut self, node: usize) {
        let delay = self.rng.random_range(0..PROPAGATION_MS);
        self.schedule_after(delay, node, NodeEvent::Table);
    }

    pub(super) fn apply_table(&mut self, node: usize) {
        let table = self.table.clone();
        self.input(node, |machine: &mut Ownership, now| match machine.table().version() < table.version() {
            true => machine.set_table(now, table),
            false => Vec::new(),
        });
    }
}
