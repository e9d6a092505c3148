//! Scenarios: timed actions on a cluster and the losses that each may cause. They are validated before
//! anything starts, and `engine` runs them.

mod check;
mod file;
mod guarantee;
mod selector;

use std::path::{Path, PathBuf};
use std::time::Duration;

pub use check::{Problem, ScenarioError, check};
pub use file::{parse, read};
pub use guarantee::{Allowance, AllowanceOverride, Limit};
pub use selector::{NodeSelection, NodeSelector};

use crate::load::{Load, LoadDefaults};
use crate::logs::flow::LogLoad;
pub use crate::receiver::ReceiverFault;
use crate::relay::PartitionMode;

/// The default load.
pub const DEFAULT_LOAD: LoadDefaults =
    LoadDefaults { targets: 60, series: 500, interval: Duration::from_secs(2) };
/// The default number of nodes.
pub const DEFAULT_NODES: usize = 3;
/// The duration of the default scenario.
const DEFAULT_LENGTH: Duration = Duration::from_secs(60);
/// The default observation time after the last step, in addition to the step's duration and four intervals.
const OBSERVATION_TIME: Duration = Duration::from_secs(15);

/// A scenario.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Scenario {
    /// The name in the report.
    pub name: String,
    /// The nodes.
    pub cluster: ClusterSpec,
    /// The load.
    pub load: Load,
    /// Log lines that the initial nodes tail during the run, each from its own files.
    pub logs: Option<LogLoad>,
    /// The time of the baseline for memory, descriptor and disk usage, which must not have grown at the end.
    pub steady_after: Option<Duration>,
    /// The highest allowed age of a target's newest stored sample; see [`Scenario::age_limit`].
    pub max_age: Option<Duration>,
    /// The time allowed for detecting a fault. Defaults to [`Action::detection`].
    pub detection: Option<Duration>,
    /// How long a user's configuration holds samples back, which a kill can then lose. The engine sets it.
    pub batch_deadline: Duration,
    /// The total duration, measured from the first samples.
    pub length: Option<Duration>,
    /// The steps, in time order.
    pub steps: Vec<Step>,
}

/// The nodes of a scenario.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ClusterSpec {
    /// The initial number of nodes. Defaults to [`DEFAULT_NODES`].
    pub nodes: Option<usize>,
    /// Additional arguments for every node.
    pub arguments: Vec<String>,
    /// Additional environment variables for every node.
    pub environment: Vec<(String, String)>,
    /// A configuration template. If unset, a configuration is generated.
    pub config: Option<PathBuf>,
}

/// A scheduled action.
#[derive(Clone, Debug, PartialEq)]
pub struct Step {
    /// The start time, measured from the first samples.
    pub at: Duration,
    /// The action.
    pub action: Action,
    /// The overrides of the default allowance.
    pub allow: AllowanceOverride,
    /// The override of the detection time.
    pub detection: Option<Duration>,
    /// The line of the file, from 1; 0 for steps that are not from a file.
    pub line: u64,
}

/// The action of a step.
#[derive(Clone, Debug, PartialEq)]
pub enum Action {
    /// Starts this many nodes concurrently.
    Join(usize),
    /// Stops nodes gracefully (SIGTERM).
    Leave(NodeSelection),
    /// Kills nodes (SIGKILL).
    Kill(NodeSelection),
    /// Starts the stopped or killed node with this number again, on its existing storage.
    Start(usize),
    /// Suspends nodes (SIGSTOP) for a time, then resumes them (SIGCONT).
    Pause(NodeSelection, Duration),
    /// Partitions nodes from the others for a time. Targets and the receiver remain reachable.
    Partition(NodeSelection, Duration, PartitionMode),
    /// Restarts the selected node, or all nodes one at a time with a delay between them.
    Restart(Option<NodeSelector>, Duration),
    /// Injects a receiver fault for a time.
    Receiver(ReceiverFault, Duration),
    /// Adds, removes or changes targets.
    Targets(TargetChange),
    /// Reconfigures the nodes one at a time, with a delay between them.
    Configure(ConfigChange, Duration),
}

/// A change to the targets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TargetChange {
    /// Adds this many targets.
    Add(usize),
    /// Removes this many targets.
    Remove(usize),
    /// Replaces this many of the oldest targets, as when pods are replaced.
    Replace(usize),
    /// Gives the churning series new identities immediately.
    Churn,
}

/// A configuration change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ConfigChange {
    /// Replaces the configuration with this template.
    Template(PathBuf),
    /// Appends these blocks to the current configuration.
    Append(String),
}

