//! Turns a source into a plan: its blocks, the references between them and their evaluation order.
//!
//! All errors that can be detected statically are reported together. This covers the structure, and the
//! values that do not depend on component exports. No component is built.

mod blocks;
mod cycles;
mod definitions;
mod empty;
mod expand;
mod findings;
mod imports;
mod isolation;
mod links;
mod pattern_budget;
mod secrets;
mod syntax_errors;
mod unchanged;
mod unknown_component;
mod unresolved;
mod values;
mod variable_secrets;

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;

use component::{ErasedArguments, Permission, Registration};
use syntax::{
    Block, Diagnostic, Diagnostics, Schema, Scope, Severity, Sources, Span, Stability, StdlibOptions, Value,
    Warnings, ast,
};

use self::definitions::Declare;
pub(crate) use self::expand::Secrets;
use self::expand::{DefinedComponent, Expansion};
pub(crate) use self::findings::FindingCollector;
pub(crate) use self::imports::{ContentChoice, PlanContext, ReplaceableImport, ResolvedImports};
pub use self::isolation::{Isolation, validate_isolated};
pub(crate) use self::links::wrap_argument;
pub(crate) use self::secrets::{is_env_function, is_secret_attribute, literal_ranges};
pub(crate) use self::unchanged::{are_same_values, is_same_value};
use self::values::{StaticValues, Variables};
use self::variable_secrets::VariableSecrets;
use crate::catalog::Catalog;
use crate::error::Findings;
use crate::foreach::{self, Foreach};
use crate::graph::Graph;
use crate::import::{Import, ImportContent, ImportedFile};
use crate::live::LiveState;
use crate::module::Module;
use crate::setting::{Setting, decode_erased};
use crate::source::Source;

/// The features available to a source.
pub(crate) struct PlanRules {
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

/// A value that a custom component exports.
#[derive(Clone, Debug, PartialEq, Block)]
pub(crate) struct ModuleValue {
    /// The exported value.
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
            Self::Argument | Self::Export => ModuleValue::schema(),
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
            Self::Argument | Self::Export => decode_erased::<ModuleValue>(block, scope),
            Self::Custom => decode_erased::<Attributes>(block, scope),
            Self::Import(import) => import.decode(block, scope),
            Self::Foreach => foreach::decode(block, scope),
        }
    }

    /// Returns notes and warnings about the parts of a block that have no effect. A component that does
    /// nothing yields one warning, regardless of its arguments.
    pub fn check_effects(self, block: &ast::Block) -> Diagnostics {
        if let Self::Component(registration) = self
            && let Some(unavailable) = registration.unavailable()
        {
            let warning = Diagnostic::warning(block.file(), block.header_span(), unavailable.to_string());
            return warning.with_help(Some(unavailable.remedy)).into();
        }
        if let Self::Component(registration) = self
            && registration.alternative.is_some()
        {
            let message = format!("component {:?} is not supported and has no effect", registration.name);
            let warning = Diagnostic::warning(block.file(), block.header_span(), message);
            return warning.with_help(registration.alternative).into();
        }
        syntax::check_block_effects(self.schema(), block)
    }

    /// Whether the block appears in component lists. Blocks that only pass a value along do not.
    pub const fn is_listed(self) -> bool {
        matches!(self, Self::Component(_) | Self::Custom | Self::Import(_) | Self::Foreach)
    }

    /// Whether the block passes a value on to other blocks.
    pub const fn is_relay(self) -> bool {
        matches!(self, Self::Argument | Self::Export | Self::Foreach)
    }

    /// Whether a node of this kind can inherit the live state of a node of the `other` kind.
    pub fn can_inherit_from(self, other: Self) -> bool {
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
    unresolved: Vec<Arc<str>>,
    /// For an import or `foreach`: whether its arguments are independent of running components.
    pub is_static: bool,
    /// For an import: the content whose definitions are in use.
    pub content: Option<Arc<ImportContent>>,
    /// For an import: the reason why its newest content is not in use.
    pub rejection: Option<Arc<str>>,
    /// For a custom component: the names of its secret arguments and exports.
    pub secrets: Option<Arc<HashSet<Arc<str>>>>,
    /// The import that will provide the definition of this custom component.
    pub pending_import: Option<Arc<str>>,
    /// The arguments, if planning decoded them and they depend on no other node.
    pub decoded: Option<Arc<dyn ErasedArguments>>,
    /// The warnings about the variables without which the block cannot be evaluated.
    pub unset_variables: Diagnostics,
    /// The live state inherited from the running node with the same ID.
    pub live: Option<Arc<LiveState>>,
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
    /// The imported files whose change requires a new plan.
    pub files: Vec<ImportedFile>,
}

