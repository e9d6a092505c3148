//! Per-target state of components behind `prometheus.scrape`, which moves with the target in a cluster.
//!
//! A component implements [`SourceState`] and passes it to the visitor in [`Consume::walk`]. When a
//! target moves, the scraping component calls [`export`] on the old owner and [`import`] on the new one.

use crate::flow::{Consume, Downstream as _, Samples};

/// The targets that move between nodes together.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct SourceId {
    /// The [`Batch::source`](crate::Batch::source) of their batches.
    pub key: u64,
    /// The [`Slot::replica`](crate::Slot::replica) of their batches.
    pub replica: u32,
}

/// What a component's state is for, where that changes how a scrape treats its targets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StateRole {
    /// The baselines of aggregated counters.
    Aggregation,
    /// The series that a limit has admitted.
    SeriesLimit,
}

/// A component that keeps state for each source.
pub trait SourceState {
    /// The name of the state, which must be unique on a node and equal on all nodes: the component's ID.
    fn name(&self) -> &str;

    /// Returns the purpose of the state, if a scrape must know it.
    fn role(&self) -> Option<StateRole> {
        None
    }

    /// Returns the state of a source in at most `max_bytes`, or `None` if there is none or it does not fit.
    /// It is called after the last batch of the targets that move. Components that scrape one URL share a
    /// source, so further batches can follow, and their state must continue.
    fn export(&self, source: SourceId, max_bytes: usize) -> Option<Vec<u8>>;

    /// Passes the state of a source before the first batch of the targets that have moved here. `state` comes
    /// from another node and must be validated. `None` means that this node has lost the source, or has
    /// acquired it without state. The state of other targets with the same source must continue.
    fn import(&self, source: SourceId, state: Option<&[u8]>);
}

/// Exports the state of `source` from all components behind `sink`, and returns it by name. The names and
/// states, plus `overhead` bytes for each, take at most `max_bytes`.
pub fn export(
    sink: &(impl Consume<Samples> + ?Sized),
    source: SourceId,
    max_bytes: usize,
    overhead: usize,
) -> Vec<(String, Vec<u8>)> {
    let mut states: Vec<(String, Vec<u8>)> = Vec::new();
    let mut remaining = max_bytes;
    sink.for_each_state((), |holder| {
        // Several paths can lead to one component.
        if states.iter().any(|(name, _)| name == holder.name()) {
            return;
        }
        let available = remaining.saturating_sub(holder.name().len() + overhead);
        let state = holder.export(source, available);
        if let Some(state) = state.filter(|state| available > 0 && state.len() <= available) {
            remaining = available - state.len();
            states.push((holder.name().to_owned(), state));
        }
    });
    states
}

/// Passes the state of `source` to all components behind `sink`. Those that are not named in `states` get
/// `None`.
pub fn import(sink: &(impl Consume<Samples> + ?Sized), source: SourceId, states: &[(&str, &[u8])]) {
    sink.for_each_state((), |holder| {
        let state = states.iter().find(|(name, _)| *name == holder.name());
        holder.import(source, state.map(|(_, state)| *state));
    });
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;

    use super::*;
    use crate::Batch;
    use crate::flow::Visitor;

    const SOURCE: SourceId = SourceId { key: 7, replica: 0 };

    struct Stateful(Mutex<Option<Vec<u8>>>);

    impl SourceState for Stateful {
        fn name(&self) -> &'static str {
            "a"
        }

        fn export(&self, _: SourceId, _: usize) -> Option<Vec<u8>> {
            self.0.lock().unwrap().take()
        }

        fn import(&self, _: SourceId, state: Option<&[u8]>) {
            *self.0.lock().unwrap() = state.map(<[u8]>::to_vec);
        }
    }

    impl Consume<Samples> for Stateful {
        fn consume(&self, _: Batch) {}

        fn walk(&self, (): (), visitor: &mut dyn Visitor) {
            visitor.state(self);
        }
    }

    #[test]
    fn state_is_exported_by_name_within_the_limit() {
        let component = Stateful(Mutex::default());
        let states: [(&str, &[u8]); 2] = [("b", b"other"), ("a", b"state")];
        import(&component, SOURCE, &states);
        assert_eq!(export(&component, SOURCE, 10, 4), [("a".to_owned(), b"state".to_vec())]);
        import(&component, SOURCE, &states);
        assert!(export(&component, SOURCE, 9, 4).is_empty());
        import(&component, SOURCE, &states);
        import(&component, SOURCE, &[]);
        assert!(export(&component, SOURCE, 10, 4).is_empty());
    }
}
