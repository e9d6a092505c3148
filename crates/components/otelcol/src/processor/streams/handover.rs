//! Moves the state of scraped series to the node that takes their target over. Without it, each move would
//! lose the increase of one interval, and a target that returns would repeat what the other node has sent.
//!
//! The format is `1 │ any number of (series ID u128 │ state)`, with little-endian numbers.

use std::sync::Arc;

use byte_reader::{ByteReader as _, ReadError};
use component::{BuildError, Setup};
use hashbrown::HashMap;
use model::source_state::{SourceId, SourceState};
use parking_lot::{Mutex, MutexGuard};

use super::{CollectorVersion, SeriesId, Streams, Tracked};

const VERSION: u8 = 1;

/// State from another node that cannot be decoded.
#[derive(Debug, PartialEq, Eq)]
pub(in crate::processor) struct InvalidState;

impl From<ReadError> for InvalidState {
    fn from(_: ReadError) -> Self {
        Self
    }
}

/// The state of a series, or a part of it, in the form that nodes exchange.
pub(in crate::processor) trait MovableState: Sized {
    /// Appends the state to `out`.
    fn encode(&self, out: &mut Vec<u8>);

    /// Removes a state from the front of `input`.
    fn decode(input: &mut &[u8]) -> Result<Self, InvalidState>;

    /// Returns the estimated heap memory.
    fn heap_bytes(&self) -> usize;
}

/// Whether another node may have newer state of a series.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Currency {
    /// The series has had a point here since its last move.
    Current,
    /// The state was sent to or received from another node, and has not been used since.
    Copy,
}

/// The series of each scrape target. It lists removed series until the next [`TargetIndex::retain`].
#[derive(Default)]
pub(super) struct TargetIndex(HashMap<SourceId, HashMap<SeriesId, Currency>>);

impl TargetIndex {
    /// The memory of one series, in a hash table that has just grown.
    pub const SERIES_BYTES: usize = 2 * size_of::<(SeriesId, Currency)>();

    pub fn record_use(&mut self, target: SourceId, series: SeriesId) {
        self.0.entry(target).or_default().insert(series, Currency::Current);
    }

    pub fn retain(&mut self, exists: impl Fn(&SeriesId) -> bool) {
        self.0.retain(|_, series| {
            series.retain(|id, _| exists(id));
            !series.is_empty()
        });
    }
}

/// The [`Streams`] of a processor whose state follows scrape targets. Clones share the series.
pub(in crate::processor) struct MovingStreams<T> {
    component_id: Arc<str>,
    streams: Arc<Mutex<Streams<T>>>,
}

impl<T> Clone for MovingStreams<T> {
    fn clone(&self) -> Self {
        Self { component_id: self.component_id.clone(), streams: self.streams.clone() }
    }
}

impl<T> MovingStreams<T> {
    pub fn new(setup: &Setup, collector_version: CollectorVersion) -> Result<Self, BuildError> {
        let targets = Some(TargetIndex::default());
        let streams = Streams { targets, collector_version, ..Streams::new(setup)? };

        Ok(Self { component_id: setup.id().into(), streams: Arc::new(Mutex::new(streams)) })
    }

    pub fn lock(&self) -> MutexGuard<'_, Streams<T>> {
        self.streams.lock()
    }
}

impl<T: MovableState> SourceState for MovingStreams<T> {
    fn name(&self) -> &str {
        &self.component_id
    }

    /// Keeps the series, because those of another job with the same URL can still get a point here.
    fn export(&self, source: SourceId, max_bytes: usize) -> Option<Vec<u8>> {
        let Streams { series, targets, .. } = &mut *self.lock();

        let mut out = vec![VERSION];
        for (id, currency) in targets.as_mut()?.0.get_mut(&source)? {
            *currency = Currency::Copy;
            let Some(Tracked { state, .. }) = series.get(id) else { continue };

            // The series that do not fit start afresh on the other node.
            let length = out.len();
            out.extend(id.to_le_bytes());
            state.encode(&mut out);
            if out.len() > max_bytes {
                out.truncate(length);
            }
        }

        (out.len() > 1).then_some(out)
    }

    fn import(&self, source: SourceId, state: Option<&[u8]>) {
        let received = state.and_then(|state| {
            let warn = |_: &InvalidState| {
                let component_id = &*self.component_id;
                tracing::warn!(
                    component_id,
                    "failed to decode the state of a target; its series start afresh"
                );
            };
            decode::<T>(state).inspect_err(warn).ok()
        });

        let mut streams = self.lock();
        let known = streams.targets.as_mut().and_then(|targets| targets.0.remove(&source));
        let mut known = known.unwrap_or_default();

        // Another node has sent the increases since this state, so using it would count them twice.
        for (id, _) in known.extract_if(|_, currency| received.is_none() || *currency == Currency::Copy) {
            streams.series.remove(&id);
        }

        for (id, state) in received.into_iter().flatten() {
            let extra_bytes = state.heap_bytes() + TargetIndex::SERIES_BYTES;
            if !streams.series.contains_key(&id) && streams.insert(id, state, extra_bytes).is_some() {
                known.insert(id, Currency::Copy);
            }
        }

        if let Some(targets) = streams.targets.as_mut().filter(|_| !known.is_empty()) {
            targets.0.insert(source, known);
        }
    }
}

fn decode<T: MovableState>(mut input: &[u8]) -> Result<Vec<(SeriesId, T)>, InvalidState> {
    if input.take_u8()? != VERSION {
        return Err(InvalidState);
    }

    let mut series = Vec::new();
    while !input.is_empty() {
        series.push((SeriesId::from_le_bytes(input.take_array()?), T::decode(&mut input)?));
    }
    Ok(series)
}

impl<T: MovableState> MovableState for Option<T> {
    fn encode(&self, out: &mut Vec<u8>) {
        out.push(self.is_some().into());
        self.iter().for_each(|state| state.encode(out));
    }

    fn decode(input: &mut &[u8]) -> Result<Self, InvalidState> {
        (input.take_u8()? != 0).then(|| T::decode(input)).transpose()
    }

    fn heap_bytes(&self) -> usize {
        self.as_ref().map_or(0, T::heap_bytes)
    }
}
