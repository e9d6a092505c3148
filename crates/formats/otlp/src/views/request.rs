//! The messages that enclose the items of an export request. They have the same fields for all signals.

use std::borrow::Cow;

use proto::write;

use super::logs::LogRecordWriter;
use super::metrics::MetricWriter;
use super::traces::SpanWriter;

message! {
    /// The entity that produced telemetry.
    Resource, ResourceWriter {
        1: key_values => attributes, attributes_mut;
        2: uint32 => dropped_attributes_count, set_dropped_attributes_count;
    }
}

message! {
    /// An instrumentation scope.
    Scope, ScopeWriter {
        1: string => name, set_name;
        2: string => version, set_version;
        3: key_values => attributes, attributes_mut;
        4: uint32 => dropped_attributes_count, set_dropped_attributes_count;
    }
}

writer! {
    /// Appends resources with their items to an export request.
    RequestWriter
}
nested_writer!(RequestWriter, 1 => resource_group(ResourceGroupWriter));

impl RequestWriter<'_> {
    /// Appends the output of a [`ResourceGroupWriter`].
    pub fn encoded_resource_group(&mut self, group: &[u8]) {
        write::bytes(1, group, self.0);
    }
}

writer! {
    /// Appends the fields of a `ResourceSpans`, `ResourceMetrics` or `ResourceLogs`.
    ResourceGroupWriter
}
nested_writer!(ResourceGroupWriter, 1 => resource(ResourceWriter));
nested_writer!(ResourceGroupWriter, 2 => scope_group(ScopeGroupWriter));

impl ResourceGroupWriter<'_> {
    /// Appends the output of a [`ResourceWriter`].
    pub fn encoded_resource(&mut self, resource: &[u8]) {
        write::bytes(1, resource, self.0);
    }

    /// Appends the output of a [`ScopeGroupWriter`].
    pub fn encoded_scope_group(&mut self, group: &[u8]) {
        write::bytes(2, group, self.0);
    }
}

writer! {
    /// Appends the fields of a `ScopeSpans`, `ScopeMetrics` or `ScopeLogs`.
    ScopeGroupWriter
}
nested_writer!(ScopeGroupWriter, 1 => scope(ScopeWriter));
nested_writer!(ScopeGroupWriter, 2 => span(SpanWriter));
nested_writer!(ScopeGroupWriter, 2 => metric(MetricWriter));
nested_writer!(ScopeGroupWriter, 2 => log_record(LogRecordWriter));

impl ScopeGroupWriter<'_> {
    /// Appends the output of a [`ScopeWriter`].
    pub fn encoded_scope(&mut self, scope: &[u8]) {
        write::bytes(1, scope, self.0);
    }

    /// Returns the buffer, to which [`crate::encode::metric`] can append.
    pub fn buffer(&mut self) -> &mut Vec<u8> {
        self.0
    }

    /// Appends an encoded span, metric or log record.
    pub fn encoded_item(&mut self, item: &[u8]) {
        write::bytes(2, item, self.0);
    }
}

/// Defines access to the schema URL of a resource or a scope, which is encoded in the enclosing group.
macro_rules! schema_url {
    ($view:ident, $group_writer:ident) => {
        impl<'a> $view<'a> {
            /// Returns the schema URL.
            #[must_use]
            pub fn schema_url(&self) -> Cow<'a, str> {
                self.0.schema_url()
            }

            /// Sets the schema URL.
            pub fn set_schema_url(&mut self, url: impl Into<String>) {
                self.0.set_schema_url(url.into());
            }
        }

        impl $group_writer<'_> {
            /// Appends the schema URL, unless it is empty.
            pub fn schema_url(&mut self, url: &str) {
                if !url.is_empty() {
                    write::bytes(3, url.as_bytes(), self.0);
                }
            }
        }
    };
}

schema_url!(Resource, ResourceGroupWriter);
schema_url!(Scope, ScopeGroupWriter);
