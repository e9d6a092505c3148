//! Row-by-row encoding, for series without a template and for the details that templates omit.

use std::ops::Range;
use std::sync::atomic::Ordering;

use model::{CUSTOM_BUCKETS_SCHEMA, Exemplar, Histogram, SeriesRef};
use proto::write::varint;

use super::label_fields::LabelFields;
use super::request::RowCounts;
use super::symbols::SymbolTable;
use super::wire::{self, v2};
use super::{ChunkView, Encoder, Message};

/// The parts of the rows to encode.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum EncodeScope {
    /// Everything.
    All,
    /// Only histograms and exemplars, because a template encodes the samples.
    Details,
}

/// Reusable buffers for the parts of one row.
#[derive(Default)]
pub(super) struct RowBuffers {
    /// The labels of a series in version 1.
    fields: LabelFields,
    /// The labels of a series in version 2.
    labels: Vec<u8>,
    /// Labels of an exemplar, encoded.
    exemplar: Vec<u8>,
}

/// Where rows are encoded.
pub(super) struct RowOutput<'a> {
    /// The uncompressed series.
    pub series: &'a mut Vec<u8>,
    /// The symbol table, or `None` in version 1.
    pub symbols: Option<&'a mut SymbolTable>,
    pub buffers: &'a mut RowBuffers,
}

impl RowOutput<'_> {
    fn len(&self) -> usize {
        self.series.len() + self.symbols.as_ref().map_or(0, |symbols| symbols.fields().len())
    }
}

/// A row with its details.
struct Row<'a> {
    series: SeriesRef<'a>,
    value: f64,
    timestamp: i64,
    histogram: Option<&'a Histogram>,
    exemplars: &'a [(u32, Exemplar)],
    created: Option<i64>,
    oldest: i64,
    exemplars_only: bool,
}

/// The data point of a row.
enum Point<'a> {
    Sample,
    Histogram(&'a Histogram),
}

impl Encoder {
    /// Appends `rows` to `out`, stopping after `max_bytes`. Returns the first row that was not encoded, and
    /// the counts.
    pub(super) fn encode_rows(
        &self,
        part: &ChunkView<'_>,
        rows: Range<usize>,
        scope: EncodeScope,
        max_bytes: usize,
        mut out: RowOutput<'_>,
    ) -> (usize, RowCounts) {
        let mut counts = RowCounts::default();
        let mut next_row = rows.start;
        let mut previous = None;
        let initial_len = out.len();

        for row in rows {
            if out.len() - initial_len >= max_bytes {
                break;
            }

            next_row = row + 1;
            if scope == EncodeScope::All || part.extras.has_details(row) {
                let row = part.row(row, self.content.exemplars);
                self.encode_row(&row, previous.replace(row.series), scope, &mut out, &mut counts);
            }
        }
        (next_row, counts)
    }

    fn encode_row(
        &self,
        row: &Row<'_>,
        previous: Option<SeriesRef<'_>>,
        scope: EncodeScope,
        RowOutput { series: out, symbols, buffers }: &mut RowOutput<'_>,
        counts: &mut RowCounts,
    ) {
        match symbols {
            None => {
                if !buffers.fields.encode(&self.outgoing, row.series, previous) {
                    return self.count_dropped(row, scope, counts);
                }

                let point = self.point(row, scope, counts);
                if point.is_none() && row.histogram.is_some() && row.timestamp >= row.oldest {
                    // Receivers reject exemplars of a series that they have not received.
                    counts.dropped.exemplars += row.exemplars.len();
                    return;
                }
                row.put_v1(point, buffers.fields.bytes(), out, counts);
            }
            Some(symbols) => {
                buffers.labels.clear();
                let mark = symbols.mark();
                let put = |name: &str, value: &str| put_refs(&mut buffers.labels, symbols, [name, value]);
                if !self.outgoing.labels(row.series, put) {
                    return self.count_dropped(row, scope, counts);
                }

                match self.point(row, scope, counts) {
                    point @ Some(_) => row.put_v2(point, buffers, out, symbols, counts),
                    None if row.exemplars_only && row.recent_exemplars().next().is_some() => {
                        row.put_v2(None, buffers, out, symbols, counts);
                    }
                    None => symbols.rewind(mark),
                }
            }
        }
    }

    fn count_dropped(&self, row: &Row<'_>, scope: EncodeScope, counts: &mut RowCounts) {
        let is_histogram = row.histogram.is_some();
        counts.dropped.samples +=
            usize::from(!is_histogram && !row.exemplars_only && scope == EncodeScope::All);
        counts.dropped.histograms += usize::from(is_histogram && self.content.native_histograms);
        counts.dropped.exemplars += row.exemplars.len();
    }

