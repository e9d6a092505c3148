//! Integration tests that run the components as the runtime does.

#![allow(clippy::unwrap_used, clippy::expect_used)] // A panic fails the test.

mod git;
mod http;
mod remotecfg;

use component::{Offer, Offered};
use conformance::Running;
use syntax::FromValue as _;

/// Returns the definitions that a component exports.
fn offered(running: &Running) -> std::sync::Arc<Offered> {
    Offer::from_value(running.exports.to_object().unwrap().get("definitions").unwrap()).unwrap().0
}
