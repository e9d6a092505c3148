//! Renders the objects of the built-in cluster.

use std::net::Ipv4Addr;
use std::sync::LazyLock;

use serde_json::{Map, Value, json};

use super::{Exposure, KubernetesFleet, Revision, SERVICE_PORT, SIDECAR_PORT, Workload};
use crate::pages::Kind;

const ENDPOINTS_PER_SLICE: usize = 100;

/// The fields that make a real pod about 9 KB large. Discovery has to parse them, but does not use them.
static MANAGED_FIELDS: LazyLock<String> = LazyLock::new(|| {
    let field =
        |number| (format!("k:{{\"name\":\"SETTING_{number}\"}}"), json!({"f:name": {}, "f:value": {}}));
    let fields = Map::from_iter((0..125).map(field));
    format!("\"metadata\":{{\"managedFields\":{},", json!([{"manager": "kubelet", "fieldsV1": fields}]))
});

/// The stage of a pod's life.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    Pending,
    NotReady,
    Ready,
}

/// What the API server lists for an application pod.
pub struct ApplicationPod {
    /// The number that it shares with the pods that replace it.
    pub slot: usize,
    /// Its namespace.
    pub namespace: String,
    /// The label `app.kubernetes.io/name`.
    pub service: String,
    /// Its name.
    pub name: String,
    /// Its UID.
    pub uid: String,
    /// The name of its node.
    pub node: String,
    /// Its IP address.
    pub address: Ipv4Addr,
    /// Whether its annotations request scrapes.
    pub has_scrape_annotations: bool,
}

impl Workload {
    /// Returns the labels of all its objects.
    pub(super) fn labels(&self) -> Value {
        let monitor = match self.exposure {
            _ if self.kind != Kind::Application => self.kind.name(),
            Exposure::ServiceMonitor => "services",
            Exposure::PodMonitor => "pods",
            Exposure::Annotations | Exposure::Unscraped => "none",
        };

        json!({
            "app": self.name,
            "app.kubernetes.io/name": self.name,
            "app.kubernetes.io/instance": self.name,
            "app.kubernetes.io/version": "1.24.3",
            "app.kubernetes.io/managed-by": "Helm",
            "helm.sh/chart": format!("{}-2.4.1", self.name),
            "kubernetes.io/os": "linux",
            "monitor": monitor,
            "team": self.namespace,
        })
    }

    /// Returns the name and the number of the port with metrics.
    fn port(&self) -> (&'static str, u16) {
        match self.kind {
            Kind::Cadvisor | Kind::Kubelet => ("https-metrics", 10250),
            Kind::ApiServer => ("https", 6443),
            Kind::NodeExporter => ("metrics", 9100),
            Kind::KubeStateMetrics => ("http", 8080),
            Kind::Application => ("metrics", 9090),
        }
    }

    fn ports(&self, number_field: &str) -> Value {
        let service = (self.kind == Kind::Application).then_some(("http", SERVICE_PORT));
        let ports = service.into_iter().chain([self.port()]);
        ports.map(|(name, number)| json!({"name": name, number_field: number, "protocol": "TCP"})).collect()
    }

    fn has_pods(&self) -> bool {
        !matches!(self.kind, Kind::Kubelet | Kind::ApiServer)
    }

    fn metadata(&self, name: &str, revision: Revision) -> Value {
        json!({
            "name": name,
            "namespace": self.namespace,
            "resourceVersion": revision.version(),
            "labels": self.labels(),
            "annotations": {"meta.helm.sh/release-name": self.name},
        })
    }

    fn annotate(&self, metadata: &mut Value) {
        let annotations = &mut metadata["annotations"];
        annotations["prometheus.io/scrape"] = "true".into();
        annotations["prometheus.io/port"] = self.port().1.to_string().into();
        annotations["k8s.grafana.com/scrape"] = "true".into();
        annotations["k8s.grafana.com/metrics.portNumber"] = self.port().1.to_string().into();
    }

    fn service(&self) -> Value {
        let mut metadata = self.metadata(&self.name, Revision(0));

        // The charts of these exporters annotate the Service.
        if matches!(self.kind, Kind::NodeExporter | Kind::KubeStateMetrics) {
            self.annotate(&mut metadata);
        }
        json!({"metadata": metadata, "spec": {"type": "ClusterIP", "clusterIP": "None", "ports": self.ports("port")}})
    }
}

impl KubernetesFleet {
    /// Returns the current application pods.
    pub fn application_pods(&self) -> Vec<ApplicationPod> {
        let revision = self.revision();
        (0..self.pods()).map(|slot| self.application_pod(slot, revision)).collect()
    }

