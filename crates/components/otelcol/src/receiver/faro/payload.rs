//! The request format of the Faro SDK (<https://github.com/grafana/faro>), and its conversion to the same log
//! lines that Alloy produces.

use std::collections::BTreeMap;
use std::fmt;
use std::marker::PhantomData;

use hashbrown::HashMap;
use jiff::Timestamp;
use jiff::fmt::temporal::Pieces;
use otlp::{Kind, Telemetry, json_text};
use serde::de::{DeserializeOwned, Error as _, IgnoredAny, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::Value;
use serde_json::value::RawValue;
use xxhash_rust::xxh3::xxh3_64;

use crate::receiver::otlp_salvage::{self, Encoding};

/// The maximum number of logs, of exceptions, of measurements and of events in a request. The SDK sends 50.
pub(super) const MAX_ENTRIES: usize = 50_000;

/// The body of a request.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Payload {
    #[serde(deserialize_with = "entries")]
    pub logs: Vec<Log>,
    #[serde(deserialize_with = "entries")]
    pub exceptions: Vec<Exception>,
    #[serde(deserialize_with = "entries")]
    pub measurements: Vec<Measurement>,
    #[serde(deserialize_with = "entries")]
    pub events: Vec<Event>,
    #[serde(deserialize_with = "or_default")]
    pub meta: Meta,
    #[serde(deserialize_with = "traces")]
    pub traces: Option<Telemetry>,
    /// The number of entries and spans that were skipped as invalid.
    #[serde(skip)]
    pub invalid_entries: u64,
}

/// Deserializes `null` as the default value.
fn or_default<'de, D: Deserializer<'de>, T: Default + Deserialize<'de>>(
    deserializer: D,
) -> Result<T, D::Error> {
    Option::deserialize(deserializer).map(Option::unwrap_or_default)
}

/// Decodes at most one entry more than [`MAX_ENTRIES`], which is enough to reject the request. An empty entry
/// takes three bytes in JSON and hundreds in memory.
fn entries<'de, D: Deserializer<'de>, T: Deserialize<'de>>(deserializer: D) -> Result<Vec<T>, D::Error> {
    struct Entries<T>(PhantomData<T>);

    impl<'de, T: Deserialize<'de>> Visitor<'de> for Entries<T> {
        type Value = Vec<T>;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("a list")
        }

        fn visit_unit<E: serde::de::Error>(self) -> Result<Vec<T>, E> {
            Ok(Vec::new())
        }

        fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Vec<T>, A::Error> {
            let mut entries = Vec::new();
            while entries.len() <= MAX_ENTRIES {
                let Some(entry) = list.next_element()? else { return Ok(entries) };
                entries.push(entry);
            }
            while list.next_element::<IgnoredAny>()?.is_some() {}
            Ok(entries)
        }
    }

    deserializer.deserialize_any(Entries(PhantomData))
}

type StringMap = BTreeMap<String, String>;

/// Deserializes an export request in OTLP/JSON.
fn traces<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Telemetry>, D::Error> {
    let Some(json) = Option::<Value>::deserialize(deserializer)? else { return Ok(None) };
    let request = otlp::from_json(Kind::Traces, json.to_string().as_bytes()).map_err(D::Error::custom)?;
    Telemetry::validate(Kind::Traces, request.into()).map(Some).map_err(D::Error::custom)
}

