//! The encoded point attributes of a chunk's series. Each distinct attribute is stored once, because a copy
//! for every series would take many times the memory of the chunk.

use hashbrown::HashMap;
use model::{Chunk, SeriesRef};
use otlp::{ExponentialPointWriter, HistogramPointWriter, MetricKind, NumberPointWriter, SummaryPointWriter};

use super::is_reserved_label;

/// The attributes and bucket bounds of all rows of a chunk.
#[derive(Clone, Default)]
pub(super) struct ChunkAttributes {
    /// The distinct attributes as fields of a data point, concatenated.
    fields: Vec<u8>,
    /// The start and the end of each field.
    field_ranges: Vec<(u32, u32)>,
    /// The fields of each row, as indexes of `field_ranges`. Consecutive rows of one point share their list.
    lists: Vec<u32>,
    /// The distinct bucket bounds and quantiles.
    bounds: Vec<f64>,
    rows: Vec<Row>,
}

#[derive(Clone, Copy)]
struct Row {
    /// The type of the row's point, which determines the field number and the label that is a bound. `None`
    /// if the row is not part of a point.
    shape: Option<MetricKind>,
    list_start: u32,
    list_end: u32,
    /// An index of `bounds`.
    bound: Option<u16>,
}

/// The attributes of one row.
#[derive(Clone, Copy)]
pub(super) struct RowAttributes<'a> {
    chunk: &'a ChunkAttributes,
    list: &'a [u32],
    /// The value of `le` or `quantile`, if the row has a valid one.
    pub bound: Option<f64>,
}

/// Finds what a [`ChunkAttributes`] already stores, by the symbols of its chunk.
#[derive(Default)]
struct Indexes {
    fields: HashMap<(MetricKind, u16, u16), u32>,
    bounds: HashMap<u16, Option<u16>>,
}

impl ChunkAttributes {
    /// Encodes the labels of each row for a point of the corresponding type in `shapes`.
    pub fn new(chunk: &Chunk, shapes: impl Iterator<Item = Option<MetricKind>>) -> Self {
        let mut attributes = Self::default();
        let mut indexes = Indexes::default();

        for (series, shape) in chunk.iter().zip(shapes) {
            let list_start = attributes.lists.len() as u32; // a chunk has fewer than 2^25 labels
            let bound = shape.and_then(|shape| attributes.add_labels(series, shape, &mut indexes));
            attributes.end_row(Row { shape, list_start, list_end: attributes.lists.len() as u32, bound });
        }

        // A clone has no spare capacity, whereas an allocator may keep the block of a shrunk vector.
        attributes.clone()
    }

    /// Returns whether the rows were encoded for these types. The type of a series changes, for example, when
    /// a target starts to expose it as a native histogram.
    pub fn has_shapes(&self, shapes: impl Iterator<Item = Option<MetricKind>>) -> bool {
        self.rows.iter().map(|row| row.shape).eq(shapes)
    }

    /// Iterates over the rows.
    pub fn rows(&self) -> impl Iterator<Item = RowAttributes<'_>> {
        self.rows.iter().map(|row| RowAttributes {
            chunk: self,
            list: self.list(row),
            bound: row.bound.map(|index| self.bounds[usize::from(index)]),
        })
    }

    pub fn heap_bytes(&self) -> usize {
        self.fields.len()
            + size_of_val(&*self.field_ranges)
            + size_of_val(&*self.lists)
            + size_of_val(&*self.bounds)
            + size_of_val(&*self.rows)
    }

    fn list(&self, row: &Row) -> &[u32] {
        &self.lists[row.list_start as usize..row.list_end as usize]
    }

    /// Appends the attributes of a series to `lists`, and returns the index of its bound.
    fn add_labels(&mut self, series: SeriesRef<'_>, shape: MetricKind, indexes: &mut Indexes) -> Option<u16> {
        let chunk = series.chunk();
        let mut bound = None;

        for (name, value) in series.symbols() {
            let label = chunk.symbol(name);
            if matches!((shape, label), (MetricKind::Histogram, "le") | (MetricKind::Summary, "quantile")) {
                bound = *indexes.bounds.entry(value).or_insert_with(|| self.add_bound(chunk.symbol(value)));
            } else if !is_reserved_label(label) {
                let entry = indexes.fields.entry((shape, name, value));
                let field = *entry.or_insert_with(|| self.add_field(shape, label, chunk.symbol(value)));
                self.lists.push(field);
            }
        }
        bound
    }

    fn add_bound(&mut self, text: &str) -> Option<u16> {
        self.bounds.push(go_compat::float::parse(text)?);
        Some((self.bounds.len() - 1) as u16) // a row has at most one
    }

    fn add_field(&mut self, shape: MetricKind, name: &str, value: &str) -> u32 {
        let start = self.fields.len() as u32;
        let out = &mut self.fields;
        let value = &value.into();

        match shape {
            MetricKind::Gauge | MetricKind::Sum => NumberPointWriter::new(out).attribute(name, value),
            MetricKind::Histogram => HistogramPointWriter::new(out).attribute(name, value),
            MetricKind::Exponential => ExponentialPointWriter::new(out).attribute(name, value),
            MetricKind::Summary => SummaryPointWriter::new(out).attribute(name, value),
        }

        self.field_ranges.push((start, self.fields.len() as u32));
        (self.field_ranges.len() - 1) as u32
    }

    fn end_row(&mut self, mut row: Row) {
        if let Some(&previous) = self.rows.last()
            && self.list(&previous) == self.list(&row)
        {
            self.lists.truncate(row.list_start as usize);
            (row.list_start, row.list_end) = (previous.list_start, previous.list_end);
        }
        self.rows.push(row);
    }
}

impl<'a> RowAttributes<'a> {
    /// Iterates over the attributes in name order, as fields of the row's type of point.
    pub fn fields(self) -> impl Iterator<Item = &'a [u8]> {
        self.list.iter().map(move |index| {
            let (start, end) = self.chunk.field_ranges[*index as usize];
            &self.chunk.fields[start as usize..end as usize]
        })
    }

    /// Returns whether two rows share their attributes. Rows with equal attributes do so if they are
    /// consecutive and in the same chunk.
    pub fn is_shared_with(self, other: Self) -> bool {
        std::ptr::eq(self.list, other.list)
    }
}
