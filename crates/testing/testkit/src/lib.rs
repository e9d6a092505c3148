//! Test helpers shared by several crates. Of the crates that are tested with it, it depends only on `model`
//! and `proto`.

#![allow(clippy::unwrap_used, clippy::expect_used)] // a panic is how a test fails

mod config_server;
pub mod journal;
pub mod kafka;
pub mod kafka_mock;
pub mod kubernetes;
mod lines;
pub mod link;
mod mock_queue;
pub mod outcome;
mod profiles;
pub mod server;
mod telemetry;

use std::time::{Duration, Instant};

use model::{Counts, Histogram, ResetHint, Span};
pub mod tls;

pub use config_server::{ConfigRequest, ConfigServer};
pub use lines::{CollectedLines, Line};
pub use mock_queue::{MockQueue, batch, samples};
pub use profiles::CollectedProfiles;
pub use telemetry::CollectedTelemetry;

/// The timeout for operations that are not themselves under test, long enough for a heavily loaded machine.
pub const TEST_TIMEOUT: Duration = Duration::from_secs(60);

/// Waits until a condition is true.
///
/// # Panics
/// Panics if it does not become true within [`TEST_TIMEOUT`].
pub async fn until(description: &str, mut condition: impl FnMut() -> bool) {
    let started = Instant::now();
    while !condition() {
        assert!(
            started.elapsed() < TEST_TIMEOUT,
            "timed out after {TEST_TIMEOUT:?} waiting for: {description}"
        );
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
