//! Starts loads and publishes their outcome.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use component::{ErrorKind, SourceStatus};
use tokio::time::Instant;

use super::apply::is_local_import;
use super::{Engine, LoadTrigger, imports};
use crate::error::{Findings, LoadError, LoadReport};
use crate::import::ImportedFile;
use crate::notices;
use crate::source::{Source, SourceError};
use crate::source_map::SourceMap;
use crate::status::{Change, full_hash};

/// The first delay before a failed source is loaded again. It is below the watcher's polling interval.
const MIN_RETRY_DELAY: Duration = Duration::from_secs(5);
const MAX_RETRY_DELAY: Duration = Duration::from_secs(60);
/// Applies after a switch was undone, because each such attempt disturbs the changed components.
const MAX_DISRUPTIVE_RETRY_DELAY: Duration = Duration::from_secs(600);

/// The backoff for a source that keeps failing.
#[derive(Default)]
pub(super) struct Retry {
    delay: Duration,
    is_disruptive: bool,
}

impl Retry {
    pub fn switched_back(&mut self) {
        self.is_disruptive = true;
    }

    fn next(&mut self) -> Instant {
        let is_disruptive = std::mem::take(&mut self.is_disruptive);
        let limit = if is_disruptive { MAX_DISRUPTIVE_RETRY_DELAY } else { MAX_RETRY_DELAY };
        self.delay = (self.delay * 2).clamp(MIN_RETRY_DELAY, limit);
        Instant::now() + self.delay
    }
}

impl Engine {
    /// Reads the last source again and loads it.
    pub(super) async fn reload(&mut self) -> Result<LoadReport, LoadError> {
        let source = self.source.clone().ok_or(LoadError::NothingLoaded)?;
        match self.run_blocking(move || source.reread()).await? {
            Ok(source) => self.load(source, LoadTrigger::User).await,
            Err(error) => {
                self.record_read_error(&error);
                Err(error.into())
            }
        }
    }

    fn record_read_error(&self, error: &SourceError) {
        self.shared.metrics.record_failed_load();
        self.shared.status.send_modify(|status| {
            status.attempts += 1;
            status.finished_at = Some(SystemTime::now());
            status.attempted_hash = None;
            status.error = Some(error.to_string());
            status.error_kind = error.kind();
        });
    }

    /// Loads a source and records the outcome.
    pub(super) async fn load(
        &mut self,
        source: Source,
        trigger: LoadTrigger,
    ) -> Result<LoadReport, LoadError> {
        self.shared.metrics.evaluating.set(1.0);
        self.wait_for_evaluations().await;
        self.source = Some(source.clone());
        let hash = Some(source.hash().to_owned());
        let map = source.map().clone();

        let mut outcome = self.replace(source, trigger).await;
        self.review(&mut outcome, &map).await;
        if outcome.is_ok() {
            self.replan_error = None;
        }
        self.record(hash, outcome.as_ref().err(), trigger);
        outcome
    }

    /// Publishes the outcome of a load, unless it only repeats a failure without being requested.
    fn record(&mut self, hash: Option<String>, error: Option<&LoadError>, trigger: LoadTrigger) {
        let message = error.map(ToString::to_string);
        let is_same = {
            let status = self.shared.status.borrow();
            status.attempted_hash == hash && status.error.is_some() && message.is_some()
        };
        if !is_same {
            self.retry.delay = Duration::ZERO;
        }
        let retry_at = error.map(|_| self.retry.next());

        self.shared.status.send_if_modified(|status| {
            status.retry_at = retry_at;
            status.attempted_imports.clone_from(&self.attempted_imports);
            if is_same && status.error == message && trigger != LoadTrigger::User {
                return false;
            }

            match error {
                None => self.shared.metrics.record_successful_load(),
                Some(_) => self.shared.metrics.record_failed_load(),
            }
            if error.is_none_or(LoadError::is_applied) {
                status.running_hash.clone_from(&hash);
            }
            status.attempts += 1;
            status.finished_at = Some(SystemTime::now());
            status.attempted_hash = hash;
            status.error = message;
            status.error_kind = error.map_or(ErrorKind::Other, LoadError::kind);
            true
        });
    }

