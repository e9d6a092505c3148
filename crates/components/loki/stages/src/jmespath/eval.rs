//! Evaluates a syntax tree. `None` stands for an evaluation error.

use std::borrow::Cow;

use serde_json::{Map, Value as Json};

use super::functions::call;
use super::operator::{BinaryOp, NumericOp, UnaryOp};
use super::parser::{Node, Selector};
use crate::go_format::json_number;

static NULL: Json = Json::Null;

#[derive(Clone, Copy)]
pub(super) struct Scope<'a> {
    pub(super) root: &'a Json,
    /// The variables, innermost last.
    pub(super) variables: &'a [(&'a str, &'a Json)],
}

impl<'a> Scope<'a> {
    pub(super) fn eval(self, node: &'a Node, value: &'a Json) -> Option<Cow<'a, Json>> {
        Some(match node {
            Node::Current => Cow::Borrowed(value),
            Node::Root => Cow::Borrowed(self.root),
            Node::Literal(literal) => Cow::Borrowed(literal),
            Node::Field(name) => Cow::Borrowed(value.get(name.as_str()).unwrap_or(&NULL)),
            Node::Variable(name) => {
                Cow::Borrowed(self.variables.iter().rfind(|variable| variable.0 == name.as_str())?.1)
            }
            Node::Index(index) => Cow::Borrowed(element(value, *index).unwrap_or(&NULL)),
            Node::Child(left, right) => {
                let left = self.eval(left, value)?;
                if left.is_null() { left } else { self.pipe(left, right)? }
            }
            Node::Unary(operator, operand) => {
                let operand = self.eval(operand, value)?;
                Cow::Owned(match *operator {
                    UnaryOp::Reference => return None,
                    UnaryOp::Not => Json::Bool(!is_true(&operand)),
                    UnaryOp::Plus => operand.as_f64().map_or(Json::Null, json_number),
                    UnaryOp::Negate => operand.as_f64().map_or(Json::Null, |number| json_number(-number)),
                })
            }
            Node::Binary(operator, left, right) => {
                let left = self.eval(left, value)?;
                match *operator {
                    BinaryOp::Pipe => self.pipe(left, right)?,
                    BinaryOp::Or if is_true(&left) => left,
                    BinaryOp::And if !is_true(&left) => left,
                    BinaryOp::Or | BinaryOp::And => self.eval(right, value)?,
                    BinaryOp::Equal => Cow::Owned(Json::Bool(is_equal(&left, &*self.eval(right, value)?))),
                    BinaryOp::NotEqual => {
                        Cow::Owned(Json::Bool(!is_equal(&left, &*self.eval(right, value)?)))
                    }
                    BinaryOp::Numeric(operator) => {
                        Cow::Owned(numeric(operator, &left, &*self.eval(right, value)?))
                    }
                }
            }
            Node::Projection(left, selector, right) => {
                let left = match selector {
                    Selector::Elements | Selector::Slice(_) => self.eval(left, value)?,
                    // go-jmespath discards errors here.
                    _ => self.eval(left, value).unwrap_or(Cow::Borrowed(&NULL)),
                };
                Cow::Owned(project(self, &left, selector, right)?)
            }
            Node::List(items) => {
                let items: Option<Vec<Json>> = items.iter().map(|item| owned(self, item, value)).collect();
                Cow::Owned(Json::Array(items?))
            }
            Node::Object(fields) => {
                let mut object = Map::new();
                for (name, field) in fields {
                    object.insert(name.clone(), owned(self, field, value)?);
                }
                Cow::Owned(Json::Object(object))
            }
            Node::Call(name, arguments) => Cow::Owned(call(self, name, arguments, value)?),
            Node::Let(bindings, body) => Cow::Owned(bind(self, bindings, body, value)?),
        })
    }

    fn pipe(self, input: Cow<'a, Json>, node: &'a Node) -> Option<Cow<'a, Json>> {
        match input {
            Cow::Borrowed(input) => self.eval(node, input),
            Cow::Owned(input) => owned(self, node, &input).map(Cow::Owned),
        }
    }
}

pub(super) fn owned(scope: Scope<'_>, node: &Node, value: &Json) -> Option<Json> {
    scope.eval(node, value).map(Cow::into_owned)
}

