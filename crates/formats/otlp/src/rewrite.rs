//! Edits telemetry by re-encoding it in a single pass. Unchanged messages are copied verbatim.

use bytes::Bytes;
use proto::wire::Reader;
use proto::write::{self, OpenMessage, varint_len};

use crate::check;
use crate::entry::{Entry, Level};
use crate::message::{FieldValue, Message};
use crate::schema;
use crate::telemetry::{Kind, Part, Telemetry};
use crate::value::length_delimited_fields;
use crate::views::{DataPoint, Metric, MetricData, MetricKind, Points};
use crate::walk::Group;

/// A callback that edits an entry and returns whether to keep it.
type Edit<'e> = dyn FnMut(&mut Entry<'_>) -> bool + 'e;

impl Telemetry {
    /// Calls `edit` for each entry at `level`. The callback may modify the entry, and returns whether to keep
    /// it.
    ///
    /// Groups that become empty are removed, and the receipts of parts that become empty are acknowledged.
    #[must_use]
    pub fn rewrite(self, level: Level, edit: &mut Edit<'_>) -> Self {
        let kind = self.kind();
        let mut rewritten = Self::empty(kind);
        for part in self.into_parts() {
            let part = rewrite(kind, level, part, edit);
            if part.bytes.is_empty() {
                part.receipt.acknowledge();
            } else {
                rewritten.push(part);
            }
        }
        rewritten
    }
}

fn rewrite(kind: Kind, level: Level, part: Part, edit: &mut Edit<'_>) -> Part {
    let mut pass = RewritePass::new(kind, level, &part, edit);
    for (_, resource) in length_delimited_fields(Reader::new(&part.bytes)) {
        pass.rewrite_group(resource, 0);
    }
    if !pass.is_changed {
        return part;
    }
    let (out, removed_items) = (pass.out, pass.removed_items);
    Part { bytes: Bytes::from(out), items: part.items.saturating_sub(removed_items), ..part }
}

/// One pass through a part.
struct RewritePass<'a, 'e, 'f> {
    edit: &'e mut Edit<'f>,
    entry: Entry<'a>,
    out: Vec<u8>,
    is_changed: bool,
    /// The number of removed items.
    removed_items: usize,
    /// The field buffer, which is reused between items.
    field_buffer: Vec<(u32, FieldValue<'a>)>,
}

impl<'a, 'e, 'f> RewritePass<'a, 'e, 'f> {
    fn new(kind: Kind, level: Level, part: &'a Part, edit: &'e mut Edit<'f>) -> Self {
        let entry = Entry { origin: part.origin.as_deref(), ..Entry::empty(kind, level) };
        // Reserve space for one new attribute per item, because growing would copy the whole buffer.
        let out = Vec::with_capacity(part.bytes.len() + part.items * 32 + 1024);
        Self { edit, entry, out, is_changed: false, removed_items: 0, field_buffer: Vec::new() }
    }

