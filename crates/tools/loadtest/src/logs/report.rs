//! The results of a log load test.

use std::fmt;

use serde::Serialize;

use super::verifier::{LogVerifier, MissingLines};
use crate::report::columns;

/// The maximum number of files listed with missing lines.
const MAX_LISTED_FILES: usize = 10;

/// The results of a log load test.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct LogReport {
    /// Whether no line was lost or modified, and the only duplicates are identical ones after a kill.
    pub passed: bool,
    /// Whether the run was interrupted.
    pub interrupted: bool,
    /// How long lines were written.
    pub seconds: f64,
    /// The number of log files.
    pub files: usize,
    /// The number of rotations.
    pub rotated: usize,
    /// Lines that were written.
    pub written: usize,
    /// Distinct lines received.
    pub received: usize,
    /// Lines that were not received.
    pub lost: usize,
    /// The missing lines, by file.
    pub missing: Vec<MissingLines>,
    /// Duplicates with the same timestamp.
    pub doubled: usize,
    /// The number of those duplicates that arrived before the collector was killed.
    pub doubled_before_kill: usize,
    /// Duplicates with a different timestamp, which a receiver cannot deduplicate.
    pub doubled_otherwise: usize,
    /// Lines that arrived after a later line of the same file.
    pub out_of_order: usize,
    /// Lines that do not match any written line.
    pub foreign: usize,
    /// CPU time of the collector, over all its processes.
    pub cpu_seconds: f64,
    /// The peak RSS of any of those processes.
    pub peak_rss_bytes: u64,
}

impl LogReport {
    pub(super) fn count(
        &mut self,
        written: usize,
        rotated: usize,
        before_kill: Option<usize>,
        verifier: &LogVerifier,
    ) {
        let tally = verifier.tally();
        (self.written, self.rotated) = (written, rotated);
        (self.received, self.lost) = (tally.received, written - tally.received.min(written));
        self.missing = verifier.missing(written);
        (self.doubled, self.doubled_otherwise) = (tally.duplicates, tally.retimed_duplicates);
        self.doubled_before_kill = before_kill.unwrap_or(tally.duplicates);
        (self.out_of_order, self.foreign) = (tally.out_of_order, tally.unrecognized);
        let violations = [self.lost, self.doubled_before_kill, self.doubled_otherwise, self.foreign];
        self.passed = written > 0 && violations == [0; 4];
    }

    /// Renders the counts and the locations of missing lines.
    pub(crate) fn table(&self) -> String {
        let names = ["written", "received", "lost", "duplicates", "out of order"].map(str::to_owned);
        let counts = [
            self.written,
            self.received,
            self.lost,
            self.doubled + self.doubled_otherwise,
            self.out_of_order,
        ];
        let mut rows = columns(&[names, counts.map(|count| count.to_string())]);
        for MissingLines { file, lines, first, last } in self.missing.iter().take(MAX_LISTED_FILES) {
            rows.push(format!("{file}.log: {lines} missing, from line {first} to {last}"));
        }
        if self.missing.len() > MAX_LISTED_FILES {
            rows.push(format!("and in {} more files", self.missing.len() - MAX_LISTED_FILES));
        }
        rows.join("\n") + "\n"
    }

    pub(crate) fn result_line(&self) -> String {
        let suffix = if self.interrupted { " (interrupted)" } else { "" };
        let failures = [
            (self.lost, "are missing"),
            (self.doubled_before_kill, "were duplicated without a kill"),
            (self.doubled_otherwise, "were duplicated with different timestamps"),
            (self.foreign, "do not match any written line"),
        ];
        let failures: Vec<_> = failures
            .iter()
            .filter(|(lines, _)| *lines > 0)
            .map(|(lines, description)| format!("{lines} lines {description}"))
            .collect();
        match (self.written, failures.is_empty()) {
            (0, _) => format!("FAILED: nothing was written{suffix}"),
            (_, true) => format!("PASSED: no line is missing{suffix}"),
            (_, false) => format!("FAILED: {}{suffix}", failures.join(", ")),
        }
    }
}

impl fmt::Display for LogReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "{:.0} s, {} files, rotated {} times; the collector used {:.3} cores, {:.2} µs per line, {} \
             MiB peak RSS\n",
            self.seconds,
            self.files,
            self.rotated,
            self.cpu_seconds / self.seconds.max(0.001),
            self.cpu_seconds * 1e6 / self.written.max(1) as f64,
            self.peak_rss_bytes >> 20
        )?;
        write!(f, "{}\n{}", self.table(), self.result_line())
    }
}
