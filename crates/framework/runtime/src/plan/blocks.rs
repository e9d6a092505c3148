//! Classifies the blocks of a body as components, settings, custom components or invalid blocks.

use std::collections::HashMap;
use std::sync::Arc;

use syntax::ast::{Block, Body, Stmt};
use syntax::{Diagnostic, Diagnostics, nearest, stdlib};

use super::definitions::{Declare, Definitions, Found};
use super::{IdKind, Ids, Kind, Rules};
use crate::alloy;
use crate::setting::{self, Setting};

/// The context of a body.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Place {
    /// The configuration itself.
    Root,
    /// A custom component.
    Custom,
    /// An item of `foreach`.
    Item,
    /// Imported content.
    Import,
    /// The configuration that `remotecfg` fetched.
    Remote,
}

/// The blocks of a body, by class.
#[derive(Default)]
pub(super) struct Sorted {
    /// The blocks that map directly to nodes.
    pub nodes: Vec<(Arc<str>, Kind, Arc<Block>)>,
    /// Custom components, each with the definitions that are visible to it.
    pub customs: Vec<(Arc<Block>, Arc<Declare>, Arc<Definitions>)>,
    /// Custom components whose import has no content yet, each with the import's ID.
    pub awaiting: Vec<(Arc<Block>, Arc<str>)>,
    pub items: Vec<Arc<Block>>,
    /// Unusable blocks whose expressions can still be checked.
    pub unusable: Vec<Arc<Block>>,
    pub ids: Ids,
}

/// Collects the blocks of bodies that form one unit. Top-level attributes are errors.
pub(super) fn of(bodies: Vec<Body>, findings: &mut Diagnostics) -> Vec<Arc<Block>> {
    let mut blocks = Vec::new();
    for statement in bodies.into_iter().flat_map(|body| body.statements) {
        match statement {
            Stmt::Block(block) => blocks.push(Arc::new(block)),
            Stmt::Attribute(attribute) => {
                let message = format!("unrecognized attribute {}", attribute.name.name);
                let error = Diagnostic::error(&attribute.file, attribute.name.span, message);
                findings.push(error.with_help(Some("only blocks are allowed at the top level")));
            }
        }
    }
    blocks
}

/// Classifies blocks.
pub(super) fn sort(
    blocks: Vec<Arc<Block>>,
    place: Place,
    definitions: &Arc<Definitions>,
    rules: &Rules,
    findings: &mut Diagnostics,
) -> Sorted {
    let mut sorting =
        Sorting { place, definitions, rules, findings, places: HashMap::new(), sorted: Sorted::default() };
    blocks.into_iter().for_each(|block| sorting.take(block));
    sorting.sorted
}

struct Sorting<'a> {
    place: Place,
    definitions: &'a Arc<Definitions>,
    rules: &'a Rules,
    findings: &'a mut Diagnostics,
    /// `file:line:column` of each ID's first block.
    places: HashMap<Arc<str>, String>,
    sorted: Sorted,
}

/// The class of a block.
enum Sort {
    Node(Kind),
    Custom(Arc<Declare>, Arc<Definitions>),
    Awaiting(Arc<str>),
    /// A `foreach` block.
    Items,
    /// A definition, which has already been processed.
    Definition,
    /// An invalid block whose expressions follow the rules for components.
    Unusable,
    /// A block that is unsupported or not allowed here. Its body has its own scope and is not checked.
    Foreign,
}

