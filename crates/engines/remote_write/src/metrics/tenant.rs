//! The metrics of an endpoint by tenant. They expire, so their number follows the tenants in use.

use std::sync::Arc;
use std::time::Duration;

use hashbrown::HashMap;
use parking_lot::Mutex;
use prometheus::{IntCounterVec, Opts};
use tokio::time::Instant;

/// The series of a tenant are removed after this long without a request.
const IDLE_TIMEOUT: Duration = Duration::from_secs(600);
/// The values of the label `outcome`, in the order of the fields of [`TenantCounts`].
const OUTCOMES: [&str; 3] = ["accepted", "retried", "failed"];

/// The samples and native histograms of a request, by outcome.
#[derive(Clone, Copy, Default)]
pub(crate) struct TenantCounts {
    pub accepted: usize,
    pub retried: usize,
    pub failed: usize,
}

/// Creates the family that all endpoints share.
pub(super) fn family() -> prometheus::Result<IntCounterVec> {
    let opts = Opts::new(
        "collector_remote_write_tenant_samples_total",
        "Samples and native histograms in requests, by tenant and outcome.",
    );
    IntCounterVec::new(opts, &["remote_name", "url", "tenant", "outcome"])
}

/// The series of one endpoint's tenants.
pub(crate) struct TenantMetrics {
    family: IntCounterVec,
    name: Box<str>,
    url: Box<str>,
    last_used: Mutex<HashMap<Arc<str>, Instant>>,
}

impl TenantMetrics {
    pub(super) fn new(family: IntCounterVec, name: &str, url: &str) -> Self {
        Self { family, name: name.into(), url: url.into(), last_used: Mutex::default() }
    }

    /// Counts a request. Does nothing for a request without a tenant.
    pub fn count(&self, tenant: Option<&Arc<str>>, counts: TenantCounts) {
        let Some(tenant) = tenant else { return };
        // The lock prevents a concurrent removal from leaving series that never expire.
        let mut last_used = self.last_used.lock();
        last_used.insert(tenant.clone(), Instant::now());
        for (outcome, samples) in OUTCOMES.into_iter().zip([counts.accepted, counts.retried, counts.failed]) {
            let labels: [&str; 4] = [&self.name, &self.url, tenant, outcome];
            self.family.with_label_values(&labels).inc_by(samples as u64);
        }
    }

    /// Removes the series of idle tenants.
    pub fn expire(&self) {
        self.remove_idle(IDLE_TIMEOUT);
    }

    /// Removes the series of the tenants that have been idle for at least `timeout`.
    pub(super) fn remove_idle(&self, timeout: Duration) {
        self.last_used.lock().retain(|tenant, used_at| {
            let is_active = used_at.elapsed() < timeout;
            if !is_active {
                self.remove_series(tenant);
            }
            is_active
        });
    }

    fn remove_series(&self, tenant: &str) {
        for outcome in OUTCOMES {
            let labels: [&str; 4] = [&self.name, &self.url, tenant, outcome];
            drop(self.family.remove_label_values(&labels));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn series_of_idle_tenants_expire() {
        let metrics = TenantMetrics::new(family().unwrap(), "name", "url");
        for tenant in ["idle", "active"] {
            metrics.count(Some(&Arc::from(tenant)), TenantCounts { accepted: 2, ..TenantCounts::default() });
            tokio::time::sleep(IDLE_TIMEOUT / 2).await;
        }
        metrics.expire();
        let accepted =
            |tenant: &str| metrics.family.with_label_values(&["name", "url", tenant, "accepted"]).get();
        assert_eq!((accepted("idle"), accepted("active")), (0, 2));
    }
}
