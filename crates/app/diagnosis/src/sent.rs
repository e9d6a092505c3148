//! Finds the series about a subject that reach this node's writers from other sources than its own targets.
//! It reads the same snapshots as the cardinality explorer.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::time::{Duration, Instant};

use model::{Layout, SeriesRef};
use node_state::NodeState;
use node_state::numbers::number;
use node_state::topology::Topology;
use prometheus_components::remote_write::sent::{SentSeries, SentSnapshot};
use runtime::ComponentInfo;
use self_metrics::LossCause;
use serde::{Deserialize, Serialize};

use crate::evidence::Fact;
use crate::gap::Gaps;
use crate::items::drops::{self, DroppingComponent};
use crate::pipeline::{OperationId, PipelineBuilder};
use crate::report::{Diagnosis, Outcome, Stage, Step};
use crate::subject::{MAX_PODS, Subject};
use crate::tally::Tally;
use crate::{series, survey};

/// The number of series that a node follows through its writers. Further ones are only counted.
const MAX_SERIES: usize = 2_000;
/// The default export interval of OpenTelemetry SDKs, and the usual scrape interval of an agent.
const PUSH_INTERVAL: Duration = Duration::from_secs(60);
/// How long pushes must be observed to conclude that a series is not among them.
const MIN_OBSERVATION: Duration = Duration::from_secs(70);
/// The component that converts OTLP metrics to samples.
const CONVERTER: &str = "otelcol.exporter.prometheus";

/// The series about the subject that the writers receive.
#[derive(Default, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Sent {
    /// Their fate on each node that has any.
    diagnoses: Vec<Diagnosis>,
    pub series: usize,
    /// Whether any of them is pushed.
    pub is_pushed: bool,
    /// The first pods that they name.
    pub pods: BTreeSet<String>,
    /// Whether an application may not have pushed since the recording began, or since the last reload.
    pub is_recording_recent: bool,
    /// The components that keep some pushes from the writers.
    pub dropping: Vec<DroppingComponent>,
    pub gaps: Gaps,
}

impl Sent {
    pub fn merge(&mut self, other: Self) {
        self.diagnoses.extend(other.diagnoses);
        self.series += other.series;
        self.is_pushed |= other.is_pushed;
        self.pods.extend(other.pods);
        self.is_recording_recent |= other.is_recording_recent;
        self.dropping.extend(other.dropping);
        self.gaps.merge(other.gaps);
    }

    fn add_pods(&mut self, series: SeriesRef<'_>) {
        for pod in series::pod_names(series) {
            if self.pods.len() < MAX_PODS && !self.pods.contains(pod) {
                self.pods.insert(pod.to_owned());
            }
        }
    }

    /// Removes the results of the nodes, and combines them. A node that loses data comes first.
    pub fn take_diagnosis(&mut self) -> Option<Diagnosis> {
        let mut nodes = std::mem::take(&mut self.diagnoses);
        nodes.sort_by_key(|node| std::cmp::Reverse((node.result.outcome(), unsent_series(node))));

        let node_count = nodes.len();
        let unsent: usize = nodes.iter().map(unsent_series).sum();

        let best = nodes.last()?.result.outcome();
        let mut nodes = nodes.into_iter();
        let mut worst = nodes.next()?;
        worst.result.add_fact(Fact::OtherSeries(best));

        if node_count > 1 && self.series > 0 && worst.result.outcome() <= Outcome::Partial {
            let [sent, all] =
                [self.series.saturating_sub(unsent), self.series].map(|count| number(count as u64));
            let amount = if unsent == 0 { all } else { format!("{sent} of {all}") };

            let link = if worst.result.outcome() == Outcome::Sent { ", including" } else { ";" };
            worst.result.text = format!("{amount} series on {node_count} nodes{link} {}", worst.result.text);
        }

        worst.others.extend(nodes.map(|node| node.result));
        Some(worst)
    }
}

fn unsent_series(node: &Diagnosis) -> usize {
    node.metrics.iter().filter(|fate| fate.result.outcome() != Outcome::Sent).map(|fate| fate.series).sum()
}

