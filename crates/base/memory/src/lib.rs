//! The memory budget of the process (docs/operate/memory.md).
//!
//! Code uses the budget in three ways:
//!
//! - A fixed bound derives from the limit through [`Budget::share`].
//! - Long-lived state grows only while [`Budget::pressure`] permits it. Pressure follows the measured memory
//!   of the process, so it also covers allocations that nothing accounts for.
//! - A buffer whose size the input controls is covered by a [`Reservation`] before it is allocated, because
//!   such a buffer can exceed the limit between two measurements.

mod budget;
mod pressure;

pub use budget::{Budget, Exhausted, Reservation, budget};
pub use pressure::Pressure;
