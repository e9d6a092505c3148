//! Finds the components whose results did not reach the comparison, so that a difference in them would not
//! be noticed.

use std::collections::{HashMap, HashSet};

use serde::Deserialize;

use crate::own_metrics::Served;

/// The components whose requests are compared.
const WRITERS: [&str; 5] = [
    "loki.write",
    "otelcol.exporter.loadbalancing",
    "otelcol.exporter.otlp",
    "otelcol.exporter.otlphttp",
    "prometheus.remote_write",
];

/// The collector's response for `/api/v1/forwarding`.
#[derive(Debug, Deserialize)]
pub struct Forwarding {
    data: Vec<Component>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Component {
    id: String,
    name: String,
    forwarded_to: Vec<String>,
}

impl Forwarding {
    /// Returns the IDs of the components from which no data has reached a writer or a scraped `stage.metrics`.
    pub fn unobserved(&self, served: &Served) -> Vec<&str> {
        let mut senders: HashMap<&str, Vec<&str>> = HashMap::new();
        for component in &self.data {
            for receiver in &component.forwarded_to {
                senders.entry(receiver).or_default().push(&component.id);
            }
        }

        let is_compared = |Component { id, name, .. }: &&Component| {
            let local_id = id.rsplit('/').next().unwrap_or(id);
            senders.contains_key(id.as_str())
                && (WRITERS.contains(&name.as_str()) || served.components.contains(local_id))
        };
        let mut pending = Vec::from_iter(self.data.iter().filter(is_compared).map(|it| it.id.as_str()));
        let mut observed = HashSet::new();
        while let Some(id) = pending.pop() {
            if observed.insert(id) {
                pending.extend(senders.get(id).into_iter().flatten());
            }
        }

        // An import only declares components, and its instances are listed under their own IDs.
        let components = self.data.iter().filter(|component| !component.name.starts_with("import."));
        components.map(|component| component.id.as_str()).filter(|id| !observed.contains(id)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_import_is_not_listed() {
        let component = |name: &str| Component {
            id: format!("{name}.m"),
            name: name.to_owned(),
            forwarded_to: Vec::new(),
        };
        let forwarding = Forwarding { data: vec![component("import.string"), component("loki.source.file")] };
        assert_eq!(forwarding.unobserved(&Served::default()), ["loki.source.file.m"]);
    }
}
