//! The storage behind the chaos receiver: Mimir's HA tracker in front of a Prometheus head block. It records
//! the outcome of every sample for the verifier.
//!
//! The behavior follows `pkg/distributor/ha_tracker.go` and the per-request deduplication of grafana/mimir,
//! and `storage/remote/write_handler.go` and `tsdb/head_append.go` of prometheus/prometheus.

#[cfg(test)]
mod tests;

use std::collections::HashMap;
use std::sync::Arc;

use loadtest::receiver::wire::{self, RequestCounts, Sample, Series};
use loadtest::receiver::{Accepted, Origin, SampleOrder, SeriesLabels, WriteHandler, WriteRejection};
use loadtest::targets::PROBE_SEQ;
use parking_lot::Mutex;

use crate::history::{BadRequest, GENERATION_LABEL, Metric, Outcome, WrittenSample, generation};

/// Mimir's default `-distributor.ha-tracker.failover-timeout`.
const FAILOVER_TIMEOUT_MS: i64 = 30_000;
/// A simulated hour writes about 200,000 samples. Requests beyond this bound are rejected and fail the run.
const MAX_WRITES: usize = 2_000_000;
/// Further invalid requests are not recorded.
const MAX_BAD_REQUESTS: usize = 1_000;

/// A remote-write handler that stores and rejects samples as Prometheus does.
#[derive(Debug, Default)]
pub struct Backend {
    state: Mutex<State>,
    /// Whether only `probe_seq` and the report series are stored, which begin and end a scrape.
    skips_padding: bool,
}

/// A scrape whose `up` sample was stored. Times are Unix milliseconds.
#[derive(Clone, Copy, Debug)]
pub struct StoredScrape {
    /// The timestamp of the sample.
    pub timestamp_ms: i64,
    /// When it was stored.
    pub arrival_ms: i64,
}

#[derive(Debug, Default)]
struct State {
    /// For each value of the `cluster` label: the elected replica and the arrival of its last request.
    elected: HashMap<String, (usize, i64)>,
    /// The timestamp and value of the newest stored sample of each series.
    head: HashMap<u64, Sample>,
    /// The newest timestamp that each replica has delivered for each series, stored or deduplicated.
    progress: HashMap<(u64, usize), i64>,
    writes: Vec<WrittenSample>,
    bad_requests: Vec<BadRequest>,
}

impl Backend {
    /// Creates a backend for targets that are too large to record every sample.
    pub(super) fn without_padding() -> Self {
        Self { skips_padding: true, ..Self::default() }
    }

    /// Returns the successful scrapes of a target that a query would find, oldest first.
    pub fn stored_scrapes(&self, target: usize) -> Vec<StoredScrape> {
        let state = self.state.lock();
        let stored =
            state.writes.iter().filter(|write| write.target == target && write.outcome == Outcome::Stored);
        let up = stored.filter(|write| write.metric == Metric::Up && write.bits == 1.0_f64.to_bits());
        up.map(|write| StoredScrape { timestamp_ms: write.timestamp_ms, arrival_ms: write.arrival_ms })
            .collect()
    }

    /// How many permanent series, counted per replica, have a sample at or after `timestamp_ms`.
    pub(super) fn series_since(&self, timestamp_ms: i64) -> usize {
        self.state.lock().progress.values().filter(|newest| **newest >= timestamp_ms).count()
    }

    /// Everything that has been recorded.
    pub(super) fn recorded(&self) -> (Vec<WrittenSample>, Vec<BadRequest>) {
        let state = self.state.lock();
        (state.writes.clone(), state.bad_requests.clone())
    }
}

impl WriteHandler for Backend {
    fn accept(&self, request: &[u8], arrival_ms: i64) -> Result<RequestCounts, WriteRejection> {
        self.accept_from(Origin::default(), request, arrival_ms).map(|accepted| accepted.counts)
    }

    fn accept_from(
        &self,
        origin: Origin<'_>,
        request: &[u8],
        arrival_ms: i64,
    ) -> Result<Accepted, WriteRejection> {
        let sender = Arc::from(origin.node);
        let mut state = self.state.lock();
        let (mut writes, ha_labels) = self
            .decode(request, &sender, arrival_ms)
            .and_then(|decoded| match state.writes.len() + decoded.0.len() {
                ..=MAX_WRITES => Ok(decoded),
                _ => Err(WriteRejection::Samples(format!(
                    "the run has written more than {MAX_WRITES} samples"
                ))),
            })
            .inspect_err(|error| state.bad_request(&sender, arrival_ms, error.to_string()))?;
        if writes.iter().any(|write| write.replica != writes[0].replica) {
            let reason = "it mixes replicas, but the HA tracker keeps or drops a request as a whole";
            state.bad_request(&sender, arrival_ms, reason.to_owned());
        }
        let deduplicated = ha_labels.is_some_and(|(name, replica)| !state.elect(name, replica, arrival_ms));
        let appended = if deduplicated {
            writes.iter_mut().for_each(|write| write.outcome = Outcome::Deduplicated);
            Ok(())
        } else {
            state.append(&mut writes)
        };
        let is_progress = |write: &&WrittenSample| {
            write.outcome != Outcome::RolledBack && !write.is_marker() && write.metric != Metric::Changing
        };
        for write in writes.iter().filter(is_progress) {
            let newest = state.progress.entry((write.series, write.replica)).or_default();
            *newest = write.timestamp_ms.max(*newest);
        }
        state.writes.append(&mut writes);
        appended.map_err(|reason| WriteRejection::Samples(reason.to_owned()))?;
        Ok(Accepted { counts: wire::count(request)?, deduplicated })
    }
}

