//! `/api/v1/cluster/inventory`: the metrics that one `prometheus.remote_write` sends on all nodes, for
//! `collector usage`.

use std::collections::BTreeMap;

use axum::Json;
use axum::body::Bytes;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::{IntoResponse as _, Response};
use cluster::{Cluster, PeerCall};
use futures_util::StreamExt as _;
use hashbrown::HashSet;
use metric_inventory::{Inventory, MAX_VALUES, Metric, Reduction, Request, Trait};
use model::labels::{METRIC_NAME, hash_pairs};
use model::{Chunk, MetricType, SeriesRef, SlotPart};
use node_state::peer_query::{self, MissingNode, NodeQuery};
use prometheus_components::remote_write::sent::{Endpoints, SentLayout, WriterRegistry};
use serde::{Deserialize, Serialize};

use super::sketch::{SKETCH_BYTES, Sketch, mix};
use crate::{Api, bad_request, error_response, respond_on_data_runtime};

/// The number of concurrent peer requests. Each response may be megabytes in size.
const MAX_CONCURRENT_REQUESTS: usize = 4;
/// The typical memory of a metric, including its encoding.
const METRIC_BYTES: usize = 3 << 10;

/// The inventory of some nodes, which is also the peer response.
#[derive(Default, Deserialize, Serialize)]
struct Share {
    inventory: Inventory,
    /// The aggregates of each metric. Several nodes contribute to each.
    aggregates: BTreeMap<String, Sketch>,
}

/// Returns a node's share of the inventory.
#[derive(Clone)]
struct TakeInventory;

impl PeerCall for TakeInventory {
    const KIND: &str = "inventory";
    type Request = cluster::Json<Request>;
    type Response = cluster::Json<Share>;
}

impl NodeQuery<Api> for TakeInventory {
    async fn respond(&self, api: &Api, request: &Request) -> Result<Share, String> {
        scan(&api.writers, request)
    }
}

pub(super) fn register_peer_handler(api: &Api, cluster: &Cluster) {
    peer_query::serve(api, cluster, TakeInventory);
}

/// Handles the route. It changes nothing, but its request is too large for a URL.
pub(crate) async fn post_inventory(State(api): State<Api>, body: Bytes) -> Response {
    #[derive(Serialize)]
    struct Success {
        status: &'static str,
        data: Inventory,
    }

    let request = match serde_json::from_slice(&body) {
        Ok(request) => request,
        Err(error) => return bad_request(&format!("invalid request: {error}")),
    };

    let data = api.data_runtime.clone();
    let response = async move {
        match cluster_wide(&api, &request).await {
            Ok(data) => Json(Success { status: "success", data }).into_response(),
            Err(error) => error_response(StatusCode::SERVICE_UNAVAILABLE, "unavailable", &error),
        }
    };
    respond_on_data_runtime(&data, response).await
}

/// Fails if any node does, because its series could forbid a rule.
async fn cluster_wide(api: &Api, request: &Request) -> Result<Inventory, String> {
    let Share { mut inventory, mut aggregates } = TakeInventory.respond(api, request).await?;

    if let Some(cluster) = &api.cluster {
        let names: Vec<String> =
            cluster.peers().iter().filter(|peer| !peer.is_self).map(|peer| peer.name.clone()).collect();
        let requests = names.into_iter().map(|name| request_share(cluster, name, request));
        let mut shares = futures_util::stream::iter(requests).buffer_unordered(MAX_CONCURRENT_REQUESTS);

        inventory.is_clustered = true;
        while let Some(share) = shares.next().await.transpose()? {
            inventory.merge(share.inventory);
            for (name, sketch) in share.aggregates {
                aggregates.entry(name).or_default().merge(&sketch);
            }
        }
    }

    for (name, metric) in &mut inventory.metrics {
        metric.remaining_series =
            aggregates.get(name).map_or(metric.kept_series, |sketch| sketch.count(metric.kept_series));
    }
    Ok(inventory)
}

async fn request_share(cluster: &Cluster, peer: String, request: &Request) -> Result<Share, String> {
    let share = cluster.calls().ask(&TakeInventory, &peer, request).await;
    share.map_err(|error| MissingNode::new(&peer, "its metrics", error).to_string())
}

