//! A mock Kafka broker with one version of each request, and one member in each group.
//!
//! Unlike librdkafka's mock cluster, it lists groups, stores arbitrary batches, and can reject a produce
//! request for its content.

mod requests;
mod wire;

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read as _, Write as _};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;

pub use self::wire::{encode_batch, encode_records};

/// A topic and the number of one of its partitions.
type PartitionId = (String, i32);
type ProduceHandler = dyn Fn(&[u8]) -> ProduceReply + Send + Sync;

/// The reaction to a produce request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProduceReply {
    /// A response with this error code, or 0 for success.
    Code(i16),
    /// No response.
    Silence,
    /// The connection is closed.
    Disconnect,
}

/// A broker on a loopback address, which stops when it is dropped.
pub struct MockBroker(Arc<Broker>);

struct Broker {
    address: SocketAddr,
    on_produce: Box<ProduceHandler>,
    metadata_gate: Mutex<()>,
    state: Mutex<State>,
}

struct StoredBatch {
    /// The offset after the last record.
    end: i64,
    encoded: Vec<u8>,
}

/// Returns the offset after the last record of a partition.
fn log_end(log: &[StoredBatch]) -> i64 {
    log.last().map_or(0, |batch| batch.end)
}

#[derive(Default)]
struct State {
    /// The record batches in each partition of each topic.
    topics: BTreeMap<String, Vec<Vec<StoredBatch>>>,
    /// The committed offsets of each group.
    groups: BTreeMap<String, BTreeMap<PartitionId, i64>>,
    compacted_topics: BTreeSet<String>,
    /// The address that clients are directed to, if it is not the broker's own.
    advertised_address: Option<SocketAddr>,
    /// The SASL `PLAIN` messages that the broker accepts.
    credentials: Vec<String>,
    connections: Vec<TcpStream>,
    transferred_bytes: usize,
    holds_coordinator_lookups: bool,
    open_connections: usize,
    denies_describing_configs: bool,
    is_unreachable: bool,
    is_stopped: bool,
}

impl MockBroker {
    /// Starts a broker that accepts and discards produced records.
    #[must_use]
    pub fn start() -> Self {
        Self::with_produce_handler(|_| ProduceReply::Code(0))
    }

