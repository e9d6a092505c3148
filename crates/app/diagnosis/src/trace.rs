//! The part of a diagnosis that runs on a target's owner: from the last scrape to the receiver.

use std::sync::Arc;
use std::time::{Duration, Instant};

use cluster::PeerCall;
use model::labels::METRIC_NAME;
use model::relabel::{Action, Config, Rules};
use model::{Batch, Layout, SeriesRef};
use node_state::numbers::{count, number};
use node_state::peer_query::{self, NodeQuery};
use node_state::{NodeState, advice};
use scrape::series::is_report_series;
use scrape::{Health, JobInspector, Target, TargetStatus};
use serde::{Deserialize, Serialize};

use crate::evidence::Fact;
use crate::job::{Job, TargetRef};
use crate::pipeline::{OperationId, Pipeline, PipelineBuilder};
use crate::query::TargetQuery;
use crate::report::{Diagnosis, Outcome, Stage, Step};
use crate::series::{SUFFIXES, is_of_metric};
use crate::subject::Subject;
use crate::suggestions::Suggestions;
use crate::tally::Tally;
use crate::{exporter, response, timestamps};

/// How long the series of one target are followed.
const TIME_LIMIT: Duration = Duration::from_secs(1);
/// The number of series that are followed however busy the node is.
const MIN_SERIES: usize = 2_000;
/// Bounds the memory for finding series with equal labels to a few megabytes per endpoint.
const MAX_SERIES: usize = 50_000;

/// The body of the peer request.
#[derive(Clone, Default, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
pub struct TraceRequest {
    /// The target whose series are followed.
    pub target: TargetRef,
    /// Empty for all metrics.
    pub metric: String,
    /// Whether the owner may send a request to the target.
    pub may_scrape: bool,
}

/// The body of the peer request for a target that reports on others.
#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
pub(super) struct RelatedRequest {
    trace: TraceRequest,
    /// The query that the series must describe.
    subject: String,
}

/// The peer response.
#[derive(Default, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Trace {
    /// The steps from the last scrape on.
    pub diagnosis: Diagnosis,
    /// Whether the result omits what only a request to the target can reveal.
    pub needs_scrape: bool,
}

impl Trace {
    pub(super) fn ending_at(step: Step) -> Self {
        Self { diagnosis: Diagnosis::ending_at(Vec::new(), step), needs_scrape: false }
    }
}

/// Traces a target on `node`.
pub async fn on_node(this_node: &NodeState, node: &str, request: TraceRequest) -> Trace {
    let url = &request.target.url;
    let result = peer_query::ask(this_node, &TraceTarget, node, &request).await;

    result.unwrap_or_else(|error| Trace::ending_at(unreachable_owner(node, url, &error)))
}

/// Traces those series of a target on `node` that describe `subject`.
pub(super) async fn related_on_node(
    this_node: &NodeState,
    node: &str,
    trace: TraceRequest,
    subject: &str,
) -> Trace {
    let request = RelatedRequest { trace, subject: subject.to_owned() };
    let url = &request.trace.target.url;
    let result = peer_query::ask(this_node, &TraceRelated, node, &request).await;

    result.unwrap_or_else(|error| Trace::ending_at(unreachable_owner(node, url, &error)))
}

pub(super) fn unreachable_owner(node: &str, url: &str, error: &str) -> Step {
    Step::new(
        Stage::Owner,
        Outcome::Unconfirmed,
        format!("{node} owns {url}, but did not report on it: {error}"),
    )
    .with_remedy("Check the node with collector cluster nodes, and retry.")
}

/// Traces a target on its owner.
#[derive(Clone)]
pub(super) struct TraceTarget;

impl PeerCall for TraceTarget {
    const KIND: &str = "explain.trace";
    type Request = cluster::Json<TraceRequest>;
    type Response = cluster::Json<Trace>;
}

impl NodeQuery for TraceTarget {
    async fn respond(&self, this_node: &NodeState, request: &TraceRequest) -> Result<Trace, String> {
        trace(this_node, request, None).await
    }
}

/// Like [`TraceTarget`], for the series that describe a subject.
#[derive(Clone)]
pub(super) struct TraceRelated;

impl PeerCall for TraceRelated {
    const KIND: &str = "explain.related";
    type Request = cluster::Json<RelatedRequest>;
    type Response = cluster::Json<Trace>;
}

impl NodeQuery for TraceRelated {
    async fn respond(&self, this_node: &NodeState, request: &RelatedRequest) -> Result<Trace, String> {
        let query = TargetQuery::parse(&request.subject)?;
        let subject = Subject::for_series(&query, &request.subject);

        trace(this_node, &request.trace, Some(&subject)).await
    }
}

