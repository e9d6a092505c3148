//! Expands the bodies of a configuration into nodes. Custom components and `foreach` items become modules,
//! whose blocks are ordinary nodes with longer IDs.

mod items;

use std::collections::HashMap;
use std::ops::Range;
use std::sync::Arc;

use syntax::ast::{Attribute, Block, Body, Expr, ExprKind, Ident, Literal, LiteralKind, Stmt};
use syntax::{Diagnostic, Diagnostics, Scope, Sources, Value, closest};

use super::blocks::{self, BodyContext};
use super::definitions::{Declare, Definitions, Import};
use super::findings::FindingCollector;
use super::imports::{PlanContext, ResolvedImports};
use super::links::{self, VisibleNames};
use super::unresolved::Searches;
use super::{Ids, Kind, PlanRules, PlannedNode};
use super::{isolation, secrets};
use crate::import::{self, ImportContent, ImportError};
use crate::module::{self, Module};
use crate::setting::REMOTE;

/// The maximum nesting depth of modules.
const MAX_DEPTH: usize = 32;
/// The maximum number of nodes in a configuration, and also of modules.
const MAX_NODES: usize = 100_000;

/// The expansion of a configuration.
pub(super) struct Expansion<'a> {
    rules: &'a PlanRules,
    context: &'a PlanContext,
    pub collector: FindingCollector,
    /// The nodes in source order.
    pub nodes: Vec<PlannedNode>,
    /// Imported texts.
    pub sources: Sources,
    /// The positions of secrets, by file.
    pub secrets: Secrets,
    /// The imports that were resolved.
    pub resolved_imports: ResolvedImports,
    /// Every custom component that was defined.
    pub declares: Vec<DefinedComponent>,
    /// The stack of imports that are being expanded, outermost first.
    importing: Vec<Arc<ImportContent>>,
    /// The number of modules created. Some modules have no nodes.
    modules: usize,
    /// The size of the text of all module instances.
    expanded_bytes: usize,
    /// Whether a limit was reached, which stops the expansion.
    limit_reached: bool,
}

/// The positions of secrets, by file.
pub(crate) type Secrets = HashMap<Arc<str>, Vec<Range<usize>>>;

/// A custom component, and the definitions that are visible to it.
pub(super) type DefinedComponent = (Arc<Declare>, Arc<Definitions>);

/// A module whose blocks are about to be expanded.
struct ModuleBody {
    module: Arc<Module>,
    bodies: Vec<Body>,
    body_context: BodyContext,
    /// The definitions that are visible to the module.
    visible_definitions: Option<Arc<Definitions>>,
    /// The module's arguments.
    arguments: Vec<PassedArgument>,
    /// For a `foreach` item: the variable, and the enclosing names.
    item: Option<(Arc<str>, Arc<VisibleNames>)>,
}

/// An argument that is passed to a module.
struct PassedArgument {
    name: Arc<str>,
    /// `argument "name" { value = … }`, or `None` if the value is unknown.
    block: Option<Arc<Block>>,
    /// The names in scope where the value was written, or `None` for a default.
    origin_names: Option<Arc<VisibleNames>>,
}

impl<'a> Expansion<'a> {
    pub fn new(rules: &'a PlanRules, context: &'a PlanContext) -> Self {
        Self {
            rules,
            context,
            collector: FindingCollector::default(),
            nodes: Vec::new(),
            sources: Sources::new(),
            secrets: Secrets::new(),
            resolved_imports: ResolvedImports::default(),
            declares: Vec::new(),
            importing: Vec::new(),
            modules: 0,
            expanded_bytes: 0,
            limit_reached: false,
        }
    }

    /// Expands the configuration itself.
    pub fn expand_root(&mut self, module: Arc<Module>, bodies: Vec<Body>) {
        let body_context = BodyContext::Root;
        self.expand_module(ModuleBody {
            module,
            bodies,
            body_context,
            visible_definitions: None,
            arguments: vec![],
            item: None,
        });
    }

