//! The error for a value that does not fit a type.

use std::fmt;

use crate::value::Value;

/// One step in the path to a nested value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PathSegment {
    /// `.name`
    Field(String),
    /// `[index]`
    Index(usize),
}

impl fmt::Display for PathSegment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Field(name) => write!(f, ".{name}"),
            Self::Index(index) => write!(f, "[{index}]"),
        }
    }
}

/// Describes which part of a value does not fit a type, and why. Never contains a secret.
///
/// `Display` prints the path and the reason, as in `.field1[2] should be number, got string`. The evaluator
/// prepends the source expression.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ValueError {
    path: Vec<PathSegment>,
    reason: Reason,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Reason {
    Mismatch { expected: String, actual: String },
    MissingField(String),
    Custom(String),
}

impl ValueError {
    /// `should be number, got string`
    pub fn mismatch(expected: impl Into<String>, actual: &Value) -> Self {
        Self::from_reason(Reason::Mismatch { expected: expected.into(), actual: actual.kind().to_owned() })
    }

    /// `expected capsule("name"), got string`
    #[must_use]
    pub fn expected_capsule(type_name: &str, actual: &Value) -> Self {
        Self::custom(format!("expected capsule({type_name:?}), got {}", actual.describe_type()))
    }

    /// `does not have field named "name"`
    pub fn missing_field(name: impl Into<String>) -> Self {
        Self::from_reason(Reason::MissingField(name.into()))
    }

    /// Creates an error with any other reason, which must not contain a secret.
    pub fn custom(reason: impl Into<String>) -> Self {
        Self::from_reason(Reason::Custom(reason.into()))
    }

    const fn from_reason(reason: Reason) -> Self {
        Self { path: Vec::new(), reason }
    }

    /// Prepends the field `name` to the error's path.
    #[must_use]
    pub fn in_field(mut self, name: impl Into<String>) -> Self {
        self.path.insert(0, PathSegment::Field(name.into()));
        self
    }

    /// Prepends the array index to the error's path.
    #[must_use]
    pub fn at_index(mut self, index: usize) -> Self {
        self.path.insert(0, PathSegment::Index(index));
        self
    }

    /// Returns the path to the offending part.
    #[must_use]
    pub fn path(&self) -> &[PathSegment] {
        &self.path
    }

    /// Returns the reason in the wording of evaluation: `should be number, got string`.
    #[must_use]
    pub fn reason(&self) -> String {
        match &self.reason {
            Reason::Mismatch { expected, actual } => format!("should be {expected}, got {actual}"),
            Reason::MissingField(name) => format!("does not have field named {name:?}"),
            Reason::Custom(reason) => reason.clone(),
        }
    }

    /// Returns the reason in the wording of the static check: `expected number, got string`.
    #[must_use]
    pub fn static_reason(&self) -> String {
        match &self.reason {
            Reason::Mismatch { expected, actual } => format!("expected {expected}, got {actual}"),
            _ => self.reason(),
        }
    }
}

impl fmt::Display for ValueError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for segment in &self.path {
            segment.fmt(f)?;
        }
        if !self.path.is_empty() {
            f.write_str(" ")?;
        }
        f.write_str(&self.reason())
    }
}

impl std::error::Error for ValueError {}
