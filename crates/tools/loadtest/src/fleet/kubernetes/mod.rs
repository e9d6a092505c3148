//! The built-in Kubernetes cluster, as a function of time. Its workloads follow `benches/fleet/objects.py`.

pub mod api;
mod objects;
mod selector;

use std::net::Ipv4Addr;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Instant;

use http::Uri;
use serde_json::{Value, json};
use xxhash_rust::xxh3::xxh3_64;

use super::{Fleet, Portion, RenderedPage};
use crate::pages::{Kind, LineOrder, Page, Pod, ScrapeTime, mix};
pub use objects::{ApplicationPod, node_name};

/// The namespace of the collectors, node_exporter and kube-state-metrics.
pub const OWN_NAMESPACE: &str = "monitoring";

/// The Deployment of each pod in a lane: they have 10, 4, 3, 2 and 1 replicas.
const DEPLOYMENTS: [usize; 20] = [0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1, 1, 1, 1, 2, 2, 2, 3, 3, 4];
const DEPLOYMENTS_PER_LANE: usize = 5;
/// Pods are dealt to these lanes in turn, so that a small fleet has the proportions of a large one.
const LANES: [Exposure; 5] = [
    Exposure::Annotations,
    Exposure::ServiceMonitor,
    Exposure::PodMonitor,
    Exposure::Annotations,
    Exposure::Unscraped,
];
const PODS_PER_NAMESPACE: usize = LANES.len() * DEPLOYMENTS.len();
const WORKLOADS_PER_NAMESPACE: usize = LANES.len() * DEPLOYMENTS_PER_LANE;
const API_SERVERS: usize = 3;

/// The approximate series of the recorded pages.
const STATE_SERIES_PER_POD: usize = 50;
const CADVISOR_SERIES_PER_POD: usize = 180;
const SERIES_PER_NODE: usize = 2_500;
const API_SERVER_SERIES: usize = 20_600;

/// Addresses are on the loopback network. Each slot has [`ADDRESSES_PER_SLOT`] of them, used in turn.
const FIRST_ADDRESS: u32 = Ipv4Addr::new(127, 16, 0, 1).to_bits();
const ADDRESSES_PER_SLOT: u32 = 16;
/// The other ports of an application pod, which have no metrics.
const SERVICE_PORT: u16 = 8000;
const SIDECAR_PORT: u16 = 15000;

/// The recorded pages, in the order of [`Kind::ALL`].
pub(super) static PAGES: LazyLock<[Page; 6]> =
    LazyLock::new(|| Kind::ALL.map(|kind| Page::load(kind).unwrap_or_default()));

/// The size of the built-in fleet.
#[derive(Clone, Copy, Debug)]
pub struct KubernetesSize {
    /// The number of Kubernetes nodes.
    pub nodes: usize,
    /// The number of application pods.
    pub pods: usize,
    /// The series of each application pod.
    pub pod_series: usize,
}

impl KubernetesSize {
    pub(super) fn targets(self) -> usize {
        self.pods + 3 * self.nodes
    }

    pub(super) fn series(self) -> usize {
        let per_pod = self.pod_series + STATE_SERIES_PER_POD + CADVISOR_SERIES_PER_POD;
        self.pods * per_pod + self.nodes * SERIES_PER_NODE + API_SERVERS * API_SERVER_SERIES
    }
}

/// How a workload requests scrapes.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Exposure {
    Annotations,
    ServiceMonitor,
    PodMonitor,
    Unscraped,
}

/// A Service and its members.
struct Workload {
    name: String,
    namespace: String,
    kind: Kind,
    exposure: Exposure,
    /// Whether the monitor for it and for similar workloads of the namespace is listed with it.
    defines_monitor: bool,
    slots: Vec<usize>,
}

/// A member of a workload: a kubelet, an API server, or a pod and its replacements.
struct Slot {
    workload: usize,
    node: usize,
    /// The position of an application pod in the order of replacement.
    rank: Option<usize>,
}

/// The number of pods that have been replaced, which determines all objects.
#[derive(Clone, Copy, PartialEq, PartialOrd)]
struct Revision(usize);