impl State {
    fn bad_request(&mut self, sender: &Arc<str>, arrival_ms: i64, reason: String) {
        if self.bad_requests.len() < MAX_BAD_REQUESTS {
            self.bad_requests.push(BadRequest { arrival_ms, sender: Arc::clone(sender), reason });
        }
    }

    /// Returns whether `replica` is elected. The first replica wins until it is silent for the timeout.
    fn elect(&mut self, cluster: &str, replica: usize, now_ms: i64) -> bool {
        let elected = self.elected.entry(cluster.to_owned()).or_insert((replica, now_ms));
        let (elected_replica, last_request_ms) = *elected;
        let wins = elected_replica == replica || now_ms - last_request_ms >= FAILOVER_TIMEOUT_MS;
        if wins {
            *elected = (replica, now_ms);
        }
        wins
    }

    /// Prometheus checks each sample against the committed data, and rolls the request back if one fails. It
    /// detects disorder within the request only during the commit, and drops those samples without an error.
    fn append(&mut self, writes: &mut [WrittenSample]) -> Result<(), &'static str> {
        let checked = writes.iter().try_for_each(|write| self.check(write));
        for write in writes {
            write.outcome = match (self.check(write), checked) {
                (Err(_), _) => Outcome::Rejected,
                (Ok(()), Err(_)) => Outcome::RolledBack,
                (Ok(()), Ok(())) => {
                    self.head.insert(write.series, write.sample());
                    Outcome::Stored
                }
            };
        }
        checked
    }

    fn check(&self, write: &WrittenSample) -> Result<(), &'static str> {
        SampleOrder::of(write.sample(), self.head.get(&write.series).copied()).check()
    }
}

/// The cluster and replica of a request's first series, if it has both labels.
type HaLabels<'a> = Option<(&'a str, usize)>;

impl Backend {
    fn decode<'a>(
        &self,
        request: &'a [u8],
        sender: &Arc<str>,
        arrival_ms: i64,
    ) -> Result<(Vec<WrittenSample>, HaLabels<'a>), WriteRejection> {
        let (mut writes, mut first) = (Vec::new(), None);
        for series in wire::series(request) {
            let series = series?;
            if self.skips_padding && is_padding(&series) {
                continue;
            }

            let labels = SeriesLabels::read(&series)?;
            let instance = labels
                .instance
                .ok_or_else(|| WriteRejection::Samples("a series has no instance label".to_owned()))?;
            let target = number("instance", instance, "target-")?;
            let replica = labels.replica.map(|replica| number("__replica__", replica, "r")).transpose()?;
            first.get_or_insert(labels.cluster.zip(replica));

            for sample in series.samples() {
                let sample = sample?;
                let write = WrittenSample {
                    target,
                    replica: replica.unwrap_or(0),
                    series: labels.identity,
                    metric: labels.metric(),
                    timestamp_ms: sample.ts_ms,
                    bits: sample.bits,
                    arrival_ms,
                    sender: Arc::clone(sender),
                    outcome: Outcome::Stored,
                };

                check_generation(&series, &write)?;
                writes.push(write);
            }
        }
        Ok((writes, first.flatten()))
    }
}

/// Rejects a changing series that has the labels of one scrape and the value of another.
fn check_generation(series: &Series<'_>, write: &WrittenSample) -> Result<(), WriteRejection> {
    if write.metric != Metric::Changing || write.is_marker() {
        return Ok(());
    }

    let seq = f64::from_bits(write.bits) as u64;
    let (_, label) =
        series.labels().flatten().find(|(name, _)| *name == GENERATION_LABEL).unwrap_or_default();
    if label.parse() != Ok(generation(write.target, seq)) {
        return Err(WriteRejection::Samples(format!(
            "scrape {seq} did not have {GENERATION_LABEL}={label:?}"
        )));
    }
    Ok(())
}

fn is_padding(series: &Series<'_>) -> bool {
    let name = series.labels().flatten().find(|(label, _)| *label == "__name__");
    name.is_some_and(|(_, name)| ![PROBE_SEQ, "up"].contains(&name) && !name.starts_with("scrape_"))
}

/// Parses the number that follows a prefix in the value of a label.
fn number(name: &str, value: &str, prefix: &str) -> Result<usize, WriteRejection> {
    let number = value.strip_prefix(prefix).and_then(|digits| digits.parse().ok());
    number
        .ok_or_else(|| WriteRejection::Samples(format!("a series has the unexpected label {name}={value:?}")))
}
