//! Compares each node with its fresh state, and renders the result.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use loadtest::report::{columns, mm_ss};
use serde::Serialize;

use super::INTERVAL;
use super::events::Events;
use super::usage::{HEAP_SAMPLE_BYTES, Resource, Usage};
use crate::reference::{PodOrigin, Role, Source, StartedPod};

/// The growth that a node may keep, as a share of its fresh usage.
const TOLERANCE: f64 = 0.1;
/// Each source must deliver every pod that has run this long. Others can end before discovery and a scrape.
const MIN_LIFETIME: Duration = INTERVAL.saturating_mul(2);
/// The undelivered pods that are listed for each source.
const LISTED_PODS: usize = 10;
/// The components that are listed for each collector.
const LISTED_COMPONENTS: usize = 3;
const MIB: f64 = (1 << 20) as f64;

/// The result of a run. `docs/development/system-tests.md#endurance` describes its JSON form.
#[derive(Clone, Debug, Serialize)]
pub struct YearReport {
    /// Whether all usage is within its limit, and the pods were delivered.
    pub passed: bool,
    pub(super) requested: Events,
    pub(super) performed: Events,
    pub(super) running_pods: usize,
    pub(super) retention_passed: bool,
    pub(super) collectors: Vec<CollectorGrowth>,
    pub(super) deliveries: Vec<Delivery>,
    pub(super) timeline: Vec<HeapSample>,
}

/// The heap of the measured nodes at one time.
#[derive(Clone, Debug, Default, Serialize)]
pub struct HeapSample {
    pub(super) seconds: u64,
    /// By the name of the collector.
    pub(super) heap_bytes: BTreeMap<&'static str, u64>,
}

/// The growth of a collector's first node.
#[derive(Clone, Debug, Serialize)]
pub(super) struct CollectorGrowth {
    name: &'static str,
    resources: BTreeMap<Resource, Growth>,
    /// The components whose heap has grown most, in descending order.
    components: Vec<ComponentGrowth>,
}

#[derive(Clone, Copy, Debug, Serialize)]
struct Growth {
    passed: bool,
    fresh: f64,
    aged: f64,
    limit: f64,
    /// The events overlap, so each of these divides the whole growth. `None` if there was no such event.
    per_replaced_pod: Option<f64>,
    per_reload: Option<f64>,
    per_replaced_node: Option<f64>,
}

#[derive(Clone, Debug, Serialize)]
struct ComponentGrowth {
    id: String,
    growth_bytes: f64,
}

/// How many of the pods that a source must deliver have had an item stored.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Delivery {
    passed: bool,
    source: Source,
    pods: usize,
    delivered: usize,
    first_missing: Vec<PodOrigin>,
}

pub(super) fn compare(role: Role, fresh: &Usage, aged: &Usage, events: Events) -> CollectorGrowth {
    let growth = |(&resource, &fresh): (&Resource, &f64)| {
        let aged = *aged.resources.get(&resource)?;
        let limit = fresh * (1.0 + TOLERANCE) + resource.noise(fresh);
        let per = |count: u32| (count > 0).then(|| (aged - fresh) / f64::from(count));
        let growth = Growth {
            passed: aged <= limit,
            fresh,
            aged,
            limit,
            per_replaced_pod: per(events.replaced_pods),
            per_reload: per(events.reloads),
            per_replaced_node: per(events.replaced_nodes),
        };
        Some((resource, growth))
    };

    let component = |(id, bytes): (&String, &f64)| ComponentGrowth {
        id: id.clone(),
        growth_bytes: bytes - fresh.components.get(id).unwrap_or(&0.0),
    };
    let mut components: Vec<_> = aged.components.iter().map(component).collect();
    components.sort_by(|a, b| b.growth_bytes.total_cmp(&a.growth_bytes));
    components.truncate(LISTED_COMPONENTS);

    CollectorGrowth {
        name: role.name(),
        resources: fresh.resources.iter().filter_map(growth).collect(),
        components,
    }
}

