//! Rolling upgrades from a released version to this one. `cargo xtask test --full upgrade` builds the release
//! and runs these tests with its path in `RELEASED`.

mod backlogs;
mod traffic;

use std::path::PathBuf;
use std::time::Duration;

use harness::TIMEOUT;
use harness::deadlines::with_deadlines;
use harness::scenario::{assert_passed, loadtest};

/// Old nodes are replaced one by one; while both kinds run, a new node joins, and one of each kind is killed.
const SCENARIO: &str = "\
cluster: {nodes: 5}
targets: {count: 48, series: 20, interval: 1s, churn: 10%}
steps:
- {at: 3s, restart: {node: 2}}
- {at: 10s, join: 1}
- {at: 16s, kill: 5}
- {at: 25s, kill: 6}
- {at: 34s, restart: {apart: 3s}}
for: 65s
";

#[tokio::test(flavor = "multi_thread")]
async fn rolling_upgrade_from_release_loses_nothing_under_both_policies() {
    let released = released_binary();
    let dir = tempfile::tempdir().unwrap();
    let (scenario, key) = (dir.path().join("upgrade.yaml"), dir.path().join("key"));
    std::fs::write(&scenario, SCENARIO).unwrap();
    std::fs::write(&key, "0123456789abcdef0123456789abcdef").unwrap();
    for policy in ["both", "majority"] {
        let arguments = [
            "--output=json".to_owned(),
            format!("--upgrade-from={}", released.display()),
            format!("--scenario={}", scenario.display()),
            format!("--node-arg=--cluster.key-file={}", key.display()),
            format!("--node-arg=--cluster.partition-policy={policy}"),
        ];
        with_deadlines(async || {
            let output = loadtest(&arguments.each_ref().map(String::as_str)).await;
            println!("{policy}: {}", String::from_utf8_lossy(&output.stderr));
            assert_passed(output.status.code(), &serde_json::from_slice(&output.stdout).unwrap());
        })
        .await;
    }
}

/// Returns the absolute path of the released binary, because each node has its own working directory.
fn released_binary() -> PathBuf {
    let path = std::env::var("RELEASED").expect("RELEASED must be the path of the released binary");
    std::fs::canonicalize(&path).unwrap_or_else(|error| panic!("RELEASED={path}: {error}"))
}

/// Waits until `condition` holds or [`TIMEOUT`] elapses. Unlike `wait_until`, it leaves the assertion to the
/// caller, which can report the missing data.
async fn poll_until(condition: impl Fn() -> bool) {
    let deadline = tokio::time::Instant::now() + TIMEOUT;
    while !condition() && tokio::time::Instant::now() < deadline {
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
}
