//! Tests against a mock Kubernetes API server.

use std::net::IpAddr;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

use component::{Flush, Receiver, Services};
use net::HttpClientConfig;
use otlp::{Kind, Origin, Part};
use serde_json::{Value, json};
use syntax::Scope;
use testkit::kubernetes::ApiServer;
use testkit::{CollectedTelemetry, until};

use super::*;

struct Harness {
    component: K8sAttributes,
    next: Fanout<Otlp>,
    collected: CollectedTelemetry,
    _receiver: Consumer,
}

impl Harness {
    async fn new(server: &ApiServer, settings: &str) -> Self {
        let source = format!("{settings}\noutput {{}}");
        let arguments: Arguments = syntax::decode_str(&source, &Scope::new()).unwrap();
        let setup =
            Setup::detached("otelcol.processor.k8sattributes.x", Path::new("/nowhere"), Services::default());
        let url = syntax::decode_str::<Url>(&format!("url = {:?}", server.url()), &Scope::new()).unwrap().url;
        let access = Access::Server { url, client: Box::new(HttpClientConfig::default()) };
        let component = K8sAttributes::with_access(&arguments, access, &setup).unwrap();
        let receiver = Receiver::new("to");
        let collected = CollectedTelemetry::default();
        receiver.fill(collected.clone());
        let next = Fanout::new(vec![receiver.only(Kind::Traces)], &setup).unwrap();
        let harness = Self { component, next, collected, _receiver: receiver };
        assert_eq!(
            harness.component.capacity(),
            Capacity::Blocked,
            "backpressure must apply until the pods are listed"
        );
        until("the initial pod listing", || {
            harness.component.release(Flush::Due, &harness.next);
            harness.component.capacity() == Capacity::Available
        })
        .await;
        harness
    }

    /// Adds a pod and waits until it is indexed, and with it all earlier changes.
    async fn sync(&self, server: &ApiServer, name: &str) {
        server.apply(pod(name, "10.9.9.9"));
        let uid = format!("uid-{name}");
        until("the pod to be indexed", || {
            self.component.release(Flush::Due, &self.next);
            Option::as_ref(&self.component.index.load()).is_some_and(|index| index.contains(&uid))
        })
        .await;
    }

    /// Processes telemetry with these attributes and returns the resulting resource attributes.
    fn process(&self, attributes: &[(&str, &str)], peer: &str) -> Value {
        let attributes: Vec<Value> = attributes
            .iter()
            .map(|(key, value)| json!({"key": key, "value": {"stringValue": value}}))
            .collect();
        let request = json!({"resourceSpans": [{"resource": {"attributes": attributes}, "scopeSpans": [{"spans": [{"name": "a"}]}]}]});
        let bytes = otlp::from_json(Kind::Traces, request.to_string().as_bytes()).unwrap();
        let origin = Origin { peer: peer.parse::<IpAddr>().ok(), ..Origin::default() };
        let part = Part { bytes: bytes.into(), items: 1, origin: Some(Arc::new(origin)), ..Part::default() };
        self.component.apply(Telemetry::from_part(Kind::Traces, part), &self.next);
        let forwarded = self.collected.take().remove(0);
        let resource = forwarded.resources().next().unwrap().resource();
        let attributes = resource.attributes().to_vec();
        attributes.iter().map(|(key, value)| (key.to_string(), json!(value.to_text()))).collect()
    }
}

#[derive(syntax::Block, Clone, Debug, PartialEq)]
struct Url {
    #[syntax(required)]
    url: net::HttpUrl,
}

fn pod(name: &str, ip: &str) -> Value {
    json!({
        "apiVersion": "v1", "kind": "Pod",
        "metadata": {
            "name": name, "namespace": "shop", "uid": format!("uid-{name}"), "creationTimestamp": "2025-12-22T20:00:00Z",
            "labels": {"app.kubernetes.io/name": "web", "tier": "front", "pod-template-hash": "5d4f8c7b9d"},
            "annotations": {"resource.opentelemetry.io/team": "blue"},
            "ownerReferences": [{"kind": "ReplicaSet", "name": "web-5d4f8c7b9d", "uid": "rs", "controller": true}],
        },
        "spec": {"nodeName": "n1", "containers": [{"name": "app", "image": "registry:5000/shop/web:1.2"}]},
        "status": {"podIP": ip, "containerStatuses": [{"name": "app", "containerID": "containerd://c1"}]},
    })
}

#[tokio::test]
async fn adds_attributes_of_matching_pod() {
    let server = ApiServer::start().await;
    server.apply(pod("web-1", "10.0.0.1"));
    let harness = Harness::new(&server, "").await;
    let expected = json!({
        "k8s.pod.name": "web-1", "k8s.pod.uid": "uid-web-1", "k8s.namespace.name": "shop", "k8s.node.name": "n1",
        "k8s.deployment.name": "web", "k8s.pod.start_time": "2026-01-01T00:00:00Z",
        "container.image.name": "registry:5000/shop/web", "container.image.tag": "1.2",
    });
    assert_eq!(harness.process(&[], "10.0.0.1"), expected);
    assert_eq!(harness.process(&[], "10.0.0.9"), json!({}));
    assert_eq!(
        harness.process(&[("k8s.pod.ip", "10.0.0.1"), ("k8s.node.name", "mine")], "10.0.0.9")["k8s.node.name"],
        "mine"
    );
    // A deleted pod is still matched during the grace period, next to a new pod.
    server.delete("pods", "shop", "web-1");
    server.apply(pod("web-2", "10.0.0.2"));
    until("the new pod to be indexed", || {
        harness.component.release(Flush::Due, &harness.next);
        harness.process(&[], "10.0.0.2")["k8s.pod.name"] == "web-2"
    })
    .await;
    assert_eq!(harness.process(&[], "10.0.0.1")["k8s.pod.name"], "web-1");
}

