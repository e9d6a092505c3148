//! Compares every label with those that Prometheus produces; see `tests/data`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use kubernetes::object::{EndpointSlice, Endpoints, Ingress, Node, Pod, Service};
use kubernetes::target::{FindTargets, Finder, Selection, Source, Subset, WorkloadLabels, wait_for_change};
use serde_json::{Value, json};
use testkit::kubernetes::{ApiServer, synthetic_pod};

use crate::access;

type Target = BTreeMap<String, String>;

/// All targets, sorted.
async fn targets(finder: &mut dyn FindTargets) -> Vec<Target> {
    loop {
        if let Some(targets) = finder.targets() {
            let text = |(name, value): (&str, &str)| (name.to_owned(), value.to_owned());
            let mut targets: Vec<Target> =
                targets.iter().map(|labels| labels.iter().map(text).collect()).collect();
            targets.sort();
            return targets;
        }
        wait_for_change(finder).await;
    }
}

/// Applies the behaviour of later Prometheus versions (prometheus #14398 and #17193): a load balancer's
/// address comes from its status, and a second slice with the same pods has no targets.
fn adjust_for_newer_prometheus(mut target: Target) -> Option<Target> {
    if target.get("__address__").is_some_and(|address| address == "dual.plain.svc:80") {
        let name = "__meta_kubernetes_service_loadbalancer_ip";
        target.insert(name.to_owned(), "198.51.100.8,2001:db8::8".to_owned());
    }
    (target.get("__meta_kubernetes_endpointslice_name").is_none_or(|name| name != "dual-6")).then_some(target)
}

async fn assert_targets_match_prometheus<S: Source>(server: &ApiServer, role: &str) {
    let expected: BTreeMap<String, Vec<Target>> =
        serde_json::from_str(include_str!("../data/targets.json")).unwrap();
    for (name, has_metadata) in [(role.to_owned(), false), (format!("{role} with metadata"), true)] {
        let selection = Selection {
            pods_and_services: role.starts_with("endpoint"),
            nodes: has_metadata,
            namespace_labels: has_metadata,
            ..Selection::default()
        };
        let actual = targets(&mut Finder::<S>::new(&access(server), &selection)).await;
        let mut expected: Vec<Target> =
            expected[&name].iter().cloned().filter_map(adjust_for_newer_prometheus).collect();
        expected.sort();
        for (actual, expected) in actual.iter().zip(&expected) {
            assert_eq!(actual, expected, "{name}");
        }
        assert_eq!(actual.len(), expected.len(), "{name}");
    }
}

#[tokio::test]
async fn target_labels_match_prometheus() {
    let server = ApiServer::start().await;
    let objects: Vec<Value> = serde_saphyr::from_str(include_str!("../data/objects.yaml")).unwrap();
    objects.into_iter().for_each(|object| server.apply(object));
    assert_targets_match_prometheus::<Node>(&server, "node").await;
    assert_targets_match_prometheus::<Pod>(&server, "pod").await;
    assert_targets_match_prometheus::<Service>(&server, "service").await;
    assert_targets_match_prometheus::<Endpoints>(&server, "endpoints").await;
    assert_targets_match_prometheus::<EndpointSlice>(&server, "endpointslice").await;
    assert_targets_match_prometheus::<Ingress>(&server, "ingress").await;
}

