//! The `recombine` operator, which joins consecutive entries of a source.

use std::time::Duration;

use model::Receipt;
use reassembly::{HeldRecord, HeldRecords, ReleaseScope};

use crate::entry::{Entry, Value};
use crate::expression::Expression;
use crate::field::{Field, Root};
use crate::settings::Settings;

/// The limit on a combined entry if `max_log_size` is 0 or larger.
const MAX_BYTES: usize = 16 << 20;
pub(crate) const DEFAULT_FLUSH_PERIOD: Duration = Duration::from_secs(5);
pub(crate) const DEFAULT_MAX_SOURCES: usize = 1000;

/// The settings of the operator. For the two counts of entries, 0 means no limit.
pub(crate) struct Recombine {
    boundary: Expression,
    /// Whether a boundary is the first entry of a batch instead of the last.
    is_boundary_first: bool,
    field: Field,
    separator: String,
    source: Field,
    keeps_newest: bool,
    flush_period: Duration,
    max_entries: usize,
    max_unmatched_entries: usize,
    max_sources: usize,
    max_bytes: usize,
}

/// The incomplete batch of each source.
pub(crate) type Batches = HeldRecords<String, BatchHead>;

pub(crate) struct BatchHead {
    /// The entry that receives the combined text. Its combined field is empty until then.
    entry: Entry<'static>,
    has_boundary: bool,
}

/// A combined entry and the receipt that covers its parts.
pub(crate) struct Combined {
    pub entry: Entry<'static>,
    pub receipt: Receipt,
}

/// Reads `max_log_size`.
pub(crate) fn max_bytes(settings: &mut Settings, default: usize) -> Result<usize, String> {
    let size = settings.size("max_log_size", default)?;
    Ok(if size == 0 { MAX_BYTES } else { size.min(MAX_BYTES) })
}

impl Recombine {
    pub fn new(settings: &mut Settings) -> Result<Self, String> {
        let first = settings.expression("is_first_entry")?;
        let last = settings.expression("is_last_entry")?;
        let is_boundary_first = first.is_some();
        let boundary = first.xor(last).ok_or("set exactly one of `is_first_entry` and `is_last_entry`")?;

        let keeps_newest = match settings.text("overwrite_with", "oldest")?.as_str() {
            "oldest" => false,
            "newest" => true,
            _ => return Err("`overwrite_with` must be oldest or newest".to_owned()),
        };
        let source = settings.field("source_identifier")?;

        Ok(Self {
            is_boundary_first,
            boundary,
            field: settings.required_field("combine_field")?,
            separator: settings.optional_text("combine_with")?.unwrap_or_else(|| "\n".to_owned()),
            source: source.unwrap_or_else(|| Field::new(Root::Attributes, &["log.file.path"])),
            keeps_newest,
            flush_period: settings.duration("force_flush_period", DEFAULT_FLUSH_PERIOD)?,
            max_entries: settings.count("max_batch_size", 1000)?,
            max_unmatched_entries: settings.count("max_unmatched_batch_size", 100)?,
            max_sources: settings.count("max_sources", DEFAULT_MAX_SOURCES)?,
            max_bytes: max_bytes(settings, 0)?,
        })
    }

    /// Evaluates `is_first_entry` or `is_last_entry`.
    pub fn is_boundary(&self, entry: &Entry<'_>) -> Result<bool, String> {
        self.boundary.matches(entry)
    }

    /// Entries without the source field share one batch for each file.
    fn source<'a>(&self, entry: &'a Entry<'_>) -> &'a str {
        self.source.get(entry).and_then(Value::as_text).or(entry.file.as_deref()).unwrap_or_default()
    }

    /// Returns whether a boundary entry is a batch by itself, and so needs no buffering.
    pub fn is_complete(&self, batches: &Batches, entry: &Entry<'_>) -> bool {
        !self.is_boundary_first && batches.get(self.source(entry)).is_none()
    }

    /// Buffers an entry, and returns the batches that are complete or have reached a limit.
    pub fn add(
        &self,
        batches: &mut Batches,
        entry: &mut Entry<'_>,
        is_boundary: bool,
        receipt: &Receipt,
    ) -> Vec<Combined> {
        let mut released = Vec::new();
        let source = self.source(entry).to_owned();
        let part = self.field.get(entry).and_then(Value::as_text).map(str::to_owned);

        let mut previous = batches.remove(&source);
        if part.is_none() || (is_boundary && self.is_boundary_first) {
            released.extend(previous.take().map(|batch| self.combine(batch)));
        }

        // Merging an entry that has no text would discard its content.
        let Some(part) = part else {
            released.push(Combined { entry: entry.take_owned(), receipt: receipt.clone() });
            return released;
        };
        *self.field.slot(entry) = Value::Empty;

        let mut batch = if let Some(mut batch) = previous {
            if self.keeps_newest {
                batch.head.entry = entry.take_owned();
            }
            batch
        } else {
            if batches.len() >= self.max_sources {
                released.extend(self.release(batches, ReleaseScope::All));
            }
            HeldRecord::new(BatchHead { entry: entry.take_owned(), has_boundary: false })
        };
        batch.append(&self.separator, &part, [receipt.clone()]);
        batch.head.has_boundary |= is_boundary;

        if (is_boundary && !self.is_boundary_first) || self.is_at_limit(&mut batch) {
            released.push(self.combine(batch));
        } else {
            batches.insert(source, batch);
        }
        released
    }

    fn is_at_limit(&self, batch: &mut HeldRecord<BatchHead>) -> bool {
        let head_bytes = batch.head.entry.memory_size();

        batch.text().len() > self.max_bytes
            || batch.parts() == self.max_entries
            || (!batch.head.has_boundary && batch.parts() == self.max_unmatched_entries)
            || !batch.reserve(head_bytes)
    }

    /// Returns the incomplete batches that `scope` releases.
    pub fn release(&self, batches: &mut Batches, scope: ReleaseScope) -> Vec<Combined> {
        let released = batches.release(scope, self.flush_period);
        released.into_iter().map(|batch| self.combine(batch)).collect()
    }

    fn combine(&self, mut batch: HeldRecord<BatchHead>) -> Combined {
        let (text, receipts) = batch.take();
        let mut entry = batch.head.entry;

        *self.field.slot(&mut entry) = text.into();
        Combined { entry, receipt: Receipt::combine(receipts) }
    }
}