async fn trace(
    this_node: &NodeState,
    request: &TraceRequest,
    subject: Option<&Subject<'_>>,
) -> Result<Trace, String> {
    let (target, inspector) = request.target.find_owned(this_node)?;
    let components = this_node.controller.components();
    let job = Job::of_pool(&components, &request.target.pool).ok_or("the component was removed")?;
    let status = target.status();

    // A target that is down still has `up`.
    let scrape = last_scrape(&target, &status).at(job.location());
    if status.health == Health::Unknown || status.inventory.is_none() {
        return Ok(Trace::ending_at(first_scrape(this_node, &target)));
    } else if status.health == Health::Down && !is_report_series(&request.metric) {
        return Ok(Trace::ending_at(scrape));
    }

    let series = TargetSeries::new(&status, &request.metric, subject);
    let health_error = exporter::health_error(&components, &target.url);
    let mut needs_scrape = series.are_incomplete(&target, &inspector);
    let exposed = if needs_scrape && request.may_scrape {
        series.scrape(&target, &inspector).await
    } else {
        Ok(Vec::new())
    };

    let mut builder = PipelineBuilder::new(this_node, &components, &target, inspector.config());
    builder.endpoints = this_node.controller.endpoints();
    let (pipeline, entries) = builder.build(&job);

    let mut walk =
        Walk { pipeline, tally: Tally::default(), started: Instant::now(), followed: 0, is_cut_short: false };
    walk.follow_target(&series, exposed.as_deref().unwrap_or_default(), &entries.exposed, &entries.scraped);

    let gap = match exposed {
        Err(error) => Some(format!("the series that the job drops are unknown: {error}")),
        Ok(_) => {
            walk.is_cut_short.then(|| format!("only {} series were followed", number(walk.followed as u64)))
        }
    };
    let gap = gap.map(|text| Step::new(Stage::Response, Outcome::Unconfirmed, text));

    let is_absent = walk.tally.is_empty();
    let mut diagnosis = if is_absent || (status.samples == 0 && request.metric.is_empty()) {
        Diagnosis::ending_at(Vec::new(), series.absence(&target, gap).at(job.location()))
    } else {
        let mut diagnosis = walk.tally.into_diagnosis(&walk.pipeline, &request.metric, &target.url);
        diagnosis.steps.splice(..0, gap);
        diagnosis
    };

    if let Some(outcome) = series.outcome_of_drops().filter(|_| diagnosis.result.outcome() == Outcome::Sent) {
        let step = Step::new(Stage::Limit, outcome, series.describe_drops(&target));
        diagnosis.result = step.at(job.location()).with_remedy("Correct these samples at the target.");
    }

    // The values of an exporter's status series and the timestamps of samples are not stored.
    let mut failure = is_absent
        .then(|| exporter::disabled_collector(series.iter(), &request.metric))
        .flatten()
        .or(health_error);
    let may_be_incomplete = is_absent || request.metric.is_empty();
    if failure.is_none() && may_be_incomplete && series.has_status() {
        needs_scrape = true;
        if request.may_scrape {
            failure = series.status_error(&target, &inspector).await;
        }
    }
    if let Some(failure) = failure {
        add_exporter_failure(&mut diagnosis, failure, &request.metric, is_absent);
    }

    let is_sent = diagnosis.result.outcome() == Outcome::Sent;
    if is_sent && !request.metric.is_empty() && timestamps::are_exposed(this_node, &target) {
        needs_scrape = true;
        if request.may_scrape
            && let Some(note) = timestamps::describe_age(&target, &inspector, &request.metric).await
        {
            diagnosis.result.add_remedy(&note);
        }
    }

    diagnosis.steps.insert(0, scrape);
    Ok(Trace { diagnosis, needs_scrape: needs_scrape && !request.may_scrape })
}

/// Puts the failure of an exporter into the result, unless the series are lost for another reason.
fn add_exporter_failure(diagnosis: &mut Diagnosis, failure: Step, metric: &str, is_absent: bool) {
    let result = &mut diagnosis.result;

    if is_absent && !metric.is_empty() {
        *result = Step { text: format!("{metric} is not exposed, and {}", failure.text), ..failure.clone() };
    } else if result.outcome() == Outcome::Sent && metric.is_empty() {
        *result = failure.clone().given(Fact::RestIsSent);
    } else if result.outcome() == Outcome::Sent {
        result.add_remedy(&format!("Other metrics may be missing: {}.", failure.text));
    }
    diagnosis.steps.insert(0, failure);
}

