//! Formats floats and JSON as Go's `fmt` and `encoding/json` packages do.

use serde_json::Value as Json;

/// Formats a float like `%v`, which uses an exponent below 1e-4 and from 1e6.
pub(super) fn float(number: f64) -> String {
    if number.is_infinite() {
        return if number > 0.0 { "+Inf" } else { "-Inf" }.to_owned();
    }
    let scientific = format!("{number:e}");
    let (digits, exponent) = scientific.split_once('e').unwrap_or_default();
    let exponent: i32 = exponent.parse().unwrap_or_default();
    if (-4..6).contains(&exponent) { number.to_string() } else { format!("{digits}e{exponent:+03}") }
}

/// Converts a float to JSON. Integral floats get no fraction; NaN and the infinities become null.
pub(super) fn json_number(number: f64) -> Json {
    number.to_string().parse::<i64>().map_or_else(|_| Json::from(number), Json::from)
}

/// Escapes the characters in encoded JSON that `json.Marshal` considers unsafe in HTML.
pub(super) fn escape_html(json: &str) -> String {
    escape_separators(json).replace('<', "\\u003c").replace('>', "\\u003e").replace('&', "\\u0026")
}

/// Escapes the Unicode line and paragraph separators in encoded JSON.
pub(super) fn escape_separators(json: &str) -> String {
    json.replace('\u{2028}', "\\u2028").replace('\u{2029}', "\\u2029")
}
