//! An in-memory network with fault injection, for tests of the cluster and its users. Links can be cut, nodes
//! crashed or stalled, and bytes delayed. It carries the same bytes as HTTP/2, so handshakes, frames and MACs
//! are the real ones. It works with tokio's paused time.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
    sync::Arc,
    time::Duration,
};

use async_trait::async_trait;
use bytes::Bytes;
use futures_util::stream;
use parking_lot::Mutex;
use tokio::{
    sync::{mpsc, watch},
    task::AbortHandle,
};

use super::{ConnectError, Connector, PIPE_CHUNKS, Pipe};

/// The capacity of a listener's accept queue.
const BACKLOG: usize = 64;
/// The size from which no further chunk shares a delay, like a TCP window.
const WINDOW_BYTES: usize = 64 << 10;

/// An in-memory network. Clones share it.
#[derive(Clone)]
pub struct Network {
    state: Arc<Mutex<State>>,
    changed: watch::Sender<u64>,
}

#[derive(Default)]
struct State {
    listeners: BTreeMap<SocketAddr, mpsc::Sender<Pipe>>,
    cut: BTreeSet<(SocketAddr, SocketAddr)>,
    refused: BTreeSet<(SocketAddr, SocketAddr)>,
    stalled: BTreeSet<SocketAddr>,
    /// The links whose next chunk arrives twice.
    repeating: BTreeSet<(SocketAddr, SocketAddr)>,
    delay: Duration,
    /// Whether each chunk waits for its own delay.
    is_congested: bool,
    pumps: Vec<(SocketAddr, SocketAddr, AbortHandle)>,
    /// The number of pumps at which finished ones are next removed.
    next_sweep: usize,
}

impl Default for Network {
    fn default() -> Self {
        Self { state: Arc::default(), changed: watch::Sender::new(0) }
    }
}

impl Network {
    /// A network without nodes and faults.
    pub fn new() -> Self {
        Self::default()
    }

    /// Returns the connector for the node at `addr`.
    pub(crate) fn connector(&self, addr: SocketAddr) -> Arc<dyn Connector> {
        Arc::new(Endpoint { network: self.clone(), addr })
    }

    /// Streams that others open to `addr`, until the receiver is dropped or the node crashes.
    pub(crate) fn listen(&self, addr: SocketAddr) -> mpsc::Receiver<Pipe> {
        let (sender, receiver) = mpsc::channel(BACKLOG);
        self.state.lock().listeners.insert(addr, sender);
        receiver
    }

    /// Holds back all traffic between two nodes in both directions, without breaking their streams.
    pub fn cut(&self, one: SocketAddr, other: SocketAddr) {
        self.change(|state| state.cut.extend([(one, other), (other, one)]));
    }

    /// Breaks the streams between two nodes and refuses new ones, like a firewall that rejects packets.
    pub fn refuse(&self, one: SocketAddr, other: SocketAddr) {
        self.change(|state| state.refused.extend([(one, other), (other, one)]));
        self.reset(one, other);
    }

    /// Restores the link and delivers the bytes that were sent in the meantime.
    pub fn heal(&self, one: SocketAddr, other: SocketAddr) {
        self.change(|state| {
            for link in [(one, other), (other, one)] {
                state.cut.remove(&link);
                state.refused.remove(&link);
            }
        });
    }

    /// Crashes a node: its streams break, and its address refuses connections until it listens again.
    pub fn crash(&self, addr: SocketAddr) {
        self.change(|state| {
            state.listeners.remove(&addr);
            state.stalled.remove(&addr);
            state.reset(|one, other| one == addr || other == addr);
        });
    }

    /// Stalls a node: all traffic from and to it is held back.
    pub fn stall(&self, addr: SocketAddr) {
        self.change(|state| {
            state.stalled.insert(addr);
        });
    }

    /// Resumes a stalled node.
    pub fn resume(&self, addr: SocketAddr) {
        self.change(|state| {
            state.stalled.remove(&addr);
        });
    }

    /// Breaks the streams between two nodes; new ones may be opened at once.
    pub fn reset(&self, one: SocketAddr, other: SocketAddr) {
        self.change(|state| state.reset(|from, to| (from, to) == (one, other) || (from, to) == (other, one)));
    }

    /// Delivers the next chunk from one node to another twice.
    pub fn repeat_next_chunk(&self, from: SocketAddr, to: SocketAddr) {
        self.state.lock().repeating.insert((from, to));
    }