/// A running sample of the built-in fleet.
pub struct KubernetesFleet {
    workloads: Vec<Workload>,
    /// The application pods, followed by the kubelets and the other members.
    slots: Vec<Slot>,
    replacement_order: Vec<usize>,
    replacements_per_second: f64,
    /// The calls of [`KubernetesFleet::replace_pod`].
    requested_replacements: AtomicUsize,
    nodes: usize,
    /// The pods of the whole fleet.
    full_pods: usize,
    pages: [Page; 6],
    /// The URL through which monitors scrape.
    proxy_url: String,
    started: Instant,
}

impl KubernetesFleet {
    /// Creates a `share` of the fleet, whose targets are scraped through `proxy_url`.
    pub fn new(size: KubernetesSize, fleet: &Fleet, share: f64, proxy_url: String) -> Self {
        let full_pods = size.pods as f64 * fleet.factor;
        let pods = Portion::of(full_pods * share).targets;
        let nodes = Portion::of(size.nodes as f64 * fleet.factor * share);
        let api_servers = Portion::of(API_SERVERS as f64 * share);

        let pages = Kind::ALL.map(|kind| {
            let page = &PAGES[kind as usize];
            page.resized(match kind {
                Kind::Application => size.pod_series,
                Kind::Kubelet | Kind::NodeExporter => nodes.series(page.series()),
                Kind::ApiServer => api_servers.series(page.series()),
                Kind::Cadvisor | Kind::KubeStateMetrics => page.series(),
            })
        });

        let mut cluster = Self {
            workloads: Vec::new(),
            slots: Vec::new(),
            replacement_order: Vec::from_iter(0..pods),
            replacements_per_second: pods as f64 * fleet.hourly_churn / 3600.0,
            requested_replacements: AtomicUsize::new(0),
            nodes: nodes.targets,
            full_pods: full_pods as usize,
            pages,
            proxy_url,
            started: Instant::now(),
        };
        cluster.add_applications();
        cluster.add_system(Kind::Kubelet, "kube-system", nodes.targets);
        cluster.add_system(Kind::NodeExporter, OWN_NAMESPACE, nodes.targets);
        cluster.add_system(Kind::KubeStateMetrics, OWN_NAMESPACE, 1);
        cluster.add_system(Kind::ApiServer, "default", api_servers.targets);
        cluster
    }

    fn add_applications(&mut self) {
        for slot in 0..self.pods() {
            let namespace = slot / PODS_PER_NAMESPACE;
            let lane = slot % LANES.len();
            let deployment = DEPLOYMENTS[slot % PODS_PER_NAMESPACE / LANES.len()];
            let workload = namespace * WORKLOADS_PER_NAMESPACE + deployment * LANES.len() + lane;

            if workload == self.workloads.len() {
                self.workloads.push(Workload {
                    name: format!("service-{workload}"),
                    namespace: format!("team-{namespace}"),
                    kind: Kind::Application,
                    exposure: LANES[lane],
                    defines_monitor: deployment == 0,
                    slots: Vec::new(),
                });
            }
            self.workloads[workload].slots.push(slot);
            self.slots.push(Slot { workload, node: slot % self.nodes, rank: None });
        }

        self.replacement_order.sort_by_cached_key(|slot| mix(0, *slot as u64));
        for (rank, slot) in self.replacement_order.iter().enumerate() {
            self.slots[*slot].rank = Some(rank);
        }
    }

    fn add_system(&mut self, kind: Kind, namespace: &str, members: usize) {
        let workload = self.workloads.len();
        let first = self.slots.len();

        self.slots.extend((0..members).map(|member| Slot {
            workload,
            node: member % self.nodes,
            rank: None,
        }));
        self.workloads.push(Workload {
            name: if kind == Kind::ApiServer { "kubernetes" } else { kind.name() }.to_owned(),
            namespace: namespace.to_owned(),
            kind,
            exposure: Exposure::ServiceMonitor,
            defines_monitor: true,
            slots: Vec::from_iter(first..first + members),
        });
    }

    fn pods(&self) -> usize {
        self.replacement_order.len()
    }

    fn revision(&self) -> Revision {
        let scheduled = (self.started.elapsed().as_secs_f64() * self.replacements_per_second) as usize;
        Revision(scheduled + self.requested_replacements.load(Ordering::Relaxed))
    }

    /// Replaces the oldest application pod of a fleet without hourly churn. Returns it and its successor.
    pub fn replace_pod(&self) -> [ApplicationPod; 2] {
        let replaced = self.requested_replacements.fetch_add(1, Ordering::Relaxed);
        let slot = self.replacement_order[replaced % self.pods()];

        [replaced, replaced + 1].map(|revision| self.application_pod(slot, Revision(revision)))
    }

