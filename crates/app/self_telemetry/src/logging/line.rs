//! A line of the log: Alloy's keys (`ts`, `level`, `msg`, then the event's fields), as logfmt or as JSON.

use std::borrow::Cow;
use std::fmt::{self, Write as _};

use jiff::Timestamp;
use serde_json::Value;
use tracing::field::{Field, Visit};
use tracing::span::Attributes;
use tracing::{Event, Level, Metadata};

/// The fields that identify the component of an event or span.
const COMPONENT_KEYS: [&str; 2] = ["component_id", "component"];

/// A captured event, which can be formatted later.
pub struct Record {
    pub at: Timestamp,
    /// Where it comes from, and its level.
    pub metadata: &'static Metadata<'static>,
    message: String,
    fields: Vec<(&'static str, Value)>,
}

/// Splits an ID into its module and local ID. Returns `None` in the root module. Component names contain a
/// dot, and the names of their parts do not.
fn split_id(id: &str) -> Option<(&str, &str)> {
    let ends = id.match_indices('/').map(|(end, _)| end);
    let is_component = |end: &usize| id[end + 1..].split('/').next().is_some_and(|name| name.contains('.'));
    ends.rev().find(is_component).map(|end| (&id[..end], &id[end + 1..]))
}

impl Record {
    /// Captures an event.
    pub fn from_event(event: &Event<'_>) -> Self {
        let mut record = Self {
            at: Timestamp::now(),
            metadata: event.metadata(),
            message: String::new(),
            fields: Vec::new(),
        };
        event.record(&mut record);
        record
    }

    /// Formats the line, without a newline.
    pub fn line(&self, json: bool) -> String {
        if json { self.json() } else { self.logfmt() }
    }

    /// Formats the line as JSON, preserving field order and the types of numbers and booleans.
    fn json(&self) -> String {
        let standard_fields = [
            ("ts", self.at.to_string()),
            ("level", level_name(*self.metadata.level()).to_owned()),
            ("msg", self.message.clone()),
        ];
        let standard_fields = standard_fields.into_iter().map(|(name, text)| (name, Value::from(text)));
        let mut line = String::from("{");
        for (index, (name, value)) in standard_fields.chain(self.fields()).enumerate() {
            let comma = if index == 0 { "" } else { "," };
            // Writing to a string never fails.
            let _ = write!(line, "{comma}{}:{value}", Value::from(name));
        }
        line + "}"
    }

    fn logfmt(&self) -> String {
        let mut line = format!("ts={} level={}", self.at, level_name(*self.metadata.level()));
        write_pair(&mut line, "msg", &self.message);
        self.fields().for_each(|(name, value)| field(&mut line, name, &value));
        line
    }

    /// Iterates over the output fields. A component's module path becomes a separate field, as in Alloy.
    fn fields(&self) -> impl Iterator<Item = (&'static str, Value)> {
        self.fields.iter().flat_map(|(name, value)| {
            let split = value.as_str().filter(|_| COMPONENT_KEYS.contains(name)).and_then(split_id);
            match split {
                Some((path, id)) => vec![("component_path", format!("/{path}").into()), (*name, id.into())],
                None => vec![(*name, value.clone())],
            }
        })
    }

    /// The component that it is about, by its ID.
    pub fn component(&self) -> Option<&str> {
        let (_, id) = self.fields.iter().find(|(name, _)| COMPONENT_KEYS.contains(name))?;
        id.as_str()
    }

    /// Sets the component of the event.
    pub fn add_component(&mut self, id: Option<String>) {
        self.fields.extend(id.map(|id| (COMPONENT_KEYS[0], Value::from(id))));
    }

    /// Message and fields, without the component.
    pub fn text(&self) -> String {
        let mut text = self.message.clone();
        let other_fields = self.fields.iter().filter(|(name, _)| !COMPONENT_KEYS.contains(name));
        other_fields.for_each(|(name, value)| field(&mut text, name, value));
        text
    }

