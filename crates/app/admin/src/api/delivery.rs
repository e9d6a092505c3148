//! `/api/v1/cluster/delivery`: the unsent data and errors of each node's endpoints. It is derived from the
//! writers' metrics and health, so any writer with Alloy's metrics appears automatically.

use std::collections::{BTreeMap, HashMap};

use axum::Json;
use axum::extract::State;
use axum::response::{IntoResponse, Response};
use cluster::PeerCall;
use component::{Health, HealthCause, HealthState};
use prometheus::proto::MetricFamily;
use runtime::Controller;
use serde::Serialize;
use serde_json::{Value, json};

use crate::api::peer_query::{self, NodeQuery};
use crate::{Api, Flows, respond_on_data_runtime, success};

/// Separates the signal from the address in the name of a load balancer's endpoint.
const SIGNAL_SEPARATOR: &str = " to ";
/// Endpoint metrics and the statistics that they map to. Metrics with the same statistic are summed.
const METRIC_STATISTICS: [(&str, Statistic); 38] = [
    ("prometheus_remote_storage_samples_total", Statistic::Attempts),
    ("prometheus_remote_storage_histograms_total", Statistic::Attempts),
    ("prometheus_remote_storage_samples_retried_total", Statistic::Retried),
    ("prometheus_remote_storage_histograms_retried_total", Statistic::Retried),
    ("prometheus_remote_storage_samples_pending", Statistic::Pending),
    ("prometheus_remote_storage_histograms_pending", Statistic::Pending),
    ("collector_remote_write_held_samples", Statistic::Held),
    ("collector_remote_write_disk_samples", Statistic::OnDisk),
    ("collector_remote_write_disk_bytes", Statistic::DiskBytes),
    ("collector_remote_write_disk_max_bytes", Statistic::DiskMaxBytes),
    ("prometheus_remote_storage_samples_failed_total", Statistic::Failed),
    ("prometheus_remote_storage_histograms_failed_total", Statistic::Failed),
    ("prometheus_remote_storage_samples_dropped_total", Statistic::Lost),
    ("prometheus_remote_storage_histograms_dropped_total", Statistic::Lost),
    ("prometheus_remote_storage_queue_highest_timestamp_seconds", Statistic::Newest),
    ("prometheus_remote_storage_queue_highest_sent_timestamp_seconds", Statistic::NewestSent),
    ("collector_remote_write_first_timestamp_seconds", Statistic::First),
    ("loki_write_sent_entries_total", Statistic::Sent),
    ("loki_write_dropped_entries_total", Statistic::Lost),
    ("collector_queue_disk_full_dropped_total", Statistic::Lost),
    ("collector_queue_corrupt_total", Statistic::Lost),
    ("collector_remote_write_unconfirmed_samples_total", Statistic::Unconfirmed),
    ("collector_queue_unconfirmed_total", Statistic::Unconfirmed),
    ("collector_queue_pending", Statistic::Pending),
    ("collector_queue_disk_pending", Statistic::OnDisk),
    ("collector_queue_disk_bytes", Statistic::DiskBytes),
    ("collector_queue_disk_max_bytes", Statistic::DiskMaxBytes),
    ("pyroscope_write_sent_profiles_total", Statistic::Sent),
    ("pyroscope_write_dropped_profiles_total", Statistic::Lost),
    ("otelcol_exporter_sent_spans_total", Statistic::Sent),
    ("otelcol_exporter_sent_metric_points_total", Statistic::Sent),
    ("otelcol_exporter_sent_log_records_total", Statistic::Sent),
    ("otelcol_exporter_send_failed_spans_total", Statistic::Lost),
    ("otelcol_exporter_send_failed_metric_points_total", Statistic::Lost),
    ("otelcol_exporter_send_failed_log_records_total", Statistic::Lost),
    ("otelcol_exporter_enqueue_failed_spans_total", Statistic::Lost),
    ("otelcol_exporter_enqueue_failed_metric_points_total", Statistic::Lost),
    ("otelcol_exporter_enqueue_failed_log_records_total", Statistic::Lost),
];

/// A value that the metrics of an endpoint provide. The counts are of items, such as samples.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Statistic {
    /// Items in requests, including retries. Only remote write reports this instead of `Sent`.
    Attempts,
    Retried,
    Failed,
    Sent,
    Lost,
    /// The part of `Failed` or `Lost` that the receiver may have stored.
    Unconfirmed,
    Pending,
    Held,
    OnDisk,
    DiskBytes,
    DiskMaxBytes,
    /// The timestamp of the first enqueued sample, in seconds.
    First,
    /// The newest enqueued timestamp.
    Newest,
    /// The newest delivered timestamp.
    NewestSent,
}

