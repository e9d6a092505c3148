//! Splits telemetry between items. Each piece repeats the enclosing resource, scope and metric.

use std::mem::{replace, take};

use proto::wire::{Reader, Value};
use proto::write::{self, OpenMessage};

use crate::telemetry::{Kind, Part, Telemetry};
use crate::views::MetricKind;

impl Telemetry {
    /// Splits into pieces of at most `max_items` items and `max_bytes` bytes. A single larger item exceeds
    /// the byte limit. Parts that fit are not copied.
    #[must_use]
    pub fn split(self, max_items: usize, max_bytes: usize) -> Vec<Self> {
        let kind = self.kind();
        let (mut pieces, mut current) = (Vec::new(), Self::empty(kind));
        let (mut items, mut bytes) = (0, 0);
        for part in self.into_parts() {
            if part.items == 0 {
                part.receipt.acknowledge(); // an empty request counts as delivered
                continue;
            }
            if part.items + items <= max_items && part.bytes.len() + bytes <= max_bytes {
                (items, bytes) = (items + part.items, bytes + part.bytes.len());
                current.push(part);
                continue;
            }
            let capacity = (max_items.saturating_sub(items), max_bytes.saturating_sub(bytes));
            for piece in split_part(kind, &part, capacity, (max_items, max_bytes)) {
                if piece.items + items > max_items || piece.bytes.len() + bytes > max_bytes {
                    let full = replace(&mut current, Self::empty(kind));
                    if !full.is_empty() {
                        pieces.push(full);
                    }
                    (items, bytes) = (0, 0);
                }
                (items, bytes) = (items + piece.items, bytes + piece.bytes.len());
                current.push(piece);
            }
            part.receipt.acknowledge(); // the pieces hold their own receipts
        }
        if !current.is_empty() {
            pieces.push(current);
        }
        pieces
    }
}

/// Splits a part. `first_limits` applies to the first piece and may be lower than `later_limits`.
fn split_part(
    kind: Kind,
    part: &Part,
    first_limits: (usize, usize),
    later_limits: (usize, usize),
) -> Vec<Part> {
    let mut splitter = Splitter {
        kind,
        capacity: first_limits,
        later_limits,
        out: Vec::new(),
        items: 0,
        remaining_items: part.items,
        item_bytes: part.bytes.len().div_ceil(part.items),
        frames: Vec::new(),
        pieces: vec![],
    };
    splitter.reserve_piece();
    splitter.copy_children(&part.bytes, 0);
    splitter.start_next_piece();
    let piece = |(bytes, items): (Vec<u8>, usize)| Part { bytes: bytes.into(), items, ..part.clone() };
    splitter.pieces.into_iter().map(piece).collect()
}

/// An enclosing message that is being written. Its fields, except for its children, are repeated in each
/// piece.
struct Frame<'a> {
    number: u32,
    content: &'a [u8],
    open: OpenMessage,
    /// The number of bytes and items in the piece before this message.
    before: (usize, usize),
}

struct Splitter<'a> {
    kind: Kind,
    /// The item and byte limits of the current piece. `later_limits` has those of later pieces.
    capacity: (usize, usize),
    later_limits: (usize, usize),
    out: Vec<u8>,
    items: usize,
    /// The items of the part that are not in a finished piece.
    remaining_items: usize,
    /// The average size of an item, with its share of the enclosing messages.
    item_bytes: usize,
    /// The stack of enclosing messages.
    frames: Vec<Frame<'a>>,
    pieces: Vec<(Vec<u8>, usize)>,
}

impl<'a> Splitter<'a> {
    /// Allocates the expected size of the current piece and a margin, because growing would copy it.
    fn reserve_piece(&mut self) {
        let (max_items, max_bytes) = self.capacity;
        let expected = (self.remaining_items.min(max_items) * self.item_bytes).min(max_bytes);
        self.out.reserve(expected + expected / 16);
    }

    /// Copies the children of a message at nesting level `depth`.
    fn copy_children(&mut self, content: &'a [u8], depth: usize) {
        let mut rest = Reader::new(content);
        while let Ok(Some((number, value))) = rest.field() {
            let Value::Bytes(inner) = value else { continue };
            match self.classify_field(depth, number) {
                Some(true) => self.item(number, inner.rest()),
                Some(false) => {
                    self.open(number, inner.rest(), depth + 1);
                    self.copy_children(inner.rest(), depth + 1);
                    if let Some(frame) = self.frames.pop() {
                        frame.open.close(&mut self.out);
                    }
                }
                None => {}
            }
        }
    }

    /// Classifies a field: `Some(true)` is an item, `Some(false)` contains items, and `None` is neither. The
    /// levels are request, resource, scope, metric and data.
    fn classify_field(&self, depth: usize, number: u32) -> Option<bool> {
        let is_metric = self.kind == Kind::Metrics;
        match (depth, number) {
            (0, 1) | (1, 2) => Some(false),
            (2, 2) => Some(!is_metric),
            (3, _) if MetricKind::from_field_number(number).is_some() => Some(false),
            (4, 1) => Some(true),
            _ => None,
        }
    }

    /// Starts a message and writes the fields that do not contain items.
    fn open(&mut self, number: u32, content: &'a [u8], depth: usize) {
        let before = (self.out.len(), self.items);
        let open = OpenMessage::new(number, 3, &mut self.out);
        let mut rest = Reader::new(content);
        while let (field_start, Ok(Some((number, _)))) = (rest.rest(), rest.field()) {
            if self.classify_field(depth, number).is_none() {
                self.out.extend_from_slice(&field_start[..field_start.len() - rest.rest().len()]);
            }
        }
        self.frames.push(Frame { number, content, open, before });
    }

    fn item(&mut self, number: u32, item: &[u8]) {
        let (max_items, max_bytes) = self.capacity;
        let is_full = self.items >= max_items || self.out.len() + item.len() > max_bytes;
        if (is_full && self.items > 0) || max_items == 0 {
            self.start_next_piece();
        }
        write::bytes(number, item, &mut self.out);
        self.items += 1;
    }

    /// Finishes the current piece and starts the next one with the same enclosing messages.
    fn start_next_piece(&mut self) {
        let frames = take(&mut self.frames);
        // Remove enclosing messages that have no item in this piece.
        let filled = frames.iter().take_while(|frame| frame.before.1 < self.items).count();
        if let Some(empty) = frames.get(filled) {
            self.out.truncate(empty.before.0);
        }
        frames[..filled].iter().rev().for_each(|frame| frame.open.close(&mut self.out));
        let piece = (take(&mut self.out), take(&mut self.items));
        self.remaining_items = self.remaining_items.saturating_sub(piece.1);
        if piece.1 > 0 {
            self.pieces.push(piece);
        }
        self.capacity = self.later_limits;
        self.reserve_piece();
        for (depth, frame) in frames.into_iter().enumerate() {
            self.open(frame.number, frame.content, depth + 1);
        }
    }
}
