//! Writes the raw series to one Prometheus and the reduced series to another, and compares the results of the
//! same queries.

pub mod rig;
mod spikes;
pub mod usage;

/// The pipeline of the cardinality guide.
pub const GUIDE: &str = include_str!("guide.alloy");

/// The matcher has the effect of a receiver that has elected the second replica.
pub const QUERIES: [&str; 4] = [
    r#"sum by (code) (rate(requests_total{__replica__!="r0"}[14s]))"#,
    r#"histogram_quantile(0.5, sum by (le) (rate(wait_seconds_bucket{__replica__!="r0"}[14s])))"#,
    r#"sum(workers{__replica__!="r0"})"#,
    r#"sum(rate(node_cpu_seconds_total{__replica__!="r0"}[14s]))"#,
];
