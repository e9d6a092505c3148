//! Compile-time and run-time errors.

use std::borrow::Cow;

/// An invalid statement or condition. The message is worded to follow a prefix such as `statement 3: `.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{location}column {column}: {message}")]
pub struct Error {
    /// Identifies the statement or condition if several were parsed.
    location: String,
    /// The 1-based column, in characters.
    pub column: usize,
    /// The description of the error.
    pub message: String,
}

impl Error {
    /// Attributes the error to item `number` of a list.
    pub(crate) fn in_item(self, item_kind: &str, number: usize) -> Self {
        Self { location: format!("{item_kind} {number}, "), ..self }
    }
}

/// An error at a byte offset, before the offset is converted to a column.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct CompileError {
    pub at: usize,
    pub message: String,
}

impl CompileError {
    pub(crate) fn new(at: usize, message: impl Into<String>) -> Self {
        Self { at, message: message.into() }
    }

    /// Converts the byte offset to a column of `text`.
    pub(crate) fn in_text(self, text: &str) -> Error {
        let before = text.char_indices().take_while(|(at, _)| *at < self.at).count();
        Error { location: String::new(), column: before + 1, message: self.message }
    }
}

/// Appends a suggestion of the most similar known name to a message.
pub(crate) fn with_suggestion<'k>(
    message: String,
    name: &'k str,
    candidates: impl IntoIterator<Item = &'k str>,
) -> String {
    match syntax::nearest(candidates.into_iter().map(|candidate| (name, candidate))) {
        Some(suggestion) => format!("{message}; {suggestion}"),
        None => message,
    }
}

/// A statement or condition failed on a record. The failed statement leaves the record unchanged.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RunError {
    /// The map that a function returned lacks the key that indexes it.
    #[error("the result has no key {0:?}")]
    MissingKey(Box<str>),
    /// Only the message describes the error.
    #[error("{0}")]
    Other(Cow<'static, str>),
}

impl From<&'static str> for RunError {
    fn from(message: &'static str) -> Self {
        Self::Other(message.into())
    }
}

impl From<String> for RunError {
    fn from(message: String) -> Self {
        Self::Other(message.into())
    }
}
