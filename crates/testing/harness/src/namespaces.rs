//! Checks that a test may create namespaces.

use tokio::process::Command;

/// Returns whether a test can create a network of its own. If not, it reports the missing prerequisite.
pub async fn has_network_namespaces() -> bool {
    let reason = "private networks need user namespaces and ip; run `apt-get install iproute2`";
    can_unshare(&["--net", "--mount", "ip", "link", "set", "lo", "up"], reason).await
}

/// Like [`has_network_namespaces`], for a test that mounts a file system.
pub async fn has_mount_namespaces() -> bool {
    let reason = "private mounts need user namespaces; run `sysctl kernel.unprivileged_userns_clone=1`";
    can_unshare(&["--mount", "true"], reason).await
}

async fn can_unshare(arguments: &[&str], reason: &str) -> bool {
    let output = Command::new("unshare").arg("--map-root-user").args(arguments).output().await;
    let is_available = output.is_ok_and(|output| output.status.success());

    if !is_available {
        testkit::outcome::missing_prerequisite(reason);
    }
    is_available
}
