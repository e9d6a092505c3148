//! Determines why no `prometheus.scrape` has a target, or no log source.

use std::cmp::Reverse;
use std::collections::HashSet;

use component::{HealthState, Targets};
use discovery_components::{kubernetes as kubernetes_discovery, relabel};
use model::relabel::NameScheme;
use model::{LabelsBuilder, LabelsList, LazyLabels};
use node_state::{NodeState, advice, log_sources};
use runtime::ComponentInfo;
use scrape::DropReason;
use syntax::FromValue as _;

use crate::job::Job;
use crate::query::ObjectKind;
use crate::report::{Outcome, Stage, Step};
use crate::rules::RuleChain;
use crate::subject::{MAX_MEMBERS, Subject};
use crate::unscraped::{Cause, JobFit, Likelihood};
use crate::{arguments_of, search};

/// Returns the possible causes among the discovery components and their rules.
pub(super) fn causes(
    this_node: &NodeState,
    components: &[ComponentInfo],
    subject: &Subject<'_>,
) -> Vec<Cause> {
    let mut causes = invalid_targets(this_node, subject);
    let mut search = ListSearch { subject, results: Vec::new() };

    let pod = subject.objects.first().filter(|object| object.kind == ObjectKind::Pod && !object.has_address);
    causes.extend(pod.map(|pod| {
        let step = Step::failed(Stage::Discovery, format!("{pod} has no IP address"));
        Likelihood::Certain.of(step.with_remedy("Check with kubectl describe why the pod is not running."))
    }));

    let provides_targets =
        |name: &str| name.starts_with("discovery.") || name.starts_with("prometheus.exporter.");
    for component in components.iter().filter(|component| provides_targets(&component.name)) {
        if component.referenced_by.is_empty() && component.module_id.is_empty() {
            causes.extend(unused_output(this_node, component, &mut search));
        } else if may_reach(components, component, |name| name == "prometheus.scrape") {
            causes.extend(dropping_rule(this_node, component, &mut search));
            causes.extend(failure(this_node, component));
            causes.extend(restriction(this_node, component, subject));
        }
    }
    causes
}

/// Returns the rules that drop the subject before a log source, the likeliest cause first.
pub(super) fn rules_dropping_logs(
    this_node: &NodeState,
    components: &[ComponentInfo],
    subject: &Subject<'_>,
) -> Vec<Step> {
    let mut search = ListSearch { subject, results: Vec::new() };
    let mut causes = Vec::new();

    for component in components.iter().filter(|component| component.name == "discovery.relabel") {
        if may_reach(components, component, log_sources::is_listed) {
            causes.extend(dropping_rule(this_node, component, &mut search));
        }
    }

    causes.sort_by_key(|cause| Reverse(cause.likelihood));
    causes.into_iter().map(|cause| cause.step).collect()
}

/// Reports that the subject is a scrape job without targets, with the rule or the discovery that causes it.
pub(super) fn empty_job(
    this_node: &NodeState,
    components: &[ComponentInfo],
    subject: &Subject<'_>,
) -> Option<Step> {
    let pools = search::pools_named(this_node, subject);
    if pools.iter().any(|pool| pool.known.iter().next().is_some()) {
        return None;
    }

    let job = Job::of_pool(components, &pools.first()?.pool)?;
    let text = format!("the job {} has no targets", subject.title);

    let mut visited = HashSet::new();
    let mut pending = vec![job.component];
    while let Some(consumer) = pending.pop() {
        for input in components.iter().filter(|other| consumer.references_to.contains(&other.id)) {
            if !input.name.starts_with("discovery.") || !visited.insert(&input.id) {
                continue;
            }

            let cause = rule_dropping_all(this_node, input)
                .or_else(|| failure(this_node, input).map(|cause| cause.step));
            if let Some(cause) = cause {
                let step = Step::failed(cause.stage, format!("{text}: {}", cause.text));
                return Some(step.at(&cause.location).with_remedy(cause.remedy));
            }
            pending.push(input);
        }
    }

    let step = Step::failed(Stage::Discovery, text).at(job.location());
    Some(step.with_remedy("Check its targets, or the selectors of its monitor."))
}

/// Returns the last rule that drops a target, if the component is a `discovery.relabel` that keeps none.
fn rule_dropping_all(this_node: &NodeState, component: &ComponentInfo) -> Option<Step> {
    let id = &component.id;
    let arguments = arguments_of::<relabel::Arguments>(this_node, id)?;
    let members = arguments.targets.0.members().take(MAX_MEMBERS).map(LazyLabels::to_builder).collect();
    let rule = RuleChain::of_blocks(&arguments.rule, NameScheme::Utf8).dropping_rule(members)?;

    let text = format!("rule {} of {id} drops them: {}", rule.index + 1, rule.describe());
    let location = this_node.controller.block_location(id, &[("rule", rule.index)]).unwrap_or_default();
    Some(Step::failed(Stage::TargetRules, text).at(&location).with_remedy(rule.remedy()))
}

/// Searches each list once. Many jobs can relabel the targets of one discovery.
struct ListSearch<'a, 'q> {
    subject: &'a Subject<'q>,
    results: Vec<(LabelsList, Vec<LabelsBuilder>)>,
}

impl ListSearch<'_, '_> {
    fn members(&mut self, list: &LabelsList) -> Vec<LabelsBuilder> {
        let is_same = |other: &LabelsList| other.len() == list.len() && other.members().eq(list.members());
        if let Some((_, members)) = self.results.iter().find(|(other, _)| is_same(other)) {
            return members.clone();
        }

        let members = self.subject.members(list);
        self.results.push((list.clone(), members.clone()));
        members
    }
}

