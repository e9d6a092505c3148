//! Runs each connection in a task, so that a batch in doubt does not delay the next ones.

#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::{mpsc, watch};

use crate::sender::{BrokenBatch, Receipt, StreamSender};
use crate::server::PROOF_OF_READING_BYTES;
use crate::socket::{TCP_BUFFER_BYTES, Transport};
use crate::transfer::{Batch, LaterBatches};

/// What is known about a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BatchState {
    /// Its connection is still open. The caller must keep the batch.
    InDoubt,
    /// It must not be sent again.
    Arrived(Receipt),
    /// Its connection has failed, so it must be sent again.
    Broken,
}

/// What the task of a connection reports.
#[derive(Clone, Copy)]
struct Progress {
    state: BatchState,
    /// The batches that end within these bytes no longer delay their callers.
    released_bytes: usize,
}

/// A batch on a connection. Dropping all batches of an open connection resets it.
#[derive(Clone)]
pub struct SentBatch {
    progress: watch::Receiver<Progress>,
    failure: Arc<Mutex<Option<BrokenBatch>>>,
    /// The number of bytes that precede the batch on its connection.
    offset: usize,
}

impl SentBatch {
    /// Returns the current state, which all batches of a connection share.
    #[must_use]
    pub fn state(&self) -> BatchState {
        self.progress.borrow().state
    }

    /// Returns the failure of the connection. Only one of its batches gets it.
    #[must_use]
    pub fn take_failure(&self) -> Option<BrokenBatch> {
        let broken = self.failure.lock().take()?;

        Some(BrokenBatch { sent_bytes: broken.sent_bytes.saturating_sub(self.offset), ..broken })
    }

    /// Waits until the batch, which has `length` bytes, has a result or is released.
    async fn wait(mut self, length: usize) -> Self {
        let end = self.offset + length;
        let is_over =
            |progress: &Progress| progress.state != BatchState::InDoubt || progress.released_bytes >= end;

        // The task ends without a result only if the runtime shuts down.
        let _ = self.progress.wait_for(is_over).await;
        self
    }
}

/// The connection that batches share while the server is in doubt.
struct SharedConnection {
    batches: mpsc::UnboundedSender<Batch>,
    /// The handle for the next batch.
    next: SentBatch,
}

/// The connections to one server.
pub struct Connections {
    sender: Arc<StreamSender>,
    shared: Mutex<Option<SharedConnection>>,
    /// The batch size that suited the latest connection.
    batch_bytes: AtomicUsize,
}

impl Connections {
    /// Creates the state for a server. See [`StreamSender::new`] for `stall_timeout`.
    #[must_use]
    pub fn new(stall_timeout: Duration) -> Self {
        Self {
            sender: Arc::new(StreamSender::new(stall_timeout)),
            shared: Mutex::default(),
            batch_bytes: AtomicUsize::new(TCP_BUFFER_BYTES),
        }
    }

    /// Returns the sender, which knows how the server behaves.
    #[must_use]
    pub fn sender(&self) -> &StreamSender {
        &self.sender
    }

    /// Returns the size that the next batch should not exceed.
    #[must_use]
    pub fn max_batch_bytes(&self) -> usize {
        // Small batches gain nothing without a confirmation.
        if self.sender.server.leaves_connections_open() {
            return usize::MAX;
        }
        self.batch_bytes.load(Ordering::Relaxed)
    }

    /// Like [`Connections::send`], over the connection that batches share while the server is in doubt.
    ///
    /// # Errors
    /// Returns the batch if it needs a new connection.
    pub async fn append(&self, batch: Batch) -> Result<SentBatch, Batch> {
        let length = batch.bytes.len();
        let sent = self.enqueue(batch)?;

        Ok(sent.wait(length).await)
    }

    /// Sends a batch over a new connection. Returns when the batch has a result, or when it has reached the
    /// host of a server that is in doubt.
    pub async fn send(
        &self,
        stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
        transport: Transport,
        batch: Batch,
    ) -> SentBatch {
        self.batch_bytes.store(transport.part_bytes(), Ordering::Relaxed);

        let length = batch.bytes.len();
        let (reports, progress) = watch::channel(Progress { state: BatchState::InDoubt, released_bytes: 0 });
        let sent = SentBatch { progress, failure: Arc::default(), offset: 0 };
        let later = self.share(&sent, length);

        let sender = self.sender.clone();
        let failure = sent.failure.clone();
        attribution::spawn(async move {
            let later = later.map(|receiver| LaterBatches::new(receiver, &sender.server));
            let release = |bytes| reports.send_modify(|progress| progress.released_bytes = bytes);

            let result = tokio::select! {
                result = sender.send_all(stream, transport, batch, later, release) => result,
                () = reports.closed() => return,
            };

            let state = result.as_ref().map_or(BatchState::Broken, |receipt| BatchState::Arrived(*receipt));
            *failure.lock() = result.err();
            reports.send_modify(|progress| progress.state = state);
        });

        sent.wait(length).await
    }

    /// Offers the connection of a first batch to later ones, if the server is in doubt.
    fn share(&self, first: &SentBatch, length: usize) -> Option<mpsc::UnboundedReceiver<Batch>> {
        if !self.sender.server.is_in_doubt() || length >= PROOF_OF_READING_BYTES {
            return None;
        }

        let (batches, receiver) = mpsc::unbounded_channel();
        let next = SentBatch { offset: length, ..first.clone() };
        *self.shared.lock() = Some(SharedConnection { batches, next });
        Some(receiver)
    }

    /// Passes a batch to the shared connection, or returns it if there is none.
    fn enqueue(&self, batch: Batch) -> Result<SentBatch, Batch> {
        let mut shared = self.shared.lock();
        let Some(mut connection) = shared.take().filter(|_| self.sender.server.is_in_doubt()) else {
            return Err(batch);
        };

        let sent = connection.next.clone();
        connection.next.offset += batch.bytes.len();
        connection.batches.send(batch).map_err(|rejected| rejected.0)?;

        // This much proves that the server reads, and more would only be repeated after a reset.
        if connection.next.offset < PROOF_OF_READING_BYTES {
            *shared = Some(connection);
        }
        Ok(sent)
    }
}
