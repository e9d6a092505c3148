//! Integration tests that run the `remote.*` components as the runtime does.

#![allow(clippy::unwrap_used, clippy::expect_used)] // a panic is how a test fails

mod http;
mod kubernetes;
mod vault;
