//! Tests the verifier with scripted sample streams, one kind of defect at a time.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use loadtest::receiver::{Origin, WriteHandler as _, WriteRejection};
use loadtest::verifier::{Pipeline, Report, Verifier, VerifierOptions, Window};
use prost::Message as _;
use proto::prometheus::{Label, Sample, TimeSeries, WriteRequest};

const INTERVAL_MS: i64 = 10_000;
/// An arbitrary time that is not aligned to the interval. Slot n of a script is n intervals later.
const START_MS: i64 = 1_760_000_003_210;

/// Simulates a cluster that sends `up`, `probe_seq` and one more series per target.
struct Script {
    verifier: Arc<Verifier>,
    served: HashMap<String, u64>,
}

fn script_with(options: VerifierOptions) -> Script {
    Script { verifier: Verifier::new(options), served: HashMap::new() }
}

fn script() -> Script {
    script_with(options())
}

fn options() -> VerifierOptions {
    VerifierOptions::new(Duration::from_millis(INTERVAL_MS as u64))
}

fn series(metric: &str, target: &str, ts: i64, value: f64) -> TimeSeries {
    let label = |name: &str, value: &str| Label { name: name.into(), value: value.into() };
    TimeSeries {
        labels: vec![label("__name__", metric), label("instance", target), label("job", "probe")],
        samples: vec![Sample { value, timestamp: ts }],
        ..TimeSeries::default()
    }
}

impl Script {
    fn send(&self, series: Vec<TimeSeries>) -> Result<(), WriteRejection> {
        let arrival = series.iter().flat_map(|s| &s.samples).map(|s| s.timestamp).max().unwrap_or(0) + 250;
        self.verifier
            .accept(&WriteRequest { timeseries: series, metadata: vec![] }.encode_to_vec(), arrival)
            .map(|_| ())
    }

    /// Serves a scrape without delivering its samples.
    fn serve(&mut self, target: &str) -> f64 {
        let seq = self.served.entry(target.to_owned()).or_default();
        *seq += 1;
        *seq as f64
    }

    /// Delivers a complete scrape with this timestamp.
    fn scrape_at(&mut self, target: &str, ts: i64) {
        let seq = self.serve(target);
        let all_series = vec![
            series("up", target, ts, 1.0),
            series("probe_seq", target, ts, seq),
            series("other", target, ts, 5.0),
        ];
        self.send(all_series).expect("the request is accepted");
    }

    /// Scrapes in the middle of slots.
    fn scrape(&mut self, target: &str, slots: impl IntoIterator<Item = i64>) {
        for slot in slots {
            self.scrape_at(target, START_MS + slot * INTERVAL_MS);
        }
    }

    fn report(&self, slots: std::ops::Range<i64>) -> Report {
        let window = Window {
            from_ms: START_MS + slots.start * INTERVAL_MS - INTERVAL_MS / 2,
            to_ms: START_MS + slots.end * INTERVAL_MS - INTERVAL_MS / 2,
        };
        self.verifier.report(window, |target| self.served.get(target).copied())
    }
}

#[test]
fn one_sample_per_slot_has_no_violations() {
    let mut script = script();
    script.scrape("a", 0..10);
    for slot in 0..10 {
        script.scrape_at("b", START_MS + slot * INTERVAL_MS + 7777);
    }
    let report = script.report(0..10);
    assert_eq!((report.targets, report.gaps, report.duplicates, report.partial), (2, 0, 0, 0));
    assert_eq!(
        (report.expected, report.filled, report.completeness),
        (19, 19, 1.0),
        "b's last slot lies beyond the window"
    );
    assert_eq!((report.totals.series, report.totals.samples, report.totals.gaps), (6, 60, 0));
    assert_eq!((report.deviation_ms, report.lag_ms, report.missing_stale), (0, 250, 0));
    assert!(report.worst.is_empty());
}

#[test]
fn jitter_within_half_an_interval_is_only_reported() {
    let mut script = script();
    for (slot, jitter) in [0, 30, -40, 4000, 0, -3000, 0, 0].into_iter().enumerate() {
        script.scrape_at("a", START_MS + slot as i64 * INTERVAL_MS + jitter);
    }
    let report = script.report(0..8);
    assert_eq!((report.gaps, report.duplicates, report.expected), (0, 0, 8));
    assert_eq!(report.deviation_ms, 4000);
}

