//! Reads MessagePack without copying or allocating.

use rmp::Marker;

/// A scalar, or the header of an array or a map.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Token<'a> {
    Nil,
    Bool(bool),
    Int(i128),
    Float(f64),
    /// A string or binary data. Fluentd uses both types for text.
    Bytes(&'a [u8]),
    Array(usize),
    Map(usize),
    Extension(u8, &'a [u8]),
    /// The one marker that the format does not define.
    Reserved,
}

fn take<'a>(input: &mut &'a [u8], length: usize) -> Option<&'a [u8]> {
    let bytes: &'a [u8] = input;
    let (taken, rest) = bytes.split_at_checked(length)?;
    *input = rest;
    Some(taken)
}

/// Reads a big-endian number of `width` bytes.
fn number(input: &mut &[u8], width: usize) -> Option<u64> {
    Some(take(input, width)?.iter().fold(0, |number, byte| (number << 8) | u64::from(*byte)))
}

fn length(input: &mut &[u8], width: usize) -> Option<usize> {
    usize::try_from(number(input, width)?).ok()
}

fn bytes<'a>(input: &mut &'a [u8], width: usize) -> Option<Token<'a>> {
    let length = length(input, width)?;
    take(input, length).map(Token::Bytes)
}

fn extension<'a>(input: &mut &'a [u8], length: usize) -> Option<Token<'a>> {
    Some(Token::Extension(take(input, 1)?[0], take(input, length)?))
}

fn sized_extension<'a>(input: &mut &'a [u8], width: usize) -> Option<Token<'a>> {
    let length = length(input, width)?;
    extension(input, length)
}

/// Reads the next token. Returns `None` if the input ends first.
pub(super) fn token<'a>(input: &mut &'a [u8]) -> Option<Token<'a>> {
    Some(match Marker::from_u8(take(input, 1)?[0]) {
        Marker::Null => Token::Nil,
        Marker::Reserved => Token::Reserved,
        Marker::False => Token::Bool(false),
        Marker::True => Token::Bool(true),
        Marker::FixPos(value) => Token::Int(value.into()),
        Marker::FixNeg(value) => Token::Int(value.into()),
        Marker::U8 => Token::Int(number(input, 1)?.into()),
        Marker::U16 => Token::Int(number(input, 2)?.into()),
        Marker::U32 => Token::Int(number(input, 4)?.into()),
        Marker::U64 => Token::Int(number(input, 8)?.into()),
        Marker::I8 => Token::Int((number(input, 1)? as i8).into()),
        Marker::I16 => Token::Int((number(input, 2)? as i16).into()),
        Marker::I32 => Token::Int((number(input, 4)? as i32).into()),
        Marker::I64 => Token::Int((number(input, 8)? as i64).into()),
        Marker::F32 => Token::Float(f32::from_bits(number(input, 4)? as u32).into()),
        Marker::F64 => Token::Float(f64::from_bits(number(input, 8)?)),
        Marker::FixStr(length) => Token::Bytes(take(input, length.into())?),
        Marker::Str8 | Marker::Bin8 => bytes(input, 1)?,
        Marker::Str16 | Marker::Bin16 => bytes(input, 2)?,
        Marker::Str32 | Marker::Bin32 => bytes(input, 4)?,
        Marker::FixArray(length) => Token::Array(length.into()),
        Marker::Array16 => Token::Array(length(input, 2)?),
        Marker::Array32 => Token::Array(length(input, 4)?),
        Marker::FixMap(length) => Token::Map(length.into()),
        Marker::Map16 => Token::Map(length(input, 2)?),
        Marker::Map32 => Token::Map(length(input, 4)?),
        Marker::FixExt1 => extension(input, 1)?,
        Marker::FixExt2 => extension(input, 2)?,
        Marker::FixExt4 => extension(input, 4)?,
        Marker::FixExt8 => extension(input, 8)?,
        Marker::FixExt16 => extension(input, 16)?,
        Marker::Ext8 => sized_extension(input, 1)?,
        Marker::Ext16 => sized_extension(input, 2)?,
        Marker::Ext32 => sized_extension(input, 4)?,
    })
}

/// Splits off the next value with everything that it contains.
pub(super) fn value<'a>(input: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = Scanner::default().scan(input)?;
    take(input, length)
}

/// Finds the end of a value that arrives in pieces, without reading any piece twice.
#[derive(Default)]
pub(super) struct Scanner {
    offset: usize,
    /// The number of values that follow the next one.
    remaining: usize,
}

impl Scanner {
    /// Returns the length of the value at the start of `input`, or `None` if it is incomplete. After `None`,
    /// the next input must start with the same bytes.
    pub fn scan(&mut self, input: &[u8]) -> Option<usize> {
        let mut rest = input.get(self.offset..)?;
        loop {
            let children = match token(&mut rest)? {
                Token::Array(length) => length,
                Token::Map(length) => length.saturating_mul(2),
                _ => 0,
            };
            self.offset = input.len() - rest.len();
            match self.remaining.saturating_add(children).checked_sub(1) {
                Some(remaining) => self.remaining = remaining,
                None => return Some(std::mem::take(&mut self.offset)),
            }
        }
    }
}
