//! Builds an export request from individual items, grouping them by resource, scope and metric.

use std::collections::BTreeMap;

use bytes::Bytes;
use proto::write::{self, OpenMessage};

use crate::entry::Entry;
use crate::message::Message;
use crate::telemetry::Kind;

/// A builder for an export request.
#[derive(Debug)]
pub struct ExportBuilder {
    kind: Kind,
    request: Group,
}

/// A node of the request tree: a resource, scope, metric or data message.
#[derive(Debug, Default)]
struct Group {
    items: Vec<u8>,
    /// The child groups, keyed by field number and their own encoded fields.
    children: BTreeMap<(u32, Vec<u8>), Group>,
}

impl ExportBuilder {
    /// Creates an empty request.
    #[must_use]
    pub fn new(kind: Kind) -> Self {
        Self { kind, request: Group::default() }
    }

    /// Adds a span, log record or data point.
    pub fn add(&mut self, entry: &Entry<'_>) {
        let encode_as_field = |message: &Message<'_>| {
            let mut out = Vec::new();
            write::message(1, &mut out, |out| message.write(out));
            let schema_url = message.schema_url();
            if !schema_url.is_empty() {
                write::bytes(3, schema_url.as_bytes(), &mut out);
            }
            out
        };
        let mut group = self.request.children.entry((1, encode_as_field(&entry.resource.0))).or_default();
        group = group.children.entry((2, encode_as_field(&entry.scope.0))).or_default();
        let mut number = 2;
        if self.kind == Kind::Metrics {
            group = group.children.entry((2, entry.metric.0.to_vec())).or_default();
            group = group
                .children
                .entry((entry.data.kind.field_number(), entry.data.message.to_vec()))
                .or_default();
            number = 1;
        }
        write::message(number, &mut group.items, |out| entry.write_item(out));
    }

    /// Encodes the export request.
    #[must_use]
    pub fn finish(self) -> Bytes {
        let mut out = Vec::new();
        self.request.write(&mut out);
        out.into()
    }
}

impl Group {
    fn write(&self, out: &mut Vec<u8>) {
        for ((number, own_fields), group) in &self.children {
            let open = OpenMessage::new(*number, 3, out);
            out.extend_from_slice(own_fields);
            group.write(out);
            open.close(out);
        }
        out.extend_from_slice(&self.items);
    }
}
