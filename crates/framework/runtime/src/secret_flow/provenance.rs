//! Determines which parts of an expression's value come from variables, files and remote sources, and which
//! nodes have passed them on.

use std::cell::OnceCell;
use std::collections::BTreeSet;
use std::sync::Arc;

use syntax::ast::{Expr, ExprKind};
use syntax::{Scope, Value};

use crate::footprint::overlap;
use crate::module::Module;
use crate::plan::{Dependency, is_env_function};

/// Texts are compared pairwise. A value with more of them is a document, and counts as external as a whole.
const MAX_TEXTS: usize = 1000;

/// Where a value comes from.
#[derive(Clone, Default)]
pub(crate) struct Provenance {
    pub(super) carriers: BTreeSet<Carrier>,
    pub(super) external: External,
}

/// A node whose value is part of another value.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Carrier {
    pub id: Arc<str>,
    /// The name of the export, or `None` for all that the node holds.
    pub export: Option<String>,
    /// Whether it contributes text from outside the configuration.
    pub is_external: bool,
}

/// The parts of a value that come from outside the configuration.
#[derive(Clone)]
pub(super) enum External {
    Texts(BTreeSet<Arc<str>>),
    Whole,
}

impl Default for External {
    fn default() -> Self {
        Self::Texts(BTreeSet::new())
    }
}

impl External {
    pub fn is_empty(&self) -> bool {
        matches!(self, Self::Texts(texts) if texts.is_empty())
    }

    /// Returns the external parts of `text`, which is one of the value's strings.
    pub fn parts_of<'a>(&'a self, text: &'a str) -> Vec<&'a str> {
        match self {
            Self::Whole => Vec::from_iter(Some(text).filter(|text| !text.is_empty())),
            Self::Texts(texts) => {
                texts.iter().map(|part| &**part).filter(|part| text.contains(part)).collect()
            }
        }
    }
}

/// What a [`Tracer`] needs to know about the other nodes.
pub(crate) trait Upstream {
    /// Returns the provenance of the value that a module argument, a module export or a `foreach` passes on.
    /// Returns `None` for a component.
    fn relayed(&self, id: &str) -> Option<Arc<Provenance>>;

    /// Returns the exports of a dependency, by the name that the block uses for it.
    fn exports(&self, name: &str) -> Option<&Value>;

    /// Creates the scope of the block's expressions.
    fn scope(&self) -> Scope;
}

/// Follows the expressions of one block to their origins.
pub(crate) struct Tracer<'a> {
    module: &'a Module,
    dependencies: &'a [Dependency],
    upstream: &'a dyn Upstream,
    /// Most blocks have no external text, and need no scope.
    scope: OnceCell<Scope>,
}

impl<'a> Tracer<'a> {
    /// `module` is the one in whose scope the expressions are evaluated.
    pub fn new(module: &'a Module, dependencies: &'a [Dependency], upstream: &'a dyn Upstream) -> Self {
        Self { module, dependencies, upstream, scope: OnceCell::new() }
    }

    /// Returns the value of an expression, or null if it has none.
    pub(super) fn eval(&self, expr: &Expr) -> Value {
        syntax::eval(expr, self.scope.get_or_init(|| self.upstream.scope())).unwrap_or_default()
    }

    pub(super) fn provenance(&self, expr: &Expr) -> Provenance {
        match (&expr.kind, expr.dotted_name()) {
            (_, Some(name)) => self.select(self.reference(&name), expr),
            (ExprKind::Access(inner, _) | ExprKind::Index(inner, _) | ExprKind::Paren(inner), _) => {
                self.select(self.provenance(inner), expr)
            }
            (ExprKind::Call(function, _), _) if is_env_function(function) => {
                Provenance { external: External::Whole, ..Provenance::default() }
            }
            (ExprKind::Call(_, arguments), _) => self.combine(&Vec::from_iter(arguments), expr),
            _ => self.combine(&expr.children(), expr),
        }
    }

