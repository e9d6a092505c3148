//! What is known of values before anything runs: those that stand in the text, and examples in place of what
//! components will export, which tell types. They go through modules as the values will.

use std::collections::HashMap;
use std::sync::Arc;

use syntax::{Scope, Value};

use super::{Kind, PlannedNode, passed};

/// What the nodes stand for that others refer to; null for those that were not looked at so far.
pub(super) struct Values {
    known: HashMap<Arc<str>, Known>,
    /// The exports of components, by their name.
    examples: HashMap<&'static str, Value>,
}

#[derive(Clone, Default)]
struct Known {
    value: Value,
    /// It is the value, and not only an example.
    is_sure: bool,
    /// It is what the graph that runs was checked with.
    is_unchanged: bool,
}

impl Values {
    pub fn for_nodes(nodes: &[PlannedNode]) -> Self {
        let wanted = nodes.iter().flat_map(|node| &node.dependencies);
        Self { known: wanted.map(|to| (to.id.clone(), Known::default())).collect(), examples: HashMap::new() }
    }

    /// Whether all that a node refers to is what it was last checked with.
    pub fn are_unchanged_for(&self, node: &PlannedNode) -> bool {
        node.dependencies.iter().all(|to| self.known.get(&to.id).is_some_and(|known| known.is_unchanged))
    }

    /// What the expressions of a node see.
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

    /// Notes what others see of a node. What comes of variables that are not set is not known.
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
