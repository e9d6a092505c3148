//! Call arguments. They are checked against the parameters when a statement is parsed, and passed to the
//! function as typed values at run time.

use std::borrow::Cow;

use jiff::tz::TimeZone;
use otlp::Value;

use super::clock::Clock;
use super::grok::Grok;
use super::pattern::Pattern;
use super::texts::camel;
use super::{Does, Parameter, Row, Takes};
use crate::datum::{Datum, NIL};
use crate::error::{Fault, RunError, suggesting};
use crate::expression::{Compiler, Expression};
use crate::place::{Place, View};
use crate::tree::{Argument as Written, Call, Is, Node};

/// The arguments, one for each parameter.
#[derive(Debug)]
pub(crate) struct Arguments(Vec<Argument>);

#[derive(Debug)]
enum Argument {
    /// An omitted optional argument.
    Missing,
    Value(Expression),
    Values(Vec<Expression>),
    Place(Place),
    Word(Box<str>),
    Words(Vec<Box<str>>),
    Whole(i64),
    Number(f64),
    Switch(bool),
    Pattern(Box<Pattern>),
    Grok(Box<Grok>),
    /// A pattern that is only known at run time. The `bool` is true for a glob.
    Dynamic(Expression, bool),
    Function(&'static Row),
    Clock(Box<Clock>),
    Zone(TimeZone),
}

impl Arguments {
    pub(crate) fn compile(row: &'static Row, call: &Call, compiler: Compiler) -> Result<Self, Fault> {
        let mut arguments: Vec<Argument> = row.parameters.iter().map(|_| Argument::Missing).collect();
        let mut is_named = false;
        for (at, written) in call.arguments.iter().enumerate() {
            let at = match &written.name {
                Some(name) => position(row, name, written)?,
                None if is_named => {
                    return Err(Fault::new(
                        written.value.at,
                        "positional arguments must come before named arguments",
                    ));
                }
                None => at,
            };
            is_named |= written.name.is_some();
            let Some(parameter) = row.parameters.get(at) else {
                let message = format!("too many arguments: `{}` takes {}", row.name, described(row));
                return Err(Fault::new(written.value.at, message));
            };
            arguments[at] = parameter.argument(&written.value, compiler).map_err(|fault| {
                // Other errors already name their subject.
                match fault.message.strip_prefix("expected ") {
                    Some(what) => {
                        Fault::new(fault.at, format!("`{}` of `{}` must be {what}", parameter.name, row.name))
                    }
                    None => fault,
                }
            })?;
        }
        let missing =
            row.parameters.iter().zip(&arguments).find(|(parameter, argument)| {
                !parameter.is_optional && matches!(argument, Argument::Missing)
            });
        if let Some((parameter, _)) = missing {
            let message =
                format!("`{}` requires `{}`: it takes {}", row.name, parameter.name, described(row));
            return Err(Fault::new(call.at, message));
        }
        let mut arguments = Self(arguments);
        let fault = |message: String| Fault::new(call.at, format!("`{}`: {message}", row.name));
        // A Grok pattern is compiled last, because it depends on the other arguments.
        if let Some(at) = row.parameters.iter().position(|parameter| parameter.takes == Takes::Grok)
            && let Some(Datum::Plain(Value::Text(text))) = arguments.constant(at)
        {
            let grok = Grok::new(text, &arguments).map_err(fault)?;
            arguments.0[at] = Argument::Grok(Box::new(grok));
        }
        (row.check)(&arguments).map_err(fault)?;
        Ok(arguments)
    }
}

fn position(row: &'static Row, name: &str, written: &Written) -> Result<usize, Fault> {
    // `resolveConflicts` is the same as `resolve_conflicts`.
    let wanted = camel(name);
    row.parameters.iter().position(|parameter| camel(parameter.name) == wanted).ok_or_else(|| {
        let message = format!("`{}` has no parameter `{name}`", row.name);
        let known = row.parameters.iter().map(|parameter| parameter.name);
        Fault::new(written.value.at, suggesting(message, name, known))
    })
}

/// Formats the parameter list for error messages.
fn described(row: &Row) -> String {
    let names = row.parameters.iter().map(|parameter| {
        if parameter.is_optional { format!("[{}]", parameter.name) } else { parameter.name.to_owned() }
    });
    let names: Vec<String> = names.collect();
    if names.is_empty() { "nothing".to_owned() } else { format!("({})", names.join(", ")) }
}

impl Parameter {
    fn argument(&self, node: &Node, compiler: Compiler) -> Result<Argument, Fault> {
        let expected = |what: &str| Fault::new(node.at, format!("expected {what}"));
        Ok(match (self.takes, &node.is) {
            (Takes::Place, Is::Path(path)) => Argument::Place(Place::compile(path, compiler)?),
            (Takes::Place, _) => return Err(expected("a path")),
            (Takes::Word, Is::Text(text)) => Argument::Word(text.as_str().into()),
            (Takes::Word, _) => return Err(expected("a string literal")),
            (Takes::Whole, Is::Int(number)) => Argument::Whole(*number),
            (Takes::Whole, _) => return Err(expected("an integer")),
            (Takes::Number, Is::Double(number)) => Argument::Number(*number),
            (Takes::Number, _) => return Err(expected("a float literal, such as `2.0`")),
            (Takes::Switch, Is::Bool(flag)) => Argument::Switch(*flag),
            (Takes::Switch, _) => return Err(expected("`true` or `false`")),
            (Takes::Words, Is::List(nodes)) => Argument::Words(each(nodes, |node| match &node.is {
                Is::Text(text) => Ok(text.as_str().into()),
                _ => Err(Fault::new(node.at, "expected a string literal")),
            })?),
            (Takes::Anys | Takes::Texts | Takes::TextLikes, Is::List(nodes)) => {
                let of = match self.takes {
                    Takes::Texts => Takes::Text,
                    Takes::TextLikes => Takes::TextLike,
                    _ => Takes::Any,
                };
                Argument::Values(each(nodes, |node| of.expression(node, compiler))?)
            }
            (Takes::Words | Takes::Anys | Takes::Texts | Takes::TextLikes, _) => {
                return Err(expected("a list literal"));
            }
            (Takes::Pattern | Takes::Glob, _) => self.pattern(node, compiler)?,
            (Takes::Function, Is::Name(name)) => {
                let row =
                    super::find(name, compiler.context).map_err(|message| Fault::new(node.at, message))?;
                if row.parameters.len() != 1 || !matches!(row.does, Does::Yield(_)) {
                    return Err(Fault::new(
                        node.at,
                        format!("`{name}` is not a converter with one parameter"),
                    ));
                }
                Argument::Function(row)
            }
            (Takes::Clock, Is::Text(text)) => {
                let clock = Clock::new(text).map_err(|message| Fault::new(node.at, message))?;
                Argument::Clock(Box::new(clock))
            }
            (Takes::Zone, Is::Text(name)) if name.is_empty() => Argument::Missing,
            (Takes::Zone, Is::Text(name)) => {
                let zone = if name == "Local" { Ok(TimeZone::system()) } else { TimeZone::get(name) };
                Argument::Zone(zone.map_err(|_| Fault::new(node.at, format!("unknown time zone {name:?}")))?)
            }
            (Takes::Clock | Takes::Zone, _) => return Err(expected("a string literal")),
            (Takes::Function, _) => return Err(expected("a function name")),
            _ => Argument::Value(self.takes.expression(node, compiler)?),
        })
    }

