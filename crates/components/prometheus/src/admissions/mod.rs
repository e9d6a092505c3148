//! Keeps the admitted series of `series_limit` and `prometheus.limit` through crashes, restarts and moves
//! whose handover lacks them (docs/development/design/metrics.md).
//!
//! A limit implements [`Admissions`]. [`Checkpoints`] stores them on disk, and [`Recovery`] copies them to a
//! peer. Admissions *wait* on a node that does not have their source, until the new owner's [`Fetcher`]
//! requests them or the node has found that owner. A [`Successor`] requests them under another key.

mod calls;
mod checkpoints;
mod copies;
mod fetcher;
mod process;
mod record;
mod recovery;
mod succession;
#[cfg(test)]
pub(crate) mod tests;

use std::collections::HashSet;
use std::time::Duration;

use model::source_state::SourceId;

#[cfg(test)]
pub(crate) use calls::Fetch;
pub(crate) use calls::SharePushed;
pub(crate) use checkpoints::Checkpoints;
pub(crate) use copies::{Audience, Copies, CopySender};
pub(crate) use fetcher::{Fetcher, limits_behind};
pub(crate) use process::{ProcessId, running_processes, successor};
#[cfg(test)]
pub(crate) use record::pieces;
pub(crate) use record::{Origin, PIECE_BYTES, Record, put_field, split_field};
pub(crate) use recovery::Recovery;
pub(crate) use succession::{ALL_JOBS, Successor, respond_to_successors};

/// The average rate at which admissions are written to the disk or to one peer. A million series are then
/// copied every 30 s.
const BYTES_PER_SECOND: f64 = 262_144.0;

/// Where records are kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Destination {
    /// The storage directory, for the next process of this node.
    Disk,
    /// Another node, for the next owners of the sources.
    Peer,
}

/// The admitted series of one limit on this node.
pub(crate) trait Admissions: Send + Sync + 'static {
    /// Returns whether they must survive a crash. It is called once per second, so it must be cheap.
    fn need_protection(&self) -> bool;

    /// Returns the records to keep, including waiting ones. It can take long.
    fn records(&self, destination: Destination) -> Vec<Record>;

    /// Adds a record, which waits unless its source is active. Returns `None` if it is malformed.
    fn restore(&self, record: &Record) -> Option<()>;

    /// Returns the sources whose admissions wait here for their next owner.
    fn waiting_sources(&self) -> Vec<SourceId>;

    /// Returns the waiting records of these sources.
    fn waiting_records(&self, sources: &HashSet<SourceId>) -> Vec<Record>;

    /// Returns the sources that use their admissions on this node.
    fn active_sources(&self) -> HashSet<SourceId>;

    /// Removes the waiting records of sources whose owner has received them.
    fn release(&self, sources: &HashSet<SourceId>);
}

/// Restores encoded records. Returns `None` if they are malformed.
fn restore_all(admissions: &dyn Admissions, encoded: &bytes::Bytes) -> Option<()> {
    record::decode(encoded)?.iter().try_for_each(|record| admissions.restore(record))
}

/// Returns the time until the next copy, after one of this size.
fn time_between_copies(bytes: usize, minimum: Duration) -> Duration {
    Duration::from_secs_f64(bytes as f64 / BYTES_PER_SECOND).max(minimum)
}
