//! Tests page sizes in a large cluster: 150 in-memory nodes, 10,000 targets, and 300 components on the
//! queried node. `cargo test --release -p admin size -- --nocapture` prints each page's render time.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use ::cluster::{Clock, Cluster, Config, memory::Network};
use axum::http::HeaderMap;
use axum::http::header::ACCEPT_ENCODING;
use model::{Labels, LabelsBuilder};
use prometheus::Registry;
use runtime::Source;
use scrape::{Health, PoolTargets, Registration, Target, TargetRegistry, TargetSource, TargetStatus};
use tokio::runtime::Handle;

use super::{PageRequest, compression, frame, page, text};
use crate::{Api, testing};

const NODES: u8 = 150;
const TARGETS: usize = 10_000;
const COMPONENTS: usize = 300;
/// The maximum compressed size of a page.
const MAX_BYTES: usize = 100 << 10;

/// The share of one node.
struct NodeShare(PoolTargets);

impl TargetSource for NodeShare {
    fn targets(&self) -> PoolTargets {
        self.0.clone()
    }

    fn counts(&self) -> (usize, usize) {
        (self.0.targets.len(), self.0.targets.len())
    }
}

/// Every thirtieth target is down.
fn target(number: usize) -> Arc<Target> {
    let address = format!("10.1.{}.{}:9100", number / 250, number % 250);
    let job = format!("job-{}", number % 40);
    let labels = [("__address__", &*address), ("job", &job), ("namespace", "production"), ("pod", &address)];
    let labels: Labels = labels.into_iter().collect::<LabelsBuilder>().build();
    let is_down = number.is_multiple_of(30);
    let status = TargetStatus {
        health: if is_down { Health::Down } else { Health::Up },
        last_error: if is_down {
            format!("http://{address}/metrics: connect: refused").into()
        } else {
            "".into()
        },
        samples: 1_000,
        owned: true,
        ..TargetStatus::default()
    };
    Arc::new(Target::new(&labels, &scrape::Config::default()).unwrap().with_status(status))
}

struct Member {
    api: Api,
    _targets: Registration,
}

fn member(network: &Network, clock: &Clock, last_octet: u8) -> Member {
    let address = |last_octet| SocketAddr::from((Ipv4Addr::new(10, 0, 0, last_octet), 12345));
    let name = format!("collector-{last_octet}");
    let config = Config::new(&name, address(last_octet)).joining([&*address(1).to_string()]).unwrap();
    let data = Handle::current();
    let cluster = Cluster::start_in_memory(config, network, clock.clone(), &Registry::new(), &data).unwrap();
    cluster.participate();
    let numbers = (0..TARGETS).filter(|number| number % usize::from(NODES) == usize::from(last_octet) - 1);
    let share = PoolTargets {
        pool: "prometheus.scrape.pods".to_owned(),
        is_shared: true,
        known: numbers.clone().map(target).collect(),
        targets: numbers.map(target).collect(),
        ..PoolTargets::default()
    };
    let targets = TargetRegistry::default();
    let registration = targets.register(&share.pool.clone(), Arc::new(NodeShare(share)));
    let mut api = testing::api(&name, Path::new("/nowhere"), targets);
    api.state.cluster = Some(cluster.clone());
    crate::register_peer_handlers(&api, &cluster);
    Member { api, _targets: registration }
}

/// Chains of components that relabel.
fn config() -> String {
    let block = |number: usize| {
        let next = if number.is_multiple_of(10) {
            String::new()
        } else {
            format!("prometheus.relabel.r{}.receiver", number - 1)
        };
        format!("prometheus.relabel \"r{number}\" {{\n\tforward_to = [{next}]\n}}\n")
    };
    (0..COMPONENTS).map(block).collect()
}

#[tokio::test(start_paused = true)]
async fn large_cluster_pages_stay_small() {
    let (network, clock) = (Network::default(), Clock::virtual_from(Duration::from_secs(1_700_000_000)));
    let members: Vec<Member> = (1..=NODES).map(|last_octet| member(&network, &clock, last_octet)).collect();
    let api = &members[usize::from(NODES) / 2].api;
    while api.cluster.as_ref().unwrap().peers().len() < usize::from(NODES) {
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    api.controller.load(Source::text("config.alloy", config())).await.unwrap();
    for (path, expected_text) in [
        ("/", "334 of 10,000 targets are down"),
        ("/targets", "334 of 10,000 targets are down"),
        ("/targets?q=10.1.7.&page=2", "targets"),
        ("/clustering", "class=\"strip\""),
        ("/clustering?add=10", "would move"),
        ("/component/prometheus.relabel.r7", "prometheus.relabel.r6"),
        ("/graph", "300 components"),
        ("/debug", "prometheus.relabel.r299"),
    ] {
        let started = Instant::now();
        let request = PageRequest::new(&path.parse().unwrap(), "");
        let (_, page) = page(api, &request, Duration::from_secs(1)).await;
        let html = frame::render(api, &request, &page);
        assert!(html.contains(expected_text), "{path} lacks {expected_text}: {}", text::render(&page));
        let request_headers = HeaderMap::from_iter([(ACCEPT_ENCODING, "gzip".parse().unwrap())]);
        let (_, compressed) = compression::compress(html, &request_headers);
        println!("{path}: {} KB in {:?}", compressed.len() >> 10, started.elapsed());
        assert!(compressed.len() <= MAX_BYTES, "{path} has {} bytes", compressed.len());
    }
}