    /// Remembers the files that a plan has read, for the status of its load.
    pub(super) fn read_imports(&mut self, files: &[ImportedFile]) {
        let hashes = files.iter().filter_map(|file| Some((file.path.clone(), file.hash.clone()?)));
        self.attempted_imports = hashes.collect();
    }

    /// Records that the graph of `source` is running. Subscribers learn of a load when it is recorded.
    pub(super) fn set_running(&mut self, source: &Source, change: Option<Change>, trigger: LoadTrigger) {
        let hash = Some(full_hash(source, &self.graph));
        self.running = Some(source.clone());

        self.shared.status.send_if_modified(|status| {
            let is_changed = status.full_hash != hash;
            if let Some(change) = change.filter(|_| is_changed || trigger == LoadTrigger::User) {
                status.change = Some(Arc::new(change));
            }
            status.full_hash = hash;
            is_changed && trigger == LoadTrigger::Content
        });
    }

    /// Applies the controller's [`Review`](crate::Review) to the findings of a load.
    async fn review(&self, outcome: &mut Result<LoadReport, LoadError>, map: &SourceMap) {
        let Some(&review) = self.shared.review.get() else { return };
        let is_applied = outcome.as_ref().map_or_else(LoadError::is_applied, |_| true);
        let findings = match outcome {
            Ok(report) => &mut report.warnings,
            Err(LoadError::Rejected(findings) | LoadError::Degraded(findings)) => findings,
            Err(_) => return,
        };

        let Findings { diagnostics, sources } = findings.clone();
        if let Ok(reviewed) = self.run_blocking(move || review(diagnostics, &sources)).await {
            if is_applied {
                let graph = self.shared.graph.read().clone();
                let added = reviewed
                    .iter()
                    .filter(|found| findings.diagnostics.iter().all(|old| old.message != found.message));
                *self.shared.lints.write() =
                    added.filter_map(|lint| notices::attribute(graph.nodes(), lint)).collect();
            }

            findings.diagnostics = map.relocate_all(reviewed);
        }
    }

    /// Reloads the running source with its newest imported definitions and `foreach` items.
    pub(super) async fn replan(&mut self) {
        let changed = std::mem::take(&mut self.needs_replan);
        let Some(source) = self.running.clone() else { return };
        self.wait_for_evaluations().await;
        let outcome = self.replace(source, LoadTrigger::Content).await;
        self.record_changed_files(outcome.as_ref().err());

        match outcome {
            Ok(report) => {
                self.replan_error = None;
                tracing::info!(components = report.components, "applied changed imports or foreach items");
            }
            Err(LoadError::Stopped) => {}
            Err(error) => {
                let reason = error.to_string();
                if self.replan_error.replace(reason.clone()).as_ref() != Some(&reason) {
                    tracing::error!(error = reason, "failed to fully apply changed imports or foreach items");
                }
                if error.is_applied() {
                    return;
                }
                for node in changed.iter().filter_map(|id| self.graph.get(id)) {
                    node.live.evaluation_failed(error.kind().error(&reason));
                    imports::report_status(node, SourceStatus::Rejected(reason.clone()));
                }
            }
        }
    }

    /// Records a replan as a load if it has read other files or has resolved an error. The status of a
    /// rejected source stays, because the replan has used the running one.
    fn record_changed_files(&mut self, error: Option<&LoadError>) {
        let status = self.shared.status.borrow().clone();
        if status.attempted_hash != status.running_hash {
            return;
        }

        // Content from a server has the health of its import instead.
        let has_rejected_file =
            self.graph.nodes().iter().any(|node| {
                node.rejection.is_some() && is_local_import(node.kind, node.is_static, &node.module)
            });
        let error = error.filter(|_| has_rejected_file);
        if status.attempted_imports != self.attempted_imports || status.error.is_some() != error.is_some() {
            self.record(status.running_hash, error, LoadTrigger::Content);
        }
    }

    /// Runs blocking work outside the data path.
    pub(super) async fn run_blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, LoadError> {
        // The work does not panic, so an error means that the data runtime is shutting down.
        self.data.spawn_blocking(work).await.map_err(|_| LoadError::Stopped)
    }
}
