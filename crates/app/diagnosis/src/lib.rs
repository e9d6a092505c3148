//! Follows metrics, logs or spans from their source to the backend, for `collector explain`
//! (`docs/development/design/diagnostics.md#explain`).

mod discovery;
pub mod duplicates;
mod evidence;
mod exporter;
mod gap;
mod items;
mod job;
mod metrics;
mod monitors;
mod pipeline;
mod pushes;
mod query;
pub mod report;
pub mod response;
mod rules;
mod scraped;
mod search;
mod sent;
mod series;
mod subject;
mod suggestions;
mod survey;
mod tally;
mod timestamps;
pub mod trace;
mod unscraped;
mod workload;

use std::sync::Arc;
use std::time::Duration;

use cluster::Cluster;
use node_state::NodeState;
use node_state::peer_query::{self, MissingNode, QueryError};
use serde::{Deserialize, Serialize};
use tokio::sync::Semaphore;

use evidence::Fact;
use items::{Finding, ItemSignal};
pub use job::TargetRef;
use metrics::MetricsFinding;
pub use pipeline::{DetachedPipeline, OperationId};
pub use query::Name;
use query::TargetQuery;
use report::{Diagnosis, Outcome};

/// The maximum length of a target or a metric in a request.
const MAX_QUERY_BYTES: usize = 2_000;
/// How long a request waits for other diagnoses to finish.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(15);

/// A diagnosis of metrics reads the labels of all targets. One runs at a time, which bounds the cost.
static RUNNING: Semaphore = Semaphore::const_new(1);

/// A diagnosis, and warnings about unresponsive nodes.
pub type Explanation = (Diagnosis, Vec<MissingNode>);

/// A target and a metric, which are also the body of the survey request to peers.
#[derive(Clone, Default, Deserialize, Serialize)]
#[serde(default)]
pub(crate) struct Question {
    target: String,
    metric: String,
}

impl Question {
    fn validate(&self) -> Result<(), String> {
        let Self { target, metric } = self;
        if target.is_empty() && metric.is_empty() {
            return Err("specify a target, such as a pod, a job or a label selector, or a metric".to_owned());
        }
        if target.len().max(metric.len()) > MAX_QUERY_BYTES {
            return Err(format!("the target and the metric may have {MAX_QUERY_BYTES} bytes each"));
        }
        if metric.contains(['{', '(', '*']) {
            return Err("the metric must be a name, without labels, functions or wildcards".to_owned());
        }

        if items::is_path(target) { Ok(()) } else { TargetQuery::parse(target).map(drop) }
    }

    /// Interprets the parameter `signal`. Returns `None` if metrics are requested, or are tried first.
    fn item_signal(&self, signal: &str) -> Result<Option<ItemSignal>, String> {
        let is_path = items::is_path(&self.target);

        match signal {
            "" => Ok((is_path && self.metric.is_empty()).then_some(ItemSignal::Logs)),
            "metrics" => Ok(None),
            "logs" | "traces" if !self.metric.is_empty() => {
                Err(format!("a metric cannot be combined with the signal {signal}"))
            }
            "logs" => Ok(Some(ItemSignal::Logs)),
            "traces" if is_path => Err("a file has no traces; name a service or a pod".to_owned()),
            "traces" => Ok(Some(ItemSignal::Traces)),
            _ => Err("the signal must be metrics, logs or traces".to_owned()),
        }
    }

