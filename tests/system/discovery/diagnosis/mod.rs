//! `collector explain`, the target pages and the history, on real clusters.

mod account;
mod causes;
mod items;
mod judged;
mod nodes;
mod sources;

use std::time::Duration;

use harness::{Collector, TIMEOUT};
use loadtest::local_cluster::Node;
use tokio::time::Instant;

/// Runs a command against a node. Returns whether it succeeded, and all its output.
async fn run(node: &Node, command: &str) -> (bool, String) {
    let mut process = Collector::command();
    let output = process.args(command.split(' ')).args(["--server", &node.address()]).output().await.unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();

    assert!(!text.contains("hunter2"), "{text}");
    (output.status.success(), text)
}

/// Repeats `collector explain` until its first line has all parts of `expected`, which `…` separates.
async fn explain_until(
    node: &Node,
    query: &str,
    expected: &str,
    deadline: Instant,
) -> Result<String, String> {
    loop {
        let (is_success, text) = run(node, &format!("explain {query}")).await;
        let first_line = text.lines().next().unwrap_or_default();
        assert_eq!(is_success, first_line.starts_with("Sent:"), "{text}");

        if expected.split('…').all(|part| first_line.contains(part)) {
            return Ok(text);
        } else if Instant::now() > deadline {
            return Err(format!("{query}: expected {expected:?} in:\n{text}"));
        }
        tokio::time::sleep(Duration::from_millis(500)).await;
    }
}

async fn explain(node: &Node, query: &str, expected: &str) -> String {
    explain_until(node, query, expected, Instant::now() + TIMEOUT).await.unwrap()
}
