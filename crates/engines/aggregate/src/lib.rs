//! Streaming aggregation that stays exact when work moves between the nodes of a cluster.
//!
//! Aggregation has two stages. The first runs where a target is scraped: it computes counter increases from
//! the target's *baselines* and adds the samples to the *partials* of a window. The second runs where a
//! group's *partition* is owned: it merges the partials of all nodes and writes the results. Baselines move
//! with their target, and totals move with their partition.
//!
//! The crate performs no I/O and reads no clock. The caller passes the time to an [`Aggregator`], transports
//! its requests and its state, and forwards the batches that it returns. All times are in milliseconds since
//! the epoch.

mod admission;
mod aggregator;
mod annotations;
mod attendance;
mod codec;
mod counters;
mod coverage;
pub mod delay;
mod directory;
mod duplicates;
mod ending;
mod first_stage;
mod gauge_record;
mod group_table;
mod histogram;
mod input;
mod listing;
mod member;
mod member_index;
mod open_window;
mod outbox;
mod output;
mod partial;
mod partition;
mod plan;
mod preview;
mod pushed;
mod rejections;
mod replacement;
mod rule;
mod rules;
mod selector;
mod series_type;
mod settings;
mod share;
mod siblings;
mod stats;
mod target;
#[cfg(test)]
mod tests;

pub use aggregator::{Aggregator, Participation};
pub use attendance::PeerProcess;
pub use codec::has_other_version;
pub use gauge_record::GaugeRecord;
pub use rule::RuleConfig;
pub use rules::Rules;
pub use selector::Selector;
pub use settings::{Settings, Timestamps};
pub use stats::{CounterEvents, Problem, RuleReport};
pub use target::KeySharing;

/// The number of partitions of an aggregator. All nodes must use the same number.
pub const PARTITIONS: usize = 64;

/// How long the state of a series, target or group is kept after its last sample.
const MIN_RETENTION: i64 = 600_000;

/// How long PromQL returns the last sample of a series. Scrape intervals are assumed to be shorter.
const LOOKBACK: i64 = 300_000;

/// Returns how long state that is updated once per `interval` is kept.
fn retention(interval: i64) -> i64 {
    MIN_RETENTION.max(interval.saturating_mul(3))
}

/// Returns the end of the window that contains `time`. A window includes its start and excludes its end.
fn window_end(time: i64, interval: i64) -> i64 {
    (time.div_euclid(interval) + 1).saturating_mul(interval)
}
