//! The backend's responses and recorded outcomes.

use prost::Message as _;
use proto::prometheus::{Label, Sample, TimeSeries, WriteRequest};

use super::Outcome::{Deduplicated, Rejected, RolledBack, Stored};
use super::*;

/// A sample: metric name, replica label (empty for none), timestamp and value.
type Row = (&'static str, &'static str, i64, f64);

/// Returns the response (status or error text) and the outcomes of the request's samples.
fn send(backend: &Backend, arrival_ms: i64, rows: &[Row]) -> (String, Vec<Outcome>) {
    let series = |&(metric, replica, timestamp, value): &Row| {
        let labels =
            [("__name__", metric), ("__replica__", replica), ("cluster", "c"), ("instance", "target-00001")];
        let labels = labels.iter().filter(|(_, value)| !value.is_empty());
        TimeSeries {
            labels: labels.map(|&(name, value)| Label { name: name.into(), value: value.into() }).collect(),
            samples: vec![Sample { value, timestamp }],
            ..TimeSeries::default()
        }
    };
    let request = WriteRequest { timeseries: rows.iter().map(series).collect(), metadata: vec![] };
    let before = backend.recorded().0.len();
    let response = match backend.accept_from(Origin::default(), &request.encode_to_vec(), arrival_ms) {
        Ok(accepted) => if accepted.deduplicated { "202" } else { "204" }.to_owned(),
        Err(error) => error.to_string(),
    };
    (response, backend.recorded().0[before..].iter().map(|write| write.outcome).collect())
}

#[test]
fn out_of_order_sample_rolls_back_the_whole_request() {
    let backend = Backend::default();
    send(&backend, 0, &[("a", "", 20, 1.0)]);
    let response = send(&backend, 0, &[("b", "", 30, 1.0), ("a", "", 10, 1.0)]);
    assert_eq!(response, ("out of order sample".into(), vec![RolledBack, Rejected]));
    assert_eq!(backend.series_since(30), 0);
    assert_eq!(send(&backend, 0, &[("b", "", 25, 1.0)]), ("204".into(), vec![Stored]));
}

#[test]
fn only_an_exact_copy_of_the_newest_sample_is_accepted_again() {
    let backend = Backend::default();
    send(&backend, 0, &[("a", "", 10, 1.0), ("a", "", 20, 2.0)]);
    assert_eq!(send(&backend, 0, &[("a", "", 20, 2.0)]).0, "204");
    assert_eq!(send(&backend, 0, &[("a", "", 20, 3.0)]).0, "duplicate sample for timestamp");
    assert_eq!(send(&backend, 0, &[("a", "", 10, 1.0)]).0, "out of order sample");
}

#[test]
fn disorder_within_a_request_is_dropped_without_an_error() {
    let response = send(&Backend::default(), 0, &[("a", "", 20, 1.0), ("a", "", 10, 1.0)]);
    assert_eq!(response, ("204".into(), vec![Stored, Rejected]));
}

#[test]
fn the_first_series_decides_the_replica_of_a_request() {
    let backend = Backend::default();
    assert_eq!(send(&backend, 0, &[("a", "r1", 10, 1.0)]).0, "204");
    assert_eq!(send(&backend, 0, &[("a", "r0", 10, 2.0)]), ("202".into(), vec![Deduplicated]));
    assert!(backend.recorded().1.is_empty());
    let mixed = send(&backend, 0, &[("a", "r0", 20, 1.0), ("b", "r1", 20, 1.0)]);
    assert_eq!(mixed, ("202".into(), vec![Deduplicated, Deduplicated]));
    assert!(backend.recorded().1[0].reason.contains("mixes replicas"));
}

#[test]
fn failover_needs_a_silent_elected_replica_and_continues_the_same_series() {
    let backend = Backend::default();
    send(&backend, 0, &[("a", "r0", 10, 1.0)]);
    send(&backend, 20_000, &[("a", "r0", 20, 1.0)]);
    assert_eq!(send(&backend, 49_999, &[("a", "r1", 5, 1.0)]).0, "202");
    assert_eq!(send(&backend, 50_000, &[("a", "r1", 15, 1.0)]).0, "out of order sample");
    assert_eq!(send(&backend, 50_001, &[("a", "r1", 25, 1.0)]).0, "204");
    assert_eq!(send(&backend, 50_002, &[("a", "r0", 30, 1.0)]).0, "202");
}

#[test]
fn invalid_requests_are_rejected_and_recorded() {
    let backend = Backend::default();
    assert!(backend.accept(&[0xff; 16], 0).is_err());
    assert!(send(&backend, 0, &[("a", "first", 10, 1.0)]).0.contains("unexpected label __replica__"));
    assert_eq!(backend.recorded().1.len(), 2);
}

#[test]
fn changing_series_without_the_label_of_its_scrape_is_a_bad_request() {
    let backend = Backend::default();

    let (response, _) = send(&backend, 0, &[(loadtest::targets::CHANGING_SEQ, "", 10, 4.0)]);

    assert!(response.contains("scrape 4 did not have generation"), "{response}");
    assert_eq!(backend.recorded().1.len(), 1);
}
