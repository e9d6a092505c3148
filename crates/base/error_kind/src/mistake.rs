//! The configuration errors that have a specific correction.

use crate::{ClassifiedError, ErrorKind};

/// A configuration error that has a specific correction. The code that detects the error sets it, so that
/// the correction does not depend on the wording of the message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Mistake {
    /// Several settings are configured that exclude each other.
    ExclusiveSettings,
    /// A stream selector does not start with `{`.
    SelectorWithoutBraces,
    /// The action of a relabeling rule requires `target_label`.
    MissingTargetLabel,
    /// The action of a relabeling rule is empty or does not exist.
    UnknownAction,
    /// The regular expression of a relabeling rule is invalid.
    InvalidRegex,
    /// A block is written as an attribute.
    BlockAsAttribute,
    /// An array is used where an object is expected.
    ArrayForObject,
    /// An object is used where another type is expected.
    UnexpectedObject,
    /// A name does not resolve.
    UnknownName,
}

impl Mistake {
    /// Creates an error that reports this mistake.
    #[must_use]
    pub fn error(self, message: impl Into<String>) -> ClassifiedError {
        ErrorKind::Configuration(self).error(message)
    }
}
