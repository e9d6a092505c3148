//! Installs, scales and upgrades a cluster that scrapes pods and follows their logs.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use serde_json::json;

use crate::installation::{Installation, Pod};
use crate::verify::verify;

const TARGET_PODS: usize = 6;
/// How long a pod without discovery must stay unready. A rollout replaces a ready pod well within this time.
const STALL_OBSERVATION: Duration = Duration::from_secs(20);

pub fn setup(it: &mut Installation) -> Result<()> {
    it.start_mocks(TARGET_PODS, false)?;
    it.expected.streams = TARGET_PODS;
    it.merge_fixture("values.yaml")?;
    it.merge_json(json!({"controller": {"replicas": 3}}))?;
    it.configure(&["fixtures/write.alloy", "fixtures/scrape.alloy", "fixtures/pod-logs.alloy"])
}

/// Brings the release to three pods. A new release is verified only from the time at which it is healthy,
/// so that a fault in the first installation fails the scenario `install` and no other.
fn start_with_three_pods(it: &mut Installation) -> Result<Vec<Pod>> {
    match it.pods()?.len() {
        0 => {}
        3 => return it.wait_for_cluster(3),
        _ => return resize(it, 3),
    }
    it.upgrade()?;
    let pods = it.wait_for_cluster(3)?;
    it.wait("the new release to deliver each sample once", |it| {
        it.expected.since = it.now()?;
        let until = it.expected.since + it.expected.interval;
        let mut is_healthy = false;
        it.wait("data from every target", |it| {
            let findings = verify(&it.records()?, &it.expected, until);
            is_healthy = findings.wrong.is_empty();
            Ok(!is_healthy || findings.missing.is_empty())
        })?;
        Ok(is_healthy)
    })?;
    Ok(pods)
}

fn resize(it: &mut Installation, replicas: u64) -> Result<Vec<Pod>> {
    it.sh(&format!("kubectl scale statefulset $RELEASE --namespace $NAMESPACE --replicas {replicas}"))?;
    it.wait_for_cluster(replicas)
}

/// Counts the pods that are in both lists.
pub fn survivors(before: &[Pod], after: &[Pod]) -> usize {
    before.iter().filter(|old| after.iter().any(|new| new.uid == old.uid)).count()
}

pub fn install(it: &mut Installation) -> Result<()> {
    // The first pod often queries its Service before any address is published. This makes that race certain.
    let addresses = it.call_receiver(&format!("/resolve/{}-cluster.{}.svc", it.release, it.namespace))?;
    ensure!(addresses.trim() == "0", "the Service resolves before the installation");
    it.upgrade()?;
    it.wait_for_cluster(3).map(drop)
}

pub fn scale(it: &mut Installation) -> Result<()> {
    let before = start_with_three_pods(it)?;
    resize(it, 5)?;
    it.wait("a new pod to deliver samples", |it| {
        let records = it.records()?;
        let mut latest = records.series.values().filter_map(|samples| samples.last());
        Ok(latest.any(|sample| before.iter().all(|pod| pod.ip != sample.sender)))
    })?;
    resize(it, 2).map(drop)
}

pub fn rollout(it: &mut Installation) -> Result<()> {
    let before = start_with_three_pods(it)?;
    it.sh("kubectl rollout restart statefulset $RELEASE --namespace $NAMESPACE")?;
    ensure!(survivors(&before, &it.wait_for_cluster(3)?) == 0, "the rollout did not replace every pod");
    Ok(())
}

/// Waits for two scrape intervals, so that every pod has unsent data.
fn accumulate_backlog(it: &mut Installation) -> Result<()> {
    let until = it.now()? + 2 * it.expected.interval;
    it.wait("both receivers to reject requests", |it| {
        let records = it.records()?;
        Ok(records.now >= until && records.rejected_writes > 0 && records.rejected_pushes > 0)
    })
}

fn during_outage(it: &mut Installation, action: impl FnOnce(&mut Installation) -> Result<()>) -> Result<()> {
    it.call_receiver("/outage/start")?;
    accumulate_backlog(it)?;
    action(it)?;
    accumulate_backlog(it)?;
    it.call_receiver("/outage/end").map(drop)
}

