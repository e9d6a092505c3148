//! Semantic validation of a scenario, performed before anything starts.

use std::fmt;
use std::time::Duration;

use super::selector::{NodeSelection, NodeSelector};
use super::{Action, DEFAULT_LOAD, ReceiverFault, Scenario, Step, TargetChange};

/// The minimum scrape interval. Shorter slots are comparable to the scheduling delays of a busy machine.
const MIN_INTERVAL: Duration = Duration::from_millis(100);
/// The maximum number of concurrent nodes. Each is a process.
const MAX_NODES: usize = 200;

/// A validation error.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    /// Its line, from 1; 0 where there is none.
    pub line: u64,
    /// The cause and the remedy.
    pub text: String,
}

/// The errors in a scenario file.
#[derive(Debug, PartialEq, Eq)]
pub struct ScenarioError {
    /// The file.
    pub file: String,
    /// The problems, in line order.
    pub problems: Vec<Problem>,
}

impl std::error::Error for ScenarioError {}

impl fmt::Display for ScenarioError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (number, problem) in self.problems.iter().enumerate() {
            let new_line = if number > 0 { "\n" } else { "" };
            match problem.line {
                0 => write!(f, "{new_line}{}: {}", self.file, problem.text)?,
                line => write!(f, "{new_line}{}:{line}: {}", self.file, problem.text)?,
            }
        }
        Ok(())
    }
}

/// Returns all problems of a scenario.
pub fn check(scenario: &Scenario) -> Vec<Problem> {
    let mut problems = check_settings(scenario);
    let mut cluster = PredictedCluster::new(scenario);
    let mut previous_at = Duration::ZERO;
    for step in &scenario.steps {
        let results = [
            check_order(step, previous_at),
            check_action(step, scenario),
            cluster.apply(&step.action),
            check_length(step, scenario),
        ];
        problems.extend(results.into_iter().flatten().map(|text| Problem { line: step.line, text }));
        previous_at = previous_at.max(step.at);
    }
    problems
}

fn check_settings(scenario: &Scenario) -> Vec<Problem> {
    let nodes = scenario.nodes();
    let mut problems = Vec::new();
    if !(1..=MAX_NODES).contains(&nodes) {
        problems.push(format!("nodes: {nodes}: must be from 1 to {MAX_NODES} on one machine"));
    }
    if scenario.interval() < MIN_INTERVAL {
        problems.push(format!("interval: {:?}: must be at least {MIN_INTERVAL:?}", scenario.interval()));
    }
    problems.extend(scenario.logs.and_then(|logs| logs.validation_error(scenario.length(), "logs: ")));
    if scenario.steady_after.is_some_and(|at| at >= scenario.length()) {
        problems.push(format!("steady_after: must be before the end, which is at {:?}", scenario.length()));
    }
    problems.extend(check_default_length(scenario));
    problems.into_iter().map(|text| Problem { line: 0, text }).collect()
}

fn check_order(step: &Step, previous_at: Duration) -> Option<String> {
    (step.at < previous_at).then(|| {
        format!(
            "at: {:?}: the previous step is at {previous_at:?}; list steps in chronological order",
            step.at
        )
    })
}

/// Validates a step independently of the others.
fn check_action(step: &Step, scenario: &Scenario) -> Option<String> {
    let keyword = step.action.keyword();
    match &step.action {
        Action::Join(0) => Some("join: 0: the number of nodes must be at least 1".to_owned()),
        Action::Pause(_, duration) | Action::Partition(_, duration, _) | Action::Receiver(_, duration)
            if duration.is_zero() =>
        {
            Some(format!("{keyword}: `for` must be longer than 0s: it sets the duration of the fault"))
        }
        Action::Receiver(ReceiverFault::Fails(status), _) if !(400..=599).contains(status) => {
            Some(format!("receiver: status: {status}: must be a status from 400 to 599, such as 503"))
        }
        Action::Targets(TargetChange::Add(0) | TargetChange::Remove(0) | TargetChange::Replace(0)) => {
            Some("targets: the number of targets must be at least 1".to_owned())
        }
        Action::Targets(TargetChange::Churn) if scenario.load.churn.is_none() => Some(
            "targets: churn: no series churn; set the share at the top level: `targets: {churn: 10%}`"
                .to_owned(),
        ),
        _ => None,
    }
}

/// Returns the time by which the effects of a step are over.
fn effects_end(step: &Step, scenario: &Scenario) -> Duration {
    (step.at + step.action.duration()).max(scenario.allowance_end(step)) + scenario.interval()
}

