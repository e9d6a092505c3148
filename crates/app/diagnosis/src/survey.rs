//! Collects from every node what it scrapes and sends for a subject. Only the owner of a target knows its
//! health and its series, so each node searches its own and returns the first few of each kind.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use cluster::{Cluster, PeerCall};
use model::Layout;
use node_state::NodeState;
use node_state::peer_query::{self, MissingNode, NodeQuery};
use prometheus_components::remote_write::sent::Endpoints;
use scrape::{Health, Target, TargetStatus};
use serde::{Deserialize, Serialize};

use crate::gap::Gaps;
use crate::job::TargetRef;
use crate::query::TargetQuery;
use crate::report::{Outcome, Stage, Step};
use crate::search::{self, MAX_TARGETS, PoolFilter};
use crate::sent::{self, Sent, WriterSearch};
use crate::subject::Subject;
use crate::{Question, exporter, series};

/// How long a node searches its targets, and then its writers. Both fit into the timeout for a peer.
const TIME_LIMIT: Duration = Duration::from_millis(750);
/// The number of jobs whose targets are counted separately, which bounds a response to less than 1 MiB.
const MAX_JOBS: usize = 100;
/// How long a lost node may explain that data is missing. By then, its work has moved or has ended.
const LOST_NODE_PERIOD: Duration = Duration::from_secs(15 * 60);

/// A target and its owner.
#[derive(Clone, Default, Deserialize, Serialize)]
#[serde(default)]
pub(super) struct OwnedTarget {
    pub target: TargetRef,
    pub instance: String,
    pub node: String,
}

/// The number of some targets, and a sample with as many different pools as possible.
#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
pub(super) struct Sample {
    pub total: usize,
    pub first: Vec<OwnedTarget>,
}

impl Sample {
    fn add(&mut self, pool: &str, describe: impl FnOnce() -> OwnedTarget) {
        self.total += 1;
        let first = &mut self.first;
        if first.len() < MAX_TARGETS {
            return first.push(describe());
        }
        if first.iter().any(|other| other.target.pool == pool) {
            return;
        }

        let is_repeated = |index: &usize| {
            first[..*index].iter().any(|other| other.target.pool == first[*index].target.pool)
        };
        if let Some(index) = (1..first.len()).rfind(is_repeated) {
            first.remove(index);
            first.insert(1, describe());
        }
    }

    /// A target that several nodes scrape counts once.
    pub fn merge(&mut self, other: Self) {
        self.total += other.total.saturating_sub(other.first.len());

        for owned in other.first {
            if !self.first.iter().any(|known| known.target.is_same(&owned.target)) {
                let pool = owned.target.pool.clone();
                self.add(&pool, || owned);
            }
        }
    }
}

/// The findings of some nodes, which are also the peer response.
#[derive(Default, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Survey {
    /// The subject's targets that are down. For a metric alone, all that are down, by job.
    down: BTreeMap<String, Sample>,
    /// The keys of `down` that concern the question.
    jobs: BTreeSet<String>,
    /// The subject's targets whose last scrape has dropped samples, or whose metric no writer sends.
    pub limited: Sample,
    /// Its other targets that have the metric.
    pub exposing: Sample,
    /// Its remaining targets.
    pub lacking: Sample,
    /// Other targets that have series of the metric about the subject, such as a kubelet for a pod.
    pub related: Sample,
    /// The number of those series.
    pub related_series: usize,
    /// Other targets that may lose such series before they are recorded.
    pub suspected: Sample,
    pub sent: Sent,
}

impl Survey {
    /// Removes the failing targets that concern the question. Also returns the number of the others.
    pub fn take_down(&mut self) -> (Sample, usize) {
        let mut relevant = Sample::default();
        let mut others = 0;

        for (job, sample) in std::mem::take(&mut self.down) {
            if job.is_empty() || self.jobs.contains(&job) {
                relevant.merge(sample);
            } else {
                others += sample.total;
            }
        }
        (relevant, others)
    }

