//! Follows the series of each target through both configurations, and counts those that begin or end.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};

use model::labels::{METRIC_NAME, hash_pairs};
use model::{Labels, LabelsBuilder, LayoutBuilder};

use super::derivation::{Derivation, Derived, Gap};
use super::pipeline::{OutlinedPipeline, PathEnd};
use super::{Fate, SeriesComparison, Successor, count_targets, remains};
use crate::deltas;
use crate::impact::Components;
use crate::outline::{Role, TenantRouting};
use crate::pages::TargetSeries;
use crate::report::{Cause, Changes, Destination, Example, Plan, SeriesChange, Tenant};
use crate::targets::{self, NAME};

/// A series as a destination receives it.
struct Sent {
    /// The index of the scraped series.
    row: usize,
    job: usize,
    /// Identifies the destination and the labels.
    hash: u64,
    destination: Destination,
    labels: LabelsBuilder,
}

/// What one configuration does with the series of a target.
#[derive(Default)]
struct Delivery {
    sent: Vec<Sent>,
    /// The rules that drop series, by the index of the scraped series.
    dropped: HashMap<usize, Cause>,
}

/// The series that seem to begin or to end. Another target can still send the same.
#[derive(Default)]
struct Candidates {
    hashes: Vec<u64>,
    examples: Vec<(u64, Example)>,
}

/// The candidates that end and those that begin, by job and destination.
type Groups = BTreeMap<(usize, Destination), [Candidates; 2]>;

/// The result for some targets. It takes about 50 bytes for each series.
pub struct SeriesTally<'a> {
    comparison: &'a SeriesComparison,
    /// Of the running and of the new configuration, like the next field.
    pipelines: [OutlinedPipeline; 2],
    sent: [HashSet<u64>; 2],
    derivations: HashMap<(usize, usize), Derivation>,
    groups: Groups,
    /// The hashes of the affected targets, by job.
    gaps: BTreeMap<(usize, Gap), HashSet<u64>>,
    reported: HashSet<(usize, u64)>,
}

impl<'a> SeriesTally<'a> {
    /// Starts a tally. Each thread needs its own.
    #[must_use]
    pub fn new(comparison: &'a SeriesComparison) -> Self {
        Self {
            comparison,
            pipelines: Default::default(),
            sent: Default::default(),
            derivations: HashMap::new(),
            groups: Groups::new(),
            gaps: BTreeMap::new(),
            reported: HashSet::new(),
        }
    }

    /// Adds all series of a target.
    pub fn add(&mut self, scraped: &TargetSeries) {
        let comparison = self.comparison;
        let Some(description) = deltas::decode(std::slice::from_ref(&scraped.target)).next() else { return };
        let labels = without_name(&description);
        let series = decode_series(scraped, &labels);

        let Some(&index) = comparison.running_jobs.get(&scraped.job) else {
            return self.keep(scraped, series);
        };
        let job = &comparison.jobs[index];
        let hash = description.stable_hash();
        self.reported.insert((index, hash));

        let itself = [Successor { job: index, target: None }];
        let successors = match (job.successors.get(&hash), job.unlisted) {
            (Some(successors), _) => Some(&successors[..]),
            _ if job.unknown.contains(&hash) => None,
            (None, Fate::Remains) => Some(&itself[..]),
            (None, Fate::Ends) => Some(&[][..]),
            (None, Fate::Unknown) => {
                self.add_gap(index, Gap::Unlisted, hash);
                None
            }
        };

        let successors = successors.filter(|successors| job.changes_path || !remains(successors, index));
        let after = successors.and_then(|successors| {
            self.deliver_to_successors(index, scraped, (&labels, hash), &series, successors)
        });
        let Some(after) = after else { return self.keep(scraped, series) };

        let mut before = Delivery::default();
        before.add(
            &mut self.pipelines[0],
            &comparison.old,
            (&scraped.job, index),
            series.into_iter().map(Ok),
        );

        let is_same_target = successors
            .into_iter()
            .flatten()
            .any(|successor| successor.job == index && successor.target.is_none());
        self.count(&before, &after, is_same_target);
    }

    /// Records series that remain, or may remain, even if another target stops sending them.
    fn keep(&mut self, scraped: &TargetSeries, series: Vec<LabelsBuilder>) {
        let mut delivery = Delivery::default();
        // They are counted for no job.
        delivery.add(
            &mut self.pipelines[0],
            &self.comparison.old,
            (&scraped.job, 0),
            series.into_iter().map(Ok),
        );

        for sent in &mut self.sent {
            sent.extend(delivery.sent.iter().map(|series| series.hash));
        }
    }

