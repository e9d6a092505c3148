//! Loses pods without a shutdown, and removes pods whose `emptyDir` has a large backlog.

use std::collections::BTreeMap;

use anyhow::{Result, ensure};
use serde_json::json;

use super::lifecycle::{resize, start_with_three_pods};
use crate::installation::Installation;

const TARGET_PODS: usize = 3;
/// With nine endpoints, the backlog has a million samples. An unoptimized build sets this limit.
const PADDING_SERIES: usize = 10_000;
const BACKLOG_SCRAPES: i64 = 12;

pub fn setup(env: &mut Installation) -> Result<()> {
    env.start_mocks(TARGET_PODS, false)?;
    env.merge_fixture("values.yaml")?;
    env.merge_json(json!({"controller": {"replicas": 3}}))?;
    env.configure(&["fixtures/write.alloy", "fixtures/scrape.alloy"])
}

pub fn lose_pods(env: &mut Installation) -> Result<()> {
    for pod in start_with_three_pods(env)? {
        let lost_at = env.now()?;

        // A suspended process neither hands over nor closes its connections, like a machine that has
        // vanished. The command runs in the PID namespace of the suite's own cluster.
        env.sh(&format!(
            "pid=$(grep -lszx HOSTNAME={0} /proc/[0-9]*/environ | cut -d / -f 3 || true)
            kill -STOP $pid
            kubectl delete pod {0} --namespace $NAMESPACE --force --grace-period 0",
            pod.name
        ))?;

        env.expected.crashes.push(lost_at..env.now()?);
        env.wait_for_cluster(3)?;
        env.verify()?;
    }
    Ok(())
}

pub fn scale_in_with_backlog(env: &mut Installation) -> Result<()> {
    start_with_three_pods(env)?;
    env.call_receiver("/outage/start")?;
    for pod in 0..TARGET_PODS {
        env.get(&env.apps_namespace, &format!("target-{pod}:8080"), &format!("/padding/{PADDING_SERIES}"))?;
    }

    let start = env.now()?;
    let backlog = start..start + BACKLOG_SCRAPES * env.expected.interval;
    env.wait_for("the backlog to grow", |env| Ok(env.now()? > backlog.end))?;

    resize(env, 1)?;
    env.call_receiver("/outage/end")?;
    env.verify()?;

    // That has verified one series of each scrape.
    let records = env.records()?;
    let mut expected: BTreeMap<i64, usize> = BTreeMap::new();
    for sample in records.series.values().flatten().filter(|sample| backlog.contains(&sample.timestamp)) {
        *expected.entry(sample.timestamp).or_default() += PADDING_SERIES;
    }

    for (timestamp, count) in expected {
        let received = records.padding_samples.get(&timestamp).copied().unwrap_or(0);
        ensure!(received == count, "received {received} of {count} samples with the timestamp {timestamp}");
    }
    Ok(())
}
