//! Generates pods that resemble those of a large cluster.

use serde_json::{Value, json};

/// The number of pods per Deployment.
const REPLICAS: usize = 20;

/// Generates a pod of about 10 KB, two fifths of it `managedFields`, with two or three ports. A different
/// `generation` yields a changed version of the same pod.
#[must_use]
pub fn synthetic_pod(number: usize, generation: usize) -> Value {
    let (template, node) = (number / REPLICAS, number % 250);
    let name = format!("service-{template}-5d4f8c7b9-{number:05}");
    let address = format!("10.{}.{}.{}", 16 + number / 65_536, number / 256 % 256, number % 256);
    let container = |name: &str, ports: &[(&str, u16)]| {
        let ports =
            ports.iter().map(|(name, port)| json!({"name": name, "containerPort": port, "protocol": "TCP"}));
        let env =
            (0..12).map(|index| json!({"name": format!("SETTING_{index}"), "value": "some value or other"}));
        json!({
            "name": name,
            "image": format!("registry.example/team/{name}:1.{template}.0"),
            "ports": ports.collect::<Vec<_>>(),
            "env": env.collect::<Vec<_>>(),
            "resources": {"limits": {"memory": "256Mi"}, "requests": {"cpu": "100m", "memory": "256Mi"}},
            "volumeMounts": [{"name": "kube-api-access", "mountPath": "/var/run/secrets/kubernetes.io/serviceaccount"}],
        })
    };
    let mut containers = vec![container("app", &[("http", 8080), ("metrics", 9090)])];
    if !number.is_multiple_of(3) {
        containers.push(container("proxy", if number.is_multiple_of(2) { &[("admin", 15000)] } else { &[] }));
    }
    let statuses = containers.iter().map(|container| {
        json!({
            "name": container["name"], "image": container["image"], "ready": true, "restartCount": 0,
            "containerID": format!("containerd://{number:064x}"),
            "imageID": format!("registry.example/team/app@sha256:{template:064x}"),
        })
    });
    let statuses: Vec<Value> = statuses.collect();
    let fields: Value =
        (0..60).map(|index| (format!("f:setting-{index}"), json!({"f:value": {}, ".": {}}))).collect();
    json!({
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {
            "name": name,
            "namespace": format!("team-{}", template % 40),
            "uid": format!("{number:08x}-0000-4000-8000-{generation:012x}"),
            "labels": {
                "app.kubernetes.io/name": format!("service-{template}"),
                "app.kubernetes.io/instance": format!("service-{template}"),
                "app.kubernetes.io/version": format!("1.{template}.0"),
                "app.kubernetes.io/component": "backend",
                "app.kubernetes.io/part-of": "shop",
                "app.kubernetes.io/managed-by": "Helm",
                "pod-template-hash": "5d4f8c7b9",
                "team": format!("team-{}", template % 40),
            },
            "annotations": {
                "prometheus.io/scrape": "true",
                "prometheus.io/port": "9090",
                "checksum/config": format!("{template:064x}"),
                "kubectl.kubernetes.io/restartedAt": "2026-01-01T00:00:00Z",
            },
            "ownerReferences": [{
                "apiVersion": "apps/v1", "kind": "ReplicaSet", "name": format!("service-{template}-5d4f8c7b9"),
                "controller": true, "uid": format!("{template:08x}-0000-4000-8000-000000000000"),
            }],
            "managedFields": [{"manager": "kubelet", "operation": "Update", "fieldsV1": {"f:status": fields}}],
        },
        "spec": {"nodeName": format!("node-{node}"), "containers": containers, "restartPolicy": "Always"},
        "status": {
            "phase": "Running",
            "podIP": address,
            "hostIP": format!("192.168.1.{node}"),
            "conditions": [
                {"type": "Initialized", "status": "True"},
                {"type": "Ready", "status": if generation.is_multiple_of(2) { "True" } else { "False" }},
            ],
            "containerStatuses": statuses,
        },
    })
}