impl Scenario {
    /// Returns the default scenario: a node joins, one leaves gracefully and one is killed, at successive
    /// quarters of the duration.
    #[must_use]
    pub fn join_leave_kill(nodes: usize, length: Option<Duration>) -> Self {
        let length = length.unwrap_or(DEFAULT_LENGTH);
        let step = |quarter, action| Step {
            at: length * quarter / 4,
            action,
            allow: AllowanceOverride::default(),
            detection: None,
            line: 0,
        };
        let steps = vec![
            step(1, Action::Join(1)),
            step(2, Action::Leave(NodeSelection::one(NodeSelector::Node(nodes)))),
            step(3, Action::Kill(NodeSelection::one(NodeSelector::Oldest))),
        ];
        let cluster = ClusterSpec { nodes: Some(nodes), ..ClusterSpec::default() };
        Self { name: "join, leave, kill".to_owned(), cluster, length: Some(length), steps, ..Self::default() }
    }

    /// Nodes at the start.
    #[must_use]
    pub fn nodes(&self) -> usize {
        self.cluster.nodes.unwrap_or(DEFAULT_NODES)
    }

    /// How often each target is scraped.
    #[must_use]
    pub fn interval(&self) -> Duration {
        self.load.interval(DEFAULT_LOAD)
    }

    /// Returns the total duration.
    #[must_use]
    pub fn length(&self) -> Duration {
        let end = |step: &Step| step.at + step.action.duration() + OBSERVATION_TIME + 4 * self.interval();
        self.length.unwrap_or_else(|| self.steps.iter().map(end).max().unwrap_or(DEFAULT_LENGTH))
    }

    /// Returns whether the scenario has partitions and therefore needs relays.
    #[must_use]
    pub fn has_partitions(&self) -> bool {
        self.steps.iter().any(|step| matches!(step.action, Action::Partition(..)))
    }

    /// Returns the maximum number of targets, including those added later.
    #[must_use]
    pub fn max_targets(&self) -> usize {
        let initial = self.load.targets.unwrap_or(DEFAULT_LOAD.targets);
        let mut current = initial;
        let mut max = initial;
        for step in &self.steps {
            match step.action {
                Action::Targets(TargetChange::Add(added) | TargetChange::Replace(added)) => current += added,
                Action::Targets(TargetChange::Remove(removed)) => current = current.saturating_sub(removed),
                _ => {}
            }
            max = max.max(current);
        }
        max
    }
}

impl Action {
    /// Returns the scheduled duration of the action, excluding the time that nodes need to react.
    #[must_use]
    pub fn duration(&self) -> Duration {
        match self {
            Self::Pause(_, duration) | Self::Partition(_, duration, _) | Self::Receiver(_, duration) => {
                *duration
            }
            Self::Leave(selection) | Self::Kill(selection) => {
                selection.apart * u32::try_from(selection.count.saturating_sub(1)).unwrap_or(u32::MAX)
            }
            Self::Join(_) | Self::Start(_) | Self::Restart(..) | Self::Targets(_) | Self::Configure(..) => {
                Duration::ZERO
            }
        }
    }

    /// Returns whether the action is a fault that the cluster must detect, so that other nodes take over the
    /// targets.
    #[must_use]
    pub fn is_fault(&self) -> bool {
        matches!(self, Self::Kill(_) | Self::Pause(..) | Self::Partition(..))
    }

    /// Returns a short description for the report.
    #[must_use]
    pub fn description(&self) -> String {
        let keyword = self.keyword();
        match self {
            Self::Receiver(ReceiverFault::Down, _) => format!("{keyword} down"),
            Self::Receiver(ReceiverFault::Fails(status), _) => format!("{keyword} {status}"),
            Self::Receiver(ReceiverFault::Slow(_), _) => format!("{keyword} slow"),
            Self::Targets(TargetChange::Add(added)) => format!("{keyword} +{added}"),
            Self::Targets(TargetChange::Remove(removed)) => format!("{keyword} -{removed}"),
            Self::Targets(TargetChange::Replace(replaced)) => format!("{keyword} ±{replaced}"),
            Self::Targets(TargetChange::Churn) => format!("{keyword} churn"),
            _ => keyword.to_owned(),
        }
    }

    /// Returns the key of the action in scenario files.
    #[must_use]
    pub fn keyword(&self) -> &'static str {
        match self {
            Self::Join(_) => "join",
            Self::Leave(_) => "leave",
            Self::Kill(_) => "kill",
            Self::Start(_) => "start_again",
            Self::Pause(..) => "pause",
            Self::Partition(..) => "cut",
            Self::Restart(..) => "restart",
            Self::Receiver(..) => "receiver",
            Self::Targets(_) => "targets",
            Self::Configure(..) => "configure",
        }
    }
}

/// Reads a text file, detecting its encoding.
pub(crate) fn read_text(path: &Path) -> Result<String, String> {
    let bytes = std::fs::read(path).map_err(|error| format!("failed to read the file: {error}"))?;
    syntax::decode_text(&bytes).map(std::borrow::Cow::into_owned).map_err(|error| error.to_string())
}