#[test]
fn unscraped_slot_is_a_never_scraped_gap() {
    let mut script = script();
    script.scrape("a", (0..10).filter(|s| ![4, 5].contains(s)));
    let report = script.report(0..10);
    assert_eq!((report.gaps, report.never_scraped, report.lost, report.longest_gap), (2, 2, 0, 2));
    assert_eq!(report.worst[0].missing_at_ms, [START_MS + 4 * INTERVAL_MS, START_MS + 5 * INTERVAL_MS]);
    assert_eq!(report.completeness, 0.8);
    assert_eq!(report.totals.gaps, 6, "two missed slots in each of three series");
}

#[test]
fn skipped_probe_seq_is_a_lost_scrape() {
    let mut script = script();
    script.scrape("a", 0..4);
    script.serve("a");
    script.scrape("a", 6..8);
    let report = script.report(0..8);
    assert_eq!((report.gaps, report.lost, report.never_scraped), (2, 1, 1));
}

#[test]
fn scrape_that_timed_out_is_not_lost() {
    let mut script = script();
    script.scrape("a", 0..4);
    script.serve("a");
    script.send(vec![series("up", "a", START_MS + 4 * INTERVAL_MS, 0.0)]).unwrap();
    script.scrape("a", 6..8);

    let report = script.report(0..8);
    assert_eq!((report.gaps, report.lost, report.never_scraped), (1, 0, 1));
}

#[test]
fn trailing_gaps_are_classified_by_served_scrapes() {
    let mut script = script();
    script.scrape("a", 0..4);
    script.serve("a");
    let report = script.report(0..6);
    assert_eq!((report.gaps, report.lost, report.never_scraped), (2, 1, 1));
}

#[test]
fn expected_target_without_samples_is_all_gaps() {
    let mut script = script();
    script.verifier.expect(["a".to_owned(), "b".to_owned()], START_MS);
    script.scrape("a", 0..5);
    let report = script.report(0..5);
    assert_eq!((report.targets, report.worst[0].target.as_str()), (2, "b"));
    assert!(report.worst[0].gaps >= 4 && report.worst[0].gaps == report.gaps, "{report:?}");
    assert_eq!(script.verifier.targets_seen(), 1);
}

#[test]
fn window_counts_only_its_own_slots() {
    let mut script = script();
    script.scrape("a", [0, 1, 2, 5, 6, 7, 8]);
    assert_eq!(script.report(0..3).gaps, 0);
    assert_eq!(script.report(3..5).gaps, 2);
    assert_eq!((script.report(5..9).gaps, script.report(5..9).expected), (0, 4));
}

#[test]
fn failed_scrape_is_not_a_gap() {
    let mut script = script();
    script.scrape("a", 0..3);
    let stale = f64::from_bits(model::stale::STALE_NAN_BITS);
    let failed = vec![
        series("up", "a", START_MS + 3 * INTERVAL_MS, 0.0),
        series("probe_seq", "a", START_MS + 3 * INTERVAL_MS, stale),
        series("other", "a", START_MS + 3 * INTERVAL_MS, stale),
    ];
    script.send(failed).unwrap();
    script.scrape("a", 4..8);
    let report = script.report(0..8);
    assert_eq!((report.gaps, report.unanswered, report.filled, report.partial), (0, 1, 8, 0));
    assert_eq!(report.totals.markers, 2);
}

#[test]
fn second_timestamp_in_a_slot_is_a_duplicate() {
    let mut script = script();
    script.scrape("a", 0..3);
    script.scrape_at("a", START_MS + 2 * INTERVAL_MS + 900);
    script.scrape("a", 3..6);
    let report = script.report(0..6);
    assert_eq!((report.duplicates, report.gaps), (1, 0));
    assert_eq!(report.totals.duplicates, 3, "one duplicate in each of three series");
    assert_eq!(script.verifier.live()["a"].duplicates, 1);
}

