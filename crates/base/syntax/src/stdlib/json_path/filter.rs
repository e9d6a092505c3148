//! The conditions of JSONPath filters. Alloy's dialect adds arithmetic, `=~`, `in`, `has`, `exists` and
//! `empty` to the operators and functions of RFC 9535.

use std::cmp::Ordering;

use regex::Regex;
use serde_json::Value as Json;

use super::operator::{Arithmetic, BINARY_FUNCTIONS, BinaryOp, OPERATORS, Test, UNARY_FUNCTIONS, UnaryOp};
use super::{Path, bracket_end};

/// The maximum nesting depth, because parsing and evaluation are recursive.
const MAX_DEPTH: usize = 64;

/// A condition, or one of its operands.
pub(super) enum Expression {
    /// A constant. `None` is `Nothing`, which equals a path without a match.
    Literal(Option<Json>),
    List(Vec<Expression>),
    Query {
        is_absolute: bool,
        path: Path,
    },
    Unary(UnaryOp, Box<Expression>),
    Binary(BinaryOp, Box<Expression>, Box<Expression>),
}

impl Expression {
    /// Parses a condition that is nested `depth` levels deep. The error is the text from the fault on.
    pub(super) fn parse(text: &str, depth: usize) -> Result<Self, &str> {
        let mut parser = Parser { rest: text };
        let expression = parser.expression(0, depth)?;
        if parser.rest.trim().is_empty() { Ok(expression) } else { Err(parser.rest) }
    }

    /// Evaluates the expression as a condition. A path is true if it has a match.
    pub(super) fn is_true(&self, current: &Json, root: &Json) -> bool {
        let values = self.values(current, root);
        if matches!(self, Self::Query { .. }) {
            !values.is_empty()
        } else {
            values.contains(&Json::Bool(true))
        }
    }

    /// Evaluates the expression. A path can yield any number of values.
    fn values(&self, current: &Json, root: &Json) -> Vec<Json> {
        match self {
            Self::Literal(value) => value.iter().cloned().collect(),
            Self::List(items) => {
                vec![Json::Array(items.iter().flat_map(|item| item.values(current, root)).collect())]
            }
            Self::Query { is_absolute, path } => {
                path.query(if *is_absolute { root } else { current }, root).into_iter().cloned().collect()
            }
            Self::Unary(operator, operand) => match operator {
                UnaryOp::Not => vec![Json::Bool(!operand.is_true(current, root))],
                UnaryOp::Count => vec![Json::from(operand.values(current, root).len())],
                UnaryOp::Length => {
                    operand.values(current, root).iter().filter_map(length).map(Json::from).collect()
                }
                UnaryOp::Value => operand.values(current, root),
            },
            Self::Binary(operator, left, right) => binary(*operator, left, right, current, root),
        }
    }
}

fn binary(
    operator: BinaryOp,
    left: &Expression,
    right: &Expression,
    current: &Json,
    root: &Json,
) -> Vec<Json> {
    let values = |operand: &Expression| operand.values(current, root);

    let result = match operator {
        BinaryOp::Or => left.is_true(current, root) || right.is_true(current, root),
        BinaryOp::And => left.is_true(current, root) && right.is_true(current, root),
        BinaryOp::Equal => has_equal_pair(&values(left), &values(right)),
        BinaryOp::NotEqual => !has_equal_pair(&values(left), &values(right)),
        BinaryOp::Exists => values(right).contains(&Json::Bool(!values(left).is_empty())),
        BinaryOp::Test(test) => {
            pairs(&values(left), &values(right)).any(|(one, other)| compare(test, one, other) == Some(true))
        }
        BinaryOp::Arithmetic(operator) => {
            return pairs(&values(left), &values(right))
                .filter_map(|(one, other)| calculate(operator, one, other))
                .collect();
        }
    };

    vec![Json::Bool(result)]
}

fn pairs<'a>(left: &'a [Json], right: &'a [Json]) -> impl Iterator<Item = (&'a Json, &'a Json)> {
    left.iter().flat_map(move |one| right.iter().map(move |other| (one, other)))
}

