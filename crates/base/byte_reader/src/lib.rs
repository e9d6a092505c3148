//! Bounds-checked reading of binary formats from peers, servers and the disk.
//!
//! The cursor is a `&[u8]` with the unread input. A codec converts [`ReadError`] into its own error.
//!
//! ```text
//! let version = input.take_u8()?;
//! let names = input.take_list(ByteReader::take_str)?;
//! ```

/// The reason that a value cannot be read. The position of the cursor is unspecified afterwards.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadError {
    /// The input ends before the value does.
    Truncated,
    /// A varint has more than ten bytes.
    VarintTooLong,
    /// A string is not UTF-8.
    NotUtf8,
}

impl ReadError {
    /// Returns a description for error messages.
    #[must_use]
    pub fn message(self) -> &'static str {
        match self {
            Self::Truncated => "unexpected end of input",
            Self::VarintTooLong => "varint is too large",
            Self::NotUtf8 => "string is not valid UTF-8",
        }
    }
}

/// Removes values from the front of a slice. No method panics, whatever the input.
pub trait ByteReader<'a> {
    /// Reads `length` bytes.
    fn take_bytes(&mut self, length: usize) -> Result<&'a [u8], ReadError>;

    /// Reads `N` bytes, for example for `from_be_bytes`.
    fn take_array<const N: usize>(&mut self) -> Result<[u8; N], ReadError>;

    /// Reads a varint that counts the following items. Each takes at least one byte, so the size of the input
    /// bounds the count, and thus the caller's allocation.
    fn take_count(&mut self) -> Result<usize, ReadError>;

    /// Reads one byte.
    #[inline]
    fn take_u8(&mut self) -> Result<u8, ReadError> {
        self.take_array().map(u8::from_le_bytes)
    }

    /// Reads a little-endian `u16`.
    #[inline]
    fn take_u16_le(&mut self) -> Result<u16, ReadError> {
        self.take_array().map(u16::from_le_bytes)
    }

    /// Reads a little-endian `u32`.
    #[inline]
    fn take_u32_le(&mut self) -> Result<u32, ReadError> {
        self.take_array().map(u32::from_le_bytes)
    }

    /// Reads a little-endian `u64`.
    #[inline]
    fn take_u64_le(&mut self) -> Result<u64, ReadError> {
        self.take_array().map(u64::from_le_bytes)
    }

    /// Reads a little-endian `f64`.
    #[inline]
    fn take_f64_le(&mut self) -> Result<f64, ReadError> {
        self.take_array().map(f64::from_le_bytes)
    }

    /// Reads a varint in protobuf's encoding.
    #[inline]
    fn take_varint(&mut self) -> Result<u64, ReadError> {
        let mut value = 0;

        for shift in (0..64).step_by(7) {
            let byte = self.take_u8()?;
            value |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Ok(value);
            }
        }
        Err(ReadError::VarintTooLong)
    }

    /// Reads a zigzag-encoded varint.
    #[inline]
    fn take_signed(&mut self) -> Result<i64, ReadError> {
        self.take_varint().map(|number| (number >> 1).cast_signed() ^ -(number & 1).cast_signed())
    }

    /// Reads a varint and that many bytes.
    #[inline]
    fn take_prefixed(&mut self) -> Result<&'a [u8], ReadError> {
        let length = self.take_count()?;
        self.take_bytes(length)
    }

    /// Reads a varint and that many bytes of UTF-8.
    #[inline]
    fn take_str(&mut self) -> Result<&'a str, ReadError> {
        str::from_utf8(self.take_prefixed()?).map_err(|_| ReadError::NotUtf8)
    }

    /// Reads a count and that many items.
    fn take_list<T, E: From<ReadError>>(
        &mut self,
        mut take_item: impl FnMut(&mut Self) -> Result<T, E>,
    ) -> Result<Box<[T]>, E> {
        (0..self.take_count()?).map(|_| take_item(self)).collect()
    }
}

impl<'a> ByteReader<'a> for &'a [u8] {
    #[inline]
    fn take_bytes(&mut self, length: usize) -> Result<&'a [u8], ReadError> {
        self.split_off(..length).ok_or(ReadError::Truncated)
    }

    #[inline]
    fn take_array<const N: usize>(&mut self) -> Result<[u8; N], ReadError> {
        self.take_bytes(N)?.try_into().map_err(|_| ReadError::Truncated)
    }

    #[inline]
    fn take_count(&mut self) -> Result<usize, ReadError> {
        let count = usize::try_from(self.take_varint()?).ok();
        count.filter(|count| *count <= self.len()).ok_or(ReadError::Truncated)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn reads_values_in_order() {
        let mut input: &[u8] = b"\x01\x02\xac\x02\x03\x02hi";

        assert_eq!(input.take_u16_le(), Ok(0x0201));
        assert_eq!(input.take_varint(), Ok(300));
        assert_eq!(input.take_signed(), Ok(-2));
        assert_eq!(input.take_str(), Ok("hi"));
        assert_eq!(input.take_u8(), Err(ReadError::Truncated));
    }

    #[test]
    fn rejects_malformed_values() {
        assert_eq!([0xff_u8; 11].as_slice().take_varint(), Err(ReadError::VarintTooLong));
        assert_eq!(b"\x01\xff".as_slice().take_str(), Err(ReadError::NotUtf8));
        assert_eq!(b"\x02a".as_slice().take_count(), Err(ReadError::Truncated));
    }

    proptest! {
        #[test]
        fn list_is_never_larger_than_its_input(bytes in prop::collection::vec(0_u8..4, 0..12)) {
            let mut input = bytes.as_slice();

            if let Ok(items) = input.take_list(ByteReader::take_prefixed) {
                prop_assert_eq!(1 + items.len() + items.concat().len() + input.len(), bytes.len());
            }
        }
    }
}
