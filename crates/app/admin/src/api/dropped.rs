//! `/api/v1/dropped`: discovered targets that are not scraped, and the rule that dropped each.

use std::collections::HashSet;

use axum::Json;
use axum::extract::{Query, State};
use axum::response::{IntoResponse, Response};
use component::RuleBlock;
use diagnosis::Name;
use discovery_components::relabel::Arguments as Relabel;
use model::labels::hash_pairs;
use model::relabel::Rules;
use model::{Labels, LabelsBuilder, LabelsList, LazyLabels};
use node_state::listing::contains_all_words;
use node_state::origin;
use parking_lot::Mutex;
use prometheus_components::scrape::Arguments as Scrape;
use runtime::Controller;
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::{Api, respond_on_data_runtime, response_memory, success};

const ADDRESS: &str = "__address__";
/// The default and maximum page size.
const DEFAULT_PAGE_SIZE: usize = 100;
const MAX_PAGE_SIZE: usize = 10_000;

/// A search derives the labels of all targets. One runs at a time, so that their costs do not add up.
static SEARCH: Mutex<()> = Mutex::new(());

/// A target that a component has dropped.
#[derive(Debug, Serialize)]
pub(crate) struct DroppedTarget {
    /// The component that has dropped it.
    pub component: String,
    /// The 1-based index of the rule, if a rule dropped it.
    pub rule: Option<usize>,
    /// A human-readable reason.
    pub why: String,
    pub address: String,
    /// Whether the same target is scraped through another component.
    #[serde(rename = "scrapedElsewhere")]
    pub is_scraped: bool,
    #[serde(skip)]
    pub labels: Labels,
}

/// Receives a function that describes a dropped target. Each job drops most of a shared discovery's targets,
/// so describing all of them would take gigabytes.
type Visitor<'a> = dyn FnMut(&dyn Fn() -> DroppedTarget) + 'a;

/// Selects the targets to visit by their component and their labels.
type Filter<'a> = dyn Fn(&str, &LabelsBuilder) -> bool + 'a;

/// The query of a request.
#[derive(Deserialize)]
#[serde(default)]
pub(crate) struct DroppedQuery {
    /// Case-insensitive text to find in labels or the reason.
    pub q: String,
    pub limit: usize,
    /// The number of results to skip.
    pub after: usize,
}

impl Default for DroppedQuery {
    fn default() -> Self {
        Self { q: String::new(), limit: DEFAULT_PAGE_SIZE, after: 0 }
    }
}

/// Handles `/api/v1/dropped`.
pub(crate) async fn list(State(api): State<Api>, Query(query): Query<DroppedQuery>) -> Response {
    let data = api.data_runtime.clone();
    let response = async move {
        let (count, dropped) = page(&api, &query, ScrapedElsewhere::Include);
        let bytes = dropped.iter().map(|target| response_memory::target_bytes(&target.labels)).sum();
        let _reservation = match response_memory::reserve(memory::budget(), bytes) {
            Ok(reservation) => reservation,
            Err(error) => return response_memory::unavailable(&format_args!("{error}; set a lower limit")),
        };

        let mut data = json!({ "count": count });
        data["dropped"] = dropped.iter().map(to_json).collect();
        Json(success(data, Vec::new())).into_response()
    };
    respond_on_data_runtime(&data, response).await
}

fn to_json(dropped: &DroppedTarget) -> serde_json::Value {
    let mut json = json!(dropped);
    json["labels"] = dropped
        .labels
        .iter()
        .map(|(name, value)| (name.to_owned(), value.into()))
        .collect::<serde_json::Map<_, _>>()
        .into();
    json
}

/// Returns the count and a page of unscraped targets. A search also includes targets that only some jobs
/// drop.
pub(crate) fn all(api: &Api, query: &DroppedQuery) -> (usize, Vec<DroppedTarget>) {
    let scraped = if query.q.is_empty() { ScrapedElsewhere::Exclude } else { ScrapedElsewhere::Include };
    page(api, query, scraped)
}

/// Whether to list the dropped targets that are scraped through another component.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ScrapedElsewhere {
    Include,
    Exclude,
}

