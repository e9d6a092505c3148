//! The metadata and exemplars of groups, as they accompany a frame or the state of a partition.
//!
//! An entry is the group's hash, the number of its metadata and an optional exemplar. Metadata is numbered
//! from 1 and follows the first use of its number.

use std::sync::Arc;

use hashbrown::HashMap;
use model::{Exemplar, Metadata, MetricType};

use crate::codec::{Reader, Writer, decode_labels, encode_labels};

/// The metric types, indexed by their encoded number.
const TYPES: [MetricType; 8] = {
    use MetricType::{Counter, Gauge, GaugeHistogram, Histogram, Info, StateSet, Summary, Unknown};
    [Unknown, Counter, Gauge, Histogram, GaugeHistogram, Summary, Info, StateSet]
};

/// What a group has apart from its labels and values.
#[derive(Clone, Default)]
pub(crate) struct Annotation {
    /// The metadata of the input.
    pub(crate) metadata: Option<Arc<Metadata>>,
    /// The latest exemplar that has not been forwarded.
    pub(crate) exemplar: Option<Box<Exemplar>>,
}

impl Annotation {
    /// Returns a copy, and removes the exemplar.
    pub(crate) fn take(&mut self) -> Self {
        Self { metadata: self.metadata.clone(), exemplar: self.exemplar.take() }
    }
}

/// Encodes the annotations of groups, by their hashes.
pub(crate) fn encode<'a>(annotations: impl Iterator<Item = (u64, &'a Annotation)>) -> Vec<u8> {
    let mut out = Writer::default();
    let mut numbers: HashMap<*const Metadata, usize> = HashMap::new();

    for (hash, Annotation { metadata, exemplar }) in annotations {
        if metadata.is_none() && exemplar.is_none() {
            continue;
        }
        out.fixed(hash);

        let next = numbers.len() + 1;
        let number =
            metadata.as_ref().map_or(0, |metadata| *numbers.entry(Arc::as_ptr(metadata)).or_insert(next));
        out.count(number);
        if let Some(metadata) = metadata.as_ref().filter(|_| number == next) {
            out.count(TYPES.iter().position(|kind| *kind == metadata.kind).unwrap_or_default());
            for text in [&metadata.family, &metadata.help, &metadata.unit] {
                out.bytes(text.as_bytes());
            }
        }

        out.flag(exemplar.is_some());
        if let Some(exemplar) = exemplar {
            out.bytes(&encode_labels(exemplar.labels.iter().filter(|(_, value)| !value.is_empty())));
            out.float(exemplar.value);
            out.time(exemplar.timestamp.unwrap_or_default());
        }
    }
    out.0
}

/// Decodes annotations up to the first malformed one. The values do not depend on them.
pub(crate) fn decode(bytes: &[u8]) -> impl Iterator<Item = (u64, Annotation)> {
    let mut input = Reader(bytes);
    let mut by_number: Vec<Option<Arc<Metadata>>> = vec![None];

    std::iter::from_fn(move || {
        let hash = input.fixed()?;
        let number = usize::try_from(input.varint()?).ok()?;
        if number == by_number.len() {
            let kind = *TYPES.get(usize::from(input.byte()?))?;
            let [family, help, unit] = [input.text()?, input.text()?, input.text()?].map(Into::into);
            by_number.push(Some(Metadata { family, kind, help, unit }.shared()));
        }

        let mut annotation = Annotation { metadata: by_number.get(number)?.clone(), exemplar: None };
        if input.flag()? {
            let labels = decode_labels(input.bytes()?)?.into_iter().collect();
            annotation.exemplar =
                Some(Box::new(Exemplar { labels, value: input.float()?, timestamp: Some(input.time()?) }));
        }
        Some((hash, annotation))
    })
}
