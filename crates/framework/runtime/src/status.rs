//! What the controller publishes about its loads.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::SystemTime;

use component::ErrorKind;

use crate::graph::Graph;
use crate::import::ImportContent;
use crate::setting::REMOTE;
use crate::source::{Source, sha256};

/// The status of the last load.
#[derive(Clone, Debug, Default)]
pub struct LoadStatus {
    /// The number of loads so far, including failed ones. A retry with the same result does not count.
    pub attempts: u64,
    /// When the last load ended.
    pub finished_at: Option<SystemTime>,
    /// The [hash](Source::hash) of the last attempted source, or `None` if it could not be read.
    pub attempted_hash: Option<String>,
    /// The hash of each imported file or directory at the last attempt.
    pub attempted_imports: BTreeMap<PathBuf, String>,
    /// The hash of the running source.
    pub running_hash: Option<String>,
    /// The hash of the running source and its modules. Without modules, it equals `running_hash`.
    pub full_hash: Option<String>,
    /// The error of the last load, if it failed.
    pub error: Option<String>,
    /// The kind of `error`.
    pub error_kind: ErrorKind,
    /// The last applied reload or change of a module.
    pub change: Option<Arc<Change>>,
    /// When the watcher loads the failed source again.
    pub(crate) retry_at: Option<tokio::time::Instant>,
}

/// The number of targets of each job, by component ID.
pub type TargetCounts = HashMap<String, usize>;

/// What a reload has done to the components, which are named by their global IDs.
#[derive(Debug)]
pub struct Change {
    /// When it was applied.
    pub at: SystemTime,
    /// The new components.
    pub added: BTreeSet<Arc<str>>,
    /// The components with new arguments.
    pub changed: BTreeSet<Arc<str>>,
    /// The components that no longer exist.
    pub removed: BTreeSet<Arc<str>>,
    /// The added and changed components, and those that take targets or other values from them.
    pub affected: BTreeSet<Arc<str>>,
    /// The result of the [counter](crate::Controller::count_targets_with) before the reload.
    pub targets_before: TargetCounts,
}

/// Returns the hash of a source and of the modules that `graph` runs. It omits `remotecfg`, whose server
/// assigns a configuration to each node, and the paths of the modules, which can be in a node's storage.
pub(crate) fn full_hash(source: &Source, graph: &Graph) -> String {
    let imports = graph.nodes().iter().filter(|node| !component::is_same_or_subcomponent(&node.id, REMOTE));
    let contents: HashMap<&str, &ImportContent> =
        imports.filter_map(|node| node.content.as_deref()).map(|content| (&*content.hash, content)).collect();

    let mut hashes = BTreeSet::new();
    for (hash, content) in contents {
        match content.files.len() {
            1 => drop(hashes.insert(hash.to_owned())),
            _ => hashes.extend(content.texts.iter().map(|(_, text)| sha256(text))),
        }
    }

    if hashes.is_empty() {
        return source.hash().to_owned();
    }
    sha256(source.hash().to_owned() + &String::from_iter(hashes))
}
