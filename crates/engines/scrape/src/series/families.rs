//! Tracks family metadata while a body is parsed: the family of each new series, and the known series whose
//! metadata changed.
//!
//! As in Prometheus, the latest metadata applies to the following series whose names belong to that family
//! (`isSeriesPartOfFamily` in `scrape/scrape.go`). Cached comment runs are skipped, because they imply
//! unchanged metadata. A stable target therefore costs nothing here.

use std::sync::Arc;

use exposition::Entry;
use model::{Layout, Metadata, MetricType};

use super::layouts::RowCursor;
use crate::settings::Format;

/// The source of the metadata for the following series.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
enum MetadataSource {
    /// No metadata has been seen yet.
    #[default]
    Unset,
    /// The metadata that was parsed last in this body.
    Parsed,
    /// A cached comment run matched, so the metadata of this row applies.
    Row(u32),
}

/// The metadata state of one scrape. Its string buffers are reused.
#[derive(Debug, Default)]
pub(super) struct MetadataTracker {
    keep_metadata: bool,
    format: Format,
    source: MetadataSource,
    /// Whether series interrupted the current family's metadata, so that the latest comments are only part of
    /// it.
    interrupted: bool,
    family: String,
    kind: MetricType,
    help: String,
    unit: String,
    /// The current metadata as a shared value, created on demand.
    shared: Option<Arc<Metadata>>,
    cursor: RowCursor,
    /// The known series whose metadata has changed.
    pub(super) changed: Vec<(u32, Arc<Metadata>)>,
    /// The size of the metadata that this scrape allocated. Metadata that was already interned is excluded.
    pub(super) new_bytes: usize,
}

impl MetadataTracker {
    /// Prepares for a body in `format`. `keep_metadata` selects whether series keep their metadata.
    pub(super) fn reset(&mut self, keep_metadata: bool, format: Format) {
        self.keep_metadata = keep_metadata;
        self.format = format;
        self.source = MetadataSource::Unset;
        self.interrupted = false;
        self.shared = None;
        self.cursor.reset();
        self.changed.clear();
        self.new_bytes = 0;
    }

    /// Processes a metadata line. `is_first` indicates that it is the first such line since the last series.
    pub(super) fn record(&mut self, entry: Entry<'_>, layout: &Layout, is_first: bool) {
        let (Entry::Help { family, .. } | Entry::Type { family, .. } | Entry::Unit { family, .. }) = entry;
        let continues = self.begin_family(family, layout);
        self.interrupted = continues && (is_first || self.interrupted);
        self.shared = None;

        match entry {
            Entry::Help { text, .. } => {
                self.help.clear();
                self.help.push_str(&self.format.unescape_help(text));
            }
            Entry::Type { kind, .. } => self.kind = kind,
            Entry::Unit { unit, .. } => {
                self.unit.clear();
                self.unit.push_str(unit);
            }
        }
    }

    /// Switches to `family` unless it is the current family. Returns whether it already was.
    fn begin_family(&mut self, family: &str, layout: &Layout) -> bool {
        let existing = match self.source {
            MetadataSource::Row(row) => {
                self.cursor.series(layout, row as usize).and_then(|series| series.metadata().cloned())
            }
            _ => None,
        };

        let source = std::mem::replace(&mut self.source, MetadataSource::Parsed);
        if let Some(existing) = existing.filter(|existing| &*existing.family == family) {
            self.kind = existing.kind;
            self.help = existing.help.to_string();
            self.unit = existing.unit.to_string();
            self.family = family.to_owned();
            return true;
        }

        if source == MetadataSource::Parsed && self.family == family {
            return true;
        }

        self.kind = MetricType::Unknown;
        self.family.clear();
        self.help.clear();
        self.unit.clear();
        self.family.push_str(family);
        false
    }

    /// Returns whether the comments before `row` continue a family that appeared earlier in this body, with
    /// series in between. They must then be parsed even if they are cached.
    pub(super) fn continues_family(&mut self, layout: &Layout, row: usize) -> bool {
        self.source == MetadataSource::Parsed
            && self
                .cursor
                .series(layout, row)
                .and_then(|series| series.metadata())
                .is_some_and(|existing| *existing.family == *self.family)
    }

    /// Records that a cached run matched before `row`, so the known metadata of that row applies.
    pub(super) fn record_cached_run(&mut self, row: usize) {
        self.source = MetadataSource::Row(row as u32);
    }

    /// Records the first sample of a known series.
    #[inline]
    pub(super) fn record_sample(&mut self, layout: &Layout, row: usize) {
        if self.source == MetadataSource::Parsed && self.keep_metadata {
            self.compare(layout, row);
        }
    }

    /// Compares the metadata of a row with the metadata that preceded it in this body.
    #[inline(never)]
    fn compare(&mut self, layout: &Layout, row: usize) {
        let Some(series) = self.cursor.series(layout, row) else { return };

        let is_changed = !series.metadata().is_some_and(|existing| self.matches_and_share(existing));
        if is_changed && belongs_to_family(series.metric_name(), &self.family, self.kind) {
            let metadata = self.shared();
            self.changed.push((row as u32, metadata));
        }
    }

