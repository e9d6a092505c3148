//! A mock of changing pods, served as a Kubernetes API and as HTTP service discovery. Each pod is one target
//! with 24 labels, whose address is the mock itself.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU16, AtomicUsize};
use std::time::Duration;

use bytes::Bytes;
use http::{HeaderValue, Request, StatusCode};
use hyper::body::Incoming;
use parking_lot::Mutex;
use process_kit::http::{Handler, HttpResponse, text, with_content_type};
use serde_json::{Map, Value, json};

/// The number of teams. Each scrape job selects the pods of one team.
pub(super) const TEAMS: usize = 20;
/// The number of pods per page of a list, and per part of a response.
const PAGE_SIZE: usize = 500;
/// A prime that scatters the changed pods over the list.
const STRIDE: usize = 7919;

/// A pod. Each replacement has a new name and a higher version.
#[derive(Clone, Copy)]
struct Pod {
    number: usize,
    version: usize,
    port: u16,
}

impl Pod {
    fn app(self) -> String {
        format!("service-{}", self.number / 100)
    }

    fn name(self) -> String {
        format!("{}-5d4f8c7b9-{}-{}", self.app(), self.number, self.version)
    }

    fn team(self) -> String {
        format!("team-{}", self.number % TEAMS)
    }

    fn uid(self) -> String {
        format!("{:08x}-0000-4000-8000-{:012x}", self.number, self.version)
    }

    fn object(self, resource_version: usize) -> Value {
        let (app, number) = (self.app(), self.number);
        let port = json!({"name": "metrics", "containerPort": self.port, "protocol": "TCP"});
        let owner = json!({"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": app, "controller": true});
        let container =
            json!({"name": "app", "image": format!("registry.example/{app}:1.0"), "ports": [port]});
        let metadata = json!({
            "name": self.name(), "namespace": self.team(), "uid": self.uid(),
            "resourceVersion": resource_version.to_string(), "ownerReferences": [owner],
            "labels": {"app": app, "team": self.team(), "pod-template-hash": "5d4f8c7b9"},
        });
        let status = json!({
            "phase": "Running", "podIP": "127.0.0.1", "hostIP": "127.0.0.1",
            "conditions": [{"type": "Ready", "status": "True"}],
            "containerStatuses": [{"name": "app", "containerID": format!("containerd://{number:064x}")}],
        });
        let spec = json!({"nodeName": format!("node-{}", number % 1000), "containers": [container]});
        json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec, "status": status})
    }

    /// Returns a target group with the labels that Kubernetes discovery derives from [`Self::object`].
    fn group(self) -> Value {
        let app = self.app();
        let pod_labels = [
            ("name", self.name()),
            ("uid", self.uid()),
            ("ip", "127.0.0.1".to_owned()),
            ("host_ip", "127.0.0.1".to_owned()),
            ("node_name", format!("node-{}", self.number % 1000)),
            ("phase", "Running".to_owned()),
            ("ready", "true".to_owned()),
            ("controller_kind", "ReplicaSet".to_owned()),
            ("controller_name", app.clone()),
            ("container_name", "app".to_owned()),
            ("container_id", format!("containerd://{:064x}", self.number)),
            ("container_image", format!("registry.example/{app}:1.0")),
            ("container_init", "false".to_owned()),
            ("container_port_name", "metrics".to_owned()),
            ("container_port_number", self.port.to_string()),
            ("container_port_protocol", "TCP".to_owned()),
            ("label_app", app),
            ("label_team", self.team()),
            ("label_pod_template_hash", "5d4f8c7b9".to_owned()),
            ("labelpresent_app", "true".to_owned()),
            ("labelpresent_team", "true".to_owned()),
            ("labelpresent_pod_template_hash", "true".to_owned()),
        ];
        let mut labels = Map::new();
        labels.insert("__meta_kubernetes_namespace".to_owned(), Value::String(self.team()));
        for (name, value) in pod_labels {
            labels.insert(format!("__meta_kubernetes_pod_{name}"), Value::String(value));
        }
        json!({"targets": [format!("127.0.0.1:{}", self.port)], "labels": labels})
    }
}

struct Pods {
    /// The version of each pod.
    versions: Vec<usize>,
    /// The watch events of each change. The resource version is the number of changes plus one.
    changes: Vec<Bytes>,
}

/// The mock server's state.
pub(super) struct PodServer {
    pods: Mutex<Pods>,
    /// The mock's own port.
    pub(super) port: AtomicU16,
    /// The number of changes that the agent has received.
    pub(super) delivered: AtomicUsize,
    /// Whether to reject HTTP refreshes without a change, so that idle CPU time contains no parsing.
    pub(super) is_measuring: AtomicBool,
}

