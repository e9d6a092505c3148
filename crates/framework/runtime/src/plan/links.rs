//! Resolves the references in expressions to other blocks or to the standard library.

use std::collections::HashMap;
use std::sync::Arc;

use syntax::ast::{Block, Body};
use syntax::{Diagnostic, Diagnostics, Object, Reference, Scope, Span, Value, references_in_body, stdlib};

use super::{Dependency, IdKind, Ids, PlanRules, unresolved};
use crate::module::{MODULE_PATH, Module};

/// The names that are visible to the expressions of a body.
pub(super) struct VisibleNames {
    pub module: Arc<Module>,
    pub ids: Ids,
    /// The module's arguments, each with its value if that does not depend on component exports.
    pub arguments: HashMap<Arc<str>, Option<Value>>,
    /// The searches for the corrections of unknown names, if this is the outermost scope.
    pub searches: unresolved::Searches,
    /// The variable name of a `foreach` item.
    pub variable: Option<Arc<str>>,
    /// The enclosing names, which a `foreach` item can also reference.
    pub outer: Option<Arc<VisibleNames>>,
}

impl VisibleNames {
    /// Iterates over the scopes, innermost first.
    pub fn scopes(&self) -> impl Iterator<Item = &Self> {
        std::iter::successors(Some(self), |names| names.outer.as_deref())
    }

    fn is_builtin_or_variable(&self, name: &str) -> bool {
        name == MODULE_PATH
            || stdlib::is_name(name)
            || self.scopes().any(|names| names.variable.as_deref() == Some(name))
    }

    /// Returns the scope for a body that does not depend on any component, or `None` if it does.
    pub fn static_scope(&self, body: &Body) -> Option<Scope> {
        let mut values = Vec::new();
        for reference in references_in_body(body) {
            let (head, _) = reference.path.first()?;
            if self.is_builtin_or_variable(head) {
                continue;
            }
            let (name, _) = reference.path.get(1).filter(|_| head == "argument")?;
            let value = self.scopes().find_map(|names| names.arguments.get(&**name))?.clone()?;
            values.push((format!("argument.{name}"), wrap_argument(value)));
        }
        Some(self.module.scope_with(values.iter().map(|(name, value)| (name.as_str(), value.clone()))))
    }
}

/// Wraps a value in the object that `argument.name` evaluates to.
pub(crate) fn wrap_argument(value: Value) -> Value {
    Value::object(Object::from_iter([("value", value)]))
}

/// The resolved references of a block.
#[derive(Default)]
pub(super) struct Links {
    /// The referenced nodes.
    pub dependencies: Vec<Dependency>,
    /// The dotted names that cannot be evaluated. An error has been reported at the reference or at its
    /// target.
    pub unresolved_names: Vec<Arc<str>>,
}

/// Resolves the references of a block, and reports those that are unresolved or not permitted.
pub(super) fn resolve_references(
    block: &Block,
    names: &VisibleNames,
    rules: &PlanRules,
    findings: &mut Diagnostics,
) -> Links {
    let mut links = Links::default();
    // Text without quotes, such as `my-app`, can consist of several references.
    let mut reported = Span::default();
    for reference in references_in_body(&block.body) {
        let error = match resolve(&reference, names) {
            Resolved::Block { segment_count, name, kind, module } => {
                findings.extend(missing_export(&reference, segment_count, kind));
                add(&mut links.dependencies, name, kind, module, (&reference, segment_count));
                continue;
            }
            Resolved::Unusable => None,
            Resolved::BuiltinOrVariable => match stdlib::stability_error(&reference, rules.stability) {
                Some(reason) => Some(Diagnostic::error(&reference.file, reference.span(), reason)),
                None => continue,
            },
            Resolved::NotFound if reported.contains(reference.span()) => None,
            Resolved::NotFound => {
                let error = unresolved::unknown_name(&reference, &block.body, names, &rules.catalog);
                reported = error.span;
                Some(error)
            }
        };
        findings.extend(error);
        links.unresolved_names.push(reference.dotted().into());
    }
    links
}

enum Resolved<'a> {
    /// The first `length` segments name this block in this module.
    Block {
        segment_count: usize,
        name: Arc<str>,
        kind: &'a IdKind,
        module: &'a Module,
    },
    /// A block that has an error of its own.
    Unusable,
    /// The standard library or a variable.
    BuiltinOrVariable,
    NotFound,
}

/// Resolves a reference to the shortest prefix that is a block ID. Blocks take precedence over the standard
/// library, and inner scopes over outer ones.
fn resolve<'a>(reference: &Reference, names: &'a VisibleNames) -> Resolved<'a> {
    let head = reference.path.first().map_or("", |(name, _)| name.as_str());
    for names in names.scopes() {
        let mut prefix = String::new();
        for (index, (name, _)) in reference.path.iter().enumerate() {
            if index > 0 {
                prefix.push('.');
            }
            prefix.push_str(name);
            match names.ids.get_key_value(prefix.as_str()) {
                Some((_, IdKind::Unusable)) => return Resolved::Unusable,
                Some((_, IdKind::NoExports)) | None => {}
                Some((name, kind)) => {
                    let (name, module) = (name.clone(), &*names.module);
                    return Resolved::Block { segment_count: index + 1, name, kind, module };
                }
            }
        }
        if names.variable.as_deref() == Some(head) {
            return Resolved::BuiltinOrVariable;
        }
    }
    if names.is_builtin_or_variable(head) { Resolved::BuiltinOrVariable } else { Resolved::NotFound }
}

/// Returns an error if the reference names a field that the block does not export.
fn missing_export(reference: &Reference, segment_count: usize, kind: &IdKind) -> Option<Diagnostic> {
    let (name, span) = reference.path.get(segment_count)?;
    let known: Vec<&str> = match kind {
        IdKind::Component(registration) => {
            let exports = (registration.exports)();
            if exports.map_of.is_some() {
                return None;
            }
            exports.fields.iter().map(|field| field.name.as_str()).collect()
        }
        IdKind::Argument => vec!["value"],
        IdKind::Custom(declare) => declare.exports.iter().map(|name| &**name).collect(),
        IdKind::PendingImport | IdKind::Unusable | IdKind::NoExports => return None,
    };
    (!known.contains(&name.as_str())).then(|| unresolved::unknown_export(reference, (name, *span), &known))
}

/// Adds a dependency. A reference to a custom component depends on the `export` nodes inside it.
fn add(
    dependencies: &mut Vec<Dependency>,
    name: Arc<str>,
    kind: &IdKind,
    module: &Module,
    (reference, segment_count): (&Reference, usize),
) {
    let mut add = |id: String, name: Arc<str>, segment_count: usize| {
        let fields = reference.path.iter().skip(segment_count).map(|(name, _)| name.clone()).collect();
        match dependencies.iter_mut().find(|dependency| *dependency.id == *id) {
            Some(dependency) => dependency.fields.push(fields),
            None => {
                let (id, span) = (id.into(), reference.span());
                dependencies.push(Dependency { id, name, span, fields: vec![fields] });
            }
        }
    };
    let id = module.global_id(&name);
    let IdKind::Custom(declare) = kind else { return add(id, name, segment_count) };
    let named = reference.path.get(segment_count).map(|(export, _)| export.as_str());
    for export in declare.exports.iter().filter(|export| named.is_none_or(|named| named == &***export)) {
        let segment_count = segment_count + usize::from(named.is_some());
        add(format!("{id}/export.{export}"), format!("{name}.{export}").into(), segment_count);
    }
}
