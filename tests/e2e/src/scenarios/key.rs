//! Checks that Helm leaves the generated cluster key alone.

use anyhow::{Result, ensure};
use serde_json::json;

use super::access::cluster_nodes;
use super::lifecycle::{count_retained_pods, start_with_three_pods};
use crate::guide;
use crate::installation::Installation;

fn stored_keys(env: &Installation) -> Result<String> {
    env.sh("kubectl get secret $RELEASE-cluster-key --namespace $NAMESPACE -o 'jsonpath={.data.key}' | base64 -d")
}

fn set_keys(env: &Installation, keys: &str) -> Result<()> {
    let function = env.documented(guide::SET_KEYS)?.replace("collector-cluster-key", "$RELEASE-cluster-key");
    env.sh(&format!("{function}\nset_keys {keys}")).map(drop)
}

/// Waits until `cluster nodes` reports the same keys on all pods, and other ones than in `previous`.
fn wait_for_step(env: &mut Installation, previous: &str) -> Result<String> {
    // A change of a pod makes its kubelet update the volumes at once, instead of within a minute.
    env.sh("kubectl annotate pods --all --namespace $NAMESPACE --overwrite refreshed=$(date +%s%N)")?;

    let mut line = String::new();
    env.wait_for("all pods to load the keys", |env| {
        let pod = env.pods()?.remove(0);
        let nodes = cluster_nodes(env, &pod, "")?;
        line = nodes.lines().find(|line| line.contains("on all nodes")).unwrap_or_default().to_owned();
        Ok(!line.is_empty() && line != previous)
    })?;
    Ok(line)
}

pub fn rotate(env: &mut Installation) -> Result<()> {
    start_with_three_pods(env)?;
    env.merge_json(json!({"controller": {"podLabels": {"revision": "second"}}}))?;
    env.upgrade()?;
    let before = env.wait_for_cluster(3)?;

    let (old, new) = (stored_keys(env)?, "the-new-key-of-this-cluster");
    let mut progress = wait_for_step(env, "")?;
    for keys in [format!("{old} {new}"), format!("{new} {old}"), new.to_owned()] {
        set_keys(env, &keys)?;
        progress = wait_for_step(env, &progress)?;
    }

    env.sh("helm rollback $RELEASE 1 --namespace $NAMESPACE")?;
    ensure!(stored_keys(env)?.trim() == new, "the rollback changed the key");
    ensure!(
        count_retained_pods(&before, &env.wait_for_cluster(3)?) == 0,
        "the rollback did not replace every pod"
    );

    env.sh("helm rollback $RELEASE 2 --namespace $NAMESPACE --force-conflicts")?;
    env.upgrade()?;
    ensure!(stored_keys(env)?.trim() == new, "the forced rollback or the upgrade changed the key");
    env.wait_for_cluster(3).map(drop)
}

/// The first revision has the Secret as an ordinary object, like one of the chart of release 1.3.0.
pub fn adopt(env: &mut Installation) -> Result<()> {
    let key = "the-key-of-the-first-revision";
    let secret = json!({
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": {"name": format!("{}-cluster-key", env.release)},
        "stringData": {"key": key},
    });
    let name = &secret["metadata"]["name"];
    env.merge_json(
        json!({"extraObjects": [secret], "alloy": {"clustering": {"keySecret": {"name": name}}}}),
    )?;
    start_with_three_pods(env)?;

    env.merge_json(json!({"extraObjects": [], "alloy": {"clustering": {"keySecret": {"name": ""}}}}))?;
    let upgrade =
        "helm upgrade $RELEASE deploy/helm/collector --namespace $NAMESPACE --values values.yaml --no-hooks";
    let rollback = |revision| format!("helm rollback $RELEASE {revision} --namespace $NAMESPACE");
    // Revisions 5 and 7 no longer contain the key.
    for command in [upgrade, &rollback(1), upgrade, upgrade, &rollback(4), upgrade] {
        env.sh(command)?;
        ensure!(stored_keys(env)? == key, "`{command}` changed the key");
    }

    let both = format!("{key} the-next-key-of-this-cluster");
    set_keys(env, &both)?;
    env.sh(&format!("{} --force-conflicts", rollback(5)))?;
    ensure!(stored_keys(env)?.split_whitespace().eq(both.split(' ')), "the rollback changed the key");
    env.wait_for_cluster(3).map(drop)
}
