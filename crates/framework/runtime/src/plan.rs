//! Turns a source into a plan: its blocks, the references between them and their evaluation order.
//!
//! All errors that can be detected statically are reported together. This covers the structure, and the
//! values that do not depend on component exports. No component is built.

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

/// The features available to a source.
pub(crate) struct Rules {
    /// The available components.
    pub catalog: Catalog,
    /// The minimum stability level that may be used.
    pub stability: Stability,
    /// The names that expressions can reference in addition to components.
    pub stdlib: Scope,
}

/// The kind of a block.
#[derive(Clone, Copy)]
pub(crate) enum Kind {
    /// A component.
    Component(&'static Registration),
    /// A config block.
    Setting(Setting),
    /// An argument of a module.
    Argument,
    /// An export of a module.
    Export,
    /// A custom component, whose work is done by the nodes inside it.
    Custom,
    /// An import of definitions.
    Import(Import),
    /// A `foreach` block, which represents its items.
    Foreach,
}

/// The value of an `argument` or `export` block.
#[derive(Clone, Debug, PartialEq, Block)]
pub(crate) struct Passed {
    #[syntax(required)]
    pub value: Value,
}

/// The arguments of a custom component, which can be any attributes.
type Attributes = BTreeMap<String, Value>;

impl Kind {
    /// Returns the schema of the block's arguments.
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

    /// Evaluates the block to arguments, rejecting features below the stability level `minimum`.
    ///
    /// # Errors
    /// Returns all errors in the block. The diagnostics are empty if the result depends on values that are
    /// not available yet, and contain only warnings if an environment variable is unset.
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

    /// Whether the block appears in component lists. Blocks that only pass a value along do not.
    pub const fn is_shown(self) -> bool {
        matches!(self, Self::Component(_) | Self::Custom | Self::Import(_) | Self::Foreach)
    }

    /// Whether a node of this kind can inherit the live state of a node of the `other` kind.
    pub fn continues(self, other: Self) -> bool {
        match (self, other) {
            (Self::Component(new), Self::Component(old)) => new.name == old.name,
            (new, old) => std::mem::discriminant(&new) == std::mem::discriminant(&old),
        }
    }
}

/// A block that will become a node of the graph.
#[derive(Clone)]
pub(crate) struct PlannedNode {
    /// Global ID.
    pub id: Arc<str>,
    pub kind: Kind,
    pub block: Arc<ast::Block>,
    /// The module that contains the block.
    pub module: Arc<Module>,
    /// The module in whose scope its expressions are evaluated. For a module argument, this is the outer
    /// module.
    pub scope: Arc<Module>,
    /// The nodes that its expressions reference, in order of first appearance.
    pub dependencies: Vec<Dependency>,
    /// The dotted names in the block that cannot be evaluated.
    broken: Vec<Arc<str>>,
    /// For an import or `foreach`: whether its arguments are independent of running components.
    pub is_fixed: bool,
    /// For an import: the content whose definitions are in use.
    pub text: Option<Arc<Text>>,
    /// For an import: the reason why its newest content is not in use.
    pub refused: Option<Arc<str>>,
    /// For a custom component: the names of its secret arguments and exports.
    pub secrets: Option<Arc<HashSet<Arc<str>>>>,
    /// The import that will provide the definition of this custom component.
    pub awaits: Option<Arc<str>>,
    /// The arguments, if planning decoded them and they depend on no other node.
    pub decoded: Option<Arc<dyn ErasedArguments>>,
    /// The live state inherited from the running node with the same ID.
    pub live: Option<Arc<Live>>,
    /// Whether the block yields the same arguments as in the running graph, given the same dependency
    /// exports.
    pub is_unchanged: bool,
}

/// A node that another node references.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Dependency {
    /// The global ID of the referenced node.
    pub id: Arc<str>,
    /// The name that the referencing node uses for it.
    pub name: Arc<str>,
    /// The position of the first reference.
    pub span: Span,
    /// The fields after the name in each reference, such as `["receiver"]`.
    pub fields: Vec<Vec<String>>,
}

