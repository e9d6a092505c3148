//! Reads Java Flight Recorder files. A file is a sequence of chunks, each of which describes its own types
//! (`ChunkHeader`, `MetadataReader` and `ChunkParser` in OpenJDK's `jdk.jfr.internal`).
//!
//! Functions return `None` for malformed input.

use std::collections::HashMap;

use byte_reader::ByteReader as _;

const HEADER_BYTES: usize = 68;
const CONSTANT_POOL_EVENT: u64 = 1;
/// The maximum nesting of types and metadata elements.
const MAX_DEPTH: usize = 8;
/// The maximum number of constants in a chunk.
const MAX_CONSTANTS: usize = 1 << 19;
/// The maximum size of a chunk's metadata.
const MAX_METADATA_BYTES: usize = 1 << 20;
/// The maximum number of fields of a type. Fields are searched by name for every stack frame.
const MAX_FIELDS: usize = 256;

struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    fn bytes(&mut self, length: usize) -> Option<&'a [u8]> {
        self.0.take_bytes(length).ok()
    }

    /// Reads an integer. Unlike in protobuf, the ninth byte is the last and has eight value bits.
    fn number(&mut self) -> Option<u64> {
        let mut value = 0;
        for shift in (0..56).step_by(7) {
            let byte = self.bytes(1)?[0];
            value |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Some(value);
            }
        }
        Some(value | (u64::from(self.bytes(1)?[0]) << 56))
    }

    /// Reads the number of the following items, each of which takes at least one byte.
    fn count(&mut self) -> Option<usize> {
        let count = usize::try_from(self.number()?).ok()?;
        (count <= self.0.len()).then_some(count)
    }

    fn string(&mut self) -> Option<String> {
        match self.bytes(1)?[0] {
            0 | 1 => Some(String::new()),
            // A reference to the string pool, which async-profiler does not use.
            2 => self.number().map(|_| String::new()),
            3 => {
                let length = self.count()?;
                Some(String::from_utf8_lossy(self.bytes(length)?).into_owned())
            }
            4 => (0..self.count()?)
                .map(|_| Some(char::from_u32(self.number()? as u32).unwrap_or('?')))
                .collect(),
            5 => {
                let length = self.count()?;
                Some(self.bytes(length)?.iter().copied().map(char::from).collect())
            }
            _ => None,
        }
    }

    /// Reads an event, and returns its type ID and its body.
    fn event(&mut self) -> Option<(u64, Reader<'a>)> {
        let size = usize::try_from(Reader(self.0).number()?).ok()?;
        let mut body = Reader(self.bytes(size)?);
        body.number()?;
        Some((body.number()?, body))
    }
}

struct Field {
    name: String,
    class: u64,
    is_constant: bool,
    is_array: bool,
}

/// A type of the metadata.
pub(super) struct Class {
    pub name: String,
    fields: Vec<Field>,
}

impl Class {
    /// Returns the index of a field in [`Record::numbers`], provided that no array or nested type precedes
    /// it.
    pub fn position(&self, field: &str) -> Option<usize> {
        self.fields.iter().position(|candidate| candidate.name == field)
    }

    pub fn field_count(&self) -> usize {
        self.fields.len()
    }
}

/// A flattened value. An array is its length followed by its items, a constant is its key, and a string is
/// its index in `strings`.
#[derive(Default)]
pub(super) struct Record {
    pub numbers: Vec<u64>,
    strings: Vec<String>,
}

/// A record with its type.
#[derive(Clone, Copy)]
pub(super) struct Object<'a> {
    pub class: &'a Class,
    pub record: &'a Record,
}

impl<'a> Object<'a> {
    pub fn number(self, field: &str) -> Option<u64> {
        self.record.numbers.get(self.class.position(field)?).copied()
    }

    pub fn string(self, field: &str) -> Option<&'a str> {
        self.record.strings.get(self.number(field)? as usize).map(String::as_str)
    }
}

/// A self-contained part of a recording.
pub(super) struct Chunk<'a> {
    pub ticks_per_second: u64,
    events: &'a [u8],
    classes: HashMap<u64, Class>,
    /// Constants by type ID and key.
    constants: HashMap<(u64, u64), Record>,
}

impl<'a> Chunk<'a> {
    /// Parses the metadata and constants of the first chunk. Also returns the rest of the file.
    pub fn parse(file: &'a [u8]) -> Option<(Self, &'a [u8])> {
        let header = file.get(..HEADER_BYTES).filter(|header| header.starts_with(b"FLR\0"))?;
        let field = |offset: usize| header[offset..].first_chunk::<8>().copied().map(u64::from_be_bytes);
        let (bytes, rest) = file.split_at_checked(field(8)? as usize)?;
        let events = bytes.get(HEADER_BYTES..)?;
        let (_, metadata) = Reader(bytes.get(field(24)? as usize..)?).event()?;
        let classes = parse_metadata(metadata)?;
        let mut chunk = Self { ticks_per_second: field(56)?, events, classes, constants: HashMap::new() };
        let mut reader = Reader(events);
        while !reader.0.is_empty() {
            if let (CONSTANT_POOL_EVENT, body) = reader.event()? {
                chunk.parse_constants(body)?;
            }
        }
        Some((chunk, rest))
    }

