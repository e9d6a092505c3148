//! What a fleet has emitted up to some moment.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::config::Destination;
use super::item::{PodOrigin, Source};

/// The items that must arrive. The fleet keeps running, and its later items are not required.
///
/// Collecting the manifests of several pods gives that of all of them.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct Manifest {
    pub(super) pods: BTreeMap<PodOrigin, PodManifest>,
}

#[derive(Clone, Debug, Deserialize, Serialize)]
pub(super) struct PodManifest {
    pub sources: BTreeMap<Source, Emitted>,
    pub scrape_interval_ms: i64,
    /// When each scrape was served, in Unix milliseconds.
    pub scrape_times_ms: Vec<i64>,
}

#[derive(Clone, Debug, Deserialize, Serialize)]
pub(super) struct Emitted {
    pub items_per_round: u32,
    /// The scrapes that were served, the lines that were written or the exports that were acknowledged.
    pub rounds: u64,
    /// Why the latest attempt to emit a round failed.
    pub error: Option<String>,
}

impl Manifest {
    /// Omits the signals that a destination does not store.
    #[must_use]
    pub fn sent_to(&self, destination: &Destination) -> Self {
        let mut manifest = self.clone();
        for pod in manifest.pods.values_mut() {
            pod.sources.retain(|source, _| destination.export(source.signal()).is_some());
        }
        manifest
    }

    /// Describes a source that has emitted fewer than `rounds` since an earlier manifest, if there is one.
    #[must_use]
    pub fn lagging_source(&self, earlier: &Self, rounds: u64) -> Option<String> {
        self.sources().find_map(|(origin, source, emitted)| {
            let before = earlier.pods.get(origin).and_then(|pod| pod.sources.get(&source));
            let added = emitted.rounds.saturating_sub(before.map_or(0, |before| before.rounds));

            (added < rounds).then(|| {
                let cause = emitted.error.as_ref().map(|error| format!(": {error}")).unwrap_or_default();
                format!("{origin} {source}: emitted {added} of {rounds} rounds{cause}")
            })
        })
    }

    pub(super) fn sources(&self) -> impl Iterator<Item = (&PodOrigin, Source, &Emitted)> {
        self.pods.iter().flat_map(|(origin, pod)| {
            pod.sources.iter().map(move |(source, emitted)| (origin, *source, emitted))
        })
    }
}

impl FromIterator<Self> for Manifest {
    fn from_iter<I: IntoIterator<Item = Self>>(manifests: I) -> Self {
        Self { pods: manifests.into_iter().flat_map(|manifest| manifest.pods).collect() }
    }
}
