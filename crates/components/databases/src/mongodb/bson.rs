//! The subset of BSON (<https://bsonspec.org/spec.html>) that commands and their responses need.

use std::fmt;

use byte_reader::ByteReader as _;
use data_encoding::HEXLOWER;

/// The maximum nesting depth of documents, well above the server's limit of 100.
const MAX_DEPTH: usize = 200;

/// A BSON value.
#[derive(Clone, Debug, PartialEq)]
pub enum Bson {
    Double(f64),
    Text(String),
    Document(Document),
    Array(Vec<Bson>),
    Binary(Vec<u8>),
    Id([u8; 12]),
    Bool(bool),
    /// Milliseconds since the epoch.
    Time(i64),
    Null,
    Int(i32),
    /// Seconds since the epoch, and an ordinal within that second.
    Timestamp(u32, u32),
    Long(i64),
    /// A value of a type that the exporter does not use.
    Other,
}

/// A document: fields in order.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Document(pub Vec<(String, Bson)>);

/// Builds a document from fields.
pub fn doc<const N: usize>(fields: [(&str, Bson); N]) -> Document {
    Document(fields.into_iter().map(|(name, value)| (name.to_owned(), value)).collect())
}

impl From<i32> for Bson {
    fn from(number: i32) -> Self {
        Self::Int(number)
    }
}

impl From<&str> for Bson {
    fn from(text: &str) -> Self {
        Self::Text(text.to_owned())
    }
}

impl From<Document> for Bson {
    fn from(document: Document) -> Self {
        Self::Document(document)
    }
}

impl fmt::Display for Bson {
    /// Writes strings as they are and object IDs in hexadecimal. Other values produce nothing.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Text(text) => f.write_str(text),
            Self::Id(id) => HEXLOWER.encode_write(id, f),
            _ => Ok(()),
        }
    }
}

impl Bson {
    /// Converts the value to a number as the reference exporter does. Returns `None` for strings, arrays and
    /// IDs.
    pub fn number(&self) -> Option<f64> {
        Some(match self {
            Self::Double(number) => *number,
            Self::Bool(is_true) => f64::from(u8::from(*is_true)),
            Self::Int(number) => f64::from(*number),
            Self::Long(number) | Self::Time(number) => *number as f64,
            Self::Timestamp(seconds, _) => f64::from(*seconds),
            _ => return None,
        })
    }

    pub fn document(&self) -> Option<&Document> {
        if let Self::Document(document) = self { Some(document) } else { None }
    }

    pub fn text(&self) -> Option<&str> {
        if let Self::Text(text) = self { Some(text) } else { None }
    }

    /// Iterates over the documents in an array.
    pub fn documents(&self) -> impl Iterator<Item = &Document> {
        let items = if let Self::Array(items) = self { &items[..] } else { &[] };
        items.iter().filter_map(Self::document)
    }
}

impl Document {
    pub fn get(&self, name: &str) -> Option<&Bson> {
        self.0.iter().find(|(other, _)| other == name).map(|(_, value)| value)
    }

    /// Returns the value at a path through nested documents.
    pub fn get_path(&self, path: &[&str]) -> Option<&Bson> {
        let (last, documents) = path.split_last()?;
        documents.iter().try_fold(self, |document, name| document.get(name)?.document())?.get(last)
    }

    /// Returns the string at a path, or an empty string.
    pub fn text(&self, path: &[&str]) -> &str {
        self.get_path(path).and_then(Bson::text).unwrap_or_default()
    }

    /// Returns the number at a path.
    pub fn number(&self, path: &[&str]) -> Option<f64> {
        self.get_path(path)?.number()
    }

    /// Encodes the document.
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = vec![0; 4];
        for (name, value) in &self.0 {
            let (kind, content) = value.encode_value();
            bytes.push(kind);
            bytes.extend(name.as_bytes());
            bytes.push(0);
            bytes.extend(content);
        }
        bytes.push(0);
        let length = bytes.len() as u32;
        bytes[..4].copy_from_slice(&length.to_le_bytes());
        bytes
    }

    /// Decodes a length-prefixed document.
    pub fn decode(bytes: &[u8]) -> Result<Self, &'static str> {
        Reader(bytes).document(0)
    }
}

impl Bson {
    fn encode_value(&self) -> (u8, Vec<u8>) {
        match self {
            Self::Double(number) => (1, number.to_le_bytes().to_vec()),
            Self::Text(text) => {
                let length = (text.len() as u32 + 1).to_le_bytes();
                (2, [&length[..], text.as_bytes(), &[0]].concat())
            }
            Self::Document(document) => (3, document.encode()),
            Self::Array(items) => {
                let items =
                    items.iter().zip(0..).map(|(item, index): (_, usize)| (index.to_string(), item.clone()));
                (4, Document(items.collect()).encode())
            }
            Self::Binary(bytes) => (5, [&(bytes.len() as u32).to_le_bytes()[..], &[0], bytes].concat()),
            Self::Id(id) => (7, id.to_vec()),
            Self::Bool(is_true) => (8, vec![u8::from(*is_true)]),
            Self::Time(time) => (9, time.to_le_bytes().to_vec()),
            Self::Null | Self::Other => (10, Vec::new()),
            Self::Int(number) => (16, number.to_le_bytes().to_vec()),
            Self::Timestamp(seconds, number) => (17, [number.to_le_bytes(), seconds.to_le_bytes()].concat()),
            Self::Long(number) => (18, number.to_le_bytes().to_vec()),
        }
    }
}

