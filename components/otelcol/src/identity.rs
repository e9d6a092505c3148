//! Hashes that identify resources and series.

use otlp::{FieldValue, Message};
use xxhash_rust::xxh3::xxh3_128;

/// Hashes the attributes in a field independently of their order. Go programs, such as an upstream collector,
/// emit them in a different order each time.
pub(crate) fn attributes_hash(message: &Message<'_>, field: u32) -> u128 {
    let mut hash = 0_u128;
    message.for_each_field(&mut |number, value| {
        if let (true, FieldValue::Bytes(pair)) = (number == field, value) {
            hash = hash.wrapping_add(xxh3_128(pair));
        }
        true
    });
    hash
}
