//! Divides data points into the sources of a queue. Each source keeps its order, and different ones are sent
//! concurrently.

use std::collections::HashSet;

use otlp::{Resource, Telemetry, Value};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::payload::ORDERED;
use super::resource_groups::group_by_resource;
use crate::identity::attributes_hash;

/// The resources share this many sources, which bounds the payloads of a batch. It does not depend on
/// `num_consumers`, because a stored backlog must keep its order after that has changed.
const SOURCES: u64 = 64;
/// The first of those sources. Traces and logs count theirs up from one.
const FIRST_SOURCE: u64 = 1 << 63;

/// The first of the sources that have one resource each. With fewer sources, nodes would have to take turns for
/// unrelated resources.
const FIRST_SHARED_SOURCE: u64 = 3 << 62;

/// Where the order of a source holds.
#[derive(Clone, Copy)]
pub(super) enum Scope {
    Node,
    Cluster,
}

/// Returns whether a source has [`Scope::Cluster`].
pub(super) const fn is_shared(source: u64) -> bool {
    source >= FIRST_SHARED_SOURCE
}

/// Returns the source that the same data has with [`Scope::Node`].
pub(super) const fn within_node(source: u64) -> u64 {
    if is_shared(source) { FIRST_SOURCE + source % SOURCES } else { source }
}

/// Returns whether a source has data points.
pub(super) const fn is_ordered(source: u64) -> bool {
    source == ORDERED || source >= FIRST_SOURCE
}

/// Divides data points by their source, in the order in which the sources first occur.
pub(super) fn divide(telemetry: Telemetry, scope: Scope) -> Vec<(u64, Telemetry)> {
    let source_of = |resource: &Resource<'_>| match scope {
        Scope::Node => within_node(shared_source(resource)),
        Scope::Cluster => shared_source(resource),
    };
    let mut seen = HashSet::new();
    let sources = telemetry.resources().map(|group| source_of(&group.resource()));
    let sources = Vec::from_iter(sources.filter(|source| seen.insert(*source)));

    // A scrape or a push usually has one resource, and needs no copy.
    if sources.len() < 2 {
        return vec![(sources.first().copied().unwrap_or(FIRST_SOURCE), telemetry)];
    }

    let mut groups = group_by_resource(telemetry, source_of);
    sources.iter().filter_map(|source| groups.remove_entry(source)).collect()
}

/// Returns the source of a resource. It is stored, so it must not change between versions.
fn shared_source(resource: &Resource<'_>) -> u64 {
    let attributes = resource.attributes();
    let text = |name| match attributes.get(name) {
        Some(Value::Text(text)) => Some(text),
        _ => None,
    };

    // These two name the series of an instance. Its other attributes can change, as after a failed scrape.
    let identity = match (text("service.name"), text("service.instance.id")) {
        (service, Some(instance)) => {
            let service = xxh3_64_with_seed(service.unwrap_or_default().as_bytes(), 0);
            xxh3_64_with_seed(instance.as_bytes(), service)
        }
        (_, None) => attributes_hash(attributes) as u64,
    };
    FIRST_SHARED_SOURCE | identity
}

#[cfg(test)]
mod tests {
    use otlp::Kind;

    use super::*;

    /// Returns one point for each resource, which is given by its instance and its host.
    fn points(resources: &[(&str, &str)]) -> Telemetry {
        let pair = |key, value| format!(r#"{{"key":"{key}","value":{{"stringValue":"{value}"}}}}"#);
        let scope = r#"{"metrics":[{"name":"x","gauge":{"dataPoints":[{}]}}]}"#;
        let resources = resources.iter().map(|(instance, host)| {
            let attributes = [pair("service.instance.id", instance), pair("host.name", host)].join(",");
            format!(r#"{{"resource":{{"attributes":[{attributes}]}},"scopeMetrics":[{scope}]}}"#)
        });

        let json = format!(r#"{{"resourceMetrics":[{}]}}"#, Vec::from_iter(resources).join(","));
        let bytes = otlp::from_json(Kind::Metrics, json.as_bytes()).unwrap();
        Telemetry::validate(Kind::Metrics, bytes.into()).unwrap()
    }

    #[test]
    fn instance_has_one_source_in_any_batch_and_with_any_other_attributes() {
        let [a, b] = ["a", "b"].map(|instance| divide(points(&[(instance, "1")]), Scope::Node)[0].0);
        assert_eq!(within_node(divide(points(&[("a", "2")]), Scope::Cluster)[0].0), a);
        assert!(a != b && is_ordered(a) && is_ordered(b));

        let mixed = divide(points(&[("b", "2"), ("a", "2"), ("b", "3")]), Scope::Node);
        assert_eq!(
            Vec::from_iter(mixed.iter().map(|(source, group)| (*source, group.items()))),
            [(b, 2), (a, 1)]
        );
    }
}
