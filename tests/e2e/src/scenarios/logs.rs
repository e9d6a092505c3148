//! Tails the nodes' log files with the DaemonSet values from docs/guides/logs.md.

use anyhow::{Result, ensure};

use super::lifecycle::count_retained_pods;
use crate::guide;
use crate::installation::Installation;

const TARGET_PODS: usize = 2;

pub fn setup(env: &mut Installation) -> Result<()> {
    env.start_mocks(TARGET_PODS, false)?;
    env.expected.series = 0;
    env.expected.streams = TARGET_PODS;
    env.merge_values(&env.documented(guide::LOG_DAEMONSET_VALUES)?)?;
    env.merge_fixture("log-daemonset.yaml")?;
    env.configure(&["examples/logs/node.alloy"])
}

pub fn restart(env: &mut Installation) -> Result<()> {
    env.upgrade()?;
    let before = env.wait_for_rollout(None)?;
    env.verify()?;
    env.sh("kubectl rollout restart daemonset $RELEASE --namespace $NAMESPACE")?;
    ensure!(
        count_retained_pods(&before, &env.wait_for_rollout(None)?) == 0,
        "the rollout did not replace every pod"
    );
    Ok(())
}
