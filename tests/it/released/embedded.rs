//! The public names that a binary exposes only with an external system or after a rare event: metrics that
//! appear with their first value, and environment variables that no help text lists.
//!
//! The test searches the binary for these names. That detects a name that was changed or removed, but not a
//! change in its behavior.

use std::collections::BTreeSet;
use std::path::Path;

use tokio::process::Command;

use super::fixture;

/// Adds `embedded NAME` for each line of `tests/released/embedded.list` that the binary contains.
pub async fn collect_names(binary: &Path, names: &mut BTreeSet<String>) {
    // The binary has hundreds of megabytes, which unoptimized test code would search too slowly.
    let mut grep = Command::new("grep");
    grep.args(["--text", "--only-matching", "--fixed-strings", "--file"]).env("LC_ALL", "C");
    let output = grep.arg(fixture("embedded.list")).arg(binary).output().await.unwrap();
    assert!(output.status.success(), "grep: {}", String::from_utf8_lossy(&output.stderr));

    let matches = String::from_utf8(output.stdout).unwrap();
    names.extend(matches.lines().map(|name| format!("embedded {name}")));
}
