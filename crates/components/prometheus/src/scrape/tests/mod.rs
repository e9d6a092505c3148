//! Tests of `prometheus.scrape` over a real target on loopback.

mod limits;
mod network;
mod order;
mod prometheus_features;
mod removal;
mod rollout;
mod timestamps;

use std::path::Path;
use std::time::Duration;

use cluster::{Clock, Cluster, Config, memory::Network};
use component::{MetricsReceiver, Services, Target};
use parking_lot::Mutex;
use syntax::{Scope, ToValue};
use testkit::MockQueue;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;

use super::*;
use ::scrape::TargetRegistry;

/// Starts a target that responds to every request with `body`.
async fn target(body: &'static str) -> String {
    typed_target("text/plain", body).await
}

async fn typed_target(content_type: &'static str, body: &'static str) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            tokio::spawn(async move {
                let mut request = [0; 4096];
                while stream.read(&mut request).await.is_ok_and(|read| read > 0) {
                    let head = format!(
                        "HTTP/1.1 200 OK\r\nContent-Type: {content_type}\r\nContent-Length: {}\r\n\r\n",
                        body.len()
                    );
                    if stream.write_all((head + body).as_bytes()).await.is_err() {
                        return;
                    }
                }
            });
        }
    });
    address
}

fn arguments(address: &str, to: &MetricsReceiver) -> Arguments {
    arguments_with(address, to, "")
}

fn arguments_with(address: &str, to: &MetricsReceiver, extra: &str) -> Arguments {
    let target = Target([("__address__", address)].into_iter().collect());
    let scope = Scope::new().with("to", to.to_value()).with("target", target.to_value());
    let clustering = if extra.contains("clustering") { "" } else { "clustering {\nenabled = true\n}\n" };
    let source = format!(
        "targets = [target]\nforward_to = [to]\nscrape_interval = \"300ms\"\nscrape_timeout = \"300ms\"\n{clustering}"
    );
    syntax::decode_str(&format!("{source}{extra}"), &scope).unwrap()
}

/// The scrape interval and timeout of tests in which every scrape must succeed. A scrape that times out marks
/// its series stale, and the timeout cannot exceed the interval.
const LONG_INTERVAL: Duration = Duration::from_secs(2);

/// Sets the scrape interval and timeout to [`LONG_INTERVAL`].
fn with_long_interval(arguments: Arguments) -> Arguments {
    Arguments { scrape_interval: LONG_INTERVAL, scrape_timeout: LONG_INTERVAL, ..arguments }
}

