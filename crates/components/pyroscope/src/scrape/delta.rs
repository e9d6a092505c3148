//! Converts cumulative profiles to deltas.
//!
//! Programs count allocations and contention since they started, but Pyroscope expects increments. This
//! module subtracts the previous profile, and removes unchanged samples and the data that only they
//! reference.

use std::fmt::Display;
use std::io::Write as _;

use bytes::{Buf as _, BufMut as _, Bytes};
use flate2::Compression;
use flate2::write::GzEncoder;
use hashbrown::{HashMap, HashSet};
use net::{BodyEncoding, Encoding};
use prost::{DecodeError, Message as _};
use proto::wire::{Malformed, Reader, Value};
use xxhash_rust::xxh3::xxh3_64;

use super::kinds::CumulativeType;
use crate::pprof::{Pprof, Sample, ValueType};

/// The magic bytes of gzip.
pub(super) const GZIP_MAGIC: &[u8] = &[0x1f, 0x8b];
/// The maximum decompressed size of a profile.
const MAX_BYTES: usize = 256 << 20;
/// The maximum number of cumulative values per sample.
const MAX_CUMULATIVE_VALUES: usize = 2;
/// The maximum number of values per sample. Go profiles have at most four.
const MAX_VALUES: usize = 8;
/// The format version, which is the first byte of [`DeltaState::to_bytes`].
const FORMAT_VERSION: u8 = 1;

/// The cumulative values of the previous profile, by stack.
#[derive(Debug, Default)]
pub(super) struct DeltaState {
    /// The time of the previous profile in nanoseconds, or `None` before the first.
    last_time: Option<i64>,
    /// The sequence number of the current profile.
    sequence: u32,
    stacks: HashMap<u64, StackTotals>,
}

#[derive(Debug, Default)]
struct StackTotals {
    values: [i64; MAX_CUMULATIVE_VALUES],
    /// The sequence number of the last profile that had this stack. `index` is the stack's index in it.
    sequence: u32,
    index: u32,
}

/// A stack and the summed values of its samples.
struct Stack {
    hash: u64,
    /// The first sample with this stack.
    sample: Bytes,
    values: [i64; MAX_VALUES],
}

impl DeltaState {
    /// Returns the delta since the previous profile, or `None` for the first profile.
    ///
    /// # Errors
    ///
    /// Fails if `body` is not a valid profile.
    pub fn compute_delta(
        &mut self,
        body: &Bytes,
        cumulative_types: &[CumulativeType],
    ) -> Result<Option<Bytes>, String> {
        let decompressed = if body.starts_with(GZIP_MAGIC) {
            let max_bytes = MAX_BYTES.min(memory::budget().share(4));
            let result = BodyEncoding::Http(Encoding::Gzip).decompress(body, max_bytes);
            Bytes::from(result.map_err(|error| error.to_string())?.into_owned())
        } else {
            body.clone()
        };
        let invalid = |error: &dyn Display| format!("the response is not a valid profile: {error}");
        let mut profile = Pprof::decode(decompressed).map_err(|error| invalid(&error))?;
        let stacks = self.stacks(&mut profile).map_err(|error| invalid(&error))?;
        let last_time = self.last_time.replace(profile.time_nanos);
        let changed = self
            .subtract(stacks, &cumulative_indexes(&profile, cumulative_types))
            .map_err(|error| invalid(&error))?;
        let Some(last_time) = last_time else { return Ok(None) };
        if profile.duration_nanos == 0 {
            profile.duration_nanos = profile.time_nanos.saturating_sub(last_time).max(0);
        }
        prune(&mut profile, &changed);
        profile.sample = changed.iter().map(|sample| sample.encode_to_vec().into()).collect();
        let mut encoder = GzEncoder::new(Vec::new(), Compression::fast()); // The same level as Go's runtime.
        encoder.write_all(&profile.encode_to_vec()).map_err(|error| error.to_string())?;
        encoder.finish().map(|bytes| Some(bytes.into())).map_err(|error| error.to_string())
    }