    fn merge(&mut self, other: Self) {
        for (job, sample) in other.down {
            self.down.entry(job).or_default().merge(sample);
        }
        self.jobs.extend(other.jobs);
        self.limited.merge(other.limited);
        self.exposing.merge(other.exposing);
        self.lacking.merge(other.lacking);
        self.related.merge(other.related);
        self.related_series += other.related_series;
        self.suspected.merge(other.suspected);
        self.sent.merge(other.sent);
    }
}

/// Surveys a node.
#[derive(Clone)]
pub(super) struct SurveyNode;

impl PeerCall for SurveyNode {
    const KIND: &str = "explain.survey";
    type Request = cluster::Json<Question>;
    type Response = cluster::Json<Survey>;
}

impl NodeQuery for SurveyNode {
    async fn respond(&self, this_node: &NodeState, question: &Question) -> Result<Survey, String> {
        local(this_node.clone(), question.clone()).await
    }
}

/// Surveys all nodes. Returns those that do not respond, and records each as a gap.
pub(super) async fn cluster_wide(this_node: &NodeState, question: &Question) -> (Survey, Vec<MissingNode>) {
    const SUBJECT: &str = "what it sends";

    // In a task, the search of this node does not use up the timeout of its peers.
    let own = this_node.data_runtime.spawn(local(this_node.clone(), question.clone()));
    let (responses, mut warnings) = peer_query::ask_others(this_node, &SurveyNode, question, SUBJECT).await;

    let mut survey =
        own.await.map_err(|error| error.to_string()).and_then(|own| own).unwrap_or_else(|error| {
            warnings.push(MissingNode::new(&this_node.name, SUBJECT, error));
            Survey::default()
        });
    responses.into_iter().for_each(|(_, response)| survey.merge(response));

    for warning in &warnings {
        survey.sent.gaps.add(silent_node(warning));
    }
    (survey, warnings)
}

/// Converts a missing node to a gap.
pub(super) fn silent_node(missing: &MissingNode) -> Step {
    Step::new(Stage::Owner, Outcome::Unconfirmed, missing.to_string())
        .with_remedy("Check the node with collector cluster nodes, and retry.")
}

/// Returns a gap for each node that was lost recently. No other node knows what it has read or received.
pub(super) fn lost_nodes(this_node: &NodeState) -> Gaps {
    let mut gaps = Gaps::default();

    for node in
        this_node.cluster.iter().flat_map(Cluster::lost_nodes).filter(|node| node.ago < LOST_NODE_PERIOD)
    {
        let text = format!("the node {} was lost recently, and may have had this data", node.name);
        let step = Step::new(Stage::Owner, Outcome::Unconfirmed, text);
        gaps.add(step.with_remedy("Check the node with collector cluster nodes."));
    }
    gaps
}

/// Surveys this node.
async fn local(this_node: NodeState, question: Question) -> Result<Survey, String> {
    let components = this_node.controller.components();

    let query = TargetQuery::parse(&question.target)?;
    let subject = Subject::for_series(&query, &question.target);
    let is_job = query.names_job(&components);
    let mut scan = TargetScan {
        writer_input: (!is_job && !question.metric.is_empty()).then(|| WriterInput::read(&this_node)),
        this_node: &this_node,
        subject: &subject,
        metric: &question.metric,
        deadline: Instant::now() + TIME_LIMIT,
        is_cut_short: false,
        own_targets: HashSet::new(),
        survey: Survey::default(),
    };
    scan.run();

    let TargetScan { mut survey, own_targets, is_cut_short, .. } = scan;
    if !is_job {
        let search = WriterSearch {
            this_node: &this_node,
            components: &components,
            subject: &subject,
            metric: &question.metric,
            own_targets: &own_targets,
            deadline: Instant::now() + TIME_LIMIT,
        };
        survey.sent = search.run();

        // The name of a scrape job stands for its targets, unless pushes with that name were found.
        if !survey.sent.is_pushed && !search::pools_named(&this_node, &subject).is_empty() {
            survey.sent.gaps = Gaps::default();
            survey.sent.dropping.clear();
        }
    }
    if is_cut_short {
        survey.sent.gaps.add(sent::time_limit(&this_node));
    }
    Ok(survey)
}

