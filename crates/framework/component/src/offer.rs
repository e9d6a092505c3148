//! Configuration source that a component provides to the runtime, as `import.http` and `import.git` do.

use std::any::Any;
use std::sync::Arc;

use syntax::{Capsule, FromValue, ToValue, Value, ValueError};
use tokio::sync::watch;

/// The name of the capsule in messages.
const OFFER: &str = "Definitions";

/// Module source that the runtime accepts or rejects as a whole. Cheap to clone.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Offer(pub Arc<Offered>);

/// See [`Offer`].
#[derive(Debug, Default)]
pub struct Offered {
    /// The display name and content of each file.
    pub files: Vec<(String, String)>,
    /// The value of `module_path` inside the module.
    pub directory: String,
    /// The runtime's decision about the source.
    pub verdict: watch::Sender<Verdict>,
}

/// The runtime's decision about an offer.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Verdict {
    /// The runtime has not decided yet.
    #[default]
    Pending,
    /// The source is in use.
    Adopted,
    /// The source was rejected, and the previous version keeps running.
    Refused(String),
}

/// Compares the files and the directory, ignoring the verdict.
impl PartialEq for Offered {
    fn eq(&self, other: &Self) -> bool {
        self.files == other.files && self.directory == other.directory
    }
}

impl Capsule for Offer {
    fn type_name(&self) -> &str {
        OFFER
    }

    fn equals(&self, other: &dyn Capsule) -> bool {
        other.as_any().downcast_ref() == Some(self)
    }

    fn as_any(&self) -> &dyn Any {
        self
    }
}

impl FromValue for Offer {
    fn from_value(value: &Value) -> Result<Self, ValueError> {
        syntax::capsule_from_value::<Self>(value, OFFER).map(|offer| (*offer).clone())
    }

    fn type_name() -> String {
        OFFER.to_owned()
    }
}

impl ToValue for Offer {
    fn to_value(&self) -> Value {
        Value::capsule(self.clone())
    }
}