    /// Returns what else a word can mean if no target or series has it as a name.
    fn alternatives(&self) -> Vec<Self> {
        let Self { target, metric } = self;
        let consists_of = |others: &str| {
            !target.is_empty() && target.chars().all(|c| c.is_ascii_alphanumeric() || others.contains(c))
        };
        let has_port = target.rsplit_once(':').is_some_and(|(_, port)| port.parse::<u16>().is_ok());

        let mut alternatives = Vec::new();
        if consists_of("-") {
            alternatives.push(Self { target: format!("ns/{target}"), metric: metric.clone() });
        }
        if metric.is_empty() && consists_of("_:") && !has_port {
            alternatives.push(Self { target: String::new(), metric: target.clone() });
        }

        // A namespace can have the name of a kind, such as `probes`.
        let is_kind_and_name = consists_of("-./") && target.matches('/').count() == 1;
        if is_kind_and_name && TargetQuery::parse(target).is_ok_and(|query| query.name().is_none()) {
            let of_kind = |kind| Self { target: format!("{kind}/{target}"), metric: metric.clone() };
            alternatives.extend(["pod", "service"].map(of_kind));
        }
        alternatives
    }
}

/// Registers the handlers for peer requests.
pub fn register_peer_handlers(this_node: &NodeState, cluster: &Cluster) {
    peer_query::serve(this_node, cluster, survey::SurveyNode);
    peer_query::serve(this_node, cluster, trace::TraceTarget);
    peer_query::serve(this_node, cluster, trace::TraceRelated);
    peer_query::serve(
        this_node,
        cluster,
        response::FetchResponse { trusts_sender: cluster.authenticates_peers() },
    );
    peer_query::serve(this_node, cluster, duplicates::ScrapeFingerprints);
    items::register_peer_handlers(this_node, cluster);
}

/// Diagnoses a target. An empty `target` or `metric` means all, and so does an empty `signal`.
pub async fn diagnose(
    this_node: &NodeState,
    target: &str,
    metric: &str,
    signal: &str,
) -> Result<Explanation, QueryError> {
    let question = Question { target: target.to_owned(), metric: metric.to_owned() };
    question.validate().map_err(QueryError::Invalid)?;

    if let Some(signal) = question.item_signal(signal).map_err(QueryError::Invalid)? {
        let finding = items::diagnose(this_node, target, signal).await.map_err(QueryError::Invalid)?;
        return Ok((finding.diagnosis, finding.warnings));
    }

    if !signal.is_empty() || !metric.is_empty() {
        return Ok(diagnose_metrics(this_node, &question).await?.0);
    }

    let (of_metrics, of_others) =
        tokio::join!(diagnose_metrics(this_node, &question), diagnose_logs_and_traces(this_node, target));
    let ((mut diagnosis, warnings), is_found) = of_metrics?;
    match of_others {
        Some(others) if !is_found => return Ok(others),
        Some((others, _)) => add_other_signal(&mut diagnosis, others.result),
        None => {}
    }
    Ok((diagnosis, warnings))
}

/// Adds the result for the logs or the traces of a subject to that for its metrics.
fn add_other_signal(diagnosis: &mut Diagnosis, mut other: report::Step) {
    // Most pods have no logs or spans in a given few seconds, so only a certain loss changes the result.
    let is_loss = matches!(other.outcome(), Outcome::NotSent | Outcome::Partial)
        && other.stage != report::Stage::Source;
    if is_loss && diagnosis.result.outcome() == Outcome::Sent {
        let text = format!("the metrics are sent, but {}", other.text);
        other =
            std::mem::replace(&mut diagnosis.result, report::Step { text, ..other }.given(Fact::RestIsSent));
    }
    diagnosis.others.insert(0, other);
}

/// Tries each meaning of the question. Also returns whether one is known to apply.
async fn diagnose_metrics(
    this_node: &NodeState,
    question: &Question,
) -> Result<(Explanation, bool), QueryError> {
    let (finding, questions, is_found) = choose_meaning(this_node, question).await?;
    let MetricsFinding { mut diagnosis, warnings, pushes } = finding;

    // An observation takes seconds and reads no targets, so other diagnoses do not wait for it.
    let is_dropped = pushes.check(this_node, &questions, &mut diagnosis).await;
    Ok(((diagnosis, warnings), is_found || is_dropped))
}

