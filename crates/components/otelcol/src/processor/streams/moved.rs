//! Moves the state of pushed series to the node that owns their resource.

use byte_reader::ByteReader as _;
use bytes::Bytes;

use super::{MovableState, SeriesId, Streams, Tracked};
use crate::clustering::RoutingKey;
use crate::clustering::message::{self, MessageError, MovedState};

/// A series on its way to its owner.
#[derive(Debug)]
pub(crate) struct MovedSeries {
    key: RoutingKey,
    id: SeriesId,
    /// See [`Tracked::latest`].
    latest: u64,
    /// The output of [`MovableState::encode`].
    state: Vec<u8>,
}

impl MovedState for MovedSeries {
    fn key(&self) -> RoutingKey {
        self.key
    }

    fn size(&self) -> usize {
        self.state.len()
    }

    fn write(&self, out: &mut Vec<u8>) {
        out.extend(self.key.to_le_bytes());
        out.extend(self.id.to_le_bytes());
        out.extend(self.latest.to_le_bytes());
        message::write_prefixed(&self.state, out);
    }

    fn read(input: &mut &[u8], _: &Bytes) -> Result<Self, MessageError> {
        Ok(Self {
            key: RoutingKey::from_le_bytes(input.take_array()?),
            id: SeriesId::from_le_bytes(input.take_array()?),
            latest: input.take_u64_le()?,
            state: input.take_prefixed()?.to_vec(),
        })
    }
}

impl<T> Streams<T> {
    /// Removes the pushed series that another node owns.
    pub(in crate::processor) fn remove_foreign(
        &mut self,
        is_foreign: &dyn Fn(RoutingKey) -> bool,
    ) -> impl Iterator<Item = (RoutingKey, SeriesId, Tracked<T>)> {
        let foreign = self.series.extract_if(move |_, series| series.routing_key.is_some_and(is_foreign));
        foreign.filter_map(|(id, series)| Some((series.routing_key?, id, series)))
    }
}

impl<T: MovableState> Streams<T> {
    /// See [`Routed::take_foreign`](crate::clustering::Routed::take_foreign).
    pub(in crate::processor) fn take_foreign(
        &mut self,
        is_foreign: &dyn Fn(RoutingKey) -> bool,
    ) -> Vec<MovedSeries> {
        let moved = self.remove_foreign(is_foreign).map(|(key, id, series)| {
            let mut state = Vec::new();
            series.state.encode(&mut state);
            MovedSeries { key, id, latest: series.latest, state }
        });
        moved.collect()
    }

    /// Adds moved series, except for those that have had a newer point here.
    pub(in crate::processor) fn adopt(&mut self, moved: Vec<MovedSeries>) {
        for MovedSeries { key, id, latest, state } in moved {
            if self.series.get(&id).is_some_and(|series| series.latest >= latest) {
                continue;
            }
            self.series.remove(&id);

            let adopted = T::decode(&mut &state[..]).ok().and_then(|state| {
                let heap_bytes = state.heap_bytes();
                self.insert(id, state, heap_bytes)
            });
            match adopted {
                Some(series) => (series.routing_key, series.latest) = (Some(key), latest),
                None => self.record_loss(),
            }
        }
    }
}
