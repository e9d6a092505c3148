//! Evaluates a subset of the Expr language (<https://expr-lang.org/docs/language-definition>).

mod collections;
mod functions;
mod json;
mod literal;
mod operator;
mod parser;
mod predicates;
mod scope;
#[cfg(test)]
mod tests;
mod time;

use std::borrow::Cow;
use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use regex::Regex;

use self::operator::BinaryOp;
use self::predicates::PredicateCall;
use self::scope::{Budget, Element, Scope, Slot, Variable};
use self::time::{TimeExpression, TimeQuery};
use crate::entry::{Entry, Map, Value, child, expect_text, type_name};
use crate::field::Root;

/// A compiled expression.
#[derive(Clone, Debug)]
pub(crate) enum Expression {
    Literal(Value<'static>),
    Root(Root),
    List(Vec<Self>),
    /// The keys and values of a map literal.
    Map(Vec<(Self, Self)>),
    /// `let name = value; body`
    Let {
        slot: Slot,
        value: Box<Self>,
        body: Box<Self>,
    },
    Variable(Slot),
    /// A key of a map or an index of a list. If the flag is set, as after `?.`, a nil parent yields nil.
    Member(Box<Self>, Box<Self>, bool),
    /// A part of a string or a list. A missing bound is nil.
    Slice {
        parent: Box<Self>,
        from: Box<Self>,
        to: Box<Self>,
    },
    /// The integers from the first operand up to and including the second one.
    Range(Box<Self>, Box<Self>),
    Not(Box<Self>),
    Matches(Box<Self>, Regex),
    Binary(BinaryOp, Box<Self>, Box<Self>),
    Conditional(Box<Self>, Box<Self>, Box<Self>),
    Call(&'static str, Vec<Self>),
    Predicate(Box<PredicateCall>),
    Pointer(Pointer),
    Time(Box<TimeExpression>),
    TimeQuery(Box<TimeQuery>),
}

/// A variable of the innermost predicate.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Pointer {
    /// `#`
    Element,
    /// `#index`
    Index,
    /// `#acc`
    Accumulator,
}

impl Pointer {
    fn resolve(self, element: Option<Element<'_>>) -> Result<Cow<'_, Value<'_>>, String> {
        let value = element.and_then(|element| match self {
            Self::Element => Some(Cow::Borrowed(element.value)),
            Self::Index => Some(Cow::Owned(Value::Int(element.index as i64))),
            Self::Accumulator => element.accumulator.map(Cow::Borrowed),
        });

        // The parser rejects such expressions.
        value.ok_or_else(|| "`#` is used outside its predicate".to_owned())
    }
}

impl Expression {
    pub fn parse(text: &str) -> Result<Self, String> {
        parser::parse(text)
    }

    /// Evaluates a condition.
    pub fn matches(&self, entry: &Entry<'_>) -> Result<bool, String> {
        expect_bool(&*self.evaluate(entry)?)
    }

    /// Evaluates the expression for an entry.
    pub fn evaluate<'a>(&'a self, entry: &'a Entry<'a>) -> Result<Cow<'a, Value<'a>>, String> {
        self.evaluate_in(Scope { entry, element: None, variable: None, budget: &Budget::default() })
    }

    fn matches_in(&self, scope: Scope<'_, '_>) -> Result<bool, String> {
        expect_bool(&*self.evaluate_in(scope)?)
    }

