//! Encodes spans that were decoded from other formats as OTLP.

use std::collections::{BTreeMap, HashSet};

pub(super) use otlp::span::{Attributes, Event, Link, Span};
use otlp::{Kind, Part, RequestWriter, ResourceWriter, ScopeWriter, Telemetry, Value};
use proto::wire::Reader;
use push_source::Rejection;

use super::partial::{Decoded, SkippedItems};
use super::thrift::ReadError;
use crate::expansion;

/// The maximum number of tags, events or links of one span. An empty one takes a byte or two in a request,
/// and about fifty once decoded.
pub(super) const MAX_PER_SPAN: usize = 10_000;

/// The error for a span that exceeds [`MAX_PER_SPAN`].
pub(super) const TOO_MANY_FIELDS: &str = "a span has more than 10000 tags, events or references";

/// The maximum size of the converted spans of one request. A span of a few bytes takes at least fifty in
/// OTLP.
const MAX_ENCODED_BYTES: usize = 64 << 20;

/// The maximum number of blank spans in one request. They take one byte each and produce no output, so the
/// size limits do not bound the time that decoding them takes.
const MAX_BLANK_SPANS: usize = 100_000;

/// Checks that the top-level fields of a protobuf message are well-formed.
pub(super) fn check(content: &[u8]) -> Result<(), Rejection> {
    let mut rest = Reader::new(content);
    loop {
        match rest.field() {
            Ok(Some(_)) => {}
            Ok(None) => return Ok(()),
            Err(error) => return Err(Rejection::Malformed(error.to_string())),
        }
    }
}

/// Removes an attribute and returns its value.
pub(super) fn take<'a>(attributes: &mut Attributes<'a>, name: &str) -> Option<Value<'a>> {
    let at = attributes.iter().position(|(key, _)| key == name)?;
    Some(attributes.remove(at).1)
}

/// Removes an attribute and returns its value, or an empty string if it is missing or has another type.
pub(super) fn take_text(attributes: &mut Attributes<'_>, name: &str) -> String {
    take(attributes, name).and_then(|value| value.as_text().map(str::to_owned)).unwrap_or_default()
}

/// Keeps the last attribute of each name. OTLP requires unique names.
pub(super) fn deduplicate(attributes: &mut Attributes<'_>) {
    let mut is_last: Vec<bool> = {
        let mut seen = HashSet::<&str>::with_capacity(attributes.len());
        attributes.iter().rev().map(|(name, _)| seen.insert(&**name)).collect()
    };
    attributes.retain(|_| is_last.pop().unwrap_or(true));
}

/// Converts microseconds to nanoseconds. Negative values become 0.
pub(super) fn nanos(micros: i64) -> u64 {
    (micros.max(0) as u64).saturating_mul(1000)
}

/// Why a span was not added.
pub(super) enum SpanError {
    /// The span is invalid, which does not affect the others.
    Invalid(String),
    /// The span exceeds [`MAX_PER_SPAN`], which does not affect the others either.
    TooManyFields,
    /// The request has exceeded a limit.
    Limit(Rejection),
}

impl From<String> for SpanError {
    fn from(message: String) -> Self {
        Self::Invalid(message)
    }
}

impl From<ReadError> for SpanError {
    fn from(error: ReadError) -> Self {
        match error {
            ReadError::Malformed => Self::Invalid("a span has a field of the wrong Thrift type".to_owned()),
            ReadError::TooManyElements => Self::TooManyFields,
        }
    }
}

/// Encoded spans, grouped by resource and scope.
pub(super) struct SpanCollector {
    resources: BTreeMap<Vec<u8>, BTreeMap<Vec<u8>, Vec<u8>>>,
    items: usize,
    blank_spans: usize,
    skipped: SkippedItems,
    bytes: usize,
    /// The size of the resources, which are encoded once per span, and its limit.
    repeated_bytes: usize,
    max_repeated_bytes: usize,
}

impl SpanCollector {
    /// Creates a collection for the spans of a request of `size` bytes.
    pub fn new(size: usize) -> Self {
        let max_repeated_bytes = expansion::limit(size);
        Self {
            resources: BTreeMap::new(),
            items: 0,
            blank_spans: 0,
            skipped: SkippedItems::default(),
            bytes: 0,
            repeated_bytes: 0,
            max_repeated_bytes,
        }
    }

    /// Counts a span that is skipped because it has neither IDs nor a name.
    pub fn skip_blank(&mut self) -> Result<(), Rejection> {
        self.blank_spans += 1;
        if self.blank_spans > MAX_BLANK_SPANS {
            return Err(Rejection::Malformed(format!(
                "the request has more than {MAX_BLANK_SPANS} spans without IDs or a name"
            )));
        }
        Ok(())
    }

    /// Counts a span that is invalid. Fails if the request as a whole must be rejected.
    pub fn skip(&mut self, error: SpanError) -> Result<(), Rejection> {
        match error {
            SpanError::Invalid(message) => self.skipped.add(|| message),
            SpanError::TooManyFields => {
                self.skipped.oversized += 1;
                self.skipped.add(|| TOO_MANY_FIELDS.to_owned())
            }
            SpanError::Limit(rejection) => Err(rejection),
        }
    }

    /// Adds a span. `scope` holds the scope's name and version.
    pub fn add(
        &mut self,
        resource: &Attributes<'_>,
        scope: [&str; 2],
        span: &Span<'_>,
    ) -> Result<(), Rejection> {
        let mut resource_bytes = Vec::new();
        for (key, value) in resource {
            ResourceWriter::new(&mut resource_bytes).attribute(key, value);
        }
        self.repeated_bytes += resource_bytes.len();
        if self.repeated_bytes > self.max_repeated_bytes {
            return Err(expansion::exceeded(self.max_repeated_bytes));
        }
        let [name, version] = scope;
        let mut scope_bytes = Vec::new();
        if !name.is_empty() {
            ScopeWriter::new(&mut scope_bytes).name(name);
        }
        if !version.is_empty() {
            ScopeWriter::new(&mut scope_bytes).version(version);
        }
        let spans = self.resources.entry(resource_bytes).or_default().entry(scope_bytes).or_default();
        let before = spans.len();
        span.write(spans);
        self.items += 1;
        self.bytes += spans.len() - before;
        if self.bytes > MAX_ENCODED_BYTES {
            return Err(Rejection::Malformed(format!(
                "the converted spans exceed {MAX_ENCODED_BYTES} bytes; send fewer spans per request"
            )));
        }
        Ok(())
    }

    /// Returns the added spans, and those that were skipped.
    pub fn finish(self) -> Decoded {
        let mut out = Vec::with_capacity(self.bytes + 1024);
        for (resource_bytes, scopes) in self.resources {
            RequestWriter::new(&mut out).resource_group(|group| {
                group.encoded_resource(&resource_bytes);
                for (scope_bytes, spans) in scopes {
                    group.scope_group(|group| {
                        group.encoded_scope(&scope_bytes);
                        group.append(&spans);
                    });
                }
            });
        }

        let part = Part { bytes: out.into(), items: self.items, ..Part::default() };
        Decoded { telemetry: Telemetry::from_part(Kind::Traces, part), skipped: self.skipped }
    }
}
