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
use super::fill::{self, Constant, Place, SLACK};
use super::outgoing::Outgoing;
use super::snappy::{self, Block, NUMBER_BYTES, Opened};
use super::symbols::Symbols;
use super::text::{RowValue, Strings, Text, Unfit};
use super::value::Hole;
use super::wire;

/// Where the timestamps of a template come from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Stamps {
    /// All samples share one timestamp.
    Shared,
    /// Each sample has its own timestamp.
    Own,
}

/// The values of a chunk's rows at two sends. A template treats the unchanged bytes as constant. A row
/// without a previous value counts as changed.
#[derive(Clone, Copy)]
pub(super) struct Known<'a> {
    pub before: &'a [f64],
    pub now: &'a [f64],
    /// Rows with histograms are left out; start times are part of the text.
    pub extras: Extras<'a>,
}

impl Known<'_> {
    fn of(&self, row: usize) -> RowValue {
        let bits = self.now[row].to_bits();
        let before = self.before.get(row).map_or(!bits, |value| value.to_bits());
        RowValue { hole: Hole::covering(bits, bits ^ before), bits, created: self.extras.created(row) }
    }
}

/// The settings that all templates of an endpoint share.
#[derive(Clone, Copy)]
pub(super) struct Style<'a> {
    pub outgoing: &'a Outgoing,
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
    plain_len: usize,
    /// For each sent row, the offset in the text from the previous value, or from the start for the first
    /// row.
    strides: Box<[u16]>,
    /// The sent rows, relative to the fragment. `None` if all rows are sent.
    rows: Option<Box<[u16]>>,
    /// The holes, ordered by position and row.
    places: Box<[Place]>,
    /// Rows whose values are in the text.
    constants: Box<[Constant]>,
    /// Where bytes of a shared timestamp are: (position, index).
    stamps: Box<[(u32, u8)]>,
    /// The positions of symbol indices: (offset from the previous one, string number).
    numbers: Box<[(u16, u16)]>,
    /// The strings that the fragment references.
    strings: Arc<Strings>,
}

/// The data to fill into a fragment.
#[derive(Clone, Copy)]
pub(super) struct Filling<'a> {
    /// One per row, sent or not.
    pub values: &'a [f64],
    /// Within [`wire::STAMP_RANGE`].
    pub timestamp: i64,
    /// One per row, all within [`wire::STAMP_RANGE`], if rows have their own.
    pub timestamps: Option<&'a [i64]>,
}

impl Filling<'_> {
    /// The latest timestamp.
    pub fn latest(&self) -> i64 {
        self.timestamps
            .map_or(self.timestamp, |timestamps| timestamps.iter().copied().max().unwrap_or(i64::MIN))
    }
}

/// A sent row during the assembly of a fragment.
#[derive(Clone, Copy)]
struct Row {
    /// The row number, relative to the fragment.
    number: u16,
    /// The offset of the value in the text.
    at: usize,
    hole: Hole,
    /// The value; only the bytes that are not open matter.
    bits: u64,
}

impl Row {
    /// Enlarges the row's hole, and appends the newly opened ranges to `opened`.
    fn open(&mut self, hole: Hole, opened: &mut Vec<Opened>) {
        let before = std::mem::replace(&mut self.hole, hole);
        let newly = |index: &usize| hole.is_open(*index) && !before.is_open(*index);
        let bytes = self.bits.to_le_bytes();
        let mut index = 0;
        while let Some(start) = (index..bytes.len()).find(newly) {
            index = (start..bytes.len()).find(|index| !newly(index)).unwrap_or(bytes.len());
            let mut was = [0; 8];
            was[..index - start].copy_from_slice(&bytes[start..index]);
            opened.push(Opened { range: self.at + start..self.at + index, bytes: was });
        }
    }
}

impl Template {
    /// Builds the template of `chunk`. Returns `None` if the series are too long (64 KiB of labels each, or 1
    /// MiB in total) or have too many strings.
    pub fn build(chunk: &Chunk, style: Style<'_>, stamps: Stamps, known: Known<'_>) -> Option<Self> {
        let starts = (0..chunk.len()).step_by(style.step);
        let fragments = starts.map(|start| {
            let rows = start..chunk.len().min(start + style.step);
            Fragment::build(chunk, rows, style, stamps, known).map(Arc::new)
        });
        // Rows are below MAX_CHUNK_SERIES.
        let histograms = known.extras.histograms().map(|(row, _)| row as u16).collect();
        let created = known.extras.all_created().filter(|_| style.message == Message::V2);
        let created = created.map(|(row, at)| (row as u16, at)).collect();
        Some(Self { fragments: fragments.collect::<Option<_>>()?, histograms, created })
    }

