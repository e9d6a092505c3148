//! Checks that every scrape and every log line arrived exactly once, and that samples arrived in order.
//!
//! Targets number their scrapes and lines. The numbers reveal lost and repeated data regardless of timing,
//! and the timestamps reveal scrapes that never happened or happened twice in one interval.

use std::collections::BTreeMap;
use std::ops::Range;

use aggregate_verifier::{Periods, Samples, Setup, Verdict};
use loadtest::targets::Targets;
use rig::history::ViolationKind;

use crate::records::{Line, Records, SCRAPE_COUNTER, Sample};

/// The data that an installation must deliver. All times are in milliseconds.
#[derive(Default)]
pub struct Expected {
    pub series: usize,
    pub streams: usize,
    pub interval: i64,
    /// Data with an earlier timestamp is not verified.
    pub since: i64,
    /// Periods in which a documented procedure stops all scraping.
    pub downtimes: Vec<Range<i64>>,
    /// Periods in which a pod was lost without a shutdown.
    pub crashes: Vec<Range<i64>>,
    /// The period in which the aggregates must equal those that follow from the raw samples.
    pub aggregated: Option<Range<i64>>,
}

impl Expected {
    /// The input and timing of the verified aggregation rules.
    pub fn aggregation(&self) -> Setup {
        Setup { metric: SCRAPE_COUNTER, scrape_interval_ms: self.interval }
    }
}

/// Violations, one per line of the report.
#[derive(Default)]
pub struct Findings {
    /// Data that is absent so far and may still arrive.
    pub missing: Vec<String>,
    /// Duplicates, reordered samples and staleness markers, which later data cannot correct.
    pub invalid: Vec<String>,
}

/// Verifies all records. Every series and stream must extend to the time `until`.
pub fn verify(records: &Records, expected: &Expected, until: i64) -> Findings {
    let mut findings = Findings::default();
    findings.check_count("series", records.series.keys().collect(), expected.series);
    for (name, samples) in &records.series {
        findings.check_series(name, samples, expected, until);
    }
    if let Some(period) = &expected.aggregated {
        findings.check_aggregates(&records.aggregation, expected.aggregation(), period);
    }
    if expected.streams > 0 {
        findings.check_count("log streams", records.streams.keys().collect(), expected.streams);
        for (name, lines) in &records.streams {
            findings.check_stream(name, lines, expected.since, until);
        }
    }
    findings
}

/// Compares the windows of `period` that are complete so far.
pub fn compare_aggregates(samples: &Samples, setup: Setup, period: &Range<i64>) -> Verdict {
    let end = period.end.min(samples.complete_until().unwrap_or(period.start));
    aggregate_verifier::verify(samples, setup, &Periods { verified: period.start..end, ..Periods::default() })
}

impl Findings {
    fn check_count(&mut self, kind: &str, names: Vec<&String>, expected: usize) {
        let finding = format!("expected {expected} {kind}, received {}: {names:?}", names.len());
        if names.len() < expected {
            self.missing.push(finding);
        } else if names.len() > expected {
            self.invalid.push(finding);
        }
    }

    fn check_series(&mut self, name: &str, samples: &[Sample], expected: &Expected, until: i64) {
        let history = crate::history::of_series(samples, expected, until);

        for violation in rig::history::verify(&history).violations {
            let (findings, summary) = match violation.kind {
                ViolationKind::LostScrape | ViolationKind::MissedScrape => {
                    (&mut self.missing, "missing samples")
                }
                ViolationKind::Duplicate => (&mut self.invalid, "duplicate sample"),
                ViolationKind::OutOfOrder => (&mut self.invalid, "out-of-order sample"),
                ViolationKind::StalenessMarker => (&mut self.invalid, "staleness marker"),
                _ => (&mut self.invalid, "invalid sample"),
            };

            let message = violation.message.replacen(&Targets::instance(0), name, 1);
            let time = time_of_day(history.start_ms + violation.at_ms);
            findings.push(format!("{summary}: {message} ({time})"));
        }
    }