/// The status of an endpoint, in the format of the API and of the peer response. The counts are of `items`.
#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct EndpointStatus {
    pub component: String,
    pub name: String,
    pub url: String,
    /// The name of the items that it sends.
    pub items: &'static str,
    pub sent_samples: u64,
    pub waiting_samples: u64,
    pub held_samples: u64,
    pub lost_samples: u64,
    /// The part of the lost items that the receiver may have stored in a partial write.
    pub unconfirmed_samples: u64,
    pub disk_bytes: u64,
    pub disk_max_bytes: u64,
    /// The delivery lag, if the writer reports timestamps.
    pub behind_seconds: Option<u64>,
    /// The estimated time until the disk queue is full, if it is growing.
    pub disk_full_in_seconds: Option<u64>,
    /// Whether the writer is healthy.
    pub healthy: bool,
    /// See [`endpoint_message`].
    pub message: String,
}

impl EndpointStatus {
    /// The receiver's host and port. Some writers report them without a scheme, which a URL parser rejects.
    pub fn host(&self) -> &str {
        let url = self.url.split_once(SIGNAL_SEPARATOR).map_or(self.url.as_str(), |(_, address)| address);
        let location = url.split_once("://").map_or(url, |(_, location)| location);
        let authority = location.split(['/', '?']).find(|part| !part.is_empty()).unwrap_or(location);

        authority.rsplit_once('@').map_or(authority, |(_, host)| host)
    }
}

/// Returns the [`EndpointStatus`] of each of a node's endpoints.
#[derive(Clone)]
pub(crate) struct Delivery;

impl PeerCall for Delivery {
    const KIND: &str = "delivery";
    type Request = ();
    type Response = cluster::Json<Vec<Value>>;
}

impl NodeQuery for Delivery {
    async fn respond(&self, api: &Api, (): &()) -> Result<Vec<Value>, String> {
        Ok(local_endpoints(&api.controller, &api.flows).iter().map(|endpoint| json!(endpoint)).collect())
    }
}

/// Handles `/api/v1/cluster/delivery`.
pub(crate) async fn list(State(api): State<Api>) -> Response {
    let data = api.data_runtime.clone();
    respond_on_data_runtime(&data, async move { Json(build_response(&api).await).into_response() }).await
}

async fn build_response(api: &Api) -> Value {
    let (responses, warnings) = peer_query::ask_all(api, &Delivery, &(), "its delivery status").await;
    let endpoints: Vec<Value> =
        responses.into_iter().flat_map(|(node, remote)| tag_with_node(&node, remote)).collect();
    success(json!({ "endpoints": endpoints }), warnings)
}

fn tag_with_node(node: &str, endpoints: Vec<Value>) -> Vec<Value> {
    let with_node = |mut endpoint: Value| {
        endpoint["node"] = node.into();
        endpoint
    };
    endpoints.into_iter().map(with_node).collect()
}

/// The endpoints of this node.
pub(crate) fn local_endpoints(controller: &Controller, flows: &Flows) -> Vec<EndpointStatus> {
    let mut endpoints = endpoints(&controller.gather_receivers());
    let components = controller.components();
    let components: HashMap<&str, _> =
        components.iter().map(|component| (&*component.id, component)).collect();

    for endpoint in &mut endpoints {
        let health = components.get(&*endpoint.component).map(|component| &component.health);
        endpoint.healthy = health.is_none_or(|health| health.state == HealthState::Healthy);
        endpoint.message = health.map_or("", |health| endpoint_message(&endpoint.name, health)).to_owned();
        endpoint.disk_full_in_seconds =
            flows.seconds_until_full(&endpoint.component, &endpoint.name, endpoint.disk_max_bytes);
    }

    endpoints
}

/// Returns an endpoint's error, or the writer's health message if that is not about single endpoints.
fn endpoint_message<'a>(name: &str, health: &'a Health) -> &'a str {
    let HealthCause::Endpoints(failures) = &health.cause else { return &health.message };
    failures.iter().find(|failure| is_same_endpoint(name, &failure.name)).map_or("", |failure| &failure.error)
}