    /// Expands each unused custom component as if it were used, to find its errors.
    pub fn expand_unused(&mut self, root: &Module) {
        let mut next = 0;
        while let Some((declare, visible_definitions)) = self.declares.get(next).cloned() {
            next += 1;
            if declare.is_used() {
                continue;
            }
            let unknown = |argument: &super::definitions::Argument| PassedArgument {
                name: argument.name.clone(),
                block: None,
                origin_names: None,
            };
            self.expand_module(ModuleBody {
                module: Arc::new(root.template(&declare.block, visible_definitions.scope.clone())),
                bodies: vec![declare.block.body.clone()],
                body_context: BodyContext::Custom,
                visible_definitions: Some(visible_definitions),
                arguments: declare.arguments.iter().map(unknown).collect(),
                item: None,
            });
        }
    }

    /// Expands a module and returns its definitions, for use by an importer.
    fn expand_module(&mut self, body: ModuleBody) -> Arc<Definitions> {
        let ModuleBody { module, bodies, body_context, visible_definitions, arguments, item } = body;
        let mut findings = Diagnostics::new();
        let blocks = blocks::collect(bodies, &mut findings);
        let (variable, outer) = item.unzip();
        let passed_arguments = HashMap::new();
        let mut names = VisibleNames {
            module: module.clone(),
            ids: Ids::new(),
            searches: Searches::default(),
            arguments: passed_arguments,
            variable,
            outer,
        };
        names.arguments =
            arguments.iter().map(|argument| (argument.name.clone(), argument.static_value(&names))).collect();
        let (definitions, texts) = self.definitions(&blocks, &names, visible_definitions, &mut findings);
        self.record_secrets(&blocks, &definitions);
        let classified = blocks::classify(blocks, body_context, &definitions, self.rules, &mut findings);
        self.collector.add(&module, findings);
        names.ids = classified.ids;
        let names = Arc::new(names);
        for PassedArgument { name, block, origin_names } in arguments {
            if let Some(block) = block {
                let id = format!("argument.{name}");
                self.add_node(&id, Kind::Argument, block, &module, origin_names.as_ref().unwrap_or(&names));
            }
        }
        for (id, kind, block) in classified.nodes {
            let text = if *id == *REMOTE {
                self.expand_remote_config(&block, &names)
            } else {
                texts.get(&id).cloned()
            };
            if let Some(node) = self.add_node(&id, kind, block, &module, &names) {
                node.content = text;
                if matches!(node.kind, Kind::Import(import::Import::String)) {
                    node.secrets = Some(Arc::new(["content".into()].into()));
                }
            }
        }
        for (block, import) in classified.awaiting_import {
            if let Some(node) = self.add_node(&block.id(), Kind::Custom, block, &module, &names) {
                node.pending_import = Some(import);
            }
        }
        for block in classified.unusable {
            // Follow the references only to report further errors.
            let mut diagnostics = Diagnostics::new();
            links::resolve_references(&block, &names, self.rules, &mut diagnostics);
            self.collector.add(&module, diagnostics);
        }
        for (block, declare, visible_definitions) in classified.custom_components {
            self.expand_custom_component(&block, &declare, visible_definitions, &names);
        }
        for block in classified.foreach_blocks {
            self.expand_foreach(block, &definitions, &names);
        }
        definitions
    }

    /// Records the positions of secrets in the source.
    fn record_secrets(&mut self, blocks: &[Arc<Block>], definitions: &Arc<Definitions>) {
        let (catalog, ranges) = (&self.rules.catalog, &mut self.secrets);
        secrets::for_each_secret(blocks.iter().map(|block| &**block), definitions, catalog, &mut |expr| {
            secrets::literal_ranges(expr, ranges.entry(expr.file.clone()).or_default());
        });
    }

