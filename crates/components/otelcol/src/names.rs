//! Translates OpenTelemetry names to Prometheus and Loki names, following
//! `pkg/translator/prometheus/normalize_{name,label}.go` in the OpenTelemetry Collector.

use std::sync::LazyLock;

use otlp::MetricKind;
use regex::Regex;

/// Unit symbols and their full names.
#[rustfmt::skip]
const UNITS: &[(&str, &str)] = &[
    ("d", "days"), ("h", "hours"), ("min", "minutes"), ("s", "seconds"), ("ms", "milliseconds"), ("us", "microseconds"),
    ("ns", "nanoseconds"), ("By", "bytes"), ("KiBy", "kibibytes"), ("MiBy", "mebibytes"), ("GiBy", "gibibytes"),
    ("TiBy", "tibibytes"), ("KBy", "kilobytes"), ("MBy", "megabytes"), ("GBy", "gigabytes"), ("TBy", "terabytes"),
    ("m", "meters"), ("V", "volts"), ("A", "amperes"), ("J", "joules"), ("W", "watts"), ("g", "grams"), ("Cel", "celsius"),
    ("Hz", "hertz"), ("1", ""), ("%", "percent"),
];
/// Symbols and full names of the units that follow a slash.
const PER_UNITS: &[(&str, &str)] = &[
    ("s", "second"),
    ("m", "minute"),
    ("h", "hour"),
    ("d", "day"),
    ("w", "week"),
    ("mo", "month"),
    ("y", "year"),
];

/// Returns whether a character is a letter or a decimal digit. `char::is_alphanumeric` also accepts others,
/// such as `²`.
fn is_letter_or_digit(letter: char) -> bool {
    static PATTERN: LazyLock<Option<Regex>> = LazyLock::new(|| Regex::new(r"[\p{L}\p{Nd}]").ok());
    if letter.is_ascii() {
        return letter.is_ascii_alphanumeric();
    }
    PATTERN.as_ref().is_some_and(|pattern| pattern.is_match(letter.encode_utf8(&mut [0; 4])))
}

/// Converts an attribute key to a label name.
pub(crate) fn label(name: &str) -> String {
    let sanitized: String =
        name.chars().map(|letter| if is_letter_or_digit(letter) { letter } else { '_' }).collect();
    match sanitized.as_bytes() {
        [b'0'..=b'9', ..] => format!("key_{sanitized}"),
        [b'_', b'_', ..] => sanitized,
        [b'_', ..] => format!("key{sanitized}"),
        _ => sanitized,
    }
}

/// Converts a metric name. If `suffixes` is set, the unit and, for counters, `total` are appended.
pub(crate) fn metric(
    name: &str,
    unit: &str,
    shape: MetricKind,
    is_monotonic: bool,
    suffixes: bool,
) -> String {
    let is_allowed =
        |letter: char| is_letter_or_digit(letter) || !suffixes && (letter == '_' || letter == ':');
    let mut words: Vec<&str> =
        name.split(|letter| !is_allowed(letter)).filter(|word| !word.is_empty()).collect();
    let (main_unit, per_unit);
    if suffixes {
        let (numerator, denominator) = unit.split_once('/').unwrap_or((unit, ""));
        main_unit = full_unit_name(numerator, UNITS);
        per_unit = full_unit_name(denominator, PER_UNITS);
        if !main_unit.is_empty() && !words.contains(&&*main_unit) {
            words.push(&main_unit);
        }
        if !per_unit.is_empty() && !words.contains(&&*per_unit) {
            words.extend(["per", &*per_unit]);
        }
        let type_suffix = match shape {
            MetricKind::Sum if is_monotonic => Some("total"),
            // Only gauges get `ratio`, because many clients use the unit "1" for plain counts.
            MetricKind::Gauge if unit == "1" => Some("ratio"),
            _ => None,
        };
        if let Some(type_suffix) = type_suffix {
            words.retain(|word| *word != type_suffix);
            words.push(type_suffix);
        }
    }
    let name = words.join("_");
    if name.starts_with(|letter: char| letter.is_ascii_digit()) { format!("_{name}") } else { name }
}

/// Converts a unit name from Prometheus metadata to its symbol.
pub(crate) fn unit(word: &str) -> String {
    let symbol = |word: &str, units: &[(&str, &str)]| {
        let known = units.iter().find(|(_, long)| *long == word && !word.is_empty());
        known.map_or_else(|| word.to_owned(), |(short, _)| (*short).to_owned())
    };
    let (numerator, denominator) = word.split_once("_per_").unwrap_or((word, ""));
    let numerator = if numerator == "ratio" { "1".to_owned() } else { symbol(numerator, UNITS) };
    if denominator.is_empty() { numerator } else { format!("{numerator}/{}", symbol(denominator, PER_UNITS)) }
}

/// Returns the full name of a unit, or an empty string for an annotation in braces.
fn full_unit_name(unit: &str, units: &[(&str, &str)]) -> String {
    let unit = unit.trim();
    if unit.contains(['{', '}']) {
        return String::new();
    }
    let words = units.iter().find(|(short, _)| *short == unit).map_or(unit, |(_, long)| long);
    words
        .split(|letter: char| !is_letter_or_digit(letter))
        .filter(|word| !word.is_empty())
        .collect::<Vec<_>>()
        .join("_")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn label_names_are_sanitized() {
        for (name, expected) in
            [("http.method", "http_method"), ("1st", "key_1st"), ("_a", "key_a"), ("__a", "__a"), ("", "")]
        {
            assert_eq!(label(name), expected);
        }
    }

    #[test]
    fn metric_names_get_unit_and_type_suffixes() {
        for (name, unit, shape, is_monotonic, expected) in [
            ("http.server.duration", "ms", MetricKind::Histogram, false, "http_server_duration_milliseconds"),
            ("requests", "{request}", MetricKind::Sum, true, "requests_total"),
            ("requests_total", "1", MetricKind::Sum, true, "requests_total"),
            ("network.io", "By/s", MetricKind::Gauge, false, "network_io_bytes_per_second"),
            ("cpu.utilization", "1", MetricKind::Gauge, false, "cpu_utilization_ratio"),
            ("file.size.bytes", "By", MetricKind::Gauge, false, "file_size_bytes"),
            ("2xx", "", MetricKind::Sum, true, "_2xx_total"),
            ("a:b", "", MetricKind::Gauge, false, "a_b"),
        ] {
            assert_eq!(metric(name, unit, shape, is_monotonic, true), expected);
        }
        assert_eq!(metric("a:b.c", "ms", MetricKind::Sum, true, false), "a:b_c");
    }
}