/// Compares an endpoint's name with one in its writer's health, where `traces to ADDR` is `traces-ADDR`.
pub(crate) fn is_same_endpoint(name: &str, name_in_health: &str) -> bool {
    name == name_in_health || name.replacen(SIGNAL_SEPARATOR, "-", 1) == name_in_health
}

/// Returns the largest delivery lag of any endpoint, in seconds.
pub(crate) fn max_lag_seconds(controller: &Controller) -> u64 {
    let endpoints = endpoints(&controller.gather_receivers());
    endpoints.iter().filter_map(|endpoint| endpoint.behind_seconds).max().unwrap_or(0)
}

/// The statistics of an endpoint.
#[derive(Default)]
struct Endpoint {
    url: String,
    /// The name of the items that it sends.
    items: &'static str,
    values: BTreeMap<Statistic, f64>,
}

fn endpoints(families: &[MetricFamily]) -> Vec<EndpointStatus> {
    let mut endpoints: BTreeMap<[String; 2], Endpoint> = BTreeMap::new();
    for family in families {
        let Some((_, statistic)) = METRIC_STATISTICS.iter().find(|(name, _)| *name == family.name()) else {
            continue;
        };
        for metric in family.get_metric() {
            // Series dropped by write relabeling are not lost.
            if metric
                .get_label()
                .iter()
                .any(|label| (label.name(), label.value()) == ("reason", "dropped_series"))
            {
                continue;
            }
            let label = |names: &[&str]| {
                let matching_label = metric.get_label().iter().find(|label| names.contains(&label.name()));
                matching_label.map(|label| label.value().to_owned())
            };
            // The label names follow Alloy and differ between writers.
            let kind = label(&["data_type"]);
            let name = label(&["remote_name", "endpoint"]);
            let name = match (name, &kind) {
                (Some(name), Some(kind)) => Some(format!("{kind}{SIGNAL_SEPARATOR}{name}")),
                (name, kind) => name.or_else(|| kind.clone()),
            };
            let (Some(id), Some(name)) = (label(&["component_id"]), name) else { continue };
            let path = label(&["component_path"]).unwrap_or_default();
            let component = format!("{path}/{id}").trim_start_matches('/').to_owned();
            let endpoint = endpoints.entry([component, name]).or_default();
            if let Some(url) = label(&["url", "host"]) {
                endpoint.url = syntax::mask_passwords(&url).into_owned();
            }
            let is_log_metric =
                ["loki_", "collector_queue_"].iter().any(|start| family.name().starts_with(start));
            endpoint.items = match kind.as_deref() {
                Some("traces") => "spans",
                Some("metrics") => "data points",
                Some(_) => "log records",
                None if family.name().starts_with("pyroscope_") => "profiles",
                None if is_log_metric || endpoint.items == "log entries" => "log entries",
                None => "samples",
            };
            // A metric is either a counter or a gauge, so the other value is 0.
            let value = metric.get_counter().get_value() + metric.get_gauge().get_value();
            *endpoint.values.entry(*statistic).or_default() += value;
        }
    }
    endpoints
        .into_iter()
        .map(|([component, name], endpoint)| endpoint_status(&component, &name, &endpoint))
        .collect()
}

/// Derives the status from the metrics. [`local_endpoints`] adds the health and the estimate for the disk.
fn endpoint_status(component: &str, name: &str, endpoint: &Endpoint) -> EndpointStatus {
    let count = |statistic| endpoint.values.get(&statistic).copied().unwrap_or_default().max(0.0) as u64;
    let waiting = count(Statistic::Pending) + count(Statistic::OnDisk);
    // Until the receiver accepts a sample, the lag is measured from the first enqueued one.
    let lag_start = match count(Statistic::NewestSent) {
        0 if waiting > 0 => count(Statistic::First),
        newest_sent => newest_sent,
    };
    let delivered =
        count(Statistic::Attempts).saturating_sub(count(Statistic::Retried) + count(Statistic::Failed));

    EndpointStatus {
        component: component.to_owned(),
        name: name.to_owned(),
        url: if endpoint.url.is_empty() { name.to_owned() } else { endpoint.url.clone() },
        items: endpoint.items,
        sent_samples: delivered + count(Statistic::Sent),
        waiting_samples: waiting,
        held_samples: count(Statistic::Held),
        lost_samples: count(Statistic::Lost) + count(Statistic::Failed),
        unconfirmed_samples: count(Statistic::Unconfirmed),
        disk_bytes: count(Statistic::DiskBytes),
        disk_max_bytes: count(Statistic::DiskMaxBytes),
        behind_seconds: (lag_start > 0).then(|| count(Statistic::Newest).saturating_sub(lag_start)),
        ..EndpointStatus::default()
    }
}