async fn wait_until(mut condition: impl FnMut() -> bool) {
    let waiting = async {
        while !condition() {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(60), waiting)
        .await
        .expect("timed out waiting for the condition");
}

#[tokio::test]
async fn clustering_without_cluster_scrapes_all_targets() {
    let to = MetricsReceiver::new("to");
    let queue = MockQueue::default();
    to.fill(queue.clone());
    let registry = TargetRegistry::default();
    let setup = Setup::detached(
        "prometheus.scrape.x",
        Path::new("/nowhere"),
        Services::default().with(registry.clone()),
    );
    let arguments = arguments(&target("m{a=\"1\"} 42\n").await, &to);
    let (scrape, _) = Scrape::build(arguments, &setup).unwrap();
    wait_until(|| queue.value("m") == Some(42.0)).await;
    wait_until(|| queue.value("up") == Some(1.0)).await;
    assert_eq!(registry.counts(), (1, 1));
    let batches = queue.batches();
    let labels = batches
        .iter()
        .flat_map(|batch| batch.layout.iter().map(|series| series.to_labels()).collect::<Vec<_>>())
        .next()
        .unwrap();
    assert_eq!(labels.get("job"), Some("prometheus.scrape.x"), "the job defaults to the component ID");
    scrape.shutdown(Stop::Removed).await;
}

#[tokio::test]
async fn empty_forward_to_appears_in_the_health_message() {
    let setup = Setup::detached("prometheus.scrape.x", Path::new("/nowhere"), Services::default());
    let arguments: Arguments = syntax::decode_str("targets = []\nforward_to = []", &Scope::new()).unwrap();
    let (mut scrape, _) = Scrape::build(arguments, &setup).unwrap();
    scrape.report_health(&scrape.overviews(), &setup);
    let health = setup.health().get();
    assert_eq!(health.state, component::HealthState::Healthy);
    assert!(health.message.contains("forward_to is empty"), "{}", health.message);
    scrape.shutdown(Stop::Removed).await;
}

#[tokio::test]
async fn removed_target_goes_stale_and_down_target_sets_health() {
    let to = MetricsReceiver::new("to");
    let queue = MockQueue::default();
    to.fill(queue.clone());
    let setup = Setup::detached("prometheus.scrape.x", Path::new("/nowhere"), Services::default());
    let good = arguments(&target("m 1\n").await, &to);
    let (mut scrape, _) = Scrape::build(good, &setup).unwrap();
    wait_until(|| queue.value("m") == Some(1.0)).await;

    // Nothing listens on port 1.
    scrape.try_update(arguments("127.0.0.1:1", &to), &setup).await.unwrap();
    wait_until(|| queue.value("m").is_some_and(model::stale::is_stale)).await;
    wait_until(|| queue.value("up") == Some(0.0)).await;
    wait_until(|| {
        scrape.report_health(&scrape.overviews(), &setup);
        setup.health().get().state == component::HealthState::Unhealthy
    })
    .await;
    assert!(
        setup.health().get().message.contains("all 1 targets are down"),
        "{}",
        setup.health().get().message
    );
    scrape.shutdown(Stop::Exit).await;
}

#[tokio::test]
async fn target_problems_appear_in_health_while_scraping() {
    let to = MetricsReceiver::new("to");
    let queue = MockQueue::default();
    to.fill(queue.clone());
    let setup = Setup::detached("prometheus.scrape.x", Path::new("/nowhere"), Services::default());
    let addresses = [target("m 1\nm 2\n").await, target("m 3\n").await];
    let make_target = |pairs: &[(&str, &str)]| Target(pairs.iter().copied().collect());
    let same = addresses
        .iter()
        .map(|address| make_target(&[("__address__", address.as_str()), ("instance", "app")]));
    let all: Vec<Target> = same.chain([make_target(&[("address", "typo:80")])]).collect();
    let (mut scrape, _) =
        Scrape::build(Arguments { targets: all.into(), ..arguments("127.0.0.1:1", &to) }, &setup).unwrap();
    wait_until(|| {
        scrape.report_health(&scrape.overviews(), &setup);
        setup.health().get().message.contains("exposed more than once by the target")
    })
    .await;
    let health = setup.health().get();
    assert_eq!(health.state, component::HealthState::Healthy);
    for expected in [
        addresses[0].as_str(),
        &addresses[1],
        "have the same labels",
        "1 of 3 targets dropped: no address (label __address__)",
    ] {
        assert!(health.message.contains(expected), "{expected} not found in {}", health.message);
    }
    scrape.shutdown(Stop::Exit).await;
}

#[tokio::test]
async fn experimental_arguments_are_reported_and_applied() {
    let to = MetricsReceiver::new("to");
    let queue = MockQueue::default();
    to.fill(queue.clone());
    let created = wall_clock::since(std::time::UNIX_EPOCH).as_secs() as i64 - 60;
    let body = format!("# HELP c Help.\n# TYPE c counter\nc_total 1\nc_created {created}.5\n# EOF\n").leak();
    let address = typed_target("application/openmetrics-text", body).await;
    let names = ["enable_type_and_unit_labels", "start_timestamp_zero_ingestion"];
    let extra = names.map(|name| format!("{name} = true\n")).concat() + "honor_metadata = true\n";
    let arguments = arguments_with(&address, &to, &extra);
    let unstable = Scrape::unstable_features(&arguments);
    assert!(
        unstable
            .iter()
            .map(|feature| feature.description.as_str())
            .eq(names.map(|name| format!("argument {name:?}"))),
        "{unstable:?}"
    );
    let setup = Setup::detached("prometheus.scrape.x", Path::new("/nowhere"), Services::default());
    let (scrape, _) = Scrape::build(arguments, &setup).unwrap();
    wait_until(|| queue.value("c_total") == Some(1.0)).await;
    let mut batches = queue.batches();
    // On a busy machine the first scrapes may have come too late.
    let is_report =
        |batch: &Batch| batch.layout.iter().next().is_some_and(|series| series.metric_name() == "up");
    let late = batches.iter().take_while(|batch| is_report(batch)).count();
    batches.drain(..late);
    let zero = batches[0]
        .iter()
        .next()
        .map(|(series, timestamp, value)| (series.to_labels().to_string(), timestamp, value));
    let labels = format!(
        "{{__name__=\"c_total\", __type__=\"counter\", instance=\"{address}\", job=\"prometheus.scrape.x\"}}"
    );
    assert_eq!(zero, Some((labels, created * 1000 + 500, 0.0)));
    let help = batches[1].layout.iter().next().unwrap().metadata().map(|metadata| metadata.help.to_string());
    assert_eq!(help.as_deref(), Some("Help."));
    scrape.shutdown(Stop::Exit).await;
}

/// Starts a cluster node on an in-memory network, with a component whose target has the label `host`. The
/// component handles claim events until it is dropped.
async fn node(
    network: &Network,
    name: &str,
    last_octet: u8,
    peers: &[&str],
    address: &str,
) -> (Cluster, MockQueue, tokio::task::JoinHandle<()>) {
    node_with(network, name, last_octet, peers, address, "clustering {\n\tenabled = true\n}").await
}

/// The same, with additional arguments.
async fn node_with(
    network: &Network,
    name: &str,
    last_octet: u8,
    peers: &[&str],
    address: &str,
    extra: &str,
) -> (Cluster, MockQueue, tokio::task::JoinHandle<()>) {
    let queue = MockQueue::default();
    let cluster = cluster_node(network, name, last_octet, peers);
    let to = receiver(queue.clone());
    // Nodes would not share a loopback address to which they give different labels.
    let labels = [("__address__", "remote.invalid:80"), ("host", name)].into_iter().collect();
    let extra = &format!("{extra}\nproxy_url = \"http://{address}\"");
    let task = spawn_component(
        &cluster,
        Arguments { targets: vec![Target(labels)].into(), ..arguments_with(address, &to, extra) },
        |_| {},
    );
    (cluster, queue, task)
}

fn receiver(sink: impl Consume<Samples> + 'static) -> MetricsReceiver {
    let to = MetricsReceiver::new("to");
    to.fill(sink);
    to
}

fn cluster_node(network: &Network, name: &str, last_octet: u8, peers: &[&str]) -> Cluster {
    cluster_node_in(&prometheus::Registry::new(), network, name, last_octet, peers)
}

/// Starts a cluster node that registers its metrics in `metrics`.
fn cluster_node_in(
    metrics: &prometheus::Registry,
    network: &Network,
    name: &str,
    last_octet: u8,
    peers: &[&str],
) -> Cluster {
    let config = Config::new(name, format!("10.0.0.{last_octet}:1").parse().unwrap())
        .joining(peers.iter().copied())
        .unwrap();
    let runtime = tokio::runtime::Handle::current();
    let cluster = Cluster::start_in_memory(config, network, Clock::system(), metrics, &runtime).unwrap();
    cluster.participate();
    cluster
}

/// Runs a component that handles the node's claim events until it is dropped.
fn spawn_component(
    cluster: &Cluster,
    arguments: Arguments,
    change: impl FnOnce(&mut Scrape),
) -> tokio::task::JoinHandle<()> {
    let setup = Setup::detached(
        "prometheus.scrape.x",
        Path::new("/nowhere"),
        Services::default().with(cluster.clone()),
    );
    let (mut scrape, _) = Scrape::build(arguments, &setup).unwrap();
    change(&mut scrape);
    tokio::spawn(async move {
        loop {
            let (rank, event) = replica::next_claim_event(&mut scrape.replicas).await;
            scrape.replicas[rank].handle_event(event);
        }
    })
}

#[tokio::test]
async fn node_specific_labels_keep_one_owner_and_end_old_series() {
    let network = Network::new();
    let address = target("m 1\n").await;
    let (a, samples_a, _a) = node(&network, "a", 1, &[], &address).await;
    wait_until(|| samples_a.value("m") == Some(1.0)).await;
    let (b, samples_b, _b) = node(&network, "b", 2, &["10.0.0.1:1"], &address).await;
    wait_until(|| [&a, &b].iter().all(|node| node.peers().len() == 2)).await;
    let scraped = |queue: &MockQueue, host: &str, stale: bool| {
        let batches = queue.batches();
        let samples = batches.iter().flat_map(|batch| {
            batch
                .iter()
                .map(|(series, timestamp, value)| (series.to_labels(), timestamp, value))
                .collect::<Vec<_>>()
        });
        let matching = samples.filter(|(labels, _, value)| {
            labels.get("host") == Some(host) && model::stale::is_stale(*value) == stale
        });
        matching
            .map(|(labels, timestamp, _)| (labels.get("__name__").unwrap().to_owned(), timestamp))
            .collect::<Vec<_>>()
    };
    // The current owner leaves, and the other node takes over.
    let (leaving_node, departed, staying_host, staying_samples) =
        if b.owners().await.iter().any(|owner| owner.since_ms.is_some()) {
            (&b, (&samples_b, "b"), "a", &samples_a)
        } else {
            (&a, (&samples_a, "a"), "b", &samples_b)
        };
    // An owner that has not scraped yet has no series to end.
    wait_until(|| departed.0.value("m").is_some()).await;
    assert!(leaving_node.leave(Duration::from_secs(10)).await.drained);
    wait_until(|| scraped(staying_samples, staying_host, false).iter().any(|(name, _)| name == "m")).await;
    wait_until(|| scraped(staying_samples, departed.1, true).len() == 6).await;
    let last_timestamp =
        scraped(departed.0, departed.1, false).iter().map(|(_, timestamp)| *timestamp).max().unwrap();
    let markers = scraped(staying_samples, departed.1, true);
    assert!(
        markers.iter().all(|(_, timestamp)| *timestamp > last_timestamp),
        "`m` and five report series go stale after their last samples"
    );
    // Markers from scrapes that failed in the meantime are earlier.
    assert!(
        scraped(departed.0, departed.1, true).iter().all(|(_, timestamp)| *timestamp <= last_timestamp),
        "the previous owner sends no stale markers"
    );
    let first = scraped(staying_samples, staying_host, false)
        .iter()
        .map(|(_, timestamp)| *timestamp)
        .filter(|timestamp| *timestamp > last_timestamp)
        .min();
    assert_eq!(first, Some(markers[0].1), "the new owner's first scrape sends the markers");
}

/// The values of a label that the samples of a metric have.
fn values_of(queue: &MockQueue, metric: &str, label: &str) -> std::collections::BTreeSet<String> {
    let batches = queue.batches();
    let labels = batches
        .iter()
        .flat_map(|batch| batch.layout.iter().map(|series| series.to_labels()).collect::<Vec<_>>());
    let matching = labels.filter(|labels| labels.get("__name__") == Some(metric));
    matching.filter_map(|labels| labels.get(label).map(str::to_owned)).collect()
}

#[tokio::test]
async fn each_replica_is_scraped_by_a_different_node() {
    const TWO_REPLICAS: &str = "clustering {\n\tenabled = true\n\treplication_factor = 2\n}";
    let network = Network::new();
    let address = target("m 1\n").await;
    let (a, samples_a, _a) = node_with(&network, "a", 1, &[], &address, TWO_REPLICAS).await;
    wait_until(|| samples_a.value("m") == Some(1.0)).await;
    assert_eq!(
        values_of(&samples_a, "m", "__replica__"),
        ["r0".to_owned()].into(),
        "a single node scrapes only the first replica"
    );
    let (b, samples_b, _b) = node_with(&network, "b", 2, &["10.0.0.1:1"], &address, TWO_REPLICAS).await;
    wait_until(|| [&a, &b].iter().all(|node| node.peers().len() == 2)).await;
    wait_until(|| samples_b.value("m") == Some(1.0)).await;
    let replicas_by_node =
        || (values_of(&samples_a, "up", "__replica__"), values_of(&samples_b, "up", "__replica__"));
    wait_until(|| replicas_by_node().0.union(&replicas_by_node().1).count() == 2).await;
    let held = |node: &Cluster| {
        let node = node.clone();
        async move { node.owners().await.into_iter().filter(|owner| owner.since_ms.is_some()).count() }
    };
    assert_eq!((held(&a).await, held(&b).await), (1, 1), "each node holds one replica");
}

#[tokio::test]
async fn replica_count_follows_arguments() {
    let clustering = |factor: u64, label: &str| {
        format!(
            "clustering {{\n\tenabled = true\n\treplication_factor = {factor}\n\treplica_label = \"{label}\"\n}}"
        )
    };
    let network = Network::new();
    let address = target("m 1\n").await;
    let config = Config::new("a", "10.0.0.1:1".parse().unwrap());
    let runtime = tokio::runtime::Handle::current();
    let cluster =
        Cluster::start_in_memory(config, &network, Clock::system(), &prometheus::Registry::new(), &runtime)
            .unwrap();
    let to = MetricsReceiver::new("to");
    let queue = MockQueue::default();
    to.fill(queue.clone());
    let registry = TargetRegistry::default();
    let services = Services::default().with(cluster).with(registry.clone());
    let setup = Setup::detached("prometheus.scrape.x", Path::new("/nowhere"), services);
    let (mut scrape, _) = Scrape::build(arguments_with(&address, &to, &clustering(1, "x")), &setup).unwrap();
    assert_eq!(registry.pools().len(), 1);
    scrape.update(arguments_with(&address, &to, &clustering(3, "copy")), &setup).await;
    let pools: Vec<_> = registry
        .pools()
        .into_iter()
        .map(|pool| {
            (pool.pool, pool.known.iter().next().unwrap().target().labels.get("copy").map(str::to_owned))
        })
        .collect();
    let named = |pool: &str, copy: &str| (pool.to_owned(), Some(copy.to_owned()));
    assert_eq!(
        pools,
        [
            named("prometheus.scrape.x", "r0"),
            named("prometheus.scrape.x#1", "r1"),
            named("prometheus.scrape.x#2", "r2")
        ]
    );
    scrape.update(arguments_with(&address, &to, &clustering(2, "")), &setup).await;
    let labels: Vec<_> = registry
        .pools()
        .into_iter()
        .map(|pool| pool.known.iter().next().unwrap().target().labels.to_string())
        .collect();
    assert!(labels.len() == 2 && labels[0] == labels[1] && !labels[0].contains("r0"), "{labels:?}");
    scrape.update(arguments_with(&address, &to, ""), &setup).await;
    assert_eq!(registry.pools().len(), 1);
    scrape.shutdown(Stop::Exit).await;
}
