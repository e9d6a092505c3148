//! The running graph, which joins the nodes of a plan with their live state.
//!
//! A graph is immutable. A reload creates a new one, whose nodes inherit the live state of the nodes with the
//! same IDs. Each node's live state has its own lock, which is held only briefly.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::ops::Bound;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use component::ErasedArguments;
use syntax::{Sources, Value, ast};

use crate::import::ImportContent;
use crate::live::LiveState;
use crate::module::Module;
use crate::notices::{self, Notice};
use crate::plan::{Dependency, Kind, PlannedNode, Secrets};

/// A loaded configuration.
#[derive(Default)]
pub(crate) struct Graph {
    /// The source texts that the graph was loaded from.
    pub sources: Sources,
    /// The positions of secrets in the source texts.
    pub secrets: Secrets,
    /// The nodes in evaluation order.
    nodes: Vec<Arc<Node>>,
    index: Arc<BTreeMap<Arc<str>, usize>>,
    data_dirs: OnceLock<Arc<HashSet<PathBuf>>>,
    notices: OnceLock<Vec<Notice>>,
}

/// A block of the configuration and its live state. See [`PlannedNode`] for the other fields.
pub(crate) struct Node {
    /// Global ID.
    pub id: Arc<str>,
    pub kind: Kind,
    pub block: Arc<ast::Block>,
    /// The module that contains the block.
    pub module: Arc<Module>,
    /// The module in whose scope its expressions are evaluated.
    pub scope: Arc<Module>,
    /// The nodes that this one references.
    pub dependencies: Vec<Dependency>,
    /// The IDs of the nodes that reference this one.
    pub dependents: Vec<Arc<str>>,
    pub is_static: bool,
    pub content: Option<Arc<ImportContent>>,
    /// The reason why an import's newest content is not in use.
    pub rejection: Option<Arc<str>>,
    pub pending_import: Option<Arc<str>>,
    /// The names of the arguments and exports that are hidden as secrets.
    pub secrets: Option<Arc<HashSet<Arc<str>>>>,
    pub decoded: Option<Arc<dyn ErasedArguments>>,
    pub is_unchanged: bool,
    /// The state that survives reloads.
    pub live: Arc<LiveState>,
}

impl Node {
    /// Returns the node's ID within its module.
    pub fn local_id(&self) -> &str {
        self.module.local_id(&self.id)
    }

    /// Whether the node is a component whose work the nodes of a cluster can share.
    pub fn can_share(&self) -> bool {
        matches!(self.kind, Kind::Component(registration) if registration.replicas.can_share())
    }

    /// Whether the node exports definitions of custom components.
    pub fn provides_module_source(&self) -> bool {
        matches!(self.kind, Kind::Component(registration) if registration.provides_module_source())
    }
}

/// The reason why a dependency has no exports.
pub(crate) enum MissingExports {
    /// This component was never built.
    NotBuilt(Arc<str>),
    /// This component is running and will publish exports later.
    Pending(Arc<str>),
}

impl MissingExports {
    pub fn id(&self) -> &str {
        let (Self::NotBuilt(id) | Self::Pending(id)) = self;
        id
    }
}

impl Graph {
    /// Creates the graph for a plan that replaces `old`.
    pub fn from_plan(plan: Vec<PlannedNode>, sources: Sources, secrets: Secrets, old: &Self) -> Self {
        let mut dependents: HashMap<Arc<str>, Vec<Arc<str>>> = HashMap::new();
        for node in &plan {
            for dependency in &node.dependencies {
                dependents.entry(dependency.id.clone()).or_default().push(node.id.clone());
            }
        }
        let to_node = |node: PlannedNode| {
            Arc::new(Node {
                live: node.live.unwrap_or_default(),
                dependents: dependents.remove(&node.id).unwrap_or_default(),
                id: node.id,
                kind: node.kind,
                block: node.block,
                module: node.module,
                scope: node.scope,
                dependencies: node.dependencies,
                is_static: node.is_static,
                content: node.content,
                rejection: node.rejection,
                pending_import: node.pending_import,
                secrets: node.secrets,
                decoded: node.decoded,
                is_unchanged: node.is_unchanged,
            })
        };
        let nodes: Vec<Arc<Node>> = plan.into_iter().map(to_node).collect();
        let index = if nodes.iter().map(|node| &node.id).eq(old.nodes.iter().map(|node| &node.id)) {
            old.index.clone()
        } else {
            Arc::new(nodes.iter().enumerate().map(|(index, node)| (node.id.clone(), index)).collect())
        };
        Self { sources, secrets, nodes, index, data_dirs: OnceLock::new(), notices: OnceLock::new() }
    }

