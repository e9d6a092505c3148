//! Finds repetitions in a text, using hash chains over four symbols.

use super::{MIN_MATCH, Match, NUMBER_BYTES, Symbol, WINDOW};

/// The maximum number of candidates to compare. Similar series are adjacent, so the best match is close. More
/// steps save less than 1% on node_exporter's output.
const MAX_STEPS: usize = 12;
/// A match of this length ends the search.
const GOOD_MATCH: usize = 48;
/// The minimum saving of a copy. A copy splits a literal, which costs a byte.
const MIN_GAIN: isize = 2;
const HASH_BITS: u32 = 14;

/// The hash chains over one text.
pub(super) struct Matcher<'a> {
    text: &'a [Symbol],
    /// The last position of each hash plus one, or zero if there is none.
    heads: Vec<u32>,
    /// For each position, the previous position with the same hash plus one.
    chain: Vec<u32>,
}

impl<'a> Matcher<'a> {
    pub fn new(text: &'a [Symbol]) -> Self {
        Self { text, heads: vec![0; 1 << HASH_BITS], chain: vec![0; text.len()] }
    }

    /// Returns the hash slot of the four symbols at `at`. Returns `None` at the end of the text, if they
    /// include a hole, or if `at` is inside a number.
    fn slot(&self, at: usize) -> Option<usize> {
        let window: &[Symbol; MIN_MATCH] = self.text.get(at..)?.first_chunk()?;
        if window.contains(&Symbol::HOLE) || window[0].number_byte().is_some_and(|(_, byte)| byte > 0) {
            return None;
        }
        let key = window.iter().fold(0_u64, |key, symbol| {
            key.wrapping_mul(0x9e37_79b9_7f4a_7c15).wrapping_add(u64::from(symbol.0))
        });
        Some((key.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> (64 - HASH_BITS)) as usize) // Fibonacci hashing
    }

    /// Adds a position to the hash chains.
    pub fn insert(&mut self, at: usize) {
        if let Some(slot) = self.slot(at) {
            self.chain[at] = self.heads[slot];
            self.heads[slot] = at as u32 + 1;
        }
    }

    /// Returns the match with the largest saving, if that saving is sufficient.
    pub fn find(&self, at: usize) -> Option<Match> {
        let mut next = self.heads[self.slot(at)?];
        let mut best = Match { offset: WINDOW, len: 0 };
        for _ in 0..MAX_STEPS {
            let Some(position) = (next as usize).checked_sub(1).filter(|position| at - position <= WINDOW)
            else {
                break;
            };
            let candidate =
                Match { offset: at - position, len: self.common_prefix_len(position, at, best.len) };
            if candidate.len > 0 && candidate.gain() > best.gain() {
                best = candidate;
            }
            if best.len >= GOOD_MATCH {
                break;
            }
            next = self.chain[position];
        }
        (best.len >= MIN_MATCH && best.gain() >= MIN_GAIN).then_some(best)
    }

    /// Returns the length of the common prefix at both positions. It stops at the first hole and never splits
    /// a number. Returns zero early if the length cannot exceed `best_len`.
    fn common_prefix_len(&self, earlier: usize, later: usize, best_len: usize) -> usize {
        if self.text.get(later + best_len) != self.text.get(earlier + best_len) {
            return 0;
        }
        let pairs = self.text[earlier..].iter().zip(&self.text[later..]);
        let len = pairs.take_while(|(a, b)| a == b && **b != Symbol::HOLE).count();
        let split_number = len.checked_sub(1).and_then(|last| self.text[later + last].number_byte());
        len - split_number.map_or(0, |(_, byte)| NUMBER_BYTES - 1 - usize::from(byte)).min(len)
    }
}
