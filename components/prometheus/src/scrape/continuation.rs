//! Finds out whether another component continues the series of a target, as when `foreach` replaces a
//! component or a target moves between two components.

use std::sync::Arc;

use scrape::{Continuation, EndedTarget, TargetRegistry};

use super::Sink;

/// Looks up the targets of one component in all components of the process.
pub(super) struct Continuations {
    pub registry: TargetRegistry,
    /// The destination of this component's samples.
    pub sink: Arc<Sink>,
}

impl Continuations {
    /// Returns which series of `target` still reach all receivers of this component. Another way to the
    /// same endpoint counts only if it relabels them with the same rules.
    pub fn of(&self, target: &EndedTarget<'_>) -> Continuation {
        let continued = self.registry.receivers_of(target);
        let at_receiver = |receiver: u64| {
            let ways = continued.iter().filter(|(other, _)| *other == receiver);
            ways.map(|(_, continuation)| *continuation).max().unwrap_or_default()
        };

        self.sink.fingerprints().into_iter().map(at_receiver).min().unwrap_or_default()
    }
}
