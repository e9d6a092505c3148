//! Encodes profiles in pprof format (`proto/profile.proto` in github.com/google/pprof).

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::{Duration, SystemTime};

use profiler::Stack;
use prost::Message;

/// The sample label that contains the component's ID.
const COMPONENT_LABEL: &str = "component_id";
/// The address and function name that represent a missing stack trace. Viewers ignore samples without one.
const NO_STACK: (u64, &str) = (0, "[no stack]");

/// The name and unit of a value.
pub type Unit = (&'static str, &'static str);

/// A profile before symbolization.
pub struct Samples {
    /// The values of each sample. Viewers show the last one by default.
    pub types: &'static [Unit],
    /// The name of the value to show instead of the last one, or an empty string.
    pub default_type: &'static str,
    pub period: (Unit, u64),
    pub started: SystemTime,
    pub duration: Duration,
    pub comment: Option<&'static str>,
    pub samples: Vec<(Stack, Vec<u64>)>,
}

impl Samples {
    /// Returns every code address in the profile.
    pub fn addresses(&self) -> BTreeSet<u64> {
        self.samples.iter().flat_map(|(stack, _)| stack.frames.iter().copied()).collect()
    }

    /// Encodes the profile, with function names from `names`.
    pub fn encode(self, names: &BTreeMap<u64, String>) -> Vec<u8> {
        let mut strings = Strings::default();
        strings.index("");
        let mut profile = Profile {
            sample_type: self.types.iter().map(|unit| strings.value_type(*unit)).collect(),
            // `has_functions` prevents viewers from searching for the executable.
            mapping: vec![Mapping {
                id: 1,
                memory_limit: u64::MAX,
                filename: strings.index("collector"),
                has_functions: true,
            }],
            time_nanos: self.started.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default().as_nanos()
                as u64,
            duration_nanos: self.duration.as_nanos() as u64,
            period_type: Some(strings.value_type(self.period.0)),
            period: self.period.1,
            comment: self.comment.iter().map(|comment| strings.index(comment)).collect(),
            default_sample_type: strings.index(self.default_type),
            ..Profile::default()
        };
        let mut locations = HashMap::<u64, u64>::new();
        let mut functions = HashMap::<u64, u64>::new();
        for (stack, value) in self.samples {
            let named = |address: &u64| (*address, names.get(address).map_or("[unknown]", String::as_str));
            let mut frames: Vec<(u64, &str)> = stack.frames.iter().map(named).collect();
            // A heap sample starts with the frames of the sampler itself.
            if let Some(last) = frames.iter().rposition(|(_, name)| name.starts_with("profiler::heap::"))
                && self.period.0.1 == "bytes"
            {
                let callers = frames[last + 1..].iter();
                let allocator_frames = callers.take_while(|(_, name)| is_allocator_function(name)).count();
                frames.drain(..=last + allocator_frames);
            }
            if frames.is_empty() {
                frames.push(NO_STACK);
            }
            let mut location_id = Vec::with_capacity(frames.len());
            for (address, name) in frames {
                location_id.push(*locations.entry(address).or_insert_with(|| {
                    let name = strings.index(name);
                    let function_id = *functions.entry(name).or_insert_with(|| {
                        let id = profile.function.len() as u64 + 1;
                        profile.function.push(Function { id, name });
                        id
                    });
                    let id = profile.location.len() as u64 + 1;
                    profile.location.push(Location {
                        id,
                        mapping_id: 1,
                        address,
                        line: vec![Line { function_id }],
                    });
                    id
                }));
            }
            let label = stack
                .account
                .name()
                .map(|id| Label { key: strings.index(COMPONENT_LABEL), text: strings.index(id) });
            profile.sample.push(Sample { location_id, value, label: label.into_iter().collect() });
        }
        profile.string_table = strings.table;
        profile.encode_to_vec()
    }
}

#[derive(Default)]
struct Strings {
    table: Vec<String>,
    indexes: HashMap<String, u64>,
}

impl Strings {
    fn index(&mut self, text: &str) -> u64 {
        if let Some(index) = self.indexes.get(text) {
            return *index;
        }
        let index = self.table.len() as u64;
        self.table.push(text.to_owned());
        self.indexes.insert(text.to_owned(), index);
        index
    }

    fn value_type(&mut self, (name, unit): Unit) -> ValueType {
        ValueType { name: self.index(name), unit: self.index(unit) }
    }
}