    /// Returns whether the template omits exactly the histogram rows of `extras` and has the same start
    /// times.
    pub fn is_for(&self, extras: Extras<'_>, message: Message) -> bool {
        let (rows, created) = (extras.histograms(), extras.all_created());
        let histograms = rows.len() == self.histograms.len()
            && rows.zip(&self.histograms).all(|((row, _), left_out)| row == usize::from(*left_out));
        let same =
            |((row, at), mine): ((usize, i64), &(u16, i64))| (row, at) == (usize::from(mine.0), mine.1);
        histograms
            && (message == Message::V1
                || created.len() == self.created.len() && created.zip(&self.created).all(same))
    }

    /// The fragment that begins at the `index`th step.
    pub fn fragment(&self, index: usize) -> Option<&Arc<Fragment>> {
        self.fragments.get(index)
    }

    /// Returns a copy of the template with the fragment at `index` replaced.
    pub fn with(&self, index: usize, fragment: Fragment) -> Self {
        let mut fragments = self.fragments.clone();
        fragments[index] = Arc::new(fragment);
        Self { fragments, histograms: self.histograms.clone(), created: self.created.clone() }
    }

    /// Returns the number of open bytes in a template that is rebuilt from these values.
    pub fn open_bytes_with(&self, known: Known<'_>, step: usize) -> usize {
        let rows = self
            .fragments
            .iter()
            .enumerate()
            .flat_map(|(nth, fragment)| fragment.row_numbers().map(move |row| nth * step + row));
        rows.map(|row| known.of(row).hole.len()).sum()
    }

