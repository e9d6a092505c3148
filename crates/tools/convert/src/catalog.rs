//! The components that a conversion may produce.

use component::Registration;
use syntax::Schema;

/// The component families of the program.
pub type Families = &'static [&'static [Registration]];

/// Looks up components by name.
#[derive(Clone, Copy)]
pub(crate) struct Catalog(pub Families);

impl Catalog {
    /// Returns a component, or `None` if it is not implemented.
    pub fn registration(self, name: &str) -> Option<&'static Registration> {
        self.0.iter().copied().flatten().find(|registration| registration.name == name)
    }

    /// Returns a component's argument schema, or `None` if the component is not implemented.
    pub fn schema(self, name: &str) -> Option<&'static Schema> {
        self.registration(name).map(|registration| (registration.arguments)())
    }
}

/// Returns the families that converted configurations use.
#[cfg(test)]
pub(crate) fn test_families() -> Families {
    static FAMILIES: std::sync::LazyLock<Vec<&[Registration]>> = std::sync::LazyLock::new(|| {
        vec![
            database_components::COMPONENTS,
            discovery_components::COMPONENTS,
            exporter_components::COMPONENTS,
            host_exporters::COMPONENTS,
            local_components::COMPONENTS,
            loki_components::COMPONENTS,
            otelcol_components::COMPONENTS,
            prometheus_components::COMPONENTS,
        ]
    });
    &FAMILIES
}
