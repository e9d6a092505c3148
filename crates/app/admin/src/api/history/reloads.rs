//! Describes the effect of each reload, and finds the jobs that have lost all their targets through one.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use component::Targets;
use node_state::numbers::number;
use node_state::topology;
use parking_lot::Mutex;
use runtime::{Change, Controller, TargetCounts};
use scrape::TargetRegistry;
use syntax::FromValue as _;

/// For this long after a reload, changes in the targets of the affected jobs count as its effect. A changed
/// discovery needs some time for its first result.
const EFFECT_WINDOW: Duration = Duration::from_secs(60);
/// How long a job may have no targets before that is a problem, if the reload has changed a discovery.
const MIN_EMPTY_TIME: Duration = Duration::from_secs(15);
/// How long the problem lasts at most. It equals the retention of the history, which has its cause.
const MAX_EMPTY_TIME: Duration = Duration::from_secs(24 * 3600);
/// The number of components that a description names in each of its parts.
const MAX_EXAMPLES: usize = 2;
/// The components that take `targets` and are not in the registry of scrapes.
const OTHER_JOBS: [&str; 2] = ["loki.source.", "pyroscope."];
/// The components whose targets follow from their arguments at once.
const IMMEDIATE: [&str; 3] = ["discovery.relabel.", "prometheus.scrape.", "prometheus.relabel."];

/// Returns the number of targets of each job, including those that other nodes own.
pub(super) fn count_targets(controller: &Controller, registry: &TargetRegistry) -> TargetCounts {
    let ids: HashSet<Arc<str>> = controller.component_ids().into_iter().collect();
    let mut counts = TargetCounts::new();

    // The pools of the Operator's components have IDs below that of their component.
    for (pool, count) in registry.known_counts() {
        let parents = pool.rmatch_indices('/').map(|(end, _)| &pool[..end]);
        if let Some(id) = std::iter::once(&*pool).chain(parents).find(|id| ids.contains(*id)) {
            *counts.entry(id.to_owned()).or_default() += count;
        }
    }

    let count = |id: &Arc<str>| {
        let arguments = controller.arguments(id)?.to_body();
        Some((id.to_string(), Targets::from_value(topology::attribute(&arguments, "targets")?).ok()?.0.len()))
    };
    counts.extend(ids.iter().filter(|id| is_any_of(id, &OTHER_JOBS)).filter_map(count));
    counts
}

/// Returns whether a component's name starts with one of `prefixes`.
fn is_any_of(id: &str, prefixes: &[&str]) -> bool {
    let local_id = id.rsplit('/').next().unwrap_or_default();
    prefixes.iter().any(|prefix| local_id.starts_with(prefix))
}

/// A job that has had no targets since a reload.
#[derive(Clone)]
pub(crate) struct EmptiedJob {
    pub targets_before: usize,
    pub since: SystemTime,
    /// The hash of the configuration that the reload has applied.
    pub configuration: String,
    /// How long its targets may still be on their way.
    grace: Duration,
}

/// A cloneable handle to the emptied jobs, by component ID.
#[derive(Clone, Default)]
pub(crate) struct EmptiedJobs(Arc<Mutex<BTreeMap<String, EmptiedJob>>>);

impl EmptiedJobs {
    /// Returns the jobs that are empty now, and have been for long enough.
    pub fn current(&self, controller: &Controller, registry: &TargetRegistry) -> Vec<(String, EmptiedJob)> {
        let change = controller.loads().borrow().change.clone();
        if let Some(change) = change {
            self.update(controller, registry, &change);
        }

        let jobs = self.0.lock();
        let lasting = jobs.iter().filter(|(_, job)| age(job.since) >= job.grace);
        lasting.map(|(id, job)| (id.clone(), job.clone())).collect()
    }

