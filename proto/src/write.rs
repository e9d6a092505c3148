//! Writes protobuf field by field, for messages that are not built from structs
//! (<https://protobuf.dev/programming-guides/encoding/>).

/// Wire types.
const VARINT: u64 = 0;
const FIXED64: u64 = 1;
const BYTES: u64 = 2;
const FIXED32: u64 = 5;

/// Writes a varint.
#[inline]
pub fn varint(mut value: u64, out: &mut Vec<u8>) {
    while value >= 0x80 {
        out.push(value as u8 | 0x80);
        value >>= 7;
    }
    out.push(value as u8);
}

/// How many bytes [`varint`] writes.
#[inline]
#[must_use]
pub const fn varint_len(value: u64) -> usize {
    ((63 - (value | 1).leading_zeros()) / 7 + 1) as usize
}

/// Zigzag-encodes a `sint32` or `sint64`.
#[inline]
#[must_use]
pub const fn zigzag(value: i64) -> u64 {
    (value << 1 ^ value >> 63) as u64
}

/// Writes a varint field. For an `int64`, pass its 64 bits.
#[inline]
pub fn number(field: u32, value: u64, out: &mut Vec<u8>) {
    varint(u64::from(field) << 3 | VARINT, out);
    varint(value, out);
}

/// Writes an eight-byte field, such as a timestamp or the bits of a double.
#[inline]
pub fn fixed64(field: u32, value: u64, out: &mut Vec<u8>) {
    varint(u64::from(field) << 3 | FIXED64, out);
    out.extend_from_slice(&value.to_le_bytes());
}

/// Writes a four-byte field.
#[inline]
pub fn fixed32(field: u32, value: u32, out: &mut Vec<u8>) {
    varint(u64::from(field) << 3 | FIXED32, out);
    out.extend_from_slice(&value.to_le_bytes());
}

/// Writes a string, bytes or an already encoded message.
#[inline]
pub fn bytes(field: u32, value: &[u8], out: &mut Vec<u8>) {
    header(field, value.len(), out);
    out.extend_from_slice(value);
}

/// Writes the tag and the length of a field whose `len` bytes the caller appends.
#[inline]
pub fn header(field: u32, len: usize, out: &mut Vec<u8>) {
    varint(u64::from(field) << 3 | BYTES, out);
    varint(len as u64, out);
}

/// Writes a message field whose content `write` appends.
#[inline]
pub fn message<T>(field: u32, out: &mut Vec<u8>, write: impl FnOnce(&mut Vec<u8>) -> T) -> T {
    let open = OpenMessage::new(field, 1, out);
    let written = write(out);
    open.close(out);
    written
}

/// A message whose length is not known yet.
#[derive(Clone, Copy, Debug)]
pub struct OpenMessage {
    /// The offset of the length. `width` bytes are reserved for it.
    length_at: usize,
    width: usize,
}

impl OpenMessage {
    /// Begins a message and reserves an estimated `width` bytes for its length.
    #[inline]
    pub fn new(field: u32, width: usize, out: &mut Vec<u8>) -> Self {
        varint(u64::from(field) << 3 | BYTES, out);
        let length_offset = out.len();
        out.resize(length_offset + width, 0);
        Self { length_at: length_offset, width }
    }

    /// Returns the offset of the message's content.
    #[inline]
    #[must_use]
    pub fn content_offset(&self) -> usize {
        self.length_at + self.width
    }

    /// Writes the length of the appended content. Moves the content if the estimated width was wrong.
    #[inline]
    pub fn close(self, out: &mut Vec<u8>) {
        match out.len() - self.content_offset() {
            length @ ..0x80 if self.width == 1 => out[self.length_at] = length as u8,
            _ => self.close_with_any_width(out),
        }
    }

    fn close_with_any_width(self, out: &mut Vec<u8>) {
        let (from, end) = (self.content_offset(), out.len());
        let mut length = (end - from) as u64;
        let width = varint_len(length);
        if width != self.width {
            let to = self.length_at + width;
            out.resize(end.max(to + end - from), 0);
            out.copy_within(from..end, to);
            out.truncate(to + end - from);
        }
        for (index, byte) in out[self.length_at..self.length_at + width].iter_mut().enumerate() {
            *byte = length as u8 & 0x7f | if index + 1 < width { 0x80 } else { 0 };
            length >>= 7;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::{Reader, Value};

    #[test]
    fn written_fields_round_trip() {
        let mut out = Vec::new();
        number(1, 300, &mut out);
        fixed64(2, 7, &mut out);
        fixed32(3, 8, &mut out);
        bytes(4, b"text", &mut out);
        let mut reader = Reader::new(&out);
        assert_eq!(reader.field(), Ok(Some((1, Value::Varint(300)))));
        assert_eq!(reader.field(), Ok(Some((2, Value::Fixed64(7)))));
        assert_eq!(reader.field(), Ok(Some((3, Value::Fixed32(8)))));
        let (_, text) = reader.field().unwrap().unwrap();
        assert_eq!(text.bytes().unwrap().rest(), b"text");
    }

    #[test]
    fn length_prefix_is_minimal_for_any_reserved_width() {
        for len in [0, 1, 127, 128, 20_000] {
            let mut expected = Vec::new();
            bytes(5, &vec![9; len], &mut expected);
            for width in 1..5 {
                let mut out = Vec::new();
                let open = OpenMessage::new(5, width, &mut out);
                out.resize(out.len() + len, 9);
                open.close(&mut out);
                assert_eq!(out, expected, "{len} bytes, {width} reserved");
            }
        }
    }

    #[test]
    fn varint_len_matches_encoded_length() {
        for bits in 0..64 {
            for value in [(1_u64 << bits) - 1, 1 << bits] {
                let mut out = Vec::new();
                varint(value, &mut out);
                assert_eq!(varint_len(value), out.len(), "{value}");
            }
        }
        assert_eq!((zigzag(-1), zigzag(1), zigzag(i64::MIN)), (1, 2, u64::MAX));
    }
}
