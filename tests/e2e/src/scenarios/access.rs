//! Checks who can reach which routes on the HTTP port of the preset.

use anyhow::{Result, ensure};
use serde_json::json;

use super::lifecycle::start_with_three_pods;
use super::procedures::expect_error;
use crate::guide;
use crate::installation::{Installation, Pod};

const PUBLIC_ROUTES: &str = "/-/ready /-/healthy /metrics /api/v1/cluster/scale \
    /api/v0/component/prometheus.expose.published/metrics";
const PRIVATE_ROUTES: &str =
    "/ /api/v0/web/components /api/v0/web/peers /api/v1/targets /-/reload /debug/pprof/";

pub fn setup(env: &mut Installation) -> Result<()> {
    env.start_mocks(2, false)?;
    env.merge_fixture("values.yaml")?;
    env.merge_json(json!({"controller": {"replicas": 3}, "alloy": {"stabilityLevel": "experimental"}}))?;
    env.configure(&["fixtures/write.alloy", "fixtures/scrape.alloy", "fixtures/expose.alloy"])
}

/// Requests `routes` of a collector from the receiver's pod. `flags` are those of the mock client.
fn expect_status(env: &Installation, pod: &Pod, flags: &str, routes: &str, expected: &[&str]) -> Result<()> {
    let statuses = env.sh(&format!(
        "kubectl exec receiver --namespace $APPS -- /usr/bin/e2e mock client {flags} {}:12345 {routes}",
        pod.ip
    ))?;

    ensure!(statuses.lines().count() == routes.split(' ').count(), "unexpected output: {statuses}");
    for (route, status) in routes.split(' ').zip(statuses.lines()) {
        ensure!(
            expected.contains(&status),
            "GET {route} from another pod returned {status}, not {expected:?}"
        );
    }
    Ok(())
}

/// Runs `collector cluster nodes` in a pod.
pub fn cluster_nodes(env: &Installation, pod: &Pod, flags: &str) -> Result<String> {
    env.sh(&format!("kubectl exec {} --namespace $NAMESPACE -- collector cluster nodes {flags}", pod.name))
}

fn expect_all_nodes(env: &Installation, pod: &Pod, flags: &str) -> Result<()> {
    let nodes = cluster_nodes(env, pod, flags)?;
    ensure!(nodes.matches("participant").count() == 3, "expected three nodes:\n{nodes}");
    Ok(())
}

pub fn closed(env: &mut Installation) -> Result<()> {
    // This lists the peers through `kubectl port-forward`.
    let pods = start_with_three_pods(env)?;
    expect_status(env, &pods[0], "", PUBLIC_ROUTES, &["200"])?;
    expect_status(env, &pods[0], "", &format!("{PRIVATE_ROUTES} /-/support"), &["401", "403"])?;
    expect_all_nodes(env, &pods[0], "")?;

    // A command in a collector's pod has the cluster key. The name of its namespace serves as a wrong one.
    let other = format!("--server {}:12345", pods[1].ip);
    expect_all_nodes(env, &pods[0], &other)?;
    let namespace_file = "/var/run/secrets/kubernetes.io/serviceaccount/namespace";
    let wrong_key = cluster_nodes(env, &pods[0], &format!("{other} --cluster.key-file {namespace_file}"));
    expect_error(wrong_key, "403 Forbidden")?;

    let ingress = "helm upgrade $RELEASE deploy/helm/collector --namespace $NAMESPACE --values values.yaml \
        --set ingress.enabled=true --set ingress.faroPort=12345";
    expect_error(env.sh(ingress), "alloy.passwordSecret")
}

pub fn password(env: &mut Installation) -> Result<()> {
    start_with_three_pods(env)?;
    env.run_documented(guide::CREATE_PASSWORD)?;
    env.merge_values(&env.documented(guide::PASSWORD_VALUES)?)?;
    env.upgrade()?;
    let pods = env.wait_for_rollout(Some(3))?;

    let password = "$(kubectl get secret collector-ui --namespace $NAMESPACE -o 'jsonpath={.data.password}' | base64 -d)";
    let login =
        |password| format!(r#"--header "Authorization: Basic $(printf %s "admin:{password}" | base64 -w0)""#);
    expect_status(env, &pods[0], "", PUBLIC_ROUTES, &["200"])?;
    expect_status(env, &pods[0], "", PRIVATE_ROUTES, &["401"])?;
    expect_status(env, &pods[0], &login("wrong"), PRIVATE_ROUTES, &["401"])?;
    expect_status(env, &pods[0], &login(password), PRIVATE_ROUTES, &["200"])?;
    expect_all_nodes(env, &pods[0], "")?;

    env.merge_json(json!({"alloy": {"passwordSecret": "", "access": "open"}}))?;
    env.upgrade()?;
    let pods = env.wait_for_cluster(3)?;
    expect_status(env, &pods[0], "", PRIVATE_ROUTES, &["200"])
}
