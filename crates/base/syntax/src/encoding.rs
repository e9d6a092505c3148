//! Decodes text files regardless of the editor that saved them. Windows tools often add a byte-order mark to
//! UTF-8, or write UTF-16.

use std::borrow::Cow;
use std::io;
use std::path::Path;

use encoding_rs::UTF_8;

/// The error for bytes that are not valid text. It never includes the content.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EncodingError {
    /// The data is not UTF-8, and has no byte-order mark of UTF-16.
    #[error("is neither UTF-8 nor UTF-16 text: save it as UTF-8")]
    Utf8,
    /// The data has a byte-order mark of UTF-16, but is invalid.
    #[error("has a UTF-16 byte order mark but is not valid UTF-16: save it as UTF-8")]
    Utf16,
    /// The data decodes, but no text has this character. UTF-32 and UTF-16 without its mark do.
    #[error("contains NUL characters, so it is not UTF-8 text: save it as UTF-8")]
    Nul,
}

/// Decodes a user-written file, such as a configuration, secret, certificate or target list.
///
/// The file must be UTF-8, or UTF-16 with a byte-order mark. The mark is removed; line endings and whitespace
/// are unchanged.
///
/// ```
/// assert_eq!(syntax::decode_text(b"\xef\xbb\xbfkey\r\n").as_deref(), Ok("key\r\n"));
/// assert_eq!(syntax::decode_text(b"\xff\xfek\0e\0y\0").as_deref(), Ok("key"));
/// ```
///
/// # Errors
/// Returns an error if the bytes are not valid in one of these encodings.
pub fn decode_text(bytes: &[u8]) -> Result<Cow<'_, str>, EncodingError> {
    match UTF_8.decode(bytes) {
        (text, _, false) if text.contains('\0') => Err(EncodingError::Nul),
        (text, _, false) => Ok(text),
        (_, encoding, true) if encoding == UTF_8 => Err(EncodingError::Utf8),
        (_, _, true) => Err(EncodingError::Utf16),
    }
}

/// Reads a user-written file, and decodes it with [`decode_text`].
///
/// # Errors
/// Fails if the file cannot be read or is not text.
pub fn read_text(path: impl AsRef<Path>) -> io::Result<String> {
    let bytes = std::fs::read(path)?;

    decode_text(&bytes)
        .map(Cow::into_owned)
        .map_err(|error| io::Error::new(io::ErrorKind::InvalidData, format!("the file {error}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decodes_same_text_from_each_encoding() {
        let text = "päss 😀\r\n";
        let utf16 = |bytes: fn(u16) -> [u8; 2]| {
            "\u{feff}".encode_utf16().chain(text.encode_utf16()).flat_map(bytes).collect()
        };
        let files: [Vec<u8>; 4] = [
            text.into(),
            format!("\u{feff}{text}").into_bytes(),
            utf16(u16::to_le_bytes),
            utf16(u16::to_be_bytes),
        ];
        for file in files {
            assert_eq!(decode_text(&file).as_deref(), Ok(text), "{file:x?}");
        }
        assert_eq!(decode_text(b"").as_deref(), Ok(""));
    }

    #[test]
    fn reports_each_kind_of_invalid_encoding() {
        for (bytes, error) in [
            (&b"ab\xff"[..], EncodingError::Utf8),
            (b"\xef\xbb\xbfab\xff", EncodingError::Utf8),
            (b"\xff\xfea", EncodingError::Utf16),
            (b"\xff\xfe\x00\xd8a\0", EncodingError::Utf16),
            (b"k\0e\0y\0", EncodingError::Nul),
            (b"\xff\xfe\0\0k\0\0\0", EncodingError::Nul),
        ] {
            assert_eq!(decode_text(bytes), Err(error), "{bytes:x?}");
        }
    }
}
