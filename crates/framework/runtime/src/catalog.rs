//! The components that are compiled into the binary, indexed by name.

use std::collections::HashMap;

use component::Registration;

/// The static component lists, one per family.
pub type Families = &'static [&'static [Registration]];

/// The names and name prefixes of the blocks that a build without the default Cargo features omits.
const OPTIONAL_PREFIXES: &[&str] = &[
    "beyla.",
    "database_observability.",
    "faro.",
    "import.git",
    "import.http",
    "local.",
    "loki.",
    "mimir.",
    "otelcol.",
    "pyroscope.",
    "remote.",
    "remotecfg",
];

/// The prefix of the only family that several Cargo features share.
const EXPORTER_PREFIX: &str = "prometheus.exporter.";
/// One exporter of each of those features.
const EXPORTER_OF_EACH_FEATURE: [&str; 3] =
    ["prometheus.exporter.blackbox", "prometheus.exporter.mysql", "prometheus.exporter.self"];

/// Returns an error with the remedy, if a build with these families may have omitted the component `name`.
#[must_use]
pub fn omission(families: Families, name: &str) -> Option<String> {
    Catalog::new(families).omission(name)
}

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

    /// Returns an error with the remedy, if this build may have omitted `name`.
    pub fn omission(&self, name: &str) -> Option<String> {
        (self.get(name).is_none() && self.is_incomplete_for(name)).then(|| {
            format!(
                "this partial build lacks `{name}`; to get all components, run `cargo install --locked --path .` \
                 in the repository, or build the image without `--quick` or the argument FEATURES"
            )
        })
    }

    /// Returns whether this build omits the family of `name`, or a part of it.
    pub fn is_incomplete_for(&self, name: &str) -> bool {
        if name.starts_with(EXPORTER_PREFIX) {
            return EXPORTER_OF_EACH_FEATURE.iter().any(|exporter| self.get(exporter).is_none());
        }

        let prefix = OPTIONAL_PREFIXES.iter().copied().find(|prefix| name.starts_with(prefix));
        prefix.is_some_and(|prefix| !self.names().any(|known| known.starts_with(prefix)))
    }
}
