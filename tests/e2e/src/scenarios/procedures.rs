//! Runs the procedures of docs/get-started/kubernetes.md, docs/reference/chart.md and docs/migrate/alloy.md
//! as written.

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};

use super::lifecycle::count_retained_pods;
use crate::installation::Installation;
use crate::{guide, repository};

/// The chart's default configuration uses the default scrape interval.
const DEFAULT_INTERVAL_MS: i64 = 60_000;

pub fn setup_annotated(env: &mut Installation) -> Result<()> {
    env.release = "collector".to_owned();
    env.expected.interval = DEFAULT_INTERVAL_MS;
    env.start_mocks(2, true)
}

pub fn chart(env: &mut Installation) -> Result<()> {
    env.write("values.yaml", &env.documented(guide::VALUES)?)?;
    env.run_documented(guide::INSTALL)?;
    let pods = env.wait_for_cluster(3)?;

    // The documented adapter rule must select the load gauge of every pod.
    let rule: Value = serde_saphyr::from_str(&env.documented(guide::ADAPTER_RULE)?)?;
    let query = rule["externalRules"][0]["metricsQuery"].as_str().context("the rule has no metricsQuery")?;
    let selector = r#"{cluster="production",job="integrations/self",instance=~"collector-[0-9]+"}"#;
    ensure!(query.contains(selector), "the adapter rule does not select {selector}");
    env.wait_for("the load gauge of every pod", |env| {
        let received = env.records()?.load_series;
        for pod in &pods {
            let labels = format!("{{cluster=production,instance={},job=integrations/self}}", pod.name);
            ensure!(received.contains(&labels), "expected {labels}, received {received:?}");
        }
        Ok(true)
    })
}

pub fn manifests(env: &mut Installation) -> Result<()> {
    let existing =
        env.sh("kubectl get clusterrole,clusterrolebinding collector --ignore-not-found -o name")?;
    ensure!(existing.is_empty(), "the manifests would overwrite existing objects: {existing}");
    let manifests = std::fs::read_to_string(repository("deploy/kubernetes/cluster.yaml"))?;
    let manifests = manifests.replace("namespace: monitoring", &format!("namespace: {}", env.namespace));
    // These labels mark the cluster-scoped objects for cleanup.
    let labels =
        format!("\n    collector-e2e: \"{}\"\n    collector-e2e-owner: {}", env.cluster.run, env.namespace);
    let manifests = manifests.replace("\n  labels:", &format!("\n  labels:{labels}"));
    env.write("deploy/kubernetes/cluster.yaml", &manifests)?;
    env.run_documented(guide::PLAIN_MANIFESTS)?;
    env.wait_for_cluster(3).map(drop)
}

/// Installs the guide's release with a custom configuration, an existing key and a fixed number of pods.
pub fn setup_custom(env: &mut Installation) -> Result<()> {
    env.release = "collector".to_owned();
    env.start_mocks(2, false)?;
    env.merge_fixture("values.yaml")?;
    env.merge_values(&env.documented(guide::VALUES)?)?;
    env.merge_values(&env.documented(guide::KEY_VALUES)?)?;
    // A Role replaces the ClusterRole, whose name another scenario uses at the same time.
    env.merge_json(json!({"rbac": {"namespaces": [env.apps_namespace]}, "controller": {"replicas": 3}}))?;
    env.configure(&["fixtures/write.alloy", "fixtures/scrape.alloy"])?;
    env.sh("kubectl create namespace $NAMESPACE")?;
    env.run_documented(guide::CREATE_KEY)?;
    let install = env.documented(guide::INSTALL)?;
    env.sh(&format!("{} --set-file alloy.configMap.content=config.alloy", install.trim_end()))?;
    env.wait_for_cluster(3).map(drop)
}

pub fn key(env: &mut Installation) -> Result<()> {
    let path = "{.spec.volumes[*].secret.secretName}";
    let mounted =
        env.sh(&format!("kubectl get pod collector-0 --namespace $NAMESPACE -o 'jsonpath={path}'"))?;
    ensure!(mounted == "collector-key", "the pod mounts the Secrets {mounted:?}");
    Ok(())
}

pub fn config(env: &mut Installation) -> Result<()> {
    let before = env.pods()?;
    env.configure(&["fixtures/write.alloy", "fixtures/scrape.alloy", "fixtures/second-scrape.alloy"])?;
    env.upgrade()?;
    for pod in &before {
        env.wait_for("the pod to load the new configuration", |env| {
            let components = env.get_from_collector(&pod.name, "/api/v0/web/components")?;
            Ok(components.contains("prometheus.scrape.second"))
        })?;
    }
    env.expected.series *= 2;
    ensure!(count_retained_pods(&before, &env.pods()?) == 3, "a pod was replaced");
    Ok(())
}

