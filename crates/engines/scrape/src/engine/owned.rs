//! Counts the targets that this node scrapes. As in Alloy, `target_limit` and
//! `prometheus_target_scrape_pool_targets` refer to these and not to the targets of the whole cluster.

use prometheus::Gauge;

use crate::engine::job::Job;
use crate::engine::metrics::Metrics;

/// The number of owned targets and its metrics.
#[derive(Default)]
pub(super) struct OwnedTargets {
    pub(super) count: usize,
    /// The job's gauge and this engine's part of it. Replicas share the gauge.
    reported: Option<(Gauge, usize)>,
    exceeds_limit: bool,
}

impl OwnedTargets {
    /// Updates the metrics after the target set, the job or the ownership has changed.
    pub(super) fn report(&mut self, job: &Job, metrics: &Metrics, is_new_set: bool) {
        if is_new_set {
            self.clear_gauge();
        }

        let (gauge, reported) = self.reported.get_or_insert_with(|| (job.metrics.owned_targets(), 0));
        gauge.add(self.count as f64 - *reported as f64);
        *reported = self.count;

        let exceeded_before =
            std::mem::replace(&mut self.exceeds_limit, job.target_limit_error(self.count).is_some());
        if self.exceeds_limit && (is_new_set || !exceeded_before) {
            metrics.exceeded_target_limit.inc();
        }
    }

    fn clear_gauge(&mut self) {
        if let Some((gauge, count)) = self.reported.take() {
            gauge.sub(count as f64);
        }
    }
}

impl Drop for OwnedTargets {
    fn drop(&mut self) {
        self.clear_gauge();
    }
}
