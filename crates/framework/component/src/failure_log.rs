//! Deduplicated logging of failures and recoveries.

/// The last failure that was logged.
#[derive(Debug, Default)]
pub struct FailureLog(String);

impl FailureLog {
    /// Logs each new failure once, and logs recovery. An empty `failure` means that there is no failure.
    pub fn update(&mut self, component_id: &str, failure: &str) {
        if failure == self.0 {
            return;
        }
        if failure.is_empty() {
            tracing::info!(component_id, "component recovered");
        } else {
            tracing::warn!(component_id, error = failure, "component failed or is degraded");
        }
        failure.clone_into(&mut self.0);
    }
}
