//! The error for a value that does not fit a type.

use std::fmt;

use error_kind::Mistake;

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
#[derive(Clone, Debug, PartialEq)]
pub struct ValueError {
    path: Vec<PathSegment>,
    reason: Reason,
    remedy: Option<Box<Remedy>>,
}

/// A remedy never holds a function or a NaN, the only values that differ from themselves.
impl Eq for ValueError {}

/// The remedy that only the expected type knows.
#[derive(Clone, Debug, PartialEq)]
enum Remedy {
    Help(String),
    Replacement(Value),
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
        let actual = match actual {
            Value::Capsule(capsule) => capsule.type_name(),
            Value::Secret(_) | Value::OptionalSecret(_) => "secret",
            other => other.kind(),
        };
        Self::from_reason(Reason::Mismatch { expected: expected.into(), actual: actual.to_owned() })
    }

    /// `should be MetricsReceiver, got string`
    #[must_use]
    pub fn expected_capsule(type_name: &str, actual: &Value) -> Self {
        Self::mismatch(type_name, actual)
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
        Self { path: Vec::new(), reason, remedy: None }
    }

    /// Sets the help text of the diagnostic, which must not contain a secret.
    #[must_use]
    pub fn with_help(mut self, help: impl Into<String>) -> Self {
        self.remedy = Some(Box::new(Remedy::Help(help.into())));
        self
    }

    /// Sets the value that was probably meant. It is proposed only if the offending value is a literal.
    #[must_use]
    pub fn with_replacement(mut self, value: Value) -> Self {
        self.remedy = Some(Box::new(Remedy::Replacement(value)));
        self
    }

    pub(crate) fn help(&self) -> Option<&str> {
        match self.remedy.as_deref()? {
            Remedy::Help(help) => Some(help),
            Remedy::Replacement(_) => None,
        }
    }

    /// Returns the mistake, if the types of a mismatch have a specific correction.
    pub(crate) fn mistake(&self) -> Option<Mistake> {
        let Reason::Mismatch { expected, actual } = &self.reason else { return None };

        match (expected.as_str(), actual.as_str()) {
            ("object", "array") => Some(Mistake::ArrayForObject),
            (_, "object") => Some(Mistake::UnexpectedObject),
            _ => None,
        }
    }

    /// Returns the replacement for the whole value, as opposed to a part of it.
    pub(crate) fn replacement(&self) -> Option<&Value> {
        match self.remedy.as_deref()? {
            Remedy::Replacement(value) if self.path.is_empty() => Some(value),
            _ => None,
        }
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
