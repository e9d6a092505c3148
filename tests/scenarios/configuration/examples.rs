//! Runs the examples of the reference pages as a user would.

use std::path::PathBuf;

use harness::{
    Collector, TIMEOUT, collector_binary, free_port, has_network_namespaces, repository_path, wait_until,
};
use tokio::process::Command;

fn examples() -> Vec<PathBuf> {
    let families = repository_path("crates/components");
    let dirs = std::fs::read_dir(families).unwrap().map(|family| family.unwrap().path().join("examples"));
    // Some crates implement part of a family and keep their examples with the rest of it.
    let files = dirs
        .filter(|dir| dir.exists())
        .flat_map(|dir| std::fs::read_dir(&dir).unwrap_or_else(|e| panic!("{}: {e}", dir.display())));
    let all = files.map(|file| file.unwrap().path());
    all.filter(|path| path.extension().is_some_and(|extension| extension == "alloy")).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn each_example_is_formatted_and_runs() {
    let mut runs = tokio::task::JoinSet::new();
    let examples = examples();
    assert!(examples.len() >= 13, "{examples:?}");
    for example in examples {
        runs.spawn(async move {
            let name = example.display().to_string();
            let fmt_status =
                Collector::command().args(["fmt", "--test"]).arg(&example).status().await.unwrap();
            assert!(fmt_status.success(), "collector fmt -w {name}");
            // Several examples use the same ports, so assign each a free one.
            let text = std::fs::read_to_string(&example).unwrap();
            let with_free_port = |line: &str| match line.split_once("listen_port") {
                Some((indent, _)) => format!("{indent}listen_port = {}\n", free_port()),
                None => format!("{line}\n"),
            };
            let text: String = text.lines().map(with_free_port).collect();
            let collector = Collector::with(&text).experimental().spawn();
            wait_until(&format!("{name} runs"), TIMEOUT, || async {
                assert!(collector.exit_status().is_none(), "{name}: {}", collector.log());
                let (status, text) = collector.get("/-/ready").await;
                // No Kubernetes cluster is available.
                status == 200 || text.contains("remote.kubernetes.") && text.contains("is not running yet")
            })
            .await;
        });
    }
    while let Some(run) = runs.join_next().await {
        run.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn committed_reference_matches_generated_reference() {
    if !has_network_namespaces().await {
        return;
    }

    let dir = tempfile::tempdir().unwrap();
    let committed = repository_path("docs/reference");
    let generated = dir.path().join("reference");
    // Use a network namespace, because components bind their default ports, which another test may be using.
    let mut command = Command::new("unshare");
    let isolated = ["--map-root-user", "--net", "sh", "-c", "ip link set lo up && exec \"$@\"", "sh"];
    command.args(isolated).arg(collector_binary()).args(["tools", "reference"]).arg(&generated);
    command.current_dir(env!("CARGO_MANIFEST_DIR"));
    assert!(command.status().await.unwrap().success());
    let hand_written = [
        "--exclude=backend-errors.md",
        "--exclude=chart.md",
        "--exclude=cluster.md",
        "--exclude=command-line.md",
        "--exclude=compare.md",
        "--exclude=differences.md",
        "--exclude=explain.md",
        "--exclude=explorer.md",
        "--exclude=exporters.md",
        "--exclude=http-api.md",
        "--exclude=limits.md",
        "--exclude=load-test-formats.md",
        "--exclude=migration.md",
        "--exclude=platforms.md",
        "--exclude=security.md",
        "--exclude=usage.md",
    ];
    let difference = Command::new("diff")
        .arg("-r")
        .args(hand_written)
        .args([&committed, &generated])
        .output()
        .await
        .unwrap();
    let text = String::from_utf8_lossy(&difference.stdout);
    assert!(
        difference.status.success(),
        "run `cargo xtask reference` and commit docs/reference:\n{text:.2000}"
    );
}
