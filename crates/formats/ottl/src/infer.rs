//! Infers the context of statements that do not specify one.

use otlp::Kind;

use crate::context::Context;
use crate::error::{Error, Fault};
use crate::functions;
use crate::parser;
use crate::tree::{Call, Is, Logic, Node, Path};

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
        let mut names = Names::default();
        let read = parser::statement(text).map(|tree| {
            names.call(&tree.edit);
            tree.condition.iter().for_each(|condition| names.logic(condition));
        });
        read.map_err(|fault| fault.in_text(text).of("statement", at + 1))?;
        texts.push(("statement", at + 1, text, names));
    }
    for (at, text) in conditions.into_iter().enumerate() {
        let mut names = Names::default();
        let read = parser::condition(text).map(|tree| names.logic(&tree));
        read.map_err(|fault| fault.in_text(text).of("condition", at + 1))?;
        texts.push(("condition", at + 1, text, names));
    }
    let mut lowest: Option<Context> = None;
    for (what, number, text, names) in &texts {
        for path in &names.paths {
            let context = named(path, kind).map_err(|fault| fault.in_text(text).of(what, *number))?;
            let is_lower = |other| place(context) < place(other);
            lowest = Some(lowest.filter(|other| !is_lower(*other)).unwrap_or(context));
        }
    }
    let Some(lowest) = lowest else {
        let fault = Fault::new(
            0,
            format!(
                "cannot infer the context: no path has a context prefix, such as `{}.attributes`",
                item(kind).name()
            ),
        );
        return Err(fault.in_text(""));
    };
    let knows = |context: Context| texts.iter().all(|(.., names)| names.unknown(context).is_none());
    let below = Context::ALL.into_iter().filter(|context| context.is_in(kind) && *context != lowest);
    let mut below = below.filter(|context| context.groups().iter().any(|(name, ..)| *name == lowest.name()));
    if knows(lowest) {
        return Ok(lowest);
    }
    below.find(|context| knows(*context)).map_or_else(
        || {
            let first = texts.iter().find_map(|(what, number, text, names)| {
                let (at, name) = names.unknown(lowest)?;
                let message =
                    format!("`{name}` is not defined in `{}` or any context below it", lowest.name());
                Some(Fault::new(at, message).in_text(text).of(what, *number))
            });
            Err(first.unwrap_or_else(|| Fault::new(0, "no context matches").in_text("")))
        },
        Ok,
    )
}

fn place(context: Context) -> usize {
    Context::ALL.iter().position(|other| *other == context).unwrap_or(usize::MAX)
}

/// Returns the context that error messages use as an example for a signal.
fn item(kind: Kind) -> Context {
    match kind {
        Kind::Traces => Context::Span,
        Kind::Metrics => Context::DataPoint,
        Kind::Logs => Context::Log,
    }
}

/// Returns the context that a path starts with.
fn named(path: &Path, kind: Kind) -> Result<Context, Fault> {
    let first = &path.fields[0].name;
    let found = Context::named(first).filter(|context| path.fields.len() > 1 && context.is_in(kind));
    found.ok_or_else(|| {
        let name = path.name();
        let known: Vec<&str> =
            Context::ALL.iter().filter(|c| c.is_in(kind)).map(|context| context.name()).collect();
        let message = match Context::named(first).filter(|_| path.fields.len() > 1) {
            Some(_) => {
                format!("{} have no context `{first}`; expected one of {}", kind.name(), known.join(", "))
            }
            None => {
                let own = item(kind).name();
                format!("`{name}` must start with a context name, such as `{own}.{name}`")
            }
        };
        Fault::new(path.at, message)
    })
}

/// The names that a statement uses.
#[derive(Default)]
struct Names {
    paths: Vec<Path>,
    functions: Vec<(usize, String)>,
    choices: Vec<(usize, String)>,
}

impl Names {
    /// Returns the first function or enum symbol that `context` does not define.
    fn unknown(&self, context: Context) -> Option<(usize, &str)> {
        let function = self.functions.iter().find(|(_, name)| !functions::is_known(name, context));
        let choice = self.choices.iter().find(|(_, name)| context.choice(name).is_none());
        function.or(choice).map(|(at, name)| (*at, name.as_str()))
    }

    fn call(&mut self, call: &Call) {
        self.functions.push((call.at, call.name.clone()));
        call.arguments.iter().for_each(|argument| self.node(&argument.value));
        call.keys.iter().for_each(|key| self.node(key));
    }

    fn logic(&mut self, logic: &Logic) {
        match logic {
            Logic::Or(terms) | Logic::And(terms) => terms.iter().for_each(|term| self.logic(term)),
            Logic::Not(inner) => self.logic(inner),
            Logic::Compared(left, _, right) => {
                self.node(left);
                self.node(right);
            }
            Logic::Plain(node) => self.node(node),
        }
    }

    fn node(&mut self, node: &Node) {
        match &node.is {
            Is::Path(path) => {
                self.paths.push(path.clone());
                path.fields.iter().flat_map(|field| &field.keys).for_each(|key| self.node(key));
            }
            Is::Call(call) => self.call(call),
            // A function name is not an enum symbol.
            Is::Name(name) if functions::row(name).is_none() => self.choices.push((node.at, name.clone())),
            Is::List(nodes) => nodes.iter().for_each(|node| self.node(node)),
            Is::Map(pairs) => pairs.iter().for_each(|(_, node)| self.node(node)),
            Is::Negated(inner) => self.node(inner),
            Is::Sum(left, _, right) => {
                self.node(left);
                self.node(right);
            }
            _ => {}
        }
    }
}
