//! `cargo xtask test`: runs the whole test suite. Missing prerequisites are downloaded or fail the run, so
//! that tests are not skipped.

use anyhow::{Result, bail};

use crate::{debian, run};

/// Where the end-to-end tests find Debian's programs.
const DEBIAN_ROOT: &str = "COLLECTOR_TEST_DEBIAN_ROOT";
/// Scenarios mostly wait for real processes, so more of them run in parallel than there are cores.
const SCENARIO_THREADS: &str = "8";
/// The parts of the suite. They run one after the other, because scenarios and the differential suite start
/// many processes, and Cargo only runs doctests separately.
const PARTS: [(&str, &[&str]); 4] = [
    ("packages", &["--lib", "--bins", "--test", "it"]),
    ("scenarios", &["--test", "scenarios", "--test", "overload"]),
    ("differential", &["--test", "differential"]),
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

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::PARTS;

    #[test]
    fn every_test_binary_of_the_root_package_is_in_a_part() {
        let tests = Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests");
        for entry in std::fs::read_dir(tests).unwrap() {
            let path = entry.unwrap().path();
            if path.extension().is_some_and(|extension| extension == "rs") || path.join("main.rs").exists() {
                let name = path.file_stem().unwrap().to_str().unwrap();
                assert!(PARTS.iter().any(|(_, targets)| targets.contains(&name)), "{name} never runs");
            }
        }
    }
}
