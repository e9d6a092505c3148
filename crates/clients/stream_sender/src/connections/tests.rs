//! Tests with a server that has never closed a connection, in simulated time.

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream, duplex};
use tokio::time::{sleep, timeout};

use super::*;
use crate::server::{FIRST_CLOSE_TIMEOUT, OVERDUE_AFTER};
use crate::transfer::SHARING_TIME;
use crate::{Remainder, Stall};

const SECOND: Duration = Duration::from_secs(1);

fn batch(bytes: &[u8]) -> Batch {
    Batch { bytes: bytes.to_vec(), remainder: Remainder::None }
}

/// Sends a batch over a new connection whose server does not close it. Returns the server's end too.
async fn send(connections: &Connections, bytes: &[u8]) -> (SentBatch, DuplexStream) {
    let (client, server) = duplex(TCP_BUFFER_BYTES);
    let sending = connections.send(client, Transport::Unix, batch(bytes));

    (timeout(OVERDUE_AFTER + SECOND, sending).await.unwrap(), server)
}

async fn append(connections: &Connections, bytes: &[u8]) -> SentBatch {
    timeout(SECOND, connections.append(batch(bytes))).await.unwrap().unwrap()
}

async fn read_to_end(server: &mut DuplexStream) -> String {
    let mut text = String::new();
    server.read_to_string(&mut text).await.unwrap();
    text
}

#[tokio::test(start_paused = true)]
async fn batches_in_doubt_are_kept_for_a_minute_without_delaying_later_ones() {
    let connections = Connections::new(SECOND);
    let (first, _first_server) = send(&connections, b"a").await;
    let (_second, mut server) = send(&connections, b"b").await;

    sleep(SHARING_TIME - 2 * SECOND).await;
    let third = append(&connections, b"c").await;
    assert_eq!(first.state(), BatchState::InDoubt);

    sleep(FIRST_CLOSE_TIMEOUT).await;
    assert_eq!(first.state(), BatchState::Arrived(Receipt::Unconfirmed));
    assert_eq!(third.state(), BatchState::InDoubt);
    assert!(connections.append(batch(b"d")).await.is_err());

    sleep(3 * SECOND).await;
    assert_eq!(third.state(), BatchState::Arrived(Receipt::Unconfirmed));
    assert_eq!(read_to_end(&mut server).await, "bc");
}

#[tokio::test(start_paused = true)]
async fn server_that_resumes_confirms_all_batches() {
    let connections = Connections::new(SECOND);
    let (first, first_server) = send(&connections, b"a").await;
    let (second, second_server) = send(&connections, b"b").await;

    for (mut server, expected) in [(first_server, "a"), (second_server, "b")] {
        assert_eq!(timeout(SECOND, read_to_end(&mut server)).await.unwrap(), expected);
        server.shutdown().await.unwrap();
    }
    sleep(SECOND).await;

    assert_eq!([first.state(), second.state()], [BatchState::Arrived(Receipt::Confirmed); 2]);
    assert_eq!(connections.sender().stall(), None);
}

#[tokio::test(start_paused = true)]
async fn frozen_server_blocks_the_batch_that_does_not_fit_into_its_buffer() {
    let connections = Connections::new(SECOND);
    let _first = send(&connections, b"a").await;
    let (second, server) = send(&connections, b"b").await;

    let large = connections.append(batch(&vec![0; TCP_BUFFER_BYTES]));
    assert!(timeout(3 * FIRST_CLOSE_TIMEOUT, large).await.is_err());
    assert_eq!(connections.sender().stall(), Some(Stall::Blocked));
    assert_eq!(second.state(), BatchState::InDoubt);

    drop(server);
    sleep(SECOND).await;
    assert_eq!(second.state(), BatchState::Broken);
    assert!(second.take_failure().is_some());
}

#[tokio::test(start_paused = true)]
async fn small_batches_add_up_to_a_proof_of_reading() {
    let connections = Connections::new(SECOND);
    let _first = send(&connections, b"a").await;
    let (_second, mut server) = send(&connections, b"b").await;
    let reading = tokio::spawn(async move { (read_to_end(&mut server).await.len(), server) });

    for _ in 0..8 {
        append(&connections, &vec![0; PROOF_OF_READING_BYTES / 8]).await;
    }
    let (bytes, _server) = reading.await.unwrap();
    assert_eq!(bytes, PROOF_OF_READING_BYTES + 1);

    sleep(FIRST_CLOSE_TIMEOUT + SECOND).await;
    assert_eq!(connections.sender().stall(), None);
    assert_eq!(connections.max_batch_bytes(), usize::MAX);
}

#[tokio::test(start_paused = true)]
async fn connection_ends_when_its_batches_are_dropped() {
    let connections = Connections::new(SECOND);
    let _first = send(&connections, b"a").await;
    let (second, mut server) = send(&connections, b"b").await;

    drop((connections, second));
    sleep(SECOND).await;

    server.write_all(b"x").await.unwrap_err();
}