/// A misspelled argument or flag fails in Helm with its remedy, and changes nothing.
pub fn mistake(env: &mut Installation) -> Result<()> {
    let read_release = "kubectl get configmap,statefulset collector --namespace $NAMESPACE \
        -o 'jsonpath={.items[*].data} {.items[*].spec}'";
    let before = env.sh(read_release)?;

    let upgrade = env.documented(guide::UPGRADE)?;
    env.write("mistake.alloy", &env.read("config.alloy")?.replace("scrape_interval", "scrape_intervall"))?;

    for (flag, message) in [
        ("--set-file alloy.configMap.content=mistake.alloy", "/etc/alloy/config.alloy:"),
        ("--set 'alloy.extraArgs={--cluster.nmae=a}'", "did you mean `--cluster.name`"),
    ] {
        expect_error(env.sh(&format!("{} {flag}", upgrade.trim_end())), message)?;
        ensure!(env.sh(read_release)? == before, "{flag} changed the release");
    }

    // The failed hook must not block the corrected upgrade.
    env.sh(&upgrade).map(drop)
}

pub fn replicas(env: &mut Installation) -> Result<()> {
    env.sh("kubectl scale statefulset collector --namespace $NAMESPACE --replicas 2")?;
    env.wait_for_cluster(2)?;
    let upgrade = env.documented(guide::FORCE_CONFLICTS)?;
    expect_error(env.sh(&upgrade.replace("--force-conflicts", "")), ".spec.replicas")?;
    env.sh(&upgrade)?;
    env.wait_for_cluster(3).map(drop)
}

pub fn keda(env: &mut Installation) -> Result<()> {
    let upgrade =
        env.sh("helm upgrade collector deploy/helm/collector --namespace $NAMESPACE --values values.yaml \
            --set controller.autoscaling.horizontal.enabled=true \
            --set controller.autoscaling.horizontal.signal.enabled=true");
    expect_error(upgrade, "install KEDA")
}

pub fn volumes(env: &mut Installation) -> Result<()> {
    let before = env.pods()?;
    env.merge_values(&env.documented(guide::VOLUME_VALUES)?)?;
    env.run_documented(guide::ADD_VOLUMES)?;
    ensure!(
        count_retained_pods(&before, &env.wait_for_cluster(3)?) == 0,
        "the upgrade did not replace every pod"
    );
    let path = "{.items[*].spec.volumes[*].persistentVolumeClaim.claimName}";
    let claims = env.sh(&format!("kubectl get pods --namespace $NAMESPACE -o 'jsonpath={path}'"))?;
    ensure!(claims.split_whitespace().count() == 3, "the pods mount the claims {claims:?}");
    Ok(())
}

pub fn expect_error(result: Result<String>, text: &str) -> Result<()> {
    let error = result.err().with_context(|| format!("expected an error with {text:?}"))?;
    ensure!(error.root_cause().to_string().contains(text), "expected an error with {text:?}: {error:#}");
    Ok(())
}

pub fn setup_alloy(env: &mut Installation) -> Result<()> {
    env.start_mocks(2, false)?;
    env.merge_fixture("alloy-statefulset.yaml")?;
    env.configure(&["fixtures/write.alloy", "fixtures/scrape.alloy"])
}

/// Installs a mock of Alloy's chart, and follows the guide up to the replacement.
fn prepare_replacement(env: &mut Installation, replicas: Option<u64>) -> Result<()> {
    env.release = "alloy".to_owned();
    env.merge_json(json!({"rbac": {"namespaces": [env.apps_namespace]}}))?;
    env.sh(
        "helm install alloy fixtures/alloy-chart --namespace $NAMESPACE --create-namespace -f values.yaml",
    )?;
    env.wait_for_rollout(replicas)?;
    env.verify()?;
    env.write("collector.yaml", &env.documented(guide::REPLACEMENT_VALUES)?)?;
    env.sh("../collector validate config.alloy")?;
    env.run_documented(guide::PREVIEW_REPLACEMENT).map(drop)
}

pub fn replace_daemonset(env: &mut Installation) -> Result<()> {
    env.merge_fixture("alloy-positions.yaml")?;
    prepare_replacement(env, None)?;
    let before = env.pods()?;
    env.run_documented(guide::REPLACE_DAEMONSET)?;
    ensure!(
        count_retained_pods(&before, &env.wait_for_rollout(None)?) == 0,
        "the upgrade did not replace every pod"
    );
    Ok(())
}

pub fn replace_statefulset(env: &mut Installation) -> Result<()> {
    prepare_replacement(env, Some(1))?;
    let replace = env.documented(guide::REPLACE_STATEFULSET)?;
    let delete = replace.lines().next().unwrap_or_default();
    for commands in [&replace, &format!("{delete}\nhelm rollback alloy --namespace $NAMESPACE")] {
        // The guide documents a gap until the new pods have started. No scraped sample may be lost.
        let start = env.now()?;
        env.sh(commands)?;
        env.wait_for_rollout(Some(1))?;
        let end = env.now()?;
        env.expected.downtimes.push(start..end);
        env.verify()?;
    }
    Ok(())
}
