//! What tells resources and series apart.

use otlp::{Message, Raw};
use xxhash_rust::xxh3::xxh3_128;

/// A hash of the attributes in a field, in whatever order they are: programs in Go, such as a collector in
/// front of this one, add them in another order each time.
pub(crate) fn attributes_hash(of: &Message<'_>, field: u32) -> u128 {
    let mut hash = 0_u128;
    of.each(&mut |number, value| {
        if let (true, Raw::Bytes(pair)) = (number == field, value) {
            hash = hash.wrapping_add(xxh3_128(pair));
        }
        true
    });
    hash
}
