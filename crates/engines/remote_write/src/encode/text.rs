//! The text of a template: the encoded series of a chunk, with placeholders for the bytes that are filled in
//! later. The versions encode labels differently, but encode samples identically.

use hashbrown::HashMap;
use model::{Chunk, SeriesRef};
use proto::write::varint_len;

use super::Message;
use super::outgoing::OutgoingLabels;
use super::snappy::{NUMBER_BYTES, Symbol};
use super::symbols::MAX_TEMPLATE_SYMBOLS;
use super::template::TimestampMode;
use super::value::Hole;
use super::wire::{self, TIMESTAMP_LEN, v2};

/// The maximum text size for a template, which allows 2 KiB for each of 512 series. Compression needs eight
/// times the text's size. Longer labels are rare, and a template would barely shrink them.
const MAX_TEXT: usize = 1 << 20;
/// The capacity per series with which a text starts. It suffices for the labels of most Kubernetes targets.
const TYPICAL_SERIES_LEN: usize = 512;

/// The value of a row, with its open and fixed bytes.
#[derive(Clone, Copy, Debug)]
pub(super) struct RowValue {
    pub hole: Hole,
    pub bits: u64,
    /// The start time, where the version has one.
    pub created: Option<i64>,
}

/// A text that can have no template: it is too long, or has too many strings.
#[derive(Debug)]
pub(super) struct TemplateTooLarge;

/// The text of a template under construction.
pub(super) struct TemplateText<'a> {
    outgoing: &'a OutgoingLabels,
    timestamp_mode: TimestampMode,
    symbols: Vec<Symbol>,
    label_encoding: LabelEncoding<'a>,
}

enum LabelEncoding<'a> {
    /// Labels in full; the buffer is for one series.
    Labels(Vec<u8>),
    StringRefs(StringRefs<'a>),
}

/// The strings of a version 2 text, numbered in order of first use.
struct StringRefs<'a> {
    chunk: &'a Chunk,
    chunk_symbols: HashMap<&'a str, u16>,
    numbers: HashMap<Box<str>, u16>,
    strings: Strings,
    /// The string numbers of the current series.
    refs: Vec<u16>,
}

/// The strings of a template. They reference the chunk where possible, and are owned otherwise.
#[derive(Clone, Default)]
pub(super) struct Strings {
    sources: Vec<StringSource>,
    owned: Vec<Box<str>>,
    /// An upper bound of their size in a request's symbol table.
    pub bytes: usize,
}

#[derive(Clone, Copy)]
enum StringSource {
    Symbol(u16),
    Help(u16),
    Unit(u16),
    Owned(u16),
}

impl<'a> TemplateText<'a> {
    pub fn new(
        chunk: &'a Chunk,
        outgoing: &'a OutgoingLabels,
        message: Message,
        timestamp_mode: TimestampMode,
    ) -> Self {
        let label_encoding = match message {
            Message::V1 => LabelEncoding::Labels(Vec::new()),
            Message::V2 => LabelEncoding::StringRefs(StringRefs::new(chunk)),
        };
        Self {
            outgoing,
            timestamp_mode,
            symbols: Vec::with_capacity(TYPICAL_SERIES_LEN * chunk.len()),
            label_encoding,
        }
    }

    /// Appends a series. Returns the offset of its value, or `None` if the series is dropped.
    pub fn push(
        &mut self,
        series: SeriesRef<'a>,
        value: RowValue,
    ) -> Result<Option<usize>, TemplateTooLarge> {
        let start = match self.label_encoding {
            LabelEncoding::Labels(_) => None,
            LabelEncoding::StringRefs(_) => v2::start(value.created),
        };
        let sample_len =
            wire::SAMPLE_FIXED_LEN + TIMESTAMP_LEN + start.map_or(0, |start| 1 + varint_len(start as u64));

        let value_offset = match &mut self.label_encoding {
            LabelEncoding::Labels(labels) => {
                labels.clear();
                if !self.outgoing.labels(series, |name, value| wire::put_label(labels, name, value)) {
                    return Ok(None);
                }

                put_field_header(&mut self.symbols, wire::SERIES, labels.len() + 2 + sample_len);
                put_bytes(&mut self.symbols, labels);
                put_sample(&mut self.symbols, sample_len, self.timestamp_mode, value, start)
            }
            LabelEncoding::StringRefs(string_refs) => {
                if !string_refs.read(self.outgoing, series)? {
                    return Ok(None);
                }

                let metadata = string_refs.metadata(series)?;
                let refs = NUMBER_BYTES * string_refs.refs.len();
                let header_len = 1 + varint_len(refs as u64);
                put_field_header(
                    &mut self.symbols,
                    v2::SERIES,
                    header_len + refs + 2 + sample_len + metadata.len(),
                );

                put_field_header(&mut self.symbols, v2::REFS, refs);
                string_refs.refs.iter().for_each(|&number| self.symbols.extend(Symbol::number(number)));
                let value_offset =
                    put_sample(&mut self.symbols, sample_len, self.timestamp_mode, value, start);
                self.symbols.extend(metadata);
                value_offset
            }
        };

        if self.symbols.len() > MAX_TEXT { Err(TemplateTooLarge) } else { Ok(Some(value_offset)) }
    }

    /// The text, and the strings that its numbers stand for.
    pub fn finish(self) -> (Vec<Symbol>, Strings) {
        match self.label_encoding {
            LabelEncoding::Labels(_) => (self.symbols, Strings::default()),
            LabelEncoding::StringRefs(string_refs) => (self.symbols, string_refs.strings),
        }
    }
}