    /// Returns the distinct stacks of a profile, merging the samples that have the same stack.
    fn stacks(&mut self, profile: &mut Pprof) -> Result<Vec<Stack>, Malformed> {
        self.sequence = self.sequence.wrapping_add(1).max(1);
        let location_hashes = LocationHashes::new(profile);
        let mut stacks: Vec<Stack> = Vec::with_capacity(profile.sample.len());
        for sample in std::mem::take(&mut profile.sample) {
            let (hash, values) = location_hashes.read(&sample)?;
            let totals = self.stacks.entry(hash).or_default();
            if totals.sequence == self.sequence {
                let sums = &mut stacks[totals.index as usize].values;
                sums.iter_mut().zip(values).for_each(|(sum, value)| *sum = sum.wrapping_add(value));
            } else {
                (totals.sequence, totals.index) = (self.sequence, stacks.len() as u32);
                stacks.push(Stack { hash, sample, values });
            }
        }
        Ok(stacks)
    }

    /// Replaces the values at `cumulative_indexes` by their increase, and stores the new totals. A decrease,
    /// as after a restart, counts as 0. Samples with only zeros are omitted.
    fn subtract(
        &mut self,
        stacks: Vec<Stack>,
        cumulative_indexes: &[usize],
    ) -> Result<Vec<Sample>, DecodeError> {
        let count = stacks.len();
        let mut changed = Vec::new();
        for Stack { hash, sample, mut values } in stacks {
            let totals = self.stacks.entry(hash).or_default();
            for (index, previous) in cumulative_indexes.iter().zip(&mut totals.values) {
                let delta = values[*index].saturating_sub(*previous).max(0);
                *previous = std::mem::replace(&mut values[*index], delta);
            }
            if values.iter().any(|value| *value != 0) {
                let mut sample = Sample::decode(sample)?;
                sample.value.iter_mut().zip(values).for_each(|(value, updated)| *value = updated);
                changed.push(sample);
            }
        }
        if self.stacks.len() > count {
            self.stacks.retain(|_, totals| totals.sequence == self.sequence);
        }
        Ok(changed)
    }

    /// Serialises the state for the target's next owner.
    pub fn to_bytes(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(9 + self.stacks.len() * 8 * (1 + MAX_CUMULATIVE_VALUES));
        let Some(last_time) = self.last_time else { return bytes };
        bytes.put_u8(FORMAT_VERSION);
        bytes.put_i64_le(last_time);
        for (hash, totals) in &self.stacks {
            bytes.put_u64_le(*hash);
            totals.values.iter().for_each(|value| bytes.put_i64_le(*value));
        }
        bytes
    }

    /// Deserialises the previous owner's state. An unknown format yields an empty state.
    pub fn from_bytes(mut bytes: &[u8]) -> Self {
        let mut state = Self::default();
        if bytes.len() < 9 || bytes.get_u8() != FORMAT_VERSION {
            return state;
        }
        state.last_time = Some(bytes.get_i64_le());
        while bytes.len() >= 8 * (1 + MAX_CUMULATIVE_VALUES) {
            let (hash, values) =
                (bytes.get_u64_le(), [(); MAX_CUMULATIVE_VALUES].map(|()| bytes.get_i64_le()));
            state.stacks.insert(hash, StackTotals { values, ..StackTotals::default() });
        }
        state
    }
}