    /// Whether another node or module is within the limit. Reports an error at the first block that exceeds
    /// it.
    fn is_within_limit(&mut self, block: &Block, module: &Module) -> bool {
        if !self.limit_reached && self.nodes.len().max(self.modules) >= MAX_NODES {
            self.limit_reached = true;
            let message =
                format!("the configuration has more than {MAX_NODES} blocks, including those in modules");
            self.collector.add(module, [Diagnostic::error(block.file(), block.header_span(), message)]);
        }
        !self.limit_reached
    }

    /// Whether a module inside `outer` is left unchecked to keep an editor responsive.
    fn exceeds_isolated_limits(&self, outer: &Module) -> bool {
        let is_too_large = self.nodes.len().max(self.modules) >= isolation::MAX_NODES
            || self.expanded_bytes >= isolation::MAX_EXPANDED_BYTES;
        self.context.isolation.is_some()
            && (is_too_large || outer.instantiations().count() >= isolation::MAX_DEPTH)
    }

    /// Adds a node to `module`, resolving its references in `names`.
    fn add_node(
        &mut self,
        id: &str,
        kind: Kind,
        block: Arc<Block>,
        module: &Arc<Module>,
        names: &VisibleNames,
    ) -> Option<&mut PlannedNode> {
        let mut diagnostics = Diagnostics::new();
        let links = links::resolve_references(&block, names, self.rules, &mut diagnostics);
        if self.context.reports_effects {
            diagnostics.extend(kind.check_effects(&block));
        }
        self.collector.add(&names.module, diagnostics);
        if !self.is_within_limit(&block, module) {
            return None;
        }
        self.nodes.push(PlannedNode {
            id: module.global_id(id).into(),
            is_static: matches!(kind, Kind::Import(_) | Kind::Foreach)
                && names.static_scope(&block.body).is_some(),
            kind,
            block,
            module: module.clone(),
            scope: names.module.clone(),
            dependencies: links.dependencies,
            unresolved: links.unresolved_names,
            content: None,
            rejection: None,
            secrets: None,
            pending_import: None,
            decoded: None,
            unset_variables: Diagnostics::new(),
            live: None,
            is_unchanged: false,
        });
        self.nodes.last_mut()
    }

    /// Returns the definitions in `blocks`, and the imported content by the local ID of each import.
    fn definitions(
        &mut self,
        blocks: &[Arc<Block>],
        names: &VisibleNames,
        outer: Option<Arc<Definitions>>,
        findings: &mut Diagnostics,
    ) -> (Arc<Definitions>, HashMap<Arc<str>, Arc<ImportContent>>) {
        let scope = outer.as_ref().map_or_else(|| names.module.scope().clone(), |outer| outer.scope.clone());
        let (mut declares, mut imports, mut texts) = (HashMap::new(), HashMap::new(), HashMap::new());
        for block in blocks {
            let (name, Some(label)) =
                (block.full_name(), block.label.as_ref().map(|label| label.name.clone()))
            else {
                continue;
            };
            if name == "declare" {
                let declare = Declare::parse(block.clone(), &scope, findings);
                declares.entry(label).or_insert_with(|| Arc::new(declare));
            } else if name.starts_with(crate::setting::IMPORT_PREFIX) {
                let text = self.load_import_content(block, names, findings);
                let definitions =
                    text.as_ref().and_then(|text| self.expand_import(text, block, names, &scope));
                texts.extend(text.map(|text| (block.id().into(), text)));
                let id = names.module.global_id(&block.id()).into();
                imports.insert(label, Import { id, definitions });
            }
        }
        let origin = names.module.origin.clone();
        let definitions = Arc::new(Definitions { outer, scope, origin, declares, imports });
        let own = definitions.declares.values().map(|declare| (declare.clone(), definitions.clone()));
        self.declares.extend(own);
        (definitions, texts)
    }

    /// Returns the content of an import, or `None` if it is unavailable or unusable.
    fn load_import_content(
        &mut self,
        block: &Arc<Block>,
        names: &VisibleNames,
        findings: &mut Diagnostics,
    ) -> Option<Arc<ImportContent>> {
        let id = names.module.global_id(&block.id());
        let ImportError { findings: diagnostics, texts } =
            match self.context.import_content(&id, block, names, self.rules, &mut self.resolved_imports)? {
                Ok(text) => return Some(text),
                Err(error) => error,
            };
        self.sources.extend(texts);
        findings.extend(diagnostics);
        None
    }

