//! A node that crashes in an outage, and returns with its backlog before or after the others stop waiting.

use rig::chaos::{Event, Impairment};
use rig::history::Allowance;

use crate::case::{Case, INTERVALS, outage};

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
fn outdated_backlog_delays_no_fresh_sample_and_the_node_takes_targets_again() {
    assert_recovers(&crash_in_outage(60_000));
}

#[test]
fn outdated_backlog_of_a_leaving_node_delays_no_fresh_sample_of_its_recipient() {
    let mut events = crash_in_outage(60_000);
    events.push((LATE_RETURN, Event::Restart { node: 3, keep_storage: false }));

    assert_recovers(&events);
}

fn assert_recovers(events: &[(u64, Event)]) {
    let mut case = Case::new(3, INTERVALS[0], events);
    case.schedule.impairment = Impairment::LateReturn;

    let outcome = case.run();

    outcome.assert_loses_only(&[Allowance::Takeover, Allowance::Unsynced, Allowance::LateReturn]);
    assert!(outcome.report.verdict.allowed.contains_key(&Allowance::LateReturn), "{}", outcome.describe());
    assert!(outcome.scrapers(170..200).contains("node-3"), "{}", outcome.describe());

    let returned_ms = outcome.history.start_ms + LATE_RETURN.cast_signed() * 1_000;
    let fresh = outcome.history.writes.iter().filter(|write| write.timestamp_ms >= returned_ms);
    let delay_ms = fresh.map(|write| write.arrival_ms - write.timestamp_ms).max().unwrap();
    assert!(delay_ms <= MAX_DELAY_MS, "{}\nA fresh sample waited for {delay_ms} ms", outcome.describe());
}