/// A search of this node's writers.
pub(super) struct WriterSearch<'a> {
    pub this_node: &'a NodeState,
    pub components: &'a [ComponentInfo],
    pub subject: &'a Subject<'a>,
    pub metric: &'a str,
    /// The values of [`model::Slot::target`] for the subject's own targets, which are traced from the scrape.
    pub own_targets: &'a HashSet<u64>,
    pub deadline: Instant,
}

/// A selected series, and the IDs of the writers that receive it.
type SelectedSeries<'a> = (SeriesRef<'a>, Vec<&'a str>);

impl WriterSearch<'_> {
    pub fn run(&self) -> Sent {
        // Earlier pushes may have passed through rules that no longer apply.
        let loaded_at = self.this_node.controller.loads().borrow().finished_at;
        let since_load = loaded_at.map_or(Duration::MAX, |time| time.elapsed().unwrap_or_default());

        let writers = self.this_node.writers.writers();
        let max_age = since_load.min(MIN_OBSERVATION);
        let snapshots: Vec<(&str, SentSnapshot)> = writers
            .iter()
            .map(|(id, writer)| (id.as_str(), writer.snapshot_with_pushes_within(max_age)))
            .collect();

        let mut sent =
            Sent { dropping: drops::dropping_components(self.this_node, self.components), ..Sent::default() };
        self.add_opaque_components(&mut sent.gaps);

        let mut selected = BTreeMap::new();
        for (writer, snapshot) in &snapshots {
            let count = self.select(writer, snapshot, self.metric, &mut selected, &mut sent);

            // Several writers usually receive the same series.
            sent.series = sent.series.max(count);
        }

        let observed = snapshots.iter().filter_map(|(_, snapshot)| snapshot.pushes_observed).min();
        if observed.is_some_and(|time| time.min(since_load) < MIN_OBSERVATION) {
            sent.is_recording_recent = true;
            sent.gaps.add(recent_recording());
        } else if observed.is_some()
            && !sent.is_pushed
            && writers.values().any(|writer| self.was_pushed_within(writer, since_load))
        {
            sent.gaps.add(earlier_push());
        }
        if observed.is_some() {
            sent.gaps.merge(survey::lost_nodes(self.this_node));
        }

        if !selected.is_empty() {
            let mut diagnosis = self.follow(&selected, &sent);
            if diagnosis.result.outcome() == Outcome::Sent {
                let writers = selected.values().flat_map(|(_, writers)| writers.iter().copied());
                self.earlier_losses(writers.collect()).qualify(&mut diagnosis);
            }
            sent.diagnoses.push(diagnosis);
        }
        sent
    }

    /// Reports the aggregates and connectors before `writers` that lose input at a limit. Their series arrive,
    /// but their values may be too low.
    fn earlier_losses(&self, writers: HashSet<&str>) -> Gaps {
        let topology = Topology::read(&self.this_node.controller, self.components);
        let upstream: HashSet<&str> = writers.into_iter().flat_map(|id| topology.upstream(id)).collect();
        let mut gaps = Gaps::default();

        for loss in self.this_node.flows.ongoing_losses(&self.this_node.controller) {
            let is_stateful = |component: &&ComponentInfo| {
                component.id == loss.component
                    && (component.name == "prometheus.aggregate" || component.name.starts_with("otelcol."))
            };
            let is_at_limit = matches!(loss.cause, LossCause::Memory | LossCause::Limit);
            if let Some(component) = self.components.iter().find(is_stateful)
                && is_at_limit
                && upstream.contains(&*loss.component)
            {
                gaps.add(Step::of_loss(Stage::Aggregation, &loss).at(&component.location));
            }
        }
        gaps
    }

    /// Whether the writer has received a push with a matching series within `max_age`.
    fn was_pushed_within(&self, writer: &SentSeries, max_age: Duration) -> bool {
        let mut snapshot = writer.snapshot_with_pushes_within(max_age);
        snapshot.layouts.retain(|input| input.slot.is_none());

        self.select("", &snapshot, self.metric, &mut BTreeMap::new(), &mut Sent::default()) > 0
    }

    /// Adds the matching series of one writer to `selected`, by their hash, and returns their number.
    fn select<'s>(
        &self,
        writer: &'s str,
        snapshot: &'s SentSnapshot,
        metric: &'s str,
        selected: &mut BTreeMap<u64, SelectedSeries<'s>>,
        sent: &mut Sent,
    ) -> usize {
        let mut count = 0;

        for input in &snapshot.layouts {
            if Instant::now() > self.deadline {
                sent.gaps.add(time_limit(self.this_node));
                break;
            }

            let is_pushed = input.slot.is_none();
            let is_own = input.slot.is_some_and(|slot| self.own_targets.contains(&slot.target));
            if is_own || !(is_pushed || self.subject.may_be_in(&input.layout)) {
                continue;
            }

            let resources = is_pushed.then(|| Resources::read(&input.layout, self.subject));
            let mut anonymous = None;
            for series in series::of_metric(&input.layout, metric) {
                let info =
                    resources.as_ref().and_then(|known| known.of_subject.get(&resource(series)).copied());
                if info.is_some() || self.subject.is_described_by(series) {
                    count += 1;
                    sent.is_pushed |= is_pushed;
                    sent.add_pods(series);
                    if let Some(info) = info {
                        sent.add_pods(info);
                    }

                    if selected.len() < MAX_SERIES || selected.contains_key(&series.stable_hash()) {
                        selected.entry(series.stable_hash()).or_insert((series, Vec::new())).1.push(writer);
                    }
                } else if resources.as_ref().is_some_and(|known| !known.identify_pod_of(series)) {
                    anonymous = Some(series);
                }
            }

            if let Some(series) = anonymous.filter(|_| !metric.is_empty() && self.subject.has_pods()) {
                sent.gaps.add(anonymous_push(series));
            }
        }
        count
    }

    fn follow(&self, selected: &BTreeMap<u64, SelectedSeries<'_>>, sent: &Sent) -> Diagnosis {
        let this_node = self.this_node;
        let mut builder = PipelineBuilder::without_target(this_node, self.components, PUSH_INTERVAL);
        builder.endpoints = this_node.controller.endpoints();
        let (mut pipeline, writers) = builder.build_writers();

        let mut tally = Tally::of_writers(sent.is_pushed);
        for (series, ids) in selected.values() {
            let entries: Vec<OperationId> = ids.iter().filter_map(|id| writers.get(*id).copied()).collect();
            let arrivals = pipeline.follow(&entries, *series);
            tally.add(&pipeline, series.metric_name(), arrivals);
        }

        let sources = if sent.is_pushed { "pushes to" } else { "other sources on" };
        let mut diagnosis =
            tally.into_diagnosis(&pipeline, self.metric, &format!("{sources} {}", this_node.name));
        if sent.series > selected.len() {
            let [followed, all] = [selected.len(), sent.series].map(|count| number(count as u64));
            diagnosis.result.add_remedy(&format!("Only {followed} of {all} series were followed."));
        }
        diagnosis
    }

    /// Reports the components at which pushed metrics end without reaching a writer.
    fn add_opaque_components(&self, gaps: &mut Gaps) {
        for converter in self.components.iter().filter(|component| component.name == CONVERTER) {
            if converter.health.is_degraded {
                let text = format!("{} reports: {}", converter.id, converter.health.message);
                gaps.add(Step::new(Stage::Forwarding, Outcome::Unconfirmed, text).at(&converter.location));
            }
        }

        let topology = Topology::read(&self.this_node.controller, self.components);
        let totals = self.this_node.controller.sent();
        let senders = totals
            .iter()
            .filter(|(_, counts)| counts.iter().any(|(kind, count)| *kind == "data points" && *count > 0));
        let receivers: HashSet<&str> =
            senders.flat_map(|(sender, _)| topology.receivers(sender, "data points")).collect();

        for exporter in self.components.iter().filter(|component| receivers.contains(component.id.as_str())) {
            let name = exporter.name.as_str();
            if name.starts_with("otelcol.exporter.") && ![CONVERTER, "otelcol.exporter.debug"].contains(&name)
            {
                let text =
                    format!("metrics also leave through {}, where they cannot be searched", exporter.id);
                let step = Step::new(Stage::Receiver, Outcome::Unconfirmed, text).at(&exporter.location);
                gaps.add(step.with_remedy("Look for a pushed metric there with live debugging."));
            }
        }
    }
}

