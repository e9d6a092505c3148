//! The components that are compiled into the binary, indexed by name.

use std::collections::HashMap;

use component::Registration;

/// The static component lists, one per family.
pub type Families = &'static [&'static [Registration]];

/// The name prefixes of the components that a build without the default Cargo features omits.
const OPTIONAL_PREFIXES: &[&str] = &[
    "beyla.",
    "database_observability.",
    "faro.",
    "local.",
    "loki.",
    "mimir.",
    "otelcol.",
    "prometheus.exporter.",
    "pyroscope.",
    "remote.",
];

/// All components by name.
pub(crate) struct Catalog(HashMap<&'static str, &'static Registration>);

impl Catalog {
    /// Indexes the components of all families.
    pub fn new(families: Families) -> Self {
        Self(
            families
                .iter()
                .flat_map(|family| family.iter())
                .map(|registration| (registration.name, registration))
                .collect(),
        )
    }

    /// The component with this name.
    pub fn get(&self, name: &str) -> Option<&'static Registration> {
        self.0.get(name).copied()
    }

    /// Iterates over all names in arbitrary order.
    pub fn names(&self) -> impl Iterator<Item = &'static str> {
        self.0.keys().copied()
    }

    /// Returns the prefix of `name` if this build omits all components with that prefix.
    pub fn omitted_prefix(&self, name: &str) -> Option<&'static str> {
        let prefix = OPTIONAL_PREFIXES.iter().copied().find(|prefix| name.starts_with(prefix))?;
        (!self.names().any(|known| known.starts_with(prefix))).then_some(prefix)
    }
}