fn page(api: &Api, query: &DroppedQuery, scraped_elsewhere: ScrapedElsewhere) -> (usize, Vec<DroppedTarget>) {
    let search = &query.q;
    let matches = |target: &DroppedTarget| {
        contains_all_words(&format!("{} {} {}", target.component, target.why, target.labels), search)
    };
    let window = query.after..query.after.saturating_add(query.limit.min(MAX_PAGE_SIZE));
    let (mut count, mut page) = (0, Vec::new());
    let unlisted = visit_dropped(api, scraped_elsewhere, &|_, _| true, &mut |describe| {
        if search.is_empty() || matches(&describe()) {
            if window.contains(&count) {
                page.push(describe());
            }
            count += 1;
        }
    });
    // Targets that are only counted cannot be matched against a search.
    (if search.is_empty() { count + unlisted } else { count }, page)
}

/// Visits the dropped targets, unscraped ones first, and returns the number of unlisted ones. All nodes
/// discover the same targets, so no peer is queried.
fn visit_dropped(
    api: &Api,
    scraped_elsewhere: ScrapedElsewhere,
    filter: &Filter<'_>,
    visit: &mut Visitor<'_>,
) -> usize {
    let _turn = SEARCH.lock();

    let pools = api.targets.pools();
    let scraped = pools.iter().flat_map(|pool| pool.known.iter()).map(|stub| stub.discovered().to_builder());
    let results = RelabelResults::collect(&api.controller, filter).mark_scraped(scraped);

    results.visit(DroppedKind::Unscraped, visit);
    let mut unlisted = 0;
    for pool in &pools {
        unlisted += pool.dropped_count.saturating_sub(pool.dropped.len());
        for dropped in
            pool.dropped.iter().filter(|dropped| filter(&pool.pool, &dropped.discovered.to_builder()))
        {
            visit(&|| {
                let labels = dropped.discovered.labels();
                DroppedTarget {
                    component: pool.pool.clone(),
                    rule: None,
                    why: dropped.reason.to_string(),
                    address: address(&labels),
                    is_scraped: false,
                    labels: scrape::redact_labels(&labels),
                }
            });
        }
    }
    if scraped_elsewhere == ScrapedElsewhere::Include {
        results.visit(DroppedKind::ScrapedElsewhere, visit);
    }
    unlisted
}

/// Finds dropped targets by address, URL, instance, job, pod or Service. Returns their number and the first
/// `limit`.
pub(crate) fn find(api: &Api, search: &str, limit: usize) -> (usize, Vec<DroppedTarget>) {
    let without_scheme = search.split_once("://").map_or(search, |(_, without_scheme)| without_scheme);
    let address = without_scheme.split('/').next().unwrap_or_default();
    // With or without its port.
    let is_address = |candidate: &str| {
        candidate == address || candidate.rsplit_once(':').is_some_and(|(host, _)| host == address)
    };
    let name = Name::new(search);
    let job_components = job_components_with_upstream(&api.controller, search);
    let matches = |component: &str, labels: &LabelsBuilder| {
        // A search must not confirm a guessed secret.
        let redacted = |name: &str| labels.get(name).map(scrape::redact_value);

        ["instance", "job"].iter().any(|name| redacted(name).as_deref() == Some(search))
            || (!address.is_empty() && redacted(ADDRESS).is_some_and(|candidate| is_address(&candidate)))
            || job_components.contains(component)
            || name.is_object_of(labels)
    };

    let mut count = 0;
    let mut found = Vec::new();
    visit_dropped(api, ScrapedElsewhere::Include, &matches, &mut |describe| {
        count += 1;
        found.extend((count <= limit).then(describe));
    });
    (count, found)
}

/// Returns the scrape components with this `job_name` or ID, and all components upstream of them.
fn job_components_with_upstream(controller: &Controller, job: &str) -> HashSet<String> {
    let components = controller.components();
    let is_job = |id: &str| {
        let scrape = controller.arguments(id).and_then(|any| any.as_any().downcast::<Scrape>().ok());
        scrape.is_some_and(|scrape| id == job || scrape.job_name == job)
    };
    let mut pending: Vec<String> =
        components.iter().map(|one| one.id.clone()).filter(|id| is_job(id)).collect();
    let mut visited = HashSet::new();
    while let Some(id) = pending.pop() {
        let component = components.iter().find(|one| one.id == id);
        if visited.insert(id) {
            pending.extend(component.into_iter().flat_map(|one| one.references_to.iter().cloned()));
        }
    }
    visited
}

