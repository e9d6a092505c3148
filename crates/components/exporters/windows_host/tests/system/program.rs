//! Runs programs under Wine, and parses the output of the `print_metrics` example.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::process::Command;

/// Returns the path of `print_metrics.exe`.
pub fn example() -> PathBuf {
    let path = std::env::var_os("COLLECTOR_TEST_PRINT_METRICS");
    path.expect("COLLECTOR_TEST_PRINT_METRICS is not set; run `cargo xtask windows --exporter`").into()
}

pub fn prefix() -> PathBuf {
    std::env::var_os("WINEPREFIX")
        .expect("WINEPREFIX is not set; run `cargo xtask windows --exporter`")
        .into()
}

pub fn wine() -> Command {
    let mut command = Command::new("wine");
    command.env("WINEPREFIX", prefix());
    command
}

/// Runs a command successfully and returns its output.
pub fn run(command: &mut Command) -> String {
    // Wine's background processes would inherit a pipe and keep it open.
    let log = tempfile::NamedTempFile::new().unwrap();
    let file = log.as_file();
    let status =
        command.stdout(file.try_clone().unwrap()).stderr(file.try_clone().unwrap()).status().unwrap();

    let output = String::from_utf8_lossy(&fs::read(log.path()).unwrap()).into_owned();
    assert!(status.success(), "{command:?}: {status}\n{output}");
    output
}

/// The output of the example.
pub struct Page(pub String);

impl Page {
    pub fn collect() -> Self {
        Self(run(wine().arg(example())))
    }

    /// Returns the values of the series that start with `prefix`, by the rest of their names and labels.
    pub fn series(&self, prefix: &str) -> BTreeMap<&str, f64> {
        let lines = self.0.lines().filter_map(|line| line.strip_prefix(prefix)?.rsplit_once(' '));
        lines.map(|(rest, value)| (rest, value.parse().unwrap())).collect()
    }

    /// Returns the value of the only series that starts with `prefix`.
    pub fn value(&self, prefix: &str) -> f64 {
        let values: Vec<f64> = self.series(prefix).into_values().collect();
        assert_eq!(values.len(), 1, "{prefix} in\n{}", self.0);
        values[0]
    }

    /// Asserts that a series lies between two readings of the host, give or take `tolerance`.
    pub fn assert_between(&self, prefix: &str, before: f64, after: f64, tolerance: f64) {
        let value = self.value(prefix);
        let range = before.min(after) - tolerance..=before.max(after) + tolerance;

        println!("{prefix} {value}, host {before} to {after}");
        assert!(range.contains(&value), "{prefix} is {value}, but the host has {before} to {after}");
    }

    pub fn errors(&self) -> Vec<&str> {
        self.0.lines().filter_map(|line| line.strip_prefix("# ")).collect()
    }
}