    fn reference(&self, name: &str) -> Provenance {
        let mut relays = Vec::from_iter(self.foreach_of(name));
        let mut provenance = Provenance::default();

        for dependency in self.dependencies.iter().filter(|dependency| overlap(name, &dependency.name)) {
            if let Some(relayed) = self.upstream.relayed(&dependency.id) {
                relays.push((dependency.id.clone(), relayed));
                continue;
            }

            let export = name.split('.').nth(dependency.name.split('.').count());
            let value = match (self.upstream.exports(&dependency.name), export) {
                (Some(Value::Object(exports)), Some(export)) => exports.get(export),
                (exports, _) => exports,
            };
            // Lists are the results of discovery, whose paths and parameters stay readable.
            let is_external =
                value.is_some_and(|value| matches!(value, Value::Object(_)) || text_of(value).is_some());
            if is_external {
                provenance.external = External::Whole;
            }
            let (id, export) = (dependency.id.clone(), export.map(str::to_owned));
            provenance.carriers.insert(Carrier { id, export, is_external });
        }

        for (id, relayed) in relays {
            provenance.carriers.extend(relayed.carriers.iter().cloned());
            provenance.carriers.insert(Carrier {
                id,
                export: None,
                is_external: !relayed.external.is_empty(),
            });
            match (&mut provenance.external, &relayed.external) {
                (External::Texts(texts), External::Texts(more)) => texts.extend(more.iter().cloned()),
                (external, _) => *external = External::Whole,
            }
        }
        provenance
    }

    /// Returns the ID and the collection's provenance of the `foreach` whose variable a name refers to.
    fn foreach_of(&self, name: &str) -> Option<(Arc<str>, Arc<Provenance>)> {
        let mut modules = std::iter::successors(Some(self.module), |module| module.outer().map(Arc::as_ref));
        let item = modules.find(|module| {
            module.instantiations().next().is_some_and(|(block, _)| {
                let variable = block.body.attribute("var").and_then(|var| var.value.string_literal());
                variable.is_some_and(|variable| overlap(name, &variable)) && block.full_name() == "foreach"
            })
        })?;

        let id = item.owner()?;
        let collection = self.upstream.relayed(&id)?;
        Some((id.into(), collection))
    }

    /// Narrows the provenance of a container to the element that `expr` selects.
    fn select(&self, mut provenance: Provenance, expr: &Expr) -> Provenance {
        if let External::Texts(texts) = &mut provenance.external
            && !texts.is_empty()
            && let Some(selected) = text_of(&self.eval(expr))
        {
            texts.retain(|text| selected.contains(&**text));
        }
        provenance
    }

    /// Returns the provenance of `expr`, which is computed from `operands`. If it changes an external text, as
    /// decoding does, its whole result is external.
    fn combine(&self, operands: &[&Expr], expr: &Expr) -> Provenance {
        let is_literal = matches!(expr.kind, ExprKind::Array(_) | ExprKind::Object(_));
        let mut carriers = BTreeSet::new();
        let mut texts = BTreeSet::new();

        for operand in operands {
            let provenance = self.provenance(operand);
            match provenance.external {
                External::Whole if operands.len() == 1 && !is_literal => return provenance,
                External::Whole => collect_texts(&self.eval(operand), &mut texts),
                External::Texts(more) => texts.extend(more),
            }
            carriers.extend(provenance.carriers);
        }

        let is_whole = texts.len() > MAX_TEXTS || !is_literal && !self.preserves(&texts, expr);
        Provenance { carriers, external: if is_whole { External::Whole } else { External::Texts(texts) } }
    }

    /// Whether the value of `expr` contains all of `texts`.
    fn preserves(&self, texts: &BTreeSet<Arc<str>>, expr: &Expr) -> bool {
        let mut results = BTreeSet::new();
        if !texts.is_empty() {
            collect_texts(&self.eval(expr), &mut results);
        }
        texts
            .iter()
            .all(|text| results.contains(text) || results.iter().any(|result| result.contains(&**text)))
    }
}

/// Returns the text of a string, a secret or a number.
pub(super) fn text_of(value: &Value) -> Option<Arc<str>> {
    match value {
        Value::String(text) => Some(text.clone()),
        Value::Bytes(bytes) => Some(String::from_utf8_lossy(bytes).into()),
        Value::Secret(secret) => Some(secret.expose().into()),
        Value::OptionalSecret(secret) => Some(secret.expose().into()),
        Value::Number(_) => Some(value.to_string().into()),
        _ => None,
    }
}

/// Collects the non-empty texts in a value, until there are more than [`MAX_TEXTS`].
fn collect_texts(value: &Value, texts: &mut BTreeSet<Arc<str>>) {
    match value {
        _ if texts.len() > MAX_TEXTS => {}
        Value::Object(fields) => fields.iter().for_each(|(_, field)| collect_texts(field, texts)),
        Value::Array(items) if items.segments().is_none() => {
            items.iter().for_each(|item| collect_texts(item, texts));
        }
        _ => texts.extend(text_of(value).filter(|text| !text.is_empty())),
    }
}
