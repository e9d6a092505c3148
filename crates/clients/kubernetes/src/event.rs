//! Parses the events of a watch.

use serde::Deserialize;
use serde_json::value::RawValue;

use crate::error::{RequestError, Status};
use crate::object::{AnyObject, Meta};

/// A watch event.
pub(crate) enum Event<O> {
    /// An object is new, or has changed.
    Applied(O),
    /// An object was deleted.
    Deleted(Meta),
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
    pub fn read(line: &[u8], read: fn(&RawValue) -> Option<O>) -> Result<Self, RequestError> {
        let Line { kind, object } = serde_json::from_slice(line)
            .map_err(|error| RequestError::new(format_args!("invalid watch event: {error}")))?;
        let meta = || AnyObject::parse(object).metadata;
        Ok(match kind {
            Kind::Added | Kind::Modified => read(object).map_or(Self::Unreadable, Self::Applied),
            // A deletion needs only the metadata.
            Kind::Deleted => Self::Deleted(meta()),
            Kind::Bookmark => Self::Bookmark(meta()),
            Kind::Error => {
                let status: Status = serde_json::from_str(object.get()).unwrap_or_default();
                return Err(status.into_error(500));
            }
        })
    }
}