    fn parse_constants(&mut self, mut reader: Reader<'_>) -> Option<()> {
        // The start time, the duration, the offset of the previous pool, and flags.
        for _ in 0..3 {
            reader.number()?;
        }
        reader.bytes(1)?;
        for _ in 0..reader.count()? {
            let class = reader.number()?;
            for _ in 0..reader.count()? {
                let (key, mut record) = (reader.number()?, Record::default());
                self.read_value(class, &mut reader, &mut record, 0)?;
                self.constants.insert((class, key), record);
                if self.constants.len() > MAX_CONSTANTS {
                    return None;
                }
            }
        }
        Some(())
    }

    /// Every value consumes input, which bounds the work.
    fn read_value(
        &self,
        class: u64,
        reader: &mut Reader<'_>,
        record: &mut Record,
        depth: usize,
    ) -> Option<()> {
        let class = self.classes.get(&class).filter(|_| depth < MAX_DEPTH)?;
        if class.fields.is_empty() {
            let number = match class.name.as_str() {
                "boolean" | "byte" => u64::from(reader.bytes(1)?[0]),
                "float" => reader.bytes(4).map(|_| 0)?,
                "double" => reader.bytes(8).map(|_| 0)?,
                "java.lang.String" => {
                    record.strings.push(reader.string()?);
                    record.strings.len() as u64 - 1
                }
                _ => reader.number()?,
            };
            record.numbers.push(number);
        }
        for field in &class.fields {
            let count = if field.is_array { reader.count()? } else { 1 };
            record.numbers.extend(field.is_array.then_some(count as u64));
            for _ in 0..count {
                if field.is_constant {
                    record.numbers.push(reader.number()?);
                } else {
                    self.read_value(field.class, reader, record, depth + 1)?;
                }
            }
        }
        Some(())
    }

    /// Returns the ID and the definition of a field's type.
    pub fn field_class(&self, class: &Class, field: &str) -> Option<(u64, &Class)> {
        let id = class.fields.get(class.position(field)?)?.class;
        Some((id, self.classes.get(&id)?))
    }

    /// Returns the constant with this key in the pool of a field's type.
    pub fn constant(&self, class: &Class, field: &str, key: u64) -> Option<Object<'_>> {
        let (id, class) = self.field_class(class, field)?;
        Some(Object { class, record: self.constants.get(&(id, key))? })
    }

    /// Returns the constant that a field refers to.
    pub fn follow(&self, object: Object<'_>, field: &str) -> Option<Object<'_>> {
        self.constant(object.class, field, object.number(field)?)
    }

    /// Calls `visit` for each event.
    pub fn for_each_event(&self, visit: &mut dyn FnMut(Object<'_>)) -> Option<()> {
        let (mut reader, mut record) = (Reader(self.events), Record::default());
        while !reader.0.is_empty() {
            let (id, mut body) = reader.event()?;
            let Some(class) = self.classes.get(&id).filter(|_| id > CONSTANT_POOL_EVENT) else { continue };
            record.numbers.clear();
            record.strings.clear();
            if self.read_value(id, &mut body, &mut record, 0).is_some() {
                visit(Object { class, record: &record });
            }
        }
        Some(())
    }
}

fn parse_metadata(mut reader: Reader<'_>) -> Option<HashMap<u64, Class>> {
    if reader.0.len() > MAX_METADATA_BYTES {
        return None;
    }
    // The start time, the duration and the metadata ID.
    for _ in 0..3 {
        reader.number()?;
    }
    let strings: Vec<String> = (0..reader.count()?).map(|_| reader.string()).collect::<Option<_>>()?;
    let mut classes = HashMap::new();
    parse_element(&mut reader, &strings, &mut classes, &mut Vec::new(), 0)?;
    Some(classes)
}

/// Parses an element of the metadata tree. A `field` element is added to `parent_fields`.
fn parse_element(
    reader: &mut Reader<'_>,
    strings: &[String],
    classes: &mut HashMap<u64, Class>,
    parent_fields: &mut Vec<Field>,
    depth: usize,
) -> Option<()> {
    let kind = strings.get(reader.number()? as usize).filter(|_| depth < MAX_DEPTH)?;
    let mut attributes = HashMap::new();
    for _ in 0..reader.count()? {
        let name = strings.get(reader.number()? as usize)?;
        attributes.insert(name.as_str(), strings.get(reader.number()? as usize)?.as_str());
    }
    let mut fields = Vec::new();
    for _ in 0..reader.count()? {
        parse_element(reader, strings, classes, &mut fields, depth + 1)?;
    }
    let name = || attributes.get("name").map(|name| format!("{name:.128}"));
    match kind.as_str() {
        "class" if fields.len() > MAX_FIELDS => return None,
        "class" => {
            classes.insert(attributes.get("id")?.parse().ok()?, Class { name: name()?, fields });
        }
        "field" => parent_fields.push(Field {
            name: name()?,
            class: attributes.get("class")?.parse().ok()?,
            is_constant: attributes.get("constantPool") == Some(&"true"),
            is_array: attributes.contains_key("dimension"),
        }),
        _ => {}
    }
    Some(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn type_with_too_many_fields_is_rejected() {
        let strings = ["class", "field", "name", "id", "1"].map(str::to_owned);
        let parse = |count: usize| {
            // An element is its kind, its attributes and its children. Lists start with their length.
            let mut bytes = vec![0, 2, 2, 4, 3, 4, count as u8 | 0x80, (count >> 7) as u8];
            bytes.extend([1_u8, 2, 2, 4, 0, 4, 0].repeat(count));
            parse_element(&mut Reader(&bytes), &strings, &mut HashMap::new(), &mut Vec::new(), 0)
        };
        assert!(parse(MAX_FIELDS).is_some());
        assert!(parse(MAX_FIELDS + 1).is_none());
    }
}
