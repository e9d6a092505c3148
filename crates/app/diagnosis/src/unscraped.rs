//! Ranks the reasons why a subject is not scraped.

use crate::evidence::Fact;
use crate::report::{Diagnosis, Outcome, Stage, Step};
use crate::subject::Subject;

/// The number of listed causes beside the likeliest one.
pub(super) const MAX_OTHER_CAUSES: usize = 5;

const ADD_JOB: &str = "Add a monitor or a prometheus.scrape for it.";
const CHECK_PUSHES: &str =
    "Check that the application pushes to this collector, or query the one that scrapes it.";

/// How well a job fits a target that it drops. Earlier fields have priority.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct JobFit {
    /// False if the rule selects one fixed object, such as the API server.
    pub is_general: bool,
    /// The number of `keep` rules that the target has passed.
    pub passed_filters: usize,
    /// Whether the rule selects by an annotation or label that any workload can set.
    pub is_opt_in: bool,
}

impl JobFit {
    /// The fit of a job that would have the target, were it not for a mistake outside its rules.
    pub const SELECTED: Self = Self { is_general: true, passed_filters: 1, is_opt_in: true };
}

/// How well a finding explains that a target is not scraped. Every job excludes most targets on purpose.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Likelihood {
    /// Discovery does not cover everything.
    Remote,
    /// Something is wrong, but may concern other targets.
    Possible,
    /// A job for many targets drops this one.
    Filtered(JobFit),
    /// A monitor that seems to be meant for the target does not select it.
    Likely,
    /// The target is selected, and then lost.
    Certain,
}

impl Likelihood {
    pub const fn of(self, step: Step) -> Cause {
        Cause { likelihood: self, step }
    }
}

/// A reason why a target is not scraped.
pub(super) struct Cause {
    pub likelihood: Likelihood,
    pub step: Step,
}

/// Whether a result states only that nothing was found, without a rule or a component that is responsible.
pub(super) fn names_no_cause(result: &Step) -> bool {
    result.outcome() == Outcome::NotFound || result.is_general
}

/// Adds a pod that matches a selector but has no target, with the first of its sorted `causes`.
pub(super) fn report_pod(pod: &str, causes: Vec<Cause>, diagnosis: &mut Diagnosis) {
    let text = format!("no job scrapes some of the matching pods, such as {pod}");
    let step = match causes.into_iter().find(|cause| cause.likelihood > Likelihood::Possible) {
        Some(Cause { step, .. }) => {
            Step { text: format!("{text}: {}", step.text), ..step }.given(Fact::RestIsSent)
        }
        None => Step::new(Stage::TargetRules, Outcome::Partial, text)
            .with_remedy(format!("For the cause, run collector explain {pod}.")),
    };

    let other = if diagnosis.result.outcome() == Outcome::Sent {
        std::mem::replace(&mut diagnosis.result, step)
    } else {
        step
    };
    diagnosis.others.insert(0, other);
}

/// Chooses among the sorted `causes`, and the diagnosis of a target that is `scraped` but lacks the metric.
/// `has_jobs` specifies whether the node scrapes anything.
pub(super) fn conclude(
    subject: Subject<'_>,
    scraped: Option<Diagnosis>,
    mut causes: Vec<Cause>,
    has_jobs: bool,
) -> Diagnosis {
    // Most installations have a restricted or empty discovery, so a remote cause is only listed.
    let threshold = if scraped.is_some() { Likelihood::Likely } else { Likelihood::Possible };
    if scraped.is_some() {
        causes.retain(|cause| cause.step.outcome() != Outcome::NotFound);
    }

    if causes.first().is_some_and(|cause| cause.likelihood >= Likelihood::Likely) {
        causes.retain(|cause| cause.likelihood > Likelihood::Possible);
    }

    let mut causes = causes.into_iter().peekable();
    let mut diagnosis = match (causes.next_if(|cause| cause.likelihood >= threshold), scraped) {
        (None, Some(scraped)) => scraped,
        (cause, scraped) => Diagnosis {
            others: Vec::from_iter(scraped.map(|scraped| scraped.result)),
            ..unscraped(subject, cause.map(|cause| cause.step), has_jobs)
        },
    };

    diagnosis.others.extend(causes.take(MAX_OTHER_CAUSES).map(|cause| cause.step));
    diagnosis
}

fn unscraped(subject: Subject<'_>, cause: Option<Step>, has_jobs: bool) -> Diagnosis {
    let Subject { title, objects, suggestions, .. } = subject;
    let general = if objects.is_empty() {
        Step::new(Stage::Discovery, Outcome::NotFound, format!("nothing that is discovered matches {title}"))
            .with_remedy(
                "Name a pod, a Service, a workload such as deploy/cart, a namespace, an address, a job or a metric.",
            )
    } else if has_jobs {
        Step::failed(Stage::Monitor, format!("no job or monitor selects {title}")).with_remedy(ADD_JOB)
    } else {
        let text =
            format!("this collector has no scrape job, and no matching push of {title} reaches a writer");
        Step::failed(Stage::Discovery, text).with_remedy(CHECK_PUSHES)
    };

    let general = Step { is_general: true, ..general };
    let result = match cause {
        // Such a cause is about a component, and may have nothing to do with the subject.
        Some(cause) if cause.outcome() == Outcome::NotFound => Step {
            stage: cause.stage,
            text: format!("{}, possibly because {}", general.text, cause.text),
            remedy: format!("{} {}", general.remedy, cause.remedy),
            location: cause.location,
            ..general
        },
        cause => cause.unwrap_or(general),
    };

    if result.outcome() == Outcome::NotFound {
        return Diagnosis { result, suggestions: suggestions.into_names(), ..Diagnosis::default() };
    }
    let steps =
        objects.iter().map(|object| Step::passed(Stage::Discovery, format!("{object} exists"))).collect();
    Diagnosis::ending_at(steps, result)
}