    /// Starts a broker that passes each produced batch to `handler`, on the thread of its connection.
    #[must_use]
    pub fn with_produce_handler(handler: impl Fn(&[u8]) -> ProduceReply + Send + Sync + 'static) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let broker = Arc::new(Broker {
            address: listener.local_addr().unwrap(),
            on_produce: Box::new(handler),
            metadata_gate: Mutex::default(),
            state: Mutex::default(),
        });

        let accepting = Arc::clone(&broker);
        std::thread::spawn(move || accepting.accept(&listener));
        Self(broker)
    }

    /// Returns the bootstrap address.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.0.address
    }

    /// Directs clients to another address, such as that of a relay.
    pub fn advertise(&self, address: SocketAddr) {
        self.0.state.lock().advertised_address = Some(address);
    }

    /// Accepts a user for SASL `PLAIN`. A client that does not authenticate is always accepted.
    pub fn add_user(&self, name: &str, password: &str) {
        self.0.state.lock().credentials.push(format!("\0{name}\0{password}"));
    }

    /// Creates an empty topic. A topic that a client names first is created with one partition.
    pub fn create_topic(&self, topic: &str, partitions: usize) {
        self.0.state.lock().topics.insert(topic.to_owned(), (0..partitions).map(|_| Vec::new()).collect());
    }

    /// Makes the broker describe a topic as compacted.
    pub fn compact(&self, topic: &str) {
        self.0.state.lock().compacted_topics.insert(topic.to_owned());
    }

    /// Makes the broker deny queries for the settings of topics.
    pub fn deny_describing_configs(&self) {
        self.0.state.lock().denies_describing_configs = true;
    }

    /// Appends an uncompressed record to the first partition of a topic.
    pub fn append(&self, topic: &str, value: &[u8]) {
        self.append_batch(topic, 0, &encode_records([value]));
    }

    /// Appends a batch with one offset to the first partition. `codec` is the ID of its compression.
    pub fn append_batch(&self, topic: &str, codec: i16, records: &[u8]) {
        self.append_encoded(topic, |offset| (1, encode_batch(offset..offset + 1, codec, records)));
    }

    /// Appends any data to the first partition. `encode` gets the first offset, and returns the number of
    /// offsets and the data.
    pub fn append_encoded(&self, topic: &str, encode: impl FnOnce(i64) -> (i64, Vec<u8>)) {
        let mut state = self.0.state.lock();
        let log = &mut state.topics.get_mut(topic).unwrap()[0];

        let start = log_end(log);
        let (count, encoded) = encode(start);
        log.push(StoredBatch { end: start + count, encoded });
    }

    /// Sets the offset of a group, and creates the group if necessary.
    pub fn commit(&self, group: &str, topic: &str, partition: i32, offset: i64) {
        let mut state = self.0.state.lock();
        state.groups.entry(group.to_owned()).or_default().insert((topic.to_owned(), partition), offset);
    }

    /// Returns whether a group has committed all records in the first partition of a topic.
    #[must_use]
    pub fn is_caught_up(&self, group: &str, topic: &str) -> bool {
        let state = self.0.state.lock();
        let committed = state.groups.get(group).and_then(|offsets| offsets.get(&(topic.to_owned(), 0)));
        committed.copied().unwrap_or(0) == log_end(&state.topics[topic][0])
    }

    /// Returns the size of all requests and responses so far.
    #[must_use]
    pub fn transferred_bytes(&self) -> usize {
        self.0.state.lock().transferred_bytes
    }

    /// Returns the number of connections that may still have a request.
    #[must_use]
    pub fn open_connections(&self) -> usize {
        self.0.state.lock().open_connections
    }

    /// Blocks all queries for metadata until the guard is dropped.
    #[must_use]
    pub fn hold_metadata(&self) -> impl Drop {
        self.0.metadata_gate.lock()
    }

    /// Sets whether a connection blocks at a lookup of a group's coordinator.
    pub fn hold_coordinator_lookups(&self, holds: bool) {
        self.0.state.lock().holds_coordinator_lookups = holds;
    }

    /// Closes all connections, and each new one until [`Self::recover`] is called.
    pub fn become_unreachable(&self) {
        let mut state = self.0.state.lock();
        state.is_unreachable = true;

        // The client may have closed a connection already.
        state.connections.drain(..).for_each(|connection| drop(connection.shutdown(Shutdown::Both)));
    }

    /// Accepts connections again.
    pub fn recover(&self) {
        self.0.state.lock().is_unreachable = false;
    }
}

impl Drop for MockBroker {
    fn drop(&mut self) {
        self.become_unreachable();
        self.0.state.lock().is_stopped = true;

        // This wakes the thread that accepts connections.
        drop(TcpStream::connect(self.0.address));
    }
}

impl Broker {
    fn accept(self: Arc<Self>, listener: &TcpListener) {
        for stream in listener.incoming().flatten() {
            let mut state = self.state.lock();
            if state.is_stopped {
                return;
            }
            if state.is_unreachable {
                continue;
            }
            state.connections.push(stream.try_clone().unwrap());
            state.open_connections += 1;

            let broker = Arc::clone(&self);
            std::thread::spawn(move || {
                // A client that disconnects is not an error.
                drop(broker.serve(&stream));
                drop(stream.shutdown(Shutdown::Both));
                broker.state.lock().open_connections -= 1;
            });
        }
    }

    fn serve(&self, mut stream: &TcpStream) -> io::Result<()> {
        stream.set_nodelay(true)?;

        loop {
            let mut length = [0; 4];
            stream.read_exact(&mut length)?;
            let mut request = vec![0; u32::from_be_bytes(length) as usize];
            stream.read_exact(&mut request)?;
            self.state.lock().transferred_bytes += request.len();

            let Some(response) = self.respond(Bytes::from(request))? else { continue };
            self.state.lock().transferred_bytes += response.len();
            stream.write_all(&[&(response.len() as u32).to_be_bytes()[..], &response].concat())?;
        }
    }
}
