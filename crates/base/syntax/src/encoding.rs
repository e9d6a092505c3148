//! Decodes text files regardless of the editor that saved them. Windows tools often add a byte-order mark to
//! UTF-8, or write UTF-16.

use std::borrow::Cow;

/// The byte-order marks of encodings other than UTF-8. UTF-32 comes first, because its mark starts with that
/// of UTF-16.
const BYTE_ORDER_MARKS: [(&[u8], Encoding); 4] = [
    (&[0xff, 0xfe, 0x00, 0x00], Encoding::Utf32),
    (&[0x00, 0x00, 0xfe, 0xff], Encoding::Utf32),
    (&[0xff, 0xfe], Encoding::Utf16(u16::from_le_bytes)),
    (&[0xfe, 0xff], Encoding::Utf16(u16::from_be_bytes)),
];

#[derive(Clone, Copy)]
enum Encoding {
    Utf16(fn([u8; 2]) -> u16),
    Utf32,
}

/// The error for bytes that are not valid text. It never includes the content.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EncodingError {
    /// Invalid UTF-8, with the offset of the first invalid byte.
    #[error("is neither UTF-8 nor UTF-16 text: save it as UTF-8")]
    Utf8(usize),
    /// The data appears to be UTF-16 but is invalid.
    #[error("has a UTF-16 byte order mark but is not valid UTF-16: save it as UTF-8")]
    Utf16,
    /// UTF-32, which is unsupported. No tool writes it by default.
    #[error("is encoded in UTF-32: save it as UTF-8")]
    Utf32,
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
    let text = decode_keeping_bom(bytes)?;
    Ok(match text {
        Cow::Borrowed(text) => Cow::Borrowed(text.strip_prefix('\u{feff}').unwrap_or(text)),
        owned => owned,
    })
}

/// Like [`decode_text`], but keeps a UTF-8 byte-order mark.
pub(crate) fn decode_keeping_bom(bytes: &[u8]) -> Result<Cow<'_, str>, EncodingError> {
    if let Some(decode_unit) = detect_utf16_without_bom(bytes) {
        return utf16(bytes, decode_unit);
    }
    match BYTE_ORDER_MARKS.iter().find(|(mark, _)| bytes.starts_with(mark)) {
        None => std::str::from_utf8(bytes)
            .map(Cow::Borrowed)
            .map_err(|error| EncodingError::Utf8(error.valid_up_to())),
        Some((_, Encoding::Utf32)) => Err(EncodingError::Utf32),
        Some((mark, Encoding::Utf16(decode_unit))) => utf16(&bytes[mark.len()..], *decode_unit),
    }
}

/// Converts two bytes to a UTF-16 code unit.
type CodeUnitDecoder = fn([u8; 2]) -> u16;

/// Detects UTF-16 without a byte-order mark, as `iconv` writes it, from the NUL bytes in its first two
/// characters. UTF-8 text contains no NULs.
const fn detect_utf16_without_bom(bytes: &[u8]) -> Option<CodeUnitDecoder> {
    match bytes {
        [1..=255, 0, 1..=255, 0, ..] => Some(u16::from_le_bytes),
        [0, 1..=255, 0, 1..=255, ..] => Some(u16::from_be_bytes),
        _ => None,
    }
}

fn utf16(bytes: &[u8], decode_unit: CodeUnitDecoder) -> Result<Cow<'_, str>, EncodingError> {
    let (pairs, rest) = bytes.as_chunks::<2>();
    let units: Vec<u16> = pairs.iter().map(|pair| decode_unit(*pair)).collect();
    let text = String::from_utf16(&units).ok().filter(|_| rest.is_empty());
    text.map(Cow::Owned).ok_or(EncodingError::Utf16)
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
        assert_eq!(decode_text(b"k\0e\0y\0").as_deref(), Ok("key"), "without a byte order mark");
        assert_eq!(decode_text(b"\0k\0e\0y").as_deref(), Ok("key"));
    }

    #[test]
    fn reports_each_kind_of_invalid_encoding() {
        for (bytes, error) in [
            (&b"ab\xff"[..], EncodingError::Utf8(2)),
            (b"\xff\xfea", EncodingError::Utf16),
            (b"\xff\xfe\x00\xd8a\0", EncodingError::Utf16),
            (b"\xff\xfe\0\0a\0\0\0", EncodingError::Utf32),
            (b"\0\0\xfe\xff\0\0\0a", EncodingError::Utf32),
        ] {
            assert_eq!(decode_text(bytes), Err(error), "{bytes:x?}");
        }
    }
}
