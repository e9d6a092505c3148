//! Integer and float functions.

use gotmpl::Value;

use super::Parameter::{Any, Typed};
use super::{Arguments, Function, Outcome, exec_error, list, text};

/// The maximum length of a generated sequence.
const MAX_SEQUENCE: usize = 100_000;

pub(super) const FUNCTIONS: &[Function] = &[
    (&["int", "int64"], &[Any], |a| Ok(Value::Int(a.number(0)))),
    (&["atoi"], &[Typed], |a| Ok(Value::Int(a.text(0).parse().unwrap_or_default()))),
    (&["toDecimal"], &[Any], |a| Ok(Value::Int(i64::from_str_radix(&a.text(0), 8).unwrap_or_default()))),
    (&["float64"], &[Any], |a| Ok(Value::Float(a.float(0)))),
    (&["add"], &[Any], |a| fold(a, i64::wrapping_add)),
    (&["add1"], &[Any], |a| Ok(Value::Int(a.number(0).wrapping_add(1)))),
    (&["sub"], &[Any], |a| Ok(Value::Int(a.number(0).wrapping_sub(a.number(1))))),
    (&["mul"], &[Any], |a| fold(a, i64::wrapping_mul)),
    (&["div"], &[Any], |a| {
        a.number(0).checked_div(a.number(1)).map(Value::Int).ok_or_else(|| exec_error("division by zero"))
    }),
    (&["mod"], &[Any], |a| {
        a.number(0).checked_rem(a.number(1)).map(Value::Int).ok_or_else(|| exec_error("division by zero"))
    }),
    (&["max", "biggest"], &[Any], |a| fold(a, i64::max)),
    (&["min"], &[Any], |a| fold(a, i64::min)),
    (&["maxf"], &[Any], |a| Ok(Value::Float(a.values.iter().map(float).fold(a.float(0), f64::max)))),
    (&["minf"], &[Any], |a| Ok(Value::Float(a.values.iter().map(float).fold(a.float(0), f64::min)))),
    (&["add1f"], &[Any], |a| decimal_fold(&[a.value(0), Value::Int(1)], '+')),
    (&["addf"], &[Any], |a| decimal_fold(a.values, '+')),
    (&["subf"], &[Any], |a| decimal_fold(a.values, '-')),
    (&["mulf"], &[Any], |a| decimal_fold(a.values, '*')),
    (&["divf"], &[Any], |a| decimal_fold(a.values, '/')),
    (&["ceil"], &[Any], |a| Ok(Value::Float(a.float(0).ceil()))),
    (&["floor"], &[Any], |a| Ok(Value::Float(a.float(0).floor()))),
    (&["round"], &[Any, Typed], |a| {
        let unit = 10_f64.powf(a.float(1));
        let (scaled, threshold) = (a.float(0) * unit, a.values.get(2).map_or(0.5, float));
        let rounded = if scaled.fract() >= threshold { scaled.ceil() } else { scaled.floor() };
        Ok(Value::Float(rounded / unit))
    }),
    (&["until"], &[Typed], |a| list(sequence(0, a.number(0), a.number(0).signum())?)),
    (&["untilStep"], &[Typed], |a| list(sequence(a.number(0), a.number(1), a.number(2))?)),
    (&["seq"], &[Typed], |a| {
        let (start, end) = match a.values {
            [end] => (1, integer(end)),
            [start, end] | [start, _, end] => (integer(start), integer(end)),
            _ => return text(""),
        };
        let direction = if end < start { -1 } else { 1 };
        let step = if a.values.len() == 3 { a.number(1) } else { direction };
        text(super::values::display_all(&sequence(start, end.saturating_add(direction), step)?).join(" "))
    }),
];

/// Converts a value like Sprig's `int64`. Non-numeric values become 0.
pub(super) fn integer(value: &Value) -> i64 {
    match value {
        Value::Int(number) => *number,
        Value::Uint(number) => i64::try_from(*number).unwrap_or(i64::MAX),
        Value::Float(number) => *number as i64,
        Value::Bool(is_true) => i64::from(*is_true),
        Value::String(input) => parse_integer(input).unwrap_or_default(),
        _ => 0,
    }
}

