//! Tests that run real collector processes on loopback. The gate runs all of them. Each module is an area.

#![allow(clippy::unwrap_used, clippy::expect_used)] // tests fail by panicking

mod backends;
mod cardinality;
mod cluster;
mod configuration;
mod delivery;
mod discovery;
mod exporters;
mod loadtest;
mod logs;
mod opentelemetry;
mod overload;
mod profiles;
mod reference;
mod ui;
