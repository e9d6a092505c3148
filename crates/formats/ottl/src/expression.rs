//! Compiled expressions. Names are resolved and types are checked once, when a statement is parsed.

use otlp::Value;

use crate::context::Context;
use crate::datum::Datum;
use crate::error::{Fault, RunError, suggesting};
use crate::functions::{Arguments, Does, Row, row};
use crate::number;
use crate::place::{Key, Place, View};
use crate::read::constant;
use crate::tree::{Call, Is, Node};

/// A compiled expression.
#[derive(Debug)]
pub(crate) enum Expression {
    Constant(Datum<'static>),
    Place(Place),
    Call(Box<Converter>),
    List(Vec<Expression>),
    Map(Vec<(Box<str>, Expression)>),
    Negated(Box<Expression>),
    Sum(Box<(Expression, char, Expression)>),
}

/// A converter call, and the keys that index its result.
#[derive(Debug)]
pub(crate) struct Converter {
    row: &'static Row,
    arguments: Arguments,
    keys: Vec<Key>,
}

/// Compiles syntax trees, resolving names in a context.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Compiler {
    pub context: Context,
}

impl Compiler {
    pub(crate) fn expression(self, node: &Node) -> Result<Expression, Fault> {
        Ok(Expression::Constant(match &node.is {
            Is::Nil => crate::datum::NIL,
            Is::Text(text) => text.clone().into(),
            Is::Bool(flag) => Datum::flag(*flag),
            Is::Bytes(bytes) => Datum::Plain(Value::Bytes(bytes.clone().into())),
            Is::Int(number) => (*number).into(),
            Is::Double(number) => Datum::double(*number),
            Is::Name(name) => self.choice(node.at, name)?.into(),
            Is::Path(path) => return Ok(Expression::Place(Place::compile(path, self)?)),
            Is::Call(call) => return Ok(Expression::Call(Box::new(self.converter(call)?))),
            Is::List(nodes) => return self.list(nodes),
            Is::Map(pairs) => return self.map(pairs),
            Is::Negated(node) => return Ok(Expression::Negated(Box::new(self.expression(node)?))),
            Is::Sum(left, sign, right) => {
                let sides = (self.expression(left)?, *sign, self.expression(right)?);
                return Ok(Expression::Sum(Box::new(sides)));
            }
        }))
    }

    /// Resolves an enum symbol.
    fn choice(self, at: usize, name: &str) -> Result<i64, Fault> {
        if let Some(number) = self.context.choice(name) {
            return Ok(number);
        }
        if row(name).is_some() {
            return Err(Fault::new(at, format!("`{name}` is a function: call it, as in `{name}(…)`")));
        }
        let known = self
            .context
            .choices()
            .iter()
            .flat_map(|(prefix, names)| names.iter().map(move |name| format!("{prefix}{name}")));
        let known: Vec<String> = known.collect();
        let message = format!("unknown name `{name}` in the `{}` context", self.context.name());
        Err(Fault::new(at, suggesting(message, name, known.iter().map(String::as_str))))
    }

    fn list(self, nodes: &[Node]) -> Result<Expression, Fault> {
        let each = nodes.iter().map(|node| self.expression(node)).collect::<Result<Vec<_>, _>>()?;
        let constants: Option<Vec<_>> = each.iter().map(Expression::plain).collect();
        Ok(match constants {
            Some(values) => Expression::Constant(Datum::Plain(Value::List(values))),
            None => Expression::List(each),
        })
    }

    fn map(self, pairs: &[(String, Node)]) -> Result<Expression, Fault> {
        let mut each: Vec<(Box<str>, Expression)> = Vec::new();
        for (key, node) in pairs {
            each.retain(|(other, _)| other.as_ref() != key); // the last duplicate wins
            each.push((key.as_str().into(), self.expression(node)?));
        }
        let constants: Option<Vec<_>> =
            each.iter().map(|(key, value)| Some((key.to_string().into(), value.plain()?))).collect();
        Ok(match constants {
            Some(pairs) => Expression::Constant(Datum::Plain(Value::Map(pairs))),
            None => Expression::Map(each),
        })
    }

    pub(crate) fn converter(self, call: &Call) -> Result<Converter, Fault> {
        let row = self.function(call)?;
        let arguments = Arguments::compile(row, call, self)?;
        let keys = call.keys.iter().map(|key| Key::compile(key, self)).collect::<Result<Vec<_>, _>>()?;
        Ok(Converter { row, arguments, keys })
    }

    /// Resolves the function of a call in this context.
    pub(crate) fn function(self, call: &Call) -> Result<&'static Row, Fault> {
        crate::functions::find(&call.name, self.context).map_err(|message| Fault::new(call.at, message))
    }
}

impl Expression {
    /// Returns the value if the expression is a constant that an attribute can hold.
    fn plain(&self) -> Option<Value<'static>> {
        if let Self::Constant(Datum::Plain(value)) = self { Some(value.clone()) } else { None }
    }

    /// Evaluates the expression. A path to a missing value yields `nil`.
    pub(crate) fn eval<'v>(&'v self, view: View<'_, 'v>) -> Result<Datum<'v>, RunError> {
        match self {
            Self::Constant(datum) => Ok(constant(datum)),
            Self::Place(place) => place.read(view),
            Self::Call(call) => call.eval(view),
            Self::List(each) => {
                let values = each.iter().map(|each| each.eval(view)?.into_value());
                Ok(Datum::Plain(Value::List(values.collect::<Result<_, _>>()?)))
            }
            Self::Map(each) => {
                let pair = |(key, value): &'v (Box<str>, Self)| {
                    Ok((key.as_ref().into(), value.eval(view)?.into_value()?))
                };
                Ok(Datum::Plain(Value::Map(each.iter().map(pair).collect::<Result<_, RunError>>()?)))
            }
            Self::Negated(inner) => number::negated(&inner.eval(view)?),
            Self::Sum(sides) => number::combined(&sides.0.eval(view)?, sides.1, &sides.2.eval(view)?),
        }
    }
}

impl Converter {
    pub(crate) fn eval<'v>(&'v self, view: View<'_, 'v>) -> Result<Datum<'v>, RunError> {
        let Does::Yield(function) = self.row.does else {
            return Err("this function does not return a value".into());
        };
        let mut datum = function(&self.arguments, view)?;
        for key in &self.keys {
            datum = strictly_below(datum, key, view)?;
        }
        Ok(datum)
    }
}

/// Indexes a converter's result. Unlike with attributes, a missing key is an error.
fn strictly_below<'v>(datum: Datum<'v>, key: &'v Key, view: View<'_, 'v>) -> Result<Datum<'v>, RunError> {
    match datum {
        Datum::Plain(Value::Map(pairs)) => {
            let name = key.name(view)?;
            let found = pairs.into_iter().find(|(other, _)| *other == name);
            found
                .map(|(_, value)| Datum::Plain(value))
                .ok_or_else(|| format!("the result has no key {name:?}").into())
        }
        Datum::Plain(Value::List(mut values)) => {
            let index = key.index(values.len(), view)?;
            Ok(Datum::Plain(values.swap_remove(index)))
        }
        other => other.is_no("a list or a map to index"),
    }
}
