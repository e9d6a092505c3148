//! Finds the scraped targets of a subject, and their owners.

use component::is_same_or_subcomponent;
use model::{LabelsBuilder, LazyLabels};
use node_state::ownership::{View, claim_domain};
use node_state::target_labels::{NAMESPACE, POD, first_of};
use node_state::views::query_views;
use node_state::{NodeState, origin};
use runtime::ComponentInfo;
use scrape::{PoolTargets, TargetStub};

use crate::job::{Job, TargetRef};
use crate::query::{ADDRESS, SERVICE, TargetQuery};
use crate::report::{Outcome, Stage, Step};
use crate::subject::{MAX_NAMESPACES, Subject};
use crate::survey::{OwnedTarget, Sample, Survey};
use crate::trace::unreachable_owner;

/// The number of targets that are followed. Further matches are only counted.
pub(super) const MAX_TARGETS: usize = 20;
/// The share of those for each kind of failing target. The rest shows whether other targets are sent.
const MAX_PER_KIND: usize = 6;

/// A matching target.
pub(super) struct Match {
    pub target: TargetRef,
    /// The pod, which can have several targets, or else the instance.
    pub instance: String,
    /// The node that scrapes it, or why there is none.
    pub owner: Result<String, Step>,
    /// `None` unless the cluster assigns the target.
    claim_domain: Option<String>,
    /// `None` if the owner has reported the target.
    source: Option<LazyLabels>,
}

/// The result of a search.
#[derive(Default)]
pub(super) struct Matches {
    pub first: Vec<Match>,
    pub total: usize,
    /// The number of matches that are down, and are not among the first.
    pub omitted_down: usize,
}

/// The matching targets in this node's lists, whose health is unknown.
#[derive(Default)]
pub(super) struct KnownTargets {
    matches: Matches,
    /// The targets of the pods that have a failing one.
    siblings: Vec<Match>,
}

impl From<Sample> for Matches {
    fn from(sample: Sample) -> Self {
        Self {
            first: sample.first.into_iter().map(Match::from).collect(),
            total: sample.total,
            omitted_down: 0,
        }
    }
}

impl Matches {
    /// Chooses the targets to follow, failing ones first. `known` adds those that no owner has reported.
    pub fn choose(down: Sample, survey: &mut Survey, known: KnownTargets) -> Self {
        let [limited, exposing, lacking] = [&mut survey.limited, &mut survey.exposing, &mut survey.lacking]
            .map(|sample| Self::from(std::mem::take(sample)));
        let total = known.matches.total.max(down.total + limited.total + exposing.total + lacking.total);

        let mut failing: Vec<Match> = down.first.iter().cloned().map(Match::from).collect();
        let further_failing = failing.split_off(failing.len().min(MAX_PER_KIND));
        let mut limited = limited.first;
        let further_limited = limited.split_off(limited.len().min(MAX_PER_KIND));

        let groups = [
            failing,
            known.siblings,
            limited,
            exposing.first,
            further_failing,
            further_limited,
            lacking.first,
            known.matches.first,
        ];
        let mut first: Vec<Match> = Vec::new();
        for found in groups.into_iter().flatten() {
            if first.len() < MAX_TARGETS && !first.iter().any(|other| other.is_same(&found)) {
                first.push(found);
            }
        }

        let is_followed =
            |owned: &&OwnedTarget| first.iter().any(|found| found.target.is_same(&owned.target));
        let omitted_down = down.total.saturating_sub(down.first.iter().filter(is_followed).count());
        Self { total: total.max(first.len()), first, omitted_down }
    }
}

impl From<OwnedTarget> for Match {
    fn from(OwnedTarget { target, instance, node }: OwnedTarget) -> Self {
        Self { target, instance, owner: Ok(node), claim_domain: None, source: None }
    }
}

impl Match {
    fn new(this_node: &NodeState, pool: &PoolTargets, stub: &TargetStub) -> Self {
        let target = stub.target();
        Self {
            target: TargetRef::new(&pool.pool, &target),
            instance: instance(&target.discovered.to_builder()),
            owner: Ok(this_node.name.to_string()),
            claim_domain: pool.shares(&target).then(|| claim_domain(&pool.pool, &target)),
            source: Some(stub.discovered().clone()),
        }
    }

    /// The labels of a target can differ between its owner and this node, so only the key relates those two.
    fn is_same(&self, other: &Self) -> bool {
        if self.source.is_some() == other.source.is_some() {
            return self.target.is_same(&other.target);
        }
        self.target.key == other.target.key && self.target.pool == other.target.pool
    }