    /// Does not wait for windows that are not due at the end of the period. The next scenario verifies them.
    fn check_aggregates(&mut self, samples: &Samples, setup: Setup, period: &Range<i64>) {
        let due = period.end - setup.delay_ms() - setup.window_ms();
        if samples.complete_until().is_none_or(|complete| complete < due) {
            self.missing
                .push(format!("missing aggregates: not every series has reached {}", time_of_day(due)));
            return;
        }
        let verdict = compare_aggregates(samples, setup, period);
        if verdict.windows.exact == 0 {
            self.missing
                .push(format!("missing aggregates: no window was compared exactly ({})", verdict.windows));
        }
        for mismatch in verdict.mismatches {
            self.invalid.push(format!(
                "wrong {} at {}",
                mismatch.message,
                time_of_day(mismatch.window_end_ms)
            ));
        }
    }

    fn check_stream(&mut self, name: &str, lines: &[Line], since: i64, until: i64) {
        let skipped = lines.iter().filter(|line| line.timestamp < since).map(|line| line.number).max();
        let mut previous = skipped.unwrap_or(0);
        let mut senders: BTreeMap<u64, Vec<&str>> = BTreeMap::new();
        for line in lines.iter().filter(|line| line.number > previous) {
            senders.entry(line.number).or_default().push(&line.sender);
        }
        // Consecutive duplicates with the same senders are reported as one range.
        let mut duplicates: Vec<(u64, u64, &[&str])> = Vec::new();
        for (&number, senders) in &senders {
            if number > previous + 1 {
                self.missing.push(format!("missing lines: {name}: {} to {}", previous + 1, number - 1));
            }
            previous = number;
            match duplicates.last_mut() {
                Some((_, last, range_senders))
                    if *last + 1 == number && *range_senders == senders.as_slice() =>
                {
                    *last = number
                }
                _ if senders.len() > 1 => duplicates.push((number, number, senders.as_slice())),
                _ => {}
            }
        }
        for (first, last, senders) in duplicates {
            self.invalid
                .push(format!("duplicate lines: {name}: {first} to {last} from {}", senders.join(", ")));
        }
        if lines.iter().all(|line| line.timestamp < until) {
            self.missing.push(format!("missing lines: {name}: none after {previous}"));
        }
    }
}

