//! Finds the literals in a configuration that flow into secrets, including through custom components, so that
//! they can be redacted everywhere.

use std::collections::{HashMap, HashSet};
use std::ops::Range;
use std::sync::Arc;

use syntax::ast::{Attribute, Block, Body, Expr, ExprKind};
use syntax::{Diagnostics, Schema, references};

use super::definitions::{Declare, DefinitionLookup, Definitions};
use crate::catalog::Catalog;
use crate::import::Import;
use crate::setting::IMPORT_PREFIX;

/// The substring that identifies secret types, including lists of secrets.
const SECRET: &str = "secret";

/// Calls `visit` with each expression whose value flows into a secret.
pub(super) fn for_each_secret<'a>(
    blocks: impl Iterator<Item = &'a Block>,
    definitions: &Arc<Definitions>,
    catalog: &Catalog,
    visit: &mut dyn FnMut(&Expr),
) {
    for block in blocks {
        let name = block.full_name();
        let mut visit_all_attributes =
            |body: &Body| body.attributes().for_each(|attribute| visit(&attribute.value));
        match (definitions.find(&name), catalog.get(&name)) {
            (DefinitionLookup::Declare(declare, visible_definitions), _) => {
                let secrets = declare.secrets(&visible_definitions, catalog);
                for attribute in block.body.attributes() {
                    match secrets.contains(&attribute.name.name) {
                        true => visit(&attribute.value),
                        false => visit_credential_urls(&attribute.value, visit),
                    }
                }
            }
            (_, Some(registration)) => visit_schema((registration.arguments)(), &block.body, visit),
            // Redact all of its content. The support bundle includes it as a separate file.
            _ if name == Import::STRING => visit_all_attributes(&block.body),
            _ if name == "declare" => {
                let inner = definitions_in(&block.body, definitions);
                for_each_secret(block.body.blocks(), &inner, catalog, visit);
                visit_secret_defaults(block, &inner, catalog, visit);
            }
            _ if name == "template" => {
                for_each_secret(
                    block.body.blocks(),
                    &definitions_in(&block.body, definitions),
                    catalog,
                    visit,
                );
            }
            _ if name == "foreach" => visit_foreach(block, definitions, catalog, visit),
            // The definition is not available yet, so any argument may be a secret.
            _ if name.contains('.') && !name.starts_with(IMPORT_PREFIX) => visit_all_attributes(&block.body),
            _ => {}
        }
    }
}

/// Finds the secrets in a `foreach` template, and includes the collection if its items flow into secrets.
fn visit_foreach(
    block: &Block,
    definitions: &Arc<Definitions>,
    catalog: &Catalog,
    visit: &mut dyn FnMut(&Expr),
) {
    let inner = definitions_in(&block.body, definitions);
    for_each_secret(block.body.blocks(), &inner, catalog, visit);
    if has_secret_items(block, definitions, catalog)
        && let Some(collection) = find_attribute(block, "collection")
    {
        visit(&collection.value);
    }
}

fn find_attribute<'a>(block: &'a Block, name: &str) -> Option<&'a Attribute> {
    block.body.attributes().find(|attribute| &*attribute.name.name == name)
}

/// Whether the items of a `foreach` flow into secrets in its template.
pub(super) fn has_secret_items(block: &Block, definitions: &Arc<Definitions>, catalog: &Catalog) -> bool {
    let variable = find_attribute(block, "var").and_then(|attribute| match &attribute.value.kind {
        ExprKind::Literal(literal) => Some(literal.text.trim_matches('"').to_owned()),
        _ => None,
    });
    let mut is_secret = false;
    for_each_secret(block.body.blocks(), &definitions_in(&block.body, definitions), catalog, &mut |expr| {
        let mut names = references(expr).into_iter().filter_map(|name| Some(name.path.first()?.0.clone()));
        is_secret |= names.any(|name| Some(&*name) == variable.as_deref());
    });
    is_secret
}

/// Returns the definitions that are visible inside a body, including its own `declare` blocks.
fn definitions_in(body: &Body, outer: &Arc<Definitions>) -> Arc<Definitions> {
    let declares = body.blocks().filter(|block| block.full_name() == "declare").filter_map(|block| {
        let declare = Declare::parse(Arc::new(block.clone()), &outer.scope, &mut Diagnostics::new());
        Some((block.label()?.into(), Arc::new(declare)))
    });
    Arc::new(Definitions {
        declares: declares.collect(),
        imports: HashMap::new(),
        scope: outer.scope.clone(),
        origin: outer.origin.clone(),
        outer: Some(outer.clone()),
    })
}

/// Finds the defaults of a custom component's secret arguments.
fn visit_secret_defaults(
    block: &Block,
    visible_definitions: &Arc<Definitions>,
    catalog: &Catalog,
    visit: &mut dyn FnMut(&Expr),
) {
    let declare =
        Declare::parse(Arc::new(block.clone()), &visible_definitions.scope, &mut Diagnostics::new());
    let secrets = declare.secrets(visible_definitions, catalog);
    let secret = declare.arguments.iter().filter(|argument| secrets.contains(&argument.name));
    secret.filter_map(|argument| argument.default.as_ref()).for_each(visit);
}

