//! Finds every deviation from "each slot of each replica is scraped once and delivered once, in order", and
//! classifies it as allowed or as a violation.

mod changes;
mod lifetime;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet, HashMap};

use loadtest::targets::{Scrape, Targets};
use loadtest::verifier::{SlotFault, SlotGrid};
use serde::Serialize;

use super::allowance::{self, Allowance, MissedSlot};
use super::{History, Metric, Outcome, TimeRange, WrittenSample};
use crate::aggregation::{AggregateCheck, WindowCounts};

/// The guarantee that a violation breaks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum ViolationKind {
    /// A node crashed, or did not start, reload or stop properly.
    Process,
    /// A request was invalid as a whole.
    BadRequest,
    /// A sample arrived after a newer one of its series.
    OutOfOrder,
    /// A slot was scraped twice, or a scrape arrived twice.
    Duplicate,
    /// A series that continues has a marker, or one that has ended has none.
    StalenessMarker,
    /// `up` is 0, although no target fails.
    FailedScrape,
    /// A target served a scrape that did not arrive completely.
    LostScrape,
    /// A slot was not scraped.
    MissedScrape,
    /// The newest stored sample of a target was too old.
    LateSample,
    /// An aggregate differs from the value that follows from the raw samples, or no window was exact.
    Aggregate,
}

/// A deviation that no event explains.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct Violation {
    /// The broken guarantee.
    pub kind: ViolationKind,
    /// Relative to the start of the schedule.
    pub at_ms: i64,
    /// The target and the details.
    pub message: String,
}

/// The result of verification. `delivered` and `allowed` count scrapes, not samples.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Verification {
    /// Scrapes that the receiver got completely.
    pub delivered: usize,
    /// The deviations that an event explains.
    pub allowed: BTreeMap<Allowance, usize>,
    /// The verified windows, if the nodes aggregated.
    pub aggregates: Option<WindowCounts>,
    /// The other deviations.
    pub violations: Vec<Violation>,
}

/// A target and a replica.
type Stream = (usize, usize);

/// The samples of one stream with one timestamp.
struct Delivery<'a> {
    first: &'a WrittenSample,
    /// Like `marked_series`, this omits the changing series.
    samples: usize,
    marked_series: Vec<u64>,
    changing_sample: Option<&'a WrittenSample>,
    changing_markers: Vec<&'a WrittenSample>,
    failed: bool,
    /// Whether the receiver has rejected one of the samples.
    is_rejected: bool,
    scrape: Option<&'a Scrape>,
}

type Deliveries<'a> = BTreeMap<i64, Delivery<'a>>;

struct Deviation {
    kind: ViolationKind,
    stream: (usize, Option<usize>),
    at_ms: i64,
    detail: String,
    allowance: Option<Allowance>,
}

/// Verifies that each slot was scraped once and delivered once, in order.
pub fn verify(history: &History) -> Verification {
    let mut deviations = Vec::new();
    let mut streams = deliveries(history, &mut deviations);
    let mut verification = Verification::default();
    for target in 0..history.scrapes.len() {
        let replicas: Vec<Deliveries<'_>> = (0..history.replicas)
            .map(|replica| streams.remove(&(target, replica)).unwrap_or_default())
            .collect();
        let lost = check_losses(history, target, &replicas, &mut deviations);
        for (replica, deliveries) in replicas.iter().enumerate() {
            verification.delivered +=
                deliveries.values().filter(|delivery| delivery.is_complete(history)).count();
            check_values(history, deliveries, &mut deviations);
            deviations.extend(check_slots(history, deliveries, &lost));
            deviations.extend(lifetime::check(history, (target, replica), deliveries));
            deviations.extend(changes::check(history, deliveries, &lost));
        }
    }
    for delivery in streams.values().filter_map(|deliveries| deliveries.values().next()) {
        let detail = "this target or replica is not configured".to_owned();
        deviations.push(Deviation::from_write(delivery.first, ViolationKind::BadRequest, detail, None));
    }
    // The samples of one scrape deviate together and are reported once.
    let mut reported = BTreeSet::new();
    for Deviation { kind, stream, at_ms, detail, allowance } in deviations {
        if !reported.insert((kind, stream, at_ms, allowance)) {
            continue;
        }
        if let Some(allowance) = allowance {
            *verification.allowed.entry(allowance).or_default() += 1;
            continue;
        }
        let replica =
            stream.1.filter(|_| history.replicas > 1).map_or_else(String::new, |r| format!(" r{r}"));
        let message = format!("{}{replica}: {detail}", Targets::instance(stream.0));
        verification.violations.push(Violation {
            kind,
            at_ms: at_ms.saturating_sub(history.start_ms),
            message,
        });
    }
    verification.violations.extend(history.bad_requests.iter().map(|request| Violation {
        kind: ViolationKind::BadRequest,
        at_ms: request.arrival_ms - history.start_ms,
        message: format!("request from {}: {}", request.sender, request.reason),
    }));
    verification.violations.sort();
    verification
}

