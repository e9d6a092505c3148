//! Test helpers shared by several crates. Of the crates that are tested with it, it depends only on `model`
//! and `proto`.

#![allow(clippy::unwrap_used, clippy::expect_used)] // a panic is how a test fails

mod collected;
mod config_server;
pub mod kubernetes;
mod lines;
mod profiles;
pub mod server;
mod telemetry;

use std::time::{Duration, Instant};

use model::{Counts, Histogram, ResetHint, Span};

pub use collected::{Collected, batch, samples};
pub use config_server::{Asked, ConfigServer};
pub use lines::{CollectedLines, Line};
pub use profiles::CollectedProfiles;
pub use telemetry::CollectedTelemetry;

/// The timeout for operations that are not themselves under test, long enough for a heavily loaded machine.
pub const PATIENCE: Duration = Duration::from_secs(60);

/// Waits until a condition is true.
///
/// # Panics
/// Panics if it does not become true within [`PATIENCE`].
pub async fn until(what: &str, mut is_so: impl FnMut() -> bool) {
    let begun = Instant::now();
    while !is_so() {
        assert!(begun.elapsed() < PATIENCE, "timed out after {PATIENCE:?} waiting for: {what}");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

/// An integer histogram of two observations.
#[must_use]
pub fn histogram(sum: f64) -> Histogram {
    Histogram {
        schema: 0,
        zero_threshold: 0.0,
        sum,
        counts: Counts::Integer {
            count: 2,
            zero_count: 0,
            positive: Box::new([1, 0]),
            negative: Box::new([]),
        },
        positive_spans: Box::new([Span { offset: 0, length: 2 }]),
        negative_spans: Box::new([]),
        custom_values: Box::new([]),
        reset_hint: ResetHint::Unknown,
    }
}