/// The errors in a source, with the texts that they refer to.
pub(crate) struct PlanError {
    pub findings: Diagnostics,
    pub sources: Sources,
    /// The imports that were resolved.
    pub resolved_imports: ResolvedImports,
}

impl Plan {
    /// Parses and checks a source. Blocks the thread while it reads imported files.
    ///
    /// # Errors
    /// Returns all errors in the source. If a file does not parse, only syntax errors are returned, because
    /// further findings would be unreliable.
    pub fn from_source(source: &Source, rules: &PlanRules, context: &PlanContext) -> Result<Self, PlanError> {
        let mut draft = Draft::from_source(source, rules, context).map_err(|findings| PlanError {
            findings,
            sources: source.texts().clone(),
            resolved_imports: ResolvedImports::default(),
        })?;
        // Discard the warnings here. Evaluation reports them once the values are known.
        draft.check_values(rules.stability, &Warnings::new(), context);
        let Draft { nodes, order, collector, sources, secrets, resolved_imports, .. } = draft;
        let has_errors = collector.has_errors();
        let findings = source.relocate(collector.finish().redacted(&sources));
        if has_errors {
            return Err(PlanError { findings, sources, resolved_imports });
        }
        let mut nodes: Vec<Option<PlannedNode>> = nodes.into_iter().map(Some).collect();
        let nodes = order.into_iter().filter_map(|index| nodes.get_mut(index)?.take()).collect();
        Ok(Self { nodes, warnings: findings, sources, secrets, files: resolved_imports.files })
    }
}

/// Checks a source without building anything, and returns its errors, warnings and notes. `version` is the
/// program's version, for `constants.version`.
#[must_use]
pub fn validate(source: &Source, families: crate::Families, stability: Stability, version: &str) -> Findings {
    validate_with(source, &PlanRules::new(families, stability, version), &PlanContext::for_validation())
}

fn validate_with(source: &Source, rules: &PlanRules, context: &PlanContext) -> Findings {
    let warnings = Warnings::new();
    let mut draft = match Draft::from_source(source, rules, context) {
        Ok(draft) => draft,
        Err(diagnostics) => return Findings { diagnostics, sources: source.texts().clone() },
    };
    draft.check_values(rules.stability, &warnings, context);
    draft.collector.add(&draft.root, warnings.take());
    draft.check_unused(rules, context);
    let Draft { collector, sources, .. } = draft;
    Findings { diagnostics: source.relocate(collector.finish().redacted(&sources)), sources }
}

impl PlanRules {
    fn new(families: crate::Families, stability: Stability, version: &str) -> Self {
        let stdlib = syntax::stdlib::root(&StdlibOptions { stability, version: version.to_owned() });
        Self { catalog: Catalog::new(families), stability, stdlib }
    }
}

/// Returns the names and schemas of the blocks that the runtime provides in addition to the components.
/// `declare` has no schema, because its body is a module.
#[must_use]
pub fn builtin_blocks() -> Vec<(&'static str, &'static Schema)> {
    let schema = |name: &str| match name {
        "argument" => Some(definitions::ArgumentConfig::schema()),
        "export" => Some(ModuleValue::schema()),
        "foreach" => Some(Foreach::schema()),
        _ => {
            Setting::by_name(name).map(Setting::schema).or_else(|| Import::by_name(name).map(Import::schema))
        }
    };
    crate::setting::names().filter_map(|name| Some((name, schema(name)?))).collect()
}

/// The Kubernetes API permissions that a component needs.
pub struct ComponentPermissions {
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
) -> Result<Vec<ComponentPermissions>, Findings> {
    let rules = PlanRules::new(families, stability, version);
    let errors = |diagnostics| Findings { diagnostics, sources: source.texts().clone() };
    let mut draft = Draft::from_source(source, &rules, &PlanContext::default()).map_err(errors)?;
    let scopes = draft.check_values(stability, &Warnings::new(), &PlanContext::default());
    if draft.collector.has_errors() {
        return Err(Findings {
            diagnostics: draft.collector.finish().redacted(&draft.sources),
            sources: draft.sources,
        });
    }
    let node_permissions = |(node, scope): (&PlannedNode, Scope)| {
        let Kind::Component(registration) = node.kind else { return None };
        // This process may lack environment variables that the deployed collector will have.
        let is_known = syntax::unset_variables(&node.block, &scope).is_empty();
        let arguments = registration.decode(&node.block, &scope, stability).ok().filter(|_| is_known);
        let permissions = registration.permissions(arguments.as_deref());
        Some(ComponentPermissions { id: node.id.clone(), permissions, is_exact: arguments.is_some() })
    };
    Ok(draft.nodes.iter().zip(scopes).filter_map(node_permissions).collect())
}