impl<'a> StringRefs<'a> {
    fn new(chunk: &'a Chunk) -> Self {
        let symbols = 0..chunk.symbol_count() as u16; // a chunk has at most 65 535
        let chunk_symbols = symbols.map(|symbol| (chunk.symbol(symbol), symbol)).collect();
        Self { chunk, chunk_symbols, numbers: HashMap::new(), strings: Strings::default(), refs: Vec::new() }
    }

    /// Reads the labels of a series into `refs`; false if it is not sent.
    fn read(&mut self, outgoing: &OutgoingLabels, series: SeriesRef<'_>) -> Result<bool, TemplateTooLarge> {
        let mut refs = std::mem::take(&mut self.refs);
        refs.clear();
        let sent = outgoing.labels(series, |name, value| {
            for text in [name, value] {
                let source = self.chunk_symbols.get(text).map(|&symbol| StringSource::Symbol(symbol));
                refs.push(self.number(text, source));
            }
        });
        self.refs = refs;
        if self.numbers.len() < MAX_TEMPLATE_SYMBOLS { Ok(sent) } else { Err(TemplateTooLarge) }
    }

    /// Encodes the metadata of the series' family.
    fn metadata(&mut self, series: SeriesRef<'_>) -> Result<Vec<Symbol>, TemplateTooLarge> {
        let Some(metadata) = series.metadata() else { return Ok(Vec::new()) };
        let family = self
            .chunk
            .families()
            .iter()
            .position(|family| std::sync::Arc::ptr_eq(family, metadata))
            .ok_or(TemplateTooLarge)? as u16;

        let mut content = Vec::new();
        put_bytes(&mut content, &[v2::TYPE, v2::type_number(metadata.kind)]);
        for (key, text, source) in [
            (v2::HELP, &metadata.help, StringSource::Help(family)),
            (v2::UNIT, &metadata.unit, StringSource::Unit(family)),
        ] {
            if !text.is_empty() {
                content.push(Symbol::byte(key));
                content.extend(Symbol::number(self.number(text, Some(source))));
            }
        }

        let mut field = Vec::new();
        put_field_header(&mut field, v2::METADATA, content.len());
        field.extend(content);
        Ok(field)
    }

    /// Returns the number of a string. A new string references `source`, or is copied if there is none.
    fn number(&mut self, text: &str, source: Option<StringSource>) -> u16 {
        if let Some(&number) = self.numbers.get(text) {
            return number;
        }
        // The limit is checked after each series, and the strings of one series fit into sixteen bits.
        let number = self.numbers.len() as u16;
        self.numbers.insert(text.into(), number);
        self.strings.push(text, source);
        number
    }
}

impl Strings {
    fn push(&mut self, text: &str, source: Option<StringSource>) {
        let source = source.unwrap_or_else(|| {
            self.owned.push(text.into());
            StringSource::Owned((self.owned.len() - 1) as u16)
        });
        self.sources.push(source);
        self.bytes += 1 + varint_len(text.len() as u64) + text.len();
    }

    /// Returns the strings in number order. `chunk` must be the chunk that they came from.
    pub fn texts<'a>(&'a self, chunk: &'a Chunk) -> impl ExactSizeIterator<Item = &'a str> {
        self.sources.iter().map(|source| match *source {
            StringSource::Symbol(symbol) => chunk.symbol(symbol),
            StringSource::Help(family) => &chunk.families()[usize::from(family)].help,
            StringSource::Unit(family) => &chunk.families()[usize::from(family)].unit,
            StringSource::Owned(at) => &self.owned[usize::from(at)],
        })
    }

    /// Returns the number of strings.
    pub fn len(&self) -> usize {
        self.sources.len()
    }

    /// Releases spare capacity.
    pub fn shrink(mut self) -> Self {
        self.sources.shrink_to_fit();
        self.owned.shrink_to_fit();
        self
    }

    /// Returns the heap size in bytes.
    pub fn heap_bytes(&self) -> usize {
        let owned: usize = self.owned.iter().map(|text| size_of::<Box<str>>() + text.len()).sum();
        size_of_val(&*self.sources) + owned
    }
}

/// Appends a sample with holes for the changing bytes, and returns the offset of its value.
fn put_sample(
    text: &mut Vec<Symbol>,
    len: usize,
    timestamp_mode: TimestampMode,
    value: RowValue,
    start: Option<i64>,
) -> usize {
    put_field_header(text, wire::SAMPLE, len);

    text.push(Symbol::byte(wire::VALUE));
    let value_offset = text.len();
    let bytes = value.bits.to_le_bytes().into_iter().enumerate();
    text.extend(
        bytes.map(|(index, byte)| if value.hole.is_open(index) { Symbol::HOLE } else { Symbol::byte(byte) }),
    );

    text.push(Symbol::byte(wire::TIMESTAMP));
    text.extend((0..TIMESTAMP_LEN as u8).map(|index| {
        if timestamp_mode == TimestampMode::PerSample { Symbol::HOLE } else { Symbol::timestamp_byte(index) }
    }));

    if let Some(start) = start {
        put_field_header(text, v2::START, start as usize);
    }
    value_offset
}

/// Appends a key and a length, or another varint.
fn put_field_header(text: &mut Vec<Symbol>, key: u8, mut number: usize) {
    text.push(Symbol::byte(key));
    while number >= 0x80 {
        text.push(Symbol::byte(number as u8 | 0x80));
        number >>= 7;
    }
    text.push(Symbol::byte(number as u8));
}

fn put_bytes(text: &mut Vec<Symbol>, bytes: &[u8]) {
    text.extend(bytes.iter().map(|&byte| Symbol::byte(byte)));
}
