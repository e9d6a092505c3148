//! Integration tests that run the components as the runtime does.

#![allow(clippy::unwrap_used, clippy::expect_used)] // A panic fails the test.

mod file;
mod file_match;