#[cfg(test)]
mod tests {
    use prometheus::{IntCounter, IntGauge, Opts, Registry};

    use super::*;

    #[test]
    fn extracts_each_endpoints_message() {
        let failures = [("a", "refused; later"), ("traces-b:4317", "status 500")];
        let failures = failures.map(|(name, error)| component::EndpointFailure::new(name, error));
        let cause = HealthCause::Endpoints(failures.to_vec());
        let both = Health { cause, ..Health::now(HealthState::Unhealthy, "two endpoints fail") };
        assert_eq!(
            ["a", "traces to b:4317", "c"].map(|name| endpoint_message(name, &both)),
            ["refused; later", "status 500", ""]
        );
        assert_eq!(endpoint_message("a", &Health::now(HealthState::Healthy, "delivering")), "delivering");
    }

    #[test]
    fn each_otlp_signal_is_an_endpoint() {
        let registry = Registry::new();
        for (name, kind, value) in [
            ("otelcol_exporter_sent_spans_total", "traces", 7),
            ("collector_queue_pending", "traces", 2),
            ("otelcol_exporter_send_failed_log_records_total", "logs", 3),
        ] {
            let opts = Opts::new(name, "x").const_label("component_id", "e").const_label("data_type", kind);
            let gauge = IntGauge::with_opts(opts.const_label("url", "http://tempo:4317")).unwrap();
            gauge.set(value);
            registry.register(Box::new(gauge)).unwrap();
        }
        let endpoints = json!(endpoints(&registry.gather()));
        let info = |index: usize| {
            ["name", "items", "sentSamples", "waitingSamples", "lostSamples"]
                .map(|f| endpoints[index][f].clone())
        };
        assert_eq!(json!(info(0)), json!(["logs", "log records", 0, 0, 3]));
        assert_eq!(json!(info(1)), json!(["traces", "spans", 7, 2, 0]));
    }

    #[test]
    fn endpoint_stats_are_derived_from_metrics() {
        let registry = Registry::new();
        let opts = |name: &str| {
            Opts::new(name, "x")
                .const_label("component_id", "w")
                .const_label("remote_name", "n")
                .const_label("url", "http://r")
        };
        for (name, value) in [
            ("prometheus_remote_storage_samples_pending", 5),
            ("collector_remote_write_held_samples", 2),
            ("collector_remote_write_disk_samples", 7),
            ("prometheus_remote_storage_queue_highest_timestamp_seconds", 100),
            ("prometheus_remote_storage_queue_highest_sent_timestamp_seconds", 70),
            ("something_else", 1),
        ] {
            let gauge = IntGauge::with_opts(opts(name)).unwrap();
            gauge.set(value);
            registry.register(Box::new(gauge)).unwrap();
        }
        for (name, value) in [("total", 20), ("retried_total", 6), ("failed_total", 3)] {
            let name = format!("prometheus_remote_storage_samples_{name}");
            let counter = IntCounter::with_opts(opts(&name)).unwrap();
            counter.inc_by(value);
            registry.register(Box::new(counter)).unwrap();
        }
        let expected = json!([{
            "component": "w", "name": "n", "url": "http://r", "items": "samples", "sentSamples": 11, "waitingSamples": 12, "heldSamples": 2, "diskBytes": 0, "diskMaxBytes": 0,
            "lostSamples": 3, "unconfirmedSamples": 0,
            "behindSeconds": 30, "diskFullInSeconds": null, "healthy": false, "message": "",
        }]);
        assert_eq!(json!(endpoints(&registry.gather())), expected);
    }

    #[test]
    fn lag_starts_at_the_first_sample_until_the_receiver_accepts_one() {
        let lag = |pending: f64, newest_sent: f64| {
            let values = [
                (Statistic::First, 100.0),
                (Statistic::Newest, 190.0),
                (Statistic::NewestSent, newest_sent),
                (Statistic::Pending, pending),
            ];
            let endpoint = Endpoint { values: values.into(), ..Endpoint::default() };
            endpoint_status("w", "n", &endpoint).behind_seconds
        };
        assert_eq!([lag(5.0, 0.0), lag(5.0, 180.0), lag(0.0, 0.0)], [Some(90), Some(10), None]);
    }
}
