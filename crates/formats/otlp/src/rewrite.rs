//! Edits telemetry in a single pass. Unchanged bytes are copied verbatim, and an unchanged part is not copied.

use bytes::Bytes;
use proto::wire::Reader;
use proto::write::{self, OpenMessage, varint_len};

use crate::check;
use crate::entry::{Entry, Level};
use crate::message::Message;
use crate::patch::{Field, Patch};
use crate::schema;
use crate::seek::split_field;
use crate::telemetry::{Kind, Part, Telemetry};
use crate::views::{DataPoint, MetricKind, Points};
use crate::walk::{CHILDREN, Group, HEADER, RESOURCES, SCHEMA_URL};

/// The field of a metric's data that holds its points.
const POINTS: u32 = 1;
/// The output has space for one new attribute per item, because growing would copy the whole buffer.
const SPARE_BYTES_PER_ITEM: usize = 32;
const SPARE_BYTES: usize = 1024;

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
    let resources = Field::all(Reader::new(&part.bytes)).filter(|field| field.number == RESOURCES);
    if !rewrite_all(resources, |resource| pass.rewrite_group(resource, 0)) {
        // Unknown fields would otherwise remain as a request without data.
        return Part { bytes: Bytes::new(), items: 0, ..part };
    }

    let items = part.items.saturating_sub(pass.removed_items);
    match pass.patch.finish() {
        Some(bytes) => Part { bytes: bytes.into(), items, ..part },
        None => part,
    }
}

/// One pass through a part.
struct RewritePass<'a, 'e, 'f> {
    edit: &'e mut Edit<'f>,
    entry: Entry<'a>,
    patch: Patch<'a>,
    /// The number of removed items.
    removed_items: usize,
}

impl<'a, 'e, 'f> RewritePass<'a, 'e, 'f> {
    fn new(kind: Kind, level: Level, part: &'a Part, edit: &'e mut Edit<'f>) -> Self {
        let entry = Entry { origin: part.origin.as_deref(), ..Entry::empty(kind, level) };
        let patch = Patch::new(&part.bytes, part.items * SPARE_BYTES_PER_ITEM + SPARE_BYTES);
        Self { edit, entry, patch, removed_items: 0 }
    }

    /// Rewrites a resource or a scope and returns whether it is kept.
    fn rewrite_group(&mut self, field: Field<'a>, depth: usize) -> bool {
        let group = self.patch.enter(field);
        Group::read(field.bytes()).load_header(group_header(&mut self.entry, depth));

        let is_target_level = matches!((self.entry.level, depth), (Level::Resource, 0) | (Level::Scope, 1));
        let keep = if is_target_level {
            self.edit_group(field.bytes(), depth)
        } else {
            rewrite_all(field.children(CHILDREN), |child| self.rewrite_child(child, depth))
        };

        let header = group_header(&mut self.entry, depth);
        if !keep {
            self.patch.remove(group);
        } else if header.is_changed() {
            self.patch.rebuild(group, |content, out| write_group(field.number, header, content, out));
        } else {
            self.patch.leave(group);
        }
        keep
    }

    /// Edits a resource or a scope and returns whether it is kept.
    fn edit_group(&mut self, content: &[u8], depth: usize) -> bool {
        if (self.edit)(&mut self.entry) {
            return true;
        }
        let request = schema::request(self.entry.kind);
        let schema = schema::nested(request, RESOURCES)
            .and_then(|group| if depth == 0 { Some(group) } else { schema::nested(group, CHILDREN) });
        self.removed_items +=
            schema.and_then(|schema| check::check(content, schema).ok()).unwrap_or(0) as usize;
        false
    }

    /// Rewrites a child of a group and returns whether it is kept.
    fn rewrite_child(&mut self, field: Field<'a>, depth: usize) -> bool {
        match (depth, self.entry.kind, self.entry.level) {
            (0, ..) => self.rewrite_group(field, 1),
            (_, Kind::Metrics, Level::Item) => self.rewrite_metric(field),
            _ => self.rewrite_item(field),
        }
    }

