//! Builds lists of pairs in which each key occurs once.

use std::borrow::Cow;

use model::key_index::KeyIndex;

use crate::value::Value;

/// Adds pairs to one list. A bit set of the keys' fingerprints avoids the search for most new keys.
#[derive(Debug, Default)]
pub struct UniqueKeys {
    fingerprints: [u64; 4],
    index: KeyIndex,
}

impl UniqueKeys {
    /// Starts with the pairs that the list already has.
    #[must_use]
    pub fn of(pairs: &[(Cow<'_, str>, Value<'_>)]) -> Self {
        let mut keys = Self::default();
        for (key, _) in pairs {
            keys.add_fingerprint(key);
        }
        keys
    }

    /// Replaces the value of a key, or appends the pair if the key is new. Nothing else may change the list.
    #[inline(always)]
    pub fn upsert<'a>(
        &mut self,
        pairs: &mut Vec<(Cow<'a, str>, Value<'a>)>,
        key: Cow<'a, str>,
        value: Value<'a>,
    ) {
        if self.add_fingerprint(&key)
            && let Some(position) = self.index.position(pairs, &key)
        {
            pairs[position].1 = value;
        } else {
            pairs.push((key, value));
        }
    }

    /// Returns whether an earlier key has the same fingerprint.
    #[inline(always)]
    fn add_fingerprint(&mut self, key: &str) -> bool {
        let byte = |at: usize| u32::from(key.as_bytes().get(at).copied().unwrap_or(0));
        let sample = byte(0) | byte(key.len() / 2) << 8 | byte(key.len().wrapping_sub(1)) << 16;
        let fingerprint = (sample ^ (key.len() as u32) << 24).wrapping_mul(0x9e37_79b1) >> 24;

        let (word, bit) = (&mut self.fingerprints[fingerprint as usize / 64], 1_u64 << (fingerprint % 64));
        let was_set = *word & bit != 0;
        *word |= bit;
        was_set
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn upserts_match_a_plain_search(keys in proptest::collection::vec("[abü]{0,5}", 0..200)) {
            let (mut actual, mut expected) = (Vec::new(), Vec::new());
            let mut index = KeyIndex::default();

            for chunk in keys.chunks(50) {
                let mut unique = UniqueKeys::of(&actual);
                for (number, key) in (0..).zip(chunk) {
                    unique.upsert(&mut actual, key.into(), Value::Int(number));
                    index.upsert(&mut expected, Cow::from(key), Value::Int(number));
                }
            }

            prop_assert_eq!(actual, expected);
        }
    }
}
