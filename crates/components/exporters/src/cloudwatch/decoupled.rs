//! `decoupled_scraping`: AWS is queried in the background, and scrapes return the latest result.
//!
//! In a cluster, a node queries AWS only while its exporter is being scraped, so only the target's owner
//! incurs costs. The owner sends each result to its peers. A new owner serves that copy until its own first
//! query is complete, which keeps the series from going stale.
//!
//! The peer request `cloudwatch.result <instance>` either carries a copy or is empty, in which case the
//! response carries one. A copy is its age in milliseconds (big-endian u64) and the text exposition.

use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf as _, Bytes};
use cluster::Cluster;
use futures_util::future::join_all;
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep, timeout_at};

/// What a scrape returns.
#[derive(Debug, PartialEq)]
pub(super) enum LatestResult<T> {
    /// This node's result.
    Own(Arc<T>),
    /// A peer's result in the text format.
    Copy(Arc<str>),
}

/// The newest result of any node in the text format, with the time at which it was complete.
#[derive(Default)]
struct SharedCopy(Mutex<Option<(Instant, Arc<str>)>>);

impl SharedCopy {
    fn encode(&self) -> Bytes {
        let Some((completed_at, text)) = self.0.lock().clone() else { return Bytes::new() };
        [&(completed_at.elapsed().as_millis() as u64).to_be_bytes(), text.as_bytes()].concat().into()
    }

    /// Stores an encoded copy if it is valid and newer.
    fn accept(&self, mut encoded: &[u8]) -> Option<()> {
        let completed_at = Instant::now().checked_sub(Duration::from_millis(encoded.try_get_u64().ok()?))?;
        let text = str::from_utf8(encoded).ok()?;
        let mut copy = self.0.lock();
        if copy.as_ref().is_some_and(|(stored_at, _)| *stored_at >= completed_at) {
            return None;
        }
        *copy = Some((completed_at, text.into()));
        Some(())
    }
}

/// The background query loop and its latest result.
pub(super) struct Decoupled<T> {
    interval: Duration,
    /// The cluster and the request kind.
    cluster: Option<(Cluster, String)>,
    scraped: Notify,
    own: watch::Sender<Option<(Instant, Arc<T>)>>,
    copy: Arc<SharedCopy>,
}

impl<T: Default> Decoupled<T> {
    /// `instance` identifies the exporter's arguments.
    pub(super) fn new(interval: Duration, cluster: Option<Cluster>, instance: &str) -> Self {
        let copy = Arc::new(SharedCopy::default());
        let cluster = cluster.map(|cluster| (cluster, format!("cloudwatch.result {instance}")));
        if let Some((cluster, kind)) = &cluster {
            let copy = Arc::downgrade(&copy);
            cluster.on_request(kind, move |body: Bytes| {
                let response = copy.upgrade().map(|copy| {
                    copy.accept(&body);
                    if body.is_empty() { copy.encode() } else { Bytes::new() }
                });
                async move { Ok(response.unwrap_or_default()) }
            });
        }
        Self { interval, cluster, scraped: Notify::new(), own: watch::Sender::new(None), copy }
    }

    /// Runs `query` once per interval, and never returns. `render` writes a result in the text format.
    pub(super) async fn run<F: Future<Output = T>>(
        &self,
        query: impl Fn() -> F,
        render: impl Fn(&T) -> String,
    ) {
        loop {
            if self.cluster.is_some() {
                self.scraped.notified().await;
            }
            let result = Arc::new(query().await);
            let now = Instant::now();
            if self.cluster.is_some() {
                *self.copy.0.lock() = Some((now, render(&result).into()));
            }
            self.own.send_replace(Some((now, result)));
            tokio::join!(self.send_copy(), sleep(self.interval));
        }
    }

