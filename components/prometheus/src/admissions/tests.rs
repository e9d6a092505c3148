//! Tests of the copies on peers, under paused time. `scrape::tests::limits` covers both limits in a cluster.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use cluster::memory::Network;
use cluster::{Clock, Cluster, Config};
use component::{Services, Setup};
use tokio::time::sleep;

use super::*;

fn addr(number: u8) -> SocketAddr {
    SocketAddr::from(([10, 0, 0, number], 1))
}

/// The first of three nodes, and the copy that its successor holds of it.
struct Fixture {
    network: Network,
    sender: CopySender,
    held: Arc<Copies>,
    _third: Arc<Copies>,
}

impl Fixture {
    async fn with_copy() -> Self {
        let network = Network::new();
        let clock = Clock::virtual_from(Duration::from_secs(1_700_000_000));

        let [own, held, third] = [1, 2, 3].map(|number| {
            let config = Config::new(format!("node-{number}").as_str(), addr(number));
            let config = config.joining(["10.0.0.1:1", "10.0.0.2:1", "10.0.0.3:1"]).unwrap();

            let registry = prometheus::Registry::new();
            let runtime = tokio::runtime::Handle::current();
            let cluster =
                Cluster::start_in_memory(config, &network, clock.clone(), &registry, &runtime).unwrap();
            cluster.participate();

            let setup = Setup::detached("prometheus.limit.x", Path::new("/nowhere"), Services::default());
            Copies::open(&cluster, &setup, "copies".to_owned())
        });
        sleep(Duration::from_secs(30)).await;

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

#[test]
fn records_round_trip_and_truncated_ones_are_rejected() {
    let id = SourceId { key: u64::MAX, replica: 2 };

    for origin in [Origin::Assigned(id), Origin::Local(id), Origin::Pushed] {
        let records = vec![Record { origin, state: Bytes::from_static(b"state") }];
        let encoded = pieces(&records).remove(0);

        assert_eq!(record::decode(&encoded), Some(records));
        assert!((1..encoded.len()).all(|len| record::decode(&encoded.slice(..len)).is_none()));
    }
}
