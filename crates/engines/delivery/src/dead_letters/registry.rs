//! The dead-letter queues of all running endpoints, and their metrics.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use prometheus::core::{Collector, Desc};
use prometheus::proto::MetricFamily;
use prometheus::{IntCounterVec, IntGaugeVec, Opts, Registry};
use serde::{Deserialize, Serialize};

use super::{DeadLetters, DropReason};

/// Identifies an endpoint within a node.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct EndpointId {
    /// The ID of its component.
    pub component: String,
    /// Its name.
    pub endpoint: String,
}

/// The service through which the API reaches the dead-letter queues of a node.
#[derive(Clone, Default)]
pub struct DeadLetterRegistry(Arc<Mutex<BTreeMap<EndpointId, Weak<DeadLetters>>>>);

impl DeadLetterRegistry {
    /// Lists a queue until its endpoint stops.
    pub fn register(&self, id: EndpointId, queue: &Arc<DeadLetters>) {
        let mut queues = self.0.lock();
        queues.retain(|_, queue| queue.strong_count() > 0);
        queues.insert(id, Arc::downgrade(queue));
    }

    /// Returns the queues of the running endpoints, in order.
    #[must_use]
    pub fn queues(&self) -> Vec<(EndpointId, Arc<DeadLetters>)> {
        let queues = self.0.lock();
        let alive = queues.iter().filter_map(|(id, queue)| Some((id.clone(), queue.upgrade()?)));
        alive.filter(|(_, queue)| !queue.is_closed.load(Relaxed)).collect()
    }

    /// Exposes the metrics of all queues in `registry`.
    ///
    /// # Errors
    /// Fails if the metric names are already in use.
    pub fn register_metrics(&self, registry: &Registry) -> prometheus::Result<()> {
        registry.register(Box::new(DeadLetterMetrics::new(self.clone())?))
    }
}

struct DeadLetterMetrics {
    queues: DeadLetterRegistry,
    items: IntGaugeVec,
    bytes: IntGaugeVec,
    dropped: IntCounterVec,
}

impl DeadLetterMetrics {
    fn new(queues: DeadLetterRegistry) -> prometheus::Result<Self> {
        let gauge = |name, help| IntGaugeVec::new(Opts::new(name, help), &["component_id", "endpoint"]);
        let dropped = Opts::new(
            "collector_dead_letter_dropped_total",
            "Total rejected items that the dead-letter queue deleted or could not store.",
        );

        Ok(Self {
            queues,
            items: gauge("collector_dead_letter_items", "Rejected items that can be replayed.")?,
            bytes: gauge("collector_dead_letter_bytes", "Size of the dead-letter queue, in bytes.")?,
            dropped: IntCounterVec::new(dropped, &["component_id", "endpoint", "reason"])?,
        })
    }
}

impl Collector for DeadLetterMetrics {
    fn desc(&self) -> Vec<&Desc> {
        [self.items.desc(), self.bytes.desc(), self.dropped.desc()].concat()
    }

    fn collect(&self) -> Vec<MetricFamily> {
        // New families have no series of stopped endpoints. They were created once, so this cannot fail.
        let Ok(Self { queues, items, bytes, dropped }) = Self::new(self.queues.clone()) else {
            return Vec::new();
        };

        for (EndpointId { component, endpoint }, queue) in queues.queues() {
            items.with_label_values(&[&*component, &*endpoint]).set(queue.items() as i64);
            bytes.with_label_values(&[&*component, &*endpoint]).set(queue.bytes() as i64);
            for reason in DropReason::ALL {
                let labels = [&*component, &*endpoint, reason.as_str()];
                dropped.with_label_values(&labels).inc_by(queue.dropped(reason));
            }
        }
        [items.collect(), bytes.collect(), dropped.collect()].concat()
    }
}
