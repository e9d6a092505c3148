//! Expands the bodies of a configuration into nodes. Custom components and `foreach` items become modules,
//! whose blocks are ordinary nodes with longer IDs.

mod items;

use std::collections::HashMap;
use std::ops::Range;
use std::sync::Arc;

use syntax::ast::{Attribute, Block, Body, Expr, ExprKind, Ident, Literal, LiteralKind, Stmt};
use syntax::{Diagnostic, Diagnostics, Scope, Sources, Value, nearest};

use super::blocks::{self, Place};
use super::definitions::{Declare, Definitions, Import};
use super::links::{self, Names};
use super::secrets;
use super::texts::{Known, Looked};
use super::told::Told;
use super::{Ids, Kind, PlannedNode, Rules};
use crate::import::{self, Text, Unreadable};
use crate::module::{self, Module};
use crate::setting::REMOTE;

/// The maximum nesting depth of modules.
const MAX_DEPTH: usize = 32;
/// The maximum number of nodes in a configuration, and also of modules.
const MAX_NODES: usize = 100_000;

/// The expansion of a configuration.
pub(super) struct Expansion<'a> {
    rules: &'a Rules,
    known: &'a Known,
    pub told: Told,
    /// The nodes in source order.
    pub nodes: Vec<PlannedNode>,
    /// Imported texts.
    pub sources: Sources,
    /// The positions of secrets, by file.
    pub secrets: Secrets,
    /// The imports that were resolved.
    pub looked: Vec<Looked>,
    /// Every custom component that was defined.
    pub declares: Vec<Defined>,
    /// The stack of imports that are being expanded, outermost first.
    importing: Vec<Arc<Text>>,
    /// The number of modules created. Some modules have no nodes.
    modules: usize,
    /// Whether a limit was reached, which stops the expansion.
    is_full: bool,
}

/// The positions of secrets, by file.
pub(crate) type Secrets = HashMap<Arc<str>, Vec<Range<usize>>>;

/// A custom component, and the definitions that are visible to it.
pub(super) type Defined = (Arc<Declare>, Arc<Definitions>);

/// A module whose blocks are about to be expanded.
struct Inside {
    module: Arc<Module>,
    bodies: Vec<Body>,
    place: Place,
    /// The definitions that are visible to the module.
    home: Option<Arc<Definitions>>,
    /// The module's arguments.
    arguments: Vec<Given>,
    /// For a `foreach` item: the variable, and the enclosing names.
    item: Option<(Arc<str>, Arc<Names>)>,
}

/// An argument that is passed to a module.
struct Given {
    name: Arc<str>,
    /// `argument "name" { value = … }`, or `None` if the value is unknown.
    block: Option<Arc<Block>>,
    /// The names in scope where the value was written, or `None` for a default.
    from: Option<Arc<Names>>,
}

impl<'a> Expansion<'a> {
    pub fn new(rules: &'a Rules, known: &'a Known) -> Self {
        Self {
            rules,
            known,
            told: Told::default(),
            nodes: Vec::new(),
            sources: Sources::new(),
            secrets: Secrets::new(),
            looked: Vec::new(),
            declares: Vec::new(),
            importing: Vec::new(),
            modules: 0,
            is_full: false,
        }
    }

    /// Expands the configuration itself.
    pub fn root(&mut self, module: Arc<Module>, bodies: Vec<Body>) {
        let place = Place::Root;
        self.inside(Inside { module, bodies, place, home: None, arguments: vec![], item: None });
    }

    /// Expands each unused custom component as if it were used, to find its errors.
    pub fn unused(&mut self, root: &Module) {
        let mut next = 0;
        while let Some((declare, home)) = self.declares.get(next).cloned() {
            next += 1;
            if declare.is_used() {
                continue;
            }
            let unknown = |argument: &super::definitions::Argument| Given {
                name: argument.name.clone(),
                block: None,
                from: None,
            };
            self.inside(Inside {
                module: Arc::new(root.template(&declare.block, home.scope.clone())),
                bodies: vec![declare.block.body.clone()],
                place: Place::Custom,
                home: Some(home),
                arguments: declare.arguments.iter().map(unknown).collect(),
                item: None,
            });
        }
    }

