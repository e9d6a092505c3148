//! The memory budget of the process (docs/concepts/memory.md).
//!
//! The budget follows the measured memory of the process, so it also covers allocations that nothing accounts
//! for. Code uses it according to how its memory can be freed:
//!
//! - A cache has a [`Charge`], and follows [`Budget::cache_policy`].
//! - The series of a target have a [`Claim`]. Claims divide what everything else leaves, and are revoked.
//! - A source reads while [`Budget::admits_input`].
//! - A buffer whose size the input controls is covered by a [`Reservation`] before it is allocated, because
//!   such a buffer can exceed the limit between two measurements.
//! - State that cannot be freed has a bound from [`Budget::share`], or grows by [`Budget::admit_growth`].
//! - A large collection of small items copies them after a [`Shrinkage`].

mod budget;
mod charge;
mod claims;
mod compaction;
mod pressure;
mod reservation;
mod restrictions;
mod sufficient_limit;

pub use budget::{Budget, CachePolicy, budget};
pub use charge::{Charge, ChargeKind};
pub use claims::{Claim, ClaimTotals, JobId, REBALANCE_INTERVAL};
pub use compaction::Shrinkage;
pub use pressure::Pressure;
pub use reservation::{Exhausted, Reservation};
pub use restrictions::{REMEDY, Restriction};
pub use sufficient_limit::TARGETS_DIVISOR;
