//! A reader for the subset of Apache Thrift's binary and compact protocols that Jaeger and Zipkin clients use
//! (<https://github.com/apache/thrift/tree/master/doc/specs>).

use std::borrow::Cow;

use ReadError::Malformed;

/// Why a value cannot be decoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ReadError {
    /// The input is not valid Thrift, is truncated or has the wrong type.
    Malformed,
    /// A list exceeds a limit. Empty elements are small on the wire but large once decoded.
    TooManyElements,
}

pub(super) type Result<T> = std::result::Result<T, ReadError>;

/// The maximum nesting depth of structs and lists. Valid requests stay below it.
const MAX_DEPTH: usize = 16;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Protocol {
    Binary,
    Compact,
}

/// The wire type of a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Type {
    /// In structs of the compact protocol, the type code also holds the value.
    Bool(Option<bool>),
    Byte,
    Double,
    Int,
    /// An `i16` or `i32` of the binary protocol, with its size in bytes.
    Short(usize),
    Bytes,
    Struct,
    Map,
    List,
}

/// Reads Thrift values sequentially.
#[derive(Clone, Debug)]
pub(super) struct Reader<'a> {
    protocol: Protocol,
    rest: &'a [u8],
    depth: usize,
}

impl<'a> Reader<'a> {
    pub fn new(protocol: Protocol, content: &'a [u8]) -> Self {
        Self { protocol, rest: content, depth: 0 }
    }