    /// The result for a scrape. In a cluster without a recent one, waits for the query until `deadline`.
    pub(super) async fn latest(&self, deadline: Instant) -> LatestResult<T> {
        let mut own = self.own.subscribe();
        self.scraped.notify_one();
        let has_recent =
            own.borrow_and_update().as_ref().is_some_and(|(completed_at, _)| self.is_recent(*completed_at));
        if self.cluster.is_some() && !has_recent {
            let copy = async {
                match self.fetch_copy().await {
                    Some(text) => text,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                biased;
                _ = timeout_at(deadline, own.changed()) => {}
                text = copy => return LatestResult::Copy(text),
            }
        }
        LatestResult::Own(own.borrow().as_ref().map(|(_, result)| result.clone()).unwrap_or_default())
    }

    /// A result is replaced after one interval plus the next query, which may take another interval.
    fn is_recent(&self, completed_at: Instant) -> bool {
        completed_at.elapsed() <= self.interval.saturating_mul(2)
    }

    /// A peer that misses the copy can still fetch it.
    async fn send_copy(&self) {
        let Some((cluster, kind)) = &self.cluster else { return };
        let (peers, copy) = (cluster.peers(), self.copy.encode());
        let others = peers.iter().filter(|peer| !peer.is_self);
        join_all(others.map(|peer| cluster.request(&peer.name, kind, copy.clone()))).await;
    }

    /// A recent copy: the stored one, or else that of the first peer that has one.
    async fn fetch_copy(&self) -> Option<Arc<str>> {
        let (cluster, kind) = self.cluster.as_ref()?;
        let recent = || {
            self.copy
                .0
                .lock()
                .clone()
                .filter(|(completed_at, _)| self.is_recent(*completed_at))
                .map(|(_, text)| text)
        };
        let peers = cluster.peers();
        for peer in peers.iter() {
            if recent().is_some() {
                break;
            }
            if let Ok(response) = cluster.request(&peer.name, kind, Bytes::new()).await {
                self.copy.accept(&response);
            }
        }
        recent()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU32, Ordering};

    use cluster::{Clock, Config, memory::Network};

    use super::*;

    const INTERVAL: Duration = Duration::from_secs(30);

    /// An exporter whose result is the number of its queries.
    struct Node {
        decoupled: Arc<Decoupled<u32>>,
        queries: Arc<AtomicU32>,
    }

    impl Node {
        fn start(cluster: Option<Cluster>, query_time: Duration) -> Self {
            let decoupled = Arc::new(Decoupled::new(INTERVAL, cluster, "x"));
            let queries = Arc::new(AtomicU32::new(0));
            let (running, counter) = (decoupled.clone(), queries.clone());
            tokio::spawn(async move {
                let query = || async {
                    let number = counter.fetch_add(1, Ordering::Relaxed) + 1;
                    sleep(query_time).await;
                    number
                };
                running.run(query, u32::to_string).await;
            });
            Self { decoupled, queries }
        }

        async fn scrape(&self) -> LatestResult<u32> {
            self.decoupled.latest(Instant::now() + Duration::from_secs(5)).await
        }

        fn queries(&self) -> u32 {
            self.queries.load(Ordering::Relaxed)
        }
    }

    async fn join(network: &Network, number: u8) -> Cluster {
        let address = format!("10.0.0.{number}:1").parse().unwrap();
        let config = Config::new(format!("n{number}"), address).joining(["10.0.0.1:1"]).unwrap();
        let runtime = tokio::runtime::Handle::current();
        let clock = Clock::virtual_from(Duration::from_secs(1_700_000_000));
        let cluster =
            Cluster::start_in_memory(config, network, clock, &Default::default(), &runtime).unwrap();
        cluster.participate();
        sleep(Duration::from_secs(10)).await;
        cluster
    }

    #[tokio::test(start_paused = true)]
    async fn without_a_cluster_queries_do_not_depend_on_scrapes() {
        let node = Node::start(None, Duration::ZERO);
        sleep(INTERVAL * 5 / 2).await;
        assert_eq!(node.scrape().await, LatestResult::Own(3.into()));
    }

    #[tokio::test(start_paused = true)]
    async fn in_a_cluster_only_the_scraped_node_queries() {
        let network = Network::new();
        let owner = Node::start(Some(join(&network, 1).await), Duration::from_secs(1));
        let other = Node::start(Some(join(&network, 2).await), Duration::from_secs(1));
        assert_eq!(owner.scrape().await, LatestResult::Own(1.into()), "the first scrape waits for the query");
        assert_eq!(owner.scrape().await, LatestResult::Own(1.into()));
        sleep(INTERVAL * 4).await;
        assert_eq!((owner.queries(), other.queries()), (2, 0), "queries stop when scrapes stop");
    }

    #[tokio::test(start_paused = true)]
    async fn new_owner_serves_previous_result_during_first_query() {
        let network = Network::new();
        let first = join(&network, 1).await;
        let owner = Node::start(Some(first.clone()), Duration::from_secs(1));
        let peer = Node::start(Some(join(&network, 2).await), INTERVAL);
        owner.scrape().await;
        let joiner = Node::start(Some(join(&network, 3).await), INTERVAL);
        assert_eq!(joiner.scrape().await, LatestResult::Copy("1".into()));
        first.shutdown();
        assert_eq!(peer.scrape().await, LatestResult::Copy("1".into()));
    }
}