macro_rules! parts {
    ($($(#[$meta:meta])* $name:ident { $($field:ident: $type:ty $(= $rename:literal)?),* $(,)? })*) => {$(
        $(#[$meta])*
        #[derive(Clone, Debug, Default, Deserialize)]
        #[serde(default)]
        pub(super) struct $name {
            $(#[serde(deserialize_with = "or_default" $(, rename = $rename)?)] pub $field: $type,)*
        }
    )*};
}

parts! {
    Trace { trace_id: String, span_id: String }
    Log { message: String, level: String, context: StringMap, timestamp: Time, trace: Trace }
    Exception { kind: String = "type", value: String, stacktrace: Option<Stack>, timestamp: Time, trace: Trace, context: StringMap }
    Stack { frames: Vec<Frame> }
    Frame { function: String, module: String, filename: String, lineno: i64, colno: i64 }
    Measurement { kind: String = "type", values: BTreeMap<String, f64>, timestamp: Time, trace: Trace, context: StringMap }
    Event { name: String, domain: String, attributes: StringMap, timestamp: Time, trace: Trace }
    Meta { sdk: Sdk, app: App, user: User, session: Session, page: Page, browser: Browser, view: View }
    Sdk { name: String, version: String, integrations: Vec<Integration> }
    Integration { name: String, version: String }
    App { name: String, namespace: String, release: String, version: String, environment: String }
    User { email: String, id: String, username: String, attributes: StringMap }
    Session { id: String, attributes: StringMap }
    Page { id: String, url: String, attributes: StringMap }
    Browser {
        name: String, version: String, os: String, mobile: bool, user_agent: String = "userAgent", language: String,
        viewport_width: String = "viewportWidth", viewport_height: String = "viewportHeight",
    }
    View { name: String }
}

/// A timestamp in Go's default format.
#[derive(Clone, Debug)]
pub(super) struct Time(String);

impl Default for Time {
    fn default() -> Self {
        Self("0001-01-01 00:00:00 +0000 UTC".to_owned())
    }
}

impl<'de> Deserialize<'de> for Time {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        let time: Timestamp = text.parse().map_err(D::Error::custom)?;
        let offset = Pieces::parse(&text).ok().and_then(|pieces| pieces.to_numeric_offset());
        let offset = offset.unwrap_or(jiff::tz::Offset::UTC);

        let abbreviation = if offset == jiff::tz::Offset::UTC { "UTC" } else { "" }.to_owned();
        Ok(Self(go_compat::time::Time { instant: time, offset, abbreviation }.to_string()))
    }
}

/// The value of a field in a log line.
#[derive(Clone, Debug, PartialEq)]
enum Field {
    Text(String),
    Number(f64),
}

/// The fields of a log line, in order.
#[derive(Clone, Debug, Default)]
pub(super) struct LineFields(Vec<(String, Field)>);

impl LineFields {
    /// Adds a field, unless its value is empty.
    fn set(&mut self, name: &str, value: &str) {
        if !value.is_empty() {
            self.put(name.to_owned(), Field::Text(value.to_owned()));
        }
    }

    fn put(&mut self, name: String, value: Field) {
        self.0.push((name, value));
    }

    /// Leaves one field per name, at its first position and with its last value.
    fn deduplicated(self) -> Self {
        let mut first_positions: HashMap<&str, usize> = HashMap::with_capacity(self.0.len());
        let mut positions = Vec::with_capacity(self.0.len());
        for (name, _) in &self.0 {
            let next = first_positions.len();
            positions.push(*first_positions.entry(name.as_str()).or_insert(next));
        }
        drop(first_positions);
        let mut fields = Vec::with_capacity(self.0.len());
        for (field, position) in self.0.into_iter().zip(positions) {
            if position == fields.len() {
                fields.push(field);
            } else {
                fields[position] = field;
            }
        }
        Self(fields)
    }

    fn set_all<'a>(&mut self, prefix: &str, fields: impl IntoIterator<Item = (&'a str, &'a str)>) {
        fields.into_iter().for_each(|(name, value)| self.set(&format!("{prefix}{name}"), value));
    }

    fn set_map(&mut self, prefix: &str, texts: &StringMap) {
        self.set_all(prefix, texts.iter().map(|(name, value)| (name.as_str(), value.as_str())));
    }

    fn trace(&mut self, trace: &Trace) {
        self.set_all("", [("traceID", &*trace.trace_id), ("spanID", &*trace.span_id)]);
    }

    fn new(kind: &str, time: &Time) -> Self {
        let mut pairs = Self::default();
        pairs.set_all("", [("timestamp", &*time.0), ("kind", kind)]);
        pairs
    }

    /// Returns the value of a field as a string.
    pub fn get(&self, name: &str) -> Option<String> {
        self.0.iter().find(|(field_name, _)| field_name == name).map(|(_, value)| match value {
            Field::Text(text) => text.clone(),
            Field::Number(number) => go_compat::float::general(*number),
        })
    }

    pub fn logfmt(&self) -> String {
        let mut line = String::new();
        for (name, value) in &self.0 {
            match value {
                Field::Text(text) => crate::logfmt::pair(name, text, &mut line),
                Field::Number(number) => {
                    crate::logfmt::pair(name, &go_compat::float::general(*number), &mut line)
                }
            }
        }
        line
    }

    pub fn json(&self) -> String {
        let mut line = "{".to_owned();
        // Sort by name, as Go does when it encodes a map.
        for (name, value) in self.0.iter().map(|(name, value)| (name, value)).collect::<BTreeMap<_, _>>() {
            if line.len() > 1 {
                line.push(',');
            }
            json_text(name, &mut line);
            line.push(':');
            match value {
                Field::Text(text) => json_text(text, &mut line),
                Field::Number(number) => line.push_str(&otlp::Value::Double(*number).to_text()),
            }
        }
        line.push('}');
        line
    }
}

/// Recursively removes object fields whose value is `null`.
fn remove_nulls(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            fields.retain(|_, value| !value.is_null());
            fields.values_mut().for_each(remove_nulls);
        }
        Value::Array(items) => items.iter_mut().for_each(remove_nulls),
        _ => {}
    }
}