    pub(super) fn application_pod(&self, slot: usize, revision: Revision) -> ApplicationPod {
        let member = &self.slots[slot];
        let workload = &self.workloads[member.workload];

        ApplicationPod {
            slot,
            namespace: workload.namespace.clone(),
            service: workload.name.clone(),
            name: self.pod_name(slot, revision),
            uid: self.pod_uid(slot, revision),
            node: node_name(member.node),
            address: self.address(slot, revision),
            has_scrape_annotations: workload.exposure == Exposure::Annotations,
        }
    }

    /// Returns the objects of a resource that belong to a workload.
    pub(super) fn objects(&self, workload: &Workload, resource: &str, revision: Revision) -> Vec<String> {
        let defines = |exposure| workload.defines_monitor && workload.exposure == exposure;

        let objects = match resource {
            "pods" if workload.has_pods() => {
                let pod = |slot: &usize| self.pod_object(*slot, revision, revision, Stage::Ready);
                return workload.slots.iter().map(pod).collect();
            }
            "services" => vec![workload.service()],
            "endpoints" => vec![self.endpoints(workload, revision)],
            "endpointslices" => workload
                .slots
                .chunks(ENDPOINTS_PER_SLICE)
                .map(|slots| self.slice(workload, slots, revision))
                .collect(),
            "nodes" if workload.kind == Kind::Kubelet => {
                (0..self.nodes).map(|node| self.node(node)).collect()
            }
            "namespaces" if defines(Exposure::ServiceMonitor) && workload.kind != Kind::NodeExporter => {
                vec![json!({"metadata": {"name": workload.namespace, "resourceVersion": "1"}})]
            }
            "servicemonitors" if defines(Exposure::ServiceMonitor) => {
                vec![self.monitor(workload, "endpoints")]
            }
            "podmonitors" if defines(Exposure::PodMonitor) => {
                vec![self.monitor(workload, "podMetricsEndpoints")]
            }
            _ => Vec::new(),
        };
        objects.iter().map(Value::to_string).collect()
    }

    /// Returns the types and objects of the events with which a rolling update replaces a pod.
    pub(super) fn replacement(
        &self,
        slot: usize,
        resource: &str,
        old: Revision,
    ) -> Vec<(&'static str, String)> {
        let new = Revision(old.0 + 1);

        match resource {
            "pods" => vec![
                ("ADDED", self.pod_object(slot, new, old, Stage::Pending)),
                ("MODIFIED", self.pod_object(slot, new, old, Stage::NotReady)),
                ("MODIFIED", self.pod_object(slot, new, old, Stage::Ready)),
                ("MODIFIED", self.pod_object(slot, old, old, Stage::NotReady)),
                ("DELETED", self.pod_object(slot, old, new, Stage::NotReady)),
            ],
            "endpoints" | "endpointslices" => {
                let objects = self.objects(&self.workloads[self.slots[slot].workload], resource, new);
                objects.into_iter().map(|object| ("MODIFIED", object)).collect()
            }
            _ => Vec::new(),
        }
    }

    fn pod_name(&self, slot: usize, revision: Revision) -> String {
        match self.workloads[self.slots[slot].workload].kind {
            Kind::Application => self.pod(slot, revision).name(),
            kind => format!("{}-{slot:05x}", kind.name()),
        }
    }

    fn pod_uid(&self, slot: usize, revision: Revision) -> String {
        let id = format!("{:016x}", self.pod(slot, revision).seed());
        format!("{}-0000-4000-8000-{}", &id[..8], &id[4..])
    }

    /// Renders the pod that has the slot at `revision`. A watch that ends after it resumes from `resume`.
    fn pod_object(&self, slot: usize, revision: Revision, resume: Revision, stage: Stage) -> String {
        let member = &self.slots[slot];
        let workload = &self.workloads[member.workload];
        let id = format!("{:016x}", self.pod(slot, revision).seed());

        // Kubernetes names a pod after its controller, and appends a suffix.
        let name = self.pod_name(slot, revision);
        let controller = name.rsplit_once('-').map_or(name.as_str(), |(controller, _)| controller);

        let mut metadata = workload.metadata(&name, resume);
        metadata["uid"] = self.pod_uid(slot, revision).into();
        metadata["ownerReferences"] = json!([{"kind": "ReplicaSet", "name": controller, "controller": true}]);
        if workload.exposure == Exposure::Annotations {
            workload.annotate(&mut metadata);
        }

        let image = format!("registry.example.com/platform/{}:1.24.3", workload.name);
        let mut containers =
            vec![json!({"name": "app", "image": image, "ports": workload.ports("containerPort")})];
        if workload.kind == Kind::Application && member.workload.is_multiple_of(3) {
            let ports = json!([{"name": "proxy-admin", "containerPort": SIDECAR_PORT, "protocol": "TCP"}]);
            containers
                .push(json!({"name": "mesh-proxy", "image": "registry.example.com/mesh:1", "ports": ports}));
        }

        let container_id = format!("containerd://{}", id.repeat(4));
        let statuses = containers
            .iter()
            .map(|container| json!({"name": container["name"], "containerID": container_id}));
        let mut status = json!({"phase": "Pending"});
        if stage != Stage::Pending {
            status = json!({
                "phase": "Running",
                "podIP": self.address(slot, revision),
                "hostIP": self.node_address(member.node),
                "conditions": [{"type": "Ready", "status": if stage == Stage::Ready { "True" } else { "False" }}],
                "containerStatuses": Value::from_iter(statuses),
            });
        }

        let spec = json!({"nodeName": node_name(member.node), "containers": containers});
        format!("{{{}{},\"spec\":{spec},\"status\":{status}}}", *MANAGED_FIELDS, &metadata.to_string()[1..])
    }