    fn take(&mut self, len: usize) -> Result<&'a [u8]> {
        let (bytes, rest) = self.rest.split_at_checked(len).ok_or(Malformed)?;
        self.rest = rest;
        Ok(bytes)
    }

    fn byte(&mut self) -> Result<u8> {
        Ok(self.take(1)?[0])
    }

    /// Reads a signed big-endian integer of `len` bytes.
    fn fixed(&mut self, len: usize) -> Result<i64> {
        let bytes = self.take(len)?;
        let negative = bytes[0] & 0x80 != 0;
        let start = if negative { -1 } else { 0 };
        Ok(bytes.iter().fold(start, |number, byte| number << 8 | i64::from(*byte)))
    }

    fn varint(&mut self) -> Result<u64> {
        let mut number = 0;
        for shift in (0..64).step_by(7) {
            let byte = self.byte()?;
            number |= u64::from(byte & 0x7f) << shift;
            if byte & 0x80 == 0 {
                return Ok(number);
            }
        }
        Err(Malformed)
    }

    fn zigzag(&mut self) -> Result<i64> {
        let number = self.varint()?;
        Ok((number >> 1) as i64 ^ -((number & 1) as i64))
    }

    /// Reads an element count or byte length, which must not exceed the remaining input.
    fn length(&mut self) -> Result<usize> {
        let length = match self.protocol {
            Protocol::Binary => self.fixed(4)? as u64,
            Protocol::Compact => self.varint()?,
        };
        usize::try_from(length).ok().filter(|length| *length <= self.rest.len()).ok_or(Malformed)
    }

    fn type_of(&self, code: u8) -> Result<Type> {
        Ok(match (self.protocol, code) {
            (Protocol::Binary, 2) => Type::Bool(None),
            (Protocol::Binary, 3) | (Protocol::Compact, 3) => Type::Byte,
            (Protocol::Binary, 4) | (Protocol::Compact, 7) => Type::Double,
            (Protocol::Binary, 6) => Type::Short(2),
            (Protocol::Binary, 8) => Type::Short(4),
            (Protocol::Binary, 10) | (Protocol::Compact, 4..=6) => Type::Int,
            (Protocol::Binary, 11) | (Protocol::Compact, 8) => Type::Bytes,
            (Protocol::Binary, 12) | (Protocol::Compact, 12) => Type::Struct,
            (Protocol::Binary, 13) | (Protocol::Compact, 11) => Type::Map,
            (Protocol::Binary, 14 | 15) | (Protocol::Compact, 9 | 10) => Type::List,
            (Protocol::Compact, 1 | 2) => Type::Bool(Some(code == 1)),
            _ => return Err(Malformed),
        })
    }

    /// Returns the type of the elements of a list or a map, in which each bool has its own byte.
    fn element_type(&self, code: u8) -> Result<Type> {
        Ok(match self.type_of(code)? {
            Type::Bool(_) => Type::Bool(None),
            kind => kind,
        })
    }

    fn nested<T>(&mut self, read: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        if self.depth == MAX_DEPTH {
            return Err(Malformed);
        }
        self.depth += 1;
        let result = read(self);
        self.depth -= 1;
        result
    }

    /// Calls `visit` for each field of a struct. `visit` must read or skip the value.
    pub fn fields(&mut self, visit: &mut dyn FnMut(&mut Self, i64, Type) -> Result<()>) -> Result<()> {
        self.nested(|reader| {
            let mut number = 0;
            loop {
                let header = reader.byte()?;
                if header == 0 {
                    return Ok(());
                }
                let code = match reader.protocol {
                    Protocol::Binary => {
                        number = reader.fixed(2)?;
                        header
                    }
                    Protocol::Compact => {
                        let delta = i64::from(header >> 4);
                        number = if delta == 0 {
                            reader.zigzag()?
                        } else {
                            i64::checked_add(number, delta).ok_or(Malformed)?
                        };
                        header & 0xf
                    }
                };
                let kind = reader.type_of(code)?;
                visit(reader, number, kind)?;
            }
        })
    }

    /// Calls `visit` for each element of a list or set.
    pub fn list(&mut self, visit: &mut dyn FnMut(&mut Self, Type) -> Result<()>) -> Result<()> {
        let (code, count) = match self.protocol {
            Protocol::Binary => (self.byte()?, self.length()?),
            Protocol::Compact => {
                let header = self.byte()?;
                let inline_count = usize::from(header >> 4);
                (header & 0xf, if inline_count == 15 { self.length()? } else { inline_count })
            }
        };
        self.nested(|reader| {
            for _ in 0..count {
                let kind = reader.element_type(code)?;
                visit(reader, kind)?;
            }
            Ok(())
        })
    }

    /// Calls `visit` for each element of a list of at most `max` structs.
    pub fn structs(&mut self, max: usize, visit: &mut dyn FnMut(&mut Self) -> Result<()>) -> Result<()> {
        let mut count = 0;
        self.list(&mut |reader, kind| {
            count += 1;
            match kind {
                _ if count > max => Err(ReadError::TooManyElements),
                Type::Struct => visit(reader),
                _ => Err(Malformed),
            }
        })
    }

    /// Reads a struct, and skips it if `read` fails. The outer error means that the struct has no valid end,
    /// so that nothing after it can be read.
    pub fn read_or_skip<T>(&mut self, read: impl FnOnce(&mut Self) -> Result<T>) -> Result<Result<T>> {
        let start = self.clone();

        let result = read(self);
        if result.is_err() {
            *self = start;
            self.skip(Type::Struct)?;
        }
        Ok(result)
    }

    /// Reads an integer, or a bool as 0 or 1.
    pub fn int(&mut self, kind: Type) -> Result<i64> {
        match (kind, self.protocol) {
            (Type::Bool(Some(is_true)), _) => Ok(is_true.into()),
            (Type::Bool(None) | Type::Byte, _) => Ok(i64::from(self.byte()? as i8 == 1)),
            (Type::Short(len), _) => self.fixed(len),
            (Type::Int, Protocol::Binary) => self.fixed(8),
            (Type::Int, Protocol::Compact) => self.zigzag(),
            _ => Err(Malformed),
        }
    }

    pub fn double(&mut self) -> Result<f64> {
        let bytes = self.take(8)?.try_into().map_err(|_| Malformed)?;
        Ok(match self.protocol {
            Protocol::Binary => f64::from_be_bytes(bytes),
            Protocol::Compact => f64::from_le_bytes(bytes),
        })
    }

    pub fn bytes(&mut self) -> Result<&'a [u8]> {
        let length = self.length()?;
        self.take(length)
    }

    pub fn text(&mut self) -> Result<Cow<'a, str>> {
        Ok(String::from_utf8_lossy(self.bytes()?))
    }

    /// Skips a value.
    pub fn skip(&mut self, kind: Type) -> Result<()> {
        match kind {
            Type::Double => self.double().map(drop),
            Type::Bytes => self.bytes().map(drop),
            Type::Struct => self.fields(&mut |reader, _, kind| reader.skip(kind)),
            Type::List => self.list(&mut |reader, kind| reader.skip(kind)),
            Type::Map => self.skip_map(),
            kind => self.int(kind).map(drop),
        }
    }

    fn skip_map(&mut self) -> Result<()> {
        let (codes, count) = match self.protocol {
            Protocol::Binary => ([self.byte()?, self.byte()?], self.length()?),
            Protocol::Compact => {
                let count = self.length()?;
                let codes = if count == 0 { 0 } else { self.byte()? };
                ([codes >> 4, codes & 0xf], count)
            }
        };

        self.nested(|reader| {
            for code in std::iter::repeat_n(codes, count).flatten() {
                let kind = reader.element_type(code)?;
                reader.skip(kind)?;
            }
            Ok(())
        })
    }

    /// Reads a message header and returns the method name. The arguments follow as a struct.
    pub fn call(&mut self) -> Result<Cow<'a, str>> {
        match self.protocol {
            Protocol::Binary if self.rest.first().is_some_and(|first| first & 0x80 != 0) => {
                self.take(4)?; // Version and message type.
                let name = self.text()?;
                self.take(4)?; // Sequence ID.
                Ok(name)
            }
            Protocol::Binary => {
                let name = self.text()?;
                self.take(5)?;
                Ok(name)
            }
            Protocol::Compact => {
                if self.byte()? != 0x82 {
                    return Err(Malformed);
                }
                self.byte()?; // Message type and version.
                self.varint()?;
                self.text()
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn overflowing_field_number_is_rejected() {
        // A boolean field with the number `i64::MAX`, then one with a delta of 1.
        let content = [0x01, 0xfe, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x01, 0x11, 0x00];
        assert_eq!(Reader::new(Protocol::Compact, &content).skip(Type::Struct), Err(Malformed));
    }
}
