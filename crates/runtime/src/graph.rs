//! The graph that runs: a plan's nodes joined with what lives under them. A graph never changes; a reload
//! makes a new one, whose nodes carry over what lived under the same IDs. What lives changes under a lock of
//! its own, held for moments.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use component::ErasedArguments;
use syntax::{Sources, Value, ast};

use crate::import::Text;
use crate::live::Live;
use crate::module::Module;
use crate::plan::{Dependency, Kind, PlannedNode, Secrets};

/// A loaded configuration.
#[derive(Default)]
pub(crate) struct Graph {
    /// The texts that it was loaded from.
    pub sources: Sources,
    /// Where secrets are written in them.
    pub secrets: Secrets,
    /// In evaluation order.
    nodes: Vec<Arc<Node>>,
    index: Arc<BTreeMap<Arc<str>, usize>>,
    folders: OnceLock<Arc<HashSet<PathBuf>>>,
}

/// A block of the configuration and what lives under it. See [`PlannedNode`] for the rest.
pub(crate) struct Node {
    /// Global ID.
    pub id: Arc<str>,
    pub kind: Kind,
    pub block: Arc<ast::Block>,
    /// Where it stands.
    pub module: Arc<Module>,
    /// Whose names its expressions see.
    pub scope: Arc<Module>,
    /// What it refers to.
    pub dependencies: Vec<Dependency>,
    /// Who refers to it.
    pub dependants: Vec<Arc<str>>,
    pub is_fixed: bool,
    pub text: Option<Arc<Text>>,
    /// Why its newest text is not the one that is used.
    pub refused: Option<Arc<str>>,
    pub awaits: Option<Arc<str>>,
    /// Arguments and exports that are not shown.
    pub secrets: Option<Arc<HashSet<Arc<str>>>>,
    pub decoded: Option<Arc<dyn ErasedArguments>>,
    pub is_unchanged: bool,
    /// What outlasts a reload.
    pub live: Arc<Live>,
}

impl Node {
    /// Its ID within its module.
    pub fn local_id(&self) -> &str {
        self.module.local_id(&self.id)
    }

    /// Whether its exports are definitions for others.
    pub fn is_offering(&self) -> bool {
        matches!(self.kind, Kind::Component(registration) if registration.is_offering())
    }
}

/// Why something has no exports.
pub(crate) enum Missing {
    /// This component was never built.
    NotBuilt(Arc<str>),
    /// This component runs and will have some.
    Awaited(Arc<str>),
}

impl Graph {
    /// The graph of a plan that follows `old`.
    pub fn of(plan: Vec<PlannedNode>, sources: Sources, secrets: Secrets, old: &Self) -> Self {
        let mut dependants: HashMap<Arc<str>, Vec<Arc<str>>> = HashMap::new();
        for node in &plan {
            for dependency in &node.dependencies {
                dependants.entry(dependency.id.clone()).or_default().push(node.id.clone());
            }
        }
        let join = |node: PlannedNode| {
            Arc::new(Node {
                live: node.live.unwrap_or_default(),
                dependants: dependants.remove(&node.id).unwrap_or_default(),
                id: node.id,
                kind: node.kind,
                block: node.block,
                module: node.module,
                scope: node.scope,
                dependencies: node.dependencies,
                is_fixed: node.is_fixed,
                text: node.text,
                refused: node.refused,
                awaits: node.awaits,
                secrets: node.secrets,
                decoded: node.decoded,
                is_unchanged: node.is_unchanged,
            })
        };
        let nodes: Vec<Arc<Node>> = plan.into_iter().map(join).collect();
        let index = if nodes.iter().map(|node| &node.id).eq(old.nodes.iter().map(|node| &node.id)) {
            old.index.clone()
        } else {
            Arc::new(nodes.iter().enumerate().map(|(index, node)| (node.id.clone(), index)).collect())
        };
        Self { sources, secrets, nodes, index, folders: OnceLock::new() }
    }

    /// All nodes in evaluation order.
    pub fn nodes(&self) -> &[Arc<Node>] {
        &self.nodes
    }

    /// All components in evaluation order.
    pub fn components(&self) -> impl DoubleEndedIterator<Item = &Arc<Node>> {
        self.nodes.iter().filter(|node| matches!(node.kind, Kind::Component(_)))
    }

    /// All nodes that lists show, in evaluation order.
    pub fn shown(&self) -> impl DoubleEndedIterator<Item = &Arc<Node>> {
        self.nodes.iter().filter(|node| node.kind.is_shown())
    }

    /// All nodes inside of a custom component or `foreach`, however deep.
    pub fn inside(&self, id: &str) -> impl Iterator<Item = &Arc<Node>> {
        // What follows `/` in order is `0`.
        let (begin, end): (Arc<str>, Arc<str>) = (format!("{id}/").into(), format!("{id}0").into());
        let mut places: Vec<usize> = self.index.range(begin..end).map(|(_, place)| *place).collect();
        places.sort_unstable();
        places.into_iter().filter_map(|place| self.nodes.get(place))
    }

    /// The node with this ID.
    pub fn get(&self, id: &str) -> Option<&Arc<Node>> {
        self.nodes.get(self.position(id)?)
    }

    /// Finds nodes by their IDs, at once where they are asked for in the order in which they stand.
    pub fn walk<'a>(&'a self) -> impl FnMut(&str) -> Option<&'a Arc<Node>> {
        let mut next = 0;
        move |id| {
            let is_next = self.nodes.get(next).is_some_and(|node| *node.id == *id);
            let position = if is_next { next } else { self.position(id)? };
            next = position + 1;
            self.nodes.get(position)
        }
    }

    /// The nodes under which something lives that does not go on in the other graph.
    pub fn removed_by(&self, new: &Self) -> Vec<Arc<Node>> {
        let mut find = new.walk();
        let mut goes_on = |old: &Node| find(&old.id).is_some_and(|new| Arc::ptr_eq(&new.live, &old.live));
        self.nodes.iter().filter(|node| !goes_on(node)).cloned().collect()
    }

    /// The folders of all components, which lie below the same `storage` at every call.
    pub fn folders(&self, storage: &Path) -> Arc<HashSet<PathBuf>> {
        let folders = || self.components().map(|node| storage.join(&*node.id)).collect();
        self.folders.get_or_init(|| Arc::new(folders())).clone()
    }

    /// Where the node with this ID stands in the evaluation order.
    pub fn position(&self, id: &str) -> Option<usize> {
        self.index.get(id).copied()
    }

    /// The exports of everything that a node refers to, by the names that it has for them.
    ///
    /// # Errors
    /// The first that has none.
    pub fn exports_for<'a>(&self, node: &'a Node) -> Result<Vec<(&'a str, Value)>, Missing> {
        let exports = |dependency: &'a Dependency| {
            let id = &dependency.id;
            let Some(found) = self.get(id) else { return Err(Missing::NotBuilt(id.clone())) };
            match found.live.exports() {
                Some(value) => Ok((&*dependency.name, value)),
                None => Err(found
                    .live
                    .awaited(id)
                    .map_or_else(|| Missing::NotBuilt(id.clone()), Missing::Awaited)),
            }
        };
        node.dependencies.iter().map(exports).collect()
    }
}
