//! A set of round numbers. Its size depends on its gaps, and not on the length of the run.

use std::ops::Range;

use serde::{Deserialize, Serialize};

/// Sorted ranges that neither overlap nor touch.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub(super) struct RoundSet(Vec<Range<u64>>);

/// How a round relates to those that arrived before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Insertion {
    Newest,
    Reordered,
    Duplicate,
}

impl RoundSet {
    pub fn insert(&mut self, round: u64) -> Insertion {
        let ranges = &mut self.0;
        let mut at = ranges.partition_point(|range| range.end <= round);
        let insertion = match ranges.get(at) {
            None => Insertion::Newest,
            Some(range) if range.contains(&round) => return Insertion::Duplicate,
            Some(_) => Insertion::Reordered,
        };

        let end = round.saturating_add(1);
        if at > 0 && ranges[at - 1].end == round {
            at -= 1;
            ranges[at].end = end;
        } else {
            ranges.insert(at, round..end);
        }

        if ranges.get(at + 1).is_some_and(|next| next.start == end) {
            let next = ranges.remove(at + 1);
            ranges[at].end = next.end;
        }
        insertion
    }

    /// Returns the rounds below `end` that the set lacks.
    pub fn gaps(&self, end: u64) -> impl Iterator<Item = Range<u64>> {
        let starts = std::iter::once(0).chain(self.0.iter().map(|range| range.end));
        let ends = self.0.iter().map(|range| range.start).chain([end]);

        starts.zip(ends).map(move |(start, next)| start..next.min(end)).filter(|gap| !gap.is_empty())
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use loadtest::pages::mix;

    #[test]
    fn agrees_with_a_set_of_numbers() {
        for seed in 0..200 {
            let mut ranges = RoundSet::default();
            let mut numbers = BTreeSet::new();

            for round in (0..seed % 60).map(|step| mix(seed, step) % 24) {
                let is_newest = numbers.last().is_none_or(|newest| *newest < round);
                let expected = match numbers.insert(round) {
                    false => Insertion::Duplicate,
                    true if is_newest => Insertion::Newest,
                    true => Insertion::Reordered,
                };
                assert_eq!(ranges.insert(round), expected, "seed {seed}");
            }

            let absent = (0..20).filter(|round| !numbers.contains(round));
            assert!(ranges.gaps(20).flatten().eq(absent), "seed {seed}: {ranges:?}");
            assert!(ranges.0.windows(2).all(|pair| pair[0].end < pair[1].start), "seed {seed}: {ranges:?}");
        }
    }
}
