//! Selects the content of each import: the newest, unless that is unusable.

use std::collections::HashMap;
use std::path::PathBuf;
use std::sync::Arc;

use component::{ErasedArguments, Registration};
use syntax::ast::Block;

use super::Rules;
use super::links::Names;
use crate::graph::{Graph, Node};
use crate::import::{self, Import, Text, Unreadable};

/// The content to use for an import.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Choice {
    #[default]
    Newest,
    /// The content that is currently running.
    Running,
    /// No content, as if it had not arrived yet. Bad content from a server must not stop other components.
    Nothing,
}

/// The information that planning takes from the running configuration.
#[derive(Clone, Default)]
pub(crate) struct Known {
    /// The running graph, if there is one.
    pub graph: Option<Arc<Graph>>,
    /// The parent of the components' data directories, if known.
    pub storage: Option<PathBuf>,
    /// The choices for imports that do not use their newest content.
    pub choices: HashMap<Arc<str>, Choice>,
    /// Whether the configuration is only being validated, possibly for another machine.
    pub may_run_elsewhere: bool,
}

/// An import that was resolved.
#[derive(Clone, Debug)]
pub(crate) struct Looked {
    pub id: Arc<str>,
    /// The hash of the newest content, or `None` if it cannot be read.
    pub hash: Option<String>,
    /// Whether a component provides the content.
    pub is_offered: bool,
    /// Whether the content was fetched with the block's current arguments. If not, newer content may follow.
    pub is_current: bool,
}

impl Known {
    fn node(&self, id: &str) -> Option<&Arc<Node>> {
        self.graph.as_ref()?.get(id)
    }

    /// The last good arguments of a node.
    pub fn arguments(&self, id: &str) -> Option<Arc<dyn ErasedArguments>> {
        self.node(id)?.live.arguments()
    }

    /// Returns the content of an import, or `None` if it is not available yet.
    ///
    /// # Errors
    /// Fails if the content cannot be read.
    pub(super) fn text(
        &self,
        id: &str,
        block: &Arc<Block>,
        names: &Names,
        rules: &Rules,
        looked: &mut Vec<Looked>,
    ) -> Option<Result<Arc<Text>, Unreadable>> {
        match self.choices.get(id).copied().unwrap_or_default() {
            Choice::Newest => {}
            Choice::Running => return self.node(id)?.text.clone().map(Ok),
            Choice::Nothing => return None,
        }
        let name = block.full_name();
        let (read, is_current, is_offered) = match Import::by_name(&name) {
            Some(import) => {
                let fixed = names.fixed(&block.body).and_then(|scope| import.decode(block, &scope).ok());
                let arguments = fixed.or_else(|| self.arguments(id))?;
                let elsewhere =
                    self.may_run_elsewhere.then(|| import::elsewhere(&*arguments, block)).flatten();
                (elsewhere.map_or_else(|| import::read(&*arguments, id, block), Err), true, false)
            }
            None => {
                let (read, is_current) = self.offered(id, block, names, rules, rules.catalog.get(&name)?)?;
                (read, is_current, true)
            }
        };
        let hash = read.as_ref().ok().map(|text| text.hash.clone());
        looked.push(Looked { id: id.into(), hash, is_offered, is_current });
        Some(read)
    }

    /// Returns the content that a component offers or, before its first offer, the last accepted content on
    /// disk.
    fn offered(
        &self,
        id: &str,
        block: &Arc<Block>,
        names: &Names,
        rules: &Rules,
        registration: &Registration,
    ) -> Option<(Result<Arc<Text>, Unreadable>, bool)> {
        let scope = names.fixed(&block.body);
        let arguments = scope.and_then(|scope| registration.decode(block, &scope, rules.stability).ok());
        let live = self.node(id).map(|node| &node.live);
        if let Some(offered) = live.and_then(|live| import::offered(&live.exports()?)) {
            let is_same = |new: &Arc<dyn ErasedArguments>| live?.arguments()?.equals(&**new).then_some(());
            let is_current = arguments.as_ref().is_none_or(|new| is_same(new).is_some());
            let is_settled = live.is_some_and(|live| !live.is_settling());
            return Some((import::brought(&offered), is_current && is_settled));
        }
        let (offered, key) = import::read_stored(&self.storage.as_ref()?.join(id))?;
        let is_current = arguments.is_none_or(|arguments| import::key(&*arguments) == key);
        // A different server or identity may serve a different configuration, so `remotecfg` ignores a stale
        // cache.
        let is_own = is_current || registration.name != crate::setting::REMOTE;
        is_own.then(|| (import::brought(&offered), is_current))
    }
}
