//! Converts classic histograms in the text formats to native histograms with custom buckets (NHCB), as
//! Prometheus does (`model/textparse`: `NHCBParser`).
//!
//! The protobuf parser does its own conversion ([`crate::HistogramForms`]), because Prometheus applies
//! different rules there: it converts whole metrics instead of lines, includes gauge histograms, and fails on
//! a histogram that cannot be converted.
//!
//! A line belongs to a histogram if it follows a `# TYPE` line of type histogram and has the family's name
//! with the suffix `_bucket` (and a numeric `le`), `_sum` or `_count`. Consecutive lines whose labels differ
//! only in `le` form one histogram, which ends at another series, a comment or the end of the body.
//!
//! A histogram that cannot be converted is counted and not emitted; its classic series are still emitted if
//! they are kept. An exemplar with a timestamp moves to the converted histogram. An exemplar without one
//! stays with its line, because exemplars of native histograms require a timestamp.
//!
//! Two bugs of Prometheus are not reproduced: a histogram gets the timestamp of its own lines instead of that
//! of the following line, and an invalid histogram (whose count is lower than a bucket's) does not absorb the
//! lines of the next one.

mod convert;
mod lines;

use model::labels::{METRIC_NAME, hash_pairs};
use model::{Exemplar, Histogram, MetricType};
use xxhash_rust::xxh3::xxh3_64;

pub(crate) use convert::ClassicHistogram;
pub use convert::ConvertError;
use lines::{GroupId, LineCache, Part};

use crate::buffer::LabelBuffer;
use crate::error::Error;
use crate::number::parse_label_float;
use crate::series::{Series, Spans, is_space, quoted_end, skip_spaces, skip_while};
use crate::visitor::{Comments, Entry, Visitor, lookup_row};

/// The label that holds a bucket's upper bound.
const BUCKET_LABEL: &str = "le";

/// The placeholder row for lines that are not passed to the visitor.
const HIDDEN_ROW: u32 = 0;

/// The per-target state for converting classic histograms: a cache of lines that persists between scrapes,
/// and the histogram being collected.
///
/// A cached line is recognized like any other series, without parsing its labels. The cache takes 32 bytes
/// per line, plus the series text of each histogram.
///
/// For each scrape, call [`ClassicHistograms::begin`], feed the parser inside
/// [`ClassicHistograms::with_converter`], and then call [`ClassicHistograms::finish`].
#[derive(Debug, Default)]
pub struct ClassicHistograms {
    lines: LineCache,
    /// The unescaped family name of the last TYPE line, or empty if its type was not histogram.
    family: String,
    /// The hash of `family`.
    section: u64,
    /// The line that was recognised last.
    current: Option<usize>,
    /// The histogram that is being collected.
    collecting: Option<GroupId>,
    parts: ClassicHistogram,
    timestamp: Option<i64>,
    created: Option<i64>,
    exemplars: Vec<Exemplar>,
    failed: u64,
    labels: LabelBuffer,
}

impl ClassicHistograms {
    /// Prepares for a new body, discarding the state of an unfinished scrape.
    pub fn begin(&mut self) {
        self.lines.begin();
        self.family.clear();
        self.current = None;
        self.failed = 0;
        self.reset_histogram();
    }