    /// Returns the fields that Endpoints and EndpointSlices have in common.
    fn endpoint(&self, workload: &Workload, slot: usize, revision: Revision) -> Value {
        let node = node_name(self.slots[slot].node);
        let reference = match workload.kind {
            Kind::ApiServer => return json!({}),
            Kind::Kubelet => json!({"kind": "Node", "name": node}),
            _ => {
                json!({"kind": "Pod", "namespace": workload.namespace, "name": self.pod_name(slot, revision)})
            }
        };
        json!({"nodeName": node, "targetRef": reference})
    }

    fn endpoints(&self, workload: &Workload, revision: Revision) -> Value {
        let addresses = workload.slots.iter().map(|slot| {
            let mut endpoint = self.endpoint(workload, *slot, revision);
            endpoint["ip"] = json!(self.address(*slot, revision));
            endpoint
        });

        json!({
            "metadata": workload.metadata(&workload.name, revision),
            "subsets": [{"addresses": Value::from_iter(addresses), "ports": workload.ports("port")}],
        })
    }

    fn slice(&self, workload: &Workload, slots: &[usize], revision: Revision) -> Value {
        let endpoints = slots.iter().map(|slot| {
            let mut endpoint = self.endpoint(workload, *slot, revision);
            endpoint["addresses"] = json!([self.address(*slot, revision)]);
            endpoint["conditions"] = json!({"ready": true, "serving": true, "terminating": false});
            endpoint
        });

        let mut metadata = workload.metadata(&format!("{}-{:05x}", workload.name, slots[0]), revision);
        metadata["labels"]["kubernetes.io/service-name"] = json!(workload.name);
        json!({
            "metadata": metadata,
            "addressType": "IPv4",
            "endpoints": Value::from_iter(endpoints),
            "ports": workload.ports("port"),
        })
    }

    fn node(&self, node: usize) -> Value {
        let labels = json!({
            "kubernetes.io/arch": "amd64",
            "kubernetes.io/hostname": node_name(node),
            "kubernetes.io/os": "linux",
            "topology.kubernetes.io/zone": format!("zone-{}", node % 3),
        });

        json!({
            "metadata": {"name": node_name(node), "resourceVersion": "1", "labels": labels},
            "status": {
                "addresses": [{"type": "InternalIP", "address": self.node_address(node)}],
                "daemonEndpoints": {"kubeletEndpoint": {"Port": 10250}},
            },
        })
    }

    fn monitor(&self, workload: &Workload, endpoints_field: &str) -> Value {
        let endpoint = |kind: Kind, path: &str| {
            let rules = kind.rules().into_iter();
            let rules = rules.map(
                |rule| json!({"sourceLabels": rule.source_labels, "regex": rule.regex, "action": "drop"}),
            );
            json!({
                "port": workload.port().0,
                "path": path,
                "proxyUrl": self.proxy_url,
                "honorLabels": matches!(workload.kind, Kind::Kubelet | Kind::KubeStateMetrics),
                "relabelings": [
                    {"sourceLabels": ["__metrics_path__"], "targetLabel": "metrics_path"},
                    // A sample has fewer Services than the fleet, so they must not name the jobs.
                    {"replacement": kind.name(), "targetLabel": "job"},
                ],
                "metricRelabelings": Value::from_iter(rules),
            })
        };

        let mut endpoints = vec![endpoint(workload.kind, "/metrics")];
        if workload.kind == Kind::Kubelet {
            endpoints.push(endpoint(Kind::Cadvisor, "/metrics/cadvisor"));
        }

        let selector = json!({"matchLabels": {"monitor": workload.labels()["monitor"]}});
        json!({
            "metadata": workload.metadata(workload.kind.name(), Revision(0)),
            "spec": {"selector": selector, endpoints_field: endpoints},
        })
    }
}

/// Returns the name of the node with this number.
pub fn node_name(node: usize) -> String {
    format!("worker-{node}.eu-west-1.compute.example")
}
