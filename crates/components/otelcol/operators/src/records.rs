//! Encodes the output of a pipeline as an OTLP export request.

use std::collections::BTreeMap;
use std::ops::Range;

use model::Receipt;
use otlp::{
    Kind, LogRecordWriter, Part, RequestWriter, Resource, ResourceWriter, ScopeGroupWriter, Telemetry,
};

use crate::entry::{Entry, Map, Value, severity_name};

/// The maximum size of the tags and lengths around a resource and a scope.
const GROUP_OVERHEAD_BYTES: usize = 32;

/// Encoded log records, grouped by resource and scope. Call [`Records::finish`] even if it is empty, because
/// it may hold receipts.
#[derive(Debug, Default)]
pub struct Records {
    /// The encoded records in the order of their arrival.
    encoded: Vec<u8>,
    /// The locations of the finished runs in `encoded`, by encoded resource and scope name.
    resources: BTreeMap<Vec<u8>, BTreeMap<String, Vec<Range<usize>>>>,
    run: Run,
    /// The encoded resource of the record that is being added.
    next_resource: Vec<u8>,
    count: usize,
    errors: u64,
    /// The receipts of entries that operators had buffered.
    receipts: Vec<Receipt>,
    /// If set, the entries are collected here instead of being encoded.
    entries: Option<Vec<Entry<'static>>>,
}

/// The most recent records that have the same resource and scope, such as those from one read of a file.
#[derive(Debug, Default)]
struct Run {
    /// The encoded resource, with the attributes in the order of the entries.
    resource: Vec<u8>,
    scope_name: String,
    /// The offset of the first record.
    start: usize,
}

impl Records {
    pub(crate) fn unencoded() -> Self {
        Self { entries: Some(Vec::new()), ..Self::default() }
    }

    pub(crate) fn into_entries(self) -> Vec<Entry<'static>> {
        self.entries.unwrap_or_default()
    }

    /// Reserves space for `bytes` of encoded records.
    pub fn reserve(&mut self, bytes: usize) {
        self.encoded.reserve(bytes);
    }

    /// Adds a record.
    pub fn push(&mut self, entry: &Entry<'_>) {
        if let Some(entries) = &mut self.entries {
            entries.push(entry.clone().take_owned());
            return;
        }

        self.next_resource.clear();
        if let Value::Map(pairs) = &entry.resource {
            write_resource(pairs, &mut self.next_resource);
        }
        if self.next_resource != self.run.resource || entry.scope_name != self.run.scope_name {
            self.finish_run();
            std::mem::swap(&mut self.run.resource, &mut self.next_resource);
            self.run.scope_name.clone_from(&entry.scope_name);
        }

        ScopeGroupWriter::new(&mut self.encoded).log_record(|record| write_record(entry, record));
        self.count += 1;
    }

    /// Assigns the records of the current run to their group.
    fn finish_run(&mut self) {
        let records = self.run.start..self.encoded.len();
        if records.is_empty() {
            return;
        }
        self.run.start = records.end;

        // Equal resources must have equal bytes.
        let mut attributes = Resource::new(&self.run.resource).attributes().to_vec();
        attributes.sort_by(|a, b| a.0.cmp(&b.0));
        let mut resource = Vec::with_capacity(self.run.resource.len());
        write_resource(&attributes, &mut resource);

        self.resources
            .entry(resource)
            .or_default()
            .entry(self.run.scope_name.clone())
            .or_default()
            .push(records);
    }

    /// Adds a receipt that is acknowledged together with the records.
    pub fn hold(&mut self, receipt: Receipt) {
        self.receipts.push(receipt);
    }

    pub(crate) fn count_error(&mut self) {
        self.errors += 1;
    }

    /// Returns how often an operator has failed to process an entry.
    #[must_use]
    pub fn errors(&self) -> u64 {
        self.errors
    }

    /// Returns the number of records.
    #[must_use]
    pub fn len(&self) -> usize {
        self.count
    }

    /// Returns whether there are no records.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// Returns the encoded size of the records in bytes.
    #[must_use]
    pub fn size(&self) -> usize {
        self.encoded.len()
    }

    /// Builds the request. `receipt` covers the entries that were passed to [`crate::Pipeline::process`], and
    /// is [`Receipt::default`] after a flush. Without records, this acknowledges it and returns `None`.
    #[must_use]
    pub fn finish(mut self, receipt: Receipt) -> Option<Telemetry> {
        self.finish_run();
        let receipt = if self.receipts.iter().any(Receipt::is_tracked) {
            Receipt::combine(self.receipts.into_iter().chain([receipt]))
        } else {
            receipt
        };
        if self.count == 0 {
            receipt.acknowledge();
            return None;
        }
        let groups = self.resources.iter().flat_map(|(resource, scopes)| {
            scopes.keys().map(|name| resource.len() + name.len() + GROUP_OVERHEAD_BYTES)
        });
        let mut out = Vec::with_capacity(self.encoded.len() + groups.sum::<usize>());
        for (resource, scopes) in &self.resources {
            RequestWriter::new(&mut out).resource_group(|group| {
                group.encoded_resource(resource);
                for (name, runs) in scopes {
                    group.scope_group(|group| {
                        if !name.is_empty() {
                            group.scope(|scope| scope.name(name));
                        }
                        runs.iter().for_each(|run| group.append(&self.encoded[run.clone()]));
                    });
                }
            });
        }
        let part = Part { bytes: out.into(), items: self.count, origin: None, receipt };
        Some(Telemetry::from_part(Kind::Logs, part))
    }
}

fn write_resource(attributes: &Map<'_>, out: &mut Vec<u8>) {
    for (key, value) in attributes {
        ResourceWriter::new(out).attribute(key, value);
    }
}

fn write_record(entry: &Entry<'_>, record: &mut LogRecordWriter<'_>) {
    if entry.time != 0 {
        record.time(entry.time);
    }
    if entry.severity != 0 {
        record.severity(i32::from(entry.severity).into());
    }
    if !entry.severity_text.is_empty() {
        record.severity_text(&entry.severity_text);
    } else if entry.severity != 0 {
        record.severity_text(&severity_name(entry.severity));
    }

    record.body(&entry.body);
    if let Value::Map(pairs) = &entry.attributes {
        for (key, value) in pairs {
            record.attribute(key, value);
        }
    }

    if entry.trace_flags != 0 {
        record.flags(entry.trace_flags.into());
    }
    if let Some(id) = &entry.trace_id {
        record.trace_id(id);
    }
    if let Some(id) = &entry.span_id {
        record.span_id(id);
    }
    record.observed_time(entry.observed_time);
}
