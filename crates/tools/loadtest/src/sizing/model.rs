//! Predicts the work of the whole fleet, and its cost on each node, from samples of two sizes.

use std::collections::BTreeMap;

use serde::Serialize;

use super::CLUSTER_NODES;
use crate::fleet::{JobId, Traffic};

/// The resources that a node uses.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize)]
pub(super) struct Usage {
    pub(super) memory_bytes: f64,
    pub(super) cores: f64,
}

impl Usage {
    /// Adds a multiple of another usage. Noise cannot make the result negative.
    fn plus(self, factor: f64, other: Self) -> Self {
        Self {
            memory_bytes: (self.memory_bytes + factor * other.memory_bytes).max(0.0),
            cores: (self.cores + factor * other.cores).max(0.0),
        }
    }
}

/// The mean usage of a node with a share of the fleet.
#[derive(Clone, Copy)]
pub(super) struct Observation {
    pub(super) share: f64,
    pub(super) usage: Usage,
}

/// Returns the growth of the usage from an empty fleet to the whole one.
fn slope([small, large]: [Observation; 2]) -> Usage {
    Usage::default().plus(1.0 / (large.share - small.share), large.usage.plus(-1.0, small.usage))
}

/// The cost of the whole fleet.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub(super) struct CostModel {
    /// What each node uses regardless of the fleet.
    pub(super) base: Usage,
    /// What each node uses to discover all targets.
    pub(super) discovery: Usage,
    /// What the nodes use together to scrape, process and send.
    pub(super) divided: Usage,
    /// How far the memory of a node rose above the mean, at startup or in the outage.
    pub(super) burst_bytes: f64,
}

impl CostModel {
    /// Takes the slopes from single nodes, whose load is closer to that of a deployed node, and the base from
    /// the cluster.
    pub(super) fn fit(cluster: Observation, single: [Observation; 2], discovery: [Observation; 2]) -> Self {
        let discovery = slope(discovery);
        let divided = slope(single).plus(-1.0, discovery);
        let base = cluster.usage.plus(-cluster.share, discovery.plus(1.0 / CLUSTER_NODES as f64, divided));

        Self { base, discovery, divided, burst_bytes: 0.0 }
    }

    /// Fits the cost of static targets, which is the same for every sample and thus has no slope. `single` is
    /// the usage of a node that scrapes all of them, and `idle` that of one that scrapes none.
    pub(super) fn fit_static(cluster: Usage, single: Usage, idle: Usage) -> Self {
        let divided = single.plus(-1.0, idle);
        let base = cluster.plus(-1.0 / CLUSTER_NODES as f64, divided);

        Self { base, divided, ..Self::default() }
    }

    /// Returns the usage of a node that scrapes this share of the series.
    pub(super) fn node(&self, share: f64) -> Usage {
        self.base.plus(1.0, self.discovery).plus(share, self.divided)
    }
}

/// What a cluster scrapes and sends.
#[derive(Clone, Debug, Default)]
pub(super) struct Workload {
    pub(super) targets: f64,
    pub(super) scraped_series: f64,
    /// The series of the largest target in the whole fleet.
    pub(super) largest_target: f64,
    pub(super) jobs: BTreeMap<JobId, Traffic>,
    /// Whether the configuration lists all targets itself, so that the simulated fleet has no effect.
    pub(super) is_static: bool,
}

impl Workload {
    /// Extends the line through two samples, each with its share. Static targets and aggregates do not grow.
    pub(super) fn extrapolate((small_share, small): (f64, &Self), (share, large): (f64, &Self)) -> Self {
        let reach = (1.0 - share) / (share - small_share);
        let extend = |small: f64, large: f64| (large + (large - small) * reach).clamp(large, large / share);

        // Rates depend on where a measurement cuts the batches, so they follow the series.
        let jobs = large.jobs.iter().map(|(id, traffic)| {
            let series = extend(small.jobs.get(id).map_or(0.0, |traffic| traffic.series), traffic.series);
            let growth = series.max(1.0) / traffic.series.max(1.0);
            let traffic = Traffic {
                series,
                samples_per_second: traffic.samples_per_second * growth,
                bytes_per_second: traffic.bytes_per_second * growth,
                ..*traffic
            };
            (id.clone(), traffic)
        });

        Self {
            targets: extend(small.targets, large.targets),
            scraped_series: extend(small.scraped_series, large.scraped_series),
            largest_target: large.largest_target,
            jobs: jobs.collect(),
            is_static: small.targets == large.targets && small.scraped_series == large.scraped_series,
        }
    }

    /// Returns the traffic of all writers.
    pub(super) fn total(&self) -> Traffic {
        Traffic {
            series: self.jobs.values().map(|job| job.series).sum(),
            samples_per_second: self.jobs.values().map(|job| job.samples_per_second).sum(),
            bytes_per_second: self.jobs.values().map(|job| job.bytes_per_second).sum(),
            ..Traffic::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fit_separates_discovery_from_the_divided_cost() {
        let observe = |share: f64, scraped: f64| {
            let memory_bytes = 20.0 + share * (100.0 + scraped * 900.0);
            Observation { share, usage: Usage { memory_bytes, cores: 0.0 } }
        };
        let pair = |scraped| [observe(0.03, scraped), observe(0.1, scraped)];

        let model = CostModel::fit(observe(0.1, 1.0 / 3.0), pair(1.0), pair(0.0));

        let parts = [model.base, model.discovery, model.divided, model.node(0.1)];
        assert_eq!(parts.map(|usage| usage.memory_bytes.round()), [20.0, 100.0, 900.0, 210.0]);
    }

    #[test]
    fn static_targets_are_divided_among_the_nodes() {
        let usage = |memory_bytes| Usage { memory_bytes, cores: 0.0 };

        let model = CostModel::fit_static(usage(120.0), usage(315.0), usage(15.0));

        assert_eq!([1.0, 0.5].map(|share| model.node(share).memory_bytes.round()), [320.0, 170.0]);
    }

    #[test]
    fn only_jobs_that_grow_with_the_sample_are_multiplied() {
        let job = |name: &str, series| {
            (JobId { job: name.to_owned(), ..JobId::default() }, Traffic { series, ..Traffic::default() })
        };
        let workload =
            |pods| Workload { jobs: [job("pods", pods), job("static", 7.0)].into(), ..Workload::default() };

        let whole = Workload::extrapolate((0.125, &workload(100.0)), (0.25, &workload(200.0)));

        assert_eq!(whole.jobs, workload(800.0).jobs);
    }
}
