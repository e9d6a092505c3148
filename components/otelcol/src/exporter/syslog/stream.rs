//! Writes batches of messages to stream connections, and closes the connections between two messages.
//!
//! A server stores whatever precedes the end of a connection as a message. If the server stops reading, its
//! connection therefore stays open in the background until the current message is complete.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use net::BoxedStream;
use parking_lot::Mutex;
use tokio::io::AsyncWriteExt as _;
use tokio::task::JoinSet;
use tokio::time::timeout;

/// How long a batch waits for the server to close its connection.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a connection stays open in the background. It outlasts a pause of the server, and keeps a server
/// that never resumes from blocking its replacement.
const BACKGROUND_TIMEOUT: Duration = Duration::from_secs(10 * 60);
/// Bounds the sockets that a server can occupy by never closing them. The batches in flight may add to it.
const MAX_CLOSING_CONNECTIONS: usize = 64;

/// Writes each batch to its own connection. Dropping it closes the connections in the background.
pub(super) struct StreamWriter {
    /// The connections of failed batches, which still have to complete a message.
    stalled: Mutex<JoinSet<()>>,
    /// The connections of written batches, which the server has not closed yet.
    closing: Mutex<JoinSet<()>>,
    /// Whether the server has ever closed a connection after a batch. Only then does an open one show that
    /// it is not reading.
    has_server_closed: AtomicBool,
    /// The number of batches that can be in flight.
    concurrency: usize,
}

impl StreamWriter {
    pub fn new(concurrency: usize) -> Self {
        Self {
            stalled: Mutex::default(),
            closing: Mutex::default(),
            has_server_closed: AtomicBool::new(false),
            concurrency,
        }
    }

    /// Fails if the server has too many unread connections to get another one.
    pub fn check_capacity(&self) -> io::Result<()> {
        // The first retry may reach another server. Further ones would only hold more copies of a batch.
        let has_stalled_retries = count_running(&mut self.stalled.lock()) > self.concurrency;

        // A batch that fits in the socket buffers is written without a stall, even if the server is frozen.
        let has_unread_batches = self.has_server_closed.load(Ordering::Relaxed)
            && count_running(&mut self.closing.lock()) >= MAX_CLOSING_CONNECTIONS;

        if has_stalled_retries || has_unread_batches {
            return Err(stalled_error());
        }
        Ok(())
    }

    /// Writes framed messages, and fails if the server accepts no data for `stall_timeout`.
    ///
    /// A deadline for the whole batch would expire on a slow link. The server has stored the first messages
    /// by then, and would get them again with the retry.
    pub async fn write(
        &self,
        mut stream: BoxedStream,
        messages: &[String],
        stall_timeout: Duration,
    ) -> io::Result<()> {
        let batch = messages.concat().into_bytes();
        let mut offset = 0;

        while offset < batch.len() {
            let Ok(written) = timeout(stall_timeout, stream.write(&batch[offset..])).await else {
                return Err(self.abandon(stream, rest_of_message(messages, offset)));
            };

            match written? {
                0 => return Err(io::ErrorKind::WriteZero.into()),
                written => offset += written,
            }
        }

        match timeout(stall_timeout, stream.shutdown()).await {
            Ok(result) => result?,
            Err(_) => return Err(self.abandon(stream, &[])),
        }

        self.close(stream).await
    }

    /// Gives up on a batch, and completes its current message in the background.
    fn abandon(&self, mut stream: BoxedStream, rest_of_message: &[u8]) -> io::Error {
        let rest_of_message = rest_of_message.to_vec();

        spawn_in_background(&mut self.stalled.lock(), async move {
            stream.write_all(&rest_of_message).await?;
            stream.shutdown().await?;
            read_until_closed(&mut stream).await
        });
        stalled_error()
    }

    /// Waits briefly for the server to close the connection, which also reveals a rejected client
    /// certificate.
    async fn close(&self, mut stream: BoxedStream) -> io::Result<()> {
        if let Ok(result) = timeout(CLOSE_TIMEOUT, read_until_closed(&mut stream)).await {
            self.has_server_closed.fetch_or(result.is_ok(), Ordering::Relaxed);
            return result;
        }

        // The kernel discards the unsent data of a closed socket if the server sends anything, such as a TLS
        // session ticket, or does not read for a few minutes.
        let mut closing = self.closing.lock();
        if count_running(&mut closing) < MAX_CLOSING_CONNECTIONS + self.concurrency {
            spawn_in_background(&mut closing, async move { read_until_closed(&mut stream).await });
        }
        Ok(())
    }
}

fn stalled_error() -> io::Error {
    io::Error::new(io::ErrorKind::TimedOut, "timed out, because the server has stopped reading")
}