/// Checks that the scenario is long enough to observe the effects of a step.
fn check_length(step: &Step, scenario: &Scenario) -> Option<String> {
    let min = effects_end(step, scenario);
    let length = scenario.length();
    (step.line > 0 && length < min).then(|| {
        format!(
            "{} at {:?}: its effects may last until {min:?}, but the scenario ends after {length:?}; \
             extend it with `for: {}s` (--for)",
            step.action.keyword(),
            step.at,
            min.as_secs_f64().ceil()
        )
    })
}

/// Checks that the default scenario, whose steps are at quarters of the duration, is long enough for all of
/// them.
fn check_default_length(scenario: &Scenario) -> Option<String> {
    let builtin_steps = || scenario.steps.iter().filter(|step| step.line == 0);
    builtin_steps().find(|step| scenario.length() < effects_end(step, scenario))?;
    let quarter =
        builtin_steps().map(|step| scenario.allowance_end(step) - step.at).max()? + scenario.interval();
    let min = (4 * quarter).as_secs_f64().ceil();
    Some(format!(
        "--for must be at least {min}s with this interval: each quarter must cover crash detection and \
         a few intervals"
    ))
}

/// The predicted numbers of nodes and targets at a step.
struct PredictedCluster {
    running: usize,
    started: usize,
    targets: usize,
    stopped: Vec<usize>,
}

impl PredictedCluster {
    fn new(scenario: &Scenario) -> Self {
        let (nodes, targets) = (scenario.nodes(), scenario.load.targets.unwrap_or(DEFAULT_LOAD.targets));
        Self { running: nodes, started: nodes, targets, stopped: Vec::new() }
    }

    /// Applies an action to the prediction and returns any problem with it.
    fn apply(&mut self, action: &Action) -> Option<String> {
        match action {
            Action::Join(added) => {
                self.running += added;
                self.started += added;
                (self.running > MAX_NODES).then(|| {
                    format!(
                        "join: there would be {} nodes; the limit on one machine is {MAX_NODES}",
                        self.running
                    )
                })
            }
            Action::Leave(selection) | Action::Kill(selection) => {
                self.remove_nodes(action.keyword(), *selection)
            }
            Action::Pause(selection, _) => self
                .check_exists(action.keyword(), selection.node)
                .or_else(|| self.check_count(action.keyword(), selection.count, 0)),
            Action::Partition(selection, ..) => self
                .check_exists(action.keyword(), selection.node)
                .or_else(|| self.check_count(action.keyword(), selection.count, 1)),
            Action::Start(number) => self.start_again(*number),
            Action::Targets(TargetChange::Replace(replaced)) if *replaced > self.targets => {
                Some(format!("targets: replace: {replaced}: there are only {}", self.targets))
            }
            Action::Restart(Some(node), _) => self.check_exists(action.keyword(), *node),
            Action::Targets(TargetChange::Add(added)) => {
                self.targets += added;
                None
            }
            Action::Targets(TargetChange::Remove(removed)) => {
                let removes_all = *removed >= self.targets;
                let text =
                    format!("targets: remove: {removed}: there are {}, and one must remain", self.targets);
                self.targets = self.targets.saturating_sub(*removed);
                removes_all.then_some(text)
            }
            Action::Restart(None, _) | Action::Receiver(..) | Action::Targets(_) | Action::Configure(..) => {
                None
            }
        }
    }

    fn remove_nodes(&mut self, keyword: &str, selection: NodeSelection) -> Option<String> {
        let problem = self
            .check_exists(keyword, selection.node)
            .or_else(|| self.check_count(keyword, selection.count, 1));
        self.running = self.running.saturating_sub(selection.count);
        if let NodeSelector::Node(number) = selection.node {
            self.stopped.push(number);
        }
        problem
    }

    fn start_again(&mut self, number: usize) -> Option<String> {
        let Some(index) = self.stopped.iter().position(|stopped| *stopped == number) else {
            return Some(format!(
                "start_again: no earlier step stops node-{number} by number, as `kill: {number}` does"
            ));
        };
        self.stopped.remove(index);
        self.running += 1;
        None
    }

    fn check_exists(&self, keyword: &str, node: NodeSelector) -> Option<String> {
        match node {
            NodeSelector::Node(number) if number > self.started => Some(format!(
                "{keyword}: node-{number} does not exist yet: {} have been started by then; nodes are \
                 numbered from 1",
                self.started
            )),
            NodeSelector::Node(number) if self.stopped.contains(&number) => {
                Some(format!("{keyword}: node-{number} has been stopped by then; select another node"))
            }
            _ => None,
        }
    }

    fn check_count(&self, keyword: &str, count: usize, min_remaining: usize) -> Option<String> {
        let has_enough = count + min_remaining <= self.running;
        (!has_enough).then(|| match min_remaining {
            0 => format!("{keyword}: {count} nodes: only {} are running at that time", self.running),
            _ => format!("{keyword}: {count} of {} nodes: one must remain to take over", self.running),
        })
    }
}
