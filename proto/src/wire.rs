//! A zero-copy protobuf reader (<https://protobuf.dev/programming-guides/encoding/>). It returns the fields
//! of a message in order and checks every length against the remaining input. The caller interprets the
//! fields.

/// An error for bytes that are not a valid message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Malformed(pub &'static str);

/// A field's value, by wire type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Value<'a> {
    /// A varint. Its meaning depends on the field.
    Varint(u64),
    /// Eight bytes, little-endian: a double.
    Fixed64(u64),
    /// A string, a message or packed numbers.
    Bytes(Reader<'a>),
    /// Four bytes, little-endian.
    Fixed32(u32),
}

impl<'a> Value<'a> {
    /// Returns the bytes of a string or message.
    ///
    /// # Errors
    /// The field has another wire type.
    pub fn bytes(self) -> Result<Reader<'a>, Malformed> {
        if let Self::Bytes(bytes) = self {
            Ok(bytes)
        } else {
            Err(Malformed("a field has the wrong wire type: expected bytes"))
        }
    }

    /// The number of a varint field.
    ///
    /// # Errors
    /// The field has another wire type.
    pub fn varint(self) -> Result<u64, Malformed> {
        if let Self::Varint(number) = self {
            Ok(number)
        } else {
            Err(Malformed("a field has the wrong wire type: expected a varint"))
        }
    }

    /// A double.
    ///
    /// # Errors
    /// The field has another wire type.
    pub fn double(self) -> Result<f64, Malformed> {
        if let Self::Fixed64(bits) = self {
            Ok(f64::from_bits(bits))
        } else {
            Err(Malformed("a field has the wrong wire type: expected a double"))
        }
    }
}

/// Decodes a zigzag-encoded `sint32` or `sint64`.
#[must_use]
pub fn signed(number: u64) -> i64 {
    (number >> 1) as i64 ^ -((number & 1) as i64)
}

/// The rest of a message that is being read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Reader<'a> {
    rest: &'a [u8],
    /// The offset of the message's end in the request.
    end: usize,
}

impl<'a> Reader<'a> {
    /// Creates a reader for a whole request.
    #[must_use]
    pub fn new(request: &'a [u8]) -> Self {
        Self { rest: request, end: request.len() }
    }

    /// Creates a reader for a previously located range of a request.
    #[must_use]
    pub fn part(request: &'a [u8], from: usize, to: usize) -> Self {
        Self { rest: request.get(from..to).unwrap_or_default(), end: to }
    }

    /// Returns the offset of the next byte in the request.
    #[must_use]
    pub fn position(&self) -> usize {
        self.end - self.rest.len()
    }

    /// The offset of the message's end in the request.
    #[must_use]
    pub fn end(&self) -> usize {
        self.end
    }

