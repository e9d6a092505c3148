//! Builds pprof profiles from stack traces, for the components that profile processes.

use std::collections::HashMap;
use std::io::Write as _;
use std::time::Duration;

use bytes::Bytes;
use flate2::Compression;
use flate2::write::GzEncoder;
use prost::Message as _;

use crate::pprof::{Function, Label, Line, Location, Mapping, Pprof, Sample, ValueType};

/// The estimated overhead of a string, location or sample.
const ENTRY_BYTES: usize = 160;
/// The ID of the mapping for frames without a file.
pub(crate) const NO_MAPPING: u64 = 1;

/// The name and unit of a value.
pub(crate) type Unit = (&'static str, &'static str);
/// The unit of CPU profiles.
pub(crate) const CPU: Unit = ("cpu", "nanoseconds");

/// Location IDs, innermost first, and labels as string indexes.
type SampleKey = (Vec<u64>, Vec<(i64, i64)>);

/// A profile with one or two values per sample. Equal stacks are merged.
pub(crate) struct ProfileBuilder {
    profile: Pprof,
    strings: HashMap<String, i64>,
    functions: HashMap<i64, u64>,
    mappings: HashMap<(i64, i64), u64>,
    locations: HashMap<(u64, u64, u64, i64), u64>,
    samples: HashMap<SampleKey, [i64; 2]>,
    bytes: usize,
}

impl ProfileBuilder {
    pub fn new(units: &[Unit], period_unit: Unit, period: i64) -> Self {
        let mut builder = Self {
            profile: Pprof { period, ..Pprof::default() },
            strings: HashMap::new(),
            functions: HashMap::new(),
            mappings: HashMap::new(),
            locations: HashMap::new(),
            samples: HashMap::new(),
            bytes: 0,
        };
        // String 0 must be empty, and the first mapping is `NO_MAPPING`.
        builder.mapping("", "");
        for unit in units {
            let value_type = builder.value_type(*unit);
            builder.profile.sample_type.push(value_type);
        }
        builder.profile.period_type = Some(builder.value_type(period_unit));
        builder
    }

    /// Returns the estimated memory usage.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    fn value_type(&mut self, (name, unit): Unit) -> ValueType {
        ValueType { r#type: self.string(name), unit: self.string(unit) }
    }

    fn string(&mut self, text: &str) -> i64 {
        if let Some(index) = self.strings.get(text) {
            return *index;
        }
        let index = self.profile.string_table.len() as i64;
        self.profile.string_table.push(Bytes::copy_from_slice(text.as_bytes()));
        self.strings.insert(text.to_owned(), index);
        self.bytes += ENTRY_BYTES + 2 * text.len();
        index
    }

    /// Returns the ID of the mapping for a file.
    pub fn mapping(&mut self, file: &str, build_id: &str) -> u64 {
        let (filename, build_id) = (self.string(file), self.string(build_id));
        *self.mappings.entry((filename, build_id)).or_insert_with(|| {
            let id = self.profile.mapping.len() as u64 + 1;
            self.profile.mapping.push(Mapping { id, filename, build_id, ..Mapping::default() });
            id
        })
    }

    /// Returns the ID of a location. An empty `function` means that the address has no symbol.
    pub fn location(&mut self, mapping_id: u64, address: u64, function: &str, line: i64) -> u64 {
        let name = self.string(function);
        let function_id = match name {
            0 => 0,
            _ => *self.functions.entry(name).or_insert_with(|| {
                let id = self.profile.function.len() as u64 + 1;
                self.profile.function.push(Function { id, name, ..Function::default() });
                id
            }),
        };
        *self.locations.entry((mapping_id, address, function_id, line)).or_insert_with(|| {
            let id = self.profile.location.len() as u64 + 1;
            let mut location = Location { id, mapping_id, address, ..Location::default() };
            if function_id != 0 {
                location.line.push(Line { function_id, line, column: 0 });
                self.profile.mapping[mapping_id as usize - 1].has_functions = true;
            }
            self.profile.location.push(location);
            self.bytes += 2 * ENTRY_BYTES;
            id
        })
    }

    /// Adds values to a stack of location IDs, innermost first.
    pub fn add(&mut self, stack: Vec<u64>, labels: &[(&str, &str)], values: [i64; 2]) {
        let labels = labels.iter().map(|(name, value)| (self.string(name), self.string(value))).collect();
        let bytes = ENTRY_BYTES + 8 * stack.len();
        let totals = self.samples.entry((stack, labels)).or_insert_with(|| {
            self.bytes += bytes;
            [0; 2]
        });
        *totals = [totals[0].saturating_add(values[0]), totals[1].saturating_add(values[1])];
    }

    /// Returns the compressed profile. `start` is in milliseconds since the epoch.
    pub fn finish(self, start: i64, duration: Duration) -> Bytes {
        let mut profile = self.profile;
        profile.time_nanos = start.saturating_mul(1_000_000);
        profile.duration_nanos = duration.as_nanos() as i64;
        for ((location_id, labels), values) in self.samples {
            let value = values.into_iter().take(profile.sample_type.len()).collect();
            let label = labels.into_iter().map(|(key, text)| Label { key, str: text, num: 0, num_unit: 0 });
            let sample = Sample { location_id, value, label: label.collect() };
            profile.sample.push(sample.encode_to_vec().into());
        }
        let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
        // Writing to a vector cannot fail.
        let compressed = encoder.write_all(&profile.encode_to_vec()).and_then(|()| encoder.finish());
        compressed.unwrap_or_default().into()
    }
}