    /// Delays every chunk by `delay`. Waiting chunks share one delay, up to a window of 64 KiB.
    pub fn delay(&self, delay: Duration) {
        self.change(|state| (state.delay, state.is_congested) = (delay, false));
    }

    /// Carries only one chunk per `delay` on each stream, so that small messages queue behind each other.
    /// [`Self::delay`] ends that.
    pub fn congest(&self, delay: Duration) {
        self.change(|state| (state.delay, state.is_congested) = (delay, true));
    }

    fn change(&self, change: impl FnOnce(&mut State)) {
        change(&mut self.state.lock());
        self.changed.send_modify(|version| *version += 1);
    }

    fn link_delay(&self, from: SocketAddr, to: SocketAddr) -> Option<Duration> {
        let state = self.state.lock();
        let is_blocked =
            state.cut.contains(&(from, to)) || state.stalled.contains(&from) || state.stalled.contains(&to);
        (!is_blocked).then_some(state.delay)
    }

    /// Waits until the link from one node to another is up, and then for its delay.
    async fn wait_for_link(&self, from: SocketAddr, to: SocketAddr) {
        let mut changed = self.changed.subscribe();
        loop {
            match self.link_delay(from, to) {
                Some(Duration::ZERO) => return,
                Some(delay) => return tokio::time::sleep(delay).await,
                None => {}
            }
            if changed.changed().await.is_err() {
                return std::future::pending().await;
            }
        }
    }

    fn spawn_pump(&self, from: SocketAddr, to: SocketAddr) -> (mpsc::Sender<Bytes>, mpsc::Receiver<Bytes>) {
        let (sender, mut sent) = mpsc::channel(PIPE_CHUNKS);
        let (delivered, receiver) = mpsc::channel(PIPE_CHUNKS);

        let network = self.clone();
        let pump = tokio::spawn(async move {
            loop {
                let chunk = tokio::select! {
                    chunk = sent.recv() => chunk,
                    // Propagate a closed reader to the writer, like a TCP reset.
                    () = delivered.closed() => return,
                };
                let window_bytes = if network.state.lock().is_congested { 0 } else { WINDOW_BYTES };
                let window = chunk.map(|first| fill_window(first, &mut sent, window_bytes));

                network.wait_for_link(from, to).await;

                let Some(mut window) = window else { return };
                if network.state.lock().repeating.remove(&(from, to)) {
                    window.insert(0, window[0].clone());
                }
                for chunk in window {
                    if delivered.send(chunk).await.is_err() {
                        return;
                    }
                }
            }
        });

        self.state.lock().add((from, to, pump.abort_handle()));
        (sender, receiver)
    }
}

/// Returns `first` and the waiting chunks that travel with it.
fn fill_window(first: Bytes, waiting: &mut mpsc::Receiver<Bytes>, window_bytes: usize) -> Vec<Bytes> {
    let mut bytes = first.len();
    let mut window = vec![first];

    while bytes < window_bytes
        && let Ok(chunk) = waiting.try_recv()
    {
        bytes += chunk.len();
        window.push(chunk);
    }
    window
}

impl State {
    /// Registers a pump and occasionally removes finished ones. Scanning on every call would dominate the run
    /// time with 150 nodes.
    fn add(&mut self, pump: (SocketAddr, SocketAddr, AbortHandle)) {
        if self.pumps.len() >= self.next_sweep {
            self.pumps.retain(|(_, _, pump)| !pump.is_finished());
            self.next_sweep = (2 * self.pumps.len()).max(BACKLOG);
        }
        self.pumps.push(pump);
    }

    fn reset(&mut self, matches: impl Fn(SocketAddr, SocketAddr) -> bool) {
        self.pumps.retain(|(from, to, pump)| {
            let is_match = matches(*from, *to);
            if is_match {
                pump.abort();
            }
            !is_match
        });
    }
}

struct Endpoint {
    network: Network,
    addr: SocketAddr,
}

impl Endpoint {
    async fn find_listener(&self, addr: SocketAddr) -> Option<mpsc::Sender<Pipe>> {
        self.network.wait_for_link(self.addr, addr).await;
        self.network.wait_for_link(addr, self.addr).await;

        let state = self.network.state.lock();
        state.listeners.get(&addr).filter(|_| !state.refused.contains(&(self.addr, addr))).cloned()
    }
}

#[async_trait]
impl Connector for Endpoint {
    async fn is_listening(&self, addr: SocketAddr) -> bool {
        self.find_listener(addr).await.is_some()
    }