    /// Rewrites the data points of a metric and returns whether the metric is kept.
    fn rewrite_metric(&mut self, field: Field<'a>) -> bool {
        let Some((shape, data_field)) = metric_data(field.content) else { return true };
        self.entry.point = DataPoint::new(shape, &[]);
        self.entry.metric.0.reset(field.bytes());
        self.entry.metric.0.hide(MetricKind::is_field_number);
        self.entry.data.kind = shape;
        self.entry.data.message.reset(data_field.bytes());
        self.entry.data.message.hide(|number| number == POINTS);
        self.entry.point_count = data_field.children(POINTS).count();

        let (metric, data) = (self.patch.enter(field), self.patch.enter(data_field));
        if !rewrite_all(data_field.children(POINTS), |point| self.rewrite_item(point)) {
            self.patch.remove(metric);
            return false;
        }
        self.patch.leave(data);

        let entry = &self.entry;
        if entry.metric.0.is_changed() || entry.data.is_changed() {
            self.patch.rebuild(metric, |content, out| write_metric(entry, content, out));
        } else {
            self.patch.leave(metric);
        }
        true
    }

    /// Edits an item and returns whether it is kept.
    fn rewrite_item(&mut self, field: Field<'a>) -> bool {
        self.entry.visited_message().reset(field.bytes());
        let keep = (self.edit)(&mut self.entry);

        let item = self.entry.visited_message();
        if !keep {
            self.patch.replace(field, |_| {});
            self.removed_items += self.items_in(field.bytes());
        } else if item.is_changed() {
            self.patch.replace(field, |out| item.write_field(field.number, out));
        }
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

fn group_header<'e, 'a>(entry: &'e mut Entry<'a>, depth: usize) -> &'e mut Message<'a> {
    if depth == 0 { &mut entry.resource.0 } else { &mut entry.scope.0 }
}

/// Calls `rewrite` for each child, and returns whether their parent is kept: unless it has lost all of them.
fn rewrite_all<'a>(
    children: impl Iterator<Item = Field<'a>>,
    mut rewrite: impl FnMut(Field<'a>) -> bool,
) -> bool {
    let (mut is_empty, mut is_any_kept) = (true, false);
    for child in children {
        is_empty = false;
        is_any_kept |= rewrite(child);
    }
    is_empty || is_any_kept
}

fn metric_data(metric: Reader<'_>) -> Option<(MetricKind, Field<'_>)> {
    Field::all(metric).filter_map(|field| Some((MetricKind::from_field_number(field.number)?, field))).last()
}

/// Writes a group with a new resource or scope, and with the other fields in `content`.
fn write_group(number: u32, header: &Message<'_>, content: &[u8], out: &mut Vec<u8>) {
    let expected_len = content.len() + header.encoded_len() - header.content().len().min(content.len());
    let open = OpenMessage::new(number, varint_len(expected_len as u64), out);
    header.write_field(HEADER, out);
    copy_fields(|other| other != HEADER && other != SCHEMA_URL, content, out);

    let schema_url = header.schema_url();
    if !schema_url.is_empty() {
        write::bytes(SCHEMA_URL, schema_url.as_bytes(), out);
    }
    open.close(out);
}

/// Writes the metric of an entry with the points in `content`.
fn write_metric(entry: &Entry<'_>, content: &[u8], out: &mut Vec<u8>) {
    let open = OpenMessage::new(CHILDREN, varint_len(content.len() as u64), out);
    entry.metric.write(out);
    if let Some((_, data)) = metric_data(Reader::new(content)) {
        let open = OpenMessage::new(data.number, varint_len(data.bytes().len() as u64), out);
        copy_fields(|number| number == POINTS, data.bytes(), out);
        entry.data.write(out);
        open.close(out);
    }
    open.close(out);
}

fn copy_fields(is_selected: impl Fn(u32) -> bool, mut rest: &[u8], out: &mut Vec<u8>) {
    while let Some((number, _, after)) = split_field(rest) {
        if is_selected(number) {
            out.extend_from_slice(&rest[..rest.len() - after.len()]);
        }
        rest = after;
    }
}