/// Returns the unwritten part of the message in which a batch has stopped at `offset`.
fn rest_of_message(messages: &[String], mut offset: usize) -> &[u8] {
    for message in messages {
        if offset == 0 {
            break;
        }
        if offset < message.len() {
            return &message.as_bytes()[offset..];
        }
        offset -= message.len();
    }
    &[]
}

async fn read_until_closed(stream: &mut BoxedStream) -> io::Result<()> {
    match tokio::io::copy(stream, &mut tokio::io::sink()).await {
        // Many servers close a TLS connection without a notification.
        Err(error) if error.kind() != io::ErrorKind::UnexpectedEof => Err(error),
        _ => Ok(()),
    }
}

fn spawn_in_background(tasks: &mut JoinSet<()>, task: impl Future<Output = io::Result<()>> + Send + 'static) {
    tasks.spawn(attribution::inherit(async move {
        // The result of the batch has already been reported.
        let _ = timeout(BACKGROUND_TIMEOUT, task).await;
    }));
}

/// Removes the finished tasks, and returns the number of the others.
fn count_running(tasks: &mut JoinSet<()>) -> usize {
    while tasks.try_join_next().is_some() {}
    tasks.len()
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, DuplexStream};
    use tokio::time::sleep;

    use super::*;

    const STALL_TIMEOUT: Duration = Duration::from_secs(2);
    const BUFFER_BYTES: usize = 1000;

    fn connect() -> (BoxedStream, DuplexStream) {
        let (client, server) = tokio::io::duplex(BUFFER_BYTES);
        (Box::new(client), server)
    }

    /// Returns ten messages of `bytes` each.
    fn batch(bytes: usize) -> Vec<String> {
        vec!["x".repeat(bytes - 1) + "\n"; 10]
    }

    /// Writes a batch to a server that does not read, and returns the server's end.
    async fn stall(writer: &StreamWriter, messages: &[String]) -> DuplexStream {
        let (client, server) = connect();

        let error = writer.write(client, messages, STALL_TIMEOUT).await.unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::TimedOut);

        server
    }

    #[tokio::test(start_paused = true)]
    async fn batch_may_take_longer_than_the_timeout() {
        let (client, mut server) = connect();
        let writer = StreamWriter::new(1);

        let read_slowly = async {
            for _ in 0..10 {
                sleep(STALL_TIMEOUT / 2).await;
                server.read_exact(&mut [0; BUFFER_BYTES]).await.unwrap();
            }
        };
        let write = async { writer.write(client, &batch(BUFFER_BYTES), STALL_TIMEOUT).await.unwrap() };

        tokio::join!(write, read_slowly);
    }

    #[tokio::test(start_paused = true)]
    async fn server_that_resumes_reads_only_complete_messages() {
        for (message_bytes, expected_count) in [(300, 4), (500, 2), (5000, 1)] {
            let writer = StreamWriter::new(1);
            let messages = batch(message_bytes);

            let mut server = stall(&writer, &messages).await;
            sleep(BACKGROUND_TIMEOUT / 2).await;

            let mut received = String::new();
            server.read_to_string(&mut received).await.unwrap();
            assert_eq!(received, messages[..expected_count].concat());
        }
    }

    #[tokio::test(start_paused = true)]
    async fn stalled_connections_are_limited_until_they_end() {
        let writer = StreamWriter::new(1);

        let _first = stall(&writer, &batch(300)).await;
        writer.check_capacity().unwrap();

        let _second = stall(&writer, &batch(300)).await;
        writer.check_capacity().unwrap_err();

        sleep(BACKGROUND_TIMEOUT).await;
        writer.check_capacity().unwrap();
    }

    #[tokio::test(start_paused = true)]
    async fn small_batches_reveal_a_server_that_no_longer_closes_connections() {
        let writer = StreamWriter::new(1);
        let mut unread = Vec::new();

        for _ in 0..MAX_CLOSING_CONNECTIONS {
            let (client, server) = connect();
            writer.write(client, &batch(10), STALL_TIMEOUT).await.unwrap();
            unread.push(server);
        }

        // So far, this may be a server that reads but never closes a connection.
        writer.check_capacity().unwrap();

        let (client, mut server) = connect();
        server.shutdown().await.unwrap();
        writer.write(client, &batch(10), STALL_TIMEOUT).await.unwrap();
        writer.check_capacity().unwrap_err();

        unread.clear();
        sleep(CLOSE_TIMEOUT).await;
        writer.check_capacity().unwrap();
    }

    #[tokio::test(start_paused = true)]
    async fn written_batch_keeps_its_connection_until_the_server_closes_it() {
        let (client, mut server) = connect();
        let writer = StreamWriter::new(1);

        writer.write(client, &batch(10), STALL_TIMEOUT).await.unwrap();
        sleep(BACKGROUND_TIMEOUT / 2).await;

        // This fails if the client has dropped its end.
        server.write_all(b"session ticket").await.unwrap();
    }
}
