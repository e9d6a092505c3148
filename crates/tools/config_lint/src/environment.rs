//! What the lints know besides the text of a configuration.

use component::Registration;

/// The program and the deployment that a configuration is reviewed for.
#[derive(Clone, Copy)]
pub struct Environment {
    /// The available components.
    pub families: &'static [&'static [Registration]],
    /// Where the configuration runs.
    pub deployment: Deployment,
}

impl Environment {
    /// Returns the registration of a component, or `None` for any other block.
    pub(crate) fn registration(self, name: &str) -> Option<&'static Registration> {
        self.families.iter().copied().flatten().find(|registration| registration.name == name)
    }
}

/// What is known about where a configuration runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Deployment {
    /// A module is assumed to run in a cluster if one of its components enables clustering.
    Unknown,
    /// It runs in a cluster.
    Cluster,
}
