//! The endurance scenario: six rounds that cover the events a cluster sees in a month.

use std::time::Duration;

use loadtest::load::{Load, Share};
use loadtest::logs::flow::LogLoad;
use loadtest::scenario::{
    Action, AllowanceOverride, ConfigChange, NodeSelection, NodeSelector, ReceiverFault, Scenario, Step,
    TargetChange,
};

const ROUNDS: u32 = 6;
/// The round with the one SIGKILL.
const KILL_ROUND: u32 = 3;
/// The number of time units per round. Steps are scheduled in these units.
const UNITS_PER_ROUND: u32 = 20;
const TARGETS: usize = 2_000;

/// Returns a scenario of three to five nodes with metrics and logs. `load` overrides its
/// defaults. The scrape interval is a quarter of a time unit, up to 15 s, which a two-hour run reaches.
#[must_use]
pub fn scenario(length: Duration, load: &Load, log_rate: usize) -> Scenario {
    let time_unit = length / ROUNDS / UNITS_PER_ROUND;
    let interval = Duration::from_millis((time_unit.as_millis() / 4).min(15_000) as u64);
    let defaults = Load {
        targets: Some(TARGETS),
        series: Some(100),
        interval: Some(interval),
        churn: Some(Share(0.05)),
        churn_every: Some(length / ROUNDS / 2),
        ..Load::default()
    };
    let load = load.with_fallback(&defaults);
    let replaced_targets = load.targets.unwrap_or(TARGETS).div_ceil(20);
    let step = |at, action| Step {
        at: time_unit * at,
        action,
        allow: AllowanceOverride::default(),
        detection: None,
        line: 0,
    };
    let steps = (0..ROUNDS).flat_map(|number| {
        round(number, time_unit, replaced_targets)
            .into_iter()
            .map(move |(at, action)| step(number * UNITS_PER_ROUND + at, action))
    });
    Scenario {
        name: "endurance".to_owned(),
        logs: Some(LogLoad {
            rate: log_rate,
            rotate: time_unit.max(Duration::from_secs(5)),
            ..LogLoad::default()
        }),
        steady_after: Some(length / ROUNDS),
        length: Some(length),
        steps: steps.collect(),
        load,
        ..Scenario::default()
    }
}

/// Returns the steps of a round with their time units. A round ends quietly, so that rounds can be compared
/// at that point.
fn round(number: u32, time_unit: Duration, replaced_targets: usize) -> Vec<(u32, Action)> {
    let restart = |node| Action::Restart(Some(NodeSelector::Node(node)), Duration::ZERO);
    // A restart would hide a leak, so the first node is restarted only in the first round.
    let mut steps = match number {
        0 => vec![(1, Action::Restart(None, time_unit / 4))],
        _ => vec![(1, restart(2)), (2, restart(3))],
    };
    let block = format!("discovery.relabel \"round_{number}\" {{\n\ttargets = []\n}}");
    steps.extend([
        (3, Action::Join(2)),
        (4, Action::Targets(TargetChange::Replace(replaced_targets))),
        (6, Action::Configure(ConfigChange::Append(block), time_unit / 10)),
        (7, Action::Receiver(ReceiverFault::Down, 2 * time_unit)),
        (
            11,
            Action::Leave(NodeSelection {
                count: 2,
                apart: time_unit / 4,
                ..NodeSelection::one(NodeSelector::Newest)
            }),
        ),
        (12, Action::Receiver(ReceiverFault::Fails(503), time_unit)),
        (15, Action::Targets(TargetChange::Replace(replaced_targets))),
    ]);
    if number == KILL_ROUND {
        steps.extend([(17, Action::Kill(NodeSelection::one(NodeSelector::Node(3)))), (18, Action::Start(3))]);
    }
    steps
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn endurance_scenario_is_valid_with_one_kill_and_a_baseline() {
        let scenario = scenario(Duration::from_secs(7200), &Load::default(), 5_000);
        assert_eq!(loadtest::scenario::check(&scenario), []);
        assert_eq!(scenario.steps.iter().filter(|step| step.action.is_fault()).count(), 1);
        assert_eq!(
            (scenario.interval().as_secs(), scenario.steady_after),
            (15, Some(Duration::from_secs(1200)))
        );
    }
}
