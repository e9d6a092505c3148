//! Environment variables that affect how a client connects or authenticates. They are injected into the
//! client, so tests can supply their own and a client's behaviour depends only on its options.

use std::collections::HashMap;
use std::fmt;
use std::sync::Arc;

type Lookup = dyn Fn(&str) -> Option<String> + Send + Sync;

/// A source of environment variables. Cheap to clone.
#[derive(Clone)]
pub struct Environment(Arc<Lookup>);

impl Environment {
    /// Returns the process environment, which is read on each lookup. On Windows, `HOME` defaults to
    /// `USERPROFILE`.
    #[must_use]
    pub fn from_process() -> Self {
        Self(Arc::new(|name| match std::env::var(name) {
            Err(_) if cfg!(windows) && name == "HOME" => std::env::var("USERPROFILE").ok(),
            value => value.ok(),
        }))
    }

    /// Returns an environment that contains only these variables.
    #[must_use]
    pub fn from_pairs<const N: usize>(variables: [(&str, &str); N]) -> Self {
        let variables: HashMap<String, String> =
            variables.into_iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
        Self(Arc::new(move |name| variables.get(name).cloned()))
    }

    /// Returns the value of a variable. An empty value counts as unset, as in the Go libraries that define
    /// these variables.
    #[must_use]
    pub fn get(&self, name: &str) -> Option<String> {
        (self.0)(name).filter(|value| !value.is_empty())
    }

    /// The first of these variables that is set.
    pub(crate) fn first(&self, names: &[&str]) -> Option<String> {
        names.iter().find_map(|name| self.get(name))
    }
}

impl Default for Environment {
    fn default() -> Self {
        Self::from_process()
    }
}

impl fmt::Debug for Environment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Values are omitted because they may be secrets.
        f.write_str("Environment")
    }
}
