//! Parses sample values and timestamps as Prometheus does. Values follow Go's `strconv.ParseFloat` without
//! hexadecimal floats and underscores (`model/textparse`: `parseFloat`). Timestamps are integer milliseconds.

use model::stale::NORMAL_NAN_BITS;

/// The reason why a value is invalid.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum NumberError {
    /// The value is not a number.
    #[error("value is not a number")]
    Syntax,
    /// The value is finite but out of range for an `f64`.
    #[error("value out of range")]
    Range,
    /// Hexadecimal exponent or digit separator.
    #[error("`p`, `P` and `_` are not allowed in a value")]
    Unsupported,
}

/// Exactly representable powers of ten: with a mantissa below 2^53 one multiplication or division rounds
/// correctly (Clinger 1990).
const POWERS: [f64; 23] = [
    1e0, 1e1, 1e2, 1e3, 1e4, 1e5, 1e6, 1e7, 1e8, 1e9, 1e10, 1e11, 1e12, 1e13, 1e14, 1e15, 1e16, 1e17, 1e18,
    1e19, 1e20, 1e21, 1e22,
];
/// The largest mantissa that is exact as an `f64`.
const MAX_EXACT: u64 = 1 << 53;
/// This many decimal digits always fit into 64 bits.
const MAX_DIGITS: usize = 19;

/// Parses a complete value. NaN gets the bit pattern that Prometheus assigns to every scraped NaN.
///
/// # Errors
/// Returns [`NumberError`] for input that Prometheus rejects: words other than `Inf`, `Infinity` and unsigned
/// `NaN` (case-insensitive), hexadecimal numbers, underscores, and numbers outside the range of an `f64`.
pub fn parse_value(token: &[u8]) -> Result<f64, NumberError> {
    match scan_value(token) {
        Some((value, used)) if used == token.len() => Ok(value),
        _ => parse_any(token),
    }
}

/// Parses the value of an `le` or `quantile` label. Unlike a sample value, it may be hexadecimal or contain
/// digit separators, as in Go's `strconv.ParseFloat`.
pub(crate) fn parse_label_float(text: &str) -> Option<f64> {
    match parse_value(text.as_bytes()) {
        Err(NumberError::Unsupported) => go_compat::float::parse(text),
        result => result.ok(),
    }
}

/// Parses the value at the start of `bytes` and returns it with its length. Returns `None` if it is invalid
/// or no delimiter follows it.
#[inline(always)] // saves a tenth of the cost of an unchanged body
pub(crate) fn read_value(bytes: &[u8]) -> Option<(f64, usize)> {
    if let Some((value, used)) = scan_value(bytes)
        && matches!(bytes.get(used), Some(b'\n' | b' '))
    {
        return Some((value, used));
    }
    let end = bytes.iter().position(|byte| matches!(byte, b'\n' | b' '))?;
    Some((parse_any(&bytes[..end]).ok()?, end))
}

/// Normalizes NaN to the bit pattern of scraped NaNs, because other patterns could be mistaken for a
/// staleness marker.
#[inline]
pub(crate) fn normalize_nan(value: f64) -> f64 {
    if value.is_nan() { f64::from_bits(NORMAL_NAN_BITS) } else { value }
}

fn parse_any(token: &[u8]) -> Result<f64, NumberError> {
    let (negative, digits) = match token {
        [b'-', rest @ ..] => (true, rest),
        [b'+', rest @ ..] => (false, rest),
        _ => (false, token),
    };
    let unsupported = |byte: &u8| matches!(byte, b'p' | b'P' | b'_');
    let syntax =
        || if token.iter().any(unsupported) { NumberError::Unsupported } else { NumberError::Syntax };
    if !matches!(digits.first(), Some(b'0'..=b'9' | b'.')) {
        return parse_special(digits, negative, digits.len() < token.len()).ok_or_else(syntax);
    }
    let value: f64 = fast_float2::parse(digits).map_err(|_| syntax())?;
    if value.is_infinite() {
        return Err(NumberError::Range);
    }
    Ok(if negative { -value } else { value })
}

