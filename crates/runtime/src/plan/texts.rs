//! Which text each import has: the newest one, unless that can't be used.

use std::collections::HashMap;
use std::path::PathBuf;
use std::sync::Arc;

use component::{ErasedArguments, Registration};
use syntax::ast::Block;

use super::Rules;
use super::links::Names;
use crate::graph::{Graph, Node};
use crate::import::{self, Import, Text, Unreadable};

/// Which text an import is to have.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Choice {
    #[default]
    Newest,
    /// The one that runs.
    Running,
    /// None, as if it had not come yet: what a server sends must not stop the rest.
    Nothing,
}

/// What is known from the configuration that runs.
#[derive(Clone, Default)]
pub(crate) struct Known {
    /// None if there is none.
    pub graph: Option<Arc<Graph>>,
    /// Where components have their folders; none if that is not known.
    pub storage: Option<PathBuf>,
    /// For imports that don't have their newest text.
    pub choices: HashMap<Arc<str>, Choice>,
    /// Whether the configuration is only judged, so that this machine need not be the one that it is for.
    pub may_run_elsewhere: bool,
}

/// An import that was looked at.
#[derive(Clone, Debug)]
pub(crate) struct Looked {
    pub id: Arc<str>,
    /// Of its newest text; none if that can't be read.
    pub hash: Option<String>,
    /// Whether a component brings the text.
    pub is_offered: bool,
    /// Whether the text was brought with the arguments that the block has now. If not, another may follow.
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

    /// The text of an import; none if it is not there yet.
    ///
    /// # Errors
    /// It can't be read.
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

    /// What a component offers; before it does, what it has last offered with success.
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
        // Another server, or another identity there, may want something else to run.
        let is_own = is_current || registration.name != crate::setting::REMOTE;
        is_own.then(|| (import::brought(&offered), is_current))
    }
}