    fn pattern(&self, node: &Node, compiler: Compiler) -> Result<Argument, Fault> {
        let is_glob = self.takes == Takes::Glob;
        let expression = Takes::Text.expression(node, compiler)?;
        let Expression::Constant(Datum::Plain(Value::Text(text))) = &expression else {
            return Ok(Argument::Dynamic(expression, is_glob));
        };
        let pattern = Pattern::new(text, is_glob).map_err(|message| Fault::new(node.at, message))?;
        Ok(Argument::Pattern(Box::new(pattern)))
    }
}

fn each<T>(nodes: &[Node], read: impl FnMut(&Node) -> Result<T, Fault>) -> Result<Vec<T>, Fault> {
    nodes.iter().map(read).collect()
}

impl Takes {
    fn expression(self, node: &Node, compiler: Compiler) -> Result<Expression, Fault> {
        let expression = compiler.expression(node)?;
        if let Expression::Constant(datum) = &expression {
            self.accepts(datum.clone()).map_err(|error| Fault::new(node.at, error.0))?;
        }
        Ok(expression)
    }

    /// Checks that a value has this type.
    fn accepts(self, datum: Datum<'_>) -> Result<(), RunError> {
        match self {
            Self::Text | Self::Grok => datum.into_text().map(drop),
            Self::Int => datum.into_int().map(drop),
            Self::Flag => datum.into_flag().map(drop),
            Self::Double => datum.into_double().map(drop),
            Self::Map => datum.into_map().map(drop),
            Self::List => datum.into_list().map(drop),
            Self::Time => datum.into_time().map(drop),
            Self::Duration => datum.into_duration().map(drop),
            Self::TextLike => datum.to_text().map(drop),
            Self::IntLike => datum.to_int().map(drop),
            Self::DoubleLike => datum.to_double().map(drop),
            Self::FlagLike => datum.to_flag().map(drop),
            Self::BytesLike => datum.to_bytes().map(drop),
            _ => Ok(()),
        }
    }
}

/// Typed accessors for functions, by parameter index.
impl Arguments {
    pub(super) fn is_given(&self, at: usize) -> bool {
        !matches!(self.0.get(at), None | Some(Argument::Missing))
    }

    /// Returns whether the argument is an empty list.
    pub(super) fn is_empty(&self, at: usize) -> bool {
        matches!(self.0.get(at), Some(Argument::Values(each)) if each.is_empty())
    }

