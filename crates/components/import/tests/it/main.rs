//! Integration tests that run the components as the runtime does.

#![allow(clippy::unwrap_used, clippy::expect_used)] // A panic fails the test.

mod git;
mod http;
mod remotecfg;

use component::{ModuleSource, ModuleSourceData};
use conformance::RunningComponent;
use syntax::FromValue as _;

/// Returns the definitions that a component exports.
fn exported_definitions(running: &RunningComponent) -> std::sync::Arc<ModuleSourceData> {
    ModuleSource::from_value(running.exports.to_object().unwrap().get("definitions").unwrap()).unwrap().0
}
