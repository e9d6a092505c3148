//! Decides whose series are needed for a plan, and what becomes of each scraped target.

mod derivation;
mod pipeline;
mod tally;

use std::collections::{BTreeSet, HashMap, HashSet};

use model::Labels;

pub use tally::SeriesTally;

use super::causes;
use super::impact::{Components, Impact, downstream};
use super::outline::{Component, Role};
use super::pages::SeriesRequest;
use super::report::{Cause, JobChange, JobKind, Plan};
use super::targets::{self, JobTargets};

/// The arguments of `prometheus.scrape` that take effect through the URL and the labels of its targets.
pub(super) const TARGET_ARGUMENTS: [&str; 6] =
    ["add_job_label", "clustering", "job_name", "metrics_path", "params", "scheme"];
/// Its arguments that do not determine which series there are.
pub(super) const HARMLESS_ARGUMENTS: [&str; 7] = [
    "enable_compression",
    "honor_metadata",
    "honor_timestamps",
    "scrape_failure_log_file",
    "scrape_interval",
    "scrape_timeout",
    "track_timestamps_staleness",
];
/// Its other arguments whose effect is replayed.
const REPLAYED_ARGUMENTS: [&str; 4] = ["forward_to", "honor_labels", "metric_relabel_config", "sample_limit"];

/// A target of the new configuration that gets the same response as a running one.
struct Successor {
    /// The index of its job.
    job: usize,
    /// Its description, unless that is the same.
    target: Option<Labels>,
}

/// A scrape job in both configurations.
struct Job {
    /// The ID under which the plan lists it.
    id: String,
    old_id: Option<String>,
    summary: JobChange,
    /// Whether the same response results in other series.
    changes_path: bool,
    /// The successors of each running target whose series are known, by the hash of its description.
    successors: HashMap<u64, Vec<Successor>>,
    /// What becomes of a target that is not among them, such as one that only another node has.
    unlisted: Fate,
    /// The running targets whose series are unknown afterwards.
    unknown: BTreeSet<u64>,
    target_cause: Option<Cause>,
    path_cause: Option<Cause>,
    /// A `prometheus.limit` on its path.
    limit: Option<String>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Fate {
    Remains,
    Ends,
    Unknown,
}

/// Compares the series of the running targets with those that a reload makes of them.
pub struct SeriesComparison {
    old: Components,
    new: Components,
    jobs: Vec<Job>,
    /// The indexes of the jobs by their running ID.
    running_jobs: HashMap<String, usize>,
    /// The running IDs of the jobs whose series are requested.
    needed_jobs: BTreeSet<String>,
    max_examples: usize,
}

impl SeriesComparison {
    pub(super) fn new(
        impact: &Impact<'_>,
        targets: &[JobTargets<'_>],
        max_examples: usize,
        plan: &mut Plan,
    ) -> Self {
        let scraped =
            targets.iter().filter(|job| job.component().is_some_and(|job| job.job == Some(JobKind::Metrics)));
        let (targets, mut jobs): (Vec<_>, Vec<_>) =
            scraped.filter_map(|targets| Some((targets, Job::new(impact, targets, plan)?))).unzip();

        for (index, (job, targets)) in jobs.iter_mut().zip(&targets).enumerate() {
            job.list_successors(index, targets, plan);
        }
        adopt_added_targets(impact, &mut jobs, &targets, plan);

        let running_jobs =
            jobs.iter().enumerate().filter_map(|(index, job)| Some((job.old_id.clone()?, index))).collect();
        let needed_jobs = needed_jobs(impact, &jobs, &targets);
        Self {
            old: impact.old.clone(),
            new: impact.new.clone(),
            needed_jobs,
            jobs,
            running_jobs,
            max_examples,
        }
    }

    /// Returns the request for the series that can change, if there are any.
    #[must_use]
    pub fn request(&self) -> Option<SeriesRequest> {
        (!self.needed_jobs.is_empty())
            .then(|| SeriesRequest { jobs: self.needed_jobs.clone(), ..SeriesRequest::default() })
    }
}

impl Job {
    /// Returns `None` if the series of the job are unknown.
    fn new(impact: &Impact<'_>, targets: &JobTargets<'_>, plan: &mut Plan) -> Option<Self> {
        let id = targets.component()?.id.clone();
        let old_path = targets.old.map(|old| downstream(&impact.old, &old.id)).unwrap_or_default();
        let new_path = targets.new.map(|new| downstream(&impact.new, &new.id)).unwrap_or_default();
        let changes_path = !is_same_path(&old_path, &new_path);

        let doubt = new_path.iter().find_map(|component| impact.doubt(&component.id)).map(str::to_owned);
        let secret_rule = || {
            let mut all =
                old_path.iter().chain(&new_path).filter(|_| changes_path || !targets.is_unchanged());
            all.find(|component| component.has_secret_rule())
                .map(|component| format!("a rule of {} compares with a secret", component.id))
        };
        let settings = || {
            let names = unreplayed_changes(targets.old?, targets.new?);
            (!names.is_empty()).then(|| format!("it changes {}", names.join(", ")))
        };
        if let Some(reason) = doubt.or_else(secret_rule).or_else(settings) {
            plan.add_unknown(&id, format!("its series are unknown, because {reason}"));
            return None;
        }

        let summary = targets.summary();
        let examples =
            plan.jobs.get(&id).into_iter().flat_map(|job| [&job.removed, &job.relabeled, &job.added]);
        Some(Self {
            old_id: targets.old.map(|old| old.id.clone()),
            changes_path,
            successors: HashMap::new(),
            unlisted: match targets.new {
                Some(_) if targets.is_unchanged() => Fate::Remains,
                Some(_) if !summary.loses_all_targets => Fate::Unknown,
                _ => Fate::Ends,
            },
            unknown: BTreeSet::new(),
            target_cause: examples
                .flat_map(|changes| &changes.examples)
                .find_map(|example| example.cause.clone()),
            path_cause: targets.new.and_then(|new| causes::of_path(impact, new)),
            limit: old_path
                .iter()
                .chain(&new_path)
                .find(|component| component.role == Role::Limit)
                .map(|limit| limit.id.clone()),
            summary,
            id,
        })
    }

