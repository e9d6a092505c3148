//! From a source to a plan: which blocks there are, which of them refer to which, and in which order they can
//! be evaluated. Everything that can be wrong with a configuration by itself is found here, all at once: its
//! structure, and its values as far as they don't depend on what components will export. Nothing is built.

mod blocks;
mod cycles;
mod definitions;
mod empty;
mod expand;
mod links;
mod secrets;
mod texts;
mod told;
mod unchanged;
mod values;

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;

use component::{ErasedArguments, Permission, Registration};
use syntax::{
    Block, Diagnostic, Diagnostics, Schema, Scope, Severity, Sources, Span, Stability, StdlibOptions, Value,
    Warnings, ast,
};

use self::definitions::Declare;
pub(crate) use self::expand::Secrets;
use self::expand::{Defined, Expansion};
pub(crate) use self::links::passed;
pub(crate) use self::texts::{Choice, Known, Looked};
pub(crate) use self::told::Told;
pub(crate) use self::unchanged::{are_same_values, is_same_value};
use self::values::Values;
use crate::catalog::Catalog;
use crate::error::Findings;
use crate::foreach::{self, Foreach};
use crate::graph::Graph;
use crate::import::{Import, Text};
use crate::live::Live;
use crate::module::Module;
use crate::setting::{Setting, erased};
use crate::source::Source;

/// What a source may use.
pub(crate) struct Rules {
    /// The components that there are.
    pub catalog: Catalog,
    /// The lowest stability that may be used.
    pub stability: Stability,
    /// What expressions can refer to apart from components.
    pub stdlib: Scope,
}

/// What a block stands for.
#[derive(Clone, Copy)]
pub(crate) enum Kind {
    /// A component.
    Component(&'static Registration),
    /// A config block.
    Setting(Setting),
    /// A value that a module is given.
    Argument,
    /// A value that a module gives.
    Export,
    /// A custom component: the nodes inside do its work.
    Custom,
    /// Brings definitions.
    Import(Import),
    /// Stands for its items.
    Foreach,
}

/// What an `argument` or `export` holds.
#[derive(Clone, Debug, PartialEq, Block)]
pub(crate) struct Passed {
    #[syntax(required)]
    pub value: Value,
}

/// What a custom component is given: any attributes.
type Attributes = BTreeMap<String, Value>;

impl Kind {
    /// What the block takes.
    pub fn schema(self) -> &'static Schema {
        match self {
            Self::Component(registration) => (registration.arguments)(),
            Self::Setting(setting) => setting.schema(),
            Self::Argument | Self::Export => Passed::schema(),
            Self::Custom => Attributes::schema(),
            Self::Import(import) => import.schema(),
            Self::Foreach => Foreach::schema(),
        }
    }

    /// Evaluates the block to arguments, which may use nothing less settled than `minimum`.
    ///
    /// # Errors
    /// Everything that is wrong with it; nothing, if that can't be told before awaited values are there; only
    /// warnings, if an environment variable is not set.
    pub fn decode(
        self,
        block: &ast::Block,
        scope: &Scope,
        minimum: Stability,
    ) -> Result<Arc<dyn ErasedArguments>, Diagnostics> {
        match self {
            Self::Component(registration) => registration.decode(block, scope, minimum),
            Self::Setting(setting) => setting.decode(block, scope),
            Self::Argument | Self::Export => erased::<Passed>(block, scope),
            Self::Custom => erased::<Attributes>(block, scope),
            Self::Import(import) => import.decode(block, scope),
            Self::Foreach => foreach::decode(block, scope),
        }
    }

    /// Whether lists show it: what only passes a value on is not there for them.
    pub const fn is_shown(self) -> bool {
        matches!(self, Self::Component(_) | Self::Custom | Self::Import(_) | Self::Foreach)
    }

    /// Whether what lives under a node of the other kind can go on under this one.
    pub fn continues(self, other: Self) -> bool {
        match (self, other) {
            (Self::Component(new), Self::Component(old)) => new.name == old.name,
            (new, old) => std::mem::discriminant(&new) == std::mem::discriminant(&old),
        }
    }
}

/// A block that is to become a node of the graph.
#[derive(Clone)]
pub(crate) struct PlannedNode {
    /// Global ID.
    pub id: Arc<str>,
    pub kind: Kind,
    pub block: Arc<ast::Block>,
    /// Where it stands.
    pub module: Arc<Module>,
    /// Whose names its expressions see: for what a module is given, those of the module around it.
    pub scope: Arc<Module>,
    /// What its expressions refer to, in the order in which the source first does.
    pub dependencies: Vec<Dependency>,
    /// Dotted names in it that can't be evaluated.
    broken: Vec<Arc<str>>,
    /// Of an import or `foreach`: nothing that runs could change its arguments.
    pub is_fixed: bool,
    /// Of an import: the text whose definitions are used.
    pub text: Option<Arc<Text>>,
    /// Of an import: why its newest text is not the one that is used.
    pub refused: Option<Arc<str>>,
    /// Of a custom component: its arguments and exports that are secrets.
    pub secrets: Option<Arc<HashSet<Arc<str>>>>,
    /// The import that is to bring the definition of this custom component.
    pub awaits: Option<Arc<str>>,
    /// Its arguments, if they were needed for the plan and depend on no other node.
    pub decoded: Option<Arc<dyn ErasedArguments>>,
    /// What lives under its ID and goes on.
    pub live: Option<Arc<Live>>,
    /// With the same exports of others it has the arguments that it had in the graph that runs.
    pub is_unchanged: bool,
}

