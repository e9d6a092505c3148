//! A node that crashes in an outage, and returns with its backlog before or after the others stop waiting.

use loadtest::chaos::{Event, Impairment};
use loadtest::history::Allowance;

use crate::case::{Case, INTERVALS, outage};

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
    let mut events = crash_in_outage(60_000);
    events.push((130, Event::Restart { node: 3, keep_storage: false }));

    assert_recovers(&events);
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
