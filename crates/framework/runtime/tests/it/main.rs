//! Integration tests for the runtime, with fake components.

#![expect(clippy::unwrap_used, reason = "tests and test support code")]

mod all_or_nothing;
mod environment;
mod evaluation;
mod footprints;
mod health;
mod introspection;
mod isolation;
mod modules;
mod propagation;
mod rejected_updates;
mod reloading;
mod remote_content;
mod secrets;
mod stopping;
mod structure;
mod supervision;
mod support;
mod unchanged;
