//! The results of expressions: attribute values, and OTTL-only types such as times and IDs.

use std::borrow::Cow;

use go_compat::json::Encoder;
use jiff::Timestamp;
use jiff::tz::TimeZone;
use otlp::Value;

use crate::error::RunError;
use crate::number;

/// A value, borrowed from the telemetry or the statement where possible.
#[derive(Clone, Debug)]
pub(crate) enum Datum<'v> {
    /// A value that an attribute can hold. [`Value::Empty`] is `nil`.
    Plain(Value<'v>),
    /// A time and its time zone.
    Time(Timestamp, TimeZone),
    /// Nanoseconds.
    Duration(i64),
    TraceId([u8; 16]),
    SpanId([u8; 8]),
    /// Events, links or other messages, which can be assigned only to a path of the same type.
    Messages(Box<Messages<'v>>),
}

/// Encoded protobuf messages from the telemetry.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Messages<'v> {
    /// The type of the messages, named after their path.
    pub type_name: &'static str,
    pub encoded: Vec<Cow<'v, [u8]>>,
}

pub(crate) const NIL: Datum<'static> = Datum::Plain(Value::Empty);

impl<'v, V: Into<Value<'v>>> From<V> for Datum<'v> {
    fn from(value: V) -> Self {
        Self::Plain(value.into())
    }
}

impl<'v> Datum<'v> {
    pub(crate) fn from_bool(flag: bool) -> Self {
        Self::Plain(Value::Bool(flag))
    }

    pub(crate) fn double(number: f64) -> Self {
        Self::Plain(Value::Double(number))
    }

    pub(crate) fn texts<T: Into<Value<'v>>>(texts: impl IntoIterator<Item = T>) -> Self {
        Self::Plain(Value::List(texts.into_iter().map(Into::into).collect()))
    }

    pub(crate) fn is_nil(&self) -> bool {
        matches!(self, Self::Plain(Value::Empty))
    }

    /// Returns whether the value is a list. Messages are lists, except for a status and buckets.
    pub(crate) fn is_list(&self) -> bool {
        match self {
            Self::Plain(Value::List(_)) => true,
            Self::Messages(messages) => !matches!(messages.type_name, "status" | "buckets"),
            _ => false,
        }
    }

    /// Describes the value's type for error messages.
    pub(crate) fn type_name(&self) -> &'static str {
        match self {
            Self::Plain(value) => type_name(value),
            Self::Time(..) => "a time",
            Self::Duration(_) => "a duration",
            Self::TraceId(_) => "a trace ID",
            Self::SpanId(_) => "a span ID",
            Self::Messages(messages) => messages.type_name,
        }
    }

    /// Returns a type mismatch error.
    pub(crate) fn type_mismatch<T>(&self, expected: &str) -> Result<T, RunError> {
        Err(format!("expected {expected}, found {}", self.type_name()).into())
    }

    /// Converts to an attribute value, rejecting other types.
    pub(crate) fn into_value(self) -> Result<Value<'v>, RunError> {
        if let Self::Plain(value) = self { Ok(value) } else { self.type_mismatch("a valid attribute value") }
    }

    pub(crate) fn into_text(self) -> Result<Cow<'v, str>, RunError> {
        if let Self::Plain(Value::Text(text)) = self { Ok(text) } else { self.type_mismatch("a string") }
    }

    pub(crate) fn into_int(self) -> Result<i64, RunError> {
        if let Self::Plain(Value::Int(number)) = self { Ok(number) } else { self.type_mismatch("an integer") }
    }

    pub(crate) fn into_double(self) -> Result<f64, RunError> {
        if let Self::Plain(Value::Double(number)) = self { Ok(number) } else { self.type_mismatch("a float") }
    }

    pub(crate) fn into_bool(self) -> Result<bool, RunError> {
        if let Self::Plain(Value::Bool(flag)) = self { Ok(flag) } else { self.type_mismatch("a boolean") }
    }

    pub(crate) fn into_map(self) -> Result<Pairs<'v>, RunError> {
        if let Self::Plain(Value::Map(pairs)) = self { Ok(pairs) } else { self.type_mismatch("a map") }
    }

    pub(crate) fn into_list(self) -> Result<Vec<Value<'v>>, RunError> {
        if let Self::Plain(Value::List(values)) = self { Ok(values) } else { self.type_mismatch("a list") }
    }

    pub(crate) fn into_time(self) -> Result<(Timestamp, TimeZone), RunError> {
        if let Self::Time(time, zone) = self { Ok((time, zone)) } else { self.type_mismatch("a time") }
    }

    pub(crate) fn into_duration(self) -> Result<i64, RunError> {
        if let Self::Duration(duration) = self { Ok(duration) } else { self.type_mismatch("a duration") }
    }
}

