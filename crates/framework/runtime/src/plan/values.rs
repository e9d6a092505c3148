//! The values known before any component runs: literals from the source, and typed placeholders for component
//! exports. They are passed through modules like the real values.

use std::collections::HashMap;
use std::sync::Arc;

use syntax::{Scope, Value};

use super::{Kind, PlannedNode, passed};

/// The values of the referenced nodes. Nodes that have not been checked yet are null.
pub(super) struct Values {
    known: HashMap<Arc<str>, Known>,
    /// The placeholder exports by component name.
    examples: HashMap<&'static str, Value>,
}

#[derive(Clone, Default)]
struct Known {
    value: Value,
    /// Whether this is the real value rather than a placeholder.
    is_sure: bool,
    /// Whether the running graph was checked with the same value.
    is_unchanged: bool,
}

impl Values {
    pub fn for_nodes(nodes: &[PlannedNode]) -> Self {
        let wanted = nodes.iter().flat_map(|node| &node.dependencies);
        Self { known: wanted.map(|to| (to.id.clone(), Known::default())).collect(), examples: HashMap::new() }
    }

    /// Whether all of a node's dependencies have the values that it was last checked with.
    pub fn are_unchanged_for(&self, node: &PlannedNode) -> bool {
        node.dependencies.iter().all(|to| self.known.get(&to.id).is_some_and(|known| known.is_unchanged))
    }

    /// Returns the scope for a node's expressions.
    pub fn scope(&self, node: &PlannedNode) -> Scope {
        let of = |id: &str| self.known.get(id).cloned().unwrap_or_default();
        let known: Vec<(&Arc<str>, Known)> =
            node.dependencies.iter().map(|to| (&to.name, of(&to.id))).collect();
        let awaited = known.iter().filter(|(_, known)| !known.is_sure).map(|(name, _)| *name);
        let awaited: Vec<Arc<str>> = awaited.chain(&node.broken).cloned().collect();
        node.scope
            .scope_with(known.iter().map(|(name, known)| (&***name, known.value.clone())))
            .awaiting(awaited)
    }

    /// Records the value that dependants see for a node. Values derived from unset variables are unknown.
    pub fn add(&mut self, node: &PlannedNode, is_set: bool) {
        if !self.known.contains_key(&node.id) {
            return;
        }
        let known = match node.kind {
            Kind::Component(registration) => {
                let example = self.examples.entry(registration.name);
                let value = example.or_insert_with(|| (registration.exports)().stand_in()).clone();
                Known { value, is_sure: false, is_unchanged: node.live.is_some() }
            }
            Kind::Argument | Kind::Export => {
                let value = node.block.body.attributes().next().filter(|_| is_set);
                let example = value.and_then(|value| syntax::example(&value.value, &self.scope(node)));
                let (value, is_sure) = example.unwrap_or_default();
                let is_argument = matches!(node.kind, Kind::Argument);
                let value = if is_argument { passed(value) } else { value };
                Known { value, is_sure, is_unchanged: node.is_unchanged }
            }
            Kind::Setting(_) | Kind::Custom | Kind::Import(_) | Kind::Foreach => return,
        };
        self.known.insert(node.id.clone(), known);
    }
}
