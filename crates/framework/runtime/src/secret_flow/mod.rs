//! Follows the values of secret arguments and URLs back to variables, files and remote sources, before each
//! evaluation of a node.
//!
//! The secrets are registered with [`syntax::KnownSecrets`], which masks them in messages and labels. The
//! exports that they come from are marked, which hides them in any encoding. [`crate::plan`] finds the literal
//! secrets in the source text.

mod provenance;
mod uses;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use parking_lot::Mutex;
use syntax::{RegisteredSecrets, Scope, Value};

pub(crate) use self::provenance::{Provenance, Tracer, Upstream};
pub(crate) use self::uses::{Definition, SecretUses};
use crate::graph::{Graph, Node};
use crate::plan::Kind;

/// How many sets of secrets stay masked for a component. It keeps using an older one if it rejects an update,
/// and while a replaced endpoint drains.
const MAX_GENERATIONS: usize = 8;

/// The secrets that a node uses and passes on.
#[derive(Default)]
pub(crate) struct SecretState(Mutex<State>);

#[derive(Default)]
struct State {
    /// The secrets of the last evaluations, oldest first.
    generations: VecDeque<Generation>,
    relayed: Option<Arc<Provenance>>,
    /// The marks by export, where `None` stands for all. An export is hidden while another node holds its mark.
    marks: BTreeMap<Option<String>, Arc<Mark>>,
}

struct Mark;

/// Keeps the secrets of one evaluation masked.
struct Generation {
    known: RegisteredSecrets,
    marks: Vec<Arc<Mark>>,
}

impl PartialEq for Generation {
    fn eq(&self, other: &Self) -> bool {
        self.known == other.known
            && self.marks.iter().map(Arc::as_ptr).eq(other.marks.iter().map(Arc::as_ptr))
    }
}

impl SecretState {
    /// Whether another node uses this export as a secret. `None` is the value of a module argument, a module
    /// export or a `foreach`.
    pub fn is_hidden(&self, export: Option<&str>) -> bool {
        let state = self.0.lock();
        let mut held = state.marks.iter().filter(|(_, mark)| Arc::strong_count(mark) > 1);
        held.any(|(name, _)| name.is_none() || name.as_deref() == export)
    }

    /// Returns the provenance of the value that the node passed on in its last evaluation.
    pub fn relayed(&self) -> Arc<Provenance> {
        self.0.lock().relayed.clone().unwrap_or_default()
    }

    fn mark(&self, export: Option<String>) -> Arc<Mark> {
        self.0.lock().marks.entry(export).or_insert_with(|| Arc::new(Mark)).clone()
    }
}

/// Masks the secrets that a node uses if its dependencies have `exports`, which may be incomplete.
pub(crate) fn mask(graph: &Graph, node: &Node, exports: &[(&str, Value)]) {
    let upstream = RunningUpstream { graph, node, exports };
    let tracer = Tracer::new(&node.scope, &node.dependencies, &upstream);
    let definition = if node.pending_import.is_some() { Definition::Pending } else { Definition::Available };
    let SecretUses { known, carriers, relayed } = SecretUses::of(&node.block, node.kind, definition, &tracer);

    let marks = carriers.into_iter();
    let marks = marks.filter_map(|carrier| Some(graph.get(&carrier.id)?.live.secrets().mark(carrier.export)));
    let marks: Vec<Arc<Mark>> = marks.collect();
    let has_secrets = !known.is_empty() || !marks.is_empty();
    let generation = has_secrets.then(|| Generation { known: known.register(), marks });

    let mut state = node.live.secrets().0.lock();
    let is_component = matches!(node.kind, Kind::Component(_));
    state.relayed = node.kind.is_relay().then_some(relayed);
    state.generations.retain(|older| is_component && Some(older) != generation.as_ref());
    state.generations.extend(generation);
    if state.generations.len() > MAX_GENERATIONS {
        state.generations.pop_front();
    }
}

struct RunningUpstream<'a> {
    graph: &'a Graph,
    node: &'a Node,
    exports: &'a [(&'a str, Value)],
}

impl Upstream for RunningUpstream<'_> {
    fn relayed(&self, id: &str) -> Option<Arc<Provenance>> {
        self.graph.get(id).filter(|node| node.kind.is_relay()).map(|node| node.live.secrets().relayed())
    }

    fn exports(&self, name: &str) -> Option<&Value> {
        self.exports.iter().find(|(dependency, _)| *dependency == name).map(|(_, exports)| exports)
    }

    fn scope(&self) -> Scope {
        self.node.scope.scope_with(self.exports.iter().cloned())
    }
}
