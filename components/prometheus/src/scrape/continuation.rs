//! Finds out whether another component continues the series of a target, as when `foreach` replaces a
//! component or a target moves between two components.

use std::sync::Arc;

use scrape::{EndedTarget, Target, TargetRegistry};

use super::Sink;

/// Looks up the targets of one component in all components of the process.
pub(super) struct Continuations {
    pub registry: TargetRegistry,
    /// The destination of this component's samples.
    pub sink: Arc<Sink>,
}

impl Continuations {
    /// Returns the targets with the labels of `ended` whose series reach all receivers of this component.
    /// Another way to the same endpoint counts only if it relabels them with the same rules.
    pub fn of(&self, ended: &EndedTarget<'_>) -> Vec<Arc<Target>> {
        let routes = self.registry.receivers_of(ended);
        let receivers = self.sink.fingerprints();
        let reaches = |target: &Target, receiver: u64| {
            routes
                .iter()
                .any(|(other_receiver, other)| *other_receiver == receiver && other.url == target.url)
        };

        let targets = routes.iter().map(|(_, target)| target);
        targets
            .filter(|target| receivers.iter().all(|receiver| reaches(target, *receiver)))
            .cloned()
            .collect()
    }
}