impl Verification {
    /// Adds the results of verifying the aggregates.
    pub(crate) fn add_aggregates(&mut self, history: &History, check: &AggregateCheck) {
        let verdict = check.verify(&allowance::aggregation_periods(history, check.setup()));
        self.aggregates = Some(verdict.windows);
        if verdict.windows.exact == 0 && !allowance::may_end_without_majority(history) {
            self.violations.push(Violation {
                kind: ViolationKind::Aggregate,
                at_ms: history.end_ms - history.start_ms,
                message: "no window was verified exactly; if trace.txt shows long CPU waits, lower --jobs"
                    .to_owned(),
            });
        }
        self.violations.extend(verdict.mismatches.into_iter().map(|mismatch| Violation {
            kind: ViolationKind::Aggregate,
            at_ms: mismatch.window_end_ms - history.start_ms,
            message: mismatch.message,
        }));
    }
}

impl Deviation {
    fn from_write(
        write: &WrittenSample,
        kind: ViolationKind,
        detail: String,
        allowance: Option<Allowance>,
    ) -> Self {
        Self {
            kind,
            stream: (write.target, Some(write.replica)),
            at_ms: write.timestamp_ms,
            detail,
            allowance,
        }
    }
}

impl<'a> Delivery<'a> {
    fn new(first: &'a WrittenSample) -> Self {
        Self {
            first,
            samples: 0,
            marked_series: Vec::new(),
            changing_sample: None,
            changing_markers: Vec::new(),
            failed: false,
            is_rejected: false,
            scrape: None,
        }
    }

    fn is_complete(&self, history: &History) -> bool {
        let Some(scrape) = self.scrape else { return false };
        let changing_seq = self.changing_sample.map(|sample| f64::from_bits(sample.bits) as u64);

        self.samples >= history.settings.samples_per_scrape
            && changing_seq == history.settings.has_changing_series.then_some(scrape.seq)
    }

    fn scraper(&self) -> Option<&'a str> {
        self.scrape.map(|scrape| scrape.client.as_str())
    }
}

/// Groups the samples by scrape and checks the order of each series. The order is checked per replica,
/// because the receiver can fail over to a replica whose samples it has dropped so far.
fn deliveries<'a>(history: &'a History, deviations: &mut Vec<Deviation>) -> BTreeMap<Stream, Deliveries<'a>> {
    let mut series: HashMap<(u64, usize), BTreeMap<i64, &WrittenSample>> = HashMap::new();
    let mut streams: BTreeMap<Stream, Deliveries<'a>> = BTreeMap::new();
    for write in history.writes.iter().filter(|write| write.outcome != Outcome::RolledBack) {
        let samples_by_timestamp = series.entry((write.series, write.replica)).or_default();
        let describe_arrival =
            |write: &WrittenSample| format!("{} at {}", write.sender, history.format_time(write.arrival_ms));
        match samples_by_timestamp.range(write.timestamp_ms..).next().map(|(_, earlier)| *earlier) {
            Some(earlier) if earlier.timestamp_ms == write.timestamp_ms => {
                let (description, allowance) = if earlier.bits != write.bits {
                    let at_marker = allowance::scrape_at_marker(history, write.target, write.timestamp_ms)
                        .filter(|_| earlier.is_marker() || write.is_marker());

                    ("different values", allowance::second_owner(history, write.timestamp_ms).or(at_marker))
                } else if earlier.outcome == Outcome::Rejected {
                    // The sender splits a rejected request and retries its parts.
                    continue;
                } else {
                    // A marker is dated one slot after the scrape that made its sender an owner.
                    let owned_ms = write.timestamp_ms - i64::from(write.is_marker()) * history.interval_ms;
                    // A scrape that coincides with the markers of its target also ends the changing series.
                    let at_marker = allowance::scrape_at_marker(history, write.target, write.timestamp_ms)
                        .filter(|_| write.metric == Metric::Changing && write.is_marker());
                    (
                        "the same sample",
                        allowance::resent(history, TimeRange::new(earlier.arrival_ms, write.arrival_ms))
                            .or_else(|| allowance::second_owner(history, owned_ms))
                            .or(at_marker),
                    )
                };
                let detail = format!(
                    "{description} from {} and {}",
                    describe_arrival(earlier),
                    describe_arrival(write)
                );
                deviations.push(Deviation::from_write(write, ViolationKind::Duplicate, detail, allowance));
                continue;
            }
            Some(newer) => {
                let detail = format!(
                    "sent by {}, after the sample of {} from {}",
                    describe_arrival(write),
                    history.format_time(newer.timestamp_ms),
                    describe_arrival(newer)
                );
                let allowance = allowance::out_of_order(history, write.timestamp_ms, write.arrival_ms);
                deviations.push(Deviation::from_write(write, ViolationKind::OutOfOrder, detail, allowance));
            }
            None => {}
        }
        samples_by_timestamp.insert(write.timestamp_ms, write);
        let stream = streams.entry((write.target, write.replica)).or_default();
        let delivery = stream.entry(write.timestamp_ms).or_insert_with(|| Delivery::new(write));
        delivery.is_rejected |= write.outcome == Outcome::Rejected;

        if write.metric == Metric::Changing {
            if write.is_marker() {
                delivery.changing_markers.push(write);
            } else {
                delivery.changing_sample.get_or_insert(write);
            }
            continue;
        }
        if write.is_marker() {
            delivery.marked_series.push(write.series);
            continue;
        }
        delivery.samples += 1;
        let value = f64::from_bits(write.bits);
        match write.metric {
            Metric::Up => delivery.failed = value == 0.0,
            Metric::Sequence => {
                let served = history.scrapes.get(write.target).map_or(&[][..], Vec::as_slice);
                let position = served.binary_search_by_key(&(value as u64), |scrape| scrape.seq);
                delivery.scrape = position.ok().map(|position| &served[position]);
            }
            Metric::Changing | Metric::Other => {}
        }
    }
    streams
}

