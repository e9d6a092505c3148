//! Tests of the arguments, and of the exchange between nodes on an in-memory network.

use cluster::Config;
use cluster::memory::Network;
use component::Services;
use model::flow::Consume as _;
use model::stale::is_stale;
use model::{Batch, LayoutBuilder, Slot};
use prometheus::IntGauge;
use syntax::{Scope, ToValue as _};
use testkit::{MockQueue, TEST_TIMEOUT, until};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

use super::*;

const RULE: &str =
    "rule {\nmatch = \"{}\"\ninterval = \"1s\"\nwithout = [\"instance\"]\noutputs = [\"increase\"]\n}\n";
const SERIES: usize = 100;

pub(super) fn arguments(to: &MetricsReceiver, body: &str) -> Result<Arguments, String> {
    let scope = Scope::new().with("to", to.to_value());
    syntax::decode_str(&format!("forward_to = [to]\n{body}"), &scope).map_err(|error| error.to_string())
}

/// Returns `count` metrics with the same value, and the target as their `instance`.
pub(super) fn samples_of_target(target: u64, timestamp: i64, value: f64, count: usize) -> Batch {
    let mut layout = LayoutBuilder::default();
    for number in 0..count {
        layout
            .push([("__name__", &*format!("m{number}")), ("instance", &*target.to_string())].into_iter())
            .unwrap();
    }
    Batch::new(target, Arc::new(layout.finish()), timestamp, vec![value; count])
}

#[test]
fn invalid_arguments_are_rejected() {
    let to = MetricsReceiver::new("to");
    for (body, expected) in [
        (String::new(), "add a rule block"),
        (RULE.repeat(2), "rule 2: rule 1 matches the same series"),
        (format!("delay = \"1h\"\n{RULE}"), "from 1s to 10m"),
        (format!("max_groups = 0\n{RULE}"), "at least 1"),
    ] {
        let error = arguments(&to, &body).unwrap_err();
        assert!(error.contains(expected), "{error}");
    }
}

struct Node {
    cluster: Cluster,
    input: MetricsReceiver,
    partitions: IntGauge,
    stop: oneshot::Sender<()>,
    task: JoinHandle<()>,
    _storage: tempfile::TempDir,
}

impl Node {
    fn start(network: &Network, number: u8, queue: &MockQueue) -> Self {
        let peers: &[&str] = if number == 1 { &[] } else { &["10.0.0.1:1"] };
        let name = format!("node-{number}");
        let config = Config::new(name.as_str(), format!("10.0.0.{number}:1").parse().unwrap());
        let config = config.joining(peers.iter().copied()).unwrap();
        let (registry, runtime) = (prometheus::Registry::new(), tokio::runtime::Handle::current());
        let cluster =
            Cluster::start_in_memory(config, network, Clock::system(), &registry, &runtime).unwrap();
        let to = MetricsReceiver::new("to");
        to.fill(queue.clone());
        let arguments = arguments(&to, &format!("delay = \"1s\"\nclustering {{\nenabled = true\n}}\n{RULE}"));
        let services = Services::default().with(cluster.clone());
        let storage = tempfile::tempdir().unwrap();
        let setup = Setup::detached("prometheus.aggregate.x", storage.path(), services);
        let (mut component, exports) = Aggregate::build(arguments.unwrap(), &setup).unwrap();
        cluster.participate();
        let partitions = component.status.partitions.clone();
        let (stop, mut stopped) = oneshot::channel::<()>();
        let task = tokio::spawn(async move {
            loop {
                tokio::select! {
                    _ = &mut stopped => break,
                    work = component.next_work() => component.handle(work),
                }
            }
            component.shutdown(Stop::Exit).await;
        });
        Self { cluster, input: exports.receiver, partitions, stop, task, _storage: storage }
    }

    /// Sends two scrapes, between which each series increases by 1.
    fn scrape(&self, source: u64) {
        let now = shared::now_ms(self.cluster.clock());
        for (start, value) in [(now, 5.0), (now + 1, 6.0)] {
            let slot = Some(Slot { start, interval: 1, ..Slot::default() });
            self.input.consume(Batch { slot, ..samples_of_target(source, start, value, SERIES) });
        }
    }
}

#[tokio::test]
async fn leaving_node_hands_over_its_partitions_and_partials() {
    let (network, queue) = (Network::new(), MockQueue::default());
    let (first, second) = (Node::start(&network, 1, &queue), Node::start(&network, 2, &queue));
    until("both nodes hold partitions", || {
        let counts = [first.partitions.get(), second.partitions.get()];
        !counts.contains(&0) && counts[0] + counts[1] == 64
    })
    .await;
    first.scrape(1);
    second.scrape(2);
    assert!(second.cluster.drain(TEST_TIMEOUT).await.drained);
    second.scrape(3);
    second.stop.send(()).unwrap();
    second.task.await.unwrap();
    let written = || -> f64 {
        let batches = queue.batches();
        batches.iter().flat_map(|batch| batch.values.iter().copied()).filter(|value| !is_stale(*value)).sum()
    };
    until("all increases are written", || written() >= 3.0 * SERIES as f64).await;
    assert_eq!(written(), 3.0 * SERIES as f64);
}
