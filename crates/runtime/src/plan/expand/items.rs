//! The items of `foreach`. Most templates make the same nodes of every item: then the first is expanded, and
//! the others are copies of it under their own paths.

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

/// An item of which the others are copies.
struct Pattern {
    module: Arc<Module>,
    /// Where its nodes stand.
    nodes: Range<usize>,
    /// How many modules it has inside.
    modules: usize,
}

impl Expansion<'_> {
    /// A module for each item of a `foreach`.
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
            // Warnings are told by whoever evaluates.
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
            // Findings are counted for each item.
            if index == 0 && told == self.told.count() && !self.nodes.iter().skip(nodes).any(brings_nodes) {
                let (nodes, modules) = (nodes..self.nodes.len(), self.modules - modules);
                pattern = Some(Pattern { module, nodes, modules });
            }
        }
    }

    /// Adds the nodes of the pattern to another item.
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

/// Whether values decide which other nodes there are.
fn brings_nodes(node: &PlannedNode) -> bool {
    match node.kind {
        Kind::Import(_) | Kind::Foreach => true,
        Kind::Component(registration) => registration.is_offering(),
        Kind::Setting(_) | Kind::Argument | Kind::Export | Kind::Custom => false,
    }
}

/// What stands in one item for what is in another.
struct Moved<'a> {
    from: &'a Arc<Module>,
    to: &'a Arc<Module>,
    /// The modules inside, by the path of their originals.
    inner: HashMap<String, Arc<Module>>,
}

impl Moved<'_> {
    /// What is outside of the item stays.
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
