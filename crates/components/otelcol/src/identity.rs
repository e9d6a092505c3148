//! Hashes that identify resources and series.

use otlp::{Attributes, Resource};
use xxhash_rust::xxh3::xxh3_128;

/// The resource attribute that becomes `instance`.
pub(crate) const INSTANCE_ID: &str = "service.instance.id";
/// The resource attributes that become `job` and `instance`.
pub(crate) const IDENTIFYING: [&str; 3] = ["service.namespace", "service.name", INSTANCE_ID];

/// Returns whether a resource identifies its process.
pub(crate) fn has_instance_id(resource: &Resource<'_>) -> bool {
    resource.attributes().get(INSTANCE_ID).is_some_and(|id| !id.to_text().is_empty())
}

/// Hashes attributes independently of their order. Go programs, such as an upstream collector, emit them in a
/// different order each time.
pub(crate) fn attributes_hash(attributes: Attributes<'_, '_>) -> u128 {
    attributes.encoded().map(xxh3_128).fold(0, u128::wrapping_add)
}
