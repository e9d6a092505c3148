//! Masks the secrets from environment variables while a plan is checked, because its errors can quote values.

use std::collections::HashMap;
use std::sync::Arc;

use syntax::{RegisteredSecrets, Scope, Value};

use super::PlannedNode;
use crate::graph::Graph;
use crate::secret_flow::{Definition, Provenance, SecretUses, Tracer, Upstream};

/// The secrets of the nodes that have been checked.
#[derive(Default)]
pub(super) struct VariableSecrets {
    registered: Vec<RegisteredSecrets>,
    relayed: HashMap<Arc<str>, Arc<Provenance>>,
}

impl VariableSecrets {
    /// Masks the secrets of a node. The nodes that are not added are unchanged in the `running` graph.
    pub fn add(&mut self, node: &PlannedNode, scope: &Scope, running: Option<&Graph>) {
        let upstream = PlannedUpstream { secrets: self, scope, running };
        let tracer = Tracer::new(&node.scope, &node.dependencies, &upstream);
        let SecretUses { known, relayed, .. } =
            SecretUses::of(&node.block, node.kind, Definition::Available, &tracer);

        if !known.is_empty() {
            self.registered.push(known.register());
        }
        if node.kind.is_relay() {
            self.relayed.insert(node.id.clone(), relayed);
        }
    }
}

struct PlannedUpstream<'a> {
    secrets: &'a VariableSecrets,
    scope: &'a Scope,
    running: Option<&'a Graph>,
}

impl Upstream for PlannedUpstream<'_> {
    fn relayed(&self, id: &str) -> Option<Arc<Provenance>> {
        let unchanged = || Some(self.running?.get(id)?.live.secrets().relayed());
        self.secrets.relayed.get(id).cloned().or_else(unchanged)
    }

    fn exports(&self, _name: &str) -> Option<&Value> {
        None
    }

    fn scope(&self) -> Scope {
        self.scope.clone()
    }
}
