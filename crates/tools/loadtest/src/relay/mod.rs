//! TCP relays that simulate network partitions and slow links. Each node advertises its relay's address, so
//! all traffic between nodes passes through a relay. Partitioned connections either stall, as if packets were
//! dropped, or are reset or refused. Traffic to targets and the receiver is unaffected.

mod socket_owner;

use std::collections::HashSet;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::try_join;
use parking_lot::Mutex;
use process_kit::http::LOOPBACK;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::sync::{Semaphore, watch};
use tokio::task::{JoinHandle, JoinSet};

use crate::targets::Delay;

/// The maximum number of connections per relay. A node has a few per peer.
const MAX_CONNECTIONS: usize = 4096;
/// The length of the accept queue of a relay that listens again.
const BACKLOG: u32 = 128;
/// The bytes that a connection forwards at a time, and therefore per delay of a slow link.
const BUFFER_BYTES: usize = 64 << 10;
/// The delay after a failed accept, which prevents a busy loop when file descriptors run out.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(50);

/// How a partition affects the connections that cross it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PartitionMode {
    /// Connections stall silently.
    Stall,
    /// Existing and new connections are reset.
    Reset,
    /// Existing connections are reset, and new ones are refused. A closed port cannot tell clients apart, so
    /// that also affects new connections within a side.
    Refuse,
}

/// A partition between some nodes and all others.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Partition {
    /// The names and PIDs of the nodes on one side.
    pub nodes: Vec<(String, u32)>,
    /// How a partition affects the connections that cross it.
    pub mode: PartitionMode,
}

/// The active partitions of a cluster, shared by its relays.
#[derive(Clone, Debug)]
pub(crate) struct Partitions(watch::Sender<Arc<Vec<(u64, Partition)>>>);

impl Default for Partitions {
    fn default() -> Self {
        Self(watch::Sender::new(Arc::default()))
    }
}

impl Partitions {
    /// Adds a partition and returns an ID for [`Self::heal`].
    pub(crate) fn partition(&self, partition: Partition) -> u64 {
        let mut partition_id = 0;
        self.0.send_modify(|partitions| {
            partition_id = partitions.iter().map(|(partition_id, _)| partition_id + 1).max().unwrap_or(0);
            Arc::make_mut(partitions).push((partition_id, partition));
        });
        partition_id
    }

    /// Heals all partitions.
    pub(crate) fn heal_all(&self) {
        self.0.send_modify(|partitions| Arc::make_mut(partitions).clear());
    }

    /// Heals one partition.
    pub(crate) fn heal(&self, partition_id: u64) {
        self.0
            .send_modify(|partitions| Arc::make_mut(partitions).retain(|(other, _)| *other != partition_id));
    }
}

/// The relay of one node. Dropping it closes the listener and its connections.
#[derive(Debug)]
pub(crate) struct Relay {
    address: SocketAddr,
    upstream: Arc<Mutex<SocketAddr>>,
    accept_task: JoinHandle<()>,
}

impl Relay {
    /// Starts the relay of `node` on an ephemeral loopback port. Set its upstream with
    /// [`Self::set_upstream`].
    pub(crate) fn start(node: &str, partitions: &Partitions, delay: Arc<Delay>) -> std::io::Result<Self> {
        let listener = std::net::TcpListener::bind(LOOPBACK)?;
        listener.set_nonblocking(true)?;
        let listener = TcpListener::from_std(listener)?;
        let address = listener.local_addr()?;
        let upstream = Arc::new(Mutex::new(address));
        let context = RelayContext {
            node: node.to_owned(),
            relay: address,
            upstream: Arc::clone(&upstream),
            partitions: partitions.0.subscribe(),
            delay,
        };
        Ok(Self { address, upstream, accept_task: tokio::spawn(accept(listener, context)) })
    }

    /// The address that its node advertises.
    pub(crate) fn address(&self) -> SocketAddr {
        self.address
    }

    /// Sets the upstream address for new connections.
    pub(crate) fn set_upstream(&self, upstream: SocketAddr) {
        *self.upstream.lock() = upstream;
    }
}

impl Drop for Relay {
    fn drop(&mut self) {
        self.accept_task.abort();
    }
}

/// The context of a relayed connection.
#[derive(Clone, Debug)]
struct RelayContext {
    node: String,
    relay: SocketAddr,
    delay: Arc<Delay>,
    upstream: Arc<Mutex<SocketAddr>>,
    partitions: watch::Receiver<Arc<Vec<(u64, Partition)>>>,
}

