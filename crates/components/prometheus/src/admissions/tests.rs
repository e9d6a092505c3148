//! Tests of the copies on peers, under paused time. `scrape::tests::limits` covers both limits in a cluster.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use cluster::memory::Network;
use cluster::{Clock, Cluster, Config};
use component::{Services, Setup};
use tokio::time::sleep;

use super::calls::Backup;
use super::*;

pub(super) fn addr(number: u8) -> SocketAddr {
    SocketAddr::from(([10, 0, 0, number], 1))
}

pub(super) fn virtual_clock() -> Clock {
    Clock::virtual_from(Duration::from_secs(1_700_000_000))
}

/// Starts one of three nodes that join each other.
pub(super) fn start_node(network: &Network, clock: &Clock, number: u8) -> Cluster {
    let config = Config::new(format!("node-{number}").as_str(), addr(number));
    let config = config.joining(["10.0.0.1:1", "10.0.0.2:1", "10.0.0.3:1"]).unwrap();

    let registry = prometheus::Registry::new();
    let runtime = tokio::runtime::Handle::current();
    let cluster = Cluster::start_in_memory(config, network, clock.clone(), &registry, &runtime).unwrap();
    cluster.participate();
    cluster
}

/// Forms a cluster under paused time.
pub(crate) async fn three_nodes(network: &Network) -> [Cluster; 3] {
    let clock = virtual_clock();
    let nodes = [1, 2, 3].map(|number| start_node(network, &clock, number));

    sleep(Duration::from_secs(30)).await;
    nodes
}

/// The first of three nodes, and the copy that its successor holds of it.
struct Fixture {
    network: Network,
    sender: CopySender<Backup>,
    held: Arc<Copies<Backup>>,
    _third: Arc<Copies<Backup>>,
}

impl Fixture {
    async fn with_copy() -> Self {
        let network = Network::new();
        let [own, held, third] = three_nodes(&network).await.map(|cluster| {
            let setup = Setup::detached("prometheus.limit.x", Path::new("/nowhere"), Services::default());
            Copies::open(&cluster, &setup, Backup { limit: "x".to_owned() })
        });

        let mut sender = CopySender::new(&own, Audience::Successor);
        sender.replace(&[Bytes::from_static(b"series")]).await;
        assert_eq!((held.pieces().len(), third.pieces().len()), (1, 0));

        Self { network, sender, held, _third: third }
    }
}

#[tokio::test(start_paused = true)]
async fn failed_deletion_is_repeated() {
    let mut fixture = Fixture::with_copy().await;

    fixture.network.cut(addr(1), addr(2));
    fixture.network.reset(addr(1), addr(2));
    fixture.sender.replace(&[]).await;
    assert_eq!(fixture.held.pieces().len(), 1);

    fixture.network.heal(addr(1), addr(2));
    sleep(Duration::from_secs(20)).await;
    fixture.sender.replace(&[]).await;
    assert!(fixture.held.pieces().is_empty());
}

#[tokio::test(start_paused = true)]
async fn copy_expires_unless_it_is_replaced() {
    let fixture = Fixture::with_copy().await;

    for (seconds, pieces) in [(20, 1), (20, 0)] {
        sleep(Duration::from_secs(seconds)).await;
        fixture.held.expire();
        assert_eq!(fixture.held.pieces().len(), pieces);
    }
}

#[tokio::test(start_paused = true)]
async fn unchanged_piece_is_renewed_and_a_changed_one_is_replaced() {
    let mut fixture = Fixture::with_copy().await;
    let original = fixture.held.pieces().remove(0);

    for _ in 0..3 {
        sleep(Duration::from_secs(20)).await;
        fixture.held.expire();
        fixture.sender.replace(&[Bytes::from_static(b"series")]).await;
    }
    assert_eq!(fixture.held.pieces()[0].as_ptr(), original.as_ptr(), "the content was sent again");

    fixture.sender.replace(&[Bytes::from_static(b"others")]).await;
    assert_eq!(fixture.held.pieces(), [Bytes::from_static(b"others")]);
}

#[test]
fn records_round_trip_and_truncated_ones_are_rejected() {
    let id = SourceId { key: u64::MAX, replica: 2 };

    let with_source = [Origin::Assigned(id), Origin::Local(id), Origin::Predecessor(id)];
    for origin in with_source.into_iter().chain([Origin::Pushed, Origin::BackupHolder]) {
        let records = vec![Record { origin, state: Bytes::from_static(b"state") }];
        let encoded = pieces(&records).remove(0);

        assert_eq!(record::decode(&encoded), Some(records));
        assert!((1..encoded.len()).all(|len| record::decode(&encoded.slice(..len)).is_none()));
    }
}
