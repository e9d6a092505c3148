//! Adds the state of downstream components to the handover state of a target or a partition.
//!
//! The format is `3 │ count u32 │ count × (name length u32 │ name │ state length u32 │ state) │ the engine's
//! state`, with big-endian numbers. Without downstream state, the engine's state (version 2) is sent alone.

use bytes::{BufMut as _, Bytes};
use cluster::ownership::MAX_STATE_BYTES;
use model::flow::{Consume, Samples};
use model::source_state::{self, SourceId};

const VERSION: u8 = 3;
/// The size of the version and the count.
const HEADER_BYTES: usize = 5;
/// The size of the two lengths of an entry.
const ENTRY_BYTES: usize = 8;

/// The name and the state of a component.
type Entry<'a> = (&'a str, &'a [u8]);

/// Removes the state of `source` from the components behind `sink`, and combines it with the engine's.
pub(crate) fn export(
    sink: &dyn Consume<Samples>,
    source: SourceId,
    engine_state: Option<Bytes>,
) -> Option<Bytes> {
    let used = HEADER_BYTES + engine_state.as_ref().map_or(0, Bytes::len);
    let states = source_state::export(sink, source, MAX_STATE_BYTES.saturating_sub(used), ENTRY_BYTES);
    if states.is_empty() {
        return engine_state;
    }

    let bytes = encode(&states, engine_state.as_deref().unwrap_or_default());
    Some(Bytes::from_owner(CombinedState { bytes, _engine_state: engine_state }))
}

struct CombinedState {
    bytes: Bytes,
    /// The engine paces its releases by the lifetime of this.
    _engine_state: Option<Bytes>,
}

impl AsRef<[u8]> for CombinedState {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

/// Passes their parts of `state` to the components behind `sink`, and returns the engine's part. Components
/// without a part remove their state of `source`.
pub(crate) fn import(sink: &dyn Consume<Samples>, source: SourceId, state: Option<Bytes>) -> Option<Bytes> {
    let Some(combined) = state.as_ref().filter(|state| state.first() == Some(&VERSION)) else {
        source_state::import(sink, source, &[]);
        return state;
    };
    let (states, engine_state) = decode(combined).unwrap_or_else(|| {
        tracing::warn!(
            key = source.key,
            "failed to decode the handover state; starting the target without it"
        );
        Default::default()
    });
    source_state::import(sink, source, &states);
    (!engine_state.is_empty()).then(|| combined.slice_ref(engine_state))
}

/// Returns the engine's part of `state`, without passing anything on.
pub(crate) fn engine_part(state: &[u8]) -> &[u8] {
    let combined = decode(state).filter(|_| state.first() == Some(&VERSION));
    combined.map_or(state, |(_, engine_state)| engine_state)
}

fn encode(states: &[(String, Vec<u8>)], engine_state: &[u8]) -> Bytes {
    let mut out = vec![VERSION];
    out.put_u32(states.len() as u32);
    for field in states.iter().flat_map(|(name, state)| [name.as_bytes(), state.as_slice()]) {
        out.put_u32(field.len() as u32);
        out.put_slice(field);
    }
    out.put_slice(engine_state);
    out.into()
}

fn decode(bytes: &[u8]) -> Option<(Vec<Entry<'_>>, &[u8])> {
    let (count, mut rest) = bytes.get(1..)?.split_first_chunk::<4>()?;
    let mut states = Vec::new();
    for _ in 0..u32::from_be_bytes(*count) {
        let (name, after_name) = split_field(rest)?;
        let (state, after_state) = split_field(after_name)?;
        states.push((std::str::from_utf8(name).ok()?, state));
        rest = after_state;
    }
    Some((states, rest))
}

fn split_field(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let (len, rest) = bytes.split_first_chunk::<4>()?;
    rest.split_at_checked(u32::from_be_bytes(*len) as usize)
}

/// Fuzzing entry point for the handover state of downstream components.
pub fn fuzz(data: &[u8]) {
    drop(decode(data));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn state_round_trips_and_truncated_state_is_rejected() {
        let bytes = encode(&[("a".to_owned(), vec![1, 2])], &[2, 0]);
        let (states, engine_state) = decode(&bytes).unwrap();
        assert_eq!(states, [("a", &[1_u8, 2][..])]);
        assert_eq!(engine_state, [2, 0]);
        for len in 0..bytes.len() - 2 {
            assert!(decode(&bytes[..len]).is_none(), "{len}");
        }
    }
}