/// A node that another one refers to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Dependency {
    /// Its global ID.
    pub id: Arc<str>,
    /// What it is called there.
    pub name: Arc<str>,
    /// Where it is first referred to.
    pub span: Span,
    /// What follows the name in each reference: `["receiver"]`.
    pub fields: Vec<Vec<String>>,
}

/// A structure that can be evaluated.
pub(crate) struct Plan {
    /// Whoever is referred to stands before whoever refers; settings first, else in order of the source.
    pub nodes: Vec<PlannedNode>,
    pub warnings: Diagnostics,
    /// The texts of the source and of its imports.
    pub sources: Sources,
    /// Where secrets are written in them.
    pub secrets: Secrets,
}

/// What is wrong with a source, and the texts that this is about.
pub(crate) struct Wrong {
    pub findings: Diagnostics,
    pub sources: Sources,
    /// The imports that were looked at.
    pub looked: Vec<Looked>,
}

impl Plan {
    /// Parses and checks. Reads the files that are imported: blocks the thread.
    ///
    /// # Errors
    /// Everything that is wrong with it. If files don't parse, only that: the rest would be guesses.
    pub fn of(source: &Source, rules: &Rules, known: &Known) -> Result<Self, Wrong> {
        let mut draft = Draft::of(source, rules, known).map_err(|findings| Wrong {
            findings,
            sources: source.texts().clone(),
            looked: vec![],
        })?;
        // What else is to be told about values comes when the values do.
        draft.check_values(rules.stability, &Warnings::new(), known.graph.as_deref());
        let Draft { nodes, order, told, sources, secrets, looked, .. } = draft;
        let has_errors = told.has_errors();
        let findings = told.finish();
        if has_errors {
            return Err(Wrong { findings, sources, looked });
        }
        let mut nodes: Vec<Option<PlannedNode>> = nodes.into_iter().map(Some).collect();
        let nodes = order.into_iter().filter_map(|index| nodes.get_mut(index)?.take()).collect();
        Ok(Self { nodes, warnings: findings, sources, secrets })
    }
}

/// Checks a source as far as that is possible without building anything: what is wrong with it, and what
/// should be changed though it works. `version` is the program's, for `constants.version`.
#[must_use]
pub fn validate(source: &Source, families: crate::Families, stability: Stability, version: &str) -> Findings {
    let rules = Rules::new(families, stability, version);
    let known = Known { may_run_elsewhere: true, ..Known::default() };
    let warnings = Warnings::new();
    let mut draft = match Draft::of(source, &rules, &known) {
        Ok(draft) => draft,
        Err(diagnostics) => return Findings { diagnostics, sources: source.texts().clone() },
    };
    draft.check_values(stability, &warnings, None);
    draft.told.add(&draft.root, warnings.take());
    draft.check_unused(&rules, &known);
    let Draft { told, sources, .. } = draft;
    Findings { diagnostics: told.finish(), sources }
}

impl Rules {
    fn new(families: crate::Families, stability: Stability, version: &str) -> Self {
        let stdlib = syntax::stdlib::root(&StdlibOptions { stability, version: version.to_owned() });
        Self { catalog: Catalog::new(families), stability, stdlib }
    }
}

/// What a component asks of the API of Kubernetes.
pub struct Needs {
    /// Its global ID.
    pub id: Arc<str>,
    /// The rights.
    pub permissions: Vec<Permission>,
    /// Whether its arguments are known. If not, these are all rights that it may need.
    pub is_exact: bool,
}

/// What the components of a source ask of the API of Kubernetes. Nothing is built.
///
/// # Errors
/// Everything that is wrong with the source.
pub fn permissions(
    source: &Source,
    families: crate::Families,
    stability: Stability,
    version: &str,
) -> Result<Vec<Needs>, Findings> {
    let rules = Rules::new(families, stability, version);
    let wrong = |diagnostics| Findings { diagnostics, sources: source.texts().clone() };
    let mut draft = Draft::of(source, &rules, &Known::default()).map_err(wrong)?;
    let scopes = draft.check_values(stability, &Warnings::new(), None);
    if draft.told.has_errors() {
        return Err(Findings { diagnostics: draft.told.finish(), sources: draft.sources });
    }
    let of_node = |(node, scope): (&PlannedNode, Scope)| {
        let Kind::Component(registration) = node.kind else { return None };
        // Who prints this may lack variables that the collector will have.
        let is_known = syntax::unset_variables(&node.block, &scope).is_empty();
        let arguments = registration.decode(&node.block, &scope, stability).ok().filter(|_| is_known);
        let permissions = registration.permissions(arguments.as_deref());
        Some(Needs { id: node.id.clone(), permissions, is_exact: arguments.is_some() })
    };
    Ok(draft.nodes.iter().zip(scopes).filter_map(of_node).collect())
}