#[test]
fn identical_sample_is_a_harmless_resend() {
    let mut script = script();
    script.scrape("a", 0..3);
    script
        .send(vec![
            series("up", "a", START_MS + 2 * INTERVAL_MS, 1.0),
            series("other", "a", START_MS + 2 * INTERVAL_MS, 5.0),
        ])
        .unwrap();
    let report = script.report(0..3);
    assert_eq!((report.totals.resends, report.duplicates, report.totals.refused_requests), (2, 0, 0));
}

#[test]
fn conflicting_value_rejects_the_whole_request() {
    let mut script = script();
    script.scrape("a", 0..3);
    let rejected = script
        .send(vec![
            series("up", "b", START_MS + 3 * INTERVAL_MS, 1.0),
            series("other", "a", START_MS + 2 * INTERVAL_MS, 6.0),
        ])
        .unwrap_err();
    assert!(rejected.to_string().contains("duplicate sample for timestamp: a series of a at"), "{rejected}");
    let totals = script.verifier.totals();
    assert_eq!((totals.conflicts, totals.refused_requests, totals.refused_samples), (1, 1, 2));
    assert_eq!(totals.samples, 9, "no sample of a rejected request is stored");
}

#[test]
fn older_sample_is_rejected_as_out_of_order() {
    let mut script = script();
    script.scrape("a", 0..3);
    let rejected = script.send(vec![series("up", "a", START_MS + INTERVAL_MS + 5, 1.0)]).unwrap_err();
    assert!(rejected.to_string().contains("out of order: up of a at"), "{rejected}");
    assert_eq!((script.verifier.totals().disorders, script.verifier.totals().refused_requests), (1, 1));
}

#[test]
fn resend_of_an_older_sample_is_rejected() {
    let mut script = script();
    script.scrape("a", 0..3);
    script.send(vec![series("up", "a", START_MS + INTERVAL_MS, 1.0)]).unwrap_err();
    let totals = script.verifier.totals();
    assert_eq!((totals.resends, totals.disorders, totals.refused_requests), (1, 0, 1));
}

#[test]
fn lenient_mode_counts_disorder_and_fills_the_slot() {
    let mut script = script_with(VerifierOptions { strict: false, ..options() });
    script.scrape("a", [0, 1, 3, 4]);
    let seq = script.serve("a");
    script
        .send(vec![
            series("up", "a", START_MS + 2 * INTERVAL_MS, 1.0),
            series("probe_seq", "a", START_MS + 2 * INTERVAL_MS, seq),
        ])
        .unwrap();
    let report = script.report(0..5);
    assert_eq!((report.gaps, report.totals.disorders, report.totals.refused_requests), (0, 2, 0));
}

#[test]
fn disorder_within_one_request_is_counted() {
    let script = script();
    script
        .send(vec![series("other", "a", START_MS + INTERVAL_MS, 1.0), series("other", "a", START_MS, 1.0)])
        .unwrap();
    assert_eq!((script.verifier.totals().disorders, script.verifier.totals().samples), (1, 1));
}

#[test]
fn marker_in_a_continuing_series_is_false() {
    let mut script = script();
    let stale = f64::from_bits(model::stale::STALE_NAN_BITS);
    script.scrape("a", 0..3);
    script.send(vec![series("other", "a", START_MS + 2 * INTERVAL_MS + 100, stale)]).unwrap();
    script.scrape("a", 3..6);
    assert_eq!(script.report(0..6).totals.false_stale, 1);
}

#[test]
fn ended_series_without_a_marker_is_counted() {
    let mut script = script();
    script.scrape("a", 0..3);
    let stale = f64::from_bits(model::stale::STALE_NAN_BITS);
    script
        .send(vec![
            series("gone", "a", START_MS + 2 * INTERVAL_MS, 1.0),
            series("ended", "a", START_MS + 2 * INTERVAL_MS, 1.0),
        ])
        .unwrap();
    script.scrape("a", 3..4);
    script.send(vec![series("ended", "a", START_MS + 3 * INTERVAL_MS, stale)]).unwrap();
    script.scrape("a", 4..8);
    assert_eq!(script.report(0..8).missing_stale, 1);
}

