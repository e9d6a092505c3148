//! Classifies the configuration errors that have a specific correction.
//!
//! A diagnostic has no code for these errors, and most validation hooks return only a message. This is the
//! only module of the corrections that depends on the wording.

/// A configuration error that has a specific correction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Mistake {
    /// Several settings are configured that exclude each other.
    ExclusiveSettings,
    /// A stream selector does not start with `{`.
    SelectorWithoutBraces,
    /// The action of a relabeling rule requires `target_label`.
    MissingTargetLabel,
    /// The action of a relabeling rule does not exist.
    UnknownAction,
    /// A regular expression is invalid.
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
    /// Returns the mistake that the message of a diagnostic reports.
    pub(super) fn of_message(message: &str) -> Option<Self> {
        let mistake = match message {
            _ if message.starts_with("at most one of") => Self::ExclusiveSettings,
            _ if message.contains("expected { at position 1") => Self::SelectorWithoutBraces,
            _ if message.contains("requires 'target_label'") => Self::MissingTargetLabel,
            _ if message.starts_with("unrecognized action") => Self::UnknownAction,
            _ if message.contains("parsing regexp") => Self::InvalidRegex,
            _ if message.contains("must be a block") => Self::BlockAsAttribute,
            _ if message.contains("object, got array") => Self::ArrayForObject,
            _ if message.contains("got object") => Self::UnexpectedObject,
            _ if message.contains("does not exist") => Self::UnknownName,
            _ => return None,
        };

        Some(mistake)
    }
}