    fn group_header(&mut self, depth: usize) -> &mut Message<'a> {
        if depth == 0 { &mut self.entry.resource.0 } else { &mut self.entry.scope.0 }
    }

    /// Rewrites a resource or a scope and returns whether it is kept.
    fn rewrite_group(&mut self, content: &'a [u8], depth: usize) -> bool {
        let group = Group::read(content);
        *self.group_header(depth) = group.header();
        let is_target_level = matches!((self.entry.level, depth), (Level::Resource, 0) | (Level::Scope, 1));
        if is_target_level && !(self.edit)(&mut self.entry) {
            return self.drop_group(content, depth);
        }
        let open = OpenMessage::new([1, 2][depth], varint_len(content.len() as u64), &mut self.out);
        let header_at = self.out.len();
        let mut header_len = self.write_header(depth, header_at, 0);
        let (mut child_count, mut retained_count) = (0, 0);
        for content in group.children() {
            child_count += 1;
            retained_count += usize::from(self.rewrite_child(content, depth));
        }
        if child_count > 0 && retained_count == 0 {
            open.remove(&mut self.out);
            return false;
        }
        if self.group_header(depth).is_changed() {
            self.is_changed = true;
            header_len = self.write_header(depth, header_at, header_len);
        }
        debug_assert!(header_at + header_len <= self.out.len());
        let schema_url = self.group_header(depth).schema_url();
        if !schema_url.is_empty() {
            write::bytes(3, schema_url.as_bytes(), &mut self.out);
        }
        open.close(&mut self.out);
        true
    }

    /// Replaces `len` bytes at `at` with the group's resource or scope, and returns the new length.
    fn write_header(&mut self, depth: usize, at: usize, len: usize) -> usize {
        let group_header = std::mem::take(self.group_header(depth));
        let mut header = Vec::new();
        write::message(1, &mut header, |out| group_header.write(out));
        *self.group_header(depth) = group_header;
        let written = header.len();
        self.out.splice(at..at + len, header);
        written
    }

    fn drop_group(&mut self, content: &[u8], depth: usize) -> bool {
        let request = schema::request(self.entry.kind);
        let schema = schema::nested(request, 1)
            .and_then(|group| if depth == 0 { Some(group) } else { schema::nested(group, 2) });
        self.removed_items +=
            schema.and_then(|schema| check::check(content, schema).ok()).unwrap_or(0) as usize;
        self.is_changed = true;
        false
    }

    /// Rewrites a child of a group and returns whether it is kept.
    fn rewrite_child(&mut self, content: &'a [u8], depth: usize) -> bool {
        let is_metric = self.entry.kind == Kind::Metrics;
        match (depth, self.entry.level) {
            (0, Level::Resource) | (1, Level::Resource | Level::Scope) => {
                write::bytes(2, content, &mut self.out);
                true
            }
            (0, _) => self.rewrite_group(content, 1),
            (_, Level::Item) if is_metric => self.rewrite_metric(content),
            _ => self.rewrite_item(2, content),
        }
    }

    /// Rewrites the data points of a metric and returns whether the metric is kept.
    fn rewrite_metric(&mut self, content: &'a [u8]) -> bool {
        let data = length_delimited_fields(Reader::new(content))
            .filter_map(|(number, content)| Some((MetricKind::from_field_number(number)?, content)))
            .last();
        let Some((shape, data)) = data else {
            write::bytes(2, content, &mut self.out);
            return true;
        };
        self.entry.point = DataPoint::new(shape, &[]);
        self.entry.point_count =
            length_delimited_fields(Reader::new(data)).filter(|(number, _)| *number == 1).count();
        self.entry.metric =
            Metric(Message::without(content, |number| MetricKind::from_field_number(number).is_some()));
        self.entry.data = MetricData { kind: shape, message: Message::without(data, |number| number == 1) };
        let open = OpenMessage::new(2, varint_len(content.len() as u64), &mut self.out);
        let header_at = self.out.len();
        self.entry.metric.write(&mut self.out);
        let header_end = self.out.len();
        let open_data = OpenMessage::new(shape.field_number(), varint_len(data.len() as u64), &mut self.out);
        let (mut points, mut retained_count) = (0, 0);
        for (_, point) in length_delimited_fields(Reader::new(data)).filter(|(number, _)| *number == 1) {
            points += 1;
            retained_count += usize::from(self.rewrite_item(1, point));
        }
        if points > 0 && retained_count == 0 {
            open.remove(&mut self.out);
            return false;
        }
        self.entry.data.write(&mut self.out);
        open_data.close(&mut self.out);
        self.is_changed |= self.entry.data.is_changed() || self.entry.metric.0.is_changed();
        if self.entry.metric.0.is_changed() {
            let mut header = Vec::new();
            self.entry.metric.write(&mut header);
            self.out.splice(header_at..header_end, header);
        }
        open.close(&mut self.out);
        true
    }

    /// Edits an item and returns whether it is kept.
    fn rewrite_item(&mut self, number: u32, content: &'a [u8]) -> bool {
        *self.entry.visited_message() = Message::reusing(content, std::mem::take(&mut self.field_buffer));
        let keep = (self.edit)(&mut self.entry);
        let item = std::mem::take(self.entry.visited_message());
        if !keep {
            self.is_changed = true;
            self.removed_items += self.items_in(content);
        } else if item.is_changed() {
            self.is_changed = true;
            let open = OpenMessage::new(number, varint_len(content.len() as u64), &mut self.out);
            item.write(&mut self.out);
            open.close(&mut self.out);
        } else {
            write::bytes(number, content, &mut self.out);
        }
        self.field_buffer = item.into_field_buffer();
        keep
    }

    fn items_in(&self, item: &[u8]) -> usize {
        if self.entry.kind == Kind::Metrics && self.entry.level == Level::Metric {
            Points::from_metric(item).map_or(0, |points| points.iter().count())
        } else {
            1
        }
    }
}
