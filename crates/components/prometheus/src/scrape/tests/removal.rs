//! Tests removing a component node by node. Its targets are scraped without interruption while any node has
//! it, and its series end with the last one.

use model::Labels;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;

use super::*;

/// A node whose component is updated through a channel, and removed when the channel closes.
struct Node {
    cluster: Cluster,
    queue: MockQueue,
    updates: mpsc::UnboundedSender<Arguments>,
    running: JoinHandle<()>,
}

impl Node {
    fn start(network: &Network, name: &str, last_octet: u8, peers: &[&str], address: &str) -> Self {
        Self::start_with(network, name, last_octet, peers, address, "")
    }

    /// The same, with additional arguments.
    fn start_with(
        network: &Network,
        name: &str,
        last_octet: u8,
        peers: &[&str],
        address: &str,
        extra: &str,
    ) -> Self {
        let cluster = cluster_node(network, name, last_octet, peers);
        let queue = MockQueue::default();
        let setup = Setup::detached(
            "prometheus.scrape.x",
            Path::new("/nowhere"),
            Services::default().with(cluster.clone()),
        );
        let arguments = with_long_interval(arguments_with(address, &receiver(queue.clone()), extra));
        let (mut scrape, _) = Scrape::build(arguments, &setup).unwrap();
        let (updates, mut update_rx) = mpsc::unbounded_channel();
        let running = tokio::spawn(async move {
            loop {
                tokio::select! {
                    (rank, event) = replica::next_claim_event(&mut scrape.replicas) => scrape.replicas[rank].handle_events(event),
                    update = update_rx.recv() => match update {
                        Some(arguments) => scrape.update(arguments, &setup).await,
                        None => break,
                    },
                }
            }
            scrape.shutdown(Stop::Removed).await;
        });
        Self { cluster, queue, updates, running }
    }

    async fn remove(self) -> (Cluster, MockQueue) {
        drop(self.updates);
        self.running.await.unwrap();
        (self.cluster, self.queue)
    }
}

/// Returns the timestamps of the samples of `m`, and of its staleness markers.
fn m_timestamps(queue: &[&MockQueue]) -> (Vec<i64>, Vec<i64>) {
    replica_timestamps(queue, None)
}

/// The same, for one replica.
fn replica_timestamps(queue: &[&MockQueue], replica: Option<&str>) -> (Vec<i64>, Vec<i64>) {
    let batches: Vec<Batch> = queue.iter().flat_map(|queue| queue.batches()).collect();
    let is_replica = |labels: &Labels| replica.is_none() || labels.get("__replica__") == replica;
    let all = batches
        .iter()
        .flat_map(Batch::iter)
        .filter(|(series, ..)| series.metric_name() == "m" && is_replica(&series.to_labels()));
    let (markers, samples): (Vec<_>, Vec<_>) = all
        .map(|(_, timestamp, value)| (timestamp, value))
        .partition(|(_, value)| model::stale::is_stale(*value));
    let times = |list: Vec<(i64, f64)>| {
        let mut times: Vec<i64> = list.into_iter().map(|(timestamp, _)| timestamp).collect();
        times.sort_unstable();
        times
    };
    (times(samples), times(markers))
}

#[tokio::test]
async fn series_go_stale_when_last_node_removes_component() {
    let network = Network::new();
    let address = target("m 1\n").await;
    let a = Node::start(&network, "a", 1, &[], &address);
    wait_until(|| a.queue.value("m") == Some(1.0)).await;
    let b = Node::start(&network, "b", 2, &["10.0.0.1:1"], &address);
    wait_until(|| [&a, &b].iter().all(|node| node.cluster.peers().len() == 2)).await;
    // Remove the owner first.
    let is_owner =
        async |node: &Node| node.cluster.owners().await.iter().any(|owner| owner.since_ms.is_some());
    let (first, last) = if is_owner(&b).await { (b, a) } else { (a, b) };

    let (_cluster, first_samples) = first.remove().await;
    // An owner that has just taken the target over has no sample of its own yet.
    let before = m_timestamps(&[&first_samples, &last.queue]).0.into_iter().max().unwrap();
    wait_until(|| m_timestamps(&[&last.queue]).0.iter().filter(|timestamp| **timestamp > before).count() > 3)
        .await;
    let both_samples = [&first_samples, &last.queue.clone()];
    let (samples, markers) = m_timestamps(&both_samples);
    assert_eq!(markers, [0; 0], "no stale markers while a node has the component");
    assert!(samples.windows(2).all(|pair| pair[0] < pair[1]), "each slot is scraped once: {samples:?}");

    let (_, last_samples) = last.remove().await;
    let (samples, markers) = m_timestamps(&[&first_samples, &last_samples]);
    assert!(markers.len() == 1 && markers[0] > samples[samples.len() - 1], "{markers:?} after {samples:?}");
}

#[tokio::test]
async fn replica_removed_on_one_node_continues_on_others() {
    let clustering =
        |factor: u32| format!("clustering {{\n\tenabled = true\n\treplication_factor = {factor}\n}}");
    let network = Network::new();
    let address = target("m 1\n").await;
    let start =
        |name, last, peers: &[&str]| Node::start_with(&network, name, last, peers, &address, &clustering(2));
    let mut nodes = vec![start("a", 1, &[]), start("b", 2, &["10.0.0.1:1"]), start("c", 3, &["10.0.0.1:1"])];
    let newest = |node: &Node| replica_timestamps(&[&node.queue], Some("r1")).0.last().copied();
    wait_until(|| nodes.iter().any(|node| newest(node).is_some()) && nodes[0].cluster.peers().len() == 3)
        .await;
    // Pick the node that scraped it last.
    nodes.sort_by_key(newest);
    let first = nodes.pop().unwrap();

    let one_replica = arguments_with(&address, &receiver(first.queue.clone()), &clustering(1));
    first.updates.send(with_long_interval(one_replica)).unwrap();
    let last_before_update = newest(&first);
    wait_until(|| nodes.iter().any(|node| newest(node) > last_before_update)).await;

    let all: Vec<&MockQueue> = nodes.iter().chain([&first]).map(|node| &node.queue).collect();
    let sample_count = || replica_timestamps(&all, Some("r1")).0.len();
    let count_after_handover = sample_count();
    // A late marker or a second writer would appear during the next slots.
    wait_until(|| sample_count() >= count_after_handover + 3).await;

    let (samples, markers) = replica_timestamps(&all, Some("r1"));
    assert_eq!(markers, [0; 0], "no stale markers while a node has the replica");
    assert!(samples.windows(2).all(|pair| pair[0] < pair[1]), "each slot is scraped once: {samples:?}");
}