    async fn connect(&self, addr: SocketAddr) -> Result<Pipe, ConnectError> {
        let listener = self.find_listener(addr).await.ok_or(ConnectError::ConnectionRefused)?;
        let (outgoing, their_incoming) = self.network.spawn_pump(self.addr, addr);
        let (their_outgoing, incoming) = self.network.spawn_pump(addr, self.addr);
        let accepted = Pipe { outgoing: their_outgoing, incoming: chunks(their_incoming) };
        listener.send(accepted).await.map_err(|_| ConnectError::ConnectionRefused)?;
        Ok(Pipe { outgoing, incoming: chunks(incoming) })
    }
}

fn chunks(receiver: mpsc::Receiver<Bytes>) -> super::frame::Chunks {
    Box::pin(stream::unfold(receiver, async |mut receiver| {
        receiver.recv().await.map(|chunk| (Ok(chunk), receiver))
    }))
}

#[cfg(test)]
mod tests {
    use futures_util::StreamExt;
    use tokio::time::{Instant, timeout};

    use super::*;

    fn addr(last: u8) -> SocketAddr {
        SocketAddr::from(([10, 0, 0, last], 1))
    }

    async fn pair(network: &Network) -> (Pipe, Pipe) {
        let mut listener = network.listen(addr(2));
        let dialed = network.connector(addr(1)).connect(addr(2)).await.unwrap();
        (dialed, listener.recv().await.unwrap())
    }

    #[tokio::test(start_paused = true)]
    async fn cut_link_buffers_bytes_until_healed() {
        let network = Network::new();
        let (dialed, mut accepted) = pair(&network).await;
        network.cut(addr(1), addr(2));
        dialed.outgoing.send(Bytes::from_static(b"late")).await.unwrap();
        assert!(timeout(Duration::from_secs(60), accepted.incoming.next()).await.is_err());
        network.heal(addr(2), addr(1));
        assert_eq!(accepted.incoming.next().await, Some(Ok(Bytes::from_static(b"late"))));
    }

    #[tokio::test(start_paused = true)]
    async fn crash_breaks_streams_and_refuses_connections() {
        let network = Network::new();
        let (mut dialed, _accepted) = pair(&network).await;
        network.crash(addr(2));
        assert_eq!(dialed.incoming.next().await, None);
        let error = network.connector(addr(1)).connect(addr(2)).await.err();
        assert_eq!(error, Some(ConnectError::ConnectionRefused));
    }

    #[tokio::test(start_paused = true)]
    async fn stalled_node_accepts_no_connections_until_resumed() {
        let network = Network::new();
        let _listener = network.listen(addr(2));
        network.stall(addr(2));
        let connector = network.connector(addr(1));
        assert!(timeout(Duration::from_secs(5), connector.connect(addr(2))).await.is_err());
        network.resume(addr(2));
        assert!(connector.connect(addr(2)).await.is_ok());
    }

    #[tokio::test(start_paused = true)]
    async fn bytes_are_delayed_by_configured_delay() {
        let network = Network::new();
        let (dialed, mut accepted) = pair(&network).await;
        network.delay(Duration::from_millis(70));
        let start = Instant::now();
        dialed.outgoing.send(Bytes::from_static(b"x")).await.unwrap();
        accepted.incoming.next().await.unwrap().unwrap();
        assert_eq!(start.elapsed().as_millis(), 70);
    }

    /// Returns the milliseconds in which some chunks pass a link with a delay of 70 ms.
    async fn transit_ms(slow_down: fn(&Network, Duration), chunks: usize, bytes: usize) -> u128 {
        let network = Network::new();
        let (dialed, mut accepted) = pair(&network).await;
        slow_down(&network, Duration::from_millis(70));

        let start = Instant::now();
        for _ in 0..chunks {
            dialed.outgoing.send(vec![0; bytes].into()).await.unwrap();
        }
        for _ in 0..chunks {
            accepted.incoming.next().await.unwrap().unwrap();
        }
        start.elapsed().as_millis()
    }

    #[tokio::test(start_paused = true)]
    async fn waiting_chunks_share_a_delay_up_to_the_window() {
        assert_eq!(transit_ms(Network::delay, PIPE_CHUNKS, 100).await, 70);
        assert_eq!(transit_ms(Network::delay, 2, WINDOW_BYTES).await, 140);
    }

    #[tokio::test(start_paused = true)]
    async fn congested_link_delays_each_chunk_in_turn() {
        assert_eq!(transit_ms(Network::congest, 3, 100).await, 210);
    }
}