impl PodServer {
    pub(super) fn new(count: usize) -> Self {
        Self {
            pods: Mutex::new(Pods { versions: vec![0; count], changes: Vec::new() }),
            port: AtomicU16::new(0),
            delivered: AtomicUsize::new(0),
            is_measuring: AtomicBool::new(false),
        }
    }

    fn pod(&self, number: usize, version: usize) -> Pod {
        Pod { number, version, port: self.port.load(Relaxed) }
    }

    /// Replaces `count` scattered pods.
    pub(super) fn replace(&self, count: usize) {
        let mut pods = self.pods.lock();
        let change = pods.changes.len() + 1;
        let mut events = String::new();
        for index in change * count..(change + 1) * count {
            let number = index * STRIDE % pods.versions.len();
            let previous = std::mem::replace(&mut pods.versions[number], change);
            for (kind, version) in [("DELETED", previous), ("ADDED", change)] {
                let event = json!({"type": kind, "object": self.pod(number, version).object(change + 1)});
                events.push_str(&event.to_string());
                events.push('\n');
            }
        }
        pods.changes.push(events.into());
    }

    fn list(&self, start: usize) -> HttpResponse {
        let pods = self.pods.lock();
        let versions = pods.versions.iter().enumerate().skip(start).take(PAGE_SIZE);
        let items: Vec<Value> =
            versions.map(|(number, version)| self.pod(number, *version).object(version + 1)).collect();
        let end = start + PAGE_SIZE;
        let next = if end < pods.versions.len() { end.to_string() } else { String::new() };
        let metadata = json!({"resourceVersion": (pods.changes.len() + 1).to_string(), "continue": next});
        let list = json!({"apiVersion": "v1", "kind": "PodList", "metadata": metadata, "items": items});
        json_response(vec![list.to_string().into()])
    }

    /// Responds with the next change and ends the watch, after which the agent resumes it.
    async fn watch(&self, resource_version: usize) -> HttpResponse {
        loop {
            let events = self.pods.lock().changes.get(resource_version.saturating_sub(1)).cloned();
            if let Some(events) = events {
                self.delivered.store(resource_version, Relaxed);
                return json_response(vec![events]);
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    fn groups(&self) -> HttpResponse {
        let pods = self.pods.lock();
        let is_changed = self.delivered.load(Relaxed) != pods.changes.len();
        if !is_changed && self.is_measuring.load(Relaxed) {
            return text(StatusCode::SERVICE_UNAVAILABLE, "no change");
        }
        let (mut parts, mut part) = (Vec::new(), String::from("["));
        for (number, version) in pods.versions.iter().enumerate() {
            part.push_str(if number == 0 { "" } else { "," });
            part.push_str(&self.pod(number, *version).group().to_string());
            if number.is_multiple_of(PAGE_SIZE) {
                parts.push(Bytes::from(std::mem::take(&mut part)));
            }
        }
        part.push(']');
        parts.push(Bytes::from(part));
        self.delivered.store(pods.changes.len(), Relaxed);
        json_response(parts)
    }
}

fn json_response(body: Vec<Bytes>) -> HttpResponse {
    with_content_type(StatusCode::OK, HeaderValue::from_static("application/json"), body)
}

/// Returns a query parameter that needs no decoding.
fn parameter<'a>(query: &'a str, name: &str) -> Option<&'a str> {
    query.split('&').find_map(|pair| pair.strip_prefix(name)?.strip_prefix('='))
}

fn number_parameter(query: &str, name: &str) -> usize {
    parameter(query, name).and_then(|value| value.parse().ok()).unwrap_or(0)
}

impl Handler for PodServer {
    async fn handle(&self, request: Request<Incoming>) -> HttpResponse {
        let uri = request.uri().clone();
        let query = uri.query().unwrap_or_default();
        match uri.path() {
            "/targets" => self.groups(),
            "/api/v1/pods" if parameter(query, "sendInitialEvents").is_some() => {
                text(StatusCode::BAD_REQUEST, "streaming lists are not supported")
            }
            "/api/v1/pods" if parameter(query, "watch").is_some() => {
                self.watch(number_parameter(query, "resourceVersion")).await
            }
            "/api/v1/pods" => self.list(number_parameter(query, "continue")),
            // One of the rare scrapes.
            _ => text(StatusCode::OK, ""),
        }
    }
}
