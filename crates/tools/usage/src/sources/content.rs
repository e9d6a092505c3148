//! Decodes the content of an embedded file.

use std::borrow::Cow;
use std::sync::LazyLock;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use regex::Regex;
use serde_json::Value;

use crate::variables::pattern;

/// The field that has a whole file in cloud-init, and prose in a text panel.
pub(super) const CONTENT: &str = "content";

const GZIP_MAGIC: [u8; 2] = [0x1f, 0x8b];
/// The start of a value that SOPS has encrypted.
const SOPS_PREFIX: &str = "ENC[";
/// The ends of the values of `encoding` with which cloud-init decodes Base64, such as `gz+b64`.
const BASE64_ENCODINGS: [&str; 2] = ["b64", "base64"];

/// A text that has only the characters of Base64, and is longer than a word such as `PLACEHOLDER`.
static ENCODED_FILE: LazyLock<Regex> = LazyLock::new(|| pattern(r"^[A-Za-z0-9+/=\s]{32,}$"));

/// What a field contains.
pub(super) enum Content<'a> {
    Text(Cow<'a, str>),
    Compressed,
    /// Encrypted or binary data.
    Opaque,
    /// Base64 that cannot be decoded, for example because it is truncated.
    InvalidBase64,
}

impl<'a> Content<'a> {
    /// Returns the content of a field of an object, whose value is `text`.
    pub(super) fn of_field(object: &Value, key: &str, text: &'a str) -> Self {
        if !is_base64_field(object, key) {
            return Self::of_text(text);
        }

        match Self::of_base64(text) {
            // A template has a placeholder, such as `${file}`, instead of the encoded file.
            Self::Opaque | Self::InvalidBase64 if !ENCODED_FILE.is_match(text) => Self::of_text(text),
            content => content,
        }
    }

    fn of_text(text: &'a str) -> Self {
        if text.starts_with(SOPS_PREFIX) {
            Self::Opaque
        } else {
            Self::Text(Cow::Borrowed(without_bom(text)))
        }
    }

    /// Decodes Base64, which may have line breaks.
    pub(super) fn of_base64(encoded: &str) -> Self {
        let unwrapped: String = encoded.split_whitespace().collect();
        let Ok(bytes) = STANDARD.decode(unwrapped) else { return Self::InvalidBase64 };
        if bytes.starts_with(&GZIP_MAGIC) {
            return Self::Compressed;
        }

        match syntax::decode_text(&bytes) {
            Ok(text) => Self::Text(Cow::Owned(text.into_owned())),
            Err(_) => Self::Opaque,
        }
    }
}

/// Removes the byte-order mark that a file keeps when it is embedded as a string.
pub(super) fn without_bom(text: &str) -> &str {
    text.trim_start_matches('\u{feff}')
}

/// Whether cloud-init decodes a field of an object as Base64.
pub(super) fn is_base64_field(object: &Value, key: &str) -> bool {
    let Some(encoding) = object["encoding"].as_str().filter(|_| key == CONTENT) else { return false };
    let encoding = encoding.to_ascii_lowercase();

    BASE64_ENCODINGS.iter().any(|end| encoding.ends_with(end))
}
