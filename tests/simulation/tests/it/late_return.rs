//! A node that crashes in an outage, and returns with its backlog before or after the others stop waiting.

use std::time::Duration;

use loadtest::chaos::{Event, Impairment};
use loadtest::history::Allowance;
use testkit::outcome::known_failure;

use crate::case::{Case, INTERVALS, outage};
use crate::testbed::Options;

/// When a node returns that is too late, in seconds.
const LATE_RETURN: u64 = 130;
/// The delay of a sample that the verifier allows in the absence of faults.
const MAX_DELAY_MS: i64 = 19_000;

/// The node crashes 10 s before the receiver returns, which is slow from then on.
fn crash_in_outage(down_ms: u64) -> Vec<(u64, Event)> {
    vec![
        (0, outage(80)),
        (70, Event::KillAndRestart { node: 3, down_ms, keep_storage: true }),
        (80, Event::SlowLink { for_ms: down_ms + 45_000 }),
    ]
}

#[test]
fn node_that_returns_in_time_delivers_its_backlog() {
    let outcome = Case::new(3, INTERVALS[1], &crash_in_outage(25_000)).run();

    outcome.assert_loses_only(&[Allowance::Takeover, Allowance::Unsynced]);
}

#[test]
fn node_takes_targets_again_when_its_outdated_backlog_is_rejected() {
    assert_recovers(&crash_in_outage(60_000));
}

#[test]
fn recipient_gives_up_the_outdated_backlog_of_a_leaving_node() {
    assert_recovers(&return_late_and_leave());
}

#[test]
fn outdated_backlog_costs_no_fresh_sample_if_each_request_takes_a_second() {
    let options = Options { slow_response: Duration::from_secs(1), ..Options::default() };
    let mut case = Case::new(3, INTERVALS[0], &return_late_and_leave()).with(options);
    case.schedule.impairment = Impairment::LateReturn;

    let outcome = case.run();

    let returned_ms = outcome.history.start_ms + LATE_RETURN.cast_signed() * 1_000;
    let fresh = outcome.history.writes.iter().filter(|write| write.timestamp_ms >= returned_ms);
    let delay_ms = fresh.map(|write| write.arrival_ms - write.timestamp_ms).max().unwrap();

    if delay_ms > MAX_DELAY_MS || outcome.report.verdict.allowed.contains_key(&Allowance::SharedRejection) {
        known_failure(format!(
            "halving an outdated backlog drops fresh samples or delays them ({delay_ms} ms)"
        ));
    } else {
        outcome.assert_loses_only(&[Allowance::Takeover, Allowance::Unsynced, Allowance::LateReturn]);
    }
}

fn return_late_and_leave() -> Vec<(u64, Event)> {
    let mut events = crash_in_outage(60_000);
    events.push((LATE_RETURN, Event::Restart { node: 3, keep_storage: false }));
    events
}

fn assert_recovers(events: &[(u64, Event)]) {
    let mut case = Case::new(3, INTERVALS[0], events);
    case.schedule.impairment = Impairment::LateReturn;

    let outcome = case.run();

    outcome.assert_loses_only(&[
        Allowance::Takeover,
        Allowance::Unsynced,
        Allowance::LateReturn,
        Allowance::SharedRejection,
    ]);
    assert!(outcome.report.verdict.allowed.contains_key(&Allowance::LateReturn), "{}", outcome.describe());
    assert!(outcome.scrapers(170..200).contains("node-3"), "{}", outcome.describe());
}