    /// Like [`MetadataTracker::matches`], but caches a match, because the following series share the same
    /// value.
    fn matches_and_share(&mut self, existing: &Arc<Metadata>) -> bool {
        if self.shared.as_ref().is_some_and(|shared| Arc::ptr_eq(shared, existing)) {
            return true;
        }
        let same = self.matches(existing);
        if same {
            self.shared = Some(existing.clone());
        }
        same
    }

    fn matches(&self, existing: &Metadata) -> bool {
        let Metadata { family, kind, help, unit } = existing;
        *kind == self.kind && **family == *self.family && **unit == *self.unit && **help == *self.help
    }

    fn shared(&mut self) -> Arc<Metadata> {
        let Self { family, kind, help, unit, shared, new_bytes, .. } = self;
        if let Some(metadata) = shared {
            return metadata.clone();
        }

        let metadata =
            Metadata { family: family[..].into(), kind: *kind, help: help[..].into(), unit: unit[..].into() };
        let metadata = metadata.shared();

        // Metadata that was already interned needs no more memory.
        if Arc::strong_count(&metadata) == 1 {
            *new_bytes += family.len() + help.len() + unit.len();
        }
        shared.insert(metadata).clone()
    }

    /// Returns whether the current metadata equals that of `row` and was declared completely since the last
    /// series.
    pub(super) fn matches_row(&mut self, layout: &Layout, row: usize) -> bool {
        let existing = self.cursor.series(layout, row).and_then(|series| series.metadata());
        match self.source {
            MetadataSource::Unset => existing.is_none(),
            MetadataSource::Parsed => {
                !self.interrupted && existing.is_some_and(|existing| self.matches(existing))
            }
            MetadataSource::Row(_) => self.current(layout).as_ref() == existing,
        }
    }

    /// Returns the metadata for a new series with this name, if its family has any.
    pub(super) fn metadata_for(&mut self, name: &str, layout: &Layout) -> Option<Arc<Metadata>> {
        self.current(layout).filter(|metadata| belongs_to_family(name, &metadata.family, metadata.kind))
    }

    /// Returns the metadata for the following series.
    fn current(&mut self, layout: &Layout) -> Option<Arc<Metadata>> {
        match self.source {
            MetadataSource::Unset => None,
            MetadataSource::Parsed => Some(self.shared()),
            MetadataSource::Row(row) => self.cursor.series(layout, row as usize)?.metadata().cloned(),
        }
    }

    /// Returns the most recently parsed unit.
    pub(super) fn unit(&self) -> &str {
        if self.source == MetadataSource::Parsed { &self.unit } else { "" }
    }
}

/// Whether a series of this name belongs to a family (Prometheus: `isSeriesPartOfFamily`).
fn belongs_to_family(name: &str, family: &str, kind: MetricType) -> bool {
    let (suffixes, declared_suffix): (&[&str], &str) = match kind {
        MetricType::Counter => (&["_total"], "_total"),
        MetricType::Histogram => (&["_bucket", "_sum", "_count"], ""),
        MetricType::GaugeHistogram => (&["_bucket", "_gsum", "_gcount"], ""),
        MetricType::Summary => (&["_sum", "_count"], ""),
        MetricType::Info => (&["_info"], "_info"),
        MetricType::Gauge | MetricType::StateSet | MetricType::Unknown => (&[], ""),
    };

    if !name.starts_with(family) {
        return false;
    }

    let stem = suffixes.iter().find_map(|suffix| name.strip_suffix(suffix)).unwrap_or(name);
    // Counters and infos may be declared with their suffixes.
    stem == family.strip_suffix(declared_suffix).unwrap_or(family)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn series_belong_to_family_by_type_suffix() {
        use MetricType::{Counter, Gauge, GaugeHistogram, Histogram, Info, StateSet, Summary, Unknown};
        let cases = [
            ("a", "a", Gauge, true),
            ("a", "a", Unknown, true),
            ("a_total", "a", Gauge, false),
            ("b", "a", Gauge, false),
            ("ab", "a", Unknown, false),
            ("a", "ab", Counter, false),
            ("a_total", "a", Counter, true),
            ("a_total", "a_total", Counter, true),
            ("a", "a", Counter, true),
            ("a_created", "a", Counter, false),
            ("h_bucket", "h", Histogram, true),
            ("h_sum", "h", Histogram, true),
            ("h_count", "h", Histogram, true),
            ("h", "h", Histogram, true),
            ("h_gsum", "h", Histogram, false),
            ("h_gsum", "h", GaugeHistogram, true),
            ("h_gcount", "h", GaugeHistogram, true),
            ("h_sum", "h", GaugeHistogram, false),
            ("s_sum", "s", Summary, true),
            ("s_bucket", "s", Summary, false),
            ("i_info", "i", Info, true),
            ("i_info", "i_info", Info, true),
            ("s", "s", StateSet, true),
        ];
        for (name, family, kind, expected) in cases {
            assert_eq!(
                belongs_to_family(name, family, kind),
                expected,
                "series {name}, family {family}, type {kind:?}"
            );
        }
    }
}
