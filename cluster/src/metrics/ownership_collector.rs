//! Converts the counters of the ownership state machine to Prometheus metric families.

use std::sync::Arc;

use parking_lot::Mutex;
use prometheus::{
    core::{Collector, Desc},
    proto,
};

use crate::ownership::{Counters, GAP_BOUNDS, LATENCY_BOUNDS_MS};

type Total = (&'static str, &'static str, fn(&Counters) -> u64);

/// The metric names for the ownership machine's own counters.
const TOTALS: [Total; 12] = [
    ("collector_cluster_moves_in_total", "Keys taken over from a peer", |totals| totals.moves_in),
    ("collector_cluster_moves_out_total", "Keys that a peer took over", |totals| totals.moves_out),
    ("collector_cluster_claims_total", "Unowned keys claimed by this node", |totals| totals.claims),
    (
        "collector_cluster_claims_forced_total",
        "Claims that proceeded without a response from a live peer",
        |totals| totals.claims_forced,
    ),
    ("collector_cluster_wants_sent_total", "Keys requested from peers, including retries", |totals| {
        totals.wants_sent
    }),
    (
        "collector_cluster_busy_received_total",
        "Key requests rejected because a peer's view differed",
        |totals| totals.busy_received,
    ),
    ("collector_cluster_grants_resent_total", "Grants resent because no acknowledgement arrived", |totals| {
        totals.grants_resent
    }),
    ("collector_cluster_grants_declined_total", "Grants that a peer declined", |totals| {
        totals.grants_declined
    }),
    ("collector_cluster_states_dropped_total", "States too large to hand over with their key", |totals| {
        totals.states_dropped
    }),
    (
        "collector_cluster_duplicates_stopped_total",
        "Keys stopped because another node held them too",
        |totals| totals.duplicates_stopped,
    ),
    ("collector_cluster_fences_total", "Times that this node stalled and stopped all its keys", |totals| {
        totals.fences
    }),
    (
        "collector_cluster_stale_messages_total",
        "Messages addressed to or sent by an earlier incarnation of a node",
        |totals| totals.stale_messages,
    ),
];

const HANDOVER: (&str, &str) =
    ("collector_cluster_handover_seconds", "Time from the first request for a key to its start on this node");

const GAP: (&str, &str) = (
    "collector_cluster_handover_gap_slots",
    "Slots skipped between the previous owner's last slot and this node's first slot",
);

/// Exports the latest snapshot of the counters.
#[derive(Clone)]
pub(super) struct OwnershipCollector {
    counters: Arc<Mutex<Counters>>,
    cluster: String,
    descs: Arc<Vec<Desc>>,
}

impl OwnershipCollector {
    pub(super) fn new(cluster: &str) -> Result<Self, prometheus::Error> {
        let names = TOTALS.iter().map(|(name, help, _)| (*name, *help)).chain([HANDOVER, GAP]);
        let labels = std::collections::HashMap::from([("cluster_name".to_owned(), cluster.to_owned())]);
        let descs: Result<Vec<_>, _> = names
            .map(|(name, help)| Desc::new(name.into(), help.into(), Vec::new(), labels.clone()))
            .collect();
        Ok(Self { counters: Arc::default(), cluster: cluster.to_owned(), descs: Arc::new(descs?) })
    }

    /// Replaces the snapshot.
    pub(super) fn set(&self, counters: &Counters) {
        *self.counters.lock() = counters.clone();
    }

    fn family(
        &self,
        (name, help): (&str, &str),
        kind: proto::MetricType,
        fill: impl FnOnce(&mut proto::Metric),
    ) -> proto::MetricFamily {
        let mut label = proto::LabelPair::default();
        label.set_name("cluster_name".into());
        label.set_value(self.cluster.clone());
        let mut metric = proto::Metric::from_label(vec![label]);
        fill(&mut metric);
        let mut family = proto::MetricFamily::default();
        family.set_name(name.into());
        family.set_help(help.into());
        family.set_field_type(kind);
        family.set_metric(vec![metric]);
        family
    }

    /// Builds a histogram from counts per bucket. `bounds` omits the last, unbounded bucket.
    fn histogram(
        &self,
        names: (&str, &str),
        bounds: impl Iterator<Item = f64>,
        counts: &[u64],
        sum: f64,
    ) -> proto::MetricFamily {
        let mut cumulative = 0;
        let buckets = bounds.zip(counts).map(|(bound, count)| {
            cumulative += count;
            let mut bucket = proto::Bucket::default();
            bucket.set_upper_bound(bound);
            bucket.set_cumulative_count(cumulative);
            bucket
        });

        let mut histogram = proto::Histogram::default();
        histogram.set_bucket(buckets.collect());
        histogram.set_sample_count(counts.iter().sum());
        histogram.set_sample_sum(sum);

        self.family(names, proto::MetricType::HISTOGRAM, |metric| metric.set_histogram(histogram))
    }

    fn histograms(&self, counters: &Counters) -> [proto::MetricFamily; 2] {
        let latency = LATENCY_BOUNDS_MS.iter().map(|bound| seconds(*bound));
        let gap = GAP_BOUNDS.iter().map(|bound| *bound as f64);
        [
            self.histogram(
                HANDOVER,
                latency,
                &counters.handover_latency,
                seconds(counters.handover_latency_sum_ms),
            ),
            self.histogram(GAP, gap, &counters.handover_gap, counters.handover_gap_sum as f64),
        ]
    }
}

fn seconds(ms: u64) -> f64 {
    ms as f64 / 1000.0
}

impl Collector for OwnershipCollector {
    fn desc(&self) -> Vec<&Desc> {
        self.descs.iter().collect()
    }

    fn collect(&self) -> Vec<proto::MetricFamily> {
        let counters = self.counters.lock().clone();
        let totals = TOTALS.iter().map(|(name, help, total)| {
            let mut counter = proto::Counter::default();
            counter.set_value(total(&counters) as f64);
            self.family((name, help), proto::MetricType::COUNTER, |metric| metric.set_counter(counter))
        });
        totals.chain(self.histograms(&counters)).collect()
    }
}
