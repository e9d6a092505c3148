//! Parses scenario files. The format is YAML because users write the files by hand next to Kubernetes
//! manifests, it supports comments, and its parser reports locations. Every error gives the line, cause and
//! remedy.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::Deserialize;
use serde_saphyr::{Error, Spanned};
use syntax::nearest;

use super::check::{Problem, ScenarioError, check};
use super::guarantee::AllowanceOverride;
use super::selector::{NodeSelection, NodeSelector};
use super::{Action, ClusterSpec, ConfigChange, ReceiverFault, Scenario, Step, TargetChange, read_text};
use crate::load::{self, Load};
use crate::logs::flow::LogLoad;
use crate::relay::PartitionMode;

/// The maximum file size.
const MAX_BYTES: u64 = 1 << 20;

/// Reads a scenario file. Paths in it are relative to its directory.
///
/// # Errors
///
/// Fails if the file cannot be read, or with all problems found in it.
pub fn read(path: &Path) -> Result<Scenario, ScenarioError> {
    let file = path.display().to_string();
    let file_error =
        |text: String| ScenarioError { file: file.clone(), problems: vec![Problem { line: 0, text }] };
    let length = std::fs::metadata(path)
        .map_err(|error| file_error(format!("failed to read the file: {error}")))?
        .len();
    if length > MAX_BYTES {
        return Err(file_error(format!(
            "the file has {length} bytes, more than the limit of {MAX_BYTES} for a scenario; check the path"
        )));
    }
    let text = read_text(path).map_err(file_error)?;
    let mut scenario = parse(&file, &text)?;
    let base_dir = path.parent().unwrap_or(Path::new(""));
    if scenario.name.is_empty() {
        scenario.name = path.file_stem().unwrap_or_default().to_string_lossy().into_owned();
    }
    if let Some(config) = &mut scenario.cluster.config {
        *config = base_dir.join(&config);
    }
    for step in &mut scenario.steps {
        if let Action::Configure(ConfigChange::Template(template), _) = &mut step.action {
            *template = base_dir.join(&template);
        }
    }
    Ok(scenario)
}

/// Parses a scenario. `file` is used in error messages.
///
/// # Errors
///
/// Returns all problems found.
pub fn parse(file: &str, text: &str) -> Result<Scenario, ScenarioError> {
    let options =
        serde_saphyr::options! { with_snippet: false, coerce_quoted_scalars: true, null_as_string: true };
    let scenario_error = |problems| ScenarioError { file: file.to_owned(), problems };
    let parsed: ScenarioFile = serde_saphyr::from_str_with_options(text, options)
        .map_err(|error| scenario_error(vec![problem(&error)]))?;
    let scenario = parsed.scenario().map_err(scenario_error)?;
    let problems = check(&scenario);
    if problems.is_empty() { Ok(scenario) } else { Err(scenario_error(problems)) }
}

/// Converts a parser error to a user-facing problem.
fn problem(error: &Error) -> Problem {
    let error = error.without_snippet();
    let line = error.location().map_or(0, |location| location.line());
    let text = match error {
        Error::SerdeUnknownField { field, expected, .. }
            if field == "fleet" && expected.contains(&"cluster") =>
        {
            "the key `fleet` was removed; rename it to `cluster`".to_owned()
        }
        Error::SerdeUnknownField { field, expected, .. } => unknown("key", field, expected),
        Error::SerdeUnknownVariant { variant, expected, .. } => unknown("value", variant, expected),
        Error::SerdeMissingField { field, .. } => format!("`{field}` is missing"),
        Error::Eof { .. } => "unexpected end of file; a scenario needs at least `steps`".to_owned(),
        Error::Message { msg, .. } => msg.clone(),
        Error::SerdeInvalidType { unexpected, expected, .. } => {
            format!("found {unexpected}, expected {expected}")
        }
        other => {
            let text = other.to_string();
            let index = text.rfind(" at line ").unwrap_or(text.len());
            text[..index].to_owned()
        }
    };
    Problem { line, text }
}

fn unknown(kind: &str, actual: &str, expected: &[&str]) -> String {
    let suggestion = nearest(expected.iter().map(|candidate| (actual, *candidate)));
    suggestion.map_or_else(
        || format!("unknown {kind} `{actual}`; expected one of: {}", expected.join(", ")),
        |suggestion| format!("unknown {kind} `{actual}`; {suggestion}"),
    )
}

