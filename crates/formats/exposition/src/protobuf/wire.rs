//! The protobuf wire format: tags, numbers and unknown fields.
//!
//! The decoder accepts and rejects exactly the same input as the one that Prometheus uses (gogo/protobuf),
//! including its leniency: varints are truncated to 64 bits, unknown fields and groups are skipped, and the
//! field numbers of end-group tags are not checked.

use super::error::Malformed;

pub(super) const VARINT: u8 = 0;
pub(super) const FIXED64: u8 = 1;
pub(super) const BYTES: u8 = 2;

/// A field number and wire type.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Tag {
    pub(super) field: u32,
    pub(super) wire: u8,
}

/// A read position in a message.
#[derive(Debug, Clone)]
pub(super) struct Cursor<'a> {
    rest: &'a [u8],
    /// The length of the whole message.
    len: usize,
}

impl<'a> Cursor<'a> {
    pub(super) fn new(bytes: &'a [u8]) -> Self {
        Self { rest: bytes, len: bytes.len() }
    }

    /// Returns the number of bytes consumed.
    pub(super) fn position(&self) -> usize {
        self.len - self.rest.len()
    }

    /// The next field's tag, `None` at the end of the message.
    #[inline(always)]
    pub(super) fn tag(&mut self) -> Result<Option<Tag>, Malformed> {
        if self.rest.is_empty() {
            return Ok(None);
        }
        let tag = self.varint()?;
        let (field, wire) = ((tag >> 3) as i32, (tag & 7) as u8);
        if wire == 4 || field <= 0 {
            return Err(Malformed::Tag);
        }
        Ok(Some(Tag { field: field as u32, wire }))
    }

    /// The fast path for repeated fields. Consumes the next field if its tag is the byte `tag`, which must be
    /// length-delimited, and its length prefix has at most two bytes. `None` means that the caller must use
    /// the general path.
    #[inline(always)]
    pub(super) fn try_bytes(&mut self, tag: u8) -> Option<&'a [u8]> {
        let (length, start) = match *self.rest {
            [first, length, ..] if first == tag && length < 0x80 => (usize::from(length), 2),
            [first, low, high, ..] if first == tag && high < 0x80 => {
                (usize::from(low & 0x7f) | usize::from(high) << 7, 3)
            }
            _ => return None,
        };
        let (payload, rest) = self.rest[start..].split_at_checked(length)?;
        self.rest = rest;
        Some(payload)
    }

    #[inline(always)]
    pub(super) fn varint(&mut self) -> Result<u64, Malformed> {
        match self.rest {
            [byte, rest @ ..] if *byte < 0x80 => {
                self.rest = rest;
                Ok(u64::from(*byte))
            }
            [low, high, rest @ ..] if *high < 0x80 => {
                self.rest = rest;
                Ok(u64::from(low & 0x7f) | u64::from(*high) << 7)
            }
            _ => self.long_varint(),
        }
    }

    fn long_varint(&mut self) -> Result<u64, Malformed> {
        let mut value = 0;
        for shift in (0..64).step_by(7) {
            let (byte, rest) = self.rest.split_first().ok_or(Malformed::Truncated)?;
            self.rest = rest;
            value |= u64::from(byte & 0x7f) << shift;
            if *byte < 0x80 {
                return Ok(value);
            }
        }
        Err(Malformed::Varint)
    }

    #[inline(always)]
    pub(super) fn fixed64(&mut self) -> Result<u64, Malformed> {
        let (bytes, rest) = self.rest.split_first_chunk::<8>().ok_or(Malformed::Truncated)?;
        self.rest = rest;
        Ok(u64::from_le_bytes(*bytes))
    }

    /// Reads a varint field, checking its wire type.
    #[inline(always)]
    pub(super) fn number(&mut self, tag: Tag) -> Result<u64, Malformed> {
        tag.expect(VARINT)?;
        self.varint()
    }

    /// Reads a double field, checking its wire type.
    #[inline(always)]
    pub(super) fn double(&mut self, tag: Tag) -> Result<f64, Malformed> {
        tag.expect(FIXED64)?;
        self.fixed64().map(f64::from_bits)
    }

    /// Reads a length-delimited field, checking its wire type.
    #[inline(always)]
    pub(super) fn bytes(&mut self, tag: Tag) -> Result<&'a [u8], Malformed> {
        tag.expect(BYTES)?;
        self.length_delimited()
    }

    /// Reads a length prefix and its payload.
    #[inline(always)]
    fn length_delimited(&mut self) -> Result<&'a [u8], Malformed> {
        let length = self.length()?;
        let (bytes, rest) = self.rest.split_at(length);
        self.rest = rest;
        Ok(bytes)
    }

    /// Reads a length prefix.
    #[inline(always)]
    pub(super) fn length(&mut self) -> Result<usize, Malformed> {
        let length = self.varint()?;
        if length > self.rest.len() as u64 { Err(Malformed::Truncated) } else { Ok(length as usize) }
    }

    /// Skips a field whose tag has been read.
    #[inline(always)]
    pub(super) fn skip(&mut self, tag: Tag) -> Result<(), Malformed> {
        if tag.wire == BYTES {
            return self.length_delimited().map(drop);
        }
        self.skip_any(tag.wire)
    }

    fn skip_any(&mut self, mut wire: u8) -> Result<(), Malformed> {
        let mut depth = 0_usize;
        loop {
            match wire {
                VARINT => drop(self.varint()?),
                FIXED64 => drop(self.fixed64()?),
                BYTES => drop(self.length_delimited()?),
                3 => depth += 1,
                4 => depth = depth.checked_sub(1).ok_or(Malformed::Tag)?,
                5 => self.rest = self.rest.get(4..).ok_or(Malformed::Truncated)?,
                _ => return Err(Malformed::Tag),
            }
            if depth == 0 {
                return Ok(());
            }
            wire = (self.varint()? & 7) as u8;
        }
    }
}

