//! Whole clusters in virtual time, with default settings. See docs/development/simulation.md.

#![allow(clippy::unwrap_used, clippy::expect_used)] // a panic is how a test fails

mod aggregation;
mod case;
#[cfg(unix)]
mod combining;
#[cfg(unix)]
mod comparison;
mod forwarding;
mod guarantees;
mod impaired_node;
mod late_return;
mod ordering;
mod rollouts;
mod seeds;
mod sharing;
mod system;
mod target_moves;
mod testbed;
mod virtual_time;
