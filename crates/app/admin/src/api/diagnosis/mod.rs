//! `/api/v1/explain`: follows a target and a metric from discovery to the receiver
//! (`docs/development/adr/0090-explain-replays-labels.md`).

mod discovery;
mod exporter;
mod gap;
pub(crate) mod job;
mod metrics;
mod monitors;
pub(crate) mod pipeline;
pub(crate) mod query;
mod rejections;
pub mod report;
pub(crate) mod response;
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
pub(crate) mod trace;
mod unscraped;
mod workload;

use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::extract::{Query, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use cluster::Cluster;
use serde::{Deserialize, Serialize};
use serde_json::json;
use tokio::sync::Semaphore;

use crate::api::cardinality::Error;
use crate::api::peer_query;
use crate::{Api, bad_request, error_response, respond_on_data_runtime, success};
use query::TargetQuery;
use report::{Diagnosis, Outcome};

/// The maximum length of a target or a metric in a request.
const MAX_QUERY_BYTES: usize = 2_000;
/// How long a request waits for other diagnoses to finish.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(15);

/// A diagnosis reads the labels of all targets. One runs at a time, so that their costs do not add up.
static RUNNING: Semaphore = Semaphore::const_new(1);

/// The query of a request, which is also the body of the survey request to peers.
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

        TargetQuery::parse(target).map(drop)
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
        alternatives
    }
}

/// Registers the handlers for peer requests.
pub(crate) fn register_peer_handlers(api: &Api, cluster: &Cluster) {
    peer_query::serve(api, cluster, survey::REQUEST_KIND, survey::local);
    peer_query::serve(api, cluster, trace::REQUEST_KIND, trace::local);
    peer_query::serve(api, cluster, trace::RELATED_REQUEST_KIND, trace::local_related);
    peer_query::serve(api, cluster, response::REQUEST_KIND, response::local);
}

/// Handles `/api/v1/explain`.
pub(crate) async fn get(State(api): State<Api>, Query(query): Query<Question>) -> Response {
    let data = api.data_runtime.clone();
    let response = async move {
        match diagnose(&api, query.target.trim(), query.metric.trim()).await {
            Ok((diagnosis, warnings)) => Json(success(json!(diagnosis), warnings)).into_response(),
            Err(Error::Invalid(error)) => bad_request(&error),
            Err(Error::Unavailable(error)) => {
                error_response(StatusCode::SERVICE_UNAVAILABLE, "unavailable", &error)
            }
        }
    };
    respond_on_data_runtime(&data, response).await
}

/// Returns the diagnosis, and warnings about unresponsive nodes. An empty `target` or `metric` means all.
pub(crate) async fn diagnose(
    api: &Api,
    target: &str,
    metric: &str,
) -> Result<(Diagnosis, Vec<String>), Error> {
    let question = Question { target: target.to_owned(), metric: metric.to_owned() };
    question.validate().map_err(Error::Invalid)?;
    let Ok(_permit) = tokio::time::timeout(QUEUE_TIMEOUT, RUNNING.acquire()).await else {
        return Err(Error::Unavailable("the node is explaining other targets; retry later".to_owned()));
    };

    let as_written = metrics::diagnose(api, &question).await.map_err(Error::Invalid)?;
    if as_written.0.result.outcome != Outcome::NotFound {
        return Ok(as_written);
    }

    for alternative in question.alternatives() {
        let (diagnosis, warnings) = metrics::diagnose(api, &alternative).await.map_err(Error::Invalid)?;
        if diagnosis.result.outcome != Outcome::NotFound {
            return Ok((diagnosis, warnings));
        }
    }
    Ok(as_written)
}

/// Returns the arguments of a component, if they have this type.
fn arguments_of<T: Send + Sync + 'static>(api: &Api, id: &str) -> Option<Arc<T>> {
    api.controller.arguments(id)?.as_any().downcast().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_word_may_be_a_namespace_or_a_metric() {
        let alternatives = |target: &str, metric: &str| -> Vec<String> {
            let question = Question { target: target.to_owned(), metric: metric.to_owned() };
            question.alternatives().iter().map(|other| format!("{} {}", other.target, other.metric)).collect()
        };

        assert_eq!(alternatives("up", ""), ["ns/up ", " up"]);
        assert_eq!(alternatives("node_load1", ""), [" node_load1"]);
        assert_eq!(alternatives("kube-system", "up"), ["ns/kube-system up"]);
        assert!(alternatives("localhost:9100", "").is_empty() && alternatives("shop/cart", "").is_empty());
    }
}
