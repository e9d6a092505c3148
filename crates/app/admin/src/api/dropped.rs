//! `/api/v1/dropped`: discovered targets that are not scraped, and the rule that dropped each.

use std::collections::{HashMap, HashSet};

use axum::Json;
use axum::extract::{Query, State};
use axum::response::{IntoResponse, Response};
use component::{RuleBlock, Target};
use discovery_components::relabel::Arguments as Relabel;
use model::Labels;
use prometheus_components::scrape::Arguments as Scrape;
use runtime::Controller;
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::api::listing::has_words;
use crate::api::origin;
use crate::{Api, answered};

const ADDRESS: &str = "__address__";
/// The default and maximum page size.
const SHOWN: usize = 100;
const MAX_SHOWN: usize = 10_000;

/// A target that a component has dropped.
#[derive(Debug, Serialize)]
pub(crate) struct Dropped {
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

/// The query of a request.
#[derive(Deserialize)]
#[serde(default)]
pub(crate) struct Question {
    /// Case-insensitive text to find in labels or the reason.
    pub q: String,
    pub limit: usize,
    /// The number of results to skip.
    pub after: usize,
}

impl Default for Question {
    fn default() -> Self {
        Self { q: String::new(), limit: SHOWN, after: 0 }
    }
}

/// Handles `/api/v1/dropped`.
pub(crate) async fn list(State(api): State<Api>, Query(question): Query<Question>) -> Response {
    let data = api.data.clone();
    let answer = async move {
        let (count, dropped) = page(&api, &question, true);
        let shown: Vec<_> = dropped.iter().map(to_json).collect();
        Json(json!({ "status": "success", "data": { "count": count, "dropped": shown } })).into_response()
    };
    answered(&data, answer).await
}

fn to_json(dropped: &Dropped) -> serde_json::Value {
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
pub(crate) fn all(api: &Api, question: &Question) -> (usize, Vec<Dropped>) {
    page(api, question, !question.q.is_empty())
}

fn page(api: &Api, question: &Question, with_scraped: bool) -> (usize, Vec<Dropped>) {
    let (mut all, unlisted) = listed(api);
    let wanted = &question.q;
    let fits = |one: &Dropped| has_words(&format!("{} {} {}", one.component, one.why, one.labels), wanted);
    all.retain(|one| (with_scraped || !one.is_scraped) && (wanted.is_empty() || fits(one)));
    // Targets that are only counted cannot be matched against a search.
    let count = if wanted.is_empty() { all.len() + unlisted } else { all.len() };
    (count, all.into_iter().skip(question.after).take(question.limit.min(MAX_SHOWN)).collect())
}

/// Returns the dropped targets, unscraped ones first, and the number of unlisted ones. All nodes discover the
/// same targets, so no peer is queried.
fn listed(api: &Api) -> (Vec<Dropped>, usize) {
    let pools = api.targets.pools();
    let scraped = pools.iter().flat_map(|pool| pool.targets.iter()).map(|target| target.discovered.clone());
    let mut all = Relabelled::of(&api.controller).marked(scraped.collect());
    let mut unlisted = 0;
    for pool in &pools {
        unlisted += pool.dropped_count.saturating_sub(pool.dropped.len());
        all.extend(pool.dropped.iter().map(|dropped| Dropped {
            component: pool.pool.clone(),
            rule: None,
            why: dropped.reason.to_string(),
            address: address(&dropped.discovered),
            is_scraped: false,
            labels: dropped.discovered.clone(),
        }));
    }
    all.iter_mut().for_each(|one| one.labels = scrape::shown_labels(&one.labels));
    all.sort_by_key(|one| one.is_scraped);
    (all, unlisted)
}

/// Finds dropped targets by address, URL, instance or job.
pub(crate) fn find(api: &Api, wanted: &str) -> Vec<Dropped> {
    let place = wanted.split_once("://").map_or(wanted, |(_, place)| place);
    let address = place.split('/').next().unwrap_or_default();
    // With or without its port.
    let is_it =
        |known: &str| known == address || known.rsplit_once(':').is_some_and(|(host, _)| host == address);
    let of_job = components_of(&api.controller, wanted);
    let fits = |one: &Dropped| {
        let is_named = ["instance", "job"].iter().any(|label| one.labels.get(label) == Some(wanted));
        (!address.is_empty() && is_it(&one.address)) || is_named || of_job.contains(&one.component)
    };
    listed(api).0.into_iter().filter(fits).collect()
}

/// Returns the scrape components with this `job_name` or ID, and all components upstream of them.
fn components_of(controller: &Controller, job: &str) -> HashSet<String> {
    let components = controller.components();
    let is_job = |id: &str| {
        let scrape = controller.arguments(id).and_then(|any| any.as_any().downcast::<Scrape>().ok());
        scrape.is_some_and(|scrape| id == job || scrape.job_name == job)
    };
    let mut next: Vec<String> = components.iter().map(|one| one.id.clone()).filter(|id| is_job(id)).collect();
    let mut found = HashSet::new();
    while let Some(id) = next.pop() {
        let component = components.iter().find(|one| one.id == id);
        if found.insert(id) {
            next.extend(component.into_iter().flat_map(|one| one.references_to.iter().cloned()));
        }
    }
    found
}

impl Dropped {
    /// Describes the component, the target and the reason.
    pub(crate) fn in_words(&self) -> String {
        let rule = self.rule.map(|rule| format!("rule {rule}, ")).unwrap_or_default();
        format!("{} drops {}: {rule}{}", self.component, self.address, self.why)
    }
}

/// The results of all `discovery.relabel` components.
#[derive(Default)]
struct Relabelled {
    dropped: Vec<Dropped>,
    /// Maps each kept target to its labels before relabeling.
    made_of: HashMap<Labels, Vec<Labels>>,
}

impl Relabelled {
    fn of(controller: &Controller) -> Self {
        let mut all = Self::default();
        for component in controller.components() {
            let arguments = controller.arguments(&component.id);
            if let Some(arguments) = arguments.and_then(|any| any.as_any().downcast::<Relabel>().ok()) {
                all.add(&component.id, &arguments);
            }
        }
        all
    }

    fn add(&mut self, id: &str, arguments: &Relabel) {
        let configs =
            arguments.rule.iter().map(RuleBlock::config).collect::<Result<Vec<_>, _>>().unwrap_or_default();
        let rules = origin::one_by_one(configs.iter().cloned());
        for Target(target) in arguments.targets.iter() {
            let mut labels = target.to_builder();
            let Some(at) = rules.iter().position(|rule| !rule.apply(&mut labels)) else {
                self.made_of.entry(labels.build()).or_default().push(target.clone());
                continue;
            };
            let config = &configs[at];
            self.dropped.push(Dropped {
                component: id.to_owned(),
                rule: Some(at + 1),
                why: format!(
                    "{} where {} is {:?}",
                    config.action,
                    config.source_labels.join(", "),
                    config.regex
                ),
                address: address(target),
                is_scraped: false,
                labels: target.clone(),
            });
        }
    }

    /// Marks the dropped targets that are scraped through another component. This happens when several
    /// components split one discovery's targets.
    fn marked(mut self, mut next: Vec<Labels>) -> Vec<Dropped> {
        let mut scraped = HashSet::new();
        while let Some(target) = next.pop() {
            next.extend(self.made_of.remove(&target).into_iter().flatten());
            scraped.insert(target);
        }
        for one in self.dropped.iter_mut().filter(|one| scraped.contains(&one.labels)) {
            one.is_scraped = true;
            one.why += "; it is scraped through another component";
        }
        self.dropped
    }
}

fn address(labels: &Labels) -> String {
    scrape::shown_value(labels.get(ADDRESS).unwrap_or_default()).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn relabelled(components: &[&str]) -> Relabelled {
        let mut all = Relabelled::default();
        for text in components {
            all.add("discovery.relabel.x", &syntax::decode_str(text, &syntax::Scope::new()).unwrap());
        }
        all
    }

    #[test]
    fn same_address_with_other_labels_is_not_marked_scraped() {
        let keeps = |env: &str| {
            let targets = ["x", "y", "z"].map(|env| format!("{{ __address__ = \"a:1\", env = {env:?} }}"));
            format!(
                "targets = [{}]\nrule {{\nsource_labels = [\"env\"]\nregex = {env:?}\naction = \"keep\"\n}}\n\
                 rule {{\ntarget_label = \"job\"\nreplacement = \"j\"\n}}",
                targets.join(", ")
            )
        };
        let scraped = ["x", "y"].map(|env| Labels::from_iter([(ADDRESS, "a:1"), ("env", env), ("job", "j")]));
        let all = relabelled(&[&keeps("x"), &keeps("y")]).marked(scraped.into());
        let all: Vec<_> = all.iter().map(|one| (one.labels.get("env").unwrap(), one.is_scraped)).collect();
        assert_eq!(all, [("y", true), ("z", false), ("x", true), ("z", false)]);
    }

    #[test]
    fn reports_the_rule_that_drops_a_target() {
        let text = "targets = [{ __address__ = \"a:1\", env = \"test\" }, { __address__ = \"b:1\", env = \"live\" }]\n\
                    rule {\n\tsource_labels = [\"env\"]\n\ttarget_label = \"stage\"\n}\n\
                    rule {\n\tsource_labels = [\"stage\"]\n\tregex = \"live\"\n\taction = \"keep\"\n}";
        let dropped = relabelled(&[text]).dropped;
        let told: Vec<_> = dropped.iter().map(|one| (&*one.address, one.rule, &*one.why)).collect();
        assert_eq!(told, [("a:1", Some(2), "keep where stage is \"live\"")]);
    }
}