    fn add_field(&mut self, field: &Field, value: impl Into<Value>) {
        let mut value = value.into();
        // Errors of libraries and servers can quote a URL. Echo components log user data unchanged.
        if let Value::String(text) = &mut value
            && !super::recent::logs_user_data(self.metadata.target())
            && let Cow::Owned(redacted) = syntax::redact_urls(text)
        {
            *text = redacted;
        }
        match (field.name(), value) {
            ("message", Value::String(text)) => self.message = text,
            ("message", other) => self.message = other.to_string(),
            (name, value) => self.fields.push((name, value)),
        }
    }
}

/// The component that a span is about.
pub fn component(span: &Attributes<'_>) -> Option<String> {
    struct ComponentIdVisitor(Option<String>);
    impl Visit for ComponentIdVisitor {
        fn record_debug(&mut self, _: &Field, _: &dyn fmt::Debug) {}

        fn record_str(&mut self, field: &Field, value: &str) {
            if field.name() == COMPONENT_KEYS[0] {
                self.0 = Some(value.to_owned());
            }
        }
    }
    let mut visitor = ComponentIdVisitor(None);
    span.record(&mut visitor);
    visitor.0
}

fn field(line: &mut String, name: &str, value: &Value) {
    match value {
        Value::String(text) => write_pair(line, name, text),
        number => write_pair(line, name, &number.to_string()),
    }
}

fn write_pair(line: &mut String, name: &str, value: &str) {
    let is_unquoted =
        !value.is_empty() && value.bytes().all(|b| b > b' ' && b < 0x7f && !matches!(b, b'"' | b'=' | b'\\'));
    // Writing to a string never fails.
    let _ = if is_unquoted { write!(line, " {name}={value}") } else { write!(line, " {name}={value:?}") };
}

/// Returns Alloy's name for a level.
pub fn level_name(level: Level) -> &'static str {
    match level {
        Level::ERROR => "error",
        Level::WARN => "warn",
        Level::INFO => "info",
        Level::DEBUG | Level::TRACE => "debug",
    }
}

impl Visit for Record {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        self.add_field(field, format!("{value:?}"));
    }

    fn record_str(&mut self, field: &Field, value: &str) {
        self.add_field(field, value);
    }

    fn record_bool(&mut self, field: &Field, value: bool) {
        self.add_field(field, value);
    }

    fn record_i64(&mut self, field: &Field, value: i64) {
        self.add_field(field, value);
    }

    fn record_u64(&mut self, field: &Field, value: u64) {
        self.add_field(field, value);
    }

    fn record_f64(&mut self, field: &Field, value: f64) {
        // JSON has neither infinity nor NaN.
        let number = serde_json::Number::from_f64(value).map(Value::Number);
        self.add_field(field, number.unwrap_or_else(|| Value::from(value.to_string())));
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use std::sync::Arc;

    use parking_lot::Mutex;
    use tracing_subscriber::layer::{Context, Layer, SubscriberExt as _};

    /// The records of what `events` log.
    pub fn records(events: impl FnOnce()) -> Vec<Record> {
        struct CaptureLayer(Arc<Mutex<Vec<Record>>>);
        impl<S: tracing::Subscriber> Layer<S> for CaptureLayer {
            fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
                self.0.lock().push(Record::from_event(event));
            }
        }
        let captured = Arc::new(Mutex::new(Vec::new()));
        tracing::subscriber::with_default(
            tracing_subscriber::registry().with(CaptureLayer(captured.clone())),
            events,
        );
        std::mem::take(&mut *captured.lock())
    }

    #[test]
    fn logfmt_quotes_only_when_needed() {
        let records = records(|| {
            tracing::info!(a = "plain", b = "two words", c = "say \"hi\"\n", d = "", n = 7, "hello there")
        });
        let line = records[0].line(false);
        let (ts, rest) = line.split_once(' ').unwrap();
        assert!(ts.starts_with("ts=20"), "{line}");
        assert_eq!(rest, r#"level=info msg="hello there" a=plain b="two words" c="say \"hi\"\n" d="" n=7"#);
    }

    #[test]
    fn json_preserves_types_and_field_order() {
        let records = records(
            || tracing::warn!(n = 7u64, below = -1, x = 0.5, none = f64::NAN, yes = true, text = "\"7\"\n", shown = %8, "m"),
        );
        let line = records[0].line(true);
        let value: Value = serde_json::from_str(&line).unwrap();
        let expected = serde_json::json!({ "n": 7, "below": -1, "x": 0.5, "none": "NaN", "yes": true, "text": "\"7\"\n", "shown": "8" });
        for (name, expected) in expected.as_object().unwrap() {
            assert_eq!(&value[name], expected, "{line}");
        }
        assert_eq!((&value["level"], &value["msg"]), (&"warn".into(), &"m".into()));
        assert!(line.starts_with("{\"ts\":") && line.find("\"n\"") < line.find("\"below\""), "{line}");
    }

    #[test]
    fn urls_are_redacted_in_the_message_and_in_fields() {
        let error = "GET http://h/?token=hunter2 failed";
        let records = records(|| tracing::warn!(%error, "http://hunter2@h/ is down"));
        let line = records[0].line(false);
        assert!(
            line.ends_with(r#"msg="http://xxxxx@h/ is down" error="GET http://h/?token=xxxxx failed""#),
            "{line}"
        );
    }
}