    /// Returns the value of a constant argument, for validation at parse time.
    pub(super) fn constant(&self, at: usize) -> Option<&Datum<'static>> {
        if let Some(Argument::Value(Expression::Constant(datum))) = self.0.get(at) {
            Some(datum)
        } else {
            None
        }
    }

    /// Iterates over the constants in a list argument.
    pub(super) fn constants(&self, at: usize) -> impl Iterator<Item = &Datum<'static>> {
        let each = if let Some(Argument::Values(each)) = self.0.get(at) { each.as_slice() } else { &[] };
        each.iter()
            .filter_map(|value| if let Expression::Constant(datum) = value { Some(datum) } else { None })
    }

    /// Evaluates an argument of any type. An omitted argument yields `nil`.
    pub(super) fn value<'v>(&'v self, at: usize, view: View<'_, 'v>) -> Result<Datum<'v>, RunError> {
        if let Some(Argument::Value(expression)) = self.0.get(at) { expression.eval(view) } else { Ok(NIL) }
    }

    pub(super) fn text<'v>(&'v self, at: usize, view: View<'_, 'v>) -> Result<Cow<'v, str>, RunError> {
        self.value(at, view)?.into_text()
    }

    pub(super) fn int<'v>(&'v self, at: usize, view: View<'_, 'v>) -> Result<i64, RunError> {
        self.value(at, view)?.into_int()
    }

    /// Evaluates the elements of a list argument.
    pub(super) fn values<'v>(
        &'v self,
        at: usize,
        view: View<'_, 'v>,
    ) -> impl Iterator<Item = Result<Datum<'v>, RunError>> {
        let each = if let Some(Argument::Values(each)) = self.0.get(at) { each.as_slice() } else { &[] };
        each.iter().map(move |expression| expression.eval(view))
    }

    pub(super) fn place(&self, at: usize) -> Result<&Place, RunError> {
        if let Some(Argument::Place(place)) = self.0.get(at) {
            Ok(place)
        } else {
            Err("missing path argument".into())
        }
    }

    pub(super) fn word(&self, at: usize) -> Option<&str> {
        if let Some(Argument::Word(word)) = self.0.get(at) { Some(word) } else { None }
    }

    pub(super) fn words(&self, at: usize) -> &[Box<str>] {
        if let Some(Argument::Words(words)) = self.0.get(at) { words } else { &[] }
    }

    pub(super) fn whole(&self, at: usize) -> Option<i64> {
        if let Some(Argument::Whole(number)) = self.0.get(at) { Some(*number) } else { None }
    }

    pub(super) fn number(&self, at: usize) -> Option<f64> {
        if let Some(Argument::Number(number)) = self.0.get(at) { Some(*number) } else { None }
    }

    pub(super) fn switch(&self, at: usize) -> Option<bool> {
        if let Some(Argument::Switch(flag)) = self.0.get(at) { Some(*flag) } else { None }
    }

    pub(super) fn clock(&self, at: usize) -> Result<&Clock, RunError> {
        if let Some(Argument::Clock(clock)) = self.0.get(at) {
            Ok(clock)
        } else {
            Err("missing format argument".into())
        }
    }

    pub(super) fn zone(&self, at: usize) -> Option<&TimeZone> {
        if let Some(Argument::Zone(zone)) = self.0.get(at) { Some(zone) } else { None }
    }

    /// Returns the compiled Grok pattern, or `None` if it is only known at run time.
    pub(super) fn grok(&self, at: usize) -> Option<&Grok> {
        if let Some(Argument::Grok(grok)) = self.0.get(at) { Some(grok) } else { None }
    }

    pub(super) fn pattern<'v>(&'v self, at: usize, view: View<'_, 'v>) -> Result<Cow<'v, Pattern>, RunError> {
        match self.0.get(at) {
            Some(Argument::Pattern(pattern)) => Ok(Cow::Borrowed(pattern)),
            Some(Argument::Dynamic(expression, is_glob)) => {
                let text = expression.eval(view)?.into_text()?;
                Ok(Cow::Owned(Pattern::new(&text, *is_glob)?))
            }
            _ => Err("missing pattern argument".into()),
        }
    }

    /// Applies the function argument at `at` to `text`. Returns `text` unchanged if the argument is omitted.
    pub(super) fn through<'t>(
        &self,
        at: usize,
        text: Cow<'t, str>,
        view: View<'_, '_>,
    ) -> Result<Cow<'t, str>, RunError> {
        let Some(Argument::Function(Row { does: Does::Yield(function), .. })) = self.0.get(at) else {
            return Ok(text);
        };
        let input = Expression::Constant(text.into_owned().into());
        let arguments = Self(vec![Argument::Value(input)]);
        let result = function(&arguments, View { entry: view.entry, scratch: view.scratch })?;
        Ok(result.into_text()?.into_owned().into())
    }
}
