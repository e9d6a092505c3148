//! Opens holes in a compressed text. Recompressing the text would cost fifty times as much.
//!
//! Copies that read or write a newly opened byte are split. All other elements are kept unchanged.

use std::ops::Range;

use super::{Block, Match, NUMBER_BYTES, Symbol};

/// Bytes of the text that become a hole.
#[derive(Clone, Debug)]
pub(in crate::encode) struct OpenedRange {
    /// The position of the bytes in the text.
    pub range: Range<usize>,
    /// The previous contents, from the start of the range.
    pub bytes: [u8; 8],
}

/// Returns `block` with holes at `opened`. The ranges must be sorted and disjoint, and must not cover stamps
/// or numbers.
pub(in crate::encode) fn open(block: &Block, opened: &[OpenedRange]) -> Block {
    let mut splicer = Splicer::new(block, opened);
    let mut from = 0;
    let mut at = 0;

    while let Some(element) = Element::read(&block.elements, from) {
        let text = at..at + element.len();
        from = element.bytes.end;
        at = text.end;
        splicer.process_element(element, text);
    }
    splicer.finish()
}

/// The opened ranges, with a coarse index that quickly rules out most positions.
struct OpenedRangeIndex<'a> {
    opened: &'a [OpenedRange],
    /// For each cell of [`CELL_BYTES`] bytes, whether it overlaps an opened range.
    cells: Vec<bool>,
}

/// The cell size. A copy has at most 64 bytes, so it overlaps at most two cells.
const CELL_BYTES: usize = 64;

impl<'a> OpenedRangeIndex<'a> {
    fn new(opened: &'a [OpenedRange]) -> Self {
        let mut cells = vec![false; opened.last().map_or(0, |last| last.range.end.div_ceil(CELL_BYTES))];
        opened.iter().for_each(|opening| {
            cells[opening.range.start / CELL_BYTES..opening.range.end.div_ceil(CELL_BYTES)].fill(true)
        });
        Self { opened, cells }
    }

    /// Returns the opened ranges that overlap `range`, which must not be empty.
    #[inline]
    fn overlapping(&self, range: Range<usize>) -> &'a [OpenedRange] {
        let first = range.start / CELL_BYTES;
        let last = (range.end - 1) / CELL_BYTES;

        let is_near = self.is_near(first)
            || self.is_near(last)
            || last > first + 1 && (first..last).any(|cell| self.is_near(cell));
        if is_near { self.search(range) } else { &[] }
    }

    /// Returns whether a cell overlaps an opened range.
    #[inline]
    fn is_near(&self, cell: usize) -> bool {
        self.cells.get(cell).is_some_and(|near| *near)
    }

    /// Returns the opened range that contains `position`.
    #[inline]
    fn containing(&self, position: usize) -> Option<&'a OpenedRange> {
        self.overlapping(position..position + 1).first()
    }

    fn search(&self, range: Range<usize>) -> &'a [OpenedRange] {
        let first = self.opened.partition_point(|opening| opening.range.end <= range.start);
        let count = self.opened[first..].iter().take_while(|opening| opening.range.start < range.end).count();
        &self.opened[first..first + count]
    }
}

/// An element of a block.
struct Element {
    /// The position of the element in the block.
    bytes: Range<usize>,
    kind: ElementKind,
}

enum ElementKind {
    /// A literal, with the range of its content after the tag.
    Literal(Range<usize>),
    Copy(Match),
}

impl Element {
    /// Reads the element at `from`, or returns `None` at the end. Blocks come from this module's compressor,
    /// so they are not validated.
    fn read(elements: &[u8], from: usize) -> Option<Self> {
        let (&tag, rest) = elements.get(from..)?.split_first()?;
        let tag_value = usize::from(tag >> 2);

        // The two lowest bits select a literal, or a copy with an offset of one or two bytes.
        let (header, len) = match tag & 3 {
            0 if tag_value < 60 => (1, tag_value + 1),
            0 => (tag_value - 58, read_operand(rest, tag_value - 59) + 1),
            1 => {
                let offset = usize::from(tag >> 5) << 8 | read_operand(rest, 1);
                let copy = Match { offset, len: (tag_value & 7) + 4 };
                return Some(Self { bytes: from..from + 2, kind: ElementKind::Copy(copy) });
            }
            _ => {
                let copy = Match { offset: read_operand(rest, 2), len: tag_value + 1 };
                return Some(Self { bytes: from..from + 3, kind: ElementKind::Copy(copy) });
            }
        };

        let end = (from + header + len).min(elements.len());
        Some(Self { bytes: from..end, kind: ElementKind::Literal(from + header..end) })
    }

