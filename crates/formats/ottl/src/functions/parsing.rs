//! The text parsers behind the OTTL functions, for the log operators that read the same formats.

use jiff::tz::TimeZone;
use otlp::{JsonNumbers, Value};

use super::locale::Locale;
pub use super::pattern::Pattern;
use super::time_layout::TimeLayout;
use super::{csv, parse, url};

/// Parses a JSON array or object.
///
/// # Errors
/// Returns an error if the text is not a JSON array or object.
pub fn json(text: &str, numbers: JsonNumbers) -> Result<Value<'_>, String> {
    parse::json(text, numbers, |text| {
        escape_controls(&String::from_utf8_lossy(&model::repair_json(text.as_bytes())))
    })
}

/// Escapes the control characters in JSON strings. Applications that format JSON by hand write raw tabs and
/// newlines, and the OpenTelemetry Collector's parser accepts them.
fn escape_controls(json: &str) -> String {
    let mut out = String::with_capacity(json.len());
    let (mut is_in_string, mut is_escaped) = (false, false);
    for character in json.chars() {
        if is_in_string && !is_escaped && character < ' ' {
            let code = u32::from(character);
            out.push_str("\\u00");
            out.extend([code / 16, code % 16].into_iter().filter_map(|digit| char::from_digit(digit, 16)));
            continue;
        }
        is_in_string ^= character == '"' && !is_escaped;
        is_escaped = character == '\\' && !is_escaped;
        out.push(character);
    }
    out
}

/// Splits a CSV row at a delimiter of one character. `is_lazy` allows quotes anywhere.
///
/// # Errors
/// Returns an error if the row is empty or its quotes are malformed.
pub fn csv_row(row: &str, delimiter: &str, is_lazy: bool) -> Result<Vec<String>, String> {
    csv::fields(row, delimiter, is_lazy).map_err(|error| error.to_string())
}

/// Parses key-value pairs into a map. The delimiters must not be empty.
///
/// # Errors
/// Returns an error if the text is empty, a quote is unterminated, or a pair has no delimiter.
pub fn key_value(text: &str, delimiter: &str, pair_delimiter: &str) -> Result<Value<'static>, String> {
    parse::key_value(text, delimiter, pair_delimiter).map_err(|error| error.to_string())
}

/// Parses a request URI into a map with the keys `scheme`, `user`, `host`, `port`, `path` and `query`.
///
/// # Errors
/// Returns an error if the text is not an absolute URI, an absolute path or a query string.
pub fn uri(text: &str) -> Result<Value<'static>, String> {
    url::request_uri(text).map_err(|error| error.to_string())
}

/// A time format and the zone of times without an offset.
#[derive(Debug)]
pub struct TimeParser {
    layout: TimeLayout,
    zone: Option<TimeZone>,
}

impl TimeParser {
    /// Compiles a format of `%` directives and Go layout elements. `location` is an IANA time zone or empty.
    ///
    /// # Errors
    /// Returns an error if a directive or the location is unknown.
    pub fn new(format: &str, location: &str) -> Result<Self, String> {
        let zone = if location.is_empty() { None } else { Some(time_zone(location)?) };
        Ok(Self { layout: TimeLayout::new(format)?, zone })
    }

    /// Assigns a zone abbreviation, such as `PDT`, to an IANA time zone.
    ///
    /// # Errors
    /// Returns an error if the location is unknown.
    pub fn add_abbreviation(&mut self, abbreviation: &str, location: &str) -> Result<(), String> {
        self.layout.abbreviations.push((abbreviation.to_owned(), time_zone(location)?));
        Ok(())
    }

    /// Parses a time into nanoseconds since the epoch.
    ///
    /// # Errors
    /// Returns an error if the text does not match the format.
    pub fn parse(&self, text: &str) -> Result<i128, String> {
        let parsed = self.layout.read(text, self.zone.as_ref(), Locale::ENGLISH);
        parsed.map(|(time, _)| time.as_nanosecond()).map_err(|error| error.to_string())
    }
}

fn time_zone(location: &str) -> Result<TimeZone, String> {
    if location == "Local" {
        return Ok(TimeZone::system());
    }

    TimeZone::get(location)
        .map_err(|_| format!("unknown location {location:?}; use an IANA time zone such as \"Europe/Paris\""))
}
