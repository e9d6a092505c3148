//! Writes the batches of one connection, and waits until the server closes it.

use std::io;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt as _};
use tokio::sync::mpsc::UnboundedReceiver;
use tokio::time::{Instant, sleep};

use crate::server::ServerState;
use crate::socket::{Backlog, Transport};

/// How often the progress of a connection is checked.
pub(crate) const CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// How long a shared connection accepts batches. Only its end lets a server that resumes confirm them, but a
/// server that never closes a connection may run out of descriptors if there are many.
pub(crate) const SHARING_TIME: Duration = Duration::from_secs(30);
/// The size of one write, and of one TLS record. It bounds the data that the TLS layer holds back.
const CHUNK_BYTES: usize = 16 << 10;

/// Complete messages that arrive or fail together.
#[derive(Debug, Default)]
pub struct Batch {
    /// The framed messages.
    pub bytes: Vec<u8>,
    /// Whether more messages wait behind them.
    pub remainder: Remainder,
}

/// Whether more data waits behind a batch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Remainder {
    /// The batch is the last one.
    #[default]
    None,
    /// Further batches cannot be written until this one has arrived.
    Waiting,
}

/// What a connection is doing.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Phase {
    #[default]
    Writing,
    /// Its batches are written, and another one may follow.
    AwaitingBatch,
    /// The end of the stream is written too.
    Complete,
}

/// How far the batches of a connection have been written.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Written {
    /// The bytes that the stream has accepted.
    pub accepted: usize,
    pub phase: Phase,
    /// That of the latest batch.
    pub remainder: Remainder,
}

/// The batches that follow the first one on a shared connection.
pub(crate) struct LaterBatches<'a> {
    /// It holds at most one batch per caller, because each caller waits for its batch.
    receiver: UnboundedReceiver<Batch>,
    server: &'a ServerState,
    deadline: Instant,
}

impl<'a> LaterBatches<'a> {
    /// Accepts batches for [`SHARING_TIME`], as long as `server` is in doubt.
    pub fn new(receiver: UnboundedReceiver<Batch>, server: &'a ServerState) -> Self {
        Self { receiver, server, deadline: Instant::now() + SHARING_TIME }
    }

    /// Returns the next batch, or `None` if the connection should end.
    async fn next(&mut self, stream: &mut (impl AsyncRead + Unpin)) -> io::Result<Option<Batch>> {
        loop {
            // A closed channel still yields the batches that it has accepted.
            if Instant::now() >= self.deadline || !self.server.is_in_doubt() {
                self.receiver.close();
            }

            tokio::select! {
                biased;
                batch = self.receiver.recv() => return Ok(batch),
                closed = read_until_closed(stream) => {
                    closed?;
                    self.receiver.close();
                }
                () = sleep(CHECK_INTERVAL) => {}
            }
        }
    }
}

/// Writes a batch and any `later` ones, and waits until the server closes the connection.
pub(crate) async fn transfer(
    mut stream: impl AsyncRead + AsyncWrite + Unpin,
    transport: &Transport,
    batch: Batch,
    later: Option<LaterBatches<'_>>,
    written: &Mutex<Written>,
) -> io::Result<()> {
    write_batch(&mut stream, batch, written).await?;

    if let Some(mut later) = later {
        loop {
            written.lock().phase = Phase::AwaitingBatch;
            let next = later.next(&mut stream).await?;
            written.lock().phase = Phase::Writing;

            let Some(batch) = next else { break };
            write_batch(&mut stream, batch, written).await?;
        }
    }

    stream.shutdown().await?;
    written.lock().phase = Phase::Complete;

    read_until_closed(&mut stream).await?;

    // A server can close before the data arrives, as a proxy without a backend does. The reset follows later.
    let is_probe = written.lock().accepted == 0;
    loop {
        transport.check()?;
        if is_probe || transport.backlog().is_none_or(Backlog::is_empty) {
            return Ok(());
        }
        sleep(CHECK_INTERVAL).await;
    }
}

async fn write_batch(
    stream: &mut (impl AsyncWrite + Unpin),
    batch: Batch,
    written: &Mutex<Written>,
) -> io::Result<()> {
    written.lock().remainder = batch.remainder;

    let mut rest = &batch.bytes[..];
    while !rest.is_empty() {
        let length = stream.write(&rest[..rest.len().min(CHUNK_BYTES)]).await?;
        if length == 0 {
            return Err(io::ErrorKind::WriteZero.into());
        }
        rest = &rest[length..];
        written.lock().accepted += length;

        stream.flush().await?;
    }
    Ok(())
}

/// Discards the server's data until it closes the connection.
pub(crate) async fn read_until_closed(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<()> {
    match tokio::io::copy(stream, &mut tokio::io::sink()).await {
        // Many servers close a TLS connection without a notification.
        Err(error) if error.kind() != io::ErrorKind::UnexpectedEof => Err(error),
        _ => Ok(()),
    }
}
