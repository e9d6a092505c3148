//! Converts the arguments of a call to Rust types.

use crate::convert::{FromValue, ValueError};
use crate::value::{Array, CallError, Value};

/// The arguments of a call.
#[derive(Clone, Copy)]
pub(super) struct Arguments<'a>(pub &'a [Value]);

impl<'a> Arguments<'a> {
    /// Returns exactly `N` unconverted values.
    pub fn values<const N: usize>(self) -> Result<&'a [Value; N], CallError> {
        self.0.try_into().map_err(|_| CallError::Arity { expected: N, got: self.0.len() })
    }

    /// Returns exactly `N` strings.
    pub fn strings<const N: usize>(self) -> Result<[String; N], CallError> {
        self.values::<N>()?;
        let mut strings = [const { String::new() }; N];
        for (index, text) in strings.iter_mut().enumerate() {
            *text = self.get(index)?;
        }
        Ok(strings)
    }

    /// Returns all arguments as strings.
    pub fn all_strings(self) -> Result<Vec<String>, CallError> {
        (0..self.0.len()).map(|index| self.get(index)).collect()
    }

    /// Converts the argument at `index`. A missing argument yields the type's zero value.
    pub fn get<T: FromValue>(self, index: usize) -> Result<T, CallError> {
        T::from_value(self.0.get(index).unwrap_or(&Value::Null))
            .map_err(|error| CallError::Argument { index, error })
    }

    /// Returns the array at `index`. Unlike [`Arguments::get`], this rejects null.
    pub fn array(self, index: usize) -> Result<&'a Array, CallError> {
        match self.0.get(index) {
            Some(Value::Array(items)) => Ok(items),
            other => Err(self.mismatch(index, "array", other.unwrap_or(&Value::Null))),
        }
    }

    /// Returns the bool at `index`. Unlike [`Arguments::get`], this rejects null.
    pub fn flag(self, index: usize) -> Result<bool, CallError> {
        match self.0.get(index) {
            Some(Value::Bool(flag)) => Ok(*flag),
            other => Err(self.mismatch(index, "bool", other.unwrap_or(&Value::Null))),
        }
    }

    fn mismatch(self, index: usize, expected: &str, got: &Value) -> CallError {
        CallError::Argument { index, error: ValueError::mismatch(expected, got) }
    }
}

/// An error about the argument at `index`.
pub(super) fn bad_argument(index: usize, reason: impl Into<String>) -> CallError {
    CallError::Argument { index, error: ValueError::custom(reason) }
}
