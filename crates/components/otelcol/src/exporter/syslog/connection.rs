//! The persistent connection to a syslog server, on which the queue's shards take turns.

use std::io;
use std::time::Duration;

use component::ClassifiedError;
use futures_util::FutureExt as _;
use net::BoxedStream;
use socket2::{SockRef, TcpKeepalive};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::task::unconstrained;
use tokio::time::{Instant, timeout};

/// How long a new connection must stay open before it is used. A proxy without a backend, and a server that
/// rejects the client's certificate, accept a connection first. Each attempt would lose a batch.
const TRIAL_PERIOD: Duration = Duration::from_millis(500);
/// How long a write waits for a server that does not read. Reconnecting does not help an overloaded server
/// and can lose the buffered messages, but a host that has vanished must be replaced eventually.
const ABANDON_TIMEOUT: Duration = Duration::from_secs(5 * 60);
/// The size of a write, which is that of a TLS record. Each one shows that the server still reads.
const CHUNK_BYTES: usize = 16 << 10;
/// Keepalive probes detect a vanished host on an idle connection after about 35 s.
const KEEPALIVE_IDLE: Duration = Duration::from_secs(15);
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(2);

/// Why a batch must be sent again.
#[derive(Debug)]
pub(super) enum SendError {
    Connect(ClassifiedError),
    /// The connection has failed. The server may have read the bytes that were written.
    Broken {
        error: io::Error,
        written_bytes: usize,
    },
}

/// A connection that is opened on demand. Its methods poll `connect` only if they need a new stream.
#[derive(Default)]
pub(super) struct Connection {
    stream: tokio::sync::Mutex<Option<BoxedStream>>,
    /// The start of the write in progress.
    writing_since: parking_lot::Mutex<Option<Instant>>,
}

impl Connection {
    /// Writes complete messages, and returns when the operating system has accepted them.
    pub(super) async fn send(
        &self,
        batch: &[u8],
        connect: impl Future<Output = Result<BoxedStream, ClassifiedError>>,
    ) -> Result<(), SendError> {
        // A failed or canceled call drops the stream, because it may end within a message.
        let mut slot = self.stream.lock().await;
        let mut stream = reuse_or_open(slot.take(), connect).await?;

        for (index, chunk) in batch.chunks(CHUNK_BYTES).enumerate() {
            let result = self.write(&mut stream, chunk).await;
            result.map_err(|error| SendError::Broken { error, written_bytes: index * CHUNK_BYTES })?;
        }

        *slot = Some(stream);
        Ok(())
    }

    /// Checks that the server accepts a connection, without waiting for a batch in progress.
    pub(super) async fn probe(
        &self,
        connect: impl Future<Output = Result<BoxedStream, ClassifiedError>>,
    ) -> Result<(), SendError> {
        let Ok(mut slot) = self.stream.try_lock() else {
            return reuse_or_open(None, connect).await.map(drop);
        };

        let stream = reuse_or_open(slot.take(), connect).await?;
        *slot = Some(stream);
        Ok(())
    }

    /// Returns how long the write in progress has been waiting for the server.
    pub(super) fn blocked_for(&self) -> Duration {
        self.writing_since.lock().map_or(Duration::ZERO, |since| since.elapsed())
    }

    async fn write(&self, stream: &mut BoxedStream, chunk: &[u8]) -> io::Result<()> {
        let writing = async {
            stream.write_all(chunk).await?;
            stream.flush().await
        };

        *self.writing_since.lock() = Some(Instant::now());
        let result = timeout(ABANDON_TIMEOUT, writing).await;
        *self.writing_since.lock() = None;

        result.map_err(|_| io::Error::new(io::ErrorKind::TimedOut, "the server has stopped reading"))?
    }
}

impl Drop for Connection {
    /// Sends the close notification of TLS, without which servers log an error.
    fn drop(&mut self) {
        if let Some(stream) = self.stream.get_mut() {
            let _ = stream.shutdown().now_or_never();
        }
    }
}