    /// Returns the labels with which this node discovers the target, if it does.
    fn source(&self, this_node: &NodeState) -> Option<LazyLabels> {
        self.source.clone().or_else(|| {
            let pools = this_node.targets.pools();
            let pool = pools.iter().find(|pool| pool.pool == self.target.pool)?;
            let stub = pool.known.iter().find(|stub| stub.claim_key().0 == self.target.key)?;
            Some(stub.discovered().clone())
        })
    }

    /// Returns the steps up to the owner, which every node knows.
    pub fn steps(&self, this_node: &NodeState, components: &[ComponentInfo]) -> Vec<Step> {
        let pool = &self.target.pool;
        let mut steps = Vec::new();

        let source = self.source(this_node);
        for hop in source.iter().flat_map(|source| origin::trace_path(&this_node.controller, pool, source)) {
            let (stage, verb) = if hop.example.is_some() {
                (Stage::TargetRules, "keeps")
            } else {
                (Stage::Discovery, "finds")
            };
            let location = this_node.controller.block_location(&hop.component, &[]).unwrap_or_default();
            steps.push(
                Step::passed(stage, format!("{} {verb} {}", hop.component, self.instance)).at(&location),
            );
        }

        if let Some(Job { component, monitor }) = Job::of_pool(components, pool).filter(|_| steps.is_empty())
        {
            steps.push(
                Step::passed(Stage::Discovery, format!("{} has {}", component.id, self.instance))
                    .at(&component.location),
            );
            steps.extend(monitor.map(|monitor| {
                Step::passed(Stage::Monitor, format!("{monitor} selects it, and its rules keep it"))
            }));
        }

        steps.extend(
            self.owner.iter().map(|node| Step::passed(Stage::Owner, format!("{node} scrapes it in {pool}"))),
        );
        steps
    }
}

/// Returns the pod of a target, or else its instance.
pub(super) fn instance(labels: &LabelsBuilder) -> String {
    let name = first_of(labels, &POD).or(labels.get("instance")).or(labels.get(ADDRESS));
    scrape::redact_value(name.unwrap_or_default()).into_owned()
}

/// Matches the targets of one pool.
pub(super) struct PoolFilter {
    job: Option<String>,
    /// Whether the query names the pool, its component or its monitor.
    is_named: bool,
    /// Whether the query is the namespace of its monitor. That includes the targets without a namespace.
    is_in_namespace: bool,
}

impl PoolFilter {
    pub fn new(this_node: &NodeState, subject: &Subject<'_>, pool: &str) -> Self {
        let job = this_node.targets.inspect(pool).map(|(_, inspector)| inspector.config().job_name.clone());
        let is_named = match subject.query {
            TargetQuery::Name(name) => is_same_or_subcomponent(pool, &name.text),
            TargetQuery::Monitor(monitor) => monitor.namespace_of_pool(pool).is_some(),
            _ => false,
        };
        let namespace = super::workload::monitor_namespace(pool);
        Self { job, is_named, is_in_namespace: namespace.is_some() && namespace == subject.query.namespace() }
    }

    pub fn matches(&self, subject: &Subject<'_>, labels: &LabelsBuilder) -> bool {
        self.is_named
            || (self.is_in_namespace && first_of(labels, &NAMESPACE).is_none())
            || subject.matches(labels, self.job.as_deref())
    }
}

/// Returns the pools whose job or component is the subject.
pub(super) fn pools_named(this_node: &NodeState, subject: &Subject<'_>) -> Vec<PoolTargets> {
    let Some(name) = subject.query.name().filter(|_| subject.objects.is_empty()) else { return Vec::new() };

    let mut pools = this_node.targets.pools();
    pools.retain(|pool| {
        let filter = PoolFilter::new(this_node, subject, &pool.pool);
        filter.is_named || filter.job.as_ref() == Some(&name.text)
    });
    pools
}