    /// Returns the unread bytes.
    #[must_use]
    pub fn rest(&self) -> &'a [u8] {
        self.rest
    }

    /// Returns whether all bytes have been read.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.rest.is_empty()
    }

    /// Reads the next field. Returns `None` at the end of the message.
    ///
    /// # Errors
    /// The field is truncated, or has an invalid number or an unsupported wire type.
    // Without inlining, the result is returned through memory, which costs more than the parsing.
    #[inline(always)]
    pub fn field(&mut self) -> Result<Option<(u32, Value<'a>)>, Malformed> {
        if self.rest.is_empty() {
            return Ok(None);
        }
        let tag = self.varint()?;
        let number = u32::try_from(tag >> 3).map_err(|_| Malformed("a field number is too large"))?;
        let value = match tag & 7 {
            0 => Value::Varint(self.varint()?),
            1 => Value::Fixed64(u64::from_le_bytes(self.array()?)),
            2 => Value::Bytes(self.bytes()?),
            5 => Value::Fixed32(u32::from_le_bytes(self.array()?)),
            _ => return Err(Malformed("a field has an unknown wire type")),
        };
        if number == 0 {
            return Err(Malformed("a field has number 0"));
        }
        Ok(Some((number, value)))
    }

    /// Reads a varint.
    ///
    /// # Errors
    /// The varint is truncated or longer than ten bytes.
    #[inline]
    pub fn varint(&mut self) -> Result<u64, Malformed> {
        match self.rest {
            [byte, rest @ ..] if *byte < 0x80 => {
                self.rest = rest;
                Ok(u64::from(*byte))
            }
            [low, high, rest @ ..] if *high < 0x80 => {
                self.rest = rest;
                Ok(u64::from(*low & 0x7f) | u64::from(*high) << 7)
            }
            _ => self.long_varint(),
        }
    }

    fn long_varint(&mut self) -> Result<u64, Malformed> {
        let mut value = 0;
        for (index, byte) in self.rest.iter().take(10).enumerate() {
            value |= u64::from(byte & 0x7f) << (7 * index);
            if byte & 0x80 == 0 {
                self.rest = &self.rest[index + 1..];
                return Ok(value);
            }
        }
        Err(Malformed("a varint is truncated or too long"))
    }

    /// Reads the next double of a packed field.
    ///
    /// # Errors
    /// The input is truncated.
    pub fn double(&mut self) -> Result<f64, Malformed> {
        self.array().map(f64::from_le_bytes)
    }

    /// Reads length-prefixed bytes.
    ///
    /// # Errors
    /// The input is truncated.
    #[inline]
    pub fn bytes(&mut self) -> Result<Self, Malformed> {
        let len = usize::try_from(self.varint()?).map_err(|_| Malformed("a length is too large"))?;
        let (bytes, rest) = self.rest.split_at_checked(len).ok_or(Malformed("a field is truncated"))?;
        self.rest = rest;
        Ok(Self { rest: bytes, end: self.position() })
    }

    #[inline]
    fn array<const N: usize>(&mut self) -> Result<[u8; N], Malformed> {
        let (head, rest) = self.rest.split_first_chunk().ok_or(Malformed("a field is truncated"))?;
        self.rest = rest;
        Ok(*head)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_are_read_with_their_offsets() {
        let request = [0x0a, 3, 0x08, 0xac, 0x02, 0x11, 0, 0, 0, 0, 0, 0, 0xf0, 0x3f, 0x1d, 1, 2, 3, 4];
        let mut reader = Reader::new(&request);
        let (number, value) = reader.field().unwrap().unwrap();
        let mut inner = value.bytes().unwrap();
        assert_eq!((number, inner.position(), inner.end()), (1, 2, 5));
        assert_eq!(inner.field().unwrap().unwrap(), (1, Value::Varint(300)));
        assert_eq!(inner.field().unwrap(), None);
        assert_eq!(reader.position(), 5);
        let (number, value) = reader.field().unwrap().unwrap();
        assert_eq!((number, value.double().unwrap()), (2, 1.0));
        assert_eq!(reader.field().unwrap().unwrap(), (3, Value::Fixed32(0x0403_0201)));
        assert!(reader.is_empty());
        assert_eq!(Reader::part(&request, 2, 5).field().unwrap().unwrap(), (1, Value::Varint(300)));
    }

    #[test]
    fn truncated_or_invalid_input_is_an_error() {
        for bytes in [
            &[0x0a][..],
            &[0x0a, 5, 1],
            &[0x0a, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x01],
            &[0xff; 16],
            &[0x08],
            &[0x09, 1, 2, 3],
            &[0x0b],
            &[0x0c],
            &[0x0d, 1],
            &[0x00, 1],
            &[0xf8, 0xff, 0xff, 0xff, 0xff, 0xff, 0x7f, 1],
        ] {
            assert!(Reader::new(bytes).field().is_err(), "{bytes:?}");
        }
        assert!(
            Value::Varint(1).bytes().is_err()
                && Value::Fixed32(1).varint().is_err()
                && Value::Varint(1).double().is_err()
        );
    }

    #[test]
    fn zigzag_decoding_restores_sign() {
        assert_eq!([0, 1, 2, 3, u64::MAX].map(signed), [0, -1, 1, -2, i64::MIN]);
    }
}
