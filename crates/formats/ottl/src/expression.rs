//! Compiled expressions. Names are resolved and types are checked once, when a statement is parsed.

use otlp::Value;

use crate::context::Context;
use crate::datum::Datum;
use crate::error::{CompileError, RunError, with_suggestion};
use crate::functions::{Arguments, FunctionDef, Implementation, definition};
use crate::number;
use crate::path::{EvalContext, Key, ResolvedPath};
use crate::read::constant;
use crate::tree::{Call, Node, NodeKind};

/// A compiled expression.
#[derive(Debug)]
pub(crate) enum Expression {
    Constant(Datum<'static>),
    Path(ResolvedPath),
    Call(Box<Converter>),
    List(Vec<Expression>),
    Map(Vec<(Box<str>, Expression)>),
    Negated(Box<Expression>),
    Arithmetic(Box<(Expression, char, Expression)>),
}

/// A converter call, and the keys that index its result.
#[derive(Debug)]
pub(crate) struct Converter {
    definition: &'static FunctionDef,
    arguments: Arguments,
    keys: Vec<Key>,
}

/// Compiles syntax trees, resolving names in a context.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Compiler {
    pub context: Context,
}

impl Compiler {
    pub(crate) fn expression(self, node: &Node) -> Result<Expression, CompileError> {
        Ok(Expression::Constant(match &node.kind {
            NodeKind::Nil => crate::datum::NIL,
            NodeKind::Text(text) => text.clone().into(),
            NodeKind::Bool(flag) => Datum::from_bool(*flag),
            NodeKind::Bytes(bytes) => Datum::Plain(Value::Bytes(bytes.clone().into())),
            NodeKind::Int(number) => (*number).into(),
            NodeKind::Double(number) => Datum::double(*number),
            NodeKind::Name(name) => self.enum_value(node.at, name)?.into(),
            NodeKind::Path(path) => return Ok(Expression::Path(ResolvedPath::compile(path, self)?)),
            NodeKind::Call(call) => return Ok(Expression::Call(Box::new(self.converter(call)?))),
            NodeKind::List(nodes) => return self.list(nodes),
            NodeKind::Map(pairs) => return self.map(pairs),
            NodeKind::Negated(node) => return Ok(Expression::Negated(Box::new(self.expression(node)?))),
            NodeKind::Arithmetic(left, operator, right) => {
                let operands = (self.expression(left)?, *operator, self.expression(right)?);
                return Ok(Expression::Arithmetic(Box::new(operands)));
            }
        }))
    }

    /// Resolves an enum symbol.
    fn enum_value(self, at: usize, name: &str) -> Result<i64, CompileError> {
        if let Some(number) = self.context.enum_value(name) {
            return Ok(number);
        }
        if definition(name).is_some() {
            return Err(CompileError::new(at, format!("`{name}` is a function: call it, as in `{name}(…)`")));
        }
        let candidates = self
            .context
            .enums()
            .iter()
            .flat_map(|(prefix, names)| names.iter().map(move |name| format!("{prefix}{name}")));
        let candidates: Vec<String> = candidates.collect();
        let message = format!("unknown name `{name}` in the `{}` context", self.context.name());
        Err(CompileError::new(at, with_suggestion(message, name, candidates.iter().map(String::as_str))))
    }

    fn list(self, nodes: &[Node]) -> Result<Expression, CompileError> {
        let elements = nodes.iter().map(|node| self.expression(node)).collect::<Result<Vec<_>, _>>()?;
        let constants: Option<Vec<_>> = elements.iter().map(Expression::constant_value).collect();
        Ok(match constants {
            Some(values) => Expression::Constant(Datum::Plain(Value::List(values))),
            None => Expression::List(elements),
        })
    }