/// Conversions for loosely typed function parameters. `None` represents `nil`.
impl<'v> Datum<'v> {
    pub(crate) fn to_text(&self) -> Result<Option<Cow<'v, str>>, RunError> {
        Ok(Some(match self {
            Self::Plain(Value::Empty) => return Ok(None),
            Self::Plain(Value::Text(text)) => text.clone(),
            Self::Plain(Value::Bytes(bytes)) => otlp::hex(bytes).into(),
            Self::Plain(Value::Double(number)) if !number.is_finite() => {
                return Err("cannot convert a non-finite number to a string".into());
            }
            Self::Plain(Value::Double(number)) => Encoder::Iterator.float(*number).into(),
            Self::Plain(value) => {
                let mut json = String::new();
                value.write_json(&mut json);
                json.into()
            }
            Self::Time(time, zone) => format!("\"{}\"", crate::functions::rfc3339(*time, zone)).into(),
            Self::Duration(duration) => duration.to_string().into(),
            // A list of numbers, as in the reference implementation. `trace_id.string` is the readable form.
            Self::TraceId(id) => format_byte_list(id),
            Self::SpanId(id) => format_byte_list(id),
            Self::Messages(_) => return self.type_mismatch("a value convertible to a string"),
        }))
    }

    pub(crate) fn to_int(&self) -> Result<Option<i64>, RunError> {
        Ok(match self {
            Self::Plain(Value::Empty) => None,
            Self::Plain(Value::Int(number)) => Some(*number),
            Self::Plain(Value::Double(number)) => Some(number::truncate(*number)),
            Self::Plain(Value::Bool(flag)) => Some((*flag).into()),
            Self::Plain(Value::Text(text)) => text.parse().ok(),
            _ => return self.type_mismatch("a number"),
        })
    }

    pub(crate) fn to_double(&self) -> Result<Option<f64>, RunError> {
        Ok(Some(match self {
            Self::Plain(Value::Empty) => return Ok(None),
            Self::Plain(Value::Int(number)) => *number as f64,
            Self::Plain(Value::Double(number)) => *number,
            Self::Plain(Value::Bool(flag)) => f64::from(u8::from(*flag)),
            Self::Plain(Value::Text(text)) => go_compat::float::parse(text)
                .ok_or_else(|| format!("{text:.40?} is not a number", text = model::Truncated(&text)))?,
            _ => return self.type_mismatch("a number"),
        }))
    }

    pub(crate) fn to_bool(&self) -> Result<Option<bool>, RunError> {
        Ok(Some(match self {
            Self::Plain(Value::Empty) => return Ok(None),
            Self::Plain(Value::Int(number)) => *number != 0,
            Self::Plain(Value::Double(number)) => *number != 0.0,
            Self::Plain(Value::Bool(flag)) => *flag,
            Self::Plain(Value::Text(text)) => match text.as_ref() {
                "1" | "t" | "T" | "true" | "TRUE" | "True" => true,
                "0" | "f" | "F" | "false" | "FALSE" | "False" => false,
                _ => {
                    return Err(
                        format!("{text:.40?} is not a boolean", text = model::Truncated(&text)).into()
                    );
                }
            },
            _ => return self.type_mismatch("a boolean"),
        }))
    }

    pub(crate) fn to_bytes(&self) -> Result<Vec<u8>, RunError> {
        Ok(match self {
            Self::Plain(Value::Empty) => Vec::new(),
            Self::Plain(Value::Bytes(bytes)) => bytes.to_vec(),
            Self::Plain(Value::Text(text)) => text.as_bytes().to_vec(),
            Self::Plain(Value::Int(number)) => number.to_be_bytes().to_vec(),
            Self::Plain(Value::Double(number)) => number.to_be_bytes().to_vec(),
            Self::Plain(Value::Bool(flag)) => vec![u8::from(*flag)],
            _ => return self.type_mismatch("a value convertible to bytes"),
        })
    }
}

fn format_byte_list(bytes: &[u8]) -> Cow<'static, str> {
    let numbers: Vec<String> = bytes.iter().map(u8::to_string).collect();
    format!("[{}]", numbers.join(",")).into()
}

/// The entries of a map.
pub(crate) type Pairs<'v> = Vec<(Cow<'v, str>, Value<'v>)>;

/// Describes the value's type for error messages.
pub(crate) fn type_name(value: &Value<'_>) -> &'static str {
    match value {
        Value::Empty => "nil",
        Value::Text(_) => "a string",
        Value::Bool(_) => "a boolean",
        Value::Int(_) => "an integer",
        Value::Double(_) => "a float",
        Value::Bytes(_) => "bytes",
        Value::List(_) => "a list",
        Value::Map(_) => "a map",
    }
}

/// Converts a value to the string that `body.string` and `stringify_all` produce.
pub(crate) fn stringify<'v>(value: &Value<'v>) -> Cow<'v, str> {
    if let Value::Text(text) = value { text.clone() } else { value.to_text().into_owned().into() }
}
