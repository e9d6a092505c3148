//! Finds the writers that the receiver matrix lacks.

use super::{UnacknowledgedWriter, Writer};
use crate::Suite;

/// Exporters without a destination of their own: one logs its input, and the others convert and forward it.
const WITHOUT_DESTINATION: [&str; 3] =
    ["otelcol.exporter.debug", "otelcol.exporter.loki", "otelcol.exporter.prometheus"];

impl Suite {
    /// Returns the components that send data out of the process, but have no case in the matrix.
    #[must_use]
    pub fn missing_writers(&self) -> Vec<&'static str> {
        let mut known = Vec::from(WITHOUT_DESTINATION);
        known.extend(Writer::ALL.map(Writer::component));
        known.extend(UnacknowledgedWriter::ALL.map(UnacknowledgedWriter::component));

        let registrations = self.families.iter().flat_map(|family| family.iter());
        let names = registrations.map(|registration| registration.name);
        names.filter(|name| is_writer(name) && !known.contains(name)).collect()
    }
}

fn is_writer(component: &str) -> bool {
    component.starts_with("otelcol.exporter.") || component.split(['.', '_']).any(|word| word == "write")
}