    /// Expands a module and returns its definitions, for use by an importer.
    fn inside(&mut self, inside: Inside) -> Arc<Definitions> {
        let Inside { module, bodies, place, home, arguments, item } = inside;
        let mut findings = Diagnostics::new();
        let blocks = blocks::of(bodies, &mut findings);
        let (variable, outer) = item.unzip();
        let given = HashMap::new();
        let mut names = Names { module: module.clone(), ids: Ids::new(), arguments: given, variable, outer };
        names.arguments = arguments.iter().map(|given| (given.name.clone(), given.fixed(&names))).collect();
        let (definitions, texts) = self.definitions(&blocks, &names, home, &mut findings);
        self.note_secrets(&blocks, &definitions);
        let sorted = blocks::sort(blocks, place, &definitions, self.rules, &mut findings);
        self.told.add(&module, findings);
        names.ids = sorted.ids;
        let names = Arc::new(names);
        for Given { name, block, from } in arguments {
            if let Some(block) = block {
                let id = format!("argument.{name}");
                self.node(&id, Kind::Argument, block, &module, from.as_ref().unwrap_or(&names));
            }
        }
        for (id, kind, block) in sorted.nodes {
            let text = if *id == *REMOTE { self.remote(&block, &names) } else { texts.get(&id).cloned() };
            if let Some(node) = self.node(&id, kind, block, &module, &names) {
                node.text = text;
                if matches!(node.kind, Kind::Import(import::Import::String)) {
                    node.secrets = Some(Arc::new(["content".into()].into()));
                }
            }
        }
        for (block, import) in sorted.awaiting {
            if let Some(node) = self.node(&block.id(), Kind::Custom, block, &module, &names) {
                node.awaits = Some(import);
            }
        }
        for block in sorted.unusable {
            // Follow the references only to report further errors.
            let mut found = Diagnostics::new();
            links::follow(&block, &names, self.rules, &mut found);
            self.told.add(&module, found);
        }
        for (block, declare, home) in sorted.customs {
            self.custom(&block, &declare, home, &names);
        }
        for block in sorted.items {
            self.items(block, &definitions, &names);
        }
        definitions
    }

    /// Records the positions of secrets in the source.
    fn note_secrets(&mut self, blocks: &[Arc<Block>], definitions: &Arc<Definitions>) {
        let (catalog, noted) = (&self.rules.catalog, &mut self.secrets);
        secrets::each(blocks.iter().map(|block| &**block), definitions, catalog, &mut |expr| {
            secrets::texts(expr, noted.entry(expr.file.clone()).or_default());
        });
    }

    /// Whether another node or module is within the limit. Reports an error at the first block that exceeds
    /// it.
    fn has_room(&mut self, block: &Block, module: &Module) -> bool {
        if !self.is_full && self.nodes.len().max(self.modules) >= MAX_NODES {
            self.is_full = true;
            let message =
                format!("the configuration has more than {MAX_NODES} blocks, including those in modules");
            self.told.add(module, [Diagnostic::error(block.file(), block.header_span(), message)]);
        }
        !self.is_full
    }

    /// Adds a node to `module`, resolving its references in `names`.
    fn node(
        &mut self,
        id: &str,
        kind: Kind,
        block: Arc<Block>,
        module: &Arc<Module>,
        names: &Names,
    ) -> Option<&mut PlannedNode> {
        let mut found = Diagnostics::new();
        let links = links::follow(&block, names, self.rules, &mut found);
        self.told.add(&names.module, found);
        if !self.has_room(&block, module) {
            return None;
        }
        self.nodes.push(PlannedNode {
            id: module.global_id(id).into(),
            is_fixed: matches!(kind, Kind::Import(_) | Kind::Foreach) && names.fixed(&block.body).is_some(),
            kind,
            block,
            module: module.clone(),
            scope: names.module.clone(),
            dependencies: links.dependencies,
            broken: links.broken,
            text: None,
            refused: None,
            secrets: None,
            awaits: None,
            decoded: None,
            live: None,
            is_unchanged: false,
        });
        self.nodes.last_mut()
    }