/// No target fails, so every `up == 0` is false, and so is every staleness marker of a listed target.
fn check_values(history: &History, deliveries: &Deliveries<'_>, deviations: &mut Vec<Deviation>) {
    for (&timestamp_ms, Delivery { first, failed, marked_series, .. }) in deliveries {
        // A marker may be dated back to the slot after the last scrape.
        let latest_written_ms = first.arrival_ms.min(timestamp_ms + history.interval_ms);

        if *failed {
            let allowance = allowance::failed_scrape(history, first.target, timestamp_ms, &first.sender);
            let detail = format!("up is 0, sent by {}", first.sender);
            deviations.push(Deviation::from_write(first, ViolationKind::FailedScrape, detail, allowance));
        } else if !marked_series.is_empty() && !history.is_removed(first.target, latest_written_ms) {
            let detail = format!("{} series marked stale, sent by {}", marked_series.len(), first.sender);
            let allowance = allowance::freeze(history, timestamp_ms);
            deviations.push(Deviation::from_write(first, ViolationKind::StalenessMarker, detail, allowance));
        }
    }
}

/// Compares the target's log with the deliveries, and returns the scrapes that did not arrive completely.
fn check_losses<'a>(
    history: &'a History,
    target: usize,
    replicas: &[Deliveries<'_>],
    deviations: &mut Vec<Deviation>,
) -> Vec<&'a Scrape> {
    let deliveries = || replicas.iter().flat_map(BTreeMap::values);
    let mut by_sequence = HashMap::new();
    for delivery in deliveries() {
        if let Some(scrape) = delivery.scrape
            && by_sequence
                .insert(scrape.seq, delivery)
                .is_some_and(|other| other.first.replica == delivery.first.replica)
        {
            let detail = format!("scrape {} has two timestamps", scrape.seq);
            deviations.push(Deviation::from_write(delivery.first, ViolationKind::Duplicate, detail, None));
        }
    }

    let mut lost = Vec::new();
    for scrape in &history.scrapes[target] {
        let delivery = by_sequence.get(&scrape.seq);
        // The target also logs a scrape that timed out at the node. That one is reported as failed.
        let timed_out = |delivery: &Delivery<'_>| {
            let started_ms = delivery.first.timestamp_ms;
            delivery.failed
                && TimeRange::new(started_ms, started_ms + 2 * history.interval_ms).contains(scrape.at_ms)
        };
        if delivery.is_some_and(|delivery| delivery.is_complete(history)) || deliveries().any(timed_out) {
            continue;
        }
        lost.push(scrape);

        // The removal of a target cancels its running scrape.
        let finished_ms = scrape.at_ms + history.latency_near(scrape.at_ms);
        if scrape.at_ms >= history.end_ms || (delivery.is_none() && history.is_removed(target, finished_ms)) {
            continue;
        }
        // A target cannot see which replica a scrape belongs to, and the replicas are ordered independently.
        let overtakes = |delivery: &&Delivery<'_>| {
            let later = delivery.scrape.is_some_and(|s| s.seq > scrape.seq && s.client == scrape.client);
            history.replicas == 1 && later && delivery.is_complete(history)
        };
        let overtaken_ms = deliveries().filter(overtakes).map(|delivery| delivery.first.arrival_ms).min();
        let arrived = if delivery.is_some() { "arrived incomplete" } else { "never arrived" };
        deviations.push(Deviation {
            kind: ViolationKind::LostScrape,
            stream: (target, None),
            at_ms: scrape.at_ms,
            detail: format!("scrape {} by {} {arrived}", scrape.seq, scrape.client),
            allowance: allowance::lost_scrape(history, scrape, overtaken_ms)
                .or_else(|| allowance::superseded_scrape(history, target, scrape))
                .or_else(|| allowance::abandoned_scrape(history, target, scrape)),
        });
    }
    lost
}

