//! Limits on what a small request can expand to after it is decoded.

use super::rejection::Rejection;

/// Repeated labels may take this many times the size of the decompressed body, within [`LIMIT_BOUNDS`].
const MAX_EXPANSION_FACTOR: usize = 64;
const LIMIT_BOUNDS: (usize, usize) = (64 << 20, 1 << 30);

/// Checks the size that a request has once every item carries its own copy of its labels, as it may in a
/// stage or a queue. `groups` yields the bytes of each label set and the number of items that share it.
///
/// # Errors
/// The labels are too large for a body of `body_bytes`.
pub fn check_repeated_labels(
    body_bytes: usize,
    groups: impl Iterator<Item = (usize, usize)>,
) -> Result<(), Rejection> {
    let limit = label_limit(memory::budget(), body_bytes);
    let bytes = groups.map(|(labels, items)| labels.saturating_mul(items)).fold(0, usize::saturating_add);
    if bytes > limit {
        return Err(Rejection::ExpansionLimit(format!(
            "the labels take {bytes} bytes when repeated for each item, but the limit is {limit}; \
             send smaller requests"
        )));
    }
    Ok(())
}

fn label_limit(budget: &memory::Budget, body_bytes: usize) -> usize {
    let limit = body_bytes.saturating_mul(MAX_EXPANSION_FACTOR).clamp(LIMIT_BOUNDS.0, LIMIT_BOUNDS.1);
    limit.min(budget.max_reservation())
}

/// Counts the arrays, objects, members and nulls of a JSON text without allocating. Each of them costs memory
/// when it is decoded, however short it is.
#[must_use]
pub fn count_json_items(text: &[u8]) -> usize {
    let (mut items, mut in_string) = (0, false);
    let mut bytes = text.iter();
    while let Some(byte) = bytes.next() {
        match byte {
            b'"' => in_string = !in_string,
            b'\\' => _ = bytes.next(),
            b'[' | b'{' | b':' | b'n' if !in_string => items += 1,
            _ => {}
        }
    }
    items
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_items_are_counted_outside_of_strings() {
        assert_eq!(count_json_items(br#"{"a":[null,"[{:n\"[","\\",[]]}"#), 5);
    }

    #[test]
    fn label_limit_is_at_most_half_of_the_memory_limit() {
        assert_eq!(label_limit(&memory::Budget::new(256 << 20), 32 << 20), 128 << 20);
    }
}
