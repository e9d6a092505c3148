//! Parses numbers as Go's `strconv.ParseFloat` does, which the reference exporters use.

/// Parses a decimal number, or a hexadecimal one such as `0x1.8p4`.
pub fn parse(text: &str) -> Option<f64> {
    text.parse().ok().or_else(|| parse_hexadecimal(text))
}

fn parse_hexadecimal(text: &str) -> Option<f64> {
    let unsigned = text.strip_prefix(['+', '-']).unwrap_or(text);
    let (mantissa, exponent) =
        unsigned.strip_prefix('0')?.strip_prefix(['x', 'X'])?.split_once(['p', 'P'])?;
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    if whole.is_empty() && fraction.is_empty() {
        return None;
    }
    let mut value = 0.0_f64;
    for digit in whole.chars().chain(fraction.chars()) {
        value = value * 16.0 + f64::from(digit.to_digit(16)?);
    }
    let fraction_bits = i32::try_from(fraction.len()).ok()?.checked_mul(4)?;
    value *= 2.0_f64.powi(exponent.parse::<i32>().ok()?.checked_sub(fraction_bits)?);
    value.is_finite().then_some(if text.starts_with('-') { -value } else { value })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hexadecimal_numbers_need_digits_and_an_exponent() {
        assert_eq!(
            ["1.5", "-0x1.8p4", "0X.8P-1", "0x10", "0xp1", "0x1p9999"].map(parse),
            [Some(1.5), Some(-24.0), Some(0.25), None, None, None]
        );
    }
}
