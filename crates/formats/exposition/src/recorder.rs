//! A test visitor that records one line per event and caches series between bodies.

use std::collections::HashMap;
use std::fmt::Write as _;

use model::{Counts, Exemplar, Histogram, ResetHint, Span};

use crate::buffer::LabelBuffer;
use crate::series::Series;
use crate::visitor::{Comments, Entry, Visitor};

/// The recorded events and the series cache.
#[derive(Debug, Default)]
pub(crate) struct Recorder {
    /// `name{label=value,…}` of each row.
    rows: Vec<String>,
    row_index: HashMap<Vec<u8>, u32>,
    /// The series text of each row.
    texts: Vec<Vec<u8>>,
    next: usize,
    /// The number of series that were recognized at their expected position.
    pub(crate) expected: usize,
    pub(crate) learned: usize,
    pub(crate) lines: Vec<String>,
    /// The learned runs of comments, which are recognized if `skips_comments` is set.
    runs: Vec<(Vec<u8>, Comments)>,
    pub(crate) skips_comments: bool,
    /// The 0-based index of the sample or histogram to reject.
    pub(crate) reject_at: Option<usize>,
    samples: usize,
}

/// The recorder's error.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Rejected;

impl Recorder {
    /// Resets the recorder for the next body.
    pub(crate) fn reset(&mut self) {
        (self.next, self.expected, self.learned, self.samples) = (0, 0, 0, 0);
        self.lines.clear();
    }

    /// Returns the recorded events without metadata.
    pub(crate) fn samples(&self) -> Vec<&str> {
        self.lines.iter().map(String::as_str).filter(|line| !line.starts_with('#')).collect()
    }

    fn count(&mut self) -> Result<(), Rejected> {
        self.samples += 1;
        if self.reject_at == Some(self.samples - 1) { Err(Rejected) } else { Ok(()) }
    }
}

impl Visitor for Recorder {
    type Error = Rejected;

    fn expected_len(&self) -> usize {
        self.texts.get(self.next).filter(|text| !text.contains(&b'\n')).map_or(0, Vec::len)
    }

    fn expected(&mut self, text: &[u8]) -> Option<u32> {
        let found = self.texts.get(self.next).is_some_and(|expected| expected == text);
        self.expected += usize::from(found);
        found.then_some(self.next as u32)
    }

    fn find(&mut self, text: &[u8]) -> Option<u32> {
        self.row_index.get(text).copied()
    }

    fn learn(&mut self, series: Series<'_>) -> Result<u32, Rejected> {
        let mut labels = LabelBuffer::default();
        let mut row = match series.labels(&mut labels) {
            Ok(()) => labels.get("__name__").unwrap_or_default().to_owned(),
            Err(error) => error.to_string(),
        };
        let rest: Vec<String> = labels
            .iter()
            .filter(|(name, _)| *name != "__name__")
            .map(|(name, value)| format!("{name}={value}"))
            .collect();
        if !rest.is_empty() {
            let _ = write!(row, "{{{}}}", rest.join(","));
        }
        self.rows.push(row);
        self.texts.push(series.text().to_vec());
        self.row_index.insert(series.text().to_vec(), self.rows.len() as u32 - 1);
        self.learned += 1;
        Ok(self.rows.len() as u32 - 1)
    }

    fn sample(&mut self, row: u32, value: f64, timestamp: Option<i64>) -> Result<(), Rejected> {
        self.count()?;
        self.next = row as usize + 1;
        self.lines.push(format!("{} {value}{}", self.rows[row as usize], format_timestamp(timestamp)));
        Ok(())
    }

    fn histogram(&mut self, row: u32, histogram: Histogram, timestamp: Option<i64>) -> Result<(), Rejected> {
        self.count()?;
        self.next = row as usize + 1;
        self.lines.push(format!(
            "{} {}{}",
            self.rows[row as usize],
            format_histogram(&histogram),
            format_timestamp(timestamp)
        ));
        Ok(())
    }

    fn exemplar(&mut self, row: u32, exemplar: Exemplar) {
        let row = &self.rows[row as usize];
        let labels = &exemplar.labels;
        self.lines.push(format!(
            "{row} exemplar {labels} {}{}",
            exemplar.value,
            format_timestamp(exemplar.timestamp)
        ));
    }

    fn created(&mut self, row: u32, created: i64) {
        self.lines.push(format!("{} created {created}", self.rows[row as usize]));
    }

    fn expected_comments(&mut self, rest: &[u8]) -> Option<Comments> {
        self.runs
            .iter()
            .find(|(text, _)| self.skips_comments && rest.starts_with(text))
            .map(|(_, comments)| *comments)
    }

    fn learn_comments(&mut self, text: &[u8], comments: Comments) {
        self.runs.push((text.to_vec(), comments));
    }

    fn metadata(&mut self, entry: Entry<'_>) {
        self.lines.push(match entry {
            Entry::Help { family, text } => format!("# HELP {family} {text}"),
            Entry::Type { family, kind } => format!("# TYPE {family} {kind:?}"),
            Entry::Unit { family, unit } => format!("# UNIT {family} {unit}"),
        });
    }
}

fn format_timestamp(timestamp: Option<i64>) -> String {
    timestamp.map_or(String::new(), |timestamp| format!(" @{timestamp}"))
}

fn format_histogram(histogram: &Histogram) -> String {
    let spans = |spans: &[Span]| {
        spans.iter().map(|span| format!("{}:{}", span.offset, span.length)).collect::<Vec<_>>().join(" ")
    };
    let (positive, negative) = (spans(&histogram.positive_spans), spans(&histogram.negative_spans));
    let mut out = format!("schema {} sum {}", histogram.schema, histogram.sum);
    let _ = match &histogram.counts {
        Counts::Integer { count, zero_count, positive: positive_buckets, negative: negative_buckets } => {
            write!(
                out,
                " count {count} zero {zero_count} [{positive}] {positive_buckets:?} [{negative}] {negative_buckets:?}"
            )
        }
        Counts::Float { count, zero_count, positive: positive_buckets, negative: negative_buckets } => {
            write!(
                out,
                " count {count:?} zero {zero_count:?} [{positive}] {positive_buckets:?} [{negative}] {negative_buckets:?}"
            )
        }
    };
    if histogram.zero_threshold != 0.0 {
        let _ = write!(out, " threshold {}", histogram.zero_threshold);
    }
    if !histogram.custom_values.is_empty() {
        let _ = write!(out, " bounds {:?}", histogram.custom_values);
    }
    if histogram.reset_hint != ResetHint::Unknown {
        let _ = write!(out, " hint {:?}", histogram.reset_hint);
    }
    out
}
