//! The pprof format (`proto/profile.proto` in github.com/google/pprof).
//!
//! Strings are indexes into `string_table`, whose entries share the buffer that the profile was read from.

use bytes::Bytes;
use prost::Message;

/// A profile.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Pprof {
    #[prost(message, repeated, tag = "1")]
    pub sample_type: Vec<ValueType>,
    /// Encoded [`Sample`] messages. Most are unchanged since the previous profile and are never fully
    /// decoded.
    #[prost(bytes = "bytes", repeated, tag = "2")]
    pub sample: Vec<Bytes>,
    #[prost(message, repeated, tag = "3")]
    pub mapping: Vec<Mapping>,
    #[prost(message, repeated, tag = "4")]
    pub location: Vec<Location>,
    #[prost(message, repeated, tag = "5")]
    pub function: Vec<Function>,
    #[prost(bytes = "bytes", repeated, tag = "6")]
    pub string_table: Vec<Bytes>,
    #[prost(int64, tag = "7")]
    pub drop_frames: i64,
    #[prost(int64, tag = "8")]
    pub keep_frames: i64,
    #[prost(int64, tag = "9")]
    pub time_nanos: i64,
    #[prost(int64, tag = "10")]
    pub duration_nanos: i64,
    #[prost(message, optional, tag = "11")]
    pub period_type: Option<ValueType>,
    #[prost(int64, tag = "12")]
    pub period: i64,
    #[prost(int64, repeated, tag = "13")]
    pub comment: Vec<i64>,
    #[prost(int64, tag = "14")]
    pub default_sample_type: i64,
    #[prost(int64, tag = "15")]
    pub doc_url: i64,
}

/// The type and unit of a value.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub(crate) struct ValueType {
    #[prost(int64, tag = "1")]
    pub r#type: i64,
    #[prost(int64, tag = "2")]
    pub unit: i64,
}

/// A stack and its values.
#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct Sample {
    #[prost(uint64, repeated, tag = "1")]
    pub location_id: Vec<u64>,
    #[prost(int64, repeated, tag = "2")]
    pub value: Vec<i64>,
    #[prost(message, repeated, tag = "3")]
    pub label: Vec<Label>,
}

/// A label of a sample.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub(crate) struct Label {
    #[prost(int64, tag = "1")]
    pub key: i64,
    #[prost(int64, tag = "2")]
    pub str: i64,
    #[prost(int64, tag = "3")]
    pub num: i64,
    #[prost(int64, tag = "4")]
    pub num_unit: i64,
}

/// A binary that is mapped into the program's memory.
#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct Mapping {
    #[prost(uint64, tag = "1")]
    pub id: u64,
    #[prost(uint64, tag = "2")]
    pub memory_start: u64,
    #[prost(uint64, tag = "3")]
    pub memory_limit: u64,
    #[prost(uint64, tag = "4")]
    pub file_offset: u64,
    #[prost(int64, tag = "5")]
    pub filename: i64,
    #[prost(int64, tag = "6")]
    pub build_id: i64,
    #[prost(bool, tag = "7")]
    pub has_functions: bool,
    #[prost(bool, tag = "8")]
    pub has_filenames: bool,
    #[prost(bool, tag = "9")]
    pub has_line_numbers: bool,
    #[prost(bool, tag = "10")]
    pub has_inline_frames: bool,
}

/// A code location.
#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct Location {
    #[prost(uint64, tag = "1")]
    pub id: u64,
    #[prost(uint64, tag = "2")]
    pub mapping_id: u64,
    #[prost(uint64, tag = "3")]
    pub address: u64,
    #[prost(message, repeated, tag = "4")]
    pub line: Vec<Line>,
    #[prost(bool, tag = "5")]
    pub is_folded: bool,
}

/// A source line.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub(crate) struct Line {
    #[prost(uint64, tag = "1")]
    pub function_id: u64,
    #[prost(int64, tag = "2")]
    pub line: i64,
    #[prost(int64, tag = "3")]
    pub column: i64,
}

/// A function.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub(crate) struct Function {
    #[prost(uint64, tag = "1")]
    pub id: u64,
    #[prost(int64, tag = "2")]
    pub name: i64,
    #[prost(int64, tag = "3")]
    pub system_name: i64,
    #[prost(int64, tag = "4")]
    pub filename: i64,
    #[prost(int64, tag = "5")]
    pub start_line: i64,
}

impl Pprof {
    /// Returns the string at an index, or an empty string if the index is invalid.
    pub fn text(&self, at: i64) -> &[u8] {
        usize::try_from(at).ok().and_then(|at| self.string_table.get(at)).map_or(&[], |text| text)
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// Builds an allocation profile whose stacks each have one frame with the given name.
    pub fn allocations(time: i64, stacks: &[(&str, [i64; 4])]) -> Bytes {
        let fixed = ["", "alloc_objects", "count", "alloc_space", "bytes", "inuse_objects", "inuse_space"];
        let mut profile = Pprof { time_nanos: time, ..Pprof::default() };
        profile.string_table = fixed.iter().map(|text| Bytes::from_static(text.as_bytes())).collect();
        profile.sample_type =
            [(1, 2), (3, 4), (5, 2), (6, 4)].map(|(r#type, unit)| ValueType { r#type, unit }).to_vec();
        for (at, (name, values)) in stacks.iter().enumerate() {
            let (id, text) = (at as u64 + 1, profile.string_table.len() as i64);
            profile.string_table.push(Bytes::copy_from_slice(name.as_bytes()));
            profile.function.push(Function { id, name: text, ..Function::default() });
            let line = vec![Line { function_id: id, line: 1, column: 0 }];
            profile.location.push(Location { id, line, ..Location::default() });
            let (location_id, value) = (vec![id], values.to_vec());
            let sample = Sample { location_id, value, label: Vec::new() };
            profile.sample.push(sample.encode_to_vec().into());
        }
        profile.encode_to_vec().into()
    }
}
