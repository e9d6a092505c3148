//! Tests what an aggregate receives in place of a rejected sample.

use model::flow::{Consume, Samples, Visitor};
use model::source_state::{SourceId, SourceState, StateRole};

use super::formats::{PROTOBUF, histogram_with_count};
use super::*;

/// A queue that identifies itself as `prometheus.aggregate` does.
struct MockAggregate(MockQueue);

impl SourceState for MockAggregate {
    fn name(&self) -> &'static str {
        "prometheus.aggregate.x"
    }

    fn role(&self) -> Option<StateRole> {
        Some(StateRole::Aggregation)
    }

    fn export(&self, _: SourceId, _: usize) -> Option<Vec<u8>> {
        None
    }

    fn import(&self, _: SourceId, _: Option<&[u8]>) {}
}

impl Consume<Samples> for MockAggregate {
    fn consume(&self, batch: Batch) {
        Consume::<Samples>::consume(&self.0, batch);
    }

    fn walk(&self, (): (), visitor: &mut dyn Visitor) {
        self.0.walk((), visitor);
        visitor.state(self);
    }
}

#[tokio::test(start_paused = true)]
async fn last_histogram_replaces_an_invalid_one_without_honor_timestamps() {
    let mut config = config();
    config.rules.honor_timestamps = false;
    config.rules.histograms.native = true;

    // The second count differs from the two observations in the buckets.
    let mut counts = [2, 1].into_iter();
    let harness = Harness::new(config.clone(), move |_| {
        MockResponse::Typed(PROTOBUF, histogram_with_count(counts.next().unwrap()))
    });

    let sink = Arc::new(MockAggregate(MockQueue::clone(&harness.sink)));
    let engine = Engine::start(config, Dependencies { sink, ..harness.deps.clone() }).unwrap();
    engine.set_targets(vec![target("t")]);

    harness.advance_to(13.0).await;
    assert_eq!(harness.take_samples(), ["h @2.5 3", "up @2.5 1", "h @2.5 3", "up @12.5 1"]);
}
