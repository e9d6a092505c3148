//! Decides what to drop and what to aggregate.

use std::collections::BTreeMap;
use std::time::Duration;

use aggregate::delay;
use metric_inventory::{Inventory, MAX_VALUES, Metric, Names, Reduction, Request, Trait};
use serde::Serialize;

use crate::analysis::{Need, Usage};
use crate::check::conflict;
use crate::delay::DelayRange;
use crate::forms::Output;
use crate::removals::{self, Removal};

/// An aggregation must save this many series, and a tenth of its metric.
const MIN_SAVED_SERIES: u64 = 100;
/// The prefixes of the metrics that scrapes add, and of those that describe the collector.
const PROTECTED_PREFIXES: [&str; 7] = [
    "scrape_",
    "collector_",
    "alloy_",
    "cluster_node_",
    "cluster_transport_",
    "prometheus_remote_storage_",
    "prometheus_remote_write_",
];

/// The rules for one `prometheus.remote_write`.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Plan {
    pub(crate) component: String,
    /// The series of each metric that no query uses.
    pub(crate) dropped_metrics: BTreeMap<String, u64>,
    pub(crate) reduced_metrics: BTreeMap<String, ReducedMetric>,
    /// The metrics whose queries would allow an aggregation, but whose type is unknown.
    pub untyped_metrics: Names,
    /// The `delay` of the aggregation rules, if there are any. [`Plan::choose_delay`] sets it.
    pub delay: Option<String>,
    /// The metrics that are not aggregated because that delay does not suit them, each with the reason.
    pub delay_conflicts: BTreeMap<String, String>,
    /// The effect of the rules. [`Plan::measure`] sets it.
    pub savings: Savings,
}

/// Numbers of series.
#[derive(Clone, Copy, Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Savings {
    /// The series that are sent now.
    pub series: u64,
    /// Those of unused metrics.
    pub by_metric: u64,
    /// Those with label values that every query excludes.
    pub by_value: u64,
    /// Those that aggregation saves.
    pub by_aggregation: u64,
}

/// A metric of which the queries need a part.
#[derive(Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ReducedMetric {
    pub(crate) dropped_values: BTreeMap<String, Names>,
    pub(crate) aggregation: Option<Aggregation>,
    /// The delays that suit the aggregation.
    #[serde(skip)]
    pub(crate) delays: DelayRange,
    pub(crate) savings: Savings,
    /// The origins of its queries.
    pub(crate) used_by: Names,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub(crate) struct Aggregation {
    pub(crate) output: Output,
    pub(crate) interval: String,
    pub(crate) without: Names,
}

impl Plan {
    /// Returns the request for the inventory that a plan needs.
    #[must_use]
    pub fn inventory_request(usage: &Usage, component: &str) -> Request {
        // Receivers remove or add labels with two underscores.
        let is_droppable = |label: &&str| !matches!(*label, "job" | "instance") && !label.starts_with("__");
        let labels = usage.all().flat_map(|need| need.selector.constant_labels()).filter(is_droppable);

        Request {
            component: component.to_owned(),
            listed_labels: labels.map(str::to_owned).collect(),
            ..Request::default()
        }
    }

    /// Drops what no query can select.
    #[must_use]
    pub fn new(usage: &Usage, inventory: &Inventory) -> Self {
        let mut plan = Self {
            component: inventory.component.clone(),
            dropped_metrics: BTreeMap::new(),
            reduced_metrics: BTreeMap::new(),
            untyped_metrics: Names::new(),
            delay: None,
            delay_conflicts: BTreeMap::new(),
            savings: Savings::default(),
        };

        for (name, metric) in &inventory.metrics {
            let is_protected = matches!(name.as_str(), "" | "up" | "target_info")
                || PROTECTED_PREFIXES.iter().any(|prefix| name.starts_with(prefix));
            if is_protected || metric.series == 0 || metric.traits.contains(&Trait::Renamed) {
                continue;
            }

            let needs = usage.of(name);
            if needs.is_empty() {
                plan.dropped_metrics.insert(name.clone(), metric.series);
            } else if !metric.traits.contains(&Trait::Relabeled) {
                let dropped_values = excluded_values(&needs, metric, inventory);
                let used_by = needs.iter().map(|need| need.query.origin.clone()).collect();
                plan.reduced_metrics.insert(
                    name.clone(),
                    ReducedMetric { dropped_values, used_by, ..ReducedMetric::default() },
                );
            }
        }
        plan
    }

