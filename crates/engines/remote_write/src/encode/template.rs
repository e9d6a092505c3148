//! Templates: the compressed series of a chunk, with holes for the bytes that change.
//!
//! A template is built once per chunk and endpoint. Encoding a scrape then takes a copy and a few byte writes
//! per series: 1 ns, compared with 30 to 45 ns for encoding and compressing.
//!
//! Bytes that were equal in the two scrapes used to build the template are part of its text (see `value`). If
//! they change later, the template is widened with a hole for that row, at a fraction of the cost of a
//! rebuild. Only a rebuild makes rows constant again (see `cache`).
//!
//! All series of a scrape share a timestamp, so only its first occurrence is filled in, and later ones are
//! snappy copies. Per-series timestamps are holes after each value. The symbol indices of 2.0 are filled in
//! like the shared timestamp: at their first occurrence, and wherever the compressor found no copy.

use std::ops::Range;
use std::sync::Arc;

use model::Chunk;

use super::Message;
use super::extras::Extras;
use super::fill::{self, Constant, HoleEntry, PADDING_BYTES};
use super::outgoing::OutgoingLabels;
use super::snappy::{self, Block, NUMBER_BYTES, OpenedRange};
use super::symbols::SymbolTable;
use super::text::{RowValue, Strings, TemplateText, TemplateTooLarge};
use super::value::Hole;
use super::wire;

/// Where the timestamps of a template come from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum TimestampMode {
    /// All samples share one timestamp.
    Shared,
    /// Each sample has its own timestamp.
    PerSample,
}

/// The values of a chunk's rows at two sends. A template treats the unchanged bytes as constant. A row
/// without a previous value counts as changed.
#[derive(Clone, Copy)]
pub(super) struct ValueSnapshots<'a> {
    pub previous: &'a [f64],
    pub current: &'a [f64],
    /// Rows with histograms are left out; start times are part of the text.
    pub extras: Extras<'a>,
}

impl ValueSnapshots<'_> {
    fn row_value(&self, row: usize) -> RowValue {
        let bits = self.current[row].to_bits();
        let previous = self.previous.get(row).map_or(!bits, |value| value.to_bits());
        RowValue { hole: Hole::covering(bits, bits ^ previous), bits, created: self.extras.created(row) }
    }
}

/// The settings that all templates of an endpoint share.
#[derive(Clone, Copy)]
pub(super) struct TemplateOptions<'a> {
    pub outgoing: &'a OutgoingLabels,
    pub message: Message,
    /// The maximum number of rows per fragment.
    pub step: usize,
}

/// The template of a chunk.
pub(super) struct Template {
    fragments: Box<[Arc<Fragment>]>,
    /// Rows that have histograms instead of samples.
    histograms: Box<[u16]>,
    /// The rows with start times, and those times. Empty in version 1.
    created: Box<[(u16, i64)]>,
}

/// The template of consecutive rows of a chunk. It decodes independently of the preceding bytes.
pub(super) struct Fragment {
    /// Snappy elements of the `timeseries` fields.
    block: Box<[u8]>,
    /// The uncompressed size.
    uncompressed_len: usize,
    /// For each sent row, the offset in the text from the previous value, or from the start for the first
    /// row.
    strides: Box<[u16]>,
    /// The sent rows, relative to the fragment. `None` if all rows are sent.
    rows: Option<Box<[u16]>>,
    /// The holes, ordered by position and row.
    entries: Box<[HoleEntry]>,
    /// Rows whose values are in the text.
    constants: Box<[Constant]>,
    /// Where bytes of a shared timestamp are: (position, index).
    timestamp_bytes: Box<[(u32, u8)]>,
    /// The positions of symbol indices: (offset from the previous one, string number).
    numbers: Box<[(u16, u16)]>,
    /// The strings that the fragment references.
    strings: Arc<Strings>,
}

/// The data to fill into a fragment.
#[derive(Clone, Copy)]
pub(super) struct FillData<'a> {
    /// One per row, sent or not.
    pub values: &'a [f64],
    /// Within [`wire::TIMESTAMP_RANGE`].
    pub timestamp: i64,
    /// One per row, all within [`wire::TIMESTAMP_RANGE`], if rows have their own.
    pub timestamps: Option<&'a [i64]>,
}

impl FillData<'_> {
    /// Returns the latest timestamp, or `None` if the column of timestamps is empty.
    pub fn latest(&self) -> Option<i64> {
        self.timestamps.map_or(Some(self.timestamp), |timestamps| timestamps.iter().copied().max())
    }
}

/// A sent row during the assembly of a fragment.
#[derive(Clone, Copy)]
struct Row {
    /// The row number, relative to the fragment.
    number: u16,
    /// The offset of the value in the text.
    offset: usize,
    hole: Hole,
    /// The value; only the bytes that are not open matter.
    bits: u64,
}

