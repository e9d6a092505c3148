//! Runs the procedures of docs/get-started/kubernetes.md as written.

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};

use super::lifecycle::survivors;
use crate::installation::Installation;
use crate::{guide, repository};

/// The chart's default configuration uses the default scrape interval.
const DEFAULT_INTERVAL_MS: i64 = 60_000;

pub fn setup_annotated(it: &mut Installation) -> Result<()> {
    it.release = "collector".to_owned();
    it.expected.interval = DEFAULT_INTERVAL_MS;
    it.start_mocks(2, true)
}

pub fn chart(it: &mut Installation) -> Result<()> {
    it.write("values.yaml", &it.documented(guide::VALUES)?)?;
    it.run_documented(guide::INSTALL)?;
    let pods = it.wait_for_cluster(3)?;

    // The documented adapter rule must select the load gauge of every pod.
    let rule: Value = serde_saphyr::from_str(&it.documented(guide::ADAPTER_RULE)?)?;
    let query = rule["externalRules"][0]["metricsQuery"].as_str().context("the rule has no metricsQuery")?;
    let selector = r#"{job="integrations/self",instance=~"collector-[0-9]+"}"#;
    ensure!(query.contains(selector), "the adapter rule does not select {selector}");
    it.wait("the load gauge of every pod", |it| {
        let received = it.records()?.load_series;
        for pod in &pods {
            let labels = format!("{{instance={},job=integrations/self}}", pod.name);
            ensure!(received.contains(&labels), "expected {labels}, received {received:?}");
        }
        Ok(true)
    })
}

pub fn manifests(it: &mut Installation) -> Result<()> {
    let existing =
        it.sh("kubectl get clusterrole,clusterrolebinding collector --ignore-not-found -o name")?;
    ensure!(existing.is_empty(), "the manifests would overwrite existing objects: {existing}");
    let manifests = std::fs::read_to_string(repository("deploy/kubernetes/cluster.yaml"))?;
    let manifests = manifests.replace("namespace: monitoring", &format!("namespace: {}", it.namespace));
    // These labels mark the cluster-scoped objects for cleanup.
    let labels =
        format!("\n    collector-e2e: \"{}\"\n    collector-e2e-owner: {}", it.cluster.run, it.namespace);
    let manifests = manifests.replace("\n  labels:", &format!("\n  labels:{labels}"));
    it.write("deploy/kubernetes/cluster.yaml", &manifests)?;
    it.run_documented(guide::PLAIN_MANIFESTS)?;
    it.wait_for_cluster(3).map(drop)
}

/// Installs the guide's release with a custom configuration, an existing key and a fixed number of pods.
pub fn setup_custom(it: &mut Installation) -> Result<()> {
    it.release = "collector".to_owned();
    it.start_mocks(2, false)?;
    it.merge_fixture("values.yaml")?;
    it.merge_values(&it.documented(guide::VALUES)?)?;
    it.merge_values(&it.documented(guide::KEY_VALUES)?)?;
    // A Role replaces the ClusterRole, whose name another scenario uses at the same time.
    it.merge_json(json!({"rbac": {"namespaces": [it.apps]}, "controller": {"replicas": 3}}))?;
    it.configure(&["fixtures/write.alloy", "fixtures/scrape.alloy"])?;
    it.sh("kubectl create namespace $NAMESPACE")?;
    it.run_documented(guide::CREATE_KEY)?;
    let install = it.documented(guide::INSTALL)?;
    it.sh(&format!("{} --set-file alloy.configMap.content=config.alloy", install.trim_end()))?;
    it.wait_for_cluster(3).map(drop)
}

pub fn key(it: &mut Installation) -> Result<()> {
    let path = "{.spec.volumes[*].secret.secretName}";
    let mounted =
        it.sh(&format!("kubectl get pod collector-0 --namespace $NAMESPACE -o 'jsonpath={path}'"))?;
    ensure!(mounted == "collector-key", "the pod mounts the Secrets {mounted:?}");
    Ok(())
}