fn bind(scope: Scope<'_>, bindings: &[(String, Node)], body: &Node, value: &Json) -> Option<Json> {
    let values: Vec<Json> =
        bindings.iter().map(|(_, node)| owned(scope, node, value)).collect::<Option<_>>()?;
    let mut variables: Vec<(&str, &Json)> = scope.variables.to_vec();
    variables.extend(bindings.iter().map(|(name, _)| name.as_str()).zip(&values));
    owned(Scope { root: scope.root, variables: &variables }, body, value)
}

fn project(scope: Scope<'_>, left: &Json, selector: &Selector, right: &Node) -> Option<Json> {
    let elements: Vec<&Json> = match (selector, left) {
        (Selector::Values, Json::Object(fields)) => fields.values().collect(),
        (Selector::Elements | Selector::Filter(_), Json::Array(items)) => items.iter().collect(),
        (Selector::Flatten, Json::Array(items)) => items
            .iter()
            .flat_map(|item| item.as_array().map_or(std::slice::from_ref(item), Vec::as_slice))
            .collect(),
        (Selector::Slice(parts), Json::Array(items)) => slice(items, *parts)?,
        (Selector::Slice(parts), Json::String(text)) => {
            let chars: Vec<char> = text.chars().collect();
            let sliced = slice(&chars, *parts);
            return Some(sliced.map_or(Json::Null, |sliced| Json::String(sliced.into_iter().collect())));
        }
        _ => return Some(Json::Null),
    };
    let mut results = Vec::new();
    for element in elements {
        if let Selector::Filter(condition) = selector
            && !is_true(&owned(scope, condition, element)?)
        {
            continue;
        }
        let result = owned(scope, right, element)?;
        if !result.is_null() {
            results.push(result);
        }
    }
    Some(Json::Array(results))
}

fn element(value: &Json, index: i64) -> Option<&Json> {
    let items = value.as_array()?;
    items.get(usize::try_from(if index < 0 { index + items.len() as i64 } else { index }).ok()?)
}

/// Returns `None` if the step is zero.
fn slice<T>(items: &[T], [start, stop, step]: [Option<i64>; 3]) -> Option<Vec<&T>> {
    let (length, step) = (items.len() as i64, step.unwrap_or(1));
    let (low, high) = if step < 0 { (-1, length - 1) } else { (0, length) };
    let resolve = |index: i64| (if index < 0 { index + length } else { index }).clamp(low, high);
    let stride = usize::try_from(step.unsigned_abs()).ok().filter(|stride| *stride > 0)?;
    let item = |index: i64| items.get(index as usize);
    if step > 0 {
        (start.map_or(low, resolve)..stop.map_or(high, resolve)).step_by(stride).map(item).collect()
    } else {
        let range = stop.map_or(low, resolve) + 1..start.map_or(high, resolve) + 1;
        range.rev().step_by(stride).map(item).collect()
    }
}

fn is_true(value: &Json) -> bool {
    match value {
        Json::Null => false,
        Json::Bool(value) => *value,
        Json::Number(_) => true,
        Json::String(text) => !text.is_empty(),
        Json::Array(items) => !items.is_empty(),
        Json::Object(fields) => !fields.is_empty(),
    }
}

/// Compares values structurally. Unlike with `==`, 1 equals 1.0.
pub(super) fn is_equal(left: &Json, right: &Json) -> bool {
    match (left, right) {
        (Json::Number(left), Json::Number(right)) => left.as_f64() == right.as_f64(),
        (Json::Array(left), Json::Array(right)) => {
            left.len() == right.len() && left.iter().zip(right).all(|(left, right)| is_equal(left, right))
        }
        (Json::Object(left), Json::Object(right)) => {
            left.len() == right.len()
                && left.iter().all(|(name, left)| right.get(name).is_some_and(|right| is_equal(left, right)))
        }
        _ => left == right,
    }
}

fn numeric(operator: NumericOp, left: &Json, right: &Json) -> Json {
    let (Some(left), Some(right)) = (left.as_f64(), right.as_f64()) else { return Json::Null };
    match operator {
        NumericOp::Less => Json::Bool(left < right),
        NumericOp::LessOrEqual => Json::Bool(left <= right),
        NumericOp::Greater => Json::Bool(left > right),
        NumericOp::GreaterOrEqual => Json::Bool(left >= right),
        NumericOp::Add => json_number(left + right),
        NumericOp::Multiply => json_number(left * right),
        NumericOp::Divide => json_number(left / right),
        NumericOp::FloorDivide => json_number((left / right).floor()),
        NumericOp::Remainder => json_number(left % right),
        NumericOp::Subtract => json_number(left - right),
    }
}
