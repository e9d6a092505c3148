//! Counts where the series of a target end, and derives the result.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use model::labels::METRIC_NAME;
use node_state::numbers::number;
use scrape::series::is_report_series;

use crate::evidence::Fact;
use crate::pipeline::{Arrival, Pipeline, StepId, TracedSeries};
use crate::query::visible;
use crate::report::{Diagnosis, MetricFate, Outcome, Stage, Step};

/// The number of listed metrics, which is as many as a table of the UI has rows.
const MAX_METRICS: usize = 1_000;

/// The series that have been followed.
#[derive(Default)]
pub(super) struct Tally {
    /// The number of series by their name and the best end of their paths.
    metrics: BTreeMap<(String, StepId), usize>,
    /// The steps on all paths.
    visited: BTreeSet<StepId>,
    /// A series that is queued, if possible under its own name.
    example: Option<TracedSeries>,
    is_pushed: bool,
}

impl Tally {
    /// Creates a tally for the input of the writers. `is_pushed` specifies whether that includes pushes.
    pub fn of_writers(is_pushed: bool) -> Self {
        Self { is_pushed, ..Self::default() }
    }

    /// Whether the collector generates the series, so that it exists for every target or resource.
    fn is_generated(&self, name: &str) -> bool {
        is_report_series(name) || (self.is_pushed && ["target_info", "otel_scope_info"].contains(&name))
    }

    pub fn is_empty(&self) -> bool {
        self.metrics.is_empty()
    }

    /// Adds a series of the metric `name`.
    pub fn add(&mut self, pipeline: &Pipeline, name: &str, arrivals: Vec<Arrival>) {
        for arrival in &arrivals {
            self.visited.extend(arrival.path.iter().copied().chain([arrival.step]));
        }

        let best = arrivals.into_iter().min_by_key(|arrival| {
            let step = pipeline.step(arrival.step);
            (arrival.destination.is_none(), step.outcome(), Reverse(step.stage), arrival.series.renamed_at)
        });
        let Some(best) = best else { return };
        *self.metrics.entry((name.to_owned(), best.step)).or_default() += 1;

        let is_better =
            self.example.as_ref().is_none_or(|example| best.series.renamed_at < example.renamed_at);
        if best.destination.is_some() && is_better {
            self.example = Some(best.series);
        }
    }

    /// Summarizes the series of `metric` at `url`. An empty name stands for all metrics.
    pub fn into_diagnosis(self, pipeline: &Pipeline, metric: &str, url: &str) -> Diagnosis {
        let result = self.result(pipeline, metric, url).unwrap_or_default();

        let mut metrics = Vec::from_iter(self.metrics);
        metrics.sort_by_key(|((_, end), _)| Reverse(pipeline.step(*end).outcome()));
        let metrics = metrics.into_iter().take(MAX_METRICS);

        Diagnosis {
            result,
            steps: self.visited.iter().map(|id| pipeline.step(*id).clone()).collect(),
            example: self.example.as_ref().map(format_series).unwrap_or_default(),
            metrics: metrics
                .map(|((name, end), series)| MetricFate { name, series, result: pipeline.step(end).clone() })
                .collect(),
            ..Diagnosis::default()
        }
    }

