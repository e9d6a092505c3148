//! Expands `foreach` items. Most templates produce the same nodes for every item, so only the first item is
//! expanded and the others are copied from it with their own paths.

use std::collections::HashMap;
use std::ops::Range;
use std::sync::Arc;

use syntax::ast::Block;
use syntax::{Diagnostic, Warnings};

use super::{Expansion, ModuleBody};
use crate::foreach;
use crate::import::Import;
use crate::module::Module;
use crate::plan::blocks::BodyContext;
use crate::plan::definitions::Definitions;
use crate::plan::links::VisibleNames;
use crate::plan::{Kind, PlannedNode, isolation, secrets};

/// The item that the other items are copied from.
struct PrototypeItem {
    module: Arc<Module>,
    /// The index range of the item's nodes.
    nodes: Range<usize>,
    /// The number of modules inside the item.
    modules: usize,
}

impl Expansion<'_> {
    /// Creates a module for each item of a `foreach`.
    pub(super) fn expand_foreach(
        &mut self,
        block: Arc<Block>,
        visible_definitions: &Arc<Definitions>,
        names: &Arc<VisibleNames>,
    ) {
        let has_secrets = secrets::has_secret_items(&block, visible_definitions, &self.rules.catalog);
        let (block, template) = foreach::split(Arc::unwrap_or_clone(block));
        let Some(template) = template else {
            let message = "missing required block \"template\"";
            let error = Diagnostic::error(block.file(), block.header_span(), message);
            self.collector
                .add(&names.module, [error.with_help(Some("put the components in `template { … }`"))]);
            return;
        };
        let (id, block, warnings) = (block.id(), Arc::new(block), Warnings::new());
        let scope = names.static_scope(&block.body).map(|scope| scope.with_warnings(&warnings));
        let static_arguments = scope.and_then(|scope| foreach::decode(&block, &scope).ok());
        if let Some(node) = self.add_node(&id, Kind::Foreach, block.clone(), &names.module, names) {
            node.secrets = has_secrets.then(|| Arc::new(["collection".into()].into()));
            // If there were warnings, leave decoding to the evaluation, which reports them.
            node.decoded = static_arguments
                .clone()
                .filter(|_| node.dependencies.is_empty() && warnings.take().is_empty());
        }
        let is_static = static_arguments.is_some();
        let Some(arguments) =
            static_arguments.or_else(|| self.context.arguments(&names.module.global_id(&id)))
        else {
            if self.context.reports_effects {
                self.check_template_effects(&template, &names.module);
            }
            return;
        };
        let mut prototype = None;
        let limit = if self.context.isolation.is_some() { isolation::MAX_FOREACH_ITEMS } else { usize::MAX };
        for (index, (name, variable, value)) in
            foreach::items(&*arguments, has_secrets).into_iter().take(limit).enumerate()
        {
            let scope = names.module.scope().child().with(variable.clone(), value);
            let path = [&*id, "/", &*name].concat();
            let Some(mut module) = self.create_child_module(&path, &block, &template, scope, names) else {
                return;
            };
            module.exposes_metrics &= foreach::exposes_metrics(&*arguments);
            module.has_dynamic_values |= !is_static;
            let module = Arc::new(module);
            if let Some(prototype) = &prototype {
                self.copy_prototype(prototype, &module);
                continue;
            }
            let (nodes, modules, finding_count) = (self.nodes.len(), self.modules, self.collector.count());
            self.expand_module(ModuleBody {
                module: module.clone(),
                bodies: vec![template.body.clone()],
                body_context: BodyContext::Item,
                visible_definitions: Some(visible_definitions.clone()),
                arguments: vec![],
                item: Some((variable, names.clone())),
            });
            // Do not copy an item that has findings, because they are counted per item.
            if index == 0
                && finding_count == self.collector.count()
                && !self.nodes.iter().skip(nodes).any(creates_nodes)
            {
                let (nodes, modules) = (nodes..self.nodes.len(), self.modules - modules);
                prototype = Some(PrototypeItem { module, nodes, modules });
            }
        }
    }

    /// Reports the settings without effect in a template that cannot be expanded, because its items are known
    /// only at run time.
    fn check_template_effects(&mut self, template: &Block, module: &Module) {
        for block in template.body.blocks() {
            let name = block.full_name();
            let component = self.rules.catalog.get(&name).map(Kind::Component);
            if let Some(kind) = component.or_else(|| Import::by_name(&name).map(Kind::Import)) {
                self.collector.add(module, kind.check_effects(block));
            } else if ["declare", "foreach", "template"].contains(&name.as_str()) {
                self.check_template_effects(block, module);
            }
        }
    }

    /// Copies the prototype's nodes to another item.
    fn copy_prototype(&mut self, prototype: &PrototypeItem, item: &Arc<Module>) {
        self.modules += prototype.modules;
        let mut remapper = ItemRemapper { from: &prototype.module, to: item, inner: HashMap::new() };
        for position in prototype.nodes.clone() {
            let Some(mut node) = self.nodes.get(position).cloned() else { continue };
            node.id = remapper.id(&node.id);
            node.module = remapper.module(&node.module);
            node.scope = remapper.module(&node.scope);
            for dependency in &mut node.dependencies {
                dependency.id = remapper.id(&dependency.id);
            }
            if self.is_within_limit(&node.block, &node.module) {
                self.nodes.push(node);
            }
        }
    }
}

/// Whether the node's values determine which other nodes exist.
fn creates_nodes(node: &PlannedNode) -> bool {
    match node.kind {
        Kind::Import(_) | Kind::Foreach => true,
        Kind::Component(registration) => registration.provides_module_source(),
        Kind::Setting(_) | Kind::Argument | Kind::Export | Kind::Custom => false,
    }
}

/// Maps the IDs and modules of one item to those of another.
struct ItemRemapper<'a> {
    from: &'a Arc<Module>,
    to: &'a Arc<Module>,
    /// The copies of nested modules, keyed by the path of the original.
    inner: HashMap<String, Arc<Module>>,
}

impl ItemRemapper<'_> {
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
        if let Some(cached) = self.inner.get(module.id()) {
            return cached.clone();
        }
        let copy = Arc::new(module.with_parent(self.module(outer)));
        self.inner.insert(module.id().to_owned(), copy.clone());
        copy
    }
}
