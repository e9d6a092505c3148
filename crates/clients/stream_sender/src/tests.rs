//! Tests with servers that stall, in simulated time, and with real TCP connections that fail.

use std::pin::pin;
use std::time::Duration;

use socket2::SockRef;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, duplex};
use tokio::net::{TcpSocket, TcpStream};
use tokio::time::{sleep, timeout};

use crate::sender::ABANDON_TIMEOUT;
use crate::server::{FIRST_CLOSE_TIMEOUT, PROOF_OF_READING_BYTES};
use crate::{Batch, BrokenBatch, Receipt, Remainder, Stall, StreamSender, TcpMonitor, Transport};

const STALL_TIMEOUT: Duration = Duration::from_secs(2);
const BUFFER_BYTES: usize = 1000;

impl StreamSender {
    /// Sends one batch over a connection of its own.
    async fn send(
        &self,
        stream: impl AsyncRead + AsyncWrite + Unpin,
        transport: Transport,
        bytes: &[u8],
        remainder: Remainder,
    ) -> Result<Receipt, BrokenBatch> {
        self.send_all(stream, transport, Batch { bytes: bytes.to_vec(), remainder }, None, |_| {}).await
    }
}

/// Returns a sender whose server has closed a connection.
async fn sender_after_probe() -> StreamSender {
    let sender = StreamSender::new(STALL_TIMEOUT);
    let (client, mut server) = duplex(BUFFER_BYTES);

    server.shutdown().await.unwrap();
    sender.probe(client, Transport::Unix).await.unwrap();
    sender
}

/// Returns both ends of a connection. The server's buffer is small, and does not grow.
async fn connect() -> (TcpStream, Transport, TcpStream) {
    let socket = TcpSocket::new_v4().unwrap();
    socket.set_recv_buffer_size(48 << 10).unwrap();
    socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let listener = socket.listen(1).unwrap();

    let client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
    let transport = Transport::Tcp(TcpMonitor::attach(&client).unwrap());
    (client, transport, listener.accept().await.unwrap().0)
}

#[tokio::test(start_paused = true)]
async fn slow_server_is_no_stall() {
    let sender = StreamSender::new(STALL_TIMEOUT);
    let (client, mut server) = duplex(BUFFER_BYTES);

    let read_slowly = async {
        for _ in 0..10 {
            sleep(STALL_TIMEOUT / 2).await;
            assert_eq!(sender.stall(), None);
            server.read_exact(&mut [0; BUFFER_BYTES]).await.unwrap();
        }
        server.shutdown().await.unwrap();
    };
    let (result, ()) = tokio::join!(
        sender.send(client, Transport::Unix, &[0; 10 * BUFFER_BYTES], Remainder::None),
        read_slowly
    );

    assert_eq!(result.unwrap(), Receipt::Confirmed);
}

#[tokio::test(start_paused = true)]
async fn server_that_is_frozen_from_the_start_is_reported_and_gets_the_batch_once() {
    for (bytes, stall) in [(BUFFER_BYTES / 2, Stall::Unconfirmed), (BUFFER_BYTES * 5, Stall::Blocked)] {
        let sender = StreamSender::new(STALL_TIMEOUT);
        let (client, mut server) = duplex(BUFFER_BYTES);
        let batch = vec![7; bytes];

        let resume = async {
            sleep(FIRST_CLOSE_TIMEOUT / 2).await;
            assert_eq!(sender.stall(), Some(stall));

            let mut received = Vec::new();
            server.read_to_end(&mut received).await.unwrap();
            server.shutdown().await.unwrap();
            received
        };
        let (result, received) =
            tokio::join!(sender.send(client, Transport::Unix, &batch, Remainder::None), resume);

        assert_eq!(result.unwrap(), Receipt::Confirmed);
        assert_eq!(received, batch);
        assert_eq!(sender.stall(), None);
    }
}

#[tokio::test(start_paused = true)]
async fn batch_is_kept_if_a_server_that_used_to_close_stays_frozen() {
    let sender = sender_after_probe().await;
    let (client, _server) = duplex(BUFFER_BYTES);

    let mut sending = pin!(sender.send(client, Transport::Unix, &[0; 10], Remainder::None));
    timeout(ABANDON_TIMEOUT / 2, &mut sending).await.unwrap_err();

    assert_eq!(sending.await.unwrap_err().sent_bytes, 10);
}

