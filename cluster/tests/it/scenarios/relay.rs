//! A TCP relay in front of a node. It records the traffic to the node and can replay it.

use std::{net::SocketAddr, sync::Arc};

use parking_lot::Mutex;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt, copy},
    net::{
        TcpListener, TcpStream,
        tcp::{OwnedReadHalf, OwnedWriteHalf},
    },
    task::AbortHandle,
};

/// The length of the HTTP/2 connection preface.
const PREFACE: usize = 24;
/// Length, type, flags, stream.
const HEADER: usize = 9;
const DATA: u8 = 0;

/// The recorded traffic, by connection.
type Recorded = Arc<Mutex<Vec<Recording>>>;

#[derive(Default)]
struct Recording {
    bytes: Vec<u8>,
    /// The end of the last DATA frame.
    end_of_data: usize,
}

/// A running relay.
pub struct Relay {
    pub addr: SocketAddr,
    recorded: Recorded,
    task: AbortHandle,
}

impl Drop for Relay {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Relay {
    /// A relay to the node at `to`.
    pub async fn start(to: SocketAddr) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let addr = listener.local_addr().unwrap();
        let recorded = Recorded::default();
        let shared = recorded.clone();
        let task = tokio::spawn(async move {
            while let Ok((from, _)) = listener.accept().await {
                let recorded = shared.clone();
                let Ok(to) = TcpStream::connect(to).await else { continue };
                let connection_index = recorded.lock().len();
                recorded.lock().push(Recording::default());
                let ((from, mut client_writer), (mut responses, to)) = (from.into_split(), to.into_split());
                // Either side may close at any time.
                tokio::spawn(async move { drop(copy(&mut responses, &mut client_writer).await) });
                tokio::spawn(async move { drop(forward(from, to, recorded, connection_index).await) });
            }
        });
        Self { addr, recorded, task: task.abort_handle() }
    }

    /// Returns the recorded traffic by connection, up to the last DATA frame. The node would ignore a stream
    /// that is reset immediately.
    pub fn recorded(&self) -> Vec<Vec<u8>> {
        self.recorded.lock().iter().map(|recorded| recorded.bytes[..recorded.end_of_data].to_vec()).collect()
    }
}

async fn forward(
    mut from: OwnedReadHalf,
    mut to: OwnedWriteHalf,
    recorded: Recorded,
    connection_index: usize,
) -> std::io::Result<()> {
    let mut preface = vec![0; PREFACE];
    from.read_exact(&mut preface).await?;
    recorded.lock()[connection_index].bytes.extend(&preface);
    to.write_all(&preface).await?;
    loop {
        let mut frame = vec![0; HEADER];
        from.read_exact(&mut frame).await?;
        let length = u32::from_be_bytes([0, frame[0], frame[1], frame[2]]) as usize;
        frame.resize(HEADER + length, 0);
        from.read_exact(&mut frame[HEADER..]).await?;
        record(&mut recorded.lock()[connection_index], &frame);
        to.write_all(&frame).await?;
    }
}

fn record(recording: &mut Recording, frame: &[u8]) {
    recording.bytes.extend(frame);
    if frame[3] == DATA {
        recording.end_of_data = recording.bytes.len();
    }
}

/// Replays recorded bytes to a node. The connection is returned, so that it stays open until the caller has
/// seen the result.
pub async fn replay(addr: SocketAddr, bytes: &[u8]) -> TcpStream {
    let mut socket = TcpStream::connect(addr).await.unwrap();
    // The node may close the connection before all bytes are written.
    drop(socket.write_all(bytes).await);
    socket
}
