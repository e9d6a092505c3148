//! Counts what the receiver gets, by writer and job.

use std::collections::{BTreeMap, HashMap};
use std::hash::{BuildHasherDefault, Hasher};

use model::stale::STALE_NAN_BITS;
use serde::Serialize;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use crate::receiver::wire::{self, Malformed, Series};

/// The series of one writer that have the same `job` label.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub(crate) struct JobId {
    pub(crate) writer: String,
    pub(crate) job: String,
}

/// What a receiver gets.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize)]
pub(crate) struct Traffic {
    /// The series that have not been marked stale.
    pub(crate) series: f64,
    pub(crate) samples_per_second: f64,
    /// After compression.
    pub(crate) bytes_per_second: f64,
}

#[derive(Default)]
struct JobTotals {
    series: u64,
    samples: u64,
    bytes: f64,
}

/// Uses a key that is already a hash.
#[derive(Default)]
struct Prehashed(u64);

impl Hasher for Prehashed {
    fn finish(&self) -> u64 {
        self.0
    }

    fn write(&mut self, bytes: &[u8]) {
        self.0 = xxh3_64(bytes);
    }

    fn write_u64(&mut self, hash: u64) {
        self.0 = hash;
    }
}

/// The totals of one measurement. Its size is bounded by the series of the fleet during that time.
#[derive(Default)]
pub(super) struct Tally {
    /// The index in `totals` of each job and of each series.
    jobs: BTreeMap<JobId, usize>,
    series: HashMap<u64, usize, BuildHasherDefault<Prehashed>>,
    totals: Vec<JobTotals>,
}

impl Tally {
    /// Counts a decompressed request. Its series share the compressed bytes according to their size.
    pub(super) fn add(&mut self, writer: &str, request: &[u8], wire_bytes: usize) -> Result<(), Malformed> {
        let seed = xxh3_64(writer.as_bytes());
        let compression = wire_bytes as f64 / request.len() as f64;

        for series in wire::series(request) {
            let series = series?;
            let (labels, values) = series.split_labels();
            let identity = xxh3_64_with_seed(labels, seed);
            let index = match self.series.get(&identity) {
                Some(index) => *index,
                None => self.add_series(identity, writer, series),
            };

            let totals = &mut self.totals[index];
            totals.bytes += series.encoded_len() as f64 * compression;
            for sample in values.samples() {
                totals.samples += 1;
                if sample?.bits == STALE_NAN_BITS && self.series.remove(&identity).is_some() {
                    totals.series -= 1;
                }
            }
        }
        Ok(())
    }

    fn add_series(&mut self, identity: u64, writer: &str, series: Series<'_>) -> usize {
        let (_, job) = series.labels().flatten().find(|(name, _)| *name == "job").unwrap_or_default();
        let id = JobId { writer: writer.to_owned(), job: job.to_owned() };
        let index = *self.jobs.entry(id).or_insert(self.totals.len());

        self.totals.resize_with(self.jobs.len(), JobTotals::default);
        self.totals[index].series += 1;
        self.series.insert(identity, index);
        index
    }

    pub(super) fn into_traffic(self, seconds: f64) -> BTreeMap<JobId, Traffic> {
        let traffic = |totals: &JobTotals| Traffic {
            series: totals.series as f64,
            samples_per_second: totals.samples as f64 / seconds,
            bytes_per_second: totals.bytes / seconds,
        };
        self.jobs.into_iter().map(|(id, index)| (id, traffic(&self.totals[index]))).collect()
    }
}