    /// Returns the uncompressed length.
    fn len(&self) -> usize {
        match &self.kind {
            ElementKind::Literal(content) => content.len(),
            ElementKind::Copy(copy) => copy.len,
        }
    }
}

/// Reads the little-endian number in the first `count` bytes.
fn read_operand(bytes: &[u8], count: usize) -> usize {
    bytes.iter().take(count).rev().fold(0, |number, &byte| number << 8 | usize::from(byte))
}

/// Consecutive entries of the lists of placeholders in a [`Block`].
struct Placeholders<'a> {
    holes: &'a [(usize, usize)],
    timestamp_bytes: &'a [(usize, u8)],
    numbers: &'a [(usize, u16)],
}

impl Placeholders<'_> {
    /// Removes and returns the placeholders before the position `end`.
    fn take_before(&mut self, end: usize) -> Self {
        Self {
            holes: take_before(&mut self.holes, end),
            timestamp_bytes: take_before(&mut self.timestamp_bytes, end),
            numbers: take_before(&mut self.numbers, end),
        }
    }
}

/// Removes and returns the leading entries of `list` whose position is before `end`.
fn take_before<'a, T>(list: &mut &'a [(usize, T)], end: usize) -> &'a [(usize, T)] {
    let count = list.iter().take_while(|(at, _)| *at < end).count();
    let (taken, rest) = list.split_at(count);

    *list = rest;
    taken
}

/// Returns the entries of `list` with the positions that they have after a move from `from` to `to`.
fn moved<T: Copy>(list: &[(usize, T)], from: usize, to: usize) -> impl Iterator<Item = (usize, T)> {
    list.iter().map(move |&(at, value)| (at - from + to, value))
}

/// Assembles the new block from runs of unchanged elements and edits. An edit absorbs the adjacent literals,
/// so that no hole spans two literals.
struct Splicer<'a> {
    old: &'a Block,
    opened: OpenedRangeIndex<'a>,
    new: Block,
    /// Unchanged elements that have not been copied yet. Empty during an edit.
    unchanged: Range<usize>,
    /// The start and content of the last kept element, if it is a literal.
    last_literal: Option<(usize, Range<usize>)>,
    editing: bool,
    /// The pending output of the edit: literal symbols, followed by a partial copy.
    literal: Vec<Symbol>,
    copy: Option<Match>,
    /// The placeholders of the old block that are still to be copied or absorbed.
    remaining: Placeholders<'a>,
}

impl<'a> Splicer<'a> {
    fn new(old: &'a Block, opened: &'a [OpenedRange]) -> Self {
        let mut new = Block::default();
        new.elements.reserve(old.elements.len() + 16 * opened.len());
        let opened = OpenedRangeIndex::new(opened);
        Self {
            old,
            opened,
            new,
            unchanged: 0..0,
            last_literal: None,
            editing: false,
            literal: Vec::new(),
            copy: None,
            remaining: Placeholders {
                holes: &old.holes,
                timestamp_bytes: &old.timestamp_bytes,
                numbers: &old.numbers,
            },
        }
    }

