//! Configuration source that a component provides to the runtime, as `import.http` and `import.git` do.

use std::any::Any;
use std::sync::Arc;

use syntax::{Capsule, FromValue, ToValue, Value, ValueError};
use tokio::sync::watch;

/// The name of the capsule in messages.
const CAPSULE_NAME: &str = "Definitions";

/// Module source that the runtime accepts or rejects as a whole. Cheap to clone.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ModuleSource(pub Arc<ModuleSourceData>);

/// See [`ModuleSource`].
#[derive(Debug, Default)]
pub struct ModuleSourceData {
    /// The display name and content of each file.
    pub files: Vec<(String, String)>,
    /// The value of `module_path` inside the module.
    pub directory: String,
    /// The runtime's decision about the source.
    pub status: watch::Sender<SourceStatus>,
}

/// The runtime's decision about a module source.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum SourceStatus {
    /// The runtime has not decided yet.
    #[default]
    Pending,
    /// The source is in use.
    Accepted,
    /// The source was rejected, and the previous version keeps running.
    Rejected(String),
}

/// Compares the files and the directory, ignoring the status.
impl PartialEq for ModuleSourceData {
    fn eq(&self, other: &Self) -> bool {
        self.files == other.files && self.directory == other.directory
    }
}

impl Capsule for ModuleSource {
    fn type_name(&self) -> &str {
        CAPSULE_NAME
    }

    fn equals(&self, other: &dyn Capsule) -> bool {
        other.as_any().downcast_ref() == Some(self)
    }

    fn as_any(&self) -> &dyn Any {
        self
    }
}

impl FromValue for ModuleSource {
    fn from_value(value: &Value) -> Result<Self, ValueError> {
        syntax::capsule_from_value::<Self>(value, CAPSULE_NAME).map(|source| (*source).clone())
    }

    fn type_name() -> String {
        CAPSULE_NAME.to_owned()
    }
}

impl ToValue for ModuleSource {
    fn to_value(&self) -> Value {
        Value::capsule(self.clone())
    }
}
