//! `cargo xtask test`: the whole test suite with everything that it needs. No test is skipped because
//! something is missing: what is missing is brought, or the run fails.

use anyhow::{Result, bail};

use crate::{debian, run};

/// Where the end-to-end tests find Debian's programs.
const DEBIAN_ROOT: &str = "COLLECTOR_TEST_DEBIAN_ROOT";
/// Scenarios start real processes and mostly wait for them, so more run side by side than there are cores.
const SCENARIOS: &str = "8";
/// Each package's own tests, then the scenarios of the program, then the examples in documentation, which
/// cargo runs only by themselves.
const PARTS: [(&str, &[&str]); 3] = [
    ("packages", &["--lib", "--bins", "--test", "it"]),
    ("scenarios", &["--test", "scenarios"]),
    ("documentation", &["--doc"]),
];

/// Runs `cargo test --workspace` with `arguments`, part by part; later parts run though an earlier one
/// failed.
///
/// # Errors
/// A package can't be brought, or a test fails.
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
            command.env("RUST_TEST_THREADS", SCENARIOS);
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
