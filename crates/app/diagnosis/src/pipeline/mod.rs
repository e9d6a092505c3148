//! A copy of the components behind a scrape that processes only labels. It holds no receiver, so it cannot
//! forward anything.

mod builder;
mod detached;
pub(super) mod endpoint;

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use model::labels::{METRIC_NAME, hash_pairs};
use model::{LabelsBuilder, SeriesRef};
use prometheus_components::enrich::TargetLookup;

use super::report::Step;
use super::rules::RuleChain;
pub(crate) use builder::PipelineBuilder;
pub use detached::DetachedPipeline;

/// The number of operations for one series. Each pair of parallel branches doubles the paths.
const MAX_VISITS: usize = 1_000;

/// The index of a step. Earlier steps of a path have lower indexes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct StepId(usize);

/// The index of an operation.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct OperationId(usize);

/// What a component, or a part of it, does with a series.
enum Action {
    Pass,
    Relabel {
        rules: RuleChain,
        /// The step at which a series ends for each rule.
        ends: Vec<StepId>,
        collision: StepId,
    },
    Enrich(TargetLookup),
    AddMissingLabels(BTreeMap<String, String>),
    /// Drops the series with these hashes.
    Reject(HashSet<u64>, StepId),
    /// Drops the series whose labels this error message quotes.
    RejectQuoted(String, StepId),
    /// Drops the series without these hashes.
    Admit(HashSet<u64>, StepId),
    Aggregate {
        rules: aggregate::Rules,
        keeps_input: bool,
    },
    Send(Endpoint),
    End(StepId),
}

/// The steps at which a series can end in an endpoint.
struct Endpoint {
    /// Identifies the URL and the tenant.
    destination: u64,
    delivery: StepId,
    collision: StepId,
    /// `None` if native histograms are sent.
    native_histogram: Option<StepId>,
    /// Set if a label selects the tenant. The step `delivery` then only stands for those in here.
    tenants: Option<endpoint::TenantSteps>,
}

struct Operation {
    action: Action,
    /// The step that is listed if a series passes.
    passage: Option<StepId>,
    next: Vec<OperationId>,
}

/// A series on one path.
#[derive(Clone)]
pub(crate) struct TracedSeries {
    pub labels: LabelsBuilder,
    /// The last step that changed its name.
    pub renamed_at: Option<StepId>,
    pub is_aggregate: bool,
    /// The first step that gave it the labels of another series.
    collided_at: Option<StepId>,
}

/// The end of one path.
pub(crate) struct Arrival {
    pub step: StepId,
    pub series: TracedSeries,
    /// Identifies the receiver, if the series is queued for one.
    pub destination: Option<u64>,
    /// The steps that the series has passed.
    pub path: Vec<StepId>,
}

/// The operations for the series of one target.
#[derive(Default)]
pub(crate) struct Pipeline {
    steps: Vec<Step>,
    operations: Vec<Operation>,
    /// The names of the metrics that are native histograms.
    pub native_histograms: BTreeSet<String>,
    /// The hash of the scraped series for each one that has left rules or reached an endpoint.
    origins: HashMap<(OperationId, u64), u64>,
}

impl Pipeline {
    pub fn step(&self, id: StepId) -> &Step {
        &self.steps[id.0]
    }

    /// Whether any operation can change a metric name.
    pub fn may_rename(&self) -> bool {
        self.operations.iter().any(|operation| match &operation.action {
            Action::Relabel { rules, .. } => rules.configs().any(|rule| rule.target_label == METRIC_NAME),
            action => matches!(action, Action::Aggregate { .. }),
        })
    }