    /// Returns `None` if the series of a successor are unknown.
    fn deliver_to_successors(
        &mut self,
        index: usize,
        scraped: &TargetSeries,
        (labels, hash): (&Labels, u64),
        series: &[LabelsBuilder],
        successors: &[Successor],
    ) -> Option<Delivery> {
        let comparison = self.comparison;
        let mut delivery = Delivery::default();

        for successor in successors {
            let id = &comparison.jobs[successor.job].id;
            let (old, new) = (comparison.old.get(&scraped.job)?, comparison.new.get(id)?);
            let derivation =
                self.derivations.entry((index, successor.job)).or_insert_with(|| Derivation::new(old, new));
            let new_labels = successor.target.as_ref().map_or_else(|| labels.clone(), without_name);

            let result = derivation.apply(scraped, series, [labels, &new_labels]).map(|(derived, gap)| {
                delivery.add(
                    &mut self.pipelines[1],
                    &comparison.new,
                    (id, successor.job),
                    derived.into_iter(),
                );
                gap
            });
            if let Ok(Some(gap)) | Err(gap) = result {
                self.add_gap(successor.job, gap, hash);
            }
            result.ok()?;
        }
        Some(delivery)
    }

    fn add_gap(&mut self, job: usize, gap: Gap, target: u64) {
        self.gaps.entry((job, gap)).or_default().insert(target);
    }

    fn count(&mut self, before: &Delivery, after: &Delivery, is_same_target: bool) {
        let hashes = [before, after]
            .map(|delivery| delivery.sent.iter().map(|sent| sent.hash).collect::<HashSet<_>>());

        for (side, delivery) in [before, after].into_iter().enumerate() {
            for sent in &delivery.sent {
                if !self.sent[side].insert(sent.hash) || hashes[1 - side].contains(&sent.hash) {
                    continue;
                }

                let candidates =
                    &mut self.groups.entry((sent.job, sent.destination.clone())).or_default()[side];
                candidates.hashes.push(sent.hash);
                if candidates.examples.len() < self.comparison.max_examples {
                    let job = &self.comparison.jobs[sent.job];
                    let dropping = after.dropped.get(&sent.row).filter(|cause| {
                        side == 0 && before.dropped.get(&sent.row).is_none_or(|old| old.text != cause.text)
                    });
                    let causes = if is_same_target {
                        [&job.path_cause, &job.target_cause]
                    } else {
                        [&job.target_cause, &job.path_cause]
                    };
                    let cause = dropping.or(causes.into_iter().flatten().next()).cloned();
                    candidates.examples.push((
                        sent.hash,
                        Example { cause, ..targets::example(sent.labels.iter(), METRIC_NAME) },
                    ));
                }
            }
        }
    }

    /// Adds the result for other targets.
    pub fn merge(&mut self, other: Self) {
        for (own, other) in self.sent.iter_mut().zip(other.sent) {
            own.extend(other);
        }
        for (key, sides) in other.groups {
            for (own, other) in self.groups.entry(key).or_default().iter_mut().zip(sides) {
                own.hashes.extend(other.hashes);
                own.examples.extend(other.examples);
            }
        }
        for (key, targets) in other.gaps {
            self.gaps.entry(key).or_default().extend(targets);
        }
        self.reported.extend(other.reported);
    }