impl DroppedTarget {
    /// Describes the component, the target and the reason.
    pub(crate) fn describe(&self) -> String {
        let rule = self.rule.map(|rule| format!("rule {rule}, ")).unwrap_or_default();
        format!("{} drops {}: {rule}{}", self.component, self.address, self.why)
    }
}

/// The results of one `discovery.relabel` component.
struct ComponentResults {
    id: String,
    targets: LabelsList,
    /// Each rule, compiled separately.
    rules: Vec<Rules>,
    /// The description of each rule.
    reasons: Vec<String>,
    /// For each target, its fate. A request keeps nothing else per component and target.
    fates: Vec<Fate>,
}

/// What a component does with a target.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Fate {
    /// The target is kept, or the filter excludes it.
    Unlisted,
    Dropped(DroppedKind),
}

impl ComponentResults {
    /// Applies the rules, and returns the index of the one that drops the target.
    fn apply(&self, labels: &mut LabelsBuilder) -> Option<usize> {
        self.rules.iter().position(|rule| !rule.apply(labels))
    }

    /// Iterates over the kept targets, each as its output and its input.
    fn kept(&self) -> impl Iterator<Item = (LabelsHash, LabelsHash)> {
        self.targets_with(Fate::Unlisted).filter_map(|target| {
            let mut labels = target.to_builder();
            let is_kept = self.apply(&mut labels).is_none();
            is_kept.then(|| (LabelsHash::of(&labels), LabelsHash::of(&target.to_builder())))
        })
    }

    fn targets_with(&self, fate: Fate) -> impl Iterator<Item = &LazyLabels> {
        self.targets
            .members()
            .zip(&self.fates)
            .filter(move |(_, other)| **other == fate)
            .map(|(target, _)| target)
    }

    fn describe(&self, target: &LazyLabels, kind: DroppedKind) -> DroppedTarget {
        let labels = target.labels();
        let index = self.apply(&mut labels.to_builder()).unwrap_or_default();

        let is_scraped = kind == DroppedKind::ScrapedElsewhere;
        let suffix = if is_scraped { "; it is scraped through another component" } else { "" };
        DroppedTarget {
            component: self.id.clone(),
            rule: Some(index + 1),
            why: format!("{}{suffix}", self.reasons[index]),
            address: address(&labels),
            is_scraped,
            labels: scrape::redact_labels(&labels),
        }
    }
}

/// Identifies a label set, so that a request need not keep a relabeled copy of every target.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct LabelsHash(u64);

impl LabelsHash {
    fn of(labels: &LabelsBuilder) -> Self {
        Self(hash_pairs(labels.iter()))
    }
}

/// The results of all `discovery.relabel` components.
#[derive(Default)]
struct RelabelResults {
    components: Vec<ComponentResults>,
}

/// Whether a target that one component drops is scraped through another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum DroppedKind {
    Unscraped,
    ScrapedElsewhere,
}

impl RelabelResults {
    fn collect(controller: &Controller, filter: &Filter<'_>) -> Self {
        let mut results = Self::default();
        for component in controller.components() {
            let arguments = controller.arguments(&component.id);
            if let Some(arguments) = arguments.and_then(|any| any.as_any().downcast::<Relabel>().ok()) {
                results.add(&component.id, &arguments, filter);
            }
        }
        results
    }

    fn add(&mut self, id: &str, arguments: &Relabel, filter: &Filter<'_>) {
        let configs =
            arguments.rule.iter().map(RuleBlock::config).collect::<Result<Vec<_>, _>>().unwrap_or_default();
        let reasons = configs.iter().map(|config| {
            format!("{} where {} is {:?}", config.action, config.source_labels.join(", "), config.regex)
        });
        let mut component = ComponentResults {
            id: id.to_owned(),
            targets: arguments.targets.0.clone(),
            rules: origin::compile_each(configs.iter().cloned()),
            reasons: reasons.collect(),
            fates: Vec::new(),
        };

        for target in arguments.targets.0.members() {
            let mut labels = target.to_builder();
            let is_listed = filter(id, &labels) && component.apply(&mut labels).is_some();
            component.fates.push(if is_listed {
                Fate::Dropped(DroppedKind::Unscraped)
            } else {
                Fate::Unlisted
            });
        }
        self.components.push(component);
    }