/// What could be read of a source, with everything that is wrong with its structure.
struct Draft {
    root: Arc<Module>,
    /// In order of the source.
    nodes: Vec<PlannedNode>,
    /// In which they can be evaluated; no order where there are cycles.
    order: Vec<usize>,
    told: Told,
    sources: Sources,
    secrets: Secrets,
    looked: Vec<Looked>,
    declares: Vec<Defined>,
}

impl Draft {
    fn of(source: &Source, rules: &Rules, known: &Known) -> Result<Self, Diagnostics> {
        let (files, mut findings) = parse(source)?;
        findings.extend(empty::warning(&files));
        let root = Arc::new(Module::root(&rules.stdlib, source));
        let mut expansion = Expansion::new(rules, known);
        expansion.told.add(&root, findings);
        expansion.root(root.clone(), files.into_iter().map(|file| file.body).collect());
        expansion.sources.extend(source.texts().clone());
        Ok(Self::ordered(root, expansion))
    }

    fn ordered(root: Arc<Module>, expansion: Expansion<'_>) -> Self {
        let Expansion { mut told, nodes, sources, secrets, looked, declares, .. } = expansion;
        let mut found = Diagnostics::new();
        let order = cycles::order(&nodes, &mut found);
        told.add(&root, found);
        Self { root, nodes, order, told, sources, secrets, looked, declares }
    }

    /// Adds what is wrong with custom components that nobody uses. They are no obstacle to loading.
    fn check_unused(&mut self, rules: &Rules, known: &Known) {
        let mut expansion = Expansion::new(rules, known);
        expansion.declares = std::mem::take(&mut self.declares);
        expansion.unused(&self.root);
        let mut unused = Self::ordered(self.root.clone(), expansion);
        unused.check_values(rules.stability, &Warnings::new(), None);
        let found = unused.told.finish().into_iter();
        self.told.add(&self.root, found.map(|found| Diagnostic { severity: Severity::Warning, ..found }));
    }

    /// Decodes every block that is not as in the graph that runs, with examples in place of what components
    /// will export. The scopes that this was done in.
    fn check_values(
        &mut self,
        minimum: Stability,
        warnings: &Warnings,
        running: Option<&Graph>,
    ) -> Vec<Scope> {
        let mut values = Values::for_nodes(&self.nodes);
        let mut scopes = vec![Scope::new(); self.nodes.len()];
        let mut running = running.map(Graph::walk);
        for index in &self.order {
            let (Some(node), Some(place)) = (self.nodes.get_mut(*index), scopes.get_mut(*index)) else {
                continue;
            };
            let old = running.as_mut().and_then(|find| find(&node.id));
            if let Some(old) = old.filter(|old| node.kind.continues(old.kind)) {
                node.live = Some(old.live.clone());
                node.is_unchanged = values.are_unchanged_for(node) && unchanged::is_same_node(node, old);
            }
            if node.is_unchanged {
                values.add(node, true);
                continue;
            }
            let scope = values.scope(node).collecting(warnings);
            let wrong = match node.decoded {
                Some(_) => Diagnostics::new(),
                None => node.kind.decode(&node.block, &scope, minimum).err().unwrap_or_default(),
            };
            let unset = syntax::unset_variables(&node.block, &scope);
            values.add(node, unset.is_empty());
            // Wrong data costs the item that it is of, once it is evaluated.
            let wrong = wrong.into_iter().filter(|_| !node.module.is_data);
            self.told.add(&node.scope, wrong.chain(unset));
            *place = scope;
        }
        scopes
    }
}

fn parse(source: &Source) -> Result<(Vec<ast::File>, Diagnostics), Diagnostics> {
    let mut findings = source.remarks().clone();
    let mut files = Vec::new();
    for (name, text) in source.files() {
        let (file, found) = syntax::parse(name, text);
        files.push(file);
        findings.extend(found);
    }
    if findings.has_errors() { Err(findings) } else { Ok((files, findings)) }
}

/// Local IDs; those of blocks that can't be used are there too, so that references to them are no further
/// errors.
type Ids = HashMap<Arc<str>, IdKind>;

/// What an ID of the source belongs to.
enum IdKind {
    /// A component that can be referred to.
    Component(&'static Registration),
    /// A value that the module was given.
    Argument,
    /// A custom component.
    Custom(Arc<Declare>),
    /// A custom component that is not defined yet.
    Awaited,
    /// A block that is in error itself.
    Unusable,
    /// A block that exports nothing.
    Silent,
}
