//! A parsed request: rows of values and timestamps, whose series' labels are still raw bytes. `v1` and `v2`
//! fill it, `assemble` reads it, and the next request reuses its memory.
//!
//! Every collection is bounded, because a 32 MiB request could otherwise need many times its size: a sample
//! can take two bytes on the wire and thirty in memory.

use model::Histogram;

use super::Rejections;
use proto::wire::Malformed;

/// The maximum number of samples and histograms in a request. A typical request has a few thousand, and the
/// largest that Prometheus accepts has about this many.
pub(super) const MAX_ROWS: usize = 1 << 20;
/// The maximum number of time series in a request, including repetitions.
pub(super) const MAX_SERIES: usize = 1 << 20;
/// The memory limit for histograms and exemplars.
pub(super) const MAX_DETAIL_BYTES: usize = 64 << 20;
/// Vectors with a larger capacity are freed after a request instead of reused.
const MAX_RETAINED_CAPACITY: usize = 64 << 10;

/// A series whose labels have not been decoded.
#[derive(Clone, Copy, Debug)]
pub(super) struct Series {
    /// A hash of the encoded labels.
    pub key: u128,
    /// The range of its message in the request.
    pub from: u32,
    pub to: u32,
    pub metadata_refs: MetadataRefs,
    /// The last row of the series in this message.
    pub last_row: Option<u32>,
    /// The source index, which determines the routing key.
    pub source: u8,
}

/// The metadata of a remote write 2.0 series, as symbol references.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct MetadataRefs {
    /// The number in `Metadata.MetricType`.
    pub kind: u8,
    pub help: u32,
    pub unit: u32,
}

/// A sample or histogram.
#[derive(Clone, Copy, Debug)]
pub(super) struct Row {
    pub value: f64,
    /// Milliseconds since the epoch.
    pub timestamp: i64,
    /// The index of its series.
    pub series: u32,
}

/// An entry of the remote write 2.0 symbol table.
#[derive(Clone, Copy, Debug)]
pub(super) struct Symbol {
    pub from: u32,
    pub to: u32,
    pub hash: u128,
}

/// A parsed request.
#[derive(Default)]
pub(super) struct ParsedRequest {
    pub series: Vec<Series>,
    pub rows: Vec<Row>,
    /// Histograms with their row indices, in row order.
    pub histograms: Vec<(u32, Histogram)>,
    /// Start times of rows, in row order.
    pub created: Vec<(u32, i64)>,
    /// The series index and message range of each exemplar.
    pub exemplars: Vec<(u32, u32, u32)>,
    pub symbols: Vec<Symbol>,
    detail_bytes: usize,
}

impl ParsedRequest {
    /// Resets the buffers for the next request.
    pub fn clear(&mut self) {
        reset(&mut self.series);
        reset(&mut self.rows);
        reset(&mut self.histograms);
        reset(&mut self.created);
        reset(&mut self.exemplars);
        reset(&mut self.symbols);
        self.detail_bytes = 0;
    }

    /// Adds a sample to the current series, and returns its row index.
    #[inline]
    pub fn push_row(&mut self, value: f64, timestamp: i64) -> Result<u32, Malformed> {
        if self.rows.len() >= MAX_ROWS {
            return Err(Malformed("the request has more than 1048576 samples; split the request"));
        }
        let row = self.rows.len() as u32;
        self.rows.push(Row { value, timestamp, series: self.series.len() as u32 });
        Ok(row)
    }

    /// Completes the current series.
    #[inline]
    pub fn push_series(&mut self, series: Series) -> Result<(), Malformed> {
        if self.series.len() >= MAX_SERIES {
            return Err(Malformed("the request has more than 1048576 series; split the request"));
        }
        self.series.push(series);
        Ok(())
    }

    /// Adds an exemplar to the current series.
    pub fn push_exemplar(&mut self, from: usize, to: usize) -> Result<(), Malformed> {
        // The shortest label takes eight bytes on the wire and eight times as many in memory.
        self.reserve_details(size_of::<model::Exemplar>() + 8 * (to - from))?;
        self.exemplars.push((self.series.len() as u32, from as u32, to as u32));
        Ok(())
    }

    /// Adds a histogram in place of a row's value.
    pub fn push_histogram(&mut self, row: u32, histogram: Histogram) {
        self.histograms.push((row, histogram));
    }

    /// Counts memory for histograms and exemplars before it is allocated.
    pub fn reserve_details(&mut self, bytes: usize) -> Result<(), Malformed> {
        self.detail_bytes += bytes;
        if self.detail_bytes > MAX_DETAIL_BYTES {
            return Err(Malformed(
                "the histograms and exemplars of the request exceed 64 MiB; split the request",
            ));
        }
        Ok(())
    }

    /// Discards the current series after it has failed to parse, and records the rejection.
    ///
    /// # Errors
    /// Returns `error` if the request has reached a limit, which is not the fault of this series.
    #[cold]
    pub fn skip_series(&mut self, error: Malformed, rejections: &mut Rejections) -> Result<(), Malformed> {
        let is_full = self.rows.len() >= MAX_ROWS
            || self.series.len() >= MAX_SERIES
            || self.detail_bytes > MAX_DETAIL_BYTES;
        if is_full {
            return Err(error);
        }

        let current = self.series.len() as u32;
        let parsed_rows = self.rows.iter().rev().take_while(|row| row.series == current).count();
        self.truncate_rows(self.rows.len() - parsed_rows);

        // The samples after the error cannot be counted, but a series normally has at least one.
        rejections.samples += parsed_rows.max(1) as u64;
        rejections.add(|| malformed_series(error));
        Ok(())
    }

    /// Removes the rows from `row` on, with their details, when their series is rejected.
    pub fn truncate_rows(&mut self, row: usize) {
        self.rows.truncate(row);
        let row = row as u32;
        let series = self.series.len() as u32;
        truncate_from(&mut self.histograms, |(index, _)| *index >= row);
        truncate_from(&mut self.created, |(index, _)| *index >= row);
        truncate_from(&mut self.exemplars, |(index, ..)| *index >= series);
    }
}

/// Formats the reason for the rejection of a series that is not valid protobuf.
pub(super) fn malformed_series(error: Malformed) -> String {
    format!("malformed time series: {error}")
}

fn truncate_from<T>(items: &mut Vec<T>, is_beyond: impl Fn(&T) -> bool) {
    while items.last().is_some_and(&is_beyond) {
        items.pop();
    }
}

/// Clears a vector, and frees it if it has grown unusually large.
pub(super) fn reset<T>(items: &mut Vec<T>) {
    items.clear();
    if items.capacity() > MAX_RETAINED_CAPACITY {
        *items = Vec::new();
    }
}
