//! One target of the simulated cluster: its labels and its responses.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use http::{HeaderValue, Request, StatusCode, header};
use hyper::body::Incoming;
use libdeflater::CompressionLvl;
use loadtest::clock::now_ms;
use loadtest::pages::{Kind, LineOrder, Page, Pod, ScrapeTime, gzip, mix};
use process_kit::http::{Handler, HttpResponse, with_content_type};
use serde_json::{Value, json};

use super::Behavior;
use super::churn::{NODES, PODS_PER_NODE, pod_at, pods_on};

const API_SERVERS: u64 = 3;

pub(super) struct Target {
    pub kind: Kind,
    /// The number among the targets of its kind.
    number: u64,
    pub page: Arc<Page>,
    behavior: Behavior,
    started_ms: i64,
    pub scrapes: AtomicU64,
}

impl Target {
    /// Returns the targets of a kind, or `None` if its recording is invalid.
    pub fn all(kind: Kind, behavior: Behavior, started_ms: i64) -> Option<Vec<Self>> {
        let page = Arc::new(Page::load(kind)?);
        let count = match kind {
            Kind::Cadvisor | Kind::Kubelet | Kind::NodeExporter => NODES,
            Kind::ApiServer => API_SERVERS,
            Kind::KubeStateMetrics => 1,
            Kind::Application => NODES * PODS_PER_NODE,
        };

        let target =
            |number| Self { kind, number, page: page.clone(), behavior, started_ms, scrapes: 0.into() };
        Some((0..count).map(target).collect())
    }

    fn elapsed(&self, now_ms: i64) -> Duration {
        Duration::from_millis((now_ms - self.started_ms).max(0) as u64)
    }

    /// Returns the pods that the page describes.
    pub fn pods(&self, now_ms: i64) -> Vec<Pod> {
        let nodes = match self.kind {
            Kind::Cadvisor | Kind::Kubelet => self.number..self.number + 1,
            Kind::KubeStateMetrics => 0..NODES,
            _ => 0..0,
        };
        let mut pods: Vec<Pod> = nodes.flat_map(|node| pods_on(node, self.elapsed(now_ms))).collect();

        if self.behavior == Behavior::AllNew {
            pods.iter_mut().for_each(|pod| pod.generation = now_ms as u64);
        }
        if self.kind == Kind::KubeStateMetrics {
            pods.sort_by_cached_key(|pod| mix(pod.seed(), now_ms as u64));
        }
        pods
    }

    /// Returns the labels that the Prometheus Operator gives such a target, apart from `job` and `instance`.
    pub fn labels(&self, now_ms: i64) -> Value {
        let name = self.kind.name();
        match self.kind {
            Kind::Cadvisor | Kind::Kubelet => json!({
                "endpoint": "https-metrics",
                "metrics_path": if self.kind == Kind::Cadvisor { "/metrics/cadvisor" } else { "/metrics" },
                "namespace": "kube-system",
                "node": format!("worker-{}.cluster.example", self.number),
                "service": "monitoring-kubelet",
            }),
            Kind::ApiServer => json!({"endpoint": "https", "namespace": "default", "service": "kubernetes"}),
            Kind::NodeExporter | Kind::KubeStateMetrics => json!({
                "container": name,
                "endpoint": "http",
                "namespace": "monitoring",
                "pod": format!("monitoring-{name}-{:05x}", mix(0, self.number) >> 44),
                "service": format!("monitoring-{name}"),
            }),
            Kind::Application => {
                let pod = pod_at(self.number % NODES, self.number / NODES, self.elapsed(now_ms));
                json!({
                    "container": "app",
                    "endpoint": "metrics",
                    "namespace": "shop",
                    "pod": pod.name(),
                    "service": format!("service-{}", pod.deployment),
                })
            }
        }
    }

    pub fn render(&self, now_ms: i64) -> String {
        let order = match (self.behavior, self.kind) {
            (Behavior::Shuffled, _) => LineOrder::Shuffled,
            (_, Kind::Cadvisor) => LineOrder::Sorted,
            _ => LineOrder::AsGiven,
        };
        let time = ScrapeTime { started_ms: self.started_ms, now_ms };
        self.page.render(mix(self.kind as u64, self.number), &self.pods(now_ms), order, time)
    }
}

impl Handler for Target {
    async fn handle(&self, _: Request<Incoming>) -> HttpResponse {
        self.scrapes.fetch_add(1, Relaxed);
        let page = self.render(now_ms()).into_bytes();
        // client_golang compresses at the default level.
        let body = if self.kind.uses_gzip() { gzip(&page, CompressionLvl::default()) } else { page };

        let content_type = HeaderValue::from_static("text/plain; version=0.0.4; charset=utf-8");
        let mut response = with_content_type(StatusCode::OK, content_type, vec![body.into()]);
        if self.kind.uses_gzip() {
            response.headers_mut().insert(header::CONTENT_ENCODING, HeaderValue::from_static("gzip"));
        }
        response
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use super::super::SeriesCounts;
    use super::*;

    const START_MS: i64 = 1_800_000_000_000;

    fn first_target(kind: Kind) -> Target {
        Target::all(kind, Behavior::Usual, START_MS).unwrap().remove(0)
    }

    fn series(page: &str) -> HashSet<&str> {
        let lines = page.lines().filter(|line| !line.starts_with('#'));
        lines.map(|line| line.rsplit_once('}').or(line.split_once(' ')).unwrap().0).collect()
    }

    #[test]
    fn pages_have_the_counted_number_of_distinct_series() {
        for kind in Kind::ALL {
            let target = first_target(kind);
            let mut counts = SeriesCounts::default();
            target.page.count(&target.pods(START_MS), &mut counts);

            assert_eq!(series(&target.render(START_MS)).len() as u64, counts.exposed, "{kind:?}");
            assert_eq!(counts.kept == counts.exposed, kind.rules().is_empty(), "{kind:?}");
        }
    }

    #[test]
    fn node_replaces_one_pod_in_thirty_seconds() {
        let target = first_target(Kind::Cadvisor);
        let before = target.render(START_MS);
        let after = target.render(START_MS + 30_000);

        let new_series = &series(&after) - &series(&before);
        let new_pods: HashSet<_> =
            new_series.iter().map(|series| series.split("pod=\"").nth(1)?.split('"').next()).collect();
        assert_eq!(new_pods.len(), 1);
        assert!(new_series.len() > 100);
    }
}