    /// Compares the jobs with their state before the last reload. Returns the description of its effect, unless
    /// that is final.
    pub(super) fn update(
        &self,
        controller: &Controller,
        registry: &TargetRegistry,
        change: &Change,
    ) -> Option<String> {
        let is_recent = age(change.at) <= EFFECT_WINDOW;
        if !is_recent && self.0.lock().is_empty() {
            return None;
        }

        let counts = count_targets(controller, registry);
        let is_empty = |id: &str| {
            counts.get(id).is_none_or(|count| *count == 0)
                && controller.is_running(id).is_some()
                && !controller.block_contains(id, crate::dead_ends::ALLOW_NO_OUTPUT)
        };

        let mut jobs = self.0.lock();
        jobs.retain(|id, job| is_empty(id) && age(job.since) < MAX_EMPTY_TIME);
        if !is_recent {
            return None;
        }

        let is_immediate = change.added.iter().chain(&change.changed).all(|id| is_any_of(id, &IMMEDIATE));
        let grace = if is_immediate { Duration::ZERO } else { MIN_EMPTY_TIME };
        for (id, &targets_before) in &change.targets_before {
            if targets_before > 0 && change.affected.contains(id.as_str()) && is_empty(id) {
                let configuration = controller.config_hash().unwrap_or_default();
                let job = EmptiedJob { targets_before, since: SystemTime::now(), configuration, grace };
                jobs.entry(id.clone()).or_insert(job);
            }
        }
        Some(describe(change, &counts))
    }
}

fn age(time: SystemTime) -> Duration {
    time.elapsed().unwrap_or_default()
}

/// Lists the jobs whose number of targets has changed, the largest loss first, and then the components.
fn describe(change: &Change, counts: &TargetCounts) -> String {
    let count = |counts: &TargetCounts, id: &str| counts.get(id).copied().unwrap_or_default();
    let jobs = change.affected.iter().chain(&change.removed);
    let mut jobs = Vec::from_iter(jobs.map(|id| (id, count(&change.targets_before, id), count(counts, id))));
    jobs.retain(|(_, before, after)| before != after);
    jobs.sort_by_key(|&(_, before, after)| after as i64 - before as i64);

    let jobs = jobs.iter().map(|&(id, before, after)| {
        format!("{id} from {} to {}", number(before as u64), number(after as u64))
    });
    let ids = |ids: &BTreeSet<Arc<str>>| examples(ids.iter().map(ToString::to_string));

    let parts = [
        ("targets of", examples(jobs)),
        ("removed", ids(&change.removed)),
        ("added", ids(&change.added)),
        ("changed", ids(&change.changed)),
    ];
    let parts =
        Vec::from_iter(parts.into_iter().filter_map(|(label, items)| Some(format!("{label} {}", items?))));
    if parts.is_empty() { "no component changed".to_owned() } else { parts.join("; ") }
}

/// Joins the first items, and counts the others. Returns `None` if there are none.
fn examples(items: impl ExactSizeIterator<Item = String>) -> Option<String> {
    let total = items.len();
    let first = Vec::from_iter(items.take(MAX_EXAMPLES)).join(", ");

    match total {
        0 => None,
        1..=MAX_EXAMPLES => Some(first),
        _ => Some(format!("{first} and {} more", number((total - MAX_EXAMPLES) as u64))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn description_starts_with_the_largest_loss_of_the_affected_jobs() {
        let ids = |ids: &str| ids.split_whitespace().map(Arc::from).collect();
        let counts = |counts: [usize; 4]| {
            ["a", "b", "c", "other"].map(str::to_owned).into_iter().zip(counts).collect()
        };
        let change = Change {
            at: SystemTime::now(),
            added: ids(""),
            changed: ids("rules"),
            removed: ids("c"),
            affected: ids("rules a b"),
            targets_before: counts([1, 20, 3, 100]),
        };

        assert_eq!(
            describe(&change, &counts([2, 0, 0, 0])),
            "targets of b from 20 to 0, c from 3 to 0 and 1 more; removed c; changed rules"
        );
    }
}
