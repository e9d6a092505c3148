//! What writers and log sources report about themselves. The API, the UI and the commands render it.

use std::sync::Arc;
use std::time::Duration;

use error_kind::ClassifiedError;
use model::Labels;
use parking_lot::Mutex;

use crate::EndpointCondition;

/// The state of one endpoint of a writer. The counts are of `items`, since the endpoint started.
#[derive(Clone, Debug, Default)]
pub struct EndpointReport {
    /// The name, which is unique within the component.
    pub name: String,
    /// The URL without credentials.
    pub url: String,
    /// The name of the items that it sends.
    pub items: &'static str,
    /// Accepted by the backend.
    pub delivered: u64,
    /// Removed by the endpoint's rules and settings.
    pub filtered: u64,
    /// Neither stored by the backend nor kept for a replay.
    pub lost: u64,
    /// The part of `lost` that the backend may have stored.
    pub unconfirmed: u64,
    /// Queued in memory or on disk.
    pub pending: u64,
    /// The part of `pending` that waits for earlier items of another node.
    pub held: u64,
    /// The sources whose items have been held for more than a minute.
    pub overdue_sources: Vec<u64>,
    /// Rejected, and waiting for a replay.
    pub dead_letters: u64,
    /// The size of the disk queue.
    pub disk_bytes: u64,
    /// The limit of the disk queue.
    pub disk_max_bytes: u64,
    /// The age of the oldest pending item.
    pub lag: Duration,
    /// Like `lag`, without the tenants that have a queue of their own.
    pub shared_lag: Duration,
    /// What impairs delivery, if anything does.
    pub failure: Option<(EndpointCondition, ClassifiedError)>,
    /// Whether `failure` concerns only `delayed_tenants`.
    pub fails_only_for_tenants: bool,
    /// The tenants whose items wait in a queue of their own, with its last error.
    pub delayed_tenants: Vec<(String, ClassifiedError)>,
    /// The last permanent rejection, with its age.
    pub last_rejection: Option<(Duration, ClassifiedError)>,
}

/// A shared cell with the last report of each of a component's endpoints.
#[derive(Clone, Default)]
pub struct EndpointReports(Arc<Mutex<Vec<EndpointReport>>>);

impl EndpointReports {
    /// Replaces the reports.
    pub fn set(&self, reports: Vec<EndpointReport>) {
        *self.0.lock() = reports;
    }

    /// Returns the reports.
    #[must_use]
    pub fn get(&self) -> Vec<EndpointReport> {
        self.0.lock().clone()
    }
}

/// The state of a file or another log that a component reads.
#[derive(Clone, Debug, Default)]
pub struct SourceReport {
    /// The path of a file, or the ID of another log.
    pub name: String,
    /// The labels of its lines, unless the component is one of OpenTelemetry.
    pub labels: Option<Labels>,
    /// Whether the log is open.
    pub is_running: bool,
    /// Whether the file does not exist.
    pub is_missing: bool,
    /// Why reading fails, if it does.
    pub error: Option<ClassifiedError>,
    /// Known only for open files that are not compressed.
    pub unread_bytes: Option<u64>,
    /// When a file was last read, or the time of the newest line of another log. It is 0 before that.
    pub last_read_ms: i64,
}