/// Sets the options that limit what a broken connection loses. Some sandboxes lack them, which is no error.
pub(super) fn configure_socket(stream: &TcpStream) {
    let socket = SockRef::from(stream);
    let keepalive = TcpKeepalive::new().with_time(KEEPALIVE_IDLE).with_interval(KEEPALIVE_INTERVAL);
    let _ = socket.set_tcp_keepalive(&keepalive);

    // Megabytes would otherwise wait in the socket instead of the queue.
    #[cfg(target_os = "linux")]
    let _ = socket.set_tcp_notsent_lowat(CHUNK_BYTES as u32);
}

async fn reuse_or_open(
    previous: Option<BoxedStream>,
    connect: impl Future<Output = Result<BoxedStream, ClassifiedError>>,
) -> Result<BoxedStream, SendError> {
    // After a restart or an idle timeout of the server, the first write would still succeed, and be lost.
    if let Some(mut stream) = previous {
        let is_open = unconstrained(closed(&mut stream)).now_or_never().is_none();
        if is_open {
            return Ok(stream);
        }
    }

    let mut stream = connect.await.map_err(SendError::Connect)?;
    if let Ok(error) = timeout(TRIAL_PERIOD, closed(&mut stream)).await {
        return Err(SendError::Broken { error, written_bytes: 0 });
    }
    Ok(stream)
}

/// Waits until the server ends the connection, and returns the reason. A greeting is discarded.
async fn closed(stream: &mut BoxedStream) -> io::Error {
    const MAX_DISCARDED_BYTES: u64 = 1 << 20;

    match tokio::io::copy(&mut stream.take(MAX_DISCARDED_BYTES), &mut tokio::io::sink()).await {
        Ok(_) => io::Error::other("the server closed the connection; if it is a proxy, check its backends"),
        Err(error) => error,
    }
}

#[cfg(test)]
mod tests {
    use std::future::{Ready, ready};

    use tokio::io::{DuplexStream, duplex};
    use tokio::time::sleep;

    use super::*;

    /// Returns a successful attempt to connect, and the server's end.
    fn server() -> (Ready<Result<BoxedStream, ClassifiedError>>, DuplexStream) {
        let (client, server) = duplex(CHUNK_BYTES);
        let client: BoxedStream = Box::new(client);
        (ready(Ok(client)), server)
    }

    #[tokio::test(start_paused = true)]
    async fn batches_share_a_connection_until_the_server_closes_it() {
        let connection = Connection::default();
        let mut closed_servers = Vec::new();

        for _ in 0..2 {
            let (connect, mut accepted) = server();
            connection.send(b"a", connect).await.unwrap();
            connection.send(b"b", server().0).await.unwrap();
            assert_eq!(accepted.read_u16().await.unwrap().to_be_bytes(), *b"ab");

            // As with TCP, a write would still succeed.
            accepted.shutdown().await.unwrap();
            closed_servers.push(accepted);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn proxy_without_a_backend_gets_no_message() {
        let connection = Connection::default();
        let (connect, accepted) = server();

        let (result, ()) = tokio::join!(connection.send(b"a", connect), async {
            sleep(TRIAL_PERIOD / 2).await;
            drop(accepted);
        });

        assert!(matches!(result, Err(SendError::Broken { written_bytes: 0, .. })), "{result:?}");
    }

    #[tokio::test(start_paused = true)]
    async fn paused_server_is_reported_and_keeps_its_connection() {
        let connection = Connection::default();
        let (connect, mut accepted) = server();

        let (result, ()) = tokio::join!(connection.send(&[0; 2 * CHUNK_BYTES], connect), async {
            sleep(ABANDON_TIMEOUT / 2).await;
            assert!(connection.blocked_for() > ABANDON_TIMEOUT / 4);
            accepted.read_exact(&mut [0; CHUNK_BYTES]).await.unwrap();
        });

        result.unwrap();
        assert_eq!(connection.blocked_for(), Duration::ZERO);
    }

    #[tokio::test(start_paused = true)]
    async fn server_that_never_resumes_is_abandoned() {
        let (connect, _accepted) = server();

        let result = Connection::default().send(&[0; 2 * CHUNK_BYTES], connect).await;

        assert!(matches!(result, Err(SendError::Broken { written_bytes: CHUNK_BYTES, .. })), "{result:?}");
    }
}