/// The file.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ScenarioFile {
    #[serde(default)]
    name: String,
    #[serde(default)]
    cluster: ClusterSection,
    #[serde(default)]
    targets: Load,
    #[serde(default)]
    logs: Option<LogLoad>,
    #[serde(default, deserialize_with = "load::duration")]
    steady_after: Option<Duration>,
    #[serde(default, deserialize_with = "load::duration")]
    max_age: Option<Duration>,
    #[serde(default, deserialize_with = "load::duration")]
    detection: Option<Duration>,
    #[serde(default, rename = "for", deserialize_with = "load::duration")]
    length: Option<Duration>,
    steps: Vec<Spanned<StepEntry>>,
}

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct ClusterSection {
    nodes: Option<usize>,
    arguments: Vec<String>,
    environment: BTreeMap<String, String>,
    config: Option<PathBuf>,
}

/// One step, with one of the actions.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct StepEntry {
    #[serde(default, deserialize_with = "load::duration")]
    at: Option<Duration>,
    #[serde(default)]
    join: Option<usize>,
    #[serde(default)]
    leave: Option<NodeSelection>,
    #[serde(default)]
    kill: Option<NodeSelection>,
    #[serde(default)]
    start_again: Option<usize>,
    #[serde(default)]
    pause: Option<NodeFault>,
    #[serde(default)]
    cut: Option<NodeFault>,
    #[serde(default)]
    restart: Option<RestartEntry>,
    #[serde(default)]
    receiver: Option<ReceiverFaultEntry>,
    #[serde(default)]
    targets: Option<TargetsEntry>,
    #[serde(default)]
    configure: Option<ConfigureEntry>,
    #[serde(default)]
    allow: AllowanceOverride,
    #[serde(default, deserialize_with = "load::duration")]
    detection: Option<Duration>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct NodeFault {
    node: NodeSelector,
    #[serde(default)]
    count: Option<usize>,
    #[serde(rename = "for", deserialize_with = "load::duration")]
    length: Option<Duration>,
    #[serde(default)]
    mode: Mode,
}

