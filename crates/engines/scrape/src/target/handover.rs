//! The state that a node passes to the next owner of a key: the targets, their live series, and the time of
//! their last samples. The new owner uses it to mark vanished series as stale. The format is binary, and the
//! decoder treats it as untrusted.
//!
//! The latest exemplars of a target are stored as an additional chunk without series. Its first symbol is
//! [`EXEMPLARS`], and each further symbol is one exemplar as five hexadecimal numbers separated by spaces.
//! A chunk of the same form with the symbols [`SAMPLES`] and a decimal number holds [`Handover::samples`].
//! Another one holds [`Handover::limit`]: [`LIMIT`], then the hour, the count and the hashes in hexadecimal.
//! The next one has [`LIMIT_HISTORY`], the time of the first admission and 1 if series are rejected.
//! The decoder ignores a chunk without series whose first symbol it does not know.

use std::sync::Arc;

use byte_reader::{ByteReader as _, ReadError};
use bytes::{BufMut, Bytes, BytesMut};
use model::{Chunk, Labels, Layout, LayoutBuilder};
use prost::encoding::encode_varint;

use crate::identity::TargetId;
use crate::series::{LimitState, ScrapeTime, SentExemplar};
use crate::target::MAX_LABELS;

/// The format version, which is the first byte.
const VERSION: u8 = 2;
/// The maximum ratio of the label text that the series refer to and the size of the state. It bounds the
/// decoding time. The 512 series of a chunk can share a symbol, so this allows eight uses per series.
const MAX_EXPANSION: usize = 4096;
/// The first symbol of the chunk that holds exemplars.
const EXEMPLARS: &str = "exemplars";
/// The first symbol of the chunk that holds the number of samples.
const SAMPLES: &str = "samples";
/// The first symbol of the chunk that holds the state of the series limits.
const LIMIT: &str = "limit";
/// The first symbol of the chunk that holds [`LimitState::since`] and [`LimitState::is_exceeded`].
const LIMIT_HISTORY: &str = "history";

/// The state of a target that moves between nodes.
#[derive(Debug, Clone)]
pub struct Handover {
    /// The target's ID within its job.
    pub(crate) id: TargetId,
    /// The labels of its series.
    pub labels: Labels,
    /// The series that have samples and no staleness markers.
    pub live: Arc<Layout>,
    /// The timestamp of the last scrape's samples, in milliseconds since the epoch. Further samples must be
    /// later.
    pub last_timestamp: ScrapeTime,
    /// The latest forwarded exemplar of each series.
    pub exemplars: Vec<SentExemplar>,
    /// The number of samples in the last response. `None` means one for each live series.
    pub samples: Option<usize>,
    /// The state of the series limits, if the target has any.
    pub limit: Option<LimitState>,
}