    /// Calls `parse` with a visitor that converts histograms and forwards events to `visitor`. `keep_classic`
    /// selects whether the classic series are also forwarded.
    ///
    /// # Errors
    /// Returns the error of `parse`, or that of `visitor` if it rejects a converted histogram.
    pub fn with_converter<V: Visitor>(
        &mut self,
        keep_classic: bool,
        visitor: &mut V,
        parse: impl FnOnce(&mut ConvertingVisitor<'_, V>) -> Result<(), Error<V::Error>>,
    ) -> Result<(), Error<V::Error>> {
        let mut converting = ConvertingVisitor { state: self, keep_classic, inner: visitor, rejected: None };
        let parsed = parse(&mut converting);
        match converting.rejected {
            Some(rejected) => Err(Error::Rejected(rejected)),
            None => parsed,
        }
    }

    /// Emits the last histogram of a fully parsed body and evicts the lines that the body did not contain.
    /// Returns the number of histograms that could not be converted.
    ///
    /// # Errors
    /// Returns the visitor's error.
    pub fn finish<V: Visitor>(&mut self, visitor: &mut V) -> Result<u64, V::Error> {
        self.emit(visitor)?;
        self.lines.finish();
        Ok(self.failed)
    }

    /// Returns the heap usage in bytes.
    #[must_use]
    pub fn heap_bytes(&self) -> usize {
        self.lines.heap_bytes()
    }

    /// Emits the collected histogram, if there is one.
    fn emit<V: Visitor>(&mut self, visitor: &mut V) -> Result<(), V::Error> {
        let Some(group) = self.collecting.take() else { return Ok(()) };
        let Some(histogram) = self.parts.convert().ok().filter(|histogram| histogram.validate().is_ok())
        else {
            self.failed += 1;
            self.reset_histogram();
            return Ok(());
        };
        let text = self.lines.text(group);
        let row = match lookup_row(visitor, text) {
            Some(row) => row,
            None => learn(visitor, text)?,
        };
        visitor.histogram(row, histogram, self.timestamp)?;
        if let Some(created) = self.created {
            visitor.created(row, created);
        }
        self.exemplars.drain(..).for_each(|exemplar| visitor.exemplar(row, exemplar));
        self.reset_histogram();
        Ok(())
    }

    fn reset_histogram(&mut self) {
        self.parts.clear();
        (self.collecting, self.timestamp, self.created) = (None, None, None);
        self.exemplars.clear();
    }

    /// Starts the section that follows a TYPE line.
    fn set_section(&mut self, kind: MetricType, family: Option<&str>) {
        self.family.clear();
        if let Some(family) = family.filter(|_| kind == MetricType::Histogram) {
            self.labels.clear();
            self.labels.push_escaped(family, "");
            self.family.extend(self.labels.iter().map(|(name, _)| name));
            self.section = xxh3_64(self.family.as_bytes());
        }
    }

    fn in_section(&self) -> bool {
        !self.family.is_empty()
    }

    /// Classifies a new series. Returns its part and the hash of its histogram's labels, or `None` if it
    /// belongs to no histogram. The parsed labels remain in `labels`.
    fn classify(&mut self, series: &Series<'_>) -> Option<(Part, u64)> {
        series.labels(&mut self.labels).ok()?;
        let part = match self.labels.get(METRIC_NAME)?.strip_prefix(&*self.family)? {
            "_sum" => Part::Sum,
            "_count" => Part::Count,
            "_bucket" => self.bound().map_or(Part::Other, Part::Bucket),
            "" => Part::Other,
            _ => return None,
        };
        let name = std::iter::once((METRIC_NAME, &*self.family));
        Some((part, hash_pairs(name.chain(base_labels(&self.labels)))))
    }

    /// Returns the bucket's upper bound if the `le` label is a valid number.
    fn bound(&self) -> Option<f64> {
        parse_label_float(self.labels.get(BUCKET_LABEL)?).filter(|le| !le.is_nan())
    }

    /// Adds a line's value to the current histogram.
    fn collect(&mut self, part: Part, value: f64, timestamp: Option<i64>) {
        match part {
            Part::Bucket(le) => self.parts.bucket(le, value),
            Part::Sum => self.parts.sum(value),
            Part::Count => self.parts.count(value),
            Part::Other => return,
        }
        self.timestamp = timestamp;
    }
}

/// Returns the labels that all lines of a histogram share, excluding the metric name.
fn base_labels(labels: &LabelBuffer) -> impl Iterator<Item = (&str, &str)> + Clone {
    labels.iter().filter(|(name, value)| *name != METRIC_NAME && *name != BUCKET_LABEL && !value.is_empty())
}

/// Passes a series with rendered text to the visitor's `learn`.
#[cold]
fn learn<V: Visitor>(visitor: &mut V, text: &[u8]) -> Result<u32, V::Error> {
    let mut spans = Spans::default();
    // Rendered text is always a valid series.
    let _ = spans.lex(text);
    visitor.learn(Series::new(text, &spans, MetricType::Histogram))
}

/// A visitor adapter that converts histograms. See [`ClassicHistograms::with_converter`].
#[derive(Debug)]
pub struct ConvertingVisitor<'a, V: Visitor> {
    state: &'a mut ClassicHistograms,
    keep_classic: bool,
    inner: &'a mut V,
    /// A visitor error that could not be returned immediately.
    rejected: Option<V::Error>,
}

impl<V: Visitor> ConvertingVisitor<'_, V> {
    /// Ends the histogram that is being collected.
    fn close_histogram(&mut self) {
        if self.rejected.is_none() {
            self.rejected = self.state.emit(self.inner).err();
        }
    }

    /// Makes a cached line the current one and returns its row. The visitor is consulted only if the line is
    /// forwarded.
    fn enter_line(&mut self, index: usize, text: &[u8]) -> Option<u32> {
        let line = self.state.lines.get(index);
        if self.state.collecting.is_some_and(|group| line.group != Some(group)) {
            self.close_histogram();
        }
        self.state.current = Some(index);
        if self.is_hidden(line.part) { Some(HIDDEN_ROW) } else { lookup_row(self.inner, text) }
    }

    fn is_hidden(&self, part: Part) -> bool {
        !self.keep_classic && part != Part::Other
    }

    /// Returns the histogram part of the current line.
    fn current(&self) -> Part {
        self.state.current.map_or(Part::Other, |index| self.state.lines.get(index).part)
    }
}