/// The parsed nodes of a source and its structural errors.
struct Draft {
    root: Arc<Module>,
    /// The nodes in source order.
    nodes: Vec<PlannedNode>,
    /// The evaluation order. The order within a cycle is arbitrary.
    order: Vec<usize>,
    collector: FindingCollector,
    sources: Sources,
    secrets: Secrets,
    resolved_imports: ResolvedImports,
    declares: Vec<DefinedComponent>,
    variable_secrets: VariableSecrets,
}

impl Draft {
    fn from_source(source: &Source, rules: &PlanRules, context: &PlanContext) -> Result<Self, Diagnostics> {
        let (files, mut findings) = syntax_errors::parse(source, &rules.catalog)?;
        findings.extend(empty::warning(&files));
        let root = Arc::new(Module::root(&rules.stdlib, source));
        let mut expansion = Expansion::new(rules, context);
        expansion.collector.add(&root, findings);
        expansion.expand_root(root.clone(), files.into_iter().map(|file| file.body).collect());
        expansion.sources.extend(source.texts().clone());
        Ok(Self::ordered(root, expansion))
    }

    fn ordered(root: Arc<Module>, expansion: Expansion<'_>) -> Self {
        let Expansion { mut collector, nodes, sources, secrets, resolved_imports, declares, .. } = expansion;
        let mut diagnostics = Diagnostics::new();
        let order = cycles::order(&nodes, &mut diagnostics);
        collector.add(&root, diagnostics);
        let variable_secrets = VariableSecrets::default();
        Self { root, nodes, order, collector, sources, secrets, resolved_imports, declares, variable_secrets }
    }

    /// Reports errors in unused custom components as warnings, since they do not prevent loading.
    fn check_unused(&mut self, rules: &PlanRules, context: &PlanContext) {
        let mut expansion = Expansion::new(rules, context);
        expansion.declares = std::mem::take(&mut self.declares);
        expansion.expand_unused(&self.root);
        let mut unused = Self::ordered(self.root.clone(), expansion);
        unused.check_values(rules.stability, &Warnings::new(), context);
        let diagnostics = unused.collector.finish().redacted(&Sources::new()).into_iter();
        self.collector.add(
            &self.root,
            diagnostics.map(|diagnostic| Diagnostic {
                severity: diagnostic.severity.min(Severity::Warning),
                ..diagnostic
            }),
        );
    }

    /// Decodes every block that differs from the running graph, with placeholders for component exports.
    /// Returns the scope that was used for each node.
    fn check_values(&mut self, minimum: Stability, warnings: &Warnings, context: &PlanContext) -> Vec<Scope> {
        let unknown_names = context.isolation.map(|_| isolation::unknown_names()).unwrap_or_default();
        let mut values = StaticValues::for_nodes(&self.nodes, unknown_names);
        let mut patterns = pattern_budget::PatternBudget::default();
        let mut scopes = vec![Scope::new(); self.nodes.len()];
        let mut running = context.graph.as_deref().map(Graph::cursor);
        for index in &self.order {
            let (Some(node), Some(slot)) = (self.nodes.get_mut(*index), scopes.get_mut(*index)) else {
                continue;
            };
            let old = running.as_mut().and_then(|find| find(&node.id));
            if let Some(old) = old.filter(|old| node.kind.can_inherit_from(old.kind)) {
                node.live = Some(old.live.clone());
                node.is_unchanged = values.are_unchanged_for(node) && unchanged::is_same_node(node, old);
            }
            if node.is_unchanged {
                values.add(node, Variables::AllSet);
                continue;
            }

            let mut scope = values.scope(node);
            if scope.budget().is_some_and(|budget| budget.exhaustion().is_some()) {
                break;
            }
            match context.isolation {
                Some(isolation) => scope = isolation.restrict(scope, node.kind, &node.block, &mut patterns),
                None => self.variable_secrets.add(node, &scope, context.graph.as_deref()),
            }

            let scope = scope.with_warnings(warnings);
            let errors = match node.decoded {
                Some(_) => Diagnostics::new(),
                None => node.kind.decode(&node.block, &scope, minimum).err().unwrap_or_default(),
            };
            if !errors.has_errors() {
                node.unset_variables = errors.clone();
            }
            let unset = syntax::unset_variables(&node.block, &scope);
            values.add(node, if unset.is_empty() { Variables::AllSet } else { Variables::SomeUnset });
            // Invalid data from a component fails only its own item, when that is evaluated.
            let errors = errors.into_iter().filter(|_| !node.module.has_dynamic_values);
            self.collector.add(&node.scope, errors.chain(unset));
            *slot = scope;
        }
        scopes
    }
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
    PendingImport,
    /// A block that has an error of its own.
    Unusable,
    /// A block that exports nothing.
    NoExports,
}