/// Two operands without any value are also equal.
fn has_equal_pair(left: &[Json], right: &[Json]) -> bool {
    let are_missing = left.is_empty() && right.is_empty();
    are_missing || pairs(left, right).any(|(one, other)| is_equal(one, other))
}

/// Returns `None` if the operator does not apply to the operands.
fn compare(operator: Test, left: &Json, right: &Json) -> Option<bool> {
    Some(match operator {
        Test::Less => order(left, right)?.is_lt(),
        Test::Greater => order(left, right)?.is_gt(),
        Test::LessOrEqual => is_equal(left, right) || order(left, right)?.is_lt(),
        Test::GreaterOrEqual => is_equal(left, right) || order(left, right)?.is_gt(),
        Test::In => right.as_array()?.iter().any(|item| is_equal(left, item)),
        Test::Empty => (length(left)? == 0) == right.as_bool()?,
        Test::Match => Regex::new(&format!("^(?:{})$", right.as_str()?)).ok()?.is_match(left.as_str()?),
        Test::Search => Regex::new(right.as_str()?).ok()?.is_match(left.as_str()?),
    })
}

fn is_equal(left: &Json, right: &Json) -> bool {
    left == right || order(left, right) == Some(Ordering::Equal)
}

fn order(left: &Json, right: &Json) -> Option<Ordering> {
    if let (Some(left), Some(right)) = (left.as_i64(), right.as_i64()) {
        return Some(left.cmp(&right));
    }
    if let (Some(left), Some(right)) = (left.as_str(), right.as_str()) {
        return Some(left.cmp(right));
    }
    left.as_f64()?.partial_cmp(&right.as_f64()?)
}

fn calculate(operator: Arithmetic, left: &Json, right: &Json) -> Option<Json> {
    if let (Some(left), Some(right)) = (left.as_str(), right.as_str()) {
        return (operator == Arithmetic::Add).then(|| Json::from(format!("{left}{right}")));
    }
    if let (Some(left), Some(right)) = (left.as_i64(), right.as_i64()) {
        let result = match operator {
            Arithmetic::Add => left.checked_add(right),
            Arithmetic::Subtract => left.checked_sub(right),
            Arithmetic::Multiply => left.checked_mul(right),
            Arithmetic::Divide => left.checked_div(right),
        };
        return result.map(Json::from);
    }
    let (left, right) = (left.as_f64()?, right.as_f64()?);
    let result = match operator {
        Arithmetic::Add => left + right,
        Arithmetic::Subtract => left - right,
        Arithmetic::Multiply => left * right,
        Arithmetic::Divide => left / right,
    };
    result.is_finite().then(|| Json::from(result))
}

fn length(value: &Json) -> Option<usize> {
    match value {
        Json::String(text) => Some(text.chars().count()),
        Json::Array(items) => Some(items.len()),
        Json::Object(fields) => Some(fields.len()),
        _ => None,
    }
}

struct Parser<'a> {
    rest: &'a str,
}

impl<'a> Parser<'a> {
    /// Consumes `token` if it is next.
    fn accept(&mut self, token: &str) -> bool {
        self.rest = self.rest.trim_start();
        let Some(rest) = self.rest.strip_prefix(token) else { return false };
        self.rest = rest;
        true
    }

