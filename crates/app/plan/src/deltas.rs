//! Encodes a sequence of label sets as the differences between neighbors, which share most labels.

use std::borrow::Cow;

use model::{Labels, LabelsBuilder};

use crate::values::{MASK, with_equal_masks};

/// Alternating names and values. An empty value removes the label.
pub(super) type Delta = Vec<String>;

/// The number of decoded sets that share one base, from which they drift.
const SETS_PER_BASE: usize = 32;

/// Redacts a label value. A mask has a fixed length, so that it is the same for any secret.
pub(super) fn redact<'a>(name: &str, value: &'a str) -> Cow<'a, str> {
    match scrape::redact_label(name, value) {
        Cow::Owned(masked) if masked.bytes().all(|byte| byte == b'x') => MASK.into(),
        Cow::Owned(masked) if masked != value => with_equal_masks(&masked).into(),
        value => value,
    }
}

/// Returns the redacted difference between two sets, which must be in name order.
pub(super) fn between<'a, 'b>(
    previous: impl Iterator<Item = (&'a str, &'a str)>,
    current: impl Iterator<Item = (&'b str, &'b str)>,
) -> Delta {
    let (mut previous, mut delta) = (previous.peekable(), Delta::new());

    for (name, value) in current {
        while let Some((removed, _)) = previous.next_if(|(other, _)| *other < name) {
            delta.extend([removed.to_owned(), String::new()]);
        }
        if previous.next_if(|(other, _)| *other == name).is_none_or(|(_, old)| old != value) {
            delta.extend([name.to_owned(), redact(name, value).into_owned()]);
        }
    }

    delta.extend(previous.flat_map(|(removed, _)| [removed.to_owned(), String::new()]));
    delta
}

/// Also masks the labels whose names indicate a secret, as the HTTP API does for exports.
pub(super) fn mask_by_name(mut deltas: Vec<Delta>) -> Vec<Delta> {
    for [name, value] in deltas.iter_mut().flat_map(|delta| delta.as_chunks_mut().0) {
        if !value.is_empty() && !name.starts_with("__meta_") && syntax::is_secret_name(name) {
            MASK.clone_into(value);
        }
    }
    deltas
}

/// Turns the previous set into the next one.
pub(super) fn apply(delta: &Delta, labels: &mut LabelsBuilder) {
    for [name, value] in delta.as_chunks().0 {
        labels.set(name, value);
    }
}

/// Encodes and redacts a sequence.
pub(super) fn encode(sets: impl Iterator<Item = Labels>) -> Vec<Delta> {
    let mut previous = Labels::empty();
    sets.map(|labels| {
        let delta = between(previous.iter(), labels.iter());
        previous = labels;
        delta
    })
    .collect()
}

/// Decodes a sequence. Similar neighbors share their memory.
pub(super) fn decode(deltas: &[Delta]) -> impl Iterator<Item = Labels> {
    let mut current = LabelsBuilder::default();

    deltas.iter().enumerate().map(move |(index, delta)| {
        apply(delta, &mut current);
        if index % SETS_PER_BASE == 0 {
            current = current.iter().collect::<Labels>().to_builder();
        }
        current.clone().build()
    })
}

#[cfg(test)]
mod tests {
    use proptest::collection::{btree_map, vec};
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn decoding_restores_each_set(sets in vec(btree_map("[a-e]", "[a-c]{0,2}", 0..5), 0..80)) {
            let sets: Vec<Labels> = sets.into_iter().map(Labels::from_iter).collect();

            prop_assert_eq!(decode(&encode(sets.iter().cloned())).collect::<Vec<_>>(), sets);
        }

        #[test]
        fn decoding_accepts_any_deltas(deltas in vec(vec(".{0,3}", 0..5), 0..40)) {
            prop_assert_eq!(decode(&deltas).count(), deltas.len());
        }
    }

    #[test]
    fn secrets_are_masked_without_their_length() {
        let labels = Labels::from_iter([("__param_token", "a-long-token"), ("url", "http://me:secret@host")]);

        assert_eq!(encode([labels].into_iter()), [["__param_token", "xxxxx", "url", "http://me:xxxxx@host"]]);
    }
}