/// The handover state is malformed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("failed to decode the handover state: {0}")]
pub struct HandoverError(&'static str);

impl From<ReadError> for HandoverError {
    fn from(error: ReadError) -> Self {
        Self(error.message())
    }
}

impl Handover {
    /// Encodes the state of a key's targets in at most `max` bytes, and omits the series of targets that do
    /// not fit. Returns `None` if the state is still too large.
    #[must_use]
    pub fn encode(targets: &[Self], max: usize) -> Option<Bytes> {
        let mut out = BytesMut::new();
        out.put_u8(VERSION);
        encode_varint(targets.len() as u64, &mut out);
        for target in targets {
            target.encode_head(&mut out);
        }

        // A target without series needs one more byte.
        let mut remaining = max.checked_sub(out.len() + targets.len())?;
        for target in targets {
            let start = out.len();
            // Series matter more than exemplars, so exemplars are omitted first.
            let mut fits = target.encode_series(&target.exemplars, &mut out, remaining + 1);
            if !fits {
                out.truncate(start);
                fits = target.encode_series(&[], &mut out, remaining + 1);
            }

            if !fits && target.limit.is_some() {
                // Hashes are smaller than labels, and let the next owner admit the same series.
                let mut without_series = Self { live: Arc::default(), ..target.clone() };
                if let Some(limit) = &mut without_series.limit {
                    limit.admitted.extend(target.live.iter().map(|series| series.stable_hash()));
                }

                out.truncate(start);
                fits = without_series.encode_series(&[], &mut out, remaining + 1);
            }

            if !fits {
                out.truncate(start);
                let mut without_series = Self { live: Arc::default(), ..target.clone() };
                if let Some(limit) = &mut without_series.limit {
                    // The next owner fetches the admitted series separately.
                    limit.admitted.clear();
                    limit.since = None;
                }
                fits = without_series.encode_series(&[], &mut out, remaining + 1);
            }

            if !fits {
                out.truncate(start);
                encode_varint(0, &mut out);
            }

            remaining -= out.len() - start - 1;
        }
        Some(out.freeze())
    }

    fn encode_head(&self, out: &mut BytesMut) {
        out.put_u64(self.id.0);
        out.put_i64(self.last_timestamp.to_millis());
        encode_varint(self.labels.len() as u64, out);
        for text in self.labels.iter().flat_map(|(name, value)| [name, value]) {
            put_str(out, text);
        }
    }

    /// Encodes the series and returns whether they fit into `max` bytes. If not, the caller must discard the
    /// output.
    fn encode_series(&self, exemplars: &[SentExemplar], out: &mut BytesMut, max: usize) -> bool {
        // A lower bound from the chunk sizes avoids encoding series that cannot fit.
        let min_size: usize = self.live.chunks().iter().map(|chunk| chunk.heap_bytes() / 3).sum();
        if min_size > max {
            return false;
        }

        let end_limit = out.len() + max;
        let samples = self.samples.filter(|samples| *samples != self.live.len());
        let limit_chunks = self.limit.as_ref().map_or(0, |limit| 1 + u64::from(limit.since.is_some()));
        let extra_chunks = u64::from(!exemplars.is_empty()) + u64::from(samples.is_some()) + limit_chunks;
        encode_varint(self.live.chunks().len() as u64 + extra_chunks, out);

        if let Some(samples) = samples {
            encode_varint(2, out);
            put_str(out, SAMPLES);
            put_str(out, &samples.to_string());
            encode_varint(0, out);
        }
        if let Some(limit) = &self.limit {
            encode_limit(limit, out);
        }
        if !exemplars.is_empty() {
            encode_exemplars(exemplars, out);
        }

        for chunk in self.live.chunks() {
            encode_chunk(chunk, out);
            if out.len() > end_limit {
                return false;
            }
        }
        out.len() <= end_limit
    }

    /// Decodes the state of a key's targets.
    ///
    /// # Errors
    /// Returns [`HandoverError`] for any malformed input.
    pub fn decode(bytes: &[u8]) -> Result<Vec<Self>, HandoverError> {
        let mut input = bytes;
        if input.take_u8()? != VERSION {
            return Err(HandoverError("unknown version"));
        }

        let mut targets = Vec::new();
        for _ in 0..input.take_count()? {
            targets.push(decode_head(&mut input)?);
        }

        let mut budget = bytes.len().saturating_mul(MAX_EXPANSION);
        for target in &mut targets {
            let mut builder = LayoutBuilder::default();
            for _ in 0..input.take_count()? {
                decode_chunk(&mut input, &mut builder, target, &mut budget)?;
            }
            target.live = Arc::new(builder.finish());

            // Series without a time of admission count as the oldest, so that no stored record replaces them.
            if let Some(limit) = &mut target.limit
                && !(target.live.is_empty() && limit.admitted.is_empty())
            {
                limit.since.get_or_insert(0);
            }
        }

        if !input.is_empty() {
            return Err(HandoverError("trailing data after the last chunk"));
        }
        Ok(targets)
    }
}

fn decode_head(input: &mut &[u8]) -> Result<Handover, HandoverError> {
    let id = TargetId(u64::from_be_bytes(input.take_array()?));
    let last_timestamp = ScrapeTime::from_millis(i64::from_be_bytes(input.take_array()?));

    let mut labels: Vec<(&str, &str)> = Vec::new();
    for _ in 0..input.take_count()? {
        let label = (input.take_str()?, input.take_str()?);
        push_label(&mut labels, label)?;
    }

    if labels.len() > MAX_LABELS {
        return Err(HandoverError("target has too many labels"));
    }

    Ok(Handover {
        id,
        labels: labels.into_iter().collect(),
        live: Arc::default(),
        last_timestamp,
        exemplars: Vec::new(),
        samples: None,
        limit: None,
    })
}

/// Appends a label, and checks that it is in order and has a value.
fn push_label<'a>(
    labels: &mut Vec<(&'a str, &'a str)>,
    label: (&'a str, &'a str),
) -> Result<(), HandoverError> {
    if label.1.is_empty() || labels.last().is_some_and(|last| last.0 >= label.0) {
        return Err(HandoverError("labels are unsorted or have an empty value"));
    }
    labels.push(label);
    Ok(())
}