/// Compares the pods that have started with those that the backend has stored.
pub(super) fn deliveries(
    started: &[StartedPod],
    is_stored: impl Fn(&PodOrigin, Source) -> bool,
) -> Vec<Delivery> {
    let delivery = |source| {
        let is_required = |pod: &&StartedPod| pod.lifetime >= MIN_LIFETIME && pod.sources.contains(&source);
        let required = started.iter().filter(is_required).map(|pod| &pod.origin);
        let (delivered, missing): (Vec<_>, Vec<_>) = required.partition(|pod| is_stored(pod, source));

        Delivery {
            passed: missing.is_empty() && !delivered.is_empty(),
            source,
            pods: delivered.len() + missing.len(),
            delivered: delivered.len(),
            first_missing: missing.into_iter().take(LISTED_PODS).cloned().collect(),
        }
    };
    Source::ALL.into_iter().map(delivery).collect()
}

impl Resource {
    /// Returns by how much two measurements of a node without a leak can differ.
    fn noise(self, fresh: f64) -> f64 {
        match self {
            // Three standard errors of the difference between two estimates.
            Self::HeapBytes => 3.0 * (2.0 * fresh * HEAP_SAMPLE_BYTES as f64).sqrt(),
            // Idle connections and the segments of queues come and go.
            Self::Descriptors | Self::Files => 4.0,
            Self::OwnSeries => 0.0,
            Self::IdleMillicores => 5.0,
        }
    }

    const fn title(self) -> &'static str {
        match self {
            Self::HeapBytes => "heap (bytes)",
            Self::Descriptors => "descriptors",
            Self::Files => "files",
            Self::OwnSeries => "own series",
            Self::IdleMillicores => "idle CPU (millicores)",
        }
    }
}

impl Growth {
    fn row(&self, resource: Resource) -> [String; 9] {
        let per_event = |growth: Option<f64>| match growth {
            None => "-".to_owned(),
            Some(growth) if growth.abs() < 10.0 => format!("{growth:.4}"),
            Some(growth) => format!("{growth:.0}"),
        };

        [
            format!("  {}", resource.title()),
            format!("{:.0}", self.fresh),
            format!("{:.0}", self.aged),
            format!("{:+.1}%", 100.0 * (self.aged - self.fresh) / self.fresh.max(1.0)),
            format!("{:.0}", self.limit),
            per_event(self.per_replaced_pod),
            per_event(self.per_reload),
            per_event(self.per_replaced_node),
            result(self.passed).to_owned(),
        ]
    }
}

impl YearReport {
    /// Sets [`YearReport::passed`] from the other fields.
    pub(super) fn evaluated(self) -> Self {
        let mut resources = self.collectors.iter().flat_map(|collector| collector.resources.values());
        let passed =
            resources.all(|growth| growth.passed) && self.deliveries.iter().all(|source| source.passed);

        Self { passed, ..self }
    }
}

const fn result(passed: bool) -> &'static str {
    if passed { "passed" } else { "FAILED" }
}

impl fmt::Display for HeapSample {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}  heap in MiB:", mm_ss(Duration::from_secs(self.seconds)))?;
        self.heap_bytes.iter().try_for_each(|(name, bytes)| write!(f, "  {name} {:.2}", *bytes as f64 / MIB))
    }
}

impl fmt::Display for CollectorGrowth {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let header = [self.name, "fresh", "aged", "change", "limit", "per pod", "per reload", "per node", ""];
        let mut rows = vec![header.map(str::to_owned)];
        rows.extend(self.resources.iter().map(|(resource, growth)| growth.row(*resource)));
        writeln!(f, "{}", columns(&rows).join("\n"))?;

        let describe = |grown: &ComponentGrowth| format!("{} {:+.2} MiB", grown.id, grown.growth_bytes / MIB);
        writeln!(f, "  Largest growth: {}", Vec::from_iter(self.components.iter().map(describe)).join(", "))
    }
}

