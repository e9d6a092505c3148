//! Deduplicates series that an endpoint's write relabeling makes identical. Servers reject whole requests
//! that have two values for one series and timestamp.

use std::sync::Arc;

use component::RuleBlock;
use model::flow::{Consume, QueueControl, Samples};
use model::transform::LayoutMapper;
use model::{Batch, Labels, LabelsBuilder};
use remote_write::Relabel;

/// The capacity of the relabeling cache in series, equal to the default `max_cache_size` of
/// `prometheus.relabel`.
const MAX_SERIES: usize = 100_000;
/// The actions that keep or drop series without modifying their labels.
const FILTER_ACTIONS: [&str; 4] = ["keep", "drop", "keepequal", "dropequal"];

/// Forwards the series that stay distinct after relabeling. Their labels are unchanged, because the queue
/// applies the rules when it sends.
struct Deduplicator {
    next: Arc<dyn Consume<Samples>>,
    external_labels: Labels,
    relabel: Relabel,
    mapper: LayoutMapper,
}

/// Wraps the endpoint input `next` with deduplication if any rule can modify labels.
pub(super) fn wrap_with_deduplication(
    next: Arc<dyn Consume<Samples>>,
    rules: &[RuleBlock],
    relabel: Option<Relabel>,
    external_labels: Labels,
) -> Arc<dyn Consume<Samples>> {
    let modifies_labels = |rule: &RuleBlock| !FILTER_ACTIONS.contains(&rule.action.to_lowercase().as_str());
    match relabel {
        Some(relabel) if rules.iter().any(modifies_labels) => {
            Arc::new(Deduplicator { next, external_labels, relabel, mapper: LayoutMapper::new(MAX_SERIES) })
        }
        _ => next,
    }
}

impl Consume<Samples> for Deduplicator {
    fn consume(&self, batch: Batch) {
        let mut edit = |labels: &mut LabelsBuilder| {
            for (name, value) in self.external_labels.iter() {
                if labels.get(name).is_none() {
                    labels.set(name, value);
                }
            }
            (self.relabel)(labels)
        };
        if let Some(batch) = self.mapper.distinct(batch, &mut edit) {
            self.next.consume(batch);
        }
    }

    fn queues(&self, (): (), visit: &mut dyn FnMut(&dyn QueueControl)) {
        self.next.queues((), visit);
    }
}
