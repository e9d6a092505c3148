//! Traces targets from discovery to scrapes, among the blocks outside modules.

use std::collections::{BTreeMap, BTreeSet};

use syntax::ast::Block;

use super::fleet::prometheus_key;
use crate::modules::Location;

/// The components through which targets can be traced, by prefix.
const TRANSPARENT: [&str; 4] = ["discovery.", "local.", "prometheus.", "remote."];

#[derive(Default)]
pub(super) struct TargetFlow {
    /// The references in the `targets` of each block.
    references: BTreeMap<String, Vec<String>>,
    /// The [`prometheus_key`] of each scrape.
    scrapes: BTreeMap<String, String>,
}

impl TargetFlow {
    pub(super) fn add(&mut self, block: &Block, location: &Location<'_>) {
        let targets = block.body.attribute("targets");
        let references = targets.into_iter().flat_map(|targets| syntax::references(&targets.value));
        self.references.insert(block.id(), references.map(|reference| reference.dotted()).collect());

        if block.full_name() == "prometheus.scrape" {
            self.scrapes.insert(block.id(), prometheus_key(block, location));
        }
    }

    /// Returns a block and those from which it gets targets.
    fn upstream<'a>(&'a self, id: &'a str) -> BTreeSet<&'a str> {
        let mut found = BTreeSet::new();
        let mut pending = vec![id];

        while let Some(id) = pending.pop() {
            let Some(references) = self.references.get(id).filter(|_| found.insert(id)) else { continue };

            // Any prefix of a reference can be the ID of a block.
            for reference in references {
                pending.extend(reference.match_indices('.').map(|(end, _)| &reference[..end]));
            }
        }
        found
    }

    /// Returns whether none of a scrape's targets pass through a module.
    pub(super) fn is_traced(&self, scrape: &str) -> bool {
        self.upstream(scrape).iter().all(|id| TRANSPARENT.iter().any(|prefix| id.starts_with(prefix)))
    }

    /// Returns whether a scrape reads an embedded exporter, as each node may do for itself.
    pub(super) fn is_local(&self, scrape: &str) -> bool {
        self.upstream(scrape).iter().any(|id| id.starts_with("prometheus.exporter."))
    }

    /// Returns whether a scrape reads the collector's own metrics.
    pub(super) fn is_self_scrape(&self, scrape: &str) -> bool {
        self.upstream(scrape).iter().any(|id| id.starts_with("prometheus.exporter.self."))
    }

    /// Returns the keys of the recorded jobs that get their targets from a block.
    pub(super) fn jobs_of(&self, source: &str) -> Vec<&str> {
        let scrapes =
            self.scrapes.iter().filter(|(id, _)| self.is_traced(id) && self.upstream(id).contains(source));
        scrapes.flat_map(|(id, key)| [key.as_str(), id.as_str()]).collect()
    }
}