/// Returns this node's share. It blocks.
fn scan(registry: &WriterRegistry, request: &Request) -> Result<Share, String> {
    let writers = registry.writers();
    let mut matching =
        writers.iter().filter(|(id, _)| request.component.is_empty() || **id == request.component);
    let (Some((component, writer)), None) = (matching.next(), matching.next()) else {
        return Err(format!(
            "select one prometheus.remote_write with --component; the node has {:?}",
            writers.keys()
        ));
    };

    let snapshot = writer.snapshot();
    let mut share = Share::default();
    share.inventory.component.clone_from(component);
    share.inventory.nodes = 1;
    share.inventory.pushes_observed_seconds = snapshot.pushes_observed.map(|time| time.as_secs());
    share.inventory.required_labels.clone_from(&snapshot.endpoints.required_labels);

    let mut reservation = memory::budget().empty_reservation();
    for sent in &snapshot.layouts {
        for chunk in sent.layout.chunks() {
            share.add_chunk(chunk, sent, &snapshot.endpoints, request);

            let bytes =
                METRIC_BYTES * share.inventory.metrics.len() + 2 * SKETCH_BYTES * share.aggregates.len();
            reservation.resize(bytes).map_err(|error| error.to_string())?;
        }
    }
    Ok(share)
}

impl Share {
    fn add_chunk(&mut self, chunk: &Chunk, sent: &SentLayout, endpoints: &Endpoints, request: &Request) {
        let all: Vec<(&str, SeriesRef<'_>)> =
            chunk.iter().map(|series| (series.metric_name(), series)).collect();
        let no_reduction = Reduction::default();
        let mut seen_labels = HashSet::new();

        // Adjacent series usually have the same name and share most labels.
        for run in all.chunk_by(|first, second| first.0 == second.0) {
            let (name, first) = run[0];
            let reduction = request.reductions.get(name).unwrap_or(&no_reduction);
            let metric = entry(&mut self.inventory.metrics, name);
            let mut aggregates = (!reduction.without.is_empty()).then(|| entry(&mut self.aggregates, name));
            record_origin(metric, first, sent);
            seen_labels.clear();

            for &(_, series) in run {
                if endpoints.has_rules() && !record_relabeling(metric, series, endpoints) {
                    continue;
                }

                metric.series += 1;
                for (label, value) in series.symbols().filter(|pair| seen_labels.insert(*pair)) {
                    record_label(metric, chunk.symbol(label), chunk.symbol(value), request);
                }

                let mut dropped = reduction.dropped_values.iter();
                if dropped
                    .any(|(label, values)| series.get(label).is_some_and(|value| values.contains(value)))
                {
                    continue;
                }
                metric.kept_series += 1;
                if let Some(aggregates) = &mut aggregates {
                    if reduction.without.iter().all(|label| series.get(label).is_none()) {
                        metric.traits.insert(Trait::Unreduced);
                    }
                    aggregates.insert(mix(hash_pairs(
                        series.iter().filter(|(label, _)| !reduction.without.contains(*label)),
                    )));
                }
            }
        }
    }
}

fn entry<'a, V: Default>(map: &'a mut BTreeMap<String, V>, key: &str) -> &'a mut V {
    map.entry(key.to_owned()).or_default()
}

fn record_label(metric: &mut Metric, label: &str, value: &str, request: &Request) {
    let values = match metric.labels.get_mut(label) {
        Some(values) => values,
        None => entry(&mut metric.labels, label),
    };

    let is_wanted =
        values.len() <= MAX_VALUES && !values.contains(value) && request.listed_labels.contains(label);
    // A value that contains a secret must not appear in a rule.
    if is_wanted && scrape::redact_label(label, value) == value {
        values.insert(value.to_owned());
    }
}

fn record_origin(metric: &mut Metric, series: SeriesRef<'_>, sent: &SentLayout) {
    metric.traits.insert(match series.metadata().map(|metadata| metadata.kind).unwrap_or_default() {
        MetricType::Counter | MetricType::Histogram | MetricType::Summary => Trait::Counter,
        MetricType::Gauge | MetricType::Info | MetricType::StateSet => Trait::Gauge,
        // `min` and `max` ignore native histograms.
        MetricType::Unknown | MetricType::GaugeHistogram => Trait::Untyped,
    });

    let Some(slot) = sent.slot.filter(|slot| slot.part != SlotPart::Window && !sent.has_timestamps) else {
        metric.traits.insert(Trait::Unscheduled);
        return;
    };
    metric.intervals.insert(slot.interval);
    metric.max_timeout = metric.max_timeout.max(Some(slot.timeout));
    metric.traits.extend(slot.replica_label.map(|_| Trait::Replicated));
    metric.traits.extend((!slot.is_assigned).then_some(Trait::Unassigned));
}

/// Records how `write_relabel_config` changes a series, and returns whether any endpoint sends it.
fn record_relabeling(metric: &mut Metric, series: SeriesRef<'_>, endpoints: &Endpoints) -> bool {
    let mut is_sent = false;
    for labels in endpoints.relabel(series) {
        is_sent = true;
        metric.traits.extend((labels.len() != series.iter().len()).then_some(Trait::Relabeled));

        let changed = series.iter().filter(|(label, value)| labels.get(label) != Some(*value));
        metric.traits.extend(
            changed.map(|(label, _)| if label == METRIC_NAME { Trait::Renamed } else { Trait::Relabeled }),
        );
    }
    is_sent
}
