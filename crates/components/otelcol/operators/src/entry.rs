//! The log entry that operators edit.

use std::borrow::Cow;
use std::mem::take;

use otlp::UniqueKeys;
pub use otlp::Value;

/// The estimated size of an entry without its values.
const ENTRY_BYTES: usize = 1024;

/// The initial capacity of the attributes, which is enough for most parsed lines.
const TYPICAL_ATTRIBUTES: usize = 16;

/// The content of a [`Value::Map`].
pub type Map<'a> = Vec<(Cow<'a, str>, Value<'a>)>;

/// A log record with its resource and scope. Its values borrow from the input until an operator buffers it.
#[derive(Clone, Debug, PartialEq)]
pub struct Entry<'a> {
    /// The time of the event in nanoseconds since the epoch, or 0 if it is unknown.
    pub time: u64,
    /// The time at which the receiver read the entry.
    pub observed_time: u64,
    /// The body.
    pub body: Value<'a>,
    /// The attributes, as a [`Value::Map`].
    pub attributes: Value<'a>,
    /// The resource attributes, as a [`Value::Map`].
    pub resource: Value<'a>,
    /// The OTLP severity number from 1 to 24, or 0 if it is unknown.
    pub severity: u8,
    /// The severity text. If it is empty, the name of `severity` is used.
    pub severity_text: String,
    /// The name of the instrumentation scope.
    pub scope_name: String,
    /// The trace ID.
    pub trace_id: Option<[u8; 16]>,
    /// The span ID.
    pub span_id: Option<[u8; 8]>,
    /// The W3C trace flags.
    pub trace_flags: u8,
    /// The path of the file that the entry was read from, whichever attributes it has. It is not exported.
    pub file: Option<Cow<'a, str>>,
}

impl<'a> Entry<'a> {
    /// Creates an entry without attributes. See [`otlp::now`] for `observed_time`.
    #[must_use]
    pub fn new(body: Value<'a>, observed_time: u64) -> Self {
        Self {
            time: 0,
            observed_time,
            body,
            attributes: Value::Map(Vec::with_capacity(TYPICAL_ATTRIBUTES)),
            resource: Value::Map(Vec::new()),
            severity: 0,
            severity_text: String::new(),
            scope_name: String::new(),
            trace_id: None,
            span_id: None,
            trace_flags: 0,
            file: None,
        }
    }

    /// Returns an attribute.
    #[must_use]
    pub fn attribute(&self, key: &str) -> Option<&Value<'a>> {
        child(&self.attributes, key)
    }

    /// Adds or replaces an attribute.
    pub fn set_attribute(&mut self, key: impl Into<Cow<'a, str>>, value: Value<'a>) {
        set_child(&mut self.attributes, key.into(), value);
    }

    /// Removes an attribute and returns it.
    pub fn remove_attribute(&mut self, key: &str) -> Option<Value<'a>> {
        remove_child(&mut self.attributes, key)
    }

    /// Adds or replaces a resource attribute.
    pub fn set_resource(&mut self, key: impl Into<Cow<'a, str>>, value: Value<'a>) {
        set_child(&mut self.resource, key.into(), value);
    }

    /// Moves the content to an entry that does not borrow from the input.
    pub(crate) fn take_owned(&mut self) -> Entry<'static> {
        Entry {
            time: self.time,
            observed_time: self.observed_time,
            body: take(&mut self.body).into_owned(),
            attributes: take(&mut self.attributes).into_owned(),
            resource: take(&mut self.resource).into_owned(),
            severity: self.severity,
            severity_text: take(&mut self.severity_text),
            scope_name: take(&mut self.scope_name),
            trace_id: self.trace_id,
            span_id: self.span_id,
            trace_flags: self.trace_flags,
            file: self.file.take().map(|file| file.into_owned().into()),
        }
    }

    /// Estimates the memory of the entry while an operator buffers it.
    pub(crate) fn memory_size(&self) -> usize {
        ENTRY_BYTES + value_size(&self.body) + value_size(&self.attributes) + value_size(&self.resource)
    }
}