impl Sorting<'_> {
    fn take(&mut self, block: Arc<Block>) {
        let id: Arc<str> = block.id().into();
        let sort = self.sort(&block);
        let is_whole = !matches!(sort, Sort::Unusable | Sort::Foreign);
        if is_whole && self.is_duplicate(&id, &block) {
            return;
        }
        let kind = match &sort {
            Sort::Node(Kind::Component(registration)) => IdKind::Component(registration),
            Sort::Node(Kind::Argument) => IdKind::Argument,
            Sort::Custom(declare, _) => IdKind::Custom(declare.clone()),
            Sort::Awaiting(_) => IdKind::Awaited,
            Sort::Node(_) | Sort::Definition | Sort::Items => IdKind::Silent,
            Sort::Unusable | Sort::Foreign => IdKind::Unusable,
        };
        self.sorted.ids.insert(id.clone(), kind);
        match sort {
            // An argument's value comes from the block that instantiates the module.
            Sort::Node(Kind::Argument) | Sort::Definition | Sort::Foreign => {}
            Sort::Node(kind) => self.sorted.nodes.push((id, kind, block)),
            Sort::Custom(declare, home) => self.sorted.customs.push((block, declare, home)),
            Sort::Awaiting(import) => self.sorted.awaiting.push((block, import)),
            Sort::Items => self.sorted.items.push(block),
            Sort::Unusable => self.sorted.unusable.push(block),
        }
    }

    fn is_duplicate(&mut self, id: &Arc<str>, block: &Block) -> bool {
        if let Some(first) = self.places.get(id) {
            let message = format!("block {id} already declared at {first}");
            self.error(block, message, None);
            return true;
        }
        self.places.insert(id.clone(), format!("{}:{}", block.file(), block.header_span().start));
        false
    }

    fn sort(&mut self, block: &Block) -> Sort {
        let name = block.full_name();
        if self.place == Place::Import && name != "declare" && !name.starts_with(setting::IMPORTS) {
            let message = format!("block {name:?} is not allowed in imported content");
            self.error(block, message, Some("move it into a `declare` block".to_owned()));
            return Sort::Foreign;
        }
        if let Some(setting) = Setting::by_name(&name) {
            return self.setting(setting, &name, block);
        }
        match &*name {
            "declare" => self.labelled(block, Sort::Definition),
            "argument" => self.in_custom(block, Kind::Argument),
            "export" => self.in_custom(block, Kind::Export),
            "foreach" => self.foreach(block),
            _ => self.component(&name, block),
        }
    }

    fn labelled(&mut self, block: &Block, sort: Sort) -> Sort {
        if block.label.is_some() {
            return sort;
        }
        let name = block.full_name();
        let help = format!("use `{name} \"name\" {{`");
        self.error(block, format!("block {name:?} must have a label"), Some(help));
        Sort::Foreign
    }

    fn in_custom(&mut self, block: &Block, kind: Kind) -> Sort {
        if self.place == Place::Custom {
            return self.labelled(block, Sort::Node(kind));
        }
        self.error(block, format!("{} blocks only allowed inside a module", block.full_name()), None);
        Sort::Foreign
    }

    fn foreach(&mut self, block: &Block) -> Sort {
        let gate = syntax::Stability::Experimental.gate("config block \"foreach\"", self.rules.stability);
        match gate {
            Some(reason) => {
                self.error(block, reason, None);
                Sort::Foreign
            }
            None => self.labelled(block, Sort::Items),
        }
    }

    fn setting(&mut self, setting: Setting, name: &str, block: &Block) -> Sort {
        let warning = |text| Diagnostic::warning(block.file(), block.header_span(), text);
        self.findings.extend(setting.warning(block).map(warning));
        self.once(name, block).unwrap_or(Sort::Node(Kind::Setting(setting)))
    }

    /// Rejects a root-only block that is inside a module or has a label.
    fn once(&mut self, name: &str, block: &Block) -> Option<Sort> {
        let wrong = if self.place != Place::Root {
            format!("{name} block not allowed inside a module")
        } else if block.label.is_some() {
            format!("block {name:?} does not support specifying labels")
        } else {
            return None;
        };
        self.error(block, wrong, None);
        Some(Sort::Unusable)
    }

    fn component(&mut self, name: &str, block: &Block) -> Sort {
        match self.definitions.find(name) {
            Found::Declare(declare, home) => {
                declare.uses();
                return Sort::Custom(declare, home);
            }
            Found::Awaited(import) => return Sort::Awaiting(import),
            Found::Missing(known) => {
                let (head, rest) = name.split_once('.').unwrap_or_default();
                let help = nearest(known.iter().map(|known| (rest, &**known)));
                self.error(block, format!("{head:?} has no custom component {rest:?}"), help);
                return Sort::Unusable;
            }
            Found::Nobody => {}
        }
        if let Some(import) = crate::import::Import::by_name(name) {
            return self.labelled(block, Sort::Node(Kind::Import(import)));
        }
        if let Some(reason) = setting::refused(name).filter(|_| self.rules.catalog.get(name).is_none()) {
            self.error(block, reason, None);
            return Sort::Foreign;
        }
        self.registered(name, block)
    }

    fn registered(&mut self, name: &str, block: &Block) -> Sort {
        let Some(registration) = self.rules.catalog.get(name) else {
            if let Some(instead) = alloy::instead(name) {
                let help = Some(instead.to_owned());
                self.error(block, format!("component {name:?} is not supported yet"), help);
                return Sort::Unusable;
            }
            let defined = self.definitions.names();
            let mut known: Vec<&str> = self.rules.catalog.names().chain(setting::names()).collect();
            known.extend(defined.iter().map(String::as_str));
            let help = nearest(known.into_iter().map(|known| (name, known)));
            self.error(block, format!("cannot find the definition of component name {name:?}"), help);
            return Sort::Unusable;
        };
        self.warn_of_shadow(block);
        if let Some(reason) =
            registration.stability.gate(&format!("component {name:?}"), self.rules.stability)
        {
            self.error(block, reason, None);
            return Sort::Unusable;
        }
        // A name without a dot is a singleton block, such as `remotecfg`.
        if !name.contains('.') {
            return self.once(name, block).unwrap_or(Sort::Node(Kind::Component(registration)));
        }
        if block.label.is_none() {
            let help = format!("use `{name} \"default\" {{`");
            self.error(block, format!("component {name:?} must have a label"), Some(help));
            return Sort::Unusable;
        }
        Sort::Node(Kind::Component(registration))
    }

    /// Warns if a component's name shadows a name in the standard library.
    fn warn_of_shadow(&mut self, block: &Block) {
        if let Some(head) = block.name.first().filter(|head| stdlib::is_name(&head.name)) {
            let message = format!("component {} shadows {} of the standard library", block.id(), head.name);
            self.findings.push(Diagnostic::warning(block.file(), head.span, message));
        }
    }

    fn error(&mut self, block: &Block, message: String, help: Option<String>) {
        self.findings.push(Diagnostic::error(block.file(), block.header_span(), message).with_help(help));
    }
}