    fn map(self, pairs: &[(String, Node)]) -> Result<Expression, CompileError> {
        let mut elements: Vec<(Box<str>, Expression)> = Vec::new();
        for (key, node) in pairs {
            elements.retain(|(other, _)| other.as_ref() != key); // the last duplicate wins
            elements.push((key.as_str().into(), self.expression(node)?));
        }
        let constants: Option<Vec<_>> = elements
            .iter()
            .map(|(key, value)| Some((key.to_string().into(), value.constant_value()?)))
            .collect();
        Ok(match constants {
            Some(pairs) => Expression::Constant(Datum::Plain(Value::Map(pairs))),
            None => Expression::Map(elements),
        })
    }

    pub(crate) fn converter(self, call: &Call) -> Result<Converter, CompileError> {
        let definition = self.function(call)?;
        let arguments = Arguments::compile(definition, call, self)?;
        let keys = call.keys.iter().map(|key| Key::compile(key, self)).collect::<Result<Vec<_>, _>>()?;
        Ok(Converter { definition, arguments, keys })
    }

    /// Resolves the function of a call in this context.
    pub(crate) fn function(self, call: &Call) -> Result<&'static FunctionDef, CompileError> {
        crate::functions::find(&call.name, self.context)
            .map_err(|message| CompileError::new(call.at, message))
    }
}

impl Expression {
    /// Returns the value if the expression is a constant that an attribute can hold.
    fn constant_value(&self) -> Option<Value<'static>> {
        if let Self::Constant(Datum::Plain(value)) = self { Some(value.clone()) } else { None }
    }

    /// Evaluates the expression. A path to a missing value yields `nil`.
    pub(crate) fn eval<'v>(&'v self, eval_context: EvalContext<'_, 'v>) -> Result<Datum<'v>, RunError> {
        match self {
            Self::Constant(datum) => Ok(constant(datum)),
            Self::Path(path) => path.read(eval_context),
            Self::Call(call) => call.eval(eval_context),
            Self::List(elements) => {
                let values = elements.iter().map(|element| element.eval(eval_context)?.into_value());
                Ok(Datum::Plain(Value::List(values.collect::<Result<_, _>>()?)))
            }
            Self::Map(elements) => {
                let pair = |(key, value): &'v (Box<str>, Self)| {
                    Ok((key.as_ref().into(), value.eval(eval_context)?.into_value()?))
                };
                Ok(Datum::Plain(Value::Map(elements.iter().map(pair).collect::<Result<_, RunError>>()?)))
            }
            Self::Negated(inner) => number::negate(&inner.eval(eval_context)?),
            Self::Arithmetic(operands) => {
                let (left, operator, right) = operands.as_ref();
                number::apply_operator(&left.eval(eval_context)?, *operator, &right.eval(eval_context)?)
            }
        }
    }
}

impl Converter {
    pub(crate) fn eval<'v>(&'v self, eval_context: EvalContext<'_, 'v>) -> Result<Datum<'v>, RunError> {
        let Implementation::Converter(function) = self.definition.implementation else {
            return Err("this function does not return a value".into());
        };
        let mut datum = function(&self.arguments, eval_context)?;
        for key in &self.keys {
            datum = index_strictly(datum, key, eval_context)?;
        }
        Ok(datum)
    }
}

/// Indexes a converter's result. Unlike with attributes, a missing key is an error.
fn index_strictly<'v>(
    datum: Datum<'v>,
    key: &'v Key,
    eval_context: EvalContext<'_, 'v>,
) -> Result<Datum<'v>, RunError> {
    match datum {
        Datum::Plain(Value::Map(pairs)) => {
            let name = key.name(eval_context)?;
            let found = pairs.into_iter().find(|(other, _)| *other == name);
            found
                .map(|(_, value)| Datum::Plain(value))
                .ok_or_else(|| RunError::MissingKey(name.to_string().into()))
        }
        Datum::Plain(Value::List(mut values)) => {
            let index = key.index(values.len(), eval_context)?;
            Ok(Datum::Plain(values.swap_remove(index)))
        }
        other => other.type_mismatch("a list or a map to index"),
    }
}