/// Reports that an application may not have pushed since the recording began.
pub(super) fn recent_recording() -> Step {
    let text = "the observation of pushed metrics began too recently to include every application";
    let remedy = format!("Repeat the command in {} s.", MIN_OBSERVATION.as_secs());

    Step::new(Stage::Forwarding, Outcome::Unconfirmed, text).with_remedy(remedy)
}

/// Reports an application that has stopped pushing, or that pushes rarely.
fn earlier_push() -> Step {
    let text = format!("matching series were pushed more than {} s ago", MIN_OBSERVATION.as_secs());

    Step::new(Stage::Source, Outcome::Unconfirmed, text)
        .with_remedy("Check that the application runs, or repeat the command after its next push.")
}

/// Reports that a node has not searched all of its series.
pub(super) fn time_limit(this_node: &NodeState) -> Step {
    Step::new(
        Stage::Owner,
        Outcome::Unconfirmed,
        format!("{} has too many series to search in time", this_node.name),
    )
    .with_remedy("Name a metric, or fewer pods.")
}

fn anonymous_push(series: SeriesRef<'_>) -> Step {
    let job = scrape::redact_value(series.get("job").unwrap_or_default());
    let text = format!("the job {job:?} pushes {} without a label for its pod", series.metric_name());

    Step::new(Stage::Forwarding, Outcome::Unconfirmed, text).with_remedy("Name that job instead of the pod.")
}

