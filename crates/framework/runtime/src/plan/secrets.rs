//! Finds the literals in a configuration that flow into secrets, including through custom components, so that
//! they can be redacted everywhere.

use std::collections::{HashMap, HashSet};
use std::ops::Range;
use std::sync::Arc;

use syntax::ast::{Attribute, Block, Body, Expr, ExprKind};
use syntax::{Diagnostics, Schema, references};

use super::definitions::{Declare, Definitions, Found};
use crate::catalog::Catalog;
use crate::import::Import;
use crate::setting::IMPORTS;

/// The substring that identifies secret types, including lists of secrets.
const SECRET: &str = "secret";

/// Calls `found` with each expression whose value flows into a secret.
pub(super) fn each<'a>(
    blocks: impl Iterator<Item = &'a Block>,
    definitions: &Arc<Definitions>,
    catalog: &Catalog,
    found: &mut dyn FnMut(&Expr),
) {
    for block in blocks {
        let name = block.full_name();
        let mut all = |body: &Body| body.attributes().for_each(|attribute| found(&attribute.value));
        match (definitions.find(&name), catalog.get(&name)) {
            (Found::Declare(declare, home), _) => {
                let secrets = declare.secrets(&home, catalog);
                for attribute in block.body.attributes() {
                    match secrets.contains(&attribute.name.name) {
                        true => found(&attribute.value),
                        false => logins(&attribute.value, found),
                    }
                }
            }
            (_, Some(registration)) => of_schema((registration.arguments)(), &block.body, found),
            // Redact all of its content. The support bundle includes it as a separate file.
            _ if name == Import::STRING => all(&block.body),
            _ if name == "declare" => {
                let inner = within(&block.body, definitions);
                each(block.body.blocks(), &inner, catalog, found);
                defaults(block, &inner, catalog, found);
            }
            _ if name == "template" => {
                each(block.body.blocks(), &within(&block.body, definitions), catalog, found);
            }
            _ if name == "foreach" => of_items(block, definitions, catalog, found),
            // The definition is not available yet, so any argument may be a secret.
            _ if name.contains('.') && !name.starts_with(IMPORTS) => all(&block.body),
            _ => {}
        }
    }
}

/// Finds the secrets in a `foreach` template, and includes the collection if its items flow into secrets.
fn of_items(block: &Block, definitions: &Arc<Definitions>, catalog: &Catalog, found: &mut dyn FnMut(&Expr)) {
    let inner = within(&block.body, definitions);
    each(block.body.blocks(), &inner, catalog, found);
    if has_secret_items(block, definitions, catalog)
        && let Some(collection) = given(block, "collection")
    {
        found(&collection.value);
    }
}

fn given<'a>(block: &'a Block, name: &str) -> Option<&'a Attribute> {
    block.body.attributes().find(|attribute| &*attribute.name.name == name)
}

/// Whether the items of a `foreach` flow into secrets in its template.
pub(super) fn has_secret_items(block: &Block, definitions: &Arc<Definitions>, catalog: &Catalog) -> bool {
    let variable = given(block, "var").and_then(|attribute| match &attribute.value.kind {
        ExprKind::Literal(literal) => Some(literal.text.trim_matches('"').to_owned()),
        _ => None,
    });
    let mut is_secret = false;
    each(block.body.blocks(), &within(&block.body, definitions), catalog, &mut |expr| {
        let mut names = references(expr).into_iter().filter_map(|name| Some(name.path.first()?.0.clone()));
        is_secret |= names.any(|name| Some(&*name) == variable.as_deref());
    });
    is_secret
}