impl Tag {
    #[inline(always)]
    fn expect(self, wire: u8) -> Result<(), Malformed> {
        if self.wire == wire { Ok(()) } else { Err(Malformed::WireType { field: self.field }) }
    }
}

/// Decodes a zigzag-encoded integer.
#[inline(always)]
pub(super) fn zigzag(value: u64) -> i64 {
    (value >> 1) as i64 ^ -((value & 1) as i64)
}

/// Iterates over all occurrences of `field` within all occurrences of `outer`, which protobuf merges into one
/// message.
#[derive(Debug, Clone)]
pub(super) struct Nested<'a> {
    outer_cursor: Cursor<'a>,
    outer: u32,
    inner_cursor: Cursor<'a>,
    field: u32,
}

impl<'a> Nested<'a> {
    pub(super) fn new(message: &'a [u8], outer: u32, field: u32) -> Self {
        Self { outer_cursor: Cursor::new(message), outer, inner_cursor: Cursor::new(&[]), field }
    }

    #[inline(always)]
    pub(super) fn next(&mut self) -> Result<Option<&'a [u8]>, Malformed> {
        loop {
            if let Some(bytes) = find(&mut self.inner_cursor, self.field)? {
                return Ok(Some(bytes));
            }
            match find(&mut self.outer_cursor, self.outer)? {
                Some(message) => self.inner_cursor = Cursor::new(message),
                None => return Ok(None),
            }
        }
    }
}

/// Returns the next occurrence of a length-delimited field.
#[inline(always)]
pub(super) fn find<'a>(cursor: &mut Cursor<'a>, field: u32) -> Result<Option<&'a [u8]>, Malformed> {
    // Higher field numbers have two-byte tags.
    if field < 16
        && let Some(payload) = cursor.try_bytes((field << 3) as u8 | BYTES)
    {
        return Ok(Some(payload));
    }
    while let Some(tag) = cursor.tag()? {
        if tag.field == field {
            return cursor.bytes(tag).map(Some);
        }
        cursor.skip(tag)?;
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn varint(bytes: &[u8]) -> Result<u64, Malformed> {
        Cursor::new(bytes).varint()
    }

    #[test]
    fn varints_have_at_most_ten_bytes() {
        assert_eq!(varint(&[0x7f]), Ok(127));
        assert_eq!(varint(&[0xac, 0x02]), Ok(300));
        assert_eq!(varint(&[0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x01]), Ok(u64::MAX));
        assert_eq!(
            varint(&[0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x7f]),
            Ok(u64::MAX),
            "bits beyond 64 are truncated"
        );
        assert_eq!(varint(&[0x80; 10]), Err(Malformed::Varint));
        assert_eq!(varint(&[0x80; 9]), Err(Malformed::Truncated));
        assert_eq!(varint(&[]), Err(Malformed::Truncated));
    }

    #[test]
    fn zigzag_alternates_sign() {
        assert_eq!([0, 1, 2, 3, u64::MAX].map(zigzag), [0, -1, 1, -2, i64::MIN]);
    }

    #[test]
    fn unknown_fields_are_skipped() {
        #[rustfmt::skip]
        let bytes = [
            0x78, 0x96, 0x01,                                  // 15: number
            0x79, 1, 2, 3, 4, 5, 6, 7, 8,                      // 15: eight bytes
            0x7a, 2, 0xff, 0xff,                               // 15: bytes
            0x7b, 0x08, 5, 0x0b, 0x0a, 1, 9, 0x14, 0x7c,       // 15: nested groups with a mismatched end tag
            0x7d, 1, 2, 3, 4,                                  // 15: four bytes
            0x0a, 1, b'x',
        ];
        assert_eq!(find(&mut Cursor::new(&bytes), 1), Ok(Some(&b"x"[..])));
        assert_eq!(find(&mut Cursor::new(&bytes), 2), Ok(None));
    }

    #[test]
    fn malformed_fields_are_rejected() {
        use Malformed::{Tag, Truncated, WireType};
        let cases: [(&[u8], Malformed); 12] = [
            (&[0x00], Tag),
            (&[0x0c], Tag),
            (&[0x7e], Tag),
            (&[0x7f], Tag),
            (&[0x80, 0x80, 0x80, 0x80, 0x40], Tag), // a field number that is negative in 32 bits
            (&[0x7a, 2, 1], Truncated),
            (&[0x7a, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x01], Truncated),
            (&[0x79, 1, 2, 3], Truncated),
            (&[0x7d, 1, 2, 3], Truncated),
            (&[0x7b, 0x08, 1], Truncated),
            (&[0x7b, 0x7e], Tag),
            (&[0x08, 1], WireType { field: 1 }),
        ];
        for (bytes, reason) in cases {
            assert_eq!(find(&mut Cursor::new(bytes), 1), Err(reason), "{bytes:02x?}");
        }
    }

    #[test]
    fn nested_fields_are_found_in_all_outer_occurrences() {
        let bytes = [0x3a, 6, 0x1a, 1, b'a', 0x1a, 1, b'b', 0x08, 1, 0x3a, 0, 0x3a, 3, 0x1a, 1, b'c'];
        let mut nested = Nested::new(&bytes, 7, 3);
        let mut found = Vec::new();
        while let Some(payload) = nested.next().unwrap() {
            found.extend_from_slice(payload);
        }
        assert_eq!(found, b"abc");
    }
}
