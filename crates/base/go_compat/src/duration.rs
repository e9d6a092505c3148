//! Go's `time.Duration` as text: `1h30m`, `1.5s`, `500ms`. Prometheus' `model.Duration` is a different
//! format, with days and without fractions; `model::duration` implements it.

use std::time::Duration;

use jiff::SignedDuration;

const SECOND: u128 = 1_000_000_000;
const MINUTE: u128 = 60 * SECOND;

/// Go's durations are nanoseconds in an `i64`: about 292 years. This is the magnitude of the smallest one.
const MAX_NANOS: u128 = 1 << 63;

/// The reason why a duration is invalid, with Go's message. Each variant contains the input.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ParseError {
    /// A number is missing, or the duration is out of range.
    #[error("time: invalid duration {0:?}")]
    Invalid(String),
    /// A number has no unit.
    #[error("time: missing unit in duration {0:?}")]
    MissingUnit(String),
    /// A unit is not one of `ns`, `us`, `µs`, `ms`, `s`, `m` and `h`.
    #[error("time: unknown unit {unit:?} in duration {input:?}")]
    UnknownUnit {
        /// The unit.
        unit: String,
        /// The whole duration.
        input: String,
    },
}

/// Parses like `time.ParseDuration`, and returns nanoseconds. A fraction that is finer than a nanosecond is
/// truncated exactly, whereas Go's floating-point arithmetic can be off by one nanosecond.
///
/// # Errors
/// Fails unless the text is `0` or a sequence of numbers with units, with an optional sign.
pub fn parse(text: &str) -> Result<i64, ParseError> {
    let mut rest = text.strip_prefix(['+', '-']).unwrap_or(text);
    if rest == "0" {
        return Ok(0);
    }

    let mut total = 0;
    loop {
        let (nanos, remaining) = parse_part(rest, text)?;
        total += nanos;
        rest = remaining;
        if rest.is_empty() || total > MAX_NANOS {
            break;
        }
    }

    let nanos = if text.starts_with('-') { -(total as i128) } else { total as i128 };
    i64::try_from(nanos).map_err(|_| ParseError::Invalid(text.to_owned()))
}

/// Parses one number with its unit, and returns its nanoseconds and the remaining input.
fn parse_part<'a>(part: &'a str, input: &str) -> Result<(u128, &'a str), ParseError> {
    let (integer, rest) = split_digits(part);
    let (fraction, rest) = rest.strip_prefix('.').map_or(("", rest), split_digits);
    if integer.is_empty() && fraction.is_empty() {
        return Err(ParseError::Invalid(input.to_owned()));
    }

    let unit_length = rest.find(|next: char| next == '.' || next.is_ascii_digit()).unwrap_or(rest.len());
    let (unit, rest) = rest.split_at(unit_length);
    let unit_nanos = match unit {
        "ns" => 1,
        "us" | "\u{b5}s" | "\u{3bc}s" => 1_000,
        "ms" => 1_000_000,
        "s" => SECOND,
        "m" => MINUTE,
        "h" => 60 * MINUTE,
        "" => return Err(ParseError::MissingUnit(input.to_owned())),
        _ => return Err(ParseError::UnknownUnit { unit: unit.to_owned(), input: input.to_owned() }),
    };

    // A number that saturates is out of range in every unit.
    let whole_units = if integer.is_empty() { 0 } else { integer.parse().unwrap_or(u64::MAX) };
    Ok((u128::from(whole_units) * unit_nanos + fraction_nanos(fraction, unit_nanos), rest))
}

/// `0.fraction` of a unit, truncated to nanoseconds. Digits beyond the 18th are ignored.
fn fraction_nanos(fraction: &str, unit_nanos: u128) -> u128 {
    let digits = fraction.get(..18).unwrap_or(fraction);
    let scale = 10_u128.pow(digits.len() as u32);
    digits.parse::<u128>().map_or(0, |value| value * unit_nanos / scale)
}

fn split_digits(text: &str) -> (&str, &str) {
    text.split_at(text.bytes().take_while(u8::is_ascii_digit).count())
}

/// Formats like `Duration.String`: `1m30s`, `1h0m0s`, `1.5s`, `500ms`, `0s`.
#[must_use]
pub fn format(duration: Duration) -> String {
    let nanos = duration.as_nanos();
    let minutes = nanos / MINUTE;

    let below_minute = match nanos {
        1..1_000 => format!("{nanos}ns"),
        1_000..1_000_000 => format_decimal(nanos, 1_000) + "\u{b5}s",
        1_000_000..SECOND => format_decimal(nanos, 1_000_000) + "ms",
        _ => format_decimal(nanos % MINUTE, SECOND) + "s",
    };

    match minutes {
        0 => below_minute,
        1..60 => format!("{minutes}m{below_minute}"),
        _ => format!("{}h{}m{below_minute}", minutes / 60, minutes % 60),
    }
}

/// Like [`format()`], for a duration that may be negative.
#[must_use]
pub fn format_signed(duration: SignedDuration) -> String {
    let sign = if duration.is_negative() { "-" } else { "" };
    format!("{sign}{}", format(duration.unsigned_abs()))
}

/// `nanos / unit` with as many decimals as needed; `unit` is a power of ten.
fn format_decimal(nanos: u128, unit: u128) -> String {
    let width = unit.ilog10() as usize;
    let text = format!("{}.{:0width$}", nanos / unit, nanos % unit);
    text.trim_end_matches('0').trim_end_matches('.').to_owned()
}
