//! Tests what an aggregate receives from a target that starts to expose timestamps.

use model::source_state::{SourceId, SourceState, StateRole};

use super::limits::changing_target;
use super::*;

/// A queue that identifies itself as `prometheus.aggregate` does.
struct MockAggregate(MockQueue);

impl SourceState for MockAggregate {
    fn name(&self) -> &str {
        "module/prometheus.aggregate.x"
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

#[tokio::test]
async fn aggregate_gets_the_last_sample_when_a_series_first_exposes_an_old_timestamp() {
    let body = Arc::new(Mutex::new("m 1\n"));
    let address = changing_target(body.clone()).await;

    let queue = MockQueue::default();
    let to = MetricsReceiver::new("to");
    to.fill(MockAggregate(queue.clone()));

    let setup = Setup::detached("prometheus.scrape.x", Path::new("/nowhere"), Services::default());
    let (_scrape, _) = Scrape::build(with_long_interval(arguments(&address, &to)), &setup).unwrap();
    wait_until(|| queue.value("up") == Some(1.0)).await;

    *body.lock() = "m 2 1000\nchanged 1\n";
    wait_until(|| queue.value("changed").is_some()).await;

    let batches = queue.batches();
    let is_changed = |batch: &&Batch| batch.layout.iter().any(|series| series.metric_name() == "changed");
    let batch = batches.iter().find(is_changed).unwrap();

    let samples = batch.iter().filter(|(series, ..)| series.metric_name() == "m");
    let samples: Vec<_> = samples.map(|(_, timestamp, value)| (timestamp, value)).collect();
    assert_eq!(samples, [(batch.slot.unwrap().previous_scrape.unwrap(), 1.0)]);
}
