//! Diagnoses metrics. It starts from what the nodes scrape and send, and then looks for a cause.

use std::cmp::Reverse;

use node_state::NodeState;
use node_state::listing::{self, TargetFilter};
use node_state::numbers::number;
use node_state::peer_query::MissingNode;
use runtime::ComponentInfo;

use crate::evidence::Fact;
use crate::gap::Gaps;
use crate::pushes::Pushes;
use crate::query::{Name, ObjectKind, TargetQuery};
use crate::report::{Diagnosis, Outcome, Stage, Step};
use crate::search::{self, Matches};
use crate::sent::Sent;
use crate::subject::Subject;
use crate::survey::{self, Survey};
use crate::unscraped::{self, Cause, Likelihood, MAX_OTHER_CAUSES};
use crate::{Question, discovery, monitors, scraped};

/// A program that reports on pods other than its own.
struct Reporter {
    prefix: &'static str,
    title: &'static str,
    /// The words in the URL or the labels of its targets.
    words: &'static str,
}

static REPORTERS: [Reporter; 2] = [
    Reporter { prefix: "container_", title: "the kubelet's /metrics/cadvisor", words: "cadvisor" },
    Reporter { prefix: "kube_", title: "kube-state-metrics", words: "kube state metrics" },
];

/// The result for one meaning of a query.
#[derive(Default)]
pub(super) struct MetricsFinding {
    pub diagnosis: Diagnosis,
    /// One for each node that did not respond.
    pub warnings: Vec<MissingNode>,
    /// What remains to be checked.
    pub pushes: Pushes,
}

/// Diagnoses the series that are scraped, or that reach a writer.
pub(super) async fn diagnose(this_node: &NodeState, question: &Question) -> Result<MetricsFinding, String> {
    let query = TargetQuery::parse(&question.target)?;
    let mut subject = Subject::resolve(&query, &question.target);

    let (mut survey, warnings) = survey::cluster_wide(this_node, question).await;
    let (down, down_elsewhere) = survey.take_down();
    let known = search::find(this_node, &mut subject, &down);
    if subject.namespaces.len() > 1 {
        return Ok(MetricsFinding { diagnosis: ambiguous(&subject), ..MetricsFinding::default() });
    }

    let mut matches = Matches::choose(down, &mut survey, known);
    search::find_owners(this_node, &mut matches.first).await;

    // The targets of a silent node are unknown, unless all matches are followed to their owners.
    let mut unchecked = Gaps::default();
    if matches.total > matches.first.len() || matches!(query, TargetQuery::Any) {
        warnings.iter().for_each(|warning| unchecked.add(survey::silent_node(warning)));
    }

    let components = this_node.controller.components();
    let inquiry = Inquiry { this_node, components: &components, question };
    let own = scraped::diagnose(this_node, &components, matches, &question.metric, None).await;

    let mut pushes = Pushes::default();
    let diagnosis = match own {
        Some(mut own) if has_series(&own) && own.result.outcome() != Outcome::NotSent => {
            if own.result.outcome() == Outcome::Sent {
                unchecked.qualify(&mut own);
            }
            inquiry.add_unscraped(&subject, own).await
        }
        own => {
            pushes = Pushes::new(&subject, &survey.sent);
            let mut diagnosis = inquiry.beyond_own_targets(subject, own, survey).await;
            if diagnosis.result.outcome() == Outcome::Sent {
                warnings.iter().for_each(|warning| unchecked.add(survey::silent_node(warning)));
                unchecked.qualify(&mut diagnosis);
            } else if diagnosis.result.outcome() == Outcome::NotFound && down_elsewhere > 0 {
                let count = number(down_elsewhere as u64);
                diagnosis.result.add_remedy(&format!("Targets that are down may have it: {count}."));
            }
            diagnosis
        }
    };
    Ok(MetricsFinding { diagnosis, warnings, pushes })
}

/// Whether a diagnosis has followed series, so that it is about the requested metric.
fn has_series(diagnosis: &Diagnosis) -> bool {
    diagnosis.result.stage > Stage::Response || diagnosis.result.outcome() == Outcome::Partial
}

/// A question, and what is needed to answer it.
struct Inquiry<'a> {
    this_node: &'a NodeState,
    components: &'a [ComponentInfo],
    question: &'a Question,
}

