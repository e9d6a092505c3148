//! Expands `foreach` items. Most templates produce the same nodes for every item, so only the first item is
//! expanded and the others are copied from it with their own paths.

use std::collections::HashMap;
use std::ops::Range;
use std::sync::Arc;

use syntax::ast::Block;
use syntax::{Diagnostic, Warnings};

use super::{Expansion, Inside};
use crate::foreach;
use crate::module::Module;
use crate::plan::blocks::Place;
use crate::plan::definitions::Definitions;
use crate::plan::links::Names;
use crate::plan::{Kind, PlannedNode, secrets};

/// The item that the other items are copied from.
struct Pattern {
    module: Arc<Module>,
    /// The index range of the item's nodes.
    nodes: Range<usize>,
    /// The number of modules inside the item.
    modules: usize,
}

impl Expansion<'_> {
    /// Creates a module for each item of a `foreach`.
    pub(super) fn items(&mut self, block: Arc<Block>, home: &Arc<Definitions>, names: &Arc<Names>) {
        let has_secrets = secrets::has_secret_items(&block, home, &self.rules.catalog);
        let (block, template) = foreach::split(Arc::unwrap_or_clone(block));
        let Some(template) = template else {
            let message = "missing required block \"template\"";
            self.told.add(&names.module, [Diagnostic::error(block.file(), block.header_span(), message)]);
            return;
        };
        let (id, block, warnings) = (block.id(), Arc::new(block), Warnings::new());
        let scope = names.fixed(&block.body).map(|scope| scope.collecting(&warnings));
        let fixed = scope.and_then(|scope| foreach::decode(&block, &scope).ok());
        if let Some(node) = self.node(&id, Kind::Foreach, block.clone(), &names.module, names) {
            node.secrets = has_secrets.then(|| Arc::new(["collection".into()].into()));
            // If there were warnings, leave decoding to the evaluation, which reports them.
            node.decoded =
                fixed.clone().filter(|_| node.dependencies.is_empty() && warnings.take().is_empty());
        }
        let is_fixed = fixed.is_some();
        let Some(arguments) = fixed.or_else(|| self.known.arguments(&names.module.global_id(&id))) else {
            return;
        };
        let mut pattern = None;
        for (index, (name, variable, value)) in foreach::items(&*arguments).into_iter().enumerate() {
            let scope = names.module.scope().child().with(variable.clone(), value);
            let path = [&*id, "/", &*name].concat();
            let Some(mut module) = self.module(&path, &block, &template, scope, names) else { return };
            module.is_measured &= foreach::is_measured(&*arguments);
            module.is_data |= !is_fixed;
            let module = Arc::new(module);
            if let Some(pattern) = &pattern {
                self.copy(pattern, &module);
                continue;
            }
            let (nodes, modules, told) = (self.nodes.len(), self.modules, self.told.count());
            self.inside(Inside {
                module: module.clone(),
                bodies: vec![template.body.clone()],
                place: Place::Item,
                home: Some(home.clone()),
                arguments: vec![],
                item: Some((variable, names.clone())),
            });
            // Do not copy an item that has findings, because they are counted per item.
            if index == 0 && told == self.told.count() && !self.nodes.iter().skip(nodes).any(brings_nodes) {
                let (nodes, modules) = (nodes..self.nodes.len(), self.modules - modules);
                pattern = Some(Pattern { module, nodes, modules });
            }
        }
    }

    /// Copies the pattern's nodes to another item.
    fn copy(&mut self, pattern: &Pattern, item: &Arc<Module>) {
        self.modules += pattern.modules;
        let mut moved = Moved { from: &pattern.module, to: item, inner: HashMap::new() };
        for place in pattern.nodes.clone() {
            let Some(mut node) = self.nodes.get(place).cloned() else { continue };
            node.id = moved.id(&node.id);
            node.module = moved.module(&node.module);
            node.scope = moved.module(&node.scope);
            for dependency in &mut node.dependencies {
                dependency.id = moved.id(&dependency.id);
            }
            if self.has_room(&node.block, &node.module) {
                self.nodes.push(node);
            }
        }
    }
}

/// Whether the node's values determine which other nodes exist.
fn brings_nodes(node: &PlannedNode) -> bool {
    match node.kind {
        Kind::Import(_) | Kind::Foreach => true,
        Kind::Component(registration) => registration.is_offering(),
        Kind::Setting(_) | Kind::Argument | Kind::Export | Kind::Custom => false,
    }
}

/// Maps the IDs and modules of one item to those of another.
struct Moved<'a> {
    from: &'a Arc<Module>,
    to: &'a Arc<Module>,
    /// The copies of nested modules, keyed by the path of the original.
    inner: HashMap<String, Arc<Module>>,
}

impl Moved<'_> {
    /// Maps an ID. IDs outside the item are unchanged.
    fn id(&self, id: &Arc<str>) -> Arc<str> {
        match id.strip_prefix(self.from.id()).filter(|rest| rest.starts_with('/')) {
            Some(rest) => [self.to.id(), rest].concat().into(),
            None => id.clone(),
        }
    }

    fn module(&mut self, module: &Arc<Module>) -> Arc<Module> {
        let Some(outer) = module.outer().filter(|_| !Arc::ptr_eq(module, self.from)) else {
            return self.to.clone();
        };
        if let Some(known) = self.inner.get(module.id()) {
            return known.clone();
        }
        let copy = Arc::new(module.under(self.module(outer)));
        self.inner.insert(module.id().to_owned(), copy.clone());
        copy
    }
}
