//! Finds the components that drop pushed metrics before a writer, and observes what they drop.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use cluster::PeerCall;
use component::{ItemSelector, LabelMatcher, OutcomeFilter, TapEvent};
use futures_util::future::join_all;
use model::Item;
use model::labels::METRIC_NAME;
use model::relabel::NameScheme;
use node_state::NodeState;
use node_state::live_debugging::VIEWERS;
use node_state::peer_query::{self, NodeQuery};
use node_state::topology::{ItemKind, Topology};
use prometheus_components::relabel;
use runtime::ComponentInfo;
use self_metrics::Fate;
use serde::{Deserialize, Serialize};

use super::observation::WINDOW;
use super::selection::Selection;
use crate::report::{Outcome, Stage, Step};
use crate::rules::{RuleChain, is_filter};
use crate::series::is_of_metric;
use crate::{Question, arguments_of};

const DATA_POINTS: ItemKind = "data points";
const SAMPLES: ItemKind = "samples";
/// The number of components that a node reports and observes.
const MAX_COMPONENTS: usize = 10;
/// How often an observation checks whether it can end early.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The usual words that the conversion to Prometheus appends to the name of an OTLP metric.
const APPENDED_WORDS: [&str; 13] = [
    "total",
    "bucket",
    "sum",
    "count",
    "seconds",
    "milliseconds",
    "microseconds",
    "nanoseconds",
    "bytes",
    "ratio",
    "percent",
    "per",
    "second",
];

/// A component that has dropped data points or samples in a pipeline of pushed metrics.
#[derive(Clone, Default, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct DroppingComponent {
    node: String,
    id: String,
    location: String,
    /// Whether its input is also sent elsewhere, so that a drop need not be a loss.
    pub is_on_branch: bool,
}

impl DroppingComponent {
    /// Returns a sentence for a result that has not observed it.
    pub fn note(&self) -> String {
        format!("{} drops some pushed metrics; collector tap lists them.", self.id)
    }

    /// Reports it as a path that could not be checked.
    pub fn gap(&self) -> Step {
        let (id, seconds) = (&self.id, WINDOW.as_secs());
        let text = format!("{id} drops some pushed metrics, and no matching one was observed in {seconds} s");

        Step::new(Stage::Processing, Outcome::Unconfirmed, text)
            .at(&self.location)
            .with_remedy("Run collector tap on that component until the application has pushed.")
    }
}

/// The body of the peer request.
#[derive(Clone, Default, Deserialize, Serialize)]
#[serde(default)]
pub(super) struct Request {
    /// The possible meanings of the user's query.
    questions: Vec<Question>,
    /// The IDs of the components to observe.
    components: Vec<String>,
}

/// Lists this node's dropping components. It reads only counters.
pub(crate) fn dropping_components(
    this_node: &NodeState,
    components: &[ComponentInfo],
) -> Vec<DroppingComponent> {
    let topology = Topology::read(&this_node.controller, components);
    let mut dropping = Vec::new();

    for component in components.iter().filter(|component| has_dropped(this_node, &topology, component)) {
        let upstream = topology.upstream(&component.id);
        let is_pushed = components
            .iter()
            .any(|other| accepts_pushes(&other.name) && upstream.contains(other.id.as_str()));

        if is_pushed && dropping.len() < MAX_COMPONENTS {
            dropping.push(DroppingComponent {
                node: this_node.name.to_string(),
                id: component.id.clone(),
                location: syntax::redact_urls(&component.location).into_owned(),
                is_on_branch: upstream.iter().any(|id| topology.receivers(id, DATA_POINTS).count() > 1),
            });
        }
    }
    dropping
}

fn accepts_pushes(name: &str) -> bool {
    name == "prometheus.receive_http"
        || (name.starts_with("otelcol.receiver.") && name != "otelcol.receiver.prometheus")
}

fn has_dropped(this_node: &NodeState, topology: &Topology, component: &ComponentInfo) -> bool {
    let Some(account) = this_node.controller.account(&component.id) else { return false };
    let Some(rules) = relabel_rules(this_node, &component.id) else {
        let is_removed = |entry: &self_metrics::AccountEntry| {
            let is_own =
                entry.destination.is_empty() && !matches!(entry.fate, Fate::Forwarded | Fate::Delivered);
            is_own
                && (entry.items == DATA_POINTS
                    || (entry.items == SAMPLES && component.name == "prometheus.limit"))
        };
        return account.sum(is_removed) > 0;
    };

    // `prometheus.relabel` does not count its drops, so its output is compared with its input.
    let sent = |id: &str| -> u64 {
        let counts = this_node.controller.tap(id).map(|tap| tap.sent()).unwrap_or_default();
        counts.into_iter().filter(|(kind, _)| *kind == SAMPLES).map(|(_, count)| count).sum()
    };
    let received: u64 = topology.senders(&component.id).into_iter().map(sent).sum();
    let can_drop = rules.configs().any(is_filter);

    can_drop && sent(&component.id) < received
}

fn relabel_rules(this_node: &NodeState, id: &str) -> Option<RuleChain> {
    let arguments = arguments_of::<relabel::Arguments>(this_node, id)?;
    Some(RuleChain::of_blocks(&arguments.rule, NameScheme::Utf8))
}

