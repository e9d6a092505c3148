//! Runs the components that use the Kubernetes API with only the permissions that `collector rbac` prints.

use anyhow::{Result, ensure};
use serde_json::{Value, json};

use crate::installation::Installation;

/// The resources that `fixtures/operator.alloy` must request, so that the audit covers each component.
const RESOURCES: [&str; 15] = [
    "configmaps",
    "endpoints",
    "endpointslices",
    "events",
    "ingresses",
    "namespaces",
    "nodes",
    "podlogs",
    "podmonitors",
    "pods",
    "probes",
    "scrapeconfigs",
    "secrets",
    "servicemonitors",
    "services",
];

pub fn setup(it: &mut Installation) -> Result<()> {
    it.start_mocks(2, false)?;
    // Two series each from the ServiceMonitor and the PodMonitor, one each from the Probe and ScrapeConfig.
    it.expected.series = 6;
    it.expected.streams = 2;
    it.create(&it.read("fixtures/monitors.yaml")?)?;
    it.merge_fixture("values.yaml")?;
    it.merge_json(json!({"rbac": {"create": false}, "controller": {"replicas": 2}}))?;
    it.configure(&["fixtures/write.alloy", "fixtures/operator.alloy"])?;
    it.sh("kubectl create namespace $NAMESPACE
        ../collector rbac --namespace $NAMESPACE --service-account $RELEASE config.alloy |
            kubectl label --local -f - -o json collector-e2e=$RUN collector-e2e-owner=$NAMESPACE |
            kubectl create -f -")?;
    it.upgrade()?;
    it.wait_for_cluster(2).map(drop)
}

/// Adds a monitor at runtime. It uses `bearerTokenFile`, which requires `allow_arbitrary_file_access`.
pub fn monitors(it: &mut Installation) -> Result<()> {
    it.verify()?;
    it.create(&it.read("fixtures/token-monitor.yaml")?)?;
    it.expected.series += 2;
    Ok(())
}

pub fn rbac(it: &mut Installation) -> Result<()> {
    it.verify()?;
    let user = format!("system:serviceaccount:{}:{}", it.namespace, it.release);
    let mut requests = Vec::new();
    let audited = it.wait("requests for every resource in the audit log", |it| {
        let log = it.cluster.audit_log()?;
        requests = log.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok()).collect();
        requests.retain(|request| request["user"]["username"] == user);
        for resource in RESOURCES {
            let is_requested = requests.iter().any(|request| request["objectRef"]["resource"] == resource);
            ensure!(is_requested, "no request for {resource}");
        }
        Ok(true)
    });
    let denied = requests.iter().filter(|request| request["responseStatus"]["code"] == 403);
    let denied: Vec<_> =
        denied.map(|request| format!("{} {}", request["verb"], request["requestURI"])).collect();
    ensure!(denied.is_empty(), "the API server responded with 403 to:\n  {}", denied.join("\n  "));
    audited
}
