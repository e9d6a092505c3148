//! Typed access to the keys of an operator's object.

use std::time::Duration;

use syntax::Number;

use crate::entry::{Map, Value, text_value, type_name};
use crate::expression::Expression;
use crate::field::Field;

/// The keys of an object that have not been read yet.
pub(crate) struct Settings {
    pairs: Map<'static>,
    /// The unread keys of nested objects.
    unknown: Vec<String>,
}

impl Settings {
    pub fn new(value: Value<'static>) -> Result<Self, String> {
        match value {
            Value::Map(pairs) => Ok(Self { pairs, unknown: Vec::new() }),
            other => Err(format!("expected an object, but found {}", type_name(&other))),
        }
    }

    /// Returns the keys that were never read.
    pub fn unknown_keys(self) -> Vec<String> {
        self.pairs.into_iter().map(|(key, _)| key.into_owned()).chain(self.unknown).collect()
    }

    /// Reads a key of any type. Null counts as missing.
    pub fn take(&mut self, key: &str) -> Option<Value<'static>> {
        let at = self.pairs.iter().position(|(other, _)| other == key)?;
        Some(self.pairs.remove(at).1).filter(|value| *value != Value::Empty)
    }

    pub fn optional_text(&mut self, key: &str) -> Result<Option<String>, String> {
        match self.take(key) {
            None => Ok(None),
            Some(Value::Text(text)) => Ok(Some(text.into_owned())),
            Some(other) => Err(mismatch(key, "a string", &other)),
        }
    }

    /// Reads a string for which an empty value selects the default.
    pub fn text(&mut self, key: &str, default: &str) -> Result<String, String> {
        Ok(self.optional_text(key)?.filter(|text| !text.is_empty()).unwrap_or_else(|| default.to_owned()))
    }

    pub fn required_text(&mut self, key: &str) -> Result<String, String> {
        self.optional_text(key)?.filter(|text| !text.is_empty()).ok_or_else(|| missing(key))
    }

    /// Reads a list of strings, or a comma-separated string.
    pub fn texts(&mut self, key: &str) -> Result<Vec<String>, String> {
        match self.take(key) {
            None => Ok(Vec::new()),
            Some(Value::Text(text)) => Ok(text.split_terminator(',').map(str::to_owned).collect()),
            Some(Value::List(values)) => values
                .iter()
                .map(|value| {
                    value.as_text().map(str::to_owned).ok_or_else(|| mismatch(key, "strings", value))
                })
                .collect(),
            Some(other) => Err(mismatch(key, "a list of strings", &other)),
        }
    }

    pub fn flag(&mut self, key: &str, default: bool) -> Result<bool, String> {
        match self.take(key) {
            None => Ok(default),
            Some(Value::Bool(flag)) => Ok(flag),
            Some(other) => Err(mismatch(key, "true or false", &other)),
        }
    }

    pub fn count(&mut self, key: &str, default: usize) -> Result<usize, String> {
        match self.take(key) {
            None => Ok(default),
            Some(Value::Int(number)) => {
                usize::try_from(number).map_err(|_| format!("`{key}` must not be negative"))
            }
            Some(other) => Err(mismatch(key, "an integer", &other)),
        }
    }

    /// Reads a number of bytes, or a string such as `1MiB` or `64kb`.
    pub fn size(&mut self, key: &str, default: usize) -> Result<usize, String> {
        let Some(value) = self.take(key) else { return Ok(default) };
        let text = value.to_text().to_ascii_lowercase();
        let (number, unit) = text.split_at(text.find(char::is_alphabetic).unwrap_or(text.len()));
        let factor = match unit {
            "" | "b" => Some(1.0),
            "kb" => Some(1e3),
            "mb" => Some(1e6),
            "gb" => Some(1e9),
            "kib" => Some(1024.0),
            "mib" => Some(1_048_576.0),
            "gib" => Some(1_073_741_824.0),
            _ => None,
        };
        match (number.trim().parse::<f64>(), factor) {
            (Ok(number), Some(factor)) if number >= 0.0 => Ok((number * factor) as usize),
            _ => Err(format!("`{key}` must be a size, such as 4096 or \"1MiB\"")),
        }
    }

    pub fn duration(&mut self, key: &str, default: Duration) -> Result<Duration, String> {
        match self.take(key) {
            None => Ok(default),
            Some(Value::Int(nanos @ 0..)) => Ok(Duration::from_nanos(nanos.unsigned_abs())),
            Some(Value::Text(text)) => {
                syntax::go_duration(&text).map_err(|error| format!("`{key}`: {error}"))
            }
            Some(other) => Err(mismatch(key, "a duration such as \"5s\"", &other)),
        }
    }

    /// Reads a field that may also be `attributes` or `resource` as a whole.
    pub fn rootable_field(&mut self, key: &str) -> Result<Option<Field>, String> {
        let text = self.optional_text(key)?;
        text.map(|text| Field::parse(&text).map_err(|error| format!("`{key}`: {error}"))).transpose()
    }

    pub fn field(&mut self, key: &str) -> Result<Option<Field>, String> {
        let field = self.rootable_field(key)?;
        field.map(|field| field.require_key().map_err(|error| format!("`{key}`: {error}"))).transpose()
    }

    pub fn required_field(&mut self, key: &str) -> Result<Field, String> {
        self.field(key)?.ok_or_else(|| missing(key))
    }

    pub fn expression(&mut self, key: &str) -> Result<Option<Expression>, String> {
        let text = self.optional_text(key)?.filter(|text| !text.is_empty());
        text.map(|text| Expression::parse(&text).map_err(|error| format!("`{key}`: {error}"))).transpose()
    }

    /// Reads a nested object with `read`.
    pub fn nested<T>(
        &mut self,
        key: &str,
        read: impl FnOnce(&mut Self) -> Result<T, String>,
    ) -> Result<Option<T>, String> {
        self.take(key).map(|value| self.read_object(key, value, read)).transpose()
    }

    /// Reads an object that was taken from `key`.
    pub fn read_object<T>(
        &mut self,
        key: &str,
        value: Value<'static>,
        read: impl FnOnce(&mut Self) -> Result<T, String>,
    ) -> Result<T, String> {
        let in_key = |error: String| format!("`{key}`: {error}");
        let mut nested = Self::new(value).map_err(in_key)?;
        let result = read(&mut nested).map_err(in_key)?;
        self.unknown.extend(nested.unknown_keys().iter().map(|name| format!("{key}.{name}")));
        Ok(result)
    }
}

pub(crate) fn missing(key: &str) -> String {
    format!("`{key}` is required")
}

pub(crate) fn mismatch(key: &str, expected: &str, actual: &Value<'_>) -> String {
    format!("`{key}` must be {expected}, but is {}", type_name(actual))
}

/// Converts a value of the configuration language.
pub(crate) fn convert(value: &syntax::Value) -> Result<Value<'static>, String> {
    if let Some(values) = value.as_array() {
        return Ok(Value::List(values.iter().map(convert).collect::<Result<_, _>>()?));
    }
    if let Some(object) = value.to_object() {
        let mut pairs = Map::new();
        for (key, value) in object.iter() {
            pairs.push((key.to_string().into(), convert(value)?));
        }
        return Ok(Value::Map(pairs));
    }
    Ok(match value {
        syntax::Value::Null => Value::Empty,
        syntax::Value::Bool(flag) => Value::Bool(*flag),
        syntax::Value::Number(Number::Float(number)) => Value::Double(*number),
        syntax::Value::Number(number) => Value::Int(number.to_i64()),
        other => text_value(&syntax::text_from_value(other).map_err(|error| error.reason())?),
    })
}
