//! The nodes' addresses on the in-memory network, listed as by a headless Service.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};

use async_trait::async_trait;
use cluster::{DiscoveryError, PeerDiscovery};
use parking_lot::Mutex;
use rig::chaos::NodeNumber;

/// The pods that exist. A crashed process keeps its pod, and each new pod gets a new address.
#[derive(Debug, Default)]
pub struct Pods(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    addresses: BTreeMap<NodeNumber, SocketAddr>,
    created: u8,
}

impl Pods {
    /// Returns the address of a node's pod, which it creates if necessary.
    pub fn get_or_create(&self, node: NodeNumber) -> SocketAddr {
        let State { addresses, created } = &mut *self.0.lock();

        *addresses.entry(node).or_insert_with(|| {
            *created += 1;
            address(*created)
        })
    }

    pub fn delete(&self, node: NodeNumber) {
        self.0.lock().addresses.remove(&node);
    }

    /// Returns every address that a pod has or may get.
    pub fn possible_addresses() -> impl Iterator<Item = SocketAddr> {
        (1..=u8::MAX).map(address)
    }
}

fn address(serial: u8) -> SocketAddr {
    SocketAddr::from(([192, 0, 2, serial], 12345))
}

#[async_trait]
impl PeerDiscovery for Pods {
    fn name(&self) -> &str {
        "simulated"
    }

    async fn peers(&self) -> Result<Vec<(IpAddr, Option<u16>)>, DiscoveryError> {
        Ok(self.0.lock().addresses.values().map(|address| (address.ip(), None)).collect())
    }
}
