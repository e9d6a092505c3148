//! Hashes that identify resources and series.

use otlp::Attributes;
use xxhash_rust::xxh3::xxh3_128;

/// Hashes attributes independently of their order. Go programs, such as an upstream collector, emit them in a
/// different order each time.
pub(crate) fn attributes_hash(attributes: Attributes<'_, '_>) -> u128 {
    attributes.encoded().map(xxh3_128).fold(0, u128::wrapping_add)
}