    /// Returns the settings that have no effect, in evaluation order.
    pub fn notices(&self) -> &[Notice] {
        self.notices.get_or_init(|| notices::collect(&self.nodes))
    }

    /// All nodes in evaluation order.
    pub fn nodes(&self) -> &[Arc<Node>] {
        &self.nodes
    }

    /// All components in evaluation order.
    pub fn components(&self) -> impl DoubleEndedIterator<Item = &Arc<Node>> {
        self.nodes.iter().filter(|node| matches!(node.kind, Kind::Component(_)))
    }

    /// Iterates over the nodes that appear in component lists, in evaluation order.
    pub fn listed(&self) -> impl DoubleEndedIterator<Item = &Arc<Node>> {
        self.nodes.iter().filter(|node| node.kind.is_listed())
    }

    /// Iterates over all nodes inside a custom component or `foreach`, at any depth.
    pub fn descendants(&self, id: &str) -> impl Iterator<Item = &Arc<Node>> {
        // `0` is the character after `/`, so this range covers all IDs with the prefix.
        let (begin, end): (Arc<str>, Arc<str>) = (format!("{id}/").into(), format!("{id}0").into());
        let mut positions: Vec<usize> = self.index.range(begin..end).map(|(_, position)| *position).collect();
        positions.sort_unstable();
        positions.into_iter().filter_map(|position| self.nodes.get(position))
    }

    /// The node with this ID.
    pub fn get(&self, id: &str) -> Option<&Arc<Node>> {
        self.nodes.get(self.position(id)?)
    }

    /// Returns a function that looks up nodes by ID, in constant time if they are requested in evaluation
    /// order.
    pub fn cursor<'a>(&'a self) -> impl FnMut(&str) -> Option<&'a Arc<Node>> {
        let mut next = 0;
        move |id| {
            let is_next = self.nodes.get(next).is_some_and(|node| *node.id == *id);
            let position = if is_next { next } else { self.position(id)? };
            next = position + 1;
            self.nodes.get(position)
        }
    }

    /// Returns the nodes whose live state is not carried over to the `new` graph.
    pub fn removed_by(&self, new: &Self) -> Vec<Arc<Node>> {
        let mut find = new.cursor();
        let mut is_carried_over =
            |old: &Node| find(&old.id).is_some_and(|new| Arc::ptr_eq(&new.live, &old.live));
        self.nodes.iter().filter(|node| !is_carried_over(node)).cloned().collect()
    }

    /// Returns the data directories of all components. The result is cached, so `storage` must not change.
    pub fn data_dirs(&self, storage: &Path) -> Arc<HashSet<PathBuf>> {
        let data_dirs = || self.components().map(|node| storage.join(&*node.id)).collect();
        self.data_dirs.get_or_init(|| Arc::new(data_dirs())).clone()
    }

    /// Returns whether the module with this ID, such as a `foreach` item, has any nodes.
    pub fn has_nodes_in(&self, module: &str) -> bool {
        let prefix = format!("{module}/");
        let mut following = self.index.range::<str, _>((Bound::Included(&*prefix), Bound::Unbounded));

        following.next().is_some_and(|(id, _)| id.starts_with(&prefix))
    }

    /// Returns a node's position in the evaluation order.
    pub fn position(&self, id: &str) -> Option<usize> {
        self.index.get(id).copied()
    }

    /// Like [`Self::exports_for`], but omits the dependencies that have no exports.
    pub fn available_exports_for<'a>(&self, node: &'a Node) -> Vec<(&'a str, Value)> {
        let exports =
            |dependency: &'a Dependency| Some((&*dependency.name, self.get(&dependency.id)?.live.exports()?));
        node.dependencies.iter().filter_map(exports).collect()
    }

    /// Returns the exports of a node's dependencies, under the names that the node uses for them.
    ///
    /// # Errors
    /// Returns the first dependency that has no exports.
    pub fn exports_for<'a>(&self, node: &'a Node) -> Result<Vec<(&'a str, Value)>, MissingExports> {
        let exports = |dependency: &'a Dependency| {
            let id = &dependency.id;
            let Some(target) = self.get(id) else { return Err(MissingExports::NotBuilt(id.clone())) };
            match target.live.exports() {
                Some(value) => Ok((&*dependency.name, value)),
                None => match target.live.pending_dependency(id) {
                    Some(pending_id) => Err(MissingExports::Pending(pending_id)),
                    None => Err(MissingExports::NotBuilt(id.clone())),
                },
            }
        };
        node.dependencies.iter().map(exports).collect()
    }
}
