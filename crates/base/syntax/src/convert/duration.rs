//! Converts values to and from durations, which have Go's format and are not negative.

use std::time::Duration;

use super::{FromValue, Shape, ToValue, ValueError, text_from_value};
use crate::value::Value;

/// Parses a duration as Go does: `0`, or a sequence of numbers that each have a unit of `ns us ms s m h`.
///
/// # Errors
/// Returns Go's error messages, such as `time: missing unit in duration "5"`. Days, weeks and negative
/// durations are rejected.
pub fn parse_duration(text: &str) -> Result<Duration, String> {
    let nanos = go_compat::duration::parse(text).map_err(|error| error.to_string())?;
    u64::try_from(nanos)
        .map(Duration::from_nanos)
        .map_err(|_| format!("duration {text:?} must not be negative"))
}

/// Parses a duration in a flag or query parameter, such as `10s`, `1m30s` or `0`.
///
/// # Errors
///
/// Fails with a message that gives examples of the syntax.
pub fn go_duration(text: &str) -> Result<Duration, String> {
    parse_duration(text).map_err(|error| format!("{error}; expected a duration such as 10s or 1m30s"))
}

impl FromValue for Duration {
    fn from_value(value: &Value) -> Result<Self, ValueError> {
        if value.is_null() {
            return Ok(Self::ZERO);
        }
        let text = text_from_value(value)?;
        parse_duration(&text).map_err(|error| match value {
            Value::Number(_) => {
                ValueError::custom(format!("{error}; use a string with a unit, such as \"{text}s\""))
            }
            _ => ValueError::custom(error),
        })
    }

    fn type_name() -> String {
        "duration".to_owned()
    }

    fn shape() -> Shape {
        Shape::Scalar
    }
}

impl ToValue for Duration {
    fn to_value(&self) -> Value {
        Value::String(go_compat::duration::format(*self).into())
    }
}

/// Rewrites a duration with another unit, such as Prometheus' `7d`, or without a unit.
pub(crate) fn go_duration_text(text: &str) -> Option<String> {
    let text = text.trim();
    let (number, unit) = text.split_at(text.find(char::is_alphabetic).unwrap_or(text.len()));
    let number = number.trim_end();

    // Some programs use `M` for months.
    if unit == "M" {
        return None;
    }

    let hours_per_unit = match unit.to_lowercase().as_str() {
        "" | "s" | "sec" | "secs" | "second" | "seconds" => return Some(format!("{number}s")),
        "m" | "min" | "mins" | "minute" | "minutes" => return Some(format!("{number}m")),
        "ms" | "millis" | "milliseconds" => return Some(format!("{number}ms")),
        "h" | "hr" | "hrs" | "hour" | "hours" => 1,
        "d" | "day" | "days" => 24,
        "w" | "week" | "weeks" => 7 * 24,
        "y" | "year" | "years" => 365 * 24,
        _ => return None,
    };

    let duration = parse_duration(&format!("{number}h")).ok()?.checked_mul(hours_per_unit)?;
    Some(format!("{}h", duration.div_duration_f64(Duration::from_secs(3600))))
}