/// Whether the attribute with this name is a secret, or contains secrets.
pub(crate) fn is_secret_attribute(schema: &Schema, name: &str) -> bool {
    schema.field(name).is_some_and(|field| field.type_name.contains(SECRET))
        || schema.map_of.as_ref().is_some_and(|info| info.name.contains(SECRET))
}

fn visit_schema(schema: &Schema, body: &Body, visit: &mut dyn FnMut(&Expr)) {
    for attribute in body.attributes() {
        if is_secret_attribute(schema, &attribute.name.name) {
            visit(&attribute.value);
        } else {
            visit_credential_urls(&attribute.value, visit);
        }
    }
    for block in body.blocks() {
        if let Some(nested) = schema.field(&block.full_name()).and_then(|field| field.nested) {
            visit_schema(nested(), &block.body, visit);
        }
    }
}

/// Finds URLs that are assembled with credentials, such as `"http://me:" + argument.password.value +
/// "@host"`.
fn visit_credential_urls(expr: &Expr, visit: &mut dyn FnMut(&Expr)) {
    match &expr.kind {
        ExprKind::Array(items) => items.iter().for_each(|item| visit_credential_urls(item, visit)),
        ExprKind::Object(fields) => {
            fields.iter().for_each(|field| visit_credential_urls(&field.value, visit))
        }
        ExprKind::Paren(inner) => visit_credential_urls(inner, visit),
        ExprKind::Binary(_) | ExprKind::Call(..) => {
            let mut text = String::new();
            concat_literals(expr, &mut text);
            if text.split_once("://").is_some_and(|(_, rest)| rest.contains('@')) {
                visit(expr);
            }
        }
        _ => {}
    }
}

/// Concatenates the literals in an expression.
fn concat_literals(expr: &Expr, text: &mut String) {
    match &expr.kind {
        ExprKind::Literal(literal) => text.push_str(&literal.text),
        ExprKind::Array(items) => items.iter().for_each(|item| concat_literals(item, text)),
        ExprKind::Call(_, arguments) => arguments.iter().for_each(|argument| concat_literals(argument, text)),
        ExprKind::Paren(inner) => concat_literals(inner, text),
        ExprKind::Binary(binary) => {
            [&binary.left, &binary.right].into_iter().for_each(|side| concat_literals(side, text))
        }
        _ => {}
    }
}

/// Collects the ranges of the string literals in an expression, excluding their quotes. Names of environment
/// variables are skipped.
pub(crate) fn literal_ranges(expr: &Expr, ranges: &mut Vec<Range<usize>>) {
    match &expr.kind {
        ExprKind::Literal(_) => {
            let quoted = expr.span.range();
            if quoted.len() > 2 {
                ranges.push(quoted.start + 1..quoted.end - 1);
            }
        }
        ExprKind::Object(fields) => fields.iter().for_each(|field| literal_ranges(&field.value, ranges)),
        ExprKind::Array(items) => items.iter().for_each(|item| literal_ranges(item, ranges)),
        ExprKind::Call(function, arguments) if !is_env_function(function) => {
            arguments.iter().for_each(|argument| literal_ranges(argument, ranges));
        }
        ExprKind::Paren(inner)
        | ExprKind::Unary(_, inner)
        | ExprKind::Access(inner, _)
        | ExprKind::Index(inner, _) => literal_ranges(inner, ranges),
        ExprKind::Binary(binary) => {
            literal_ranges(&binary.left, ranges);
            literal_ranges(&binary.right, ranges);
        }
        ExprKind::Call(..) | ExprKind::Identifier(_) => {}
    }
}

pub(crate) fn is_env_function(function: &Expr) -> bool {
    references(function).iter().any(|name| ["sys.env", "env"].contains(&&*name.dotted()))
}

impl Declare {
    /// Returns the names of the arguments that flow into secrets, and of the exports that contain them.
    pub fn secrets(
        &self,
        visible_definitions: &Arc<Definitions>,
        catalog: &Catalog,
    ) -> Arc<HashSet<Arc<str>>> {
        if let Some(cached) = self.secrets.get() {
            return cached.clone();
        }
        if self.is_being_visited.swap(true, std::sync::atomic::Ordering::Relaxed) {
            return Arc::default(); // recursive definition
        }
        let mut secrets = HashSet::new();
        let inner = definitions_in(&self.block.body, visible_definitions);
        for_each_secret(self.block.body.blocks(), &inner, catalog, &mut |expr| {
            secrets.extend(arguments_in(expr))
        });
        let exports = self.block.body.blocks().filter(|block| block.full_name() == "export");
        let exposes_secret = |export: &&Block| {
            let mut values = export.body.attributes().flat_map(|attribute| arguments_in(&attribute.value));
            values.any(|name| secrets.contains(&name))
        };
        let secret_exports: Vec<Arc<str>> =
            exports.filter(exposes_secret).filter_map(|export| export.label().map(Into::into)).collect();
        secrets.extend(secret_exports);
        self.secrets.get_or_init(|| secrets.into()).clone()
    }
}

/// The arguments that an expression refers to.
fn arguments_in(expr: &Expr) -> Vec<Arc<str>> {
    let name = |reference: &syntax::Reference| match reference.path.as_slice() {
        [(head, _), (name, _), ..] if head == "argument" => Some(name.as_str().into()),
        _ => None,
    };
    references(expr).iter().filter_map(name).collect()
}