fn parse_special(text: &[u8], negative: bool, signed: bool) -> Option<f64> {
    if text.eq_ignore_ascii_case(b"inf") || text.eq_ignore_ascii_case(b"infinity") {
        return Some(if negative { f64::NEG_INFINITY } else { f64::INFINITY });
    }
    (text.eq_ignore_ascii_case(b"nan") && !signed).then_some(f64::from_bits(NORMAL_NAN_BITS))
}

/// The fast path for a plain decimal at the start of `bytes`. Returns the value and its length, or `None` if
/// there is no decimal or it needs more than one correctly rounded operation. The caller checks what follows
/// the number.
#[inline(always)] // otherwise not inlined into `read_value` when there are several visitors
pub(crate) fn scan_value(bytes: &[u8]) -> Option<(f64, usize)> {
    let negative = bytes.first() == Some(&b'-');
    let start = usize::from(negative);
    let mut mantissa = 0;
    let mut pos = digits(bytes, start, &mut mantissa);
    let mut count = pos - start;
    let mut exponent = 0_i32;
    if bytes.get(pos) == Some(&b'.') {
        let end = digits(bytes, pos + 1, &mut mantissa);
        let decimals = end - pos - 1;
        count += decimals;
        exponent = -(decimals.min(MAX_DIGITS + 1) as i32);
        pos = end;
    }
    if count == 0 || count > MAX_DIGITS {
        return None;
    }
    if matches!(bytes.get(pos), Some(b'e' | b'E')) {
        let (explicit_exponent, end) = scan_exponent(bytes, pos + 1)?;
        exponent += explicit_exponent;
        pos = end;
    }
    if mantissa > MAX_EXACT {
        return None;
    }
    let power = POWERS.get(exponent.unsigned_abs() as usize)?;
    let value = if exponent < 0 { mantissa as f64 / power } else { mantissa as f64 * power };
    Some((if negative { -value } else { value }, pos))
}

/// Accumulates the digits from `pos` into `mantissa` and returns their end. The mantissa may wrap, so callers
/// check the number of digits.
#[inline]
fn digits(bytes: &[u8], mut pos: usize, mantissa: &mut u64) -> usize {
    while let Some(block) = bytes.get(pos..).and_then(|rest| rest.first_chunk::<8>()) {
        let (value, count) = digit_block(u64::from_le_bytes(*block));
        *mantissa = mantissa.wrapping_mul(POWERS_U64[count]).wrapping_add(value);
        pos += count;
        if count < 8 {
            return pos;
        }
    }
    while let Some(digit) = bytes.get(pos).map(|byte| byte.wrapping_sub(b'0')).filter(|digit| *digit < 10) {
        *mantissa = mantissa.wrapping_mul(10).wrapping_add(u64::from(digit));
        pos += 1;
    }
    pos
}

const POWERS_U64: [u64; 9] = [1, 10, 100, 1_000, 10_000, 100_000, 1_000_000, 10_000_000, 100_000_000];

/// Parses the leading digits of eight little-endian bytes, and returns their value and count. It processes
/// the whole word without a branch per digit (Lemire 2018, "Quickly parsing eight digits").
#[inline]
fn digit_block(block: u64) -> (u64, usize) {
    const EACH_BYTE: u64 = 0x0101_0101_0101_0101;
    let values = block ^ (EACH_BYTE * u64::from(b'0'));
    // Sets the high bit of each non-digit byte, which is either above 9 or already had its high bit set.
    let non_digits = (values.wrapping_add(EACH_BYTE * 0x76) | values) & (EACH_BYTE * 0x80);
    let count = (non_digits.trailing_zeros() / 8) as usize;
    if count == 0 {
        return (0, 0);
    }
    // Shift the digits to the high end, so that missing digits become leading zeros.
    let values = values << (8 * (8 - count));
    let pairs = values.wrapping_mul(10).wrapping_add(values >> 8);
    let low = (pairs & 0x0000_00ff_0000_00ff).wrapping_mul(0x000f_4240_0000_0064);
    let high = ((pairs >> 16) & 0x0000_00ff_0000_00ff).wrapping_mul(0x0000_2710_0000_0001);
    (low.wrapping_add(high) >> 32, count)
}

