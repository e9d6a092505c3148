//! Key placement: the ring, overridden by a small weight-aware table.
//!
//! The ring spreads keys evenly by count, which does not balance load when one target has 500 samples and
//! another 100,000. The table therefore assigns a node to each heavy key, and to as many light keys as are
//! needed to balance the rest. Everything here is a pure function. `cluster` selects the table's author and
//! distributes the table, and `ownership` ensures that a changed proposal loses or duplicates no scrape.
//!
//! `table` defines the table, `rank` distinguishes replicas, `proposal` combines table and ring, and `report`
//! describes a node's keys and weights. `plan` writes the next table: `loads` balances a model of the
//! cluster, `zones` moves keys to their zones, `share` defines a fair share, and `state` holds data between
//! plans. `forecast` predicts the effect of adding or removing nodes.

mod forecast;
mod loads;
mod plan;
mod proposal;
mod rank;
mod report;
mod share;
#[cfg(test)]
mod sim;
mod state;
mod table;
#[cfg(test)]
mod tests;
mod zones;

pub use forecast::{Forecast, Move, forecast};
pub use plan::{Plan, mostly_unmeasured, plan};
pub(crate) use proposal::KeyPlacement;
pub use proposal::{Basis, Proposal};
pub(crate) use rank::Rank;
pub use rank::{MAX_RANKS, domain_of_rank, domain_without_rank};
pub use report::{MAX_REPORTED_KEYS, Report, WeightedKey};
pub use state::PlannerState;
pub use table::{Assignment, Table, Version};