fn encode_chunk(chunk: &Chunk, out: &mut BytesMut) {
    encode_varint(chunk.symbol_count() as u64, out);
    for symbol in 0..chunk.symbol_count() {
        put_str(out, chunk.symbol(symbol as u16));
    }
    encode_varint(chunk.len() as u64, out);
    for series in chunk.iter() {
        encode_varint(series.symbols().len() as u64, out);
        for (name, value) in series.symbols() {
            encode_varint(u64::from(name), out);
            encode_varint(u64::from(value), out);
        }
    }
}

fn encode_exemplars(exemplars: &[SentExemplar], out: &mut BytesMut) {
    encode_varint(exemplars.len() as u64 + 1, out);
    put_str(out, EXEMPLARS);
    for exemplar in exemplars {
        put_str(out, &exemplar.to_words().map(|word| format!("{word:x}")).join(" "));
    }
    encode_varint(0, out);
}

fn encode_limit(limit: &LimitState, out: &mut BytesMut) {
    encode_varint(limit.admitted.len() as u64 + 3, out);
    put_str(out, LIMIT);
    for word in [limit.hour.cast_unsigned(), limit.added as u64].iter().chain(&limit.admitted) {
        put_str(out, &format!("{word:x}"));
    }
    encode_varint(0, out);

    if let Some(since) = limit.since {
        encode_varint(3, out);
        put_str(out, LIMIT_HISTORY);
        put_str(out, &since.to_string());
        put_str(out, if limit.is_exceeded { "1" } else { "0" });
        encode_varint(0, out);
    }
}

fn decode_limit(words: &[&str]) -> Option<LimitState> {
    let mut words = words.iter().map(|word| u64::from_str_radix(word, 16).ok());
    let hour = words.next()??.cast_signed();
    let added = usize::try_from(words.next()??).ok()?;
    Some(LimitState { hour, added, admitted: words.collect::<Option<_>>()?, ..LimitState::default() })
}

fn decode_exemplar(text: &str) -> Result<SentExemplar, HandoverError> {
    let mut fields = text.split(' ');
    let mut words = [0; 5];
    for word in &mut words {
        let parsed = fields.next().and_then(|field| u64::from_str_radix(field, 16).ok());
        *word = parsed.ok_or(HandoverError("malformed exemplar"))?;
    }
    Ok(SentExemplar::from_words(words))
}

fn decode_chunk(
    input: &mut &[u8],
    builder: &mut LayoutBuilder,
    target: &mut Handover,
    budget: &mut usize,
) -> Result<(), HandoverError> {
    let mut symbols = Vec::new();
    for _ in 0..input.take_count()? {
        symbols.push(input.take_str()?);
    }
    let series = input.take_count()?;

    // A chunk without series may carry other state, which its first symbol identifies.
    if let (0, [EXEMPLARS, records @ ..]) = (series, &symbols[..]) {
        target.exemplars = records.iter().copied().map(decode_exemplar).collect::<Result<_, _>>()?;
    }
    if let (0, [SAMPLES, count]) = (series, &symbols[..]) {
        let count: u32 = count.parse().map_err(|_| HandoverError("malformed sample count"))?;
        target.samples = Some(count as usize);
    }
    if let (0, [LIMIT, words @ ..]) = (series, &symbols[..]) {
        target.limit = Some(decode_limit(words).ok_or(HandoverError("malformed series limit state"))?);
    }
    if let (0, [LIMIT_HISTORY, since, is_exceeded], Some(limit)) = (series, &symbols[..], &mut target.limit) {
        limit.since = Some(since.parse().map_err(|_| HandoverError("malformed series limit history"))?);
        limit.is_exceeded = *is_exceeded == "1";
    }

    for _ in 0..series {
        let mut labels: Vec<(&str, &str)> = Vec::new();
        for _ in 0..input.take_count()? {
            let label = (decode_symbol(input, &symbols)?, decode_symbol(input, &symbols)?);
            let remaining = budget.checked_sub(label.0.len() + label.1.len());
            *budget = remaining.ok_or(HandoverError("symbols are repeated too often"))?;
            push_label(&mut labels, label)?;
        }
        builder.push(labels.iter().copied()).map_err(|_| HandoverError("series has too many labels"))?;
    }

    builder.finish_chunk();
    Ok(())
}

