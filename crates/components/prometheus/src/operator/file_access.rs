//! Decides which monitors may refer to local files, such as the service account's token.

/// The value of `--operator.file-access-namespaces`, as a service.
#[derive(Clone, Debug, Default)]
pub struct FileAccessNamespaces(pub Vec<String>);

/// The monitors that may refer to local files.
#[derive(Clone, Copy, Debug)]
pub enum FileAccess<'a> {
    /// No monitor.
    Denied,
    /// The monitors in these namespaces, wherever their targets are.
    InNamespaces(&'a [String]),
    /// Every monitor.
    Allowed,
}

impl FileAccess<'_> {
    /// Returns whether a monitor in `namespace` may refer to local files.
    pub fn allows(self, namespace: &str) -> bool {
        match self {
            Self::Denied => false,
            Self::InNamespaces(trusted) => trusted.iter().any(|name| name == namespace),
            Self::Allowed => true,
        }
    }
}