const TRUNCATED: &str = "the server response is truncated";

struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    fn take(&mut self, count: usize) -> Result<&'a [u8], &'static str> {
        self.0.take_bytes(count).map_err(|_| TRUNCATED)
    }

    fn read_array<const N: usize>(&mut self) -> Result<[u8; N], &'static str> {
        self.0.take_array().map_err(|_| TRUNCATED)
    }

    fn length(&mut self) -> Result<usize, &'static str> {
        self.read_array().map(|bytes| u32::from_le_bytes(bytes) as usize)
    }

    /// Reads a NUL-terminated string.
    fn read_cstring(&mut self) -> Result<String, &'static str> {
        let end = self.0.iter().position(|byte| *byte == 0).ok_or(TRUNCATED)?;
        let name = String::from_utf8_lossy(self.take(end)?).into_owned();
        self.take(1)?;
        Ok(name)
    }

    fn text(&mut self) -> Result<String, &'static str> {
        let length = self.length()?;
        let text = self.take(length)?;
        Ok(String::from_utf8_lossy(&text[..length.saturating_sub(1)]).into_owned())
    }

    fn document(&mut self, depth: usize) -> Result<Document, &'static str> {
        if depth > MAX_DEPTH {
            return Err("the documents in the server response are nested too deeply");
        }
        let length = self.length()?;
        let mut inner = Reader(self.take(length.checked_sub(4).ok_or(TRUNCATED)?)?);
        let mut document = Document::default();
        loop {
            let kind = inner.take(1)?[0];
            if kind == 0 {
                return Ok(document);
            }
            let name = inner.read_cstring()?;
            document.0.push((name, inner.value(kind, depth)?));
        }
    }

    fn value(&mut self, kind: u8, depth: usize) -> Result<Bson, &'static str> {
        Ok(match kind {
            1 => Bson::Double(f64::from_le_bytes(self.read_array()?)),
            2 | 13 | 14 => Bson::Text(self.text()?),
            3 => Bson::Document(self.document(depth + 1)?),
            4 => Bson::Array(self.document(depth + 1)?.0.into_iter().map(|(_, value)| value).collect()),
            5 => {
                let length = self.length()?;
                self.take(1)?;
                Bson::Binary(self.take(length)?.to_vec())
            }
            7 => Bson::Id(self.read_array()?),
            8 => Bson::Bool(self.take(1)?[0] != 0),
            9 => Bson::Time(i64::from_le_bytes(self.read_array()?)),
            6 | 10 => Bson::Null,
            16 => Bson::Int(i32::from_le_bytes(self.read_array()?)),
            17 => {
                let (number, seconds) = (self.read_array()?, self.read_array()?);
                Bson::Timestamp(u32::from_le_bytes(seconds), u32::from_le_bytes(number))
            }
            18 => Bson::Long(i64::from_le_bytes(self.read_array()?)),
            other => {
                match other {
                    11 => drop((self.read_cstring()?, self.read_cstring()?)),
                    12 => drop((self.text()?, self.take(12)?)),
                    15 => {
                        let length = self.length()?;
                        self.take(length.checked_sub(4).ok_or(TRUNCATED)?)?;
                    }
                    19 => drop(self.take(16)?.len()),
                    127 | 255 => {}
                    _ => return Err("the server response contains an unknown BSON type"),
                }
                Bson::Other
            }
        })
    }
}

/// Fuzzing entry point for BSON documents.
pub fn fuzz(data: &[u8]) {
    if let Ok(document) = Document::decode(data) {
        let encoded = document.encode();
        assert_eq!(Document::decode(&encoded).map(|decoded| decoded.encode()), Ok(encoded));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn round_trips_and_rejects_truncated_input() {
        let document = doc([
            ("a", 1.into()),
            ("b", "text".into()),
            ("c", doc([("d", Bson::Long(-1)), ("e", Bson::Double(0.5))]).into()),
            ("f", Bson::Array(vec![Bson::Bool(true), Bson::Null, Bson::Time(7), Bson::Timestamp(1, 2)])),
            ("g", Bson::Binary(vec![1, 2])),
            ("h", Bson::Id([255; 12])),
        ]);
        let bytes = document.encode();
        assert_eq!(Document::decode(&bytes), Ok(document.clone()));
        assert_eq!((document.number(&["c", "d"]), document.text(&["b"])), (Some(-1.0), "text"));
        for end in 0..bytes.len() {
            assert!(Document::decode(&bytes[..end]).is_err(), "{end}");
        }
        // The example from the specification.
        let hello = b"\x16\x00\x00\x00\x02hello\x00\x06\x00\x00\x00world\x00\x00";
        assert_eq!(doc([("hello", "world".into())]).encode(), hello);
    }
}
