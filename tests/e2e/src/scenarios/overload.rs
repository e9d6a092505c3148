//! Gives one pod twice the series that fit into its memory limit, also during a receiver outage.

use anyhow::{Result, ensure};
use serde_json::json;

use crate::installation::Installation;

const TARGET_PODS: usize = 3;
/// With nine endpoints, the labels alone exceed the limit by a fifth.
const SERIES_PER_MIB: usize = 140;
const PHASE_MS: i64 = 35_000;

pub fn setup<const LIMIT_MIB: usize>(env: &mut Installation) -> Result<()> {
    env.start_mocks(TARGET_PODS, false)?;
    env.merge_fixture("values.yaml")?;

    let resources = json!({"limits": {"memory": format!("{LIMIT_MIB}Mi")}});
    env.merge_json(json!({"controller": {"replicas": 1}, "alloy": {"resources": resources}}))?;
    env.configure(&["fixtures/write.alloy", "fixtures/scrape.alloy", "fixtures/wide.alloy"])
}

pub fn run<const LIMIT_MIB: usize>(env: &mut Installation) -> Result<()> {
    env.upgrade()?;
    let pod = env.wait_for_cluster(1)?.remove(0).name;
    let is_short = |env: &mut Installation| -> Result<bool> {
        Ok(env.get_from_collector(&pod, "/api/v1/problems")?.contains("not enough memory"))
    };

    set_series(env, SERIES_PER_MIB * LIMIT_MIB)?;
    env.wait_for("targets to yield", is_short)?;
    for change in ["/outage/start", "/outage/end"] {
        let until = env.now()? + PHASE_MS;
        env.wait_for("the phase to end", |env| Ok(env.now()? > until))?;
        env.call_receiver(change)?;
    }
    env.verify()?;

    set_series(env, SERIES_PER_MIB * LIMIT_MIB / 8)?;
    env.wait_for("the targets to return", |env| Ok(!is_short(env)?))?;

    let restarts =
        env.sh(&format!("kubectl get pod {pod} --namespace $NAMESPACE -o jsonpath={{..restartCount}}"))?;
    ensure!(restarts.split_whitespace().all(|count| count == "0"), "the pod was killed");
    Ok(())
}

fn set_series(env: &Installation, count: usize) -> Result<()> {
    for pod in 0..TARGET_PODS {
        env.get(&env.apps_namespace, &format!("target-{pod}:8080"), &format!("/wide/{count}"))?;
    }
    Ok(())
}