    /// Also aggregates the labels away that every query aggregates away.
    pub fn aggregate(&mut self, usage: &Usage, inventory: &Inventory) {
        for (name, reduced) in &mut self.reduced_metrics {
            let Some(metric) = inventory.metrics.get(name) else { continue };
            let Some((candidate, delays)) = aggregation(&usage.of(name), metric, inventory) else { continue };

            if declared_type(metric).is_some() {
                reduced.aggregation = Some(candidate);
                reduced.delays = delays;
            } else if metric.series > MIN_SAVED_SERIES {
                self.untyped_metrics.insert(name.clone());
            }
        }
    }

    /// Returns the request that counts what the plan leaves.
    #[must_use]
    pub fn measurement_request(&self) -> Request {
        let mut request = Request { component: self.component.clone(), ..Request::default() };

        for (name, reduced) in self.reduced_metrics.iter().filter(|(_, reduced)| reduced.has_effect()) {
            let without =
                reduced.aggregation.iter().flat_map(|aggregation| aggregation.without.clone()).collect();
            request
                .reductions
                .insert(name.clone(), Reduction { dropped_values: reduced.dropped_values.clone(), without });
        }
        request
    }

    /// Records the savings from the response to that request, and omits the aggregations that save little.
    pub fn measure(&mut self, inventory: &Inventory) {
        for (name, series) in &mut self.dropped_metrics {
            *series = inventory.metrics.get(name).map_or(0, |metric| metric.series);
        }

        self.savings = Savings {
            series: inventory.metrics.values().map(|metric| metric.series).sum(),
            by_metric: self.dropped_metrics.values().sum(),
            ..Savings::default()
        };

        self.reduced_metrics.retain(|name, reduced| {
            let Some(metric) = inventory.metrics.get(name) else { return false };
            let aggregated = metric.kept_series.saturating_sub(metric.remaining_series);
            reduced.aggregation.take_if(|_| aggregated < MIN_SAVED_SERIES.max(metric.kept_series / 10));

            // The total of such a series would get an additional label.
            let has_unreduced = metric.traits.contains(&Trait::Unreduced);
            reduced.aggregation.take_if(|aggregation| has_unreduced && aggregation.output == Output::Total);

            reduced.savings = Savings {
                series: metric.series,
                by_metric: 0,
                by_value: metric.series.saturating_sub(metric.kept_series),
                by_aggregation: if reduced.aggregation.is_some() { aggregated } else { 0 },
            };
            self.savings.by_value += reduced.savings.by_value;
            self.savings.by_aggregation += reduced.savings.by_aggregation;
            reduced.has_effect()
        });
    }

    /// Adds the rules that are in effect, as far as no query needs what they remove. The inventory lacks
    /// their series, so they would otherwise be lost.
    ///
    /// # Errors
    /// See [`check`](crate::check()).
    pub fn keep_previous(&mut self, usage: &Usage, file_name: &str, text: &str) -> Result<(), String> {
        let rules = removals::parse(file_name, text)?;
        if let Some(filter) = rules.filters.first() {
            return Err(format!(
                "{file_name}:{}: this rule does not list the metrics that it drops; move it to another file",
                filter.line
            ));
        }

        for (name, removal) in rules.removals {
            let needs = usage.of(&name);
            if needs.iter().any(|need| conflict(need, &name, &removal).is_some()) {
                continue;
            }

            match removal {
                Removal::Metric => {
                    self.dropped_metrics.entry(name).or_default();
                }
                Removal::Series { label, value } => {
                    self.reduced_metrics
                        .entry(name)
                        .or_default()
                        .dropped_values
                        .entry(label)
                        .or_default()
                        .insert(value);
                }
                Removal::Labels { without, output, interval, delay } => {
                    let reduced = self.reduced_metrics.entry(name).or_default();
                    reduced.aggregation = Some(Aggregation {
                        output,
                        interval: model::duration::format(interval),
                        without: without.into_iter().collect(),
                    });

                    // The inventory lacks the timeouts of series that are already aggregated. The scrapes
                    // behind a rule without a delay may take a whole interval.
                    let previous = delay.unwrap_or_else(|| delay::for_timeout(interval));
                    reduced.delays = DelayRange::new(previous.max(reduced.delays.shortest), &needs, interval);
                }
            }
        }
        Ok(())
    }
}

