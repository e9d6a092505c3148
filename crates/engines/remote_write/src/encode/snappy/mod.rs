//! A snappy block compressor for texts with holes, which are bytes that are filled in for each send.
//!
//! It runs once per chunk, so it can search longer than a general compressor (see `matcher`). It guarantees
//! that holes are in literals at known offsets, and that no copy reads from or across a hole. If a fixed byte
//! changes later, `splice` opens a hole without recompressing the text.
//!
//! The output consists of elements only. The caller writes the length prefix, so blocks can be concatenated,
//! because copy offsets are relative.
//!
//! Format: <https://github.com/google/snappy/blob/main/format_description.txt>.

mod matcher;
mod splice;
#[cfg(test)]
mod tests;

use matcher::Matcher;
pub(super) use splice::{OpenedRange, open};

/// The maximum offset of a copy with a two-byte offset. Larger offsets cost five bytes and gain nothing here.
const WINDOW: usize = 65_535;
/// The minimum match length. Shorter snappy copies save nothing.
const MIN_MATCH: usize = 4;
/// The maximum length of a copy.
const MAX_COPY: usize = 64;
/// The length range and offset limit of the two-byte copy element.
const SHORT_COPY: (std::ops::RangeInclusive<usize>, usize) = (4..=11, 2048);

/// A byte of the text, or a placeholder that is filled in later.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Symbol(u32);

/// The mask of the high bits that hold the kind of a [`Symbol`].
const KIND_MASK: u32 = 0xff00_0000;
const TIMESTAMP: u32 = 0x0100_0000;
const NUMBER: u32 = 0x0200_0000;

impl Symbol {
    /// A byte that varies by send and by position. It is never copied.
    pub const HOLE: Self = Self(0x0300_0000);

    /// A byte of the text.
    pub fn byte(byte: u8) -> Self {
        Self(u32::from(byte))
    }

    /// Returns byte `index` (below 256) of the shared timestamp. It varies by send but not by position, so it
    /// may be copied from another position with the same index.
    pub fn timestamp_byte(index: u8) -> Self {
        Self(TIMESTAMP | u32::from(index))
    }

    /// Returns the two bytes of a number that is filled in at send time. Equal values of `id` denote the same
    /// number.
    pub fn number(id: u16) -> [Self; NUMBER_BYTES] {
        [0, 1].map(|byte| Self(NUMBER | u32::from(id) << 1 | byte))
    }

    fn kind(self) -> u32 {
        self.0 & KIND_MASK
    }

    /// Returns the number's ID and the byte index, if this symbol is part of a number.
    fn number_byte(self) -> Option<(u16, u8)> {
        (self.kind() == NUMBER).then_some(((self.0 >> 1) as u16, (self.0 & 1) as u8))
    }
}

/// Bytes of a [`Symbol::number`].
pub(super) const NUMBER_BYTES: usize = 2;

/// A compressed text.
#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub(super) struct Block {
    /// Snappy elements, with zeros for the placeholders.
    pub elements: Vec<u8>,
    /// Position and length of each run of [`Symbol::HOLE`], in order.
    pub holes: Vec<(usize, usize)>,
    /// The timestamp bytes to fill in: (position, byte index), in order.
    pub timestamp_bytes: Vec<(usize, u8)>,
    /// Where numbers are to be filled in: (position of the first byte, number ID), in order.
    pub numbers: Vec<(usize, u16)>,
}

/// Compresses `text` (below 4 GiB).
pub(super) fn compress(text: &[Symbol]) -> Block {
    let mut block = Block::default();
    let mut matcher = Matcher::new(text);
    let mut at = 0;
    let mut literal = 0;
    // The match that ends at `literal`. It is not written yet, because the next one may shorten it.
    let mut previous = Match::NONE;

    while at < text.len() {
        let Some(mut matched) = matcher.find(at) else {
            matcher.insert(at);
            at += 1;
            continue;
        };

        let end = at + matched.len;
        matcher.insert_copy(at..end);
        if literal == at {
            matched.absorb_last_copy(&mut previous, &text[..at]);
        }

        block.put_copy(previous);
        block.put_literal(&text[literal..at]);
        previous = matched;
        at = end;
        literal = end;
    }

    block.put_copy(previous);
    block.put_literal(&text[literal..]);
    block
}

