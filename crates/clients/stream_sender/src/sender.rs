//! Watches the progress of one connection, and determines whether its data has arrived.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::{Instant, sleep, timeout};

use crate::server::{OVERDUE_AFTER, SHORT_CLOSE_TIMEOUT, ServerState, Stall};
use crate::socket::{Backlog, Transport};
use crate::transfer::{Batch, CHECK_INTERVAL, LaterBatches, Phase, Remainder, Written};
use crate::transfer::{read_until_closed, transfer};

/// How long a probe keeps its connection open. A proxy without a backend resets the connection in this time,
/// whereas a working server waits for its end.
const PROBE_OPEN_TIME: Duration = Duration::from_millis(500);
/// A host that acknowledges nothing for this long has vanished. The kernel would take 15 minutes to give up.
const ACKNOWLEDGMENT_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a batch waits for a server that does not read. It outlasts a pause of the server, and keeps a
/// server that never resumes from blocking its replacement.
pub(crate) const ABANDON_TIMEOUT: Duration = Duration::from_secs(10 * 60);

/// What is known about a batch that must not be sent again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Receipt {
    /// The server has read all of it.
    Confirmed,
    /// The server has not closed the connection in order, so it may not have read the batch.
    Unconfirmed,
}

/// A batch whose connection has failed. All of it must be sent again, because a server may not have read even
/// the data that its host has acknowledged.
#[derive(Debug)]
pub struct BrokenBatch {
    /// The cause.
    pub error: io::Error,
    /// The length of the prefix that may have reached the server.
    pub sent_bytes: usize,
    /// Whether the server has reset the connection soon after the whole batch was sent. The batch need not be
    /// sent again if a probe then shows that the server [resets every one](StreamSender::resets_connections).
    pub is_reset_at_end: bool,
}

/// Sends batches to one server, and learns how it ends connections.
pub struct StreamSender {
    pub(crate) server: ServerState,
    stall_timeout: Duration,
}

impl StreamSender {
    /// Creates a sender that reports a [`Stall`] when a batch makes no progress for `stall_timeout`.
    #[must_use]
    pub fn new(stall_timeout: Duration) -> Self {
        Self { server: ServerState::default(), stall_timeout }
    }

    /// Returns whether the server seems not to read.
    #[must_use]
    pub fn stall(&self) -> Option<Stall> {
        self.server.stall()
    }

    /// Returns whether a probe has shown that a reset is the server's normal way to end a connection.
    #[must_use]
    pub fn resets_connections(&self) -> bool {
        self.server.resets_connections()
    }

    /// Ends a new connection without data, and records how the server responds.
    ///
    /// # Errors
    /// Fails if the server rejects the connection.
    pub async fn probe(
        &self,
        mut stream: impl AsyncRead + AsyncWrite + Unpin,
        transport: Transport,
    ) -> io::Result<()> {
        let early_end = timeout(PROBE_OPEN_TIME, read_until_closed(&mut stream)).await.ok();
        let has_stayed_open = early_end.transpose()?.is_none();

        let written = Mutex::default();
        let ending = transfer(stream, &transport, Batch::default(), None, &written);
        match timeout(SHORT_CLOSE_TIMEOUT, ending).await {
            Ok(Ok(())) => self.server.record_closed(),
            // Unread data cannot be the cause of this reset.
            Ok(Err(error)) if has_stayed_open && is_reset(&error) => self.server.record_reset_of_probe(),
            Ok(Err(error)) => return Err(error),
            Err(_) => {}
        }

        transport.close_normally();
        Ok(())
    }