    /// Marks the dropped targets that are scraped through another component. This happens when several
    /// components split one discovery's targets.
    fn mark_scraped(mut self, scraped: impl Iterator<Item = LabelsBuilder>) -> Self {
        if self.components.iter().flat_map(|component| &component.fates).all(|fate| *fate == Fate::Unlisted) {
            return self;
        }

        let scraped = self.with_inputs(scraped.map(|labels| LabelsHash::of(&labels)).collect());
        for component in &mut self.components {
            for (target, fate) in component.targets.members().zip(&mut component.fates) {
                if *fate != Fate::Unlisted && scraped.contains(&LabelsHash::of(&target.to_builder())) {
                    *fate = Fate::Dropped(DroppedKind::ScrapedElsewhere);
                }
            }
        }
        self
    }

    /// Returns these targets, and what they were before each relabeling.
    fn with_inputs(&self, mut pending: Vec<LabelsHash>) -> HashSet<LabelsHash> {
        // A component keeps no label set that it also drops, so only the inputs of another one matter.
        if self.components.len() == 1 {
            return pending.into_iter().collect();
        }

        let mut kept: Vec<_> = self.components.iter().flat_map(ComponentResults::kept).collect();
        kept.sort_unstable();

        let mut all = HashSet::new();
        while let Some(target) = pending.pop() {
            if all.insert(target) {
                let following = &kept[kept.partition_point(|(output, _)| *output < target)..];
                pending.extend(
                    following.iter().take_while(|(output, _)| *output == target).map(|(_, input)| *input),
                );
            }
        }
        all
    }

    /// Visits the dropped targets of one kind.
    fn visit(&self, kind: DroppedKind, visit: &mut Visitor<'_>) {
        for component in &self.components {
            for target in component.targets_with(Fate::Dropped(kind)) {
                visit(&|| component.describe(target, kind));
            }
        }
    }
}

fn address(labels: &Labels) -> String {
    scrape::redact_value(labels.get(ADDRESS).unwrap_or_default()).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn relabeled(components: &[&str]) -> RelabelResults {
        let mut all = RelabelResults::default();
        for text in components {
            all.add(
                "discovery.relabel.x",
                &syntax::decode_str(text, &syntax::Scope::new()).unwrap(),
                &|_, _| true,
            );
        }
        all
    }

    fn described(results: &RelabelResults) -> Vec<DroppedTarget> {
        let mut all = Vec::new();
        for kind in [DroppedKind::Unscraped, DroppedKind::ScrapedElsewhere] {
            results.visit(kind, &mut |describe| all.push(describe()));
        }
        all
    }

    #[test]
    fn same_address_with_other_labels_is_not_marked_scraped() {
        let keep_config = |env: &str| {
            let targets = ["x", "y", "z"].map(|env| format!("{{ __address__ = \"a:1\", env = {env:?} }}"));
            format!(
                "targets = [{}]\nrule {{\nsource_labels = [\"env\"]\nregex = {env:?}\naction = \"keep\"\n}}\n\
                 rule {{\ntarget_label = \"job\"\nreplacement = \"j\"\n}}",
                targets.join(", ")
            )
        };
        let scraped = ["x", "y"].map(|env| Labels::from_iter([(ADDRESS, "a:1"), ("env", env), ("job", "j")]));
        let all = relabeled(&[&keep_config("x"), &keep_config("y")])
            .mark_scraped(scraped.iter().map(Labels::to_builder));
        let all = described(&all);
        let all: Vec<_> =
            all.iter().map(|target| (target.labels.get("env").unwrap(), target.is_scraped)).collect();
        assert_eq!(all, [("z", false), ("z", false), ("y", true), ("x", true)]);
    }

    #[test]
    fn reports_the_rule_that_drops_a_target() {
        let text = "targets = [{ __address__ = \"a:1\", env = \"test\" }, { __address__ = \"b:1\", env = \"live\" }]\n\
                    rule {\n\tsource_labels = [\"env\"]\n\ttarget_label = \"stage\"\n}\n\
                    rule {\n\tsource_labels = [\"stage\"]\n\tregex = \"live\"\n\taction = \"keep\"\n}";
        let dropped = described(&relabeled(&[text]));
        let actual: Vec<_> =
            dropped.iter().map(|target| (&*target.address, target.rule, &*target.why)).collect();
        assert_eq!(actual, [("a:1", Some(2), "keep where stage is \"live\"")]);
    }
}
