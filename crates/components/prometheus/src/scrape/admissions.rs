//! Connects the series limits of a replica's engine to the mechanism that keeps admitted series.

use std::collections::HashSet;
use std::sync::Arc;

use cluster::Cluster;
use component::Setup;
use model::flow::{Consume, Samples};
use model::source_state::SourceId;
use parking_lot::Mutex;
use scrape::{AdmissionRecord, AdmissionStore, Engine, StatelessTarget, TargetKeys, TargetRegistry};
use xxhash_rust::xxh3::xxh3_64;

use super::ownership::TargetShare;
use crate::admissions::{
    ALL_JOBS, Admissions, Destination, Fetcher, Origin, Record, Successor, limits_behind,
    respond_to_successors,
};
use crate::state_file::StateFile;

/// Returns the file for the admissions of a claim domain.
pub(super) fn state_file(setup: &Setup, domain: &str) -> StateFile {
    let name = format!("series_limits-{:016x}.state", xxh3_64(domain.as_bytes()));
    StateFile::new(setup.data_path(), &name)
}

/// Makes the admissions of an engine available to the successors of its targets, in any job and on any node.
pub(super) fn share_with_successors(setup: &Setup, engine: &Engine) {
    let Some(cluster) = setup.services().get::<Cluster>() else { return };
    let Some(registry) = setup.services().get::<TargetRegistry>() else { return };

    registry.add_admissions(&engine.admissions());
    respond_to_successors(&cluster, ALL_JOBS, move |successors| {
        Some(successors.iter().flat_map(|successor| predecessor_records(&registry, *successor)).collect())
    });
}

fn predecessor_records(registry: &TargetRegistry, successor: Successor) -> Vec<Record> {
    let origin = Origin::Assigned(successor.source);

    let states = registry.predecessor_records(successor.target);
    states.into_iter().map(|state| Record { origin, state: state.into() }).collect()
}

/// The limits that apply to the targets of a replica.
pub(super) struct ReplicaLimits {
    /// The claim domain, which names the `series_limit` of the engine.
    pub(super) domain: String,
    pub(super) rank: u32,
    pub(super) sink: Arc<dyn Consume<Samples>>,
}

impl ReplicaLimits {
    /// Requests the series that a target had under other keys.
    pub(super) fn fetch_predecessor(&self, fetcher: &Fetcher, target: StatelessTarget) {
        let source = SourceId { key: target.source, replica: self.rank };
        let successor = Successor { source, target: target.id };

        for name in limits_behind(&*self.sink) {
            fetcher.fetch_predecessor(successor, &name, &name);
        }
        if target.has_series_limit {
            fetcher.fetch_predecessor(successor, ALL_JOBS, &self.domain);
        }
    }
}

/// The admitted series of one replica. They reach other nodes only if the cluster assigns its targets,
/// because other nodes can otherwise scrape their own targets under the same keys.
pub(super) struct TargetAdmissions {
    pub(super) store: Arc<AdmissionStore>,
    pub(super) keys: Arc<Mutex<TargetKeys>>,
    pub(super) share: Arc<TargetShare>,
    pub(super) rank: u32,
}

impl TargetAdmissions {
    fn source(&self, key: u64) -> SourceId {
        SourceId { key, replica: self.rank }
    }

    /// Whether the cluster assigns the targets of a source.
    fn is_shared(&self, key: u64) -> bool {
        self.share.is_assigned() && self.keys.lock().unshared().get(key).is_none()
    }

    fn shared_sources(&self, keys: Vec<u64>) -> impl Iterator<Item = SourceId> {
        keys.into_iter().filter(|key| self.is_shared(*key)).map(|key| self.source(key))
    }

    fn convert(&self, records: Vec<AdmissionRecord>) -> Vec<Record> {
        let records = records.into_iter();
        records
            .map(|record| Record {
                origin: Origin::Assigned(self.source(record.key)),
                state: record.state.into(),
            })
            .collect()
    }
}

impl Admissions for TargetAdmissions {
    /// A target can reach its limit while it has no owner, and its hourly count matters before it does.
    fn need_protection(&self) -> bool {
        !self.store.is_empty()
    }

    fn records(&self, destination: Destination) -> Vec<Record> {
        if destination == Destination::Peer && !self.share.is_assigned() {
            return Vec::new();
        }

        let mut records = self.store.records();
        records.retain(|record| destination != Destination::Peer || self.is_shared(record.key));
        self.convert(records)
    }

    fn restore(&self, record: &Record) -> Option<()> {
        self.store.restore(record.origin.source()?.key, &record.state)
    }

    fn waiting_sources(&self) -> Vec<SourceId> {
        self.shared_sources(self.store.waiting_keys()).collect()
    }

    fn waiting_records(&self, sources: &HashSet<SourceId>) -> Vec<Record> {
        self.convert(
            self.store.waiting_records(|key| sources.contains(&self.source(key)) && self.is_shared(key)),
        )
    }

    fn active_sources(&self) -> HashSet<SourceId> {
        self.shared_sources(self.store.active_keys()).collect()
    }

    fn release(&self, sources: &HashSet<SourceId>) {
        self.store.release(|key| sources.contains(&self.source(key)));
    }
}
