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
    pub scope: PermissionScope,
    /// The names of the objects, if they are known.
    pub names: Vec<String>,
    /// A note for the administrator who grants the permission.
    pub note: &'static str,
}

/// The namespace scope of a permission.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum PermissionScope {
    /// All namespaces, or cluster-scoped objects.
    Cluster,
    /// The namespace that the collector runs in.
    OwnNamespace,
    /// The named namespace.
    Namespace(String),
}

impl Permission {
    /// Creates the permission to list and watch all objects of a kind.
    #[must_use]
    pub fn watch(group: &'static str, resource: &'static str, scope: PermissionScope) -> Self {
        Self { group, resource, verbs: &["list", "watch"], scope, names: Vec::new(), note: "" }
    }
}
