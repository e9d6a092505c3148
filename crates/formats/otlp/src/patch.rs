//! Produces an edited copy of nested messages. Bytes are copied only once something after them has changed.

use proto::wire::{Reader, Value};
use proto::write;

/// A length-delimited field, with its location in the input.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Field<'a> {
    pub number: u32,
    /// The offset of the tag.
    start: usize,
    pub content: Reader<'a>,
}

impl<'a> Field<'a> {
    /// Iterates over the length-delimited fields of a message.
    pub fn all(mut rest: Reader<'a>) -> impl Iterator<Item = Self> {
        std::iter::from_fn(move || {
            loop {
                let start = rest.position();
                if let (number, Value::Bytes(content)) = rest.field().ok()?? {
                    return Some(Self { number, start, content });
                }
            }
        })
    }

    /// Iterates over the nested fields that have this number.
    pub fn children(self, number: u32) -> impl Iterator<Item = Self> {
        Self::all(self.content).filter(move |child| child.number == number)
    }

    pub fn bytes(self) -> &'a [u8] {
        self.content.rest()
    }
}

/// A field whose content is being patched.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Entered<'a> {
    field: Field<'a>,
    /// The offset of the tag in the output.
    start: usize,
}

impl Entered<'_> {
    /// Returns the offset of the content in the output.
    fn content_start(self) -> usize {
        self.start + self.field.content.position() - self.field.start
    }
}

/// The input and the beginning of the output. Fields must be edited in the order of the input.
#[derive(Debug)]
pub(crate) struct Patch<'a> {
    input: &'a [u8],
    /// The offset in the input that corresponds to the end of `out`.
    consumed: usize,
    out: Vec<u8>,
    /// The capacity of the output in addition to the size of the input.
    spare_bytes: usize,
    scratch: Vec<u8>,
}

impl<'a> Patch<'a> {
    pub fn new(input: &'a [u8], spare_bytes: usize) -> Self {
        Self { input, consumed: 0, out: Vec::new(), spare_bytes, scratch: Vec::new() }
    }

    /// Replaces a field that was not entered with the fields that `write` appends.
    #[inline]
    pub fn replace(&mut self, field: Field<'a>, write: impl FnOnce(&mut Vec<u8>)) {
        self.copy_until(field.start);
        self.consumed = field.content.end();
        write(&mut self.out);
    }

    /// Starts to patch the content of a field. [`Self::leave`], [`Self::remove`] or [`Self::rebuild`] ends it.
    pub fn enter(&self, field: Field<'a>) -> Entered<'a> {
        Entered { field, start: self.out.len() + field.start - self.consumed }
    }

    /// Corrects the length of a field if its content has changed.
    pub fn leave(&mut self, entered: Entered<'a>) {
        if !self.has_changed(entered) {
            return;
        }
        self.copy_until(entered.field.content.end());

        self.scratch.clear();
        write::header(entered.field.number, self.out.len() - entered.content_start(), &mut self.scratch);
        self.out.splice(entered.start..entered.content_start(), self.scratch.iter().copied());
    }

    /// Removes a field.
    pub fn remove(&mut self, entered: Entered<'a>) {
        self.copy_until(entered.field.start);
        self.out.truncate(entered.start);
        self.consumed = entered.field.content.end();
    }

    /// Replaces a field with the fields that `write` appends. It receives the patched content.
    pub fn rebuild(&mut self, entered: Entered<'a>, write: impl FnOnce(&[u8], &mut Vec<u8>)) {
        if !self.has_changed(entered) {
            return self.replace(entered.field, |out| write(entered.field.bytes(), out));
        }
        self.copy_until(entered.field.content.end());

        self.scratch.clear();
        self.scratch.extend_from_slice(&self.out[entered.content_start()..]);
        self.out.truncate(entered.start);
        write(&self.scratch, &mut self.out);
    }

    /// Returns the output, or `None` if nothing has changed.
    pub fn finish(mut self) -> Option<Vec<u8>> {
        if self.consumed == 0 {
            return None;
        }
        self.copy_until(self.input.len());
        Some(self.out)
    }

    fn has_changed(&self, entered: Entered<'a>) -> bool {
        self.consumed > entered.field.start
    }

    #[inline]
    fn copy_until(&mut self, end: usize) {
        if self.consumed == 0 {
            self.out.reserve_exact(self.input.len() + self.spare_bytes);
        }
        if end > self.consumed {
            self.out.extend_from_slice(&self.input[self.consumed..end]);
            self.consumed = end;
        }
    }
}