/// Estimates the memory of a value.
pub(crate) fn value_size(value: &Value<'_>) -> usize {
    let content: usize = match value {
        Value::Text(text) => text.len(),
        Value::Bytes(bytes) => bytes.len(),
        Value::List(values) => values.iter().map(value_size).sum(),
        Value::Map(pairs) => pairs.iter().map(|(key, value)| key.len() + value_size(value)).sum(),
        Value::Empty | Value::Bool(_) | Value::Int(_) | Value::Double(_) => 0,
    };
    size_of::<Value<'_>>() + content
}

/// Returns the value of a key, if `parent` is a map.
pub(crate) fn child<'p, 'a>(parent: &'p Value<'a>, key: &str) -> Option<&'p Value<'a>> {
    let Value::Map(pairs) = parent else { return None };
    pairs.iter().find(|(other, _)| other == key).map(|(_, value)| value)
}

/// Removes a key, if `parent` is a map.
pub(crate) fn remove_child<'a>(parent: &mut Value<'a>, key: &str) -> Option<Value<'a>> {
    let Value::Map(pairs) = parent else { return None };
    let at = pairs.iter().position(|(other, _)| other == key)?;
    Some(pairs.remove(at).1)
}

/// Returns the pairs of a map. Any other value is first replaced with an empty map.
fn make_map<'p, 'a>(value: &'p mut Value<'a>) -> &'p mut Map<'a> {
    if !matches!(value, Value::Map(_)) {
        *value = Value::Map(Vec::new());
    }
    match value {
        Value::Map(pairs) => pairs,
        _ => unreachable!("the value was replaced with a map"),
    }
}

/// Adds or replaces a key. `parent` becomes a map.
fn set_child<'a>(parent: &mut Value<'a>, key: Cow<'a, str>, value: Value<'a>) {
    let pairs = make_map(parent);
    match pairs.iter_mut().find(|(other, _)| *other == key) {
        Some((_, old)) => *old = value,
        None => pairs.push((key, value)),
    }
}

/// Adds or replaces several keys. `parent` becomes a map.
pub(crate) fn merge<'a>(
    parent: &mut Value<'a>,
    pairs: impl ExactSizeIterator<Item = (Cow<'a, str>, Value<'a>)>,
) {
    let target = make_map(parent);
    target.reserve(pairs.len());

    let mut keys = UniqueKeys::of(target);
    for (key, value) in pairs {
        keys.upsert(target, key, value);
    }
}

/// Returns the value of a key, which is added if it is missing. `parent` becomes a map.
pub(crate) fn child_or_insert<'p, 'a>(parent: &'p mut Value<'a>, key: &str) -> &'p mut Value<'a> {
    let pairs = make_map(parent);
    let at = pairs.iter().position(|(other, _)| other == key).unwrap_or(pairs.len());
    if at == pairs.len() {
        pairs.push((key.to_owned().into(), Value::Empty));
    }
    &mut pairs[at].1
}

/// Returns a copy of a string as a value.
pub(crate) fn text_value<'a>(text: &str) -> Value<'a> {
    Value::from(text.to_owned())
}

/// Returns the type of a value, for error messages.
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

/// Returns the text of a string value.
pub(crate) fn expect_text<'v>(value: &'v Value<'_>) -> Result<&'v str, String> {
    value.as_text().ok_or_else(|| format!("expected a string, but found {}", type_name(value)))
}

/// Returns the name of a severity number, such as `INFO2`, or an empty string for 0.
pub(crate) fn severity_name(severity: u8) -> String {
    const LEVELS: [&str; 6] = ["TRACE", "DEBUG", "INFO", "WARN", "ERROR", "FATAL"];
    let Some(index) = usize::from(severity).checked_sub(1) else { return String::new() };
    [LEVELS.get(index / 4).copied().unwrap_or_default(), ["", "2", "3", "4"][index % 4]].concat()
}