#[test]
fn retired_target_needs_markers_but_no_samples() {
    let mut script = script();
    script.scrape("a", 0..4);
    script.scrape("b", 0..8);
    script.verifier.retire("a", START_MS + 4 * INTERVAL_MS - 1);
    let report = script.report(0..8);
    assert_eq!((report.gaps, report.expected, report.missing_stale), (0, 12, 3));
    let stale = f64::from_bits(model::stale::STALE_NAN_BITS);
    script
        .send(
            ["up", "probe_seq", "other"].map(|m| series(m, "a", START_MS + 5 * INTERVAL_MS, stale)).to_vec(),
        )
        .unwrap();
    assert_eq!(script.report(0..8).missing_stale, 0);
}

#[test]
fn incomplete_scrape_is_partial() {
    let mut script = script();
    script.scrape("a", 0..4);
    let seq = script.serve("a");
    script
        .send(vec![
            series("up", "a", START_MS + 4 * INTERVAL_MS, 1.0),
            series("probe_seq", "a", START_MS + 4 * INTERVAL_MS, seq),
        ])
        .unwrap();
    script.scrape("a", 5..8);
    let report = script.report(0..8);
    assert_eq!((report.partial, report.gaps, report.worst[0].partial), (1, 0, 1));
}

#[test]
fn only_series_of_the_job_are_verified() {
    let mut script = script_with(VerifierOptions { job: Some("other".to_owned()), ..options() });
    script.scrape("a", [0, 5]);
    let report = script.report(0..6);
    assert_eq!((report.targets, report.gaps, report.totals.foreign), (0, 0, 6));
}

#[test]
fn unsorted_labels_are_the_same_series_but_counted() {
    let script = script();
    let mut reordered = series("up", "a", START_MS, 1.0);
    script.send(vec![reordered.clone()]).unwrap();
    reordered.labels.reverse();
    script.send(vec![reordered]).unwrap();
    let totals = script.verifier.totals();
    assert_eq!((totals.series, totals.resends, totals.bad_labels), (1, 1, 1));
}

#[test]
fn samples_beyond_the_limits_are_only_counted() {
    let bounded = VerifierOptions { max_series: 4, max_targets: 2, max_samples: 3, ..options() };
    let mut script = script_with(bounded);
    script.scrape("a", 0..6);
    script.scrape("b", 0..6);
    script.scrape("c", 0..6);
    let report = script.report(0..6);
    assert_eq!((report.targets, report.totals.series), (2, 4));
    assert_eq!((report.totals.unjudged_series_samples, report.totals.foreign), (12, 18));
}

#[test]
fn report_serializes_with_totals() {
    let mut script = script();
    script.scrape("a", [0, 2]);
    let json = script.report(0..3).to_json();
    assert_eq!((json["gaps"].as_u64(), json["worst"][0]["target"].as_str()), (Some(1), Some("a")));
    assert_eq!(json["totals"]["samples"].as_u64(), Some(6));
}

#[test]
fn markers_after_a_failed_scrape_are_not_false() {
    let mut script = script();
    script.scrape("a", 0..3);
    let stale = f64::from_bits(model::stale::STALE_NAN_BITS);
    let failed_scrape = |ts| {
        vec![series("up", "a", ts, 0.0), series("probe_seq", "a", ts, stale), series("other", "a", ts, stale)]
    };
    script.send(failed_scrape(START_MS + 3 * INTERVAL_MS)).unwrap();
    script.scrape("a", 4..6);
    let report = script.report(0..6);
    assert_eq!((report.gaps, report.unanswered, report.totals.false_stale), (0, 1, 0));
}

#[test]
fn expected_samples_use_the_usual_scrape_size() {
    let mut script = script();
    script.scrape("a", (0..8).filter(|s| *s != 4));
    let scores = script.verifier.scores(
        Window { from_ms: START_MS - INTERVAL_MS / 2, to_ms: START_MS + 8 * INTERVAL_MS - INTERVAL_MS / 2 },
        |_| None,
    );
    assert_eq!((scores[0].expected_samples, scores[0].samples, scores[0].gaps), (24, 21, 1));
    assert_eq!(
        script.verifier.first_after("a", START_MS + 3 * INTERVAL_MS),
        Some(START_MS + 5 * INTERVAL_MS)
    );
    assert_eq!(script.verifier.first_after("unknown", START_MS), None);
}

