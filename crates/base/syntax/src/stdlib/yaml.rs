//! `encoding.from_yaml`.

use super::Arguments;
use super::arguments::bad_argument;
use super::json::{exact_number, value};
use super::timestamp::normalize_scalars;
use crate::value::{CallError, Value};
use crate::yaml::{Untyped, with_options};

/// `from_yaml(text)`: the first document; integers stay integers, unlike those of JSON.
pub(super) fn from_yaml(arguments: Arguments<'_>) -> Result<Value, CallError> {
    let [text] = arguments.strings()?;
    // Like the Go library that Alloy uses, read YAML 1.2 booleans and treat leading zeros as octal.
    let options = serde_saphyr::options! {
        strict_booleans: true,
        legacy_octal_numbers: true,
        non_finite_float_policy: serde_saphyr::NonFiniteFloatPolicy::AsString,
        with_snippet: false,
    };
    let parsed: Option<Untyped> = with_options(&normalize_scalars(&text), options)
        .map_err(|error| bad_argument(0, format!("is not valid YAML: {error}")))?;
    Ok(value(parsed.unwrap_or_default().0, &exact_number))
}