    fn pod(&self, slot: usize, Revision(replaced): Revision) -> Pod {
        let Slot { workload, rank, .. } = self.slots[slot];
        let generation = rank.map_or(0, |rank| replaced.saturating_sub(rank).div_ceil(self.pods()));
        Pod { node: slot as u64, deployment: workload as u64, generation: generation as u64 }
    }

    fn address(&self, slot: usize, revision: Revision) -> Ipv4Addr {
        let turn = self.pod(slot, revision).generation as u32 % ADDRESSES_PER_SLOT;
        Ipv4Addr::from_bits(FIRST_ADDRESS + slot as u32 * ADDRESSES_PER_SLOT + turn)
    }

    fn node_address(&self, node: usize) -> Ipv4Addr {
        self.address(self.pods() + node, Revision(0))
    }

    /// Returns the node_exporter of each node, in the format of HTTP service discovery.
    pub(super) fn hosts(&self) -> Value {
        (0..self.nodes)
            .map(|node| json!({"targets": [format!("{}:9100", self.node_address(node))]}))
            .collect()
    }

    /// Finds the member that a URL names, by its address or by the name of its node.
    fn member(&self, url: &Uri) -> Option<&Slot> {
        if let Some((_, rest)) = url.to_string().split_once("worker-") {
            let node: usize = rest.split('.').next()?.parse().ok()?;
            return self.slots.get(self.pods() + node % self.nodes);
        }

        let address: Ipv4Addr = url.host()?.parse().ok()?;
        self.slots.get((address.to_bits().checked_sub(FIRST_ADDRESS)? / ADDRESSES_PER_SLOT) as usize)
    }

    /// Responds to a scrape. A static target gets the page that its URL suggests.
    pub(super) fn scrape(&self, url: &Uri, time: ScrapeTime) -> RenderedPage {
        let member = self.member(url);
        let suggested = Kind::guess(&url.to_string());
        let kind = match member.map(|member| self.workloads[member.workload].kind) {
            Some(_) if matches!(url.port_u16(), Some(SERVICE_PORT | SIDECAR_PORT)) => {
                return RenderedPage::default();
            }
            Some(Kind::Kubelet) if matches!(suggested, Kind::Cadvisor | Kind::NodeExporter) => suggested,
            // The kubelet's other pages, such as those of probes and resources, are small.
            Some(Kind::Kubelet) if !url.path().ends_with("/metrics") => Kind::Application,
            Some(kind) => kind,
            None if is_api_server(url) => Kind::ApiServer,
            None => suggested,
        };

        let slots = match kind {
            Kind::Cadvisor | Kind::Kubelet => {
                (member.map_or(0, |member| member.node)..self.pods()).step_by(self.nodes)
            }
            Kind::KubeStateMetrics => (0..self.pods()).step_by(1),
            _ => (0..0).step_by(1),
        };
        let revision = self.revision();
        let pods = Vec::from_iter(slots.map(|slot| self.pod(slot, revision)));

        // Static hosts and the API server's Service are as many in a sample as in the whole fleet, so their
        // pages are not resized.
        let is_static_host = member.is_none() && matches!(kind, Kind::NodeExporter | Kind::ApiServer);
        let page = if is_static_host { &PAGES[kind as usize] } else { &self.pages[kind as usize] };
        RenderedPage {
            text: page.render(xxh3_64(url.to_string().as_bytes()), &pods, LineOrder::AsGiven, time),
            uses_gzip: kind.uses_gzip(),
            full_series: match kind {
                Kind::KubeStateMetrics => self.full_pods * STATE_SERIES_PER_POD,
                Kind::Cadvisor => pods.len() * CADVISOR_SERIES_PER_POD,
                Kind::ApiServer => API_SERVER_SERIES,
                _ => page.series(),
            },
        }
    }
}

/// Returns whether a URL names the API server's own page, by its Service or its usual port.
fn is_api_server(url: &Uri) -> bool {
    let host = url.host().unwrap_or_default();
    let is_service = host == "kubernetes" || host.starts_with("kubernetes.default");

    (is_service || url.port_u16() == Some(6443)) && url.path() == "/metrics"
}
