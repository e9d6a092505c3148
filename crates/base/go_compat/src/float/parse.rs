//! Parses floats like `strconv.ParseFloat`.

/// The number of significant bits of an `f64`.
const PRECISION: i64 = 53;
/// The exponent of the smallest subnormal `f64`.
const MIN_EXPONENT: i64 = -1074;

/// Parses a float in Go's syntax, which adds `1_000` and `0x1.8p4` to Rust's, and has no signed `NaN`.
/// Returns `None` if the text is invalid or the number overflows.
#[must_use]
pub fn parse(text: &str) -> Option<f64> {
    let unsigned = text.strip_prefix(['+', '-']).unwrap_or(text);
    if unsigned.contains('_') {
        return if has_valid_underscores(unsigned) { parse(&text.replace('_', "")) } else { None };
    }

    let number = match unsigned.as_bytes() {
        [b'0', b'x' | b'X', ..] if text.starts_with('-') => -parse_hexadecimal(&unsigned[2..])?,
        [b'0', b'x' | b'X', ..] => parse_hexadecimal(&unsigned[2..])?,
        _ => text.parse().ok()?,
    };

    let is_valid = number.is_finite() || unsigned.starts_with(['i', 'I']) || text.starts_with(['n', 'N']);
    is_valid.then_some(number)
}

/// Returns whether every underscore of an unsigned number is between two digits, or follows a base prefix.
#[must_use]
pub fn has_valid_underscores(text: &str) -> bool {
    let is_hexadecimal = matches!(text.as_bytes(), [b'0', b'x' | b'X', ..]);
    let has_prefix = is_hexadecimal || matches!(text.as_bytes(), [b'0', b'b' | b'B' | b'o' | b'O', ..]);
    let radix = if is_hexadecimal { 16 } else { 10 };

    text.match_indices('_').all(|(index, _)| {
        let follows_digit = text[..index].ends_with(|digit: char| digit.is_digit(radix));
        let precedes_digit = text[index + 1..].starts_with(|digit: char| digit.is_digit(radix));
        (follows_digit || has_prefix && index == 2) && precedes_digit
    })
}

/// Parses the part of `0x1.8p4` after the prefix. An overflow yields infinity.
fn parse_hexadecimal(text: &str) -> Option<f64> {
    let (digits, exponent) = text.split_once(['p', 'P'])?;
    let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
    if whole.is_empty() && fraction.is_empty() {
        return None;
    }

    let mut exponent = parse_exponent(exponent)? - 4 * fraction.len() as i64;
    let mut mantissa = 0_u64;
    for digit in whole.chars().chain(fraction.chars()) {
        let digit = u64::from(digit.to_digit(16)?);
        if mantissa >> 60 == 0 {
            mantissa = mantissa << 4 | digit;
        } else {
            // Further digits only decide whether the number is above a rounding tie.
            mantissa |= u64::from(digit != 0);
            exponent += 4;
        }
    }

    Some(round(mantissa, exponent))
}

/// Parses a decimal exponent. Its magnitude saturates far beyond the range of an `f64`.
fn parse_exponent(text: &str) -> Option<i64> {
    let digits = text.strip_prefix(['+', '-']).unwrap_or(text);
    if digits.is_empty() || !digits.bytes().all(|digit| digit.is_ascii_digit()) {
        return None;
    }

    let magnitude = i64::from(digits.parse().unwrap_or(u32::MAX));
    Some(if text.starts_with('-') { -magnitude } else { magnitude })
}

/// Returns the float that is nearest to `mantissa · 2^exponent`, and the even one on a tie.
fn round(mantissa: u64, exponent: i64) -> f64 {
    let length = i64::from(u64::BITS - mantissa.leading_zeros());
    let excess_bits = (length - PRECISION).max(MIN_EXPONENT - exponent).max(0);
    if mantissa == 0 || excess_bits > length {
        return 0.0;
    }

    let mut mantissa = u128::from(mantissa);
    if excess_bits > 0 {
        let half = 1_u128 << (excess_bits - 1);
        let odd = mantissa >> excess_bits & 1;
        mantissa = (mantissa + half - 1 + odd) >> excess_bits;
    }

    // With two factors, neither is subnormal or infinite, so both multiplications are exact.
    let exponent = (exponent + excess_bits).min(f64::MAX_EXP.into()) as i32;
    mantissa as f64 * 2_f64.powi(exponent / 2) * 2_f64.powi(exponent - exponent / 2)
}
