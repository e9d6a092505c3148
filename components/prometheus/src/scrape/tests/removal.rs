//! Tests removing a component node by node. Its targets are scraped without interruption while any node has
//! it, and its series end with the last one.

use model::Labels;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;

use super::*;

/// A node whose component is updated through a channel, and removed when the channel closes.
struct Node {
    cluster: Cluster,
    collected: Collected,
    orders: mpsc::UnboundedSender<Arguments>,
    running: JoinHandle<()>,
}

impl Node {
    fn start(network: &Network, name: &str, last: u8, peers: &[&str], address: &str) -> Self {
        Self::start_with(network, name, last, peers, address, "")
    }

    /// The same, with additional arguments.
    fn start_with(
        network: &Network,
        name: &str,
        last: u8,
        peers: &[&str],
        address: &str,
        more: &str,
    ) -> Self {
        let cluster = cluster_node(network, name, last, peers);
        let collected = Collected::default();
        let setup = Setup::detached(
            "prometheus.scrape.x",
            Path::new("/nowhere"),
            Services::default().with(cluster.clone()),
        );
        let (mut scrape, _) =
            Scrape::build(arguments_with(address, &receiver(collected.clone()), more), &setup).unwrap();
        let (orders, mut told) = mpsc::unbounded_channel();
        let running = tokio::spawn(async move {
            loop {
                tokio::select! {
                    (rank, event) = replica::next_claim(&mut scrape.replicas) => scrape.replicas[rank].follow(event),
                    order = told.recv() => match order {
                        Some(arguments) => scrape.update(arguments, &setup).await,
                        None => break,
                    },
                }
            }
            scrape.end(Stop::Removed).await;
        });
        Self { cluster, collected, orders, running }
    }

    async fn remove(self) -> (Cluster, Collected) {
        drop(self.orders);
        self.running.await.unwrap();
        (self.cluster, self.collected)
    }
}

/// Returns the timestamps of the samples of `m`, and of its staleness markers.
fn of_m(collected: &[&Collected]) -> (Vec<i64>, Vec<i64>) {
    of_copy(collected, None)
}

/// The same, for one replica.
fn of_copy(collected: &[&Collected], copy: Option<&str>) -> (Vec<i64>, Vec<i64>) {
    let batches: Vec<Batch> = collected.iter().flat_map(|collected| collected.batches()).collect();
    let of_copy = |labels: &Labels| copy.is_none() || labels.get("__replica__") == copy;
    let all = batches
        .iter()
        .flat_map(Batch::iter)
        .filter(|(series, ..)| series.metric_name() == "m" && of_copy(&series.to_labels()));
    let (ends, samples): (Vec<_>, Vec<_>) =
        all.map(|(_, at, value)| (at, value)).partition(|(_, value)| model::stale::is_stale(*value));
    let times = |list: Vec<(i64, f64)>| {
        let mut times: Vec<i64> = list.into_iter().map(|(at, _)| at).collect();
        times.sort_unstable();
        times
    };
    (times(samples), times(ends))
}

#[tokio::test]
async fn series_go_stale_when_last_node_removes_component() {
    let network = Network::new();
    let address = target("m 1\n").await;
    let a = Node::start(&network, "a", 1, &[], &address);
    until(|| a.collected.value("m") == Some(1.0)).await;
    let b = Node::start(&network, "b", 2, &["10.0.0.1:1"], &address);
    until(|| [&a, &b].iter().all(|node| node.cluster.peers().len() == 2)).await;
    // Remove the owner first.
    let is_owner =
        async |node: &Node| node.cluster.owners().await.iter().any(|owner| owner.since_ms.is_some());
    let (first, last) = if is_owner(&b).await { (b, a) } else { (a, b) };

    let (_still_there, of_first) = first.remove().await;
    // An owner that has just taken the target over has no sample of its own yet.
    let before = of_m(&[&of_first, &last.collected]).0.into_iter().max().unwrap();
    until(|| of_m(&[&last.collected]).0.iter().filter(|at| **at > before).count() > 3).await;
    let of_both = [&of_first, &last.collected.clone()];
    let (samples, ends) = of_m(&of_both);
    assert_eq!(ends, [0; 0], "no stale markers while a node has the component");
    assert!(samples.windows(2).all(|pair| pair[0] < pair[1]), "each slot is scraped once: {samples:?}");

    let (_, of_last) = last.remove().await;
    let (samples, ends) = of_m(&[&of_first, &of_last]);
    assert!(ends.len() == 1 && ends[0] > samples[samples.len() - 1], "{ends:?} after {samples:?}");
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
    let newest = |node: &Node| of_copy(&[&node.collected], Some("r1")).0.last().copied();
    until(|| nodes.iter().any(|node| newest(node).is_some()) && nodes[0].cluster.peers().len() == 3).await;
    // Pick the node that scraped it last.
    nodes.sort_by_key(newest);
    let first = nodes.pop().unwrap();

    first.orders.send(arguments_with(&address, &receiver(first.collected.clone()), &clustering(1))).unwrap();
    let told = newest(&first);
    until(|| nodes.iter().any(|node| newest(node) > told)).await;
    tokio::time::sleep(Duration::from_secs(1)).await;
    let all: Vec<&Collected> = nodes.iter().chain([&first]).map(|node| &node.collected).collect();
    let (samples, ends) = of_copy(&all, Some("r1"));
    assert_eq!(ends, [0; 0], "no stale markers while a node has the replica");
    assert!(samples.windows(2).all(|pair| pair[0] < pair[1]), "each slot is scraped once: {samples:?}");
}
