//! `cargo xtask test`: runs the whole test suite. Missing prerequisites are downloaded or fail the run, so
//! that tests are not skipped.

use anyhow::{Result, bail};

use crate::{debian, run};

/// Where the end-to-end tests find Debian's programs.
const DEBIAN_ROOT: &str = "COLLECTOR_TEST_DEBIAN_ROOT";
/// Scenarios mostly wait for real processes, so more of them run in parallel than there are cores.
const SCENARIO_THREADS: &str = "8";
/// The parts of the suite: package tests, scenarios, and doctests, which Cargo only runs separately.
const PARTS: [(&str, &[&str]); 3] = [
    ("packages", &["--lib", "--bins", "--test", "it"]),
    ("scenarios", &["--test", "scenarios"]),
    ("documentation", &["--doc"]),
];

/// Runs `cargo test --workspace` with `arguments` for each part, continuing after failures.
///
/// # Errors
///
/// Fails if a package cannot be downloaded or a test fails.
pub fn run(arguments: &[String]) -> Result<()> {
    let root = debian::fetch(debian::TEST_PACKAGES)?;
    let mut failed = Vec::new();
    for (part, targets) in PARTS {
        let mut command = run::cargo();
        command
            .args(["test", "--workspace", "--no-fail-fast"])
            .args(targets)
            .args(arguments)
            .env(DEBIAN_ROOT, &root);
        if part == "scenarios" {
            command.env("RUST_TEST_THREADS", SCENARIO_THREADS);
        }
        if run::succeed(&mut command).is_err() {
            failed.push(part);
        }
    }
    if failed.is_empty() {
        return Ok(());
    }
    bail!("tests failed: {}", failed.join(", "))
}