pub fn config(it: &mut Installation) -> Result<()> {
    let before = it.pods()?;
    it.configure(&["fixtures/write.alloy", "fixtures/scrape.alloy", "fixtures/second-scrape.alloy"])?;
    it.upgrade()?;
    for pod in &before {
        it.wait("the pod to load the new configuration", |it| {
            let components =
                it.get(&it.namespace, &format!("{}:12345", pod.name), "/api/v0/web/components")?;
            Ok(components.contains("prometheus.scrape.second"))
        })?;
    }
    it.expected.series *= 2;
    ensure!(survivors(&before, &it.pods()?) == 3, "a pod was replaced");
    Ok(())
}

pub fn replicas(it: &mut Installation) -> Result<()> {
    it.sh("kubectl scale statefulset collector --namespace $NAMESPACE --replicas 2")?;
    it.wait_for_cluster(2)?;
    let upgrade = it.documented(guide::FORCE_CONFLICTS)?;
    expect_error(it.sh(&upgrade.replace("--force-conflicts", "")), ".spec.replicas")?;
    it.sh(&upgrade)?;
    it.wait_for_cluster(3).map(drop)
}

pub fn keda(it: &mut Installation) -> Result<()> {
    let upgrade =
        it.sh("helm upgrade collector deploy/helm/collector --namespace $NAMESPACE --values values.yaml \
            --set controller.autoscaling.horizontal.enabled=true \
            --set controller.autoscaling.horizontal.signal.enabled=true");
    expect_error(upgrade, "install KEDA")
}

pub fn volumes(it: &mut Installation) -> Result<()> {
    let before = it.pods()?;
    it.merge_values(&it.documented(guide::VOLUME_VALUES)?)?;
    it.run_documented(guide::ADD_VOLUMES)?;
    ensure!(survivors(&before, &it.wait_for_cluster(3)?) == 0, "the upgrade did not replace every pod");
    let path = "{.items[*].spec.volumes[*].persistentVolumeClaim.claimName}";
    let claims = it.sh(&format!("kubectl get pods --namespace $NAMESPACE -o 'jsonpath={path}'"))?;
    ensure!(claims.split_whitespace().count() == 3, "the pods mount the claims {claims:?}");
    Ok(())
}

fn expect_error(result: Result<String>, text: &str) -> Result<()> {
    let error = result.err().with_context(|| format!("expected an error with {text:?}"))?;
    ensure!(error.root_cause().to_string().contains(text), "expected an error with {text:?}: {error:#}");
    Ok(())
}

pub fn setup_alloy(it: &mut Installation) -> Result<()> {
    it.start_mocks(2, false)?;
    it.merge_fixture("alloy-statefulset.yaml")?;
    it.configure(&["fixtures/write.alloy", "fixtures/scrape.alloy"])
}

/// Installs a mock of Alloy's chart, and follows the guide up to the replacement.
fn prepare_replacement(it: &mut Installation, replicas: Option<u64>) -> Result<()> {
    it.release = "alloy".to_owned();
    it.merge_json(json!({"rbac": {"namespaces": [it.apps]}}))?;
    it.sh(
        "helm install alloy fixtures/alloy-chart --namespace $NAMESPACE --create-namespace -f values.yaml",
    )?;
    it.wait_for_rollout(replicas)?;
    it.verify()?;
    it.write("collector.yaml", &it.documented(guide::REPLACEMENT_VALUES)?)?;
    it.sh("../collector validate config.alloy")?;
    it.run_documented(guide::PREVIEW_REPLACEMENT).map(drop)
}

pub fn replace_daemonset(it: &mut Installation) -> Result<()> {
    prepare_replacement(it, None)?;
    let before = it.pods()?;
    it.run_documented(guide::REPLACE_DAEMONSET)?;
    ensure!(survivors(&before, &it.wait_for_rollout(None)?) == 0, "the upgrade did not replace every pod");
    Ok(())
}

pub fn replace_statefulset(it: &mut Installation) -> Result<()> {
    prepare_replacement(it, Some(1))?;
    let replace = it.documented(guide::REPLACE_STATEFULSET)?;
    let delete = replace.lines().next().unwrap_or_default();
    for commands in [&replace, &format!("{delete}\nhelm rollback alloy --namespace $NAMESPACE")] {
        // The guide documents a gap until the new pods have started. No scraped sample may be lost.
        let start = it.now()?;
        it.sh(commands)?;
        it.wait_for_rollout(Some(1))?;
        let end = it.now()?;
        it.expected.downtimes.push(start..end);
        it.verify()?;
    }
    Ok(())
}