    /// Processes an element that decodes to this range of the text.
    fn process_element(&mut self, element: Element, text: Range<usize>) {
        let overlapping = self.opened.overlapping(text.clone());
        match element.kind {
            ElementKind::Literal(content) if self.editing || !overlapping.is_empty() => {
                self.begin_edit(element.bytes.start);
                self.end_copy();

                let from = self.literal.len();
                self.absorb_literal(content);
                for opening in overlapping {
                    let inside = opening.range.start.max(text.start)..opening.range.end.min(text.end);
                    self.literal[from + inside.start - text.start..from + inside.end - text.start]
                        .fill(Symbol::HOLE);
                }
            }
            ElementKind::Copy(copy)
                if !overlapping.is_empty()
                    || !self
                        .opened
                        .overlapping(text.start - copy.offset..text.end - copy.offset)
                        .is_empty() =>
            {
                self.begin_edit(element.bytes.start);
                text.for_each(|position| self.process_copied_byte(position, copy.offset));
            }
            ElementKind::Literal(content) => {
                self.last_literal = Some((element.bytes.start, content));
                self.unchanged.end = element.bytes.end;
            }
            ElementKind::Copy(_) => {
                if self.editing {
                    self.end_edit();
                    self.unchanged = element.bytes.clone();
                }
                self.last_literal = None;
                self.unchanged.end = element.bytes.end;
            }
        }
    }

    /// Processes one byte of a copy.
    fn process_copied_byte(&mut self, position: usize, offset: usize) {
        let symbol = match (self.opened.containing(position), self.opened.containing(position - offset)) {
            (Some(_), _) => Symbol::HOLE,
            (None, Some(source)) => Symbol::byte(source.bytes[position - offset - source.range.start]),
            (None, None) => return self.extend_copy(offset),
        };

        self.end_copy();
        self.literal.push(symbol);
    }

    fn extend_copy(&mut self, offset: usize) {
        match &mut self.copy {
            Some(copy) if copy.offset == offset => copy.len += 1,
            _ => {
                self.end_copy();
                self.copy = Some(Match { offset, len: 1 });
            }
        }
    }

    /// Writes the pending literal and copy. Without a pending copy, the literal stays open for more symbols.
    fn end_copy(&mut self) {
        if let Some(copy) = self.copy.take() {
            self.new.put_literal(&self.literal);
            self.new.put_copy(copy);
            self.literal.clear();
        }
    }

    fn begin_edit(&mut self, at: usize) {
        if self.editing {
            return;
        }
        let literal = self.last_literal.take();
        self.unchanged.end = literal.as_ref().map_or(at, |(start, _)| *start);
        self.flush_unchanged();
        self.editing = true;
        if let Some((_, content)) = literal {
            self.absorb_literal(content);
        }
    }

    fn end_edit(&mut self) {
        self.end_copy();
        self.new.put_literal(&self.literal);
        self.literal.clear();
        self.editing = false;
    }

    /// Copies the unchanged elements to the new block.
    fn flush_unchanged(&mut self) {
        let Range { start, end } = self.unchanged;
        let to = self.new.elements.len();

        let Placeholders { holes, timestamp_bytes, numbers } = self.remaining.take_before(end);
        self.new.holes.extend(moved(holes, start, to));
        self.new.timestamp_bytes.extend(moved(timestamp_bytes, start, to));
        self.new.numbers.extend(moved(numbers, start, to));

        self.new.elements.extend_from_slice(&self.old.elements[start..end]);
        self.unchanged = end..end;
    }

    /// Appends the content of an old literal to the edit.
    fn absorb_literal(&mut self, content: Range<usize>) {
        let Range { start, end } = content;
        let to = self.literal.len();
        self.literal.extend(self.old.elements[start..end].iter().map(|&byte| Symbol::byte(byte)));

        // The old block has zeros in place of its placeholders.
        let Placeholders { holes, timestamp_bytes, numbers } = self.remaining.take_before(end);
        for (at, len) in moved(holes, start, to) {
            self.literal[at..][..len].fill(Symbol::HOLE);
        }
        for (at, index) in moved(timestamp_bytes, start, to) {
            self.literal[at] = Symbol::timestamp_byte(index);
        }
        for (at, id) in moved(numbers, start, to) {
            self.literal[at..][..NUMBER_BYTES].copy_from_slice(&Symbol::number(id));
        }
    }

    fn finish(mut self) -> Block {
        if self.editing {
            self.end_edit();
        } else {
            self.flush_unchanged();
        }
        self.new
    }
}
