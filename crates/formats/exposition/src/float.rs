//! The OpenMetrics format for floats in `le` and `quantile` labels. Prometheus 3 normalizes these label
//! values, so that a bucket's identity does not depend on the exporter's formatting (`model/labels`:
//! `FormatOpenMetricsFloat`).

use std::fmt::Write as _;

/// Beyond these decimal exponents Go's shortest `%g` switches to scientific notation.
const PLAIN_EXPONENTS: std::ops::Range<i32> = -4..6;

/// The shortest mantissa that can be a rounding tie: 16 digits and a decimal point. With 15 digits or fewer,
/// only one decimal is closest to a float.
const MIN_TIE_LEN: usize = 17;

/// 2^53, the limit up to which an `f64` represents every integer.
const MAX_EXACT_INTEGER: f64 = 9_007_199_254_740_992.0;

/// Formats a float for an OpenMetrics label value: the shortest digits that round-trip, always with a decimal
/// point or an exponent.
#[must_use]
pub fn open_metrics_float(value: f64) -> String {
    if value.is_nan() {
        return "NaN".to_owned();
    }
    if value.is_infinite() {
        return if value > 0.0 { "+Inf" } else { "-Inf" }.to_owned();
    }
    if value == 0.0 {
        return "0.0".to_owned();
    }
    // Most values are counts.
    if value.fract() == 0.0 && value.abs() < 1e6 {
        return format!("{}.0", value as i64);
    }
    let (mantissa, exponent) = shortest_digits(value);
    if PLAIN_EXPONENTS.contains(&exponent) {
        return format_plain(&mantissa, exponent);
    }
    let sign = if exponent < 0 { '-' } else { '+' };
    let mut text = mantissa;
    let _ = write!(text, "e{sign}{:02}", exponent.unsigned_abs());
    text
}

/// Returns the shortest mantissa that round-trips, with a decimal point after its first digit, and the
/// decimal exponent. On a tie, Go chooses the even digit, while the standard library rounds up.
fn shortest_digits(value: f64) -> (String, i32) {
    // The fast path for counters. Floats in this range are at most 1 apart, so every digit is needed.
    if value.fract() == 0.0 && value.abs() < MAX_EXACT_INTEGER {
        let mut digits = (value as i64).to_string();
        let first = 1 + usize::from(value < 0.0);
        let exponent = digits.len() - first;
        digits.truncate(digits.trim_end_matches('0').len());
        if digits.len() > first {
            digits.insert(first, '.');
        }
        return (digits, exponent as i32);
    }
    let scientific = format!("{value:e}");
    let (mantissa, exponent) = scientific.split_once('e').unwrap_or((&scientific, "0"));
    if mantissa.len() < MIN_TIE_LEN {
        return (mantissa.to_owned(), exponent.parse().unwrap_or(0));
    }
    // 17 digits identify every float, so a tie appears as a 5 in at most the 18th digit, followed by zeros.
    let exact = format!("{value:.30e}");
    let exact = exact.split('e').next().unwrap_or_default().trim_end_matches('0');
    let even = exact
        .strip_suffix('5')
        .filter(|even| even.len() == mantissa.len() && even.ends_with(['0', '2', '4', '6', '8']));
    let mantissa = even.filter(|even| format!("{even}e{exponent}").parse() == Ok(value)).unwrap_or(mantissa);
    (mantissa.to_owned(), exponent.parse().unwrap_or(0))
}

/// Formats the number without an exponent and with at least one decimal place.
fn format_plain(mantissa: &str, exponent: i32) -> String {
    let (sign, mantissa) = mantissa.strip_prefix('-').map_or(("", mantissa), |rest| ("-", rest));
    let mut digits = mantissa.replace('.', "");
    if exponent < 0 {
        return format!("{sign}0.{}{digits}", "0".repeat(exponent.unsigned_abs() as usize - 1));
    }
    let point = exponent as usize + 1;
    while digits.len() <= point {
        digits.push('0');
    }
    digits.insert(point, '.');
    format!("{sign}{digits}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn floats_are_formatted_like_go() {
        let cases = [
            (1.0, "1.0"),
            (0.0, "0.0"),
            (-0.0, "0.0"),
            (-1.0, "-1.0"),
            (10.0, "10.0"),
            (0.25, "0.25"),
            (0.001, "0.001"),
            (0.0001, "0.0001"),
            (0.00001, "1e-05"),
            (100_000.0, "100000.0"),
            (1_000_000.0, "1e+06"),
            (1_234_567.0, "1.234567e+06"),
            (-1_234_567_890.0, "-1.23456789e+09"),
            (-2_000_000.0, "-2e+06"),
            (9_007_199_254_740_991.0, "9.007199254740991e+15"),
            (123_456.7, "123456.7"),
            (1e21, "1e+21"),
            (1e-100, "1e-100"),
            (2.5e300, "2.5e+300"),
            (-0.05, "-0.05"),
            (123_450.0, "123450.0"),
            // Ties: two shortest representations are equally close to the exact value, 1.50000762939453125.
            (1.5 + 2_f64.powi(-17), "1.5000076293945312"),
            (-1.5 - 2_f64.powi(-17), "-1.5000076293945312"),
            (f64::INFINITY, "+Inf"),
            (f64::NEG_INFINITY, "-Inf"),
            (f64::NAN, "NaN"),
        ];
        for (value, text) in cases {
            assert_eq!(open_metrics_float(value), text);
        }
    }
}