/// Formats the UTC time of day, for comparison with the pods' logs.
fn time_of_day(timestamp: i64) -> String {
    let (seconds, millis) = (timestamp / 1000, timestamp % 1000);
    format!("{:02}:{:02}:{:02}.{millis:03}", seconds / 3600 % 24, seconds / 60 % 60, seconds % 60)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn expected() -> Expected {
        Expected { series: 1, interval: 1000, ..Expected::default() }
    }

    /// Verifies one series of `(second, number)`, where the number 0 is a staleness marker.
    fn check(samples: &[(i64, u64)], expected: &Expected) -> Vec<String> {
        let sample = |&(second, number): &(i64, u64)| Sample {
            timestamp: second * 1000,
            arrival: second * 1000,
            number: (number > 0).then_some(number),
            sender: "a".to_owned(),
        };
        let scrapes = samples.iter().filter(|(_, number)| *number > 0);
        let until = scrapes.map(|(second, _)| second * 1000).fold(3000, i64::max);

        let series = [("s".to_owned(), samples.iter().map(sample).collect())].into();
        let findings = verify(&Records { series, ..Records::default() }, expected, until);
        [findings.invalid, findings.missing].concat()
    }

    fn check_lines(numbers: &[u64], since: i64) -> Vec<String> {
        let line = |&number: &u64| Line { timestamp: number.cast_signed(), number, sender: "a".to_owned() };
        let streams = [("p".to_owned(), numbers.iter().map(line).collect())].into();
        let expected = Expected { streams: 1, since, ..Expected::default() };
        let findings = verify(&Records { streams, ..Records::default() }, &expected, 4);
        [findings.invalid, findings.missing].concat()
    }

    #[test]
    fn complete_data_has_no_findings() {
        assert!(check(&[(1, 1), (2, 2), (3, 3)], &expected()).is_empty());
        assert!(check_lines(&[1, 3, 2, 4], 0).is_empty());
    }

    #[test]
    fn each_sample_fault_is_reported() {
        for (samples, finding) in [
            (&[(1, 1), (3, 2)][..], "missing samples: s: not scraped between"),
            (&[(1, 1), (3, 3)], "missing samples: s: scrape 2 by a pod never arrived"),
            (&[(2, 2), (3, 3)], "missing samples: s: scrape 1 by a pod never arrived"),
            (&[(1, 1), (2, 2)], "missing samples: s: no later scrape"),
            (&[(2, 1), (2, 1), (3, 2)], "duplicate sample"),
            (&[(2, 1), (3, 1)], "duplicate sample"),
            (&[(1, 1), (3, 3), (2, 2)], "out-of-order sample: s: sent by a"),
            (&[(2, 1), (3, 2), (4, 0)], "staleness marker"),
        ] {
            let findings = check(samples, &expected());
            assert!(findings.len() == 1 && findings[0].starts_with(finding), "{samples:?}: {findings:?}");
        }
    }

    #[test]
    fn second_scrape_of_a_slot_is_a_duplicate() {
        assert!(check(&[(2, 1), (2, 2), (3, 3)], &expected())[0].starts_with("duplicate sample"));
    }

    #[test]
    fn crash_permits_only_its_last_scrapes_and_a_timely_takeover() {
        let mut expected = expected();
        expected.crashes.push(10_500..11_000);

        assert!(check(&[(8, 1), (20, 4)], &expected).is_empty());
        assert!(check(&[(5, 1), (20, 7)], &expected)[0].contains("never arrived"));
        assert!(check(&[(10, 1), (40, 2)], &expected)[0].contains("not scraped"));
    }

    #[test]
    fn each_line_fault_is_reported() {
        assert_eq!(check_lines(&[1, 4], 0), ["missing lines: p: 2 to 3"]);
        assert_eq!(check_lines(&[2, 3, 4], 0), ["missing lines: p: 1 to 1"]);
        assert_eq!(check_lines(&[1, 2], 0), ["missing lines: p: none after 2"]);
        assert_eq!(check_lines(&[1, 2, 3, 2, 3, 4], 0), ["duplicate lines: p: 2 to 3 from a, a"]);
    }

    #[test]
    fn absent_aggregates_are_reported() {
        let findings = check(&[(3, 1)], &Expected { aggregated: Some(0..9000), ..expected() });
        assert_eq!(findings, ["missing aggregates: not every series has reached 00:00:04.000"]);
    }

    #[test]
    fn complete_aggregates_without_an_exact_window_are_reported() {
        let (mut samples, mut findings) = (Samples::default(), Findings::default());
        samples.record("m", "m:2000ms_by_job_sum", None, 10_000, 1.0);
        findings.check_aggregates(&samples, Setup { metric: "m", scrape_interval_ms: 1000 }, &(0..9000));
        assert!(findings.missing[0].contains("no window was compared exactly"), "{:?}", findings.missing);
    }

    #[test]
    fn series_count_must_match() {
        for series in [0, 2] {
            let findings = check(&[(3, 1)], &Expected { series, ..expected() });
            assert_eq!(findings, [format!("expected {series} series, received 1: [\"s\"]")]);
        }
    }

    #[test]
    fn downtime_permits_missed_scrapes_but_not_lost_samples() {
        let mut expected = expected();
        expected.downtimes.push(1500..2500);
        assert!(check(&[(1, 1), (4, 2)], &expected).is_empty());
        assert_eq!(check(&[(1, 1), (4, 3)], &expected).len(), 1);
        assert_eq!(check(&[(1, 1), (4, 2), (6, 3)], &expected).len(), 1);
    }

    #[test]
    fn only_data_before_the_start_is_ignored() {
        let expected = Expected { since: 2500, ..expected() };
        assert!(check(&[(2, 2), (1, 1), (2, 3), (3, 4)], &expected).is_empty());
        assert_eq!(check(&[(2, 1), (4, 2)], &expected).len(), 1);
        assert!(check_lines(&[2, 2, 3, 4], 3).is_empty());
        assert_eq!(check_lines(&[2, 4], 3), ["missing lines: p: 3 to 3"]);
    }
}