#[tokio::test(start_paused = true)]
async fn server_that_never_closes_is_suspected_until_it_reads_a_large_batch() {
    let sender = StreamSender::new(STALL_TIMEOUT);
    let long = FIRST_CLOSE_TIMEOUT * 2;

    for (bytes, limit, stall) in [
        (10, long, Some(Stall::Unconfirmed)),
        (PROOF_OF_READING_BYTES, long, None),
        (10, STALL_TIMEOUT, None),
    ] {
        let (client, _server) = duplex(bytes);
        let result =
            timeout(limit, sender.send(client, Transport::Unix, &vec![0; bytes], Remainder::None)).await;

        assert_eq!(result.unwrap().unwrap(), Receipt::Unconfirmed);
        assert_eq!(sender.stall(), stall);
    }
}

#[tokio::test]
async fn orderly_close_confirms_a_batch() {
    let sender = StreamSender::new(STALL_TIMEOUT);
    let (client, transport, mut server) = connect().await;
    let batch = vec![0; 1 << 20];

    let read = async move { server.read_to_end(&mut Vec::new()).await.unwrap() };
    let (result, received) = tokio::join!(sender.send(client, transport, &batch, Remainder::None), read);

    assert_eq!(result.unwrap(), Receipt::Confirmed);
    assert_eq!(received, batch.len());
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn reset_reports_what_the_server_may_have_read() {
    const READ_BYTES: usize = 1 << 20;

    let sender = StreamSender::new(STALL_TIMEOUT);
    let (client, transport, mut server) = connect().await;
    let batch = vec![0; 4 << 20];

    let read_and_fail = async move { server.read_exact(&mut vec![0; READ_BYTES]).await.unwrap() };
    let (result, _) = tokio::join!(sender.send(client, transport, &batch, Remainder::None), read_and_fail);

    let broken = result.unwrap_err();
    assert!((READ_BYTES..READ_BYTES + (256 << 10)).contains(&broken.sent_bytes), "{broken:?}");
}

#[tokio::test]
async fn acknowledged_batch_is_kept_if_the_server_ends_without_reading() {
    let sender = StreamSender::new(STALL_TIMEOUT);
    let (client, transport, server) = connect().await;

    let fail = async move { server.peek(&mut [0]).await.unwrap() };
    let (result, _) = tokio::join!(sender.send(client, transport, &[0; 100], Remainder::None), fail);

    result.unwrap_err();
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn close_before_the_data_confirms_nothing() {
    let sender = StreamSender::new(STALL_TIMEOUT);
    let (client, transport, server) = connect().await;

    drop(server);
    assert_eq!(client.peek(&mut [0]).await.unwrap(), 0);

    sender.send(client, transport, &[0; 100], Remainder::None).await.unwrap_err();
}

/// Reads a connection to its end and resets it, as Fluentd does.
#[cfg(target_os = "linux")]
async fn read_and_reset(mut server: TcpStream) {
    server.read_to_end(&mut Vec::new()).await.unwrap();
    SockRef::from(&server).set_linger(Some(Duration::ZERO)).unwrap();
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn reset_ends_a_batch_once_the_server_has_also_reset_a_probe() {
    let sender = StreamSender::new(ABANDON_TIMEOUT);
    let batch = vec![0; 1 << 20];

    let (client, transport, server) = connect().await;
    let (result, ()) =
        tokio::join!(sender.send(client, transport, &batch, Remainder::None), read_and_reset(server));
    assert!(result.unwrap_err().is_reset_at_end);

    // A probe that times out on a busy machine shows nothing about the server.
    for _ in 0..10 {
        let (client, transport, server) = connect().await;
        let (result, ()) = tokio::join!(sender.probe(client, transport), read_and_reset(server));
        result.unwrap();

        if sender.resets_connections() {
            break;
        }
    }
    assert!(sender.resets_connections());

    let (client, transport, server) = connect().await;
    let (result, ()) =
        tokio::join!(sender.send(client, transport, &batch, Remainder::None), read_and_reset(server));
    assert_eq!(result.unwrap(), Receipt::Unconfirmed);

    // A reset in the middle of a batch is still a failure.
    let (client, transport, server) = connect().await;
    let fail = async move { server.peek(&mut [0]).await.unwrap() };
    let (result, _) = tokio::join!(sender.send(client, transport, &batch, Remainder::None), fail);
    assert!(!result.unwrap_err().is_reset_at_end);
}

#[tokio::test]
async fn reset_before_the_end_of_a_probe_is_a_failure() {
    let sender = StreamSender::new(STALL_TIMEOUT);
    let (client, transport, server) = connect().await;

    SockRef::from(&server).set_linger(Some(Duration::ZERO)).unwrap();
    drop(server);
    client.readable().await.unwrap();

    sender.probe(client, transport).await.unwrap_err();
    assert!(!sender.resets_connections());
}
