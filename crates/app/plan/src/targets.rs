//! Compares the targets of each job.

use std::collections::{BTreeSet, HashMap, HashSet};

use model::{Labels, LabelsBuilder};
use prometheus_components::scrape::Arguments;
use runtime::EvaluatedBlock;
use scrape::Target;

use crate::causes::TargetCauses;
use crate::deltas::redact;
use crate::impact::Impact;
use crate::outline::{Component, Role, targets_argument, typed_arguments};
use crate::report::{Changes, Example, JobChange, Plan};
use crate::values::{MASK, with_equal_masks};

/// The label of a description that holds the URL, the path or the container.
pub(super) const NAME: &str = "__target__";
/// The labels that name a target that is not scraped. The first group with any of its labels applies.
const NAMING_LABELS: [&[&str]; 5] = [
    &["__path__"],
    &["__meta_docker_container_id"],
    &["__pod_namespace__", "__pod_name__", "__pod_container_name__"],
    &["__meta_kubernetes_namespace", "__meta_kubernetes_pod_name", "__meta_kubernetes_pod_container_name"],
    &["__address__", "address"],
];

/// The internal labels that determine what is collected or where it goes.
const DESCRIBED_INTERNAL_LABELS: [&str; 3] = ["__path_exclude__", "__replica__", "__tenant_id__"];

/// Describes a scraped target by its URL and the labels of its series.
pub(super) fn describe_scraped(target: &Target) -> Labels {
    describe(&with_equal_masks(&target.url), &target.labels)
}

fn describe(name: &str, labels: &Labels) -> Labels {
    let public =
        labels.iter().filter(|(name, _)| !name.starts_with("__") || DESCRIBED_INTERNAL_LABELS.contains(name));
    public.chain([(NAME, name)]).map(|(name, value)| (name, redact(name, value).into_owned())).collect()
}

/// Returns the name of a target that is not scraped.
pub(super) fn name_of(labels: &LabelsBuilder) -> String {
    let values =
        |names: &&[&str]| names.iter().filter_map(|name| labels.get(name)).collect::<Vec<_>>().join("/");
    NAMING_LABELS.iter().map(values).find(|name| !name.is_empty()).unwrap_or_else(|| "target".to_owned())
}

/// Describes the valid targets of a job. It can repeat some.
pub(super) fn of_job(block: &EvaluatedBlock) -> impl Iterator<Item = Labels> {
    let config =
        typed_arguments::<Arguments>(block).and_then(|arguments| arguments.target_config(&block.id).ok());
    let members: Vec<_> = targets_argument(block).iter().flat_map(|list| list.members().cloned()).collect();

    members.into_iter().filter_map(move |member| {
        let labels = member.labels();
        match &config {
            Some(config) => Target::new(&labels, config).ok().map(|target| describe_scraped(&target)),
            None => Some(describe(&name_of(&labels.to_builder()), &labels)),
        }
    })
}

pub(super) fn name(target: &Labels) -> &str {
    target.get(NAME).unwrap_or_default()
}

/// The targets of a job in both configurations.
#[derive(Default)]
pub(super) struct JobTargets<'a> {
    pub old: Option<&'a Component>,
    pub new: Option<&'a Component>,
    pub kept: Vec<Labels>,
    pub added: Vec<Labels>,
    pub removed: Vec<Labels>,
    /// Each as it is now, and after a reload.
    pub relabeled: Vec<(Labels, Labels)>,
    /// The number of targets that are not listed, because monitors define them.
    monitored: usize,
}

impl JobTargets<'_> {
    pub fn is_unchanged(&self) -> bool {
        self.added.is_empty()
            && self.removed.is_empty()
            && self.relabeled.is_empty()
            && self.old.is_some() == self.new.is_some()
    }

    /// The job that the plan lists.
    pub fn component(&self) -> Option<&Component> {
        self.new.or(self.old)
    }

    /// Returns the entry of the plan, without its changes.
    pub fn summary(&self) -> JobChange {
        let remaining = self.kept.len() + self.relabeled.len();
        let targets_before = remaining + self.removed.len() + self.monitored;
        let targets_after = remaining + self.added.len() + self.new.map_or(0, |_| self.monitored);

        JobChange {
            kind: self.component().and_then(|job| job.job).unwrap_or_default(),
            location: self.component().map(|job| job.location.clone()).unwrap_or_default(),
            targets_before,
            targets_after,
            loses_all_targets: self.new.is_some() && targets_before > 0 && targets_after == 0,
            ..JobChange::default()
        }
    }

    /// Pairs removed and added targets that have the same `key`.
    fn pair(&mut self, key: impl Fn(&Labels) -> u64) {
        let mut candidates: HashMap<u64, Vec<Labels>> = HashMap::new();
        for target in std::mem::take(&mut self.removed).into_iter().rev() {
            candidates.entry(key(&target)).or_default().push(target);
        }

        for new in std::mem::take(&mut self.added) {
            match candidates.get_mut(&key(&new)).and_then(Vec::pop) {
                Some(old) => self.relabeled.push((old, new)),
                None => self.added.push(new),
            }
        }
        self.removed = candidates.into_values().flatten().collect();
        self.removed.sort();
    }
}