    /// Returns the row's point if it is to be sent, and updates the counts.
    fn point<'a>(&self, row: &Row<'a>, scope: EncodeScope, counts: &mut RowCounts) -> Option<Point<'a>> {
        let is_old = row.timestamp < row.oldest;
        let point = match row.histogram {
            None if scope == EncodeScope::Details => return None,
            None if row.exemplars_only => {
                counts.latest = counts.latest.max(Some(row.timestamp));
                return None;
            }
            Some(_) if !self.content.native_histograms => return None,
            Some(_) if self.omits_histograms.load(Ordering::Relaxed) => {
                counts.omitted_histograms += 1;
                return None;
            }
            // Receivers of 1.0 reject whole requests that contain custom buckets, so these histograms are
            // omitted, as in Prometheus.
            Some(histogram) if histogram.schema == CUSTOM_BUCKETS_SCHEMA && self.message == Message::V1 => {
                counts.unsupported += 1;
                return None;
            }
            None if is_old => {
                counts.too_old.samples += 1;
                return None;
            }
            Some(_) if is_old => {
                counts.too_old.histograms += 1;
                return None;
            }
            None => {
                counts.sent.samples += 1;
                Point::Sample
            }
            Some(histogram) => {
                counts.sent.histograms += 1;
                Point::Histogram(histogram)
            }
        };

        counts.latest = counts.latest.max(Some(row.timestamp));
        Some(point)
    }
}

impl<'a> ChunkView<'a> {
    /// Returns a lower bound of the number of float samples that `rows` add to a request.
    pub(super) fn min_samples(&self, rows: &Range<usize>) -> usize {
        if self.exemplars_only {
            return 0;
        }

        let is_sent = |index: &usize| {
            let row = self.row(*index, false);
            row.series.symbols().len() > 0 && row.histogram.is_none() && row.timestamp >= self.oldest
        };
        rows.clone().filter(is_sent).count()
    }

    #[inline]
    fn row(&self, row: usize, exemplars: bool) -> Row<'a> {
        Row {
            series: self.chunk.series(row),
            value: self.values[row],
            timestamp: self.timestamps.map_or(self.timestamp, |timestamps| timestamps[row]),
            histogram: self.extras.histogram(row),
            exemplars: if exemplars { self.extras.exemplars_of(row) } else { &[] },
            created: self.extras.created(row),
            oldest: self.oldest,
            exemplars_only: self.exemplars_only,
        }
    }
}

impl Row<'_> {
    /// Appends the series of these `labels` with `point`. As in Prometheus, exemplars go into a separate
    /// series entry, which allows the sample to come from a template.
    #[inline]
    fn put_v1(
        &self,
        point: Option<Point<'_>>,
        labels: &[u8],
        uncompressed: &mut Vec<u8>,
        counts: &mut RowCounts,
    ) {
        match point {
            None => {}
            Some(Point::Sample) => wire::put_series(uncompressed, labels, self.value, self.timestamp),
            Some(Point::Histogram(histogram)) => {
                wire::put_series_with(uncompressed, labels, |out| {
                    wire::put_histogram_field(out, histogram, self.timestamp)
                });
            }
        }

        if self.count_exemplars(counts) > 0 {
            wire::put_series_with(uncompressed, labels, |out| {
                self.recent_exemplars()
                    .for_each(|exemplar| wire::put_exemplar_field(out, exemplar, self.timestamp));
            });
        }
    }

    /// Appends what is in `buffers.labels` with `point`, exemplars and metadata. The 2.0 specification
    /// requires a point, so it is omitted only for exemplars that arrived without one. Prometheus sends those
    /// in the same form (`populateV2TimeSeries` in `storage/remote/queue_manager.go`).
    fn put_v2(
        &self,
        point: Option<Point<'_>>,
        buffers: &mut RowBuffers,
        uncompressed: &mut Vec<u8>,
        symbols: &mut SymbolTable,
        counts: &mut RowCounts,
    ) {
        let RowBuffers { labels, exemplar: refs, .. } = buffers;
        let metadata = self.series.metadata().map(|metadata| v2::MetadataRefs {
            kind: metadata.kind,
            help: symbols.intern(&metadata.help),
            unit: symbols.intern(&metadata.unit),
        });
        self.count_exemplars(counts);

        v2::put_series(uncompressed, labels, metadata, |out| {
            match point {
                None => {}
                Some(Point::Sample) => v2::put_sample(out, self.value, self.timestamp, self.created),
                Some(Point::Histogram(histogram)) => {
                    v2::put_histogram_field(out, histogram, self.timestamp, self.created)
                }
            }

            for exemplar in self.recent_exemplars() {
                refs.clear();
                exemplar.labels.iter().for_each(|(name, value)| put_refs(refs, symbols, [name, value]));
                v2::put_exemplar_field(out, refs, exemplar, self.timestamp);
            }
        });
    }

    /// Returns the exemplars within the age limit.
    fn recent_exemplars(&self) -> impl Iterator<Item = &Exemplar> {
        let exemplars = self.exemplars.iter().map(|(_, exemplar)| exemplar);
        exemplars.filter(|exemplar| exemplar.timestamp.unwrap_or(self.timestamp) >= self.oldest)
    }

    /// Updates the exemplar counts and returns the number that is sent.
    fn count_exemplars(&self, counts: &mut RowCounts) -> usize {
        let recent_exemplars = self.recent_exemplars().count();
        counts.sent.exemplars += recent_exemplars;
        counts.too_old.exemplars += self.exemplars.len() - recent_exemplars;
        recent_exemplars
    }
}

/// Appends the symbol indices of `texts`.
fn put_refs(out: &mut Vec<u8>, symbols: &mut SymbolTable, texts: [&str; 2]) {
    texts.into_iter().for_each(|text| varint(u64::from(symbols.intern(text)), out));
}
