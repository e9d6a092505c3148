//! Tests of the collector and the repository that need no server and have no real-time deadline.

#![allow(clippy::unwrap_used, clippy::expect_used)] // tests fail by panicking

mod alerts;
mod backends;
mod loss_alerts;
mod released;
