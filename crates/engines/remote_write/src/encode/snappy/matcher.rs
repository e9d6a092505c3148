//! Finds repetitions in a text, using hash chains over four symbols.

use std::ops::Range;

use super::{MIN_MATCH, Match, NUMBER_BYTES, Symbol, WINDOW};

/// The maximum number of candidates to compare. Similar series are adjacent, so the best match is close. More
/// steps save less than 1% on node_exporter's output.
const MAX_STEPS: usize = 12;
/// A match of this length ends the search.
const GOOD_MATCH: usize = 48;
/// The minimum saving of a copy. A copy splits a literal, which costs a byte.
const MIN_GAIN: isize = 2;
/// The number of positions at each end of a copy that later matches can start at.
const INDEXED_COPY_END: usize = 4;
const HASH_BITS: u32 = 14;

/// The hash chains over one text.
pub(super) struct Matcher<'a> {
    text: &'a [Symbol],
    /// For each hash, the index of its last link plus one, or zero if there is none.
    heads: Vec<u32>,
    links: Vec<Link>,
}

/// A position in a hash chain.
#[derive(Clone, Copy)]
struct Link {
    position: u32,
    /// The previous link with the same hash, encoded like [`Matcher::heads`].
    previous: u32,
}

impl<'a> Matcher<'a> {
    pub fn new(text: &'a [Symbol]) -> Self {
        Self { text, heads: vec![0; 1 << HASH_BITS], links: Vec::with_capacity(text.len() / 8) }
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
            self.links.push(Link { position: at as u32, previous: self.heads[slot] });
            self.heads[slot] = self.links.len() as u32;
        }
    }

    /// Adds the ends of a copied range. Later series differ where this one did, so their matches start there.
    pub fn insert_copy(&mut self, range: Range<usize>) {
        let head_end = range.end.min(range.start + INDEXED_COPY_END);
        let tail_start = range.end.saturating_sub(INDEXED_COPY_END).max(head_end);
        (range.start..head_end).for_each(|at| self.insert(at));
        (tail_start..range.end).for_each(|at| self.insert(at));
    }

    /// Returns the match with the largest saving, if that saving is sufficient.
    pub fn find(&self, at: usize) -> Option<Match> {
        let mut next = self.heads[self.slot(at)?];
        let mut best = Match::NONE;
        for _ in 0..MAX_STEPS {
            let Some(link) = next.checked_sub(1).map(|index| self.links[index as usize]) else { break };
            let position = link.position as usize;
            if at - position > WINDOW {
                break;
            }

            let candidate =
                Match { offset: at - position, len: self.common_prefix_len(position, at, best.len) };
            if candidate.len > 0 && candidate.gain() > best.gain() {
                best = candidate;
            }
            if best.len >= GOOD_MATCH {
                break;
            }
            next = link.previous;
        }
        (best.len >= MIN_MATCH && best.gain() >= MIN_GAIN).then_some(best)
    }

    /// Returns the length of the common prefix at both positions. It stops at the first hole and never splits
    /// a number. Returns zero early if the length cannot exceed `best_len`.
    fn common_prefix_len(&self, earlier: usize, later: usize, best_len: usize) -> usize {
        if self.text.get(later + best_len) != self.text.get(earlier + best_len) {
            return 0;
        }
        let len = equal_symbols(&self.text[earlier..], &self.text[later..]);
        let split_number = len.checked_sub(1).and_then(|last| self.text[later + last].number_byte());
        len - split_number.map_or(0, |(_, byte)| NUMBER_BYTES - 1 - usize::from(byte)).min(len)
    }
}

/// Returns the length of the common prefix without holes.
fn equal_symbols(left: &[Symbol], right: &[Symbol]) -> usize {
    const BLOCK: usize = 16;

    // Blocks are compared without branches, so that the compiler can vectorize the loop.
    let blocks = left.as_chunks::<BLOCK>().0.iter().zip(right.as_chunks::<BLOCK>().0);
    let equal_blocks = blocks
        .take_while(|(left, right)| left.iter().zip(*right).fold(true, |all, pair| all & is_equal(pair)));
    let start = BLOCK * equal_blocks.count();

    start + left[start..].iter().zip(&right[start..]).take_while(|pair| is_equal(*pair)).count()
}

/// Returns whether two symbols are equal and not holes, without a branch.
#[inline]
fn is_equal((left, right): (&Symbol, &Symbol)) -> bool {
    (left == right) & (*right != Symbol::HOLE)
}
