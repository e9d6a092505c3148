//! Functions that expressions can call.

use std::fmt;
use std::sync::Arc;

use super::Value;
use crate::convert::ValueError;

type Body = dyn Fn(&[Value]) -> Result<Value, CallError> + Send + Sync;

/// A function; never equal to anything.
#[derive(Clone)]
pub struct Function {
    name: Arc<str>,
    body: Arc<Body>,
}

impl Function {
    /// A function that checks the number and types of its arguments itself.
    pub fn new(
        name: impl Into<Arc<str>>,
        body: impl Fn(&[Value]) -> Result<Value, CallError> + Send + Sync + 'static,
    ) -> Self {
        Self { name: name.into(), body: Arc::new(body) }
    }

    /// The full name: `string.join`.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Calls the function.
    ///
    /// # Errors
    /// Returns the function's error, such as for invalid arguments.
    pub fn call(&self, arguments: &[Value]) -> Result<Value, CallError> {
        (self.body)(arguments)
    }
}

impl fmt::Debug for Function {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "function({:?})", self.name)
    }
}

/// Why a call failed.
#[derive(Clone, Debug, PartialEq, thiserror::Error)]
pub enum CallError {
    /// Wrong number of arguments.
    #[error("expected {expected} args, got {got}")]
    Arity {
        /// The expected number of arguments.
        expected: usize,
        /// The actual number of arguments.
        got: usize,
    },
    /// Too few arguments for a variadic function.
    #[error("expected at least {expected} args, got {got}")]
    ArityAtLeast {
        /// The minimum number of arguments.
        expected: usize,
        /// The actual number of arguments.
        got: usize,
    },
    /// An argument is invalid.
    #[error("argument {}: {error}", index + 1)]
    Argument {
        /// The 0-based index of the argument.
        index: usize,
        /// The reason why the argument is invalid.
        error: ValueError,
    },
    /// Any other error.
    #[error("{0}")]
    Other(String),
}
