//! Semantic validation of a scenario, performed before anything starts.

use std::fmt;
use std::time::Duration;

use super::choice::{Choice, Picked};
use super::{Action, BASIS, ReceiverFault, Scenario, Step, TargetChange};

/// The minimum scrape interval. Shorter slots are comparable to the scheduling delays of a busy machine.
const LEAST_INTERVAL: Duration = Duration::from_millis(100);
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
pub(crate) fn check(scenario: &Scenario) -> Vec<Problem> {
    let mut problems = whole(scenario);
    let mut cluster = Expected::new(scenario);
    let mut before = Duration::ZERO;
    for step in &scenario.steps {
        let found = [
            in_order(step, before),
            alone(step, scenario),
            cluster.take(&step.action),
            in_time(step, scenario),
        ];
        problems.extend(found.into_iter().flatten().map(|text| Problem { line: step.line, text }));
        before = before.max(step.at);
    }
    problems
}

fn whole(scenario: &Scenario) -> Vec<Problem> {
    let nodes = scenario.nodes();
    let mut problems = Vec::new();
    if !(1..=MAX_NODES).contains(&nodes) {
        problems.push(format!("nodes: {nodes}: must be from 1 to {MAX_NODES} on one machine"));
    }
    if scenario.interval() < LEAST_INTERVAL {
        problems.push(format!("interval: {:?}: must be at least {LEAST_INTERVAL:?}", scenario.interval()));
    }
    problems.extend(scenario.logs.and_then(|logs| logs.problem(scenario.length(), "logs: ")));
    if scenario.steady_after.is_some_and(|at| at >= scenario.length()) {
        problems.push(format!("steady_after: must be before the end, which is at {:?}", scenario.length()));
    }
    problems.extend(story_in_time(scenario));
    problems.into_iter().map(|text| Problem { line: 0, text }).collect()
}

fn in_order(step: &Step, before: Duration) -> Option<String> {
    (step.at < before).then(|| {
        format!("at: {:?}: the previous step is at {before:?}; list steps in chronological order", step.at)
    })
}

/// Validates a step independently of the others.
fn alone(step: &Step, scenario: &Scenario) -> Option<String> {
    let word = step.action.word();
    match &step.action {
        Action::Join(0) => Some("join: 0: the number of nodes must be at least 1".to_owned()),
        Action::Pause(_, lasts) | Action::Cut(_, lasts, _) | Action::Receiver(_, lasts)
            if lasts.is_zero() =>
        {
            Some(format!("{word}: `for` must be longer than 0s: it sets the duration of the fault"))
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
fn seen_by(step: &Step, scenario: &Scenario) -> Duration {
    (step.at + step.action.lasts()).max(scenario.over(step)) + scenario.interval()
}

/// Checks that the scenario is long enough to observe the effects of a step.
fn in_time(step: &Step, scenario: &Scenario) -> Option<String> {
    let least = seen_by(step, scenario);
    let length = scenario.length();
    (step.line > 0 && length < least).then(|| {
        format!(
            "{} at {:?}: its effects may last until {least:?}, but the scenario ends after {length:?}; \
             extend it with `for: {}s` (--for)",
            step.action.word(),
            step.at,
            least.as_secs_f64().ceil()
        )
    })
}

/// Checks that the default scenario, whose steps are at quarters of the duration, is long enough for all of
/// them.
fn story_in_time(scenario: &Scenario) -> Option<String> {
    let told = || scenario.steps.iter().filter(|step| step.line == 0);
    told().find(|step| scenario.length() < seen_by(step, scenario))?;
    let quarter = told().map(|step| scenario.over(step) - step.at).max()? + scenario.interval();
    let least = (4 * quarter).as_secs_f64().ceil();
    Some(format!(
        "--for must be at least {least}s with this interval: each quarter must cover crash detection and \
         a few intervals"
    ))
}

/// The predicted numbers of nodes and targets at a step.
struct Expected {
    running: usize,
    started: usize,
    targets: usize,
    gone: Vec<usize>,
}

impl Expected {
    fn new(scenario: &Scenario) -> Self {
        let (nodes, targets) = (scenario.nodes(), scenario.load.targets.unwrap_or(BASIS.targets));
        Self { running: nodes, started: nodes, targets, gone: Vec::new() }
    }

    /// Applies an action to the prediction and returns any problem with it.
    fn take(&mut self, action: &Action) -> Option<String> {
        match action {
            Action::Join(more) => {
                self.running += more;
                self.started += more;
                (self.running > MAX_NODES).then(|| {
                    format!(
                        "join: there would be {} nodes; the limit on one machine is {MAX_NODES}",
                        self.running
                    )
                })
            }
            Action::Leave(picked) | Action::Kill(picked) => self.lose(action.word(), *picked),
            Action::Pause(picked, _) => {
                self.there(action.word(), picked.node).or_else(|| self.enough(action.word(), picked.count, 0))
            }
            Action::Cut(picked, ..) => {
                self.there(action.word(), picked.node).or_else(|| self.enough(action.word(), picked.count, 1))
            }
            Action::Start(number) => self.start_again(*number),
            Action::Targets(TargetChange::Replace(some)) if *some > self.targets => {
                Some(format!("targets: replace: {some}: there are only {}", self.targets))
            }
            Action::Restart(Some(node), _) => self.there(action.word(), *node),
            Action::Targets(TargetChange::Add(more)) => {
                self.targets += more;
                None
            }
            Action::Targets(TargetChange::Remove(fewer)) => {
                let short = *fewer >= self.targets;
                let text =
                    format!("targets: remove: {fewer}: there are {}, and one must remain", self.targets);
                self.targets = self.targets.saturating_sub(*fewer);
                short.then_some(text)
            }
            Action::Restart(None, _) | Action::Receiver(..) | Action::Targets(_) | Action::Configure(..) => {
                None
            }
        }
    }

    fn lose(&mut self, word: &str, picked: Picked) -> Option<String> {
        let problem = self.there(word, picked.node).or_else(|| self.enough(word, picked.count, 1));
        self.running = self.running.saturating_sub(picked.count);
        if let Choice::Node(number) = picked.node {
            self.gone.push(number);
        }
        problem
    }

    fn start_again(&mut self, number: usize) -> Option<String> {
        let Some(place) = self.gone.iter().position(|gone| *gone == number) else {
            return Some(format!(
                "start_again: no earlier step stops node-{number} by number, as `kill: {number}` does"
            ));
        };
        self.gone.remove(place);
        self.running += 1;
        None
    }

    fn there(&self, word: &str, node: Choice) -> Option<String> {
        match node {
            Choice::Node(number) if number > self.started => Some(format!(
                "{word}: node-{number} does not exist yet: {} have been started by then; nodes are \
                 numbered from 1",
                self.started
            )),
            Choice::Node(number) if self.gone.contains(&number) => {
                Some(format!("{word}: node-{number} has been stopped by then; select another node"))
            }
            _ => None,
        }
    }

    fn enough(&self, word: &str, count: usize, must_stay: usize) -> Option<String> {
        let enough = count + must_stay <= self.running;
        (!enough).then(|| match must_stay {
            0 => format!("{word}: {count} nodes: only {} are running at that time", self.running),
            _ => format!("{word}: {count} of {} nodes: one must remain to take over", self.running),
        })
    }
}