    /// Returns where a series ends on each path from `entries`.
    pub fn follow(&mut self, entries: &[OperationId], scraped: SeriesRef<'_>) -> Vec<Arrival> {
        let series = TracedSeries {
            labels: scraped.iter().collect(),
            renamed_at: None,
            is_aggregate: false,
            collided_at: None,
        };
        let mut pending: Vec<_> = entries.iter().map(|id| (*id, series.clone(), Vec::new())).collect();
        let mut arrivals = Vec::new();

        for _ in 0..MAX_VISITS {
            let Some((id, mut series, mut path)) = pending.pop() else { break };
            let name = series.labels.get(METRIC_NAME).map(str::to_owned);
            let end = self.apply(id, &mut series, scraped);
            let operation = &self.operations[id.0];

            if let Some(step) = end {
                let destination = operation.destination(step);
                path.extend(destination.and(operation.passage));
                arrivals.push(Arrival { step, series, destination, path });
                continue;
            }

            path.extend(operation.passage);
            for mut output in operation.outputs(series, scraped) {
                if output.labels.get(METRIC_NAME) != name.as_deref() {
                    output.renamed_at = operation.passage;
                }
                pending.extend(operation.next.iter().map(|next| (*next, output.clone(), path.clone())));
            }
        }
        arrivals
    }

    /// Edits a series, and returns the step at which it ends, if it does.
    fn apply(
        &mut self,
        id: OperationId,
        series: &mut TracedSeries,
        scraped: SeriesRef<'_>,
    ) -> Option<StepId> {
        let labels = &mut series.labels;
        let mut delivery = None;
        if let Action::Send(Endpoint { tenants: Some(tenants), .. }) = &mut self.operations[id.0].action {
            delivery = Some(tenants.step_for(labels, &mut self.steps));
        }
        let mut collides = |labels: &LabelsBuilder| {
            let origin = scraped.stable_hash();
            *self.origins.entry((id, hash_pairs(labels.iter()))).or_insert(origin) != origin
        };

        match &self.operations[id.0].action {
            Action::Relabel { rules, ends, collision } => {
                let end = rules.apply(labels, METRIC_NAME).map(|index| ends[index]);
                if end.is_none() && collides(labels) {
                    series.collided_at.get_or_insert(*collision);
                }
                end
            }
            Action::RejectQuoted(message, end) => {
                message.contains(&labels.clone().build().to_string()).then_some(*end)
            }
            Action::Reject(hashes, end) => hashes.contains(&hash_pairs(labels.iter())).then_some(*end),
            Action::Admit(hashes, end) => (!hashes.contains(&hash_pairs(labels.iter()))).then_some(*end),
            Action::End(end) => Some(*end),
            Action::Pass | Action::Aggregate { .. } => None,
            Action::Enrich(lookup) => {
                lookup.enrich(labels);
                None
            }
            Action::AddMissingLabels(added) => {
                for (name, value) in added {
                    if labels.get(name).is_none() {
                        labels.set(name, value);
                    }
                }
                None
            }
            Action::Send(endpoint) => {
                let end = if collides(labels) && !series.is_aggregate {
                    series.collided_at.unwrap_or(endpoint.collision)
                } else {
                    delivery.unwrap_or(endpoint.delivery)
                };

                let is_native = self.native_histograms.contains(scraped.metric_name());
                Some(endpoint.native_histogram.filter(|_| is_native).unwrap_or(end))
            }
        }
    }
}

impl Operation {
    fn destination(&self, end: StepId) -> Option<u64> {
        let Action::Send(endpoint) = &self.action else { return None };
        (endpoint.delivery == end || endpoint.tenants.as_ref().is_some_and(|tenants| tenants.contains(end)))
            .then_some(endpoint.destination)
    }

    /// Returns what is forwarded for a series that has passed.
    fn outputs(&self, series: TracedSeries, scraped: SeriesRef<'_>) -> Vec<TracedSeries> {
        let Action::Aggregate { rules, keeps_input } = &self.action else { return vec![series] };

        let aggregates = rules.preview(scraped, &series.labels).into_iter();
        let mut outputs: Vec<_> = aggregates
            .map(|labels| TracedSeries {
                labels,
                renamed_at: series.renamed_at,
                is_aggregate: true,
                collided_at: None,
            })
            .collect();

        if *keeps_input || outputs.is_empty() {
            outputs.push(series);
        }
        outputs
    }
}