/// Returns the indexes of the cumulative values in a sample.
fn cumulative_indexes(profile: &Pprof, cumulative_types: &[CumulativeType]) -> Vec<usize> {
    let is_cumulative = |value_type: &ValueType| {
        let named = [value_type.r#type, value_type.unit].map(|text| profile.text(text));
        cumulative_types.iter().any(|(name, unit)| named == [name.as_bytes(), unit.as_bytes()])
    };
    let types = profile.sample_type.iter().enumerate().take(MAX_VALUES);
    types
        .filter(|(_, value_type)| is_cumulative(value_type))
        .map(|(at, _)| at)
        .take(MAX_CUMULATIVE_VALUES)
        .collect()
}

/// Stable hashes of a profile's locations, by ID. The IDs themselves differ between profiles.
struct LocationHashes {
    locations: HashMap<u64, u64>,
    /// The hash of each string in the string table. Many labels and functions can refer to one long string.
    texts: Vec<u64>,
}

/// Combines a hash with a hash or number. A cheap function is enough because locations are already well
/// hashed, and a stack has many of them.
const fn mix(hash: u64, value: u64) -> u64 {
    (hash.rotate_left(5) ^ value).wrapping_mul(0x9e37_79b9_7f4a_7c15) // The golden ratio.
}

impl LocationHashes {
    fn new(profile: &Pprof) -> Self {
        let functions: HashMap<u64, i64> =
            profile.function.iter().map(|function| (function.id, function.name)).collect();
        let texts: Vec<u64> = profile.string_table.iter().map(|text| xxh3_64(text)).collect();
        let locations = profile.location.iter().map(|location| {
            let mut hash = xxh3_64(&location.address.to_le_bytes());
            // Interpreted code has no addresses, so hash its function names and lines.
            for line in location.line.iter().filter(|_| location.address == 0) {
                let function = functions.get(&line.function_id).copied().unwrap_or_default();
                hash = mix(mix(hash, text_hash(&texts, function)), line.line as u64);
            }
            (location.id, hash)
        });
        let locations = locations.collect();
        Self { locations, texts }
    }

    /// Returns the hash of a sample's stack and labels, and the sample's values.
    fn read(&self, sample: &[u8]) -> Result<(u64, [i64; MAX_VALUES]), Malformed> {
        let (mut hash, mut labels, mut values, mut value_count) = (0, 0_u64, [0; MAX_VALUES], 0);
        let mut sample = Reader::new(sample);
        while let Some((number, value)) = sample.field()? {
            match number {
                1 => for_each_number(value, |location| {
                    hash = mix(hash, *self.locations.get(&location).unwrap_or(&location))
                })?,
                2 => for_each_number(value, |value| {
                    if let Some(slot) = values.get_mut(value_count) {
                        *slot = value as i64;
                    }
                    value_count += 1;
                })?,
                3 => labels = labels.wrapping_add(label(value.bytes()?, &self.texts)?), // Order-independent.
                _ => {}
            }
        }
        if value_count > MAX_VALUES {
            return Err(Malformed("a sample has more than 8 values"));
        }
        Ok((mix(hash, labels), values))
    }
}

/// Calls `visit` for each number of a repeated field, in packed or unpacked encoding.
fn for_each_number(value: Value<'_>, mut visit: impl FnMut(u64)) -> Result<(), Malformed> {
    if let Value::Varint(number) = value {
        visit(number);
        return Ok(());
    }
    let mut numbers = value.bytes()?;
    while !numbers.is_empty() {
        visit(numbers.varint()?);
    }
    Ok(())
}

/// Returns the hash of a string in the string table. An invalid index refers to the empty string.
fn text_hash(texts: &[u64], index: i64) -> u64 {
    usize::try_from(index).ok().and_then(|index| texts.get(index)).copied().unwrap_or_else(|| xxh3_64(b""))
}

/// Hashes a label's key and its string or numeric value.
fn label(mut label: Reader<'_>, texts: &[u64]) -> Result<u64, Malformed> {
    let mut hash = 1;
    while let Some((number, value)) = label.field()? {
        let value = value.varint()?;
        let value = if number < 3 { text_hash(texts, value as i64) } else { value };
        hash = mix(mix(hash, number.into()), if number < 4 { value } else { 0 });
    }
    Ok(hash)
}

/// Removes the locations and functions that no sample references. Unused strings are emptied in place, so
/// that indexes stay valid.
fn prune(profile: &mut Pprof, samples: &[Sample]) {
    let used: HashSet<u64> = samples.iter().flat_map(|sample| sample.location_id.iter().copied()).collect();
    profile.location.retain(|location| used.contains(&location.id));
    let lines = profile.location.iter().flat_map(|location| &location.line);
    let used: HashSet<u64> = lines.map(|line| line.function_id).collect();
    profile.function.retain(|function| used.contains(&function.id));
    let mut string_indexes =
        vec![profile.drop_frames, profile.keep_frames, profile.default_sample_type, profile.doc_url];
    string_indexes.extend(&profile.comment);
    for value_type in profile.sample_type.iter().chain(&profile.period_type) {
        string_indexes.extend([value_type.r#type, value_type.unit]);
    }
    for label in samples.iter().flat_map(|sample| &sample.label) {
        string_indexes.extend([label.key, label.str, label.num_unit]);
    }
    for function in &profile.function {
        string_indexes.extend([function.name, function.system_name, function.filename]);
    }
    for mapping in &profile.mapping {
        string_indexes.extend([mapping.filename, mapping.build_id]);
    }
    let used: HashSet<usize> =
        string_indexes.into_iter().filter_map(|text| usize::try_from(text).ok()).collect();
    for (at, text) in profile.string_table.iter_mut().enumerate() {
        if !used.contains(&at) {
            *text = Bytes::new();
        }
    }
}

/// Checks that a response body is a profile. Any gzip data is accepted: most profiles are compressed, and
/// nothing else on these paths is.
///
/// # Errors
///
/// Fails for other content, such as an error page with status 200. The message quotes its start.
pub(super) fn check(body: &Bytes) -> Result<(), String> {
    if body.starts_with(GZIP_MAGIC) {
        return Ok(());
    }
    if Pprof::decode(body.clone()).is_ok_and(|profile| !profile.sample_type.is_empty()) {
        return Ok(());
    }
    let text = String::from_utf8_lossy(&body[..body.len().min(100)]);
    Err(format!("the response is not a profile; it starts with {text:?}"))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::super::kinds::STANDARD;
    use super::*;
    use crate::pprof::tests::allocations as profile;

    /// Returns the function name and values of each remaining sample.
    fn stacks(body: &Bytes) -> Vec<(String, Vec<i64>)> {
        let decompressed =
            BodyEncoding::Http(Encoding::Gzip).decompress(body, MAX_BYTES).unwrap().into_owned();
        let profile = Pprof::decode(Bytes::from(decompressed)).unwrap();
        assert_eq!((profile.function.len(), profile.duration_nanos), (profile.sample.len(), 10));
        let name = |sample: &Sample| {
            let location =
                profile.location.iter().find(|location| location.id == sample.location_id[0]).unwrap();
            let id = location.line[0].function_id;
            let function = profile.function.iter().find(|function| function.id == id).unwrap();
            String::from_utf8(profile.text(function.name).to_vec()).unwrap()
        };
        let samples = profile.sample.iter().map(|sample| Sample::decode(sample.clone()).unwrap());
        samples.map(|sample| (name(&sample), sample.value)).collect()
    }

    #[test]
    fn cumulative_values_become_deltas_and_in_use_values_are_kept() {
        let memory_types = STANDARD[0].cumulative_types;
        let mut state = DeltaState::default();
        let first = profile(0, &[("idle", [5, 50, 0, 0]), ("busy", [1, 10, 1, 10]), ("new", [3, 3, 0, 0])]);
        assert_eq!(state.compute_delta(&first, memory_types), Ok(None));
        let mut next = DeltaState::from_bytes(&state.to_bytes());
        assert_eq!(
            next.to_bytes().len(),
            state.to_bytes().len(),
            "the next owner must restore the same state"
        );
        // The stacks are in a different order, and one appears twice.
        let second = profile(
            10,
            &[
                ("busy", [2, 20, 1, 10]),
                ("idle", [5, 50, 0, 0]),
                ("busy", [1, 5, 0, 0]),
                ("new", [1, 1, 1, 1]),
            ],
        );
        let remaining = stacks(&next.compute_delta(&second, memory_types).unwrap().unwrap());
        let expected = [("busy", vec![2, 15, 1, 10]), ("new", vec![0, 0, 1, 1])];
        assert_eq!(remaining, expected.map(|(name, values)| (name.to_owned(), values)));
    }

    #[test]
    fn error_pages_are_rejected() {
        for page in ["<html>", "{\"error\": \"no\"}", "404 page not found", ""] {
            assert!(check(&Bytes::from(page)).unwrap_err().contains(&format!("{page:?}")));
        }
        assert!(check(&Bytes::from_static(GZIP_MAGIC)).is_ok() && check(&profile(0, &[])).is_ok());
    }

    proptest! {
        #[test]
        fn arbitrary_bytes_never_panic(bytes in proptest::collection::vec(any::<u8>(), 0..200)) {
            let _ = DeltaState::from_bytes(&bytes);
            let mut state = DeltaState::default();
            let _ = state.compute_delta(&bytes.clone().into(), STANDARD[0].cumulative_types);
            let _ = state.compute_delta(&bytes.into(), STANDARD[0].cumulative_types);
        }
    }

    /// Hashing the string for each label would process 400 GB.
    #[test]
    fn long_string_is_hashed_once() {
        use crate::pprof::Label;

        let labels = vec![Label { key: 1, ..Label::default() }; 100_000];
        let sample = Sample { label: labels, ..Sample::default() };
        let encoded = Pprof {
            string_table: vec![Bytes::new(), Bytes::from(vec![b'a'; 4 << 20])],
            sample: vec![Bytes::from(sample.encode_to_vec())],
            ..Pprof::default()
        }
        .encode_to_vec();
        assert_eq!(DeltaState::default().compute_delta(&Bytes::from(encoded), &[]), Ok(None));
    }
}
