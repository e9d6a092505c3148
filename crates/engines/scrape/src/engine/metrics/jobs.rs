//! The series with the label `scrape_job`. As in Prometheus, they are deleted when their job ends, because
//! monitors come and go under new names.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use parking_lot::Mutex;
use prometheus::{CounterVec, Gauge, GaugeVec, HistogramVec};

use super::{Metrics, Registrar, Summaries};
use crate::engine::sync_result::SyncResult;

/// The sum of [`JobState::omitted`] over all components.
static OMITTED_TARGETS: AtomicUsize = AtomicUsize::new(0);

/// Returns how many targets all jobs of the process omit for lack of memory.
#[must_use]
pub fn omitted_targets() -> usize {
    OMITTED_TARGETS.load(Relaxed)
}

/// The metrics that have one series for each job of a component.
pub(crate) struct JobFamilies {
    syncs: CounterVec,
    sync_length: Summaries,
    sync_length_histogram: HistogramVec,
    pub(crate) sync_failed: CounterVec,
    pub(crate) targets: GaugeVec,
    pub(crate) discovered: GaugeVec,
    target_limit: GaugeVec,
    states: Mutex<HashMap<Arc<str>, JobState>>,
}

/// What all [`JobMetrics`] of one name share.
#[derive(Default)]
struct JobState {
    handles: usize,
    /// The targets of the last sync.
    known: usize,
    /// The targets that were discovered but not passed to the engine.
    omitted: usize,
}

/// Keeps the series of one job. Replicas, and the old and new configuration of a reload, each have a handle.
/// Dropping the last one deletes the series.
pub struct JobMetrics {
    families: Arc<JobFamilies>,
    name: Arc<str>,
}

impl JobFamilies {
    pub(super) fn register(registrar: &Registrar<'_>) -> Result<Self, prometheus::Error> {
        Ok(Self {
            syncs: registrar
                .counters("prometheus_target_scrape_pool_sync_total", "Total number of target set syncs.")?,
            sync_length: registrar.summaries(
                "prometheus_target_sync_length_seconds",
                "Duration of target set syncs.",
                "scrape_job",
            )?,
            sync_length_histogram: registrar.histograms(
                "prometheus_target_sync_length_histogram_seconds",
                "Duration of target set syncs.",
                "scrape_job",
            )?,
            sync_failed: registrar.counters(
                "prometheus_target_sync_failed_total",
                "Total number of discovered label sets that are not valid targets.",
            )?,
            targets: registrar.gauges(
                "prometheus_target_scrape_pool_targets",
                "Number of the job's targets that this node scrapes.",
            )?,
            discovered: registrar.gauges(
                "collector_scrape_targets_discovered",
                "Number of the job's targets, including those that other nodes scrape.",
            )?,
            target_limit: registrar.gauges(
                "prometheus_target_scrape_pool_target_limit",
                "Maximum number of the job's targets that this node may scrape.",
            )?,
            states: Mutex::default(),
        })
    }

    /// Deletes the series of a job. A deletion fails only if the series was never created.
    fn remove(&self, name: &str) {
        for counters in [&self.syncs, &self.sync_failed] {
            let _ = counters.remove_label_values(&[name]);
        }
        for gauges in [&self.targets, &self.discovered, &self.target_limit] {
            let _ = gauges.remove_label_values(&[name]);
        }

        let _ = self.sync_length_histogram.remove_label_values(&[name]);
        self.sync_length.remove(name);
    }
}

impl Metrics {
    /// Returns a handle to the series of the job with this name.
    #[must_use]
    pub fn job(&self, name: &str) -> JobMetrics {
        let name: Arc<str> = name.into();
        self.jobs.states.lock().entry(name.clone()).or_default().handles += 1;

        JobMetrics { families: self.jobs.clone(), name }
    }
}

impl JobMetrics {
    /// Creates the series of a job that has no targets, and therefore no engine.
    pub fn report_idle(&self, target_limit: usize) {
        self.set_target_limit(target_limit);
        self.record_sync(&SyncResult::default(), Duration::ZERO);
    }

    pub(crate) fn set_target_limit(&self, limit: usize) {
        self.families.target_limit.with_label_values(&[&*self.name]).set(limit as f64);
    }

    /// Returns the gauge of the targets that this node scrapes.
    pub(crate) fn owned_targets(&self) -> Gauge {
        self.families.targets.with_label_values(&[&*self.name])
    }

    pub(crate) fn record_sync(&self, sync_result: &SyncResult, elapsed: Duration) {
        let families = &self.families;
        let job: &[&str] = &[&self.name];

        families.syncs.with_label_values(job).inc();
        families.sync_failed.with_label_values(job).inc_by(sync_result.invalid as f64);
        self.update_discovered(|state| state.known = sync_result.targets);

        // The scheduler sets this gauge later. The series must exist as soon as the job does.
        self.owned_targets();
        families.sync_length.observe(&self.name, elapsed.as_secs_f64());
        families.sync_length_histogram.with_label_values(job).observe(elapsed.as_secs_f64());
    }

    pub(crate) fn set_omitted(&self, targets: usize) {
        self.update_discovered(|state| state.set_omitted(targets));
    }

    fn update_discovered(&self, change: impl FnOnce(&mut JobState)) {
        let mut states = self.families.states.lock();
        let Some(state) = states.get_mut(&self.name) else { return };

        change(state);
        self.families.discovered.with_label_values(&[&*self.name]).set((state.known + state.omitted) as f64);
    }
}

impl JobState {
    fn set_omitted(&mut self, targets: usize) {
        OMITTED_TARGETS.fetch_add(targets, Relaxed);
        OMITTED_TARGETS.fetch_sub(std::mem::replace(&mut self.omitted, targets), Relaxed);
    }
}

impl Drop for JobMetrics {
    fn drop(&mut self) {
        // The lock keeps a new job of this name from starting while its series are deleted.
        let mut states = self.families.states.lock();
        let Some(state) = states.get_mut(&self.name) else { return };

        state.handles -= 1;
        if state.handles == 0 {
            state.set_omitted(0);
            states.remove(&self.name);
            self.families.remove(&self.name);
        }
    }
}

#[cfg(test)]
mod tests {
    use prometheus::Registry;

    use super::*;

    #[test]
    fn series_are_deleted_with_the_last_handle_of_their_job() {
        let registry = Registry::new();
        let metrics = Metrics::register(&registry).unwrap();
        let without_jobs = registry.gather().len();

        let [first, second] = [(); 2].map(|()| metrics.job("preview"));
        first.report_idle(0);
        drop(first);
        assert_eq!(registry.gather().len(), without_jobs + 7);

        drop(second);
        assert_eq!(registry.gather().len(), without_jobs);
    }

    #[test]
    fn omitted_targets_count_as_discovered_until_their_job_ends() {
        let metrics = Metrics::register(&Registry::new()).unwrap();
        let replicas = [(); 2].map(|()| metrics.job("fleet"));

        for replica in &replicas {
            replica.set_omitted(30);
            replica.record_sync(&SyncResult { targets: 70, ..SyncResult::default() }, Duration::ZERO);
        }
        assert_eq!(metrics.jobs.discovered.with_label_values(&["fleet"]).get(), 100.0);
        assert_eq!(omitted_targets(), 30);

        drop(replicas);
        assert_eq!(omitted_targets(), 0);
    }
}
