//! Slow and unreachable targets in a cluster of two nodes.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use super::*;

/// A target that counts its requests and can be made unreachable.
#[derive(Default)]
struct MockTarget {
    requests: AtomicUsize,
    is_unreachable: AtomicBool,
}

impl MockTarget {
    /// Starts a target that responds after `delay`, and returns it with its address.
    async fn start(delay: Duration) -> (Arc<Self>, String) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (target, address) = (Arc::new(Self::default()), listener.local_addr().unwrap().to_string());
        let shared = target.clone();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(shared.clone().serve(stream, delay));
            }
        });
        (target, address)
    }

    async fn serve(self: Arc<Self>, mut stream: tokio::net::TcpStream, delay: Duration) {
        const RESPONSE: &[u8] =
            b"HTTP/1.1 200 OK\r\nContent-Type: text/plain\r\nContent-Length: 4\r\n\r\nm 1\n";
        while stream.read(&mut [0; 4096]).await.is_ok_and(|read| read > 0) {
            self.requests.fetch_add(1, Ordering::Relaxed);
            tokio::time::sleep(delay).await;
            if self.is_unreachable.load(Ordering::Relaxed) || stream.write_all(RESPONSE).await.is_err() {
                return;
            }
        }
    }

    fn requests(&self) -> usize {
        self.requests.load(Ordering::Relaxed)
    }
}

#[tokio::test]
async fn handover_waits_for_scrape_beyond_handover_timeout() {
    let network = Network::new();
    let (target, address) = MockTarget::start(2 * cluster::HANDOVER_TIMEOUT).await;
    let start = |name, last_octet, peers: &[&str]| {
        let (cluster, queue) = (cluster_node(&network, name, last_octet, peers), MockQueue::default());
        let (scrape_interval, scrape_timeout) = (Duration::from_secs(5), Duration::from_secs(5));
        let defaults = arguments(&address, &receiver(queue.clone()));
        let task =
            spawn_component(&cluster, Arguments { scrape_interval, scrape_timeout, ..defaults }, |_| {});
        (cluster, queue, task)
    };
    let (a, samples_a, _a) = start("a", 1, &[]);
    wait_until(|| target.requests() > 0).await;
    let (b, _, _b) = start("b", 2, &["10.0.0.1:1"]);
    let has_both = |node: &Cluster| {
        node.peers().iter().filter(|peer| peer.state == cluster::State::Participant).count() == 2
    };
    wait_until(|| has_both(&a) && has_both(&b)).await;
    assert!(a.leave(Duration::from_secs(60)).await.drained);
    assert!(samples_a.value("up").is_some(), "the key moved before its scrape was complete");
}

#[tokio::test]
async fn partition_failures_are_dropped_and_later_ones_written() {
    let network = Network::new();
    let (target, address) = MockTarget::start(Duration::ZERO).await;
    let (a, samples_a, _a) = node(&network, "a", 1, &[], &address).await;
    wait_until(|| samples_a.value("m") == Some(1.0)).await;
    let (b, samples_b, _b) = node(&network, "b", 2, &["10.0.0.1:1"], &address).await;
    let has_peers = |count| [&a, &b].iter().all(|node| node.peers().len() == count);
    wait_until(|| has_peers(2)).await;

    let (one, other) = ("10.0.0.1:1".parse().unwrap(), "10.0.0.2:1".parse().unwrap());
    network.cut(one, other);
    wait_until(|| has_peers(1)).await;
    let now = || a.clock().now().wall_ms.cast_signed();
    let cut_at = now();
    target.is_unreachable.store(true, Ordering::Relaxed);
    let requests = target.requests();
    wait_until(|| target.requests() > requests + 8).await;
    let healed_at = now();
    network.heal(one, other);

    let first_failure = || {
        let batches = [samples_a.batches(), samples_b.batches()].concat();
        let samples = batches.iter().flat_map(Batch::iter);
        let down = samples.filter(|(series, _, value)| series.metric_name() == "up" && *value == 0.0);
        down.map(|(_, timestamp, _)| timestamp).filter(|timestamp| *timestamp > cut_at).min()
    };
    wait_until(|| first_failure().is_some()).await;
    // The timestamp of a scrape may precede its start by a few milliseconds.
    assert!(first_failure().unwrap() > healed_at - 10);
}