    fn evaluate_in<'a>(&'a self, scope: Scope<'a, '_>) -> Result<Cow<'a, Value<'a>>, String> {
        let value = match self {
            Self::Literal(value) => return Ok(Cow::Borrowed(value)),
            Self::Root(root) => return Ok(Cow::Borrowed(root.of(scope.entry))),
            Self::Pointer(pointer) => return pointer.resolve(scope.element),
            Self::Predicate(call) => call.evaluate(scope)?,
            Self::Time(time) => Value::from(time.evaluate(scope)?.to_string()),
            Self::TimeQuery(query) => query.evaluate(scope)?,
            Self::List(items) => Value::List(evaluate_all(items, scope)?),
            Self::Map(pairs) => Value::Map(evaluate_map(pairs, scope)?),
            Self::Let { slot, value, body } => evaluate_let(*slot, value, body, scope)?,
            Self::Variable(slot) => {
                // The parser rejects undeclared variables.
                return Ok(Cow::Borrowed(scope.lookup(*slot).ok_or("a variable is not declared")?));
            }
            Self::Member(parent, key, is_optional) => {
                let key = key.evaluate_in(scope)?;
                match parent.evaluate_in(scope)? {
                    parent if *is_optional && matches!(*parent, Value::Empty) => Value::Empty,
                    Cow::Borrowed(parent) => match member(parent, &key)? {
                        Some(value) => return Ok(Cow::Borrowed(value)),
                        None => Value::Empty,
                    },
                    Cow::Owned(parent) => member(&parent, &key)?.cloned().unwrap_or_default(),
                }
            }
            Self::Slice { parent, from, to } => collections::slice(
                &*parent.evaluate_in(scope)?,
                &*from.evaluate_in(scope)?,
                &*to.evaluate_in(scope)?,
            )?,
            Self::Range(from, to) => collections::list_of(evaluate_range(from, to, scope)?)?,
            // A test for membership does not need the list, so its range can have any size.
            Self::Binary(BinaryOp::In, item, range) if let Self::Range(from, to) = &**range => {
                let range = evaluate_range(from, to, scope)?;
                Value::Bool(collections::is_in_range(&*item.evaluate_in(scope)?, &range))
            }
            Self::Not(operand) => Value::Bool(!operand.matches_in(scope)?),
            Self::Matches(operand, regex) => {
                let value = operand.evaluate_in(scope)?;
                Value::Bool(!is_nil(&value) && regex.is_match(expect_text(&value)?))
            }
            Self::Binary(BinaryOp::And, left, right) => {
                Value::Bool(left.matches_in(scope)? && right.matches_in(scope)?)
            }
            Self::Binary(BinaryOp::Or, left, right) => {
                Value::Bool(left.matches_in(scope)? || right.matches_in(scope)?)
            }
            Self::Binary(BinaryOp::Coalesce, left, right) => {
                let value = left.evaluate_in(scope)?;
                return if is_nil(&value) { right.evaluate_in(scope) } else { Ok(value) };
            }
            Self::Binary(operator, left, right) => {
                let (left, right) = (left.evaluate_in(scope)?, right.evaluate_in(scope)?);
                binary(*operator, &left, &right).ok_or_else(|| {
                    format!("cannot apply `{operator}` to {} and {}", type_name(&left), type_name(&right))
                })?
            }
            Self::Conditional(condition, then, otherwise) => {
                return if condition.matches_in(scope)? {
                    then.evaluate_in(scope)
                } else {
                    otherwise.evaluate_in(scope)
                };
            }
            Self::Call(name, arguments) => functions::call(name, &evaluate_all(arguments, scope)?)
                .ok_or_else(|| format!("invalid arguments for {name}()"))?,
        };
        Ok(Cow::Owned(value))
    }
}

fn evaluate_all<'a>(expressions: &'a [Expression], scope: Scope<'a, '_>) -> Result<Vec<Value<'a>>, String> {
    expressions.iter().map(|expression| expression.evaluate_in(scope).map(Cow::into_owned)).collect()
}

fn evaluate_map<'a>(pairs: &'a [(Expression, Expression)], scope: Scope<'a, '_>) -> Result<Map<'a>, String> {
    let mut map = Map::with_capacity(pairs.len());

    for (key, value) in pairs {
        let key = expect_text(&*key.evaluate_in(scope)?)?.to_owned();
        let value = value.evaluate_in(scope)?;

        // Expr keeps the first value of a repeated key.
        if map.iter().all(|(earlier, _)| *earlier != key) {
            map.push((key.into(), value.into_owned()));
        }
    }
    Ok(map)
}

