//! An item with its enclosing messages, as [`crate::Telemetry::rewrite`] passes it to a callback.

use std::borrow::Cow;

use crate::message::Message;
use crate::origin::Origin;
use crate::telemetry::Kind;
use crate::views::{
    Attributes, AttributesMut, DataPoint, LogRecord, Metric, MetricData, Resource, Scope, Span, SpanEvent,
};

/// The level at which entries are visited.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Level {
    /// Resources.
    Resource,
    /// Scopes.
    Scope,
    /// Whole metrics. For traces and logs, this is the same as [`Level::Item`].
    Metric,
    /// Spans, data points and log records.
    Item,
}

/// An item being edited, with its enclosing messages. All of the messages can be modified. Those of other
/// signals and of lower levels are empty.
#[derive(Clone, Debug)]
pub struct Entry<'a> {
    /// The signal type.
    pub kind: Kind,
    /// The level of the entry.
    pub level: Level,
    /// The resource.
    pub resource: Resource<'a>,
    /// The instrumentation scope.
    pub scope: Scope<'a>,
    /// The span.
    pub span: Span<'a>,
    /// The current event of the span during [`Entry::retain_events`].
    pub event: SpanEvent<'a>,
    /// The log record.
    pub record: LogRecord<'a>,
    /// The metric. It includes its data only at [`Level::Metric`].
    pub metric: Metric<'a>,
    /// The data of the point's metric, without its points.
    pub data: MetricData<'a>,
    /// The data point.
    pub point: DataPoint<'a>,
    /// The number of points that the point's metric had before this pass.
    pub point_count: usize,
    /// The metadata of the request that carried the item.
    pub origin: Option<&'a Origin>,
}

impl<'a> Entry<'a> {
    /// Creates an entry whose messages are empty.
    #[must_use]
    pub fn empty(kind: Kind, level: Level) -> Self {
        Self {
            kind,
            level,
            resource: Resource::default(),
            scope: Scope::default(),
            span: Span::default(),
            event: SpanEvent::default(),
            record: LogRecord::default(),
            metric: Metric::default(),
            data: MetricData::default(),
            point: DataPoint::default(),
            point_count: 0,
            origin: None,
        }
    }

    /// Returns the attributes of the span, log record or data point.
    #[inline]
    #[must_use]
    pub fn attributes(&self) -> Attributes<'_, 'a> {
        match self.kind {
            Kind::Traces => self.span.attributes(),
            Kind::Logs => self.record.attributes(),
            Kind::Metrics => self.point.attributes(),
        }
    }

    /// Returns the attributes of the span, log record or data point for editing.
    #[inline]
    pub fn attributes_mut(&mut self) -> AttributesMut<'_, 'a> {
        match self.kind {
            Kind::Traces => self.span.attributes_mut(),
            Kind::Logs => self.record.attributes_mut(),
            Kind::Metrics => self.point.attributes_mut(),
        }
    }

    /// Returns the trace ID of the span or log record. It is empty for metrics.
    #[must_use]
    pub fn trace_id(&self) -> Cow<'a, [u8]> {
        match self.kind {
            Kind::Traces => self.span.trace_id(),
            Kind::Logs => self.record.trace_id(),
            Kind::Metrics => Cow::default(),
        }
    }

    /// Appends the encoded fields of the span, log record or data point.
    pub fn write_item(&self, out: &mut Vec<u8>) {
        match self.kind {
            Kind::Traces => self.span.write(out),
            Kind::Logs => self.record.write(out),
            Kind::Metrics => self.point.message().write(out),
        }
    }

    /// Returns the message that a rewrite visits at this level, if that is below the scope.
    #[inline]
    pub(crate) fn visited_message(&mut self) -> &mut Message<'a> {
        match (self.kind, self.level) {
            (Kind::Traces, _) => &mut self.span.0,
            (Kind::Logs, _) => &mut self.record.0,
            (Kind::Metrics, Level::Metric) => &mut self.metric.0,
            (Kind::Metrics, _) => self.point.message_mut(),
        }
    }

    /// Calls `edit` for each span event, with the event in [`Entry::event`] and its index as the argument.
    /// Events for which `edit` returns false are removed.
    pub fn retain_events(&mut self, mut edit: impl FnMut(&mut Self, usize) -> bool) {
        let events = self.span.encoded_events();
        let mut retained = Vec::with_capacity(events.len());
        let mut is_changed = false;

        for (index, event) in events.into_iter().enumerate() {
            self.event = SpanEvent(Message::from_cow(event.into_bytes()));
            let keep = edit(self, index);
            is_changed |= !keep || self.event.0.is_changed();
            if keep {
                retained.push(self.event.encode());
            }
        }

        self.event = SpanEvent::default();
        if is_changed {
            self.span.set_events(retained);
        }
    }
}