    /// Expands the configuration from `remotecfg`, which cannot reference the local configuration.
    fn expand_remote_config(
        &mut self,
        block: &Arc<Block>,
        names: &VisibleNames,
    ) -> Option<Arc<ImportContent>> {
        let mut diagnostics = Diagnostics::new();
        let text = self.load_import_content(block, names, &mut diagnostics);
        self.collector.add(&names.module, diagnostics);
        let text = text?;
        self.sources.extend(text.texts.clone());
        let scope = names.module.scope().clone();
        let mut module = self.create_child_module(REMOTE, block, block, scope, names)?;
        module.origin = Some(REMOTE.into());
        let module = Arc::new(module);
        let bodies = text.files.iter().map(|file| file.body.clone()).collect();
        let body_context = BodyContext::Remote;
        self.expand_module(ModuleBody {
            module,
            bodies,
            body_context,
            visible_definitions: None,
            arguments: vec![],
            item: None,
        });
        Some(text)
    }

    /// Expands imported content and returns its definitions.
    fn expand_import(
        &mut self,
        text: &Arc<ImportContent>,
        block: &Arc<Block>,
        names: &VisibleNames,
        scope: &Scope,
    ) -> Option<Arc<Definitions>> {
        self.sources.extend(text.texts.clone());
        if self.importing.iter().any(|outer| outer.hash == text.hash && outer.directory == text.directory) {
            let message = format!("{} creates an import cycle", block.id());
            let error = Diagnostic::error(block.file(), block.header_span(), message);
            self.collector
                .add(&names.module, [error.with_help(Some("move the shared definitions into a third file"))]);
            return None;
        }
        let scope = match &text.directory {
            Some(directory) => module::in_directory(&self.rules.stdlib, directory),
            None => scope.clone(),
        };
        let mut module = self.create_child_module(&block.id(), block, block, scope, names)?;
        let is_provided = import::Import::by_name(&block.full_name()).is_none();
        if is_provided {
            module.origin = Some(names.module.global_id(&block.id()).into());
        }
        let module = Arc::new(module);
        let bodies = text.files.iter().map(|file| file.body.clone()).collect();
        let body_context = BodyContext::Import;
        self.importing.push(text.clone());
        let definitions = self.expand_module(ModuleBody {
            module,
            bodies,
            body_context,
            visible_definitions: None,
            arguments: vec![],
            item: None,
        });
        self.importing.pop();
        Some(definitions)
    }

    /// Creates a child module, unless it is nested too deeply or contains itself.
    fn create_child_module(
        &mut self,
        local_path: &str,
        block: &Arc<Block>,
        template: &Arc<Block>,
        scope: Scope,
        names: &VisibleNames,
    ) -> Option<Module> {
        let outer = &names.module;
        if !self.is_within_limit(block, outer) || self.exceeds_isolated_limits(outer) {
            return None;
        }
        self.modules += 1;
        self.expanded_bytes += template.span().range().len();
        let message = if outer.instantiations().any(|(_, body)| Arc::ptr_eq(body, template)) {
            format!("{} contains itself", template.id())
        } else if outer.instantiations().count() >= MAX_DEPTH {
            format!("modules are nested more than {MAX_DEPTH} levels deep")
        } else {
            return Some(outer.child(local_path, block, template, scope));
        };
        self.collector.add(outer, [Diagnostic::error(block.file(), block.header_span(), message)]);
        None
    }