    /// Adds the series to the plan.
    pub fn finish(mut self, plan: &mut Plan) {
        let comparison = self.comparison;
        let mut counted = HashSet::new();

        for ((index, destination), [end, begin]) in std::mem::take(&mut self.groups) {
            let job = &comparison.jobs[index];
            let [end, begin] = [(end, &self.sent[1]), (begin, &self.sent[0])].map(|(candidates, others)| {
                candidates.confirm(others, &mut counted, comparison.max_examples)
            });
            if end.count + begin.count == 0 {
                continue;
            }

            if let Some(limit) = &job.limit {
                plan.add_unknown(&job.id, format!("its series are counted without the budgets of {limit}"));
            }
            let mut jobs = comparison
                .new
                .get(&job.id)
                .into_iter()
                .chain(job.old_id.as_ref().and_then(|id| comparison.old.get(id)));
            if jobs.any(|job| matches!(&job.role, Role::Scrape(job) if job.is_replicated)) {
                plan.add_unknown(&job.id, "only the series of its first replica are counted");
            }
            plan.jobs
                .entry(job.id.clone())
                .or_insert_with(|| job.summary.clone())
                .series
                .push(SeriesChange { destination, begin, end });
        }

        for (index, job) in comparison.jobs.iter().enumerate() {
            let needed = job
                .successors
                .iter()
                .filter(|(_, successors)| job.changes_path || !remains(successors, index));
            for (target, _) in needed.filter(|(target, _)| !self.reported.contains(&(index, **target))) {
                self.gaps.entry((index, Gap::Unreported)).or_default().insert(*target);
            }
        }
        for ((job, gap), targets) in self.gaps {
            plan.add_unknown(
                &comparison.jobs[job].id,
                format!("for {}, {}", count_targets(targets.len()), gap.description()),
            );
        }
    }
}

impl Candidates {
    /// Counts those that the other configuration does not send, and that no other job has counted.
    fn confirm(mut self, others: &HashSet<u64>, counted: &mut HashSet<u64>, max_examples: usize) -> Changes {
        self.examples.retain(|(hash, _)| !others.contains(hash) && !counted.contains(hash));
        let count =
            self.hashes.into_iter().filter(|hash| !others.contains(hash) && counted.insert(*hash)).count();

        let mut examples: Vec<Example> = self.examples.into_iter().map(|(_, example)| example).collect();
        examples.sort();
        examples.dedup_by(|first, second| (&first.name, &first.labels) == (&second.name, &second.labels));
        examples.truncate(max_examples);
        Changes { count, examples }
    }
}

impl Delivery {
    /// Follows the series of the job with this ID and index.
    fn add<'a>(
        &mut self,
        pipeline: &mut OutlinedPipeline,
        components: &Components,
        (id, job): (&str, usize),
        series: impl Iterator<Item = Derived<'a>>,
    ) {
        let (mut layout, mut rows) = (LayoutBuilder::default(), Vec::new());
        for (row, series) in series.enumerate() {
            match series {
                Ok(labels) => rows.extend(layout.push(labels.iter()).ok().map(|()| row)),
                Err(cause) => drop(self.dropped.insert(row, cause.clone())),
            }
        }

        let entry = pipeline.entry(components, id);
        for (series, row) in layout.finish().iter().zip(rows) {
            for (end, mut labels) in pipeline.follow(entry, series) {
                match end {
                    PathEnd::Dropped(cause) => drop(self.dropped.insert(row, cause.clone())),
                    PathEnd::Sent(destination, routing) => {
                        let tenant = routing
                            .as_ref()
                            .map(|routing| route(routing, &mut labels))
                            .or_else(|| destination.tenant.clone());
                        let destination = Destination { address: destination.address.clone(), tenant };
                        let hash = BuildHasherDefault::<DefaultHasher>::default()
                            .hash_one((destination.identity(), hash_pairs(labels.iter())));
                        self.sent.push(Sent { row, job, hash, destination, labels });
                    }
                }
            }
        }
    }
}

/// Returns the tenant that a label selects, and removes the label if the endpoint does.
fn route(routing: &TenantRouting, labels: &mut LabelsBuilder) -> Tenant {
    let Some(tenant) =
        labels.get(&routing.label).filter(|tenant| delivery::is_valid_tenant(tenant)).map(str::to_owned)
    else {
        return Tenant::Name(routing.default.clone());
    };

    if routing.drops_label {
        labels.remove(&routing.label);
    }
    Tenant::Name(tenant)
}

impl Destination {
    /// Returns what is equal for the same tenant, whether a header or a label selects it.
    fn identity(&self) -> (&str, Option<Tenant>) {
        let tenant = self.tenant.as_ref().map(|tenant| match tenant {
            Tenant::Name(name) => crate::outline::header_tenant(name),
            tenant => tenant.clone(),
        });
        (&self.address, tenant)
    }
}

fn decode_series(scraped: &TargetSeries, target: &Labels) -> Vec<LabelsBuilder> {
    let mut current: LabelsBuilder = target.iter().collect();
    let next = |delta| {
        deltas::apply(delta, &mut current);
        current.clone()
    };
    scraped.series.iter().map(next).collect()
}

fn without_name(description: &Labels) -> Labels {
    description.iter().filter(|(name, _)| *name != NAME).collect()
}