async fn accept(mut listener: TcpListener, mut context: RelayContext) {
    let permits = Arc::new(Semaphore::new(MAX_CONNECTIONS));
    let mut connections = JoinSet::new();
    loop {
        let Ok(permit) = Arc::clone(&permits).acquire_owned().await else { return };
        let accepted = tokio::select! {
            accepted = listener.accept() => Some(accepted),
            Ok(()) = context.wait_for_refusal() => None,
        };

        match accepted {
            Some(Ok((stream, from))) => {
                let context = context.clone();
                connections.spawn(async move {
                    relay_connection(stream, from, context).await;
                    drop(permit);
                });
            }
            Some(Err(_)) => tokio::time::sleep(ACCEPT_BACKOFF).await,
            None => {
                drop(listener);
                let Ok(reopened) = refuse_until_healed(&mut context).await else { return };
                listener = reopened;
            }
        }
        while connections.try_join_next().is_some() {}
    }
}

/// Keeps the relay's port without listening on it, and then listens again.
async fn refuse_until_healed(context: &mut RelayContext) -> std::io::Result<TcpListener> {
    let socket = TcpSocket::new_v4()?;
    socket.set_reuseaddr(true)?;
    socket.bind(context.relay)?;

    context.wait_for_end_of_refusal().await.map_err(std::io::Error::other)?;
    socket.listen(BACKLOG)
}

/// Relays one connection. I/O errors on either side are ignored.
async fn relay_connection(mut client: TcpStream, from: SocketAddr, mut context: RelayContext) {
    if !context.wait_until_open(from).await {
        let _ = client.set_zero_linger();
        return;
    }
    let upstream = *context.upstream.lock();
    let Ok(mut server) = TcpStream::connect(upstream).await else { return };
    let _ = client.set_nodelay(true).and(server.set_nodelay(true));
    if !copy_unless_partitioned(&mut client, &mut server, from, &mut context).await {
        let _ = client.set_zero_linger().and(server.set_zero_linger());
    }
}

/// Copies in both directions while there is no partition. Returns `false` if the connection must be reset.
async fn copy_unless_partitioned(
    client: &mut TcpStream,
    server: &mut TcpStream,
    from: SocketAddr,
    context: &mut RelayContext,
) -> bool {
    let delay = context.delay.clone();
    let (from_client, to_client) = client.split();
    let (from_server, to_server) = server.split();

    // Keep the same future across stalls, so that data it has buffered is not lost.
    let mut copied =
        pin!(try_join(copy(from_client, to_server, &delay), copy(from_server, to_client, &delay)));
    loop {
        if !context.wait_until_open(from).await {
            return false;
        }
        tokio::select! {
            _ = &mut copied => return true,
            changed = context.partitions.changed() => if changed.is_err() { return true },
        }
    }
}

async fn copy(mut from: ReadHalf<'_>, mut to: WriteHalf<'_>, delay: &Delay) -> std::io::Result<()> {
    let mut buffer = vec![0; BUFFER_BYTES];
    loop {
        let length = from.read(&mut buffer).await?;
        if length == 0 {
            return to.shutdown().await;
        }

        delay.wait().await;
        to.write_all(&buffer[..length]).await?;
    }
}

fn any_refuses(partitions: &[(u64, Partition)]) -> bool {
    partitions.iter().any(|(_, partition)| partition.mode == PartitionMode::Refuse)
}

impl RelayContext {
    /// Waits until a partition refuses connections.
    async fn wait_for_refusal(&mut self) -> Result<(), watch::error::RecvError> {
        self.partitions.wait_for(|partitions| any_refuses(partitions)).await.map(drop)
    }

    /// Waits until no partition refuses connections.
    async fn wait_for_end_of_refusal(&mut self) -> Result<(), watch::error::RecvError> {
        self.partitions.wait_for(|partitions| !any_refuses(partitions)).await.map(drop)
    }

    /// Waits until the connection from `from` is not stalled. Returns `false` if it must be reset.
    async fn wait_until_open(&mut self, from: SocketAddr) -> bool {
        loop {
            let partitions = self.partitions.borrow_and_update().clone();
            match self.partition_mode(&partitions, from).await {
                None => return true,
                Some(PartitionMode::Reset | PartitionMode::Refuse) => return false,
                Some(PartitionMode::Stall) => {
                    if self.partitions.changed().await.is_err() {
                        return false;
                    }
                }
            }
        }
    }

    /// Returns the mode of a partition between this relay's node and the client at `from`, if any. A client
    /// that is not a node counts as outside the isolated group.
    async fn partition_mode(
        &self,
        partitions: &[(u64, Partition)],
        from: SocketAddr,
    ) -> Option<PartitionMode> {
        for (_, partition) in partitions {
            let is_node_inside = partition.nodes.iter().any(|(name, _)| *name == self.node);
            let pids: HashSet<u32> = partition.nodes.iter().map(|(_, pid)| *pid).collect();
            let relay = self.relay;
            // This reads `/proc`, which takes milliseconds if processes have thousands of descriptors.
            let is_client_inside =
                tokio::task::spawn_blocking(move || socket_owner::is_owned_by(&pids, from, relay)).await;
            if is_client_inside.unwrap_or(false) != is_node_inside {
                return Some(partition.mode);
            }
        }
        None
    }
}

#[cfg(test)]
mod scenarios;
