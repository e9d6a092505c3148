//! The components that are compiled into the binary, indexed by name.

use std::collections::HashMap;

use component::Registration;

/// The static component lists, one per family.
pub type Families = &'static [&'static [Registration]];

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
}
