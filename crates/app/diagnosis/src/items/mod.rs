//! Diagnoses logs and traces. Every node observes its pipeline for a few seconds, and the node that has the
//! request follows the observations (`docs/development/design/diagnostics.md#explain`).

pub(super) mod drops;
mod observation;
mod path;
mod patterns;
mod selection;
mod sources;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use cluster::{Cluster, PeerCall};
use futures_util::future::join_all;
use node_state::NodeState;
use node_state::peer_query::{self, MissingNode, NodeQuery};
use node_state::topology::ItemKind;
use serde::{Deserialize, Serialize};

use super::gap::Gaps;
use super::query::TargetQuery;
use super::report::{Diagnosis, Outcome, Stage, Step};
use super::subject::Subject;
use super::unscraped::MAX_OTHER_CAUSES;
use super::{metrics, survey};
use observation::{Observation, WINDOW};
pub(super) use selection::is_path;

/// The number of observations while items wait in a component. Together, they exceed the default
/// `decision_wait` of tail sampling.
const MAX_ROUNDS: usize = 7;

/// The number of receivers in a message.
const MAX_RECEIVERS: usize = 3;

/// A signal whose items are observed.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum ItemSignal {
    Logs,
    Traces,
}

impl ItemSignal {
    const fn kinds(self) -> &'static [ItemKind] {
        match self {
            Self::Logs => &["log records", "log entries"],
            Self::Traces => &["spans"],
        }
    }

    /// Returns the name of its items in messages.
    const fn items(self) -> &'static str {
        match self {
            Self::Logs => "logs",
            Self::Traces => "spans",
        }
    }
}

/// The body of the peer request.
#[derive(Clone, Deserialize, Serialize)]
struct Request {
    target: String,
    signal: ItemSignal,
}

/// The observations by the name of the node.
type Observations = BTreeMap<String, Observation>;

/// The result for one signal.
pub(super) struct Finding {
    pub diagnosis: Diagnosis,
    /// One for each node that did not respond.
    pub warnings: Vec<MissingNode>,
    /// Whether any node has a source, a pattern or an item of the subject.
    pub is_found: bool,
}

/// Observes a node's logs or spans.
#[derive(Clone)]
struct Observe;

impl PeerCall for Observe {
    const KIND: &str = "explain.observe";
    type Request = cluster::Json<Request>;
    type Response = cluster::Json<Observation>;
}

impl NodeQuery for Observe {
    async fn respond(&self, this_node: &NodeState, request: &Request) -> Result<Observation, String> {
        observation::local(this_node.clone(), request.clone()).await
    }
}

/// Registers the handlers for peer requests.
pub(super) fn register_peer_handlers(this_node: &NodeState, cluster: &Cluster) {
    peer_query::serve(this_node, cluster, Observe);
    peer_query::serve(this_node, cluster, drops::ObserveDrops);
}

/// Follows the logs or the spans of `target` on all nodes.
pub(super) async fn diagnose(
    this_node: &NodeState,
    target: &str,
    signal: ItemSignal,
) -> Result<Finding, String> {
    let query = if is_path(target) { TargetQuery::Any } else { TargetQuery::parse(target)? };
    let subject = Subject::for_series(&query, target);
    if subject.namespaces.len() > 1 {
        return Ok(Finding { diagnosis: metrics::ambiguous(&subject), warnings: Vec::new(), is_found: true });
    }

    let request = Request { target: target.to_owned(), signal };
    let (mut nodes, warnings) = observe(this_node, &request).await;

    let mut gaps = Gaps::default();
    warnings.iter().for_each(|warning| gaps.add(survey::silent_node(warning)));
    nodes.values_mut().for_each(|node| gaps.merge(std::mem::take(&mut node.gaps)));

    let items = format!("{} of {}", signal.items(), subject.title);
    let followed = path::follow(&nodes, &items);
    let is_found =
        followed.is_some() || nodes.values().flat_map(|node| &node.causes).any(is_unmatched_pattern);
    let exists = is_path(target) || subject.exists();

    // A node that has not reported may have any component.
    let unobserved = warnings.first().filter(|_| nodes.is_empty()).map(survey::silent_node);
    if let Some(step) = unobserved {
        return Ok(Finding { diagnosis: Diagnosis::ending_at(Vec::new(), step), warnings, is_found });
    }

    let mut diagnosis = followed.unwrap_or_else(|| absence(&nodes, signal, &subject.title, exists));
    if diagnosis.result.outcome() == Outcome::Sent {
        pod_without_file(&nodes).into_iter().for_each(|gap| gaps.add(gap));
    } else if diagnosis.result.stage == Stage::Source && diagnosis.result.outcome() >= Outcome::Unconfirmed {
        gaps.merge(survey::lost_nodes(this_node));
    }

    gaps.qualify(&mut diagnosis);
    Ok(Finding { diagnosis, warnings, is_found })
}

fn is_unmatched_pattern(cause: &Step) -> bool {
    (cause.stage, cause.outcome()) == (Stage::Source, Outcome::NotSent)
}

