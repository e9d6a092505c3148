//! The losses that a step may cause: the cluster's default guarantees, and overrides from the scenario file.

use std::fmt;
use std::ops::Range;
use std::time::Duration;

use serde::de::Visitor;
use serde::{Deserialize, Deserializer};

use super::{Action, Scenario, Step};
use crate::clock::duration;
use crate::loss_model::{RECOVERY_MS, TAKEOVER_MS};
use crate::relay::PartitionMode;

/// The guaranteed time to replace a node whose connections break (SIGKILL).
const CRASH_DETECTION: Duration = duration(TAKEOVER_MS);
/// The guaranteed time to replace an unresponsive node, and to converge after a partition heals.
const SILENCE_DETECTION: Duration = duration(RECOVERY_MS);
/// A node that is unresponsive for less than this keeps its targets.
const UNRESPONSIVE_GRACE: Duration = Duration::from_secs(5);
/// The default limit for the age of a target's newest stored sample, in addition to the scrape interval.
const DEFAULT_MAX_DELAY: Duration = Duration::from_secs(15);
/// After a fault of the receiver, samples may be late for this long: a backoff, and the wait for a lost node.
const RECEIVER_RECOVERY: Duration = Duration::from_secs(45);

/// An upper bound on a count.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Limit {
    /// At most this many.
    AtMost(u64),
    /// Unlimited.
    Any,
}

impl Limit {
    /// Returns whether `count` is within the limit.
    #[must_use]
    pub fn permits(self, count: u64) -> bool {
        match self {
            Self::AtMost(max) => count <= max,
            Self::Any => true,
        }
    }

    /// Returns the more permissive of two limits.
    #[must_use]
    pub fn or(self, other: Self) -> Self {
        match (self, other) {
            (Self::AtMost(a), Self::AtMost(b)) => Self::AtMost(a.max(b)),
            _ => Self::Any,
        }
    }
}

impl fmt::Display for Limit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::AtMost(max) => write!(f, "{max}"),
            Self::Any => f.write_str("any"),
        }
    }
}

impl serde::Serialize for Limit {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::AtMost(max) => serializer.serialize_u64(*max),
            Self::Any => serializer.serialize_str("any"),
        }
    }
}

impl<'de> Deserialize<'de> for Limit {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(LimitVisitor)
    }
}

struct LimitVisitor;

impl Visitor<'_> for LimitVisitor {
    type Value = Limit;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a non-negative integer, or any")
    }

    fn visit_u64<E: serde::de::Error>(self, max: u64) -> Result<Limit, E> {
        Ok(Limit::AtMost(max))
    }

    fn visit_str<E: serde::de::Error>(self, text: &str) -> Result<Limit, E> {
        match text {
            "any" => Ok(Limit::Any),
            number => number.parse().map(Limit::AtMost).map_err(|_| {
                E::custom(format!("{text:?} is not a limit: use a non-negative integer, or any"))
            }),
        }
    }
}

/// The losses that a step may cause.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize)]
pub struct Allowance {
    /// The slots that each affected target may miss. A node fault affects that node's targets, and any other
    /// step affects all targets.
    pub gaps: Limit,
    /// Samples beyond the first in their slots.
    pub duplicates: Limit,
    /// Samples that a receiver rejects: out of order, or with a conflicting value for a timestamp.
    pub refused: Limit,
    /// Staleness markers that are missing or false.
    pub markers: Limit,
    /// Targets that change their owner.
    pub moved: Limit,
}

/// Overrides from the scenario file. Unset fields keep the default guarantee.
#[derive(Clone, Copy, Debug, Default, Deserialize, PartialEq, Eq)]
#[serde(deny_unknown_fields, default)]
pub struct AllowanceOverride {
    /// See [`Allowance::gaps`].
    pub gaps: Option<Limit>,
    /// See [`Allowance::duplicates`].
    pub duplicates: Option<Limit>,
    /// See [`Allowance::refused`].
    pub refused: Option<Limit>,
    /// See [`Allowance::markers`].
    pub markers: Option<Limit>,
    /// See [`Allowance::moved`].
    pub moved: Option<Limit>,
}

impl Allowance {
    /// The guarantee for planned changes: no losses.
    pub const NO_LOSS: Self = Self {
        gaps: Limit::AtMost(0),
        duplicates: Limit::AtMost(0),
        refused: Limit::AtMost(0),
        markers: Limit::AtMost(0),
        moved: Limit::Any,
    };

    /// Combines two allowances, using the more permissive limit for each field.
    #[must_use]
    pub fn or(self, other: Self) -> Self {
        Self {
            gaps: self.gaps.or(other.gaps),
            duplicates: self.duplicates.or(other.duplicates),
            refused: self.refused.or(other.refused),
            markers: self.markers.or(other.markers),
            moved: self.moved.or(other.moved),
        }
    }