    fn list_successors(&mut self, index: usize, targets: &JobTargets<'_>, plan: &mut Plan) {
        let successor = |target| vec![Successor { job: index, target }];
        self.successors.extend(targets.kept.iter().map(|target| (target.stable_hash(), successor(None))));
        self.successors.extend(targets.removed.iter().map(|target| (target.stable_hash(), Vec::new())));

        for (old, new) in &targets.relabeled {
            if targets::name(old) == targets::name(new) {
                self.successors.insert(old.stable_hash(), successor(Some(new.clone())));
            } else {
                self.unknown.insert(old.stable_hash());
            }
        }
        if !self.unknown.is_empty() {
            plan.add_unknown(
                &self.id,
                format!("the series of {} with a new URL are unknown", count_targets(self.unknown.len())),
            );
        }
    }
}

/// Returns the jobs that change, and those that scrape the same URLs. Their other targets can send the same
/// series as a changed one.
fn needed_jobs(impact: &Impact<'_>, jobs: &[Job], targets: &[&JobTargets<'_>]) -> BTreeSet<String> {
    let changes = |index: usize| {
        let job = &jobs[index];
        job.changes_path
            || !targets[index].is_unchanged()
            || job.successors.values().any(|successors| !remains(successors, index))
    };
    let urls = |index: usize| {
        let JobTargets { kept, removed, relabeled, .. } = targets[index];
        kept.iter().chain(removed).chain(relabeled.iter().map(|(old, _)| old)).map(targets::name)
    };

    let changed: Vec<usize> = (0..jobs.len()).filter(|index| changes(*index)).collect();
    let changed_urls: HashSet<&str> = changed.iter().flat_map(|index| urls(*index)).collect();

    let overlapping = impact
        .running
        .targets
        .iter()
        .filter(|(_, all)| all.iter().any(|target| changed_urls.contains(targets::name(target))));
    overlapping
        .map(|(id, _)| id.clone())
        .chain(changed.iter().filter_map(|index| jobs[*index].old_id.clone()))
        .collect()
}

/// Whether a target remains in the job with this index, and only there.
fn remains(successors: &[Successor], index: usize) -> bool {
    matches!(successors, [Successor { job, target: None }] if *job == index)
}

/// Derives the series of each added target from a running target with the same URL, if there is one.
fn adopt_added_targets(impact: &Impact<'_>, jobs: &mut [Job], targets: &[&JobTargets<'_>], plan: &mut Plan) {
    if targets.iter().all(|job| job.added.is_empty()) {
        return;
    }

    let mut running: HashMap<&str, Vec<(usize, &Labels)>> = HashMap::new();
    for (index, job) in targets.iter().enumerate() {
        for target in job.old.and_then(|old| impact.running.targets.get(&old.id)).into_iter().flatten() {
            running.entry(targets::name(target)).or_default().push((index, target));
        }
    }

    for (index, job) in targets.iter().enumerate() {
        let mut unknown = 0;
        for added in &job.added {
            let is_similar = |source: usize| {
                targets[source]
                    .old
                    .zip(job.new)
                    .is_some_and(|(old, new)| unreplayed_changes(old, new).is_empty())
            };
            let mut sources = running
                .get(targets::name(added))
                .into_iter()
                .flatten()
                .filter(|(source, _)| is_similar(*source));
            let source =
                sources.find(|(source, target)| jobs[*source].successors.contains_key(&target.stable_hash()));

            match source.and_then(|(source, target)| jobs[*source].successors.get_mut(&target.stable_hash()))
            {
                Some(successors) => successors.push(Successor { job: index, target: Some(added.clone()) }),
                None => unknown += 1,
            }
        }
        if unknown > 0 {
            plan.add_unknown(
                &jobs[index].id,
                format!("the series of {} that no job scrapes yet are unknown", count_targets(unknown)),
            );
        }
    }
}

/// Returns the changed arguments of a job that can change the response of a target, or how it is read.
fn unreplayed_changes<'a>(old: &'a Component, new: &'a Component) -> Vec<&'a str> {
    let known = [&TARGET_ARGUMENTS[..], &HARMLESS_ARGUMENTS, &REPLAYED_ARGUMENTS].concat();
    old.changed_settings(new).into_iter().filter(|name| !known.contains(name)).collect()
}

fn is_same_path(old: &[&Component], new: &[&Component]) -> bool {
    let is_same = |(old, new): (&&Component, &&Component)| {
        (&old.role, &old.receivers, &old.destinations) == (&new.role, &new.receivers, &new.destinations)
    };
    old.len() == new.len() && old.iter().zip(new).all(is_same)
}

fn count_targets(count: usize) -> String {
    format!("{count} target{}", if count == 1 { "" } else { "s" })
}