impl ReducedMetric {
    /// Whether any rule applies to the metric.
    pub(crate) fn has_effect(&self) -> bool {
        self.aggregation.is_some() || !self.dropped_values.is_empty()
    }
}

/// Returns the values that every selector excludes, by label.
fn excluded_values(needs: &[&Need], metric: &Metric, inventory: &Inventory) -> BTreeMap<String, Names> {
    let mut excluded: BTreeMap<String, Names> = BTreeMap::new();

    for (label, values) in &metric.labels {
        // Receivers can spell bucket bounds differently, and can remove the tenant's label.
        if values.len() > MAX_VALUES
            || matches!(label.as_str(), "le" | "quantile")
            || inventory.required_labels.contains(label)
        {
            continue;
        }

        for value in
            values.iter().filter(|value| !needs.iter().any(|need| need.selector.allows(label, value)))
        {
            excluded.entry(label.clone()).or_default().insert(value.clone());
        }
    }
    excluded
}

/// Returns the type that the metadata of all series of a metric declares. A name is no evidence of a type.
fn declared_type(metric: &Metric) -> Option<Trait> {
    let types = [Trait::Counter, Trait::Gauge, Trait::Untyped];
    let mut declared = types.into_iter().filter(|declared| metric.traits.contains(declared));

    declared.next().filter(|only| *only != Trait::Untyped && declared.next().is_none())
}

/// Returns the aggregation that suits all queries of a metric and does not contradict its type, if any, and
/// the delays that suit it.
fn aggregation(needs: &[&Need], metric: &Metric, inventory: &Inventory) -> Option<(Aggregation, DelayRange)> {
    let has = |wanted: Trait| metric.traits.contains(&wanted);
    let is_scraped_once = !(has(Trait::Unscheduled)
        || has(Trait::Replicated)
        || has(Trait::Unassigned) && inventory.is_clustered);
    if !is_scraped_once || metric.intervals.len() > 1 || metric.labels.contains_key("quantile") {
        return None;
    }

    let interval =
        Duration::from_millis(metric.intervals.first()?.unsigned_abs()).max(Duration::from_secs(1));
    let output = needs.iter().find_map(|need| need.form.as_ref()?.output);
    let output = output.unwrap_or(if has(Trait::Counter) { Output::Total } else { Output::Sum });

    let contradicts_type = has(if output == Output::Total { Trait::Gauge } else { Trait::Counter });
    let default_delay = delay::default_for(interval);
    if contradicts_type || needs.iter().any(|need| need.objection(output, interval, default_delay).is_some())
    {
        return None;
    }

    let is_needed = |label: &String| {
        matches!(label.as_str(), "job" | "le")
            || label.starts_with("__")
            || inventory.required_labels.contains(label)
            || needs.iter().any(|need| need.needs_label(label))
    };
    let without: Names = metric.labels.keys().filter(|label| !is_needed(label)).cloned().collect();
    if without.is_empty() {
        return None;
    }

    let timeout = Duration::from_millis(metric.max_timeout?.unsigned_abs());
    let delays = DelayRange::new(delay::for_timeout(timeout).max(default_delay), needs, interval);

    Some((Aggregation { output, interval: model::duration::format(interval), without }, delays))
}