/// A match of `len` symbols that also occur `offset` symbols earlier.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Match {
    offset: usize,
    len: usize,
}

impl Match {
    const NONE: Self = Self { offset: WINDOW, len: 0 };

    /// Extends this match backwards over the last copy of the adjacent `previous` one, if both cover it.
    /// Label sets often exceed [`MAX_COPY`], so many matches end in a short copy. `before` is the
    /// text up to this match.
    fn absorb_last_copy(&mut self, previous: &mut Self, before: &[Symbol]) {
        let len = previous.len % MAX_COPY;
        let shortened = Self { len: previous.len - len, ..*previous };
        let extended = Self { len: self.len + len, ..*self };

        // At equal cost, the next match may in turn absorb the last copy of this one.
        let is_no_larger = shortened.gain() + extended.gain() >= previous.gain() + self.gain();
        let last_copy = &before[before.len() - len..];
        if is_no_larger && before[..before.len() - self.offset].ends_with(last_copy) {
            *previous = shortened;
            *self = extended;
        }
    }

    /// Returns the bytes saved compared with a literal.
    fn gain(self) -> isize {
        self.len as isize - copy_cost(self.offset, self.len) as isize
    }
}

fn is_short(offset: usize, len: usize) -> bool {
    SHORT_COPY.0.contains(&len) && offset < SHORT_COPY.1
}

fn copy_cost(offset: usize, len: usize) -> usize {
    let rest = len % MAX_COPY;
    3 * (len / MAX_COPY) + if rest == 0 { 0 } else { 3 - usize::from(is_short(offset, rest)) }
}

impl Block {
    fn put_literal(&mut self, text: &[Symbol]) {
        let Some(last) = text.len().checked_sub(1) else { return };
        match last {
            0..60 => self.elements.push((last as u8) << 2),
            60..0x100 => self.elements.extend_from_slice(&[60 << 2, last as u8]),
            0x100..0x1_0000 => self.elements.extend_from_slice(&[61 << 2, last as u8, (last >> 8) as u8]),
            _ => {
                self.elements.push(63 << 2);
                self.elements.extend_from_slice(&(last as u32).to_le_bytes());
            }
        }

        let mut in_hole = false;
        for &symbol in text {
            let at = self.elements.len();
            match (symbol.kind(), symbol.number_byte()) {
                (TIMESTAMP, _) => self.timestamp_bytes.push((at, symbol.0 as u8)),
                (_, Some((id, 0))) => self.numbers.push((at, id)),
                _ if symbol == Symbol::HOLE => match self.holes.last_mut() {
                    Some((_, len)) if in_hole => *len += 1,
                    _ => self.holes.push((at, 1)),
                },
                _ => {}
            }
            in_hole = symbol == Symbol::HOLE;
            self.elements.push(if symbol.kind() == 0 { symbol.0 as u8 } else { 0 });
        }
    }

    fn put_copy(&mut self, matched: Match) {
        let mut remaining = matched.len;
        while remaining > 0 {
            let len = remaining.min(MAX_COPY);
            if is_short(matched.offset, len) {
                self.elements.push((((matched.offset >> 8) as u8) << 5) | (((len - 4) as u8) << 2) | 1);
                self.elements.push(matched.offset as u8);
            } else {
                self.elements.push((((len - 1) as u8) << 2) | 2);
                self.elements.extend_from_slice(&(matched.offset as u16).to_le_bytes());
            }
            remaining -= len;
        }
    }
}