/// Returns the finding for the first meaning that has a result, the meanings that remain possible, and whether
/// one is known to apply.
async fn choose_meaning(
    this_node: &NodeState,
    question: &Question,
) -> Result<(MetricsFinding, Vec<Question>, bool), QueryError> {
    let Ok(_permit) = tokio::time::timeout(QUEUE_TIMEOUT, RUNNING.acquire()).await else {
        return Err(QueryError::Unavailable("the node is explaining other targets; retry later".to_owned()));
    };

    let as_written = metrics::diagnose(this_node, question).await.map_err(QueryError::Invalid)?;
    let mut questions = vec![question.clone()];
    if as_written.diagnosis.result.outcome() != Outcome::NotFound {
        return Ok((as_written, questions, true));
    }

    for alternative in question.alternatives() {
        let finding = metrics::diagnose(this_node, &alternative).await.map_err(QueryError::Invalid)?;
        let outcome = finding.diagnosis.result.outcome();
        if outcome == Outcome::NotFound {
            questions.push(alternative);
            continue;
        }

        // Any word may be the name of a pushed metric that was not observed yet.
        let is_guess = alternative.target.is_empty() && outcome == Outcome::Unconfirmed;
        if !is_guess {
            questions.clear();
        }
        questions.insert(0, alternative);
        return Ok((finding, questions, !is_guess));
    }
    Ok((as_written, questions, false))
}

/// Returns the worse result of the two signals, or `None` if neither has the target.
async fn diagnose_logs_and_traces(this_node: &NodeState, target: &str) -> Option<Explanation> {
    let logs = items::diagnose(this_node, target, ItemSignal::Logs);
    let traces = items::diagnose(this_node, target, ItemSignal::Traces);
    let (logs, traces) = futures_util::future::join(logs, traces).await;

    let mut findings: Vec<Finding> =
        [logs, traces].into_iter().flatten().filter(|finding| finding.is_found).collect();
    findings.sort_by_key(|finding| finding.diagnosis.result.outcome());

    let Finding { mut diagnosis, warnings, .. } = findings.pop()?;
    diagnosis.others.splice(..0, findings.into_iter().map(|other| other.diagnosis.result));
    Some((diagnosis, warnings))
}

/// Returns the arguments of a component, if they have this type.
fn arguments_of<T: Send + Sync + 'static>(this_node: &NodeState, id: &str) -> Option<Arc<T>> {
    this_node.controller.arguments(id)?.as_any().downcast().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn path_implies_logs_and_a_metric_excludes_them() {
        let signal = |target: &str, metric: &str, signal: &str| {
            Question { target: target.to_owned(), metric: metric.to_owned() }.item_signal(signal)
        };

        assert_eq!(signal("/var/log/a=b.log", "", ""), Ok(Some(ItemSignal::Logs)));
        assert_eq!(signal("shop/cart", "", ""), Ok(None));
        assert_eq!(signal("cart", "", "traces"), Ok(Some(ItemSignal::Traces)));
        assert!(signal("cart", "up", "logs").is_err() && signal("cart", "", "spans").is_err());
    }

    #[test]
    fn unknown_word_may_be_a_namespace_or_a_metric() {
        let alternatives = |target: &str, metric: &str| -> Vec<String> {
            let question = Question { target: target.to_owned(), metric: metric.to_owned() };
            question.alternatives().iter().map(|other| format!("{} {}", other.target, other.metric)).collect()
        };

        assert_eq!(alternatives("up", ""), ["ns/up ", " up"]);
        assert_eq!(alternatives("node_load1", ""), [" node_load1"]);
        assert_eq!(alternatives("kube-system", "up"), ["ns/kube-system up"]);
        assert_eq!(alternatives("job/cart", ""), ["pod/job/cart ", "service/job/cart "]);
        assert!(alternatives("localhost:9100", "").is_empty() && alternatives("shop/cart", "").is_empty());
    }
}