/// Some series, and the endpoints of the writer that receives them.
type WrittenLayout = (Arc<Layout>, Arc<Endpoints>);

/// The scraped series that the writers receive, by [`model::Slot::target`].
struct WriterInput(HashMap<u64, Vec<WrittenLayout>>);

impl WriterInput {
    fn read(this_node: &NodeState) -> Self {
        let mut targets = Self(HashMap::new());

        for writer in this_node.writers.writers().values() {
            let snapshot = writer.snapshot();
            for input in snapshot.layouts {
                if let Some(slot) = input.slot {
                    targets
                        .0
                        .entry(slot.target)
                        .or_default()
                        .push((input.layout, snapshot.endpoints.clone()));
                }
            }
        }
        targets
    }

    /// Whether a target's first series of the metric passes the rules of an endpoint.
    fn sends(&self, target: &Target, metric: &str) -> bool {
        self.0.get(&target.slot_target()).into_iter().flatten().any(|(layout, endpoints)| {
            let first = series::of_metric(layout, metric).next();
            first.is_some_and(|series| endpoints.relabel(series).next().is_some())
        })
    }
}

/// A pass over the targets that this node scrapes.
struct TargetScan<'a> {
    this_node: &'a NodeState,
    subject: &'a Subject<'a>,
    metric: &'a str,
    /// `None` unless a metric is followed to the writers.
    writer_input: Option<WriterInput>,
    /// After it, only the health of targets is read.
    deadline: Instant,
    is_cut_short: bool,
    own_targets: HashSet<u64>,
    survey: Survey,
}

