//! Reports the state of a component and of its monitors: as health, metrics and Events.

use component::{ClassifiedError, Setup};
use kubernetes::WatchStatus;

use super::problems::{self, NO_TARGETS, ProblemKey, Problems, Reason};
use super::running::RunningJob;
use super::{MonitorKind, Operator, targets};

impl<K: MonitorKind> Operator<K> {
    pub(super) fn report_health(&mut self, setup: &Setup, statuses: &[WatchStatus], monitors_synced: bool) {
        let shortage = self.targets.shortage().map(ClassifiedError::from);
        let errors: Vec<ClassifiedError> =
            statuses.iter().filter_map(WatchStatus::failure).chain(shortage).collect();
        let failures: Vec<String> = errors.iter().map(ToString::to_string).collect();
        let missing: Vec<String> = statuses.iter().filter_map(WatchStatus::missing).collect();
        self.failure_log.update(setup.id(), &failures.join("; "));
        // Without the block, this node may have targets that no peer scrapes, so a failure must not delay it.
        let is_awaited =
            self.arguments.clustering.as_ref().map_or(failures.is_empty(), |block| block.enabled);
        let is_complete = self.is_synced && failures.is_empty() && !self.discoveries.is_loading();
        match &self.discovery {
            Some(status) if is_complete || !is_awaited => status.complete(),
            Some(status) => status.incomplete(&failures, self.jobs.values().map(RunningJob::targets).sum()),
            None => {}
        }
        if !failures.is_empty() {
            return setup.health().unhealthy(ClassifiedError::join(&errors));
        }
        if !monitors_synced {
            return setup.health().healthy(format!("loading {}", K::RESOURCE.plural));
        }
        let problems = self.problems(setup);
        self.publish(&problems);
        self.report_monitors(setup, &problems, missing);
    }

    fn problems(&self, setup: &Setup) -> Problems {
        let mut problems = Problems::new();
        for (parsed, info) in self.monitors.iter().zip(&self.monitor_infos) {
            let mut add = |reason, message| {
                let key = ProblemKey { namespace: info.namespace.clone(), name: info.name.clone(), reason };
                problems.insert(key, message);
            };

            let is_loaded = parsed.jobs.keys().all(|job| self.jobs.contains_key(job));
            if info.reconcile_error.is_empty() {
                if info.targets == 0 && is_loaded && self.targets.is_complete() {
                    add(Reason::NoTargets, NO_TARGETS.to_owned());
                }
            } else if !parsed.awaits_secrets {
                add(Reason::InvalidConfiguration, info.reconcile_error.clone());
            }
            if let Some(limit) = parsed.jobs.keys().find_map(|job| problems::exceeded_limit(setup, job)) {
                add(Reason::LimitExceeded, limit);
            }
        }
        problems
    }

    fn publish(&mut self, problems: &Problems) {
        let invalid = self.monitor_infos.iter().filter(|info| !info.reconcile_error.is_empty());
        self.invalid_monitors.set(invalid.count() as i64);
        self.problem_gauge.publish(problems);

        if self.arguments.emit_events {
            let monitor_of = |key: &ProblemKey| self.monitors.get(&key.namespace, &key.name);
            self.events.send(problems, monitor_of, &self.arguments.client.access());
        }
    }

    /// Sets the health of a component whose watches work. `missing` describes resources that do not exist.
    fn report_monitors(&self, setup: &Setup, problems: &Problems, missing: Vec<String>) {
        let targets: usize = self.jobs.values().map(RunningJob::targets).sum();
        let mut parts =
            vec![format!("{} {} with {targets} targets", self.monitor_infos.len(), K::RESOURCE.plural)];
        parts.extend(missing);
        parts.extend(self.targets.warnings());
        for (reason, phrase) in [
            (Reason::InvalidConfiguration, "could not be fully applied"),
            (Reason::LimitExceeded, "exceed a limit"),
            (Reason::NoTargets, "match no targets"),
        ] {
            let summary = problems::summarize(problems, reason);
            parts.extend(summary.map(|(count, details)| format!("{count} {phrase} {details}")));
        }

        let unhealthy_jobs = self.unhealthy_jobs();
        if let Some((_, name, reason)) = unhealthy_jobs.first() {
            let namespaces =
                problems::list_namespaces(unhealthy_jobs.iter().map(|(namespace, ..)| *namespace));
            parts.push(format!(
                "{} jobs are unhealthy {namespaces}, for example {name}: {reason}",
                unhealthy_jobs.len()
            ));
        }
        let event_failure = self.events.failure().filter(|_| self.arguments.emit_events);
        parts.extend(event_failure.map(str::to_owned));

        let parts = parts.join(", ");
        if let Some((_, _, reason)) = unhealthy_jobs.first()
            && unhealthy_jobs.len() == self.jobs.values().filter(|job| job.targets() > 0).count()
        {
            setup.health().unhealthy(reason.kind.error(parts));
        } else if let Some(shortage) =
            targets::describe_shortage(self.jobs.iter().map(|(name, job)| (job.missing_bytes(), name)))
        {
            setup.health().degraded(format!("{parts}, {shortage}"));
        } else if !self.logged_errors.is_empty() || event_failure.is_some() {
            setup.health().degraded(parts);
        } else {
            setup.health().healthy(parts);
        }
    }

    /// Returns the namespace, name and error of each unhealthy job.
    fn unhealthy_jobs(&self) -> Vec<(&str, &str, ClassifiedError)> {
        let jobs = self.monitors.iter().flat_map(|parsed| {
            parsed.jobs.keys().map(|name| (parsed.monitor.namespaced_name().0, name.as_str()))
        });
        jobs.filter_map(|(namespace, name)| Some((namespace, name, self.jobs.get(name)?.failure()?)))
            .collect()
    }
}
