//! Encodes the output of a pipeline as an OTLP export request.

use std::collections::BTreeMap;

use model::Receipt;
use otlp::{Kind, LogRecordWriter, Part, RequestWriter, ResourceWriter, ScopeGroupWriter, Telemetry};

use crate::entry::{Entry, Value, make_map, severity_name};

/// Encoded log records, grouped by resource and scope. Call [`Records::finish`] even if it is empty, because
/// it may hold receipts.
#[derive(Debug, Default)]
pub struct Records {
    /// The encoded records by encoded resource and scope name.
    resources: BTreeMap<Vec<u8>, BTreeMap<String, Vec<u8>>>,
    count: usize,
    size: usize,
    errors: u64,
    /// The receipts of entries that operators had buffered.
    receipts: Vec<Receipt>,
    /// If set, the entries are collected here instead of being encoded.
    entries: Option<Vec<Entry>>,
}

impl Records {
    pub(crate) fn unencoded() -> Self {
        Self { entries: Some(Vec::new()), ..Self::default() }
    }

    pub(crate) fn into_entries(self) -> Vec<Entry> {
        self.entries.unwrap_or_default()
    }

    /// Adds a record.
    pub fn push(&mut self, mut entry: Entry) {
        if let Some(entries) = &mut self.entries {
            entries.push(entry);
            return;
        }
        // Equal resources must have equal bytes.
        let attributes = make_map(&mut entry.resource);
        attributes.sort_by(|a, b| a.0.cmp(&b.0));
        let mut resource = Vec::new();
        for (key, value) in attributes.iter() {
            ResourceWriter::new(&mut resource).attribute(key, value);
        }
        let scope = std::mem::take(&mut entry.scope_name);
        let out = self.resources.entry(resource).or_default().entry(scope).or_default();
        let start = out.len();
        ScopeGroupWriter::new(out).log_record(|record| write_record(&entry, record));
        self.size += out.len() - start;
        self.count += 1;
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
        self.size
    }

    /// Builds the request. `receipt` covers the entries that were passed to [`crate::Pipeline::process`], and
    /// is [`Receipt::default`] after a flush. Without records, this acknowledges it and returns `None`.
    #[must_use]
    pub fn finish(self, receipt: Receipt) -> Option<Telemetry> {
        let receipt = if self.receipts.iter().any(Receipt::is_tracked) {
            Receipt::combine(self.receipts.into_iter().chain([receipt]))
        } else {
            receipt
        };
        if self.count == 0 {
            receipt.acknowledge();
            return None;
        }
        let mut out = Vec::with_capacity(self.size + 256);
        for (resource, scopes) in &self.resources {
            RequestWriter::new(&mut out).resource_group(|group| {
                group.encoded_resource(resource);
                for (name, records) in scopes {
                    group.scope_group(|group| {
                        if !name.is_empty() {
                            group.scope(|scope| scope.name(name));
                        }
                        group.append(records);
                    });
                }
            });
        }
        let part = Part { bytes: out.into(), items: self.count, origin: None, receipt };
        Some(Telemetry::from_part(Kind::Logs, part))
    }
}

fn write_record(entry: &Entry, record: &mut LogRecordWriter<'_>) {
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