    /// Returns the number of series at each end, the largest first.
    fn ends<'a>(&self, pipeline: &'a Pipeline) -> Vec<(&'a Step, u64)> {
        // `up` or `target_info` must not hide that everything else is dropped.
        let has_exposed = self.metrics.keys().any(|(name, _)| !self.is_generated(name));

        let mut counts: BTreeMap<StepId, u64> = BTreeMap::new();
        for ((name, end), series) in &self.metrics {
            if !has_exposed || !self.is_generated(name) {
                *counts.entry(*end).or_default() += *series as u64;
            }
        }

        let mut ends: Vec<_> = counts.into_iter().map(|(end, series)| (pipeline.step(end), series)).collect();
        ends.sort_by_key(|(_, series)| Reverse(*series));
        ends
    }

    fn result(&self, pipeline: &Pipeline, metric: &str, url: &str) -> Option<Step> {
        let ends = self.ends(pipeline);
        let total: u64 = ends.iter().map(|(_, series)| series).sum();
        let sent: u64 =
            ends.iter().filter(|(end, _)| end.outcome() == Outcome::Sent).map(|(_, series)| series).sum();

        let Some((delivery, _)) = ends.iter().find(|(end, _)| end.outcome() == Outcome::Sent) else {
            let (end, _) = ends.iter().find(|(end, _)| end.stage >= Stage::Queue).or(ends.first())?;
            let remedy = format!("{} {}", end.remedy, self.name_hint(metric));
            return Some(Step::clone(end).with_remedy(remedy.trim()));
        };

        let amount =
            if sent == total { number(sent) } else { format!("{} of {}", number(sent), number(total)) };
        let subject =
            if metric.is_empty() { format!("from {url}") } else { format!("of {metric} from {url}") };
        let summary = format!("{amount} series {subject}");

        // Rules that drop some of a target's metrics are normal, unless the request is about one of those.
        let is_loss = |end: &&Step| {
            end.outcome() != Outcome::Sent
                && (!metric.is_empty() || end.stage == Stage::Limit || end.outcome() == Outcome::Partial)
        };
        let mut losses = self
            .visited
            .iter()
            .map(|id| pipeline.step(*id))
            .filter(|step| step.outcome() == Outcome::NotSent);
        let failing_endpoint = losses.clone().find(|step| {
            step.stage == Stage::Receiver || (step.stage == Stage::WriteRules && !metric.is_empty())
        });
        let is_uncertain = |end: &Step| end.outcome() == Outcome::Unconfirmed;
        let other_loss = ends.iter().map(|(end, _)| *end).filter(is_loss).min_by_key(|end| is_uncertain(end));
        if let Some(loss) = failing_endpoint.or(other_loss) {
            let text = format!("{summary}, but {}", loss.text);
            return Some(Step { text, ..loss.clone() }.given(Fact::PipelineSends));
        }

        let example = self.example.as_ref()?;
        let name = example.labels.get(METRIC_NAME).unwrap_or_default();
        if let Some(id) = example.renamed_at.filter(|_| !metric.is_empty() && name != metric) {
            let step = pipeline.step(id);
            let text = format!("{} turns {metric} into {name}", step.text);
            return Some(Step { text, ..step.clone() }.given(Fact::Renamed).with_remedy("Query that name."));
        }

        let result = Step { text: format!("{summary}; {}", delivery.text), ..Step::clone(delivery) };
        let loss = if metric.is_empty() {
            let largest = ends.iter().find(|(end, _)| end.outcome() == Outcome::NotSent);
            largest.map(|(end, series)| format!("For {} series, {}.", number(*series), end.description()))
        } else {
            losses.next().map(|step| format!("On another path, {}.", step.description()))
        };
        Some(result.with_remedy(format!("{} {}", query_hint(example), loss.unwrap_or_default()).trim()))
    }

    /// Lists the names that rules see, if they differ from that of the metric, as for a histogram.
    fn name_hint(&self, metric: &str) -> String {
        let names: BTreeSet<&str> = self.metrics.keys().map(|(name, _)| name.as_str()).collect();
        if metric.is_empty() || names.contains(metric) {
            return String::new();
        }

        format!("Its series are named {}.", Vec::from_iter(names.into_iter().take(3)).join(", "))
    }
}

/// Describes why a query by the exposed labels would not find a series.
fn query_hint(series: &TracedSeries) -> String {
    match series.labels.iter().find_map(|(name, _)| name.strip_prefix("exported_")) {
        _ if series.is_aggregate => format!("Query the aggregate {}.", format_series(series)),
        Some(name) => {
            format!("The exposed label {name} is sent as exported_{name}; to keep it, set honor_labels.")
        }
        None => String::new(),
    }
}

fn format_series(TracedSeries { labels, .. }: &TracedSeries) -> String {
    let names = labels.iter().map(|(name, _)| name).filter(|name| *name != METRIC_NAME);
    let pairs: Vec<String> =
        names.map(|name| format!("{name}={:?}", visible(labels, name).unwrap_or_default())).collect();

    format!("{}{{{}}}", labels.get(METRIC_NAME).unwrap_or_default(), pairs.join(", "))
}
