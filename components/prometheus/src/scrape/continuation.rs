//! Finds out whether another component continues the series of a target, as when `foreach` replaces a
//! component or a target moves between two components.

use std::sync::Arc;

use scrape::{Target, TargetRegistry};

use super::Sink;

/// Looks up the targets of one component in all components of the process.
pub(super) struct Continuations {
    pub registry: TargetRegistry,
    /// The destination of this component's samples.
    pub sink: Arc<Sink>,
}

impl Continuations {
    /// Returns whether the series of `target` still reach all receivers of this component. Another way to the
    /// same endpoint counts only if it relabels them with the same rules.
    pub fn is_continued(&self, target: &Target) -> bool {
        let continued = self.registry.receivers_of(target);
        !continued.is_empty() && self.sink.fingerprints().iter().all(|id| continued.contains(id))
    }
}
