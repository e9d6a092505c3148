//! The endurance scenario: six rounds that cover the events a cluster sees in a month.

use std::time::Duration;

use super::{
    Action, AllowanceOverride, Change, NodeSelection, NodeSelector, ReceiverFault, Scenario, Step,
    TargetChange,
};
use crate::load::{Load, Share};
use crate::logs::flow::LogLoad;

const ROUNDS: u32 = 6;
/// The round with the one SIGKILL.
const KILL_ROUND: u32 = 3;
/// The number of time units per round. Steps are scheduled in these units.
const PARTS: u32 = 20;
const TARGETS: usize = 2_000;

impl Scenario {
    /// Returns a scenario of three to five nodes with metrics and logs. `load` overrides its defaults. The
    /// scrape interval is a quarter of a time unit, up to 15 s, which a two-hour run reaches.
    #[must_use]
    pub fn endurance(length: Duration, load: &Load, log_rate: usize) -> Self {
        let part = length / ROUNDS / PARTS;
        let interval = Duration::from_millis((part.as_millis() / 4).min(15_000) as u64);
        let defaults = Load {
            targets: Some(TARGETS),
            series: Some(100),
            interval: Some(interval),
            churn: Some(Share(0.05)),
            churn_every: Some(length / ROUNDS / 2),
            ..Load::default()
        };
        let load = load.with_fallback(&defaults);
        let pods = load.targets.unwrap_or(TARGETS).div_ceil(20);
        let step = |at, action| Step {
            at: part * at,
            action,
            allow: AllowanceOverride::default(),
            detection: None,
            line: 0,
        };
        let steps = (0..ROUNDS).flat_map(|number| {
            round(number, part, pods).into_iter().map(move |(at, action)| step(number * PARTS + at, action))
        });
        Self {
            name: "endurance".to_owned(),
            logs: Some(LogLoad {
                rate: log_rate,
                rotate: part.max(Duration::from_secs(5)),
                ..LogLoad::default()
            }),
            steady_after: Some(length / ROUNDS),
            length: Some(length),
            steps: steps.collect(),
            load,
            ..Self::default()
        }
    }
}

/// Returns the steps of a round with their time units. A round ends quietly, so that rounds can be compared
/// at that point.
fn round(number: u32, part: Duration, pods: usize) -> Vec<(u32, Action)> {
    let restart = |node| Action::Restart(Some(NodeSelector::Node(node)), Duration::ZERO);
    // A restart would hide a leak, so the first node is restarted only in the first round.
    let mut steps = match number {
        0 => vec![(1, Action::Restart(None, part / 4))],
        _ => vec![(1, restart(2)), (2, restart(3))],
    };
    let block = format!("discovery.relabel \"round_{number}\" {{\n\ttargets = []\n}}");
    steps.extend([
        (3, Action::Join(2)),
        (4, Action::Targets(TargetChange::Replace(pods))),
        (6, Action::Configure(Change::Append(block), part / 10)),
        (7, Action::Receiver(ReceiverFault::Down, 2 * part)),
        (
            11,
            Action::Leave(NodeSelection {
                count: 2,
                apart: part / 4,
                ..NodeSelection::one(NodeSelector::Newest)
            }),
        ),
        (12, Action::Receiver(ReceiverFault::Fails(503), part)),
        (15, Action::Targets(TargetChange::Replace(pods))),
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
        let plan = Scenario::endurance(Duration::from_secs(7200), &Load::default(), 5_000);
        assert_eq!(crate::scenario::check(&plan), []);
        assert_eq!(plan.steps.iter().filter(|step| step.action.is_fault()).count(), 1);
        assert_eq!((plan.interval().as_secs(), plan.steady_after), (15, Some(Duration::from_secs(1200))));
    }
}