pub fn outage_scale(it: &mut Installation) -> Result<()> {
    start_with_three_pods(it)?;
    during_outage(it, |it| {
        resize(it, 5)?;
        accumulate_backlog(it)?;
        resize(it, 2).map(drop)
    })
}

pub fn outage_rollout(it: &mut Installation) -> Result<()> {
    let before = start_with_three_pods(it)?;
    during_outage(it, |it| {
        it.merge_json(json!({"controller": {"replicas": 5, "podLabels": {"revision": "outage"}}}))?;
        it.upgrade()?;
        ensure!(survivors(&before, &it.wait_for_cluster(5)?) == 0, "the upgrade did not replace every pod");
        Ok(())
    })
}

pub fn broken_discovery(it: &mut Installation) -> Result<()> {
    let before = start_with_three_pods(it)?;
    it.merge_json(json!({"rbac": {"create": false}, "controller": {"podLabels": {"revision": "broken"}}}))?;
    it.upgrade()?;
    let is_new = |pod: &Pod| before.iter().all(|old| old.uid != pod.uid);
    it.wait("the first pod to be replaced", |it| {
        Ok(it.pods()?.iter().any(|pod| is_new(pod) && pod.is_running))
    })?;
    let start = Instant::now();
    while start.elapsed() < STALL_OBSERVATION {
        let pods = it.pods()?;
        if let Some(pod) = pods.iter().find(|pod| is_new(pod) && pod.is_ready) {
            anyhow::bail!("{} became ready although it cannot discover targets", pod.name);
        }
        ensure!(survivors(&before, &pods) == 2, "the rollout continued after the first pod");
        std::thread::sleep(Duration::from_secs(2));
    }
    // Without permissions, no pod can open the log streams that moved. Their lines are verified afterwards.
    let streams = std::mem::take(&mut it.expected.streams);
    it.verify()?;
    it.expected.streams = streams;
    it.sh("helm rollback $RELEASE --namespace $NAMESPACE --force-conflicts")?;
    it.wait_for_cluster(3).map(drop)
}

pub fn drain(it: &mut Installation) -> Result<()> {
    let before = start_with_three_pods(it)?;
    let nodes = before.iter().map(|pod| &pod.node);
    let node = nodes.max_by_key(|node| before.iter().filter(|pod| pod.node == **node).count());
    let node = node.context("there are no pods")?;
    // The selector keeps the mocks running. The label lets `cleanup.sh` uncordon the node after Ctrl-C.
    let drained = it
        .sh(&format!(
            "kubectl label node {node} collector-e2e=$RUN
            kubectl drain {node} --pod-selector app.kubernetes.io/instance=$RELEASE \
                --delete-emptydir-data --timeout 240s"
        ))
        .and_then(|_| it.wait_for_cluster(3));
    it.sh(&format!("kubectl uncordon {node}; kubectl label node {node} collector-e2e-"))?;
    ensure!(drained?.iter().all(|pod| pod.node != *node), "a pod is still running on {node}");
    Ok(())
}

pub fn restart_api_server(it: &mut Installation) -> Result<()> {
    let before = start_with_three_pods(it)?;
    it.cluster.control("stop", &["apiserver", "KILL"])?;
    // The outage spans several scrapes.
    std::thread::sleep(Duration::from_millis(3 * it.expected.interval.unsigned_abs()));
    it.cluster.control("start", &["apiserver"])?;
    it.wait("the API server", |it| it.cluster.api.get("/readyz").map(|_| true))?;
    // The new pod's samples and lines prove that the watches have resumed.
    it.sh(&format!("kubectl scale statefulset target --namespace $APPS --replicas {}", TARGET_PODS + 1))?;
    it.expected.series += 3;
    it.expected.streams += 1;
    ensure!(survivors(&before, &it.wait_for_cluster(3)?) == 3, "a pod was replaced");
    Ok(())
}
