//! `/api/v1/dropped`: what was discovered and is not scraped, and which rule has decided that.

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

use super::listing::has_words;
use super::{Api, answered, origin};

const ADDRESS: &str = "__address__";
/// What is shown unless more is asked for, and at most.
const SHOWN: usize = 100;
const MAX_SHOWN: usize = 10_000;

/// A target that a component has dropped.
#[derive(Debug, Serialize)]
pub(super) struct Dropped {
    /// The component that has dropped it.
    pub component: String,
    /// The rule, from 1, if it was one.
    pub rule: Option<usize>,
    /// Why, for people.
    pub why: String,
    pub address: String,
    /// Whether the very same target is scraped by way of another component.
    #[serde(rename = "scrapedElsewhere")]
    pub is_scraped: bool,
    #[serde(skip)]
    pub labels: Labels,
}

/// The query of a request.
#[derive(Deserialize)]
#[serde(default)]
pub(super) struct Question {
    /// A part of a label or reason, in any case.
    pub q: String,
    pub limit: usize,
    /// So many are passed over.
    pub after: usize,
}

impl Default for Question {
    fn default() -> Self {
        Self { q: String::new(), limit: SHOWN, after: 0 }
    }
}

/// Answers `/api/v1/dropped`.
pub(super) async fn list(State(api): State<Api>, Query(question): Query<Question>) -> Response {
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

/// How many nobody scrapes, and the first of them. Whoever searches also finds what only some jobs drop.
pub(super) fn all(api: &Api, question: &Question) -> (usize, Vec<Dropped>) {
    page(api, question, !question.q.is_empty())
}

fn page(api: &Api, question: &Question, with_scraped: bool) -> (usize, Vec<Dropped>) {
    let (mut all, unlisted) = listed(api);
    let wanted = &question.q;
    let fits = |one: &Dropped| has_words(&format!("{} {} {}", one.component, one.why, one.labels), wanted);
    all.retain(|one| (with_scraped || !one.is_scraped) && (wanted.is_empty() || fits(one)));
    // Of those that are not remembered one by one, nobody knows whether they are wanted.
    let count = if wanted.is_empty() { all.len() + unlisted } else { all.len() };
    (count, all.into_iter().skip(question.after).take(question.limit.min(MAX_SHOWN)).collect())
}

/// What was dropped, first what nobody scrapes, and how many more there are. All nodes discover the same.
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

/// Where a target with this address, URL or instance is dropped, or one of this job.
pub(super) fn find(api: &Api, wanted: &str) -> Vec<Dropped> {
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

/// The scrapes with this `job_name` or ID, and the components that their targets come through.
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
    /// Who drops what, and why.
    pub(super) fn in_words(&self) -> String {
        let rule = self.rule.map(|rule| format!("rule {rule}, ")).unwrap_or_default();
        format!("{} drops {}: {rule}{}", self.component, self.address, self.why)
    }
}

/// What the rules of each `discovery.relabel` do.
#[derive(Default)]
struct Relabelled {
    dropped: Vec<Dropped>,
    /// Of the targets that are kept, what they were before.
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

    /// Several components may share out what one has discovered: what one drops may be scraped by way of
    /// another. Those are marked.
    fn marked(mut self, mut next: Vec<Labels>) -> Vec<Dropped> {
        let mut scraped = HashSet::new();
        while let Some(target) = next.pop() {
            next.extend(self.made_of.remove(&target).into_iter().flatten());
            scraped.insert(target);
        }
        for one in self.dropped.iter_mut().filter(|one| scraped.contains(&one.labels)) {
            one.is_scraped = true;
            one.why += "; it is scraped by way of another component";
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
    fn only_the_very_target_counts_as_scraped_not_another_at_its_address() {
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
    fn the_rule_that_drops_a_target_is_named() {
        let text = "targets = [{ __address__ = \"a:1\", env = \"test\" }, { __address__ = \"b:1\", env = \"live\" }]\n\
                    rule {\n\tsource_labels = [\"env\"]\n\ttarget_label = \"stage\"\n}\n\
                    rule {\n\tsource_labels = [\"stage\"]\n\tregex = \"live\"\n\taction = \"keep\"\n}";
        let dropped = relabelled(&[text]).dropped;
        let told: Vec<_> = dropped.iter().map(|one| (&*one.address, one.rule, &*one.why)).collect();
        assert_eq!(told, [("a:1", Some(2), "keep where stage is \"live\"")]);
    }
}
