//! Infers the context of statements that do not specify one.

use otlp::Kind;

use crate::context::Context;
use crate::error::{CompileError, Error};
use crate::functions;
use crate::parser;
use crate::tree::{BoolExpr, Call, Node, NodeKind, Path};

/// Returns the lowest context that the paths of the statements and conditions refer to. For example, a single
/// `datapoint.…` path makes all of them run per data point.
///
/// If that context lacks a function or an enum symbol, the result is the lowest context below it that has all
/// of them. Every path must start with a context name.
///
/// # Errors
/// Returns an error if a statement or condition is invalid, or if no context fits. The message identifies the
/// statement or condition.
pub fn infer<'t>(
    statements: impl IntoIterator<Item = &'t str>,
    conditions: impl IntoIterator<Item = &'t str>,
    kind: Kind,
) -> Result<Context, Error> {
    let mut texts = Vec::new();
    for (at, text) in statements.into_iter().enumerate() {
        let mut names = UsedNames::default();
        let parsed = parser::statement(text).map(|tree| {
            names.call(&tree.edit);
            tree.condition.iter().for_each(|condition| names.bool_expr(condition));
        });
        parsed.map_err(|error| error.in_text(text).in_item("statement", at + 1))?;
        texts.push(("statement", at + 1, text, names));
    }
    for (at, text) in conditions.into_iter().enumerate() {
        let mut names = UsedNames::default();
        let parsed = parser::condition(text).map(|tree| names.bool_expr(&tree));
        parsed.map_err(|error| error.in_text(text).in_item("condition", at + 1))?;
        texts.push(("condition", at + 1, text, names));
    }
    let mut lowest: Option<Context> = None;
    for (item_kind, number, text, names) in &texts {
        for path in &names.paths {
            let context =
                path_context(path, kind).map_err(|error| error.in_text(text).in_item(item_kind, *number))?;
            if lowest.is_none_or(|other| rank(context) < rank(other)) {
                lowest = Some(context);
            }
        }
    }
    let Some(lowest) = lowest else {
        let error = CompileError::new(
            0,
            format!(
                "cannot infer the context: no path has a context prefix, such as `{}.attributes`",
                example_context(kind).name()
            ),
        );
        return Err(error.in_text(""));
    };
    let defines_all =
        |context: Context| texts.iter().all(|(.., names)| names.first_undefined(context).is_none());
    let lower_contexts =
        Context::ALL.into_iter().filter(|context| context.applies_to(kind) && *context != lowest);
    let mut lower_contexts =
        lower_contexts.filter(|context| context.prefixes().iter().any(|(name, ..)| *name == lowest.name()));
    if defines_all(lowest) {
        return Ok(lowest);
    }
    if let Some(context) = lower_contexts.find(|context| defines_all(*context)) {
        return Ok(context);
    }
    for (item_kind, number, text, names) in &texts {
        if let Some((at, name)) = names.first_undefined(lowest) {
            let message = format!("`{name}` is not defined in `{}` or any context below it", lowest.name());
            return Err(CompileError::new(at, message).in_text(text).in_item(item_kind, *number));
        }
    }
    Err(CompileError::new(0, "no context matches").in_text(""))
}

fn rank(context: Context) -> usize {
    Context::ALL.iter().position(|other| *other == context).unwrap_or(usize::MAX)
}

/// Returns the context that error messages use as an example for a signal.
fn example_context(kind: Kind) -> Context {
    match kind {
        Kind::Traces => Context::Span,
        Kind::Metrics => Context::DataPoint,
        Kind::Logs => Context::Log,
    }
}

/// Returns the context that a path starts with.
fn path_context(path: &Path, kind: Kind) -> Result<Context, CompileError> {
    let first = &path.fields[0].name;
    if first == crate::request::PREFIX && path.fields.len() > 1 {
        return Ok(Context::Resource); // Every context has these paths, and this one is the highest.
    }
    let found = Context::from_name(first).filter(|context| path.fields.len() > 1 && context.applies_to(kind));
    found.ok_or_else(|| {
        let name = path.name();
        let context_names: Vec<&str> =
            Context::ALL.iter().filter(|c| c.applies_to(kind)).map(|context| context.name()).collect();
        let message = match Context::from_name(first).filter(|_| path.fields.len() > 1) {
            Some(_) => {
                format!(
                    "{} have no context `{first}`; expected one of {}",
                    kind.name(),
                    context_names.join(", ")
                )
            }
            None => {
                let example = example_context(kind).name();
                format!("`{name}` must start with a context name, such as `{example}.{name}`")
            }
        };
        CompileError::new(path.at, message)
    })
}

/// The names that a statement uses.
#[derive(Default)]
struct UsedNames {
    paths: Vec<Path>,
    functions: Vec<(usize, String)>,
    enum_symbols: Vec<(usize, String)>,
}

impl UsedNames {
    /// Returns the first function or enum symbol that `context` does not define.
    fn first_undefined(&self, context: Context) -> Option<(usize, &str)> {
        let function = self.functions.iter().find(|(_, name)| !functions::is_defined(name, context));
        let enum_symbol = self.enum_symbols.iter().find(|(_, name)| context.enum_value(name).is_none());
        function.or(enum_symbol).map(|(at, name)| (*at, name.as_str()))
    }

    fn call(&mut self, call: &Call) {
        self.functions.push((call.at, call.name.clone()));
        call.arguments.iter().for_each(|argument| self.node(&argument.value));
        call.keys.iter().for_each(|key| self.node(key));
    }

    fn bool_expr(&mut self, bool_expr: &BoolExpr) {
        match bool_expr {
            BoolExpr::Or(terms) | BoolExpr::And(terms) => terms.iter().for_each(|term| self.bool_expr(term)),
            BoolExpr::Not(inner) => self.bool_expr(inner),
            BoolExpr::Comparison(left, _, right) => {
                self.node(left);
                self.node(right);
            }
            BoolExpr::Plain(node) => self.node(node),
        }
    }

    fn node(&mut self, node: &Node) {
        match &node.kind {
            NodeKind::Path(path) => {
                self.paths.push(path.clone());
                path.fields.iter().flat_map(|field| &field.keys).for_each(|key| self.node(key));
            }
            NodeKind::Call(call) => self.call(call),
            // A function name is not an enum symbol.
            NodeKind::Name(name) if functions::definition(name).is_none() => {
                self.enum_symbols.push((node.at, name.clone()))
            }
            NodeKind::List(nodes) => nodes.iter().for_each(|node| self.node(node)),
            NodeKind::Map(pairs) => pairs.iter().for_each(|(_, node)| self.node(node)),
            NodeKind::Negated(inner) => self.node(inner),
            NodeKind::Arithmetic(left, _, right) => {
                self.node(left);
                self.node(right);
            }
            _ => {}
        }
    }
}