    fn require(&mut self, token: &str) -> Result<(), &'a str> {
        if self.accept(token) { Ok(()) } else { Err(self.rest) }
    }

    /// Parses operands that are joined by operators with a precedence above `floor`.
    fn expression(&mut self, floor: u8, mut depth: usize) -> Result<Expression, &'a str> {
        let mut left = self.operand(depth + 1)?;
        loop {
            let rest = self.rest.trim_start();
            let next = OPERATORS.into_iter().find(|(spelling, ..)| rest.starts_with(*spelling));
            let Some((spelling, operator, precedence)) = next.filter(|(.., precedence)| *precedence > floor)
            else {
                return Ok(left);
            };
            self.rest = &rest[spelling.len()..];
            // Each operator adds a level to the tree.
            depth += 1;
            left =
                Expression::Binary(operator, Box::new(left), Box::new(self.expression(precedence, depth)?));
        }
    }

    fn operand(&mut self, depth: usize) -> Result<Expression, &'a str> {
        if depth > MAX_DEPTH {
            return Err(self.rest);
        }
        if self.accept("!") {
            return Ok(Expression::Unary(UnaryOp::Not, Box::new(self.operand(depth + 1)?)));
        }
        if self.accept("(") {
            let inner = self.expression(0, depth)?;
            self.require(")")?;
            return Ok(inner);
        }
        if self.accept("[") {
            let mut items = Vec::new();
            while !self.accept("]") {
                items.push(self.expression(0, depth)?);
                self.accept(",");
            }
            return Ok(Expression::List(items));
        }
        if let Some((_, function)) = UNARY_FUNCTIONS.into_iter().find(|(name, _)| self.accept(name)) {
            self.require("(")?;
            return Ok(Expression::Unary(function, self.argument(")", depth)?));
        }
        if let Some((_, test)) = BINARY_FUNCTIONS.into_iter().find(|(name, _)| self.accept(name)) {
            self.require("(")?;
            let subject = self.argument(",", depth)?;
            let pattern = self.argument(")", depth)?;
            return Ok(Expression::Binary(BinaryOp::Test(test), subject, pattern));
        }
        if self.rest.starts_with(['@', '$']) {
            let (text, rest) = self.rest.split_at(path_end(self.rest));
            self.rest = rest;
            return Ok(Expression::Query {
                is_absolute: text.starts_with('$'),
                path: Path::parse(text, depth)?,
            });
        }
        if self.accept("Nothing") {
            return Ok(Expression::Literal(None));
        }
        let (value, rest) = literal(self.rest).ok_or(self.rest)?;
        self.rest = rest;
        Ok(Expression::Literal(Some(value)))
    }

    /// Parses an argument of a function, and the `terminator` after it.
    fn argument(&mut self, terminator: &str, depth: usize) -> Result<Box<Expression>, &'a str> {
        let argument = self.expression(0, depth)?;
        self.require(terminator)?;
        Ok(Box::new(argument))
    }
}

/// Returns the end of the path at the start of `text`, which begins with `@` or `$`.
fn path_end(text: &str) -> usize {
    let mut end = 1;
    while let Some(character) = text[end..].chars().next() {
        end += match character {
            '[' => bracket_end(&text[end..]),
            '*' if text[..end].ends_with('.') => 1,
            '.' | '_' => 1,
            _ if character.is_alphanumeric() => character.len_utf8(),
            _ => break,
        };
    }
    end
}

/// Parses a leading string, `/pattern/`, number, boolean or null, and returns it with the remaining input.
fn literal(text: &str) -> Option<(Json, &str)> {
    if let Some((content, rest)) = delimited(text) {
        // Patterns keep their escapes, as do strings whose escapes are not those of JSON.
        let unescaped = serde_json::from_str::<Json>(&format!("\"{}\"", content.replace('"', "\\\"")));
        let unescaped = unescaped.ok().filter(|_| !text.starts_with('/'));
        return Some((unescaped.unwrap_or(Json::String(content)), rest));
    }
    let is_end = |(at, character): &(usize, char)| match character {
        '+' | '-' => *at > 0 && !text[..*at].ends_with(['e', 'E']),
        _ => !character.is_ascii_alphanumeric() && *character != '.',
    };
    let (token, rest) = text.split_at(text.char_indices().find(is_end).map_or(text.len(), |(at, _)| at));
    Some((serde_json::from_str(token).ok()?, rest))
}

/// Parses leading text between quotes or slashes, and returns it with the remaining input.
fn delimited(text: &str) -> Option<(String, &str)> {
    let quote = text.chars().next().filter(|quote| matches!(quote, '/' | '"' | '\''))?;
    let mut pattern = String::new();
    let mut escaped = false;
    for (offset, character) in text.char_indices().skip(1) {
        match character {
            '\\' if !escaped => escaped = true,
            end if end == quote && !escaped => return Some((pattern, &text[offset + 1..])),
            other => {
                // Only the delimiter is unescaped.
                pattern.push_str(if escaped && other != quote { "\\" } else { "" });
                pattern.push(other);
                escaped = false;
            }
        }
    }
    None
}
