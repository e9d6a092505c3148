//! Tests of partitions on real connections.

use super::*;

/// Starts an echo server behind a relay.
async fn echo() -> (Relay, Partitions) {
    let partitions = Partitions::default();
    let relay = Relay::start("node-1", &partitions, Arc::default()).unwrap();
    let listener = TcpListener::bind(LOOPBACK).await.unwrap();
    relay.set_upstream(listener.local_addr().unwrap());
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            tokio::spawn(async move {
                let (mut read, mut write) = stream.split();
                tokio::io::copy(&mut read, &mut write).await
            });
        }
    });
    (relay, partitions)
}

async fn round_trip(stream: &mut TcpStream, payload: &[u8; 4]) -> std::io::Result<[u8; 4]> {
    stream.write_all(payload).await?;
    let mut received = [0; 4];
    stream.read_exact(&mut received).await?;
    Ok(received)
}

fn partition(name: &str, pid: u32, mode: PartitionMode) -> Partition {
    Partition { nodes: vec![(name.to_owned(), pid)], mode }
}

#[tokio::test]
async fn stalled_connection_resumes_after_healing() {
    let (relay, partitions) = echo().await;
    let mut stream = TcpStream::connect(relay.address()).await.unwrap();
    assert_eq!(&round_trip(&mut stream, b"ping").await.unwrap(), b"ping");
    let partition_id = partitions.partition(partition("node-1", u32::MAX, PartitionMode::Stall));
    stream.write_all(b"late").await.unwrap();
    let mut received = [0; 4];
    let wait = Duration::from_millis(100);
    assert!(tokio::time::timeout(wait, stream.read_exact(&mut received)).await.is_err(), "no data passes");
    let mut another = TcpStream::connect(relay.address()).await.unwrap();
    assert!(
        tokio::time::timeout(wait, round_trip(&mut another, b"new!")).await.is_err(),
        "new connections stall too"
    );
    partitions.heal(partition_id);
    stream.read_exact(&mut received).await.unwrap();
    assert_eq!(&received, b"late");
}

#[tokio::test]
async fn reset_partition_closes_and_rejects_connections() {
    let (relay, partitions) = echo().await;
    let mut stream = TcpStream::connect(relay.address()).await.unwrap();
    round_trip(&mut stream, b"ping").await.unwrap();
    let partition_id = partitions.partition(partition("node-1", u32::MAX, PartitionMode::Reset));
    let mut received = [0; 4];
    assert!(stream.read_exact(&mut received).await.is_err());
    assert!(round_trip(&mut TcpStream::connect(relay.address()).await.unwrap(), b"ping").await.is_err());
    partitions.heal(partition_id);
    assert_eq!(
        &round_trip(&mut TcpStream::connect(relay.address()).await.unwrap(), b"ping").await.unwrap(),
        b"ping"
    );
}

#[tokio::test]
async fn nodes_on_the_same_side_stay_connected() {
    let (relay, partitions) = echo().await;
    // This process is the client, and it is isolated together with node-1.
    partitions.partition(Partition {
        nodes: vec![("node-1".to_owned(), u32::MAX), ("node-2".to_owned(), std::process::id())],
        mode: PartitionMode::Reset,
    });
    let mut stream = TcpStream::connect(relay.address()).await.unwrap();
    assert_eq!(&round_trip(&mut stream, b"ping").await.unwrap(), b"ping");
    // Once isolated on its own, it can no longer reach node-1.
    partitions.partition(partition("node-2", std::process::id(), PartitionMode::Reset));
    let mut received = [0; 4];
    assert!(stream.read_exact(&mut received).await.is_err());
}