#[tokio::test]
async fn copies_labels_annotations_and_owner_metadata() {
    let server = ApiServer::start().await;
    server.apply(pod("web-1", "10.0.0.1"));
    server.apply(json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "shop", "labels": {"env": "prod"}}}));
    let settings = r#"
        extract {
            metadata         = ["service.name", "service.instance.id", "k8s.replicaset.uid"]
            otel_annotations = true
            label { key = "tier" }
            label { key_regex = "(.*)/(.*)"
                    tag_name  = "$1.$2" }
            label { key = "env"
                    from = "namespace" }
        }
        pod_association { source { from = "resource_attribute"
                                   name = "k8s.pod.uid" } }
        pod_association { source { from = "resource_attribute"
                                   name = "container.id" } }"#;
    let harness = Harness::new(&server, settings).await;
    let mut expected = json!({
        "container.id": "c1", "service.name": "web", "service.instance.id": "shop.web-1.app", "k8s.replicaset.uid": "rs",
        "k8s.pod.labels.tier": "front", "app.kubernetes.io.name": "web", "k8s.namespace.labels.env": "prod", "team": "blue",
    });
    assert_eq!(harness.process(&[("container.id", "c1")], "10.0.0.1"), expected);
    expected.as_object_mut().unwrap().remove("container.id");
    expected["k8s.pod.uid"] = json!("uid-web-1");
    assert_eq!(harness.process(&[("k8s.pod.uid", "uid-web-1")], ""), expected);
    assert_eq!(harness.process(&[], "10.0.0.1"), json!({}), "no association rule matches by IP address");
    let expected = json!({"k8s.namespace.name": "shop", "k8s.namespace.labels.env": "prod"});
    assert_eq!(
        harness.process(&[("k8s.namespace.name", "shop")], ""),
        expected,
        "namespace labels must be added without a matching pod"
    );
}

#[tokio::test]
async fn telemetry_gets_attributes_while_the_index_is_rebuilt() {
    let server = ApiServer::start().await;
    for number in 0..200 {
        server.apply(pod(&format!("web-{number}"), &format!("10.0.0.{number}")));
    }
    let harness = Arc::new(Harness::new(&server, "").await);
    server.delete("pods", "shop", "web-2");
    harness.sync(&server, "first").await;

    let is_done = Arc::new(AtomicBool::new(false));
    let sender = std::thread::spawn({
        let (harness, is_done) = (harness.clone(), is_done.clone());
        move || {
            while !is_done.load(Ordering::Relaxed) {
                assert_eq!(harness.process(&[], "10.0.0.1")["k8s.pod.name"], "web-1");
            }
        }
    });
    for number in 0..20 {
        harness.sync(&server, &format!("new-{number}")).await;
    }
    is_done.store(true, Ordering::Relaxed);
    sender.join().unwrap();

    assert_eq!(harness.process(&[], "10.0.0.2")["k8s.pod.name"], "web-2", "the grace period must continue");
}

#[tokio::test]
async fn former_address_matches_until_another_pod_has_it() {
    let by_connection = r#"pod_association {
        source { from = "connection" }
    }"#;
    for settings in ["", by_connection] {
        let server = ApiServer::start().await;
        server.apply(pod("web-1", "10.0.0.1"));
        let harness = Harness::new(&server, settings).await;

        server.apply(pod("web-1", ""));
        harness.sync(&server, "after-termination").await;
        assert_eq!(harness.process(&[], "10.0.0.1")["k8s.pod.name"], "web-1");

        server.delete("pods", "shop", "web-1");
        harness.sync(&server, "after-deletion").await;
        assert_eq!(harness.process(&[], "10.0.0.1")["k8s.pod.name"], "web-1");

        server.apply(pod("web-2", "10.0.0.1"));
        harness.sync(&server, "after-reuse").await;
        assert_eq!(harness.process(&[], "10.0.0.1")["k8s.pod.name"], "web-2");
    }
}

#[tokio::test]
async fn former_container_id_matches_only_during_the_grace_period() {
    for (grace, expected) in [("1h", json!("web-1")), ("0s", Value::Null)] {
        let server = ApiServer::start().await;
        let mut web = pod("web-1", "10.0.0.1");
        web["status"]["containerStatuses"][0]["containerID"] = json!("containerd://old");
        server.apply(web.clone());
        let settings = format!(
            r#"pod_delete_grace_period = "{grace}"
            pod_association {{
                source {{
                    from = "resource_attribute"
                    name = "container.id"
                }}
            }}"#
        );
        let harness = Harness::new(&server, &settings).await;

        web["status"]["containerStatuses"][0]["containerID"] = json!("containerd://new");
        server.apply(web);
        harness.sync(&server, "after-restart").await;

        assert_eq!(harness.process(&[("container.id", "new")], "")["k8s.pod.name"], "web-1");
        assert_eq!(harness.process(&[("container.id", "old")], "")["k8s.pod.name"], expected);
    }
}
