//! Integration tests that run the discovery components as the runtime does.

#![allow(clippy::unwrap_used, clippy::expect_used)] // a panic is how a test fails

mod file;
mod http;
mod kubernetes;
mod relabel;
mod sharing;
mod support;