fn evaluate_let(
    slot: Slot,
    value: &Expression,
    body: &Expression,
    scope: Scope<'_, '_>,
) -> Result<Value<'static>, String> {
    let value = value.evaluate_in(scope)?;

    // Each variable can be twice as large as the previous one.
    if let Cow::Owned(computed) = &value {
        scope.budget.store(computed)?;
    }

    let variable = Variable { slot, value: &value, outer: scope.variable };
    body.evaluate_in(Scope { variable: Some(&variable), ..scope })
        .map(|result| result.into_owned().into_owned())
}

fn evaluate_range(
    from: &Expression,
    to: &Expression,
    scope: Scope<'_, '_>,
) -> Result<RangeInclusive<i64>, String> {
    let from = collections::integer(&*from.evaluate_in(scope)?)?;
    let to = collections::integer(&*to.evaluate_in(scope)?)?;
    Ok(from..=to)
}

fn expect_bool(value: &Value<'_>) -> Result<bool, String> {
    match value {
        Value::Bool(flag) => Ok(*flag),
        other => Err(format!("expected a boolean, but found {}", type_name(other))),
    }
}

fn is_nil(value: &Value<'_>) -> bool {
    matches!(value, Value::Empty)
}

/// Returns `None` for nil.
fn member<'p, 'a>(parent: &'p Value<'a>, key: &Value<'_>) -> Result<Option<&'p Value<'a>>, String> {
    match (parent, key) {
        (Value::Map(_), Value::Text(key)) => Ok(child(parent, key)),
        (Value::List(values), &Value::Int(index)) => {
            let index = if index < 0 { index + values.len() as i64 } else { index };
            let value = usize::try_from(index).ok().and_then(|index| values.get(index));
            value.map(Some).ok_or_else(|| "the index is out of range".to_owned())
        }
        _ => Err(format!("cannot index {} with {}", type_name(parent), type_name(key))),
    }
}

fn number(value: &Value<'_>) -> Option<f64> {
    match value {
        Value::Int(number) => Some(*number as f64),
        Value::Double(number) => Some(*number),
        _ => None,
    }
}

fn compare(left: &Value<'_>, right: &Value<'_>) -> Option<Ordering> {
    match (left, right) {
        (Value::Int(left), Value::Int(right)) => Some(left.cmp(right)),
        (Value::Text(left), Value::Text(right)) => Some(left.cmp(right)),
        _ => number(left)?.partial_cmp(&number(right)?),
    }
}

fn equals(left: &Value<'_>, right: &Value<'_>) -> bool {
    compare(left, right).map_or_else(|| left.is_equivalent(right), Ordering::is_eq)
}

/// Returns `None` if the operator does not apply to the operands.
fn binary(operator: BinaryOp, left: &Value<'_>, right: &Value<'_>) -> Option<Value<'static>> {
    let flag = match (operator, left, right) {
        (BinaryOp::Equal, ..) => equals(left, right),
        (BinaryOp::NotEqual, ..) => !equals(left, right),
        (BinaryOp::Less, ..) => compare(left, right)?.is_lt(),
        (BinaryOp::LessOrEqual, ..) => compare(left, right)?.is_le(),
        (BinaryOp::Greater, ..) => compare(left, right)?.is_gt(),
        (BinaryOp::GreaterOrEqual, ..) => compare(left, right)?.is_ge(),
        (BinaryOp::In, _, Value::List(values)) => values.iter().any(|value| equals(left, value)),
        (BinaryOp::In, Value::Text(key), Value::Map(_)) => child(right, key).is_some(),
        (BinaryOp::In, _, Value::Empty) => false,
        (BinaryOp::Contains | BinaryOp::StartsWith | BinaryOp::EndsWith, ..)
            if is_nil(left) || is_nil(right) =>
        {
            false
        }
        (BinaryOp::Contains, ..) => left.as_text()?.contains(right.as_text()?),
        (BinaryOp::StartsWith, ..) => left.as_text()?.starts_with(right.as_text()?),
        (BinaryOp::EndsWith, ..) => left.as_text()?.ends_with(right.as_text()?),
        _ => return arithmetic(operator, left, right),
    };
    Some(Value::Bool(flag))
}