impl Row {
    /// Enlarges the row's hole, and appends the newly opened ranges to `opened`.
    fn open(&mut self, hole: Hole, opened: &mut Vec<OpenedRange>) {
        let old_hole = std::mem::replace(&mut self.hole, hole);
        let is_newly_open = |index: &usize| hole.is_open(*index) && !old_hole.is_open(*index);
        let bytes = self.bits.to_le_bytes();

        let mut index = 0;
        while let Some(start) = (index..bytes.len()).find(is_newly_open) {
            index = (start..bytes.len()).find(|index| !is_newly_open(index)).unwrap_or(bytes.len());

            let mut previous_bytes = [0; 8];
            previous_bytes[..index - start].copy_from_slice(&bytes[start..index]);
            opened
                .push(OpenedRange { range: self.offset + start..self.offset + index, bytes: previous_bytes });
        }
    }
}

impl Template {
    /// Builds the template of `chunk`. Returns `None` if the series are too long (64 KiB of labels each, or 1
    /// MiB in total) or have too many strings.
    pub fn build(
        chunk: &Chunk,
        options: TemplateOptions<'_>,
        timestamp_mode: TimestampMode,
        snapshots: ValueSnapshots<'_>,
    ) -> Option<Self> {
        let starts = (0..chunk.len()).step_by(options.step);
        let fragments = starts.map(|start| {
            let rows = start..chunk.len().min(start + options.step);
            Fragment::build(chunk, rows, options, timestamp_mode, snapshots).map(Arc::new)
        });

        // Rows are below MAX_CHUNK_SERIES.
        let histograms = snapshots.extras.histograms().map(|(row, _)| row as u16).collect();
        let created = snapshots.extras.all_created().filter(|_| options.message == Message::V2);
        let created = created.map(|(row, at)| (row as u16, at)).collect();

        Some(Self { fragments: fragments.collect::<Option<_>>()?, histograms, created })
    }

    /// Returns whether the template omits exactly the histogram rows of `extras` and has the same start
    /// times.
    pub fn matches(&self, extras: Extras<'_>, message: Message) -> bool {
        let histograms = extras.histograms().map(|(row, _)| row);
        if !histograms.eq(self.histograms.iter().map(|row| usize::from(*row))) {
            return false;
        }

        // Version 1.0 has no start times.
        let created = self.created.iter().map(|&(row, time)| (usize::from(row), time));
        message == Message::V1 || extras.all_created().eq(created)
    }

    /// The fragment that begins at the `index`th step.
    pub fn fragment(&self, index: usize) -> Option<&Arc<Fragment>> {
        self.fragments.get(index)
    }

    /// Returns a copy of the template with the fragment at `index` replaced.
    pub fn with_fragment(&self, index: usize, fragment: Fragment) -> Self {
        let mut fragments = self.fragments.clone();
        fragments[index] = Arc::new(fragment);
        Self { fragments, histograms: self.histograms.clone(), created: self.created.clone() }
    }

    /// Returns the number of open bytes in a template that is rebuilt from these values.
    pub fn open_bytes_with(&self, snapshots: ValueSnapshots<'_>, step: usize) -> usize {
        let rows = self
            .fragments
            .iter()
            .enumerate()
            .flat_map(|(index, fragment)| fragment.row_numbers().map(move |row| index * step + row));
        rows.map(|row| snapshots.row_value(row).hole.len()).sum()
    }

    /// Returns the number of value bytes that each send fills in.
    pub fn open_bytes(&self) -> usize {
        self.fragments
            .iter()
            .flat_map(|fragment| &fragment.entries)
            .filter_map(|entry| entry.hole())
            .map(Hole::len)
            .sum()
    }

    /// Bytes of heap that the template holds.
    pub fn heap_bytes(&self) -> usize {
        let fragments: usize =
            self.fragments.iter().map(|fragment| size_of::<Fragment>() + fragment.heap_bytes()).sum();
        fragments + size_of_val(&*self.histograms) + size_of_val(&*self.created)
    }
}

/// Copies the items into an exact-size allocation. Shrinking a vector is not enough, because an allocator may
/// keep the block unless it shrinks by half.
fn boxed<T: Copy>(items: &[T]) -> Box<[T]> {
    items.into()
}

/// The distances between the consecutive holes of a compressed block.
struct HoleGaps<'a> {
    holes: std::slice::Iter<'a, (usize, usize)>,
    /// The offset of the previous hole.
    previous: usize,
}

