//! Splits telemetry between items. Each piece repeats the enclosing resource, scope and metric.

use std::mem::{replace, take};

use proto::wire::{Reader, Value};
use proto::write::{self, Open};

use crate::telemetry::{Kind, Part, Telemetry};
use crate::walk::Shape;

impl Telemetry {
    /// Splits into pieces of at most `max_items` items and `max_bytes` bytes. A single larger item exceeds
    /// the byte limit. Parts that fit are not copied.
    #[must_use]
    pub fn split(self, max_items: usize, max_bytes: usize) -> Vec<Self> {
        let kind = self.kind();
        let (mut pieces, mut last) = (Vec::new(), Self::empty(kind));
        let (mut items, mut bytes) = (0, 0);
        for part in self.into_parts() {
            if part.items == 0 {
                part.receipt.settle(); // an empty request counts as delivered
                continue;
            }
            if part.items + items <= max_items && part.bytes.len() + bytes <= max_bytes {
                (items, bytes) = (items + part.items, bytes + part.bytes.len());
                last.push(part);
                continue;
            }
            let room = (max_items.saturating_sub(items), max_bytes.saturating_sub(bytes));
            for piece in cut(kind, &part, room, (max_items, max_bytes)) {
                if piece.items + items > max_items || piece.bytes.len() + bytes > max_bytes {
                    let full = replace(&mut last, Self::empty(kind));
                    pieces.extend(Some(full).filter(|full| !full.is_empty()));
                    (items, bytes) = (0, 0);
                }
                (items, bytes) = (items + piece.items, bytes + piece.bytes.len());
                last.push(piece);
            }
            part.receipt.settle(); // the pieces hold their own receipts
        }
        pieces.extend(Some(last).filter(|last| !last.is_empty()));
        pieces
    }
}

/// Splits a part. `first` has the limits of the first piece, which may be lower than those of the `others`.
fn cut(kind: Kind, part: &Part, first: (usize, usize), others: (usize, usize)) -> Vec<Part> {
    let mut cutter =
        Cutter { kind, room: first, others, out: Vec::new(), items: 0, frames: Vec::new(), cut: vec![] };
    cutter.inside(&part.bytes, 0);
    cutter.turn();
    let piece = |(bytes, items): (Vec<u8>, usize)| Part { bytes: bytes.into(), items, ..part.clone() };
    cutter.cut.into_iter().map(piece).collect()
}

/// An enclosing message that is being written. Its fields, except for its children, are repeated in each
/// piece.
struct Frame<'a> {
    number: u32,
    content: &'a [u8],
    open: Open,
    /// The number of bytes and items in the piece before this message.
    before: (usize, usize),
}

struct Cutter<'a> {
    kind: Kind,
    /// The item and byte limits of the current piece. `others` has those of later pieces.
    room: (usize, usize),
    others: (usize, usize),
    out: Vec<u8>,
    items: usize,
    /// The stack of enclosing messages.
    frames: Vec<Frame<'a>>,
    cut: Vec<(Vec<u8>, usize)>,
}

impl<'a> Cutter<'a> {
    /// Copies the children of a message at nesting level `depth`.
    fn inside(&mut self, content: &'a [u8], depth: usize) {
        let mut rest = Reader::new(content);
        while let Ok(Some((number, value))) = rest.field() {
            let Value::Bytes(inner) = value else { continue };
            match self.is_inner(depth, number) {
                Some(true) => self.item(number, inner.rest()),
                Some(false) => {
                    self.open(number, inner.rest(), depth + 1);
                    self.inside(inner.rest(), depth + 1);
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
    fn is_inner(&self, depth: usize, number: u32) -> Option<bool> {
        let is_metric = self.kind == Kind::Metrics;
        match (depth, number) {
            (0, 1) | (1, 2) => Some(false),
            (2, 2) => Some(!is_metric),
            (3, _) if Shape::of(number).is_some() => Some(false),
            (4, 1) => Some(true),
            _ => None,
        }
    }

    /// Starts a message and writes the fields that do not contain items.
    fn open(&mut self, number: u32, content: &'a [u8], depth: usize) {
        let before = (self.out.len(), self.items);
        let open = Open::new(number, 3, &mut self.out);
        let mut rest = Reader::new(content);
        while let (from, Ok(Some((number, _)))) = (rest.rest(), rest.field()) {
            if self.is_inner(depth, number).is_none() {
                self.out.extend_from_slice(&from[..from.len() - rest.rest().len()]);
            }
        }
        self.frames.push(Frame { number, content, open, before });
    }

    fn item(&mut self, number: u32, item: &[u8]) {
        let is_full = self.items >= self.room.0 || self.out.len() + item.len() > self.room.1;
        if is_full && self.items > 0 || self.room.0 == 0 {
            self.turn();
        }
        write::bytes(number, item, &mut self.out);
        self.items += 1;
    }

    /// Finishes the current piece and starts the next one with the same enclosing messages.
    fn turn(&mut self) {
        let frames = take(&mut self.frames);
        // Remove enclosing messages that have no item in this piece.
        let filled = frames.iter().take_while(|frame| frame.before.1 < self.items).count();
        if let Some(empty) = frames.get(filled) {
            self.out.truncate(empty.before.0);
        }
        frames[..filled].iter().rev().for_each(|frame| frame.open.close(&mut self.out));
        let piece = (take(&mut self.out), take(&mut self.items));
        if piece.1 > 0 {
            self.cut.push(piece);
        }
        self.room = self.others;
        for (depth, frame) in frames.into_iter().enumerate() {
            self.open(frame.number, frame.content, depth + 1);
        }
    }
}