// The schema declares most numbers as `int64`. Non-negative values have the same encoding as `uint64`.
#[derive(Message)]
struct Profile {
    #[prost(message, repeated, tag = "1")]
    sample_type: Vec<ValueType>,
    #[prost(message, repeated, tag = "2")]
    sample: Vec<Sample>,
    #[prost(message, repeated, tag = "3")]
    mapping: Vec<Mapping>,
    #[prost(message, repeated, tag = "4")]
    location: Vec<Location>,
    #[prost(message, repeated, tag = "5")]
    function: Vec<Function>,
    #[prost(string, repeated, tag = "6")]
    string_table: Vec<String>,
    #[prost(uint64, tag = "9")]
    time_nanos: u64,
    #[prost(uint64, tag = "10")]
    duration_nanos: u64,
    #[prost(message, optional, tag = "11")]
    period_type: Option<ValueType>,
    #[prost(uint64, tag = "12")]
    period: u64,
    #[prost(uint64, repeated, tag = "13")]
    comment: Vec<u64>,
    #[prost(uint64, tag = "14")]
    default_sample_type: u64,
}

#[derive(Message)]
struct ValueType {
    #[prost(uint64, tag = "1")]
    name: u64,
    #[prost(uint64, tag = "2")]
    unit: u64,
}

#[derive(Message)]
struct Sample {
    #[prost(uint64, repeated, tag = "1")]
    location_id: Vec<u64>,
    #[prost(uint64, repeated, tag = "2")]
    value: Vec<u64>,
    #[prost(message, repeated, tag = "3")]
    label: Vec<Label>,
}

#[derive(Message)]
struct Label {
    #[prost(uint64, tag = "1")]
    key: u64,
    #[prost(uint64, tag = "2")]
    text: u64,
}

#[derive(Message)]
struct Mapping {
    #[prost(uint64, tag = "1")]
    id: u64,
    #[prost(uint64, tag = "3")]
    memory_limit: u64,
    #[prost(uint64, tag = "5")]
    filename: u64,
    #[prost(bool, tag = "7")]
    has_functions: bool,
}

#[derive(Message)]
struct Location {
    #[prost(uint64, tag = "1")]
    id: u64,
    #[prost(uint64, tag = "2")]
    mapping_id: u64,
    #[prost(uint64, tag = "3")]
    address: u64,
    #[prost(message, repeated, tag = "4")]
    line: Vec<Line>,
}

#[derive(Message)]
struct Line {
    #[prost(uint64, tag = "1")]
    function_id: u64,
}

#[derive(Message)]
struct Function {
    #[prost(uint64, tag = "1")]
    id: u64,
    #[prost(uint64, tag = "2")]
    name: u64,
}

/// Returns whether a function belongs to the allocator or to the collections of the `alloc` crate. Every
/// allocation passes through them, so heap profiles charge it to their caller.
fn is_allocator_function(name: &str) -> bool {
    let path = name.trim_start_matches('<');
    ["__rust", "alloc::", "profiler::allocator::"].into_iter().any(|prefix| path.starts_with(prefix))
        || name.contains(" as alloc::")
}

#[cfg(test)]
mod tests {
    use attribution::CostOwner;

    use super::*;

    #[test]
    fn samples_have_function_names_and_the_component_label() {
        let samples = Samples {
            types: &[("inuse_space", "bytes")],
            default_type: "",
            period: (("space", "bytes"), 1),
            started: SystemTime::now(),
            duration: Duration::ZERO,
            comment: None,
            samples: vec![
                (
                    Stack { account: CostOwner::named("loki.write.a"), frames: vec![1, 5, 6, 2, 3, 4] },
                    vec![7],
                ),
                (Stack { account: CostOwner::UNATTRIBUTED, frames: Vec::new() }, vec![9]),
            ],
        };
        let names = [
            (1, "profiler::heap::sample"),
            (2, "parse"),
            (3, "parse"),
            (5, "__rustc::__rust_alloc"),
            (6, "<alloc::raw_vec::RawVecInner>::finish_grow"),
        ];
        let names = BTreeMap::from(names.map(|(address, name)| (address, name.to_owned())));
        let profile = Profile::decode(&samples.encode(&names)[..]).unwrap();
        let text = |index: u64| profile.string_table[index as usize].as_str();
        let function = |location: &u64| {
            let id = profile.location[*location as usize - 1].line[0].function_id;
            text(profile.function[id as usize - 1].name)
        };
        let (first, second) = (&profile.sample[0], &profile.sample[1]);
        assert_eq!(text(0), "");
        assert_eq!(
            first.location_id.iter().map(function).collect::<Vec<_>>(),
            ["parse", "parse", "[unknown]"]
        );
        assert_eq!((text(first.label[0].key), text(first.label[0].text)), ("component_id", "loki.write.a"));
        assert_eq!((function(&second.location_id[0]), second.value[0]), ("[no stack]", 9));
        assert!(second.label.is_empty());
        assert_eq!(profile.function.len(), 3);
    }
}
