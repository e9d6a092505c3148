//! Tails the nodes' log files with the DaemonSet values from docs/guides/logs.md.

use anyhow::{Result, ensure};

use super::lifecycle::survivors;
use crate::guide;
use crate::installation::Installation;

const TARGET_PODS: usize = 2;

pub fn setup(it: &mut Installation) -> Result<()> {
    it.start_mocks(TARGET_PODS, false)?;
    it.expected.series = 0;
    it.expected.streams = TARGET_PODS;
    // Two of these DaemonSets may run at the same time, and each needs its own storage directory.
    let storage = format!("path: /var/lib/{}/", it.namespace);
    it.merge_values(&it.documented(guide::LOG_DAEMONSET_VALUES)?.replace("path: /var/lib/", &storage))?;
    it.merge_fixture("log-daemonset.yaml")?;
    it.configure(&["examples/logs/node.alloy"])
}

pub fn restart(it: &mut Installation) -> Result<()> {
    it.upgrade()?;
    let before = it.wait_for_rollout(None)?;
    it.verify()?;
    it.sh("kubectl rollout restart daemonset $RELEASE --namespace $NAMESPACE")?;
    ensure!(survivors(&before, &it.wait_for_rollout(None)?) == 0, "the rollout did not replace every pod");
    Ok(())
}