    /// Sends a batch and any `later` ones over a new connection, and waits until the server has read them.
    /// While the server is in doubt, `release` gets the number of bytes that have reached its host.
    ///
    /// A stall does not end the connection, because a server that resumes would read its data in addition to
    /// that of a retry.
    ///
    /// # Errors
    /// Fails if the connection breaks, or if it makes no progress for minutes.
    pub(crate) async fn send_all(
        &self,
        stream: impl AsyncRead + AsyncWrite + Unpin,
        transport: Transport,
        batch: Batch,
        later: Option<LaterBatches<'_>>,
        release: impl Fn(usize),
    ) -> Result<Receipt, BrokenBatch> {
        let written = Mutex::default();
        let is_stalled = AtomicBool::new(false);

        let result = tokio::select! {
            biased;
            result = transfer(stream, &transport, batch, later, &written) => {
                result.map(|()| Receipt::Confirmed)
            }
            result = self.watch(&transport, &written, &is_stalled, release) => {
                result.map(|()| Receipt::Unconfirmed)
            }
        };
        let written = written.into_inner();

        let receipt = match result {
            Ok(receipt) => receipt,
            Err(error) => {
                self.server.record_broken();

                let mut broken = describe_failure(error, &transport, written);
                // After a stall, a reset is more likely to come from the kill of a frozen server.
                broken.is_reset_at_end &= !is_stalled.into_inner();

                let is_normal_end = broken.is_reset_at_end && self.resets_connections();
                return if is_normal_end { Ok(Receipt::Unconfirmed) } else { Err(broken) };
            }
        };

        match receipt {
            // The close notification of TLS can arrive before the reset.
            Receipt::Confirmed if self.resets_connections() => {}
            Receipt::Confirmed => self.server.record_closed(),
            Receipt::Unconfirmed => {
                let acknowledged_bytes = transport.backlog().map_or(0, |_| written.accepted);
                self.server.record_left_open(acknowledged_bytes);
            }
        }
        transport.close_normally();
        Ok(receipt)
    }

    /// Reports the stalls of a batch. Returns if the batch has arrived, and waiting for the server to close
    /// the connection is of no more use.
    async fn watch(
        &self,
        transport: &Transport,
        written: &Mutex<Written>,
        stall_flag: &AtomicBool,
        release: impl Fn(usize),
    ) -> io::Result<()> {
        let mut progress = (Written::default(), None);
        let mut progressed_at = Instant::now();
        let mut _stall_guard = None;

        loop {
            sleep(CHECK_INTERVAL).await;

            let written = *written.lock();
            let backlog = transport.backlog();
            if (written, backlog) != progress {
                progress = (written, backlog);
                progressed_at = Instant::now();
            }

            let idle = progressed_at.elapsed();
            let has_arrived = written.phase != Phase::Writing && backlog.is_none_or(Backlog::is_empty);
            let awaits_close = has_arrived && written.phase == Phase::Complete;
            if awaits_close && self.server.close_timeout().is_some_and(|limit| idle >= limit) {
                return Ok(());
            }

            if awaits_close && idle >= OVERDUE_AFTER {
                self.server.record_overdue();
            }
            if has_arrived && self.server.is_in_doubt() {
                release(written.accepted);
            }

            // The server has nothing to do while a connection waits for its next batch.
            let awaits_batch = has_arrived && written.phase == Phase::AwaitingBatch;
            let is_stalled = idle >= self.stall_timeout && !awaits_batch;
            let is_all_written = written.phase != Phase::Writing && written.remainder == Remainder::None;
            let stall = if is_all_written { Stall::Unconfirmed } else { Stall::Blocked };
            _stall_guard = is_stalled.then(|| self.server.record_stall(stall));
            stall_flag.store(is_stalled, Ordering::Relaxed);

            let is_unreachable = backlog.is_some_and(Backlog::has_data_in_flight);
            if is_stalled && is_unreachable && idle >= ACKNOWLEDGMENT_TIMEOUT {
                return Err(timed_out("the server's host does not respond"));
            }
            if is_stalled && idle >= ABANDON_TIMEOUT {
                return Err(timed_out("the server has stopped reading"));
            }
        }
    }
}

fn is_reset(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::ConnectionReset
}

fn describe_failure(error: io::Error, transport: &Transport, written: Written) -> BrokenBatch {
    let unsent = transport.backlog().map_or(0, |backlog| backlog.unsent);
    let is_reset_at_end = is_reset(&error) && written.phase == Phase::Complete && unsent == 0;

    BrokenBatch { error, sent_bytes: written.accepted.saturating_sub(unsent), is_reset_at_end }
}

fn timed_out(cause: &str) -> io::Error {
    io::Error::new(io::ErrorKind::TimedOut, format!("timed out, because {cause}"))
}
