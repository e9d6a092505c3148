//! Corrects a diagnosis of metrics for the pushes that have not reached a writer.

use node_state::NodeState;

use crate::evidence::Fact;
use crate::gap::Gaps;
use crate::items::drops::{self, DroppingComponent};
use crate::query::{ObjectKind, TargetQuery};
use crate::report::{Diagnosis, Outcome, Stage, Step};
use crate::sent::{self, Sent};
use crate::subject::{MAX_PODS, Subject};
use crate::{Question, unscraped};

/// For which of the subject's pods the writers receive series.
#[derive(Default)]
enum Coverage {
    All,
    /// This pod, as `namespace/name`, has none.
    Lacks(String),
    /// The pods are unknown, or the series do not name them.
    #[default]
    Unknown,
}

impl Coverage {
    fn of(subject: &Subject<'_>, sent: &Sent) -> Self {
        if subject.objects.first().is_some_and(|object| object.kind == ObjectKind::Pod) {
            return Self::All;
        }
        if subject.unscraped_pods.is_empty() || sent.pods.is_empty() || sent.pods.len() >= MAX_PODS {
            return Self::Unknown;
        }

        let is_missing =
            |pod: &&String| pod.split_once('/').is_some_and(|(_, name)| !sent.pods.contains(name));
        subject.unscraped_pods.iter().find(is_missing).cloned().map_or(Self::All, Self::Lacks)
    }
}

/// What a survey has found about pushed metrics. The default leaves a diagnosis unchanged.
#[derive(Default)]
pub(super) struct Pushes {
    dropping: Vec<DroppingComponent>,
    gaps: Gaps,
    /// Whether pushed series of the subject reach a writer.
    has_series: bool,
    is_recording_recent: bool,
    coverage: Coverage,
    /// Whether all pods of the subject should have the same metrics.
    is_workload: bool,
}

impl Pushes {
    pub fn new(subject: &Subject<'_>, sent: &Sent) -> Self {
        Self {
            dropping: sent.dropping.clone(),
            gaps: sent.gaps.clone(),
            has_series: sent.is_pushed,
            is_recording_recent: sent.is_recording_recent,
            coverage: Coverage::of(subject, sent),
            is_workload: matches!(subject.query, TargetQuery::Workload(_)),
        }
    }

    /// Observes the dropping components if they can change the result. `questions` are the possible meanings
    /// of the query, the likeliest first. Returns whether a drop was observed.
    pub async fn check(
        mut self,
        this_node: &NodeState,
        questions: &[Question],
        diagnosis: &mut Diagnosis,
    ) -> bool {
        let has_metric = questions.first().is_some_and(|question| !question.metric.is_empty());
        if !self.may_be_lost(&diagnosis.result, has_metric) {
            self.qualify_loss(diagnosis);
            self.mention_filter(diagnosis);
            return false;
        }

        // A branch that filters is intended if another one delivers.
        if self.has_series {
            self.dropping.retain(|component| !component.is_on_branch);
        }

        let observed = drops::observe(this_node, &self.dropping, questions).await;
        let is_observed = observed.is_some();
        if self.has_series {
            self.correct_sent(diagnosis, observed);
        } else {
            self.correct_absent(diagnosis, observed);
        }
        is_observed
    }

    /// Whether a loss before the writers would change the result.
    fn may_be_lost(&self, result: &Step, has_metric: bool) -> bool {
        if !self.has_series {
            let is_missing = !matches!(result.outcome(), Outcome::Sent | Outcome::Renamed | Outcome::Pending);
            return is_missing && (result.stage < Stage::Owner || result.stage == Stage::Response);
        }

        // Without a metric, it is normal that rules drop some series.
        result.outcome() == Outcome::Sent
            && match self.coverage {
                Coverage::All => false,
                Coverage::Lacks(_) => has_metric || self.is_workload,
                Coverage::Unknown => has_metric,
            }
    }

    /// The first recorded series may be dropped, while those of other pods are sent.
    fn qualify_loss(&self, diagnosis: &mut Diagnosis) {
        let is_incomplete = self.is_recording_recent && !matches!(self.coverage, Coverage::All);
        if self.has_series && is_incomplete && diagnosis.result.outcome() == Outcome::NotSent {
            Gaps::from(sent::recent_recording()).qualify(diagnosis);
        }
    }

    /// Further series of the subject may be dropped, while those that were found are sent.
    fn mention_filter(&self, diagnosis: &mut Diagnosis) {
        let filter = self.dropping.iter().find(|component| !component.is_on_branch);
        if let Some(filter) =
            filter.filter(|_| self.has_series && diagnosis.result.outcome() == Outcome::Sent)
        {
            diagnosis.result.add_remedy(&filter.note());
        }
    }