impl fmt::Display for YearReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { requested, performed, .. } = self;
        write!(f, "{} of {} replaced pods, ", performed.replaced_pods, requested.replaced_pods)?;
        write!(f, "{} of {} reloads and ", performed.reloads, requested.reloads)?;
        write!(f, "{} of {} replaced nodes, ", performed.replaced_nodes, requested.replaced_nodes)?;
        writeln!(f, "with {} pods at a time\n", self.running_pods)?;

        self.collectors.iter().try_for_each(|collector| writeln!(f, "{collector}"))?;
        for Delivery { passed, source, pods, delivered, first_missing } in &self.deliveries {
            writeln!(f, "{source}: {delivered} of {pods} pods delivered, {}", result(*passed))?;
            first_missing.iter().try_for_each(|pod| writeln!(f, "  missing: {pod}"))?;
        }

        if !self.retention_passed {
            writeln!(f, "\nThe run ended before all state had expired. Use --for 30m to test for a leak.")?;
        }
        writeln!(f, "\nResult: {}", result(self.passed))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FRESH: [(Resource, f64); 5] = [
        (Resource::HeapBytes, 20.0 * MIB),
        (Resource::Descriptors, 200.0),
        (Resource::Files, 100.0),
        (Resource::OwnSeries, 1_000.0),
        (Resource::IdleMillicores, 100.0),
    ];

    /// Returns the deliveries of 100 pods with all sources. The last has this lifetime, and was never scraped.
    fn deliveries_without_last(lifetime: Duration) -> Vec<Delivery> {
        let pod =
            |name: &str, lifetime| StartedPod { origin: name.into(), sources: Source::ALL.into(), lifetime };
        let mut pods = vec![pod("stored", 3 * INTERVAL); 99];
        pods.push(pod("last", lifetime));

        deliveries(&pods, |pod, source| (pod, source) != (&"last".into(), Source::Scrape))
    }

    /// Returns the report of a node on which one resource has changed by a factor.
    fn report(role: Role, grown: Resource, factor: f64) -> YearReport {
        let events = Events { replaced_pods: 10_000, reloads: 100, replaced_nodes: 0 };
        let fresh = Usage { resources: FRESH.into(), ..Usage::default() };

        let mut aged = fresh.clone();
        aged.resources.entry(grown).and_modify(|value| *value *= factor);

        let report = YearReport {
            passed: false,
            requested: events,
            performed: events,
            running_pods: 20,
            retention_passed: true,
            collectors: vec![compare(role, &fresh, &aged, events)],
            deliveries: deliveries_without_last(Duration::ZERO),
            timeline: Vec::new(),
        };
        report.evaluated()
    }

    #[test]
    fn each_resource_may_grow_by_a_tenth_but_not_by_a_fifth() {
        for (resource, _) in FRESH {
            assert!(report(Role::Metrics, resource, 1.09).passed, "{resource:?}");
            assert!(!report(Role::Metrics, resource, 1.2).passed, "{resource:?}");
        }
    }

    #[test]
    fn log_collector_has_no_allowance_per_pod() {
        assert!(!report(Role::Logs, Resource::HeapBytes, 1.2).passed);
    }

    #[test]
    fn one_missing_pod_fails_the_run_if_it_lived_for_two_intervals() {
        let run = |lifetime| {
            let deliveries = deliveries_without_last(lifetime);
            YearReport { deliveries, ..report(Role::Metrics, Resource::Files, 1.0) }.evaluated()
        };
        assert!(run(2 * INTERVAL - Duration::from_millis(1)).passed);

        let failed = run(2 * INTERVAL);
        assert!(!failed.passed);
        assert!(
            failed.to_string().contains("99 of 100 pods delivered, FAILED\n  missing: last\n"),
            "{failed}"
        );
    }

    #[test]
    fn source_without_pods_fails() {
        assert!(deliveries(&[], |_, _| true).iter().all(|delivery| !delivery.passed));
    }

    #[test]
    fn growth_is_divided_by_each_kind_of_event() {
        let report = report(Role::Metrics, Resource::OwnSeries, 2.0);

        let growth = report.collectors[0].resources[&Resource::OwnSeries];
        assert_eq!(
            [growth.per_replaced_pod, growth.per_reload, growth.per_replaced_node],
            [Some(0.1), Some(10.0), None]
        );
        assert!(report.to_string().contains("+100.0%"), "{report}");
    }
}