fn first_scrape(this_node: &NodeState, target: &Target) -> Step {
    Step::new(
        Stage::Scrape,
        Outcome::Pending,
        format!("{} has not scraped {} yet", this_node.name, target.url),
    )
    .with_remedy(format!(
        "Wait for one scrape interval, which is {}.",
        syntax::format_duration(target.interval)
    ))
}

fn last_scrape(target: &Target, status: &TargetStatus) -> Step {
    let url = &target.url;
    if status.health == Health::Down {
        let error = node_state::listing::cause(url, &status.last_error);
        let remedy = status
            .failure_kind
            .and_then(advice::for_scrape)
            .unwrap_or("Check the target and the settings of its job.");
        return Step::failed(Stage::Scrape, format!("the scrape of {url} fails: {error}"))
            .with_remedy(remedy);
    }

    let TargetStatus { scrapes, failures, warning, .. } = status;
    let age = (jiff::Timestamp::now().as_millisecond() - status.last_scrape).max(0) / 1000;
    let samples = count(status.samples, "sample");
    let text =
        format!("{url} returned {samples} {age} s ago; {failures} of {scrapes} scrapes failed; {warning}");
    Step::passed(Stage::Scrape, text.trim_end_matches("; "))
}

/// The series of the last scrape, after the job's own rules and limits.
struct TargetSeries<'a> {
    status: &'a TargetStatus,
    layouts: Vec<Arc<Layout>>,
    /// The requested metric, or empty for all.
    metric: &'a str,
    /// What the series must describe, if the target reports on others.
    subject: Option<&'a Subject<'a>>,
}

impl<'a> TargetSeries<'a> {
    fn new(status: &'a TargetStatus, metric: &'a str, subject: Option<&'a Subject<'a>>) -> Self {
        let layouts = status.inventory.iter().flat_map(|inventory| inventory.layouts()).cloned().collect();
        Self { status, layouts, metric, subject }
    }

    fn iter(&self) -> impl Iterator<Item = SeriesRef<'_>> {
        self.layouts.iter().flat_map(|layout| layout.iter()).filter(move |series| self.is_relevant(*series))
    }

    fn is_relevant(&self, series: SeriesRef<'_>) -> bool {
        self.subject.is_none_or(|subject| subject.is_described_by(series))
    }

    fn has_status(&self) -> bool {
        self.iter().any(|series| exporter::is_status(series, self.metric))
    }

    /// Requests the status series of an exporter, and returns the failure that they report.
    async fn status_error(&self, target: &Target, inspector: &JobInspector) -> Option<Step> {
        let batches = scrape_matching(target, inspector, Some(exporter::status_pattern())).await.ok()?;

        for (series, _, value) in batches.iter().flat_map(Batch::iter) {
            if let Some(error) = exporter::status_error(series, value, self.metric, &target.url) {
                return Some(error);
            }
        }
        None
    }

    fn is_requested(&self, name: &str) -> bool {
        is_of_metric(self.metric, name)
    }

    /// Returns the effect of the samples that the scrape has dropped, such as those with invalid timestamps,
    /// if they may belong to the metric. The job's series limits are a step of the pipeline.
    fn outcome_of_drops(&self) -> Option<Outcome> {
        let dropped = self.status.dropped.as_ref()?;
        let of_metric =
            Vec::from_iter(dropped.by_metric.iter().filter(|metric| self.is_requested(&metric.name)));
        if of_metric.is_empty() {
            let has_invalid = self.metric.is_empty() && dropped.invalid > 0;
            return has_invalid
                .then_some(Outcome::Partial)
                .or((!dropped.is_complete).then_some(Outcome::Unconfirmed));
        }

        let lost: usize = of_metric.iter().map(|metric| metric.lost_series).sum();
        let requested = self.iter().filter(|series| self.is_requested(series.metric_name())).count();
        Some(match (lost >= requested, dropped.is_complete) {
            (true, _) => Outcome::NotSent,
            (false, true) => Outcome::Partial,
            (false, false) => Outcome::Unconfirmed,
        })
    }

    fn describe_drops(&self, target: &Target) -> String {
        format!("the last scrape of {} {}", target.url, self.status.warning)
    }

    /// Whether the job may have dropped or renamed series. Layouts also do not mark native histograms.
    fn are_incomplete(&self, target: &Target, inspector: &JobInspector) -> bool {
        let kept = self.layouts.first().map_or(0, |exposed| exposed.len());
        let mut rules = inspector.config().rules.relabeling.configs();
        let renames = rules.any(|rule| rule.target_label == METRIC_NAME);
        let has_histograms = target.histograms.native || target.histograms.convert_classic;

        !is_report_series(self.metric) && (kept < self.status.samples || renames || has_histograms)
    }

    /// Requests the series of the metric from the target.
    async fn scrape(&self, target: &Target, inspector: &JobInspector) -> Result<Vec<Batch>, String> {
        let pattern = (!self.metric.is_empty())
            .then(|| format!("{}({})", regex::escape(self.metric), SUFFIXES.join("|")));
        scrape_matching(target, inspector, pattern).await
    }

    /// Reports that the metric was not found. `gap` is the reason why that is uncertain.
    fn absence(&self, target: &Target, gap: Option<Step>) -> Step {
        let metric = if self.metric.is_empty() { "any metric" } else { self.metric };
        if let Some(gap) = gap {
            return Step {
                text: format!("{metric} was not found in {}, but {}", target.url, gap.text),
                ..gap
            };
        }
        // The metric of an invalid series is unknown.
        let has_invalid = self.status.dropped.as_ref().is_some_and(|dropped| dropped.invalid > 0);
        if has_invalid || self.outcome_of_drops().is_some() {
            let text = format!("no series of {metric} was accepted, and {}", self.describe_drops(target));
            return Step::failed(Stage::Response, text).with_remedy("Correct these samples at the target.");
        }

        let mut suggestions = Suggestions::new(self.metric);
        self.iter().for_each(|series| suggestions.offer(series.metric_name()));

        let remedy = match suggestions.into_names().join(", ") {
            names if names.is_empty() => {
                "Check the port and the path. Many libraries expose a metric only after its first use."
                    .to_owned()
            }
            names => format!("Similar names: {names}."),
        };
        Step::failed(Stage::Response, format!("{} is up, but does not expose {metric}", target.url))
            .with_remedy(remedy)
    }
}

