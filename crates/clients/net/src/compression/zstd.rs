//! Decodes `zstd` bodies frame by frame. The window size is limited, because a frame header can request a
//! large window before any data arrives.

use ::zstd::stream::raw::{Decoder, InBuffer, Operation, OutBuffer};
use ::zstd::zstd_safe::DParameter;

use super::{DecodeError, Encoding};

/// 8 MiB: the window size that decoders should support (RFC 8878 §3.1.1.1.2), and the maximum for HTTP bodies
/// (RFC 9659).
const MAX_WINDOW_LOG: u32 = 23;

/// The decoder state for a `zstd` body.
pub(super) struct Unzstd {
    /// `None` if allocation failed, in which case every body fails.
    state: Option<Decoder<'static>>,
    position: Position,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Position {
    /// Before the first frame.
    Start,
    Inside,
    /// After a frame. Another one may follow.
    Between,
}

impl Unzstd {
    pub(super) fn new() -> Self {
        let state = Decoder::new().and_then(|mut state| {
            state.set_parameter(DParameter::WindowLogMax(MAX_WINDOW_LOG))?;
            Ok(state)
        });
        Self { state: state.ok(), position: Position::Start }
    }

    pub(super) fn reset(&mut self) {
        if self.state.as_mut().is_none_or(|state| state.reinit().is_err()) {
            *self = Self::new();
        }
        self.position = Position::Start;
    }

    pub(super) fn is_complete(&self) -> bool {
        self.position == Position::Between
    }

    pub(super) fn feed<E: From<DecodeError>>(
        &mut self,
        input: &[u8],
        output: &mut [u8],
        mut sink: impl FnMut(&[u8]) -> Result<(), E>,
    ) -> Result<(), E> {
        let Some(state) = &mut self.state else { return Err(DecodeError::Memory(Encoding::Zstd).into()) };
        let mut input = InBuffer::around(input);
        loop {
            let used_before = input.pos();
            let mut out_buffer = OutBuffer::around(output);
            if used_before == input.src.len() && self.position == Position::Between {
                return Ok(());
            }
            let hint = state.run(&mut input, &mut out_buffer).map_err(|error| classify_error(&error))?;
            let (produced, is_full) = (out_buffer.pos(), out_buffer.pos() == out_buffer.capacity());
            if produced > 0 {
                sink(&out_buffer.as_slice()[..produced])?;
            }
            if hint == 0 {
                self.position = Position::Between;
            } else if input.pos() > used_before {
                self.position = Position::Inside;
            }
            if input.pos() == input.src.len() && !is_full {
                return Ok(());
            }
        }
    }
}

/// Classifies a zstd error. The library provides only the message.
fn classify_error(error: &std::io::Error) -> DecodeError {
    match error.to_string().as_str() {
        "Unknown frame descriptor" => DecodeError::Header(Encoding::Zstd),
        "Restored data doesn't match checksum" => DecodeError::Checksum(Encoding::Zstd),
        "Frame requires too much memory for decoding" | "Allocation error : not enough memory" => {
            DecodeError::Memory(Encoding::Zstd)
        }
        _ => DecodeError::Data(Encoding::Zstd),
    }
}
