//! Formats floats like `%e`, `%f`, `%g`, `%x` and `%b` of Go's `fmt`.

use super::{general, pad_exponent, significant_digits, split_exponent};

/// A verb with the flags that affect its digits.
#[derive(Clone, Copy, Debug)]
pub struct Verb {
    /// The letter of the verb. Any letter without a format of its own means `g`.
    pub letter: char,
    /// The precision. Without one, the result has as many digits as it needs to round-trip.
    pub precision: Option<usize>,
    /// The `#` flag, which keeps the decimal point and trailing zeros.
    pub is_sharp: bool,
}

impl Verb {
    /// Formats a finite float without its sign. Unlike in Go, `%#.0x` of zero has no point.
    #[must_use]
    pub fn format_magnitude(self, number: f64) -> String {
        let number = number.abs();
        let mut text = match (self.letter, self.precision) {
            // Go pads `%#x`, but not `%#X`, to four fractional digits.
            ('x', _) => return format_hex(number, self, if self.is_sharp { 4 } else { 0 }),
            ('X', _) => return format_hex(number, self, 0).to_uppercase(),
            ('b', _) => return format_binary(number),
            ('e' | 'E', Some(precision)) => pad_exponent(format!("{number:.precision$e}")),
            ('e' | 'E', None) => pad_exponent(format!("{number:e}")),
            ('f' | 'F', Some(precision)) => format!("{number:.precision$}"),
            ('f' | 'F', None) => number.to_string(),
            (_, Some(precision)) => format_general(number, precision.max(1)),
            (_, None) => general(number),
        };

        if self.is_sharp {
            let is_general = !matches!(self.letter, 'e' | 'E' | 'f' | 'F');
            text = with_point(&text, if is_general { self.precision.unwrap_or(6) } else { 0 });
        }
        if self.letter.is_ascii_uppercase() {
            text.make_ascii_uppercase();
        }
        text
    }
}

/// Formats as `%g` with this many significant digits, in decimal or scientific notation by magnitude.
fn format_general(number: f64, significant: usize) -> String {
    let scientific = format!("{number:.places$e}", places = significant - 1);
    let power: isize = split_exponent(&scientific).1.trim_start_matches('e').parse().unwrap_or(0);

    let text = match (significant - 1).checked_add_signed(-power) {
        Some(places) if power >= -4 => format!("{number:.places$}"),
        _ => pad_exponent(scientific),
    };

    let (mantissa, exponent) = split_exponent(&text);
    if !mantissa.contains('.') {
        return text;
    }
    format!("{}{exponent}", mantissa.trim_end_matches('0').trim_end_matches('.'))
}

/// Adds a decimal point if there is none, and pads with zeros to `significant` digits.
fn with_point(text: &str, significant: usize) -> String {
    let (mantissa, exponent) = split_exponent(text);

    // A zero before the point is significant only if it is the only digit.
    let digit_count = if mantissa == "0" { 1 } else { significant_digits(mantissa) };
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
fn format_hex(number: f64, verb: Verb, min_digits: usize) -> String {
    let precision = verb.precision;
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
    let point = if digits.is_empty() && !verb.is_sharp { "" } else { "." };
    format!("0x1{point}{digits}p{power:+03}")
}
