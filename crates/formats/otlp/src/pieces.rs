//! The encoded fields of an edited message, as a piece table. An edit copies none of the original bytes, and
//! the result is written with one copy for each piece.

use std::ops::Range;

use crate::seek::split_field;

/// Replaced additions are reclaimed only above this size, which the edits of one item rarely reach.
const MIN_COMPACTED_BYTES: usize = 4096;

/// A sequence of complete fields.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Piece<'s, 'a> {
    /// A part of the original message, from which values can borrow.
    Original(&'a [u8]),
    /// The result of an edit.
    Added(&'s [u8]),
}

impl<'s, 'a: 's> Piece<'s, 'a> {
    #[inline]
    pub fn bytes(self) -> &'s [u8] {
        match self {
            Self::Original(bytes) => bytes,
            Self::Added(bytes) => bytes,
        }
    }
}

/// The location of a piece in the original or in the added bytes.
#[derive(Clone, Copy, Debug)]
struct Extent {
    is_added: bool,
    start: usize,
    end: usize,
}

impl Extent {
    fn len(self) -> usize {
        self.end - self.start
    }
}

/// The original bytes of a message and the edits to them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Pieces<'a> {
    original: &'a [u8],
    added: Vec<u8>,
    /// The pieces in order. It is empty until `is_split` is set, so that reading does not allocate.
    extents: Vec<Extent>,
    is_split: bool,
    /// The length of `added` after the last compaction.
    compacted_len: usize,
}

impl<'a> Pieces<'a> {
    #[inline]
    pub fn new(original: &'a [u8]) -> Self {
        Self { original, added: Vec::new(), extents: Vec::new(), is_split: false, compacted_len: 0 }
    }

    /// Creates a message that has no original bytes.
    pub fn from_vec(added: Vec<u8>) -> Self {
        let extents = vec![Extent { is_added: true, start: 0, end: added.len() }];
        Self { original: &[], compacted_len: added.len(), added, extents, is_split: true }
    }

    /// Starts over with another message, and keeps the allocations.
    #[inline]
    pub fn reset(&mut self, original: &'a [u8]) {
        self.original = original;
        self.added.clear();
        self.extents.clear();
        self.is_split = false;
        self.compacted_len = 0;
    }

    #[inline]
    pub fn original(&self) -> &'a [u8] {
        self.original
    }

    /// Iterates over the pieces.
    #[inline]
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = Piece<'_, 'a>> {
        let count = if self.is_split { self.extents.len() } else { 1 };
        (0..count).map(move |index| match self.extents.get(index) {
            None => Piece::Original(self.original),
            Some(extent) if extent.is_added => Piece::Added(&self.added[extent.start..extent.end]),
            Some(extent) => Piece::Original(&self.original[extent.start..extent.end]),
        })
    }

    /// Iterates over the bytes of the pieces.
    #[inline]
    pub fn slices(&self) -> impl Iterator<Item = &[u8]> {
        self.iter().map(Piece::bytes)
    }

    /// Removes the fields that `is_removed` selects by number and payload, and returns whether there were any.
    #[inline]
    pub fn remove(&mut self, mut is_removed: impl FnMut(u32, &[u8]) -> bool) -> bool {
        self.split();
        let count = self.extents.len();
        let mut has_removed = false;

        // The remaining pieces are appended, because inserting them would take quadratic time.
        for index in 0..count {
            let mut kept = self.extents[index];
            let source = if kept.is_added { &self.added[..] } else { self.original };
            let mut rest = &source[kept.start..kept.end];

            while let Some((number, payload, after)) = split_field(rest) {
                if is_removed(number, payload) {
                    push_non_empty(&mut self.extents, Extent { end: kept.end - rest.len(), ..kept });
                    kept.start = kept.end - after.len();
                    has_removed = true;
                }
                rest = after;
            }
            push_non_empty(&mut self.extents, kept);
        }
        self.extents.drain(..count);
        has_removed
    }

    /// Replaces a range of the edited message with the fields that `write` appends. The range is one field, or
    /// is empty and between two fields.
    #[inline]
    pub fn splice(&mut self, range: Range<usize>, write: impl FnOnce(&mut Vec<u8>)) {
        self.split();
        if self.added.len() > MIN_COMPACTED_BYTES.max(2 * self.compacted_len) {
            self.compact();
        }

        let start = self.added.len();
        write(&mut self.added);
        self.insert(range, Extent { is_added: true, start, end: self.added.len() });
    }

    fn insert(&mut self, range: Range<usize>, new: Extent) {
        let (mut index, mut offset) = (0, 0);
        while let Some(extent) = self.extents.get(index)
            && offset + extent.len() < range.end
        {
            offset += extent.len();
            index += 1;
        }
        let Some(&old) = self.extents.get(index) else { return self.extents.push(new) };
        let before = Extent { end: old.start + range.start - offset, ..old };
        let after = Extent { start: old.start + range.end - offset, ..old };

        if before.len() == 0 {
            self.extents[index] = new;
        } else if before.is_added && before.end == new.start {
            self.extents[index].end = new.end;
        } else {
            self.extents[index] = before;
            index += 1;
            self.extents.insert(index, new);
        }
        if after.len() > 0 {
            self.extents.insert(index + 1, after);
        }
    }

    #[inline]
    fn split(&mut self) {
        if !std::mem::replace(&mut self.is_split, true) {
            self.extents.push(Extent { is_added: false, start: 0, end: self.original.len() });
        }
    }

    /// Frees the additions that were replaced. A statement can edit one resource for each of its items.
    #[cold]
    fn compact(&mut self) {
        let mut compacted = Vec::with_capacity(self.added.len());
        for extent in self.extents.iter_mut().filter(|extent| extent.is_added) {
            let start = compacted.len();
            compacted.extend_from_slice(&self.added[extent.start..extent.end]);
            *extent = Extent { is_added: true, start, end: compacted.len() };
        }
        self.compacted_len = compacted.len();
        self.added = compacted;
    }
}

#[inline]
fn push_non_empty(extents: &mut Vec<Extent>, extent: Extent) {
    if extent.len() > 0 {
        extents.push(extent);
    }
}

#[cfg(test)]
mod tests {
    use proto::write;

    use super::*;

    #[test]
    fn repeated_replacement_uses_bounded_memory() {
        let mut pieces = Pieces::new(&[]);

        for _ in 0..10_000 {
            let len = pieces.slices().map(<[u8]>::len).sum();
            pieces.splice(0..len, |out| write::bytes(1, &[7; 100], out));
        }

        assert_eq!(pieces.extents.len(), 1);
        assert!(pieces.added.len() < 2 * MIN_COMPACTED_BYTES);
    }
}
