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
    /// Whether all series are `up` and the others that a scrape adds.
    #[serde(skip)]
    pub(crate) has_only_reports: bool,
}

#[derive(Default)]
struct JobTotals {
    series: u64,
    samples: u64,
    bytes: f64,
    /// The number and the total length of the gaps between the samples of a series.
    gaps: u64,
    gap_ms: i64,
    has_exposed_series: bool,
}

impl JobTotals {
    fn traffic(&self, seconds: f64) -> Traffic {
        // A count would depend on where the measurement cuts the scrapes of a large target.
        let samples_per_second = match self.gap_ms {
            1.. => 1000.0 * self.series as f64 * self.gaps as f64 / self.gap_ms as f64,
            _ => self.samples as f64 / seconds,
        };

        Traffic {
            series: self.series as f64,
            samples_per_second,
            bytes_per_second: samples_per_second * self.bytes / self.samples.max(1) as f64,
            has_only_reports: !self.has_exposed_series,
        }
    }
}

#[derive(Clone, Copy)]
struct LatestSample {
    /// The index in [`Tally::totals`].
    job: usize,
    timestamp: i64,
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
    /// The index in `totals` of each job.
    jobs: BTreeMap<JobId, usize>,
    series: HashMap<u64, LatestSample, BuildHasherDefault<Prehashed>>,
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
            let job = match self.series.get(&identity) {
                Some(latest) => latest.job,
                None => self.job_of(writer, series),
            };

            let totals = &mut self.totals[job];
            totals.bytes += series.encoded_len() as f64 * compression;

            for sample in values.samples() {
                let sample = sample?;
                let timestamp = sample.ts_ms;
                totals.samples += 1;

                if sample.bits == STALE_NAN_BITS {
                    totals.series -= u64::from(self.series.remove(&identity).is_some());
                } else if let Some(previous) = self.series.insert(identity, LatestSample { job, timestamp }) {
                    totals.gaps += 1;
                    totals.gap_ms += timestamp - previous.timestamp;
                } else {
                    totals.series += 1;
                }
            }
        }
        Ok(())
    }

    /// Registers the job of a new series, and returns its index.
    fn job_of(&mut self, writer: &str, series: Series<'_>) -> usize {
        let label =
            |wanted| series.labels().flatten().find(|(name, _)| *name == wanted).unwrap_or_default().1;
        let id = JobId { writer: writer.to_owned(), job: label("job").to_owned() };

        let index = *self.jobs.entry(id).or_insert(self.totals.len());
        self.totals.resize_with(self.jobs.len(), JobTotals::default);

        let metric = label("__name__");
        self.totals[index].has_exposed_series |= metric != "up" && !metric.starts_with("scrape_");
        index
    }

    pub(super) fn into_traffic(self, seconds: f64) -> BTreeMap<JobId, Traffic> {
        self.jobs.into_iter().map(|(id, index)| (id, self.totals[index].traffic(seconds))).collect()
    }
}