impl HoleGaps<'_> {
    /// Returns the distance to the next hole. What exceeds an entry's range is added to `entries` as bridges.
    fn advance(&mut self, entries: &mut Vec<HoleEntry>) -> Option<u16> {
        let &(offset, _) = self.holes.next()?;
        let mut gap = offset - self.previous;
        self.previous = offset;

        while gap > usize::from(u16::MAX) {
            entries.push(HoleEntry::bridge(u16::MAX));
            gap -= usize::from(u16::MAX);
        }
        Some(gap as u16)
    }
}

impl Fragment {
    fn build(
        chunk: &Chunk,
        rows: Range<usize>,
        options: TemplateOptions<'_>,
        timestamp_mode: TimestampMode,
        snapshots: ValueSnapshots<'_>,
    ) -> Option<Self> {
        let mut text = TemplateText::new(chunk, options.outgoing, options.message, timestamp_mode);
        let mut sent_rows = Vec::new();
        let row_count = rows.len();
        let start = rows.start;

        for row in rows.filter(|row| snapshots.extras.histogram(*row).is_none()) {
            let value = snapshots.row_value(row);
            match text.push(chunk.series(row), value) {
                Ok(Some(at)) => sent_rows.push(Row {
                    number: (row - start) as u16,
                    offset: at,
                    hole: value.hole,
                    bits: value.bits,
                }), // below MAX_CHUNK_SERIES
                Ok(None) => {}
                Err(TemplateTooLarge) => return None,
            }
        }

        let (text, strings) = text.finish();
        Self::assemble(
            &snappy::compress(&text),
            text.len(),
            &sent_rows,
            row_count,
            Arc::new(strings.shrink()),
        )
    }

    /// Builds a fragment from a compressed text that contains the `sent_rows` rows, out of `row_count` rows.
    fn assemble(
        block: &Block,
        uncompressed_len: usize,
        sent_rows: &[Row],
        row_count: usize,
        strings: Arc<Strings>,
    ) -> Option<Self> {
        let mut previous_value_offset = 0;
        let strides = sent_rows.iter().map(|row| {
            u16::try_from(row.offset - std::mem::replace(&mut previous_value_offset, row.offset)).ok()
        });

        let mut entries = Vec::new();
        let mut constants = Vec::<Constant>::new();
        let mut gaps = HoleGaps { holes: block.holes.iter(), previous: 0 };

        let has_row_timestamps = block.timestamp_bytes.is_empty();
        for row in sent_rows {
            if !row.hole.is_none() {
                let gap = gaps.advance(&mut entries)?;
                entries.push(HoleEntry::for_value(gap, row.number, row.hole, row.bits));
            } else if !constants.last_mut().is_some_and(|constant| constant.extend(row.number, row.bits)) {
                constants.push(Constant::new(row.number, row.bits));
            }
            if has_row_timestamps {
                let gap = gaps.advance(&mut entries)?;
                entries.push(HoleEntry::for_timestamp(gap, row.number));
            }
        }

        let mut previous_number_offset = 0;
        let numbers = block.numbers.iter().map(|&(at, id)| {
            Some((u16::try_from(at - std::mem::replace(&mut previous_number_offset, at)).ok()?, id))
        });

        Some(Self {
            numbers: boxed(&numbers.collect::<Option<Vec<_>>>()?),
            strings,
            strides: boxed(&strides.collect::<Option<Vec<_>>>()?),
            rows: (sent_rows.len() < row_count).then(|| sent_rows.iter().map(|row| row.number).collect()),
            entries: boxed(&entries),
            constants: boxed(&constants),
            timestamp_bytes: block.timestamp_bytes.iter().map(|&(at, index)| (at as u32, index)).collect(),
            uncompressed_len,
            block: boxed(&block.elements),
        })
    }

    /// Returns the number of samples that are sent.
    pub fn samples(&self) -> usize {
        self.strides.len()
    }

    /// Returns the uncompressed size.
    pub fn uncompressed_len(&self) -> usize {
        self.uncompressed_len
    }

    /// Returns upper bounds for the number and size of the strings that the fragment adds to a symbol table.
    pub fn strings(&self) -> (usize, usize) {
        (self.strings.len(), self.strings.bytes)
    }

    /// Appends the elements, filled in from `fill_data`. Returns false and appends nothing if a value differs
    /// from the template's fixed bytes.
    pub fn put(
        &self,
        out: &mut Vec<u8>,
        fill_data: &FillData<'_>,
        strings: Option<(&Chunk, &mut SymbolTable)>,
    ) -> bool {
        if !fill::are_constant(&self.constants, fill_data.values) {
            return false;
        }

        let start = out.len();
        out.extend_from_slice(&self.block);
        out.extend_from_slice(&[0; PADDING_BYTES]);

        let block = &mut out[start..];
        let timestamp_varint = wire::timestamp_varint(fill_data.timestamp);
        for &(at, index) in &self.timestamp_bytes {
            block[at as usize] = timestamp_varint[usize::from(index)];
        }

        let fits = fill::fill(block, &self.entries, fill_data.values, fill_data.timestamps);
        if fits && let Some((chunk, symbols)) = strings {
            self.fill_numbers(block, chunk, symbols);
        }
        out.truncate(if fits { start + self.block.len() } else { start });
        fits
    }