impl<V: Visitor> Visitor for ConvertingVisitor<'_, V> {
    type Error = V::Error;

    #[inline]
    fn expected_len(&self) -> usize {
        if self.state.in_section() { self.state.lines.expected_len() } else { self.inner.expected_len() }
    }

    #[inline]
    fn expected(&mut self, text: &[u8]) -> Option<u32> {
        self.state.current = None;
        if !self.state.in_section() {
            return self.inner.expected(text);
        }
        let index = self.state.lines.expected(text, self.state.section)?;
        self.enter_line(index, text)
    }

    fn find(&mut self, text: &[u8]) -> Option<u32> {
        self.state.current = None;
        if !self.state.in_section() {
            return self.inner.find(text);
        }
        let index = self.state.lines.find(text, self.state.section)?;
        self.enter_line(index, text)
    }

    fn learn(&mut self, series: Series<'_>) -> Result<u32, Self::Error> {
        self.state.current = None;
        if self.state.in_section() {
            let index = match self.state.lines.find(series.text(), self.state.section) {
                Some(index) => index,
                None => {
                    let (part, group) = match self.state.classify(&series) {
                        Some((part, hash)) => (part, Some(hash)),
                        None => (Part::Other, None),
                    };
                    let ClassicHistograms { lines, labels, family, section, .. } = &mut *self.state;
                    lines.push(series.text(), *section, part, group, |text| {
                        text.begin(family, "");
                        base_labels(labels).for_each(|(name, value)| text.label(name, value));
                        text.end();
                    })
                }
            };
            if let Some(row) = self.enter_line(index, series.text()) {
                return Ok(row);
            }
        }
        self.inner.learn(series)
    }

    #[inline]
    fn sample(&mut self, row: u32, value: f64, timestamp: Option<i64>) -> Result<(), Self::Error> {
        if let Some(rejected) = self.rejected.take() {
            return Err(rejected);
        }
        let Some(index) = self.state.current else { return self.inner.sample(row, value, timestamp) };
        let line = self.state.lines.advance(index);
        if line.part != Part::Other {
            self.state.collecting = line.group;
        }
        self.state.collect(line.part, value, timestamp);
        if self.is_hidden(line.part) { Ok(()) } else { self.inner.sample(row, value, timestamp) }
    }

    fn histogram(
        &mut self,
        row: u32,
        histogram: Histogram,
        timestamp: Option<i64>,
    ) -> Result<(), Self::Error> {
        self.inner.histogram(row, histogram, timestamp)
    }

    fn exemplar(&mut self, row: u32, exemplar: Exemplar) {
        let part = self.current();
        if part != Part::Other && exemplar.timestamp.is_some() {
            self.state.exemplars.push(exemplar);
        } else if !self.is_hidden(part) {
            self.inner.exemplar(row, exemplar);
        }
    }

    fn created(&mut self, row: u32, created: i64) {
        let part = self.current();
        if part != Part::Other {
            self.state.created.get_or_insert(created);
        }
        if !self.is_hidden(part) {
            self.inner.created(row, created);
        }
    }

    fn metadata(&mut self, entry: Entry<'_>) {
        self.close_histogram();
        if let Entry::Type { family, kind } = entry {
            self.state.set_section(kind, Some(family));
        }
        if self.inner.wants_metadata() {
            self.inner.metadata(entry);
        }
    }

    #[inline]
    fn expected_comments(&mut self, rest: &[u8]) -> Option<Comments> {
        self.close_histogram();
        let comments = self.inner.expected_comments(rest)?;
        if let Some(kind) = comments.kind {
            let family =
                if kind == MetricType::Histogram { last_family(&rest[..comments.len]) } else { None };
            self.state.set_section(kind, family);
        }
        Some(comments)
    }

    fn learn_comments(&mut self, text: &[u8], comments: Comments) {
        self.inner.learn_comments(text, comments);
    }
}

/// Returns the family name, as written, of the last TYPE line in a run of known comments.
fn last_family(comments: &[u8]) -> Option<&str> {
    let family = |line: &'_ [u8]| -> Option<(usize, usize)> {
        let word = skip_spaces(line, 1);
        let keyword = line.get(word..word + 4)?;
        let name = skip_spaces(line, word + 4);
        if line.first() != Some(&b'#') || keyword != b"TYPE" || name == word + 4 {
            return None;
        }
        match line.get(name)? {
            b'"' => quoted_end(line, name).ok().map(|end| (name + 1, end - 1)),
            _ => Some((name, skip_while(line, name, |byte| !is_space(byte)))),
        }
    };
    comments.rsplit(|byte| *byte == b'\n').find_map(|line| {
        let (start, end) = family(line)?;
        std::str::from_utf8(&line[start..end]).ok()
    })
}

#[cfg(test)]
mod tests;
