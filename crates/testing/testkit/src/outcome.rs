//! Outcomes that the test harness cannot express. A test that calls one of these functions and then returns
//! is not counted as passed: `cargo xtask test` reads the note from its output and names it in the summary.

use std::fmt::Display;
use std::io::Write as _;

/// Reports that the test cannot run because a program, a download or a permission is missing. `reason` names
/// it, with the command that provides it. The caller returns afterwards.
///
/// # Panics
/// Panics in CI, where every test must run.
#[track_caller]
pub fn missing_prerequisite(reason: impl Display) {
    assert!(!is_ci(), "missing prerequisite: {reason}");

    write_note("skipped", &reason.to_string());
}

/// Reports that an attempt failed and that the test will be repeated.
pub fn flaky(reason: impl Display) {
    write_note("flaky", &reason.to_string());
}

fn is_ci() -> bool {
    std::env::var("CI").is_ok_and(|value| !matches!(value.as_str(), "" | "0" | "false"))
}

fn write_note(outcome: &str, reason: &str) {
    let reason = reason.split_whitespace().collect::<Vec<_>>().join(" ");
    let note = format!("\ntest outcome: {outcome}: {reason}\n");

    // `cargo test` would capture `eprintln!`, and discard it because the test does not fail.
    std::io::stderr().write_all(note.as_bytes()).expect("standard error is writable");
}