fn put_str(out: &mut BytesMut, text: &str) {
    encode_varint(text.len() as u64, out);
    out.put_slice(text.as_bytes());
}

fn decode_symbol<'a>(input: &mut &[u8], symbols: &[&'a str]) -> Result<&'a str, HandoverError> {
    let index = usize::try_from(input.take_varint()?).unwrap_or(usize::MAX);
    symbols.get(index).copied().ok_or(HandoverError("symbol index out of range"))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn handover(id: u64, series: usize) -> Handover {
        let mut builder = LayoutBuilder::default();
        for n in 0..series {
            let (name, value) = (format!("m{}", n % 7), format!("ü{n}"));
            builder
                .push([("__name__", name.as_str()), ("job", "j"), ("x", value.as_str())].into_iter())
                .unwrap();
        }
        let labels = [("instance", "i"), ("job", "j")].into_iter().collect();
        Handover {
            id: TargetId(id),
            labels,
            live: Arc::new(builder.finish()),
            last_timestamp: ScrapeTime::from_millis(1_700_000_000_123),
            exemplars: Vec::new(),
            samples: None,
            limit: None,
        }
    }

    fn summarize(targets: &[Handover]) -> Vec<(u64, i64, String, Vec<String>)> {
        let series = |layout: &Layout| layout.iter().map(|series| series.to_labels().to_string()).collect();
        targets
            .iter()
            .map(|target| {
                (
                    target.id.0,
                    target.last_timestamp.to_millis(),
                    target.labels.to_string(),
                    series(&target.live),
                )
            })
            .collect()
    }

    #[test]
    fn state_round_trips() {
        for counts in [vec![], vec![0], vec![1], vec![1300], vec![3, 0, 700]] {
            let original: Vec<Handover> =
                (u64::MAX - 9..).zip(&counts).map(|(id, count)| handover(id, *count)).collect();
            let bytes = Handover::encode(&original, 1 << 20).unwrap();
            assert_eq!(summarize(&Handover::decode(&bytes).unwrap()), summarize(&original));
            assert!(
                bytes.len() < 3 + 60 * counts.len() + 20 * counts.iter().sum::<usize>(),
                "{} bytes for {counts:?}",
                bytes.len()
            );
        }
    }

    #[test]
    fn limit_state_round_trips() {
        let limit = Some(LimitState {
            hour: 490_000,
            added: 7,
            admitted: vec![0, u64::MAX],
            since: Some(5),
            is_exceeded: true,
        });
        let targets = [Handover { limit: limit.clone(), ..handover(1, 3) }];
        let decoded = Handover::decode(&Handover::encode(&targets, 10_000).unwrap()).unwrap();
        assert_eq!(summarize(&decoded), summarize(&targets));
        assert_eq!(decoded[0].limit, limit);
    }

    #[test]
    fn admitted_series_without_a_time_are_the_oldest() {
        let since_of = |series: usize| {
            let targets = [Handover { limit: Some(LimitState::default()), ..handover(1, series) }];
            let decoded = Handover::decode(&Handover::encode(&targets, 10_000).unwrap()).unwrap();
            decoded[0].limit.as_ref().unwrap().since
        };

        assert_eq!(since_of(3), Some(0));
        assert_eq!(since_of(0), None);
    }

    #[test]
    fn omitted_series_stay_admitted() {
        let mut builder = LayoutBuilder::default();
        for number in 0..100 {
            builder.push([("__name__", format!("m{number:0100}").as_str())].into_iter()).unwrap();
        }
        let live = Arc::new(builder.finish());
        let hashes: Vec<u64> = live.iter().map(|series| series.stable_hash()).collect();

        let target = Handover { live, limit: Some(LimitState::default()), ..handover(1, 0) };
        let decoded = Handover::decode(&Handover::encode(&[target], 2000).unwrap()).unwrap();

        assert!(decoded[0].live.is_empty());
        assert_eq!(decoded[0].limit.as_ref().unwrap().admitted, hashes);
    }

    #[test]
    fn oversized_series_are_omitted_but_target_is_kept() {
        let targets = [handover(1, 3), handover(2, 1300), handover(3, 4)];
        let all = Handover::encode(&targets, 1 << 20).unwrap();
        assert_eq!(Handover::encode(&targets, all.len()).unwrap(), all);
        for max in [all.len() - 1, 1000] {
            let bytes = Handover::encode(&targets, max).unwrap();
            assert!(bytes.len() <= max);
            let counts: Vec<usize> =
                Handover::decode(&bytes).unwrap().iter().map(|target| target.live.len()).collect();
            // The series of the last target can exceed the limit by one byte.
            assert_eq!(counts, if max == 1000 { [3, 0, 4] } else { [3, 1300, 0] });
        }
        assert!(Handover::encode(&targets, 100).is_none());
    }

    #[test]
    fn malformed_state_is_rejected() {
        let good = Handover::encode(&[handover(1, 3), handover(2, 1)], 10_000).unwrap();
        for cut in 0..good.len() {
            assert!(Handover::decode(&good[..cut]).is_err(), "{cut}");
        }
        assert!(Handover::decode(&[&good[..], &[0]].concat()).is_err());
        let mut other = good.to_vec();
        other[0] = 1;
        assert_eq!(Handover::decode(&other).unwrap_err(), HandoverError("unknown version"));
        // One target without labels; one chunk, two symbols, one series with the same label twice.
        let duplicated = [&[2, 1][..], &[0; 16], &[0], &[1, 2, 1, b'a', 1, b'b', 1, 2, 0, 1, 0, 1]].concat();
        assert_eq!(
            Handover::decode(&duplicated).unwrap_err(),
            HandoverError("labels are unsorted or have an empty value")
        );
        let duplicated = [&[2, 1][..], &[0; 16], &[2, 1, b'a', 1, b'b', 1, b'a', 1, b'b', 0]].concat();
        assert_eq!(
            Handover::decode(&duplicated).unwrap_err(),
            HandoverError("labels are unsorted or have an empty value")
        );
    }

    #[test]
    fn exemplar_chunk_is_ignorable_and_omitted_first() {
        let exemplars = vec![SentExemplar::from_words([u64::MAX, 2, 1.5_f64.to_bits(), 4, 1])];
        let targets = [Handover { exemplars: exemplars.clone(), ..handover(1, 3) }];
        let bytes = Handover::encode(&targets, 10_000).unwrap();
        assert_eq!(Handover::decode(&bytes).unwrap()[0].exemplars, exemplars);
        // With another tag, the chunk is unknown to the decoder.
        let mut unknown = bytes.to_vec();
        let tag = unknown.windows(EXEMPLARS.len()).position(|window| window == EXEMPLARS.as_bytes()).unwrap();
        unknown[tag] = b'x';
        for reduced in [unknown, Handover::encode(&targets, bytes.len() - 1).unwrap().to_vec()] {
            let decoded = Handover::decode(&reduced).unwrap();
            assert_eq!(summarize(&decoded), summarize(&targets));
            assert!(decoded[0].exemplars.is_empty());
        }
    }

    proptest! {
        #[test]
        fn arbitrary_bytes_do_not_panic(mut bytes in prop::collection::vec(any::<u8>(), 0..200), index in 0_usize..200, start_from_valid in any::<bool>()) {
            if start_from_valid {
                let mut corrupted = Handover::encode(&[handover(1, 5), handover(2, 2)], 10_000).unwrap().to_vec();
                let index = index % corrupted.len();
                corrupted[index] = bytes.first().copied().unwrap_or(0);
                bytes = corrupted;
            }
            let _ = Handover::decode(&bytes);
        }
    }

    #[test]
    fn excessive_repetition_of_a_symbol_is_rejected() {
        const LABELS: u64 = 20_000;
        let mut out = BytesMut::new();
        // One target without labels, and one chunk.
        out.put_slice(&[VERSION, 1]);
        out.put_slice(&[0; 17]);
        out.put_u8(1);
        encode_varint(LABELS + 1, &mut out);
        put_str(&mut out, &"v".repeat(256 << 10));
        for name in 0..LABELS {
            put_str(&mut out, &format!("{name:05}"));
        }
        // One series in which every label has the long value.
        encode_varint(1, &mut out);
        encode_varint(LABELS, &mut out);
        for name in 1..=LABELS {
            encode_varint(name, &mut out);
            encode_varint(0, &mut out);
        }
        assert_eq!(Handover::decode(&out).err(), Some(HandoverError("symbols are repeated too often")));
    }
}