fn arithmetic(operator: BinaryOp, left: &Value<'_>, right: &Value<'_>) -> Option<Value<'static>> {
    Some(match (operator, left, right) {
        (BinaryOp::Add, Value::Text(left), Value::Text(right)) => Value::from(format!("{left}{right}")),
        (BinaryOp::Add, Value::Int(left), Value::Int(right)) => Value::Int(left.wrapping_add(*right)),
        (BinaryOp::Subtract, Value::Int(left), Value::Int(right)) => Value::Int(left.wrapping_sub(*right)),
        (BinaryOp::Multiply, Value::Int(left), Value::Int(right)) => Value::Int(left.wrapping_mul(*right)),
        (BinaryOp::Remainder, Value::Int(left), Value::Int(right)) => Value::Int(left.checked_rem(*right)?),
        (BinaryOp::Add, ..) => Value::Double(number(left)? + number(right)?),
        (BinaryOp::Subtract, ..) => Value::Double(number(left)? - number(right)?),
        (BinaryOp::Multiply, ..) => Value::Double(number(left)? * number(right)?),
        (BinaryOp::Divide, ..) => Value::Double(number(left)? / number(right)?),
        _ => return None,
    })
}

/// Attribute values that may contain `EXPR(…)`, as in the `attributes` and `resource` arguments.
#[derive(Clone, Debug, Default)]
pub struct Templates(Vec<(String, Vec<Expression>)>);

impl Templates {
    /// Compiles the values.
    ///
    /// # Errors
    /// Returns an error, which names the key, if an expression is invalid.
    pub fn new(values: &BTreeMap<String, String>) -> Result<Self, String> {
        let literal = |text: &str| Expression::Literal(text.to_owned().into());
        let mut templates = Vec::new();
        for (key, text) in values {
            let mut pieces = text.split("EXPR(");
            let mut parts = vec![literal(pieces.next().unwrap_or_default())];
            for piece in pieces {
                // An expression extends to the last parenthesis before the next one.
                if let Some((source, rest)) = piece.rsplit_once(')') {
                    parts.push(Expression::parse(source).map_err(|error| format!("{key:?}: {error}"))?);
                    parts.push(literal(rest));
                } else {
                    parts.push(literal(&format!("EXPR({piece}")));
                }
            }
            templates.push((key.clone(), parts));
        }
        Ok(Self(templates))
    }

    /// Adds the values to the attributes of an entry.
    ///
    /// # Errors
    /// Returns an error if an expression fails or does not yield a string.
    pub fn set_attributes(&self, entry: &mut Entry<'_>) -> Result<(), String> {
        for (key, parts) in &self.0 {
            let value = render(key, parts, entry)?;
            entry.set_attribute(key.clone(), value);
        }
        Ok(())
    }

    /// Adds the values to the resource of an entry.
    ///
    /// # Errors
    /// Returns an error if an expression fails or does not yield a string.
    pub fn set_resource(&self, entry: &mut Entry<'_>) -> Result<(), String> {
        for (key, parts) in &self.0 {
            let value = render(key, parts, entry)?;
            entry.set_resource(key.clone(), value);
        }
        Ok(())
    }
}

fn render(key: &str, parts: &[Expression], entry: &Entry<'_>) -> Result<Value<'static>, String> {
    let in_key = |error: String| format!("{key:?}: {error}");
    let mut text = String::new();
    for part in parts {
        let value = part.evaluate(entry).map_err(in_key)?;
        text.push_str(expect_text(&value).map_err(in_key)?);
    }
    Ok(text.into())
}
