//! The rules that every source must follow.

use component::HealthState;
use model::flow::Capacity;

use super::driver::{AtStop, Exemption, HELD, Input, Timeouts};
use super::items;
use super::peers::{Availability, Reply};
use super::run::{Case, Run};

/// The records of the backlog behind a slow link, which have 3 MB together.
const BACKLOG_RECORDS: usize = 3000;

/// A rule, and the function that checks it for one source.
pub(super) struct Rule {
    pub name: &'static str,
    pub check: fn(Case<'_>) -> Result<(), Unverified>,
}

/// Why a source has not passed a check.
pub(super) enum Unverified {
    Exempt(Exemption),
    Failed(String),
}

impl From<Exemption> for Unverified {
    fn from(exemption: Exemption) -> Self {
        Self::Exempt(exemption)
    }
}

impl From<String> for Unverified {
    fn from(failure: String) -> Self {
        Self::Failed(failure)
    }
}

pub(super) static RULES: [Rule; 8] = [
    Rule { name: "a held record at shutdown", check: held_record_survives_a_stop },
    Rule { name: "a held record of an idle sender", check: held_record_is_forwarded_when_idle },
    Rule { name: "input during a restart", check: input_during_a_restart_arrives_once },
    Rule { name: "an invalid item", check: invalid_item_costs_only_itself },
    Rule { name: "a malformed JSON string", check: malformed_string_is_converted },
    Rule { name: "a failing neighbor", check: failing_neighbor_causes_no_duplicates },
    Rule { name: "an unreachable peer", check: unreachable_peer_is_reported },
    Rule { name: "a backlog behind a slow link", check: backlog_crosses_a_slow_link },
];

fn held_record_survives_a_stop(case: Case<'_>) -> Result<(), Unverified> {
    let held = case.driver.held?;
    let record = case.driver.record;
    let mut run = Run::start(case, Timeouts::Long)?;

    // The arrival of the first record proves that the source has read the second one.
    run.send(&[&record("first"), &(held.record)()])?;
    run.wait_for("first")?;
    run.stop()?;

    if let AtStop::ReadAgain { end } = held.at_stop {
        run.restart()?;
        run.send(&[end])?;
        run.wait_for(HELD)?;
        run.stop()?;
    } else if case.driver.input.keeps_records().is_ok() {
        // If the position has stayed before the forwarded record, that record precedes the next one.
        run.restart()?;
        run.send(&[&record("next"), &record("last")])?;
        run.wait_for("next")?;
        run.stop()?;
    }
    Ok(run.expect_once(&["first", HELD])?)
}

fn held_record_is_forwarded_when_idle(case: Case<'_>) -> Result<(), Unverified> {
    let held = case.driver.held?;
    if held.at_stop != AtStop::Forwarded {
        return Err(Exemption("the server marks the end of each line, so a timeout would split it").into());
    }
    let mut run = Run::start(case, Timeouts::Short)?;

    run.send(&[&(held.record)()])?;
    run.wait_for(HELD)?;
    run.stop()?;

    Ok(run.expect_once(&[HELD])?)
}

fn input_during_a_restart_arrives_once(case: Case<'_>) -> Result<(), Unverified> {
    case.driver.input.keeps_records()?;
    let mut run = Run::start(case, Timeouts::Short)?;

    // The first record creates the log, and the second one is appended to it.
    let markers = ["first", "second"];
    for marker in markers {
        run.stop()?;
        run.send_record(marker)?;
        run.restart()?;
        run.wait_for(marker)?;
    }
    run.stop()?;

    Ok(run.expect_once(&markers)?)
}

fn invalid_item_costs_only_itself(case: Case<'_>) -> Result<(), Unverified> {
    let invalid = case.driver.invalid?;
    let record = case.driver.record;
    let mut run = Run::start(case, Timeouts::Short)?;

    if run.send(&[&record("first"), &(invalid.item)(), &record("second")])? == Reply::Retry {
        return Err(Unverified::Failed("the response makes the sender repeat the request".to_owned()));
    }
    run.wait_for("first")?;
    run.wait_for("second")?;
    run.wait_for_count(invalid.counter)?;
    run.stop()?;

    Ok(run.expect_once(&["first", "second"])?)
}

fn malformed_string_is_converted(case: Case<'_>) -> Result<(), Unverified> {
    case.driver.input.has_json_lists()?;
    let record = case.driver.record;
    let mut run = Run::start(case, Timeouts::Short)?;

    let markers = ["first", "converted", "second"];
    run.send(&[&record("first"), &items::with_malformed_string(record, "converted"), &record("second")])?;
    for marker in markers {
        run.wait_for(marker)?;
    }
    run.stop()?;

    Ok(run.expect_once(&markers)?)
}

fn failing_neighbor_causes_no_duplicates(case: Case<'_>) -> Result<(), Unverified> {
    let mut run = Run::start(case, Timeouts::Short)?;

    // The neighbor queues its data, then overflows, and then applies backpressure. A datagram cannot wait.
    let mut stages = vec![("first", Capacity::Available), ("second", Capacity::Full)];
    if case.driver.input != Input::Udp {
        stages.push(("third", Capacity::Blocked));
    }

    for &(marker, capacity) in &stages {
        run.neighbor.fail(capacity);
        let record = (case.driver.record)(marker);
        let reply = run.send(&[&record])?;

        // A topic keeps its records, so its consumer waits for a full output instead of overflowing it.
        let is_topic = matches!(case.driver.input, Input::Kafka | Input::EventHubs);
        let waits_when_full = is_topic && capacity == Capacity::Full;
        if reply == Reply::Final && capacity != Capacity::Blocked && !waits_when_full {
            run.wait_for(marker)?;
        }

        run.neighbor.recover();
        if reply == Reply::Retry {
            run.send(&[&record])?;
        }
        run.wait_for(marker)?;
    }

    // A source that has rewound, or whose position has not advanced, repeats its records before the last one.
    run.stop()?;
    run.restart()?;
    run.send_record("last")?;
    run.wait_for("last")?;
    run.stop()?;

    let markers: Vec<&str> = stages.iter().map(|(marker, _)| *marker).chain(["last"]).collect();
    Ok(run.expect_once(&markers)?)
}

fn unreachable_peer_is_reported(case: Case<'_>) -> Result<(), Unverified> {
    case.driver.input.has_peer()?;
    let mut run = Run::new(case, Timeouts::Short)?;

    run.set_peer(Availability::Unreachable)?;
    run.launch()?;

    // The peer is unreachable from the start, and then again after the source has read from it.
    let markers = ["first", "second"];
    for marker in markers {
        run.set_peer(Availability::Unreachable)?;
        run.wait_for_state(HealthState::Unhealthy)?;
        run.send_record(marker)?;

        run.set_peer(Availability::Reachable)?;
        run.wait_for(marker)?;
        run.wait_for_state(HealthState::Healthy)?;
        run.wait_for_peer()?;
    }
    run.stop()?;

    Ok(run.expect_once(&markers)?)
}

fn backlog_crosses_a_slow_link(case: Case<'_>) -> Result<(), Unverified> {
    case.driver.input.is_cloud_api()?;
    let mut run = Run::start(case, Timeouts::Short)?;

    let markers = (0..BACKLOG_RECORDS).map(items::numbered_marker);
    let records: Vec<Vec<u8>> = markers.map(|marker| (case.driver.record)(&marker)).collect();
    let backlog: Vec<&[u8]> = records.iter().map(Vec::as_slice).collect();

    run.slow_down_peer()?;
    run.send(&backlog)?;
    run.wait_for_records(BACKLOG_RECORDS)?;
    run.wait_for_peer()?;
    run.wait_for_state(HealthState::Healthy)?;
    run.stop()?;

    Ok(run.expect_numbered_once(BACKLOG_RECORDS)?)
}