/// Searches the targets that this node knows, one at a time.
pub(super) fn find(this_node: &NodeState, subject: &mut Subject<'_>, down: &Sample) -> KnownTargets {
    let query = subject.query;
    let mut known = KnownTargets::default();
    subject.list_pods();

    // Further replicas have the same targets.
    for pool in
        this_node.targets.pools().iter().filter(|pool| cluster::domain_without_rank(&pool.pool) == pool.pool)
    {
        let filter = PoolFilter::new(this_node, subject, &pool.pool);
        filter.job.iter().for_each(|job| subject.suggestions.offer(job));

        let failing = down.first.iter().take(MAX_PER_KIND).filter(|owned| owned.target.pool == pool.pool);
        let failing: Vec<&OwnedTarget> = failing.collect();
        if matches!(query, TargetQuery::Any) && failing.is_empty() {
            continue;
        }

        for stub in pool.known.iter() {
            let labels = subject.labels_of(stub.discovered());
            subject.mark_scraped(&labels);

            let is_match = filter.matches(subject, &labels);
            if !is_match && !matches!(query, TargetQuery::Any) {
                offer_names(subject, &labels);
                continue;
            }
            if !subject.has_path_of(&labels, || stub.target().url.to_string()) {
                subject.suggestions.offer(&stub.target().url);
                continue;
            }

            let is_sibling = |owned: &&OwnedTarget| {
                first_of(&labels, &POD) == Some(owned.instance.as_str())
                    && stub.claim_key().0 != owned.target.key
            };
            if known.siblings.len() < MAX_PER_KIND && failing.iter().any(is_sibling) {
                known.siblings.push(Match::new(this_node, pool, stub));
            }
            if !is_match {
                continue;
            }

            let namespace = match query {
                TargetQuery::Name(name) if name.is_object_of(&labels) => first_of(&labels, &NAMESPACE),
                TargetQuery::Workload(_) => first_of(&labels, &NAMESPACE),
                TargetQuery::Monitor(monitor) => monitor.namespace_of_pool(&pool.pool),
                _ => None,
            };
            if subject.namespaces.len() < MAX_NAMESPACES {
                subject.namespaces.extend(namespace.map(str::to_owned));
            }

            known.matches.total += 1;
            if known.matches.first.len() < MAX_TARGETS {
                known.matches.first.push(Match::new(this_node, pool, stub));
            }
        }
    }
    known
}

fn offer_names(subject: &mut Subject<'_>, labels: &LabelsBuilder) {
    if !subject.objects.is_empty() {
        return;
    }

    let names = [
        first_of(labels, &POD),
        first_of(labels, &SERVICE),
        labels.get("job"),
        labels.get("instance"),
        labels.get(ADDRESS),
    ];
    for name in names.into_iter().flatten() {
        subject.suggestions.offer(&scrape::redact_value(name));
    }
}

/// Sets the owners of the targets that the cluster assigns, and that no owner has reported.
pub(super) async fn find_owners(this_node: &NodeState, matches: &mut [Match]) {
    let keys: Vec<_> =
        matches.iter().filter_map(|found| Some((found.claim_domain.clone()?, found.target.key))).collect();
    if keys.is_empty() {
        return;
    }

    let (by_node, warnings) = query_views(this_node, &keys).await;
    for (index, found) in matches.iter_mut().filter(|found| found.claim_domain.is_some()).enumerate() {
        let views: Vec<&View> = by_node.iter().filter_map(|views| views.get(index)?.as_ref()).collect();
        let holder = views.iter().find(|view| view.is_held()).map(|view| view.node.clone());

        found.owner =
            holder.ok_or_else(|| missing_owner(this_node, &found.target.url, &views, !warnings.is_empty()));
    }
}

fn missing_owner(this_node: &NodeState, url: &str, views: &[&View], is_partial: bool) -> Step {
    let mut proposed = views.iter().map(|view| &view.proposes).filter(|node| !node.is_empty());
    if is_partial && let Some(node) = proposed.find(|node| views.iter().all(|view| view.node != **node)) {
        return unreachable_owner(node, url, "the node does not respond");
    }

    let step = match this_node.cluster.as_ref().and_then(|cluster| cluster.problem()) {
        Some(problem) => Step::failed(Stage::Owner, format!("no node owns {url}: {problem}")),
        None => Step::new(Stage::Owner, Outcome::Pending, format!("{url} is being assigned to a node")),
    };
    step.with_remedy("If this lasts, check the cluster with collector cluster nodes.")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample(keys: std::ops::Range<u64>, total: usize) -> Sample {
        let owned =
            |key| OwnedTarget { target: TargetRef { key, ..TargetRef::default() }, ..OwnedTarget::default() };
        Sample { total, first: keys.map(owned).collect() }
    }

    #[test]
    fn failing_targets_are_followed_first_but_not_alone() {
        let mut survey = Survey::default();
        survey.exposing.merge(sample(100..120, 5_000));

        let matches = Matches::choose(sample(0..20, 30), &mut survey, KnownTargets::default());

        let keys: Vec<u64> = matches.first.iter().map(|found| found.target.key).collect();
        assert_eq!(keys, Vec::from_iter((0..6).chain(100..114)));
        assert_eq!((matches.total, matches.omitted_down), (5_030, 24));
    }
}