/// Observes the components on their nodes, and returns a drop that concerns one of the questions.
pub(crate) async fn observe(
    this_node: &NodeState,
    dropping: &[DroppingComponent],
    questions: &[Question],
) -> Option<Step> {
    let mut by_node: HashMap<String, Vec<String>> = HashMap::new();
    for component in dropping {
        by_node.entry(component.node.clone()).or_default().push(component.id.clone());
    }

    let mut calls = Vec::new();
    for (node, components) in &by_node {
        let request = Request { questions: questions.to_vec(), components: components.clone() };
        calls.push(async move { peer_query::ask(this_node, &ObserveDrops, node, &request).await });
    }

    // A node that fails has observed nothing, which the caller reports as a gap.
    let responses: Vec<Result<Option<Step>, String>> = join_all(calls).await;
    responses.into_iter().find_map(|response| response.ok().flatten())
}

/// Observes the components of a node that drop pushed metrics.
#[derive(Clone)]
pub(super) struct ObserveDrops;

impl PeerCall for ObserveDrops {
    const KIND: &str = "explain.drops";
    type Request = cluster::Json<Request>;
    type Response = cluster::Json<Option<Step>>;
}

impl NodeQuery for ObserveDrops {
    async fn respond(&self, this_node: &NodeState, request: &Request) -> Result<Option<Step>, String> {
        local(this_node, request).await
    }
}

/// Observes this node until the first matching drop.
async fn local(this_node: &NodeState, request: &Request) -> Result<Option<Step>, String> {
    let Ok(_permit) = VIEWERS.try_acquire() else {
        return Err("live debugging has too many viewers".to_owned());
    };

    let mut subscriptions = Vec::new();
    for question in &request.questions {
        let labels = Arc::new(MetricSelection::new(question)?);
        let selector = ItemSelector { kinds: &[DATA_POINTS, SAMPLES], labels };

        for id in &request.components {
            if let Some(tap) = this_node.controller.tap(id) {
                subscriptions.push((
                    question,
                    id,
                    tap.subscribe_to(selector.clone(), OutcomeFilter::Dropped),
                ));
            }
        }
    }

    let started = Instant::now();
    while started.elapsed() < WINDOW {
        tokio::time::sleep(POLL_INTERVAL).await;

        for (question, id, events) in &mut subscriptions {
            while let Ok(event) = events.try_recv() {
                if let Some(step) = describe(this_node, question, id, event) {
                    return Ok(Some(step));
                }
            }
        }
    }
    Ok(None)
}

/// Describes a drop, unless it is of another metric.
fn describe(this_node: &NodeState, question: &Question, id: &str, event: TapEvent) -> Option<Step> {
    let Question { target, metric } = question;
    let item = event.input.filter(|item| has_metric(item, metric))?;

    let reason = event.dropped_by.or_else(|| {
        let index = relabel_rules(this_node, id)?.apply(&mut item.labels.to_builder(), METRIC_NAME)?;
        Some(format!("rule {}", index + 1))
    });
    let reason = reason.unwrap_or_else(|| "its rules".to_owned());

    let mut items = if metric.is_empty() { "metrics".to_owned() } else { format!("series of {metric}") };
    if !target.is_empty() {
        items = format!("{items} from {}", syntax::mask_passwords(target));
    }

    let step = Step::failed(Stage::Processing, format!("pushed {items} are dropped in {id} by {reason}"));
    let location = this_node.controller.block_location(id, &[]).unwrap_or_default();
    Some(
        step.at(&location)
            .with_remedy("If that is not intended, change it; collector tap lists the dropped items."),
    )
}

/// Whether a sample or a data point belongs to `metric`. The text of a data point starts with its name.
fn has_metric(item: &Item, metric: &str) -> bool {
    match item.labels.get(METRIC_NAME) {
        Some(name) => is_of_metric(metric, name),
        None => is_converted_to(item.text.split(' ').next().unwrap_or_default(), metric),
    }
}

fn is_converted_to(otlp_name: &str, metric: &str) -> bool {
    if metric.is_empty() || otlp_name == metric {
        return true;
    }

    let name = otlp_name.replace(|c: char| !c.is_ascii_alphanumeric(), "_");
    metric.strip_prefix(name.as_str()).is_some_and(|suffix| {
        let mut words = suffix.split('_');
        words.next() == Some("") && words.all(|word| APPENDED_WORDS.contains(&word))
    })
}

/// Selects the items of a question, as far as their labels allow.
struct MetricSelection {
    /// `None` for a metric alone.
    origin: Option<Selection>,
    metric: String,
}

impl MetricSelection {
    fn new(Question { target, metric }: &Question) -> Result<Self, String> {
        let origin = if target.is_empty() { None } else { Some(Selection::new(target)?) };
        Ok(Self { origin, metric: metric.clone() })
    }
}

impl LabelMatcher for MetricSelection {
    fn matches(&self, labels: &[(&str, &str)]) -> bool {
        labels.iter().all(|(name, value)| *name != METRIC_NAME || is_of_metric(&self.metric, value))
            && self.origin.as_ref().is_none_or(|origin| origin.matches(labels))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn data_point_is_found_by_its_prometheus_name() {
        for metric in ["", "http.duration", "http_duration", "http_duration_seconds_bucket"] {
            assert!(is_converted_to("http.duration", metric), "{metric}");
        }
        for metric in ["http", "http_durations", "http_duration_limit"] {
            assert!(!is_converted_to("http.duration", metric), "{metric}");
        }
    }
}