/// Adds the changed targets to the plan, and returns the jobs whose targets are known.
pub(super) fn compare<'a>(
    impact: &'a Impact<'_>,
    max_examples: usize,
    plan: &mut Plan,
) -> Vec<JobTargets<'a>> {
    let mut jobs = Vec::new();

    for (old, new) in pair_jobs(impact) {
        let Some(job) = compare_job(impact, old, new, plan) else { continue };
        if let Some(component) = job.component().filter(|_| !job.is_unchanged()) {
            plan.jobs.insert(component.id.clone(), report(impact, &job, max_examples));
        }
        jobs.push(job);
    }
    jobs
}

/// Pairs the jobs by their ID, or else by their `job_name`.
fn pair_jobs<'a>(impact: &'a Impact<'_>) -> Vec<(Option<&'a Component>, Option<&'a Component>)> {
    let job_name = |component: &'a Component| match &component.role {
        Role::Scrape(job) => Some(&job.job_name),
        _ => None,
    };
    let mut removed: Vec<_> =
        impact.old.values().filter(|old| old.job.is_some() && impact.is_removed(&old.id)).collect();

    let mut pairs = Vec::new();
    for new in impact.new.values() {
        let same_id = impact.old.get(&new.id);
        if new.job.is_none() && same_id.is_none_or(|old| old.job.is_none()) {
            continue;
        }

        let old = same_id.or_else(|| {
            let position =
                removed.iter().position(|old| job_name(new).is_some() && job_name(old) == job_name(new))?;
            Some(removed.remove(position))
        });
        pairs.push((old, Some(new)));
    }

    pairs.extend(removed.into_iter().map(|old| (Some(old), None)));
    pairs
}

/// Returns `None` if the new targets are unknown.
fn compare_job<'a>(
    impact: &Impact<'_>,
    old: Option<&'a Component>,
    new: Option<&'a Component>,
    plan: &mut Plan,
) -> Option<JobTargets<'a>> {
    let before: HashSet<&Labels> =
        old.and_then(|old| impact.running.targets.get(&old.id)).into_iter().flatten().collect();
    let monitored =
        old.and_then(|old| impact.running.monitored_targets.get(&old.id)).copied().unwrap_or_default();
    let mut job = JobTargets { old, new, monitored, ..JobTargets::default() };

    let after: HashSet<Labels> = match new {
        None => HashSet::new(),
        Some(new) if !impact.is_affected(&new.id) => before.iter().copied().cloned().collect(),
        Some(new) if impact.doubt(&new.id).is_some() => return None,
        Some(new) if new.role == Role::Monitors => {
            let is_rewired = old?.changed_settings(new).is_subset(&BTreeSet::from(["forward_to"]));
            return is_rewired.then_some(job);
        }
        Some(new) => of_job(impact.blocks.get(&new.id)?).collect(),
    };

    job.removed = before.iter().copied().filter(|target| !after.contains(*target)).cloned().collect();
    (job.kept, job.added) = after.into_iter().partition(|target| before.contains(target));
    job.added.sort();
    job.removed.sort();

    // The label of a running target has the real value, unless that resembles a token.
    if let Some(new) =
        new.filter(|_| !masked_labels(job.added.iter()).is_subset(&masked_labels(before.iter().copied())))
    {
        plan.add_unknown(&new.id, "its targets are unknown, because a label depends on a secret");
        return None;
    }

    job.pair(|target| target.stable_hash_of(|label| label == NAME));
    if matches!(job.component()?.role, Role::Scrape(_)) {
        job.pair(|target| target.stable_hash_of(|label| label != NAME));
    }
    Some(job)
}

fn masked_labels<'a>(targets: impl Iterator<Item = &'a Labels>) -> BTreeSet<&'a str> {
    targets.flat_map(Labels::iter).filter(|(_, value)| value.contains(MASK)).map(|(name, _)| name).collect()
}

fn report(impact: &Impact<'_>, job: &JobTargets<'_>, max_examples: usize) -> JobChange {
    let relabeled = job.relabeled.iter().take(max_examples);
    let listed = job.added.iter().take(max_examples).chain(job.removed.iter().take(max_examples));
    let causes = TargetCauses::find(impact, job, listed.chain(relabeled.clone().map(|(_, new)| new)));

    let explained = |target: &Labels| Example { cause: causes.of(target), ..example(target.iter(), NAME) };
    let changes = |targets: &[Labels]| Changes {
        count: targets.len(),
        examples: targets.iter().take(max_examples).map(explained).collect(),
    };
    let relabeled = relabeled
        .map(|(old, new)| Example { previous: Some(Box::new(example(old.iter(), NAME))), ..explained(new) });

    let mut removed = changes(&job.removed);
    removed.count += if job.new.is_none() { job.monitored } else { 0 };
    JobChange {
        added: changes(&job.added),
        removed,
        relabeled: Changes { count: job.relabeled.len(), examples: relabeled.collect() },
        ..job.summary()
    }
}

/// Converts a label set whose label `name_label` names it.
pub(super) fn example<'a>(labels: impl Iterator<Item = (&'a str, &'a str)>, name_label: &str) -> Example {
    let mut example = Example {
        labels: labels.map(|(name, value)| (name.to_owned(), value.to_owned())).collect(),
        ..Example::default()
    };
    example.name = example.labels.remove(name_label).unwrap_or_default();
    example
}
