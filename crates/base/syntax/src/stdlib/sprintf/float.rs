//! Floats in Go's `%e`, `%f`, `%g`, `%x` and `%b`.

/// The exponent from which `%g` without a precision uses scientific notation.
const SHORTEST_LIMIT: usize = 6;

/// Formats a finite float without its sign. Without a precision, it uses as many digits as needed. `sharp`
/// keeps the decimal point and trailing zeros.
pub(super) fn digits(number: f64, verb: char, precision: Option<usize>, sharp: bool) -> String {
    let number = number.abs();
    let text = match verb {
        'e' | 'E' => exponent(number, precision, verb),
        'f' | 'F' => match precision {
            Some(precision) => format!("{number:.precision$}"),
            None => format!("{number}"),
        },
        // Go pads `%#x`, but not `%#X`, to four fractional digits.
        'x' => return format_hex(number, precision, sharp, if sharp { 4 } else { 0 }),
        'X' => return format_hex(number, precision, sharp, 0).to_uppercase(),
        'b' => return format_binary(number),
        _ => format_general(number, precision, if verb == 'G' { 'E' } else { 'e' }),
    };
    if !sharp {
        return text;
    }
    let significant = if matches!(verb, 'e' | 'E' | 'f' | 'F') { 0 } else { precision.unwrap_or(6) };
    with_point(&text, significant)
}

/// Formats as `1.5e+06`. Rust's own exponents have no plus sign or leading zero.
fn exponent(number: f64, precision: Option<usize>, letter: char) -> String {
    let formatted = match precision {
        Some(precision) => format!("{number:.precision$e}"),
        None => format!("{number:e}"),
    };
    let (mantissa, exponent) = formatted.split_once('e').unwrap_or((&formatted, "0"));
    let (sign, exponent) = exponent.strip_prefix('-').map_or(('+', exponent), |exponent| ('-', exponent));
    format!("{mantissa}{letter}{sign}{exponent:0>2}")
}

/// Formats as `%g`, which chooses decimal or scientific notation by magnitude. The precision is the number of
/// significant digits.
fn format_general(number: f64, precision: Option<usize>, letter: char) -> String {
    let significant = precision.map(|precision| precision.max(1));
    let scientific = match significant {
        Some(significant) => format!("{number:.after$e}", after = significant - 1),
        None => format!("{number:e}"),
    };
    let (mantissa, power) = scientific.split_once('e').unwrap_or((&scientific, "0"));
    let power: isize = power.parse().unwrap_or(0);
    let digit_count = mantissa.trim_end_matches('0').bytes().filter(u8::is_ascii_digit).count();
    let before_point = usize::try_from(power + 1).unwrap_or(0);
    let limit = match significant {
        None => SHORTEST_LIMIT,
        Some(significant) if significant > digit_count && digit_count >= before_point => digit_count,
        Some(significant) => significant,
    };
    if power < -4 || power >= isize::try_from(limit).unwrap_or(isize::MAX) {
        return trim_trailing_zeros(
            &exponent(number, significant.map(|significant| significant - 1), letter),
            letter,
        );
    }
    match significant {
        Some(significant) => {
            let after = isize::try_from(significant).unwrap_or(isize::MAX) - 1 - power;
            trim_trailing_zeros(
                &format!("{number:.after$}", after = usize::try_from(after).unwrap_or(0)),
                letter,
            )
        }
        None => format!("{number}"),
    }
}

/// Removes trailing zeros from the fraction.
fn trim_trailing_zeros(text: &str, letter: char) -> String {
    let (mantissa, exponent) = text.find(letter).map_or((text, ""), |index| text.split_at(index));
    if !mantissa.contains('.') {
        return text.to_owned();
    }
    format!("{}{exponent}", mantissa.trim_end_matches('0').trim_end_matches('.'))
}

/// Adds a decimal point if there is none, and pads with zeros to `significant` digits.
fn with_point(text: &str, significant: usize) -> String {
    let (mantissa, exponent) = text.find(['e', 'E']).map_or((text, ""), |index| text.split_at(index));
    let digits = mantissa.bytes().filter(u8::is_ascii_digit);
    // A zero before the point is significant only if it is the only digit.
    let digit_count = if mantissa == "0" { 1 } else { digits.skip_while(|digit| *digit == b'0').count() };
    let point = if mantissa.contains('.') { "" } else { "." };
    let zeros = "0".repeat(significant.saturating_sub(digit_count));
    format!("{mantissa}{point}{zeros}{exponent}")
}

const MANTISSA_BITS: i32 = 52;
const MANTISSA_MASK: u64 = (1 << MANTISSA_BITS) - 1;
const EXPONENT_BIAS: i32 = 1023;

/// Splits a float into its mantissa and exponent, such that it equals `mantissa · 2^power`.
fn decompose(number: f64) -> (u64, i32) {
    let bits = number.to_bits();
    let exponent = i32::try_from(bits >> MANTISSA_BITS & 0x7ff).unwrap_or(0);
    let mantissa = bits & MANTISSA_MASK;
    match exponent {
        0 => (mantissa, 1 - EXPONENT_BIAS - MANTISSA_BITS),
        _ => (mantissa | (1 << MANTISSA_BITS), exponent - EXPONENT_BIAS - MANTISSA_BITS),
    }
}

/// `4503599627370496p-52`
fn format_binary(number: f64) -> String {
    let (mantissa, power) = decompose(number);
    format!("{mantissa}p{power:+}")
}

/// `0x1.8p+01`
fn format_hex(number: f64, precision: Option<usize>, sharp: bool, min_digits: usize) -> String {
    let (mut mantissa, mut power) = decompose(number);
    if mantissa == 0 {
        let zeros = precision
            .or(Some(min_digits))
            .filter(|precision| *precision > 0)
            .map_or(String::new(), |n| format!(".{}", "0".repeat(n)));
        return format!("0x0{zeros}p+00");
    }
    // Shift the leading one to bit 60, so that exactly fifteen hexadecimal digits follow it.
    let shift = mantissa.leading_zeros().saturating_sub(3);
    mantissa <<= shift;
    power += 60 - i32::try_from(shift).unwrap_or(0);
    if let Some(precision) = precision.filter(|precision| *precision < 15) {
        // Round half to even.
        let extra = u32::try_from((15 - precision) * 4).unwrap_or(0);
        let half = 1_u64 << (extra - 1);
        let odd = mantissa >> extra & 1;
        mantissa = (mantissa + half - 1 + odd) >> extra << extra;
        if mantissa >> 61 != 0 {
            mantissa >>= 1;
            power += 1;
        }
    }
    let digits = format!("{:015x}", mantissa & ((1 << 60) - 1));
    let digits = match precision {
        Some(precision) => format!("{digits:0<precision$}").chars().take(precision).collect(),
        None => format!("{:0<min_digits$}", digits.trim_end_matches('0')),
    };
    let point = if digits.is_empty() && !sharp { "" } else { "." };
    let (sign, power) = if power < 0 { ('-', -power) } else { ('+', power) };
    format!("0x1{point}{digits}p{sign}{power:02}")
}