impl Inquiry<'_> {
    /// Diagnoses a subject whose `own` targets, if it has any, do not deliver the metric.
    async fn beyond_own_targets(
        &self,
        subject: Subject<'_>,
        own: Option<Diagnosis>,
        mut survey: Survey,
    ) -> Diagnosis {
        let mut sent = survey.sent.take_diagnosis();
        let is_complete = sent.is_some() && survey.sent.series >= survey.related_series;
        if !is_complete && let Some(traced) = self.trace_related(&mut survey).await {
            sent = Some(match sent {
                Some(sent) if traced.result.outcome() == Outcome::NotSent => partly(traced, &sent),
                _ => traced,
            });
        }

        let reporter_failure = self.reporter_failure(&subject).await;
        let Some(mut sent) = sent.take_if(|_| !self.question.metric.is_empty()) else {
            let mut cause = self.find_cause(subject, own, reporter_failure).await;

            // A word without an underscore is likelier an unknown name.
            let is_metric = self.question.target.is_empty() && self.question.metric.contains('_');
            if is_metric && cause.result.outcome() == Outcome::NotFound && !survey.sent.gaps.is_empty() {
                cause.result.add_fact(Fact::UnsearchedMetric);
                survey.sent.gaps.qualify(&mut cause);
                return cause;
            }
            return with_other_sources(cause, sent, survey.sent);
        };

        if let Some(own) = own {
            if has_series(&own) {
                return partly(own, &sent);
            }
            sent.others.extend(Some(own.result).filter(|result| result.stage != Stage::Response));
        }

        // The series of one pod come from one target, but those of several may come from the failing one too.
        let is_one_pod = subject.objects.first().is_some_and(|object| object.kind == ObjectKind::Pod);
        if let Some(failure) =
            reporter_failure.filter(|_| !is_one_pod && sent.result.outcome() == Outcome::Sent)
        {
            let mut gaps = Gaps::default();
            gaps.add(failure);
            gaps.qualify(&mut sent);
        }
        sent
    }

    /// Follows the series about the subject from other targets, which reveals the rule that drops them.
    async fn trace_related(&self, survey: &mut Survey) -> Option<Diagnosis> {
        let sample = if survey.related.total > 0 { &mut survey.related } else { &mut survey.suspected };
        let matches = Matches::from(std::mem::take(sample));

        let Question { target, metric } = self.question;
        let diagnosis =
            scraped::diagnose(self.this_node, self.components, matches, metric, Some(target.as_str()))
                .await?;

        // For a metric alone, the failure of an exporter that would have it is a cause too.
        let is_cause = target.is_empty() && diagnosis.result.stage == Stage::Scrape;
        if diagnosis.result.outcome() == Outcome::Unconfirmed && !has_series(&diagnosis) {
            survey.sent.gaps.add(diagnosis.result);
            return None;
        }
        (has_series(&diagnosis) || is_cause).then_some(diagnosis)
    }

    fn reporter(&self, subject: &Subject<'_>) -> Option<&'static Reporter> {
        let reporter = REPORTERS.iter().find(|reporter| self.question.metric.starts_with(reporter.prefix));
        reporter.filter(|_| subject.has_pods())
    }

    /// Returns a failing scrape of the program that usually reports the metric for the subject.
    async fn reporter_failure(&self, subject: &Subject<'_>) -> Option<Step> {
        let reporter = self.reporter(subject)?;
        let node = subject.node.as_deref().filter(|_| reporter.prefix == "container_");
        let filter = TargetFilter {
            q: format!("{} {}", reporter.words, node.unwrap_or_default()),
            health: "down".to_owned(),
            rows: 1,
            ..TargetFilter::default()
        };

        let row = listing::cluster_wide(self.this_node, &filter).await.0.rows.pop()?;
        let text = format!("the scrape of {} fails: {}", row.url, listing::cause(&row.url, &row.error));
        Some(Step::failed(Stage::Scrape, text).with_remedy(row.advice.unwrap_or_default()))
    }

    /// Determines why the subject's targets, or the usual reporter of the metric, do not deliver it.
    async fn find_cause(
        &self,
        mut subject: Subject<'_>,
        own: Option<Diagnosis>,
        reporter_failure: Option<Step>,
    ) -> Diagnosis {
        let metric = &self.question.metric;
        if matches!(subject.query, TargetQuery::Any) {
            let text = format!("no series of {metric} is scraped or sent");
            let result = Step::new(Stage::Discovery, Outcome::NotFound, text)
                .with_remedy("Check the name, or add the pod or the job that should have it.");
            return own.unwrap_or(Diagnosis { result, ..Diagnosis::default() });
        }

        // The annotations and ports of a pod have no effect on what other programs report about it.
        let is_silent = own.as_ref().map_or(subject.exists(), |own| !has_series(own));
        if let Some(reporter) = self.reporter(&subject).filter(|_| is_silent) {
            let text = format!("no scraped target has {metric} for {}", subject.title);
            let remedy = format!("It usually comes from {}; check the job for that.", reporter.title);
            let absence = Step::failed(Stage::Response, text).with_remedy(remedy);

            let others = Vec::from_iter(own.map(|own| own.result).filter(|own| own.stage != Stage::Response));
            return Diagnosis {
                others,
                ..Diagnosis::ending_at(Vec::new(), reporter_failure.unwrap_or(absence))
            };
        }

        // A pod that is scraped without the metric may have it on a port that is not scraped.
        let own = match own {
            Some(own) if own.result.stage != Stage::Response => {
                return self.add_unscraped(&subject, own).await;
            }
            own => own,
        };
        if own.is_none() && subject.objects.is_empty() {
            subject.resolve_by_labels();
        }

        let causes = self.causes(&subject).await;
        let is_job = |name: &str| name == "prometheus.scrape" || name.starts_with("prometheus.operator.");
        let has_jobs = self.components.iter().any(|component| is_job(&component.name));
        let empty_job = discovery::empty_job(self.this_node, self.components, &subject);
        let diagnosis = unscraped::conclude(subject, own, causes, has_jobs);

        match empty_job {
            Some(step) if diagnosis.result.outcome() == Outcome::NotFound => {
                Diagnosis::ending_at(Vec::new(), step)
            }
            _ => diagnosis,
        }
    }

    /// Returns the reasons why the subject may not be scraped, the likeliest first.
    async fn causes(&self, subject: &Subject<'_>) -> Vec<Cause> {
        let mut causes = discovery::causes(self.this_node, self.components, subject);
        causes.extend(monitors::causes(self.this_node, self.components, subject).await);
        causes.sort_by_key(|cause| Reverse(cause.likelihood));
        causes
    }

    /// Adds the parts of the subject that have no target.
    async fn add_unscraped(&self, subject: &Subject<'_>, mut diagnosis: Diagnosis) -> Diagnosis {
        if let Some(namespace) = subject.query.namespace() {
            let mut broken = monitors::broken_in(self.this_node, self.components, namespace).await;
            broken.truncate(MAX_OTHER_CAUSES);
            if diagnosis.result.outcome() == Outcome::Sent
                && self.question.metric.is_empty()
                && !broken.is_empty()
            {
                let first = broken.remove(0).given(Fact::RestIsSent);
                broken.push(std::mem::replace(&mut diagnosis.result, first));
            }
            diagnosis.others.splice(..0, broken);
        }
        if let Some(pod) = subject.unscraped_pods.first() {
            let text = format!("pod/{pod}");
            let query = TargetQuery::Name(Name::new(&text));
            let example = Subject::resolve(&query, &text);

            let causes = self.causes(&example).await;
            unscraped::report_pod(pod, causes, &mut diagnosis);
        }

        // The metrics of a sidecar must not hide a mistake in the monitor of the application.
        if self.question.metric.is_empty() && !subject.objects.is_empty() {
            let mut causes = monitors::causes(self.this_node, self.components, subject).await;
            causes.retain(|cause| cause.likelihood >= Likelihood::Likely);
            diagnosis.others.splice(..0, causes.into_iter().take(MAX_OTHER_CAUSES).map(|cause| cause.step));
        }
        diagnosis
    }
}