    /// Corrects the result `Sent`.
    fn correct_sent(self, diagnosis: &mut Diagnosis, observed: Option<Step>) {
        let loss = match (observed, &self.coverage) {
            (Some(step), _) => Step { text: format!("some {}", step.text), ..step },
            (None, Coverage::Lacks(pod)) => {
                let text = format!("some pods push no matching series to a writer, such as {pod}");
                let missing = Step::failed(Stage::Source, text)
                    .with_remedy(format!("For the cause, run collector explain {pod}."));

                let recent = self.is_recording_recent.then(sent::recent_recording);
                if let Some(gap) = self.dropping.first().map(DroppingComponent::gap).or(recent) {
                    diagnosis.others.insert(0, missing.given(Fact::UncheckedPath));
                    return Gaps::from(gap).qualify(diagnosis);
                }
                if !self.is_workload {
                    return;
                }
                missing
            }
            (None, _) => return,
        };

        replace_result(diagnosis, loss.given(Fact::RestIsSent));
    }

    /// Corrects a result that blames discovery or a target for series that may be pushed.
    fn correct_absent(self, diagnosis: &mut Diagnosis, observed: Option<Step>) {
        let gap = self.dropping.first().map(DroppingComponent::gap);
        let mut step = match (observed, gap) {
            (Some(step), _) => step,
            (None, Some(gap)) if unscraped::names_no_cause(&diagnosis.result) => {
                Step { text: format!("no matching push reaches a writer; {}", gap.text), ..gap }
            }
            (None, Some(gap)) => return Gaps::from(gap).qualify(diagnosis),
            (None, None) => return,
        };

        // Other targets report series about the subject.
        if diagnosis.result.outcome() == Outcome::Partial {
            step.add_fact(Fact::RestIsSent);
        }

        let is_certain = step.outcome() == Outcome::NotSent;
        diagnosis.steps.retain(|earlier| earlier.outcome() == Outcome::Sent);
        replace_result(diagnosis, step);
        if is_certain {
            self.gaps.qualify(diagnosis);
        }
    }
}

/// Makes `step` the first line, and lists the former one unless it names no cause.
fn replace_result(diagnosis: &mut Diagnosis, step: Step) {
    diagnosis.steps.push(step.clone());

    let former = std::mem::replace(&mut diagnosis.result, step);
    if !unscraped::names_no_cause(&former) {
        diagnosis.others.insert(0, former);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with_filter() -> Pushes {
        Pushes { dropping: vec![DroppingComponent::default()], ..Pushes::default() }
    }

    #[test]
    fn unknown_name_may_be_dropped_before_the_writers() {
        let outcome = |pushes: Pushes, observed: Option<Step>| {
            let unknown = Step::new(Stage::Discovery, Outcome::NotFound, "nothing matches");
            let mut diagnosis = Diagnosis::ending_at(Vec::new(), unknown);
            pushes.correct_absent(&mut diagnosis, observed);
            diagnosis.result.outcome()
        };

        assert_eq!(outcome(Pushes::default(), None), Outcome::NotFound);
        assert_eq!(outcome(with_filter(), None), Outcome::Unconfirmed);
        assert_eq!(outcome(with_filter(), Some(Step::failed(Stage::Processing, "drops"))), Outcome::NotSent);
    }

    #[test]
    fn sent_pushes_mention_the_filter_on_their_path() {
        let mut diagnosis = Diagnosis::ending_at(Vec::new(), Step::passed(Stage::Receiver, "accepts"));

        Pushes { has_series: true, ..with_filter() }.mention_filter(&mut diagnosis);

        assert!(diagnosis.result.remedy.contains("drops some pushed metrics"));
    }

    #[test]
    fn workload_with_a_silent_pod_is_not_reported_as_sent() {
        let outcome = |pushes: Pushes, observed: Option<Step>| {
            let mut diagnosis = Diagnosis::ending_at(Vec::new(), Step::passed(Stage::Receiver, "accepts"));
            let coverage = Coverage::Lacks("shop/cart-1".to_owned());
            Pushes { coverage, is_workload: true, ..pushes }.correct_sent(&mut diagnosis, observed);
            diagnosis.result.outcome()
        };

        assert_eq!(outcome(Pushes::default(), None), Outcome::Partial);
        assert_eq!(outcome(with_filter(), None), Outcome::Unconfirmed);
        assert_eq!(outcome(with_filter(), Some(Step::failed(Stage::Processing, "drops"))), Outcome::Partial);
    }
}
