//! `encoding.*` for base64 and URLs. JSON and YAML are in separate modules.

use base64::Engine as _;
use base64::alphabet;
use base64::engine::{GeneralPurpose, GeneralPurposeConfig};
use go_compat::url::{query_escape, query_unescape};

use super::Arguments;
use super::arguments::bad_argument;
use crate::eval::text;
use crate::value::{CallError, Value};

/// Go's decoder ignores the trailing bits before the padding.
const CONFIG: GeneralPurposeConfig = GeneralPurposeConfig::new().with_decode_allow_trailing_bits(true);
const STANDARD: GeneralPurpose = GeneralPurpose::new(&alphabet::STANDARD, CONFIG);
const URL_SAFE: GeneralPurpose = GeneralPurpose::new(&alphabet::URL_SAFE, CONFIG);

/// `from_base64(text)`: bytes, which become a string when assigned to one.
pub(super) fn from_base64(arguments: Arguments<'_>) -> Result<Value, CallError> {
    decoded(&STANDARD, arguments)
}

/// `from_URLbase64(text)`
pub(super) fn from_url_base64(arguments: Arguments<'_>) -> Result<Value, CallError> {
    decoded(&URL_SAFE, arguments)
}

fn decoded(engine: &GeneralPurpose, arguments: Arguments<'_>) -> Result<Value, CallError> {
    let [encoded] = arguments.strings()?;
    // Line breaks are ignored, as in Go.
    let encoded: String = encoded.chars().filter(|character| !matches!(character, '\r' | '\n')).collect();
    match engine.decode(encoded) {
        Ok(bytes) => Ok(Value::Bytes(bytes.into())),
        Err(error) => Err(bad_argument(0, format!("is not valid base64: {error}"))),
    }
}

/// `to_base64(text)`
pub(super) fn to_base64(arguments: Arguments<'_>) -> Result<Value, CallError> {
    encoded(&STANDARD, arguments)
}

/// `to_URLbase64(text)`
pub(super) fn to_url_base64(arguments: Arguments<'_>) -> Result<Value, CallError> {
    encoded(&URL_SAFE, arguments)
}

fn encoded(engine: &GeneralPurpose, arguments: Arguments<'_>) -> Result<Value, CallError> {
    let [value] = arguments.values()?;
    let encoded = match value {
        Value::Bytes(bytes) => engine.encode(bytes),
        _ => engine.encode(arguments.get::<String>(0)?),
    };
    Ok(Value::String(encoded.into()))
}

/// `url_encode(text)`: form encoding, a space becomes `+`.
pub(super) fn url_encode(arguments: Arguments<'_>) -> Result<Value, CallError> {
    let [plain] = arguments.strings()?;
    Ok(Value::String(query_escape(&plain).into()))
}

/// `url_decode(text)`: form encoding, `+` becomes a space.
pub(super) fn url_decode(arguments: Arguments<'_>) -> Result<Value, CallError> {
    let [encoded] = arguments.strings()?;
    query_unescape(&encoded).map(text).map_err(|error| bad_argument(0, error.to_string()))
}
