//! An accepted connection and its read buffer.

use std::net::SocketAddr;
use std::time::Duration;

use component::StateCharge;
use futures_util::FutureExt as _;
use memory::Reservation;
use net::BoxedStream;
use tokio::io::AsyncReadExt as _;
use tokio::sync::watch;

use super::Pipeline;

/// The interval between capacity checks under backpressure.
const BACKPRESSURE_RETRY: Duration = Duration::from_millis(50);
/// The number of bytes that are read at a time from a busy connection.
const READ_BYTES: usize = 64 << 10;
/// The free buffer space of a waiting connection, and the size up to which an incomplete message does not
/// count against the shared limit.
pub(super) const SMALL_BYTES: usize = 8 << 10;

/// An accepted connection, after its TLS handshake. When the receiver stops, the connection appears closed,
/// and the receiver waits until it is dropped.
pub struct Connection {
    /// The decrypted stream.
    pub stream: BoxedStream,
    /// The addresses of the peer and of this host. A Unix socket has none.
    pub addresses: Option<[SocketAddr; 2]>,
    pub(super) is_stopping: watch::Receiver<bool>,
}

impl Connection {
    /// Waits until [`Pipeline::has_capacity`] holds or the receiver stops. In that case, what was read would
    /// be lost unless it is forwarded now.
    pub async fn wait_for_capacity(&mut self, pipeline: &Pipeline) {
        while !pipeline.has_capacity() && !*self.is_stopping.borrow() {
            tokio::time::sleep(BACKPRESSURE_RETRY).await;
        }
    }
}

/// The received bytes of a connection that are not processed yet.
pub struct ReadBuffer {
    /// The bytes.
    pub bytes: Vec<u8>,
    charge: StateCharge,
    /// Covers a large read until its bytes are consumed, which backpressure can delay.
    large_read: Option<Reservation>,
}

impl ReadBuffer {
    /// Creates an empty buffer.
    pub fn new(pipeline: &Pipeline) -> Self {
        Self { bytes: Vec::new(), charge: pipeline.incomplete_messages.charge(0), large_read: None }
    }

    /// Waits for more bytes. Returns `false` if the connection is closed or the receiver stops.
    pub async fn fill(&mut self, connection: &mut Connection) -> bool {
        let Connection { stream, is_stopping, .. } = connection;

        self.bytes.reserve(SMALL_BYTES);
        let read = tokio::select! {
            biased;
            _ = is_stopping.wait_for(|is_stopping| *is_stopping) => return false,
            read = stream.read_buf(&mut self.bytes) => read,
        };
        if !matches!(read, Ok(1..)) {
            return false;
        }

        // Allocate a large buffer only when more data is likely to be ready.
        if self.bytes.len() == self.bytes.capacity()
            && let Some(reservation) = net::reserve_large_read(READ_BYTES)
        {
            self.large_read = Some(reservation);
            self.bytes.reserve(READ_BYTES);
            return !matches!(stream.read_buf(&mut self.bytes).now_or_never(), Some(Ok(0) | Err(_)));
        }
        true
    }

    /// Removes the first `length` bytes. Returns `false` if the rest, together with `held` bytes that the
    /// caller buffers, exceeds the limit that all connections share.
    pub fn consume(&mut self, length: usize, held: usize, pipeline: &Pipeline) -> bool {
        if length > 0 {
            self.bytes = self.bytes[length..].to_vec(); // This also frees the unused capacity.
        }
        self.large_read = None;
        self.charge.resize(0);
        if self.bytes.len() + held <= SMALL_BYTES {
            return true;
        }
        let size = self.bytes.capacity() + held;
        let fits = pipeline.incomplete_messages.fits(size);
        if fits {
            self.charge.resize(size);
        }
        fits
    }
}
