//! The results of the optional checks of a run: aggregates, OTLP records and the memory limit.

use std::fmt;

use serde::Serialize;

use super::NodeCost;

/// The results of verifying `prometheus.aggregate`. Windows are counted once per group.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct AggregateReport {
    /// Whether all windows arrived and matched, and at least one was compared exactly.
    pub passed: bool,
    /// Whether the last window of every group arrived.
    pub complete: bool,
    /// The number of targets whose aggregates were verified.
    pub targets: usize,
    /// The windows that were compared exactly.
    pub exact: usize,
    /// The windows that only had an upper bound, because of a kill or a missing raw sample.
    pub bounded: usize,
    /// The windows that violated their guarantee.
    pub mismatches: usize,
    /// Descriptions of the first ten mismatches.
    pub first_mismatches: Vec<String>,
}

/// The delivery results of OTLP log records.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct OtlpReport {
    /// Whether every record was acknowledged and arrived unmodified.
    pub passed: bool,
    /// Records that a node acknowledged.
    pub acknowledged: u64,
    /// Records that were still being retried at the end.
    pub unacknowledged: u64,
    /// Distinct records received.
    pub received: u64,
    /// Acknowledged records that were not received.
    pub lost: u64,
    /// Additional copies, which at-least-once delivery permits.
    pub duplicates: u64,
    /// Records that do not match any sent record.
    pub unrecognized: u64,
}

/// The comparison of the nodes' peak RSS with their memory limit.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct MemoryReport {
    /// Whether memory was measured and no node exceeded the limit.
    pub passed: bool,
    /// The limit of each node.
    pub limit_bytes: u64,
    /// The highest peak RSS of any node.
    pub peak_rss_bytes: u64,
}

impl MemoryReport {
    pub(super) fn new(limit_bytes: u64, nodes: &[NodeCost]) -> Self {
        let peak_rss_bytes = nodes.iter().map(|node| node.peak_rss_bytes).max().unwrap_or(0);
        Self { passed: (1..=limit_bytes).contains(&peak_rss_bytes), limit_bytes, peak_rss_bytes }
    }
}

fn status(passed: bool) -> &'static str {
    if passed { "held" } else { "VIOLATED" }
}

impl fmt::Display for AggregateReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { targets, exact, bounded, mismatches, .. } = self;
        write!(f, "aggregates of {targets} targets: {exact} exact and {bounded} bounded windows, ")?;
        write!(f, "{mismatches} mismatches: {}", status(self.passed))?;
        if !self.complete {
            f.write_str("\n  the last window did not arrive")?;
        }
        self.first_mismatches.iter().try_for_each(|mismatch| write!(f, "\n  {mismatch}"))
    }
}

impl fmt::Display for OtlpReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { acknowledged, unacknowledged, lost, duplicates, unrecognized, .. } = self;
        write!(f, "OTLP records: {acknowledged} acknowledged, {lost} lost, {duplicates} duplicates: ")?;
        f.write_str(status(self.passed))?;
        if unacknowledged + unrecognized > 0 {
            write!(f, "\n  {unacknowledged} were never acknowledged, {unrecognized} match no sent record")?;
        }
        Ok(())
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