/// Checks that each slot has exactly one scrape.
///
/// A late scrape has a late timestamp, so the slot boundaries are not known. The check tries every boundary
/// that groups the timestamps differently and keeps the best result, which is never worse than the true one.
fn check_slots(history: &History, deliveries: &Deliveries<'_>, lost: &[&Scrape]) -> Vec<Deviation> {
    let scrapes: Vec<&Delivery<'_>> = deliveries.values().filter(|delivery| delivery.samples > 0).collect();
    let phases: BTreeSet<i64> =
        scrapes.iter().map(|delivery| delivery.first.timestamp_ms.rem_euclid(history.interval_ms)).collect();
    phases
        .into_iter()
        .map(|phase| slot_deviations(history, &scrapes, lost, phase))
        .min_by_key(|candidate| {
            (candidate.iter().filter(|deviation| deviation.allowance.is_none()).count(), candidate.len())
        })
        .unwrap_or_default()
}

fn slot_deviations(
    history: &History,
    scrapes: &[&Delivery<'_>],
    lost: &[&Scrape],
    phase: i64,
) -> Vec<Deviation> {
    let interval = history.interval_ms;
    let grid = SlotGrid { interval_ms: interval, phase_ms: phase + interval / 2 };
    let timestamps = scrapes.iter().map(|delivery| delivery.first.timestamp_ms);
    // The bounds keep a wildly wrong timestamp from producing millions of slots.
    let first_ms = timestamps.clone().next().unwrap_or_default().max(history.start_ms - 60_000);
    let expected = grid.slot(first_ms) + 1..grid.slot(history.end_ms) + 1;

    let mut deviations = Vec::new();
    for fault in grid.faults(timestamps, expected) {
        let (SlotFault::Missed { slot, next } | SlotFault::Repeated { slot, next }) = fault;
        // `lifetime` checks the slots before the first scrape and after the last one.
        let Some([previous, next]) = scrapes.get(next.saturating_sub(1)..=next) else { continue };

        let (from_ms, to_ms) = (previous.first.timestamp_ms, next.first.timestamp_ms);
        let (before, after) = (previous.scraper(), next.scraper());
        let neighbors = || {
            let [before, after] = [before, after].map(|node| node.unwrap_or("an unknown node"));
            format!(
                "{before} at {} and {after} at {}",
                history.format_time(from_ms),
                history.format_time(to_ms)
            )
        };
        if matches!(fault, SlotFault::Repeated { .. }) {
            let detail = format!("scraped twice in one interval, by {}", neighbors());
            deviations.push(Deviation::from_write(
                next.first,
                ViolationKind::Duplicate,
                detail,
                allowance::second_owner(history, to_ms),
            ));
            continue;
        }
        if history.downtimes.iter().any(|downtime| downtime.overlaps(TimeRange::new(from_ms, to_ms))) {
            continue;
        }

        let (target, replica) = (next.first.target, next.first.replica);
        let at_ms = slot * interval + phase;
        let served = TimeRange::new(at_ms - interval / 2, at_ms + interval - 1);
        if history.is_removed(target, at_ms) || lost.iter().any(|scrape| served.contains(scrape.at_ms)) {
            continue;
        }
        let last_lost = lost.iter().rfind(|scrape| (from_ms..at_ms).contains(&scrape.at_ms));
        let before = last_lost.map(|scrape| scrape.client.as_str()).or(before);
        deviations.push(Deviation {
            kind: ViolationKind::MissedScrape,
            stream: (target, Some(replica)),
            at_ms,
            detail: format!("not scraped between {}", neighbors()),
            allowance: allowance::missed_slot(history, &MissedSlot { target, at_ms, before, after }),
        });
    }
    deviations
}
