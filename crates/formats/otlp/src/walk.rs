//! Iterates over resources, scopes and items in place.

use proto::wire::Reader;

use crate::message::Message;
use crate::telemetry::{Part, Telemetry};
use crate::value::{length_delimited_fields, text};
use crate::views::{LogRecord, Metric, Resource, Scope, Span};

/// The field of a request that holds its resource groups.
pub(crate) const RESOURCES: u32 = 1;
/// The field of a group that holds its resource or its scope.
pub(crate) const HEADER: u32 = 1;
/// The field of a group that holds its scopes or its items.
pub(crate) const CHILDREN: u32 = 2;
/// The field of a group that holds its schema URL.
pub(crate) const SCHEMA_URL: u32 = 3;

/// A resource or a scope, with its children.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Group<'a> {
    /// The `Resource` or `InstrumentationScope`.
    header: &'a [u8],
    schema_url: &'a [u8],
    content: &'a [u8],
}

impl<'a> Group<'a> {
    /// Reads a `ResourceSpans`, a `ScopeSpans`, or their equivalent for metrics or logs.
    pub(crate) fn read(content: &'a [u8]) -> Self {
        let mut group = Self { header: &[], schema_url: &[], content };
        for (number, field) in length_delimited_fields(Reader::new(content)) {
            match number {
                HEADER => group.header = field,
                SCHEMA_URL => group.schema_url = field,
                _ => {}
            }
        }
        group
    }

    /// The resource or scope itself.
    pub(crate) fn header(&self) -> Message<'a> {
        Message::with_schema_url(self.header, text(self.schema_url))
    }

    /// Like [`Self::header`], but reuses the buffers of `message`.
    pub(crate) fn load_header(&self, message: &mut Message<'a>) {
        message.reset_with_schema_url(self.header, text(self.schema_url));
    }

    pub(crate) fn children(&self) -> impl Iterator<Item = &'a [u8]> + use<'a> {
        length_delimited_fields(Reader::new(self.content))
            .filter(|(number, _)| *number == CHILDREN)
            .map(|(_, content)| content)
    }
}

/// A resource with its scopes: a `ResourceSpans`, `ResourceMetrics` or `ResourceLogs`.
#[derive(Clone, Copy, Debug)]
pub struct ResourceGroup<'a>(Group<'a>);

impl<'a> ResourceGroup<'a> {
    /// Returns the resource.
    #[must_use]
    pub fn resource(&self) -> Resource<'a> {
        Resource(self.0.header())
    }

    /// Iterates over the scopes.
    pub fn scopes(&self) -> impl Iterator<Item = ScopeGroup<'a>> + use<'a> {
        self.0.children().map(|content| ScopeGroup(Group::read(content)))
    }

    /// Returns the encoded group.
    #[must_use]
    pub fn content(&self) -> &'a [u8] {
        self.0.content
    }
}

/// A scope with its items: a `ScopeSpans`, `ScopeMetrics` or `ScopeLogs`. The caller must select the
/// iterator that matches [`Telemetry::kind`].
#[derive(Clone, Copy, Debug)]
pub struct ScopeGroup<'a>(Group<'a>);

impl<'a> ScopeGroup<'a> {
    /// Returns the scope.
    #[must_use]
    pub fn scope(&self) -> Scope<'a> {
        Scope(self.0.header())
    }

    /// Iterates over the spans of traces.
    pub fn spans(&self) -> impl Iterator<Item = Span<'a>> + use<'a> {
        self.0.children().map(Span::new)
    }

    /// Iterates over the metrics.
    pub fn metrics(&self) -> impl Iterator<Item = Metric<'a>> + use<'a> {
        self.0.children().map(Metric::new)
    }

    /// Iterates over the records of logs.
    pub fn log_records(&self) -> impl Iterator<Item = LogRecord<'a>> + use<'a> {
        self.0.children().map(LogRecord::new)
    }

    /// Iterates over the encoded spans, metrics or log records.
    pub fn encoded_items(&self) -> impl Iterator<Item = &'a [u8]> + use<'a> {
        self.0.children()
    }
}

impl Part {
    /// Iterates over the resources.
    pub fn resources(&self) -> impl Iterator<Item = ResourceGroup<'_>> {
        length_delimited_fields(Reader::new(&self.bytes))
            .filter(|(number, _)| *number == RESOURCES)
            .map(|(_, content)| ResourceGroup(Group::read(content)))
    }
}

impl Telemetry {
    /// Iterates over the resources.
    pub fn resources(&self) -> impl Iterator<Item = ResourceGroup<'_>> {
        self.parts().iter().flat_map(Part::resources)
    }

    /// Iterates over the scopes of all resources.
    pub fn scopes(&self) -> impl Iterator<Item = ScopeGroup<'_>> {
        self.resources().flat_map(|group| group.scopes())
    }

    /// Iterates over all spans. The telemetry must be traces.
    pub fn spans(&self) -> impl Iterator<Item = Span<'_>> {
        self.scopes().flat_map(|group| group.spans())
    }

    /// Iterates over all log records. The telemetry must be logs.
    pub fn log_records(&self) -> impl Iterator<Item = LogRecord<'_>> {
        self.scopes().flat_map(|group| group.log_records())
    }
}