#[derive(Clone, Copy, Default, Deserialize, PartialEq)]
#[serde(rename_all = "lowercase")]
enum Mode {
    #[default]
    Stall,
    Reset,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RestartEntry {
    #[serde(default)]
    node: Option<NodeSelector>,
    #[serde(default, deserialize_with = "load::duration")]
    apart: Option<Duration>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ReceiverFaultEntry {
    fault: FaultKind,
    #[serde(rename = "for", deserialize_with = "load::duration")]
    length: Option<Duration>,
    #[serde(default)]
    status: Option<u16>,
    #[serde(default, deserialize_with = "load::duration")]
    delay: Option<Duration>,
}

#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum FaultKind {
    Down,
    Error,
    Slow,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct TargetsEntry {
    #[serde(default)]
    add: Option<usize>,
    #[serde(default)]
    remove: Option<usize>,
    #[serde(default)]
    replace: Option<usize>,
    #[serde(default)]
    churn: Option<bool>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ConfigureEntry {
    #[serde(default)]
    template: Option<PathBuf>,
    #[serde(default)]
    append: Option<String>,
    #[serde(default, deserialize_with = "load::duration")]
    apart: Option<Duration>,
}

impl ScenarioFile {
    fn scenario(self) -> Result<Scenario, Vec<Problem>> {
        let mut problems = Vec::new();
        if self.targets.series.is_some() && self.targets.mix.is_some() {
            problems.push(Problem {
                line: 0,
                text: "targets: `series` and `mix` are mutually exclusive; remove one".to_owned(),
            });
        }
        let mut steps = Vec::new();
        for entry in self.steps {
            let line = entry.referenced.line();
            match entry.value.step(line) {
                Ok(step) => steps.push(step),
                Err(text) => problems.push(Problem { line, text }),
            }
        }
        let ClusterSection { nodes, arguments, environment, config } = self.cluster;
        let cluster =
            ClusterSpec { nodes, arguments, environment: environment.into_iter().collect(), config };
        let Self { name, targets: load, logs, steady_after, max_age, detection, length, .. } = self;
        if problems.is_empty() {
            Ok(Scenario {
                name,
                cluster,
                load,
                logs,
                steady_after,
                max_age,
                detection,
                length,
                steps,
                ..Scenario::default()
            })
        } else {
            Err(problems)
        }
    }
}

impl StepEntry {
    fn step(self, line: u64) -> Result<Step, String> {
        let at =
            self.at.ok_or("the step has no `at`: set its time since the first samples, such as at: 15s")?;
        let (allow, detection) = (self.allow, self.detection);
        let mut actions = self.actions()?;
        match (actions.pop(), actions.len()) {
            (Some(action), 0) => Ok(Step { at, action, allow, detection, line }),
            (None, _) => {
                Err("the step has no action: add one of join, leave, kill, pause, cut, restart, receiver, \
                     targets, configure, start_again"
                    .to_owned())
            }
            (Some(last), _) => {
                let keywords: Vec<&str> = actions.iter().chain([&last]).map(Action::keyword).collect();
                Err(format!(
                    "the step has several actions, {}: use one step per action; steps may share the same \
                     `at`",
                    keywords.join(" and ")
                ))
            }
        }
    }

    fn actions(self) -> Result<Vec<Action>, String> {
        let node_fault = |node_fault: NodeFault| {
            let selection =
                NodeSelection { count: node_fault.count.unwrap_or(1), ..NodeSelection::one(node_fault.node) };
            (selection, node_fault.length.unwrap_or_default(), node_fault.mode)
        };
        let pause =
            self.pause.map(node_fault).map(|(selection, duration, _)| Action::Pause(selection, duration));
        let cut = self
            .cut
            .map(node_fault)
            .map(|(selection, duration, mode)| Action::Partition(selection, duration, mode.into()));
        let restart =
            self.restart.map(|rolling| Action::Restart(rolling.node, rolling.apart.unwrap_or_default()));
        let candidates = [
            self.join.map(Action::Join),
            self.leave.map(Action::Leave),
            self.kill.map(Action::Kill),
            self.start_again.map(Action::Start),
            pause,
            cut,
            restart,
            self.receiver.map(ReceiverFaultEntry::action).transpose()?,
            self.targets.map(TargetsEntry::action).transpose()?,
            self.configure.map(ConfigureEntry::action).transpose()?,
        ];
        Ok(candidates.into_iter().flatten().collect())
    }
}

impl From<Mode> for PartitionMode {
    fn from(mode: Mode) -> Self {
        match mode {
            Mode::Stall => Self::Stall,
            Mode::Reset => Self::Reset,
        }
    }
}

impl ReceiverFaultEntry {
    fn action(self) -> Result<Action, String> {
        let fault = match (self.fault, self.status, self.delay) {
            (FaultKind::Down, None, None) => ReceiverFault::Down,
            (FaultKind::Error, status, None) => ReceiverFault::Fails(status.unwrap_or(503)),
            (FaultKind::Slow, None, Some(delay)) => ReceiverFault::Slow(delay),
            (FaultKind::Slow, ..) => {
                return Err(
                    "receiver: `fault: slow` needs `delay`, such as delay: 2s, and does not accept `status`"
                        .to_owned(),
                );
            }
            _ => {
                return Err("receiver: `status` requires `fault: error`, and `delay` requires `fault: slow`"
                    .to_owned());
            }
        };
        Ok(Action::Receiver(fault, self.length.unwrap_or_default()))
    }
}

impl TargetsEntry {
    fn action(self) -> Result<Action, String> {
        match (self.add, self.remove, self.replace, self.churn) {
            (Some(added), None, None, None) => Ok(Action::Targets(TargetChange::Add(added))),
            (None, Some(removed), None, None) => Ok(Action::Targets(TargetChange::Remove(removed))),
            (None, None, Some(replaced), None) => Ok(Action::Targets(TargetChange::Replace(replaced))),
            (None, None, None, Some(true)) => Ok(Action::Targets(TargetChange::Churn)),
            _ => Err("targets: set exactly one of `add: 10`, `remove: 10`, `replace: 10` or `churn: true`"
                .to_owned()),
        }
    }
}

impl ConfigureEntry {
    fn action(self) -> Result<Action, String> {
        let change = match (self.template, self.append) {
            (Some(template), None) => ConfigChange::Template(template),
            (None, Some(blocks)) => ConfigChange::Append(blocks),
            _ => return Err("configure: set exactly one of `template: FILE` and `append: BLOCKS`".to_owned()),
        };
        Ok(Action::Configure(change, self.apart.unwrap_or_default()))
    }
}

#[cfg(test)]
mod tests;