    /// Returns the number of value bytes that each send fills in.
    pub fn open_bytes(&self) -> usize {
        self.fragments
            .iter()
            .flat_map(|fragment| &fragment.places)
            .filter_map(|place| place.hole())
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

impl Fragment {
    fn build(
        chunk: &Chunk,
        rows: Range<usize>,
        style: Style<'_>,
        stamps: Stamps,
        known: Known<'_>,
    ) -> Option<Self> {
        let mut text = Text::new(chunk, style.outgoing, style.message, stamps);
        let mut sent = Vec::new();
        let (all, start) = (rows.len(), rows.start);
        for row in rows.filter(|row| known.extras.histogram(*row).is_none()) {
            let value = known.of(row);
            match text.push(chunk.series(row), value) {
                Ok(Some(at)) => {
                    sent.push(Row { number: (row - start) as u16, at, hole: value.hole, bits: value.bits })
                } // below MAX_CHUNK_SERIES
                Ok(None) => {}
                Err(Unfit) => return None,
            }
        }
        let (text, strings) = text.finish();
        Self::assemble(&snappy::compress(&text), text.len(), &sent, all, Arc::new(strings.shrink()))
    }

    /// Builds a fragment from a compressed text that contains the `sent` rows, out of `all` rows.
    fn assemble(
        block: &Block,
        plain_len: usize,
        sent: &[Row],
        all: usize,
        strings: Arc<Strings>,
    ) -> Option<Self> {
        let mut before = 0;
        let strides =
            sent.iter().map(|row| u16::try_from(row.at - std::mem::replace(&mut before, row.at)).ok());
        let mut places = Vec::new();
        let mut constants = Vec::<Constant>::new();
        let mut end = 0;
        let mut holes = block.holes.iter();
        let mut gap = |places: &mut Vec<Place>| {
            let mut gap = holes.next()?.0 - end;
            end += gap;
            while gap > usize::from(u16::MAX) {
                places.push(Place::bridge(u16::MAX));
                gap -= usize::from(u16::MAX);
            }
            Some(gap as u16)
        };
        let own_stamps = block.stamps.is_empty();
        for row in sent {
            if !row.hole.is_none() {
                let gap = gap(&mut places)?;
                places.push(Place::of_value(gap, row.number, row.hole, row.bits));
            } else if !constants.last_mut().is_some_and(|constant| constant.extend(row.number, row.bits)) {
                constants.push(Constant::new(row.number, row.bits));
            }
            if own_stamps {
                let gap = gap(&mut places)?;
                places.push(Place::of_stamp(gap, row.number));
            }
        }
        let mut last = 0;
        let numbers = block
            .numbers
            .iter()
            .map(|&(at, of)| Some((u16::try_from(at - std::mem::replace(&mut last, at)).ok()?, of)));
        Some(Self {
            numbers: boxed(&numbers.collect::<Option<Vec<_>>>()?),
            strings,
            strides: boxed(&strides.collect::<Option<Vec<_>>>()?),
            rows: (sent.len() < all).then(|| sent.iter().map(|row| row.number).collect()),
            places: boxed(&places),
            constants: boxed(&constants),
            stamps: block.stamps.iter().map(|&(at, index)| (at as u32, index)).collect(),
            plain_len,
            block: boxed(&block.elements),
        })
    }

    /// Returns the number of samples that are sent.
    pub fn samples(&self) -> usize {
        self.strides.len()
    }

    /// Returns the uncompressed size.
    pub fn plain_len(&self) -> usize {
        self.plain_len
    }

    /// Returns upper bounds for the number and size of the strings that the fragment adds to a symbol table.
    pub fn strings(&self) -> (usize, usize) {
        (self.strings.len(), self.strings.bytes)
    }

    /// Appends the elements, filled in from `filling`. Returns false and appends nothing if a value differs
    /// from the template's fixed bytes.
    pub fn put(
        &self,
        out: &mut Vec<u8>,
        filling: &Filling<'_>,
        strings: Option<(&Chunk, &mut Symbols)>,
    ) -> bool {
        if !fill::are_constant(&self.constants, filling.values) {
            return false;
        }
        let start = out.len();
        out.extend_from_slice(&self.block);
        out.extend_from_slice(&[0; SLACK]);
        let block = &mut out[start..];
        let stamp = wire::stamp(filling.timestamp);
        for &(at, index) in &self.stamps {
            block[at as usize] = stamp[usize::from(index)];
        }
        let fits = fill::fill(block, &self.places, filling.values, filling.timestamps);
        if let (true, Some((chunk, symbols))) = (fits, strings) {
            self.fill_numbers(block, chunk, symbols);
        }
        out.truncate(if fits { start + self.block.len() } else { start });
        fits
    }

    /// Writes each symbol index as a two-byte varint. Protobuf allows overlong varints.
    fn fill_numbers(&self, block: &mut [u8], chunk: &Chunk, symbols: &mut Symbols) {
        let places: Vec<[u8; NUMBER_BYTES]> = self
            .strings
            .texts(chunk)
            .map(|text| {
                let place = symbols.place(text);
                [place as u8 | 0x80, (place >> 7) as u8]
            })
            .collect();
        let mut at = 0;
        for &(gap, of) in &self.numbers {
            at += usize::from(gap);
            block[at..at + NUMBER_BYTES].copy_from_slice(&places[usize::from(of)]);
        }
    }

    /// Returns the rows, relative to the fragment, whose values differ from the template's fixed bytes.
    pub fn contradicting<'a>(&'a self, values: &'a [f64]) -> impl Iterator<Item = usize> + 'a {
        let constants = self.constants.iter().flat_map(move |constant| {
            let bits = constant.bits();
            constant.rows().filter(move |&row| values[row].to_bits() != bits)
        });
        let places = self.places.iter().map(|place| (usize::from(place.row), place));
        constants.chain(places.filter(|(row, place)| place.contradicts(values[*row])).map(|(row, _)| row))
    }

    /// Returns the fragment with holes for the bytes in which `values` differ. `values` covers all rows, sent
    /// or not.
    pub fn widened(&self, values: &[f64]) -> Option<Self> {
        let mut rows = self.sent();
        let mut opened = Vec::new();
        for row in &mut rows {
            let bits = values[usize::from(row.number)].to_bits();
            let difference = (bits ^ row.bits) & row.hole.fixed();
            if difference != 0 {
                let hole = Hole::covering(bits, difference).with(row.hole);
                row.open(hole, &mut opened);
                row.bits = bits;
            }
        }
        Self::assemble(
            &snappy::open(&self.to_block(), &opened),
            self.plain_len,
            &rows,
            values.len(),
            self.strings.clone(),
        )
    }

    /// Returns the sent rows, relative to the fragment.
    fn row_numbers(&self) -> impl Iterator<Item = usize> {
        (0..self.samples()).map(|nth| self.rows.as_ref().map_or(nth, |rows| usize::from(rows[nth])))
    }

    /// Reconstructs the sent rows with the fixed bytes of their values.
    fn sent(&self) -> Vec<Row> {
        let mut constants =
            self.constants.iter().flat_map(|constant| constant.rows().map(|_| constant.bits()));
        let mut places = self.places.iter().filter_map(|place| Some((place, place.hole()?))).peekable();
        let mut at = 0;
        let rows = self.strides.iter().zip(self.row_numbers()).map(|(&stride, number)| {
            at += usize::from(stride);
            let number = number as u16;
            let (hole, bits) = match places.next_if(|(place, _)| place.row == number) {
                Some((place, hole)) => (hole, place.fixed_bits()),
                None => (Hole::NONE, constants.next().unwrap_or_default()),
            };
            Row { number, at, hole, bits }
        });
        rows.collect()
    }

    fn to_block(&self) -> Block {
        let mut at = 0;
        let holes = self.places.iter().map(|place| {
            at += place.gap();
            (at, place.len())
        });
        Block {
            elements: self.block.to_vec(),
            holes: holes.filter(|(_, len)| *len > 0).collect(),
            stamps: self.stamps.iter().map(|&(at, index)| (at as usize, index)).collect(),
            numbers: self
                .numbers
                .iter()
                .scan(0, |at, &(gap, of)| {
                    *at += usize::from(gap);
                    Some((*at, of))
                })
                .collect(),
        }
    }

    fn heap_bytes(&self) -> usize {
        let rows = self.rows.as_ref().map_or(0, |rows| size_of_val(&**rows));
        let values = size_of_val(&*self.places) + size_of_val(&*self.constants) + size_of_val(&*self.strides);
        let strings = size_of_val(&*self.numbers) + self.strings.heap_bytes();
        self.block.len() + values + size_of_val(&*self.stamps) + rows + strings
    }
}