#[inline]
fn scan_exponent(bytes: &[u8], mut pos: usize) -> Option<(i32, usize)> {
    let negative = bytes.get(pos) == Some(&b'-');
    if negative || bytes.get(pos) == Some(&b'+') {
        pos += 1;
    }
    let mut value = 0;
    let end = digits(bytes, pos, &mut value);
    // No float needs more than four exponent digits. Longer exponents take the slow path.
    if end == pos || end - pos > 4 {
        return None;
    }
    let value = value as i32;
    Some((if negative { -value } else { value }, end))
}

/// Parses a millisecond timestamp at the start of `bytes` and returns it with its length. Returns `None` if
/// there are no digits, or so many that they might overflow an `i64`.
#[inline]
pub(crate) fn scan_timestamp(bytes: &[u8]) -> Option<(i64, usize)> {
    let mut value = 0;
    let end = digits(bytes, 0, &mut value);
    // 18 digits always fit into an i64.
    (1..MAX_DIGITS).contains(&end).then_some((value as i64, end))
}

/// Parses a timestamp in seconds that is followed by a space or newline, and returns it in milliseconds with
/// its length. Returns `None` if it is not a plain decimal.
#[inline]
pub(crate) fn scan_seconds(bytes: &[u8]) -> Option<(i64, usize)> {
    let mut mantissa = 0;
    let mut end = digits(bytes, 0, &mut mantissa);
    let whole = end;
    let mut decimals = 0;
    if bytes.get(whole) == Some(&b'.') {
        end = digits(bytes, whole + 1, &mut mantissa);
        decimals = end - whole - 1;
    }
    if whole == 0 || end > MAX_DIGITS || mantissa > MAX_EXACT || !matches!(bytes.get(end), Some(b'\n' | b' '))
    {
        return None;
    }
    // Convert via floating-point seconds as Prometheus does, although rounding can lose a millisecond.
    let seconds = mantissa as f64 / POWERS[decimals];
    Some(((seconds * 1000.0) as i64, end))
}

