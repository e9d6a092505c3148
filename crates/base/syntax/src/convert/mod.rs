//! Conversions between values and Rust types, which apply to assignments and function arguments.
//! Operators do not convert.

mod containers;
mod duration;
mod error;
mod numbers;
mod size;
mod text;

use std::fmt::Debug;
use std::sync::Arc;

pub(crate) use duration::go_duration_text;
pub use duration::{go_duration, parse_duration};
pub use error::{PathSegment, ValueError};
pub use size::ByteSize;
pub(crate) use size::size_text;
pub use text::text_from_value;

use crate::value::{Capsule, Value};

/// A type that attributes and function arguments can have.
pub trait FromValue: Sized {
    /// Converts a value.
    ///
    /// # Errors
    /// Returns an error if the value does not fit. The error's path identifies the offending part.
    fn from_value(value: &Value) -> Result<Self, ValueError>;

    /// The name in the reference and in messages: `string`, `duration`, `list(string)`.
    fn type_name() -> String;

    /// Returns the structure that the static check may assume for literals.
    fn shape() -> Shape {
        Shape::Opaque
    }

    /// Returns the allowed strings, if the type is an enumeration or a collection of one.
    fn choices() -> Vec<Choice> {
        Vec::new()
    }

    /// Returns a placeholder for a pending value ([`crate::Scope::with_pending`]), so that the rest of the
    /// block can be checked.
    ///
    /// Implement this only for types whose values come from other components and that validation hooks do not
    /// inspect, such as receivers and targets. Without a placeholder, the block cannot be decoded until the
    /// value is known.
    fn placeholder() -> Option<Self> {
        None
    }
}

/// An allowed value of an enumeration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Choice {
    /// The value as it is written in a configuration.
    pub name: &'static str,
    /// The variant's doc comment.
    pub doc: String,
}

impl Choice {
    /// Creates a choice from the lines of its doc comment.
    #[must_use]
    pub fn new(name: &'static str, lines: &[&str]) -> Self {
        let lines: Vec<&str> = lines.iter().map(|line| line.trim()).collect();
        Self { name, doc: lines.join(" ") }
    }
}

/// A type that can be shown in the UI, written as a literal or exported.
pub trait ToValue {
    /// Converts to a value. If the type also implements [`FromValue`], the conversion round-trips.
    fn to_value(&self) -> Value;
}

/// What the static check ([`crate::check`]) may assume about literals of a type.
#[derive(Clone, Copy, Debug)]
pub enum Shape {
    /// No assumptions. Only fully constant expressions are checked.
    Opaque,
    /// A string, number, bool or duration, which an array or object can never fit.
    Scalar,
    /// An array of elements.
    Array(fn() -> TypeInfo),
    /// An object whose values all have one type.
    Map(fn() -> TypeInfo),
}

/// The type information for the static check.
#[derive(Clone, Debug)]
pub struct TypeInfo {
    /// See [`FromValue::type_name`].
    pub name: String,
    /// See [`FromValue::shape`].
    pub shape: Shape,
    /// See [`FromValue::choices`].
    pub choices: fn() -> Vec<Choice>,
    /// Checks whether a value converts to the type.
    pub check: fn(&Value) -> Result<(), ValueError>,
}

impl TypeInfo {
    /// Returns the information for `T`.
    #[must_use]
    pub fn of<T: FromValue>() -> Self {
        Self {
            name: T::type_name(),
            shape: T::shape(),
            choices: T::choices,
            check: |value| T::from_value(value).map(drop),
        }
    }

    /// Returns whether the type is or contains a secret, in which case messages do not quote the source.
    pub(crate) fn is_secret(&self) -> bool {
        self.name.contains("secret")
    }

    /// Returns the name of the type's kind, for messages.
    pub(crate) fn kind_name(&self) -> &str {
        match self.shape {
            Shape::Array(_) => "array",
            Shape::Map(_) => "object",
            Shape::Scalar | Shape::Opaque => &self.name,
        }
    }
}

/// Downcasts a value to a capsule of type `T`. This is the usual [`FromValue::from_value`] of receivers.
///
/// # Errors
/// Returns `should be NAME, got …` for any other value.
pub fn capsule_from_value<T: Capsule>(value: &Value, type_name: &str) -> Result<Arc<T>, ValueError> {
    value.downcast().ok_or_else(|| ValueError::expected_capsule(type_name, value))
}

/// Accepts any value unchanged.
impl FromValue for Value {
    fn from_value(value: &Value) -> Result<Self, ValueError> {
        Ok(value.clone())
    }

    fn type_name() -> String {
        "any".to_owned()
    }
}

impl ToValue for Value {
    fn to_value(&self) -> Value {
        self.clone()
    }
}

impl FromValue for bool {
    fn from_value(value: &Value) -> Result<Self, ValueError> {
        match value {
            Value::Bool(flag) => Ok(*flag),
            Value::Null => Ok(false),
            other => Err(ValueError::mismatch("bool", other)),
        }
    }

    fn type_name() -> String {
        "bool".to_owned()
    }

    fn shape() -> Shape {
        Shape::Scalar
    }
}

impl ToValue for bool {
    fn to_value(&self) -> Value {
        Value::Bool(*self)
    }
}