/// Parses a Go integer literal, in which a leading zero means octal. A decimal fraction is discarded.
fn parse_integer(input: &str) -> Option<i64> {
    let (whole, fraction) = input.split_once('.').unwrap_or((input, ""));
    if !fraction.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    let digits = whole.strip_prefix(['+', '-']).unwrap_or(whole).replace('_', "");
    let (radix, prefix) = match digits.as_bytes() {
        [b'0', b'x' | b'X', ..] => (16, 2),
        [b'0', b'o' | b'O', ..] => (8, 2),
        [b'0', b'b' | b'B', ..] => (2, 2),
        [b'0', ..] => (8, 0),
        _ => (10, 0),
    };
    let sign = if whole.starts_with('-') { '-' } else { '+' };
    i64::from_str_radix(&format!("{sign}{}", &digits[prefix..]), radix).ok()
}

pub(super) fn float(value: &Value) -> f64 {
    match value {
        Value::Float(number) => *number,
        Value::String(input) => go_compat::float::parse(input).unwrap_or_default(),
        other => integer(other) as f64,
    }
}

fn fold(a: &Arguments<'_>, operation: fn(i64, i64) -> i64) -> Outcome {
    Ok(Value::Int(a.values.iter().map(integer).reduce(operation).unwrap_or_default()))
}

fn sequence(start: i64, stop: i64, step: i64) -> gotmpl::Result<Vec<Value>> {
    let numbers = std::iter::successors(Some(start), |number| number.checked_add(step));
    let numbers = numbers.take_while(|number| (step > 0 && *number < stop) || (step < 0 && *number > stop));
    let items: Vec<Value> = numbers.take(MAX_SEQUENCE + 1).map(Value::Int).collect();
    if items.len() > MAX_SEQUENCE { Err(exec_error("the sequence is too long")) } else { Ok(items) }
}

/// Sprig computes in decimal, so that 0.1 + 0.2 is 0.3. Beyond 38 digits, this falls back to binary floats.
fn decimal_fold(values: &[Value], operator: char) -> Outcome {
    let mut numbers = values.iter().map(float);
    let mut result = numbers.next().unwrap_or_default();
    let mut exact = decimal(result);
    for number in numbers {
        if operator == '/' && number == 0.0 {
            return Err(exec_error("division by zero"));
        }
        exact = exact.zip(decimal(number)).and_then(|(left, right)| calculate(left, operator, right));
        let converted =
            exact.and_then(|(digits, exponent)| format!("{digits}e{exponent}").parse::<f64>().ok());
        result = converted.unwrap_or(match operator {
            '+' => result + number,
            '-' => result - number,
            '*' => result * number,
            _ => result / number,
        });
    }
    Ok(Value::Float(result))
}

/// Digits and a power of ten.
type Decimal = (i128, i32);

fn decimal(number: f64) -> Option<Decimal> {
    let scientific = format!("{number:e}");
    let (mantissa, exponent) = scientific.split_once('e')?;
    let places = mantissa.split_once('.').map_or(0, |(_, fraction)| fraction.len() as i32);
    Some((mantissa.replace('.', "").parse().ok()?, exponent.parse::<i32>().ok()? - places))
}

fn calculate(left: Decimal, operator: char, right: Decimal) -> Option<Decimal> {
    let scale =
        |digits: i128, places: i32| digits.checked_mul(10_i128.checked_pow(places.max(0).unsigned_abs())?);
    match operator {
        '*' => Some((left.0.checked_mul(right.0)?, left.1 + right.1)),
        // A quotient has 16 decimal places and is rounded half away from zero.
        '/' => {
            let shift = left.1 - right.1 + 16;
            let (dividend, divisor) = (scale(left.0, shift)?, scale(right.0, -shift)?);
            let rounded = dividend.checked_add((divisor / 2).abs() * dividend.signum())?;
            Some((rounded.checked_div(divisor)?, -16))
        }
        _ => {
            let exponent = left.1.min(right.1);
            let (left, right) = (scale(left.0, left.1 - exponent)?, scale(right.0, right.1 - exponent)?);
            let sum = if operator == '+' { left.checked_add(right) } else { left.checked_sub(right) };
            Some((sum?, exponent))
        }
    }
}