/// Parses a payload in which an entry is nested too deeply or has a number out of range.
fn parse_by_entry(json: &[u8]) -> serde_json::Result<Value> {
    let fields: BTreeMap<String, &RawValue> = serde_json::from_slice(json)?;

    let mut payload = serde_json::Map::new();
    for (name, field) in fields {
        let value = match serde_json::from_str::<Vec<&RawValue>>(field.get()) {
            Ok(entries) => entries.into_iter().map(parse_or_invalid).collect(),
            Err(_) => parse_or_invalid(field),
        };
        payload.insert(name, value);
    }
    Ok(payload.into())
}

/// Replaces what cannot be parsed with a boolean. No entry is one, so it is skipped and counted later.
fn parse_or_invalid(json: &RawValue) -> Value {
    serde_json::from_str(json.get()).unwrap_or(Value::Bool(false))
}

/// Removes the elements of a list that are not a valid `T`, and returns their number. A list that exceeds
/// [`MAX_ENTRIES`] is left as it is, because the request is rejected in any case.
fn remove_invalid<T: DeserializeOwned>(list: Option<&mut Value>) -> u64 {
    let Some(entries) = list.and_then(Value::as_array_mut) else { return 0 };
    let original_length = entries.len();

    if original_length <= MAX_ENTRIES {
        entries.retain(|entry| T::deserialize(entry).is_ok());
    }
    (original_length - entries.len()) as u64
}

impl Payload {
    /// Parses a payload as leniently as Go's decoder. JavaScript encodes NaN as `null`, and may truncate
    /// strings inside a surrogate pair.
    pub fn read(json: &[u8]) -> serde_json::Result<Self> {
        // A derived struct would also accept an array.
        if json.trim_ascii_start().starts_with(b"[") {
            return Err(serde_json::Error::custom("expected an object, found an array"));
        }
        serde_json::from_slice(json).or_else(|_| {
            let mut working = push_source::WorkingMemory::new(json.len());
            let repaired = working.repair_json(json).map_err(serde_json::Error::custom)?;

            let mut value: Value =
                serde_json::from_slice(&repaired).or_else(|_| parse_by_entry(&repaired))?;
            remove_nulls(&mut value);
            Option::<Self>::deserialize(&value)
                .map(Option::unwrap_or_default)
                .or_else(|error| Self::from_valid_entries(value).ok_or(error))
        })
    }

    /// Decodes a payload without its invalid entries. Returns `None` if no entry is valid.
    fn from_valid_entries(mut value: Value) -> Option<Self> {
        let fields = value.as_object_mut()?;

        let mut invalid_entries = remove_invalid::<Log>(fields.get_mut("logs"))
            + remove_invalid::<Exception>(fields.get_mut("exceptions"))
            + remove_invalid::<Measurement>(fields.get_mut("measurements"))
            + remove_invalid::<Event>(fields.get_mut("events"));

        let mut traces = None;
        if let Some(json) = fields.remove("traces") {
            let decoded = otlp_salvage::decode(Kind::Traces, Encoding::Json, json.to_string().into());
            invalid_entries += decoded.as_ref().map_or(1, |decoded| decoded.skipped.count);
            traces = decoded.ok().map(|decoded| decoded.telemetry).filter(|traces| traces.items() > 0);
        }

        let payload = Self { invalid_entries, traces, ..Self::deserialize(value).ok()? };
        (payload.traces.is_some() || payload.counts() != [0; 4]).then_some(payload)
    }

    /// Returns the numbers of logs, exceptions, measurements and events. Each becomes one line.
    pub fn counts(&self) -> [usize; 4] {
        [self.logs.len(), self.exceptions.len(), self.measurements.len(), self.events.len()]
    }

    /// Returns one line per log, exception, measurement and event, each including the fields of `meta`.
    pub fn lines(&self) -> impl Iterator<Item = LineFields> {
        let meta = self.meta.pairs();
        let logs = self.logs.iter().map(Log::pairs);
        let exceptions = self.exceptions.iter().map(Exception::pairs);
        let measurements = self.measurements.iter().map(Measurement::pairs);
        let lines = logs.chain(exceptions).chain(measurements).chain(self.events.iter().map(Event::pairs));
        lines.map(move |mut pairs| {
            pairs.0.extend_from_slice(&meta.0);
            pairs.deduplicated()
        })
    }
}

