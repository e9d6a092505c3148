//! The evidence about some data, and the function that derives its outcome.

use serde::{Deserialize, Serialize};

use crate::report::Outcome;

/// What a step has observed, and the facts that put this into context. It is immutable.
///
/// Responses contain only its outcome, which is an observation for the node that receives it.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(from = "Outcome", into = "Outcome")]
pub struct Evidence {
    /// What happens to the data that the step has examined.
    observed: Outcome,
    /// In the order in which the view has widened, as from one series to its target and then to all nodes.
    facts: Vec<Fact>,
}

/// Something outside a step that is known about the subject.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Fact {
    /// The data may take a path that could not be checked.
    UncheckedPath,
    /// Some matching targets are down, and were not followed.
    UnfollowedFailures,
    /// The unknown name is that of a metric, and some series could not be searched for it.
    UnsearchedMetric,
    /// Several branches each drop some items, so another one may send those that this one drops.
    ComplementaryFilters,
    /// The best outcome among the other nodes, targets or applications that have series of the subject.
    OtherSeries(Outcome),
    /// The best outcome among the sources and branches that have logs or spans of the subject.
    OtherItems(Outcome),
    /// The same pipeline sends other requested series, or sends these to another endpoint.
    PipelineSends,
    /// The step is about a part of the subject that is missing, such as one pod, and another part is sent.
    RestIsSent,
    /// The series are sent, but not under the requested name.
    Renamed,
}

impl Evidence {
    /// Returns this evidence with one more fact.
    pub(crate) fn with(&self, fact: Fact) -> Self {
        Self { observed: self.observed, facts: [&self.facts[..], &[fact]].concat() }
    }
}

impl From<Outcome> for Evidence {
    fn from(observed: Outcome) -> Self {
        Self { observed, facts: Vec::new() }
    }
}

impl From<Evidence> for Outcome {
    fn from(evidence: Evidence) -> Self {
        outcome(&evidence)
    }
}

/// Compares the outcomes, so that the step of a peer equals the same step of this node.
impl PartialEq for Evidence {
    fn eq(&self, other: &Self) -> bool {
        outcome(self) == outcome(other)
    }
}

/// Decides the outcome. "Sent" and "Not sent" require that every path was checked, and that all data agrees.
pub(crate) fn outcome(evidence: &Evidence) -> Outcome {
    use Outcome::{NotFound, NotSent, Partial, Pending, Renamed, Sent, Unconfirmed};

    evidence.facts.iter().fold(evidence.observed, |so_far, fact| match (so_far, fact) {
        (Sent | NotSent, Fact::UncheckedPath)
        | (Sent, Fact::UnfollowedFailures)
        | (NotFound, Fact::UnsearchedMetric)
        | (_, Fact::ComplementaryFilters)
        | (NotSent, Fact::OtherItems(Unconfirmed))
        | (Unconfirmed, Fact::PipelineSends) => Unconfirmed,

        (NotSent, Fact::OtherSeries(Sent | Renamed | Partial))
        | (NotSent, Fact::OtherItems(Sent | Renamed | Partial | Pending))
        | (_, Fact::PipelineSends | Fact::RestIsSent) => Partial,

        (_, Fact::Renamed) => Renamed,
        _ => so_far,
    })
}

#[cfg(test)]
mod tests {
    use super::Fact::{
        ComplementaryFilters, OtherItems, OtherSeries, PipelineSends, RestIsSent, UncheckedPath,
        UnfollowedFailures, UnsearchedMetric,
    };
    use super::*;
    use crate::report::Outcome::{
        Ambiguous, NotFound, NotSent, Partial, Pending, Renamed, Sent, Unconfirmed,
    };

    #[test]
    fn outcome_follows_from_the_observation_and_the_facts() {
        let table: &[(Outcome, &[Fact], Outcome)] = &[
            (Sent, &[], Sent),
            (NotSent, &[], NotSent),
            (Ambiguous, &[], Ambiguous),
            // A gap removes certainty, but neither hides a known loss nor makes a name known.
            (Sent, &[UncheckedPath], Unconfirmed),
            (NotSent, &[UncheckedPath], Unconfirmed),
            (Partial, &[UncheckedPath], Partial),
            (Pending, &[UncheckedPath], Pending),
            (Renamed, &[UncheckedPath], Renamed),
            (NotFound, &[UncheckedPath], NotFound),
            (NotFound, &[UnsearchedMetric, UncheckedPath], Unconfirmed),
            (Pending, &[UnsearchedMetric], Pending),
            (Sent, &[UnfollowedFailures], Unconfirmed),
            (NotSent, &[UnfollowedFailures], NotSent),
            (Partial, &[ComplementaryFilters], Unconfirmed),
            // A loss is partial if other data arrives.
            (NotSent, &[OtherSeries(Sent)], Partial),
            (NotSent, &[OtherSeries(Renamed)], Partial),
            (NotSent, &[OtherSeries(Partial)], Partial),
            (NotSent, &[OtherSeries(Pending)], NotSent),
            (NotSent, &[OtherSeries(Unconfirmed)], NotSent),
            (Unconfirmed, &[OtherSeries(Sent)], Unconfirmed),
            (Sent, &[OtherSeries(Sent)], Sent),
            (NotSent, &[OtherItems(Sent)], Partial),
            (NotSent, &[OtherItems(Pending)], Partial),
            (NotSent, &[OtherItems(Unconfirmed)], Unconfirmed),
            (NotSent, &[OtherItems(NotSent)], NotSent),
            (Pending, &[OtherItems(Sent)], Pending),
            (NotSent, &[PipelineSends], Partial),
            (Pending, &[PipelineSends], Partial),
            (Unconfirmed, &[PipelineSends], Unconfirmed),
            (NotSent, &[RestIsSent], Partial),
            (Unconfirmed, &[RestIsSent], Partial),
            (Sent, &[Fact::Renamed], Renamed),
            // A gap within the missing part makes the loss uncertain, and a gap beside it does not.
            (NotSent, &[UncheckedPath, OtherSeries(Sent)], Unconfirmed),
            (NotSent, &[OtherSeries(Sent), UncheckedPath], Partial),
        ];

        for (observed, facts, expected) in table {
            let evidence =
                facts.iter().fold(Evidence::from(*observed), |evidence, fact| evidence.with(*fact));
            assert_eq!(outcome(&evidence), *expected, "{evidence:?}");
        }
    }
}
