//! The values known before any component runs: literals from the source, and typed placeholders for component
//! exports. They are passed through modules like the real values.

use std::collections::HashMap;
use std::sync::Arc;

use syntax::{Scope, Value};

use super::{Kind, PlannedNode, wrap_argument};

/// The values of the referenced nodes. Nodes that have not been checked yet are null.
pub(super) struct StaticValues {
    by_id: HashMap<Arc<str>, StaticValue>,
    /// The placeholder exports by component name.
    placeholders: HashMap<&'static str, Value>,
    /// Further names whose values are not known.
    unknown_names: Vec<Arc<str>>,
}

#[derive(Clone, Default)]
struct StaticValue {
    value: Value,
    /// Whether this is the real value rather than a placeholder.
    is_real: bool,
    /// Whether the running graph was checked with the same value.
    is_unchanged: bool,
}

/// Whether the environment variables that a node reads are set.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Variables {
    AllSet,
    SomeUnset,
}

impl StaticValues {
    pub fn for_nodes(nodes: &[PlannedNode], unknown_names: Vec<Arc<str>>) -> Self {
        let referenced = nodes.iter().flat_map(|node| &node.dependencies);
        Self {
            by_id: referenced.map(|dependency| (dependency.id.clone(), StaticValue::default())).collect(),
            placeholders: HashMap::new(),
            unknown_names,
        }
    }

    /// Whether all of a node's dependencies have the values that it was last checked with.
    pub fn are_unchanged_for(&self, node: &PlannedNode) -> bool {
        node.dependencies.iter().all(|dependency| {
            self.by_id.get(&dependency.id).is_some_and(|static_value| static_value.is_unchanged)
        })
    }

    /// Returns the scope for a node's expressions.
    pub fn scope(&self, node: &PlannedNode) -> Scope {
        let value_of = |id: &str| self.by_id.get(id).cloned().unwrap_or_default();
        let inputs: Vec<(&Arc<str>, StaticValue)> =
            node.dependencies.iter().map(|dependency| (&dependency.name, value_of(&dependency.id))).collect();
        let pending = inputs.iter().filter(|(_, input)| !input.is_real).map(|(name, _)| *name);
        let pending: Vec<Arc<str>> =
            pending.chain(&node.unresolved).chain(&self.unknown_names).cloned().collect();
        node.scope
            .scope_with(inputs.iter().map(|(name, input)| (&***name, input.value.clone())))
            .with_pending(pending)
    }

    /// Records the value that dependants see for a node. Values derived from unset variables are unknown.
    pub fn add(&mut self, node: &PlannedNode, variables: Variables) {
        if !self.by_id.contains_key(&node.id) {
            return;
        }
        let static_value = match node.kind {
            Kind::Component(registration) => {
                let example = self.placeholders.entry(registration.name);
                let value = example.or_insert_with(|| (registration.exports)().placeholder()).clone();
                StaticValue { value, is_real: false, is_unchanged: node.live.is_some() }
            }
            Kind::Argument | Kind::Export => {
                let value = node.block.body.attributes().next().filter(|_| variables == Variables::AllSet);
                let example = value.and_then(|value| syntax::example_value(&value.value, &self.scope(node)));
                let (value, is_real) = example.unwrap_or_default();
                let is_argument = matches!(node.kind, Kind::Argument);
                let value = if is_argument { wrap_argument(value) } else { value };
                StaticValue { value, is_real, is_unchanged: node.is_unchanged }
            }
            Kind::Setting(_) | Kind::Custom | Kind::Import(_) | Kind::Foreach => return,
        };
        self.by_id.insert(node.id.clone(), static_value);
    }
}