    /// Writes each symbol index as a two-byte varint. Protobuf allows overlong varints.
    fn fill_numbers(&self, block: &mut [u8], chunk: &Chunk, symbols: &mut SymbolTable) {
        let indices: Vec<[u8; NUMBER_BYTES]> = self
            .strings
            .texts(chunk)
            .map(|text| {
                let index = symbols.intern(text);
                [index as u8 | 0x80, (index >> 7) as u8]
            })
            .collect();
        let mut at = 0;
        for &(gap, id) in &self.numbers {
            at += usize::from(gap);
            block[at..at + NUMBER_BYTES].copy_from_slice(&indices[usize::from(id)]);
        }
    }

    /// Returns the rows, relative to the fragment, whose values differ from the template's fixed bytes.
    pub fn conflicting_rows<'a>(&'a self, values: &'a [f64]) -> impl Iterator<Item = usize> + 'a {
        let constants = self.constants.iter().flat_map(move |constant| {
            let bits = constant.bits();
            constant.rows().filter(move |&row| values[row].to_bits() != bits)
        });
        let entries = self.entries.iter().map(|entry| (usize::from(entry.row), entry));
        constants.chain(entries.filter(|(row, entry)| entry.conflicts_with(values[*row])).map(|(row, _)| row))
    }

    /// Returns the fragment with holes for the bytes in which `values` differ. `values` covers all rows, sent
    /// or not.
    pub fn widened(&self, values: &[f64]) -> Option<Self> {
        let mut rows = self.sent_rows();
        let mut opened = Vec::new();
        for row in &mut rows {
            let bits = values[usize::from(row.number)].to_bits();
            let difference = (bits ^ row.bits) & row.hole.fixed_mask();
            if difference != 0 {
                let hole = Hole::covering(bits, difference).union(row.hole);
                row.open(hole, &mut opened);
                row.bits = bits;
            }
        }

        Self::assemble(
            &snappy::open(&self.to_block(), &opened),
            self.uncompressed_len,
            &rows,
            values.len(),
            self.strings.clone(),
        )
    }

    /// Returns the sent rows, relative to the fragment.
    fn row_numbers(&self) -> impl Iterator<Item = usize> {
        (0..self.samples()).map(|index| self.rows.as_ref().map_or(index, |rows| usize::from(rows[index])))
    }

    /// Reconstructs the sent rows with the fixed bytes of their values.
    fn sent_rows(&self) -> Vec<Row> {
        let mut constants =
            self.constants.iter().flat_map(|constant| constant.rows().map(|_| constant.bits()));
        let mut entries = self.entries.iter().filter_map(|entry| Some((entry, entry.hole()?))).peekable();

        let mut at = 0;
        let rows = self.strides.iter().zip(self.row_numbers()).map(|(&stride, number)| {
            at += usize::from(stride);
            let number = number as u16;
            let (hole, bits) = match entries.next_if(|(entry, _)| entry.row == number) {
                Some((entry, hole)) => (hole, entry.fixed_bits()),
                None => (Hole::NONE, constants.next().unwrap_or_default()),
            };
            Row { number, offset: at, hole, bits }
        });
        rows.collect()
    }

    fn to_block(&self) -> Block {
        let mut at = 0;
        let holes = self.entries.iter().map(|entry| {
            at += entry.gap();
            (at, entry.len())
        });

        Block {
            elements: self.block.to_vec(),
            holes: holes.filter(|(_, len)| *len > 0).collect(),
            timestamp_bytes: self.timestamp_bytes.iter().map(|&(at, index)| (at as usize, index)).collect(),
            numbers: self
                .numbers
                .iter()
                .scan(0, |at, &(gap, id)| {
                    *at += usize::from(gap);
                    Some((*at, id))
                })
                .collect(),
        }
    }

    fn heap_bytes(&self) -> usize {
        let rows = self.rows.as_ref().map_or(0, |rows| size_of_val(&**rows));
        let values =
            size_of_val(&*self.entries) + size_of_val(&*self.constants) + size_of_val(&*self.strides);
        let strings = size_of_val(&*self.numbers) + self.strings.heap_bytes();
        self.block.len() + values + size_of_val(&*self.timestamp_bytes) + rows + strings
    }
}
