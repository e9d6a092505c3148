//! Installs, scales and upgrades a cluster that scrapes pods, aggregates samples and follows logs.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use serde_json::json;

use crate::installation::{Installation, Pod};
use crate::verify::verify;

const TARGET_PODS: usize = 6;
/// How long a pod without discovery must stay unready. A rollout replaces a ready pod well within this time.
const STALL_OBSERVATION: Duration = Duration::from_secs(20);

pub fn setup(env: &mut Installation) -> Result<()> {
    env.start_mocks(TARGET_PODS, false)?;
    env.expected.streams = TARGET_PODS;
    env.merge_fixture("values.yaml")?;
    env.merge_json(json!({"controller": {"replicas": 3}}))?;
    let writer = "prometheus.remote_write.default.receiver";
    let scrape = env.read("fixtures/scrape.alloy")?.replace(writer, aggregate_verifier::RECEIVER);
    env.write("aggregate.alloy", &format!("{scrape}\n{}", env.expected.aggregation().component(writer)))?;
    env.configure(&["fixtures/write.alloy", "aggregate.alloy", "fixtures/pod-logs.alloy"])
}

/// Brings the release to three pods. A new release is verified only from the time at which it is healthy,
/// so that a fault in the first installation fails the scenario `install` and no other.
pub fn start_with_three_pods(env: &mut Installation) -> Result<Vec<Pod>> {
    match env.pods()?.len() {
        0 => {}
        3 => return env.wait_for_cluster(3),
        _ => return resize(env, 3),
    }
    env.upgrade()?;
    let pods = env.wait_for_cluster(3)?;
    env.wait_for("the new release to deliver each sample once", |env| {
        env.expected.since = env.now()?;
        let until = env.expected.since + env.expected.interval;
        let mut is_healthy = false;
        env.wait_for("data from every target", |env| {
            let findings = verify(&env.records()?, &env.expected, until);
            is_healthy = findings.invalid.is_empty();
            Ok(!is_healthy || findings.missing.is_empty())
        })?;
        Ok(is_healthy)
    })?;
    Ok(pods)
}

pub fn resize(env: &mut Installation, replicas: u64) -> Result<Vec<Pod>> {
    env.sh(&format!("kubectl scale statefulset $RELEASE --namespace $NAMESPACE --replicas {replicas}"))?;
    env.wait_for_cluster(replicas)
}

/// Counts the pods that are in both lists.
pub fn count_retained_pods(before: &[Pod], after: &[Pod]) -> usize {
    before.iter().filter(|old| after.iter().any(|new| new.uid == old.uid)).count()
}

pub fn install(env: &mut Installation) -> Result<()> {
    // The first pod often queries its Service before any address is published. This makes that race certain.
    let addresses = env.call_receiver(&format!("/resolve/{}-cluster.{}.svc", env.release, env.namespace))?;
    ensure!(addresses.trim() == "0", "the Service resolves before the installation");
    env.upgrade()?;
    env.wait_for_cluster(3).map(drop)
}

pub fn scale(env: &mut Installation) -> Result<()> {
    let before = start_with_three_pods(env)?;
    resize(env, 5)?;
    env.wait_for("a new pod to deliver samples", |env| {
        let records = env.records()?;
        let mut latest = records.series.values().filter_map(|samples| samples.last());
        Ok(latest.any(|sample| before.iter().all(|pod| pod.ip != sample.sender)))
    })?;
    resize(env, 2).map(drop)
}

pub fn rollout(env: &mut Installation) -> Result<()> {
    let before = start_with_three_pods(env)?;
    let start = env.now()?;
    env.sh("kubectl rollout restart statefulset $RELEASE --namespace $NAMESPACE")?;
    ensure!(
        count_retained_pods(&before, &env.wait_for_cluster(3)?) == 0,
        "the rollout did not replace every pod"
    );
    // The period must contain a whole window, even if the rollout is fast.
    let end = env.now()?.max(start + 2 * env.expected.aggregation().window_ms());
    env.expected.aggregated = Some(start..end);
    Ok(())
}

/// Waits for two scrape intervals, so that every pod has unsent data.
fn accumulate_backlog(env: &mut Installation) -> Result<()> {
    let until = env.now()? + 2 * env.expected.interval;
    env.wait_for("both receivers to reject requests", |env| {
        let records = env.records()?;
        Ok(records.now >= until && records.rejected_writes > 0 && records.rejected_pushes > 0)
    })
}

