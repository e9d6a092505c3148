//! Tests that need real servers, root or minutes. Only the full tier runs them. Each module is an area.

#![allow(clippy::unwrap_used, clippy::expect_used)] // tests fail by panicking

mod backends;
mod cardinality;
mod cluster;
mod configuration;
mod delivery;
mod discovery;
mod exporters;
mod kafka;
mod loadtest;
mod logs;
mod opentelemetry;
mod overload;
mod profiles;
mod reference;
mod ui;
mod upgrade;
mod windows;
