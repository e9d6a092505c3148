//! Decodes bytes into source text.

use std::borrow::Cow;
use std::sync::Arc;

use crate::diagnostics::{Diagnostic, Diagnostics};
use crate::encoding::{EncodingError, decode_text};
use crate::foreign::ForeignFormat;
use crate::position::{Position, Span};

/// The maximum size of a source text. It is far above any real configuration and far below the range of
/// 32-bit offsets.
pub const MAX_SOURCE_BYTES: usize = 64 * 1024 * 1024;

/// Decodes a file as source text in UTF-8, or in UTF-16 with a byte-order mark.
///
/// UTF-8 is returned unchanged, because the hash of a configuration and `fmt` depend on the exact content.
/// The lexer skips its byte-order mark.
///
/// # Errors
/// Returns an error if the file is larger than [`MAX_SOURCE_BYTES`] or is not valid in its encoding.
pub fn source_from_bytes<'a>(file_name: &str, bytes: &'a [u8]) -> Result<Cow<'a, str>, Diagnostics> {
    let file: Arc<str> = file_name.into();
    check_length(&file, bytes.len())?;

    let valid_bytes = match str::from_utf8(bytes) {
        Ok(text) => return Ok(Cow::Borrowed(text)),
        Err(error) => error.valid_up_to(),
    };
    decode_text(bytes).map_err(|error| {
        let (position, message) = match error {
            EncodingError::Utf8 if bytes.contains(&0) => {
                (Position::default(), ForeignFormat::Binary.message())
            }
            EncodingError::Utf8 => (position_at(bytes, valid_bytes), "illegal UTF-8 encoding"),
            EncodingError::Utf16 => (Position::default(), "illegal UTF-16 encoding"),
            EncodingError::Nul => (Position::default(), "illegal NUL character"),
        };
        let is_text = message != ForeignFormat::Binary.message();
        let error = Diagnostic::error(&file, Span::new(position, position), message);
        error.with_help(is_text.then_some("save the file as UTF-8")).into()
    })
}

pub(crate) fn check_length(file: &Arc<str>, length: usize) -> Result<(), Diagnostics> {
    if length <= MAX_SOURCE_BYTES {
        return Ok(());
    }
    let message = format!("the file is {length} bytes, which exceeds the limit of {MAX_SOURCE_BYTES}");
    Err(Diagnostic::error(file, Span::default(), message).into())
}

/// The source is shorter than `u32::MAX`, so the conversions are lossless.
fn position_at(bytes: &[u8], offset: usize) -> Position {
    let before = bytes.get(..offset).unwrap_or(bytes);
    let before = before.strip_prefix("\u{feff}".as_bytes()).unwrap_or(before);
    let lines = before.iter().filter(|byte| **byte == b'\n').count();
    let column = before.iter().rev().take_while(|byte| **byte != b'\n').count();
    let to_u32 = |value: usize| u32::try_from(value).unwrap_or(u32::MAX);
    Position { offset: to_u32(offset), line: to_u32(lines + 1), column: to_u32(column + 1) }
}