#[tokio::test]
async fn updated_targets_equal_those_of_a_new_finder() {
    let server = ApiServer::start().await;
    // Twenty consecutive pods share a namespace.
    for number in [1, 2, 3, 21, 22, 41] {
        server.apply(synthetic_pod(number, 0));
    }
    let namespaces = ["team-2", "team-0", "team-1", "team-0"].map(str::to_owned).to_vec();
    let selection = Selection { namespaces, ..Selection::default() };
    let mut finder = Finder::<Pod>::new(&access(&server), &selection);
    targets(&mut finder).await;
    let pod_storage = |finder: &Finder<Pod>| {
        let unchanged = finder.select(&mut Subset::new("team-1"), &|_| true);
        unchanged.members().next().unwrap().clone()
    };
    let storage_before = pod_storage(&finder);

    server.delete("pods", "team-0", "service-0-5d4f8c7b9-00001");
    server.delete("pods", "team-2", "service-2-5d4f8c7b9-00041");
    for (number, generation) in [(0, 0), (2, 1), (23, 0)] {
        server.apply(synthetic_pod(number, generation));
    }
    // This finder has its own watch, which starts after the changes.
    let mut fresh = Finder::<Pod>::new(&access(&server), &Selection::default());
    targets(&mut fresh).await;
    let expected = fresh.targets();
    let converged = async {
        while finder.targets() != expected {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(20), converged).await.unwrap();
    assert_eq!(pod_storage(&finder), storage_before, "the targets of an unchanged pod are not rebuilt");
}

#[tokio::test]
async fn targets_and_subsets_follow_related_objects() {
    let objects: Vec<Value> = serde_saphyr::from_str(include_str!("../data/objects.yaml")).unwrap();
    let selection =
        Selection { pods_and_services: true, nodes: true, namespace_labels: true, ..Selection::default() };
    let has_service = |meta: Option<&kubernetes::object::Meta>| meta.is_some();

    let complete = ApiServer::start().await;
    objects.iter().for_each(|object| complete.apply(object.clone()));
    let mut expected = Finder::<EndpointSlice>::new(&access(&complete), &selection);
    targets(&mut expected).await;

    for kind in ["Pod", "Service", "Node", "Namespace"] {
        let (late, early): (Vec<_>, Vec<_>) =
            objects.iter().cloned().partition(|object| object["kind"] == kind);
        let server = ApiServer::start().await;
        early.into_iter().for_each(|object| server.apply(object));

        let mut finder = Finder::<EndpointSlice>::new(&access(&server), &selection);
        assert_ne!(targets(&mut finder).await, targets(&mut expected).await, "{kind}");
        let mut subset = Subset::new("");
        finder.select(&mut subset, &has_service);

        late.into_iter().for_each(|object| server.apply(object));
        let converged = async {
            while finder.targets() != expected.targets() {
                finder.select(&mut subset, &has_service);
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        };
        tokio::time::timeout(Duration::from_secs(20), converged).await.expect(kind);

        let selected = finder.select(&mut subset, &has_service);
        assert_eq!(selected, expected.select(&mut Subset::new(""), &has_service), "{kind}");
    }
}

fn controlled(kind: &str, name: &str, [owner_kind, owner]: [&str; 2]) -> Value {
    let version = match kind {
        "ReplicaSet" => "apps/v1",
        "Job" => "batch/v1",
        _ => "v1",
    };
    let owners = json!([{"kind": owner_kind, "name": owner, "controller": true}]);

    json!({
        "apiVersion": version, "kind": kind,
        "metadata": {"name": name, "namespace": "a", "ownerReferences": owners},
        "spec": {"containers": [{"name": "c", "ports": [{"containerPort": 81}]}]},
        "status": {"podIP": "10.0.0.1"},
    })
}

/// Returns each distinct combination of a pod and its workloads.
fn workloads(finder: &mut dyn FindTargets) -> Vec<String> {
    let mut combinations = BTreeSet::new();
    for labels in finder.targets().unwrap_or_default().iter() {
        let names = ["name", "deployment_name", "job_name", "cronjob_name"];
        let values = names.map(|name| labels.get(&format!("__meta_kubernetes_pod_{name}")).unwrap_or("-"));
        combinations.insert(values.join(" "));
    }
    combinations.into_iter().collect()
}

async fn assert_workloads_are_tracked<S: Source>(pods_and_services: bool) {
    let server = ApiServer::start().await;
    server.apply(controlled("Pod", "web-1", ["ReplicaSet", "web-a"]));
    server.apply(controlled("Pod", "canary-1", ["ReplicaSet", "canary-a"]));
    server.apply(controlled("Pod", "backup-1", ["Job", "backup-a"]));
    server.apply(controlled("ReplicaSet", "canary-a", ["Rollout", "canary"]));
    server.apply(controlled("Job", "backup-a", ["CronJob", "backup"]));

    let metadata = json!({"name": "all", "namespace": "a"});
    let pods = ["web-1", "canary-1", "backup-1"].map(|name| {
        let reference = json!({"kind": "Pod", "namespace": "a", "name": name});
        json!({"ip": "10.0.0.1", "addresses": ["10.0.0.1"], "targetRef": reference})
    });
    server.apply(json!({
        "apiVersion": "v1", "kind": "Endpoints", "metadata": metadata,
        "subsets": [{"addresses": pods, "ports": [{"port": 80}]}],
    }));
    server.apply(json!({
        "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "metadata": metadata,
        "endpoints": pods, "ports": [{"port": 80}],
    }));

    let finder = |workloads| {
        Finder::<S>::new(
            &access(&server),
            &Selection { pods_and_services, workloads, ..Selection::default() },
        )
    };
    let mut jobs_only = finder(WorkloadLabels { job: true, ..WorkloadLabels::default() });
    targets(&mut jobs_only).await;
    assert_eq!(workloads(&mut jobs_only), ["backup-1 - backup-a -", "canary-1 - - -", "web-1 - - -"]);

    let mut all = finder(WorkloadLabels { deployment: true, job: true, cronjob: true });
    targets(&mut all).await;
    assert_eq!(workloads(&mut all), ["backup-1 - backup-a backup", "canary-1 - - -", "web-1 - - -"]);

    // The watch of a controller can lag behind that of its pods.
    server.apply(controlled("ReplicaSet", "web-a", ["Deployment", "web"]));
    server.delete("jobs", "a", "backup-a");
    let expected = ["backup-1 - backup-a -", "canary-1 - - -", "web-1 web - -"];
    testkit::until("the labels follow the controllers", || workloads(&mut all) == expected).await;
}

#[tokio::test]
async fn pod_targets_name_their_workloads() {
    assert_workloads_are_tracked::<Pod>(false).await;
    assert_workloads_are_tracked::<Endpoints>(true).await;
    assert_workloads_are_tracked::<EndpointSlice>(true).await;
}