/// Returns the definitions that are visible inside a body, including its own `declare` blocks.
fn within(body: &Body, outer: &Arc<Definitions>) -> Arc<Definitions> {
    let declares = body.blocks().filter(|block| block.full_name() == "declare").filter_map(|block| {
        let declare = Declare::of(Arc::new(block.clone()), &outer.scope, &mut Diagnostics::new());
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
fn defaults(block: &Block, home: &Arc<Definitions>, catalog: &Catalog, found: &mut dyn FnMut(&Expr)) {
    let declare = Declare::of(Arc::new(block.clone()), &home.scope, &mut Diagnostics::new());
    let secrets = declare.secrets(home, catalog);
    let secret = declare.arguments.iter().filter(|argument| secrets.contains(&argument.name));
    secret.filter_map(|argument| argument.default.as_ref()).for_each(found);
}

fn of_schema(schema: &Schema, body: &Body, found: &mut dyn FnMut(&Expr)) {
    for attribute in body.attributes() {
        let named = schema.field(&attribute.name.name).map(|field| &field.type_name);
        let map = schema.map_of.as_ref().map(|info| info.name.clone());
        if named.is_some_and(|name| name.contains(SECRET)) || map.is_some_and(|name| name.contains(SECRET)) {
            found(&attribute.value);
        } else {
            logins(&attribute.value, found);
        }
    }
    for block in body.blocks() {
        if let Some(nested) = schema.field(&block.full_name()).and_then(|field| field.nested) {
            of_schema(nested(), &block.body, found);
        }
    }
}

/// Finds URLs that are assembled with credentials, such as `"http://me:" + argument.password.value +
/// "@host"`.
fn logins(expr: &Expr, found: &mut dyn FnMut(&Expr)) {
    match &expr.kind {
        ExprKind::Array(items) => items.iter().for_each(|item| logins(item, found)),
        ExprKind::Object(fields) => fields.iter().for_each(|field| logins(&field.value, found)),
        ExprKind::Paren(inner) => logins(inner, found),
        ExprKind::Binary(_) | ExprKind::Call(..) => {
            let mut text = String::new();
            written(expr, &mut text);
            if text.split_once("://").is_some_and(|(_, rest)| rest.contains('@')) {
                found(expr);
            }
        }
        _ => {}
    }
}

/// Concatenates the literals in an expression.
fn written(expr: &Expr, text: &mut String) {
    match &expr.kind {
        ExprKind::Literal(literal) => text.push_str(&literal.text),
        ExprKind::Array(items) => items.iter().for_each(|item| written(item, text)),
        ExprKind::Call(_, arguments) => arguments.iter().for_each(|argument| written(argument, text)),
        ExprKind::Paren(inner) => written(inner, text),
        ExprKind::Binary(binary) => {
            [&binary.left, &binary.right].into_iter().for_each(|side| written(side, text))
        }
        _ => {}
    }
}

/// Collects the ranges of the string literals in an expression, excluding their quotes. Names of environment
/// variables are skipped.
pub(super) fn texts(expr: &Expr, found: &mut Vec<Range<usize>>) {
    match &expr.kind {
        ExprKind::Literal(_) => {
            let quoted = expr.span.range();
            found.extend((quoted.len() > 2).then(|| quoted.start + 1..quoted.end - 1));
        }
        ExprKind::Object(fields) => fields.iter().for_each(|field| texts(&field.value, found)),
        ExprKind::Array(items) => items.iter().for_each(|item| texts(item, found)),
        ExprKind::Call(function, arguments) if !is_environment(function) => {
            arguments.iter().for_each(|argument| texts(argument, found));
        }
        ExprKind::Paren(inner)
        | ExprKind::Unary(_, inner)
        | ExprKind::Access(inner, _)
        | ExprKind::Index(inner, _) => texts(inner, found),
        ExprKind::Binary(binary) => {
            texts(&binary.left, found);
            texts(&binary.right, found);
        }
        ExprKind::Call(..) | ExprKind::Identifier(_) => {}
    }
}

fn is_environment(function: &Expr) -> bool {
    references(function).iter().any(|name| ["sys.env", "env"].contains(&&*name.dotted()))
}

impl Declare {
    /// Returns the names of the arguments that flow into secrets, and of the exports that contain them.
    pub fn secrets(&self, home: &Arc<Definitions>, catalog: &Catalog) -> Arc<HashSet<Arc<str>>> {
        if let Some(known) = self.secrets.get() {
            return known.clone();
        }
        if self.is_looked_at.swap(true, std::sync::atomic::Ordering::Relaxed) {
            return Arc::default(); // recursive definition
        }
        let mut secrets = HashSet::new();
        let inner = within(&self.block.body, home);
        each(self.block.body.blocks(), &inner, catalog, &mut |expr| secrets.extend(arguments_in(expr)));
        let exports = self.block.body.blocks().filter(|block| block.full_name() == "export");
        let tells = |export: &&Block| {
            let mut values = export.body.attributes().flat_map(|attribute| arguments_in(&attribute.value));
            values.any(|name| secrets.contains(&name))
        };
        let telling: Vec<Arc<str>> =
            exports.filter(tells).filter_map(|export| export.label().map(Into::into)).collect();
        secrets.extend(telling);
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