/// Combines the `cause` with the series about the subject from `other` sources, and with unchecked paths.
fn with_other_sources(mut cause: Diagnosis, other: Option<Diagnosis>, sent: Sent) -> Diagnosis {
    let Some(mut other) = other else {
        if !has_series(&cause) && matches!(cause.result.outcome(), Outcome::NotSent | Outcome::NotFound) {
            sent.gaps.qualify(&mut cause);
        }
        return cause;
    };

    // A pod that pushes its metrics need not be scraped.
    let is_unscraped = cause.result.stage < Stage::Owner;
    if cause.result.outcome() == Outcome::NotFound {
        other
    } else if sent.is_pushed && is_unscraped {
        other.others.push(cause.result);
        other
    } else {
        partly(cause, &other)
    }
}

/// Adds to a `loss` that series from `other` sources are sent, if they are.
fn partly(mut loss: Diagnosis, other: &Diagnosis) -> Diagnosis {
    let result = &mut loss.result;
    let alone = result.outcome();
    result.add_fact(Fact::OtherSeries(other.result.outcome()));
    if result.outcome() != alone {
        result.add_remedy("Only series from other sources are sent.");
    }

    loss.others.insert(0, other.result.clone());
    loss
}

/// Reports that the name of the subject exists in several namespaces.
pub(super) fn ambiguous(subject: &Subject<'_>) -> Diagnosis {
    let (prefix, name) = match subject.query {
        TargetQuery::Name(name) => (String::new(), name.object.as_str()),
        _ => {
            let kind = subject.title.split('/').next().unwrap_or_default();
            (format!("{kind}/"), subject.title.rsplit('/').next().unwrap_or_default())
        }
    };
    let suggestions: Vec<String> =
        subject.namespaces.iter().map(|namespace| format!("{prefix}{namespace}/{name}")).collect();

    let step =
        Step::new(Stage::Discovery, Outcome::Ambiguous, format!("{name} exists in several namespaces"));
    let result = step.with_remedy(format!("Add the namespace, as in {}.", suggestions[0]));
    Diagnosis { result, suggestions, ..Diagnosis::default() }
}
