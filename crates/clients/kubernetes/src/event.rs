//! Parses the events of a watch.

use serde::Deserialize;
use serde_json::value::RawValue;

use crate::object::{Any, Meta};
use crate::refusal::{Refusal, Status};

/// A watch event.
pub(crate) enum Event<O> {
    /// An object is new, or has changed.
    Put(O),
    /// An object was deleted.
    Gone(Meta),
    /// All changes up to this version have been sent.
    Bookmark(Meta),
    /// An added or changed object cannot be parsed. Its previous version is kept.
    Unreadable,
}

#[derive(Deserialize)]
struct Line<'a> {
    #[serde(rename = "type")]
    kind: Kind,
    #[serde(borrow)]
    object: &'a RawValue,
}

#[derive(Deserialize)]
#[serde(rename_all = "UPPERCASE")]
enum Kind {
    Added,
    Modified,
    Deleted,
    Bookmark,
    Error,
}

impl<O> Event<O> {
    /// Parses a line, using `read` for its object. An `ERROR` event is returned as an error.
    pub fn read(line: &[u8], read: fn(&RawValue) -> Option<O>) -> Result<Self, Refusal> {
        let Line { kind, object } = serde_json::from_slice(line)
            .map_err(|error| Refusal::new(format_args!("invalid watch event: {error}")))?;
        let meta = || Any::of(object).metadata;
        Ok(match kind {
            Kind::Added | Kind::Modified => read(object).map_or(Self::Unreadable, Self::Put),
            // A deletion needs only the metadata.
            Kind::Deleted => Self::Gone(meta()),
            Kind::Bookmark => Self::Bookmark(meta()),
            Kind::Error => {
                let status: Status = serde_json::from_str(object.get()).unwrap_or_default();
                return Err(status.refusal(500));
            }
        })
    }
}
