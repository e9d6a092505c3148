//! `decoupled_scraping`: AWS is queried in the background, and scrapes return the latest result.
//!
//! In a cluster, a node queries AWS only while its exporter is being scraped, so only the target's owner
//! incurs costs. The owner sends each result to its peers. A new owner serves that copy until its own first
//! query is complete, which keeps the series from going stale.

use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf as _, Bytes};
use cluster::{Body, Cluster, Malformed, PeerCall};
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

/// Carries a copy, or else requests one.
struct ShareResult {
    instance: String,
}

impl PeerCall for ShareResult {
    const KIND: &str = "cloudwatch.result";
    type Request = OptionalCopy;
    type Response = OptionalCopy;

    fn scope(&self) -> Option<String> {
        Some(self.instance.clone())
    }
}

/// A result on its way to another node.
struct ResultCopy {
    age: Duration,
    text: Arc<str>,
}

/// The age in milliseconds (big-endian u64) and the text exposition, or an empty body.
struct OptionalCopy;

impl Body for OptionalCopy {
    type Value = Option<ResultCopy>;

    fn encode(copy: &Self::Value) -> Result<Bytes, Malformed> {
        let Some(ResultCopy { age, text }) = copy else { return Ok(Bytes::new()) };
        Ok([&(age.as_millis() as u64).to_be_bytes(), text.as_bytes()].concat().into())
    }

    fn decode(mut body: Bytes) -> Result<Self::Value, Malformed> {
        if body.is_empty() {
            return Ok(None);
        }

        let age = Duration::from_millis(body.try_get_u64().map_err(Malformed::new)?);
        Ok(Some(ResultCopy { age, text: str::from_utf8(&body).map_err(Malformed::new)?.into() }))
    }
}

/// The newest result of any node in the text format, with the time at which it was complete.
#[derive(Default)]
struct SharedCopy(Mutex<Option<(Instant, Arc<str>)>>);

impl SharedCopy {
    fn get(&self) -> Option<ResultCopy> {
        let (completed_at, text) = self.0.lock().clone()?;
        Some(ResultCopy { age: completed_at.elapsed(), text })
    }

    /// Stores a copy if it is newer.
    fn accept(&self, ResultCopy { age, text }: ResultCopy) {
        let Some(completed_at) = Instant::now().checked_sub(age) else { return };

        let mut copy = self.0.lock();
        if copy.as_ref().is_none_or(|(stored_at, _)| *stored_at < completed_at) {
            *copy = Some((completed_at, text));
        }
    }

    fn respond(&self, request: Option<ResultCopy>) -> Option<ResultCopy> {
        let Some(copy) = request else { return self.get() };
        self.accept(copy);
        None
    }
}

/// The background query loop and its latest result.
pub(super) struct Decoupled<T> {
    interval: Duration,
    cluster: Option<(Cluster, ShareResult)>,
    scraped: Notify,
    own: watch::Sender<Option<(Instant, Arc<T>)>>,
    copy: Arc<SharedCopy>,
}

impl<T: Default> Decoupled<T> {
    /// `instance` identifies the exporter's arguments.
    pub(super) fn new(interval: Duration, cluster: Option<Cluster>, instance: &str) -> Self {
        let copy = Arc::new(SharedCopy::default());
        let cluster = cluster.map(|cluster| (cluster, ShareResult { instance: instance.to_owned() }));
        if let Some((cluster, call)) = &cluster {
            let copy = Arc::downgrade(&copy);
            cluster.calls().serve(call, move |request| {
                std::future::ready(Ok(copy.upgrade().and_then(|copy| copy.respond(request))))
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
        let Some((cluster, call)) = &self.cluster else { return };
        cluster.calls().ask_others(call, &self.copy.get()).await;
    }

    /// A recent copy: the stored one, or else that of the first peer that has one.
    async fn fetch_copy(&self) -> Option<Arc<str>> {
        let (cluster, call) = self.cluster.as_ref()?;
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
            if let Ok(Some(copy)) = cluster.calls().ask(call, &peer.name, &None).await {
                self.copy.accept(copy);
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
