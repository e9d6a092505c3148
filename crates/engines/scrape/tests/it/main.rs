//! The engine against targets on loopback.

#![allow(clippy::unwrap_used, clippy::expect_used)] // tests fail by panicking

mod bad_targets;
mod layers;
#[cfg(target_os = "linux")]
mod memory;
mod recorded_results;
mod support;
