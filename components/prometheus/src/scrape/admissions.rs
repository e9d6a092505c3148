//! Connects the series limits of a replica's engine to the mechanism that keeps admitted series.

use std::collections::HashSet;
use std::sync::Arc;

use component::Setup;
use model::source_state::SourceId;
use scrape::{AdmissionRecord, AdmissionStore};
use xxhash_rust::xxh3::xxh3_64;

use super::ownership::TargetShare;
use crate::admissions::{Admissions, Destination, Origin, Record};
use crate::state_file::StateFile;

/// Returns the file for the admissions of a claim domain.
pub(super) fn state_file(setup: &Setup, domain: &str) -> StateFile {
    let name = format!("series_limits-{:016x}.state", xxh3_64(domain.as_bytes()));
    StateFile::new(setup.data_path(), &name)
}

/// The admitted series of one replica. They reach other nodes only if the cluster assigns its targets,
/// because other nodes can otherwise scrape their own targets under the same keys.
pub(super) struct TargetAdmissions {
    pub(super) store: Arc<AdmissionStore>,
    pub(super) share: Arc<TargetShare>,
    pub(super) rank: u32,
}

impl TargetAdmissions {
    fn source(&self, key: u64) -> SourceId {
        SourceId { key, replica: self.rank }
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
        self.convert(self.store.records())
    }

    fn restore(&self, record: &Record) -> Option<()> {
        self.store.restore(record.origin.source()?.key, &record.state)
    }

    fn waiting_sources(&self) -> Vec<SourceId> {
        if !self.share.is_assigned() {
            return Vec::new();
        }
        self.store.waiting_keys().into_iter().map(|key| self.source(key)).collect()
    }

    fn waiting_records(&self, sources: &HashSet<SourceId>) -> Vec<Record> {
        if !self.share.is_assigned() {
            return Vec::new();
        }
        self.convert(self.store.waiting_records(|key| sources.contains(&self.source(key))))
    }

    fn active_sources(&self) -> HashSet<SourceId> {
        if !self.share.is_assigned() {
            return HashSet::new();
        }
        self.store.active_keys().into_iter().map(|key| self.source(key)).collect()
    }

    fn release(&self, sources: &HashSet<SourceId>) {
        self.store.release(|key| sources.contains(&self.source(key)));
    }
}
