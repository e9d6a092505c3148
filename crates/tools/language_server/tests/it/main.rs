//! Tests of the language server through its protocol, with the real components.

#![allow(clippy::unwrap_used, clippy::expect_used)] // a panic fails the test

mod client;
mod completion;
mod diagnostics;
mod navigation;
mod protocol;
#[cfg(target_os = "linux")]
mod system;
