//! Reads the results of doctests from the output of Rust's test harness.

use crate::summary::{Outcome, TestResult};

/// Returns a result for each line such as `test name ... ignored, reason`. Names start with `binary`.
pub fn results(binary: &str, output: &str) -> Vec<TestResult> {
    output.lines().filter_map(|line| result(binary, line)).collect()
}

fn result(binary: &str, line: &str) -> Option<TestResult> {
    let (test, status) = line.strip_prefix("test ")?.split_once(" ... ")?;
    let name = format!("{binary} {}", test.trim_end_matches(" - should panic"));

    Some(match status {
        "ok" => TestResult::new(Outcome::Passed, &name, ""),
        "ignored" => TestResult::new(Outcome::Skipped, &name, "ignored without a reason"),
        _ => match status.strip_prefix("ignored, ") {
            Some(reason) => TestResult::new(Outcome::Skipped, &name, reason),
            None => TestResult::new(Outcome::Failed, &name, "see its output above"),
        },
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_status_has_its_outcome() {
        let output = "\
running 3 tests
test src/lib.rs - parse (line 3) ... ok
test wine::service ... ignored, needs Wine: cargo xtask windows
test broken ... FAILED

test result: FAILED. 1 passed; 1 failed; 1 ignored";

        let expected = [
            TestResult::new(Outcome::Passed, "x src/lib.rs - parse (line 3)", ""),
            TestResult::new(Outcome::Skipped, "x wine::service", "needs Wine: cargo xtask windows"),
            TestResult::new(Outcome::Failed, "x broken", "see its output above"),
        ];
        assert_eq!(results("x", output), expected);
    }
}