/// A validated configuration that is ready for evaluation.
pub(crate) struct Plan {
    /// The nodes in evaluation order: dependencies before dependants, settings first, and otherwise source
    /// order.
    pub nodes: Vec<PlannedNode>,
    pub warnings: Diagnostics,
    /// The texts of the source and of its imports.
    pub sources: Sources,
    /// The positions of secrets in the source texts.
    pub secrets: Secrets,
}

/// The errors in a source, with the texts that they refer to.
pub(crate) struct Wrong {
    pub findings: Diagnostics,
    pub sources: Sources,
    /// The imports that were resolved.
    pub looked: Vec<Looked>,
}

impl Plan {
    /// Parses and checks a source. Blocks the thread while it reads imported files.
    ///
    /// # Errors
    /// Returns all errors in the source. If a file does not parse, only syntax errors are returned, because
    /// further findings would be unreliable.
    pub fn of(source: &Source, rules: &Rules, known: &Known) -> Result<Self, Wrong> {
        let mut draft = Draft::of(source, rules, known).map_err(|findings| Wrong {
            findings,
            sources: source.texts().clone(),
            looked: vec![],
        })?;
        // Discard the warnings here. Evaluation reports them once the values are known.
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

/// Checks a source without building anything, and returns its errors and warnings. `version` is the program's
/// version, for `constants.version`.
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

/// The Kubernetes API permissions that a component needs.
pub struct Needs {
    /// The component's global ID.
    pub id: Arc<str>,
    /// The required permissions.
    pub permissions: Vec<Permission>,
    /// Whether the arguments are known. If not, `permissions` covers all possible arguments.
    pub is_exact: bool,
}

/// Returns the Kubernetes API permissions that the components of a source need, without building them.
///
/// # Errors
/// Returns all errors in the source.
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
        // This process may lack environment variables that the deployed collector will have.
        let is_known = syntax::unset_variables(&node.block, &scope).is_empty();
        let arguments = registration.decode(&node.block, &scope, stability).ok().filter(|_| is_known);
        let permissions = registration.permissions(arguments.as_deref());
        Some(Needs { id: node.id.clone(), permissions, is_exact: arguments.is_some() })
    };
    Ok(draft.nodes.iter().zip(scopes).filter_map(of_node).collect())
}

/// The parsed nodes of a source and its structural errors.
struct Draft {
    root: Arc<Module>,
    /// The nodes in source order.
    nodes: Vec<PlannedNode>,
    /// The evaluation order. The order within a cycle is arbitrary.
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

    /// Reports errors in unused custom components as warnings, since they do not prevent loading.
    fn check_unused(&mut self, rules: &Rules, known: &Known) {
        let mut expansion = Expansion::new(rules, known);
        expansion.declares = std::mem::take(&mut self.declares);
        expansion.unused(&self.root);
        let mut unused = Self::ordered(self.root.clone(), expansion);
        unused.check_values(rules.stability, &Warnings::new(), None);
        let found = unused.told.finish().into_iter();
        self.told.add(&self.root, found.map(|found| Diagnostic { severity: Severity::Warning, ..found }));
    }

    /// Decodes every block that differs from the running graph, with placeholders for component exports.
    /// Returns the scope that was used for each node.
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
            // Invalid data from a component fails only its own item, when that is evaluated.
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

/// The local IDs of a module. Unusable blocks are included, so references to them cause no further errors.
type Ids = HashMap<Arc<str>, IdKind>;

/// The kind of block that an ID names.
enum IdKind {
    /// A component that can be referred to.
    Component(&'static Registration),
    /// An argument of the module.
    Argument,
    /// A custom component.
    Custom(Arc<Declare>),
    /// A custom component that is not defined yet.
    Awaited,
    /// A block that has an error of its own.
    Unusable,
    /// A block that exports nothing.
    Silent,
}