/// Requests the series whose names match `pattern` from a target, or else all.
async fn scrape_matching(
    target: &Target,
    inspector: &JobInspector,
    pattern: Option<String>,
) -> Result<Vec<Batch>, String> {
    let filter = pattern.map(|regex| Config {
        source_labels: vec![METRIC_NAME.to_owned()],
        regex,
        action: Action::Keep,
        ..Config::default()
    });
    let filter = Rules::new(Vec::from_iter(filter)).map_err(|error| error.to_string())?;

    let _permit = response::acquire_permit().await?;
    inspector.exposed_series(target, filter).await.map_err(|error| error.to_string())
}

/// Follows series through a pipeline, within the time limit.
struct Walk {
    pipeline: Pipeline,
    tally: Tally,
    started: Instant,
    followed: usize,
    is_cut_short: bool,
}

impl Walk {
    /// Follows the requested series. Those that are `exposed` start before the job's rules.
    fn follow_target(
        &mut self,
        scraped: &TargetSeries<'_>,
        exposed: &[Batch],
        before_job: &[OperationId],
        after_job: &[OperationId],
    ) {
        for batch in exposed {
            for (row, series) in
                (0..).zip(batch.layout.iter()).filter(|(_, series)| scraped.is_relevant(*series))
            {
                if batch.details.as_deref().is_some_and(|details| details.histogram(row).is_some()) {
                    self.pipeline.native_histograms.insert(series.metric_name().to_owned());
                }
                self.follow(before_job, series, |_| true);
            }
        }

        let has_exposed = !self.tally.is_empty();
        for series in scraped.iter().filter(|series| scraped.is_requested(series.metric_name())) {
            if !has_exposed || is_report_series(series.metric_name()) {
                self.follow(after_job, series, |_| true);
            }
        }

        // A later component may produce the name.
        if self.tally.is_empty() && self.pipeline.may_rename() {
            for series in scraped.iter() {
                self.follow(after_job, series, |name| scraped.is_requested(name));
            }
        }
    }

    /// Counts the paths on which a series ends with a name that `is_wanted`.
    fn follow(&mut self, entries: &[OperationId], series: SeriesRef<'_>, is_wanted: impl Fn(&str) -> bool) {
        self.is_cut_short |= self.followed >= MAX_SERIES
            || (self.followed >= MIN_SERIES && self.started.elapsed() > TIME_LIMIT);
        if self.is_cut_short {
            return;
        }
        self.followed += 1;

        let mut arrivals = self.pipeline.follow(entries, series);
        arrivals.retain(|arrival| is_wanted(arrival.series.labels.get(METRIC_NAME).unwrap_or_default()));
        self.tally.add(&self.pipeline, series.metric_name(), arrivals);
    }
}