/// Returns the report for ten slots in which a user's pipeline forwards the given series, by writer.
fn follow(window_slots: u32, forwarded: impl Fn(i64, i64) -> Vec<(&'static str, TimeSeries)>) -> Report {
    let script = script();
    let window = options().interval * window_slots;
    script.verifier.follow(Pipeline { window, repeats_targets: true, ..Pipeline::default() });

    for slot in 0..10 {
        let ts = START_MS + slot * INTERVAL_MS;
        for (writer, series) in forwarded(slot, ts) {
            let request = WriteRequest { timeseries: vec![series], metadata: vec![] }.encode_to_vec();
            script.verifier.accept_from(Origin { writer, ..Origin::default() }, &request, ts).unwrap();
        }
    }
    script.report(0..10)
}

#[test]
fn pipeline_causes_no_loss_and_hides_none() {
    let forwarded = |slot, ts| {
        let mut renamed = series("renamed", "pod/target-00001:80", ts, 0.0);
        renamed.labels[1].name = "host".into();

        let mut all = vec![
            ("all", series("other", "target-00001", ts, 1.0)),
            ("all", series("up", "target-00001", ts, 1.0)),
            ("all", series("up", "target-00001:8080", ts + 3000, 1.0)),
            ("allowlist", series("up", "target-00001", ts, 1.0)),
            ("without up", renamed),
        ];
        all.extend((slot > 2).then(|| ("all", series("admitted_later", "target-00001", ts, 1.0))));
        all
    };
    let report = follow(0, forwarded);
    assert_eq!(
        (report.filled, report.gaps, report.partial, report.duplicates, report.missing_stale),
        (30, 0, 0, 0, 0)
    );

    for (lost, (writer, _)) in forwarded(5, 0).into_iter().enumerate() {
        let report = follow(0, |slot, ts| {
            let mut all = forwarded(slot, ts);
            if slot == 5 {
                all.remove(lost);
            }
            all
        });
        assert_eq!((report.gaps, report.worst[0].writer.as_str()), (1, writer), "series {lost}");
    }
}

#[test]
fn failed_scrapes_without_up_are_no_gaps() {
    let report = follow(0, |slot, ts| match slot {
        3 => vec![("", series("other", "target-00001", ts, f64::from_bits(model::stale::STALE_NAN_BITS)))],
        4 => Vec::new(),
        _ => vec![("", series("other", "target-00001", ts, 1.0))],
    });
    assert_eq!((report.gaps, report.unanswered, report.totals.false_stale), (0, 2, 0));
}

#[test]
fn aggregates_are_verified_at_their_own_cadence() {
    for (lost_slot, expected) in [(None, 0), (Some(4), 3)] {
        let report = follow(2, |slot, ts| {
            let window_end = ts - ts % INTERVAL_MS;
            let mut all = vec![("", series("up", "target-00001", ts, 1.0))];
            if slot % 2 == 0 && Some(slot) != lost_slot {
                all.push(("", series("by_job", "", window_end, 1.0)));
                all.push(("", series("by_instance", "target-00001", window_end, 1.0)));
                all.push(("", series("downsampled", "target-00001", ts, 1.0)));
            }
            all
        });
        assert_eq!((report.gaps, report.missing_stale, report.totals.window_gaps), (0, 0, expected));
    }
}

/// One target in a thousand is scraped on whole seconds, so its series look like aggregates.
#[test]
fn writer_counts_a_target_that_is_scraped_on_whole_seconds() {
    let verifier = script().verifier;
    verifier.follow(Pipeline { window: options().interval, ..Pipeline::default() });

    for slot in 0..3 {
        let ts = START_MS + slot * INTERVAL_MS;
        let whole_second = ts - ts % 1000;
        let timeseries = vec![
            series("up", "target-00001", ts, 1.0),
            series("up", "target-00002", whole_second, 1.0),
            series("by_job", "", whole_second, 1.0),
        ];

        let request = WriteRequest { timeseries, metadata: vec![] }.encode_to_vec();
        verifier.accept_from(Origin { writer: "all", ..Origin::default() }, &request, ts).unwrap();
    }

    assert_eq!(verifier.writers()["all"].targets, 2);
}
