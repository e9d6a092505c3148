//! The Kubernetes API permissions that components need. `collector rbac` uses them to print the minimal RBAC
//! rules for a configuration.

/// Permission to perform operations on one kind of object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Permission {
    /// The API group, which is empty for the core group.
    pub group: &'static str,
    /// The plural resource name, optionally with a subresource, such as `pods/log`.
    pub resource: &'static str,
    /// The allowed operations.
    pub verbs: &'static [&'static str],
    /// The scope of the permission.
    pub place: Place,
    /// The names of the objects, if they are known.
    pub names: Vec<String>,
    /// A note for the administrator who grants the permission.
    pub note: &'static str,
}

/// The namespace scope of a permission.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Place {
    /// All namespaces, or cluster-scoped objects.
    Everywhere,
    /// The namespace that the collector runs in.
    Own,
    /// The named namespace.
    Namespace(String),
}

impl Permission {
    /// Creates the permission to list and watch all objects of a kind.
    #[must_use]
    pub fn watch(group: &'static str, resource: &'static str, place: Place) -> Self {
        Self { group, resource, verbs: &["list", "watch"], place, names: Vec::new(), note: "" }
    }
}