/// Reports a pod whose patterns match no file on any node, while those of another pod do. It is not a certain
/// loss, because a collector outside the cluster may read the file.
fn pod_without_file(nodes: &Observations) -> Option<Step> {
    let pods = || nodes.values().flat_map(|node| &node.pod_has_file);
    let with_file: BTreeSet<&String> =
        pods().filter(|(_, has_file)| **has_file).map(|(pod, _)| pod).collect();
    if with_file.is_empty() {
        return None;
    }

    let (pod, _) = pods().find(|(pod, _)| !with_file.contains(pod))?;
    let text = format!("no log file was found for some pods, such as {pod}");
    let remedy = format!("For the cause, run collector explain {pod} --signal logs.");
    Some(Step::new(Stage::Source, Outcome::Unconfirmed, text).with_remedy(remedy))
}

/// Describes a subject that may push to `receiver`, but of which nothing was observed.
fn silent_application(nodes: &Observations, signal: ItemSignal, title: &str, receiver: &str) -> Step {
    let items = signal.items();
    let absence = format!("no {items} of {title} arrived in {} s", WINDOW.as_secs());
    let remedy =
        "Repeat the command while the application is active, and check its endpoint and service.name.";

    let rejecting: BTreeSet<&str> =
        nodes.values().flat_map(|node| &node.rejecting_receivers).map(String::as_str).collect();
    let text = if rejecting.is_empty() {
        format!("{absence}, for example at {receiver}")
    } else {
        let names = Vec::from_iter(rejecting.into_iter().take(MAX_RECEIVERS)).join(" or ");
        let output = if signal == ItemSignal::Traces { "traces" } else { "logs" };
        format!(
            "{absence} at {receiver} or elsewhere; any sent to {names} are rejected, because output.{output} is empty"
        )
    };
    Step::new(Stage::Source, Outcome::Unconfirmed, text).with_remedy(remedy)
}

/// Observes all nodes at the same time, and again while items wait in a component.
async fn observe(this_node: &NodeState, request: &Request) -> (Observations, Vec<MissingNode>) {
    let mut names = vec![this_node.name.to_string()];
    for peer in this_node.cluster.as_ref().map(Cluster::peers).unwrap_or_default().iter() {
        if !peer.is_self {
            names.push(peer.name.clone());
        }
    }

    let mut nodes = Observations::new();
    let mut warnings = Vec::new();
    for _ in 0..MAX_ROUNDS {
        let mut calls = Vec::new();
        for name in &names {
            calls.push(peer_query::ask(this_node, &Observe, name, request));
        }
        let responses = join_all(calls).await;

        // A node that fails is left out of later rounds, so that it delays the result only once.
        for (name, response) in std::mem::take(&mut names).into_iter().zip(responses) {
            match response {
                Ok(mut latest) => {
                    latest.add_earlier(nodes.remove(&name).unwrap_or_default());
                    nodes.insert(name.clone(), latest);
                    names.push(name);
                }
                Err(error) => {
                    warnings.push(MissingNode::new(&name, &format!("its {}", request.signal.items()), error));
                }
            }
        }

        if !path::is_waiting(&nodes) {
            break;
        }
    }
    (nodes, warnings)
}

/// Diagnoses a subject of which no node has a source or an item. It `exists` if it is a path, or known to
/// Kubernetes.
fn absence(nodes: &Observations, signal: ItemSignal, title: &str, exists: bool) -> Diagnosis {
    let mut causes: Vec<Step> = Vec::new();
    for cause in nodes.values().flat_map(|node| &node.causes) {
        if causes.len() <= MAX_OTHER_CAUSES && !causes.contains(cause) {
            causes.push(cause.clone());
        }
    }

    // Only a pattern without files and a rule are known to concern the subject. The former has selected it.
    let pattern = causes.iter().position(is_unmatched_pattern);
    let known = pattern.or_else(|| causes.iter().position(|cause| cause.stage == Stage::TargetRules));
    let receiver = nodes.values().find_map(|node| node.receiver.as_ref()).filter(|_| !is_path(title));
    let silence = receiver.map(|receiver| silent_application(nodes, signal, title, receiver));

    let result = match (known, silence) {
        (Some(index), silence) => {
            let mut diagnosis = Diagnosis::ending_at(Vec::new(), causes.remove(index));
            let mut gaps = Gaps::default();
            silence.into_iter().for_each(|gap| gaps.add(gap));
            gaps.qualify(&mut diagnosis);
            return Diagnosis { others: causes, ..diagnosis };
        }
        (None, Some(silence)) => silence,
        (None, None) if signal == ItemSignal::Traces => {
            Step::failed(Stage::Source, "no component receives spans")
                .with_remedy("Add an otelcol.receiver.otlp with traces in its output block.")
        }
        (None, None) if exists => Step::failed(Stage::Source, format!("no component reads {title}"))
            .with_remedy("Check the paths and the targets of the log sources, which the page /logs lists."),
        (None, None) => Step::new(Stage::Source, Outcome::NotFound, format!("no log source matches {title}"))
            .with_remedy("Name a pod, a workload, a job, or the absolute path of a file."),
    };
    Diagnosis { others: causes, ..Diagnosis::ending_at(Vec::new(), result) }
}
