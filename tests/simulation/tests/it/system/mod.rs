//! The long simulations, which only the full tier runs.

mod aggregation;
#[cfg(unix)]
mod combining;
#[cfg(unix)]
mod comparison;
mod guarantees;
mod seeds;