    /// Expands a custom component's arguments and body.
    fn expand_custom_component(
        &mut self,
        block: &Arc<Block>,
        declare: &Declare,
        visible_definitions: Arc<Definitions>,
        names: &Arc<VisibleNames>,
    ) {
        let secrets = declare.secrets(&visible_definitions, &self.rules.catalog);
        if let Some(node) = self.add_node(&block.id(), Kind::Custom, block.clone(), &names.module, names) {
            node.secrets = Some(secrets);
        }
        let scope = visible_definitions.scope.clone();
        let Some(mut module) = self.create_child_module(&block.id(), block, &declare.block, scope, names)
        else {
            return;
        };
        let mut diagnostics = Diagnostics::new();
        let arguments = passed_arguments(block, declare, names, &mut diagnostics);
        self.collector.add(&names.module, diagnostics);
        module.origin = visible_definitions.origin.clone().or(module.origin);
        let (module, bodies) = (Arc::new(module), vec![declare.block.body.clone()]);
        self.expand_module(ModuleBody {
            module,
            bodies,
            body_context: BodyContext::Custom,
            visible_definitions: Some(visible_definitions),
            arguments,
            item: None,
        });
    }
}

impl PassedArgument {
    /// Returns the value if it does not depend on any component.
    fn static_value(&self, inner: &VisibleNames) -> Option<Value> {
        let block = self.block.as_ref()?;
        let names = self.origin_names.as_deref().unwrap_or(inner);
        let scope = names.static_scope(&block.body)?;
        syntax::eval(&block.body.attributes().next()?.value, &scope).ok()
    }
}

/// Returns the arguments that a block passes to its custom component, including defaults.
fn passed_arguments(
    block: &Block,
    declare: &Declare,
    names: &Arc<VisibleNames>,
    findings: &mut Diagnostics,
) -> Vec<PassedArgument> {
    let declared = || declare.arguments.iter().map(|argument| &*argument.name);
    let is_unknown = |name: &Ident| declared().all(|declared| declared != &*name.name);
    let mut misspelled = Vec::new();
    for Ident { name, span } in
        block.body.attributes().map(|attribute| &attribute.name).filter(|name| is_unknown(name))
    {
        let message = format!("Provided argument {name:?} is not defined in the module");
        let intended = closest(name, declared());
        misspelled.extend(intended);

        let error = Diagnostic::error(block.file(), *span, message).with_replacement(*span, intended);
        findings.push(error.or_help(|| format!("remove it, or add `argument {name:?} {{ }}` to the module")));
    }
    let mut passed_arguments = Vec::new();
    for argument in &declare.arguments {
        let passed = block.body.attributes().find(|attribute| attribute.name.name == argument.name);
        let (value, origin_names) = match passed {
            Some(attribute) => (Some(attribute.value.clone()), Some(names.clone())),
            None if argument.is_optional => (argument.default.clone(), None),
            None if misspelled.contains(&&*argument.name) => continue,
            None => {
                let message = format!("missing required argument {:?} to module", argument.name);
                let help =
                    argument.default.as_ref().map(|_| "its default applies only with `optional = true`");
                let error = Diagnostic::error(block.file(), block.header_span(), message);
                findings.push(error.with_help(help).or_help(|| format!("add `{} = …`", argument.name)));
                continue;
            }
        };
        let block = Some(Arc::new(argument_block(block, &argument.name, value)));
        passed_arguments.push(PassedArgument { name: argument.name.clone(), block, origin_names });
    }
    passed_arguments
}

/// Synthesizes the block `argument "name" { value = … }`.
fn argument_block(block: &Block, name: &Arc<str>, value: Option<Expr>) -> Block {
    let null = || Expr {
        file: block.file().clone(),
        span: block.header_span(),
        kind: ExprKind::Literal(Literal { kind: LiteralKind::Null, text: "null".into() }),
    };
    let value = value.unwrap_or_else(null);
    let (file, span) = (value.file.clone(), value.span);
    let ident = |name: &str| Ident { name: name.into(), span };
    let statements = vec![Stmt::Attribute(Attribute { file: file.clone(), name: ident("value"), value })];
    let label = Some(Ident { name: name.clone(), span });
    Block { name: vec![ident("argument")], label, body: Body { file, statements, span } }
}
