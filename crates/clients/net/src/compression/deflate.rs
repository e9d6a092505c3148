//! Decodes `deflate` bodies with flate2's low-level streams. Its writer types are not used because they
//! accept truncated bodies and cannot be reset.

use flate2::{Decompress, FlushDecompress, Status};

use super::{DecodeError, Encoding};

/// Inflates until the input or the stream ends. Returns the remaining input and whether the stream has ended.
pub(super) fn inflate<'a, E: From<DecodeError>>(
    state: &mut Decompress,
    encoding: Encoding,
    mut input: &'a [u8],
    output: &mut [u8],
    sink: &mut impl FnMut(&[u8]) -> Result<(), E>,
) -> Result<(&'a [u8], bool), E> {
    loop {
        let (before_in, before_out) = (state.total_in(), state.total_out());
        let status = state
            .decompress(input, output, FlushDecompress::None)
            .map_err(|_| DecodeError::Data(encoding))?;
        let consumed = (state.total_in() - before_in) as usize;
        let produced = (state.total_out() - before_out) as usize;
        input = &input[consumed..];
        if produced > 0 {
            sink(&output[..produced])?;
        }
        if status == Status::StreamEnd {
            return Ok((input, true));
        }
        if produced < output.len() && input.is_empty() {
            return Ok((input, false));
        }
        if consumed == 0 && produced == 0 {
            return Err(DecodeError::Data(encoding).into());
        }
    }
}

/// The decoder state for a `deflate` body.
pub(super) struct Inflate {
    state: Decompress,
    position: Position,
}

/// The position of the next byte in the body.
#[derive(Clone, Copy)]
enum Position {
    /// Within the two bytes that identify the format. Holds the first byte once it has arrived.
    Start(Option<u8>),
    Data,
    /// After the stream. Trailing data is ignored.
    End,
}

impl Inflate {
    pub(super) fn new() -> Self {
        Self { state: Decompress::new(true), position: Position::Start(None) }
    }

    pub(super) fn reset(&mut self) {
        self.position = Position::Start(None);
    }

    pub(super) fn is_complete(&self) -> bool {
        // An empty body is valid, because servers send one when there is no content.
        matches!(self.position, Position::Start(None) | Position::End)
    }

    pub(super) fn feed<E: From<DecodeError>>(
        &mut self,
        input: &[u8],
        output: &mut [u8],
        sink: &mut impl FnMut(&[u8]) -> Result<(), E>,
    ) -> Result<(), E> {
        match (self.position, input) {
            (_, []) | (Position::End, _) => Ok(()),
            (Position::Data, _) => self.inflate_data(input, output, sink),
            (Position::Start(None), [first]) => {
                self.position = Position::Start(Some(*first));
                Ok(())
            }
            (Position::Start(None), [first, second, ..]) => {
                self.detect_format(*first, *second);
                self.inflate_data(input, output, sink)
            }
            (Position::Start(Some(first)), [second, ..]) => {
                self.detect_format(first, *second);
                self.inflate_data(&[first], output, sink)?;
                self.inflate_data(input, output, sink)
            }
        }
    }

    /// Detects the zlib header (RFC 1950 §2.2), which some servers omit.
    fn detect_format(&mut self, first: u8, second: u8) {
        let is_zlib = first & 0x0f == 8 && (u16::from(first) << 8 | u16::from(second)) % 31 == 0;
        self.state.reset(is_zlib);
        self.position = Position::Data;
    }

    fn inflate_data<E: From<DecodeError>>(
        &mut self,
        input: &[u8],
        output: &mut [u8],
        sink: &mut impl FnMut(&[u8]) -> Result<(), E>,
    ) -> Result<(), E> {
        let (_, has_ended) = inflate(&mut self.state, Encoding::Deflate, input, output, sink)?;
        if has_ended {
            self.position = Position::End;
        }
        Ok(())
    }
}