/// The `job` and `instance`, by which a series is joined with its `target_info`.
type Resource<'a> = (Option<&'a str>, Option<&'a str>);

fn resource(series: SeriesRef<'_>) -> Resource<'_> {
    (series.get("job"), series.get("instance"))
}

/// The OTLP resources. By default, only `target_info` has their attributes, such as the name of the pod.
#[derive(Default)]
struct Resources<'a> {
    /// The `target_info` of each resource of the subject.
    of_subject: HashMap<Resource<'a>, SeriesRef<'a>>,
    with_pod: HashSet<Resource<'a>>,
}

impl<'a> Resources<'a> {
    fn read(pushed: &'a Layout, subject: &Subject<'_>) -> Self {
        let mut resources = Self::default();

        for info in series::of_metric(pushed, "target_info") {
            if subject.is_described_by(info) {
                resources.of_subject.insert(resource(info), info);
            } else if series::names_pod(info) {
                resources.with_pod.insert(resource(info));
            }
        }
        resources
    }

    fn identify_pod_of(&self, series: SeriesRef<'a>) -> bool {
        series::names_pod(series) || self.with_pod.contains(&resource(series))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_that_loses_the_series_makes_the_result_partial() {
        let steps = [Step::passed(Stage::Receiver, "accepts"), Step::failed(Stage::Receiver, "fails")];
        let diagnoses = steps.map(|step| Diagnosis::ending_at(Vec::new(), step)).into();

        let diagnosis = Sent { diagnoses, ..Sent::default() }.take_diagnosis().unwrap();

        assert_eq!(diagnosis.result.to_string(), "Partly sent: fails.");
        assert_eq!(diagnosis.others.len(), 1);
    }

    #[test]
    fn first_line_counts_the_series_of_all_nodes() {
        let node = Diagnosis::ending_at(Vec::new(), Step::passed(Stage::Receiver, "5 series on n1"));
        let mut sent = Sent { diagnoses: vec![node.clone(), node], series: 15, ..Sent::default() };

        let result = sent.take_diagnosis().unwrap().result;

        assert_eq!(result.to_string(), "Sent: 15 series on 2 nodes, including 5 series on n1.");
    }
}
