//! Records which items have arrived, and whether they had the labels of their own pod.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::item::{Claim, PodOrigin, Position, Source};
use super::rounds::{Insertion, RoundSet};

/// The pod under which a backend has stored an item. An absent label or attribute is empty.
#[derive(Clone, Copy, Debug)]
pub(super) struct StoredPod<'a> {
    pub namespace: &'a str,
    pub service: &'a str,
    pub pod: &'a str,
}

/// The content of a [`super::Ledger`]. Its size is bounded by the series of the fleet and the gaps in them.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct Arrivals {
    pub(super) pods: BTreeMap<PodOrigin, BTreeMap<Source, SourceArrivals>>,
}

#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub(super) struct SourceArrivals {
    /// The rounds that have arrived, by the index within the round.
    pub rounds: BTreeMap<u32, RoundSet>,
    pub duplicates: u64,
    pub reordered: u64,
    pub damaged: u64,
    pub misattributed: u64,
    /// The pod under which the first misattributed item was stored.
    pub wrong_pod: Option<PodOrigin>,
}

impl Arrivals {
    pub(super) fn record(&mut self, claim: Claim<'_>, stored: StoredPod<'_>) {
        // Only the first item of a pod allocates its key.
        let sources = match self.pods.get_mut(claim.origin) {
            Some(sources) => sources,
            None => self.pods.entry(claim.origin.into()).or_default(),
        };
        let arrivals = sources.entry(claim.source).or_default();

        let StoredPod { namespace, service, pod } = stored;
        if !claim.origin.split('/').eq([namespace, service, pod]) {
            arrivals.misattributed += 1;
            arrivals.wrong_pod.get_or_insert_with(|| PodOrigin::new(namespace, service, pod));
        }

        let Some(Position { round, index }) = claim.position else {
            arrivals.damaged += 1;
            return;
        };
        match arrivals.rounds.entry(index).or_default().insert(round) {
            Insertion::Newest => {}
            Insertion::Reordered => arrivals.reordered += 1,
            Insertion::Duplicate => arrivals.duplicates += 1,
        }
    }
}