impl TargetScan<'_> {
    fn run(&mut self) {
        let subject = self.subject;

        // Further replicas have the same targets.
        for pool in self.this_node.targets.pools() {
            if cluster::domain_without_rank(&pool.pool) != pool.pool {
                continue;
            }

            let filter = PoolFilter::new(self.this_node, subject, &pool.pool);
            for target in pool.targets.iter() {
                let status = target.status();
                if !status.owned {
                    continue;
                }

                if matches!(subject.query, TargetQuery::Any) {
                    self.add_for_metric(&pool.pool, target, &status);
                    continue;
                }

                let labels = subject.labels_of(&target.discovered);
                if filter.matches(subject, &labels) && subject.has_path_of(&labels, || target.url.to_string())
                {
                    let has_metric = self.has_metric(&status);
                    self.add_own(&pool.pool, target, &status, has_metric);
                } else if !self.metric.is_empty() {
                    self.add_other(&pool.pool, target, &status);
                }
            }
        }
    }

    /// Returns the layouts of a target, or none after the deadline.
    fn layouts<'s>(&mut self, status: &'s TargetStatus) -> Vec<&'s Layout> {
        self.is_cut_short |= Instant::now() > self.deadline;

        let inventory = status.inventory.iter().filter(|_| !self.is_cut_short);
        inventory.flat_map(|inventory| inventory.layouts()).map(|layout| &**layout).collect()
    }

    fn has_metric(&mut self, status: &TargetStatus) -> bool {
        let metric = self.metric;
        self.layouts(status).iter().any(|layout| series::of_metric(layout, metric).next().is_some())
    }

    fn add_own(&mut self, pool: &str, target: &Target, status: &TargetStatus, has_metric: bool) {
        self.own_targets.insert(target.slot_target());

        // Only a few targets are followed, and these must include one whose metric a rule drops.
        let input =
            self.writer_input.as_ref().filter(|_| has_metric && self.survey.limited.total < MAX_TARGETS);
        let is_dropped = input.is_some_and(|input| !input.sends(target, self.metric));

        let sample = if status.health == Health::Down {
            self.survey.down.entry(String::new()).or_default()
        } else if is_dropped || status.dropped.is_some() {
            &mut self.survey.limited
        } else if has_metric {
            &mut self.survey.exposing
        } else {
            &mut self.survey.lacking
        };
        sample.add(pool, || describe(self.this_node, pool, target));
    }

    fn add_other(&mut self, pool: &str, target: &Target, status: &TargetStatus) {
        let subject = self.subject;
        let mut layouts = self.layouts(status);
        layouts.retain(|layout| subject.may_be_in(layout));

        let of_metric = layouts.iter().flat_map(|layout| series::of_metric(layout, self.metric));
        let count = of_metric.filter(|series| subject.is_described_by(*series)).count();
        if count > 0 {
            self.survey.related_series += count;
            self.survey.related.add(pool, || describe(self.this_node, pool, target));
        } else if drops_series(status)
            && layouts.iter().flat_map(|layout| layout.iter()).any(|series| subject.is_described_by(series))
        {
            self.survey.suspected.add(pool, || describe(self.this_node, pool, target));
        }
    }

    /// For a metric alone, the subject consists of the jobs that have it.
    fn add_for_metric(&mut self, pool: &str, target: &Target, status: &TargetStatus) {
        let this_node = self.this_node;
        let job = format!("{pool} {}", scrape::redact_value(target.labels.get("job").unwrap_or_default()));

        if self.has_metric(status) {
            if self.survey.jobs.len() < MAX_JOBS {
                self.survey.jobs.insert(job);
            }
            self.add_own(pool, target, status, true);
        } else if status.health == Health::Down {
            if self.survey.down.len() < MAX_JOBS || self.survey.down.contains_key(&job) {
                self.survey.down.entry(job).or_default().add(pool, || describe(this_node, pool, target));
            }
        } else if drops_series(status) || exporter::may_provide(target, status, self.metric) {
            self.survey.suspected.add(pool, || describe(this_node, pool, target));
        }
    }
}

/// Whether the job's own rules or limits have removed series from the last scrape.
fn drops_series(status: &TargetStatus) -> bool {
    let exposed = status.inventory.iter().flat_map(|inventory| inventory.layouts()).next();
    status.health == Health::Up && exposed.is_some_and(|layout| layout.len() < status.samples)
}

fn describe(this_node: &NodeState, pool: &str, target: &Target) -> OwnedTarget {
    OwnedTarget {
        target: TargetRef::new(pool, target),
        instance: search::instance(&target.discovered.to_builder()),
        node: this_node.name.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample(pool: &str, keys: std::ops::Range<u64>) -> Sample {
        let mut sample = Sample::default();
        for key in keys {
            let target = TargetRef { pool: pool.to_owned(), key, ..TargetRef::default() };
            sample.add(pool, || OwnedTarget { target, ..OwnedTarget::default() });
        }
        sample
    }

    #[test]
    fn sample_of_thousands_of_targets_is_bounded_and_has_each_pool() {
        let mut merged = sample("large", 0..5_000);
        merged.merge(sample("small", 0..1));
        merged.merge(sample("small", 0..1));

        assert_eq!((merged.total, merged.first.len()), (5_001, MAX_TARGETS));
        assert!(merged.first.iter().any(|owned| owned.target.pool == "small"));
    }

    #[test]
    fn failing_target_counts_for_a_metric_if_its_job_has_it_on_any_node() {
        let down = ["node", "other"].map(|job| (job.to_owned(), sample(job, 0..2))).into();
        let mut survey = Survey { down, ..Survey::default() };
        survey.merge(Survey { jobs: ["node".to_owned()].into(), ..Survey::default() });

        let (relevant, others) = survey.take_down();

        assert_eq!((relevant.total, others), (2, 2));
    }
}
