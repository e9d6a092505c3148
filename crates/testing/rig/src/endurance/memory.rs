//! Verifies that no node of a run exceeds its memory limit.

use std::fmt;

use loadtest::engine::{Check, CheckResult};
use loadtest::report::{NodeCost, Report};
use serde::Serialize;

use super::status;

/// The limit of each node, in bytes.
#[derive(Debug)]
pub(super) struct MemoryLimit(pub u64);

impl Check for MemoryLimit {
    fn name(&self) -> &'static str {
        "memory"
    }

    fn result(&self, report: &Report) -> CheckResult {
        let memory = MemoryReport::new(self.0, &report.nodes);
        CheckResult::new(memory.passed, &memory)
    }
}

/// The comparison of the nodes' peak RSS with their memory limit.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
struct MemoryReport {
    /// Whether memory was measured and no node exceeded the limit.
    passed: bool,
    /// The limit of each node.
    limit_bytes: u64,
    /// The highest peak RSS of any node.
    peak_rss_bytes: u64,
}

impl MemoryReport {
    fn new(limit_bytes: u64, nodes: &[NodeCost]) -> Self {
        let peak_rss_bytes = nodes.iter().map(|node| node.peak_rss_bytes).max().unwrap_or(0);
        Self { passed: (1..=limit_bytes).contains(&peak_rss_bytes), limit_bytes, peak_rss_bytes }
    }
}

impl fmt::Display for MemoryReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (peak, limit) = (self.peak_rss_bytes >> 20, self.limit_bytes >> 20);
        write!(f, "memory: {peak} MiB peak RSS, limit {limit} MiB: {}", status(self.passed))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memory_check_fails_above_the_limit_or_without_measurements() {
        let nodes = [10, 30].map(|peak_rss_bytes| NodeCost { peak_rss_bytes, ..NodeCost::default() });
        assert!(MemoryReport::new(30, &nodes).passed);
        assert!(!MemoryReport::new(29, &nodes).passed);
        assert!(!MemoryReport::new(30, &[]).passed);
    }
}
