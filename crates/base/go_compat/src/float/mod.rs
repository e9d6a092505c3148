//! Formats floats with the fewest digits that round-trip, and parses them, like Go's `strconv`.
//!
//! Two such decimals can be equally close to a float, such as 1.50000762939453125. Go then chooses the even
//! last digit. Only [`general_ties_to_even`] does the same. The other functions round away from zero, because
//! released versions put their results into labels and hashes.

mod parse;
mod verb;

use std::fmt;

pub use self::parse::{has_valid_underscores, parse};
pub use self::verb::Verb;

/// 2^53, the limit up to which an `f64` represents every integer.
const MAX_EXACT_INTEGER: f64 = 9_007_199_254_740_992.0;

/// With 15 digits or fewer, only one decimal is closest to a float.
const MIN_TIE_DIGITS: usize = 16;

/// Displays a float without an exponent, like `strconv.FormatFloat(number, 'f', -1, 64)`.
#[derive(Clone, Copy, Debug)]
pub struct Decimal(pub f64);

impl fmt::Display for Decimal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            f64::INFINITY => f.write_str("+Inf"),
            f64::NEG_INFINITY => f.write_str("-Inf"),
            number => fmt::Display::fmt(&number, f),
        }
    }
}

/// Formats like `%g` and `%v`, which use an exponent below 1e-4 and from 1e6.
#[must_use]
pub fn general(number: f64) -> String {
    let magnitude = number.abs();
    if magnitude == 0.0 || (1e-4..1e6).contains(&magnitude) || !magnitude.is_finite() {
        return Decimal(number).to_string();
    }

    // Most large values are counters, which are faster to format as integers.
    if number.fract() == 0.0 && magnitude < MAX_EXACT_INTEGER {
        return pad_exponent(format!("{:e}", number as i64));
    }
    pad_exponent(format!("{number:e}"))
}

/// Like [`general`], but chooses the even last digit on a tie, as Go does.
#[must_use]
pub fn general_ties_to_even(number: f64) -> String {
    let text = general(number);
    let (mantissa, exponent) = split_exponent(&text);
    let digit_count = significant_digits(mantissa);
    if digit_count < MIN_TIE_DIGITS || !mantissa.ends_with(['1', '3', '5', '7', '9']) {
        return text;
    }

    // 17 digits identify every float, so a tie appears as a 5 in at most the 18th digit, followed by zeros.
    let exact = format!("{number:.30e}");
    let exact = split_exponent(&exact).0.trim_end_matches('0');
    let Some(truncated) = exact.strip_suffix('5').filter(|rest| significant_digits(rest) == digit_count)
    else {
        return text;
    };

    let leading_digits = &mantissa[..mantissa.len() - 1];
    let last_digit = &truncated[truncated.len() - 1..];
    let even = format!("{leading_digits}{last_digit}{exponent}");
    if even.parse() == Ok(number) { even } else { text }
}

/// Splits `1.5e+06` into `1.5` and `e+06`. The second part is empty if there is no exponent.
fn split_exponent(text: &str) -> (&str, &str) {
    text.split_at(text.find('e').unwrap_or(text.len()))
}

fn significant_digits(mantissa: &str) -> usize {
    mantissa.bytes().filter(u8::is_ascii_digit).skip_while(|digit| *digit == b'0').count()
}

/// Rewrites Rust's `1.5e6` as `1.5e+06`. Go's exponents have a sign and at least two digits.
fn pad_exponent(mut text: String) -> String {
    let digits_start = text.trim_end_matches(|digit: char| digit.is_ascii_digit()).len();
    if text.len() - digits_start == 1 {
        text.insert(digits_start, '0');
    }
    if text[..digits_start].ends_with('e') {
        text.insert(digits_start, '+');
    }
    text
}