/// Whether targets may reach a component whose name `is_consumer`. References end at a module's boundary.
fn may_reach(components: &[ComponentInfo], start: &ComponentInfo, is_consumer: fn(&str) -> bool) -> bool {
    let mut visited = HashSet::new();
    let mut pending = vec![start];

    while let Some(component) = pending.pop() {
        let may_be_exported = !component.module_id.is_empty()
            && component.referenced_by.is_empty()
            && component.name.starts_with("discovery.");
        if is_consumer(&component.name) || !component.modules.is_empty() || may_be_exported {
            return true;
        }

        if visited.insert(&component.id) {
            pending.extend(components.iter().filter(|other| component.referenced_by.contains(&other.id)));
        }
    }
    false
}

fn invalid_targets(this_node: &NodeState, subject: &Subject<'_>) -> Vec<Cause> {
    let mut causes = Vec::new();

    for pool in this_node.targets.pools() {
        let job =
            this_node.targets.inspect(&pool.pool).map(|(_, inspector)| inspector.config().job_name.clone());
        let is_named = subject.query.name().is_some_and(|name| name.text == pool.pool);

        let mut invalid = pool.dropped.iter().filter(|target| target.reason != DropReason::Duplicate);
        let Some(target) = invalid
            .find(|target| is_named || subject.matches(&target.discovered.to_builder(), job.as_deref()))
        else {
            continue;
        };

        let text = format!("{} rejects a target of {}: {}", pool.pool, subject.title, target.reason);
        let location = this_node.controller.block_location(&pool.pool, &[]).unwrap_or_default();
        let step = Step::failed(Stage::TargetRules, text).at(&location);
        causes
            .push(Likelihood::Certain.of(step.with_remedy("Correct the label in the target or its rules.")));
    }
    causes
}

/// Returns the targets that a component exports.
pub(super) fn exported_targets(this_node: &NodeState, id: &str) -> Option<LabelsList> {
    let exports = this_node.controller.exports(id)?.to_object()?;
    let targets = exports.get("targets").or_else(|| exports.get("output"))?;
    Some(Targets::from_value(targets).ok()?.0)
}

fn unused_output(
    this_node: &NodeState,
    component: &ComponentInfo,
    search: &mut ListSearch<'_, '_>,
) -> Option<Cause> {
    search.members(&exported_targets(this_node, &component.id)?).pop()?;

    let text = format!("{} has {}, but no component uses its targets", component.id, search.subject.title);
    let step = Step::failed(Stage::Discovery, text).at(&component.location);
    Some(
        Likelihood::Filtered(JobFit::SELECTED)
            .of(step.with_remedy("Add them to the targets of a prometheus.scrape.")),
    )
}

fn dropping_rule(
    this_node: &NodeState,
    component: &ComponentInfo,
    search: &mut ListSearch<'_, '_>,
) -> Option<Cause> {
    let arguments = arguments_of::<relabel::Arguments>(this_node, &component.id)?;
    let members = search.members(&arguments.targets.0);
    let rule = RuleChain::of_blocks(&arguments.rule, NameScheme::Utf8).dropping_rule(members)?;

    let text = format!(
        "rule {} of {} drops {}: {}",
        rule.index + 1,
        component.id,
        search.subject.title,
        rule.describe()
    );
    let location =
        this_node.controller.block_location(&component.id, &[("rule", rule.index)]).unwrap_or_default();
    let step = Step::failed(Stage::TargetRules, text).at(&location).with_remedy(rule.remedy());
    Some(Likelihood::Filtered(rule.fit()).of(step))
}

/// Reports a component that may lack targets because it fails or finds none.
pub(super) fn failure(this_node: &NodeState, component: &ComponentInfo) -> Option<Cause> {
    let ComponentInfo { id, name, health, location, .. } = component;
    let is_empty =
        || name != "discovery.relabel" && exported_targets(this_node, id).is_some_and(|list| list.is_empty());

    let (likelihood, state) = match health.state {
        HealthState::Unhealthy | HealthState::Exited => (Likelihood::Possible, "fails"),
        _ if is_empty() => (Likelihood::Remote, "has no targets"),
        _ => return None,
    };

    let remedy = advice::for_kind(health.error_kind).unwrap_or("Check the arguments of this component.");
    let step = Step::new(Stage::Discovery, Outcome::NotFound, format!("{id} {state}: {}", health.message));
    Some(likelihood.of(step.at(location).with_remedy(remedy)))
}

/// Reports a `discovery.kubernetes` that does not watch everything.
fn restriction(this_node: &NodeState, component: &ComponentInfo, subject: &Subject<'_>) -> Option<Cause> {
    let arguments = arguments_of::<kubernetes_discovery::Arguments>(this_node, &component.id)?;

    let mut namespaces = arguments.namespaces.names.clone();
    namespaces.extend(arguments.namespaces.own_namespace.then(|| "of the collector".to_owned()));
    let is_watched = subject.objects.first().is_some_and(|object| namespaces.contains(&object.namespace));

    let mut limits = Vec::new();
    if !namespaces.is_empty() && !is_watched {
        limits.push(format!("in the namespace {}", namespaces.join(" or ")));
    }
    let selectors = arguments.selectors.iter().flat_map(|selectors| [&selectors.label, &selectors.field]);
    limits.extend(selectors.filter(|text| !text.is_empty()).map(|text| format!("with {text}")));

    let text = format!("{} watches only objects {}", component.id, limits.join(" and "));
    let step = Step::new(Stage::Discovery, Outcome::NotFound, text).at(&component.location);
    (!limits.is_empty())
        .then(|| Likelihood::Remote.of(step.with_remedy("Extend its namespaces or selectors.")))
}
