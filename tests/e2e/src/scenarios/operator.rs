//! Runs the components that use the Kubernetes API with only the permissions that `collector rbac` prints.

use anyhow::{Result, ensure};
use serde_json::{Value, json};

use crate::guide;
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

/// The scrape interval in the Operator guide.
const GUIDE_INTERVAL_MS: i64 = 30_000;

pub fn setup(env: &mut Installation) -> Result<()> {
    env.start_mocks(2, false)?;
    // Two series each from the ServiceMonitor and the PodMonitor, one each from the Probe and ScrapeConfig.
    env.expected.series = 6;
    env.expected.streams = 2;
    env.create(&env.read("fixtures/monitors.yaml")?)?;
    env.merge_fixture("values.yaml")?;
    env.merge_json(json!({"rbac": {"create": false}, "controller": {"replicas": 2}}))?;
    env.configure(&["fixtures/write.alloy", "fixtures/operator.alloy"])?;
    env.sh("kubectl create namespace $NAMESPACE
        ../collector rbac --namespace $NAMESPACE --service-account $RELEASE config.alloy |
            kubectl label --local -f - -o json collector-e2e=$RUN collector-e2e-owner=$NAMESPACE |
            kubectl create -f -")?;
    env.upgrade()?;
    env.wait_for_cluster(2).map(drop)
}

/// Adds a monitor at runtime. It uses `bearerTokenFile`, which requires `allow_arbitrary_file_access`.
pub fn monitors(env: &mut Installation) -> Result<()> {
    env.verify()?;
    env.create(&env.read("fixtures/token-monitor.yaml")?)?;
    env.expected.series += 2;
    Ok(())
}

/// Installs the configuration of the Operator guide. The mocks' namespace takes the place of `monitoring`.
pub fn setup_guide(env: &mut Installation) -> Result<()> {
    env.expected.interval = GUIDE_INTERVAL_MS;
    env.start_mocks(2, false)?;

    // Two pods for each of the two monitors that may be scraped.
    env.expected.series = 4;
    env.sh("kubectl create namespace $NAMESPACE")?;
    env.create(&env.read("fixtures/guide-monitors.yaml")?)?;

    let values = env.documented(guide::OPERATOR_VALUES)?;
    env.write("config.alloy", &env.documented(guide::OPERATOR_CONFIG)?)?;
    env.merge_values(&values.replace("=monitoring", &format!("={}", env.apps_namespace)))?;
    env.merge_fixture("values.yaml")?;
    env.merge_json(json!({"controller": {"replicas": 2}}))?;

    // Another lane has the ClusterRole `collector`.
    env.sh(&env.documented(guide::OPERATOR_INSTALL)?.replace("install collector", "install $RELEASE"))?;
    env.wait_for_cluster(2).map(drop)
}

/// Only monitors in the trusted namespace get the token, and the collectors send their own metrics.
pub fn guide(env: &mut Installation) -> Result<()> {
    env.verify()?;
    env.wait_for("the collectors' own metrics", |env| Ok(env.records()?.load_series.len() == 2))?;

    // The pods' addresses decide which collector owns a target, so one collector may have none of a monitor.
    let pod = format!("{}-0", env.release);
    let targets = env.get_from_collector(&pod, "/api/v1/targets?scope=cluster&brief=true")?;

    ensure!(targets.contains("/authenticated"), "the trusted monitor has no targets: {targets}");
    ensure!(!targets.contains("/untrusted"), "a monitor in another namespace reads the token: {targets}");
    Ok(())
}

pub fn rbac(env: &mut Installation) -> Result<()> {
    env.verify()?;
    let user = format!("system:serviceaccount:{}:{}", env.namespace, env.release);
    let mut requests = Vec::new();
    let audited = env.wait_for("requests for every resource in the audit log", |env| {
        let log = env.cluster.audit_log()?;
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
