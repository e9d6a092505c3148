//! Converts the records of one series to the history that the shared verifier reads.

use std::collections::BTreeMap;
use std::ops::Range;

use loadtest::loss_model::{CONSENT_MS, SILENT_DETECTION_MS};
use loadtest::targets::Scrape;
use model::stale::STALE_NAN_BITS;
use rig::history::{History, Kill, Metric, Outcome, Settings, TimeRange, WrittenSample};

use crate::records::Sample;
use crate::verify::Expected;

/// The targets do not log their clients, so any scrape may be that of a lost pod.
const SCRAPER: &str = "a pod";

/// Returns the history of a series, as target 0. It must extend to the time `until`.
pub fn of_series(samples: &[Sample], expected: &Expected, until: i64) -> History {
    // The last scrape before the verified period shows whether the first one within it is on time.
    let earlier =
        samples.iter().filter(|sample| sample.timestamp < expected.since && sample.number.is_some());
    let baseline = earlier.max_by_key(|sample| (sample.timestamp, sample.number));
    let verified = samples.iter().filter(|sample| sample.timestamp >= expected.since);
    let samples: Vec<&Sample> = baseline.into_iter().chain(verified).collect();

    let first_number = baseline.and_then(|sample| sample.number).unwrap_or(1);
    History {
        // The longest documented takeover from a machine that has vanished.
        settings: Settings { detection_ms: SILENT_DETECTION_MS + CONSENT_MS, ..Settings::default() },
        interval_ms: expected.interval,
        replicas: 1,
        start_ms: samples.first().map_or(expected.since, |sample| sample.timestamp),
        end_ms: until,
        kills: expected.crashes.iter().map(|crash| kill(crash, expected.interval)).collect(),
        downtimes: expected.downtimes.iter().map(|period| TimeRange::new(period.start, period.end)).collect(),
        scrapes: vec![served_scrapes(&samples, first_number, expected.interval)],
        writes: samples.into_iter().map(written).collect(),
        ..History::default()
    }
}

/// The suite does not measure CPU waits, so a crash begins one interval early to cover a delayed request.
fn kill(crash: &Range<i64>, interval: i64) -> Kill {
    let span = TimeRange::new(crash.start - interval, crash.end);
    Kill { node: SCRAPER.to_owned(), span, targets: vec![0], ..Kill::default() }
}

/// Reconstructs the target's log. A number that did not arrive was served one interval after the one before.
fn served_scrapes(samples: &[&Sample], first_number: u64, interval: i64) -> Vec<Scrape> {
    let numbered = samples.iter().filter_map(|sample| Some((sample.number?, sample.timestamp)));
    let times: BTreeMap<u64, i64> = numbered.collect();
    let Some(((&lowest, &lowest_ms), (&highest, _))) = times.first_key_value().zip(times.last_key_value())
    else {
        return Vec::new();
    };

    let first_number = first_number.min(lowest);
    let mut at_ms = lowest_ms - (lowest - first_number + 1).cast_signed() * interval;
    let scrape = |seq| {
        at_ms = times.get(&seq).copied().unwrap_or(at_ms + interval);
        Scrape { seq, at_ms, client: SCRAPER.to_owned() }
    };
    (first_number..=highest).map(scrape).collect()
}

fn written(sample: &Sample) -> WrittenSample {
    WrittenSample {
        target: 0,
        replica: 0,
        series: 0,
        metric: Metric::Sequence,
        timestamp_ms: sample.timestamp,
        bits: sample.number.map_or(STALE_NAN_BITS, |number| (number as f64).to_bits()),
        arrival_ms: sample.arrival,
        sender: sample.sender.as_str().into(),
        outcome: Outcome::Stored,
    }
}