fn during_outage(env: &mut Installation, action: impl FnOnce(&mut Installation) -> Result<()>) -> Result<()> {
    env.call_receiver("/outage/start")?;
    accumulate_backlog(env)?;
    action(env)?;
    accumulate_backlog(env)?;
    env.call_receiver("/outage/end").map(drop)
}

pub fn outage_scale(env: &mut Installation) -> Result<()> {
    start_with_three_pods(env)?;
    during_outage(env, |env| {
        resize(env, 5)?;
        accumulate_backlog(env)?;
        resize(env, 2).map(drop)
    })
}

pub fn outage_rollout(env: &mut Installation) -> Result<()> {
    let before = start_with_three_pods(env)?;
    during_outage(env, |env| {
        env.merge_json(json!({"controller": {"replicas": 5, "podLabels": {"revision": "outage"}}}))?;
        env.upgrade()?;
        ensure!(
            count_retained_pods(&before, &env.wait_for_cluster(5)?) == 0,
            "the upgrade did not replace every pod"
        );
        Ok(())
    })
}

pub fn broken_discovery(env: &mut Installation) -> Result<()> {
    let before = start_with_three_pods(env)?;
    env.merge_json(json!({"rbac": {"create": false}, "controller": {"podLabels": {"revision": "broken"}}}))?;
    env.upgrade()?;
    let is_new = |pod: &Pod| before.iter().all(|old| old.uid != pod.uid);
    env.wait_for("the first pod to be replaced", |env| {
        Ok(env.pods()?.iter().any(|pod| is_new(pod) && pod.is_running))
    })?;
    let start = Instant::now();
    while start.elapsed() < STALL_OBSERVATION {
        let pods = env.pods()?;
        if let Some(pod) = pods.iter().find(|pod| is_new(pod) && pod.is_ready) {
            anyhow::bail!("{} became ready although it cannot discover targets", pod.name);
        }
        ensure!(count_retained_pods(&before, &pods) == 2, "the rollout continued after the first pod");
        std::thread::sleep(Duration::from_secs(2));
    }
    // Without permissions, no pod can open the log streams that moved. Their lines are verified afterwards.
    let streams = std::mem::take(&mut env.expected.streams);
    env.verify()?;
    env.expected.streams = streams;
    env.sh("helm rollback $RELEASE --namespace $NAMESPACE --force-conflicts")?;
    env.wait_for_cluster(3).map(drop)
}

pub fn drain(env: &mut Installation) -> Result<()> {
    let before = start_with_three_pods(env)?;
    let nodes = before.iter().map(|pod| &pod.node);
    let node = nodes.max_by_key(|node| before.iter().filter(|pod| pod.node == **node).count());
    let node = node.context("there are no pods")?;
    // The selector keeps the mocks running. The label lets `cleanup.sh` uncordon the node after Ctrl-C.
    let drained = env
        .sh(&format!(
            "kubectl label node {node} collector-e2e=$RUN
            kubectl drain {node} --pod-selector app.kubernetes.io/instance=$RELEASE \
                --delete-emptydir-data --timeout 240s"
        ))
        .and_then(|_| env.wait_for_cluster(3));
    env.sh(&format!("kubectl uncordon {node}; kubectl label node {node} collector-e2e-"))?;
    ensure!(drained?.iter().all(|pod| pod.node != *node), "a pod is still running on {node}");
    Ok(())
}

pub fn restart_api_server(env: &mut Installation) -> Result<()> {
    let before = start_with_three_pods(env)?;
    env.cluster.control("stop", &["apiserver", "KILL"])?;
    // The outage spans several scrapes.
    std::thread::sleep(Duration::from_millis(3 * env.expected.interval.unsigned_abs()));
    env.cluster.control("start", &["apiserver"])?;
    env.wait_for("the API server", |env| env.cluster.api.get("/readyz").map(|_| true))?;
    // The new pod's samples and lines prove that the watches have resumed.
    env.sh(&format!("kubectl scale statefulset target --namespace $APPS --replicas {}", TARGET_PODS + 1))?;
    env.expected.series += 3;
    env.expected.streams += 1;
    ensure!(count_retained_pods(&before, &env.wait_for_cluster(3)?) == 3, "a pod was replaced");
    Ok(())
}
