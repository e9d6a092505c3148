//! Tests the suite's command line. No test starts or contacts a cluster.

use std::process::{Command, Output};

fn e2e(arguments: &[&str]) -> std::io::Result<Output> {
    Command::new(env!("CARGO_BIN_EXE_e2e")).args(arguments).output()
}

#[test]
fn every_scenario_is_documented() {
    let documentation = include_str!("../../../../docs/development/testing.md");
    let list = String::from_utf8(e2e(&["--list"]).unwrap().stdout).unwrap();
    assert!(list.contains("outage-rollout"), "{list}");
    for name in list.lines().filter_map(|line| line.split(' ').next()) {
        assert!(
            documentation.contains(&format!("`{name}`")),
            "docs/development/testing.md does not list `{name}`"
        );
    }
}

#[test]
fn invalid_arguments_are_rejected_before_a_cluster_starts() {
    for (arguments, message) in [
        (&["instal"][..], "unknown scenario `instal`"),
        (&["--optional", "install"], "cannot be used with"),
        (&["--collector", "missing"], "--collector: cannot open missing"),
        (&["--image", "missing"], "--image: cannot open missing"),
        (&["--kubeconfig", "missing"], "--load-image"),
        (&["--kubeconfig", "missing", "--load-image", "false"], "--kubeconfig: cannot open missing"),
    ] {
        let output = e2e(arguments).unwrap();
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert!(!output.status.success() && stderr.contains(message), "{arguments:?}: {stderr}");
    }
}