    /// Returns the definitions in `blocks`, and the imported content by the local ID of each import.
    fn definitions(
        &mut self,
        blocks: &[Arc<Block>],
        names: &Names,
        outer: Option<Arc<Definitions>>,
        findings: &mut Diagnostics,
    ) -> (Arc<Definitions>, HashMap<Arc<str>, Arc<Text>>) {
        let scope = outer.as_ref().map_or_else(|| names.module.scope().clone(), |outer| outer.scope.clone());
        let (mut declares, mut imports, mut texts) = (HashMap::new(), HashMap::new(), HashMap::new());
        for block in blocks {
            let (name, Some(label)) =
                (block.full_name(), block.label.as_ref().map(|label| label.name.clone()))
            else {
                continue;
            };
            if name == "declare" {
                let declare = Declare::of(block.clone(), &scope, findings);
                declares.entry(label).or_insert_with(|| Arc::new(declare));
            } else if name.starts_with(crate::setting::IMPORTS) {
                let text = self.text(block, names, findings);
                let definitions = text.as_ref().and_then(|text| self.imported(text, block, names, &scope));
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
    fn text(&mut self, block: &Arc<Block>, names: &Names, findings: &mut Diagnostics) -> Option<Arc<Text>> {
        let id = names.module.global_id(&block.id());
        let Unreadable { findings: found, texts } =
            match self.known.text(&id, block, names, self.rules, &mut self.looked)? {
                Ok(text) => return Some(text),
                Err(unreadable) => unreadable,
            };
        self.sources.extend(texts);
        findings.extend(found);
        None
    }

    /// Expands the configuration from `remotecfg`, which cannot reference the local configuration.
    fn remote(&mut self, block: &Arc<Block>, names: &Names) -> Option<Arc<Text>> {
        let mut found = Diagnostics::new();
        let text = self.text(block, names, &mut found);
        self.told.add(&names.module, found);
        let text = text?;
        self.sources.extend(text.texts.clone());
        let scope = names.module.scope().clone();
        let mut module = self.module(REMOTE, block, block, scope, names)?;
        module.origin = Some(REMOTE.into());
        let module = Arc::new(module);
        let bodies = text.files.iter().map(|file| file.body.clone()).collect();
        let place = Place::Remote;
        self.inside(Inside { module, bodies, place, home: None, arguments: vec![], item: None });
        Some(text)
    }

    /// Expands imported content and returns its definitions.
    fn imported(
        &mut self,
        text: &Arc<Text>,
        block: &Arc<Block>,
        names: &Names,
        scope: &Scope,
    ) -> Option<Arc<Definitions>> {
        self.sources.extend(text.texts.clone());
        if self.importing.iter().any(|outer| outer.hash == text.hash && outer.directory == text.directory) {
            let message = format!("{} creates an import cycle", block.id());
            let error = Diagnostic::error(block.file(), block.header_span(), message);
            self.told
                .add(&names.module, [error.with_help(Some("move the shared definitions into a third file"))]);
            return None;
        }
        let scope = match &text.directory {
            Some(directory) => module::in_directory(&self.rules.stdlib, directory),
            None => scope.clone(),
        };
        let mut module = self.module(&block.id(), block, block, scope, names)?;
        let is_offered = import::Import::by_name(&block.full_name()).is_none();
        module.origin = is_offered.then(|| names.module.global_id(&block.id()).into()).or(module.origin);
        let module = Arc::new(module);
        let bodies = text.files.iter().map(|file| file.body.clone()).collect();
        let place = Place::Import;
        self.importing.push(text.clone());
        let definitions =
            self.inside(Inside { module, bodies, place, home: None, arguments: vec![], item: None });
        self.importing.pop();
        Some(definitions)
    }

    /// Creates a child module, unless it is nested too deeply or contains itself.
    fn module(
        &mut self,
        local_path: &str,
        block: &Arc<Block>,
        template: &Arc<Block>,
        scope: Scope,
        names: &Names,
    ) -> Option<Module> {
        let outer = &names.module;
        if !self.has_room(block, outer) {
            return None;
        }
        self.modules += 1;
        let wrong = if outer.uses().any(|(_, inside)| Arc::ptr_eq(inside, template)) {
            format!("{} contains itself", template.id())
        } else if outer.uses().count() >= MAX_DEPTH {
            format!("modules are nested more than {MAX_DEPTH} levels deep")
        } else {
            return Some(outer.inner(local_path, block, template, scope));
        };
        self.told.add(outer, [Diagnostic::error(block.file(), block.header_span(), wrong)]);
        None
    }

    /// Expands a custom component's arguments and body.
    fn custom(&mut self, block: &Arc<Block>, declare: &Declare, home: Arc<Definitions>, names: &Arc<Names>) {
        let secrets = declare.secrets(&home, &self.rules.catalog);
        if let Some(node) = self.node(&block.id(), Kind::Custom, block.clone(), &names.module, names) {
            node.secrets = Some(secrets);
        }
        let scope = home.scope.clone();
        let Some(mut module) = self.module(&block.id(), block, &declare.block, scope, names) else { return };
        let mut found = Diagnostics::new();
        let arguments = given(block, declare, names, &mut found);
        self.told.add(&names.module, found);
        module.origin = home.origin.clone().or(module.origin);
        let (module, bodies) = (Arc::new(module), vec![declare.block.body.clone()]);
        self.inside(Inside { module, bodies, place: Place::Custom, home: Some(home), arguments, item: None });
    }
}

impl Given {
    /// Returns the value if it does not depend on any component.
    fn fixed(&self, inner: &Names) -> Option<Value> {
        let block = self.block.as_ref()?;
        let names = self.from.as_deref().unwrap_or(inner);
        let scope = names.fixed(&block.body)?;
        syntax::eval(&block.body.attributes().next()?.value, &scope).ok()
    }
}

/// Returns the arguments that a block passes to its custom component, including defaults.
fn given(block: &Block, declare: &Declare, names: &Arc<Names>, findings: &mut Diagnostics) -> Vec<Given> {
    let known = || declare.arguments.iter().map(|argument| &*argument.name);
    let is_unknown = |name: &Ident| known().all(|known| known != &*name.name);
    for Ident { name, span } in
        block.body.attributes().map(|attribute| &attribute.name).filter(|name| is_unknown(name))
    {
        let message = format!("Provided argument {name:?} is not defined in the module");
        let help = nearest(known().map(|known| (&**name, known)));
        findings.push(Diagnostic::error(block.file(), *span, message).with_help(help));
    }
    let mut given = Vec::new();
    for argument in &declare.arguments {
        let passed = block.body.attributes().find(|attribute| attribute.name.name == argument.name);
        let (value, from) = match passed {
            Some(attribute) => (Some(attribute.value.clone()), Some(names.clone())),
            None if argument.is_optional => (argument.default.clone(), None),
            None => {
                let message = format!("missing required argument {:?} to module", argument.name);
                let help =
                    argument.default.as_ref().map(|_| "its default applies only with `optional = true`");
                let error = Diagnostic::error(block.file(), block.header_span(), message);
                findings.push(error.with_help(help));
                continue;
            }
        };
        let block = Some(Arc::new(argument_block(block, &argument.name, value)));
        given.push(Given { name: argument.name.clone(), block, from });
    }
    given
}

/// Synthesizes the block `argument "name" { value = … }`.
fn argument_block(used: &Block, name: &Arc<str>, value: Option<Expr>) -> Block {
    let null = || Expr {
        file: used.file().clone(),
        span: used.header_span(),
        kind: ExprKind::Literal(Literal { kind: LiteralKind::Null, text: "null".into() }),
    };
    let value = value.unwrap_or_else(null);
    let (file, span) = (value.file.clone(), value.span);
    let ident = |name: &str| Ident { name: name.into(), span };
    let statements = vec![Stmt::Attribute(Attribute { file: file.clone(), name: ident("value"), value })];
    let label = Some(Ident { name: name.clone(), span });
    Block { name: vec![ident("argument")], label, body: Body { file, statements, span } }
}