    fn with_overrides(self, overrides: AllowanceOverride) -> Self {
        Self {
            gaps: overrides.gaps.unwrap_or(self.gaps),
            duplicates: overrides.duplicates.unwrap_or(self.duplicates),
            refused: overrides.refused.unwrap_or(self.refused),
            markers: overrides.markers.unwrap_or(self.markers),
            moved: overrides.moved.unwrap_or(self.moved),
        }
    }
}

impl Action {
    /// Returns the default time allowed for detection and takeover: 5 s if connections break, 10 s for silent
    /// failures.
    #[must_use]
    pub fn detection(&self) -> Duration {
        match self {
            Self::Kill(_) | Self::Partition(_, _, PartitionMode::Reset) => CRASH_DETECTION,
            Self::Pause(..) | Self::Partition(..) => SILENCE_DETECTION,
            _ => Duration::ZERO,
        }
    }

    /// Returns whether the fault ends before other nodes need to react.
    fn is_short(&self) -> bool {
        matches!(self, Self::Pause(_, duration) | Self::Partition(_, duration, PartitionMode::Stall) if *duration < UNRESPONSIVE_GRACE)
    }
}

impl Scenario {
    /// Returns the time allowed for detecting a step.
    #[must_use]
    pub fn detection(&self, step: &Step) -> Duration {
        step.detection
            .or(self.detection.filter(|_| step.action.is_fault()))
            .unwrap_or_else(|| step.action.detection())
    }

    /// Returns the allowance of a step, which applies from its start until [`Self::allowance_end`].
    #[must_use]
    pub fn allowance(&self, step: &Step) -> Allowance {
        let slots = |time| slots(time, self.interval());
        let no_loss = Allowance::NO_LOSS;
        let guaranteed = match &step.action {
            // The node misses the slots during the pause and possibly the one in which it resumes. It keeps
            // its targets.
            Action::Pause(_, duration) if step.action.is_short() => {
                Allowance { gaps: Limit::AtMost(slots(*duration) + 1), moved: Limit::AtMost(0), ..no_loss }
            }
            Action::Partition(..) if step.action.is_short() => {
                Allowance { moved: Limit::AtMost(0), ..no_loss }
            }
            Action::Kill(_) => Allowance {
                gaps: Limit::AtMost(slots(self.detection(step) + self.batch_deadline)),
                ..no_loss
            },
            // Samples on the killed node's disk arrive after those of the new owner.
            Action::Start(_) if self.follows_a_kill(step) => Allowance { refused: Limit::Any, ..no_loss },
            // The paused node's unsent samples arrive after those of the new owner.
            Action::Pause(..) => Allowance {
                gaps: Limit::AtMost(slots(self.detection(step) + self.batch_deadline)),
                refused: Limit::Any,
                markers: Limit::Any,
                ..no_loss
            },
            // Both sides can reach all targets, so gaps and duplicates cannot both be avoided.
            Action::Partition(..) => Allowance {
                gaps: Limit::Any,
                duplicates: Limit::Any,
                refused: Limit::Any,
                markers: Limit::Any,
                ..no_loss
            },
            _ => no_loss,
        };
        guaranteed.with_overrides(step.allow)
    }

    /// Returns the highest allowed age of a target's newest stored sample in a period of the run in which a
    /// target may miss `gaps` slots. There is no limit around a fault of the receiver, or by default for a
    /// configuration from a file, whose batching is unknown.
    #[must_use]
    pub fn age_limit(&self, period: Range<Duration>, gaps: Limit) -> Option<Duration> {
        let limit = self.max_age.or(self.default_age_limit())?;
        let Limit::AtMost(gaps) = gaps else { return None };

        let delays_period = |step: &Step| {
            let recovered_at = step.at + step.action.duration() + RECEIVER_RECOVERY;
            matches!(step.action, Action::Receiver(..))
                && step.at < period.end + limit
                && period.start < recovered_at
        };
        let missed = self.interval().saturating_mul(u32::try_from(gaps).unwrap_or(u32::MAX));
        (!self.steps.iter().any(delays_period)).then(|| limit.saturating_add(missed))
    }

    fn default_age_limit(&self) -> Option<Duration> {
        self.cluster.config.is_none().then(|| self.interval() + DEFAULT_MAX_DELAY)
    }

    fn follows_a_kill(&self, step: &Step) -> bool {
        self.steps.iter().any(|earlier| earlier.at < step.at && matches!(earlier.action, Action::Kill(_)))
    }

    /// Returns the time, from the start of the scenario, at which the allowance of a step expires.
    #[must_use]
    pub fn allowance_end(&self, step: &Step) -> Duration {
        let recovery_time = match step.action {
            Action::Kill(_) => self.detection(step),
            Action::Start(_) if self.follows_a_kill(step) => CRASH_DETECTION,
            Action::Pause(..) | Action::Partition(..) if step.action.is_short() => CRASH_DETECTION,
            Action::Pause(..) | Action::Partition(..) => SILENCE_DETECTION,
            _ => Duration::ZERO,
        };
        step.at + step.action.duration() + recovery_time + self.interval()
    }
}

