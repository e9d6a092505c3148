//! Bounds-checked reading of numbers and strings from a record.

use super::MalformedRecord;

/// A cursor over the unread bytes.
pub(crate) struct Input<'a>(pub &'a [u8]);

impl<'a> Input<'a> {
    pub fn take(&mut self, len: usize) -> Result<&'a [u8], MalformedRecord> {
        let (bytes, rest) = self.0.split_at_checked(len).ok_or(MalformedRecord)?;
        self.0 = rest;
        Ok(bytes)
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N], MalformedRecord> {
        let (bytes, rest) = self.0.split_first_chunk().ok_or(MalformedRecord)?;
        self.0 = rest;
        Ok(*bytes)
    }

    pub fn u8(&mut self) -> Result<u8, MalformedRecord> {
        self.array().map(u8::from_le_bytes)
    }

    pub fn u16(&mut self) -> Result<u16, MalformedRecord> {
        self.array().map(u16::from_le_bytes)
    }

    pub fn u32(&mut self) -> Result<u32, MalformedRecord> {
        self.array().map(u32::from_le_bytes)
    }

    pub fn u64(&mut self) -> Result<u64, MalformedRecord> {
        self.array().map(u64::from_le_bytes)
    }

    pub fn f64(&mut self) -> Result<f64, MalformedRecord> {
        self.array().map(f64::from_le_bytes)
    }

    pub fn varint(&mut self) -> Result<u64, MalformedRecord> {
        let mut value = 0;
        for shift in (0..64).step_by(7) {
            let byte = self.u8()?;
            value |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Ok(value);
            }
        }
        Err(MalformedRecord)
    }

    /// Reads a zigzag-encoded varint.
    pub fn signed(&mut self) -> Result<i64, MalformedRecord> {
        self.varint().map(|number| (number >> 1) as i64 ^ -((number & 1) as i64))
    }

    /// Reads a length-prefixed string.
    pub fn text(&mut self) -> Result<&'a str, MalformedRecord> {
        let len = usize::try_from(self.varint()?).map_err(|_| MalformedRecord)?;
        std::str::from_utf8(self.take(len)?).map_err(|_| MalformedRecord)
    }

    /// Reads a count-prefixed list. Each item takes at least one byte, so the input size bounds the
    /// allocation.
    pub fn list<T>(
        &mut self,
        mut read_item: impl FnMut(&mut Self) -> Result<T, MalformedRecord>,
    ) -> Result<Box<[T]>, MalformedRecord> {
        let count = self.varint()?;
        if count > self.0.len() as u64 {
            return Err(MalformedRecord);
        }
        (0..count).map(|_| read_item(self)).collect()
    }
}