/// Parses digits as milliseconds. Returns `None` on overflow.
pub(crate) fn parse_timestamp(digits: &[u8]) -> Option<i64> {
    digits
        .iter()
        .try_fold(0_i64, |value, byte| value.checked_mul(10)?.checked_add(i64::from(byte.wrapping_sub(b'0'))))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn parses_values_go_accepts() {
        let cases: [(&str, f64); 26] = [
            ("0", 0.0),
            ("-0", -0.0),
            ("1", 1.0),
            ("+1", 1.0),
            ("-1.5", -1.5),
            ("5.", 5.0),
            (".5", 0.5),
            ("1e3", 1000.0),
            ("1E+03", 1000.0),
            ("4.9351e-05", 4.9351e-05),
            ("7.424100000000001e-05", 7.424100000000001e-05),
            ("1.7976931348623157e+308", f64::MAX),
            ("5e-324", 5e-324),
            ("1e-400", 0.0),
            ("0e999999", 0.0),
            ("123456789012345678901234567890", 123_456_789_012_345_678_901_234_567_890.0),
            ("0.00000000000000000000000000001", 1e-29),
            ("9007199254740993", 9_007_199_254_740_992.0),
            ("Inf", f64::INFINITY),
            ("+Inf", f64::INFINITY),
            ("-inf", f64::NEG_INFINITY),
            ("INFINITY", f64::INFINITY),
            ("+infinity", f64::INFINITY),
            ("1e22", 1e22),
            ("1e23", 1e23),
            ("18446744073709551616", 18_446_744_073_709_551_616.0),
        ];
        for (text, expected) in cases {
            let actual = parse_value(text.as_bytes()).unwrap_or_else(|error| panic!("{text}: {error}"));
            assert_eq!(actual.to_bits(), expected.to_bits(), "{text}");
        }
    }

    #[test]
    fn nan_is_normalized() {
        for text in ["NaN", "nan", "NAN"] {
            assert_eq!(parse_value(text.as_bytes()).unwrap().to_bits(), NORMAL_NAN_BITS, "{text}");
        }
    }

    #[test]
    fn rejects_values_go_rejects() {
        use NumberError::{Range, Syntax, Unsupported};
        let cases = [
            ("", Syntax),
            ("true", Syntax),
            (".", Syntax),
            ("-", Syntax),
            ("+", Syntax),
            ("--1", Syntax),
            ("+-1", Syntax),
            ("1e", Syntax),
            ("1e+", Syntax),
            ("1.2.3", Syntax),
            ("1\r", Syntax),
            ("infi", Syntax),
            ("infinit", Syntax),
            ("-NaN", Syntax),
            ("+nan", Syntax),
            ("nanx", Syntax),
            ("0x10", Syntax),
            ("1,5", Syntax),
            ("1e400", Range),
            ("-1e400", Range),
            ("1.8e308", Range),
            ("0x1p-3", Unsupported),
            ("0x1P-3", Unsupported),
            ("1_2", Unsupported),
        ];
        for (text, expected) in cases {
            assert_eq!(parse_value(text.as_bytes()).map(f64::to_bits), Err(expected), "{text}");
        }
    }

    #[test]
    fn timestamps_are_64_bit_integer_milliseconds() {
        assert_eq!(scan_timestamp(b"1700000000123\n"), Some((1_700_000_000_123, 13)));
        assert_eq!(scan_timestamp(b"-1"), None);
        assert_eq!(scan_timestamp(b"9999999999999999999"), None);
        assert_eq!(parse_timestamp(b"9223372036854775807"), Some(i64::MAX));
        assert_eq!(parse_timestamp(b"9223372036854775808"), None);
    }

    #[test]
    fn scan_seconds_accepts_only_plain_decimals() {
        assert_eq!(scan_seconds(b"1520879607.789\n"), Some((1_520_879_607_789, 14)));
        assert_eq!(scan_seconds(b"17 # {}"), Some((17_000, 2)));
        assert_eq!(scan_seconds(b"5. "), Some((5000, 2)));
        for text in [
            "",
            "\n",
            "-1\n",
            "1",
            "1e3\n",
            "1.5x\n",
            "1\0\n",
            ". ",
            "# {} 1\n",
            "9007199254740993\n",
            "12345678901234567890\n",
        ] {
            assert_eq!(scan_seconds(text.as_bytes()), None, "{text:?}");
        }
    }

    proptest! {
        #[test]
        fn scan_seconds_matches_parse_value(text in "[0-9]{1,10}(\\.[0-9]{0,5})?") {
            let seconds = parse_value(text.as_bytes()).unwrap();
            prop_assert_eq!(scan_seconds(format!("{text}\n").as_bytes()), Some(((seconds * 1000.0) as i64, text.len())));
        }

        #[test]
        fn floats_round_trip_in_every_notation(bits in any::<u64>()) {
            let value = f64::from_bits(bits);
            prop_assume!(value.is_finite());
            for text in [format!("{value}"), format!("{value:e}"), format!("{value:.17e}")] {
                prop_assert_eq!(parse_value(text.as_bytes()).map(f64::to_bits), Ok(bits), "{}", text);
            }
        }

        #[test]
        fn digit_block_matches_scalar_parsing(text in "[0-9]{0,8}[ -:a-z\u{7f}-\u{ff}]{0,8}[0-9]{0,8}") {
            let block = *text.as_bytes().first_chunk::<8>().unwrap_or(&[b'x'; 8]);
            let count = block.iter().take_while(|byte| byte.is_ascii_digit()).count();
            let value = block[..count].iter().fold(0, |value, byte| value * 10 + u64::from(byte - b'0'));
            prop_assert_eq!(digit_block(u64::from_le_bytes(block)), (value, count));
        }

        #[test]
        fn short_decimals_match_std(text in "-?[0-9]{1,12}(\\.[0-9]{0,10})?([eE][+-]?[0-9]{1,3})?") {
            let expected: f64 = text.parse().unwrap();
            let actual = parse_value(text.as_bytes());
            if expected.is_infinite() {
                prop_assert_eq!(actual.map(f64::to_bits), Err(NumberError::Range));
            } else {
                prop_assert_eq!(actual.map(f64::to_bits), Ok(expected.to_bits()));
            }
        }
    }
}