/// How many slots fit into a time, rounded up.
pub(crate) fn slots(time: Duration, interval: Duration) -> u64 {
    u64::try_from(time.as_nanos().div_ceil(interval.as_nanos().max(1))).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::load::Load;
    use crate::scenario::{NodeSelection, NodeSelector};

    const SECS: fn(u64) -> Duration = Duration::from_secs;

    fn step(action: Action) -> Step {
        Step { at: SECS(10), action, allow: AllowanceOverride::default(), detection: None, line: 1 }
    }

    fn scenario(interval: u64) -> Scenario {
        Scenario { load: Load { interval: Some(SECS(interval)), ..Load::default() }, ..Scenario::default() }
    }

    fn any_node() -> NodeSelection {
        NodeSelection::one(NodeSelector::Any)
    }

    #[test]
    fn slot_count_is_rounded_up() {
        assert_eq!(
            [
                slots(SECS(8), SECS(2)),
                slots(SECS(8), SECS(3)),
                slots(SECS(8), SECS(15)),
                slots(SECS(0), SECS(2))
            ],
            [4, 3, 1, 0]
        );
    }

    #[test]
    fn planned_changes_allow_no_loss() {
        for action in [
            Action::Join(6),
            Action::Leave(any_node()),
            Action::Restart(None, SECS(0)),
            Action::Receiver(super::super::ReceiverFault::Fails(503), SECS(60)),
        ] {
            assert_eq!(scenario(2).allowance(&step(action)), Allowance::NO_LOSS);
        }
    }

    #[test]
    fn crash_allows_gaps_during_detection_but_no_duplicates() {
        let kill = step(Action::Kill(any_node()));
        let limit =
            |scenario: &Scenario| (scenario.allowance(&kill).gaps, scenario.allowance(&kill).duplicates);
        assert_eq!(limit(&scenario(2)), (Limit::AtMost(3), Limit::AtMost(0)));
        assert_eq!(limit(&scenario(15)), (Limit::AtMost(1), Limit::AtMost(0)));
        assert_eq!(
            limit(&Scenario { detection: Some(SECS(2)), ..scenario(1) }),
            (Limit::AtMost(2), Limit::AtMost(0))
        );
        let overrides = Step { detection: Some(SECS(8)), ..kill.clone() };
        assert_eq!(scenario(1).allowance(&overrides).gaps, Limit::AtMost(8));
        assert_eq!(scenario(1).allowance_end(&kill), SECS(16));
    }

    #[test]
    fn short_faults_move_nothing_and_long_ones_expire() {
        let (short, long) =
            (step(Action::Pause(any_node(), SECS(4))), step(Action::Pause(any_node(), SECS(20))));
        assert_eq!(scenario(1).allowance(&short).moved, Limit::AtMost(0));
        assert_eq!(
            (scenario(1).allowance(&long).gaps, scenario(1).allowance(&long).moved),
            (Limit::AtMost(10), Limit::Any)
        );
        assert_eq!(scenario(1).allowance_end(&long), SECS(10 + 20 + 10 + 1));
        let reset = step(Action::Partition(any_node(), SECS(2), PartitionMode::Reset));
        assert_eq!(
            scenario(1).allowance(&reset).duplicates,
            Limit::Any,
            "a reset connection is detected immediately"
        );
    }

    #[test]
    fn age_limit_grows_with_allowed_gaps_and_pauses_around_an_outage() {
        let outage = step(Action::Receiver(super::super::ReceiverFault::Down, SECS(5)));
        let scenario = Scenario { steps: vec![outage], ..scenario(2) };

        assert_eq!(scenario.age_limit(SECS(0)..SECS(10), Limit::AtMost(0)), None);
        assert_eq!(scenario.age_limit(SECS(60)..SECS(70), Limit::AtMost(0)), Some(SECS(17)));
        assert_eq!(scenario.age_limit(SECS(60)..SECS(70), Limit::AtMost(3)), Some(SECS(23)));
        assert_eq!(scenario.age_limit(SECS(60)..SECS(70), Limit::Any), None);
    }

    #[test]
    fn file_overrides_the_default_allowance() {
        let kill = Step {
            allow: AllowanceOverride {
                gaps: Some(Limit::AtMost(0)),
                markers: Some(Limit::Any),
                ..AllowanceOverride::default()
            },
            ..step(Action::Kill(any_node()))
        };
        let allow = scenario(1).allowance(&kill);
        assert_eq!(
            (allow.gaps, allow.markers, allow.duplicates),
            (Limit::AtMost(0), Limit::Any, Limit::AtMost(0))
        );
        assert!(Limit::Any.permits(u64::MAX) && Limit::AtMost(2).permits(2) && !Limit::AtMost(2).permits(3));
    }
}
