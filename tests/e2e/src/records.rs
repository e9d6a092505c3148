//! The data that the mock receiver records and the suite verifies.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{SystemTime, UNIX_EPOCH};

use aggregate_verifier::Samples;
use serde::{Deserialize, Serialize};

/// The counter in which a mock target counts the scrapes of each of its endpoints.
pub const SCRAPE_COUNTER: &str = "e2e_scrapes_total";

/// The additional series of a mock target, which only add load.
pub const PADDING: &str = "e2e_padding";

/// Everything that a receiver has accepted. All times are Unix milliseconds.
#[derive(Default, Deserialize, Serialize)]
pub struct Records {
    /// The receiver's clock when it responded.
    pub now: i64,
    /// Samples of [`SCRAPE_COUNTER`] by label set, in order of arrival.
    pub series: BTreeMap<String, Vec<Sample>>,
    /// The samples of [`SCRAPE_COUNTER`] and of its aggregates.
    pub aggregation: Samples,
    /// The number of samples of [`PADDING`] by timestamp.
    pub padding_samples: BTreeMap<i64, usize>,
    /// Numbered log lines by pod, in order of arrival.
    pub streams: BTreeMap<String, Vec<Line>>,
    /// The label sets of `collector_scale_load_ratio`.
    pub load_series: BTreeSet<String>,
    /// Remote-write requests rejected during the current outage.
    pub rejected_writes: u64,
    /// Loki requests rejected during the current outage.
    pub rejected_pushes: u64,
}

#[derive(Deserialize, Serialize)]
pub struct Sample {
    pub timestamp: i64,
    pub arrival: i64,
    /// The number of the scrape, starting at 1. `None` is a staleness marker.
    pub number: Option<u64>,
    /// The IP address of the pod that sent the sample.
    pub sender: String,
}

#[derive(Deserialize, Serialize)]
pub struct Line {
    pub timestamp: i64,
    /// The number of the line, starting at 1.
    pub number: u64,
    /// The IP address of the pod that sent the line.
    pub sender: String,
}

/// The current time in Unix milliseconds.
pub fn now() -> i64 {
    let elapsed = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(elapsed.as_millis()).unwrap_or(i64::MAX)
}