impl Log {
    fn pairs(&self) -> LineFields {
        let mut pairs = LineFields::new("log", &self.timestamp);
        pairs.set_all("", [("message", &*self.message), ("level", &*self.level)]);
        pairs.set_map("context_", &self.context);
        pairs.trace(&self.trace);
        pairs
    }
}

impl Exception {
    fn pairs(&self) -> LineFields {
        let mut stack = format!("{}: {}", self.kind, self.value);
        for Frame { function, module, filename, lineno, colno } in
            self.stacktrace.iter().flat_map(|stack| &stack.frames)
        {
            let module = if module.is_empty() { String::new() } else { format!("{module}|") };
            stack.push_str(&format!("\n  at {function} ({module}{filename}:{lineno}:{colno})"));
        }
        let hash = xxh3_64(self.value.as_bytes()).to_string();
        let mut pairs = LineFields::new("exception", &self.timestamp);
        pairs.set_all(
            "",
            [("type", &*self.kind), ("value", &*self.value), ("stacktrace", &*stack), ("hash", &*hash)],
        );
        pairs.set_map("context_", &self.context);
        pairs.trace(&self.trace);
        pairs
    }
}

impl Measurement {
    fn pairs(&self) -> LineFields {
        let mut pairs = LineFields::new("measurement", &self.timestamp);
        pairs.set("type", &self.kind);
        for (name, value) in &self.values {
            pairs.set(name, &format!("{value:.6}"));
        }
        pairs.trace(&self.trace);
        pairs.set_map("context_", &self.context);
        for (name, value) in &self.values {
            pairs.put(format!("value_{name}"), Field::Number(*value));
        }
        pairs
    }
}

impl Event {
    fn pairs(&self) -> LineFields {
        let mut pairs = LineFields::new("event", &self.timestamp);
        pairs.set_all("event_", [("name", &*self.name), ("domain", &*self.domain)]);
        pairs.set_map("event_data_", &self.attributes);
        pairs.trace(&self.trace);
        pairs
    }
}

impl Meta {
    fn pairs(&self) -> LineFields {
        let Self { sdk, app, user, session, page, browser, view } = self;
        let mut pairs = LineFields::default();
        let integrations: Vec<String> = sdk
            .integrations
            .iter()
            .map(|integration| format!("{}:{}", integration.name, integration.version))
            .collect();
        pairs.set_all(
            "sdk_",
            [("name", &*sdk.name), ("version", &*sdk.version), ("integrations", &*integrations.join(","))],
        );
        let App { name, namespace, release, version, environment } = app;
        pairs.set_all(
            "app_",
            [
                ("name", &**name),
                ("namespace", namespace),
                ("release", release),
                ("version", version),
                ("environment", environment),
            ],
        );
        pairs.set_all("user_", [("email", &*user.email), ("id", &*user.id), ("username", &*user.username)]);
        pairs.set_map("user_attr_", &user.attributes);
        pairs.set("session_id", &session.id);
        pairs.set_map("session_attr_", &session.attributes);
        pairs.set_all("page_", [("id", &*page.id), ("url", &*page.url)]);
        pairs.set_map("page_attr_", &page.attributes);
        let Browser { name, version, os, mobile, user_agent, language, viewport_width, viewport_height } =
            browser;
        pairs.set_all(
            "browser_",
            [
                ("name", &**name),
                ("version", version),
                ("os", os),
                ("mobile", if *mobile { "true" } else { "false" }),
                ("userAgent", user_agent),
                ("language", language),
                ("viewportWidth", viewport_width),
                ("viewportHeight", viewport_height),
            ],
        );
        pairs.set("view_name", &view.name);
        pairs
    }
}

/// Fuzzing entry point for Faro payloads.
pub fn fuzz(data: &[u8]) {
    let Ok(payload) = Payload::read(data) else { return };
    for line in payload.lines() {
        drop((line.logfmt(), line.json()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn negative_frame_positions_are_accepted() {
        let json = r#"{"exceptions": [{"stacktrace": {"frames": [{"lineno": -1, "colno": -1}]}}]}"#;
        let payload: Payload = serde_json::from_str(json).unwrap();
        let frame = &payload.exceptions[0].stacktrace.as_ref().unwrap().frames[0];
        assert_eq!((frame.lineno, frame.colno), (-1, -1));
    }

    #[test]
    fn invalid_span_costs_only_itself() {
        let json =
            br#"{"traces":{"resourceSpans":[{"scopeSpans":[{"spans":[{"traceId":"x"},{"name":"a"}]}]}]}}"#;

        let payload = Payload::read(json).unwrap();
        assert_eq!((payload.traces.unwrap().items(), payload.invalid_entries), (1, 1));
    }
}
